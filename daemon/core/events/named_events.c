/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Decides by the state of the whole lock, and leaves the work on each key to client_events.c.
 */

#include "daemon/core/events/named_events.h"

#include "daemon/base/name.h"
#include "daemon/base/record.h"
#include "daemon/core/events/client_events.h"
#include "daemon/core/leases/grant.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/named_lock.h"

static struct claim *named_events_find(const struct broker *broker, const struct ev_request *from)
{
    return named_lock_find(id_map_find(&broker->sessions, from->session_id), from->lock_id);
}

/* The request as if it had named the claim's key. */
static struct ev_request named_events_about(const struct ev_request *from,
                                            const struct claim *claim)
{
    struct ev_request about = *from;
    about.key = claim->key->name;
    about.key_len = claim->key->name_len;
    return about;
}

static enum ending named_events_ending(const struct broker *broker, const struct ev_request *from)
{
    return named_lock_ending(id_map_find(&broker->sessions, from->session_id), from->lock_id);
}

static void named_events_refuse(struct broker *broker, const struct ev_request *from,
                                enum ending why)
{
    struct fx_reply *reply = emit_refused(broker, from, REFUSED_NOT_HELD);
    reply->key = NULL;
    reply->key_len = 0;
    reply->why = why;
}

/* Releases what is left of a broken lock, without a reply. */
static void named_events_drop(struct broker *broker, const struct ev_unlock *asked)
{
    struct ev_unlock quiet = *asked;
    struct claim *claim;
    quiet.from.request_id = 0;
    while ((claim = named_events_find(broker, &asked->from)) != NULL) {
        if (claim_is_held(claim)) {
            client_events_unlock_grant(broker, claim, &quiet);
        } else {
            grant_end(broker, claim, ENDING_RELEASED);
        }
    }
}

static void named_events_drop_cooldowns(const struct claim *first)
{
    for (const struct claim *claim = first; claim != NULL; claim = claim->next_of_lock) {
        grant_drop_cooldown(claim);
    }
}

/* Announces that the request gets one answer for each key. */
static void named_events_split(struct broker *broker, const struct ev_request *from,
                               const struct claim *first)
{
    if (first->n_keys > 1) {
        emit_reply(broker, FX_SPLIT, from)->n_grants = first->n_keys;
    }
}

/* --- lock ------------------------------------------------------------------------------------- */

static bool named_events_has_name(const struct claim *claim, const char *name, size_t name_len)
{
    return name_compare(claim->key->name, claim->key->name_len, name, name_len) == 0;
}

/* Whether the request asks for the same keys in the same way as the lock with its id. */
static bool named_events_is_same(const struct claim *first, const struct ev_claim *asked)
{
    const struct ev_request *from = &asked->from;
    if (first->terms.limit != asked->terms.limit || first->terms.permits != asked->terms.permits) {
        return false;
    }
    if (asked->n_keys == 0) {
        return first->n_keys == 1 && named_events_has_name(first, from->key, from->key_len);
    }
    struct record_input keys = {.at = from->key, .end = from->key + from->key_len};
    for (const struct claim *claim = first; claim != NULL; claim = claim->next_of_lock) {
        size_t name_len;
        const char *name = record_read_bytes(&keys, &name_len);
        (void)record_read_int(&keys); /* the quota */
        (void)record_read_int(&keys);
        if (!named_events_has_name(claim, name, name_len)) {
            return false;
        }
    }
    return first->n_keys == asked->n_keys;
}

/* The earlier request has ended with its connection, so the reply goes to the new request. */
static void named_events_redirect(struct claim *first, uint64_t request_id)
{
    for (struct claim *claim = first; claim != NULL; claim = claim->next_of_lock) {
        claim->request_id = request_id;
    }
    if (first->multi_lock != NULL) {
        first->multi_lock->asked.from.request_id = request_id;
    }
}

/* Repeats the grant, and the notifications that still apply. */
static void named_events_grant_again(struct broker *broker, const struct claim *first,
                                     const struct ev_claim *asked)
{
    emit_repeated(broker, first, asked);
    for (const struct claim *grant = first; grant != NULL; grant = grant->next_of_lock) {
        if (grant->is_warned) {
            emit_notice_again(broker, FX_AT_RISK, grant);
        }
        if (grant->is_wanted) {
            emit_notice_again(broker, FX_WANTED, grant);
        }
    }
}

