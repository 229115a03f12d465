-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- trial: runs each command without which the other scripts fail. Returns nil if all of them work,
-- and otherwise {NAMES, ERROR}: the commands that Redis has refused, and the first of its errors.
-- The error of a script does not name the command.
--
-- The script is only for `rlock doctor`, so it is sent with EVAL each time. It changes nothing,
-- because its key never exists, and no daemon subscribes to its channel.

local KEY = KEYS[1]
local CHANNEL = 'rlockd:00000000-0000-0000-0000-000000000000' -- has the form of a daemon's

-- SET is first, because a full Redis accepts all writes after one that it has accepted.
local COMMANDS = {
    {'SET', KEY, '0', 'XX'},
    {'GET', KEY},
    {'DEL', KEY},
    {'PTTL', KEY},
    {'PEXPIRE', KEY, '1'},
    {'PERSIST', KEY},
    {'TIME'},
    {'ZADD', KEY, 'XX', '0', '0'},
    {'ZREM', KEY, '0'},
    {'ZRANGE', KEY, '0', '0'},
    {'ZCARD', KEY},
    {'PUBLISH', CHANNEL, ''},
}

local refused, first_error = {}, nil
for _, command in ipairs(COMMANDS) do
    local reply = redis.pcall(unpack(command))
    if type(reply) == 'table' and reply.err then
        table.insert(refused, command[1])
        first_error = first_error or reply.err
    end
end
return first_error and {table.concat(refused, ', '), first_error}
