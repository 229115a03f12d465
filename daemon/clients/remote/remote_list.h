/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lists the keys of another host: a `list` with the instance of its daemon (remote_page.h).
 */

#include "daemon/clients/session/session.h"
#include "proto/wire/rpc.h"

struct client_context;

/* Asks the daemon that the request names, and replies. `ctx` is the struct request. */
void remote_list_ask(void *ctx);

/* Admits the `list` of another daemon, as remote_page_admit_question() does. */
struct session *remote_list_admit_question(struct client_context *context,
                                           const struct rpc_call *call);
