/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gets the history of another host: a `history` with the instance of its daemon (remote_page.h).
 */

#include "daemon/clients/session/session.h"
#include "proto/wire/rpc.h"

struct client_context;

/* Asks the daemon that the request names, and replies. `ctx` is the struct request. */
void remote_history_ask(void *ctx);

/* Admits the `history` of another daemon, as remote_page_admit_question() does. */
struct session *remote_history_admit_question(struct client_context *context,
                                              const struct rpc_call *call);
