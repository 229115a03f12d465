/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs one step of the core: an event comes in, effects go out. The event changes facts
 * (client_events.c, redis_events.c, handoff.c); then settle.c settles each key that was touched.
 */

#include "daemon/core/broker.h"

#include "daemon/core/events/client_events.h"
#include "daemon/core/events/departure.h"
#include "daemon/core/events/disown.h"
#include "daemon/core/events/multi_lock.h"
#include "daemon/core/events/named_events.h"
#include "daemon/core/events/redis_events.h"
#include "daemon/core/leases/grant.h"
#include "daemon/core/leases/pending_reply.h"
#include "daemon/core/leases/throttle.h"
#include "daemon/core/recovery/last_run.h"
#include "daemon/core/recovery/recovery.h"
#include "daemon/core/settle.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/key_usage.h"
#include "daemon/core/state/named_lock.h"
#include "daemon/core/state/route.h"
#include "daemon/core/state/state.h"
#include "daemon/core/state/timers.h"
#include "daemon/core/turns/handoff.h"
#include "daemon/core/turns/inquiry.h"
#include "daemon/core/turns/tries.h"

#include <assert.h>

enum {
    BROKER_BESIDE_PART = 4,
    /* Between two EV_TIME, requests handle at most this many slices of deadlines. That makes 128
     * deadlines, and the sockets deliver about 80 requests in a turn (CONN_TURN_MAX). */
    BROKER_PACE_SLICES = 8,
};

struct broker *broker_new(const struct broker_settings *settings, struct user_set *users,
                          struct stats *stats)
{
    struct broker *broker = alloc_zeroed(1, sizeof(*broker));
    broker->settings = *settings;
    broker->users = users;
    broker->stats = stats;
    broker->key_usages = key_usage_new_table();
    heap_init(&broker->users_due);
    return broker;
}

void broker_use_routes(struct broker *broker,
                       uint32_t (*ask_route)(void *ctx, const char *key, size_t key_len,
                                             int64_t *ret_moved_at_ms),
                       void *ctx)
{
    broker->ask_route = ask_route;
    broker->ask_route_ctx = ctx;
}

/* Frees keys and texts to which the effects of the last step could still point. */
static void broker_free_lent(struct broker *broker)
{
    struct key *key, *next_key;
    LL_FOREACH_SAFE2 (broker->ended_keys, key, next_key, next_touched) {
        free(key);
    }
    struct text *text, *next_text;
    LL_FOREACH_SAFE (broker->texts, text, next_text) {
        free(text);
    }
    broker->ended_keys = NULL;
    broker->texts = NULL;
}

/* --- the daemon ------------------------------------------------------------------------------- */

/* Gives all locks back, except those that outlive the daemon. */
static void broker_on_stop(struct broker *broker)
{
    broker->is_stopping = true;
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        struct claim *claim, *next;
        DL_FOREACH_SAFE (key->waiting, claim, next) {
            if (!claim->is_durable) {
                key_refuse_claim(broker, claim, REFUSED_SHUTTING_DOWN);
            }
        }
        DL_FOREACH_SAFE (key->grants, claim, next) {
            if (claim_is_active(claim) && !claim->is_durable) {
                grant_end(broker, claim, ENDING_SHUTDOWN);
            }
        }
        key_touch(broker, key);
    }
}

/* Looks at all keys again, since leases may linger for another time now. */
static void broker_on_settings(struct broker *broker, const struct broker_settings *settings)
{
    bool changes_window = settings->ttl_ms != broker->settings.ttl_ms ||
                          settings->failover_pause_ms != broker->settings.failover_pause_ms ||
                          settings->split_ms != broker->settings.split_ms;
    broker->settings = *settings;
    if (changes_window) {
        recovery_reset_windows(broker);
    }
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        key_touch(broker, key);
    }
}

/* --- time ------------------------------------------------------------------------------------- */

