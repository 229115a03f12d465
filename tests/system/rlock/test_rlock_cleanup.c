/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the rule for a cancelled job, with each form of `rlock run`: the steps keep the lock, and
 * the servers live on. A step works until the test closes its input. A server runs until the test
 * ends it. `make operators` cancels a deploy that uses the real pm2.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <sysexits.h>

Suite *test_rlock_cleanup_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define STAYS_LOCKED "rlock: \"deploy\" stays locked while pid "

/* These scripts are written into the scratch directory. A step cleans up after the first signal,
 * and dies of the second. A stubborn step ignores the second one, and a calm step ignores INT and
 * HUP. A touchy step has a handler for the second one, as Terraform does. */
static const char scripts[] =
    "mkfifo request reply started\n"
    "cat >step <<'END'\n"
    "#!/bin/bash\n"
    "exec 2>&-; trap 'test $1 && trap \"\" TERM INT; echo cleans up; exec cat' TERM INT\n"
    "echo up; until read -t 0; do sleep 0.05; done\n"
    "END\n"
    "cat >calm_step <<'END'\n"
    "#!/bin/sh\n"
    "trap 'trap \"\" INT HUP; echo cleans up; exec cat' INT HUP\n"
    "echo up; while :; do sleep 0.05; done\n"
    "END\n"
    "cat >touchy_step <<'END'\n"
    "#!/bin/sh\n"
    "exec 2>&-; trap 'trap exit TERM; echo cleans up; cat; exit' TERM; echo up\n"
    "while :; do sleep 0.05; done\n"
    "END\n"
    "cat >tty_step <<'END'\n"
    "#!/bin/sh\n"
    "trap 'read line <request; stty sane; exit' INT; echo up; while :; do sleep 0.05; done\n"
    "END\n"
    "cat >server <<'END'\n"
    "#!/bin/sh\n"
    "exec 4<>request >&- 2>&-; echo >started; read line <&4; echo alive >reply\n"
    "END\n"
    "chmod +x step calm_step touchy_step tty_step server";

enum { LINE_CAP = 512, MINUTE_MS = 60 * 1000, KILL_AFTER_MS = 5000 };

static const char *const forms[] = {"", "-o", "--once-per 1d"};
enum { N_FORMS = COUNT(forms) };

static void cleanup_open(void)
{
    job_set_noon();
    scene_open_still(scene_open, REDIS_PATIENT);
    job_expect_end(job_start_line(scene.rlockd, scripts), 0, "");
}

/* The script runs in Bash, and writes its pid into a file. */
static struct command *start_deploy(const char *options, const char *script)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec rlock run -t 1h %s deploy bash -c 'echo $$ >script; %s'",
             options, script);
    struct command *run = job_start_line(scene.rlockd, line);
    command_expect(run, "up\n");
    return run;
}

/* `launcher` precedes the server's name. */
static struct command *start_deploy_with_server(const char *options, const char *launcher,
                                                const char *steps)
{
    char script[LINE_CAP / 2];
    snprintf(script, sizeof(script), "%s ./server >/dev/null 2>&1 & set +m; read <started; %s",
             launcher, steps);
    return start_deploy(options, script);
}

/* Ends the server. Opening the pipe for writing would block without a reader. */
static void expect_server_alive(void)
{
    job_expect_end(job_start_line(scene.rlockd, "echo >request && cat reply"), 0, "alive\n");
}

/* Waits long enough for a SIGTERM and a SIGKILL with the default delays. */
static void expect_locked(void)
{
    scene_wait_ms(3 * KILL_AFTER_MS);
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    ck_assert(probe_has(scene.probe, "deploy"));
}

/* The clock is stopped, so the release has waited for no timeout. */
static void expect_released(void)
{
    idle_await();
    ck_assert_int_eq(scene_stat("unlocks"), 1);
}

/* The step has kept the lock and has not been interrupted, so it still copies its input. */
static void expect_whole_cleanup(struct command *run, int status)
{
    expect_locked();
    command_type(run, "saved\n");
    command_close_input(run);
    job_expect_end(run, status, "*saved\n");
    expect_released();
}

/* --- ways to cancel --------------------------------------------------------------------------- */

enum { FORWARD_MS = 100 }; /* rlock waits a moment before it forwards a signal */

static void signal_rlock(struct command *run, int signo)
{
    command_signal(run, signo);
    scene_wait_ms(FORWARD_MS);
}