bool named_events_repeat(struct broker *broker, const struct ev_claim *asked)
{
    const struct ev_request *from = &asked->from;
    struct claim *first = named_events_find(broker, from);
    enum lock_state state = named_lock_state(first);
    if (state == LOCK_WAITING || state == LOCK_HELD) {
        if (!named_events_is_same(first, asked)) {
            struct ev_request about = named_events_about(from, first);
            emit_refused(broker, &about, REFUSED_ALREADY_HELD);
        } else if (state == LOCK_WAITING) {
            named_events_redirect(first, from->request_id);
        } else {
            named_events_grant_again(broker, first, asked);
        }
        return true;
    }
    /* The client relies on the earlier grant, so a new one would hide the loss. What is left of
     * the lock stays, because the client might still be working. */
    if (asked->must_exist) {
        enum ending why = named_events_ending(broker, from);
        named_events_refuse(broker, from, state == LOCK_CLOSING ? ENDING_SHUTDOWN : why);
        return true;
    }
    /* The client has never seen a grant, so it does not use what is left of one. */
    named_events_drop_cooldowns(first);
    named_events_drop(broker, &(struct ev_unlock){.from = *from});
    if (asked->only_repeats) {
        named_events_refuse(broker, from, named_events_ending(broker, from));
    }
    return asked->only_repeats;
}

/* --- unlock ----------------------------------------------------------------------------------- */

/* The end of the last claim makes a request for several keys release the others. */
static void named_events_withdraw(struct broker *broker, struct claim *first,
                                  const struct ev_request *from)
{
    struct claim *last = first->multi_lock != NULL ? multi_lock_last(first->multi_lock) : first;
    const char *last_error = "Redis has not confirmed all keys yet";
    bool is_foreign = false;
    if (last->state == CLAIM_WAITING) {
        last_error = key_obstacle(broker, last);
        is_foreign = key_is_foreign(last->key);
        key_refuse_claim(broker, last, REFUSED_CANCELLED);
    } else {
        emit_refused_claim(broker, last, REFUSED_CANCELLED);
        grant_end(broker, last, ENDING_RELEASED);
    }
    struct fx_reply *reply = emit_reply(broker, FX_CANCELLED, from);
    reply->cancelled = true;
    reply->last_error = last_error;
    reply->is_foreign = is_foreign;
}

static void named_events_release(struct broker *broker, struct claim *first,
                                 const struct ev_unlock *asked)
{
    struct claim *grant, *next;
    named_events_split(broker, &asked->from, first);
    LL_FOREACH_SAFE2 (first, grant, next, next_of_lock) {
        struct ev_unlock part = *asked;
        part.from = named_events_about(&asked->from, grant);
        client_events_unlock_grant(broker, grant, &part);
    }
}

void named_events_unlock(struct broker *broker, const struct ev_unlock *asked)
{
    const struct ev_request *from = &asked->from;
    struct claim *first = named_events_find(broker, from);
    if (asked->is_unused) {
        named_events_drop_cooldowns(first);
    }
    switch (named_lock_state(first)) {
    case LOCK_WAITING:
        named_events_withdraw(broker, first, from);
        break;
    case LOCK_HELD:
    case LOCK_CLOSING:
        named_events_release(broker, first, asked);
        break;
    case LOCK_BROKEN:
    case LOCK_UNKNOWN: {
        enum ending why = named_events_ending(broker, from);
        named_events_drop(broker, asked);
        if (why == ENDING_RELEASED) {
            emit_reply(broker, FX_ECHOED, from);
        } else {
            named_events_refuse(broker, from, why);
        }
        break;
    }
    }
}

/* --- refresh ---------------------------------------------------------------------------------- */

void named_events_refresh(struct broker *broker, const struct ev_refresh *asked)
{
    const struct ev_request *from = &asked->from;
    struct claim *first = named_events_find(broker, from);
    if (broker->is_stopping) {
        emit_refused(broker, from, REFUSED_SHUTTING_DOWN);
        return;
    }
    if (named_lock_state(first) != LOCK_HELD ||
        (asked->fence != 0 && asked->fence != first->fence)) {
        named_events_refuse(broker, from, named_events_ending(broker, from));
        return;
    }
    named_events_split(broker, from, first);
    for (struct claim *grant = first; grant != NULL; grant = grant->next_of_lock) {
        client_events_refresh_grant(broker, grant, asked);
    }
}
