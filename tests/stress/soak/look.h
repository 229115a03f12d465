/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Shows processes, sockets, clocks and Redis from outside, for long tests.
 */

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* Ends the test itself with a message, by errno. */
_Noreturn void soak_fail(const char *what);

bool soak_can_connect(const char *socket_path);
long soak_rss_kib(pid_t pid);
int soak_n_fds(pid_t pid);

/* How many keys there are, without the daemons' own; -1: Redis does not answer. `print`
 * prints them. */
int soak_n_keys(const char *redis_path, bool print);

/* How far the wall clock is ahead of the clock that never steps; both are read again if the process
 * was delayed in between. */
int64_t soak_wall_offset_ms(void);

void soak_remove_dir(const char *path);
