/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Tests the broker with stories: events on a virtual clock, one by one. Its effects are recorded as
 * a trace of readable lines, which the test compares with the expected ones. After every step the
 * invariants are checked, and the journal must match the broker's state.
 *
 *      [   0] lock a #1 ttl 1000            command 1 for Redis; "no queue": it only tries
 *      [   2] 7:1 granted a fence 100 ...   the answer to request 1 of peer 7
 *      [ 600] 7 at_risk a fence 100 ...     a notice to peer 7
 */

#include "daemon/base/stats.h"
#include "daemon/core/broker.h"

struct story;

struct story *story_new(void);
struct story *story_free(struct story *story);

/* Lets time pass. Deadlines on the way are handled exactly when they are due. */
void story_until(struct story *story, int64_t at_ms);
/* Lets time jump, as after a stop of the process: the next event comes late. */
void story_sleep_until(struct story *story, int64_t at_ms);

void story_link(struct story *story, enum link_state state, const char *text);
/* Adds a second route, for keys that begin with one of these letters. */
void story_routes(struct story *story, const char *of_route_2);
void story_link_2(struct story *story, enum link_state state, const char *text);
/* Begins a doubt: Redis may have forgotten locks, and other hosts have not set theirs again. The
 * other function ends it. */
void story_forget(struct story *story);
void story_all_set(struct story *story);
/* From now on, Redis executes no roll call. */
void story_busy(struct story *story);
/* Whether the master has a replica that confirms no entry on the list. */
void story_dead_replica(struct story *story, bool is_dead);
/* The next roll call of the first route gets its answer only from the second function. */
void story_hold_roll_call(struct story *story);
void story_answer_roll_call(struct story *story);
void story_claim(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                 struct ev_claim asked);
/* A request for several keys: each letter is one. */
void story_claim_keys(struct story *story, uint64_t session_id, uint64_t request_id,
                      const char *keys, struct ev_claim asked);
void story_unlock(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                  int64_t fence);
/* An unlock after which the key stays locked until `at_least_ms` after its grant. */
void story_unlock_at_least(struct story *story, uint64_t session_id, uint64_t request_id,
                           const char *key, int64_t at_least_ms);
void story_refresh(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                   int64_t fence, int64_t ttl_ms);
/* For a named session. A claim has its lock's id in `asked.from.lock_id`. */
void story_unlock_by_id(struct story *story, uint64_t session_id, uint64_t request_id,
                        uint64_t lock_id);
void story_refresh_by_id(struct story *story, uint64_t session_id, uint64_t request_id,
                         uint64_t lock_id);
void story_cancel(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                  uint64_t target);
/* Takes the lock away. Others get the key at once, or when its holder has ended. */
void story_force(struct story *story, uint64_t session_id, uint64_t request_id, const char *key);
void story_take_away(struct story *story, uint64_t session_id, uint64_t request_id,
                     const char *key);
void story_gone(struct story *story, uint64_t session_id);
void story_stop(struct story *story);

/* Messages of other hosts. */
void story_offered(struct story *story, const char *key);
void story_recalled(struct story *story, const char *key);
/* From now on, the peer's locks outlive the daemon. */
void story_lasts(struct story *story, uint64_t session_id);
/* Kills the daemon. The next one knows what the journal has, and has no link yet. */
void story_restart(struct story *story);
void story_tried(struct story *story, const char *key);
/* Another host inquires about the key; one responds to the inquiry of command number `op_id`. */
void story_inquiry(struct story *story, const char *key, uint64_t inquiry_id);
void story_response(struct story *story, const char *key, uint64_t op_id);
void story_revoked(struct story *story, uint64_t lease_id);
void story_hearing(struct story *story);

/* Redis replies to command number `op_id`. OURS brings a block of fences if the command asked for
 * one. */
void story_answer(struct story *story, uint64_t op_id, enum answer answer);
/* OURS, from the master of that route. The command was redirected there, because that master now
 * has the keys that begin with these letters. */
void story_answer_by(struct story *story, uint64_t op_id, uint32_t route_id,
                     const char *of_route_2);