static void broker_on_deadline(struct broker *broker, struct timer *timer)
{
    switch ((enum timer_kind)timer->kind) {
    case TIMER_KEY:
        key_touch(broker, CONTAINER_OF(timer, struct key, timer));
        break;
    case TIMER_CLAIM:
        key_time_out_claim(broker, CONTAINER_OF(timer, struct claim_wait, timer)->claim);
        break;
    case TIMER_DEPARTURE:
        departure_continue(broker, timer);
        break;
    }
    settle_touched(broker);
}

/* How many deadlines or orphans a step handles beside an event other than EV_TIME. */
static size_t broker_beside_max(const struct broker *broker)
{
    return broker->settings.deadlines_max / BROKER_BESIDE_PART;
}

/* Handles at most `n_max` deadlines that have come, and returns their number. */
static size_t broker_take_deadlines(struct broker *broker, size_t n_max)
{
    size_t n_taken = 0;
    struct timer *timer;
    for (; n_taken < n_max && (timer = timers_take(broker)) != NULL; n_taken++) {
        broker_on_deadline(broker, timer);
    }
    return n_taken;
}

/* Handles the deadlines of an EV_TIME. If more are due, their next user counts as flooding. */
static void broker_take_slice(struct broker *broker)
{
    size_t usual = broker->settings.deadlines_max;
    (void)broker_take_deadlines(broker, pressure_batch(&broker->pressure, usual, broker->now_ms));
    const struct user *user = timers_due_user(broker);
    if (user != NULL) {
        pressure_note(&broker->pressure, user->id, /* is_flood= */ true, broker->now_ms);
    }
}

/* How many deadlines a step handles before an event other than EV_TIME. */
static size_t broker_deadlines_before(const struct broker *broker, const struct event *event)
{
    size_t usual = broker_beside_max(broker);
    /* Each EV_TIME is followed by any number of other events, so these events share one bound while
     * deadlines are overdue. */
    if (!pressure_is_high(&broker->pressure, broker->now_ms)) {
        return broker->n_due_beside < broker->settings.deadlines_max ? usual : 0;
    }
    /* The slices are small now. One deadline for each request keeps pace with busy clients, and
     * leaves the turn short if there are few requests. */
    if (usual == 0 || !event_has_request(event)) {
        return 0;
    }
    /* A deadline can cause requests of the daemon itself, as the end of a detached lock does.
     * Without a bound, each turn would then be longer than the turn before. */
    return broker->n_due_beside < BROKER_PACE_SLICES * broker->settings.deadlines_max ? 1 : 0;
}

/* Settles a bounded number of keys whose deadlines have come, so that the event is not late. Later
 * steps settle the rest. */
static void broker_expire(struct broker *broker, const struct event *event)
{
    if (event->kind == EV_CLAIM) {
        pressure_note(&broker->pressure, event->from.user_id, /* is_flood= */ false,
                      broker->now_ms);
    }
    if (event->kind == EV_TIME) {
        broker_take_slice(broker);
    } else {
        size_t n_max = broker_deadlines_before(broker, event);
        broker->n_due_beside += broker_take_deadlines(broker, n_max);
    }
    if (event->kind == EV_TIME || timers_next(broker) > broker->now_ms) {
        broker->n_due_beside = 0;
    }
}

/* The key of the event; NULL: there is none, or it is not known here. */
static struct key *broker_key_of(const struct broker *broker, const struct event *event)
{
    const struct lease *lease;
    switch (event->kind) {
    case EV_OUTCOME:
    case EV_REVOKED:
        lease = id_map_find(&broker->leases, event->kind == EV_REVOKED ? event->revoked.lease_id
                                                                       : event->outcome.lease_id);
        return lease != NULL ? lease->key : NULL;
    case EV_OFFERED:
    case EV_RECALLED:
    case EV_TRIED:
    case EV_INQUIRY:
    case EV_RESPONSE:
        return key_find(broker, event->hint.key, event->hint.key_len);
    default:
        return event_has_request(event) ? key_find(broker, event->from.key, event->from.key_len)
                                        : NULL;
    }
}

/* Handles deadlines of the event's keys before the event, even if very many others are due. So
 * nothing is renewed, unlocked or granted on a lease that is over. */
