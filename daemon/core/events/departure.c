/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps a timer of the session due for as long as the session has claims. So its claims take turns
 * with all other deadlines, and share their bound for each step (timers.h, broker.c).
 */

#include "daemon/core/events/departure.h"

#include "daemon/core/leases/grant.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/timers.h"

enum { DEPARTURE_CATCH_UP_MAX = 16 }; /* claims that are looked at in each list of a key */

static void departure_end_claim(struct broker *broker, struct claim *claim)
{
    if (claim->state == CLAIM_WAITING) {
        key_dequeue(broker, claim);
        key_end_claim(broker, claim);
    } else {
        grant_end(broker, claim, ENDING_RELEASED);
    }
}

/* The claims of an unanswered request for several keys end together. */
static void departure_end_orphan(struct broker *broker, struct claim *claim)
{
    const struct multi_lock *multi_lock = claim->multi_lock;
    if (multi_lock == NULL) {
        departure_end_claim(broker, claim);
        return;
    }
    for (size_t i = 0; i < multi_lock->n_claims; i++) {
        if (multi_lock->claims[i] != NULL) {
            departure_end_claim(broker, multi_lock->claims[i]);
        }
    }
}

static void departure_finish(struct broker *broker, struct session_claims *session)
{
    struct departure *departure = &session->departure;
    if (departure->user != NULL) {
        timers_clear(broker, departure->user, &departure->timer);
        DL_DELETE(departure->user->departures, departure);
        user_close(broker->users, departure->user);
        broker->n_departures--;
    }
    emit_journal_session(broker, session);
    emit_departed(broker, session->id);
    id_map_remove(&broker->sessions, session->id);
    id_map_deinit(&session->locks);
    id_map_deinit(&session->keys);
    id_map_deinit(&session->waiting_keys);
    free(session->endings);
    free(session);
}

/* Orphans do not count against max_locks, because a new claim would have to search all of them for
 * one of its rule. This pass is not sliced: it costs far less than ending the claims. */
static void departure_free_quotas(struct user *user, const struct session_claims *session)
{
    struct claim *claim = session->claims;
    for (; claim != NULL && user->quotas != NULL; claim = claim->own_next) {
        if (claim->quota_id != 0) {
            user_give_quota(user, claim->quota_id);
            claim->quota_id = 0;
        }
    }
}

static void departure_slice(struct broker *broker, struct session_claims *session, size_t n_max)
{
    struct departure *departure = &session->departure;
    for (size_t i = 0; i < n_max && session->claims != NULL; i++) {
        departure_end_orphan(broker, session->claims);
    }
    if (session->claims == NULL) {
        departure_finish(broker, session);
        return;
    }
    if (departure->user == NULL) {
        departure->user = session->claims->user;
        user_hold(departure->user);
        DL_APPEND(departure->user->departures, departure);
        broker->n_departures++;
        departure_free_quotas(departure->user, session);
        /* After a crash, the next run must release the remaining locks, too. */
        emit_journal_session(broker, session);
    }
    timers_set(broker, departure->user, &departure->timer, broker->now_ms);
}

void departure_begin(struct broker *broker, const struct ev_gone *gone, size_t n_max)
{
    struct session_claims *session = id_map_find(&broker->sessions, gone->session_id);
    if (session == NULL) {
        emit_departed(broker, gone->session_id);
    } else if (!session->is_gone) {
        session->is_gone = true;
        session->departure = (struct departure){.how = *gone, .timer.kind = TIMER_DEPARTURE};
        departure_slice(broker, session, n_max);
    }
}

void departure_continue(struct broker *broker, struct timer *timer)
{
    departure_slice(broker, CONTAINER_OF(timer, struct session_claims, departure.timer), 1);
}

void departure_make_room(struct broker *broker, const struct user *user)
{
    while (user->departures != NULL) {
        departure_continue(broker, &user->departures->timer);
        if (user->n_claims < broker->settings.locks_per_user_max) {
            return;
        }
    }
}

static void departure_catch_up_among(struct broker *broker, struct claim *claim)
{
    for (int i = 0; i < DEPARTURE_CATCH_UP_MAX && claim != NULL; i++) {
        struct claim *next = claim->next;
        if (claim_is_orphan(claim)) {
            departure_end_orphan(broker, claim);
        }
        claim = next;
    }
}

void departure_catch_up(struct broker *broker, struct key *key)
{
    if (broker->n_departures > 0) {
        departure_catch_up_among(broker, key->waiting);
        departure_catch_up_among(broker, key->grants);
    }
}

void departure_end_all(struct broker *broker)
{
    while (broker->sessions.n_items > 0) { /* removing sessions moves others to another place */
        struct session_claims *session;
        for (size_t at = 0; (session = id_map_next(&broker->sessions, &at)) != NULL;) {
            departure_slice(broker, session, SIZE_MAX);
        }
    }
}
