/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock end-cooldown`, and the parameter `only_cooldown` of `force_unlock`. The job runs on
 * the first host. `make operators` lets the command race against jobs in real time.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

Suite *test_rlock_rerun_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define DAILY "rlock run --once-per 1d "
#define WORK DAILY "job echo worked"
#define END "rlock end-cooldown job"
#define RECORDS "rlockd:jobs:{3560}:"
#define ENDED(result) "job: ended its cooldown; last run: " result ", started * ago on *\n"
#define REFUSED "rlock: nothing was changed, because "
#define MIGHT_WORK REFUSED "the job \"job\" might still be working*"
/* The name of the second host's socket ends with a digit. */
#define FORCE(flags) "make sure that no process *:\nrlock:   sudo rlock force-unlock " flags "job\n"

enum { MINUTE_MS = 60 * 1000, DAY_MS = 24 * 60 * MINUTE_MS, NOT_HELD = 2 };

static struct rlockd *first, *second;

static void rerun_open(void)
{
    job_set_noon();
    scene_open_still(scene_open, REDIS_PATIENT);
    scene_follow_waits();
    first = scene.rlockd;
    second = scene_add_host(REDIS_PATIENT);
}

static void rerun_close(void)
{
    rlockd_free(second);
    scene_close();
}

static struct rlockd *host_of(int i)
{
    return i % 2 == 0 ? first : second;
}

static void fail_job(void)
{
    job_expect_end(job_start_line(first, DAILY "job -c 'exit 3'"), 3, "");
}

static void expect_skip(void)
{
    job_expect_end(job_start_line(second, WORK " 2>/dev/null"), 1, "");
}

/* Exactly one further start runs the job. */
static void expect_rerun(const struct rlockd *host, const char *output)
{
    job_expect_end(job_start_line(host, END " && " WORK), 0, output);
    expect_skip();
}

static void await_cooldown(void)
{
    AWAIT(command_wait(job_start_line(second, "rlock show job | grep -q '^rerun'")) == 0);
}

/* Starts a run as a library does. */
static struct client *start_library_job(const char *terms)
{
    struct client *library = client_open(first->socket_path);
    client_call(library, "hello", "{'name':'the session %d of a library'}", client_fd(library));
    client_call(library, "lock", "{'key':'job','job':{'once_per_ms':%d}%s}", DAY_MS, terms);
    job_await_state(second, "job", "running");
    return library;
}

/* --- a job that has ended --------------------------------------------------------------------- */

START_TEST(test_failed_job_runs_once_more)
{
    fail_job();
    expect_skip();
    expect_rerun(host_of(_i), ENDED("failed (exit=3)") "worked\n");
    ck_assert(rlockd_log_has(host_of(_i), "force_unlock key=\"job\" only_cooldown=true uid="));
    expect_rerun(host_of(_i + 1), ENDED("ok (exit=0)") "worked\n");
}
END_TEST

/* The key is free then, but the other hosts would skip the rerun. */
START_TEST(test_record_that_cannot_be_changed_is_a_failure)
{
    fail_job();
    probe_do(scene.probe, "ACL SETUSER default -zrem");
    job_expect_end(job_start_line(second, END), EX_UNAVAILABLE, "*record*");
}
END_TEST

START_TEST(test_job_of_a_library_runs_once_more)
{
    client_tell(start_library_job(""), "unlock", "{'key':'job','exit_status':1}");
    job_await_state(second, "job", "failed");
    job_expect_end(job_start_line(host_of(_i), END), 0, ENDED("failed (exit=1)"));
    start_library_job("");
}
END_TEST

static const struct {
    const char *line, *output;
} free_keys[] = {
    {"true", "job: has no cooldown; last run: none is recorded\n"},
    {DAILY "--on-success job false", "job: has no cooldown; last run: failed (exit=1), *"},
    {DAILY "job ./missing", "job: has no cooldown; last run: failed (exit=127), *"},
    {DAILY "job true; " END, "job: has no cooldown; last run: ok (exit=0), *"},
};

START_TEST(test_free_key_is_a_success)
{
    command_wait(job_start_line(first, free_keys[_i].line));
    job_expect_end(job_start_line(first, END), 0, free_keys[_i].output);
    job_expect_end(job_start_line(second, WORK), 0, "worked\n");
}
END_TEST

/* The daemon that has set the cooldown restores it after a data loss, unless it is notified. */
START_TEST(test_ended_cooldown_is_not_restored)
{
    fail_job();
    job_expect_end(job_start_line(host_of(_i), END), 0, ENDED("*"));
    idle_await();
    probe_do(scene.probe, "FLUSHALL");
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    job_await_state(second, "job", "failed");
    job_expect_end(job_start_line(second, WORK), 0, "worked\n");
}
END_TEST

/* A daemon that has missed the end of its cooldown restores it in the place of the next holder. The
 * key must stay locked for as long as that holder relies on it, also after the daemon's check. */
START_TEST(test_restored_cooldown_keeps_the_time_of_a_holder)
{
    job_expect_end(job_start_line(first, "rlock run --at-least 1m job true"), 0, "");
    scene_stop_clock();
    idle_await();
    probe_do(scene.probe, "DEL job");
    struct client *holder = client_open(second->socket_path);
    (void)client_lock(holder, "job");
    rlockd_signal(first, SIGSTOP);
    probe_do(scene.probe, "FLUSHALL");
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    scene_wait_ms(1000);
    AWAIT(probe_has(scene.probe, "job"));
    rlockd_signal(first, SIGCONT);
    scene_wait_ms(1000);
    char *text = probe_get(scene.probe, "job");
    ck_assert_ptr_nonnull(strstr(text, "resting"));
    free(text);

    probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
    scene_wait_ms(1000);
    scene_await_subscriptions(2);
    idle_await();
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "job"), MINUTE_MS);
}
END_TEST

START_TEST(test_waiter_gets_the_key_at_once)
{
    fail_job();
    scene_stop_clock();
    struct client *waiter = client_open(second->socket_path);
    int id = client_ask_lock(waiter, "job");
    idle_await();
    job_expect_end(job_start_line(second, END), 0, ENDED("*"));
    client_expect_result(waiter, id);
}
END_TEST

/* Each of these makes Redis look as if a part of the run's end were still in flight. */
static const struct {
    const char *delay, *delivery;
} late_parts[] = {
    {"redis.call('RENAME', KEYS[1], 'late') redis.call('RENAME', 'running', KEYS[1])",
     "RENAME late " RECORDS},
    {"local value = redis.call('GET', 'job') redis.call('RENAME', 'job', 'late') "
     "redis.call('SET', 'job', string.match(value, '^rlockd:resting/(.*) '), 'PX', 600000)",
     "RENAME late job"},
};

START_TEST(test_end_in_flight_is_awaited)
{
    struct command *job = job_start(first, "--once-per 1d", "job");
    job_await_state(second, "job", "running");
    probe_do(scene.probe, "ZUNIONSTORE running 1 " RECORDS);
    job_finish(job, 3);
    job_await_state(second, "job", "failed");
    scene_stop_clock();
    probe_do(scene.probe, "EVAL %s 1 " RECORDS, late_parts[_i].delay);
    struct command *end = job_start_line(second, END);
    idle_await();
    ck_assert(!command_is_readable(end));
    probe_do(scene.probe, late_parts[_i].delivery);
    scene_follow_waits();
    job_expect_end(end, 0, ENDED("failed (exit=3)"));
}
END_TEST

/* --- a job that has lost its lock ------------------------------------------------------------- */

/* The command ignores SIGTERM, and ends when the test closes its input. */
static struct command *start_job_beyond_max_hold(void)
{
    struct command *run = job_start_line(
        first, "exec " DAILY "-t 1h -k 1h --max-hold 1m job -c 'trap \"\" TERM; echo up; cat'");
    command_expect(run, "up\n");
    scene_pass_ms(MINUTE_MS);
    command_expect(run, "sent SIGTERM to the command\n");
    return run;
}

START_TEST(test_job_can_run_again_after_max_hold)
{
    struct command *run = start_job_beyond_max_hold();
    job_expect_end(job_start_line(second, END), 1, REFUSED "*failed (max_hold)*");
    command_close_input(run);
    job_expect_end(run, EX_TEMPFAIL, "");
    await_cooldown();
    job_expect_end(job_start_line(second, "rlock jobs job"), 1, "*failed * max_hold *");
    expect_rerun(host_of(_i), ENDED("failed (max_hold)") "worked\n");
}
END_TEST

/* rlock waits only briefly for a daemon, so it has exited when this daemon reads its report. */
START_TEST(test_stop_is_recorded_by_a_slow_daemon_and_survives_its_restart)
{
    struct command *run = start_job_beyond_max_hold();
    rlockd_signal(first, SIGSTOP);
    command_close_input(run);
    job_expect_end(run, EX_TEMPFAIL, "");
    rlockd_signal(first, SIGCONT);
    await_cooldown();
    rlockd_signal(first, SIGKILL);
    rlockd_wait(first);
    probe_do(scene.probe, "DEL " RECORDS);
    rlockd_spawn(first, NULL);
    ck_assert(rlockd_await_ready(first));
    job_await_state(second, "job", "failed");
    expect_rerun(second, ENDED("failed (max_hold)") "worked\n");
}
END_TEST

/* The limit passes while the unlock is in flight, so the daemon ignores the exit status. */
START_TEST(test_job_can_run_again_after_it_has_ended_at_its_limit)
{
    struct command *job = job_start(first, "--once-per 1d -t 1h --max-hold 1m", "job");
    scene_stop_clock();
    rlockd_signal(first, SIGSTOP);
    scene_pass_ms(MINUTE_MS);
    command_type(job, "0\n");
    rlockd_signal(first, SIGCONT);
    job_expect_end(job, EX_TEMPFAIL, "*");
    scene_follow_waits();
    await_cooldown();
    expect_rerun(second, ENDED("failed (max_hold)") "worked\n");
}
END_TEST

/* A library cannot terminate the work, so the key has a cooldown while the job still runs. */
START_TEST(test_library_might_work_after_max_hold)
{
    start_library_job(",'max_hold_ms':60000");
    scene_wait_ms(3 * MINUTE_MS);
    await_cooldown();
    job_expect_end(job_start_line(host_of(_i), END), 1, MIGHT_WORK "(max_hold)*" FORCE("*[0-9] "));
    expect_skip();
}
END_TEST

/* --- a job that might be working -------------------------------------------------------------- */

START_TEST(test_running_job_is_left_alone)
{
    fail_job();
    job_expect_end(job_start_line(second, END), 0, ENDED("*"));
    struct command *job = job_start(first, "--once-per 1d", "job");
    job_await_state(second, "job", "running");
    job_expect_end(job_start_line(host_of(_i), END), 1,
                   REFUSED "\"job\" is held by pid *\nrlock: last run: running, started * on *\n"
                           "rlock: when that holder has ended, repeat this command only if \"rlock "
                           "jobs\" does not show a success\n");
    expect_skip();
    job_finish(job, 0);
}
END_TEST

static const char *const holders[] = {"", "--at-least 1h", "--shared", "--limit 2"};

/* The record has a result, as it has when a run has begun a moment ago. */
START_TEST(test_holder_without_a_record_is_left_alone)
{
    job_expect_end(job_start_line(first, DAILY "--on-success job false"), 1, "");
    struct command *holder = job_start(first, holders[_i / 2], "job");
    job_expect_end(job_start_line(host_of(_i), END), 1, REFUSED "\"job\" is held by pid *");
    struct client *admin = client_open(host_of(_i)->socket_path);
    int id = client_ask(admin, "force_unlock", "{'key':'job','only_cooldown':true,'now':true}");
    ck_assert(member_is(client_expect_error(admin, id, NOT_HELD, "not_held"), "why", "taken"));
    ck_assert(probe_has(scene.probe, "job"));
    job_finish(holder, 0);
}
END_TEST

static const char *const other_data[] = {"SET job theirs PX 600000", "HSET job field 1"};

START_TEST(test_other_data_is_left_alone)
{
    job_expect_end(job_start_line(first, DAILY "--on-success job false"), 1, "");
    AWAIT(!probe_has(scene.probe, "job"));
    probe_do(scene.probe, other_data[_i]);
    job_expect_end(job_start_line(second, END), 1, REFUSED "\"job\" is *");
    struct client *admin = scene_client();
    int id =
        client_ask(admin, "force_unlock", "{'key':'job','only_cooldown':true,'any_type':true}");
    client_expect_error(admin, id, NOT_HELD, "not_held");
    ck_assert(probe_has(scene.probe, "job"));
}
END_TEST

START_TEST(test_job_without_its_daemon_is_left_alone)
{
    struct command *job = job_start(first, "--once-per 1d", "job");
    job_await_state(second, "job", "running");
    rlockd_signal(first, SIGKILL);
    rlockd_wait(first);
    job_expect_end(job_start_line(second, END), 1, REFUSED "*does not answer*" FORCE("* --now "));
    expect_skip();
    rlockd_spawn(first, NULL);
    ck_assert(rlockd_await_ready(first));
    job_finish(job, 0);
}
END_TEST

static void kill_rlock(const char *options)
{
    struct command *job = job_start(first, options, "job");
    command_signal(job, SIGKILL);
    job_expect_output(job, "*because rlock was killed\n");
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    job_await_state(second, "job", "unfinished");
}

START_TEST(test_advice_for_an_unfinished_run_frees_the_key)
{
    kill_rlock("--once-per 1d");
    await_cooldown();
    job_expect_end(job_start_line(second, END), 1, MIGHT_WORK "unfinished*" FORCE("*[0-9] "));
    expect_skip();
    job_expect_end(job_start_line(second, END " 2>&1 | sed -n 's/^rlock:   sudo //p' | "
                                              "env -u RLOCK_SOCKET sh -e; " WORK),
                   0, "job: free now*\nworked\n");
}
END_TEST

START_TEST(test_unfinished_run_without_a_cooldown_is_reported)
{
    kill_rlock("--once-per 1d --on-success");
    AWAIT(!probe_has(scene.probe, "job"));
    job_expect_end(job_start_line(second, END), 1, MIGHT_WORK FORCE("*[0-9] "));
}
END_TEST

START_TEST(test_cooldown_without_a_record_is_left_alone)
{
    job_expect_end(job_start_line(first, "rlock run --at-least 1h job true"), 0, "");
    job_expect_end(job_start_line(second, END), 1,
                   MIGHT_WORK "no run is recorded*" FORCE("*[0-9] "));
    ck_assert(probe_has(scene.probe, "job"));
}
END_TEST

/* --- other refusals --------------------------------------------------------------------------- */

START_TEST(test_unreadable_record_is_unknown)
{
    fail_job();
    job_await_state(second, "job", "failed");
    probe_do(scene.probe, "SET " RECORDS " damaged");
    job_expect_end(job_start_line(second, END), EX_UNAVAILABLE, "*WRONGTYPE*");
    ck_assert(probe_has(scene.probe, "job"));
}
END_TEST

START_TEST(test_only_an_administrator_can_end_a_cooldown)
{
    skip_unless_root();
    fail_job();
    struct client *other = scene_client_as(OTHER_USER);
    client_expect_error(other,
                        client_ask(other, "force_unlock", "{'key':'job','only_cooldown':true}"), 6,
                        "denied");
    expect_skip();
}
END_TEST

Suite *test_rlock_rerun_suite(void)
{
    Suite *suite = suite_create("rlock_rerun");
    TCase *tcase = tcase_create("ended");
    tcase_add_checked_fixture(tcase, rerun_open, rerun_close);
    tcase_add_loop_test(tcase, test_failed_job_runs_once_more, 0, 2);
    tcase_add_test(tcase, test_record_that_cannot_be_changed_is_a_failure);
    tcase_add_loop_test(tcase, test_job_of_a_library_runs_once_more, 0, 2);
    tcase_add_loop_test(tcase, test_free_key_is_a_success, 0, COUNT(free_keys));
    tcase_add_loop_test(tcase, test_ended_cooldown_is_not_restored, 0, 2);
    tcase_add_test(tcase, test_restored_cooldown_keeps_the_time_of_a_holder);
    tcase_add_test(tcase, test_waiter_gets_the_key_at_once);
    tcase_add_loop_test(tcase, test_end_in_flight_is_awaited, 0, COUNT(late_parts));
    tcase_add_loop_test(tcase, test_job_can_run_again_after_max_hold, 0, 2);
    tcase_add_test(tcase, test_job_can_run_again_after_it_has_ended_at_its_limit);
    tcase_add_test(tcase, test_stop_is_recorded_by_a_slow_daemon_and_survives_its_restart);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("refused");
    tcase_add_checked_fixture(tcase, rerun_open, rerun_close);
    tcase_add_loop_test(tcase, test_library_might_work_after_max_hold, 0, 2);
    tcase_add_loop_test(tcase, test_running_job_is_left_alone, 0, 2);
    tcase_add_loop_test(tcase, test_holder_without_a_record_is_left_alone, 0, 2 * COUNT(holders));
    tcase_add_loop_test(tcase, test_other_data_is_left_alone, 0, COUNT(other_data));
    tcase_add_test(tcase, test_job_without_its_daemon_is_left_alone);
    tcase_add_test(tcase, test_advice_for_an_unfinished_run_frees_the_key);
    tcase_add_test(tcase, test_unfinished_run_without_a_cooldown_is_reported);
    tcase_add_test(tcase, test_cooldown_without_a_record_is_left_alone);
    tcase_add_test(tcase, test_unreadable_record_is_unknown);
    tcase_add_test(tcase, test_only_an_administrator_can_end_a_cooldown);
    suite_add_tcase(suite, tcase);
    return suite;
}
