-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Reads and writes the text of a key with several holders, a shared lock or a semaphore:
--
--     rlockd:limit VALUE PERMITS END_MS SENT_MS, VALUE PERMITS END_MS SENT_MS,
--
-- END_MS is the end of the holder's lease, by the clock of Redis. SENT_MS is when the holder sent
-- its last command, by its own clock. The key expires with the last lease. For other programs it is
-- a lock like any other.

local OFFERED = 0 -- the SENT_MS of permits that a host has been offered, and has not taken yet

-- Adds permits to a holder, which is created if necessary. Returns the holder.
local function add_permits(holders, value, permits, end_ms, sent_ms)
    local holder = holders.by_value[value]
    if not holder then
        holder = {value = value, permits = 0, end_ms = 0, sent_ms = sent_ms}
        table.insert(holders.list, holder)
        holders.by_value[value] = holder
    end
    holder.permits = holder.permits + permits
    holder.end_ms = math.max(holder.end_ms, end_ms)
    holders.n_permits = holders.n_permits + permits
    return holder
end

local function keep_permits(holders, holder, permits)
    holders.n_permits = holders.n_permits - holder.permits + permits
    holder.permits = permits
end

-- Returns the holders in `text` that have the caller's kind of lock, and have not expired.
local function read_holders(request, text)
    local seconds, microseconds = read_clock()
    local kind = kind_of(request.value)
    local holders = {
        now_ms = seconds * 1000 + math.floor(microseconds / 1000),
        text = text,                    -- of the key; false: there is no such key
        head = 'rlockd' .. kind .. ' ', -- the text before the first holder
        list = {},
        by_value = {},
        n_permits = 0,                  -- of all holders
        is_other_kind = false,          -- another kind of lock or another program has the key
        has_offered = false,            -- this call has made an offer to a waiting host
    }
    if not text then
        return holders
    elseif begins(text, holders.head) then
        for value, permits, end_ms, sent_ms in string.gmatch(text, '(%S+) (%d+) (%d+) (%d+),') do
            if tonumber(end_ms) > holders.now_ms then
                add_permits(holders, value, tonumber(permits), tonumber(end_ms), tonumber(sent_ms))
            end
        end
    elseif kind_of(text) == kind then -- a free key was offered to this value
        add_permits(holders, text, 1, holders.now_ms + redis.call('PTTL', request.key), OFFERED)
    else
        holders.is_other_kind = true
    end
    return holders
end

-- Writes the key, or deletes it with its last holder.
local function write_holders(request, holders)
    local lines, last_end_ms = {}, 0
    for _, holder in ipairs(holders.list) do
        if holder.permits > 0 then
            table.insert(lines, string.format('%s %.0f %.0f %.0f,', holder.value, holder.permits,
                holder.end_ms, holder.sent_ms))
            last_end_ms = math.max(last_end_ms, holder.end_ms)
        end
    end
    if #lines > 0 then
        local for_ms = math.max(last_end_ms - holders.now_ms, 1)
        holders.text = holders.head .. table.concat(lines, ' ')
        redis.call('SET', request.key, holders.text, 'PX', string.format('%.0f', for_ms))
    elseif holders.text and not holders.is_other_kind then
        redis.call('DEL', request.key)
    end
end

-- Returns the time until the first lease ends.
local function time_until_free(request, holders)
    if holders.n_permits == 0 then
        return redis.call('PTTL', request.key)
    end
    local first_end_ms = math.huge
    for _, holder in ipairs(holders.list) do
        if holder.permits > 0 then
            first_end_ms = math.min(first_end_ms, holder.end_ms)
        end
    end
    return first_end_ms - holders.now_ms
end

-- Whether a command that the holder sent later has already been executed. The request's number of
-- permits is then out of date.
local function is_overtaken(request, holder)
    return holder.sent_ms > tonumber(request.sent_ms)
end
