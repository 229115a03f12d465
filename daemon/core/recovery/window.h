/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The window: how long a recovery waits for this daemon if the daemon is dead or cut off
 * (recovery.h). The window is part of the daemon's entry on each master's list.
 *
 *     ttl of a lease     what protects the lease when Redis loses data
 *     up to lease.ttl    the window
 *     up to two minutes  the window, which is widened before the lease is acquired
 *     longer             a replica, which must confirm the lease; the window stays as it is
 *
 * A lease in the last row is "long", unless the configuration has a longer lease.ttl or
 * failover_pause. If long leases widened the window, one dead host could stop all new locks for
 * hours. A duration in failover_pause replaces lease.ttl in the window, which then never widens.
 *
 * A window is "secured" when the master's list has the entry and, if the master has a replica, the
 * replica has confirmed the entry. Only then does the master's successor wait for this daemon.
 */

#include "daemon/core/state/route.h"

bool window_is_long(const struct broker_settings *settings, int64_t ttl_ms);

/* Whether the window of an earlier run is wider than the settings allow. */
bool window_is_too_wide(const struct broker_settings *settings, int64_t window_ms);
/* Sets the window anew, by the settings and the leases that the daemon has. */
void window_reset(const struct broker *broker, struct route *route);
/* Sets the first window at a master. It is as wide as the window at the other masters. */
void window_begin(const struct broker *broker, struct route *route);

/* Whether a lease with this ttl needs no more than the secured window. */
bool window_covers(const struct broker *broker, const struct route *route, int64_t ttl_ms);
/* Widens the window for a lease with this ttl. Returns false if the window is wide enough. */
bool window_widen(const struct broker *broker, struct route *route, int64_t ttl_ms);
/* Whether the lease can expire on a replaced master while another daemon still uses that master and
 * can acquire the key there. Until the recovery ends, no renewal makes such a lease last longer. */
bool window_is_split(const struct broker *broker, const struct lease *lease);

/* The longest ttl that the secured window protects. */
int64_t window_covered_ms(const struct broker *broker, const struct route *route);
