/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Accepts a client that connects, or refuses it with a message if a limit is reached.
 */

#include "daemon/clients/session/lifetime.h"

/* A client has connected: takes over the descriptor. `sessions` is a struct session_set. */
void accept_client(void *sessions, int fd);
