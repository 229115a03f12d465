/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what a job with --once-per leaves in the background: work in the job's session keeps the
 * key, and a server that has left the session does not. Both run until the test writes to their
 * pipes. test_rlock_cleanup.c cancels jobs whose scripts still run.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <sysexits.h>

Suite *test_rlock_background_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define SERVER "setsid ./server >/dev/null 2>&1 & read line <started; "

/* The work has the job's output open, so that output ends only when the work has ended. */
static const char scripts[] = "mkfifo finish detach request reply started\n"
                              "cat >work <<'END'\n"
                              "#!/bin/sh\n"
                              "exec 4<>finish; echo up; read line <&4; echo done\n"
                              "END\n"
                              "cat >server <<'END'\n"
                              "#!/bin/sh\n"
                              "exec 4<>request; echo >started; read line <&4; echo alive >reply\n"
                              "END\n"
                              "chmod +x work server";

enum { LINE_CAP = 512, MINUTE_MS = 60 * 1000, TERM_DELAY_MS = 5000 };
/* rlock looks at the processes at growing intervals, and reports a wait after about two seconds. */
enum { LOOK_MS = 2000 };

static void background_open(void)
{
    job_set_noon();
    scene_open_still(scene_open, REDIS_PATIENT);
    job_expect_end(job_start_line(scene.rlockd, scripts), 0, "");
}

static void expect_line(const char *line, int status, const char *pattern)
{
    job_expect_end(job_start_line(scene.rlockd, line), status, pattern);
}

static const char *print_line(const char *options, const char *script)
{
    static char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec rlock run -t 1h --once-per 1d %s job bash -c '%s'", options,
             script);
    return line;
}

/* Returns when the script has ended, and has left its work behind for a while. */
static struct command *start_job(const char *options, const char *script)
{
    struct command *run = job_start_line(scene.rlockd, print_line(options, script));
    command_expect(run, "up\n");
    scene_wait_ms(LOOK_MS);
    return run;
}

static void expect_running(void)
{
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    ck_assert_str_eq(job_state(scene.rlockd, "job"), "running");
}

static void finish_work(void)
{
    expect_line("echo >finish", 0, "");
}

/* Ends the server. Opening the pipe for writing would block without a reader. */
static void expect_server_alive(void)
{
    expect_line("echo >request && cat reply", 0, "alive\n");
}

/* --- work that ends by itself ----------------------------------------------------------------- */

static const struct {
    const char *script;
    int status;
} workers[] = {
    {"./work &", 0},
    {"./work & exit 3", 3},
    {"nohup ./work &", 0},
    {"( (./work; true) & ) & true", 0},
    {"set -m; ./work & disown", 0},
    {"timeout 1h ./work &", 0},
    {SERVER "./work &", 0},
};

/* cron would mail any message. */
START_TEST(test_work_keeps_the_key_silently)
{
    struct command *run = start_job("", workers[_i].script);
    expect_running();
    finish_work();
    job_expect_end(run, workers[_i].status, "done\n");
    job_await_state(scene.rlockd, "job", workers[_i].status == 0 ? "ok" : "failed");
    if (strstr(workers[_i].script, "server") != NULL) {
        expect_server_alive();
    }
}
END_TEST

START_TEST(test_next_period_does_not_overlap_the_work)
{
    static const char line[] = "rlock run -t 1h --once-per 1m job ";
    char first[LINE_CAP], next[LINE_CAP];
    snprintf(first, sizeof(first), "%s-c './work &'", line);
    snprintf(next, sizeof(next), "%secho worked", line);
    struct command *run = job_start_line(scene.rlockd, first);
    command_expect(run, "up\n");
    scene_wait_ms(MINUTE_MS);
    scene_follow_waits();
    expect_line(next, 1, "");
    expect_line("rlock show job", 0, "*left behind*");
    finish_work();
    job_expect_end(run, 0, "done\n");
    expect_line(next, 0, "worked\n");
}
END_TEST

START_TEST(test_success_counts_when_the_work_has_ended)
{
    struct command *run = start_job("--on-success", "./work &");
    expect_running();
    expect_line("rlock jobs job", 0, "* never\n");
    finish_work();
    job_expect_end(run, 0, "done\n");
    job_await_state(scene.rlockd, "job", "ok");
    scene_follow_waits();
    expect_line(print_line("--on-success", "echo again"), 1, "");
}
END_TEST

START_TEST(test_work_keeps_no_key_with_o)
{
    struct command *run = start_job("-o", "./work &");
    job_await_state(scene.rlockd, "job", "ok");
    finish_work();
    job_expect_end(run, 0, "done\n");
}
END_TEST

/* No signal tells rlock that the process has left the session. */
START_TEST(test_server_that_leaves_the_session_late_keeps_no_key)
{
    struct command *run = start_job(
        "", "(exec 4<>detach; echo up; read line <&4; exec setsid ./server >/dev/null 2>&1) &");
    expect_running();
    expect_line("echo >detach; read line <started", 0, "");
    scene_wait_ms(LOOK_MS);
    job_expect_end(run, 0, "");
    job_await_state(scene.rlockd, "job", "ok");
    expect_server_alive();
}
END_TEST

/* --- work that is interrupted ----------------------------------------------------------------- */

static void signal_rlock(struct command *run, int signo)
{
    command_signal(run, signo);
}

