/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Limits the number of commands under way to Redis. The limit is high enough to keep Redis busy
 * until the first answers are back, and low enough that the next command waits for a few
 * milliseconds only. It grows with the distance to Redis, which is measured by the quickest answer
 * of the last seconds.
 */

#include "daemon/core/leases/throttle.h"

#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"
#include "daemon/core/state/route.h"

#include <assert.h>
#include <string.h>

enum {
    THROTTLE_ROOM_PER_MS = 64, /* so many more commands for each millisecond that an answer takes */
    THROTTLE_RTT_MS_MAX = 200, /* the most that counts for the way there and back */
    THROTTLE_RTT_KEPT_MS = 10000,
    /* every fourth turn is for patient ones, even if urgent ones wait */
    THROTTLE_PATIENT_EVERY = 4,
    THROTTLE_FLOOD_MIN = 128, /* a lane with this many items is a flood */
    THROTTLE_RESERVE = 2,     /* commands above the limit, for other users beside a flood */
};

/* A question that waits for its turn. */
struct waiting_query {
    struct fair_queue_item queue_item;
    struct user *user;
    struct ev_force asked;
    enum effect_kind kind;
    char key[];
};

/* Each user has these lanes for a route. All but the first are in the urgent queue. */
enum throttle_lane { LANE_PATIENT, LANE_AWAITED, LANE_RENEWALS, LANE_RELEASES, N_LANES };

static struct fair_queue_lane *throttle_lane(struct user *user, const struct route *route,
                                             enum throttle_lane lane)
{
    return user_lane_to_redis(user, (route->id - ROUTE_ID_MIN) * N_LANES + lane);
}

/* The limit for a Redis that answers within a millisecond. */
static size_t throttle_base_room(const struct broker *broker, const struct route *route)
{
    size_t usual = broker->settings.commands_max;
    /* Locks depend on the throughput while leases are restored, or while many are renewed. */
    if (!route_is_open(route) || broker->now_ms < route->renewing_until_ms) {
        return usual;
    }
    return pressure_batch(&route->pressure, usual, broker->now_ms);
}

static size_t throttle_room(const struct broker *broker, const struct route *route)
{
    int64_t more = THROTTLE_ROOM_PER_MS * timing_min(route->rtt_ms, THROTTLE_RTT_MS_MAX);
    return throttle_base_room(broker, route) + (size_t)more;
}

static bool throttle_has_room(const struct broker *broker, const struct route *route)
{
    return route->n_under_way < throttle_room(broker, route);
}

/* --- keys ------------------------------------------------------------------------------------- */

/* Whether a request, here or on another host, waits for the key's renewal or release. */
static bool throttle_is_awaited(const struct key *key)
{
    const struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->pending_replies != NULL) {
            return true;
        }
    }
    if (key_has_lease(key) && key->lease->pending_replies != NULL) {
        return true;
    }
    return (key->waiting != NULL && key->grants == NULL) || key->inquiries != NULL;
}

static enum throttle_lane throttle_choose_lane(const struct key *key, enum urgency urgency)
{
    if (urgency == THROTTLE_PATIENT) {
        return LANE_PATIENT;
    }
    if (throttle_is_awaited(key)) {
        return LANE_AWAITED;
    }
    return key_has_lease(key) ? LANE_RENEWALS : LANE_RELEASES;
}

/* Whether the key can pass another user's flood. It must not overtake keys in its own lane. */
static bool throttle_has_reserve(const struct broker *broker, const struct key *key,
                                 const struct fair_queue_lane *lane)
{
    const struct route *route = key->route;
    if (!pressure_affects(&route->pressure, key->user->id, broker->now_ms)) {
        return false;
    }
    return key->turn == NULL && lane->first == NULL &&
           route->n_under_way < throttle_room(broker, route) + THROTTLE_RESERVE;
}

bool throttle_may_send(struct broker *broker, struct key *key, enum urgency urgency)
{
    struct route *route = key->route;
    bool is_urgent = urgency == THROTTLE_URGENT;
    struct fair_queue *queue = is_urgent ? &route->urgent : &route->patient;
    const struct fair_queue *own = key->turn != NULL ? key->turn->queue : NULL;
    /* An attempt must not overtake the release of its key. */
    bool is_free = fair_queue_peek(queue) == NULL && own != &route->urgent;
    if (broker->let_through == key || (is_free && throttle_has_room(broker, route))) {
        return true;
    }
    enum throttle_lane chosen = throttle_choose_lane(key, urgency);
    struct fair_queue_lane *lane = throttle_lane(key->user, route, chosen);
    if (throttle_has_reserve(broker, key, lane)) {
        pressure_note(&route->pressure, key->user->id, /* is_flood= */ false, broker->now_ms);
        return true;
    }
    bool has_place = own == &route->urgent || own == queue;
    if (!has_place || (chosen == LANE_AWAITED && key->turn->queue_item.lane != lane)) {
        key_leave_queue(key);
        key->turn = alloc_bytes(sizeof(*key->turn));
        *key->turn = (struct key_turn){.queue_item.kind = QUEUED_KEY, .queue = queue, .key = key};
        fair_queue_push(queue, lane, &key->turn->queue_item);
    }
    return false;
}

