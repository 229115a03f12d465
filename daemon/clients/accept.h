/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Accepts a client that connects, or refuses it with a message if a limit is reached.
 */

#include "daemon/clients/session/lifetime.h"

/* A client has connected: takes over the descriptor. `context` is a struct client_context. */
void accept_client(void *context, int fd);
