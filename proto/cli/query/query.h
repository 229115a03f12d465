/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Requests of commands that ask the daemon something and end. A query connects at its first call,
 * owns the reply, and says on stderr what has failed.
 */

#include "proto/cli/query/link.h"

struct args;

struct query {
    struct link link;
    json_t *result;           /* of the last call; good until the next one */
    struct rlock_error error; /* of the last call */
    int status;               /* the exit status after a message of the command's own; 0: none */
    int timeout_ms;           /* for the reply; -1: no limit as long as the daemon reacts */
    int64_t patience_ms;      /* how long to wait for a daemon that is not running */
    bool ends_with_reader;    /* the command ends when nobody reads its output any more */
    int64_t call_id;          /* in flight; 0: none */
};

/* Runs a command that makes calls and returns the code of the last one. With --json, the result of
 * that call is printed here. Returns the exit status. */
int query_run(int (*command)(struct query *query, const struct args *args),
              const struct args *args);
/* Returned by such a command after a message of its own. */
int query_fail(struct query *query, int status);
/* Prints the error of a call, with `what` before it, and returns the code of query_fail(). Prints
 * nothing for that code, or for 0, and returns it. */
int query_say_failure(struct query *query, int code, const char *what);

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
