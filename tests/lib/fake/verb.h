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

/* How many locks a call of the script has, see lua/parts/call.lua. */
static inline int verb_n_locks(enum script_name script, int argc, char *const *argv)
{
    static const int n_arguments[N_SCRIPTS] = {
        [SCRIPT_LOCK] = 6,         [SCRIPT_UNLOCK] = 3,        [SCRIPT_REFRESH] = 4,
        [SCRIPT_LOCK_SHARED] = 10, [SCRIPT_UNLOCK_SHARED] = 3, [SCRIPT_REFRESH_SHARED] = 11,
    };
    return n_arguments[script] == 0 ? 1 : (argc - 3 - atoi(argv[2])) / n_arguments[script];
}

/* The arguments for one of these locks, which is counted from 0. The first is the value. */
static inline char *const *verb_arguments(enum script_name script, int argc, char *const *argv,
                                          int lock)
{
    int first_at = 3 + atoi(argv[2]);
    return argv + first_at + lock * (argc - first_at) / verb_n_locks(script, argc, argv);
}

static inline enum verb verb_of(enum script_name script)
{
    static const enum verb verbs[N_SCRIPTS] = {
        [SCRIPT_LOCK] = VERB_LOCK,       [SCRIPT_LOCK_SHARED] = VERB_LOCK,
        [SCRIPT_UNLOCK] = VERB_UNLOCK,   [SCRIPT_UNLOCK_SHARED] = VERB_UNLOCK,
        [SCRIPT_REFRESH] = VERB_REFRESH, [SCRIPT_REFRESH_SHARED] = VERB_REFRESH,
        [SCRIPT_INSPECT] = VERB_INSPECT, [SCRIPT_HOSTS] = VERB_HOSTS,
        [SCRIPT_RESTORE] = VERB_RESTORE,
    };
    return verbs[script];
}

/* How many fencing tokens the call reserves for one of its locks. */
static inline long long verb_n_fences(enum script_name script, int argc, char *const *argv,
                                      int lock)
{
    enum verb verb = verb_of(script);
    if (verb != VERB_LOCK && verb != VERB_REFRESH) {
        return 0;
    }
    return atoll(verb_arguments(script, argc, argv, lock)[2]);
}
