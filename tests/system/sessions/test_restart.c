/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests librlock and `rlock run` when the real daemon is killed or stopped, and started again:
 * holders and waiting clients go on.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include "proto/rlock.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_restart_suite(void);

#define RESTART_MS AWAIT_MS_MAX

enum { RESTART_TIMES = 30, RESTART_CLIENTS = 4 };

/* librlock reads the machine's clock. The long timeout keeps a slow Redis from failing a call. */
static void restart_open(void)
{
    char extra[256], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "timeout = 1m\n[session]\njournal = %s\n",
                   scratch_path(path, "journal"));
    scene_open(extra);
}

static const int restart_signals[] = {SIGKILL, SIGTERM};

/* The clients can be busy. */
static void restart(int signo)
{
    rlockd_signal_busy(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static struct rlock_client *restart_client(void)
{
    struct rlock_client *client = NULL;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, RESTART_MS, &client), 0);
    return client;
}

/* A holder without a session may not have noticed the crash yet, so its permit is not free. */
START_TEST(test_permit_without_a_session_stays_taken)
{
    struct rlock_client *client = restart_client();
    struct rlock_options options = {.wait_ms = RLOCK_DEFAULT, .limit = 2};
    struct rlock *lock = NULL;
    client_call(scene_client(), "lock", "{'key':'k','limit':2}");
    ck_assert_int_eq(rlock_lock(client, "k", &options, RESTART_MS, &lock), 0);
    restart(SIGKILL);
    struct client *next = scene_client();
    AWAIT(client_stat(next, "redis_up") == 1);
    client_expect_error(next, client_ask(next, "try_lock", "{'key':'k','limit':2}"), 1, "held");
    const json_t *shown = client_call(next, "inspect", "{'key':'k'}");
    ck_assert_uint_eq(json_array_size(json_object_get(shown, "holders")), 1);
    ck_assert_int_eq(rlock_unlock(lock, RESTART_MS), 0);
    client_call(next, "replace", "{}");
    client_call(next, "list", "{}");
    client_expect_error(next, client_ask(next, "try_lock", "{'key':'k'}"), 1, "held");
    client_call(next, "lock", "{'key':'k','limit':2}");
    rlock_close(client);
}
END_TEST

START_TEST(test_locks_outlive_the_daemon)
{
    struct rlock_client *first = restart_client(), *second = restart_client();
    struct rlock *held = NULL, *waiting = NULL;
    ck_assert_int_eq(rlock_lock(first, "k", NULL, RESTART_MS, &held), 0);
    ck_assert_int_eq(rlock_lock_start(second, "k", NULL, &waiting), 0);
    for (int i = 0; i < 3; i++) {
        restart(restart_signals[_i]);
        ck_assert(rlock_valid(held));
        ck_assert_int_eq(rlock_refresh(held, 0, RESTART_MS), 0);
        ck_assert_int_eq(rlock_dispatch(second), 0);
        ck_assert_int_eq(rlock_state(waiting), RLOCK_WAITING);
    }
    ck_assert_int_eq(rlock_unlock(held, RESTART_MS), 0);
    while (rlock_state(waiting) == RLOCK_WAITING) {
        ck_assert_int_eq(rlock_wait(second, RESTART_MS), 0);
    }
    ck_assert(rlock_valid(waiting));
    ck_assert_int_gt(rlock_fence(waiting), rlock_fence(held));
    rlock_close(second);
    AWAIT(!probe_has(scene.probe, "k"));
    rlock_close(first);
}
END_TEST

START_TEST(test_run_goes_on)
{
    struct command *run = rlock_start("run", "k", "sh", "-c", "echo up; cat; exit 6", NULL);
    command_expect(run, "up\n");
    restart(restart_signals[_i]);
    restart(restart_signals[_i]);
    command_close_input(run);
    command_expect_end(run);
    ck_assert_msg(run->said_len == 0, "said: %s", run->said);
    ck_assert_int_eq(command_wait(run), 6);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* A process that takes the same key again and again: nobody else may have it while this one
 * believes that it holds it. It runs until it is killed or finds an error. */
static _Noreturn void restart_contend(const char *path)
{
    struct rlock_client *client = NULL;
    struct rlock_options options = {.wait_ms = RLOCK_FOREVER};
    while (rlock_open(scene.rlockd->socket_path, RESTART_MS, &client) != 0) {
        (void)poll(NULL, 0, 1); /* the daemon is already being restarted */
    }
    for (;;) {
        struct rlock *lock = NULL;
        ck_assert_int_eq(rlock_lock(client, "k", &options, RLOCK_FOREVER, &lock), 0);
        int fd = open(path, O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
        ck_assert_int_ge(fd, 0);
        ck_assert_int_eq(close(fd), 0);
        ck_assert(rlock_valid(lock));
        ck_assert_int_eq(unlink(path), 0);
        ck_assert_int_eq(rlock_unlock(lock, RESTART_MS), 0);
        rlock_free(lock);
    }
}

START_TEST(test_nothing_is_lost_under_load)
{
    char path[SCRATCH_PATH_CAP];
    pid_t pids[RESTART_CLIENTS];
    int status;
    (void)scratch_path(path, "held");
    for (int i = 0; i < RESTART_CLIENTS; i++) {
        pids[i] = scratch_fork();
        if (pids[i] == 0) {
            restart_contend(path);
        }
    }
    for (int i = 0; i < RESTART_TIMES; i++) {
        (void)poll(NULL, 0, i % 7); /* at a different moment each time */
        restart(restart_signals[_i]);
    }
    for (int i = 0; i < RESTART_CLIENTS; i++) {
        ck_assert_int_eq(waitpid(pids[i], &status, WNOHANG), 0);
        ck_assert_int_eq(kill(pids[i], SIGKILL), 0);
        ck_assert_int_eq(waitpid(pids[i], &status, 0), pids[i]);
    }
}
END_TEST

Suite *test_restart_suite(void)
{
    Suite *suite = suite_create("restart");
    TCase *tcase = scene_case(suite, "restart", restart_open);
    tcase_add_test(tcase, test_permit_without_a_session_stays_taken);
    tcase_add_loop_test(tcase, test_locks_outlive_the_daemon, 0, 2);
    tcase_add_loop_test(tcase, test_run_goes_on, 0, 2);
    tcase_add_loop_test(tcase, test_nothing_is_lost_under_load, 0, 2);
    return suite;
}
