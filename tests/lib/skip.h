/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Ends a test that cannot run on this machine, so that the runner counts it as skipped. Call these
 * functions in a test or a checked fixture. A suite registers the same tests on every machine.
 *
 * Check has no result for a skipped test. So the test fails with a message that begins with
 * SKIP_PREFIX, which the runner recognizes. As after any failure, no teardown runs.
 */

#define SKIP_PREFIX "skipped for lack of "
/* Follows SKIP_PREFIX if the rest of the message lists Debian packages. */
#define SKIP_PACKAGES "the packages "

struct redisContext;

/* `what` is a noun for the summary, such as "a time namespace". */
_Noreturn void skip_for_lack_of(const char *what);
/* `packages` has the names of the Debian packages to install, separated by spaces. */
_Noreturn void skip_for_packages(const char *packages);

void skip_unless_program(const char *program);

/* With a JDK for Java 17, `make check` has built rlock.jar in the build directory. */
void skip_unless_jdk(void);
void skip_unless_root(void);
/* A system without /etc/hosts might not resolve that name. */
void skip_unless_localhost(void);
/* `version` is 602 for Redis 6.2. */
void skip_unless_redis(struct redisContext *probe, int version);
/* Replicas, Sentinels and clusters need more permissions than $RLOCK_TEST_RIGHTS gives. */
void skip_unless_all_rights(void);
/* See instrumented.h. */
void skip_if_instrumented(void);
