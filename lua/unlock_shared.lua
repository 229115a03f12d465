-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- unlock_shared: releases shared locks and permits of semaphores.
--
-- The caller gives up all of its permits, and its place in the queue. A release can be repeated.
--
-- parts/call.lua describes the keys of a call, and parts/reply.lua describes the reply. The build
-- replaces each #include by that file.

-- #include "parts/probe.lua"

-- The arguments of each request, in the order in which arguments() returns them.
local ARGUMENTS = {
    'value',    -- the caller's value, which ends with ":shared" or ":limit"
    'offer_ms', -- how long free permits are kept for the next hosts; 0: they are left free
    'limit',    -- how many permits there are on all hosts; 0: any number
}

-- #include "parts/reply.lua"
-- #include "parts/call.lua"
-- #include "parts/request.lua"
-- #include "parts/value.lua"
-- #include "parts/messages.lua"
-- #include "parts/queue.lua"
-- #include "parts/holders.lua"
-- #include "parts/permits.lua"

local texts, are_queues_empty = read_texts(), no_host_waits()

local function unlock_shared(i)
    local request = read_request(i, are_queues_empty)
    local text = read_lock(request, texts[i])
    require_master()
    local is_revoked = text and begins(text, REVOKED)
    local holders = read_holders(request, is_revoked and string.sub(text, #REVOKED + 1) or text)
    local own = holders.by_value[request.value]
    withdraw(request, holders)
    -- After a force_unlock, the key stays taken until all of its holders have released it.
    if is_revoked and holders.n_permits > 0 then
        holders.head = REVOKED .. holders.head
    elseif request.offer_ms ~= '0' then
        serve_queue(request, holders, nil)
    end
    write_holders(request, holders)

    local verdict = text and TAKEN or GONE
    if own and own.sent_ms ~= OFFERED then
        verdict = OURS
    end
    return verdict .. field('offered', holders.has_offered)
end

return answer_each(unlock_shared)