void throttle_answered(struct broker *broker, uint32_t route_id, int64_t sent_at_ms)
{
    struct route *route = route_get(broker, route_id);
    int64_t rtt_ms = broker->now_ms - sent_at_ms;
    assert(route->n_under_way > 0);
    route->n_under_way--;
    if (rtt_ms <= route->rtt_ms || broker->now_ms > route->rtt_at_ms + THROTTLE_RTT_KEPT_MS) {
        route->rtt_ms = timing_max(rtt_ms, 0);
        route->rtt_at_ms = broker->now_ms;
    }
}

/* --- questions -------------------------------------------------------------------------------- */

static size_t waiting_query_size(const struct waiting_query *query)
{
    return sizeof(*query) + query->asked.from.key_len;
}

static void waiting_query_free(struct broker *broker, struct waiting_query *query)
{
    user_discharge(query->user, waiting_query_size(query));
    user_close(broker->users, query->user);
    free(query);
}

void throttle_query(struct broker *broker, enum effect_kind kind, const struct ev_force *asked)
{
    const struct ev_request *from = &asked->from;
    struct route *route = route_of(broker, from->key, from->key_len);
    if (route->state != LINK_UP ||
        (fair_queue_peek(&route->patient) == NULL && throttle_has_room(broker, route))) {
        emit_query(broker, route, kind, asked);
        return;
    }
    struct waiting_query *query = alloc_bytes(sizeof(*query) + from->key_len);
    *query = (struct waiting_query){.queue_item.kind = QUEUED_QUERY,
                                    .user = user_open(broker->users, from->user_id),
                                    .asked = *asked,
                                    .kind = kind};
    query->asked.from.key = memcpy(query->key, from->key, from->key_len);
    if (!user_charge(broker->users, query->user, waiting_query_size(query))) {
        user_charge_anyway(query->user, waiting_query_size(query));
        emit_refused(broker, from, REFUSED_LIMIT)->limit = "memory_per_user";
        waiting_query_free(broker, query);
        return;
    }
    fair_queue_push(&route->patient, throttle_lane(query->user, route, LANE_PATIENT),
                    &query->queue_item);
}

/* The question's key must live as long as its effect. */
static void waiting_query_send(struct broker *broker, struct route *route,
                               struct waiting_query *query)
{
    struct ev_force asked = query->asked;
    asked.from.key = emit_bytes(broker, asked.from.key, asked.from.key_len);
    emit_query(broker, route, query->kind, &asked);
    waiting_query_free(broker, query);
}

/* --- opening ---------------------------------------------------------------------------------- */

static struct fair_queue *throttle_next_queue(struct route *route)
{
    bool is_patient = fair_queue_peek(&route->urgent) == NULL ||
                      (++route->n_let_through % THROTTLE_PATIENT_EVERY == 0 &&
                       fair_queue_peek(&route->patient) != NULL);
    return is_patient ? &route->patient : &route->urgent;
}

/* Notes whose item is next, and whether many more wait in its lane. */
static void throttle_note_pressure(const struct broker *broker, struct route *route,
                                   struct fair_queue_item *item)
{
    bool is_flood = item->lane->n_items >= THROTTLE_FLOOD_MIN;
    if (item->kind == QUEUED_QUERY) {
        const struct waiting_query *query = CONTAINER_OF(item, struct waiting_query, queue_item);
        pressure_note(&route->pressure, query->user->id, is_flood, broker->now_ms);
        return;
    }
    const struct key *key = CONTAINER_OF(item, struct key_turn, queue_item)->key;
    pressure_note(&route->pressure, key->user->id, is_flood, broker->now_ms);
    if (is_flood && key_has_lease(key)) {
        route->renewing_until_ms = broker->now_ms + PRESSURE_MS;
    }
}

bool throttle_let_next(struct broker *broker, struct route *route)
{
    broker->let_through = NULL;
    while (route->state != LINK_UP || throttle_has_room(broker, route)) {
        struct fair_queue *queue = throttle_next_queue(route);
        struct fair_queue_item *item = fair_queue_peek(queue);
        if (item == NULL) {
            return false;
        }
        throttle_note_pressure(broker, route, item);
        (void)fair_queue_pop(queue);
        if (item->kind == QUEUED_QUERY) {
            waiting_query_send(broker, route, CONTAINER_OF(item, struct waiting_query, queue_item));
            continue;
        }
        broker->let_through = CONTAINER_OF(item, struct key_turn, queue_item)->key;
        key_leave_queue(broker->let_through);
        key_touch(broker, broker->let_through);
        return true;
    }
    return false;
}

void throttle_deinit(struct broker *broker, struct route *route)
{
    struct fair_queue_item *item;
    while ((item = fair_queue_pop(&route->patient)) != NULL) {
        if (item->kind == QUEUED_QUERY) {
            waiting_query_free(broker, CONTAINER_OF(item, struct waiting_query, queue_item));
        } else {
            key_leave_queue(CONTAINER_OF(item, struct key_turn, queue_item)->key);
        }
    }
}
