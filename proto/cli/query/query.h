/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests of commands that ask the daemon something and end. A query connects at its first call,
 * owns the reply, and says on stderr what has failed.
 */

#include "proto/rlock.h"

#include <jansson.h>

struct args;

enum { QUERY_MS_MAX = 5000 }; /* without a reply for this long, the daemon counts as hanging */

struct query {
    struct rlock_client *client; /* NULL: not connected yet */
    json_t *result;              /* of the last call; good until the next one */
    struct rlock_error error;    /* of the last call */
    int status;                  /* the exit status after a message of the command's own; 0: none */
    int timeout_ms;              /* for the reply; -1: no limit as long as the daemon reacts */
    int64_t patience_ms;         /* how long to wait for a daemon that is not running */
    int64_t hang_until_ms;       /* the daemon does not count as hanging before this instant */
    bool ends_with_reader;       /* the command ends when nobody reads its output any more */
    int64_t call_id, ping_id;    /* in flight; 0: none */
    /* of a lock request: after two seconds, its holder is printed; otherwise NULL */
    const struct args *wanted;
};

/* Connects, and waits up to `patience_ms` for a daemon that is not running yet. `what` begins the
 * error message. Returns 0 or an exit status. */
int query_connect(struct rlock_client **ret_client, int64_t patience_ms, const char *what);

/* Sends a request whose reply comes as an event; *ret_id is its id. 0: the connection has ended,
 * and the next dispatch says so. Takes over the params; NULL: none. */
void query_start(struct rlock_client *client, const char *method, json_t *params, int64_t *ret_id);

/* Runs a command that makes calls and returns the code of the last one. With --json, the result of
 * that call is printed here. Returns the exit status. */
int query_run(int (*command)(struct query *query, const struct args *args),
              const struct args *args);
/* Returned by such a command after a message of its own. */
int query_fail(struct query *query, int status);
/* Prints the error of a call, with `what` before it, and returns the code of query_fail(). Prints
 * nothing for that code, or for 0, and returns it. */
int query_say_failure(struct query *query, int code, const char *what);
/* Connects now instead of at the first call. Returns 0 or the code of query_fail(). */
int query_open(struct query *query);
/* Instead of query_open(), for a caller that has set `client` to a new connection. */
void query_listen(struct query *query);

/*
 * Calls a method and waits for the reply. The wait has no limit as long as the daemon answers
 * pings. `params`: a JSON object as text; NULL: none. Returns 0 or the code of the error.
 */
int query_call_text(struct query *query, const char *method, const char *params);
/* The same with params that it takes over; NULL (jansson refuses text that is not UTF-8) is an
 * error. */
int query_call(struct query *query, const char *method, json_t *params);
/* The same with the key as the only parameter, or without any (NULL). */
int query_ask(struct query *query, const char *method, const char *key);
