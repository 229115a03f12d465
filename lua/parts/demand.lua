-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Adjusts the caller's permits of a key with several holders to what the caller wants.

local function is_in_queue(request)
    local values = request.queue and redis.pcall('ZRANGE', request.queue, 0, -1) or {}
    for _, value in ipairs(values) do
        if value == request.value then
            return true
        end
    end
    return false
end

-- Frees the permits that the caller does not want, or cannot use.
local function free_surplus(request, holders, own, demand)
    -- Permits that the caller does not hold yet can come from old data, or from an offer during a
    -- recovery. Other hosts can have restored their permits since.
    local n_allowed = math.max(count_free(request, holders) + own.permits, demand.held)
    local kept = math.min(demand.wanted, own.permits, n_allowed)
    if demand.at_once > 1 and kept > demand.wanted - demand.at_once then
        kept = demand.wanted - demand.at_once
        -- An offer has ended the caller's place in the queue.
        demand.has_turn = not is_in_queue(request)
    end
    keep_permits(holders, own, kept)
end

local function take_permits(request, holders, demand)
    local own = add_permits(holders, request.value, 0, 0, tonumber(request.sent_ms))
    keep_permits(holders, own, math.min(demand.wanted, own.permits + count_free(request, holders)))
    if first_in_queue(request) == request.value then
        leave_queue(request, request.value)
    end
end

local function ask_for_more(request, holders, demand)
    if request.if_taken == 'front' then
        give_up_place(request)
        demand.has_turn = true
    end
    -- Otherwise the hosts that have waited longer come first.
    if not demand.has_turn and not serve_queue(request, holders, request.value) then
        return
    elseif not has_room(request, holders) then
        return
    end
    if count_free(request, holders) >= demand.at_once then
        take_permits(request, holders, demand)
    elseif may_queue(request) then
        demand.has_turn = true -- the permits stay free until there are enough for the caller
        return
    end
    serve_queue(request, holders, nil)
end

-- Changes the caller's permits to `wanted`, as far as the limit and the queue allow. The caller
-- relies on `held` permits. Returns the demand, for answer_demand().
local function set_permits(request, holders, wanted, held)
    local demand = {
        wanted = wanted,
        held = held,
        at_once = math.max(tonumber(request.at_once), 1),
        has_turn = false, -- the caller comes before all hosts in the queue
    }
    local own = holders.by_value[request.value]
    if own and is_overtaken(request, own) then
        demand.wanted = own.permits
    elseif own then
        free_surplus(request, holders, own, demand)
    end
    if own and own.permits >= demand.wanted then
        give_up_place(request)
        serve_queue(request, holders, nil)
    else
        ask_for_more(request, holders, demand)
    end
    return demand
end

-- Returns the caller's entry if it has permits, other than a new offer for its place in the queue.
local function find_own(request, holders)
    local own = holders.by_value[request.value]
    return own and own.permits > 0 and own.sent_ms ~= OFFERED and own or nil
end

local function queue_for_permits(request, demand, remaining_ms)
    local score = demand.has_turn and -demand.at_once or place_of_arrival(request)
    local is_added = join_queue(request, score, remaining_ms)
    if demand.at_once > 1 or not is_added then
        local first, needed = first_in_queue(request)
        if first == request.value and needed ~= demand.at_once then
            redis.call('ZADD', request.queue, -demand.at_once, request.value)
        end
    end
end

-- Queues the caller for the permits that it lacks, and returns the line of the reply.
local function answer_demand(request, holders, demand)
    local own = find_own(request, holders)
    if own and own.permits >= demand.wanted then
        return OURS .. field('permits', own.permits) .. field('waiting', queue_length(request))
    end
    local remaining_ms = time_until_free(request, holders)
    local is_queued = may_queue(request) and request.queue
    if is_queued then
        queue_for_permits(request, demand, remaining_ms)
    else
        require_master()
    end
    if not own then
        return answer_taken(request, holders.text, remaining_ms)
    end
    local n_others = queue_length(request) - (is_queued and 1 or 0)
    return OURS .. field('permits', own.permits) .. field('waiting', n_others)
        .. notify_holders(request, list_holders(holders.text, instance_of(request.value)))
end
