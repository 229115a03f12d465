/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A set of keys in the order of their names' bytes, for lists.
 *
 *      runs   | * | * | * |
 *               |   |   '--> | p q r . . . |
 *               |   '------> | g h i k m . |
 *               '----------> | a b d . . . |
 *
 * Adding, removing and finding a key are two binary searches. A key needs no links for this, only
 * its place in a run.
 */

#include "daemon/core/state/state.h"

/* A position in the order. It is valid until a key is added or removed. */
struct key_cursor {
    const struct key_order *order;
    size_t run, at;
};

/* The order borrows the key, whose name must be new. */
void key_order_add(struct key_order *order, struct key *key);
/* With its last key, the order frees its memory. */
void key_order_remove(struct key_order *order, const struct key *key);

/* The position of the first key whose name is `name` or comes after it. */
struct key_cursor key_order_seek(const struct key_order *order, const char *name, size_t name_len);
/* Returns the key at the cursor, and advances the cursor. NULL: there are no more keys. */
const struct key *key_order_next(struct key_cursor *cursor);
