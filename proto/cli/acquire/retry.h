/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides when to ask again. Every request waits for an absent daemon, within --connect-wait.
 *
 * A scheduled job (schedule.h) also waits out a short outage. For such a job, -n means "do not wait
 * for a holder": while Redis or the daemon is unavailable, `run`, `hold` and `take` retry silently.
 * With --once-per, the daemon waits out an outage of Redis within a single attempt.
 *
 * An attempt without a reply might have locked the key in Redis. All other hosts are then refused
 * and skip the job, so this host must be the one that runs it. Two rules ensure that:
 *
 *   - A refusal counts only if `inspect` confirms a holder or a cooldown. The key might have been
 *     taken by an attempt of this host that the daemon is about to undo. After a failure, a holder
 *     of one of several keys counts only if it stays.
 *   - A request without a reply is not withdrawn before the time is over. The daemon might have
 *     granted it, and releasing that lock would begin the cooldown.
 *
 * The period still has no run in these cases, unless --on-success lets another host repeat the job.
 * The numbers are the exit statuses on this host.
 *
 *   - The host dies, or rlock is killed, after Redis has granted the lock.
 *   - The host stays cut off from Redis, or its daemon stays down, until the retries end (69).
 *   - The daemon dies or hangs just before it delivers the grant, and is not back within the ttl
 *     (69 or 75). For `take`, any crash at that instant is enough.
 *   - Redis keeps an attempt whose reply was lost, and loses the release that undoes it (69).
 *   - The daemon crashes after the grant, and restarts without its journal (the status of -E).
 *
 * A permanent error, such as a wrong Redis password, ends the retries at once. A daemon that hangs
 * prolongs them by up to 6 seconds, in which link.h detects the hang, unless the period ends first.
 *
 * A refusal by the job's record is final: the job is paused, or has run in this period.
 *
 * A standby (-w) also retries after a refusal because of a holder, unless the key stays locked
 * until the period ends. It exits with 69 only after a permanent error, or if an outage lasts until
 * its time is over. standby.h prolongs its pauses.
 */

#include "proto/cli/acquire/schedule.h"
#include "proto/cli/query/link.h"

struct retry {
    const struct args *args;
    pid_t pid; /* under which the daemon knows this process */
    int64_t begun_at_ms;
    int64_t wait_ms; /* -w; retry_greet() replaces RLOCK_DEFAULT */
    struct schedule schedule;
    bool has_said_standby; /* --verbose has reported the standby */
    unsigned n_pauses;
    int64_t absent_since_ms;    /* when the daemon was first missed; 0: it has replied since */
    int64_t refused_since_ms;   /* the first refusal of several keys since `failure`; 0: none */
    bool has_lost_daemon;       /* a connection has broken */
    struct rlock_error failure; /* the last temporary error of a request; code 0: none */
    /* The reply to `inspect` and the job's record with which retry_plan() has checked a refusal.
     * Each can be NULL. Its caller frees them. */
    json_t *lock, *job;
};

struct retry retry_begin(const struct args *args);
void retry_on_event(struct retry *retry, const struct rlock_event *event);
/* Asks the daemon for `pid` and `wait_ms`. Returns the result of `hello`, which the caller frees,
 * or NULL after an error. */
json_t *retry_greet(struct retry *retry, struct rlock_client *client);

/* Whether the error is that of an outage, which can end without an administrator. */
bool retry_is_temporary(const struct rlock_error *error);

/* Leaves out up to half of a pause at random, because cron starts all hosts at once. */
int64_t retry_shorten_ms(int64_t pause_ms);

/* When the wait for a holder ends; CLOCK_NEVER_MS also if only the daemon knows that. */
int64_t retry_wait_until_ms(const struct retry *retry);
/* Records that the daemon is absent, and returns when to give up on it. */
int64_t retry_daemon_until_ms(struct retry *retry);

/* Whether a key is held by a grant to this process that never arrived. If so, it sets the error.
 * This works only if the daemon can see this process's pid, and lists it among the key's first 100
 * holders on this host. Such a lock of `take` stays held for the time of --for. */
bool retry_find_lost_grant(const struct retry *retry, struct rlock_client *client,
                           struct rlock_error *ret_error);

/*
 * Decides what follows a failed attempt, and returns when the next one is due. CLOCK_NEVER_MS: the
 * caller is to report `error`, which this function replaces if it would be misleading. Not to be
 * called from an event function.
 */
int64_t retry_plan(struct retry *retry, const struct link *link, struct rlock_error *error);
