/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks what a test needs, and reports to the runner what is missing.
 */

#include "tests/lib/skip.h"

#include "tests/lib/instrumented.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/probe.h"

#include <check.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void skip_for_lack_of(const char *what)
{
    ck_abort_msg(SKIP_PREFIX "%s", what);
}

void skip_for_packages(const char *packages)
{
    ck_abort_msg(SKIP_PREFIX SKIP_PACKAGES "%s", packages);
}

/* Most programs are in a package of their own name. */
static const char *skip_package_of(const char *program)
{
    static const struct {
        const char *program, *package;
    } others[] = {
        {"go", "golang-go"},
        {"javac", "default-jdk-headless"},
        {"node", "nodejs"},
        {"php", "php-cli"},
        /* Without PHPUnit, its tests cannot report what else they need. */
        {"phpunit", "phpunit php-fpm php-redis php-symfony-lock php-symfony-framework-bundle "
                    "php-symfony-yaml php-laravel-framework"},
        {"redis-cli", "redis-tools"},
    };
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        if (strcmp(program, others[i].program) == 0) {
            return others[i].package;
        }
    }
    return program;
}

void skip_unless_program(const char *program)
{
    const char *argv[] = {"sh", "-c", "command -v \"$0\"", program, NULL};
    if (command_wait(command_start(argv)) != 0) {
        skip_for_packages(skip_package_of(program));
    }
}

void skip_unless_jdk(void)
{
    skip_unless_program("javac");
    if (system("LD_PRELOAD= javac --release 17 --version >/dev/null 2>&1") != 0) {
        skip_for_lack_of("JDK 17");
    }
}

void skip_unless_root(void)
{
    if (geteuid() != 0) {
        skip_for_lack_of("root");
    }
}

void skip_unless_localhost(void)
{
    struct addrinfo *addresses;
    if (getaddrinfo("localhost", NULL, NULL, &addresses) != 0) {
        skip_for_lack_of("the host name localhost");
    }
    freeaddrinfo(addresses);
}

void skip_unless_redis(struct redisContext *probe, int version)
{
    if (probe_version(probe) < version) {
        char what[32];
        (void)snprintf(what, sizeof(what), "Redis %d.%d", version / 100, version % 100);
        skip_for_lack_of(what);
    }
}

void skip_unless_all_rights(void)
{
    if (getenv("RLOCK_TEST_RIGHTS") != NULL) {
        skip_for_lack_of("all permissions in Redis");
    }
}

void skip_if_instrumented(void)
{
    if (IS_INSTRUMENTED) {
        skip_for_lack_of("a build without instrumentation");
    }
}
