/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The members of a pool: parses the LIST of --any, and makes the key KEY/NAME for each name.
 * Only digits with a hyphen are a range, so gpu0-3 is one name. A range keeps its leading zeros.
 */

#include <stddef.h>
#include <stdint.h>

enum { MEMBERS_MAX = 1024, MEMBERS_KEY_MAX = 512 };

struct members {
    char **keys; /* in the order of LIST; NULL: there is no pool */
    size_t n_keys;
    size_t name_offset; /* where NAME begins in each key */
    uint32_t hash;      /* the same for all lists of these names, whatever their order or form */
};

/* False, after a message: the key or the list is invalid. The caller frees *ret in both cases. */
bool members_parse(const char *key, const char *list, struct members *ret);
void members_free(struct members *members);
