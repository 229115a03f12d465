/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Errands: requests that cause much work outside this daemon, where turns do not limit it. They are
 * `doctor`, the methods for jobs, and `list` and `history` for another host.
 *
 * Only a few errands of a user run at a time, and the others wait in their order. So a user cannot
 * fill the connection to Redis, or keep another daemon from answering other users.
 */

#include "daemon/clients/socket/conn.h"

struct errand;
struct errand_queue;

/* All zeroes: there are no errands. */
struct errand_set {
    struct errand_queue *queues; /* by user */
};

/* Calls `begin` later, when it is the errand's turn. The user is borrowed until errand_free(). */
struct errand *errand_new(struct errand_set *set, struct conn_set *conns, struct user *user,
                          void (*begin)(void *ctx), void *ctx);
/* Ends the errand, whether it has begun or not. NULL is allowed. */
void errand_free(struct errand *errand);
