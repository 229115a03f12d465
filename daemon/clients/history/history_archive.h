/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps the last records of rarely used keys after the history has dropped their pages, so that a
 * nightly job is not pushed out by a busy key, or by many keys that are used once.
 *
 * The archive takes every dropped record, and makes room at the expense of the largest crowd: it
 * chooses the program with the most records, then that program's most frequent form of key, and
 * then the most crowded key of that form. "order:17" and "order:42" have the same form, and so have
 * most UUIDs. It always removes the oldest record of a key, so the remaining ones have no gaps.
 */

#include "daemon/base/buf.h"
#include "daemon/clients/history/history_index.h"

enum { HISTORY_ARCHIVE_PER_KEY = 10 }; /* the most records of one key */

struct history_kept;

/* All zeroes: an empty archive. */
struct history_archive {
    struct history_index index;  /* by key */
    struct history_index crowds; /* the same records, by program, form and key */
    size_t n_records;
    uint64_t latest;              /* the highest number of any record that was added */
    struct history_kept *unsaved; /* records that history_archive_save() has not seen */
    struct buf removed;           /* the numbers of removed records that are still saved */
};

/* Stores a piece of the history under its number, or deletes that number if `bytes` is NULL. */
typedef void (*history_save_fn)(void *ctx, uint64_t number, const char *bytes, size_t len);

/* A record, with the process that had the lock. */
struct history_candidate {
    struct history_entry entry;
    int64_t uid;
    const char *command;
    size_t command_len;
};

/* Copies the record, and removes others until at most `n_max` are left. Records must come in the
 * order of their numbers; any other record is ignored. */
void history_archive_add(struct history_archive *archive, const struct history_candidate *record,
                         size_t n_max);
/* Copies a record that an earlier run has saved. Each number can be restored only once. */
void history_archive_restore(struct history_archive *archive,
                             const struct history_candidate *record);
/* Calls `save` for each record that was added or removed since the last call. */
void history_archive_save(struct history_archive *archive, history_save_fn save, void *ctx);
void history_archive_deinit(struct history_archive *archive);
