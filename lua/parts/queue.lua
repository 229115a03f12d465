-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The queue of hosts that wait for a key.
--
-- A queue is a sorted set of the values with which the hosts would lock the key. There is one entry
-- for a host, however many of its clients wait. The score is the time in microseconds at which its
-- first request arrived (daemon/core/turns/arrival.h), or else at which it joined the queue. If the
-- first host needs several permits at once, its score is their number, negated, so that it stays at
-- the front. A host that needs several permits to finish its turn gets such a score, too, and the
-- larger need comes first. A queue ends with its last entry, or expires if hosts have died.

-- Hosts that join within one tick of a coarse clock get scores that are slightly ahead of it.
local CLOCK_TICK_US = 1000

local function queue_length(request)
    return request.is_queue_empty and 0 or count_waiters(request.queue)
end

-- Returns the first value, and how many permits it is known to need at once.
-- Returns nil if no host waits, or if the queue has data of another program.
local function first_in_queue(request)
    if request.is_queue_empty then
        return nil
    end
    local first = redis.pcall('ZRANGE', request.queue, 0, 0, 'WITHSCORES')
    if not first[1] then
        request.is_queue_empty = not first.err
        return nil
    end
    return first[1], math.max(-first[2], 1)
end

-- Returns true if the value had a place.
local function leave_queue(request, value)
    return not request.is_queue_empty and redis.call('ZREM', request.queue, value) == 1
end

-- Returns the score for the age in if_taken. Without an age, that is the last place.
local function place_of_arrival(request)
    local last_score = tonumber(redis.call('ZRANGE', request.queue, -1, -1, 'WITHSCORES')[2]) or 0
    local seconds, microseconds = read_clock()
    local now_us, age_ms = seconds * 1000000 + microseconds, tonumber(request.if_taken)
    -- After a step back, ages would let new requests overtake until the clock has caught up.
    local was_set_back = last_score - now_us >= CLOCK_TICK_US
    if age_ms and not was_set_back then
        return now_us - age_ms * 1000
    end
    return math.max(now_us, last_score + 1)
end

-- Adds the caller to the queue, and returns false if it already had a place. The queue lasts until
-- the key is free, and for the caller's ttl after that.
local function join_queue(request, score, remaining_ms)
    request.is_queue_empty = false
    local n_added =
        redis.call('ZADD', request.queue, 'NX', string.format('%.0f', score), request.value)
    local stay_ms = math.max(remaining_ms, 0) + request.ttl_ms
    if redis.call('PTTL', request.queue) < stay_ms then
        redis.call('PEXPIRE', request.queue, string.format('%.0f', stay_ms))
    end
    return n_added == 1
end

-- Offers a free key to the first host in the queue: the key gets that host's value for
-- offer_ms, during which the host can take it. A host whose daemon does not listen loses its place.
-- Returns the value of the first host, or nil. If is_own(value) is true, nothing was offered.
local function offer_key(request, is_own)
    local first = first_in_queue(request)
    while first and not is_own(first) do
        leave_queue(request, first)
        if notify(first, 'offer', request.key) then
            redis.call('SET', request.key, first, 'PX', request.offer_ms)
            return first
        end
        first = first_in_queue(request)
    end
    return first
end
