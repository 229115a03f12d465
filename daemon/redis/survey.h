/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks Redis what people want to know when hosts do not exclude each other: whose data it has,
 * whether it may evict locks, and which daemons use it.
 *
 * All commands leave at once. In a cluster, the master of slot 0 answers for all.
 */

#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/link.h"

#include <stdbool.h>
#include <stddef.h>

struct server;

struct survey_config {
    struct server *server; /* borrowed, like the strings */
    const char *instance;  /* of this daemon */
    const char *prefix;    /* of every key */
};

enum { SURVEY_DATA_CAP = 10, SURVEY_INSTANCE_CAP = 37, SURVEY_OTHERS_MAX = 200 };

struct survey {
    struct link_facts redis;
    /* A name for the locks, such as "3f9c-12ab": daemons have the same one if they use the same
     * database of the same Redis with the same prefix. It changes when Redis may have forgotten
     * locks. "": Redis does not say. */
    char data[SURVEY_DATA_CAP];
    char policy[HANDSHAKE_POLICY_CAP]; /* Redis's eviction policy; "": it evicts no keys */
    const char *error; /* why Redis cannot be asked, printable; NULL: it has answered */
    bool is_deaf;      /* no message of other daemons arrives here */
    /* The other daemons that use this Redis, with whatever database and prefix. */
    char others[SURVEY_OTHERS_MAX][SURVEY_INSTANCE_CAP];
    size_t n_others;
    bool has_more; /* there are more daemons than fit into `others` */
};

/* Calls on_done once, perhaps before this returns. The survey is valid until the callback
 * returns. */
typedef void (*survey_fn)(void *ctx, uint64_t request_id, const struct survey *survey);
void survey_begin(const struct survey_config *config, uint64_t request_id, survey_fn on_done,
                  void *ctx);
