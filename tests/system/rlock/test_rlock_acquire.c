/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `run`, `hold` and `take` acquire a lock in the same way, with a key and with --any.
 * Every test runs for each row of one table, whose columns are the intended differences.
 *
 * Each row ends up with the key p/b, because another host keeps p/a.
 */

#include "tests/lib/fixtures/contest.h"

#include <stdio.h>
#include <sysexits.h>

Suite *test_rlock_acquire_suite(void);

/* The job prints what `hold` prints, and runs until its input ends. */
#define JOB " sh -c 'echo $RLOCK_KEY $RLOCK_FENCE 2>&- && cat || { echo job failed >&2; exit 9; }'"
#define FENCE "[1-9]*[0-9]"
#define DISK_FULL "rlock: cannot write to standard output: No space left on device"

enum {
    CONNECT_WAIT_MS = 5000, /* the default of --connect-wait */
    HANG_MS = 5000,         /* without a reply for this long, the daemon counts as hanging */
    SLACK_MS = 1000,        /* the clock goes on while rlock reacts to a time limit */
};

static const struct way {
    const char *command, *operands;
    const char *grant;          /* the output after the grant */
    const char *output_message; /* if that output fails */
    int output_status;
    int denied_status;
    bool is_pool, has_token, dies_from_signal;
} ways[] = {
    {"run", "p/b" JOB, "p/b " FENCE, "job failed", 9, .denied_status = EX_UNAVAILABLE},
    {"hold --stdin", "p/b", "p/b " FENCE, DISK_FULL, EX_IOERR, .denied_status = EX_UNAVAILABLE},
    {"take --for 1h", "p/b", CONTEST_TOKEN, DISK_FULL, EX_IOERR, .denied_status = EXIT_FAILURE,
     .has_token = true, .dies_from_signal = true},
    {"run", "--any a,b p" JOB, "p/b " FENCE, "job failed", 9, .denied_status = EX_UNAVAILABLE,
     .is_pool = true},
    {"hold --stdin", "--any a,b p", "p/b " FENCE, DISK_FULL, EX_IOERR,
     .denied_status = EX_UNAVAILABLE, .is_pool = true},
    {"take --for 1h", "--any a,b p", "p/b " CONTEST_TOKEN, DISK_FULL, EX_IOERR,
     .denied_status = EX_UNAVAILABLE, .is_pool = true, .has_token = true},
};

/* --- the steps of a test ---------------------------------------------------------------------- */

static struct command *start(const struct way *way, const char *options)
{
    return contest_start("rlock %s %s %s", way->command, options, way->operands);
}

static void lock_members(void)
{
    (void)client_lock(contest_rival(), "p/a");
    (void)client_lock(contest_rival(), "p/b");
}

/* A request for a pool is visible as the user of the pool's queue. */
static void await_request(struct command *waiter)
{
    contest_await_users(waiter, "p/", 1);
}

/* Returns when rlock has reported that it waits. */
static struct command *start_waiter(const struct way *way, const char *options)
{
    lock_members();
    struct command *waiter = start(way, options);
    (void)contest_expect_line(waiter, "rlock: waiting for p*");
    return waiter;
}

static struct command *start_quiet_waiter(const struct way *way)
{
    lock_members();
    struct command *waiter = start(way, "-q -w forever");
    await_request(waiter);
    scene_wait_ms(SLACK_MS);
    return waiter;
}

static void restart_daemon(struct command *waiter, int signo, int64_t outage_ms)
{
    contest_stop_daemon(signo);
    scene_wait_ms(outage_ms);
    contest_resume_daemon();
    await_request(waiter);
}

/* Expects the grant of a lock that excludes other hosts, and releases the lock as a user does. */
static void expect_working_lock(const struct way *way, struct command *command)
{
    const char *line = strdupa(contest_expect_line(command, way->grant));
    if (way->has_token) {
        contest_expect_exit(command, 0);
        contest_expect_locked("p/b");
        command = contest_start("rlock give %s %s", way->is_pool ? "" : "p/b", line);
    } else {
        contest_expect_locked("p/b");
    }
    contest_expect_exit(command, 0);
    contest_expect_nothing_left();
}

static void expect_failure(struct command *command, const char *message, int status)
{
    (void)contest_expect_line(command, message);
    contest_expect_exit(command, status);
}

/* --- the daemon returns ----------------------------------------------------------------------- */

