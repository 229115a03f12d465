-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The form of a call. A call has the requests for several different locks. The script lists the
-- arguments of one request in ARGUMENTS. The first is `value`, and the third is `n_fences` if the
-- script reserves fencing tokens.
--
--     KEYS   lock...  queue...  counter
--     ARGV   the arguments for the first lock, then those for the second lock, and so on;
--            then a mark, which check_mark.lua removes
--
-- A renewal omits the queues if the caller knows that no host waits. While a slot moves between
-- masters of a cluster, a call with several keys fails. A renewal or a release then names only its
-- lock.

local N_REQUESTS = #ARGV / #ARGUMENTS
local HAS_QUEUES = #KEYS > 2 * N_REQUESTS
local COUNTER = #KEYS > N_REQUESTS and KEYS[#KEYS] -- of fencing tokens, see fence.lua

-- Returns the arguments of request number i.
local function arguments(i)
    return unpack(ARGV, (i - 1) * #ARGUMENTS + 1, i * #ARGUMENTS)
end

-- Calls answer(i) for each request, and returns the reply. An error fails only its own request.
local function answer_each(answer)
    local lines = {}
    for i = 1, N_REQUESTS do
        local has_succeeded, result = pcall(answer, i)
        if has_succeeded then
            lines[i] = result
        else
            lines[i] = FAILED .. ' ' .. (type(result) == 'table' and result.err or result)
        end
    end
    return lines
end

local function no_host_waits()
    if not HAS_QUEUES then
        return true
    end
    local first, last = N_REQUESTS + 1, 2 * N_REQUESTS
    local count = redis.pcall('EXISTS', unpack(KEYS, first, last))
    if type(count) == 'number' then
        return count == 0
    end
    -- The Redis user might lack the permission for EXISTS.
    for i = first, last do
        if redis.call('PTTL', KEYS[i]) ~= -2 then
            return false
        end
    end
    return true
end

-- Returns a list with the text of each lock. An item is no string if the lock is missing, has
-- another type, or cannot be read.
local function read_texts()
    local texts = redis.pcall('MGET', unpack(KEYS, 1, N_REQUESTS))
    -- The Redis user might lack the permission for MGET.
    if texts.err then
        texts = {}
        for i = 1, N_REQUESTS do
            texts[i] = redis.pcall('GET', KEYS[i])
        end
    end
    return texts
end

local call_time

-- Returns the seconds and the microseconds of the clock, as a list. It is read once in a call.
local function read_time()
    call_time = call_time or redis.call('TIME')
    return call_time
end

-- The same as two numbers.
local function read_clock()
    local time = read_time()
    return tonumber(time[1]), tonumber(time[2])
end
