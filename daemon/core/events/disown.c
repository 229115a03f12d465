/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/core/events/disown.h"

#include "daemon/core/events/redis_events.h"
#include "daemon/core/leases/grant.h"
#include "daemon/core/leases/pending_reply.h"
#include "daemon/core/leases/release.h"
#include "daemon/core/recovery/recovery.h"
#include "daemon/core/state/key.h"

static void disown_key(struct broker *broker, struct key *key)
{
    if (key_has_lease(key)) {
        grant_end_all(broker, key, ENDING_TAKEN);
        release_begin(broker, key->lease);
    }
    if (key->acquiring != NULL) {
        release_begin(broker, key->acquiring);
    }
    while (key->releasing != NULL) {
        pending_reply_refuse_unlocks(broker, key->releasing, REFUSED_NOT_HELD, ENDING_TAKEN, NULL);
        release_forget(broker, key->releasing);
    }
    key_prompt(broker, key); /* the waiting claims queue again, under the new instance */
}

void disown_all(struct broker *broker)
{
    redis_events_link(broker, &(struct ev_link){.route_id = ROUTE_ALL, .state = LINK_CONNECTING});
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        disown_key(broker, key);
    }
    recovery_begin_anew(broker);
}
