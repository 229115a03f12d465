/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the library for Java, if a JDK and JUnit 5 are installed. They start their
 * servers themselves.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

#include <check.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

Suite *test_java_suite(void);

enum { JAVA_SILENCE_MS_MAX = 500 * 1000 };

#define JAVA_NEEDS "Assumption failed: needs <" /* see Fixture.need() */

static glob_t java_tests;

/* Only a subclass of Fixture can be split. */
static const struct parts_split java_splits[] = {
    {"ProcessTest.java", 3},
    {"ProtocolTest.java", 2},
    {NULL, 0},
};

START_TEST(test_java)
{
    char name[64], missing[64] = "";
    const char *file = basename(java_tests.gl_pathv[parts_begin(_i)]);
    const char *argv[] = {"tests/libraries/java/run.sh", name, NULL};
    if (access("/usr/share/java/junit-jupiter-api.jar", R_OK) != 0) {
        skip_for_packages("default-jdk-headless junit5 libquartz2-java");
    }
    skip_unless_jdk();
    (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(file, "."), file);

    struct command *junit = command_start(argv);
    junit->silence_ms_max = JAVA_SILENCE_MS_MAX;
    command_expect_end(junit);
    char *said = strdup(junit->said != NULL ? junit->said : "");
    int status = command_wait(junit);
    if (status != 0) {
        fputs(said, stderr);
    }
    const char *needs = strstr(said, JAVA_NEEDS);
    bool is_skipped = needs != NULL && sscanf(needs, JAVA_NEEDS "%63[^>]", missing) == 1;
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", name, status);
    if (is_skipped) {
        skip_for_lack_of(missing);
    }
}
END_TEST

Suite *test_java_suite(void)
{
    Suite *suite = suite_create("java");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/libraries/java/rlock/*Test.java", GLOB_NOCHECK, NULL, &java_tests);
    for (int i = 0; i < (int)java_tests.gl_pathc; i++) {
        parts_add(suite, test_java, i, basename(java_tests.gl_pathv[i]), java_splits);
    }
    return suite;
}