static void force_unlock(struct command *run, int unused)
{
    (void)run;
    (void)unused;
    expect_line("rlock force-unlock job", 0, "*");
}

static void pass_time(struct command *run, int ms)
{
    (void)run;
    scene_pass_ms(ms);
}

enum { KILLED = -1 };

static const struct interruption {
    const char *launcher;
    void (*cause)(struct command *run, int value);
    int value, status;
} interruptions[] = {
    {"", signal_rlock, SIGTERM, 128 + SIGTERM},
    {"", signal_rlock, SIGHUP, 128 + SIGHUP},
    /* A shell starts its background processes with SIGINT ignored. */
    {"", signal_rlock, SIGINT, 128 + SIGINT},
    {"nohup", signal_rlock, SIGINT, 128 + SIGINT},
    {"", signal_rlock, SIGKILL, KILLED},
    {"nohup", force_unlock, 0, EX_TEMPFAIL},
    {"nohup", pass_time, 10 * MINUTE_MS, EX_TEMPFAIL},
};

/* The script has exited with 0, but the job is no success, and can be repeated. */
START_TEST(test_interruption_ends_the_work_and_spares_the_server)
{
    const struct interruption *interruption = &interruptions[_i];
    char script[LINE_CAP / 2];
    snprintf(script, sizeof(script), SERVER "%s ./work &", interruption->launcher);
    struct command *run = start_job("--on-success --max-hold 10m", script);
    interruption->cause(run, interruption->value);
    scene_follow_waits();
    command_expect_end(run);
    if (interruption->status == KILLED) {
        ck_assert_int_eq(command_wait_signal(run), SIGKILL);
    } else {
        ck_assert_int_eq(command_wait(run), interruption->status);
    }
    job_await_state(scene.rlockd, "job", "failed");
    AWAIT(!probe_has(scene.probe, "job"));
    expect_server_alive();
}
END_TEST

START_TEST(test_work_under_nohup_succeeds_despite_a_hangup)
{
    struct command *run = start_job("", "nohup ./work &");
    command_signal(run, SIGHUP);
    scene_wait_ms(LOOK_MS);
    expect_running();
    finish_work();
    job_expect_end(run, 0, "done\n");
    job_await_state(scene.rlockd, "job", "ok");
}
END_TEST

/* A standby would otherwise repeat the job beside that work. */
START_TEST(test_work_under_nohup_keeps_the_key_of_a_cancelled_script)
{
    struct command *run = start_job("-q --on-success", "nohup ./work & wait");
    command_signal(run, SIGHUP);
    scene_wait_ms(TERM_DELAY_MS + LOOK_MS);
    expect_running();
    finish_work();
    job_expect_end(run, 128 + SIGHUP, "done\n");
}
END_TEST

/* --- on a terminal ---------------------------------------------------------------------------- */

START_TEST(test_terminal_names_the_work_and_can_cancel_it)
{
    struct command *run = job_type_line(scene.rlockd, print_line("", SERVER "./work &"));
    command_expect(run, "up\r\n");
    scene_wait_ms(LOOK_MS);
    command_expect(run, "./work (with -o ");
    expect_running();
    command_type(run, "\003");
    scene_follow_waits();
    job_await_state(scene.rlockd, "job", "failed");
    ck_assert_int_eq(command_wait(run), 128 + SIGINT);
    expect_server_alive();
}
END_TEST

/* In the background of its terminal, this work would be stopped, and keep the key for ever. */
START_TEST(test_work_is_not_stopped_by_the_terminal)
{
    struct command *run = job_type_line(scene.rlockd, print_line("", "(./work; cat /dev/tty) &"));
    command_expect(run, "up\r\n");
    scene_wait_ms(LOOK_MS);
    expect_running();
    finish_work();
    job_expect_end(run, 0, "*done*");
}
END_TEST

START_TEST(test_server_in_the_last_line_keeps_no_key)
{
    scene_follow_waits();
    struct command *run =
        job_type_line(scene.rlockd, print_line("", "setsid ./server </dev/null &>/dev/null &"));
    ck_assert_int_eq(command_wait(run), 0);
    expect_line("read line <started", 0, "");
    expect_server_alive();
}
END_TEST

Suite *test_rlock_background_suite(void)
{
    Suite *suite = suite_create("rlock_background");
    TCase *tcase = scene_case(suite, "work", background_open);
    tcase_add_loop_test(tcase, test_work_keeps_the_key_silently, 0, COUNT(workers));
    tcase_add_test(tcase, test_next_period_does_not_overlap_the_work);
    tcase_add_test(tcase, test_success_counts_when_the_work_has_ended);
    tcase_add_test(tcase, test_work_keeps_no_key_with_o);
    tcase_add_test(tcase, test_server_that_leaves_the_session_late_keeps_no_key);

    tcase = scene_case(suite, "interruptions", background_open);
    tcase_add_loop_test(tcase, test_interruption_ends_the_work_and_spares_the_server, 0,
                        COUNT(interruptions));
    tcase_add_test(tcase, test_work_under_nohup_succeeds_despite_a_hangup);
    tcase_add_test(tcase, test_work_under_nohup_keeps_the_key_of_a_cancelled_script);
    tcase_add_test(tcase, test_terminal_names_the_work_and_can_cancel_it);
    tcase_add_test(tcase, test_work_is_not_stopped_by_the_terminal);
    tcase_add_test(tcase, test_server_in_the_last_line_keeps_no_key);
    return suite;
}
