/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Checks that the views of all clients agree. It knows clients, keys, fences and instants, and
 * nothing of daemons or Redis.
 *
 *     - No two clients hold a key at the same time.
 *     - A later holder of a key has a larger fence.
 */

#include <stdint.h>

struct history;

struct history *history_new(void);
struct history *history_free(struct history *history);

/* The client held the key at that instant. Returns 0, or 1 if this contradicts earlier reports,
 * which is printed. */
int history_note(struct history *history, int client, int key, int64_t fence, int64_t at_ms);

/*
 * The machine's wall clock, which Redis uses, went ahead by too much at that instant, as when a
 * virtual machine is stopped and goes on. Redis may have given the locks that were held then to
 * others. Leases are no longer than ttl_ms_max.
 */
void history_note_step(struct history *history, int64_t at_ms, int64_t ttl_ms_max);

/* How many grants have been checked. */
uint64_t history_n_grants(const struct history *history);
