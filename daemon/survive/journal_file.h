/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The journal's file: records of any length that outlive the process, one for each id.
 *
 * The file is mapped into memory. The next process reads what is in it when this one ends, however
 * it ends. It is valid only until the host restarts, so it is never synced to a disk.
 *
 * Changes take effect together at journal_file_commit(). If the process ends before that, the next
 * one finds the records of the last commit. A damaged record is left out.
 *
 * Only one process at a time can open the file.
 */

#include "daemon/base/err.h"
#include "daemon/survive/journal_head.h"

#include <stddef.h>
#include <stdint.h>

struct journal_file;

enum { JOURNAL_FILE_ERROR_CAP = 256 };

/* Opens the file. 0, with `instance` from the file. If the file is new, from before the last boot,
 * or in a format that this version cannot read, it is emptied and gets `instance`.
 * JOURNAL_FILE_E_TAKEN if another process has it open; or -errno. `ret_error` describes the error.
 * `fd` is the file's descriptor from the program before this one in the same process, or -1. */
enum { JOURNAL_FILE_E_TAKEN = 1 };
int journal_file_open(struct journal_file **ret, const char *path, int fd,
                      char instance[JOURNAL_HEAD_INSTANCE_CAP],
                      char ret_error[JOURNAL_FILE_ERROR_CAP]) MUST_CHECK;
/* The committed records stay. Accepts NULL, and returns NULL. */
struct journal_file *journal_file_close(struct journal_file *file);

int journal_file_fd(const struct journal_file *file);
/* Empties the file at once, and gives it another instance. */
void journal_file_reset(struct journal_file *file, const char instance[JOURNAL_HEAD_INSTANCE_CAP]);

/* --- reading --- */

/* Calls `take` for each record, in the order of their ids. The bytes are valid until `take`
 * returns, and `take` must not change the file. */
void journal_file_each(struct journal_file *file,
                       void (*take)(void *ctx, uint64_t id, const char *bytes, size_t len),
                       void *ctx);
/* How many records were left out when the file was opened. */
size_t journal_file_n_damaged(const struct journal_file *file);
/* The whole file if it still has version 1 (journal_v1.h), or else NULL. Such a file has no
 * records of this version. The first commit discards its content, and any change can move it. */
const char *journal_file_v1(const struct journal_file *file, size_t *ret_len);

/* --- writing --- */

/*
 * Writes the record of an id, which must not be 0. Returns 0, or -errno if the file cannot grow;
 * the old record of that id is then gone, too. When the file cannot grow, this function commits the
 * changes made so far, in order to reuse their space.
 */
int journal_file_put(struct journal_file *file, uint64_t id, const char *bytes,
                     size_t len) MUST_CHECK;
void journal_file_drop(struct journal_file *file, uint64_t id); /* no-op if there is no record */
/* Returns whether anything has changed since the last commit. */
bool journal_file_commit(struct journal_file *file);

size_t journal_file_n_records(const struct journal_file *file);

/* Does a bounded part of the work of shrinking a file that is mostly empty. Returns true if work is
 * left. There must be no uncommitted changes. */
bool journal_file_compact(struct journal_file *file);
