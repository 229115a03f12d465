/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Loads a library of tests/lib/preload/ into the processes that are started between preload_begin()
 * and preload_end(). shifted_clock.h does that for the clock.
 */

#include <stddef.h>

/* The name "fault" means build/preload/fault.so. A file of zeroes, `len` bytes long, is mapped and
 * named in the environment by `variable`. */
void *preload_begin(const char *name, const char *variable, size_t len);
void preload_end(const char *variable);
