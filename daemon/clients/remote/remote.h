/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks other daemons on behalf of clients, and answers their questions.
 */

#include "daemon/clients/session/session.h"
#include "daemon/hosts/daemon_messages.h"

struct client_context;

/* Asks a daemon for the client, and calls `on_answer` once; not at all if the client has gone
 * meanwhile, or if `request` is NULL, as for a notification. Takes over the params. */
void remote_ask(struct session *session, struct request *request, const char *instance,
                const char *method, json_t *params, int64_t wait_ms, remote_answer_fn on_answer);

/* The host name of a daemon that has not answered; NULL: it has answered, or its name is
 * unknown. */
const char *remote_silent_host(const struct client_context *context,
                               const struct daemon_answer *answer);
/* Whether the daemon has not answered because its host has a later daemon (base/host_names.h). */
bool remote_is_former(const struct client_context *context, const struct daemon_answer *answer);

/* Passes on the result or the error of the other daemon to the client. */
void remote_reply(struct request *request, const struct daemon_answer *answer);

/* Answers the question of another daemon. `json` is the result. */
void remote_answer(struct client_context *context, struct rpc_id id, const char *json);
