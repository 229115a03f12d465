/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps locks when Redis loses data: in a failover, in a restart without data or with old data, and
 * by FLUSHALL or evictions. The daemons together know every lock that is held. So they restore
 * their leases, and until then no host is granted a new lock. This is a recovery. Values in Redis
 * call it "doubt".
 *
 * Each master stores a list of all daemons, and its own identity, which changes with each restart
 * and each failover. If the stored identity is missing or wrong, a recovery begins. It ends when
 * each daemon on the list has reported that its leases are restored, or when the windows of the
 * missing daemons have passed (window.h). A roll call (lua/hosts.lua) is the first command on each
 * connection, is repeated at least every ten seconds, and decides on the state of the route:
 *
 *                      not on the list            on the list              a replica has the entry
 *                     .--------------> JOINING ---------------> CONFIRMING -------.
 *                     |                   ^                                       v
 *                     |                   '---------- the window widens -------- OPEN
 *   new connection -> UNSURE ------------------- no recovery -------------------> ^ |
 *                     |                                                           | | recovery
 *                     |             all leases restored           recovery over   | |
 *                     '- recovery -> RESTORING --------> REPORTED ----------------' |
 *                                      ^                                            |
 *                                      '--------------------------------------------'
 *
 * Leases are acquired in OPEN only, renewed in every state but UNSURE, and released in every state.
 * In RESTORING, a renewal must end within a window of the last roll call. CONFIRMING is skipped if
 * the master has no replica.
 *
 * The daemons know each other from their copies of the list. A daemon's copy is incomplete if the
 * daemon has just started, or has had no contact with Redis since another daemon registered. Such a
 * daemon therefore waits three seconds for unknown daemons, unless it has read the list within the
 * last 140 seconds. A new daemon cannot tell a new Redis from one that has lost all its data, so it
 * waits at its very first start, too. It does not wait if its window is 0, or if Redis has no TCP
 * port and no other daemon is connected.
 *
 * A daemon that misses the message that announces a recovery learns of it by its next regular roll
 * call, and so prolongs the recovery by up to ten seconds.
 *
 * A key that rests (at_least_ms) has no holder. The daemon that began the rest restores it like a
 * lease. A slot of a cluster that moves is restored without a recovery (restore.h).
 *
 * A full cache evicts keys all the time, so evictions begin a recovery only ten seconds after the
 * last one has ended (lua/parts/evictions.lua). Until then no route enters OPEN, and a route that
 * has reported returns to RESTORING for each lease that a command finds missing.
 *
 * The rules follow, each with what goes wrong without it. A and B are daemons, and A holds K.
 *
 *   - Another identity begins a recovery. Redis restarts with an old snapshot, and B gets K.
 *   - Each connection begins with a roll call. B asks for K before any recovery has begun.
 *   - A renewal that finds K gone or taken is believed only after a roll call without a recovery.
 *     A renews K right after FLUSHALL, and gives K up.
 *   - No lock is granted without the fencing counter, which a recovery blocks. B asks for K
 *     after FLUSHALL, before B has been notified.
 *   - A daemon reports when all its leases are restored. The recovery ends early, and B gets K.
 *   - A lease that has ended is restored until the end of its validity. A returns just before that
 *     end, restores nothing, and B gets K before A's holder has read the notice of its loss.
 *   - Only a command of this recovery restores a lease. Redis loses data twice, A's answer from the
 *     first recovery has waited for a replica, and A reports without K.
 *   - A host accepts the permits that it finds only within the limit (lua/parts/demand.lua). Old
 *     data has an offer to B, A restores all permits of K, and B accepts the offer.
 *   - A lease without permits is released, not restored. A has given up its permit of K to wait for
 *     two, B has all permits, and A restores one.
 *   - A renewal from before the recovery does not count. A restores K for a shorter ttl, and then
 *     the replica confirms the longer renewal that Redis has lost.
 *   - A daemon that restores its leases has a second entry on the list until it reports. A returns
 *     late, restores K and is cut off. The recovery gives up on A, and Redis loses data again.
 *   - A report names the reporter's peers, and the recovery waits for them. Redis restarts without
 *     data, and B comes first. The names are omitted if Redis already waits for that very list,
 *     because a thousand daemons with a thousand names each would keep Redis busy for seconds.
 *   - A new daemon is registered by a sponsor, which then knows it. A is new, Redis restarts
 *     without data, and B reports before A is back. If no sponsor responds within three seconds, A
 *     registers itself. Time in a recovery does not count, because no sponsor is asked then.
 *   - A daemon names a newcomer even if it has read the request too late to be its sponsor. B is
 *     paused, A registers itself, Redis loses data, and B reports first.
 *   - A new or widened entry counts when a replica has it. A starts in a partition with the old
 *     master, and the promoted replica does not wait for A.
 *   - With Sentinels, a lease with less than five seconds left is extended only after the recovery.
 *     A restores K on the new master, K expires on the old master, and B acquires K there.
 *   - A daemon whose entry has expired is out of date. It still names its peers, but a recovery
 *     also waits three seconds for daemons that it does not know. Redis is away for a minute, and B
 *     reconnects first.
 *   - That wait begins with every recovery, and ends with the report of an up-to-date daemon. A
 *     proxy delivers a roll call that B had sent before it went out of date.
 *   - A daemon with a lease or a rest never becomes a new daemon. Redis is away for a minute, and A
 *     does not restore the rest of a nightly job.
 *   - A daemon that stops with a rest stays on the list. Redis and A restart together, and B runs
 *     the job again before A is back.
 *   - A revoked lease is restored, too. Redis loses the mark of a force_unlock, and B gets K while
 *     A's holder is still ending.
 *   - Restoring does not remove that mark (lua/restore.lua). B has missed the message and removes
 *     the mark, and A's permits are granted while their holder is still ending.
 *   - The mark is prolonged like the lease. Old data has the mark with an earlier expiry, and B
 *     gets K while A's holder is still ending.
 *   - A force_unlock fails during a recovery (lua/inspect.lua). B reports that nobody holds K, and
 *     then A restores it.
 *   - A daemon that missed a recovery begins an intact one, in which no value of another daemon is
 *     replaced (lua/restore.lua). A returns after its window, and takes K away from B.
 *   - A late daemon drops a rest whose key another daemon has acquired. Redis loses data again, and
 *     A's rest takes K away from B.
 *   - A late daemon whose own roll call ends the recovery has missed it, too. A returns after its
 *     window as the only daemon, and assumes that K is restored. B starts and gets K.
 *   - A late daemon adds the list to its peers instead of replacing them. In a cluster, B ends an
 *     old recovery in another slot, finds no peer there, and does not name A in the next recovery.
 *   - A daemon without a list of a master names those of the other masters. B restarts and reaches
 *     only one master, the whole cluster loses its data, and B does not name A at the others.
 *   - A daemon checks its rests when it has missed messages. An administrator ends A's rest
 *     unnoticed, B gets K, and A restores the rest over B's lease.
 *   - A lease whose restoring comes after the end of the recovery is renewed. B gets K, and A's
 *     holder is not notified before the next regular renewal.
 *   - No lock is granted if Redis has evicted any key since the last recovery began
 *     (lua/parts/mark.lua). K is evicted after A has restored it, and B gets K.
 *   - A renewal or the release of a rest offers no missing key to a waiting host. K is evicted and
 *     offered to B, and A cannot restore K in an intact recovery.
 *   - An eviction does not restart a running recovery. A is dead, Redis stays nearly full, and the
 *     wait for A never ends.
 *   - A missing list or history begins a recovery at once. The list is evicted, and B reads a new
 *     one without A.
 */