static void check_wait_survives(const struct way *way, int signo)
{
    struct command *waiter = start_quiet_waiter(way);
    restart_daemon(waiter, signo, CONNECT_WAIT_MS / 2);
    contest_release("p/b");
    expect_working_lock(way, waiter);
}

START_TEST(test_restart)
{
    check_wait_survives(&ways[_i], SIGTERM);
}
END_TEST

START_TEST(test_crash)
{
    check_wait_survives(&ways[_i], SIGKILL);
}
END_TEST

/* --connect-wait counts from the beginning of each outage. */
START_TEST(test_two_restarts)
{
    struct command *waiter = start_quiet_waiter(&ways[_i]);
    restart_daemon(waiter, SIGKILL, SLACK_MS);
    scene_wait_ms(CONNECT_WAIT_MS + SLACK_MS);
    restart_daemon(waiter, SIGTERM, SLACK_MS);
    contest_release("p/b");
    expect_working_lock(&ways[_i], waiter);
}
END_TEST

enum { REPORT_MS = 2000 }; /* until a waiter names the holder */

START_TEST(test_restart_repeats_no_report)
{
    struct command *waiter = start_waiter(&ways[_i], "-w forever");
    restart_daemon(waiter, SIGKILL, SLACK_MS);
    scene_wait_ms(REPORT_MS + SLACK_MS);
    contest_release("p/b");
    expect_working_lock(&ways[_i], waiter);
}
END_TEST

/* The daemon dies before it has answered the question about the holder. */
START_TEST(test_crash_loses_no_report)
{
    lock_members();
    struct command *waiter = start(&ways[_i], "-w forever");
    await_request(waiter);
    contest_stop_daemon(SIGSTOP);
    scene_wait_ms(REPORT_MS + SLACK_MS);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    contest_resume_daemon();
    (void)contest_expect_line(waiter, "rlock: waiting for p*");
    contest_release("p/b");
    expect_working_lock(&ways[_i], waiter);
}
END_TEST

enum { WAIT_MS = 6000 };

/* The options or the daemon must limit the wait to WAIT_MS. */
static void check_wait_keeps_counting(const struct way *way, const char *options)
{
    lock_members();
    int64_t end_ms = scene_now_ms() + WAIT_MS;
    struct command *waiter = start(way, options);
    (void)contest_expect_line(waiter, "rlock: waiting for p*");
    scene_wait_ms(SLACK_MS);
    restart_daemon(waiter, SIGKILL, SLACK_MS);
    (void)contest_expect_line(waiter, "rlock: timed out after 6*s waiting for \"p*");
    ck_assert_int_ge(scene_now_ms(), end_ms);
    ck_assert_int_le(scene_now_ms(), end_ms + SLACK_MS);
    contest_expect_exit(waiter, EXIT_FAILURE);
    contest_expect_nothing_left();
}

START_TEST(test_wait_counts_from_the_start)
{
    check_wait_keeps_counting(&ways[_i], "-w 6");
}
END_TEST

START_TEST(test_default_wait_counts_from_the_start)
{
    contest_configure("[lock]\nwait = 6s\n");
    check_wait_keeps_counting(&ways[_i], "");
}
END_TEST

/* --- the daemon does not return --------------------------------------------------------------- */

START_TEST(test_daemon_stays_away)
{
    struct command *waiter = start_quiet_waiter(&ways[_i]);
    int64_t end_ms = scene_now_ms() + CONNECT_WAIT_MS;
    contest_stop_daemon(SIGKILL);
    (void)contest_expect_line(waiter, "rlock: cannot acquire \"p*\": *daemon*");
    ck_assert_int_ge(scene_now_ms(), end_ms);
    ck_assert_int_le(scene_now_ms(), end_ms + SLACK_MS);
    ck_assert_int_eq(command_wait(waiter), EX_UNAVAILABLE);
    contest_resume_daemon();
    contest_expect_nothing_left();
}
END_TEST

/* The daemon finds the key free when it continues, but must keep no lock for the ended command. */
START_TEST(test_hang)
{
    struct command *waiter = start_quiet_waiter(&ways[_i]);
    int64_t stopped_at_ms = scene_now_ms();
    contest_stop_daemon(SIGSTOP);
    (void)contest_expect_line(waiter, "rlock: cannot acquire \"p*\": *does not reply*");
    ck_assert_int_ge(scene_now_ms() - stopped_at_ms, HANG_MS - SLACK_MS);
    ck_assert_int_le(scene_now_ms() - stopped_at_ms, 2 * HANG_MS + SLACK_MS);
    expect_failure(waiter, "rlock: check whether * is stopped or overloaded", EX_UNAVAILABLE);
    contest_release("p/b");
    contest_resume_daemon();
    contest_expect_nothing_left();
}
END_TEST

