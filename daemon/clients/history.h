/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The last locks that clients of this host had, and how each one ended.
 *
 * The records lie in pages. The journal keeps each page, so the history survives a restart of the
 * daemon. When there are more records than the limit, the oldest page is dropped.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Bytes of a page: it fits into a record of the journal. */
enum { HISTORY_PAGE_LEN = 3900 };

struct history_page;

/* Embedded in its owner, zeroed. */
struct history {
    struct history_page *pages; /* the oldest first */
    size_t n;                   /* records */
    uint64_t saved_from;        /* the oldest page that is still saved; 0: none */
};

/* One lock. The texts are borrowed, and need not end with a NUL. */
struct history_record {
    const char *key, *command; /* command: the holder's; command_len 0: not known */
    size_t key_len, command_len;
    int64_t fence, uid, pid, ended_at_ms, held_ms, waited_ms;
    int64_t ending;  /* enum ending, or HISTORY_GONE */
    int64_t permits; /* permits that the lock took; 0: one */
};

enum { HISTORY_GONE = 0 }; /* the client has gone without giving the lock back */

/* Adds a record, and drops old ones as long as `n_max` are left. */
void history_add(struct history *history, const struct history_record *record, size_t n_max);

/* Calls `take` for each record, the latest first, until it returns false. */
void history_each(const struct history *history,
                  bool (*take)(void *ctx, const struct history_record *record), void *ctx);

/* Whether there is anything to save. */
bool history_is_changed(const struct history *history);
/* Calls `save` for each page that has changed since the last call, and for each that was dropped,
 * with `bytes` NULL. Pages are numbered from 1. */
void history_save(struct history *history,
                  void (*save)(void *ctx, uint64_t page, const char *bytes, size_t len), void *ctx);
/* Takes a page of an earlier run, in any order, before anything else is added. */
void history_restore(struct history *history, uint64_t page, const char *bytes, size_t len);

void history_deinit(struct history *history);
