/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps the last records of rarely used keys after the history has dropped their pages, so that a
 * nightly job is not pushed out by a busy key, or by many keys that are used once.
 *
 * The archive takes every dropped record, and makes room at the expense of the most crowded key
 * (history_index.h). It always removes the oldest record of a key, so the records that remain of a
 * key have no gaps.
 */

#include "daemon/base/buf.h"
#include "daemon/clients/history_index.h"

enum { HISTORY_ARCHIVE_PER_KEY = 10 }; /* the most records of one key */

struct history_kept;

/* All zeroes: an empty archive. */
struct history_archive {
    struct history_index index;
    size_t n_records;
    uint64_t latest;              /* the highest number of any record that was added */
    struct history_kept *unsaved; /* records that history_archive_save() has not seen */
    struct buf removed;           /* the numbers of removed records that are still saved */
};

/* Stores a piece of the history under its number, or deletes that number if `bytes` is NULL. */
typedef void (*history_save_fn)(void *ctx, uint64_t number, const char *bytes, size_t len);

/* Copies the record, and removes others until at most `n_max` are left. Records must come in the
 * order of their numbers; any other record is ignored. */
void history_archive_add(struct history_archive *archive, const struct history_entry *entry,
                         size_t n_max);
/* Copies a record that an earlier run has saved. Each number can be restored only once. */
void history_archive_restore(struct history_archive *archive, const struct history_entry *entry);
/* Calls `save` for each record that was added or removed since the last call. */
void history_archive_save(struct history_archive *archive, history_save_fn save, void *ctx);
void history_archive_deinit(struct history_archive *archive);
