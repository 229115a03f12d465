-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- refresh: renews exclusive locks.
--
-- A key is renewed only if it has the caller's value. This script never creates a key.
--
-- parts/call.lua describes the keys of a call, and parts/reply.lua describes the reply. The build
-- replaces each #include by that file.

-- #include "parts/probe.lua"

-- The arguments of each request, in the order in which arguments() returns them.
local ARGUMENTS = {
    'value',    -- the caller's value, see parts/value.lua
    'ttl_ms',
    'n_fences', -- how many fencing tokens to reserve
    'expiry',   -- "extend": a later expiry stays; "shorten": the ttl replaces it
}

-- #include "parts/reply.lua"
-- #include "parts/call.lua"
-- #include "parts/fence.lua"
-- #include "parts/request.lua"

local texts, are_queues_empty = read_texts(), no_host_waits()

-- The parts are included here, so that the usual call does not build their functions.
local function report_loss(i, own_value)
    -- #include "parts/value.lua"
    -- #include "parts/revoked.lua"
    local text = read_lock(read_request(i)) -- MGET also reports a key of another type as missing
    require_master() -- a replica might only have missed the lock
    if is_revoked(text, own_value) then
        return TAKEN_BY_FORCE
    end
    return text and TAKEN or GONE
end

local function refresh(i)
    local key, value, ttl_ms, n_fences, expiry = KEYS[i], arguments(i)
    if texts[i] ~= value then
        return report_loss(i, value)
    end
    local line = OURS
    if n_fences ~= '0' then
        line = line .. field('fence', try_take_fences(n_fences))
    end
    if expiry == 'shorten' then
        redis.call('PEXPIRE', key, ttl_ms)
    else
        extend_expiry(key, ttl_ms)
    end
    if not are_queues_empty then
        line = line .. field('waiting', count_waiters(KEYS[N_REQUESTS + i]))
    end
    return line
end

return answer_each(refresh)
