/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests clients that end in any way: killed, half-closed, in the middle of a request, or alive and
 * not reading. Their locks are passed on at once, and nothing of them stays.
 *
 * The clients that die here are processes of their own, which report through a pipe that they are
 * ready. The clock stands still, so a release that waited for a deadline would never come.
 */

#include "tests/lib/fixtures/scene.h"

#include <errno.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_death_suite(void);

enum { DEATH_ROUNDS = 10, DEATH_BURST = 50 };

struct victim {
    pid_t pid;
    pid_t heir_pid; /* a child of it that keeps its descriptors; 0: none */
};

enum death_manner { DEATH_QUIET = 1, DEATH_WITH_HEIR, DEATH_FLOODING };

static void death_flood(struct client *client)
{
    static const char ping[] = "{\"jsonrpc\":\"2.0\",\"method\":\"ping\"}\n";
    char many[100 * (sizeof(ping) - 1)];
    for (size_t i = 0; i < 100; i++) {
        memcpy(many + i * (sizeof(ping) - 1), ping, sizeof(ping) - 1);
    }
    for (;;) {
        client_send_bytes(client, many, sizeof(many));
    }
}

/* The process that will be killed: it takes the lock, reports, and waits. */
static _Noreturn void death_live(int tell_fd, enum death_manner manner)
{
    struct client *client = scene_client();
    struct victim self = {.pid = getpid()};
    (void)client_lock(client, "k");
    if (manner == DEATH_WITH_HEIR) {
        self.heir_pid = fork(); /* must survive the death of its parent */
        if (self.heir_pid == 0) {
            for (;;) {
                pause();
            }
        }
    }
    (void)!write(tell_fd, &self, sizeof(self));
    if (manner == DEATH_FLOODING) {
        death_flood(client);
    }
    for (;;) {
        pause();
    }
}

static struct victim death_bear(enum death_manner manner)
{
    struct victim victim;
    struct pollfd ready;
    int fds[2];
    ck_assert_int_eq(pipe(fds), 0);
    if (scratch_fork() == 0) {
        close(fds[0]);
        death_live(fds[1], manner);
    }
    close(fds[1]);
    ready = (struct pollfd){.fd = fds[0], .events = POLLIN};
    ck_assert_int_eq(poll(&ready, 1, AWAIT_MS_MAX), 1);
    ck_assert_int_eq(read(fds[0], &victim, sizeof(victim)), sizeof(victim));
    close(fds[0]);
    return victim;
}

static void death_kill(pid_t pid)
{
    ck_assert_int_eq(kill(pid, SIGKILL), 0); /* it might be flooding the daemon */
}

static void death_expect_handover(enum death_manner manner)
{
    struct victim victim = death_bear(manner);
    struct client *waiter = scene_client();
    int id = client_ask_lock(waiter, "k");
    if (manner == DEATH_FLOODING) {
        int64_t requests = scene_stat("requests");
        AWAIT(scene_stat("requests") > requests + 1000);
    }
    death_kill(victim.pid);
    client_expect_result(waiter, id);
    ck_assert_int_eq(waitpid(victim.pid, NULL, 0), victim.pid);
    if (victim.heir_pid) {
        death_kill(victim.heir_pid);
    }
}

START_TEST(test_killed_holder_passes_the_lock_on)
{
    death_expect_handover(DEATH_QUIET);
}
END_TEST

START_TEST(test_killed_holder_whose_child_keeps_the_socket)
{
    death_expect_handover(DEATH_WITH_HEIR);
}
END_TEST

START_TEST(test_killed_holder_that_was_flooding)
{
    death_expect_handover(DEATH_FLOODING);
}
END_TEST

START_TEST(test_killed_holder_frees_the_key_in_redis)
{
    struct victim victim = death_bear(DEATH_QUIET);
    death_kill(victim.pid);
    AWAIT(!probe_has(scene.probe, "k"));
    ck_assert_int_eq(waitpid(victim.pid, NULL, 0), victim.pid);
}
END_TEST

/* Connects before the signal to go on, or after it; sends much, and ends without reading. */
static _Noreturn void death_speak(int fd, bool is_early)
{
    struct client *client = is_early ? scene_client() : NULL;
    char byte = 1;
    if (is_early) {
        client_expect_nothing(client);
    }
    ck_assert_int_eq(write(fd, &byte, 1), 1);
    ck_assert_int_eq(read(fd, &byte, 1), 1);
    client = is_early ? client : scene_client();
    for (int i = 0; i < 100; i++) {
        client_tell(client, "ping", "{}");
    }
    client_tell(client, "force_unlock", "{'key':'foreign','any_type':true}");
    client_ask(client, "lock", "{'key':'k'}");
    _exit(0);
}

/* The last requests of a client are carried out, even if the daemon reads them together with the
 * end of the connection, or accepts the connection only afterwards. */
