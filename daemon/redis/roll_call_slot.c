/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Begins and ends the detour of a master's roll calls, and carries their state to the next slot.
 */

#include "daemon/redis/roll_call_slot.h"

#include "daemon/base/clock.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { ROLL_CALL_SLOT_DETOUR_MS = 3000 }; /* after the last sign that the first slot moves */

/* --- choosing --------------------------------------------------------------------------------- */

static bool roll_call_slot_find_first(const struct server *server, const struct endpoint *endpoint,
                                      unsigned *ret)
{
    for (unsigned slot = 0; slot < SLOT_COUNT; slot++) {
        if (server_has_slot(server, endpoint, slot)) {
            *ret = slot;
            return true;
        }
    }
    return false;
}

/* Finds the master's highest slot, after passing over `n_skipped` of its slots. */
static bool roll_call_slot_find_last(const struct server *server, const struct endpoint *endpoint,
                                     unsigned n_skipped, unsigned *ret)
{
    for (unsigned slot = SLOT_COUNT; slot-- > 0;) {
        if (server_has_slot(server, endpoint, slot) && n_skipped-- == 0) {
            *ret = slot;
            return true;
        }
    }
    return false;
}

bool roll_call_slot_is_detour(const struct endpoint *endpoint)
{
    return endpoint->slot.detour_until_ms != 0;
}

bool roll_call_slot_choose(const struct server *server, struct endpoint *endpoint)
{
    struct endpoint_slot *slot = &endpoint->slot;
    int64_t now_ms = clock_now_ms();
    unsigned first, last;
    endpoint->has_tag = true;
    if (!roll_call_slot_find_first(server, endpoint, &first) ||
        !roll_call_slot_find_last(server, endpoint, 0, &last)) {
        slot->has_slots = false;
        return false;
    }
    /* A last slot that has changed too, as that of a new master does, is no better. */
    if (slot->has_slots && first != slot->first && last == slot->last) {
        slot->detour_until_ms = now_ms + ROLL_CALL_SLOT_DETOUR_MS;
    } else if (now_ms >= slot->detour_until_ms) {
        slot->detour_until_ms = 0;
    }
    slot->has_slots = true;
    slot->first = first;
    slot->last = last;
    slot->n_skipped = 0;
    endpoint->tag = slot_tag(roll_call_slot_is_detour(endpoint) ? last : first);
    return true;
}

/* A script fails in the middle if it empties the list in a migrating slot: from then on, the master
 * treats that key as one that has left. */
bool roll_call_slot_has_moved(const char *error)
{
    return resp_begins(error, "MOVED ") || resp_begins(error, "ASK ") ||
           resp_begins(error, "TRYAGAIN") || strstr(error, "non local key") != NULL;
}

/* The steps double, so a roll call has at most 16 tries however many slots have left. */
bool roll_call_slot_choose_next(const struct server *server, struct endpoint *endpoint)
{
    struct endpoint_slot *slot = &endpoint->slot;
    unsigned next;
    if (roll_call_slot_is_detour(endpoint)) {
        slot->n_skipped = slot->n_skipped * 2 + 1;
    } else {
        slot->detour_until_ms = clock_now_ms() + ROLL_CALL_SLOT_DETOUR_MS;
    }
    if (!roll_call_slot_find_last(server, endpoint, slot->n_skipped, &next)) {
        return false;
    }
    endpoint->tag = slot_tag(next);
    return true;
}

/* --- carrying --------------------------------------------------------------------------------- */

void roll_call_slot_remember(struct endpoint *endpoint, bool is_recovering, int64_t version,
                             int64_t server_id, const char *mark)
{
    struct endpoint_slot *slot = &endpoint->slot;
    bool is_same_wait =
        is_recovering && slot->answer.is_recovering && server_id == slot->answer.server_id;
    if (!is_same_wait) {
        slot->answer.version = version;
        snprintf(slot->answer.mark, sizeof(slot->answer.mark), "%s", mark);
    }
    slot->answer.tag = endpoint->tag;
    slot->answer.is_recovering = is_recovering;
    slot->answer.server_id = server_id;
}

void roll_call_slot_carry(const struct endpoint *endpoint, char ret[ROLL_CALL_SLOT_CARRIED_CAP])
{
    const struct endpoint_slot *slot = &endpoint->slot;
    ret[0] = '\0';
    if (slot->has_slots && slot->answer.server_id != 0 && slot->answer.tag != endpoint->tag) {
        snprintf(ret, ROLL_CALL_SLOT_CARRIED_CAP, "%s %" PRId64 " %" PRId64 " %s",
                 slot->answer.is_recovering ? "doubt" : "clear", slot->answer.version,
                 slot->answer.server_id, slot->answer.mark);
    }
}
