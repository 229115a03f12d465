/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run --max-hold`. The test advances the clock of rlock, the daemon and Redis.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>

Suite *test_rlock_max_hold_suite(void);

/* Prints its pid, reports TERM, and ends only by KILL. */
#define STUBBORN "trap 'echo got TERM' TERM; echo $$; while :; do sleep 0.01; done"

/* Processes that are started from here on get the clock. */
static void open_with_clock(void)
{
    scene.clock = shifted_clock_begin();
    scene_open("timeout = 1m\n[lease]\nttl = 1h\n");
}

static void open_with_drift(void)
{
    scene_open_still(scene_open, "[lease]\ndrift = 20%\n");
}

static pid_t read_pid(struct command *run)
{
    return (pid_t)atol(command_line(run));
}

static const json_t *inspect(const char *member)
{
    return json_object_get(client_call(scene_client(), "inspect", "{'key':'k'}"), member);
}

static void expect_taken(const char *key)
{
    ck_assert_int_eq(rlock_status("run", "-n", key, "true", NULL), 1);
}

static void expect_free(const char *key)
{
    ck_assert_int_eq(rlock_status("run", key, "true", NULL), 0);
}

static void expect_history(const char *ending)
{
    const json_t *result = client_call(scene_client(), "history", "{'key':'k'}");
    ck_assert_str_eq(member_text(json_array_get(json_object_get(result, "grants"), 0), "ended"),
                     ending);
}

START_TEST(test_command_that_ends_in_time)
{
    char *said = rlock_says(3, "run", "--max-hold", "10m", "k", "sh", "-c", "exit 3", NULL);
    ck_assert_str_eq(said, "");
    free(said);
    expect_history("released");
}
END_TEST

/* The status is 75 although the command exits with 0, so --on-success does not apply. */
START_TEST(test_command_is_terminated)
{
    struct command *run =
        rlock_start("run", "--max-hold", "90s", "--on-success", "--at-least", "1d", "k", "sh", "-c",
                    "trap 'exit 0' TERM; setsid sh -c 'echo up; exec sleep 600' & wait", NULL);
    command_expect(run, "up\n");
    ck_assert_int_gt(member_int(inspect("holder"), "max_hold_ms"), 0);
    scene_pass_ms(90000);
    command_expect(run, "rlock: lost k: the time limit of --max-hold 90s has expired\n");
    command_expect_end(run); /* sleep has the output open as long as it lives */
    ck_assert_int_eq(command_wait(run), 75);
    expect_history("max_hold");
    expect_free("k");
}
END_TEST

/* Like restic, the command cleans up only on SIGINT. Each row ends it for another reason. */
START_TEST(test_first_signal)
{
    enum { MAX_HOLD, STOPPED, FORCED, OUTAGE, KILLED };
    struct command *run = rlock_start(
        "run", "--signal", "INT", "--max-hold", _i <= STOPPED ? "1m" : "1d", "-k", "10m", "k", "sh",
        "-c", "trap 'echo cleaned up; exit 0' INT; echo $$; while :; do sleep 0.01; done", NULL);
    pid_t pid = read_pid(run);
    if (_i == STOPPED) {
        idle_kill(-pid, SIGSTOP);
    }
    if (_i <= STOPPED) {
        scene_pass_ms(60000);
    } else if (_i == FORCED) {
        ck_assert_int_eq(rlock_status("force-unlock", "k", NULL), 0);
    } else if (_i == OUTAGE) {
        rlockd_signal(scene.rlockd, SIGKILL);
        (void)rlockd_wait(scene.rlockd);
        scene_pass_ms(45 * 60000);
    } else {
        command_signal(run, SIGKILL);
    }
    command_expect_end(run);
    ck_assert_msg(strstr(run->said, "cleaned up\n") != NULL, "%s", run->said);
    ck_assert_msg(strstr(run->said, "sent SIGINT to the command") != NULL, "%s", run->said);
    ck_assert_int_eq(_i == KILLED ? command_wait_signal(run) : command_wait(run),
                     _i == KILLED ? SIGKILL : 75);
}
END_TEST

/* A forwarded signal stays as it is. The process in another session has not received it. */
START_TEST(test_first_signal_after_a_cancellation)
{
    struct command *run = rlock_start("run", "--signal", "USR1", "-k", "10m", "k", "sh", "-c",
                                      "setsid sh -c \"trap 'echo cleaned up; exit' USR1; echo up; "
                                      "while :; do sleep 0.01; done\" & wait",
                                      NULL);
    command_expect(run, "up\n");
    command_signal(run, SIGTERM);
    command_expect(run, "cleaned up\n");
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

START_TEST(test_at_least_outlasts_the_limit)
{
    struct command *run = rlock_start("run", "--max-hold", "1m", "--at-least", "1d", "k", "sh",
                                      "-c", "echo up; exec sleep 600", NULL);
    command_expect(run, "up\n");
    scene_pass_ms(60000);
    ck_assert_int_eq(command_wait(run), 75);
    expect_taken("k");
}
END_TEST

START_TEST(test_keys_stay_locked_until_the_kill)
{
    struct command *run = rlock_start("run", "--max-hold", "1m", "-k", "5m", "-o", "-K", "m", "k",
                                      "sh", "-c", STUBBORN, NULL);
    (void)read_pid(run);
    scene_pass_ms(60000);
    command_expect(run, "got TERM\n");
    scene_pass_ms(4 * 60000);
    expect_taken("k");
    expect_taken("m");
    scene_pass_ms(60000);
    command_expect(run, "sent SIGKILL to the processes that were still running after 5m (-k)\n");
    ck_assert_int_eq(command_wait(run), 75);
    expect_free("k");
    expect_free("m");
}
END_TEST

START_TEST(test_kill_after_is_longer_than_the_lease)
{
    struct command *run =
        rlock_start("run", "--max-hold", "10m", "-k", "3h", "k", "sh", "-c", STUBBORN, NULL);
    pid_t pid = read_pid(run);
    ck_assert_int_le(probe_ttl_ms(scene.probe, "k"), 3600000);
    scene_pass_ms(5 * 60000); /* rlock extends the lease shortly before the limit */
    /* The daemon must have read the answer of Redis before the clock moves on. */
    struct client *client = scene_client();
    AWAIT(member_int(json_object_get(client_call(client, "inspect", "{'key':'k'}"), "lease"),
                     "remaining_ms") > 3 * 3600000);
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), 3 * 3600000);
    scene_pass_ms(5 * 60000);
    command_expect(run, "got TERM\n");
    scene_pass_ms(170 * 60000);
    expect_taken("k");
    ck_assert_int_eq(kill(pid, 0), 0);
    scene_pass_ms(10 * 60000);
    command_expect(run, "still running after 3h (-k)\n");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* The time of -k for a unit of systemd fits into the default ttl, even with the largest drift. */
START_TEST(test_default_ttl_outlasts_90_seconds)
{
    struct command *run = rlock_start("run", "--max-hold", "23s", "-k", "90s", "k", "sh", "-c",
                                      "trap '' TERM; echo up; cat", NULL);
    command_expect(run, "up\n");
    scene_wait_ms(23000);
    command_expect(run, "sent SIGTERM to the command\n");
    ck_assert_int_le(probe_ttl_ms(scene.probe, "k"), 120000);
    scene_wait_ms(89999);
    command_expect_silence(run);
    expect_taken("k");
    scene_follow_waits();
    command_expect(run, "still running after 90s (-k)\n");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* If the lease cannot be extended, it takes precedence over -k. */
START_TEST(test_lease_that_was_not_extended)
{
    struct command *run =
        rlock_start("run", "--max-hold", "10m", "-k", "3h", "k", "sh", "-c", STUBBORN, NULL);
    (void)read_pid(run);
    scene_stop_redis();
    scene_pass_ms(10 * 60000);
    command_expect(run, "got TERM\n");
    scene_pass_ms(49 * 60000);
    command_expect(run, "because the lease of \"k\" is about to expire (-t)\n");
    scene_continue_redis();
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_background_process_is_terminated)
{
    struct command *run = rlock_start("run", "-q", "--max-hold", "1m", "k", "sh", "-c",
                                      "sleep 600 >/dev/null 2>&1 & echo $!", NULL);
    pid_t pid = read_pid(run);
    ck_assert_int_eq(command_wait(run), 0);
    expect_taken("k");
    scene_pass_ms(60000);
    expect_free("k");
    ck_assert_int_ne(kill(pid, 0), 0);
}
END_TEST

START_TEST(test_limit_survives_a_restart)
{
    struct command *run =
        rlock_start("run", "--max-hold", "50s", "k", "sh", "-c", "echo up; exec sleep 600", NULL);
    command_expect(run, "up\n");
    scene_pass_ms(20000);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    int64_t left_ms = member_int(inspect("holder"), "max_hold_ms");
    ck_assert(left_ms > 0 && left_ms <= 30000);
    scene_pass_ms(30000); /* less than the session's grace, in case rlock has not reconnected yet */
    command_expect(run, "--max-hold 50s has expired\n");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_limit_without_a_daemon)
{
    struct command *run =
        rlock_start("run", "--max-hold", "1m", "k", "sh", "-c", "echo $$; exec sleep 600", NULL);
    pid_t pid = read_pid(run);
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pass_ms(61000);
    command_expect(run, "--max-hold 1m has expired\n");
    AWAIT(kill(pid, 0) != 0);
    rlockd_signal(scene.rlockd, SIGCONT);
    command_expect_end(run);
    ck_assert_ptr_null(strstr(run->said, "has expired")); /* the loss is reported only once */
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* The limit ends the inner command, and the outer lock stays. */
START_TEST(test_nested)
{
    static const char script[] =
        "\"$0\" run --nested --max-hold 1m k sh -c 'echo $RLOCK_KEY; exec sleep 600'; echo $?; cat";
    struct command *run = rlock_start("run", "k", "sh", "-c", script, rlock_program(), NULL);
    ck_assert_str_eq(command_line(run), "k");
    scene_pass_ms(60000);
    ck_assert_str_eq(command_line(run), "rlock: the time limit of --max-hold 1m has expired");
    command_expect(run, "\n75\n");
    expect_taken("k");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_limit_of_the_daemon)
{
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis),
                     "timeout = 1m\n[lease]\nttl = 1h\n[lock]\nmax_hold = 1m\n");
    rlockd_reload(scene.rlockd);
    struct command *hold = rlock_start("hold", "k", NULL);
    command_expect(hold, "k ");
    scene_pass_ms(60000);
    command_expect(hold, "lost k: the time limit of the daemon's option lock.max_hold has expired");
    ck_assert_int_eq(command_wait(hold), 75);
}
END_TEST

Suite *test_rlock_max_hold_suite(void)
{
    Suite *suite = suite_create("rlock_max_hold");
    TCase *tcase = scene_case(suite, "max_hold", open_with_clock);
    tcase_add_test(tcase, test_command_that_ends_in_time);
    tcase_add_test(tcase, test_command_is_terminated);
    tcase_add_loop_test(tcase, test_first_signal, 0, 5);
    tcase_add_test(tcase, test_first_signal_after_a_cancellation);
    tcase_add_test(tcase, test_at_least_outlasts_the_limit);
    tcase_add_test(tcase, test_keys_stay_locked_until_the_kill);
    tcase_add_test(tcase, test_kill_after_is_longer_than_the_lease);
    tcase_add_test(tcase, test_lease_that_was_not_extended);
    tcase_add_test(tcase, test_background_process_is_terminated);
    tcase_add_test(tcase, test_limit_survives_a_restart);
    tcase_add_test(tcase, test_limit_without_a_daemon);
    tcase_add_test(tcase, test_nested);
    tcase_add_test(tcase, test_limit_of_the_daemon);
    tcase_add_test(scene_case(suite, "default_ttl", open_with_drift),
                   test_default_ttl_outlasts_90_seconds);
    return suite;
}