/* OURS, but the counter of fences is unusable. */
void story_answer_without_fences(struct story *story, uint64_t op_id);
/* OURS, and other hosts wait for the key. To a release: the key was passed on to one of them. */
void story_answer_wanted(struct story *story, uint64_t op_id);
/* OURS, but so many of the permits are not available, because others wait, too. */
void story_answer_short(struct story *story, uint64_t op_id, int64_t n_refused);
/* OURS, and the answer waits for a replica. */
void story_answer_interim(struct story *story, uint64_t op_id);
/* TAKEN, and the answer waits behind one that waits for a replica. */
void story_answer_taken_interim(struct story *story, uint64_t op_id);
/* OURS, after the interim answer: a replica has confirmed the command. */
void story_answer_confirmed(struct story *story, uint64_t op_id);
/* OURS, but no replica has confirmed the renewal of the long lease. */
void story_answer_unconfirmed(struct story *story, uint64_t op_id);
/* Whether later answers say that inquiries of other hosts reach the daemon. At first they do
 * not. */
void story_subscribe(struct story *story, bool is_subscribed);
/* OURS, and the lock was already there. */
void story_answer_found(struct story *story, uint64_t op_id);
/* The answer to `force`: the key has been deleted. */
void story_forced(struct story *story, uint64_t session_id, uint64_t request_id, const char *key);
/* Redis refuses, because it may have forgotten locks; the next roll call finds everything in
 * order. */
void story_answer_doubt(struct story *story, uint64_t op_id);
/* GONE, because Redis has forgotten everything, and no host has noticed yet. */
void story_answer_forgotten(struct story *story, uint64_t op_id);
/* TAKEN, with the remaining time of the other host's lease. */
void story_answer_taken(struct story *story, uint64_t op_id, int64_t remaining_ms);
/* TAKEN, and so many hosts are in the queue, with this one. */
void story_answer_queued(struct story *story, uint64_t op_id, int64_t n_hosts);
/* TAKEN, and the other host's daemon was told of the attempt. */
void story_answer_told(struct story *story, uint64_t op_id);
/* TAKEN, by a program other than rlockd. */
void story_answer_foreign(struct story *story, uint64_t op_id);
/* TAKEN, and so many daemons have received the command's inquiry. With `is_told`, one more was told
 * of the attempt, and will not respond. To a renewal: OURS, without the additional permit. */
void story_answer_inquired(struct story *story, uint64_t op_id, uint32_t n_inquired, bool is_told);

/* The parameters of a lock request, with these defaults: ttl 1 s, wait for ever, retry every 100 ms
 * without bound, 500 ms for each attempt. */
#ifdef __clang__
#pragma GCC diagnostic ignored "-Winitializer-overrides"
#else
#pragma GCC diagnostic ignored \
    "-Woverride-init" /* to give a parameter is to override its default */
#endif
#define CLAIM(...)                                          \
    ((struct ev_claim){.terms = {.ttl_ms = 1000,            \
                                 .wait_ms = FOREVER,        \
                                 .retry_interval_ms = 100,  \
                                 .retry_max = FOREVER,      \
                                 .attempt_timeout_ms = 500, \
                                 .max_hold_ms = FOREVER,    \
                                 .auto_refresh = true,      \
                                 __VA_ARGS__}})

/* Fails unless the trace since the last call is exactly this. */
void story_expect(struct story *story, const char *trace);
/* Drops the trace so far: another test checks it. */
void story_skip(struct story *story);
/* Fails unless the core is empty: no key, no lease, no claim. */
void story_expect_nothing_left(struct story *story);

/* The ttl of command number `op_id`, and how many additional permits it asks for. */
int64_t story_command_ttl_ms(const struct story *story, uint64_t op_id);
int64_t story_command_n_more(const struct story *story, uint64_t op_id);
const struct stats *story_stats(const struct story *story);
/* change these before story_apply() */
struct broker_settings *story_settings(struct story *story);
const struct broker *story_broker(const struct story *story);
void story_apply(struct story *story);
