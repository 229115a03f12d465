-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- A mark proves that Redis has evicted no key since the last recovery began. It is "EVICTED
-- COMMANDS", two counters of INFO. The first must be unchanged, and the second must not have
-- fallen, as it does with CONFIG RESETSTAT. Redis never evicts while a script runs.

-- Returns a field of a reply to INFO, or nil. A plain search is much faster than a pattern.
local function info_field(info, name)
    local _, at = string.find(info, '\n' .. name .. ':', 1, true)
    return at and string.match(info, '^%S+', at + 1)
end

-- Returns the two counters as texts. The first is nil if scripts cannot read it.
local function read_statistics()
    local info = tostring(redis.pcall('INFO', 'stats'))
    return info_field(info, 'evicted_keys'), info_field(info, 'total_commands_processed') or '0'
end

local function mark_holds(mark, n_evicted, n_commands)
    local its_evicted, its_commands = string.match(mark, '^(%d+) (%d+)')
    return its_evicted and its_evicted == n_evicted and n_commands - its_commands >= 0
end
