/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Detects that a connected master refuses new locks, for example because it is full, and reports
 * that in the log, in the gauge `redis_refusing` and as a sentence. No decision depends on it.
 *
 * A master refuses if it rejects the roll call, if the roll call reports evictions, or if it fails
 * a check: a write that changes nothing, which the replicas must confirm if the option `replicas`
 * is set. A full Redis accepts roll calls, so they are not enough. A check follows a regular roll
 * call, so an idle daemon makes one in about ten seconds. While a master fails the check, it is
 * checked each second.
 *
 * A failed attempt to acquire a lock proves nothing, because its key can be the cause. It only
 * starts a check, which uses a key of the daemon. To test the ACL's patterns, that check also names
 * the last key that was acquired, or else a key under the prefix.
 *
 * A refusal is not a stall (clients/status/stall.h): clients rely on a stall to end by itself.
 */

#include <stddef.h>
#include <uv.h>

struct ev_roll_call;
struct health_master;
struct server;
struct stats;

enum { HEALTH_SENTENCE_CAP = 640 };

/* Embedded in its owner. */
struct health {
    struct server *server;
    const char *prefix;
    struct stats *stats;
    uv_timer_t timer;              /* repeats the checks of masters that refuse */
    struct health_master *masters; /* a list of those that have replied to a roll call */
    /* Names a master that refuses new locks, and its error. Printable; "": no master refuses. */
    char sentence[HEALTH_SENTENCE_CAP];
};

/* The server, the prefix of the locks and the stats are borrowed. */
void health_open(struct health *health, uv_loop_t *loop, struct server *server, const char *prefix,
                 struct stats *stats);
void health_close(struct health *health);
/* Call this after server_close(), which ends the checks in flight. */
void health_deinit(struct health *health);

void health_on_roll_call(struct health *health, const struct ev_roll_call *answer);
/* Call this when the state of a master's link has changed. */
void health_on_link(struct health *health);
/* Queues the checks that are due. Call this once in each turn of the loop, before store_flush(). */
void health_tick(struct health *health);
