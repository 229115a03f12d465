/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Turns a line of a client into requests and events.
 *
 * Each call becomes an event for the main loop. If the client expects a reply, a request is kept
 * until then. Errors that are known at once take the same way, so that replies stay in order.
 */

#include <stddef.h>

struct rpc_call;

/*
 * Carries out the question of another daemon (daemon_messages.h). Each is a JSON-RPC method:
 *
 *     holder           who holds a key (remote_holder.h)
 *     unlock, refresh  what a client there asks for, about a detached lock here (remote_token.h)
 *     doctor           the version, prefix and database of this daemon (doctor.h)
 *     list             the keys that are held or wanted here (remote_list.h)
 *     history          the past grants of this daemon (remote_history.h)
 *
 * `context` is a struct client_context. False: there is no such question.
 */
bool call_take_question(void *context, const struct rpc_call *call);

/* Functions for conn_sinks. `session` is the struct session that has sent the line. */
bool call_take_line(void *session, const char *line, size_t len);
bool call_take_more(void *session, const char *line);
/* Refuses a line that exceeds limits.line. `begun` is its beginning, or empty. */
void call_take_long_line(void *session, const char *begun, size_t len);
