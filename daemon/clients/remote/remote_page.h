/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks another host for a page of its keys or of its history: the part that `list` and `history`
 * with an `instance` have in common.
 *
 *     client --- list, instance ---> this daemon --- list, space ---> the other daemon
 *                <------------------------------     <-------------
 *
 * The question has the parameters of the method, and `space`: the database and the prefix of the
 * daemon that asks. A daemon with another space shares no lock, and answers with an empty page. The
 * other daemon discloses what its lease.describe allows. This daemon then removes the keys that the
 * client is not allowed to see.
 */

#include "daemon/clients/remote/remote.h"

struct client_context;

/* Whether the message is about another host. */
bool remote_page_is_meant(const struct session_set *sessions, const struct message *message);

/* Sends the request's method to the daemon, and calls `on_answer` as remote_ask() does. Takes over
 * the params. */
void remote_page_ask(struct request *request, const char *instance, const char *method,
                     json_t *params, remote_answer_fn on_answer);
/* Returns the array with this name in the answer. If the answer is an error or is malformed, fails
 * the request and returns NULL. */
json_t *remote_page_open(struct request *request, const struct daemon_answer *answer,
                         const char *name);
/* `message` must be a constant. */
void remote_page_fail(struct request *request, enum wire_error error, const char *message);
/* Whether the client is allowed to see a key of the answer. */
bool remote_page_may_see(struct request *request, const json_t *key);

/* Removes `space` from the question of another daemon, and returns a new session in which the
 * caller must carry out the question. Returns NULL if it has already answered: with a refusal, or
 * with `empty_page` for another space. */
struct session *remote_page_admit_question(struct client_context *context,
                                           const struct rpc_call *call, const char *empty_page);
