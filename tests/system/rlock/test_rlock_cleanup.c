/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run --cleanup-wait`: the steps of a cancelled deploy keep the lock, and its servers
 * live on. A step works until the test closes its input. A server runs until the test ends it, so
 * it has to outlive the lock. `make operators` cancels a deploy that uses the real pm2.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <sysexits.h>

Suite *test_rlock_cleanup_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define OPTIONS "--cleanup-wait 5m -t 1h"
#define STAYS_LOCKED "rlock: \"deploy\" stays locked while pid "

/* These scripts are written into the scratch directory. A step cleans up after the first signal,
 * and dies of the second. */
static const char scripts[] =
    "mkfifo request reply started\n"
    "cat >step <<'END'\n"
    "#!/bin/bash\n"
    "exec 2>&-; trap 'exec cat' TERM INT; echo up; until read -t 0; do sleep 0.05; done\n"
    "END\n"
    "cat >server <<'END'\n"
    "#!/bin/sh\n"
    "exec 4<>request >&- 2>&-; echo >started; read line <&4; echo alive >reply\n"
    "END\n"
    "chmod +x step server";

enum { LINE_CAP = 512, MINUTE_MS = 60 * 1000 };

static void cleanup_open(void)
{
    scene_open_still(scene_open, REDIS_PATIENT);
    job_expect_end(job_start_line(scene.rlockd, scripts), 0, "");
}

/* The script runs in Bash, and writes its pid into a file. */
static struct command *start_deploy(const char *options, const char *script)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec rlock run %s deploy bash -c 'echo $$ >script; %s'", options,
             script);
    struct command *run = job_start_line(scene.rlockd, line);
    command_expect(run, "up\n");
    return run;
}

/* `launcher` precedes the server's name. */
static struct command *start_deploy_with_server(const char *launcher, const char *steps)
{
    char script[LINE_CAP / 2];
    snprintf(script, sizeof(script), "%s ./server >/dev/null 2>&1 & set +m; read <started; %s",
             launcher, steps);
    return start_deploy(OPTIONS, script);
}

/* Ends the server. Opening the pipe for writing would block without a reader. */
static void expect_server_alive(void)
{
    job_expect_end(job_start_line(scene.rlockd, "echo >request && cat reply"), 0, "alive\n");
}

static void expect_locked(void)
{
    scene_wait_ms(MINUTE_MS);
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    ck_assert(probe_has(scene.probe, "deploy"));
}

/* The clock is stopped, so the release has waited for no timeout. */
static void expect_released(void)
{
    idle_await();
    ck_assert_int_eq(scene_stat("unlocks"), 1);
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

/* --- steps ------------------------------------------------------------------------------------ */

static const struct {
    const char *script;
    void (*cancel)(struct command *run, int signo);
    int status;
} steps[] = {
    {"./step; echo next", signal_rlock, 128 + SIGTERM},
    {"./step; echo next", signal_group, 128 + SIGTERM},
    {"./step; echo next", signal_script, 128 + SIGTERM},
    {"timeout 600 ./step; echo next", signal_rlock, 128 + SIGTERM}, /* it misses the signal */
    {"nohup ./step; echo next", signal_rlock, 128 + SIGTERM},
    {"trap \"exit 1\" TERM; ./step <&0 & wait", signal_rlock, 1},
};

START_TEST(test_step_keeps_the_lock)
{
    struct command *run = start_deploy(OPTIONS, steps[_i].script);
    steps[_i].cancel(run, SIGTERM);
    expect_locked();
    command_expect(run, STAYS_LOCKED);
    command_close_input(run);
    job_expect_end(run, steps[_i].status, "*, or press Ctrl-C\n");
    expect_released();
}
END_TEST

/* A shell starts its background processes with SIGINT ignored. */
START_TEST(test_parallel_step_keeps_the_lock_after_sigint)
{
    struct command *run = start_deploy("-q " OPTIONS, "./step <&0 & wait");
    signal_rlock(run, SIGINT);
    expect_locked();
    command_close_input(run);
    job_expect_end(run, 128 + SIGINT, "");
    expect_released();
}
END_TEST

START_TEST(test_wait_has_a_limit)
{
    struct command *run = start_deploy("-q " OPTIONS, "./step; echo next");
    signal_group(run, SIGTERM);
    scene_wait_ms(5 * MINUTE_MS - 1);
    ck_assert_int_eq(scene_stat("unlocks"), 0);
    scene_wait_ms(1);
    expect_released();
    command_expect(run, "rlock: releasing \"deploy\" after 5m (--cleanup-wait), although pid ");
    command_type(run, "the step goes on\n");
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "* still runs\nthe step goes on\n");
}
END_TEST

/* --- servers ---------------------------------------------------------------------------------- */

static const char *const launchers[] = {"setsid", "set -m; nohup"};

START_TEST(test_server_keeps_no_lock)
{
    struct command *run = start_deploy_with_server(launchers[_i], "./step; echo next");
    signal_rlock(run, SIGTERM);
    expect_locked();
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "*");
    expect_released();
    expect_server_alive();
}
END_TEST

static const struct {
    const char *steps;
    int status;
} uncancelled[] = {{"echo up", 0}, {"echo up; exit 1", 1}, {"echo up; exit 143", 143}};

START_TEST(test_plain_server_of_an_uncancelled_deploy_keeps_no_lock)
{
    job_expect_end(start_deploy_with_server("", uncancelled[_i].steps), uncancelled[_i].status, "");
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
    /* The server keeps the lock at first, because it might be a parallel step. */
    {"", "echo up; wait", SIGINT},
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
        start_deploy_with_server(cancelled[deploy].launcher, cancelled[deploy].steps);
    signal_rlock(run, cancelled[deploy].signo);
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
    struct command *run = start_deploy(OPTIONS, workers[_i / 2].script);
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
    tcase_add_loop_test(tcase, test_step_keeps_the_lock, 0, COUNT(steps));
    tcase_add_test(tcase, test_parallel_step_keeps_the_lock_after_sigint);
    tcase_add_test(tcase, test_wait_has_a_limit);
    tcase_add_loop_test(tcase, test_lost_lock_or_killed_rlock_ends_all_work, 0, 2 * COUNT(workers));

    tcase = scene_case(suite, "servers", cleanup_open);
    tcase_add_loop_test(tcase, test_server_keeps_no_lock, 0, COUNT(launchers));
    tcase_add_loop_test(tcase, test_plain_server_of_an_uncancelled_deploy_keeps_no_lock, 0,
                        COUNT(uncancelled));
    tcase_add_loop_test(tcase, test_escalation_terminates_only_the_steps, 0,
                        COUNT(escalations) * COUNT(cancelled));
    return suite;
}
