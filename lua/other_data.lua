-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- other_data: returns 1 if the database has keys that rlockd did not write, and 0 if none was
-- found. It changes nothing, and its cost does not depend on the size of the database.
--
-- The script is only for `rlock doctor`, so it is sent with EVAL each time. It skips any test for
-- which the daemon's user lacks a permission. Unlike the other scripts, it reads keys that its
-- caller cannot declare; a server that forbids that only loses the advice.

-- #include "parts/value.lua"

local DATABASE = ARGV[1]

local SAMPLE_SIZE = 50
local PERMANENT_KEYS = {'rlockd:fence', 'rlockd:history', 'rlockd:hosts'}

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
local function is_other_data(key)
    if begins(key, OWN_PREFIX) then
        return false
    end
    local key_type = try('TYPE', key)
    if not key_type or key_type.ok == 'none' then
        return false
    elseif key_type.ok ~= 'string' then
        return true
    end
    local text = try('GETRANGE', key, '0', tostring(VALUE_LEN))
    return text ~= nil and not begins(text, OWN_PREFIX) and not is_value(text)
end

-- Finds data that expires, such as a cache. The permissions in the manual do not include SCAN.
local function has_other_keys_in_sample()
    local page = try('SCAN', '0', 'COUNT', tostring(SAMPLE_SIZE))
    for _, key in ipairs(page and page[2] or {}) do
        if is_other_data(key) then
            return true
        end
    end
    return false
end

if has_permanent_keys() or has_other_keys_in_sample() then
    return 1
end
return 0
