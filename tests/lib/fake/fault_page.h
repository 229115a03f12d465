/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The memory that a test shares with a process whose system calls it lets fail: a page of a file
 * that both map. tests/lib/preload/preload_fault.c makes them fail.
 */

#include <stdatomic.h>

#define FAULT_PAGE_VARIABLE "RLOCK_TEST_FAULT" /* names the file */

enum fault_kind { FAULT_NONE, FAULT_MEMORY, FAULT_CALL };

/* Which error a call fails with: the usual one, or EINTR, if it can have that. */
enum fault_error { FAULT_ERROR, FAULT_INTERRUPTED };

struct fault_page {
    _Atomic int kind;  /* enum fault_kind: the calls to count; set before the process starts */
    _Atomic int error; /* enum fault_error */
    _Atomic int at;    /* the number of the call that fails, from 1 */
    _Atomic int times; /* and so many more after it */
    char only[32];     /* counts only calls of this name; "": all */
    _Atomic int n;     /* so many there have been */
    _Atomic int n_failed;
    char name[32]; /* of the one that failed */
};
