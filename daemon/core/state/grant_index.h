/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds a grant by its key and fencing token in constant time, however many holders the key has.
 *
 * The first few grants of a key are searched in key->grants, so most keys need no table. A grant
 * that is appended behind them enters a table of its key. Grants only move forward in the list, so
 * each is among the first few or in the table.
 */

#include "daemon/core/state/state.h"

/* Call this after the grant has joined key->grants and key->n_grants. Its fence must be set. */
void grant_index_add(struct broker *broker, struct claim *grant);
/* Call this after the grant has left both. */
void grant_index_remove(struct broker *broker, const struct claim *grant);

/* Returns NULL if the key has no grant with this fence. */
struct claim *grant_index_find(const struct broker *broker, const struct key *key, int64_t fence);
