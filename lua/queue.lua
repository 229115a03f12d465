-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- queue: the queue of hosts that wait for a key, and the messages to them. This is no script of its
-- own: lock, share and inspect include it.
--
-- KEYS[1]  the lock
-- KEYS[3]  its queue: the value with which each waiting host would lock, sorted by the time when it
--          began to wait. There is one entry per host, however many of its clients wait. If the
--          first host needs several permits at once, its score is their number, negative: so it
--          stays the first. The queue ends with its last entry, or expires if hosts have died.
--
-- A value is "UUID/INSTANCE", and ends with ":shared" or ":limit" if others may hold the key beside
-- it (see share.lua). Its daemon listens on a channel named after the instance. Messages there only
-- save time: if one is lost, the other host finds out by itself, later.

local function instance_of(value)
    return string.sub(value, 38, 73)
end

local function is_of_daemon(value)
    return #value >= 73 and string.sub(value, 37, 37) == '/'
end

-- Whether the lease can linger, and its daemon responds to inquiries: its UUID has version 8.
local function can_linger(value)
    return string.sub(value, 15, 15) == '8'
end

local function channel_of(value)
    return 'rlockd:' .. instance_of(value)
end

-- Sends a message about this key. Returns the number of receivers, which includes clients with
-- PSUBSCRIBE, or nil without the right to publish.
local function send(channel, words)
    local n_receivers = redis.pcall('PUBLISH', channel, words .. ' ' .. KEYS[1])
    return type(n_receivers) == 'number' and n_receivers or nil
end

-- Sends a message to the daemon that has made the value. Returns the number of daemons among the
-- receivers, or nil without the right to publish. In a cluster this counts the subscribers of this
-- node, and a daemon subscribes at each master that has one of its values.
local function publish(value, words)
    local channel = channel_of(value)
    local n_receivers = send(channel, words)
    if not n_receivers or n_receivers == 0 then
        return n_receivers
    end
    local n_subscribers = redis.pcall('PUBSUB', 'NUMSUB', channel)[2]
    if n_subscribers then
        return n_subscribers
    end
    -- PUBSUB is not permitted. Only patterns match a similar channel that no daemon can have.
    local n_patterns = send(string.sub(channel, 1, -2) .. '-', 'nobody') or 0
    return math.max(n_receivers - n_patterns, 0)
end

-- Sends offer, recall, try or revoke to the daemon that has made the value. "revoke" names the
-- lease by the random part of its value. Returns false if the daemon does not listen, or if the
-- value is another program's. Without the right to publish, this is not known, and the message
-- counts as received: the other host will ask by itself.
local function tell(value, word)
    if not is_of_daemon(value) then
        return false
    end
    if word == 'revoke' then
        word = word .. ' ' .. string.sub(value, 1, 36)
    end
    return publish(value, word) ~= 0
end

-- Calls `visit` with the value of each holder in the key's text, except for this daemon, whose own
-- lock may not have expired yet.
local function each_holder(text, own, visit)
    local function visit_other(value)
        if is_of_daemon(value) and instance_of(value) ~= instance_of(own) then
            visit(value)
        end
    end
    if string.sub(text, 1, 7) == 'rlockd:' then
        string.gsub(text, '%S+/%S+', visit_other)
    else
        visit_other(text)
    end
end

-- Sends a message to all other holders. Returns whether any of them has received it.
local function tell_holders(text, own, word)
    local is_told = false
    each_holder(text, own, function(value)
        is_told = tell(value, word) or is_told
    end)
    return is_told
end

-- Notifies the other holders of a try: with the inquiry ARGV[8] if their leases can linger, and
-- otherwise with "try", unless they have just been recalled. Returns whether any daemon was
-- notified that will not respond, and the number of daemons that will, or nil for none.
local function tell_of_try(text, own, has_inquiry, is_recalled)
    local is_told, n_inquired, is_inquired = false, nil, {}
    each_holder(text, own, function(value)
        if not (has_inquiry and can_linger(value)) then
            is_told = not is_recalled and tell(value, 'try') or is_told
        elseif not is_inquired[instance_of(value)] then
            is_inquired[instance_of(value)] = true
            local heard = publish(value, 'inquiry ' .. ARGV[8] .. ' ' .. instance_of(own))
            if not heard then
                is_told = not is_recalled
            elseif heard > 0 then
                n_inquired = (n_inquired or 0) + 1
            end
        end
    end)
    return is_told, n_inquired
end

-- The value that has waited longest, and how many permits it is known to need at once. nil: no host
-- waits, or the queue's key has data of another program.
local function first_in_queue()
    local first = KEYS[3] and redis.pcall('ZRANGE', KEYS[3], 0, 0, 'WITHSCORES') or {}
    return first[1], math.max(-(first[2] or 0), 1)
end

local function leave_queue(value)
    return KEYS[3] and redis.call('ZREM', KEYS[3], value)
end

local function queue_len()
    local len = KEYS[3] and redis.pcall('ZCARD', KEYS[3])
    return type(len) == 'number' and len or 0
end

-- Another holder has the key for remaining_ms. If ARGV[7] is 1, our value joins the queue, unless
-- it is there. Its place follows from the time, but is always the last, even if Redis's clock was
-- set back. It stays there until the key is free, and for our ttl after that. If others may hold
-- the key beside it, `needed` is how many permits it needs at once. With is_first, it was the first
-- host and has been offered too few of them: it gets its place back.
--
-- The holders are notified. Returns the last three numbers of lock.lua's reply for a key that is
-- taken: n, hosts and inquired.
local function wait_or_try(own, text, remaining_ms, needed, is_first)
    local may_queue = ARGV[7] == '1'
    if may_queue then
        local last = redis.call('ZRANGE', KEYS[3], -1, -1, 'WITHSCORES')[2]
        local time = redis.call('TIME')
        local since = math.max(time[1] * 1000000 + time[2], (tonumber(last) or 0) + 1)
        since = is_first and -needed or since
        local n_added = redis.call('ZADD', KEYS[3], 'NX', string.format('%.0f', since), own)
        if needed and (needed > 1 or n_added == 0) then
            local head, known = first_in_queue()
            if head == own and known ~= needed then
                redis.call('ZADD', KEYS[3], -needed, own)
            end
        end
        local stay_ms = math.max(remaining_ms, 0) + tonumber(ARGV[3])
        if redis.call('PTTL', KEYS[3]) < stay_ms then
            redis.call('PEXPIRE', KEYS[3], string.format('%.0f', stay_ms))
        end
    else
        -- A write that changes nothing. A replica refuses it, so the answer comes from a master.
        redis.call('PERSIST', KEYS[2])
    end
    if may_queue then
        each_holder(text, own, function(value)
            send(channel_of(value), 'recall')
        end)
    end
    local has_inquiry, is_quiet = (ARGV[8] or '0') ~= '0', may_queue or ARGV[7] == '2'
    local is_told, n_inquired
    if has_inquiry or not is_quiet then
        is_told, n_inquired = tell_of_try(text, own, has_inquiry, may_queue)
    end
    local is_foreign = #text < 73 and string.sub(text, 1, 7) ~= 'rlockd:'
    return is_foreign and 2 or is_told and 1 or 0, may_queue and queue_len() or 0, n_inquired
end

-- Returns the error why the key could not be read. If it is no string, the message says so.
local function explain(failure)
    local kind = redis.pcall('TYPE', KEYS[1]).ok
    if kind and string.find(failure.err, 'WRONGTYPE', 1, true) then
        return redis.error_reply('WRONGTYPE the key holds a ' .. kind .. ', which is no lock')
    end
    return failure
end
