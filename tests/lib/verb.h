/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The request that the daemon makes of a script, as a scripted Redis reads it from the call.
 */

#include "daemon/redis/connection/script.h"

#include <stdlib.h>

enum verb { VERB_LOCK, VERB_UNLOCK, VERB_REFRESH, VERB_INSPECT, VERB_HOSTS, VERB_RESTORE, N_VERBS };

static const char *const verb_names[N_VERBS] = {"lock",    "unlock", "refresh",
                                                "inspect", "hosts",  "restore"};

/* Number `arg` of the call's ARGV, see lua/lock.lua; zeros at the end are left out. */
static inline long long verb_number(int argc, char *const *argv, int arg)
{
    int at = 3 + atoi(argv[2]) + arg - 1;
    return at < argc ? atoll(argv[at]) : 0;
}

static inline enum verb verb_of(enum script_name script, int argc, char *const *argv)
{
    switch (script) {
    case SCRIPT_INSPECT:
        return VERB_INSPECT;
    case SCRIPT_HOSTS:
        return VERB_HOSTS;
    case SCRIPT_RESTORE:
        return VERB_RESTORE;
    case SCRIPT_RENEW:
        return VERB_REFRESH;
    default:
        return verb_number(argc, argv, 4) == 0   ? VERB_UNLOCK
               : verb_number(argc, argv, 6) != 0 ? VERB_LOCK
                                                 : VERB_REFRESH;
    }
}
