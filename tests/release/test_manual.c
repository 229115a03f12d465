/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the manual. Each test file in tests/release/manual is a program that starts its
 * own servers.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

#include <check.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_manual_suite(void);

enum { MANUAL_LIMIT_S = 300 };

static glob_t manual_tests;

static const struct parts_split manual_splits[] = {
    {"test_frameworks.py", 2},
    {"test_java_spring.py", 4},
    {"test_jobs.py", 4},
    {"test_limits.py", 2},
    {"test_managed_redis.py", 4},
    {"test_metrics.py", 2},
    {NULL, 0},
};

START_TEST(test_manual)
{
    const char *path = manual_tests.gl_pathv[parts_begin(_i)];
    bool is_java = strstr(basename(path), "java") != NULL;
    if (is_java) {
        skip_unless_jdk();
    }
    const char *whole[] = {"python3", "-B", path, NULL};
    const char *part[] = {"python3", "-B", "tests/run_part.py", path, NULL};
    struct command *command = command_start(getenv(PARTS_VARIABLE) != NULL ? part : whole);
    command->silence_ms_max = MANUAL_LIMIT_S * 1000;
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    int status = command_wait(command);
    if (status != 0) {
        fputs(said, stderr);
    }
    bool has_skipped = strstr(said, "skipped=") != NULL;
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", path, status);
    if (has_skipped && is_java) {
        skip_for_packages("junit5 libspring-context-java");
    } else if (has_skipped) {
        /* The optional dependencies of the other files. */
        skip_for_packages("celery python3-redis python3-django python3-django-redis jq prometheus "
                          "python3-pytest-xdist gunicorn nodejs golang-go php-cli "
                          "default-jdk-headless borgbackup");
    }
}
END_TEST

Suite *test_manual_suite(void)
{
    Suite *suite = suite_create("manual");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/release/manual/test_*.py", GLOB_NOCHECK, NULL, &manual_tests);
    for (int i = 0; i < (int)manual_tests.gl_pathc; i++) {
        parts_add(suite, test_manual, i, basename(manual_tests.gl_pathv[i]), manual_splits);
    }
    return suite;
}
