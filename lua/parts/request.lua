-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Reads one request of a call, and has the commands that several scripts run on its keys.

-- Returns request number i as a table with the members `key`, `queue` and those in ARGUMENTS. The
-- functions in queue.lua keep `is_queue_empty` up to date, which saves them commands.
local function read_request(i, is_queue_empty)
    local request = {
        key = KEYS[i],
        queue = HAS_QUEUES and KEYS[N_REQUESTS + i],
        is_queue_empty = is_queue_empty or not HAS_QUEUES,
    }
    for j = 1, #ARGUMENTS do
        request[ARGUMENTS[j]] = ARGV[(i - 1) * #ARGUMENTS + j]
    end
    return request
end

-- Stands for the text of another program's lock that is not a string, such as a hash. No daemon
-- writes this text, so the scripts treat the key like any other program's string.
local FOREIGN_TEXT = 'foreign'

-- A key that is not a string and never expires is data, so the caller does not wait for it.
-- daemon/clients/status/last_error.c reads the type from the error.
local function reject_data(request)
    if request.queue then -- the key might have had an expiry when the caller began to wait
        redis.pcall('ZREM', request.queue, request.value)
    end
    -- The Redis user might lack the permission for TYPE.
    local key_type = redis.pcall('TYPE', request.key).ok or 'non-string value'
    error('WRONGTYPE the key holds a ' .. key_type .. ', which is not a lock', 0)
end

-- Returns the text of the lock, or false if there is no such key. `known` is the lock's text if the
-- script has already read it, as with read_texts(); anything but a string is ignored.
local function read_lock(request, known)
    if type(known) == 'string' then
        return known
    end
    local text = redis.pcall('GET', request.key)
    if type(text) ~= 'table' then
        return text
    elseif not string.find(text.err, 'WRONGTYPE', 1, true) then
        error(text.err, 0)
    elseif redis.call('PTTL', request.key) == -1 then
        reject_data(request)
    end
    return FOREIGN_TEXT
end

-- A queue that has data of another program counts as empty.
local function count_waiters(queue)
    local count = redis.pcall('ZCARD', queue)
    return type(count) == 'number' and count or 0
end

-- Never shortens the expiry, because a command can arrive after one that was sent later.
local function extend_expiry(key, ttl_ms)
    -- GT fails before Redis 7, and also if the key has no expiry.
    if redis.pcall('PEXPIRE', key, ttl_ms, 'GT') ~= 1 then
        local for_ms = math.max(tonumber(ttl_ms), redis.call('PTTL', key))
        redis.call('PEXPIRE', key, string.format('%.0f', for_ms))
    end
end

-- A write that changes nothing. A replica rejects it, so that an answer without another write also
-- comes from a master. After one write, Redis accepts others even if its memory is full.
local function require_master()
    if COUNTER then
        redis.call('PERSIST', COUNTER)
    end
end
