/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that connections take turns: busy ones get the time that others leave, and the others are
 * served in a moment.
 */

#include "tests/lib/fixtures/scene.h"

#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_turns_suite(void);

enum {
    TURNS_WRITE_LEN = 64 * 1024, /* much more than the daemon reads of a client in one turn */
    TURNS_FLOODS = 8,
    TURNS_CYCLES = 20,
    TURNS_TTL_MS = 1500,
    TURNS_HELD = 100,
    TURNS_CROWD = 500,
    TURNS_TALKERS = 300,
    TURNS_REQUESTS = 1000,   /* more than the daemon reads of all its clients in one turn */
    TURNS_CONNECTIONS = 100, /* more than it takes in one */
};

static const char turns_ping[] = "{\"jsonrpc\":\"2.0\",\"id\":null,\"method\":\"ping\"}\n";
static const char turns_quiet_ping[] = "{\"jsonrpc\":\"2.0\",\"method\":\"ping\"}\n";

/* Sends as many pings as the socket takes at once. */
static void turns_talk(struct client *client)
{
    static char text[TURNS_WRITE_LEN];
    size_t line_len = strlen(turns_quiet_ping), len = 0;
    for (; len + line_len <= sizeof(text); len += line_len) {
        memcpy(text + len, turns_quiet_ping, line_len);
    }
    client_send_bytes(client, text, len);
}

/* Sends pings without a pause, and reads the replies as they come. */
static _Noreturn void turns_flood(void)
{
    static char text[1000 * (sizeof(turns_ping) - 1)], room[TURNS_WRITE_LEN];
    int fd = client_fd(scene_client());
    size_t at = 0;
    for (size_t i = 0; i < 1000; i++) {
        memcpy(text + i * (sizeof(turns_ping) - 1), turns_ping, sizeof(turns_ping) - 1);
    }
    for (;;) {
        struct pollfd pollfd = {.fd = fd, .events = POLLIN | POLLOUT};
        (void)poll(&pollfd, 1, -1);
        if (pollfd.revents & POLLIN) {
            (void)!recv(fd, room, sizeof(room), MSG_DONTWAIT);
        }
        if (pollfd.revents & POLLOUT) {
            ssize_t len = send(fd, text + at, sizeof(text) - at, MSG_DONTWAIT | MSG_NOSIGNAL);
            at = len > 0 ? (at + (size_t)len) % sizeof(text) : at;
        }
    }
}

/* Clients that never pause take all the daemon's time, but another one gets its locks, and every
 * lease is renewed. `make attack` measures how long the other client waits. */
START_TEST(test_floods_keep_nobody_waiting)
{
    struct client *holder = scene_client(), *other = scene_client();
    pid_t pids[TURNS_FLOODS];
    for (int i = 0; i < TURNS_HELD; i++) {
        client_call(holder, "lock", "{'key':'held-%d','ttl_ms':%d}", i, TURNS_TTL_MS);
    }
    for (int i = 0; i < TURNS_FLOODS; i++) {
        pids[i] = scratch_fork();
        if (pids[i] == 0) {
            turns_flood();
        }
    }
    AWAIT(client_stat(other, "connections") == TURNS_FLOODS + 3); /* with the scene's own */
    for (int i = 0; i < TURNS_CYCLES; i++) {
        client_call(other, "lock", "{'key':'k%d'}", i);
        client_call(other, "unlock", "{'key':'k%d'}", i);
    }
    shifted_clock_jump_ms(scene.clock, TURNS_TTL_MS / 2); /* the floods keep the daemon busy */
    for (int i = 0; i < TURNS_HELD; i++) {
        char key[32];
        snprintf(key, sizeof(key), "held-%d", i);
        AWAIT(probe_ttl_ms(scene.probe, key) > TURNS_TTL_MS / 2);
    }
    ck_assert_int_eq(client_stat(other, "lost"), 0);
    for (int i = 0; i < TURNS_FLOODS; i++) {
        ck_assert_int_eq(kill(pids[i], SIGKILL), 0);
        ck_assert_int_eq(waitpid(pids[i], NULL, 0), pids[i]);
    }
    client_expect_nothing(holder);
}
END_TEST

