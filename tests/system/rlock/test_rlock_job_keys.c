/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the keys of -K beside `rlock run --once-per`. The job runs on the first host, and other
 * work competes for its keys on the second one.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

Suite *test_rlock_job_keys_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define DAILY "rlock run --once-per 1d "
#define KEYS "-K web -K db job "
#define WORK KEYS "echo worked"
#define STAYS KEYS "-c 'echo up; cat'" /* until the test closes its input */

enum { SECOND_MS = 1000, MINUTE_MS = 60 * SECOND_MS, PING_MS = 12 * SECOND_MS, LINE_CAP = 256 };

static struct rlockd *first, *second;

static void keys_open(void)
{
    job_set_noon();
    scene_open_still(scene_open, REDIS_PATIENT);
    scene_follow_waits();
    first = scene.rlockd;
    second = scene_add_host(REDIS_PATIENT);
}

static void keys_close(void)
{
    rlockd_free(second);
    scene_close();
}

static struct command *start_job(const char *options, const char *rest)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec " DAILY "%s %s", options, rest);
    return job_start_line(first, line);
}

static struct command *start_running_job(const char *options)
{
    struct command *job = start_job(options, STAYS);
    command_expect(job, "up\n");
    return job;
}

/* Starts the job behind a holder of one of its keys. */
static struct command *start_waiting_job(const char *options, struct command **ret_holder)
{
    *ret_holder = job_start(second, "-t 1h", "web");
    struct command *job = start_job(options, WORK);
    job_await_state(second, "job", "running");
    AWAIT(scene_stat("claims_waiting") > 0);
    return job;
}

static void expect_free_keys(void)
{
    job_expect_end(job_start_line(second, "rlock run -q -w 5 -K web db true"), 0, "");
}

static void pass_in_steps(int64_t ms)
{
    for (; ms > 0; ms -= PING_MS) {
        scene_pass_ms(PING_MS);
    }
}

static void restart_daemon(void)
{
    rlockd_signal(first, SIGKILL);
    (void)rlockd_wait(first);
    rlockd_spawn(first, NULL);
    ck_assert(rlockd_await_ready(first));
}

/* --- after the run ---------------------------------------------------------------------------- */

static const char *const schedules[] = {"", "--on-success", "--at-least 2d",
                                        "--at-least 2d --on-success"};

START_TEST(test_only_the_key_of_the_job_has_a_cooldown)
{
    job_expect_end(start_job(schedules[_i], WORK), 0, "worked\n");
    expect_free_keys();
    job_expect_end(job_start_line(second, "rlock run -nq job true"), 1, "");
    job_await_state(second, "job", "ok");
}
END_TEST

START_TEST(test_bad_key_does_not_use_up_the_period)
{
    job_expect_end(start_job("-K rlockd:x", WORK), EX_USAGE, "*the key of -K begins with*");
    job_expect_end(start_job("", WORK), 0, "worked\n");
}
END_TEST

/* --- the wait --------------------------------------------------------------------------------- */

/* The wait outlasts the ttl and the daemon's lock.wait. */
START_TEST(test_job_waits_silently_for_a_holder)
{
    struct command *holder, *job = start_waiting_job("-E 7", &holder);
    if (_i == 1) {
        restart_daemon();
    }
    pass_in_steps(3 * MINUTE_MS);
    job_await_state(second, "job", "running");
    job_expect_end(job_start_line(second, DAILY WORK), 1, "");
    job_finish(holder, 0);
    job_expect_end(job, 0, "worked\n");
    job_await_state(second, "job", "ok");
}
END_TEST

static void terminate(struct command *job)
{
    command_signal(job, SIGTERM);
}

static void pass_limit(struct command *)
{
    scene_pass_ms(MINUTE_MS);
}

static void force_job(struct command *)
{
    job_expect_end(job_start_line(second, "rlock force-unlock job"), 0, "*");
}

static const struct {
    const char *options;
    void (*end)(struct command *job);
    int status;
} failed_waits[] = {
    {"--on-success", terminate, 128 + SIGTERM},
    {"--on-success --max-hold 1m", pass_limit, EX_TEMPFAIL},
    {"--on-success", force_job, EX_TEMPFAIL},
};

START_TEST(test_job_that_stops_waiting_has_failed)
{
    struct command *holder, *job = start_waiting_job(failed_waits[_i].options, &holder);
    failed_waits[_i].end(job);
    job_expect_end(job, failed_waits[_i].status, "*stopped waiting for \"web\"*");
    job_await_state(second, "job", "failed");
    job_finish(holder, 0);
    job_expect_end(job_start_line(second, DAILY "--on-success " WORK), 0, "worked\n");
}
END_TEST

