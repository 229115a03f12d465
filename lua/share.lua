-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- share: sets how many permits this host has of a key that several may hold.
--
-- KEYS[1]  the lock: a string that lists the holders. For each it has the number of permits, their
--          end by Redis's clock, and when the host has sent this:
--
--              rlockd:limit VALUE PERMITS END_MS SENT_MS, VALUE PERMITS END_MS SENT_MS,
--
--          It expires with the last of them. For other programs it is a lock like any other
-- The other keys, the arguments and the reply are those of lock.lua. In addition:
-- ARGV[1]  our value ends with ":shared" or ":limit", as the text begins
-- ARGV[8]  the id of an inquiry, also in a renewal. If this host gets too few permits, the reply
--          ends with `inquired`
-- ARGV[9]  how many permits there are on all hosts; 0: any number
-- ARGV[10] when this was sent, by the clock of its host
-- ARGV[11] N: the last N of the wanted permits are for one holder, which gets all of them or none
-- ARGV[12] in a renewal: how many of the wanted permits this host does not have yet
--
-- There is one queue for all kinds of locks. The first host in the queue gets permits if it wants
-- this kind, and new hosts queue behind it. So no reader overtakes a waiting writer. If it needs
-- several permits at once, those that come free are left free until there are enough. No host holds
-- permits that it cannot use, so two hosts never wait for each other's.
--
-- It must be one script, since no other command may come between counting permits and taking them.
-- A command may arrive after one that was sent later. Then its number of permits is outdated, and
-- it only renews.

-- #include "fence.lua"
-- #include "queue.lua"

local value, text = ARGV[1], redis.pcall('GET', KEYS[1])
if type(text) == 'table' then
    return explain(text)
end
local offer_ms, keep_ms = tonumber(ARGV[2] or 0), tonumber(ARGV[3] or 0)
local wanted, count, limit = tonumber(ARGV[4]), tonumber(ARGV[5]), tonumber(ARGV[9])
local is_new, kind, sent_ms = ARGV[6] == '1', string.sub(value, 74), tonumber(ARGV[10])
local at_once, n_all = math.max(tonumber(ARGV[11] or 0), 1), limit == 0 and math.huge or limit
local n_held = is_new and 0 or wanted - tonumber(ARGV[12] or 0)
if not is_new and KEYS[2] then
    -- A write that changes nothing. A replica refuses it, so every answer comes from a master. And
    -- after a write, Redis ignores full memory, so no lock is lost for that.
    redis.call('PERSIST', KEYS[2])
end

