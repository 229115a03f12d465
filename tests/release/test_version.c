/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the Makefile in copies of the source. A newer commit must get a newer version, or
 * installing its packages would do nothing. The targets for users must work without tests/.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/scratch.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

Suite *test_version_suite(void);

/* Removes the variables of git and make that the caller may have set, because they change the
 * output. */
#define VERSION_ENVIRONMENT                                                      \
    "unset MAKEFLAGS MFLAGS MAKELEVEL GIT_DIR GIT_WORK_TREE VERSION; cd $TREE; " \
    "commit() { git -c user.name=t -c user.email=t@example.org commit -qam \"$@\"; };"

static char *version_say(const char *line)
{
    char script[1024];
    const char *argv[] = {"sh", "-euc", script, NULL};
    (void)snprintf(script, sizeof(script), "%s%s; make -s version", VERSION_ENVIRONMENT, line);
    struct command *command = command_start(argv);
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    ck_assert_msg(command_wait(command) == 0, "%s: %s", line, said);
    said[strcspn(said, "\n")] = '\0';
    return said;
}

static void version_expect_newer(const char *later, const char *earlier)
{
    const char *argv[] = {"dpkg", "--compare-versions", later, "gt", earlier, NULL};
    ck_assert_msg(command_wait(command_start(argv)) == 0, "%s after %s", later, earlier);
}

START_TEST(test_newer_commits_have_newer_versions)
{
    char tree[SCRATCH_PATH_CAP];
    skip_unless_program("git");
    skip_unless_program("dpkg");
    setenv("TREE", scratch_path(tree, "tree"), 1);
    ck_assert_int_eq(mkdir(tree, 0700), 0);
    char *tarball = version_say("cp \"$OLDPWD/Makefile\" .");
    char *released = version_say("git init -q; git add Makefile; commit released");
    char *next = version_say("commit one --allow-empty");
    char *tenth = version_say("for i in 2 3 4 5 6 7 8 9 10; do commit $i --allow-empty; done");
    char *again = version_say("sed -i 's/^RELEASE := .*/RELEASE := 9.0.0/' Makefile; commit again");

    ck_assert_str_eq(released, tarball);
    ck_assert_str_eq(again, "9.0.0");
    ck_assert(strncmp(next, released, strlen(released)) == 0);
    ck_assert(strncmp(next + strlen(released), "+1.g", 4) == 0);
    version_expect_newer(released, "0.8.0");
    version_expect_newer(next, released);
    version_expect_newer(tenth, next);
    version_expect_newer(again, tenth);
    free(tarball), free(released), free(next), free(tenth), free(again);
}
END_TEST

/* pip, npm, Composer and Maven install them from a checkout, without the Makefile. */
START_TEST(test_modules_have_the_version_of_the_release)
{
    const char *argv[] = {"sh", "-euc",
                          "release=$(sed -n 's/^RELEASE := //p' Makefile); test \"$release\";"
                          "grep \"^__version__ = .$release.  \" proto/python/rlock/__init__.py;"
                          "grep \"^  .version.: .$release.,\" proto/node/package.json;"
                          "grep \"^    .version.: .$release.,\" proto/php/composer.json;"
                          "grep -F \"<version>$release</version>\" proto/java/pom.xml;"
                          "grep -F \"<version>$release</version>\" proto/java/README.md;"
                          "grep \"(.rlock:rlock:$release.)\" proto/java/README.md",
                          NULL};
    ck_assert_int_eq(command_wait(command_start(argv)), 0);
}
END_TEST

START_TEST(test_build_without_assertions_is_refused)
{
    char build[SCRATCH_PATH_CAP];
    const char *argv[] = {"sh", "-euc",
                          "unset MAKEFLAGS MFLAGS MAKELEVEL;"
                          "make BUILD=$TREE CPPFLAGS=-DNDEBUG $TREE/obj/proto/version.o 2>&1 |"
                          "  grep 'error.*build it without NDEBUG'",
                          NULL};
    setenv("TREE", scratch_path(build, "build"), 1);
    ck_assert_int_eq(command_wait(command_start(argv)), 0);
}
END_TEST

START_TEST(test_hardening_of_a_packager_is_kept)
{
    char build[SCRATCH_PATH_CAP];
    static const char script[] =
        "unset MAKEFLAGS MFLAGS MAKELEVEL;"
        "for name in CPPFLAGS CFLAGS; do"
        "  make -s BUILD=$TREE SAN= CFLAGS=-O2 $name='-O2 -D_FORTIFY_SOURCE=3' $TREE/gen/flags;"
        "  $(cat $TREE/gen/flags) -dM -E -x c /dev/null | grep -x '#define _FORTIFY_SOURCE 3';"
        "done";
    setenv("TREE", scratch_path(build, "build"), 1);
    command_expect_success((const char *[]){"sh", "-euc", script, NULL});
}
END_TEST

START_TEST(test_debian_package_requires_the_node_of_the_module)
{
    static const char script[] =
        "major=$(sed -n 's/.*\"node\": \">=\\([0-9]*\\)\".*/\\1/p' proto/node/package.json);"
        "grep -Fx \" nodejs:any (>= $major),\" systemd/debian/control";
    command_expect_success((const char *[]){"sh", "-euc", script, NULL});
}
END_TEST

/* A dry run fails if a prerequisite is missing, and prints the scripts that the recipes run. */
START_TEST(test_targets_for_users_need_no_tests)
{
    char tree[SCRATCH_PATH_CAP];
    const char *argv[] = {
        "sh", "-euc",
        "unset MAKEFLAGS MFLAGS MAKELEVEL ARCH BUILD; mkdir \"$TREE\";"
        "cp -r Makefile LICENSE README.md conf daemon lua proto systemd \"$TREE\"; cd \"$TREE\";"
        "make --dry-run --no-print-directory -j1"
        "  deps run demo man static install uninstall deb wheel dist rpm >commands;"
        "grep -q daemon/tools/run.sh commands;"
        "if grep -E '^[^#]*\\<tests/' commands daemon/tools/*; then exit 1; fi",
        NULL};
    setenv("TREE", scratch_path(tree, "tree"), 1);
    struct command *command = command_start(argv);
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    ck_assert_msg(command_wait(command) == 0, "%.3000s", said);
    free(said);
}
END_TEST

Suite *test_version_suite(void)
{
    Suite *suite = suite_create("version");
    TCase *tcase = tcase_create("version");
    tcase_add_test(tcase, test_newer_commits_have_newer_versions);
    tcase_add_test(tcase, test_modules_have_the_version_of_the_release);
    tcase_add_test(tcase, test_build_without_assertions_is_refused);
    tcase_add_test(tcase, test_hardening_of_a_packager_is_kept);
    tcase_add_test(tcase, test_debian_package_requires_the_node_of_the_module);
    tcase_add_test(tcase, test_targets_for_users_need_no_tests);
    suite_add_tcase(suite, tcase);
    return suite;
}
