-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- Fails the call if a free key might be a lock that Redis has evicted. This part is included where
-- the last argument is the mark from the caller's last roll call, and removes that argument.

-- #include "parts/mark.lua"

if not mark_holds(table.remove(ARGV), read_statistics()) then
    return redis.error_reply('EVICTED Redis has evicted keys')
end
