/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the programs that a sandbox needs.
 */

#include <limits.h>

/* Absolute paths. */
struct sandbox_programs {
    char rlock[PATH_MAX]; /* this program */
    char daemon[PATH_MAX];
    char redis[PATH_MAX];
};

/* False: a program is missing, and a message has named the remedy. */
bool sandbox_programs_find(struct sandbox_programs *ret);

/* $PATH, or the system's default if the variable is unset or empty. */
const char *sandbox_programs_path(void);
