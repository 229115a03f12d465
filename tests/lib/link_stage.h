/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A link on its own loop, connected to a fake Redis that logs the commands and misbehaves as the
 * test's hook says.
 */

#include "daemon/base/stats.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/link_config.h"
#include "daemon/redis/connection/password.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/script.h"
#include "tests/lib/fake_redis.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <stdbool.h>

enum { LINK_STAGE_LOG_CAP = 4096 };

/* How the fake Redis handles one command. */
struct link_stage_hook {
    const char *command; /* NULL: every one */
    int client;          /* of this connection; 0: of all */
    const char *reply;   /* NULL: no reply, also to later commands of that connection */
    enum { HOOK_REPLY, HOOK_CLOSE, HOOK_RESET } action;
};

extern struct link_stage {
    uv_loop_t loop;
    uv_timer_t guard;
    char path[SCRATCH_PATH_CAP];
    struct fake_redis *fake;
    struct link_stage_hook hook;
    struct fake_client *client; /* the connection that sent the last command */
    struct link *link;
    struct link_config config;
    struct password password;
    struct script scripts[N_SCRIPTS];
    struct stats stats;
    /* the commands that Redis got, one a line: client number, arguments */
    char log[LINK_STAGE_LOG_CAP];
    int state, n_states; /* as told last */
    int n_downs;
    char text[256]; /* why it is down */
    int n_replies, n_nulls;
    char last[256];     /* the text of the last reply or failure */
    char messages[256]; /* messages of the subscription, one a line */
    int64_t null_at_ms;
} link_stage;

#define LINK_STAGE_UNTIL(condition)                  \
    while (!(condition)) {                           \
        (void)uv_run(&link_stage.loop, UV_RUN_ONCE); \
    }

/* Fixture: makes the loop and the configuration, and opens nothing. */
void link_stage_open(void);
/* Closes everything, and checks that no handle is left open. */
void link_stage_close(void);

void link_stage_open_fake(void); /* on link_stage.path */
void link_stage_open_tcp(void);  /* the same on a port, which the configuration names */
void link_stage_set_password(const char *text);
void link_stage_open_link(void);
void link_stage_open_up(void); /* the same, and waits until the link is up; then empties the log */

/* The message for a failure of the link, valid until the next call. `step` is "cannot use" or
 * "lost the connection to". */
const char *link_stage_failure(const char *step, const char *reason);

int link_stage_ask(const char *name); /* link_send() of a command without arguments */
void link_stage_on_reply(void *ctx, const struct resp_value *reply, const char *text);