static void signal_past_rlock(const char *sign, int signo)
{
    char line[LINE_CAP];
    idle_await();
    snprintf(line, sizeof(line), "kill -%d %s$(cat script)", signo, sign);
    job_expect_end(job_start_line(scene.rlockd, line), 0, "");
}

static void signal_group(struct command *run, int signo)
{
    (void)run;
    signal_past_rlock("-", signo);
}

static void signal_script(struct command *run, int signo)
{
    (void)run;
    signal_past_rlock("", signo);
}

/* As `pkill -f deploy` does: the script is dead before rlock forwards its copy of the signal. */
static void signal_script_and_rlock(struct command *run, int signo)
{
    signal_script(run, signo);
    signal_rlock(run, signo);
}

/* As when a wrapper forwards a signal that its whole process group has received. */
static void signal_rlock_twice(struct command *run, int signo)
{
    signal_rlock(run, signo);
    signal_rlock(run, signo);
}

/* --- steps ------------------------------------------------------------------------------------ */

static const struct cancelled_step {
    const char *script;
    void (*cancel)(struct command *run, int signo);
    int signo, status;
} steps[] = {
    {"./step; echo next", signal_rlock, SIGTERM, 128 + SIGTERM},
    {"./step; echo next", signal_group, SIGTERM, 128 + SIGTERM},
    {"./step; echo next", signal_script_and_rlock, SIGTERM, 128 + SIGTERM},
    {"./step; echo next", signal_rlock_twice, SIGTERM, 128 + SIGTERM},
    {"nohup ./step; echo next", signal_rlock, SIGTERM, 128 + SIGTERM},
    {"trap \"exit 1\" TERM; ./step <&0 & wait", signal_rlock, SIGTERM, 1},
    /* The remaining steps miss the signal. timeout(1) sends its own signal twice. */
    {"timeout 1h ./step stubborn; echo next", signal_rlock, SIGTERM, 128 + SIGTERM},
    {"set -m; ./step <&0 & wait", signal_rlock, SIGTERM, 128 + SIGTERM},
    {"set -m; ./step <&0 & wait", signal_group, SIGTERM, 128 + SIGTERM},
    /* This step is orphaned by rlock's signal, and must not get another one. */
    {"set -m; (./step; echo next) <&0 & wait", signal_rlock, SIGTERM, 128 + SIGTERM},
    /* A shell starts its background processes with SIGINT ignored. */
    {"./step <&0 & wait", signal_rlock, SIGINT, 128 + SIGINT},
    {"./step; echo next", signal_rlock, SIGUSR1, 128 + SIGUSR1},
    /* This step has not missed the signal, although it ignores that signal while it cleans up. */
    {"./calm_step; echo next", signal_rlock, SIGHUP, 128 + SIGHUP},
    {"env --default-signal ./calm_step <&0 & wait", signal_rlock, SIGINT, 128 + SIGINT},
};

START_TEST(test_step_cleans_up_under_the_lock)
{
    const struct cancelled_step *step = &steps[_i / N_FORMS];
    struct command *run = start_deploy(forms[_i % N_FORMS], step->script);
    step->cancel(run, step->signo);
    scene_wait_ms(KILL_AFTER_MS);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, step->status);
}
END_TEST

/* rlock cannot know whether the step has received the signal, so it sends none. */
START_TEST(test_step_of_a_script_that_was_signalled_alone_finishes)
{
    struct command *run = start_deploy(forms[_i], "./step; echo next");
    signal_script(run, SIGTERM);
    expect_locked();
    command_expect(run, STAYS_LOCKED);
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "*, or press Ctrl-C\n");
    expect_released();
}
END_TEST

/* rlock sees only the exit status, which suggests the signal. */
START_TEST(test_step_keeps_the_lock_after_a_status_of_143)
{
    struct command *run = start_deploy(forms[_i], "trap \"exit 143\" TERM; ./step <&0 & wait");
    signal_group(run, SIGTERM);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 128 + SIGTERM);
}
END_TEST

START_TEST(test_step_that_its_script_has_terminated_is_left_alone)
{
    struct command *run =
        start_deploy(forms[_i], "trap \"kill \\$!; exit 1\" INT; ./touchy_step <&0 & wait");
    signal_rlock(run, SIGINT);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 1);
}
END_TEST

/* This script might have passed the signal on, but has not. */
START_TEST(test_step_of_a_script_with_a_trap_is_signalled_late)
{
    struct command *run = start_deploy(forms[_i], "trap \"exit 1\" INT; ./step <&0 & wait");
    signal_rlock(run, SIGINT);
    scene_pass_ms(2 * MINUTE_MS);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 1);
}
END_TEST