START_TEST(test_max_hold_includes_the_wait)
{
    struct command *holder = job_start(second, "-t 1h", "web");
    struct command *job = start_job("--max-hold 1m", STAYS);
    job_await_state(second, "job", "running");
    scene_stop_clock();
    scene_pass_ms(40 * SECOND_MS);
    job_finish(holder, 0);
    scene_wait_ms(2 * SECOND_MS);
    command_expect(job, "up\n");
    scene_wait_ms(20 * SECOND_MS);
    job_expect_end(job, EX_TEMPFAIL, "*--max-hold 1m has expired*");
    scene_follow_waits();
    expect_free_keys();
}
END_TEST

/* --- the key of another job ------------------------------------------------------------------- */

static void expect_to_give_up(struct command *job, const char *key)
{
    char pattern[LINE_CAP];
    snprintf(pattern, sizeof(pattern), "rlock: stopped waiting for \"%s\": *another job*", key);
    job_expect_end(job, EX_TEMPFAIL, pattern);
}

static struct command *start_with_period(const struct rlockd *host, const char *options,
                                         const char *keys)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec rlock run --once-per %s %s echo worked", options, keys);
    return job_start_line(host, line);
}

/* Afterwards, a period of two minutes has 90 seconds left. */
static void pass_to_even_minute(void)
{
    scene_pass_ms(2 * MINUTE_MS - shifted_clock_wall_ms(scene.clock) % (2 * MINUTE_MS));
    scene_await_subscriptions(2);
}

/* The first job's period ends no later than that of the second. */
static const struct {
    const char *one, *two;
    int64_t deadlock_ms;
} pairs[] = {
    {"1d", "1d", PING_MS},
    {"2m", "1d --on-success", 2 * MINUTE_MS},
    {"2m --on-success", "1d --on-success --overdue 1s", 2 * MINUTE_MS},
};

/* The holder of `db` lets both jobs begin before either asks for the key of the other. */
START_TEST(test_jobs_that_name_each_other_do_not_deadlock)
{
    pass_to_even_minute();
    struct command *holder = job_start(second, "-t 1h", "db");
    struct command *one = start_with_period(first, pairs[_i].one, "-K db -K two one");
    struct command *two = start_with_period(second, pairs[_i].two, "-K db -K one two");
    AWAIT(probe_ttl_ms(scene.probe, "one") > 0 && probe_ttl_ms(scene.probe, "two") > 0);
    job_finish(holder, 0);
    pass_in_steps(pairs[_i].deadlock_ms);
    expect_to_give_up(one, "two");
    job_await_state(second, "one", "failed");
    if (strstr(pairs[_i].two, "--on-success") != NULL) {
        job_expect_end(two, 0, "worked\n");
    } else {
        expect_to_give_up(two, "one");
    }
    expect_free_keys();
}
END_TEST

START_TEST(test_job_does_not_wait_out_its_period_for_a_cooldown)
{
    job_expect_end(job_start_line(second, DAILY "web true"), 0, "");
    struct command *job = start_job("", WORK);
    AWAIT(scene_stat("claims_waiting") > 0);
    pass_in_steps(PING_MS);
    expect_to_give_up(job, "web");
    job_await_state(second, "job", "failed");
}
END_TEST

static const struct {
    const char *job, *holder;
} patient_jobs[] = {
    {"1d", "--once-per 2m"},
    {"1d", "--overdue 1h"},
    {"1d --on-success", "--overdue 1h"},
    {"1d --on-success", "--once-per 1d --on-success"},
    {"2m", "-t 1h"}, /* no job, so the wait can outlast the period */
};

START_TEST(test_job_waits_for_another_run)
{
    pass_to_even_minute();
    struct command *holder = job_start(second, patient_jobs[_i].holder, "web");
    struct command *job = start_with_period(first, patient_jobs[_i].job, KEYS);
    AWAIT(scene_stat("claims_waiting") > 0);
    pass_in_steps(2 * MINUTE_MS);
    job_finish(holder, 1);
    job_expect_end(job, 0, "worked\n");
}
END_TEST

/* --- while the command runs ------------------------------------------------------------------- */

