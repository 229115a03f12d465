/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the setups of Redis in which a lock can be granted twice, for the gauge `redis_unsafe`.
 * These are the ones that `rlock doctor` reports. An administrator can change most of them while
 * the daemon is connected, so a few questions follow each regular roll call. Their answers are kept
 * in the endpoint.
 */

#include "daemon/base/stats.h"

struct ev_roll_call;
struct server;

void safety_on_roll_call(struct server *server, const struct ev_roll_call *answer);
/* Counts the connected masters that are unsafe, by enum stats_hazard. */
void safety_count(const struct server *server, uint64_t ret[STATS_PARTS_MAX]);
