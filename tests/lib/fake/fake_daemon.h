/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A fake daemon: a socket on which the test itself reads the lines of one client and replies. It is
 * for things that the real daemon never does, or not at a moment that a test can choose.
 */

#include "tests/lib/scratch.h"

#include <stdbool.h>
#include <stdint.h>

struct fake_daemon {
    bool has_sessions; /* false: it refuses `hello`, as daemons before 0.3.0 do */
    char name[64];     /* of the client's session */
    int listen_fd;
    int fd;              /* the connection with the client; -1: none */
    char request[70000]; /* the last line from the client */
    char path[SCRATCH_PATH_CAP];
};

void fake_daemon_open(struct fake_daemon *fake);
void fake_daemon_accept(struct fake_daemon *fake); /* waits for the client */
void fake_daemon_hang_up(struct fake_daemon *fake);
void fake_daemon_close(struct fake_daemon *fake);
/* As if the daemon had died: no process listens on its socket. The other function starts it again,
 * on the same path. */
void fake_daemon_die(struct fake_daemon *fake);
void fake_daemon_start_again(struct fake_daemon *fake);

/* Waits for the client's next line. Returns its id; 0: it has none. */
int64_t fake_daemon_hear(struct fake_daemon *fake);
/* The same for a line that must contain this text. */
int64_t fake_daemon_expect(struct fake_daemon *fake, const char *text);
/* The client's next line is `hello`, which begins a named session. */
void fake_daemon_greet(struct fake_daemon *fake);
/* Waits for the client to connect again, and to send `hello` with the same name. `reply` NULL: the
 * session goes on. */
void fake_daemon_greet_again(struct fake_daemon *fake, const char *reply);
/* The error of a daemon before 0.3.0 for that `hello`. */
#define FAKE_DAEMON_TOO_OLD                                                           \
    "\"error\":{\"code\":-32602,\"message\":\"hello has no parameter \\\"name\\\"\"," \
    "\"data\":{\"reason\":\"invalid_params\"}}"
void fake_daemon_reply_to_hello(struct fake_daemon *fake, const char *reply);

void fake_daemon_say(struct fake_daemon *fake, const char *text);
/* Replies to the request with that id; `reply` begins with "result" or "error". */
void fake_daemon_reply(struct fake_daemon *fake, int64_t id, const char *reply);
/* The same for a request for the key "k", which is granted with the fence 7. */
void fake_daemon_grant(struct fake_daemon *fake, int64_t id, int64_t ttl_ms,
                       int64_t valid_until_ms);
/* Sends the notification that the lock is lost. */
#define FAKE_DAEMON_LOST(reason)                                                      \
    "{\"jsonrpc\":\"2.0\",\"method\":\"lost\",\"params\":{\"key\":\"k\",\"fence\":7," \
    "\"reason\":\"" reason "\",\"message\":\"sorry\"}}\n"
