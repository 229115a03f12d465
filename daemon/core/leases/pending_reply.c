/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the replies that wait for Redis in a list for each lease. A lease can have thousands of
 * grants, so each grant also has a list of its own refreshes.
 */

#include "daemon/core/leases/pending_reply.h"

#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"

#include <assert.h>

struct pending_reply *pending_reply_add(struct broker *broker, struct lease *lease,
                                        enum pending_reply_kind kind, const struct ev_request *from)
{
    struct pending_reply *pending = alloc_bytes(sizeof(*pending));
    *pending = (struct pending_reply){
        .kind = kind,
        .session_id = from->session_id,
        .request_id = from->request_id,
        .by_ms = broker->now_ms + broker->settings.redis_timeout_ms,
    };
    DL_APPEND(lease->pending_replies, pending);
    /* If the timeout was shortened, earlier replies wait no longer than this one. */
    for (struct pending_reply *at = pending;
         at != lease->pending_replies && at->prev->by_ms > at->by_ms; at = at->prev) {
        at->prev->by_ms = at->by_ms;
    }
    key_touch(broker, lease->key);
    return pending;
}

void pending_reply_set_grant(struct pending_reply *pending, struct claim *grant)
{
    pending->fence = grant->fence;
    pending->grant = grant;
    DL_APPEND2(grant->refreshes, pending, own_prev, own_next);
}

static void pending_reply_free(struct lease *lease, struct pending_reply *pending)
{
    if (pending->grant != NULL) {
        DL_DELETE2(pending->grant->refreshes, pending, own_prev, own_next);
    }
    DL_DELETE(lease->pending_replies, pending);
    free(pending);
}

static void pending_reply_refuse(struct broker *broker, struct lease *lease,
                                 struct pending_reply *pending, enum refusal refusal,
                                 enum ending why, const char *last_error)
{
    struct fx_reply *reply =
        emit_reply_later(broker, FX_REFUSED, lease->key, pending->session_id, pending->request_id);
    reply->refusal = refusal;
    reply->why = why;
    reply->last_error = last_error;
    pending_reply_free(lease, pending);
}

void pending_reply_settle(struct broker *broker, struct lease *lease)
{
    const struct route *route = lease->key->route;
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        if (route->state == LINK_DOWN) {
            pending_reply_refuse(broker, lease, pending, REFUSED_UNAVAILABLE, 0, route->error);
        } else if (broker_is_due(broker, pending->by_ms)) {
            pending_reply_refuse(broker, lease, pending, REFUSED_UNAVAILABLE, 0,
                                 "no answer from Redis in time");
        } else {
            return; /* the others came later */
        }
    }
}

/* --- unlocks ---------------------------------------------------------------------------------- */

static void pending_reply_answer_unlock(struct broker *broker, const struct key *key,
                                        const struct pending_reply *pending)
{
    enum effect_kind kind = pending->kind == PENDING_FORCE ? FX_FORCED : FX_UNLOCKED;
    struct fx_reply *reply =
        emit_reply_later(broker, kind, key, pending->session_id, pending->request_id);
    reply->fence = pending->fence;
    reply->held_ms = pending->held_ms;
    reply->resting_ms = pending->resting_ms;
}

void pending_reply_answer_unlocks(struct broker *broker, struct lease *lease)
{
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        if (pending->kind != PENDING_REFRESH) {
            pending_reply_answer_unlock(broker, lease->key, pending);
            pending_reply_free(lease, pending);
        }
    }
}

bool pending_reply_all_can_be_early(const struct lease *lease)
{
    const struct pending_reply *pending;
    DL_FOREACH (lease->pending_replies, pending) {
        if (!pending->can_be_early) {
            return false;
        }
    }
    return lease->pending_replies != NULL;
}

bool pending_reply_has_reader(const struct lease *lease)
{
    const struct pending_reply *pending;
    DL_FOREACH (lease->pending_replies, pending) {
        if (pending->request_id != 0) {
            return true;
        }
    }
    return false;
}

bool pending_reply_must_confirm(const struct lease *lease)
{
    const struct pending_reply *pending;
    DL_FOREACH (lease->pending_replies, pending) {
        if (pending->must_confirm) {
            return true;
        }
    }
    return false;
}

void pending_reply_answer_early(struct broker *broker, struct lease *lease)
{
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        if (pending->can_be_early) {
            pending_reply_answer_unlock(broker, lease->key, pending);
            pending_reply_free(lease, pending);
        }
    }
}

void pending_reply_refuse_unlocks(struct broker *broker, struct lease *lease, enum refusal refusal,
                                  enum ending why, const char *last_error)
{
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        if (pending->kind != PENDING_REFRESH) {
            pending_reply_refuse(broker, lease, pending, refusal, why, last_error);
        }
    }
}

/* --- refreshes -------------------------------------------------------------------------------- */

/* Only the last one need be looked at: those that have been sent came before, and an unlock behind
 * them ends their grant. */
bool pending_reply_has_unsent(const struct lease *lease)
{
    const struct pending_reply *last =
        lease->pending_replies != NULL ? lease->pending_replies->prev : NULL;
    return last != NULL && last->kind == PENDING_REFRESH && !last->is_sent;
}

void pending_reply_mark_sent(struct lease *lease, bool is_sent)
{
    struct pending_reply *pending;
    DL_FOREACH (lease->pending_replies, pending) {
        pending->is_sent = pending->kind == PENDING_REFRESH && is_sent;
    }
}

/* Refreshes that have been sent come first. */
bool pending_reply_is_awaited(const struct claim *grant)
{
    return grant->refreshes != NULL && grant->refreshes->is_sent;
}

void pending_reply_answer_refreshes(struct broker *broker, const struct claim *grant)
{
    struct lease *lease = grant->key->lease;
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE2 (grant->refreshes, pending, next, own_next) {
        if (pending->is_sent) {
            emit_refreshed(broker, grant, pending->session_id, pending->request_id);
            pending_reply_free(lease, pending);
        }
    }
}

void pending_reply_refuse_sent(struct broker *broker, struct lease *lease, const char *last_error)
{
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        if (pending->is_sent) {
            pending_reply_refuse(broker, lease, pending, REFUSED_UNAVAILABLE, 0, last_error);
        }
    }
}

void pending_reply_refuse_grant(struct broker *broker, const struct claim *grant,
                                enum refusal refusal, enum ending why)
{
    struct lease *lease = grant->key->lease;
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE2 (grant->refreshes, pending, next, own_next) {
        pending_reply_refuse(broker, lease, pending, refusal, why, NULL);
    }
}