static void broker_catch_up(struct broker *broker, const struct event *event)
{
    if (timers_next(broker) > broker->now_ms) {
        return;
    }
    struct key *key = broker_key_of(broker, event);
    if (key != NULL) {
        departure_catch_up(broker, key);
        key_touch(broker, key);
        settle_touched(broker);
    }
    if (event_has_request(event) && event->from.lock_id != 0) {
        const struct session_claims *session = broker_find_session(broker, event->from.session_id);
        const struct claim *claim = named_lock_find(session, event->from.lock_id);
        for (; claim != NULL; claim = claim->next_of_lock) {
            key_touch(broker, claim->key);
        }
        settle_touched(broker);
    }
}

/* --- events ----------------------------------------------------------------------------------- */

static void broker_on_redis(struct broker *broker, const struct event *event)
{
    if (event->kind == EV_OUTCOME) {
        redis_events_command(broker, &event->outcome);
    } else if (event->kind == EV_QUERIED) {
        redis_events_query(broker, &event->queried);
    } else if (event->kind == EV_LINK) {
        redis_events_link(broker, &event->link);
    } else if (event->kind == EV_ROLL_CALL) {
        recovery_answered(broker, &event->roll_call);
    } else {
        redis_events_routed(broker);
    }
}

static void broker_on_other_host(struct broker *broker, const struct event *event)
{
    if (event->kind == EV_JOIN) {
        recovery_on_join(broker, &event->join);
    } else if (event->kind == EV_HOSTS) {
        recovery_ask_all(broker);
    } else if (event->kind == EV_REVOKED) {
        redis_events_revoked(broker, &event->revoked);
    } else if (event->kind == EV_INQUIRY) {
        inquiry_take(broker, &event->hint);
    } else if (event->kind == EV_RESPONSE) {
        tries_on_response(broker, &event->hint);
    } else {
        handoff_heard(broker, event->kind, &event->hint);
    }
}

static void broker_on_claim(struct broker *broker, const struct ev_claim *claim)
{
    /* The request has followed `bye` in its line. */
    if (broker_is_departing(broker, claim->from.session_id)) {
        emit_refused(broker, &claim->from, REFUSED_CANCELLED);
        return;
    }
    if (claim->from.lock_id != 0 && named_events_repeat(broker, claim)) {
        return;
    }
    if (claim->n_keys > 0 || claim->needs_consent) {
        multi_lock_begin(broker, claim);
    } else {
        (void)client_events_claim(broker, claim);
    }
}

static void broker_on_unlock(struct broker *broker, const struct ev_unlock *unlock)
{
    if (unlock->from.lock_id != 0) {
        named_events_unlock(broker, unlock);
    } else {
        client_events_unlock(broker, unlock);
    }
}

static void broker_on_refresh(struct broker *broker, const struct ev_refresh *refresh)
{
    if (refresh->from.lock_id != 0) {
        named_events_refresh(broker, refresh);
    } else {
        client_events_refresh(broker, refresh);
    }
}

static void broker_on_gone(struct broker *broker, const struct ev_gone *gone)
{
    size_t n_max = broker_beside_max(broker);
    /* Many more sessions might end in this turn. */
    if (broker_has_departures(broker)) {
        n_max /= BROKER_BESIDE_PART;
    }
    departure_begin(broker, gone, n_max);
}

