-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- The formula for fencing tokens (see fence.lua). The usual call of lock.lua builds no function, so
-- this part is included where a function would be called. It reads three local variables:
--
--     counter   the counter's value
--     time      the reply to TIME
--     n_fences  how many tokens to reserve
--
-- It defines `first_fence`, which is nil if the counter is blocked, missing or exhausted.
--
-- luacheck: read globals counter time n_fences

local first_fence
do
    local EPOCH_S = 1577836800 -- the beginning of 2020
    local TICKS_PER_MS = 8192
    local MIN = 2 ^ 40
    local LIMIT = 2 ^ 53 -- numbers in Lua are exact below this

    local unused = tonumber(counter)
    if unused and unused >= 0 and unused % 1 == 0 then
        local ticks = (time[1] - EPOCH_S) * 1000 * TICKS_PER_MS
            + math.floor(time[2] * TICKS_PER_MS / 1000)
        local first = math.max(unused, ticks, MIN)
        if first + n_fences < LIMIT then
            first_fence = first
        end
    end
end
