-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The texts of a lock in Redis. Daemons of different versions share these keys during an upgrade,
-- so the formats must not change.
--
--     VALUE                         one holder, or the host to which the key is offered. Other
--                                   programs make the same with SET key value NX PX
--     rlockd:shared LINE LINE ...   several holders, see holders.lua
--     rlockd:limit LINE LINE ...
--     rlockd:resting/VALUE LENGTH   no holder, but the key stays locked. LENGTH is the time from
--                                   the grant to the cooldown's end, or 0 for a rest_after_loss
--     rlockd:resting/VALUE          the same, if that time is not known
--     rlockd:resting TEXT           a force_unlock waits until the holders in TEXT have stopped
--
-- The VALUE of a daemon is "UUID/INSTANCE": a random UUID for each lease, and the UUID of the
-- daemon. The kind of the lock follows, ":shared" or ":limit", unless the lock is exclusive.

local OWN_PREFIX = 'rlockd:'
local RESTING = 'rlockd:resting/'
local REVOKED = 'rlockd:resting '
local UUID_LEN = 36
local VALUE_LEN = UUID_LEN + #'/' + UUID_LEN -- without the kind

local function begins(text, prefix)
    return string.sub(text, 1, #prefix) == prefix
end

local function is_value(text)
    return #text >= VALUE_LEN and string.sub(text, UUID_LEN + 1, UUID_LEN + 1) == '/'
end

local function instance_of(value)
    return string.sub(value, VALUE_LEN - UUID_LEN + 1, VALUE_LEN)
end

local function kind_of(value)
    return string.sub(value, VALUE_LEN + 1)
end

local UUID_VERSION_AT = #'xxxxxxxx-xxxx-' + 1
local UUID_VARIANT_AT = #'xxxxxxxx-xxxx-xxxx-' + 1

-- Whether the lease can outlast its holders. Then its daemon responds to inquiries.
local function can_linger(value)
    return string.sub(value, UUID_VERSION_AT, UUID_VERSION_AT) == '8'
end

-- A stored value can have neither mark, and then does not show whether its lease lingers.
local function never_lingers(value)
    return string.sub(value, UUID_VARIANT_AT, UUID_VARIANT_AT) == 'c'
end