/* The step loses its parent only after rlock has terminated another process of its group. */
START_TEST(test_late_orphan_is_signalled)
{
    struct command *run = start_deploy(
        forms[_i], "sleep 1h & (trap \"\" TERM; env --default-signal=TERM ./step <&0 & "
                   "read <request) <&0 & wait");
    signal_rlock(run, SIGINT);
    expect_locked();
    job_expect_end(job_start_line(scene.rlockd, "echo >request"), 0, "");
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 128 + SIGINT);
}
END_TEST

/* A stopped process cannot handle its signal. */
START_TEST(test_stopped_step_is_continued)
{
    struct command *run =
        start_deploy(forms[_i], "env --default-signal ./step <&0 & echo $! >script; wait");
    signal_script(run, SIGSTOP);
    signal_rlock(run, SIGINT);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 128 + SIGINT);
}
END_TEST

/* The cleanup has started this process after the signal, in a process group of its own. */
START_TEST(test_helper_of_a_cleanup_is_not_terminated)
{
    struct command *run = start_deploy(forms[_i], "(trap \"timeout 1h cat; exit\" TERM; echo up; "
                                                  "while :; do sleep 0.05; done) 2>&-; true");
    signal_rlock(run, SIGTERM);
    expect_whole_cleanup(run, 128 + SIGTERM);
}
END_TEST

/* The command has ended by itself, so the keeper gets the first signal of the job. */
START_TEST(test_background_work_cleans_up_under_the_lock)
{
    struct command *run = start_deploy("-q", "echo $PPID >script; ./step <&0 & read <request");
    job_expect_end(job_start_line(scene.rlockd, "echo >request"), 0, "");
    scene_wait_ms(KILL_AFTER_MS);
    signal_script(run, _i == 0 ? SIGTERM : SIGINT);
    command_expect(run, "cleans up\n");
    expect_whole_cleanup(run, 0);
}
END_TEST

/* In the background of its terminal, this cleanup would be stopped, and keep the lock for ever. */
START_TEST(test_cleanup_is_not_stopped_by_the_terminal)
{
    struct command *run =
        job_type_line(scene.rlockd, "exec rlock run -t 1h deploy bash -c "
                                    "'env --default-signal ./tty_step <&0 & wait'");
    command_expect(run, "up\r\n");
    command_type(run, "\003");
    expect_locked();
    job_expect_end(job_start_line(scene.rlockd, "echo >request"), 0, "");
    ck_assert_int_eq(command_wait(run), 128 + SIGINT);
    expect_released();
}
END_TEST

/* --- the end of the wait ---------------------------------------------------------------------- */

static const struct {
    const char *options;
    int n_minutes;
} limits[] = {{"-q -o", 5}, {"-q --cleanup-wait 6m", 6}, {"-q -o --cleanup-wait 1m", 1}};

START_TEST(test_wait_has_a_limit_with_o)
{
    struct command *run = start_deploy(limits[_i].options, "./step; echo next");
    signal_group(run, SIGTERM);
    command_expect(run, "cleans up\n");
    scene_pass_ms(limits[_i].n_minutes * MINUTE_MS - 1);
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    scene_wait_ms(1);
    expect_released();
    command_expect(run, "m (--cleanup-wait), although pid ");
    command_type(run, "the step goes on\n");
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "* still runs\nthe step goes on\n");
}
END_TEST

static const char *const unlimited_forms[] = {"", "--once-per 1d", "-o --at-least 1h --on-success"};

START_TEST(test_wait_has_no_limit_otherwise)
{
    struct command *run = start_deploy(unlimited_forms[_i], "./step; echo next");
    signal_rlock(run, SIGTERM);
    scene_pass_ms(15 * MINUTE_MS);
    expect_whole_cleanup(run, 128 + SIGTERM);
}
END_TEST

START_TEST(test_short_limit_leaves_time_for_a_step_that_has_missed_the_signal)
{
    struct command *run = start_deploy("--cleanup-wait 2s", "set -m; ./step <&0 & wait");
    signal_rlock(run, SIGTERM);
    scene_wait_ms(1000);
    command_expect(run, "cleans up\n");
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "*");
}
END_TEST

/* The output ends only when the step has ended. */
static void expect_kill_after(struct command *run, int64_t ms)
{
    scene_pass_ms(ms - 2 * FORWARD_MS);
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    scene_wait_ms(2 * FORWARD_MS);
    job_expect_output(run, "*sent SIGKILL*(-k)\n");
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
    expect_released();
}

