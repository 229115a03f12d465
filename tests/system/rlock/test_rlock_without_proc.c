/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run` where /proc and /dev are empty, as in a chroot. A job's output ends when the
 * last of its processes has ended.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_without_proc_suite(void);

/* A background process that runs until the test closes its input. Unlike sh, Bash can start it
 * without /dev/null. */
#define LEFTOVER "cat <&0 &"
/* A job with such a process in another process group. */
#define OUT_OF_REACH "setsid sh -c 'echo ready; exec cat' <&0 & wait"

static void bare_open(void)
{
    skip_if_instrumented(); /* a sanitizer needs /proc */
    if (system("unshare --map-root-user --mount mount -t tmpfs none /proc 2>/dev/null") != 0) {
        skip_for_lack_of("a user namespace");
    }
    scene_open_default();
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
}

/* rlock also inherits its output as descriptor 3. */
static struct command *bare_run_with(const char *options, const char *job)
{
    static const char script[] = "mount -t tmpfs none /proc; mount -t tmpfs none /dev;"
                                 "exec \"$0\" run $2 k bash -c \"$1\" 3>&1";
    return command_start((const char *[]){"unshare", "--map-root-user", "--mount", "sh", "-euc",
                                          script, rlock_program(), job, options, NULL});
}

static struct command *bare_run(const char *job)
{
    return bare_run_with("-k 100ms", job);
}

static pid_t bare_read_pid(struct command *run)
{
    const char *line = command_line(run);
    ck_assert_ptr_nonnull(line);
    pid_t pid = (pid_t)strtol(line, NULL, 10);
    ck_assert_msg(pid > 1, "%s", line);
    return pid;
}

/* Keeps the job's input open after command_wait(). */
static int bare_keep_input(const struct command *run)
{
    return dup(run->in_fd);
}

START_TEST(test_leftovers_keep_the_lock_but_not_the_output)
{
    struct command *run = bare_run("exec >&- 2>&- 3>&-; read -r <&0 &");
    int input = bare_keep_input(run);
    command_expect_end(run);
    ck_assert_int_eq(command_wait(run), 0);
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    close(input);
    ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
}
END_TEST

START_TEST(test_background_work_of_a_job_is_awaited)
{
    struct command *run = bare_run_with("--verbose --once-per 1d", "read -r <&0 &");
    command_expect(run, "k stays locked");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_a_loss_ends_leftovers)
{
    struct command *run = bare_run(LEFTOVER "echo $$");
    pid_t command = bare_read_pid(run);
    AWAIT(kill(command, 0) != 0);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect_end(run);
    (void)command_wait(run); /* rlock might have ended before the loss */
}
END_TEST

START_TEST(test_a_cancelled_job_ends_stubborn_leftovers)
{
    struct command *run = bare_run("trap '' TERM;" LEFTOVER "trap - TERM; echo ready; wait");
    command_expect(run, "ready\n");
    command_signal(run, SIGTERM);
    command_expect_end(run);
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

START_TEST(test_a_killed_keeper_ends_the_job)
{
    struct command *run = bare_run(LEFTOVER "echo $PPID; wait");
    pid_t keeper = bare_read_pid(run);
    idle_kill(keeper, SIGKILL);
    command_expect_end(run);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_a_process_out_of_reach_is_reported)
{
    struct command *run = bare_run(OUT_OF_REACH);
    command_expect(run, "ready\n");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_expect(run, "without /proc");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_a_cancelled_job_reports_it_too)
{
    struct command *run = bare_run(OUT_OF_REACH);
    command_expect(run, "ready\n");
    command_signal(run, SIGTERM);
    command_expect(run, "without /proc");
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

Suite *test_rlock_without_proc_suite(void)
{
    Suite *suite = suite_create("rlock_without_proc");
    TCase *tcase = scene_case(suite, "without_proc", bare_open);
    tcase_add_test(tcase, test_leftovers_keep_the_lock_but_not_the_output);
    tcase_add_test(tcase, test_background_work_of_a_job_is_awaited);
    tcase_add_test(tcase, test_a_loss_ends_leftovers);
    tcase_add_test(tcase, test_a_cancelled_job_ends_stubborn_leftovers);
    tcase_add_test(tcase, test_a_killed_keeper_ends_the_job);
    tcase_add_test(tcase, test_a_process_out_of_reach_is_reported);
    tcase_add_test(tcase, test_a_cancelled_job_reports_it_too);
    return suite;
}
