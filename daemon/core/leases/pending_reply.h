/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Replies that wait until Redis has answered: the lease is to be passed on, given back or renewed
 * first. They are in their lease's list, in the order of asking. No reply waits for longer than
 * Redis may take to answer.
 *
 *     UNLOCK    done when the lease is granted to the next claim, or Redis has answered its
 *               release; linger.h has the cases in which it is done at once
 *     FORCE     the same; force_unlock has a reply of its own
 *     REFRESH   done when Redis has answered a renewal that was sent after the request
 */

#include "daemon/core/state/state.h"

enum pending_reply_kind { PENDING_UNLOCK = 1, PENDING_FORCE, PENDING_REFRESH };

struct pending_reply {
    enum pending_reply_kind kind;
    uint64_t session_id, request_id;   /* request_id 0: nobody reads the reply */
    int64_t by_ms;                     /* when it is refused at the latest */
    int64_t fence;                     /* of the grant */
    int64_t held_ms, resting_ms;       /* UNLOCK */
    bool can_be_early;                 /* UNLOCK: the holder accepts an early reply; not saved */
    bool must_confirm;                 /* UNLOCK: as in ev_unlock; not saved */
    bool is_sent;                      /* REFRESH: the renewal under way answers it */
    struct claim *grant;               /* REFRESH: the grant with that fence; otherwise NULL */
    struct pending_reply *prev, *next; /* in lease->pending_replies */
    struct pending_reply *own_prev, *own_next; /* in grant->refreshes */
};

struct pending_reply *pending_reply_add(struct broker *broker, struct lease *lease,
                                        enum pending_reply_kind kind,
                                        const struct ev_request *from);
/* Makes a pending refresh one of this grant. */
void pending_reply_set_grant(struct pending_reply *pending, struct claim *grant);

/* Refuses requests that have waited too long, or wait for a Redis that cannot be reached. */
void pending_reply_settle(struct broker *broker, struct lease *lease);

/* The lease has been passed on or given back: unlocks are done. */
void pending_reply_answer_unlocks(struct broker *broker, struct lease *lease);
/* Whether replies are pending, and each is for an unlock that accepts an early reply. */
bool pending_reply_all_can_be_early(const struct lease *lease);
/* Whether a reply is pending that a client will read. */
bool pending_reply_has_reader(const struct lease *lease);
/* Whether an unlock waits whose reply must not precede the release. */
bool pending_reply_must_confirm(const struct lease *lease);
/* The lease is about to be released: answers the unlocks that accept an early reply. */
void pending_reply_answer_early(struct broker *broker, struct lease *lease);
/* The lease will not be passed on or given back: unlocks are refused. `why` is for not_held,
 * `last_error` for unavailable. */
void pending_reply_refuse_unlocks(struct broker *broker, struct lease *lease, enum refusal refusal,
                                  enum ending why, const char *last_error);

/* Whether a refresh waits that no renewal has been sent for. */
bool pending_reply_has_unsent(const struct lease *lease);
/* `is_sent`: a renewal is sent, whose answer is for all refreshes that wait. Otherwise it went
 * unanswered, and they wait for the next one. */
void pending_reply_mark_sent(struct lease *lease, bool is_sent);
/* Whether a refresh of this grant waits for the renewal under way. */
bool pending_reply_is_awaited(const struct claim *grant);
/* The renewal has succeeded: the refreshes of this grant that waited for it are done. */
void pending_reply_answer_refreshes(struct broker *broker, const struct claim *grant);
/* The renewal has failed. */
void pending_reply_refuse_sent(struct broker *broker, struct lease *lease, const char *last_error);
/* The grant is over: all its refreshes are refused. */
void pending_reply_refuse_grant(struct broker *broker, const struct claim *grant,
                                enum refusal refusal, enum ending why);
