-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- permissions: returns the permissions of rlockd-redis(7) that the daemon's user lacks, as
-- words: names of commands, "own_keys", "lock_keys" and "channels". Returns nil before Redis 7.
--
-- The script is only for `rlock doctor`, so it is sent with EVAL each time. It runs none of the
-- commands, so it changes nothing and writes no denial to the ACL log.

local PREFIX = ARGV[1]

local OWN_KEYS = {
    'rlockd:fence', 'rlockd:history', 'rlockd:hosts', 'rlockd:evicted',
    'rlockd:queue:{0}:' .. PREFIX, 'rlockd:jobs:{3560}:' .. PREFIX,
}
local LOCK_KEY = PREFIX .. 'rlock-doctor'
local CHANNELS = {'rlockd:hosts', 'rlockd:0', '__redis__:invalidate'}

-- An example of each command. KEY and CHANNEL stand for one that the user can access.
local EXAMPLES = {
    'evalsha 0 0', 'script|load 0', 'get KEY', 'mget KEY', 'set KEY 0', 'del KEY', 'exists KEY',
    'pttl KEY', 'type KEY', 'pexpire KEY 0', 'persist KEY', 'time', 'zadd KEY 0 0', 'zrem KEY 0',
    'zrange KEY 0 0', 'zcard KEY', 'publish CHANNEL 0', 'subscribe CHANNEL', 'ping', 'info', 'role',
    'select 0', 'pubsub channels', 'pubsub numsub', 'wait 0 0', 'client|id', 'client|setname 0',
    'client|kill id 0', 'client|tracking on', 'cluster|info', 'cluster|slots', 'asking',
}

-- The check fails for a command that the server does not have. No permission would help then.
local function is_denied(...)
    local is_checked, is_allowed = pcall(redis.acl_check_cmd, ...)
    return is_checked and not is_allowed
end

-- EVAL is allowed, because this script runs. So only the key can be the cause of a denial.
local function can_use_key(key)
    return not is_denied('eval', '', '1', key)
end

local function can_use_channel(channel)
    return not is_denied('subscribe', channel) or not is_denied('publish', channel, '')
end

-- Returns one of the names that the user can use, or nil, and whether it can use all of them.
local function find_usable(names, can_use)
    local usable, has_all = nil, true
    for _, name in ipairs(names) do
        if can_use(name) then
            usable = name
        else
            has_all = false
        end
    end
    return usable, has_all
end

-- Without a usable key or channel, a denial says nothing about the command.
local function lacks_command(example, key, channel)
    local words = {}
    for word in string.gmatch(example, '[^ |]+') do
        if (word == 'KEY' and not key) or (word == 'CHANNEL' and not channel) then
            return false
        end
        words[#words + 1] = word == 'KEY' and key or word == 'CHANNEL' and channel or word
    end
    return is_denied(unpack(words))
end

if not redis.acl_check_cmd then
    return nil
end

local lacking = {}
local own_key, has_own_keys = find_usable(OWN_KEYS, can_use_key)
local lock_key, has_lock_keys = find_usable({LOCK_KEY}, can_use_key)
local channel, has_channels = find_usable(CHANNELS, can_use_channel)
if not has_own_keys then
    lacking[#lacking + 1] = 'own_keys'
end
if not has_lock_keys then
    lacking[#lacking + 1] = 'lock_keys'
end
-- If no channel is usable, the user might lack only the two commands.
if channel and not has_channels then
    lacking[#lacking + 1] = 'channels'
end
for _, example in ipairs(EXAMPLES) do
    if lacks_command(example, own_key or lock_key, channel) then
        lacking[#lacking + 1] = string.match(example, '^[^ ]+')
    end
end
return table.concat(lacking, ' ')
