/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Memory for one turn of the loop: for objects that are freed in the turn in which they were
 * allocated, such as the parts of a parsed line. Allocations lie one behind the other in one piece;
 * when all of them have been freed, the piece starts anew. Allocations that do not fit come from
 * alloc_bytes(). With a sanitizer all of them do, so that it sees a use after free.
 */

#include <stddef.h>

void *turn_alloc(size_t len) __attribute__((malloc, returns_nonnull));
void turn_free(void *bytes); /* accepts a pointer from turn_alloc(), or NULL */
