/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The window: how long a recovery waits for this daemon if the daemon is dead or cut off
 * (recovery.h). The window is part of the daemon's entry on each master's list.
 *
 *     ttl of a lease     what protects the lease when Redis loses data
 *     up to lease.ttl    the window
 *     up to two minutes  the window, which is widened first; only if lease.ttl is below its default
 *     longer             a replica, which must confirm the lease; the window stays as it is
 *
 * A lease in the last row is "long", unless the configuration has a longer lease.ttl or
 * failover_pause. If long leases widened the window, one dead host could stop all new locks for
 * hours. A duration in failover_pause replaces lease.ttl in the window, which then never widens.
 *
 * A window is "secured" when the master's list has the entry and, if the master has a replica, the
 * replica has confirmed the entry. Only then does the master's successor wait for this daemon.
 *
 * A recovery waits for the whole window, counted from the start of the recovery. Do not shorten
 * that stall. The last renewal that Redis remembers is no starting point, because the later ones
 * can be among the lost data, and a second holder then gets the key while the first is still valid.
 * Nor can replication offsets or the other daemons prove that the missing daemon held nothing: it
 * might have acquired a lease that only the former master has seen.
 *
 * A widened window narrows again. Time is divided into periods of ten times lease.ttl, and of at
 * least one window. At the end of a period, the window narrows to what the ttls of the last two
 * periods need. Every validity from before them has expired, whatever became of its lease. With a
 * lease.ttl of 30 s, a ttl that is used every ten minutes keeps its window, which matters because
 * all daemons read the list after each change. The time until the window narrows begins again when
 * the daemon is restarted or replaced, and an outage or a recovery can prolong it.
 *
 * Narrowing stalls nothing. The narrower entry needs neither a sponsor nor the replica, because a
 * recovery that knows only the wider entry waits long enough.
 */

#include "daemon/core/state/route.h"

/* The longest ttl that is not long. */
int64_t window_ttl_max(const struct broker_settings *settings);
bool window_is_long(const struct broker_settings *settings, int64_t ttl_ms);

/* Whether the window of an earlier run is wider than the settings allow. */
bool window_is_too_wide(const struct broker_settings *settings, int64_t window_ms);
/* Sets the window anew, by the settings and the leases that the daemon has. */
void window_reset(struct broker *broker, struct route *route);
/* Sets the first window at a master. It is as wide as the window at the other masters. */
void window_begin(struct broker *broker, struct route *route);

/* Whether a lease with this ttl needs no more than the secured window. */
bool window_covers(const struct broker *broker, const struct route *route, int64_t ttl_ms);
/* Widens the window for a lease with this ttl. Returns false if the window is wide enough. */
bool window_widen(const struct broker *broker, struct route *route, int64_t ttl_ms);
/* Whether the lease can expire on a replaced master while another daemon still uses that master and
 * can acquire the key there. Until the recovery ends, no renewal makes such a lease last longer. */
bool window_is_split(const struct broker *broker, const struct lease *lease);

/* The longest ttl that the secured window protects. */
int64_t window_covered_ms(const struct broker *broker, const struct route *route);
/* The longest ttl that the secured window still protects if it narrows at the end of the period. */
int64_t window_lasting_ms(const struct broker *broker, const struct route *route);

/* Keeps the window from narrowing below this ttl, unless the ttl is long. */
void window_record_ttl(struct broker *broker, int64_t ttl_ms);
/* Ends the period if that is due. Returns true if the window has narrowed at any master. */
bool window_narrow(struct broker *broker);
