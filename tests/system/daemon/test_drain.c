/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a daemon that gets SIGTERM together with its application, and has session.drain. The clock
 * stands still, so a drain ends only when the test lets time pass.
 */

#include "daemon/clients/drain.h"
#include "tests/lib/fixtures/session.h"
#include "tests/lib/real/command.h"

#include <sys/socket.h>

Suite *test_drain_suite(void);

enum { DRAIN_MS = 20000 };

static void open_scene(void)
{
    scene_open_still(scene_open, "[session]\ndrain = 20s\n");
    scene_close_clients();
}

/* No test reaches the end of this drain. */
static void open_scene_with_long_drain(void)
{
    scene_open_still(scene_open, "[session]\ndrain = 24h\n");
    scene_close_clients();
}

static void expect_exit(void)
{
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert(!client_can_connect(scene.rlockd->socket_path));
}

static void begin_drain(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    AWAIT(rlockd_log_has(scene.rlockd, "draining: "));
}

static void interrupt_drain(void)
{
    rlockd_signal(scene.rlockd, SIGINT);
    expect_exit();
}

static void await_quiet_end(void)
{
    scene_follow_waits();
    AWAIT(rlockd_log_has(scene.rlockd, "stopping"));
    expect_exit();
}

static const int stop_signals[] = {SIGTERM, SIGINT};

/* The job ends after the signal, and runs another locked step first. Nothing stays locked. */
START_TEST(test_job_ends_in_order)
{
    struct command *job =
        rlock_start("run", "leader", "--", "sh", "-c",
                    "echo runs; read x; \"$0\" run step -- echo step", rlock_program(), NULL);
    command_expect(job, "runs\n");
    begin_drain(stop_signals[_i]);
    command_type(job, "\n");
    command_expect(job, "step\n");
    ck_assert_int_eq(command_wait(job), 0);
    await_quiet_end();
    ck_assert(!probe_has(scene.probe, "leader"));
    ck_assert(!probe_has(scene.probe, "step"));
}
END_TEST

/* Holders are not warned, waiters are served, and leases are renewed. */
START_TEST(test_locks_work_as_usual)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    (void)client_call(holder, "lock", "{'key':'k','ttl_ms':9000}");
    int id = client_ask_lock(waiter, "k");
    begin_drain(SIGTERM);
    for (int i = 0; i < 3; i++) {
        int64_t n_calls = scene_lock_calls();
        scene_pass_ms(4000);
        ck_assert_int_gt(scene_lock_calls(), n_calls);
    }
    scene_follow_waits();
    (void)client_call(holder, "unlock", "{'key':'k'}");
    (void)client_expect_result(waiter, id);
    (void)client_call(waiter, "unlock", "{'key':'k'}");
    interrupt_drain();
}
END_TEST

/* As under php-fpm: there is no connection at the signal, nor between the requests. Each request
 * has its own key, because the daemon can release a lock after the clock has moved on. The key
 * would then stay free for other programs (handoff.h), until the stopped clock moves again. */
START_TEST(test_connection_for_each_request)
{
    static const char *const keys[] = {"a", "b", "c"};
    begin_drain(SIGTERM);
    for (int i = 0; i < 3; i++) {
        scene_pass_ms(DRAIN_QUIET_MS - 1);
        struct client *client = scene_client();
        (void)client_lock(client, keys[i]);
        session_cut(client);
    }
    await_quiet_end();
}
END_TEST

static void stay_connected(void)
{
    client_expect_nothing(scene_client());
}

static void leave_session(void)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)client_lock(client, "k");
    session_cut(client);
}

static void take_lock(void)
{
    free(rlock_says(0, "take", "--for", "1h", "k", NULL));
}

static void (*const kinds_of_clients[])(void) = {stay_connected, leave_session, take_lock};

START_TEST(test_client_that_stays)
{
    kinds_of_clients[_i]();
    begin_drain(SIGTERM);
    for (int passed_ms = 0; passed_ms + 2 * DRAIN_QUIET_MS < DRAIN_MS;) {
        scene_pass_ms(2 * DRAIN_QUIET_MS);
        passed_ms += 2 * DRAIN_QUIET_MS;
        ck_assert_int_eq(rlock_status("ping", NULL), 0);
    }
    scene_pass_ms(2 * DRAIN_QUIET_MS);
    expect_exit();
    ck_assert(rlockd_log_has(scene.rlockd, "not all clients have gone"));
}
END_TEST

/* A lock that outlasts the drain is kept for the next daemon, as at any other stop. */
START_TEST(test_lock_outlasts_the_drain)
{
    struct session_name name;
    (void)session_lock(session_client(&name, SESSION_LONG_MS), 1, "k");
    begin_drain(SIGTERM);
    interrupt_drain();
    ck_assert(probe_has(scene.probe, "k"));

    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), "");
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    (void)client_call(session_return(name), "unlock", "{'key':'k'}");
}
END_TEST

START_TEST(test_other_signals_change_nothing)
{
    struct client *client = scene_client();
    client_expect_nothing(client);
    begin_drain(SIGTERM);
    rlockd_signal(scene.rlockd, SIGTERM);
    rlockd_signal(scene.rlockd, SIGHUP);
    rlockd_signal(scene.rlockd, SIGUSR2);
    AWAIT(rlockd_log_has(scene.rlockd, "replace: the daemon is stopping"));
    (void)client_expect_error(client, client_ask(client, "replace", "{}"), 8, "cancelled");
    client_expect_nothing(scene_client());
    interrupt_drain();
    ck_assert(!rlockd_log_has(scene.rlockd, "reloaded"));
}
END_TEST

START_TEST(test_systemd_waits_for_the_drain)
{
    char text[512] = "";
    rlockd_receive_status(scene.rlockd);
    begin_drain(SIGTERM);
    while (strcmp(text, "EXTEND_TIMEOUT_USEC=24000000") != 0) {
        ssize_t len = recv(scene.rlockd->notify_fd, text, sizeof(text) - 1, 0);
        ck_assert_int_gt(len, 0);
        text[len] = '\0';
    }
    interrupt_drain();
}
END_TEST

Suite *test_drain_suite(void)
{
    Suite *suite = suite_create("system: drain");
    TCase *tcase = scene_case(suite, "clients go", open_scene_with_long_drain);
    tcase_add_loop_test(tcase, test_job_ends_in_order, 0, 2);
    tcase_add_test(tcase, test_connection_for_each_request);
    tcase = scene_case(suite, "clients stay", open_scene);
    tcase_add_test(tcase, test_locks_work_as_usual);
    tcase_add_loop_test(tcase, test_client_that_stays, 0, 3);
    tcase_add_test(tcase, test_lock_outlasts_the_drain);
    tcase_add_test(tcase, test_other_signals_change_nothing);
    tcase_add_test(tcase, test_systemd_waits_for_the_drain);
    return suite;
}