START_TEST(test_command_gets_all_keys)
{
    static const char script[] =
        KEYS "-c 'set -e; echo $RLOCK_KEY; set -- $RLOCK_FENCES; test $1 = $RLOCK_FENCE; "
             "for key in job web db; do rlock show --json $key | grep -q \"fence.: *$1\"; shift; "
             "rlock note $key hello; rlock run --nested $key echo $key; done'";
    char line[2 * LINE_CAP];
    snprintf(line, sizeof(line), DAILY "%s", script);
    job_expect_end(job_start_line(first, line), 0, "job\njob\nweb\ndb\n");
}
END_TEST

static const char *const lost_keys[] = {"job", "db"};

START_TEST(test_loss_of_any_key_fails_the_job)
{
    char line[LINE_CAP];
    struct command *job = start_running_job("--on-success");
    snprintf(line, sizeof(line), "rlock force-unlock %s", lost_keys[_i]);
    job_expect_end(job_start_line(second, line), 0, "*");
    job_expect_end(job, EX_TEMPFAIL, "rlock: lost *sent SIGTERM*");
    job_await_state(second, "job", "failed");
    job_expect_end(job_start_line(second, DAILY "--on-success " WORK), 0, "worked\n");
}
END_TEST

/* Each ping renews both locks, so that an outage finds fresh leases. */
START_TEST(test_both_locks_survive_a_restart)
{
    struct command *job = start_running_job("");
    restart_daemon();
    pass_in_steps(3 * MINUTE_MS);
    scene_stop_clock();
    for (int i = 0; i < 2; i++) {
        scene_pass_ms(PING_MS);
        ck_assert_int_gt(probe_ttl_ms(scene.probe, "db"), 2 * MINUTE_MS - PING_MS);
    }
    scene_follow_waits();
    job_expect_end(job_start_line(second, "rlock run -nq web true"), 1, "");
    command_close_input(job);
    job_expect_end(job, 0, "");
    expect_free_keys();
}
END_TEST

START_TEST(test_killed_rlock_frees_the_keys_after_the_command)
{
    struct command *job = start_running_job("");
    command_signal(job, SIGKILL);
    job_expect_output(job, "*because rlock was killed\n");
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    expect_free_keys();
    job_await_state(second, "job", "unfinished");
}
END_TEST

/* --- under another rlock ---------------------------------------------------------------------- */

static const struct {
    const char *line;
    int status;
    const char *output;
} nested[] = {
    {"rlock run db " DAILY "--nested " WORK, 0, "worked\n"},
    {"rlock run job " DAILY "--nested --on-success --at-least 1h " WORK, 0, "worked\n"},
    {DAILY "--nested -K job " WORK, 0, "worked\n"},
    {"rlock run db " DAILY WORK, EX_USAGE, "*\"db\"*would wait for itself*"},
    {"rlock run db env -u RLOCK_HELD " DAILY WORK, EX_USAGE, "*\"db\"*would wait for itself*"},
};

START_TEST(test_outer_lock)
{
    job_expect_end(job_start_line(first, nested[_i].line), nested[_i].status, nested[_i].output);
    expect_free_keys();
}
END_TEST

Suite *test_rlock_job_keys_suite(void)
{
    Suite *suite = suite_create("rlock_job_keys");
    TCase *tcase = tcase_create("keys");
    tcase_add_checked_fixture(tcase, keys_open, keys_close);
    tcase_add_loop_test(tcase, test_only_the_key_of_the_job_has_a_cooldown, 0, COUNT(schedules));
    tcase_add_test(tcase, test_bad_key_does_not_use_up_the_period);
    tcase_add_loop_test(tcase, test_job_waits_silently_for_a_holder, 0, 2);
    tcase_add_loop_test(tcase, test_job_that_stops_waiting_has_failed, 0, COUNT(failed_waits));
    tcase_add_test(tcase, test_max_hold_includes_the_wait);
    tcase_add_loop_test(tcase, test_jobs_that_name_each_other_do_not_deadlock, 0, COUNT(pairs));
    tcase_add_test(tcase, test_job_does_not_wait_out_its_period_for_a_cooldown);
    tcase_add_loop_test(tcase, test_job_waits_for_another_run, 0, COUNT(patient_jobs));
    tcase_add_test(tcase, test_command_gets_all_keys);
    tcase_add_loop_test(tcase, test_loss_of_any_key_fails_the_job, 0, COUNT(lost_keys));
    tcase_add_test(tcase, test_both_locks_survive_a_restart);
    tcase_add_test(tcase, test_killed_rlock_frees_the_keys_after_the_command);
    tcase_add_loop_test(tcase, test_outer_lock, 0, COUNT(nested));
    suite_add_tcase(suite, tcase);
    return suite;
}
