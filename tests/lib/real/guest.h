/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs tests that are written in another language, for the client in that language. They use the
 * scene's daemon, whose socket is in $RLOCK_SOCKET, and its Redis, whose socket is in
 * $REDIS_SOCKET. With a line of output they ask for something that only the C side can do, and then
 * read a line "done":
 *
 *     stage: kill              kill -9 of the daemon; it has ended then
 *     stage: end               SIGTERM instead
 *     stage: start             starts the daemon again; it is ready then
 *     stage: pause             SIGSTOP
 *     stage: continue          SIGCONT
 *     stage: pause Redis       SIGSTOP for Redis
 *     stage: continue Redis    SIGCONT for Redis
 *     stage: pass MS           guest_pass_ms()
 *     stage: skip WHAT         skip_for_lack_of(), once all other tests have passed. WHAT can be
 *                              "the packages NAME...". A skip without this request is a failure.
 */

#include <stdint.h>

/* A fixture with a clock for guest_pass_ms(). The daemon must not be restarted. */
void guest_open_with_clock(void);
/* Advances the clock of the daemon and Redis in strides, between which the daemon renews its
 * leases. Their ttl must be at least the default. */
void guest_pass_ms(int64_t ms);

/* Runs the tests. They must pass, and leave no lock behind. */
void guest_run(const char *const *argv);
