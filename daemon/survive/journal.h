/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps leases and the locks of sessions for the next start of the daemon, also after a crash.
 *
 * The journal (journal_file.h) has a record for each session, each lease and each grant of a
 * session; core/save/journal_record.h says which leases need none. The records of one step of the
 * core are committed together, before anything that follows from the step leaves the process.
 *
 * If the file cannot grow, locks go on working. The log says so, and the missing records are
 * written as soon as there is room. Only then can a crash leave a part of a step's records; the
 * count of holders in a lease's record keeps that safe.
 */

#include "daemon/base/buf.h"
#include "daemon/base/err.h"
#include "daemon/base/id_map.h"
#include "daemon/base/log.h"

struct broker;
struct client_context;
struct config;
struct fx_journal;
struct journal_file;
struct lease_values;

/* The kinds of records, in the order in which they are read. The numbers are part of the format. */
enum journal_kind {
    JOURNAL_SESSION = 1, /* clients/session/session_record.h */
    JOURNAL_LEASE,       /* its value in Redis (redis/lease_values.h), and the lease */
    JOURNAL_GRANT,       /* the id of its session, and the grant */
    JOURNAL_HOSTS,       /* core/recovery/last_run.h */
    JOURNAL_HISTORY,     /* a page of clients/history/history.h */
    JOURNAL_CLOSED,      /* from version 1: until when nothing new is granted after a failover */
    JOURNAL_NAMES,       /* the text of base/host_names.h */
    JOURNAL_ARCHIVE,     /* a record of clients/history/history_archive.h */
    JOURNAL_JOB,         /* clients/jobs/job.h */
};

/* The id of a record is its kind, followed by the number of its session, lease, claim, page,
 * archived record or job. */
enum { JOURNAL_NUMBER_BITS = 56 };

static inline uint64_t journal_id(enum journal_kind kind, uint64_t number)
{
    return (uint64_t)kind << JOURNAL_NUMBER_BITS | number;
}

uint64_t journal_id_of(const struct fx_journal *change);

/* Embedded in its owner. `broker`, `values` and `sessions` are borrowed. */
struct journal {
    struct journal_file *file; /* NULL: nothing is written */
    struct broker *broker;
    struct lease_values *values;
    struct client_context *context;
    struct buf next;       /* the record that is being written */
    struct id_map missing; /* changes for which there was no room, by the id of their record */
    size_t missing_at;     /* where in `missing` the next retry begins */
    struct log_limit full_limit, complete_limit;
};

/*
 * Opens the journal. Two daemons cannot share one. `fd` is the journal's descriptor, if the program
 * before this one in the same process had it open, or -1. If the file is of an earlier run,
 * `instance` becomes that of the earlier run, except in a replacement in place.
 *
 * Returns -1 if another daemon uses the journal: the daemon must not start then. Otherwise returns
 * 0, even if nothing can be written. Both problems are logged.
 */
int journal_open(struct journal *journal, const struct config *config, int fd, char *instance,
                 bool is_replacement) MUST_CHECK;
void journal_close(struct journal *journal);
/* Discards the file's content, and begins again under another instance with the present state. */
void journal_rename(struct journal *journal, const char *instance);
int journal_fd(const struct journal *journal); /* -1 if there is no file */

/* Carries out FX_JOURNAL. journal_commit() follows the last effect of a step. */
void journal_write(struct journal *journal, const struct fx_journal *change);
void journal_commit(struct journal *journal);
/* Writes the records of all sessions, leases, grants and jobs, without a commit. */
void journal_write_all(struct journal *journal);
/* Writes or drops the record of a job, without a commit. Fits job_set_save_fn. */
void journal_write_job(void *ctx, uint64_t id, const char *bytes, size_t len);

/* Writes and commits the history's new entries and the new host names since the last call. */
void journal_write_history(struct journal *journal);

/* Does a bounded amount of upkeep between two steps: writes missing records, and shrinks the file.
 * Returns true if it should be called again without waiting. */
bool journal_tend(struct journal *journal);
