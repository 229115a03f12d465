-- SPDX-License-Identifier: MIT
-- SPDX-FileCopyrightText: The rlockd authors
--
-- A call without keys does nothing. A daemon that connects makes such a call to find out whether
-- Redis has the script, because the documented ACL does not permit SCRIPT EXISTS.

if #KEYS == 0 then
    return 0
end
