/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Begins and ends the detour of a master's roll calls.
 */

#include "daemon/redis/roll_call_slot.h"

#include "daemon/base/clock.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

enum { ROLL_CALL_SLOT_DETOUR_MS = 3000 }; /* after the last sign that the first slot moves */

bool roll_call_slot_choose(const struct server *server, struct endpoint *endpoint)
{
    unsigned first_slot = server_first_slot(server, endpoint);
    if (endpoint->has_tag && first_slot != endpoint->first_slot) {
        endpoint->detour_until_ms = clock_now_ms() + ROLL_CALL_SLOT_DETOUR_MS;
    }
    bool is_detour = clock_now_ms() < endpoint->detour_until_ms;
    endpoint->first_slot = first_slot;
    endpoint->has_tag = true;
    endpoint->tag = slot_tag(is_detour ? server_last_slot(server, endpoint) : first_slot);
    return is_detour;
}

void roll_call_slot_redirected(struct endpoint *endpoint, bool was_detour)
{
    endpoint->detour_until_ms = was_detour ? 0 : clock_now_ms() + ROLL_CALL_SLOT_DETOUR_MS;
}