-- An administrator has taken the key away. It stays taken until all its holders have given it back.
local revoked, holders_text = 'rlockd:resting ', text or ''
if wanted == 0 and string.sub(holders_text, 1, #revoked) == revoked then
    holders_text = string.sub(holders_text, #revoked + 1)
else
    revoked = ''
end

local was_there, time = text and true or false, redis.call('TIME')
local now_ms = time[1] * 1000 + math.floor(time[2] / 1000)
local holders, by_value, n_permits = {}, {}, 0
local function give(who, permits, end_ms, since_ms)
    local holder = by_value[who]
    if not holder then
        holder = {who = who, permits = 0, end_ms = 0, since_ms = since_ms}
        table.insert(holders, holder)
        by_value[who] = holder
    end
    holder.permits = holder.permits + permits
    holder.end_ms = math.max(holder.end_ms, end_ms)
    n_permits = n_permits + permits
    return holder
end

-- If the key was free and is offered to a host, the text is only that host's value.
local mark, is_taken = 'rlockd' .. kind .. ' ', false
if string.sub(holders_text, 1, #mark) == mark then
    for who, permits, end_ms, since_ms in string.gmatch(holders_text, '(%S+) (%d+) (%d+) (%d+),') do
        if tonumber(end_ms) > now_ms then
            give(who, tonumber(permits), tonumber(end_ms), tonumber(since_ms))
        end
    end
elseif string.sub(holders_text, 74) == kind then
    give(holders_text, 1, now_ms + redis.call('PTTL', KEYS[1]), 0)
elseif text then
    is_taken = true
end

local mine = by_value[value]
local is_found, is_late = mine ~= nil, mine ~= nil and mine.since_ms > sent_ms
if not is_new and mine and mine.since_ms == 0 then
    -- our permits are gone, and these were offered for our place in the queue
    is_found, wanted = false, 0
elseif not is_new then
    wanted = mine and (KEYS[3] and wanted or math.min(wanted, mine.permits)) or 0
end
local is_first = false -- it has been offered permits, and is still the first if they are too few
if is_late then
    wanted = mine.permits
elseif mine then
    -- Permits that the host does not hold yet can come from old data, or from an offer during a
    -- recovery. Other hosts can have restored theirs since.
    local n_of_others = n_permits - mine.permits
    local kept = math.min(wanted, mine.permits, math.max(n_all - n_of_others, n_held))
    if at_once > 1 and kept > wanted - at_once then
        kept = wanted - at_once -- the others go back, and it gets all at once
        local hosts = KEYS[3] and redis.pcall('ZRANGE', KEYS[3], 0, -1) or {}
        -- An offer has ended this host's place in the queue.
        is_first = not string.find(table.concat(hosts, ' '), value, 1, true)
    end
    n_permits = n_permits - mine.permits + kept
    mine.permits = kept
end
if n_permits == 0 then
    revoked = ''
end

-- Gives free permits to the hosts that have waited longest, perhaps to this one. If nobody has the
-- key, the first host in the queue gets it, even if it wants another kind.
local is_asking, was_passed_on = wanted > (mine and mine.permits or 0), false
if not is_asking and first_in_queue() then
    leave_queue(value)
end
while not is_taken and revoked == '' and offer_ms > 0 and n_permits < n_all do
    local head, needed = first_in_queue()
    if is_asking and (is_first or not head or head == value) then
        if n_permits + at_once <= n_all then
            mine = mine or give(value, 0, 0, sent_ms)
            give(value, math.min(wanted - mine.permits, n_all - n_permits), 0, sent_ms)
            if head == value then
                leave_queue(head)
            end
        elseif ARGV[7] == '1' then
            is_first = true
            break
        end
        is_asking = false
    elseif not head or (n_permits > 0 and string.sub(head, 74) ~= kind) then
        break
    elseif n_permits > 0 and n_permits + needed > n_all and tell(head, 'try') then
        break -- its daemon lives, and the message changes nothing there
    else
        leave_queue(head)
        if not tell(head, 'offer') then
            -- its daemon does not listen any more
        elseif string.sub(head, 74) == kind then
            give(head, math.min(needed, n_all - n_permits), now_ms + offer_ms, 0)
            was_passed_on = true
        else
            redis.call('SET', KEYS[1], head, 'PX', ARGV[2])
            text, is_taken, was_passed_on = head, true, true
        end
    end
end

local n_ours, first = mine and mine.permits or 0, 0
if n_ours > 0 and count > 0 then
    first = reserve(count, time)
    if type(first) == 'table' then -- our permits last without new fences
        if is_new then
            return first
        end
        first = 0
    end
end
if n_ours > 0 then
    local end_ms = now_ms + keep_ms
    mine.end_ms = (is_new or is_late) and math.max(mine.end_ms, end_ms) or end_ms
    mine.since_ms = math.max(mine.since_ms, sent_ms)
end

-- Writes the key's new text, and finds out when the first permit ends.
local lines, last_ms, next_ms = {}, 0, math.huge
for _, holder in ipairs(holders) do
    if holder.permits > 0 then
        table.insert(lines, string.format('%s %.0f %.0f %.0f,', holder.who, holder.permits,
            holder.end_ms, holder.since_ms))
        last_ms = math.max(last_ms, holder.end_ms)
        next_ms = math.min(next_ms, holder.end_ms)
    end
end
if #lines > 0 then
    text = revoked .. mark .. table.concat(lines, ' ')
    redis.call('SET', KEYS[1], text, 'PX', string.format('%.0f', math.max(last_ms - now_ms, 1)))
elseif text and not is_taken then
    redis.call('DEL', KEYS[1])
end

if n_ours == 0 and wanted == 0 then
    return {is_found and 1 or was_there and 0 or -1, 0, was_passed_on and 1 or 0, 0}
end

local remaining_ms = #lines > 0 and next_ms - now_ms or redis.call('PTTL', KEYS[1])
local n, n_hosts, n_inquired = 0, 0, nil
if n_ours < wanted then
    n, n_hosts, n_inquired = wait_or_try(value, text, remaining_ms, at_once, is_first)
end
if n_ours == 0 then
    return {0, remaining_ms, n, n_hosts, n_inquired}
end
local n_queued = queue_len() - (n_ours < wanted and ARGV[7] == '1' and 1 or 0)
return {is_found and 2 or 1, first, n_queued, n_ours, n_inquired}
