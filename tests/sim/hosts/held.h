/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Shows the grants of a broker to files that cannot include its headers: two layers of the daemon
 * have a `struct route` each, so no file includes both.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct broker;

struct held {
    uint64_t session_id;
    int key; /* by its place in the worlds' names */
    int64_t fence, valid_until_ms;
};

enum { HELD_MAX = 64 };

size_t held_list(const struct broker *broker, struct held ret[HELD_MAX]);
bool held_exists(const struct broker *broker, uint64_t session_id, int key, int64_t fence);
/* The peer's grant of a key; NULL: none. Good until the next call. */
const struct held *held_find(const struct broker *broker, uint64_t session_id, int key);
