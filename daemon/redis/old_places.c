/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/redis/old_places.h"

#include "daemon/base/alloc.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/lease_values.h"
#include "daemon/redis/op.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/server.h"

#include <string.h>

struct old_place {
    uint64_t lease_id;
    bool is_served;          /* the lease is exclusive and has been renewed, so it waits no more */
    int64_t left_in_version; /* the last recovery in which the place was removed; 0: none */
    unsigned slot;
    char value[LEASE_VALUE_CAP];
    size_t queue_len;
    char queue[];
};

void old_places_deinit(struct old_places *places)
{
    for (size_t i = 0; i < OLD_PLACES_MAX; i++) {
        free(places->places[i]);
    }
}

static struct old_place *old_place_new(const struct op *op)
{
    struct old_place *place = alloc_zeroed(1, sizeof(*place) + op->name.queue_len);
    place->lease_id = op->command.lease_id;
    place->slot = op->name.slot;
    memcpy(place->value, op->value, sizeof(place->value));
    place->queue_len = op->name.queue_len;
    memcpy(place->queue, op->name.queue, op->name.queue_len);
    return place;
}

static bool old_places_might_have_joined(const struct op *op, const struct redis_answer *answer)
{
    if (op->kind == FX_RENEW) {
        return op->command.n_more > 0 && answer->n_permits < op->command.n_permits;
    }
    if (op->kind != FX_ACQUIRE || !op->command.may_queue) {
        return false;
    }
    if (answer->answer != ANSWER_OURS) {
        return true;
    }
    return op->command.limit > 0 && answer->n_permits < op->command.n_permits;
}

void old_places_note(struct old_places *places, const struct op *op,
                     const struct redis_answer *answer)
{
    struct old_place **place = &places->places[op->command.lease_id % OLD_PLACES_MAX];
    if (*place != NULL && (*place)->lease_id == op->command.lease_id) {
        /* A successful attempt proves less, because the core can still discard its answer. */
        (*place)->is_served |= op->kind == FX_RENEW && fx_command_is_exclusive(&op->command);
    } else if (old_places_might_have_joined(op, answer)) {
        free(*place);
        *place = old_place_new(op);
    }
}

static bool old_place_is_left(const struct old_place *place, const struct lease_values *values)
{
    /* This daemon was a clone and has a new name, so its twin might still wait there. */
    if (strstr(place->value, values->instance) == NULL) {
        return false;
    }
    /* A lease with several holders can wait for more permits until its release. */
    const struct lease_value *value = lease_values_find(values, place->lease_id);
    return place->is_served || value == NULL || value->is_spent;
}

void old_places_leave(struct old_places *places, const struct lease_values *values,
                      struct server *server, const struct fx_roll_call *report)
{
    for (size_t i = 0; i < OLD_PLACES_MAX; i++) {
        struct old_place *place = places->places[i];
        if (place == NULL || place->left_in_version == report->reported ||
            !old_place_is_left(place, values)) {
            continue;
        }
        struct endpoint *endpoint = server_endpoint(server, place->slot);
        const char *argv[] = {"ZREM", place->queue, place->value};
        const size_t argv_len[] = {strlen(argv[0]), place->queue_len, strlen(place->value)};
        if (endpoint->id == report->route_id &&
            link_send(endpoint->link, 3, argv, argv_len, reply_ignore, NULL) == 0) {
            place->left_in_version = report->reported;
        }
    }
}
