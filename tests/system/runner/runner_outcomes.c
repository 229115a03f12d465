/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Suites with known outcomes, which system/runner/test_runner.c links with the runner. Some
 * misbehave only in their first run, as a race would.
 */

#include "tests/lib/skip.h"

#include <check.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* The runner finds its processor idle, however busy the machine is. */
FILE *__real_fopen(const char *path, const char *mode);
FILE *__wrap_fopen(const char *path, const char *mode)
{
    static char text[64];
    static int n_idle_ticks;
    if (strcmp(path, "/proc/stat") != 0) {
        return __real_fopen(path, mode);
    }
    n_idle_ticks += 100;
    int len = snprintf(text, sizeof(text), "cpu%d 0 0 0 %d\n", sched_getcpu(), n_idle_ticks);
    return fmemopen(text, (size_t)len, mode);
}

static bool is_first_run(const char *test)
{
    return mkdir(test, 0700) == 0;
}

START_TEST(passes)
{
}
END_TEST

START_TEST(fails_once)
{
    ck_assert(!is_first_run("fails"));
}
END_TEST

START_TEST(crashes_once)
{
    if (is_first_run("crashes")) {
        abort();
    }
}
END_TEST

START_TEST(crashes_after_a_loop)
{
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_ge(i, 0);
    }
    /* The file gets the line of the last assertion, which the runner must report. */
    FILE *file = fopen("line", "we");
    ck_assert(fprintf(file, "%d", __LINE__) > 0 && fclose(file) == 0);
    abort();
}
END_TEST

/* Check's timer sends SIGALRM to the suite's process when the time limit is reached. */
static void reach_time_limit(void)
{
    /* The suite has armed its timer once it waits for the test. */
    char command[128];
    (void)snprintf(command, sizeof(command),
                   "until grep -q '^State:.S' /proc/%d/status; do :; done", getppid());
    ck_assert_int_eq(system(command), 0);
    kill(getppid(), SIGALRM);
    pause();
}

START_TEST(hangs_once)
{
    if (is_first_run("hangs")) {
        reach_time_limit();
    }
}
END_TEST

START_TEST(hangs_always)
{
    reach_time_limit();
}
END_TEST

START_TEST(lacks_root)
{
    ck_abort_msg(SKIP_PREFIX "root");
}
END_TEST

START_TEST(lacks_packages)
{
    ck_abort_msg(SKIP_PREFIX SKIP_PACKAGES "nodejs tmux");
}
END_TEST

START_TEST(ignores_a_program)
{
    (void)!system("./program 2>/dev/null");
}
END_TEST

/* Neither of these two ends unless the other runs at the same time. */
START_TEST(writes_fifo)
{
    ck_assert_int_eq(system("echo >fifo"), 0);
}
END_TEST

START_TEST(reads_fifo)
{
    ck_assert_int_eq(system("read line <fifo"), 0);
}
END_TEST

/* This test does not end until four jobs have begun it. */
START_TEST(meets_three_others)
{
    ck_assert_int_eq(system("mkdir met.$$; until set met.* && [ $# = 4 ]; do sleep 0.01; done"), 0);
}
END_TEST

/* The daemon shows a client's command line in its replies. */
START_TEST(reads_command_line)
{
    ck_assert_int_eq(system("[ $(tr -d '\\0' </proc/$PPID/cmdline) = ./runner ]"), 0);
}
END_TEST

static Suite *suite_of(const TTest *first, const TTest *second)
{
    Suite *suite = suite_create(first->name);
    TCase *tcase = tcase_create(first->name);
    tcase_add_test(tcase, first);
    tcase_add_test(tcase, second);
    suite_add_tcase(suite, tcase);
    return suite;
}

#define OUTCOME(name, first, second)    \
    Suite *test_##name##_suite(void)    \
    {                                   \
        return suite_of(first, second); \
    }

OUTCOME(steady, passes, passes)
OUTCOME(failing, passes, fails_once)
OUTCOME(crashing, passes, crashes_once)
OUTCOME(looping, passes, crashes_after_a_loop)
OUTCOME(slow, passes, hangs_once)
OUTCOME(hanging, passes, hangs_always)
OUTCOME(slow_and_crashing, hangs_once, crashes_once)
OUTCOME(unprivileged, passes, lacks_root)
OUTCOME(bare, lacks_packages, lacks_packages)
OUTCOME(careless, passes, ignores_a_program)
OUTCOME(curious, passes, reads_command_line)
OUTCOME(north, passes, meets_three_others)
OUTCOME(east, passes, meets_three_others)
OUTCOME(south, passes, meets_three_others)
OUTCOME(west, passes, meets_three_others)

static void add_case(Suite *suite, const TTest *test)
{
    TCase *tcase = tcase_create(test->name);
    tcase_add_test(tcase, test);
    suite_add_tcase(suite, tcase);
}

/* A suite with a test case for each of its two tests. */
#define SPLIT_OUTCOME(name, first, second)  \
    Suite *test_##name##_suite(void)        \
    {                                       \
        Suite *suite = suite_create(#name); \
        add_case(suite, first);             \
        add_case(suite, second);            \
        return suite;                       \
    }

SPLIT_OUTCOME(namesakes, passes, passes)
SPLIT_OUTCOME(meeting, writes_fifo, reads_fifo)
SPLIT_OUTCOME(half_failing, passes, fails_once)
