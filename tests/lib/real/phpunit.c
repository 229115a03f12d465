/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs tests of the client for PHP. They start their servers themselves.
 */

#include "tests/lib/real/phpunit.h"

#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PHPUNIT_SILENCE_MS_MAX = 300 * 1000 };

#define PHPUNIT_BOOTSTRAP "tests/libraries/php/bootstrap.php"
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

/* Returns the option that selects the methods of a part, to be freed. */
static char *phpunit_filter_option(const char *path, const char *part)
{
    const char *argv[] = {"phpunit", "--bootstrap", PHPUNIT_BOOTSTRAP, "--list-tests", path, NULL};
    char *option = NULL, previous[256] = "";
    size_t len = 0;
    int number, n_parts, n_methods = 0, n_selected = 0;
    ck_assert_int_eq(sscanf(part, "%d/%d", &number, &n_parts), 2);
    FILE *file = open_memstream(&option, &len);
    ck_assert_ptr_nonnull(file);

    fputs("--filter=/::(", file);
    struct command *list = command_start(argv);
    list->silence_ms_max = PHPUNIT_SILENCE_MS_MAX;
    for (const char *line; (line = command_line(list)) != NULL;) {
        /* Each data set has a line, such as: - Class::method"name", or: - Class::method#0 */
        char method[sizeof(previous)];
        if (sscanf(line, " - %*[^:]::%255[^\"# ]", method) != 1 || strcmp(method, previous) == 0) {
            continue;
        }
        memcpy(previous, method, sizeof(previous));
        if (n_methods++ % n_parts + 1 == number) {
            fprintf(file, "%s%s", n_selected++ > 0 ? "|" : "", method);
        }
    }
    fputs(")\\b/", file);
    (void)fclose(file);
    ck_assert_msg(command_wait(list) == 0, "%s: phpunit --list-tests has failed", path);
    ck_assert_msg(n_selected > 0, "%s has no test in part %s", path, part);
    return option;
}

void phpunit_run(const char *path)
{
    skip_unless_program("phpunit");
    const char *part = getenv(PARTS_VARIABLE);
    char *filter = part != NULL ? phpunit_filter_option(path, part) : NULL;
    const char *argv[] = {"phpunit",
                          "--do-not-cache-result",
                          "--stop-on-failure",
                          phpunit_skip_option(),
                          "--bootstrap",
                          PHPUNIT_BOOTSTRAP,
                          path,
                          filter, /* ends the arguments if it is NULL */
                          NULL};
    struct command *command = command_start(argv);
    free(filter);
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
