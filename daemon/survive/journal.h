/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps the locks of sessions for the next start of the daemon, also after a crash.
 *
 * The journal (journal_file.h) has a record for each key: its sessions, and the values of its
 * leases in Redis. A record is written before anything that follows from it leaves the process.
 */

#include "daemon/base/buf.h"
#include "daemon/base/err.h"
#include "daemon/base/log.h"

struct broker;
struct config;
struct fx_journal;
struct journal_file;
struct lease_values;
struct session_set;

/* The first number in a record. JOURNAL_MASTER was written by version 0.1.0: until when nothing new
 * was granted after a failover. JOURNAL_HOSTS is what core/last_run.h writes, and
 * JOURNAL_HISTORY a page of clients/history.h. */
enum journal_kind { JOURNAL_KEY = 1, JOURNAL_MASTER, JOURNAL_HOSTS, JOURNAL_HISTORY };

/* Embedded in its owner. All pointers except `file` are borrowed. */
struct journal {
    struct journal_file *file; /* NULL: nothing is written */
    struct broker *broker;
    struct lease_values *values;
    struct session_set *sessions;
    bool is_replaced; /* this program has replaced a running one: only the history is read */
    struct log_limit full_limit;
    struct buf next; /* the record that is being written; kept, as there will be more */
};

/*
 * Opens the journal. Two daemons cannot share one. If the configuration sets a socket but no
 * journal, the journal is SOCKET.journal. `fd` is the journal's descriptor, if the program before
 * this one in the same process had it open, or -1. If locks of an earlier run are taken over,
 * `instance` becomes that of the earlier run. Returns -1 if another daemon uses the journal, which
 * is logged: the daemon must not start then. Otherwise returns 0, even if nothing can be written,
 * which is logged as well.
 */
int journal_open(struct journal *journal, const struct config *config, int fd,
                 char *instance) MUST_CHECK;
void journal_close(struct journal *journal);
int journal_fd(const struct journal *journal); /* -1 if there is no file */

/* Gives the contents of the journal to the broker, the values of leases and the sessions, before
 * their first step. */
void journal_take_over(struct journal *journal);

/* Writes the history's new entries since the last call. */
void journal_write_history(struct journal *journal);

/* Carries out FX_JOURNAL: the record of a key has changed. */
void journal_write(struct journal *journal, const struct fx_journal *change);
