/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Opens and closes the clients' context, and connects its sessions to the other folders.
 */

#include "daemon/clients/client_context.h"

/* The caller zeroes `context`, and sets the members before `config`. `users` is borrowed. */
void clients_open(struct client_context *context, uv_loop_t *loop, struct user_set *users,
                  const struct client_config *config, const struct session_config *session_config);
void clients_reconfigure(struct client_context *context, const struct client_config *config,
                         const struct session_config *session_config);

/* Does the work that is due. Call it in each turn, before commands go to Redis. Returns true if it
 * should be called again without waiting. */
bool clients_tick(struct client_context *context) MUST_CHECK;

/* Ends all sessions. Calls sinks.on_closed when the last connection is closed, maybe at once. */
void clients_close(struct client_context *context);
/* Frees the history, the jobs and the host names, after the journal has saved them. */
void clients_deinit(struct client_context *context);
