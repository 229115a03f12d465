-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Offers the free permits of a key with several holders to the hosts that wait.
--
-- There is one queue for all kinds of lock. The first host in the queue gets permits if it wants
-- the present kind, and new hosts queue after it. So no reader overtakes a waiting writer. If the
-- first host needs several permits at once, free permits stay free until there are enough. No host
-- holds permits that it cannot use, so two hosts never wait for each other's permits.

-- A shared lock has the limit 0.
local function count_free(request, holders)
    return request.limit == '0' and math.huge or request.limit - holders.n_permits
end

local function has_room(request, holders)
    return not holders.is_other_kind and count_free(request, holders) > 0
end

-- Makes an offer to the first host in the queue, or drops that host if its daemon does not listen.
-- Returns false if the host has to go on waiting.
local function offer_permits(request, holders, first, needed)
    local is_same_kind = kind_of(first) == kind_of(request.value)
    local n_free = count_free(request, holders)
    if holders.n_permits > 0 and not is_same_kind then
        return false
    end
    -- The message has no effect, and only shows whether the daemon is still alive.
    if holders.n_permits > 0 and needed > n_free and notify(first, 'try', request.key) then
        return false
    end
    leave_queue(request, first)
    if not notify(first, 'offer', request.key) then
        return true
    end
    if is_same_kind then
        local end_ms = holders.now_ms + request.offer_ms
        add_permits(holders, first, math.min(needed, n_free), end_ms, OFFERED)
    else
        redis.call('SET', request.key, first, 'PX', request.offer_ms)
        holders.text, holders.is_other_kind = first, true
    end
    holders.has_offered = true
    return true
end

-- Offers free permits to the waiting hosts in their order, until the value `own` is the first.
-- Returns true if a free permit remains, and no other host waits before `own`.
local function serve_queue(request, holders, own)
    while has_room(request, holders) do
        local first, needed = first_in_queue(request)
        if not first or first == own then
            return true
        elseif not offer_permits(request, holders, first, needed) then
            return false
        end
    end
    return false
end

local function give_up_place(request)
    if first_in_queue(request) then
        leave_queue(request, request.value)
    end
end

-- Removes the caller's permits and its place in the queue.
local function withdraw(request, holders)
    local own = holders.by_value[request.value]
    if own then
        keep_permits(holders, own, 0)
    end
    give_up_place(request)
end
