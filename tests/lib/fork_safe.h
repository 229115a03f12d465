/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Starts a thread in a test that forks afterwards.
 *
 * A new thread allocates memory while it starts. If the test forks at that moment, the child
 * inherits a locked allocator of the address sanitizer, and hangs in its first malloc().
 */

#include <pthread.h>

/* Returns when the thread has finished its start, and is about to call `run`. */
pthread_t fork_safe_thread(void *(*run)(void *ctx), void *ctx);
