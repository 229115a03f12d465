-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Fails the call if a free key might be a lock that Redis has evicted.
--
-- If Redis can evict keys, the call ends with the mark from the caller's last roll call. The number
-- of the other arguments is even.

if #ARGV % 2 == 1 then
    -- #include "parts/mark.lua"
    if not mark_holds(table.remove(ARGV), read_statistics()) then
        return redis.error_reply('EVICTED Redis has evicted keys')
    end
end