/* This time is longer than the limit of -o, which it replaces. */
START_TEST(test_k_limits_the_cleanup)
{
    char options[LINE_CAP];
    snprintf(options, sizeof(options), "-k 6m %s", forms[_i]);
    struct command *run = start_deploy(options, "./step; echo next");
    signal_rlock(run, SIGTERM);
    command_expect(run, "cleans up\n");
    expect_kill_after(run, 6 * MINUTE_MS);
}
END_TEST

/* The second script outlives the first signal. */
static const char *const stubborn_scripts[] = {
    "./step stubborn; echo next", "trap \"trap - TERM\" TERM; ./step stubborn <&0 & wait; wait"};

START_TEST(test_second_signal_kills_a_stubborn_step)
{
    struct command *run = start_deploy(forms[_i % N_FORMS], stubborn_scripts[_i / N_FORMS]);
    signal_rlock(run, SIGTERM);
    command_expect(run, "cleans up\n");
    expect_locked();
    signal_rlock(run, SIGTERM);
    expect_kill_after(run, KILL_AFTER_MS);
}
END_TEST

/* --- servers ---------------------------------------------------------------------------------- */

static const char *const launchers[] = {"setsid", "set -m; nohup"};

/* Without -o, the server keeps the lock, as it does after a deploy that has succeeded. */
START_TEST(test_server_lives_on)
{
    const char *form = forms[_i % N_FORMS], *launcher = launchers[_i / N_FORMS];
    if (strstr(form, "--once-per") != NULL && strstr(launcher, "nohup") != NULL) {
        form = "--once-per 1d -o"; /* a process in the job's session would be background work */
    }
    struct command *run = start_deploy_with_server(form, launcher, "./step; echo next");
    signal_rlock(run, SIGTERM);
    expect_locked();
    command_close_input(run);
    if (form[0] == '\0') {
        job_expect_end(run, 128 + SIGTERM, "*deploy stays locked as long as pid *");
        expect_locked();
    } else {
        job_expect_end(run, 128 + SIGTERM, "*");
        expect_released();
    }
    expect_server_alive();
    AWAIT(scene_stat("unlocks") == 1);
}
END_TEST

static const struct {
    const char *steps;
    int status;
} uncancelled[] = {{"echo up", 0}, {"echo up; exit 1", 1}};

START_TEST(test_plain_server_of_an_uncancelled_deploy_keeps_no_lock)
{
    struct command *run = start_deploy_with_server("-o", "", uncancelled[_i].steps);
    job_expect_end(run, uncancelled[_i].status, "");
    expect_released();
    expect_server_alive();
}
END_TEST

static const struct {
    const char *launcher, *steps;
    int signo;
} cancelled[] = {
    {"setsid", "./step; echo next", SIGTERM},
    {"set -m; nohup", "./step; echo next", SIGTERM},
    /* This script outlives the signal, because Bash runs a trap only after the step. */
    {"setsid -f", "trap exit TERM; ./step", SIGTERM},
    {"nohup", "env --default-signal ./step <&0 & wait", SIGINT},
};

static void force_unlock(struct command *run, int signo)
{
    (void)run;
    (void)signo;
    job_expect_end(job_start_line(scene.rlockd, "rlock force-unlock deploy"), 0, "*");
}

static const struct {
    void (*cause)(struct command *run, int signo);
    int signo;
} escalations[] = {{signal_rlock, SIGTERM}, {signal_rlock, SIGKILL}, {force_unlock, 0}};

/* `signo` is the second signal; 0: the lock was forced open instead. */
static void expect_exit(struct command *run, int first_signo, int signo)
{
    if (signo == SIGKILL) {
        ck_assert_int_eq(command_wait_signal(run), SIGKILL);
    } else {
        ck_assert_int_eq(command_wait(run), signo == 0 ? EX_TEMPFAIL : 128 + first_signo);
    }
}

START_TEST(test_escalation_terminates_only_the_steps)
{
    int deploy = _i % COUNT(cancelled), escalation = _i / COUNT(cancelled);
    struct command *run =
        start_deploy_with_server("-o", cancelled[deploy].launcher, cancelled[deploy].steps);
    signal_rlock(run, cancelled[deploy].signo);
    command_expect(run, "cleans up\n");
    expect_locked();
    escalations[escalation].cause(run, escalations[escalation].signo);
    command_expect_end(run); /* the step had the output open, too */
    idle_await();
    ck_assert_ptr_null(strstr(run->said != NULL ? run->said : "", "SIGKILL"));
    expect_exit(run, cancelled[deploy].signo, escalations[escalation].signo);
    scene_follow_waits();
    AWAIT(!probe_has(scene.probe, "deploy"));
    expect_server_alive();
}
END_TEST

