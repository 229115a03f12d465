/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * How many file descriptors the process may have, and how many of them clients may take.
 */

#include <stdint.h>

/* The number of connections to allow: as many as wanted, or fewer if descriptors are short. That is
 * logged if clients could open more, which is `reachable` at most. Some descriptors are kept free
 * for connecting to Redis again. */
int64_t descriptors_limit(int64_t connections, int64_t reachable);

/* Makes the kernel's table of descriptors large enough at the start. Otherwise it grows later,
 * which takes tens of milliseconds once there are threads. */
void descriptors_reserve(int64_t connections);
