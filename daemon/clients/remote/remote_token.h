/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Sends a request about a detached lock to the daemon that has the lock.
 *
 *     client --- unlock, token ---> this daemon --- the same ---> the other one
 *                    <------------------            <-----
 *
 * The other daemon handles the request as if it came from the lock's own session, so it allows what
 * that session may do. The token is the only proof that is needed.
 */

#include "daemon/clients/session/session.h"
#include "proto/wire/rpc.h"

struct client_context;

/* Sends a call whose token belongs to another daemon. The request is answered when that daemon has
 * answered, or with an error if it cannot. `request` is NULL for a notification. */
void remote_token_ask(struct session *session, const struct rpc_call *call,
                      const struct message *message, struct request *request);

/* Returns the session in which the caller must carry out such a request of another daemon. If no
 * detached lock has the token, refuses the request and returns NULL. */
struct session *remote_token_admit_question(struct client_context *context,
                                            const struct rpc_call *call);
