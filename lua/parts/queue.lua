-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The queue of hosts that wait for a key.
--
-- A queue is a sorted set of the values with which the hosts would lock the key. There is one entry
-- for a host, however many of its clients wait. The score is the time at which the host began to
-- wait. If the first host needs several permits at once, its score is their number, negated, so
-- that it stays at the front. A host that needs several permits to finish its turn gets such a
-- score, too, and the larger need comes first. A queue ends with its last entry, or expires if
-- hosts have died.

local function queue_length(request)
    return request.is_queue_empty and 0 or count_waiters(request.queue)
end

-- Returns the value that has waited longest, and how many permits it is known to need at once.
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

local function leave_queue(request, value)
    if not request.is_queue_empty then
        redis.call('ZREM', request.queue, value)
    end
end

-- Returns the score for the last place, even if the clock of Redis was set back.
local function last_place(request)
    local last_score = redis.call('ZRANGE', request.queue, -1, -1, 'WITHSCORES')[2] or 0
    local seconds, microseconds = read_clock()
    return math.max(seconds * 1000000 + microseconds, last_score + 1)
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

-- Offers a free key to the host that has waited longest: the key gets that host's value for
-- offer_ms, during which the host can take it. A host whose daemon does not listen loses its place.
-- Returns the value of the first host, or nil. If that value is `own`, nothing was offered.
local function offer_key(request, own)
    local first = first_in_queue(request)
    while first and first ~= own do
        leave_queue(request, first)
        if notify(first, 'offer', request.key) then
            redis.call('SET', request.key, first, 'PX', request.offer_ms)
            return first
        end
        first = first_in_queue(request)
    end
    return first
end