static void broker_dispatch(struct broker *broker, const struct event *event)
{
    switch (event->kind) {
    case EV_TIME:
        break;
    case EV_CLAIM:
        broker_on_claim(broker, &event->claim);
        break;
    case EV_UNLOCK:
        broker_on_unlock(broker, &event->unlock);
        break;
    case EV_REFRESH:
        broker_on_refresh(broker, &event->refresh);
        break;
    case EV_CANCEL:
        client_events_cancel(broker, &event->cancel);
        break;
    case EV_CONSENT:
        multi_lock_on_consent(broker, &event->consent);
        break;
    case EV_INSPECT:
        client_events_inspect(broker, &event->inspect);
        break;
    case EV_FORCE:
        client_events_force(broker, &event->force);
        break;
    case EV_ECHO:
        emit_reply(broker, FX_ECHOED, &event->echo);
        break;
    case EV_SESSION_GONE:
        broker_on_gone(broker, &event->gone);
        break;
    case EV_SESSION_DURABLE:
        client_events_make_durable(broker, event->durable_session_id);
        break;
    case EV_OUTCOME:
    case EV_QUERIED:
    case EV_LINK:
    case EV_ROLL_CALL:
    case EV_ROUTED:
        broker_on_redis(broker, event);
        break;
    case EV_OFFERED:
    case EV_RECALLED:
    case EV_TRIED:
    case EV_INQUIRY:
    case EV_RESPONSE:
    case EV_REVOKED:
    case EV_JOIN:
    case EV_HOSTS:
        broker_on_other_host(broker, event);
        break;
    case EV_HEARING:
        handoff_hearing(broker, event->heard_route_id);
        redis_events_check_rests(broker, event->heard_route_id);
        recovery_ask_all(broker);
        break;
    case EV_STOP:
        broker_on_stop(broker);
        break;
    case EV_SETTINGS:
        broker_on_settings(broker, &event->settings);
        break;
    case EV_CLONED:
        disown_all(broker);
        break;
    }
}

const struct effects *broker_step(struct broker *broker, const struct event *event)
{
    assert(event->now_ms >= broker->now_ms);
    broker->now_ms = event->now_ms;
    broker->effects.len = 0;
    broker_free_lent(broker);
    broker_expire(broker, event);
    broker_catch_up(broker, event);
    broker_dispatch(broker, event);
    settle_touched(broker);
    for (size_t i = 0; i < broker->n_routes; i++) {
        while (throttle_let_next(broker, broker->routes[i])) {
            settle_touched(broker);
        }
    }
    if (broker->is_stopping && !broker->has_left && broker->leases.n_items == 0) {
        recovery_leave(broker);
    }
    recovery_settle(broker);
    return &broker->effects;
}

int64_t broker_deadline(const struct broker *broker)
{
    return timing_min(timers_next(broker), recovery_deadline(broker));
}

const struct key *broker_find(const struct broker *broker, const char *name, size_t name_len)
{
    return key_find(broker, name, name_len);
}

const struct key *broker_next(const struct broker *broker, const struct key *after)
{
    return after != NULL ? after->next : broker->keys.all;
}

const struct key_table *broker_keys(const struct broker *broker)
{
    return &broker->keys;
}

const struct session_claims *broker_find_session(const struct broker *broker, uint64_t session_id)
{
    return id_map_find(&broker->sessions, session_id);
}

bool broker_has_lock(const struct broker *broker, uint64_t session_id, uint64_t lock_id)
{
    return named_lock_find(broker_find_session(broker, session_id), lock_id) != NULL;
}

bool broker_describe_lock(const struct broker *broker, uint64_t session_id, uint64_t lock_id,
                          struct broker_lock *ret)
{
    const struct session_claims *session = broker_find_session(broker, session_id);
    const struct claim *first = named_lock_find(session, lock_id);
    if (named_lock_state(first) != LOCK_HELD) {
        ret->ending = named_lock_ending(session, lock_id);
        return false;
    }
    ret->n_grants = emit_describe_lock(broker, first, ret->grants);
    ret->is_at_risk = named_lock_is_at_risk(first);
    return true;
}

static int broker_compare_ages(const struct claim *a, const struct claim *b)
{
    return (a->granted_at_ms > b->granted_at_ms) - (a->granted_at_ms < b->granted_at_ms);
}

static int64_t broker_oldest_of_span_at(struct broker *broker, enum claim_span span)
{
    if (broker->has_unsorted_grants) {
        for (int i = 0; i < N_CLAIM_SPANS; i++) {
            DL_SORT2(broker->grants[i], broker_compare_ages, age_prev, age_next);
        }
        broker->has_unsorted_grants = false;
    }
    return broker->grants[span] != NULL ? broker->grants[span]->granted_at_ms : DEADLINE_NEVER;
}

int64_t broker_oldest_task_at(struct broker *broker)
{
    return broker_oldest_of_span_at(broker, CLAIM_SPAN_TASK);
}

