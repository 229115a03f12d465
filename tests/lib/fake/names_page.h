/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The memory that a test shares with a process whose host names it resolves: a page of a file that
 * both map. tests/lib/preload/preload_names.c is the name service.
 */

#include <stdatomic.h>

#define NAMES_PAGE_VARIABLE "RLOCK_TEST_NAMES" /* names the file */

struct names_page {
    _Atomic int is_hanging; /* no lookup comes to an end */
    _Atomic int n_lookups;  /* so many have begun */
};