START_TEST(test_last_words)
{
    for (int i = 0; i < DEATH_ROUNDS; i++) {
        int fds[2];
        pid_t pid;
        char byte;
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
        pid = scratch_fork();
        if (pid == 0) {
            death_speak(fds[1], i % 2 == 0);
        }
        ck_assert_int_eq(read(fds[0], &byte, 1), 1);
        probe_do(scene.probe, "SET foreign x PX 600000");
        rlockd_signal(scene.rlockd, SIGSTOP);
        ck_assert_int_eq(write(fds[0], &byte, 1), 1);
        ck_assert_int_eq(waitpid(pid, NULL, 0), pid);
        rlockd_signal(scene.rlockd, SIGCONT);
        AWAIT(!probe_has(scene.probe, "foreign"));
        AWAIT(scene_stat("connections") == 1); /* the scene's own */
        close(fds[0]);
        close(fds[1]);
    }
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

START_TEST(test_end_of_a_waiter)
{
    struct client *holder = scene_client(), *gone = scene_client(), *last = scene_client();
    int id;
    (void)client_lock(holder, "k");
    (void)client_ask_lock(gone, "k");
    id = client_ask_lock(last, "k");
    client_close(gone);
    AWAIT(scene_stat("claims_waiting") == 1);
    client_call(holder, "unlock", "{'key':'k'}");
    client_expect_result(last, id);
}
END_TEST

/* The waiting client ends just before its grant is written, so the daemon could not know. */
START_TEST(test_end_of_a_waiter_as_it_is_granted)
{
    struct client *holder = scene_client(), *gone = scene_client(), *last = scene_client();
    int id, unlock;
    (void)client_lock(holder, "k");
    (void)client_ask_lock(gone, "k");
    id = client_ask_lock(last, "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    unlock = client_ask(holder, "unlock", "{'key':'k'}");
    client_close(gone);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_result(holder, unlock);
    client_expect_result(last, id);
}
END_TEST

START_TEST(test_half_close_is_the_end)
{
    struct client *client = scene_client(), *waiter = scene_client();
    int id, ping;
    (void)client_lock(client, "k");
    id = client_ask_lock(waiter, "k");
    ping = client_ask(client, "ping", "{}");
    ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
    client_expect_result(client, ping); /* its requests are answered */
    client_expect_end(client);
    client_expect_result(waiter, id);
}
END_TEST

START_TEST(test_lock_and_gone)
{
    for (int i = 0; i < 50; i++) {
        struct client *client = scene_client();
        client_ask(client, "lock", "{'key':'k','ttl_ms':600000}");
        if (i % 2) {
            ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
        }
        client_close(client);
    }
    AWAIT(scene_stat("connections_total") == 51);
    AWAIT(scene_stat("connections") == 1); /* the one that asks */
    AWAIT(scene_stat("keys") == 0);
    ck_assert(!probe_has(scene.probe, "k"));
    ck_assert_int_ge(scene_stat("requests"), 50);
}
END_TEST

START_TEST(test_unread_replies_cost_the_connection)
{
    static const char line[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"hello\"}\n";
    struct client *lazy = scene_client(), *waiter = scene_client();
    int id, n_sent = 0;
    (void)client_lock(lazy, "k");
    id = client_ask_lock(waiter, "k");
    while (send(client_fd(lazy), line, sizeof(line) - 1, MSG_NOSIGNAL) > 0) {
        ck_assert_int_lt(++n_sent, 1000000);
    }
    ck_assert(errno == EPIPE || errno == ECONNRESET);
    client_expect_result(waiter, id);
    ck_assert_int_ge(scene_stat("connections_dropped"), 1);
}
END_TEST

START_TEST(test_end_after_lost)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','ttl_ms':300,'auto_refresh':false}");
    scene_pass_ms(300);
    client_expect_notice(client, "lost");
    client_ask(client, "unlock", "{'key':'k'}");
    client_close(client);
    scene_start_clock();
    (void)client_lock(scene_client(), "k"); /* the daemon is well */
    ck_assert_int_eq(scene_stat("lost"), 1);
}
END_TEST

START_TEST(test_many_short_connections)
{
    int n_fds = 0;
    long rss_kib = 0;
    for (int i = 1; i <= 3000; i++) {
        struct client *client = scene_client();
        if (i % 3 == 0) {
            client_ask(client, "lock", "{'key':'k%d'}", i);
        }
        client_close(client);
        /* The daemon's memory also depends on how many connections it has at once. */
        if (i % DEATH_BURST == 0) {
            AWAIT(scene_stat("connections_total") == i + 1);
            AWAIT(scene_stat("connections") == 1);
            AWAIT(scene_stat("keys") == 0);
        }
        if (i == 1500) {
            n_fds = rlockd_n_fds(scene.rlockd);
            rss_kib = rlockd_rss_kib(scene.rlockd);
        }
    }
    AWAIT(rlockd_n_fds(scene.rlockd) <= n_fds); /* a thread might still read a command line */
    /* A connection has some KiB, and 1500 have ended. Sanitizers keep some freed memory. */
    ck_assert_int_lt(rlockd_rss_kib(scene.rlockd), rss_kib + 2048);
}
END_TEST

static void death_open_short(void)
{
    scene_open("[limits]\noutput_buffer = 64k\n");
}

Suite *test_death_suite(void)
{
    Suite *suite = suite_create("system: death");
    TCase *tcase = scene_case(suite, "death", scene_open_default);
    tcase_add_test(tcase, test_last_words);
    tcase_add_test(tcase, test_end_of_a_waiter);
    tcase_add_test(tcase, test_end_of_a_waiter_as_it_is_granted);
    tcase_add_test(tcase, test_half_close_is_the_end);
    tcase_add_test(tcase, test_lock_and_gone);
    tcase_add_test(tcase, test_many_short_connections);
    tcase = scene_case(suite, "still clock", scene_open_still_default);
    tcase_add_test(tcase, test_killed_holder_passes_the_lock_on);
    tcase_add_test(tcase, test_killed_holder_whose_child_keeps_the_socket);
    tcase_add_test(tcase, test_killed_holder_that_was_flooding);
    tcase_add_test(tcase, test_killed_holder_frees_the_key_in_redis);
    tcase_add_test(tcase, test_end_after_lost);
    tcase = scene_case(suite, "unread replies", death_open_short);
    tcase_add_test(tcase, test_unread_replies_cost_the_connection);
    return suite;
}
