/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Carries out a call that call.c has parsed and admitted.
 */

#include "daemon/clients/session/session.h"

/* A call on its way to its handler. */
struct call {
    struct session *session;
    struct session *owner; /* of the lock: `session`, or see call_find_owner() */
    struct batch *batch;
    const struct rpc_call *rpc;
    struct message *message;
    struct request *request;   /* NULL: a notification */
    uint64_t lock_id;          /* the lock of a named session that the call is about; 0: none */
    bool only_repeats;         /* see struct ev_claim */
    bool resumes;              /* a `hello` that has returned to an existing session */
    struct rights_quota quota; /* of a claim */
    struct buf keys;           /* of a claim for several keys, in the form of EV_CLAIM */
};

void handle_call(const struct call *call);

/* Whether the method asks for a lock. */
bool handle_is_claim(enum method method);
/* Whether a call of the method waits for earlier calls of its batch on the same key. */
bool handle_is_on_key(enum method method);
/* Whether a call of the method has an effect without an id. */
bool handle_allows_notification(enum method method);
