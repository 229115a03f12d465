-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- restore: restores a lease or a rest that Redis may have lost. A call for a recovery (hosts.lua)
-- works only during that recovery. This is one script so that the recovery cannot end between the
-- check and the write. If Redis has evicted keys since the recovery began, no lock is granted
-- before the next recovery, so the call works until then.
--
-- After a data loss no lock is granted until the recovery ends, so the value of another daemon at
-- this key is stale and is replaced. In an intact recovery the caller is merely late, and the other
-- daemon is its rightful successor.
--
-- If two hosts hold one lock when a recovery begins, both restore it. The second holder can then be
-- the one that loses the lock, and a semaphore can stay above its limit until one host releases its
-- permits. Likewise, a rest or a lease that has ended early without its daemon's knowledge is
-- restored, and can end the lock of the key's new holder.
--
-- A call has one lock. The reply has the form that parts/reply.lua describes.

-- #include "parts/probe.lua"

-- #include "parts/reply.lua"
-- #include "parts/value.lua"
-- #include "parts/revoked.lua"

local LOCK = KEYS[1]
local value = ARGV[1]
local ttl_ms = math.max(tonumber(ARGV[2]), 1) -- a rest can end while it waits to be restored
-- The version of the recovery, as hosts.lua has returned it, and " void" if its mark is void.
local version, void = string.match(ARGV[3], '(%d+)(.*)')
local permits = tonumber(ARGV[4])      -- of a key with several holders: the caller's permits
local sent_ms = ARGV[5]                -- of such a key: the send time, by the caller's clock
local is_rest = ARGV[6] ~= '0'         -- the lock was released, and stays locked for ttl_ms
local is_certain = ARGV[6] == '2'      -- the rest cannot have ended by the clock of Redis
local limit = tonumber(ARGV[7])        -- of a semaphore; 0: the key is no semaphore
-- The history key of hosts.lua. In a cluster it lies in another slot of the same master, and so
-- cannot be declared. Shards behind one address get no history key, and neither does a lease that
-- is restored outside a recovery, because its slot has moved (daemon/core/recovery/restore.h).
local HISTORY = KEYS[2] or ARGV[8]

local LOST = {TAKEN}                   -- another holder has the key
local OVER = {GONE}                    -- this recovery is over: make a roll call
local OFFERED = '0'                    -- the send time in the line of an offer (parts/holders.lua)
local kind = kind_of(value)

local function restored(n_permits) return {OURS .. field('permits', n_permits)} end

local function is_of_a_daemon(text)
    return begins(text, OWN_PREFIX) or string.match(text, '^[%x-]+/()') == UUID_LEN + 2
end

local function clock_ms()
    local time = redis.call('TIME')
    return time[1] * 1000 + math.floor(time[2] / 1000)
end

-- Never shortens the life of a key that already has this text.
local function store(stored, text, for_ms)
    if stored ~= text or redis.call('PTTL', LOCK) < for_ms then
        redis.call('SET', LOCK, text, 'PX', string.format('%.0f', for_ms))
    end
end

local function restore_rest(stored, may_replace)
    if not stored or stored == value then
        redis.call('SET', LOCK, RESTING .. value, 'PX', string.format('%.0f', ttl_ms))
    elseif begins(stored, RESTING) then
        store(stored, stored, ttl_ms)
    elseif may_replace and is_certain then
        -- The stale value must go, or its daemon could still accept or release it. If an
        -- administrator has ended the rest unnoticed, the value has a holder: so its time stays.
        store(stored, RESTING .. value, math.max(ttl_ms, redis.call('PTTL', LOCK)))
    elseif may_replace then
        store(stored, stored, ttl_ms) -- the value might be that of the next holder
    else
        return LOST -- so the caller drops the rest, and no later recovery ends the successor's lock
    end
    return restored(0)
end

local function restore_exclusive(stored, may_replace)
    if stored and stored ~= value and not may_replace then
        return LOST
    end
    store(stored, value, ttl_ms)
    return restored(permits)
end

-- The leases of other holders of the same kind stay, and the caller's lease is never shortened.
local function restore_share(stored, may_replace)
    local is_same_kind = stored and begins(stored, 'rlockd' .. kind)
    if stored and stored ~= value and not is_same_kind and not may_replace then
        return LOST
    end
    local now_ms = clock_ms()
    local lines, own_end_ms, last_ms, n_taken, is_listed = {}, now_ms + ttl_ms, 0, 0, false
    local holders = is_same_kind and stored or ''
    for who, n, end_ms, its_sent_ms in string.gmatch(holders, '(%S+) (%d+) (%d+) (%d+),') do
        if tonumber(end_ms) > now_ms and who == value then
            is_listed = true
            own_end_ms = math.max(own_end_ms, tonumber(end_ms))
        elseif tonumber(end_ms) > now_ms then
            table.insert(lines, table.concat({who, n, end_ms, its_sent_ms}, ' ') .. ',')
            last_ms = math.max(last_ms, tonumber(end_ms))
            -- A host accepts an offer only within the limit (parts/demand.lua).
            n_taken = n_taken + (its_sent_ms == OFFERED and 0 or n)
        end
    end
    if limit > 0 and n_taken + permits > limit and not is_listed and not may_replace then
        return LOST
    end
    table.insert(lines, string.format('%s %d %.0f %s,', value, permits, own_end_ms, sent_ms))
    last_ms = math.max(last_ms, own_end_ms)
    store(stored, 'rlockd' .. kind .. ' ' .. table.concat(lines, ' '), last_ms - now_ms)
    return restored(permits)
end

-- The key stays taken until the revoked holder has stopped. Old data can have an earlier end.
local function prolong_mark(stored)
    local function prolong_line(who, n, end_ms, its_sent_ms)
        if who == value then
            local own_end_ms = math.max(tonumber(end_ms), clock_ms() + ttl_ms)
            return string.format('%s %s %.0f %s,', who, n, own_end_ms, its_sent_ms)
        end
    end
    local text = string.gsub(stored, '(%S+) (%d+) (%d+) (%d+),', prolong_line)
    store(stored, text, math.max(ttl_ms, redis.call('PTTL', LOCK)))
    return {TAKEN_BY_FORCE}
end

local may_replace = false
if HISTORY then
    redis.pcall('PERSIST', HISTORY) -- after one write, Redis accepts others when its memory is full
    local history = redis.pcall('GET', HISTORY) -- an error if the slot has moved
    local state = void == '' and 'doubt' or '%a+'
    if type(history) ~= 'string' or string.match(history, '^' .. state .. ' (%d+)') ~= version then
        return OVER
    end
    may_replace = not string.find(history, ' intact', 1, true)
end

local stored = redis.pcall('GET', LOCK)
if type(stored) == 'table' or (stored and not is_of_a_daemon(stored)) then
    return LOST
elseif is_rest then
    return restore_rest(stored, may_replace)
elseif is_revoked(stored, value) then
    return prolong_mark(stored)
elseif kind == '' then
    return restore_exclusive(stored, may_replace)
end
return restore_share(stored, may_replace)
