/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the tests' own clock (lib/fake/shifted_clock.h), and how it finds idle processes.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <sched.h>
#include <stdio.h>
#include <sys/wait.h>

Suite *test_clock_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
/* Computes for a while, and then prints a line. */
#define WORK "i=0; while [ $i -lt 20000 ]; do i=$((i + 1)); done; echo worked"

enum { HOUR_MS = 3600000, STOP_MS = 2000 /* how long a stopping daemon waits for holders */ };

static struct command *start_shell(const char *script)
{
    return command_start((const char *[]){"sh", "-c", script, NULL});
}

static void expect_end(struct command *command, const char *line)
{
    ck_assert_pstr_eq(command_line(command), line);
    command_close_input(command);
    ck_assert_int_eq(command_wait(command), 0);
}

/* --- idleness --------------------------------------------------------------------------------- */

static const char *const workers[] = {
    WORK,
    "(sh -c '" WORK "'; true) | cat",
    "for i in 1 2 3 4 5 6 7 8 9; do /bin/true; done; echo worked",
};

START_TEST(test_time_passes_after_the_work)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    struct command *worker = start_shell(workers[_i]);
    shifted_clock_pass_ms(clock, 1);
    ck_assert(command_is_readable(worker));
    expect_end(worker, "worked");
}
END_TEST

START_TEST(test_work_sees_the_time_before_the_step)
{
    char before[32];
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    (void)snprintf(before, sizeof(before), "%lld", (long long)shifted_clock_wall_ms(clock) / 1000);
    struct command *worker = start_shell(WORK " >/dev/null; date +%s");
    shifted_clock_pass_ms(clock, HOUR_MS);
    expect_end(worker, before);
}
END_TEST

START_TEST(test_signal_comes_after_the_work)
{
    struct command *worker = start_shell(WORK "; exec cat");
    command_signal(worker, SIGKILL);
    ck_assert_pstr_eq(command_line(worker), "worked");
    ck_assert_int_eq(command_wait_signal(worker), SIGKILL);
}
END_TEST

static const char *const signal_keys[] = {"\x03", "\x1c", "\x1a"}; /* Ctrl-C, Ctrl-\, Ctrl-Z */

/* Bash dies of SIGINT if the key arrives between its fork and its wait for the child. */
START_TEST(test_key_comes_after_the_work)
{
    const char *script = "ulimit -c 0; echo up; " WORK "; trap 'exit 3' INT QUIT TSTP; read -r a";
    struct command *worker = command_start_on_terminal((const char *[]){"sh", "-c", script, NULL});
    command_expect(worker, "up");
    command_type(worker, signal_keys[_i]);
    ck_assert_int_eq(command_wait(worker), 3);
}
END_TEST

/* rlock's keeper is such an orphan after rlock was killed. */
START_TEST(test_orphan_with_the_clock_is_awaited)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    struct command *parent = start_shell("(" WORK ") &");
    ck_assert_int_eq(waitid(P_PID, (id_t)parent->pid, &(siginfo_t){0}, WEXITED | WNOWAIT), 0);
    shifted_clock_pass_ms(clock, 1);
    ck_assert(command_is_readable(parent));
    expect_end(parent, "worked");
}
END_TEST

START_TEST(test_busy_process_is_not_idle)
{
    struct command *spinner = start_shell("echo up; while :; do :; done");
    command_expect(spinner, "up");
    for (int i = 0; i < 100; i++) {
        ck_assert(!idle_is_reached());
    }
    ck_assert_int_eq(kill(spinner->pid, SIGKILL), 0);
    ck_assert_int_eq(command_wait_signal(spinner), SIGKILL);
}
END_TEST

/* A child can end, and wake its parent, while its files in /proc are being read. */
START_TEST(test_parent_of_brief_children_is_not_idle)
{
    struct command *worker =
        start_shell("i=0; while [ $i -lt 3000 ]; do i=$((i + 1)); (:); done; echo worked");
    while (!idle_is_reached()) {
        sched_yield();
    }
    ck_assert(command_is_readable(worker));
    expect_end(worker, "worked");
}
END_TEST

/* --- timeouts --------------------------------------------------------------------------------- */

/* Each waits for an hour, in another function of the C library. */
static const char *const waits[] = {
    "import time; time.sleep(3600)",
    "import select; p = select.poll(); p.register(0); p.poll(3600000)",
    "import select; select.epoll().poll(3600)",
    "import threading; threading.Event().wait(3600)",
};

static struct command *start_wait(const char *wait)
{
    char script[256];
    skip_unless_program("python3");
    (void)snprintf(script, sizeof(script), "%s; print('over', flush=True)", wait);
    return command_start((const char *[]){"python3", "-c", script, NULL});
}

