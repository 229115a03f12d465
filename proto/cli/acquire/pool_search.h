/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One pass over the members of a pool. It inspects them in batches until enough of them look free.
 * Only an attempt to lock them can tell for certain, and the pass goes on if that is refused.
 *
 *                 inspect            looks free            the attempt is refused
 *     UNSEEN -----------------+--------------------> FREE ------------------------> TAKEN
 *                             +--> TAKEN
 *                             '--> UNKNOWN (an error)
 *
 * A pass over a large pool can outlast -w if the holders' daemons hang, or hide their holders with
 * lease.describe = no.
 */

#include "proto/cli/base/members.h"
#include "proto/cli/query/link.h"

enum { POOL_SEARCH_BATCH = 32 };

enum pool_member_state {
    POOL_MEMBER_UNSEEN = 0,
    POOL_MEMBER_FREE,
    POOL_MEMBER_TAKEN,
    POOL_MEMBER_UNKNOWN,
    POOL_MEMBER_OUTER,        /* an rlock around this process holds it, so every pass skips it */
    POOL_MEMBER_OUTER_SHARED, /* the same, but not exclusively, so --nested cannot reuse it */
};

struct pool_search {
    const struct members *members;
    enum pool_member_state states[MEMBERS_MAX]; /* in the order of `members` */
    size_t first;                               /* the member with which the pass has begun */
    size_t n_asked;                             /* members that the pass has reached */
    struct pool_search_call {
        int64_t id; /* of an `inspect`; 0: it has had its reply */
        size_t member;
    } calls[POOL_SEARCH_BATCH];
    size_t n_in_flight;
    /* The pass's last error, or its permanent one; code 0: none. */
    struct rlock_error failure;
};

/* Begins a pass. Late replies to an earlier pass are ignored. */
void pool_search_begin(struct pool_search *search);
/* Inspects the next batch. False: the pass has reached all members. */
bool pool_search_ask(struct pool_search *search, struct link *link);
/* False: the reply is that of another call. */
bool pool_search_on_reply(struct pool_search *search, const struct rlock_event *event);
/* Records that the attempt for that key was refused because of a holder. */
void pool_search_mark_taken(struct pool_search *search, const char *key);

size_t pool_search_count(const struct pool_search *search, enum pool_member_state state);
/* Stores the keys of the first `n_max` members in that state, in the order of the pass. */
void pool_search_find(const struct pool_search *search, enum pool_member_state state,
                      const char **ret_keys, size_t n_max);
