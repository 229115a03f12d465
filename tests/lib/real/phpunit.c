/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs tests of the client for PHP. They start their servers themselves.
 */

#include "tests/lib/real/phpunit.h"

#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PHPUNIT_SILENCE_MS_MAX = 300 * 1000 };

#define PHPUNIT_NEEDS "needs the package " /* see Stage::needPackage() */

/* Skips the test for all packages that the output names. */
static void phpunit_skip(const char *said)
{
    char packages[512] = " "; /* each name is between spaces */
    for (const char *at = said; (at = strstr(at, PHPUNIT_NEEDS)) != NULL;) {
        char name[64];
        size_t len = strlen(packages);
        at += strlen(PHPUNIT_NEEDS);
        (void)snprintf(name, sizeof(name), " %.*s ", (int)strcspn(at, "\n"), at);
        if (strstr(packages, name) == NULL) {
            (void)snprintf(packages + len, sizeof(packages) - len, "%s", name + 1);
        }
    }
    ck_assert_msg(strlen(packages) > 1, "a test was skipped without Stage::needPackage()");
    packages[strlen(packages) - 1] = '\0';
    skip_for_packages(packages + 1);
}

/* The option that prints why tests were skipped. */
static const char *phpunit_skip_option(void)
{
    bool is_new = system("phpunit --atleast-version 10 >/dev/null 2>&1") == 0;
    return is_new ? "--display-skipped" : "--verbose";
}

void phpunit_run(const char *path)
{
    const char *argv[] = {"phpunit",
                          "--do-not-cache-result",
                          "--stop-on-failure",
                          phpunit_skip_option(),
                          "--bootstrap",
                          "tests/libraries/php/bootstrap.php",
                          path,
                          NULL};
    skip_unless_program("phpunit");
    struct command *command = command_start(argv);
    command->silence_ms_max = PHPUNIT_SILENCE_MS_MAX;
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    int status = command_wait(command);
    if (status != 0 || getenv("RLOCK_TEST_DELAYS") != NULL) {
        fputs(said, stderr);
    }
    if (status == 0 && strstr(said, "Skipped:") != NULL) {
        phpunit_skip(said);
    }
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", path, status);
}
