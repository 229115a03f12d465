/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * uthash.h for clang's analyzer, which does not know that the head of a table has no predecessor.
 * It would assume that deleting the first item can leave the head pointing to that item, and report
 * a use after free in a correct loop that frees a table.
 */

#include_next <uthash.h>

#undef HASH_DEL
#define HASH_DEL(head, item)           \
    do {                               \
        if ((head)->hh.prev != NULL) { \
            __builtin_unreachable();   \
        }                              \
        HASH_DELETE(hh, head, item);   \
    } while (0)