/* A renewal that is due and an attempt are sent to Redis while much input is still unread. */
START_TEST(test_locks_do_not_wait_for_the_end_of_a_flood)
{
    struct client *flood = scene_client(), *other = scene_client();
    client_call(other, "lock", "{'key':'held','ttl_ms':%d}", TURNS_TTL_MS);
    int64_t n_attempts = client_stat(flood, "attempts");
    int64_t n_renewals = client_stat(flood, "renewals");
    rlockd_signal(scene.rlockd, SIGSTOP);
    turns_talk(flood);
    int id = client_ask(flood, "stats", "{}");
    turns_talk(flood);
    client_ask(other, "lock", "{'key':'k'}");
    scene_pass_ms(TURNS_TTL_MS / 2);
    rlockd_signal(scene.rlockd, SIGCONT);
    const json_t *stats = client_expect_result(flood, id);
    ck_assert_int_gt(member_int(stats, "attempts"), n_attempts);
    ck_assert_int_gt(member_int(stats, "renewals"), n_renewals);
}
END_TEST

/* The wait, counted in turns of the loop: between a request and its reply, each of
 * the other clients is served once or twice. */
START_TEST(test_connections_take_turns)
{
    struct client *floods[TURNS_FLOODS], *other = scene_client();
    int64_t requests;
    int id;
    for (int i = 0; i < TURNS_FLOODS; i++) {
        floods[i] = scene_client();
        client_expect_nothing(floods[i]);
    }
    requests = client_stat(other, "requests");
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < TURNS_FLOODS; i++) {
        turns_talk(floods[i]);
    }
    id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    ck_assert_int_lt(member_int(client_expect_result(other, id), "requests") - requests,
                     2 * TURNS_REQUESTS);
    for (int i = 0; i < TURNS_FLOODS; i++) {
        client_expect_nothing(floods[i]);
    }
}
END_TEST

/* The connection that has waited longest comes first, also from one turn to the next: some requests
 * of each client are read before all requests of any client. */
START_TEST(test_no_connection_is_always_first)
{
    struct client *floods[TURNS_TALKERS];
    int n_done = 0;
    for (int i = 0; i < TURNS_TALKERS; i++) {
        floods[i] = scene_client();
        client_expect_nothing(floods[i]);
    }
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < TURNS_TALKERS; i++) {
        client_ask(floods[i], "ping", "{}");
        turns_talk(floods[i]);
        client_send(floods[i], "{'jsonrpc':'2.0','id':'last','method':'stats'}");
    }
    rlockd_signal(scene.rlockd, SIGCONT);
    for (int i = 0; i < TURNS_TALKERS; i++) {
        json_t *stats;
        ck_assert_str_eq(member_text(client_message(floods[i]), "result"), "pong");
        stats = json_object_get(client_message(floods[i]), "result");
        n_done += member_int(stats, "requests") <
                  TURNS_TALKERS * (TURNS_WRITE_LEN / (int)sizeof(turns_quiet_ping)) / 2;
    }
    ck_assert_int_eq(n_done, 0);
}
END_TEST

/* Connected clients are served while a crowd connects. */
START_TEST(test_new_connections_take_turns_with_old_ones)
{
    struct client *other = scene_client();
    int64_t connections = client_stat(other, "connections_total");
    int id;
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < TURNS_CROWD; i++) {
        (void)scene_client();
    }
    id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    ck_assert_int_lt(member_int(client_expect_result(other, id), "connections_total") - connections,
                     TURNS_CONNECTIONS);
    AWAIT(client_stat(other, "connections_total") == connections + TURNS_CROWD);
}
END_TEST

Suite *test_turns_suite(void)
{
    Suite *suite = suite_create("system: turns");
    TCase *tcase = scene_case(suite, "turns", scene_open_default);
    tcase_add_test(tcase, test_connections_take_turns);
    tcase_add_test(tcase, test_no_connection_is_always_first);
    tcase_add_test(tcase, test_new_connections_take_turns_with_old_ones);
    tcase = scene_case(suite, "floods", scene_open_still_default);
    tcase_add_test(tcase, test_floods_keep_nobody_waiting);
    tcase_add_test(tcase, test_locks_do_not_wait_for_the_end_of_a_flood);
    return suite;
}