/* --- signals ---------------------------------------------------------------------------------- */

/* rlock finds the grant and the signal at the same time, and does no work. */
START_TEST(test_signal_at_the_grant_leaves_no_cooldown)
{
    (void)client_lock(contest_rival(), "p/b");
    struct command *waiter = start(&ways[_i], "-q --at-least 1h");
    await_request(waiter);
    command_suspend(waiter);
    contest_release("p/b");
    AWAIT(probe_ttl_ms(scene.probe, "p/b") > RLOCKD_TTL_MS);
    command_signal(waiter, SIGTERM);
    command_signal(waiter, SIGCONT);
    ck_assert_int_eq(command_wait(waiter), 128 + SIGTERM);
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_failed_output_of_hold_leaves_no_cooldown)
{
    const char *output = _i == 0 ? "p/b >/dev/full" : "--pidfile /dev/full/pid p/b";
    ck_assert_int_eq(command_wait(contest_start("rlock hold --at-least 1h %s", output)), EX_IOERR);
    contest_expect_nothing_left();
}
END_TEST

static void terminate(const struct way *way, struct command *waiter)
{
    command_signal(waiter, SIGTERM);
    if (way->dies_from_signal) {
        ck_assert_pstr_eq(command_line(waiter), NULL);
        ck_assert_int_eq(command_wait_signal(waiter), SIGTERM);
        return;
    }
    expect_failure(waiter, "rlock: stopped waiting for \"p*\": received SIGTERM", 128 + SIGTERM);
}

START_TEST(test_signal)
{
    terminate(&ways[_i], start_waiter(&ways[_i], "-w forever"));
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_signal_while_the_daemon_is_away)
{
    struct command *waiter = start_quiet_waiter(&ways[_i]);
    contest_stop_daemon(SIGKILL);
    scene_wait_ms(SLACK_MS);
    terminate(&ways[_i], waiter);
    contest_resume_daemon();
    contest_expect_nothing_left();
}
END_TEST

/* --- nesting ---------------------------------------------------------------------------------- */

static struct command *start_nested(const struct way *way, const char *wrapper, const char *options)
{
    return contest_start("rlock run -K p/a p/b %s rlock %s %s %s", wrapper, way->command, options,
                         way->operands);
}

/* The refusal must not wait for the end of -w. */
static void check_nesting(const struct way *way, const char *wrapper)
{
    int64_t end_ms = scene_now_ms() + WAIT_MS;
    expect_failure(start_nested(way, wrapper, "-q -w 6"),
                   "rlock: cannot acquire \"p*\": this command already runs under that lock*",
                   EX_USAGE);
    ck_assert_int_lt(scene_now_ms(), end_ms);
    contest_expect_nothing_left();
}

START_TEST(test_nesting)
{
    check_nesting(&ways[_i], "");
}
END_TEST

/* sudo(8) removes the variable. A pool has no other way to find the outer lock; see pools.md. */
START_TEST(test_nesting_without_the_variable)
{
    const struct way *way = &ways[_i];
    if (!way->is_pool) {
        check_nesting(way, "env -u RLOCK_HELD");
        return;
    }
    expect_failure(start_nested(way, "env -u RLOCK_HELD", "-w 1"),
                   "rlock: timed out after 1s *: all of its 2 members are locked", EXIT_FAILURE);
    contest_expect_nothing_left();
}
END_TEST

/* --- output ----------------------------------------------------------------------------------- */

static void expect_holder(struct command *waiter, const struct command *holder)
{
    char pattern[CONTEST_LINE_CAP];
    snprintf(pattern, sizeof(pattern), "rlock: waiting for p/b, held by *pid %d*",
             (int)holder->pid);
    (void)contest_expect_line(waiter, pattern);
}

