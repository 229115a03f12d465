/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The last locks that clients of this host had, and how each one ended.
 *
 * The records lie in pages. The journal keeps each page, so the history survives a restart of the
 * daemon. When there are more records than the limit, the oldest page is dropped. Of its records,
 * the archive keeps those of rarely used keys (history_archive.h). Pages are written after a delay,
 * so a crash loses the last 100 ms of the history (DAEMON_HISTORY_MS).
 *
 * A search costs as much as the records that it returns, however many other keys there are. A later
 * page also passes the records of the pages before it.
 */

#include "daemon/clients/history/history_archive.h"
#include "daemon/clients/history/history_index.h"
#include "proto/wire/terms.h"

#include <stddef.h>
#include <stdint.h>

/* Bytes of a page: it fits into a record of the journal. */
enum { HISTORY_PAGE_LEN = 3900 };

struct history_page;

/* Embedded in its owner, zeroed. */
struct history {
    struct history_page *pages; /* the oldest first */
    size_t n;                   /* records in the pages */
    uint64_t saved_from;        /* the oldest page that is still saved; 0: none */

    struct history_index index;
    struct history_page *unindexed; /* the oldest page with records that the index lacks, or NULL */
    size_t n_unindexed;             /* records that the index lacks: the latest ones */
    struct history_page *restored;  /* the page that history_restore() took last, or NULL */

    struct history_archive archive;
};

/* One lock. The texts are borrowed, and need not end with a NUL. */
struct history_record {
    const char *key, *command; /* command: the holder's; command_len 0: not known */
    size_t key_len, command_len;
    int64_t fence, uid, pid, ended_at_ms, held_ms, waited_ms;
    int64_t ending;  /* enum ending, or HISTORY_GONE */
    int64_t permits; /* permits that the lock took; 0: one */
    struct exit_status exit_status;
};

enum { HISTORY_GONE = 0 }; /* the client has gone without giving the lock back */

/* Adds a record, and drops old pages as long as `n_max` records are left in the others. The archive
 * gets half as many. */
void history_add(struct history *history, const struct history_record *record, size_t n_max);

/* Adds the records of one key, or of all keys with a prefix, to a search (history_index.h). No
 * record must be added until history_search_end(). */
void history_want(struct history *history, struct history_search *search, const char *key,
                  size_t key_len, bool is_prefix);
/* Reads the latest record that the search has not returned yet. False: there is none. */
bool history_next(struct history_search *search, struct history_record *ret);

/* The time since which the history has every record; the archive does not count, because it has
 * gaps. `started_at_ms` is the start of this run. An earlier run counts from its first record. */
int64_t history_complete_since(const struct history *history, int64_t started_at_ms);

/* Whether there is anything to save. */
bool history_is_changed(const struct history *history);
/* Calls `save` for each page that was changed or dropped since the last call. Pages are numbered
 * from 1. The archive is saved separately. */
void history_save(struct history *history, history_save_fn save, void *ctx);
/* Takes a page of an earlier run, in any order, before anything else is added. */
void history_restore(struct history *history, uint64_t page, const char *bytes, size_t len);
/* The same for a record of the archive. False: the record is damaged. */
bool history_restore_archived(struct history *history, uint64_t number, const char *bytes,
                              size_t len);

void history_deinit(struct history *history);
