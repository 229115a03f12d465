/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Handles the requests of clients: checks each against what its session holds and may do, then
 * changes the facts of a key or refuses the request. Grants and releases follow in settle.c.
 */

#include "daemon/core/state/state.h"

/* Claims one key. Returns NULL if the claim was refused, which has been answered. */
struct claim *client_events_claim(struct broker *broker, const struct ev_claim *asked);
/* Both look up the grant by its key, and then call one of the next two functions. */
void client_events_unlock(struct broker *broker, const struct ev_unlock *asked);
void client_events_refresh(struct broker *broker, const struct ev_refresh *asked);
/* Both need a grant that is held. */
void client_events_unlock_grant(struct broker *broker, struct claim *grant,
                                const struct ev_unlock *asked);
void client_events_refresh_grant(struct broker *broker, struct claim *grant,
                                 const struct ev_refresh *asked);

void client_events_cancel(struct broker *broker, const struct ev_cancel *asked);
void client_events_inspect(struct broker *broker, const struct ev_request *from);
void client_events_force(struct broker *broker, const struct ev_force *asked);

/* Locks that the session takes from now on are to outlive the daemon. */
void client_events_make_durable(struct broker *broker, uint64_t session_id);