/* The key has two holders in turn. A pool has no single holder, so its report stays the same. */
START_TEST(test_verbose)
{
    const struct way *way = &ways[_i];
    (void)client_lock(contest_rival(), "p/a");
    struct command *first = contest_start("rlock hold --stdin p/b");
    (void)contest_expect_line(first, "p/b " FENCE);
    struct command *second = contest_start("rlock hold --stdin -q -w forever p/b");
    contest_await_users(second, "p/b", 2);

    struct command *waiter = start(way, "--verbose -w 20");
    if (way->is_pool) {
        (void)contest_expect_line(waiter, "rlock: waiting for p: all of its 2 members are locked");
    } else {
        expect_holder(waiter, first);
    }
    contest_expect_exit(first, 0);
    (void)contest_expect_line(second, "p/b " FENCE);
    if (!way->is_pool) {
        expect_holder(waiter, second);
    }
    contest_expect_exit(second, 0);
    (void)contest_expect_line(
        waiter, "rlock: acquired \"p/b\" after [1-9]*.??? seconds, with fencing token " FENCE);
    expect_working_lock(way, waiter);
}
END_TEST

START_TEST(test_failed_output)
{
    const struct way *way = &ways[_i];
    (void)client_lock(contest_rival(), "p/a");
    expect_failure(start(way, ">/dev/full"), way->output_message, way->output_status);
    contest_expect_nothing_left();
}
END_TEST

/* --- the daemon's rules ----------------------------------------------------------------------- */

START_TEST(test_denied_key)
{
    contest_configure("[acl]\nallow = * other\n");
    contest_use_other_user();
    expect_failure(start(&ways[_i], ""), "rlock: cannot acquire \"p/*\": *allow*",
                   ways[_i].denied_status);
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_waiter_names_why_redis_is_unusable)
{
    (void)client_lock(contest_rival(), "p/a");
    contest_stop_daemon(SIGTERM);
    probe_do(scene.probe, "CONFIG SET requirepass secret");
    rlockd_spawn(scene.rlockd, NULL);
    AWAIT(rlockd_log_has(scene.rlockd, "redis: cannot use Redis"));
    struct command *waiter = start(&ways[_i], "-w 30m");
    (void)contest_expect_line(waiter, "rlock: waiting for p*cannot use Redis at *(NOAUTH *");
    probe_do(scene.probe, "CONFIG SET requirepass %s", "");
    contest_resume_daemon();
    expect_working_lock(&ways[_i], waiter);
}
END_TEST

START_TEST(test_long_ttl_is_refused_without_a_wait)
{
    contest_configure("[acl]\nallow = * p/* max_ttl=10s\n");
    contest_use_other_user();
    lock_members();
    expect_failure(start(&ways[_i], "-w forever --ttl 11s"),
                   "rlock: cannot acquire \"p*\": -t 11s exceeds max_ttl *",
                   ways[_i].denied_status);
    contest_expect_nothing_left();
}
END_TEST

/* Only the first member and the queue have the lower limit. */
START_TEST(test_ttl_that_one_member_allows)
{
    contest_configure("[acl]\nallow = * p/b max_ttl=11s\nallow = * p/a p/q* max_ttl=10s\n");
    contest_use_other_user();
    struct command *waiter = start_waiter(&ways[_i], "-w forever --ttl 11s");
    contest_release("p/b");
    expect_working_lock(&ways[_i], waiter);
}
END_TEST

Suite *test_rlock_acquire_suite(void)
{
    enum { N_WAYS = sizeof(ways) / sizeof(ways[0]) };
    Suite *suite = suite_create("rlock_acquire");
    TCase *tcase = contest_case(suite, "restarts");
    tcase_add_loop_test(tcase, test_restart, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_crash, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_two_restarts, 0, N_WAYS);

    tcase = contest_case(suite, "reports");
    tcase_add_loop_test(tcase, test_restart_repeats_no_report, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_crash_loses_no_report, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_waiter_names_why_redis_is_unusable, 0, N_WAYS);

    tcase = contest_case(suite, "time_limits");
    tcase_add_loop_test(tcase, test_wait_counts_from_the_start, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_default_wait_counts_from_the_start, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_daemon_stays_away, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_hang, 0, N_WAYS);

    tcase = contest_case(suite, "outcomes");
    tcase_add_loop_test(tcase, test_signal, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_signal_while_the_daemon_is_away, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_nesting, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_nesting_without_the_variable, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_verbose, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_failed_output, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_denied_key, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_long_ttl_is_refused_without_a_wait, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_ttl_that_one_member_allows, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_signal_at_the_grant_leaves_no_cooldown, 0, 2);
    tcase_add_loop_test(tcase, test_failed_output_of_hold_leaves_no_cooldown, 0, 2);
    return suite;
}
