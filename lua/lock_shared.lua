-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- lock_shared: acquires shared locks and permits of semaphores.
--
-- The caller can get fewer permits than it wants. It then waits for the others as if the key were
-- taken.
--
-- parts/call.lua describes the keys of a call, and parts/reply.lua describes the reply. The build
-- replaces each #include by that file.

-- #include "parts/probe.lua"

-- A request has an even number of arguments. If Redis can evict keys, a mark follows the last one.
if #ARGV % 2 == 1 then
    -- #include "parts/check_mark.lua"
end

-- The arguments of each request, in the order in which arguments() returns them.
local ARGUMENTS = {
    'value',      -- the caller's value, which ends with ":shared" or ":limit"
    'ttl_ms',
    'n_fences',   -- how many fencing tokens to reserve
    'offer_ms',   -- how long free permits are kept for another host that has waited longer
    'if_taken',   -- "queue", an age, "notify", "quiet" or "examine", see parts/taken.lua
    'inquiry_id', -- the inquiry for the holders if too few permits are free; 0: none
    'limit',      -- how many permits there are on all hosts; 0: any number
    'sent_ms',    -- the send time, by the caller's clock
    'permits',    -- how many permits the caller wants in total
    'at_once',    -- N: the last N of these are for one holder, which gets all of them or none
}

-- #include "parts/reply.lua"
-- #include "parts/call.lua"
-- #include "parts/fence.lua"
-- #include "parts/request.lua"
-- #include "parts/value.lua"
-- #include "parts/messages.lua"
-- #include "parts/queue.lua"
-- #include "parts/taken.lua"
-- #include "parts/holders.lua"
-- #include "parts/permits.lua"
-- #include "parts/demand.lua"

local texts, are_queues_empty = read_texts(), no_host_waits()

local function lock_shared(i)
    local request = read_request(i, are_queues_empty)
    local holders = read_holders(request, read_lock(request, texts[i]))
    local found = holders.by_value[request.value]
    local demand = set_permits(request, holders, tonumber(request.permits), 0)
    if found then -- from an earlier attempt, or from an offer that the caller takes now
        found.sent_ms = math.max(found.sent_ms, tonumber(request.sent_ms))
    end
    local own, fields = find_own(request, holders), ''
    if own then
        fields = field('fence', take_fences(request.n_fences)) .. field('found', found ~= nil)
        own.end_ms = math.max(own.end_ms, holders.now_ms + request.ttl_ms)
    end
    write_holders(request, holders)
    return answer_demand(request, holders, demand) .. fields
end

return answer_each(lock_shared)
