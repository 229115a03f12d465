-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The roll call's view of evictions (daemon/core/recovery/recovery.h). It keeps the mark in a key:
--
--     MARK at TIME   no key was evicted since the last recovery began, see mark.lua
--     void at TIME   a key was evicted, and only the next recovery makes a new mark
--
-- TIME is when the last recovery ended, in microseconds, or the last roll call in a running one.
--
-- luacheck: read globals MARK now_us state version integer try

-- #include "parts/mark.lua"

local VOID = 'void'
local EVICTION_PAUSE_MS = 10000 -- between the end of a recovery and the next one for evictions
local NEARLY_FULL = 0.9         -- of maxmemory

local n_evicted, n_commands = read_statistics()
local memory_info = try('INFO', 'memory')
local policy = info_field(memory_info, 'maxmemory_policy') or 'unknown'
local stored_mark = try('GET', MARK)
local recovered_at_us = string.match(stored_mark, ' at (%d+)')

local function is_nearly_full()
    local limit = tonumber(info_field(memory_info, 'maxmemory')) or 0
    local used = tonumber(info_field(memory_info, 'used_memory')) or 0
    return limit > 0 and used >= limit * NEARLY_FULL
end

local function is_void(mark)
    return mark ~= '' and not mark_holds(mark, n_evicted, n_commands)
end

-- Whether a lock can be missing because of an eviction since the last recovery began.
local function detect_eviction()
    if not n_evicted then -- the daemon goes by the policy instead
        return false
    end
    -- The mark never expires, so only some policies can evict it.
    if stored_mark == '' then
        return n_evicted ~= '0' or not (policy == 'noeviction' or string.find(policy, '^volatile'))
    end
    return is_void(stored_mark)
end

local has_evicted = detect_eviction()

-- The time until the next recovery for evictions. Redis gets a rest, and each daemon reads the list
-- meanwhile. Otherwise the daemons would name a dead daemon in one recovery after the other.
local function eviction_pause_ms()
    -- The statistics were reset, or this key has never had a mark. Neither goes on by itself.
    if n_evicted == '0' and string.sub(stored_mark, 1, #VOID) ~= VOID then
        return 0
    end
    local since_ms = math.abs(now_us - (recovered_at_us or version)) / 1000
    return math.max(EVICTION_PAUSE_MS - since_ms, 0)
end

-- Stores the mark, and returns it for the caller's locks. "": they need none; "unknown": scripts
-- cannot detect an eviction.
local function save_mark()
    if not n_evicted then
        return 'unknown'
    end
    -- On a nearly full server, a change of the policy would evict keys at once.
    local is_needed = has_evicted or policy ~= 'noeviction' or is_nearly_full()
    local mark = has_evicted and VOID or n_evicted .. ' ' .. (is_needed and n_commands or 0)
    local text = mark .. ' at ' .. integer(recovered_at_us or version)
    if text ~= stored_mark then
        redis.pcall('SET', MARK, text)
    end
    return is_needed and mark or ''
end
