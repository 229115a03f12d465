/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Remembers what the last run of this daemon had set at each master, so that the next one goes on
 * as the same daemon (recovery.h).
 *
 * The next run does not know which of its routes is which master of the last one. The version
 * tells: the first roll call at each master names all versions, and its answer says which one is
 * that master's. But two masters can begin their recoveries in the same microsecond. So during a
 * recovery, one of several versions proves nothing, and the leases are restored again.
 */

#include "daemon/base/record.h"
#include "daemon/core/state/state.h"

/* Writes what is known of all masters. */
void last_run_write(const struct broker *broker, struct buf *out);
void last_run_read(struct broker *broker, struct record_input *in);
/* Call it after reading a journal, which can have leases without such a record. The daemon must not
 * pass for a new one, which has nothing to restore, so it counts as having missed a recovery. */
void last_run_assume_if_missing(struct broker *broker);

/* Handles the masters at which the last run's entry has expired. Their versions matter only while
 * the daemon has leases, and their lists of peers until this run has lists of its own. */
void last_run_age(struct broker *broker, bool has_leases);
/* The version for a roll call: the master's, or all of the last run if it is not known again
 * yet. Those are followed by 0 if the daemon has nothing to restore at this master. */
void last_run_write_version(const struct broker *broker, const struct route *route,
                            struct buf *out);
/* Adds all daemons that the last run knew. It may have set all its leases without having reported
 * that; then the first roll call of this run is the report, and the recovery must wait for them. */
void last_run_name_known(const struct broker *broker, char **list);
/* Takes over what the last run has set at the master that has given this answer. If it has none of
 * the versions, it has forgotten its own: then any daemon of the last run may be missing. */
void last_run_recognise(struct broker *broker, struct recovery *recovery,
                        const struct ev_roll_call *answer);

void last_run_forget(struct broker *broker);