START_TEST(test_timeout_ends_to_the_millisecond)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    struct command *waiter = start_wait(waits[_i]);
    shifted_clock_pass_ms(clock, HOUR_MS - 1);
    command_expect_silence(waiter);
    shifted_clock_pass_ms(clock, 1);
    ck_assert(command_is_readable(waiter));
    expect_end(waiter, "over");
}
END_TEST

/* Each step wakes the waiter, often from another processor. */
START_TEST(test_no_step_returns_before_the_work)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    struct command *waiter = start_wait("import time\n"
                                        "for _ in range(1000): time.sleep(1); print(flush=True)\n"
                                        "pass");
    for (int i = 0; i < 1000; i++) {
        shifted_clock_pass_ms(clock, 1000);
        ck_assert_msg(waiter->said_len > 0 || command_is_readable(waiter), "in step %d", i);
        ck_assert_pstr_eq(command_line(waiter), "");
    }
    expect_end(waiter, "over");
}
END_TEST

START_TEST(test_jump_of_a_running_clock_shortens_a_timeout)
{
    struct clock_page *clock = shifted_clock_begin();
    struct command *waiter = start_wait(waits[_i]);
    shifted_clock_pass_ms(clock, HOUR_MS - 10);
    expect_end(waiter, "over");
}
END_TEST

START_TEST(test_clock_follows_a_wait_to_the_next_timeout)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    shifted_clock_follow_waits(clock);
    expect_end(start_shell(WORK), "worked");
    ck_assert_int_eq(shifted_clock_now_ms(clock), HOUR_MS);
    expect_end(start_wait("import time; time.sleep(1.25)"), "over");
    ck_assert_int_eq(shifted_clock_now_ms(clock), HOUR_MS + 1250);
}
END_TEST

START_TEST(test_wait_has_a_limit_on_the_clock)
{
    struct clock_page *clock = shifted_clock_begin_at(HOUR_MS);
    shifted_clock_follow_waits(clock);
    ck_assert_int_eq(await_poll(NULL, 0, AWAIT_MS_MAX), 0);
    ck_assert_int_eq(shifted_clock_now_ms(clock), HOUR_MS + AWAIT_MS_MAX);
}
END_TEST

/* --- the daemon ------------------------------------------------------------------------------- */

static struct client *stop_with_a_holder(void)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    rlockd_signal(scene.rlockd, SIGTERM);
    (void)client_expect_notice(holder, "lost");
    return holder;
}

START_TEST(test_timer_of_libuv_follows_the_clock)
{
    int64_t begin_ms = scene_now_ms();
    (void)stop_with_a_holder();
    scene_follow_waits();
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert_int_eq(scene_now_ms() - begin_ms, STOP_MS);
}
END_TEST

/* This test waits in real time, because that time is its subject. */
START_TEST(test_timer_of_libuv_ignores_real_time)
{
    struct client *holder = stop_with_a_holder();
    scene_pass_ms(STOP_MS - 1);
    ck_assert(!client_has_input(holder, STOP_MS + 100));
    client_expect_nothing(holder);
}
END_TEST

Suite *test_clock_suite(void)
{
    Suite *suite = suite_create("clock");
    TCase *tcase = tcase_create("programs");
    tcase_add_loop_test(tcase, test_time_passes_after_the_work, 0, COUNT(workers));
    tcase_add_test(tcase, test_work_sees_the_time_before_the_step);
    tcase_add_test(tcase, test_signal_comes_after_the_work);
    tcase_add_loop_test(tcase, test_key_comes_after_the_work, 0, COUNT(signal_keys));
    tcase_add_test(tcase, test_orphan_with_the_clock_is_awaited);
    tcase_add_test(tcase, test_busy_process_is_not_idle);
    tcase_add_test(tcase, test_parent_of_brief_children_is_not_idle);
    tcase_add_loop_test(tcase, test_timeout_ends_to_the_millisecond, 0, COUNT(waits));
    tcase_add_test(tcase, test_no_step_returns_before_the_work);
    tcase_add_loop_test(tcase, test_jump_of_a_running_clock_shortens_a_timeout, 0, COUNT(waits));
    tcase_add_test(tcase, test_clock_follows_a_wait_to_the_next_timeout);
    tcase_add_test(tcase, test_wait_has_a_limit_on_the_clock);
    suite_add_tcase(suite, tcase);

    tcase = scene_case(suite, "daemon", scene_open_still_default);
    tcase_add_test(tcase, test_timer_of_libuv_follows_the_clock);
    tcase_add_test(tcase, test_timer_of_libuv_ignores_real_time);
    return suite;
}
