/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `inspect`, `list` and `stats`: keys, their holders, and counters.
 *
 * The broker and the clients are only read, except that a process's command line is looked up when
 * it is first shown.
 */

#include "daemon/clients/session.h"
#include "daemon/core/effect.h"

/* How a lock ended: enum ending, or HISTORY_GONE. */
const char *status_ending(int64_t ending);

/* Each function prints a whole response, without the newline. Two parameters come from another
 * daemon: `holder` is the holder there as JSON that fits into a message, or NULL; `limit` is how
 * many may hold the key at once, or 0. */
void status_print_inspect(struct buf *out, const struct request *request,
                          const struct fx_reply *reply, const char *holder, int64_t limit);
/* Prints the keys that sessions->scan has found. */
void status_print_list(struct buf *out, const struct request *request);
/* Prints the locks that have ended. */
void status_print_history(struct buf *out, const struct request *request);
void status_print_stats(struct buf *out, const struct request *request);
