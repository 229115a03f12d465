-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Messages about a key to other daemons. Each daemon subscribes to a channel that is named after
-- its instance. If a message is lost, the other host finds out later by itself. That can change the
-- order of grants, but never gives a key to two hosts.

local function channel_of(value)
    return OWN_PREFIX .. instance_of(value)
end

-- Returns the number of receivers, which includes clients with PSUBSCRIBE, or nil without the
-- permission to publish.
local function publish(channel, words, key)
    local n_receivers = redis.pcall('PUBLISH', channel, words .. ' ' .. key)
    return type(n_receivers) == 'number' and n_receivers or nil
end

-- Returns the number of daemons among the receivers, or nil without the permission to publish. In a
-- cluster this counts the subscribers of this node, and a daemon subscribes at each master that has
-- one of its values.
local function publish_to_daemon(value, words, key)
    local channel = channel_of(value)
    local n_receivers = publish(channel, words, key)
    if not n_receivers or n_receivers == 0 then
        return n_receivers
    end
    local n_subscribers = redis.pcall('PUBSUB', 'NUMSUB', channel)[2]
    if n_subscribers then
        return n_subscribers
    end
    -- PUBSUB is not permitted. Only patterns match a similar channel that no daemon can have.
    local n_patterns = publish(string.sub(channel, 1, -2) .. '-', 'nobody', key) or 0
    return math.max(n_receivers - n_patterns, 0)
end

-- Returns false if the daemon of the value does not listen, or if the value is another program's.
-- Without the permission to publish, the message counts as received, because the daemon polls.
local function notify(value, words, key)
    return is_value(value) and publish_to_daemon(value, words, key) ~= 0
end

-- Returns the values of the daemons that hold a key with this text, except for one instance.
local function list_holders(text, except_instance)
    local candidates = {text}
    if begins(text, OWN_PREFIX) then
        candidates = {}
        for word in string.gmatch(text, '%S+/%S+') do
            table.insert(candidates, word)
        end
    end
    local values = {}
    for _, candidate in ipairs(candidates) do
        if is_value(candidate) and instance_of(candidate) ~= except_instance then
            table.insert(values, candidate)
        end
    end
    return values
end