int64_t broker_oldest_grant_at(struct broker *broker)
{
    return timing_min(broker_oldest_task_at(broker),
                      broker_oldest_of_span_at(broker, CLAIM_SPAN_ANY));
}

size_t broker_count_held(const struct broker *broker, uint64_t session_id)
{
    const struct session_claims *session = broker_find_session(broker, session_id);
    return session != NULL ? session->n_held : 0;
}

int64_t broker_needs_session_until(const struct broker *broker, uint64_t session_id)
{
    const struct session_claims *session = broker_find_session(broker, session_id);
    const struct claim *claim;
    int64_t until_ms = 0;
    if (session == NULL) {
        return 0;
    }
    DL_FOREACH2 (session->claims, claim, own_next) {
        if (!claim_is_taken_away(claim)) {
            return DEADLINE_NEVER;
        }
        until_ms = timing_max(until_ms, claim->ttl_until_ms);
    }
    return until_ms;
}

int64_t broker_session_valid_until(const struct broker *broker, uint64_t session_id, int64_t now_ms)
{
    const struct session_claims *session = broker_find_session(broker, session_id);
    const struct claim *claim;
    int64_t until_ms = 0;
    if (session == NULL) {
        return 0;
    }
    DL_FOREACH2 (session->claims, claim, own_next) {
        if (claim_is_reported(claim)) {
            until_ms = timing_max(until_ms, emit_valid_until_at(broker, claim, now_ms));
        }
    }
    return until_ms;
}

/* Whether the daemon may stop without doing more for the key: it was given back, or the next run
 * takes over its locks. */
static bool broker_may_leave(const struct key *key)
{
    const struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->release->stage != RELEASE_RESTING) {
            return false;
        }
    }
    return key->n_durable > 0 || (key->lease == NULL && key->acquiring == NULL);
}

bool broker_is_departing(const struct broker *broker, uint64_t session_id)
{
    const struct session_claims *session =
        broker_has_departures(broker) ? broker_find_session(broker, session_id) : NULL;
    return session != NULL && session->is_gone;
}

bool broker_has_departures(const struct broker *broker)
{
    return broker->n_departures > 0;
}

bool broker_is_idle(const struct broker *broker)
{
    if (broker_has_departures(broker)) {
        return false;
    }
    const struct key *key = broker->keys.all;
    while (key != NULL && broker_may_leave(key)) {
        key = key->next;
    }
    return key == NULL;
}

/* --- the end ---------------------------------------------------------------------------------- */

static void broker_free_lease(struct lease *lease)
{
    struct pending_reply *pending, *next;
    DL_FOREACH_SAFE (lease->pending_replies, pending, next) {
        free(pending);
    }
    lease_free(lease);
}

struct broker *broker_free(struct broker *broker)
{
    if (broker == NULL) {
        return NULL;
    }
    departure_end_all(broker);
    while (broker->multi_locks != NULL) {
        multi_lock_free(broker, broker->multi_locks);
    }
    for (size_t i = 0; i < broker->n_routes; i++) {
        throttle_deinit(broker, broker->routes[i]);
    }
    id_map_deinit(&broker->sessions);
    id_map_deinit(&broker->leases);
    id_map_deinit(&broker->grant_tables);
    struct key *key, *next_key;
    DL_FOREACH_SAFE (broker->keys.all, key, next_key) {
        struct lease *lease, *next_lease;
        KEY_FOREACH_RELEASING_SAFE (key, lease, next_lease) {
            broker_free_lease(lease);
        }
        if (key->lease != NULL) {
            broker_free_lease(key->lease);
        }
        if (key->acquiring != NULL) {
            broker_free_lease(key->acquiring);
        }
        inquiry_drop_all(key);
        key->is_touched = false;
        key_end(broker, key);
    }
    heap_deinit(&broker->users_due);
    broker_free_lent(broker);
    for (size_t i = 0; i < broker->n_routes; i++) {
        recovery_deinit(&broker->routes[i]->recovery);
        free(broker->routes[i]);
    }
    free(broker->routes);
    last_run_forget(broker);
    free(broker->effects.list);
    free(broker->key_usages);
    free(broker);
    return NULL;
}
