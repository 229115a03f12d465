/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Terminates the command of `rlock run` and its descendants: decides when they get TERM and KILL,
 * and sends these signals. TERM stands for the signal of --signal.
 *
 *     sent_at    60%         70%                       lost_at   valid_until
 *        |--------|-----------|----------------------------|---|---> the ttl expires
 *               at_risk     TERM                        KILL
 *
 * These instants are counted back from `valid_until`, up to which the daemon has confirmed the
 * lock, in parts of the span that ends there (lock_holder.h). The command gets TERM only if the
 * daemon has reported the lock as at risk or does not reply. If the lock is safe again in time, the
 * remaining steps are not taken.
 *
 * For every other cause, TERM is sent at once, and KILL after the time of -k, or earlier if the
 * lease would expire first. With `has_no_holder`, KILL is sent at once. A cancelled job gets only
 * KILL from here, because its steps have had their signal (cancellation.h).
 */

#include "proto/cli/lock/cancellation.h"
#include "proto/cli/lock/lock_holder.h"
#include "proto/cli/process/child.h"

enum run_end_cause {
    RUN_END_NONE = 0,
    RUN_END_RISK,   /* the lease has not been renewed in time */
    RUN_END_LOSS,   /* the lock is lost; that includes --max-hold */
    RUN_END_PARENT, /* the parent process was killed */
    RUN_END_CANCEL, /* the steps of a cancelled job have outlasted the time of -k */
};

/* The instant of an event that has not happened is CLOCK_NEVER_MS. */
struct run_end {
    struct lock_holder *holder;
    struct child *child;
    const struct cancellation *cancellation;
    int64_t parent_killed_at_ms; /* set by the caller */
    int64_t insisted_at_ms;      /* see cancellation_is_insistent(); set by the caller */
    /* The parent was killed while the daemon was down, so the next daemon releases the lock as
     * soon as it starts. Set by the caller. */
    bool has_no_holder;
    enum run_end_cause cause; /* of the first signal; RUN_END_NONE: no signal has been sent */
    int64_t killed_at_ms;     /* when KILL was first sent */
};

struct run_end run_end_begin(struct lock_holder *holder, struct child *child,
                             const struct cancellation *cancellation);
/* When to call run_end_settle(). */
int64_t run_end_due_at_ms(const struct run_end *end);
/* Sends TERM or KILL if that is due. */
void run_end_settle(struct run_end *end);
/* Asks the daemon whether the lock is still held, with as much patience as the lease allows. */
void run_end_confirm_lock(const struct run_end *end);
/* Whether a second has passed since the first KILL. Any remaining process counts as unkillable. */
bool run_end_has_failed(const struct run_end *end);
