/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps the inquiries of each key in a list, the oldest first. They are hints, so they are not
 * saved for a replacement of the program.
 */

#include "daemon/core/turns/inquiry.h"

#include "daemon/base/alloc.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/turns/handoff.h"
#include "daemon/core/turns/permits.h"

#include <stdlib.h>

struct inquiry {
    struct ev_hint hint; /* its key points to the name in struct key */
    int64_t drop_at_ms;
    struct inquiry *prev, *next; /* in key->inquiries */
};

void inquiry_take(struct broker *broker, const struct ev_hint *hint)
{
    struct key *key = key_find(broker, hint->key, hint->key_len);
    if (key == NULL) { /* the lease was released while the inquiry was on its way */
        emit_response(broker, hint);
        return;
    }
    struct inquiry *inquiry = alloc_bytes(sizeof(*inquiry));
    *inquiry = (struct inquiry){
        .hint = *hint,
        .drop_at_ms = broker->now_ms + broker->settings.redis_timeout_ms,
    };
    inquiry->hint.key = key->name;
    DL_APPEND(key->inquiries, inquiry);
    key_touch(broker, key);
}

/* Whether Redis might count more permits for the key's lease than its holders use. */
static bool inquiry_has_spare_permits(const struct key *key)
{
    const struct lease *lease = key->lease;
    if (lease == NULL || !lease_is_counted(lease)) {
        return false;
    }
    return permits_spare(key) > 0 || lease_is_returning_permits(lease);
}

/* Whether Redis might have something of this host that is about to be released. */
static bool inquiry_must_wait(const struct broker *broker, const struct key *key)
{
    /* An exclusive holder keeps the key, whatever becomes of older leases, once it has consent. */
    if (key->grants != NULL && lease_is_exclusive(key->lease)) {
        const struct multi_lock *multi_lock = key->grants->multi_lock;
        return multi_lock != NULL && multi_lock->consent == MULTI_LOCK_ASKED;
    }
    /* The attempt in flight might get a lease that nobody wants any more. */
    if (key->waiting == NULL && key_has_attempt(key)) {
        return true;
    }
    return key_is_being_freed(key, broker->now_ms) || inquiry_has_spare_permits(key);
}

static void inquiry_drop_first(struct key *key)
{
    struct inquiry *inquiry = key->inquiries;
    DL_DELETE(key->inquiries, inquiry);
    free(inquiry);
}

void inquiry_settle(struct broker *broker, struct key *key)
{
    if (key->inquiries == NULL) {
        return;
    }
    if (key_has_lease(key) && key->lease->use == USE_LINGERING) {
        handoff_recall(broker, key);
        return;
    }
    if (inquiry_must_wait(broker, key)) {
        while (key->inquiries != NULL && broker_is_due(broker, key->inquiries->drop_at_ms)) {
            inquiry_drop_first(key);
        }
        return;
    }
    const struct inquiry *inquiry;
    DL_FOREACH (key->inquiries, inquiry) {
        emit_response(broker, &inquiry->hint);
    }
    inquiry_drop_all(key);
}

void inquiry_drop_all(struct key *key)
{
    struct inquiry *inquiry, *next;
    DL_FOREACH_SAFE (key->inquiries, inquiry, next) {
        free(inquiry);
    }
    key->inquiries = NULL;
}
