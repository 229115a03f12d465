/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the signals that people send to a service under `rlock run`, and that a cancelled job
 * with -k leaves no process behind. test_rlock_cleanup.c has the other cancellations.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_signals_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

static pid_t read_pid(struct command *run)
{
    return (pid_t)atol(command_line(run));
}

static void expect_free(void)
{
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 0);
}

/* --- signals for a service -------------------------------------------------------------------- */

/* The service's worker has no handlers, and survives. */
START_TEST(test_signals_reach_the_main_process)
{
    const int signals[] = {SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF,  SIGABRT,     SIGIO,
                           SIGPWR,  SIGXCPU, SIGXFSZ, SIGWINCH,  SIGRTMIN, SIGRTMIN + 5};
    char script[1024], line[16];
    size_t len = (size_t)snprintf(script, sizeof(script), "sleep 60 & ");
    for (int i = 0; i < COUNT(signals); i++) {
        len += (size_t)snprintf(script + len, sizeof(script) - len, "trap 'echo got %d.' %d; ",
                                signals[i], signals[i]);
    }
    snprintf(script + len, sizeof(script) - len, "echo $!; while :; do sleep 0.01; done");
    struct command *run = rlock_start("run", "k", "sh", "-c", script, NULL);
    pid_t worker = read_pid(run);
    for (int i = 0; i < COUNT(signals); i++) {
        command_signal(run, signals[i]);
        snprintf(line, sizeof(line), "got %d.\n", signals[i]);
        command_expect(run, line);
    }
    ck_assert_int_eq(kill(worker, 0), 0);
    command_signal(run, SIGTERM);
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

START_TEST(test_signal_ends_the_wait)
{
    client_lock(scene_client(), "k");
    struct command *run = rlock_start("run", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    command_signal(run, SIGALRM);
    command_expect(run, "rlock: stopped waiting for \"k\": received SIGALRM\n");
    ck_assert_int_eq(command_wait(run), 128 + SIGALRM);
}
END_TEST

START_TEST(test_hold_releases_in_order)
{
    char path[SCRATCH_PATH_CAP];
    struct command *hold = rlock_start("hold", "--pidfile", scratch_path(path, "pid"), "k", NULL);
    command_expect(hold, "k ");
    command_signal(hold, SIGUSR1);
    ck_assert_int_eq(command_wait(hold), 128 + SIGUSR1);
    ck_assert_int_eq(access(path, F_OK), -1);
    expect_free();
}
END_TEST

/* --- a cancelled job -------------------------------------------------------------------------- */

static void cancellation_open(void)
{
    scene_open_still_default();
    scene_follow_waits();
}

/* Prints its pid once it is ready for signals. */
#define SERVER "sh -c 'echo $$; exec sleep 600'"
#define IDLE "while :; do sleep 0.01; done"

static const struct {
    const char *script;
    int signo, status;
} cancellations[] = {
    /* A shell's background processes ignore INT and QUIT. */
    {SERVER " & " IDLE, SIGINT, 128 + SIGINT},
    {"trap 'exit 3' QUIT; ulimit -c 0; " SERVER " & " IDLE, SIGQUIT, 3},
    {"trap 'exit 0' TERM; setsid " SERVER " & " IDLE, SIGTERM, 0},
    {"trap 'exit 1' HUP; nohup " SERVER " & " IDLE, SIGHUP, 1},
    {SERVER " & " IDLE, SIGUSR1, 128 + SIGUSR1},
};

/* The time of -k is longer than the test, so TERM has ended the server. */
START_TEST(test_cancelled_job_leaves_nothing_behind)
{
    struct command *run =
        rlock_start("run", "-k", "10m", "k", "sh", "-c", cancellations[_i].script, NULL);
    pid_t server = read_pid(run);
    command_signal(run, cancellations[_i].signo);
    command_expect(run, "rlock: terminating pid ");
    ck_assert_int_eq(command_wait(run), cancellations[_i].status);
    ck_assert_int_ne(kill(server, 0), 0);
    expect_free();
}
END_TEST

START_TEST(test_stubborn_process_is_killed)
{
    struct command *run = rlock_start("run", "-k", "0.05", "k", "sh", "-c",
                                      "(trap '' TERM; exec " SERVER ") & " IDLE, NULL);
    pid_t server = read_pid(run);
    command_signal(run, SIGTERM);
    command_expect(run, "still running after 50ms (-k)\n");
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
    ck_assert_int_ne(kill(server, 0), 0);
    expect_free();
}
END_TEST

/* The outer shell dies at once. Its child has received the signal, too, and gets no second one. */
START_TEST(test_cleanup_is_not_interrupted)
{
    static const char child[] =
        "trap 'trap - TERM; read line; echo clean; exit' TERM; echo up; " IDLE;
    struct command *run =
        rlock_start("run", "-k", "10m", "k", "sh", "-c", "sh -c \"$0\"; :", child, NULL);
    command_expect(run, "up\n");
    command_signal(run, SIGTERM);
    command_expect(run, "of the cancelled job runs");
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    command_type(run, "go on\n");
    command_expect(run, "clean\n");
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

/* A reload is no cancellation. The keeper, which then holds the lock, can still be told to stop. */
START_TEST(test_reload_keeps_the_background_process)
{
    struct command *run = rlock_start(
        "run", "k", "sh", "-c", "trap 'exit 0' HUP; echo $PPID; nohup " SERVER " & " IDLE, NULL);
    pid_t keeper = read_pid(run), server = read_pid(run);
    command_signal(run, SIGHUP);
    command_expect(run, "rlock: k stays locked as long as pid ");
    ck_assert_int_eq(command_wait(run), 0);
    ck_assert_int_eq(kill(server, 0), 0);
    idle_kill(keeper, SIGINT);
    ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
    ck_assert_int_ne(kill(server, 0), 0);
}
END_TEST

Suite *test_rlock_signals_suite(void)
{
    Suite *suite = suite_create("rlock_signals");
    TCase *tcase = scene_case(suite, "service", scene_open_default);
    tcase_add_test(tcase, test_signals_reach_the_main_process);
    tcase_add_test(tcase, test_signal_ends_the_wait);
    tcase_add_test(tcase, test_hold_releases_in_order);
    tcase = scene_case(suite, "cancellation", cancellation_open);
    tcase_add_loop_test(tcase, test_cancelled_job_leaves_nothing_behind, 0, COUNT(cancellations));
    tcase_add_test(tcase, test_stubborn_process_is_killed);
    tcase_add_test(tcase, test_cleanup_is_not_interrupted);
    tcase_add_test(tcase, test_reload_keeps_the_background_process);
    return suite;
}
