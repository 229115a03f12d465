/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs the tests in tests/release/dist/ on the archive and the RPM that `make check` has built. */

#include "tests/lib/await.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

Suite *test_dist_suite(void);

enum { DIST_INSTALL_PARTS = 3 };

static void dist_open(void)
{
    skip_if_instrumented();
    setenv("RLOCK_BUILD", "build", 0);
    if (system("test -e \"$RLOCK_BUILD/checked/SHA256SUMS\"") != 0) {
        skip_for_packages("dpkg libjansson-dev libncurses-dev");
    }
    setenv("UNSHARE", geteuid() == 0 ? "unshare" : "unshare --map-root-user", 1);
    if (system("$UNSHARE --mount --net true 2>/dev/null") != 0) {
        skip_for_lack_of("namespaces");
    }
}

/* These tests switch users, and need a shell without libraries. */
static void dist_need_system(void)
{
    skip_unless_root();
    if (system("test -x /bin/busybox && ! ldd /bin/busybox >/dev/null 2>&1") != 0) {
        skip_for_packages("busybox-static");
    }
}

static void dist_check(const char *line)
{
    command_expect_success((const char *[]){"sh", "-euc", line, NULL});
}

/* The test's name server needs port 53, so it gets a network of its own. */
START_TEST(test_static_daemon)
{
    dist_check("exec $UNSHARE --net python3 -B tests/release/dist/test_static.py");
}
END_TEST

START_TEST(test_install_script)
{
    dist_need_system();
    (void)parts_begin(_i);
    dist_check("exec python3 -B tests/run_part.py tests/release/dist/test_install.py");
}
END_TEST

START_TEST(test_deps)
{
    dist_check("exec python3 -B tests/release/dist/test_deps.py");
}
END_TEST

START_TEST(test_password)
{
    dist_need_system();
    (void)parts_begin(_i);
    dist_check("exec python3 -B tests/run_part.py tests/release/dist/test_password.py");
}
END_TEST

START_TEST(test_make)
{
    dist_check("exec python3 -B tests/release/dist/test_make.py");
}
END_TEST

START_TEST(test_rpm)
{
    dist_need_system();
    if (system("command -v rpmbuild >/dev/null") != 0) {
        skip_for_packages("rpm");
    }
    dist_check("exec python3 -B tests/release/dist/test_rpm.py");
}
END_TEST

/* A test with several parts must call parts_begin(). */
static void dist_add_cases(Suite *suite, const TTest *test, int n_parts)
{
    for (int number = 1; number <= n_parts; number++) {
        TCase *tcase = parts_add_one(suite, test, 0, test->name, number, n_parts);
        tcase_set_timeout(tcase, 600);
        tcase_add_checked_fixture(tcase, dist_open, NULL);
    }
}

Suite *test_dist_suite(void)
{
    Suite *suite = suite_create("dist");
    dist_add_cases(suite, test_static_daemon, 1);
    dist_add_cases(suite, test_install_script, DIST_INSTALL_PARTS);
    dist_add_cases(suite, test_deps, 1);
    dist_add_cases(suite, test_password, 2);
    dist_add_cases(suite, test_make, 1);
    dist_add_cases(suite, test_rpm, 1);
    return suite;
}
