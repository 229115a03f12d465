/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The only file that is compiled again when the version changes, which is at each commit.
 */

#include "proto/version.h"

#include "gen/version.h"

/* Both programs contain this file. A failed assertion ends the daemon, whose leases then expire. If
 * the daemon went on instead, it might grant a lock twice. */
#ifdef NDEBUG
#error "rlockd relies on its assertions: build it without NDEBUG"
#endif

const char rlockd_version[] = RLOCKD_VERSION;
