/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Collects the commands of one turn of the loop, and groups them into as few calls as possible.
 *
 *     commands   unlock a   lock b   unlock c   lock a   unlock b
 *     calls      unlock a c          lock b a            unlock b
 *
 * The commands for one key keep their order, and no call has a key twice. Nothing waits for a later
 * turn, so a single command leaves as early as it would without the outbox.
 */

#include "daemon/redis/script_call.h"

struct op;

/* A struct of zeroes is empty. */
struct outbox {
    /* The calls in the order of sending. Each is a list of ops, linked by `next`. */
    struct outbox_call {
        struct op *first, *last;
    } calls[SCRIPT_CALL_OPS_MAX];
    int n_calls;
    int n_ops;
};

/* The outbox must not be full. */
void outbox_add(struct outbox *outbox, struct op *op);
bool outbox_is_full(const struct outbox *outbox);

/* Calls `send` with the first op of each call, and empties the outbox. */
void outbox_empty(struct outbox *outbox, void (*send)(struct op *first));
