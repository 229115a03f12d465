/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run` and `rlock hold` when the lock is at risk or lost. The command must do nothing
 * after its lock has run out. The test advances the clock, and the ttl is so long that each step
 * leaves more time than AWAIT_MS_MAX. test_rlock_time.c tests the exact times.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_rlock_loss_suite(void);

#define LOSS_TTL "5h"
enum {
    LOSS_TTL_MS = 5 * 3600000,
    LOSS_SURE_MS = LOSS_TTL_MS * 99 / 100 - 2,
    LOSS_KILL_LEAD_MS = LOSS_TTL_MS / 100
};

#define LOSS_ECHO "echo up; exec cat"
#define LOSS_IGNORE_TERM "trap '' TERM; "
/* The child prints "up". If it started after SIGTERM, the shell's trap would wait for it. */
#define LOSS_OBEY_TERM "trap 'exit 0' TERM; (" LOSS_ECHO ")"

/* Processes that are started from here on get the clock. */
static void loss_open(void)
{
    scene.clock = shifted_clock_begin();
    scene_open_without_sessions();
}

static void loss_open_with_sessions(void)
{
    scene.clock = shifted_clock_begin();
    scene_open_default();
}

/* Lets the time pass until then. */
static void loss_pass_to_ms(int64_t at_ms)
{
    scene_pass_ms(at_ms - scene_now_ms());
}

/* The last instant at which the lock on k is certain without another renewal. */
static int64_t loss_valid_until_ms(void)
{
    json_t *result = client_call(scene_client(), "inspect", "{'key':'k'}");
    const json_t *lease = json_object_get(result, "lease");
    ck_assert_ptr_nonnull(lease);
    return scene_now_ms() + member_int(lease, "remaining_ms");
}

/* The command must copy its input to its output. */
static void loss_expect_life(struct command *run)
{
    command_type(run, "alive\n");
    command_expect(run, "alive\n");
}

/* Stops Redis until the lock is at risk. Returns the instant at which the lock runs out. */
static int64_t loss_put_at_risk(struct command *run)
{
    scene_stop_redis();
    int64_t valid_until_ms = loss_valid_until_ms();
    scene_pass_ms(LOSS_TTL_MS * 6 / 10);
    command_expect(run, "at risk");
    return valid_until_ms;
}

/* A command that only SIGKILL can end is dead before its lock runs out, and not much earlier. */
static void loss_expect_death(struct command *run, int64_t valid_until_ms)
{
    loss_pass_to_ms(valid_until_ms - 5 * LOSS_KILL_LEAD_MS);
    command_expect(run, "sent SIGTERM");
    loss_expect_life(run);
    loss_pass_to_ms(valid_until_ms - LOSS_KILL_LEAD_MS / 2);
    command_expect_end(run);
    ck_assert_int_lt(scene_now_ms(), valid_until_ms);
    ck_assert_int_eq(command_wait(run), 75);
}

START_TEST(test_redis_stops_and_the_command_ignores_term)
{
    struct command *run =
        rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_IGNORE_TERM LOSS_ECHO, NULL);
    command_expect(run, "up");
    loss_expect_death(run, loss_put_at_risk(run));
    scene_continue_redis();
}
END_TEST

START_TEST(test_redis_stops_and_the_command_obeys)
{
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_OBEY_TERM, NULL);
    command_expect(run, "up");
    int64_t valid_until_ms = loss_put_at_risk(run);
    loss_pass_to_ms(valid_until_ms - LOSS_TTL_MS * 35 / 100);
    loss_expect_life(run);
    loss_pass_to_ms(valid_until_ms - LOSS_TTL_MS * 28 / 100); /* TERM is due at 70% of the ttl */
    ck_assert_int_eq(command_wait(run), 75); /* even if the command exits with another status */
    scene_continue_redis();
}
END_TEST

/* Whatever the command does with SIGTERM, the history and a counter say that it was terminated. */
START_TEST(test_terminated_job_is_recorded)
{
    static const char *const scripts[] = {LOSS_ECHO, LOSS_OBEY_TERM};
    ck_assert_int_eq(rlock_status("run", "other", "false", NULL), 1);
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", scripts[_i], NULL);
    command_expect(run, "up");
    loss_pass_to_ms(loss_put_at_risk(run) - LOSS_TTL_MS * 28 / 100);
    ck_assert_int_eq(command_wait(run), 75);
    AWAIT(scene_stat("unlocks") + scene_stat("abandoned") == 2);
    char *history = rlock_says(0, "history", "k", NULL);
    ck_assert_msg(strstr(history, " exit=75 ") != NULL, "%s", history);
    ck_assert_int_eq(scene_stat("jobs_terminated"), 1);
    free(history);
    scene_continue_redis();
}
END_TEST

/* The daemon reads the unlock only after rlock has ended. */
START_TEST(test_terminated_job_is_recorded_by_a_daemon_that_hung)
{
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_ECHO, NULL);
    command_expect(run, "up");
    rlockd_signal(scene.rlockd, SIGSTOP);
    command_await_stop(scene.rlockd->pid);
    scene_pass_ms(LOSS_TTL_MS * 8 / 10);
    ck_assert_int_eq(command_wait(run), 75);
    rlockd_signal(scene.rlockd, SIGCONT);
    AWAIT(!probe_has(scene.probe, "k"));
    ck_assert_int_eq(scene_stat("jobs_terminated"), 1);
}
END_TEST

START_TEST(test_job_of_a_killed_rlock_is_no_success)
{
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_OBEY_TERM, NULL);
    command_expect(run, "up");
    command_signal(run, SIGKILL);
    AWAIT(scene_stat("unlocks") == 1);
    ck_assert_int_eq(command_wait_signal(run), SIGKILL);
    char *history = rlock_says(0, "history", "k", NULL);
    ck_assert_msg(strstr(history, " exit=75 ") != NULL, "%s", history);
    free(history);
}
END_TEST

START_TEST(test_redis_comes_back_in_time)
{
    struct command *run =
        rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", "echo up; cat; exit 6", NULL);
    command_expect(run, "up");
    (void)loss_put_at_risk(run);
    scene_continue_redis();
    command_expect(run, "safe again");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 6);
}
END_TEST

START_TEST(test_daemon_is_killed)
{
    struct command *run =
        rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_IGNORE_TERM LOSS_ECHO, NULL);
    command_expect(run, "up");
    rlockd_signal(scene.rlockd, SIGKILL);
    loss_expect_death(run, scene_now_ms() + LOSS_SURE_MS); /* the last renewal was before */
    (void)rlockd_wait(scene.rlockd);
}
END_TEST

START_TEST(test_daemon_is_killed_and_the_command_ends_in_time)
{
    struct command *run =
        rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", "echo up; cat; exit 6", NULL);
    command_expect(run, "up");
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    command_expect(run, "the daemon has gone");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 6);
}
END_TEST

START_TEST(test_daemon_hangs)
{
    struct command *run =
        rlock_start("run", "-t", LOSS_TTL, "k", "sh", "-c", LOSS_IGNORE_TERM LOSS_ECHO, NULL);
    command_expect(run, "up");
    rlockd_signal(scene.rlockd, SIGSTOP);
    loss_expect_death(run, scene_now_ms() + LOSS_SURE_MS);
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

START_TEST(test_daemon_is_told_to_stop)
{
    struct command *run = rlock_start(
        "run", "k", "sh", "-c", "trap 'exit 0' TERM; echo up; while :; do sleep 0.01; done", NULL);
    command_expect(run, "up");
    scene_stop_clock(); /* the daemon waits for the unlock */
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(command_wait(run), 75);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert(!probe_has(scene.probe, "k")); /* the command has ended, so the lock was given back */
}
END_TEST

/* A daemon that stops lets the lease run out. The command must not outlive the lease, whatever -k
 * says. */
START_TEST(test_daemon_is_told_to_stop_and_the_command_ignores_term)
{
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "-k", "1d", "k", "sh", "-c",
                                      LOSS_IGNORE_TERM LOSS_ECHO, NULL);
    command_expect(run, "up");
    rlockd_signal(scene.rlockd, SIGTERM);
    command_expect(run, "lost k"); /* it renews nothing any more */
    loss_expect_death(run, scene_now_ms() + LOSS_SURE_MS);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

/* Another process might have the key already, so the end of the lease does not shorten -k. */
START_TEST(test_lock_is_deleted)
{
    struct command *run = rlock_start("run", "-t", LOSS_TTL, "-k", "10h", "k", "sh", "-c",
                                      LOSS_IGNORE_TERM LOSS_ECHO, NULL);
    command_expect(run, "up");
    ck_assert_int_eq(probe_do(scene.probe, "DEL k"), 1);
    scene_pass_ms(LOSS_TTL_MS / 3); /* the next renewal finds out */
    command_expect(run, "lost k");
    command_expect(run, "sent SIGTERM");
    scene_pass_ms(LOSS_TTL_MS);
    (void)poll(NULL, 0, 100); /* gives rlock the chance to kill too early */
    loss_expect_life(run);
    scene_pass_ms(LOSS_TTL_MS);
    command_expect(run, "still running after 10h (-k)");
    command_expect_end(run);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_whole_group_ends_with_the_lock)
{
    /* The command ends at SIGTERM; its child does not, and must not outlive the lock. */
    struct command *run = rlock_start(
        "run", "-k", "0.3", "k", "sh", "-c",
        "sh -c \"trap '' TERM; echo up; sleep 600 >/dev/null & wait; sleep 600\" & wait", NULL);
    command_expect(run, "up");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect(run, "lost k");
    command_expect_end(run);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* A group of zombies counts as ended, as in a container whose first process does not reap
 * orphans. */
START_TEST(test_dead_group_is_not_waited_for)
{
    struct command *run;
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    run = rlock_start("run", "-t1h", "-k10m", "k", "sh", "-c", "sleep 600 & echo up; wait", NULL);
    command_expect(run, "up");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_stopped_command_is_told_too)
{
    struct command *run =
        rlock_start("run", "-t1h", "-k10m", "k", "sh", "-c",
                    "trap 'echo told; exit' TERM; echo $$; kill -STOP $$; sleep 600", NULL);
    command_await_stop((pid_t)atol(command_line(run)));
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect(run, "told\n");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* --- hold ------------------------------------------------------------------------------------- */

/* A pipe that is open and empty at the grant counts without --stdin, too. */
START_TEST(test_hold_until_stdin_ends)
{
    struct command *hold = rlock_start("hold", _i == 0 ? "--stdin" : "-x", "k", NULL);
    const char *line = command_line(hold);
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "k %lld",
             (long long)member_int(client_call(scene_client(), "inspect", "{'key':'k'}"), "fence"));
    ck_assert_str_eq(line, wanted);
    command_type(hold, "anything\n");
    command_close_input(hold);
    ck_assert_int_eq(command_wait(hold), 0);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
}
END_TEST

/* Input that is meant for others: a closed pipe, a closed one with data, an open one with data. */
static const struct {
    const char *data;
    bool is_closed;
} loss_inputs[] = {{"", true}, {"next\n", true}, {"next\n", false}};

/* The status 75 shows that rlock has held the lock until it was forced open. */
START_TEST(test_hold_ignores_an_inherited_pipe)
{
    const char *argv[] = {"sh", "-c", "\"$0\" hold k; echo status $?; cat", rlock_program(), NULL};
    struct client *client = scene_client();
    client_lock(client, "k");
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *script = command_start(argv);
    command_type(script, loss_inputs[_i].data);
    if (loss_inputs[_i].is_closed) {
        command_close_input(script);
    }
    client_call(client, "unlock", "{'key':'k'}");
    command_expect(script, "k ");
    if (!loss_inputs[_i].is_closed) {
        command_close_input(script);
    }
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    client_call(client, "force_unlock", "{'key':'k'}");
    command_expect(script, "status 75\n");
    command_expect(script, loss_inputs[_i].data);
    ck_assert_int_eq(command_wait(script), 0);
}
END_TEST

/* Node.js gives its children a socket, and ends it with shutdown(2). */
START_TEST(test_hold_follows_a_socket_without_reading)
{
    static const char script[] = "use Socket;"
                                 "socketpair(NEAR, FAR, AF_UNIX, SOCK_STREAM, 0);"
                                 "open(STDIN, '<&FAR');"
                                 "open(HOLD, '-|', $ARGV[0], 'hold', 'k');"
                                 "$grant = <HOLD>;"
                                 "syswrite(NEAR, \"next\\n\");"
                                 "shutdown(NEAR, SHUT_WR);"
                                 "close(HOLD);"
                                 "print(\"status $?, \", <FAR>);";
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *perl =
        command_start((const char *[]){"perl", "-e", script, rlock_program(), NULL});
    ck_assert_str_eq(command_line(perl), "status 0, next");
    ck_assert_int_eq(command_wait(perl), 0);
}
END_TEST

START_TEST(test_hold_until_a_signal)
{
    const char *argv[] = {"sh", "-c", "exec \"$0\" hold k </dev/null", rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *hold = command_start(argv); /* as in the background, where there is no input */
    command_expect(hold, "k ");
    ck_assert_int_eq(scene_stat("leases_held"), 1);
    command_signal(hold, SIGTERM);
    ck_assert_int_eq(command_wait(hold), 0);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
}
END_TEST

/* The pidfile exists before rlock reports the lock, and is gone before others can get it. */
START_TEST(test_hold_with_a_pidfile)
{
    char path[SCRATCH_PATH_CAP], line[32] = "";
    struct command *hold =
        rlock_start("hold", "--pidfile", scratch_path(path, "hold.pid"), "k", NULL);
    command_expect(hold, "k ");
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_ptr_nonnull(fgets(line, sizeof(line), file));
    fclose(file);
    ck_assert_int_eq(strtol(line, NULL, 10), hold->pid);
    command_signal(hold, SIGTERM);
    ck_assert_int_eq(command_wait(hold), 0);
    ck_assert_int_eq(access(path, F_OK), -1);
    ck_assert_int_eq(rlock_status("hold", "--pidfile", "/nowhere/hold.pid", "k", NULL), 74);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
}
END_TEST

/* If the lock was lost, the pidfile is left for the next holder. */
START_TEST(test_hold_with_the_pidfile_of_the_next_one)
{
    char path[SCRATCH_PATH_CAP];
    struct command *hold =
        rlock_start("hold", "--pidfile", scratch_path(path, "hold.pid"), "k", NULL);
    command_expect(hold, "k ");
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "%d\n", (int)getpid());
    fclose(file);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(hold), 75);
    ck_assert_int_eq(access(path, F_OK), 0);
}
END_TEST

/* This also works if the parent ignores the signal that tells rlock of it. */
START_TEST(test_hold_until_its_parent_ends)
{
    const char *argv[] = {
        "sh", "-c", "trap '' TERM; \"$0\" hold --die-with-parent k; :", rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *shell = command_start(argv);
    command_expect(shell, "k ");
    command_signal(shell, SIGKILL);
    command_expect_end(shell); /* which rlock has open, too */
    ck_assert_int_eq(command_wait_signal(shell), SIGKILL);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
}
END_TEST

START_TEST(test_hold_not_got)
{
    struct command *hold;
    client_lock(scene_client(), "k");
    ck_assert_int_eq(rlock_status("hold", "-n", "k", NULL), 1);
    hold = rlock_start("hold", "k", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    command_signal(hold, SIGINT);
    ck_assert_int_eq(command_wait(hold), 130);
    AWAIT(scene_stat("claims_waiting") == 0);
}
END_TEST

START_TEST(test_hold_lost)
{
    struct command *hold = rlock_start("hold", "k", NULL);
    command_expect(hold, "k ");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(hold), 75);
    hold = rlock_start("hold", "k", NULL);
    command_expect(hold, "k ");
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    ck_assert_int_eq(command_wait(hold), 75);
}
END_TEST

Suite *test_rlock_loss_suite(void)
{
    Suite *suite = suite_create("rlock_loss");
    TCase *tcase = scene_case(suite, "risk", loss_open);
    tcase_add_test(tcase, test_redis_stops_and_the_command_ignores_term);
    tcase_add_test(tcase, test_redis_stops_and_the_command_obeys);
    tcase_add_test(tcase, test_redis_comes_back_in_time);
    tcase_add_test(tcase, test_daemon_is_killed);
    tcase_add_test(tcase, test_daemon_is_killed_and_the_command_ends_in_time);
    tcase_add_test(tcase, test_daemon_hangs);
    tcase_add_test(tcase, test_daemon_is_told_to_stop);
    tcase_add_test(tcase, test_daemon_is_told_to_stop_and_the_command_ignores_term);
    tcase = scene_case(suite, "history", loss_open_with_sessions);
    tcase_add_loop_test(tcase, test_terminated_job_is_recorded, 0, 2);
    tcase_add_test(tcase, test_terminated_job_is_recorded_by_a_daemon_that_hung);
    tcase_add_test(tcase, test_job_of_a_killed_rlock_is_no_success);
    tcase = scene_case(suite, "loss", loss_open);
    tcase_add_test(tcase, test_lock_is_deleted);
    tcase_add_test(tcase, test_whole_group_ends_with_the_lock);
    tcase_add_test(tcase, test_dead_group_is_not_waited_for);
    tcase_add_test(tcase, test_stopped_command_is_told_too);
    tcase = scene_case(suite, "hold", loss_open);
    tcase_add_loop_test(tcase, test_hold_until_stdin_ends, 0, 2);
    tcase_add_loop_test(tcase, test_hold_ignores_an_inherited_pipe, 0, 3);
    tcase_add_test(tcase, test_hold_follows_a_socket_without_reading);
    tcase_add_test(tcase, test_hold_until_a_signal);
    tcase_add_test(tcase, test_hold_with_a_pidfile);
    tcase_add_test(tcase, test_hold_with_the_pidfile_of_the_next_one);
    tcase_add_test(tcase, test_hold_until_its_parent_ends);
    tcase_add_test(tcase, test_hold_not_got);
    tcase_add_test(tcase, test_hold_lost);
    return suite;
}
