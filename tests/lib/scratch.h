/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One directory for all files of a test: sockets, configuration, logs. It is removed when the
 * test's process has ended, in whatever way. RLOCK_TEST_KEEP=1 in the environment keeps it.
 */

#include <stddef.h>
#include <sys/types.h>

const char *scratch_dir(void);

/* A new path in it: DIR/NAME.NUMBER, written to `ret`. */
#define SCRATCH_PATH_CAP 100 /* fits a sockaddr_un */
const char *scratch_path(char ret[SCRATCH_PATH_CAP], const char *name);

/* As fork(2), but never fails, and the child dies with its parent. A failed assertion ends the
 * child with a status other than 0, and is not reported by itself.
 *
 * The child inherits the locks that other threads hold, among them those of Check and of the
 * address sanitizer's allocator, and would wait for them forever. So there are two rules:
 *
 * - This function waits for threads that are just starting, also for those of librlock.
 * - If another thread can be active, the child must neither allocate memory nor use an assertion.
 *   The functions in real/ that start a program obey that, and so must their before_exec hooks. */
pid_t scratch_fork(void);

/* As setenv(3), but without allocating memory, for a child that is about to execute a program.
 * Exits with 126 if the environment is too large. */
void scratch_setenv(const char *name, const char *value);
