// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

/** Distributed locks and scheduled jobs, from the rlockd of this host. */
module rlock {
    exports rlock;
}
