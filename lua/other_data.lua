-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- other_data: returns 1 if the database has keys that rlockd did not write, 0 if it has none, and
-- nil if the script could not examine every key. It changes nothing, and its cost does not depend
-- on the size of the database.
--
-- The script is only for `rlock doctor`, so it is sent with EVAL each time. It skips any test for
-- which the daemon's user lacks a permission. Unlike the other scripts, it reads keys that its
-- caller cannot declare; a server that forbids that only loses the advice.

-- #include "parts/value.lua"

local DATABASE = ARGV[1]

local OTHER_DATA, NO_OTHER_DATA, UNKNOWN = 1, 0, false -- Redis replies nil for false
local SAMPLE_SIZE = 50
local PERMANENT_KEYS = {'rlockd:fence', 'rlockd:history', 'rlockd:hosts', 'rlockd:evicted'}

-- Returns the reply, or nil for an error. Redis 7 can check a permission without writing a denial
-- to its ACL log.
local function try(...)
    if redis.acl_check_cmd then
        local is_checked, is_allowed = pcall(redis.acl_check_cmd, ...)
        if not is_checked or not is_allowed then
            return nil
        end
    end
    local reply = redis.pcall(...)
    if type(reply) == 'table' and reply.err then
        return nil
    end
    return reply
end

-- Every lock and queue expires, so any permanent key besides the daemon's own is other data. In a
-- cluster, each slot can have a permanent counter, so the count says nothing there.
local function has_permanent_keys()
    if not string.find(try('INFO', 'cluster') or '', 'cluster_enabled:0', 1, true) then
        return false
    end
    local pattern = 'db' .. DATABASE .. ':keys=(%d+),expires=(%d+)'
    local n_keys, n_expiring = string.match(try('INFO', 'keyspace') or '', pattern)
    if not n_keys then
        return false
    end
    local n_others = n_keys - n_expiring
    for _, key in ipairs(PERMANENT_KEYS) do
        local remaining_ms = try('PTTL', key)
        if remaining_ms == nil or remaining_ms == -1 then
            n_others = n_others - 1
        end
    end
    return n_others > 0
end

-- Reads only the beginning of a string, because an application's value can be huge.
local function examine_key(key)
    if begins(key, OWN_PREFIX) then
        return NO_OTHER_DATA
    end
    local key_type = try('TYPE', key)
    if not key_type then
        return UNKNOWN
    elseif key_type.ok == 'none' then
        return NO_OTHER_DATA
    elseif key_type.ok ~= 'string' then
        return OTHER_DATA
    end
    local text = try('GETRANGE', key, '0', tostring(VALUE_LEN))
    if not text then
        return UNKNOWN
    end
    return (begins(text, OWN_PREFIX) or is_value(text)) and NO_OTHER_DATA or OTHER_DATA
end

-- Finds data that expires, such as a cache. The permissions in the manual do not include SCAN.
local function examine_sample()
    local page = try('SCAN', '0', 'COUNT', tostring(SAMPLE_SIZE))
    if not page then
        return UNKNOWN
    end
    local is_complete = page[1] == '0'
    for _, key in ipairs(page[2]) do
        local result = examine_key(key)
        if result == OTHER_DATA then
            return OTHER_DATA
        end
        is_complete = is_complete and result ~= UNKNOWN
    end
    return is_complete and NO_OTHER_DATA or UNKNOWN
end

if has_permanent_keys() then
    return OTHER_DATA
end
return examine_sample()
