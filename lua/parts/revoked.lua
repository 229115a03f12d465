-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Recognises a lease that a force_unlock has marked (inspect.lua). Such a lease is not renewed, and
-- the mark stays, because it also protects the other revoked holders.

local TAKEN_BY_FORCE = TAKEN .. field('revoked', true)

-- An expired line does not count, because old data can have the mark of an offer from before the
-- caller acquired the key.
local function is_revoked(text, value)
    if not text or not begins(text, REVOKED) then
        return false
    end
    for who, end_ms in string.gmatch(text, '(%S+) %d+ (%d+) %d+,') do
        if who == value then
            local time = redis.call('TIME')
            return tonumber(end_ms) > time[1] * 1000 + math.floor(time[2] / 1000)
        end
    end
    return text == REVOKED .. value
end
