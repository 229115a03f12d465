/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Handles what comes from Redis: answers to commands and queries, and the state of a link.
 */

#include "daemon/core/state/state.h"

void redis_events_command(struct broker *broker, const struct ev_outcome *outcome);
void redis_events_revoked(struct broker *broker, const struct ev_revoked *revoked);
void redis_events_query(struct broker *broker, const struct ev_queried *queried);
void redis_events_link(struct broker *broker, const struct ev_link *link);
void redis_events_routed(struct broker *broker);
/* Messages might have been missed, such as the news that an administrator has ended a cooldown.
 * A later recovery must not restore that cooldown over the key's next holder. */
void redis_events_check_rests(struct broker *broker, uint32_t route_id);
