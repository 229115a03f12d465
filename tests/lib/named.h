/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Clients of the scene that have named sessions, on raw connections (client.h). As there, a format
 * writes ' as ".
 */

#include "tests/lib/session.h"

#define NAMED_NAME "the-name-of-the-session"
/* The session outlives a connection that the test closes. */
#define NAMED_HELLO "{'name':'" NAMED_NAME "','closes_for_good':false}"

/* A new connection to the session NAMED_NAME. */
struct client *named_client(void);

/* Sends a request with an id of the test's choice. */
void named_ask(struct client *client, int id, const char *method, const char *params, ...)
    __attribute__((format(printf, 4, 5)));
/* The next message must have at least these members (match.h). Returns the message. */
json_t *named_expect(struct client *client, const char *members, ...)
    __attribute__((format(printf, 2, 3)));
/* Sends `lock` for one key, and expects the grant. Returns the fence. */
int64_t named_lock(struct client *client, int id, const char *key);
