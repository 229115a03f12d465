/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads the keys in Redis and the wall clock, for the soak test.
 */

#include <stdbool.h>
#include <stdint.h>

/* How many keys there are, without the daemons' own; -1: Redis does not answer. `print`
 * prints them. */
int soak_n_keys(const char *redis_path, bool print);

/* How far the wall clock is ahead of the clock that never steps; both are read again if the process
 * was delayed in between. */
int64_t soak_wall_offset_ms(void);