/* The server has the output open, so it has ended before the lock is free. */
START_TEST(test_escalation_terminates_a_server_that_keeps_the_lock)
{
    struct command *run = start_deploy(
        "", "setsid sh -c \"echo >started; exec sleep 1h\" & read <started; ./step; echo next");
    signal_rlock(run, SIGTERM);
    command_expect(run, "cleans up\n");
    expect_locked();
    escalations[_i].cause(run, escalations[_i].signo);
    command_expect_end(run);
    expect_exit(run, SIGTERM, escalations[_i].signo);
    scene_follow_waits();
    AWAIT(!probe_has(scene.probe, "deploy"));
}
END_TEST

/* --- processes that must not be mistaken for servers ------------------------------------------ */

#define IGNORES_TERM "sh -c \"trap \\\"\\\" TERM; echo up; exec cat\""

static const struct {
    const char *script;
    int signo; /* 0: the deploy is not cancelled */
} workers[] = {
    /* The script dies of rlock's SIGTERM, which is no cancellation. */
    {"setsid -w " IGNORES_TERM "; echo next", 0},
    /* These deploys go on working after their cancellation. */
    {"trap true INT; setsid -w " IGNORES_TERM "; echo next", SIGINT},
    {"trap \"\" INT; echo up; cat; echo next", SIGINT},
};

/* The output ends only when all work has ended. */
START_TEST(test_lost_lock_or_killed_rlock_ends_all_work)
{
    struct command *run = start_deploy("-o", workers[_i / 2].script);
    if (workers[_i / 2].signo != 0) {
        signal_rlock(run, workers[_i / 2].signo);
    }
    if (_i % 2 == 0) {
        force_unlock(run, 0);
    } else {
        signal_rlock(run, SIGKILL);
    }
    scene_follow_waits();
    job_expect_output(run, "*sent SIGTERM to the command*");
    expect_exit(run, workers[_i / 2].signo, _i % 2 == 0 ? 0 : SIGKILL);
}
END_TEST

Suite *test_rlock_cleanup_suite(void)
{
    Suite *suite = suite_create("rlock_cleanup");
    TCase *tcase = scene_case(suite, "steps", cleanup_open);
    tcase_add_loop_test(tcase, test_step_cleans_up_under_the_lock, 0, COUNT(steps) * N_FORMS);

    tcase = scene_case(suite, "particulars", cleanup_open);
    tcase_add_loop_test(tcase, test_step_of_a_script_that_was_signalled_alone_finishes, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_step_keeps_the_lock_after_a_status_of_143, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_step_that_its_script_has_terminated_is_left_alone, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_step_of_a_script_with_a_trap_is_signalled_late, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_late_orphan_is_signalled, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_stopped_step_is_continued, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_helper_of_a_cleanup_is_not_terminated, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_background_work_cleans_up_under_the_lock, 0, 2);
    tcase_add_test(tcase, test_cleanup_is_not_stopped_by_the_terminal);

    tcase = scene_case(suite, "limits", cleanup_open);
    tcase_add_loop_test(tcase, test_wait_has_a_limit_with_o, 0, COUNT(limits));
    tcase_add_loop_test(tcase, test_wait_has_no_limit_otherwise, 0, COUNT(unlimited_forms));
    tcase_add_test(tcase, test_short_limit_leaves_time_for_a_step_that_has_missed_the_signal);
    tcase_add_loop_test(tcase, test_k_limits_the_cleanup, 0, N_FORMS);
    tcase_add_loop_test(tcase, test_second_signal_kills_a_stubborn_step, 0,
                        COUNT(stubborn_scripts) * N_FORMS);
    tcase_add_loop_test(tcase, test_lost_lock_or_killed_rlock_ends_all_work, 0, 2 * COUNT(workers));

    tcase = scene_case(suite, "servers", cleanup_open);
    tcase_add_loop_test(tcase, test_server_lives_on, 0, COUNT(launchers) * N_FORMS);
    tcase_add_loop_test(tcase, test_plain_server_of_an_uncancelled_deploy_keeps_no_lock, 0,
                        COUNT(uncancelled));
    tcase_add_loop_test(tcase, test_escalation_terminates_only_the_steps, 0,
                        COUNT(escalations) * COUNT(cancelled));
    tcase_add_loop_test(tcase, test_escalation_terminates_a_server_that_keeps_the_lock, 0,
                        COUNT(escalations));
    return suite;
}