#include "daemon/core/state/route.h"

/* Whether the key's lease can be renewed or restored now. */
bool recovery_may_renew(const struct key *key);
/* Whether a renewal with this ttl would outlast the entry of a daemon that has yet to report. */
bool recovery_outlasts_entry(const struct broker *broker, const struct route *route,
                             int64_t ttl_ms);
/* Whether the window allows a lease with this ttl. If not, the window is widened. */
bool recovery_covers(struct broker *broker, struct route *route, int64_t ttl_ms);

/* The route's link is up, or is not any more. */
void recovery_on_link(struct broker *broker, struct route *route);
/* A lock was refused since Redis may have forgotten others: nothing is asked for before a roll
 * call. */
void recovery_suspect(struct broker *broker, struct route *route);
/* Redis has evicted keys since the last roll call: a missing key proves nothing until the next. */
void recovery_on_eviction(struct broker *broker, struct route *route);
/* Something may have happened: a roll call is made soon. */
void recovery_ask(struct broker *broker, struct route *route);
void recovery_ask_all(struct broker *broker);
/* Slots of a cluster have moved, so the other daemons might make their roll calls in another slot
 * now (redis/roll_call_slot.h). */
void recovery_on_slots_moved(struct broker *broker);
/* The settings from which the windows follow have changed. */
void recovery_reset_windows(struct broker *broker);
/* Another daemon is new, and asks to be put on the list. */
void recovery_on_join(struct broker *broker, const struct ev_join *join);
/* The answer to a roll call, or the lack of one. */
void recovery_answered(struct broker *broker, const struct ev_roll_call *answer);

/* Redis says that a held lease is gone, or is another's. The next roll call tells whether that is
 * believed. */
void recovery_question(struct broker *broker, struct lease *lease, enum ending ending);
/* The lease's key is about to get another route, whose roll call decides an open question. */
void recovery_move(struct broker *broker, struct lease *lease, struct route *to);
/* The master has executed a command that restores the lease, successfully or not. */
void recovery_on_restored(struct lease *lease, uint64_t command_id);
/* The lease was restored, or has ended: no report waits for it. */
void recovery_unmark(struct lease *lease);

/* Makes the roll calls that are due; at the end of each step. */
void recovery_settle(struct broker *broker);
/* The next instant at which one is due; DEADLINE_NEVER if there is none. */
int64_t recovery_deadline(const struct broker *broker);
/* The daemon stops, and has neither leases nor rests: nobody has to wait for it. */
void recovery_leave(struct broker *broker);
/* The daemon has no leases, and gets another instance: it is new to every master. */
void recovery_begin_anew(struct broker *broker);

/* Grants nothing new until then, for the pause that a journal can have stored. */
void recovery_close_until(struct broker *broker, int64_t until_ms);

void recovery_deinit(struct recovery *recovery);
