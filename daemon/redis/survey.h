/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks Redis what people want to know when hosts do not exclude each other: whose data it has,
 * which daemons use it, and whether it is set up in a way that makes locks unsafe.
 *
 * In a cluster, every master is asked about its own setup, and the master of slot 0 answers the
 * other questions. No command changes any data.
 */

#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/sentinel.h"

#include <stddef.h>

struct server;

struct survey_config {
    struct server *server; /* borrowed, like the strings */
    const char *instance;  /* of this daemon */
    const char *prefix;    /* of every key */
    int64_t database;
    bool is_cluster;
};

enum { SURVEY_DATA_CAP = 10, SURVEY_INSTANCE_CAP = 37, SURVEY_OTHERS_MAX = 2000 };
enum { SURVEY_LACKS_CAP = 384 };

struct survey_master {
    struct link_facts link;
    char error[TEXT_REASON_CAP];       /* why it cannot be asked, printable; "": it has answered */
    char policy[HANDSHAKE_POLICY_CAP]; /* its eviction policy; "": it evicts no keys */
    bool hides_info;                   /* scripts cannot call INFO, so they miss a failover */
    bool is_sharded;                   /* several servers share this address */
    bool refuses_wait;                 /* it has a replica, but does not allow WAIT */
    bool hides_replicas; /* all replicas must confirm, but neither ROLE nor INFO reports them */
    bool has_other_data; /* no prefix is set, and the database has keys that are not rlockd's */
    bool has_only_locks; /* it evicts keys, and a check of every key found no other data */
    bool denies_config;  /* it evicts keys, and does not allow CONFIG GET */
    /* The missing permissions, as lua/permissions.lua names them, if it could check them. */
    bool knows_permissions;
    char lacks[SURVEY_LACKS_CAP];
    char failed_commands[TEXT_REASON_CAP]; /* of lua/trial.lua, printable; "": none */
    /* Printable errors; "": there is none. */
    char refusals[TEXT_REASON_CAP];        /* the replies to the survey, separated by newlines */
    char trial_error[TEXT_REASON_CAP];     /* of the first of `failed_commands` */
    char roll_call_error[TEXT_REASON_CAP]; /* of the last roll call */
    char deaf_reason[TEXT_REASON_CAP];     /* of the connection for messages */
};

/* The time after which one Sentinel, or one master of a cluster, regards a master as failed. */
struct survey_timeout {
    char address[HOST_PORT_TEXT_CAP];
    int64_t timeout_ms;
};

struct survey {
    struct survey_master *masters; /* at least one; the master of slot 0 is the first */
    size_t n_masters;
    struct sentinel_census sentinels; /* all zeroes without Sentinels */
    struct survey_timeout *timeouts;  /* of the servers that have reported theirs */
    size_t n_timeouts;
    /* A name for the locks, such as "3f9c-12ab": daemons have the same one if they use the same
     * database of the same Redis with the same prefix. It changes when Redis may have forgotten
     * locks. "": Redis does not say. */
    char data[SURVEY_DATA_CAP];
    /* See link_find_new_password(). */
    const char *new_password_file, *new_sentinel_password_file;
    bool is_deaf; /* no message of other daemons arrives here */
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
