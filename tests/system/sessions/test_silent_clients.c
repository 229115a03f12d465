/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how long the daemon keeps the locks of a client that does not notice the end of its
 * connection, because it is working.
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_silent_clients_suite(void);

enum {
    SILENT_GRACE_MS = 1000,
    SILENT_TTL_MS = 600000,
    SILENT_STRIDE_MS = SILENT_TTL_MS / 2, /* a renewal is due after it */
};

static const int silent_signals[] = {SIGTERM, SIGKILL};

static void silent_stop(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
}

static void silent_start(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void silent_restart(int signo)
{
    silent_stop(signo);
    silent_start();
}

static void silent_replace(void)
{
    (void)client_query(scene_client(), "replace");
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* The rest of the lease as the daemon knows it. The lock of "k" must be held. */
static int64_t silent_remaining_ms(struct client *client)
{
    const json_t *key = client_call(client, "inspect", "{'key':'k'}");
    ck_assert_str_eq(member_text(key, "state"), "held");
    return member_int(json_object_get(key, "lease"), "remaining_ms");
}

/* Lets time pass, in which the daemon must renew the lock. */
static void silent_pass_renewals(int n_renewals)
{
    struct client *client = scene_client();
    for (int i = 0; i < n_renewals; i++) {
        scene_pass_ms(SILENT_STRIDE_MS);
        AWAIT(silent_remaining_ms(client) > SILENT_STRIDE_MS);
    }
}

static void silent_expect_held(void)
{
    struct client *other = scene_client();
    client_expect_nothing(other); /* the daemon has seen the time */
    (void)client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
}

static void silent_expect_free(void)
{
    struct client *client = scene_client();
    AWAIT(client_stat(client, "abandoned") == 1 && !probe_has(scene.probe, "k"));
}

/* Returns the lock's valid_until_ms. */
static int64_t silent_lock(struct client *client, bool until_exit)
{
    (void)client_call(client, "hello", "{'name':'" NAMED_NAME "','grace_ms':%d}", SILENT_GRACE_MS);
    client_tell(client, "hello", "{'until_exit':%s}", until_exit ? "true" : "false");
    named_ask(client, 1, "lock", "{'key':'k','ttl_ms':%d,'renewed':false}", SILENT_TTL_MS);
    return member_int(client_expect_result(client, 1), "valid_until_ms");
}

/* Starts a process that locks "k" with `until_exit`, and never reads again. */
static pid_t silent_fork(void)
{
    int fds[2];
    char byte = 0;
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        (void)silent_lock(scene_client(), /* until_exit= */ true);
        ck_assert_int_eq(write(fds[1], &byte, 1), 1);
        for (;;) {
            (void)pause();
        }
    }
    ck_assert_int_eq(close(fds[1]), 0);
    ck_assert_int_eq(read(fds[0], &byte, 1), 1);
    ck_assert_int_eq(close(fds[0]), 0);
    return pid;
}

static void silent_kill(pid_t pid)
{
    idle_kill(pid, SIGKILL);
    ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
}

/* --- the validity that the client was told ---------------------------------------------------- */

static void silent_expect_held_until(int64_t valid_until_ms)
{
    silent_pass_renewals(1);
    scene_pass_ms(valid_until_ms - 1 - scene_now_ms());
    silent_expect_held();
    scene_pass_ms(1);
    silent_expect_free();
}

START_TEST(test_a_restart_keeps_the_validity)
{
    int64_t valid_until_ms = silent_lock(scene_client(), /* until_exit= */ false);
    silent_restart(silent_signals[_i]);
    silent_replace();
    silent_expect_held_until(valid_until_ms);
}
END_TEST

/* The daemon drops the connection, because the client does not read its replies. */
START_TEST(test_a_dropped_connection_keeps_the_validity)
{
    static const char request[] = "{\"jsonrpc\":\"2.0\",\"id\":null,\"method\":\"stats\"}\n";
    struct client *client = scene_client();
    int64_t valid_until_ms = silent_lock(client, /* until_exit= */ false);
    while (send(client_fd(client), request, sizeof(request) - 1, MSG_NOSIGNAL) > 0) {
    }
    AWAIT(scene_stat("connections_dropped") == 1);
    silent_expect_held_until(valid_until_ms);
}
END_TEST

START_TEST(test_the_client_can_return_while_its_lock_is_valid)
{
    (void)silent_lock(scene_client(), /* until_exit= */ false);
    silent_restart(SIGKILL);
    silent_pass_renewals(1);
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    (void)client_expect_result(client, 1);
}
END_TEST

/* --- until_exit ------------------------------------------------------------------------------- */

START_TEST(test_the_session_lasts_as_long_as_its_process)
{
    pid_t pid = silent_fork();
    silent_replace();
    silent_restart(silent_signals[_i]);
    silent_pass_renewals(3);
    silent_replace();
    silent_pass_renewals(3);
    silent_restart(silent_signals[_i]);
    silent_pass_renewals(3);
    silent_expect_held();
    silent_kill(pid);
    silent_expect_free();
}
END_TEST

START_TEST(test_the_process_ends_while_no_daemon_runs)
{
    pid_t pid = silent_fork();
    silent_stop(SIGKILL);
    silent_kill(pid);
    silent_start();
    silent_expect_free();
}
END_TEST

START_TEST(test_closing_still_ends_the_session)
{
    struct client *client = scene_client();
    (void)silent_lock(client, /* until_exit= */ true);
    client_close(client);
    silent_expect_free();
}
END_TEST

static long silent_uptime_s(void)
{
    struct sysinfo info;
    ck_assert_int_eq(sysinfo(&info), 0);
    return info.uptime;
}

/* Starts a process with this pid, which ends when `fds[1]` is closed. */
static void silent_reuse_pid(pid_t pid, const int fds[2])
{
    char byte;
    struct clone_args args = {
        .exit_signal = SIGCHLD, .set_tid = (uintptr_t)&pid, .set_tid_size = 1};
    long child = syscall(SYS_clone3, &args, sizeof(args));
    if (child == 0) {
        (void)close(fds[1]);
        _exit((int)read(fds[0], &byte, 1));
    }
    if (child < 0 && (errno == EPERM || errno == ENOSYS)) {
        skip_for_lack_of("the right to choose a pid");
    }
    ck_assert_int_eq(child, pid);
}

/* As in a container that is restarted with its journal. The kernel dates a process in real time. */
START_TEST(test_another_process_with_the_pid_keeps_nothing)
{
    int fds[2];
    skip_unless_root();
    pid_t pid = silent_fork();
    silent_stop(SIGKILL);
    long stopped_at_s = silent_uptime_s();
    AWAIT(silent_uptime_s() > stopped_at_s + 1);
    silent_kill(pid);
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    silent_reuse_pid(pid, fds);
    silent_start();
    silent_pass_renewals(1);
    scene_pass_ms(SILENT_STRIDE_MS);
    silent_expect_free();
    silent_kill(pid);
}
END_TEST

/* --- an orderly exit -------------------------------------------------------------------------- */

static void silent_open_resting(void)
{
    scene_open_still(scene_open, "[lock]\nrest_after_loss = 1h\n");
}

static struct client *silent_lock_and_begin_exit(void)
{
    struct client *client = scene_client();
    (void)silent_lock(client, /* until_exit= */ true);
    client_tell(client, "hello", "{'exiting':true}");
    client_expect_nothing(client);
    return client;
}

START_TEST(test_an_orderly_exit_keeps_the_lock_and_is_no_crash)
{
    struct client *client = silent_lock_and_begin_exit();
    silent_replace();
    silent_expect_held();
    client_close(client);
    silent_expect_free();
}
END_TEST

START_TEST(test_an_orderly_exit_does_not_excuse_the_next_connection)
{
    (void)silent_lock_and_begin_exit();
    struct client *next = scene_client(), *other = scene_client();
    (void)client_call(next, "hello", "{'name':'" NAMED_NAME "'}");
    client_close(next);
    AWAIT(member_is(client_call(other, "inspect", "{'key':'k'}"), "state", "resting"));
}
END_TEST

Suite *test_silent_clients_suite(void)
{
    Suite *suite = suite_create("silent_clients");
    TCase *tcase = scene_case(suite, "silent", scene_open_still_default);
    tcase_add_loop_test(tcase, test_a_restart_keeps_the_validity, 0, 2);
    tcase_add_test(tcase, test_a_dropped_connection_keeps_the_validity);
    tcase_add_test(tcase, test_the_client_can_return_while_its_lock_is_valid);
    tcase_add_loop_test(tcase, test_the_session_lasts_as_long_as_its_process, 0, 2);
    tcase_add_test(tcase, test_the_process_ends_while_no_daemon_runs);
    tcase_add_test(tcase, test_closing_still_ends_the_session);
    tcase_add_test(tcase, test_another_process_with_the_pid_keeps_nothing);
    tcase = scene_case(suite, "exiting", silent_open_resting);
    tcase_add_test(tcase, test_an_orderly_exit_keeps_the_lock_and_is_no_crash);
    tcase_add_test(tcase, test_an_orderly_exit_does_not_excuse_the_next_connection);
    return suite;
}
