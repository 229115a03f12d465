/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the Python module: each file of tests/libraries/python/ is a program of tests.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/guest.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

#include <glob.h>
#include <string.h>

Suite *test_python_suite(void);

static glob_t python_tests;

static const struct parts_split python_splits[] = {{"test_restart.py", 2}, {NULL, 0}};

#define PYTHON_OPTIONS "-B", "-Wdefault", "-Xfaulthandler"

/* -S hides the installed packages, so that the tests do the same on every machine. */
static void python_run(const char *path)
{
    const char *whole[] = {"python3", "-S", PYTHON_OPTIONS, path, NULL};
    const char *part[] = {"python3", "-S", PYTHON_OPTIONS, "tests/run_part.py", path, NULL};
    guest_run(getenv(PARTS_VARIABLE) != NULL ? part : whole);
}

START_TEST(test_python)
{
    python_run(python_tests.gl_pathv[parts_begin(_i)]);
}
END_TEST

START_TEST(test_virtual_time)
{
    python_run("tests/libraries/python/virtual_time.py");
}
END_TEST

START_TEST(test_orderly_exit)
{
    python_run("tests/libraries/python/orderly_exit.py");
}
END_TEST

START_TEST(test_orderly_exit_in_uwsgi)
{
    if (command_wait(command_start((const char *[]){"sh", "-c", "hash uwsgi_python3", NULL})) !=
        0) {
        skip_for_packages("uwsgi-core uwsgi-plugin-python3");
    }
    python_run("tests/libraries/python/in_uwsgi.py");
}
END_TEST

/* The first Python in PATH might not be the one for which Debian installs its packages. */
static const char *python_with(const char *statement, const char *packages)
{
    static const char *const programs[] = {"python3", "/usr/bin/python3"};
    for (size_t i = 0; i < sizeof(programs) / sizeof(programs[0]); i++) {
        const char *argv[] = {"sh", "-c", "$0 -c \"$1\"", programs[i], statement, NULL};
        if (command_wait(command_start(argv)) == 0) {
            return programs[i];
        }
    }
    skip_for_packages(packages);
}

/* With redis-py, rlock.compat has other error classes. */
static const char *const redis_py_tests[] = {
    "tests/libraries/python/test_compat.py",
    "tests/libraries/python/test_errors.py",
    "tests/libraries/python/test_messages.py",
};

START_TEST(test_with_redis_py)
{
    const char *python = python_with("import redis.exceptions", "python3-redis");
    guest_run((const char *[]){python, PYTHON_OPTIONS, redis_py_tests[_i], NULL});
}
END_TEST

START_TEST(test_with_greenlets)
{
    const char *python = python_with("import gevent, eventlet", "python3-gevent python3-eventlet");
    guest_run(
        (const char *[]){python, PYTHON_OPTIONS, "tests/libraries/python/greenlets.py", NULL});
}
END_TEST

START_TEST(test_with_django)
{
    const char *python = python_with("import django", "python3-django");
    guest_run(
        (const char *[]){python, PYTHON_OPTIONS, "tests/libraries/python/in_django.py", NULL});
}
END_TEST

START_TEST(test_with_apscheduler)
{
    const char *python = python_with("import apscheduler", "python3-apscheduler");
    guest_run(
        (const char *[]){python, PYTHON_OPTIONS, "tests/libraries/python/in_apscheduler.py", NULL});
}
END_TEST

START_TEST(test_with_freezegun)
{
    const char *python = python_with("import freezegun", "python3-freezegun");
    guest_run(
        (const char *[]){python, PYTHON_OPTIONS, "tests/libraries/python/frozen_clock.py", NULL});
}
END_TEST

static void python_open_at_noon(void)
{
    job_set_noon();
    scene_open_default();
}

static void python_open_with_clock(void)
{
    job_set_noon();
    guest_open_with_clock();
}

static void python_open_resting(void)
{
    scene_open(REDIS_PATIENT "[lock]\nrest_after_loss = 1h\n");
}

Suite *test_python_suite(void)
{
    Suite *suite = suite_create("python");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/libraries/python/test_*.py", GLOB_NOCHECK, NULL, &python_tests);
    for (int i = 0; i < (int)python_tests.gl_pathc; i++) {
        const char *name = basename(python_tests.gl_pathv[i]);
        int n_parts = parts_count(python_splits, name);
        for (int number = 1; number <= n_parts; number++) {
            TCase *part = parts_add_one(suite, test_python, i, name, number, n_parts);
            tcase_add_checked_fixture(part, python_open_at_noon, scene_close);
        }
    }
    TCase *tcase = scene_case(suite, "redis_py", scene_open_default);
    tcase_add_loop_test(tcase, test_with_redis_py, 0,
                        sizeof(redis_py_tests) / sizeof(redis_py_tests[0]));
    tcase = scene_case(suite, "greenlets", scene_open_default);
    tcase_add_test(tcase, test_with_greenlets);
    tcase = scene_case(suite, "django", scene_open_default);
    tcase_add_test(tcase, test_with_django);
    tcase = scene_case(suite, "apscheduler", python_open_at_noon);
    tcase_add_test(tcase, test_with_apscheduler);
    tcase = scene_case(suite, "freezegun", python_open_at_noon);
    tcase_add_test(tcase, test_with_freezegun);
    tcase = scene_case(suite, "virtual_time", python_open_with_clock);
    tcase_add_test(tcase, test_virtual_time);
    tcase = scene_case(suite, "orderly_exit", python_open_resting);
    tcase_add_test(tcase, test_orderly_exit);
    tcase_add_test(tcase, test_orderly_exit_in_uwsgi);
    return suite;
}
