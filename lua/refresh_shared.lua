-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- refresh_shared: renews shared locks and permits of semaphores.
--
-- A renewal can also return permits, or ask for more. It sets the end of the caller's lease even if
-- that is earlier than before, unless a later command has overtaken the renewal. It visits all
-- readers or permits of the key, so its cost grows with their number.
--
-- parts/call.lua describes the keys of a call, and parts/reply.lua describes the reply. The build
-- replaces each #include by that file.

-- #include "parts/probe.lua"

-- The arguments of each request, in the order in which arguments() returns them.
local ARGUMENTS = {
    'value',      -- the caller's value, which ends with ":shared" or ":limit"
    'ttl_ms',
    'n_fences',   -- how many fencing tokens to reserve
    'offer_ms',   -- how long free permits are kept for another host that has waited longer
    'if_taken',   -- "queue", "front", "notify", "quiet" or "examine", see parts/taken.lua
    'inquiry_id', -- the inquiry for the holders if too few permits are free; 0: none
    'limit',      -- how many permits there are on all hosts; 0: any number
    'sent_ms',    -- the send time, by the caller's clock
    'permits',    -- how many permits the caller wants in total
    'at_once',    -- N: the last N of these are for one holder, which gets all of them or none
    'n_more',     -- how many of the wanted permits the caller does not have yet
}

-- #include "parts/reply.lua"
-- #include "parts/call.lua"
-- #include "parts/fence.lua"
-- #include "parts/request.lua"
-- #include "parts/value.lua"
-- #include "parts/revoked.lua"
-- #include "parts/messages.lua"
-- #include "parts/queue.lua"
-- #include "parts/taken.lua"
-- #include "parts/holders.lua"
-- #include "parts/permits.lua"
-- #include "parts/demand.lua"

local texts, are_queues_empty = read_texts(), no_host_waits()

-- The caller's permits are gone. If it has any, they were offered for its place in the queue. Only
-- then is the queue served: the lost permits might have been evicted, and an offer could keep the
-- caller from restoring them. Otherwise the next host is told to ask for the key by itself.
local function report_loss(request, holders)
    local verdict = holders.text and TAKEN or GONE
    local has_offer = holders.by_value[request.value] ~= nil
    withdraw(request, holders)
    local next_host = first_in_queue(request)
    if has_offer then
        serve_queue(request, holders, nil)
    elseif next_host then
        notify(next_host, 'offer', request.key)
    end
    write_holders(request, holders)
    return verdict .. field('offered', holders.has_offered)
end

local function refresh_shared(i)
    local request = read_request(i, are_queues_empty)
    local holders = read_holders(request, read_lock(request, texts[i]))
    require_master()
    if is_revoked(holders.text, request.value) then
        return TAKEN_BY_FORCE
    end
    local own = holders.by_value[request.value]
    if not own or own.sent_ms == OFFERED then
        return report_loss(request, holders)
    end
    local wanted = tonumber(request.permits)
    if not request.queue then -- more permits could overtake hosts that wait
        wanted = math.min(wanted, own.permits)
    end
    local demand = set_permits(request, holders, wanted, request.permits - request.n_more)
    local fence = own.permits > 0 and request.n_fences ~= '0' and try_take_fences(request.n_fences)
    local end_ms = holders.now_ms + request.ttl_ms
    if is_overtaken(request, own) then
        own.end_ms = math.max(own.end_ms, end_ms)
    else
        own.end_ms, own.sent_ms = end_ms, tonumber(request.sent_ms)
    end
    write_holders(request, holders)
    return answer_demand(request, holders, demand) .. field('fence', fence)
end

return answer_each(refresh_shared)
