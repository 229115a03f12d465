/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One command or query for one key, on its way to Redis. It has all that is needed to send it a
 * second time, so the lease can be forgotten meanwhile. Several ops can share one call of a script.
 */

#include "daemon/core/effect.h"
#include "daemon/redis/answer.h"
#include "daemon/redis/connection/script.h"
#include "daemon/redis/lease_values.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/replica_ack.h"

#include <stddef.h>
#include <stdint.h>

struct endpoint;
struct store;

enum { OP_TYPE_CAP = 16 };

struct op {
    struct store *store; /* the owner */
    struct op *next;     /* the next op of the same call, or the next redirected op */
    struct endpoint *endpoint;
    enum effect_kind kind;
    bool has_text;      /* the script is sent with its text, so that Redis cannot have lost it */
    bool has_relied;    /* it was resent by digest, after another call had uploaded the script */
    unsigned n_uploads; /* the endpoint's count for the script when the op was sent */
    bool is_asking;     /* send ASKING first: the key has moved before its slot; see redirect.h */
    bool is_alone;      /* the call names only the lock's key, because its slot is moving */
    int n_hops;         /* how often the op was redirected */
    int64_t sent_at_ms; /* the clock just before sending */
    int64_t wait_until_ms; /* the limit for all waits after redirects; 0: not redirected */
    int64_t resend_at_ms;  /* end of the pause after a redirect to an unknown master */
    union {
        struct fx_command command; /* use `name`, not the `key` of these two */
        struct fx_query query;
    };
    char value[LEASE_VALUE_CAP]; /* the lease's value; not set for a query */
    struct key_names name;
    /* while its answer is held back */
    struct replica_ack_waiter waiter;
    enum outcome_stage stage;
    struct redis_answer answer;
    char type[OP_TYPE_CAP], instance[KEY_NAMES_UUID_LEN + 1]; /* the texts of `answer` */
};

/* Returns an op whose other members are zero. The caller fills them in. */
struct op *op_new(enum effect_kind kind);
void op_free(struct op *op);

/* Whether the op acquires, renews or releases, and so ends in EV_OUTCOME. Others are queries. */
bool op_is_command(const struct op *op);

/* Whether the op is a renewal or release that can be retried with is_alone while a slot moves. */
bool op_can_go_alone(const struct op *op);

/* Whether the queue matters: for a renewal, only if a message of a host that waits there may have
 * been missed. */
bool op_needs_queue(const struct op *op);
/* For how long Redis keeps the key from now on; 0: it is given back. */
int64_t op_keep_ms(const struct op *op);

/* Whether the op restores a lease that Redis might have lost (lua/restore.lua). */
bool op_is_restore(const struct op *op);
/* Whether the op restores a lease in a recovery, and not after a move of its slot. */
bool op_serves_recovery(const struct op *op);

enum script_name op_script_name(const struct op *op);

/* Whether the answer must be held back until replicas confirm; op_wait() holds it back. */
bool op_must_wait(const struct op *op, const struct redis_answer *answer);
/* Whether the core also gets an answer that must wait at once, as OUTCOME_INTERIM. */
bool op_has_interim(const struct op *op);
void op_wait(struct op *op, const struct redis_answer *answer,
             void (*on_end)(struct replica_ack_waiter *waiter, const char *text));
/* The answer after op_wait(). With an error `text`, a lease is unconfirmed or ANSWER_UNKNOWN. */
struct redis_answer op_answer(const struct op *op, const char *text);
