/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A store with its link, on its own loop. It is connected to a fake Redis that gives each command
 * the reply that the test has set, or to a real one. The events are kept.
 */

#include "daemon/base/stats.h"
#include "daemon/redis/connection/script.h"
#include "daemon/redis/store.h"
#include "daemon/redis/topology/server.h"
#include "tests/lib/fake_redis.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <stdbool.h>

#define STORE_STAGE_INSTANCE "01234567-89ab-cdef-0123-456789abcdef"
#define STORE_STAGE_SUCCESS "success" /* a reply: "ours" for each lock, with its tokens */
enum {
    STORE_STAGE_EVENTS_MAX = 2000,
    STORE_STAGE_COMMANDS_MAX = 16,
    STORE_STAGE_WORDS_MAX = 32, /* further words of a command are not kept */
    STORE_STAGE_TEXT_CAP = 256,
};

/* An event, its text kept. */
struct store_stage_seen {
    struct event event;
    char text[STORE_STAGE_TEXT_CAP], key[STORE_STAGE_TEXT_CAP], type[STORE_STAGE_TEXT_CAP];
};

struct store_stage_command {
    enum script_name script;
    int argc;
    char argv[STORE_STAGE_WORDS_MAX][STORE_STAGE_TEXT_CAP];
};

extern struct store_stage {
    uv_loop_t loop;
    uv_timer_t guard;
    char path[SCRATCH_PATH_CAP];
    struct fake_redis *fake;
    struct server_config config; /* a test can set `cluster` before opening */
    struct server *server;
    struct store *store;
    struct stats stats;
    bool follows_redirects; /* set before opening: the store behaves as in a cluster */
    /* The replies to commands, and to EVAL (NULL: the same), as for script_reply(). "": no
     * reply. */
    const char *reply, *second_reply;
    const char *next_reply; /* replaces `reply` after one command; NULL: `reply` stays */
    int64_t next_fence;
    struct store_stage_command commands[STORE_STAGE_COMMANDS_MAX];
    int n_commands;
    enum link_state state;
    struct store_stage_seen seen[STORE_STAGE_EVENTS_MAX]; /* but those about the link */
    int n_seen;
    int n_loads; /* of scripts */
} store_stage;

#define STORE_STAGE_UNTIL(condition)                  \
    while (!(condition)) {                            \
        (void)uv_run(&store_stage.loop, UV_RUN_ONCE); \
    }

/* Fixture: the fake Redis, and the link is up. */
void store_stage_open_fake(void);
void store_stage_close(void);

/* The same in steps, with another Redis. */
void store_stage_open_loop(void);
void store_stage_open_server(const char *socket_path);

/* Lets the store carry out an effect with usual values. */
void store_stage_carry_out(enum effect_kind kind, uint64_t lease_id, uint64_t op_id,
                           const char *key);
/* The same, and flushes the link. */
void store_stage_order(enum effect_kind kind, uint64_t lease_id, uint64_t op_id);
void store_stage_order_key(enum effect_kind kind, uint64_t lease_id, uint64_t op_id,
                           const char *key);

/* event number i; fails the test if it is another kind */
const struct ev_outcome *store_stage_outcome(int i);

/* Runs the loop until there are so many events; flushes the link meanwhile. */
void store_stage_until_seen(int n_seen);
