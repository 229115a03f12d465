/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests clients that shut down their sending side, as `printf ... | socat` does. They count as
 * gone, so their locks are passed on at once; but each of their requests gets its reply before the
 * connection is closed, even if Redis has to be asked first.
 */

#include "tests/lib/fake/fault_page.h"
#include "tests/lib/fixtures/scene.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_leaving_suite(void);

enum { LEAVING_TRIES = 20, LEAVING_LINE_MAX = 65536 };

#define CALL(id, method, params) \
    "{'jsonrpc':'2.0','id':" id ",'method':'" method "','params':{" params "}}"

static void leaving_half_close(struct client *client)
{
    ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
}

/* Expects a single reply, alone or in an array, and then the end. Valid until the next message is
 * read. */
static json_t *leaving_last_message(struct client *client)
{
    json_t *message = json_incref(client_message(client));
    client_expect_end(client);
    json_decref(message); /* the client has it still */
    return message;
}

static int64_t leaving_error(const json_t *reply)
{
    return json_integer_value(json_object_get(json_object_get(reply, "error"), "code"));
}

static const struct leaving_row {
    const char *line;   /* ' stands for " */
    const char *member; /* of the result */
} leaving_rows[] = {
    {CALL("1", "inspect", "'key':'k'"), "state"},
    {CALL("1", "force_unlock", "'key':'k','any_type':true"), "key"},
    {CALL("1", "list", ""), "locks"},
    {CALL("1", "hello", ""), "version"},
    {CALL("1", "stats", ""), "connections"},
    {CALL("1", "cancel", "'id':7"), "cancelled"},
};

START_TEST(test_what_needs_no_lock)
{
    for (int i = 0; i < LEAVING_TRIES; i++) {
        const struct leaving_row *row = &leaving_rows[_i];
        struct client *client = scene_client();
        json_t *result;
        probe_do(scene.probe, "SET k foreign PX 600000");
        client_send(client, "%s", row->line);
        leaving_half_close(client);
        result = json_object_get(leaving_last_message(client), "result");
        ck_assert_msg(json_object_get(result, row->member) != NULL, "no %s", row->member);
        ck_assert_int_eq(probe_has(scene.probe, "k"), strstr(row->line, "force") == NULL);
    }
}
END_TEST

START_TEST(test_batch)
{
    for (int i = 0; i < LEAVING_TRIES; i++) {
        struct client *client = scene_client();
        json_t *replies;
        client_send(client, "[" CALL("1", "ping", "") "," CALL("2", "inspect", "'key':'k'") "]");
        leaving_half_close(client);
        replies = leaving_last_message(client);
        ck_assert_uint_eq(json_array_size(replies), 2);
        ck_assert(
            member_is(json_object_get(json_array_get(replies, 1), "result"), "state", "free"));
    }
}
END_TEST

START_TEST(test_waiting_lock_is_cancelled)
{
    struct client *holder = scene_client(), *client = scene_client();
    json_t *error;
    (void)client_lock(holder, "k");
    client_send(client, CALL("1", "lock", "'key':'k'"));
    leaving_half_close(client);
    error = json_object_get(leaving_last_message(client), "error");
    ck_assert_int_eq(member_int(error, "code"), 8);
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "key"), "k");
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
    client_call(holder, "unlock", "{'key':'k'}");
}
END_TEST

/* For each key, the first call waits in the core, and the others wait for it. */
START_TEST(test_batch_that_waits)
{
    static const int64_t codes[] = {0, 8, 2, 8, 2, 0}; /* in the order of the ids */
    struct client *holder = scene_client(), *client = scene_client();
    json_t *replies, *reply;
    size_t i;
    (void)client_lock(holder, "k");
    client_send(
        client,
        "[" CALL("0", "ping", "") "," CALL("1", "lock", "'key':'k'") "," CALL(
            "2", "unlock",
            "'key':'k'") "," CALL("3", "try_lock",
                                  "'key':'k'") "," CALL("4", "refresh",
                                                        "'key':'k'") "," CALL("5", "inspect",
                                                                              "'key':'k'") "]");
    leaving_half_close(client);
    replies = leaving_last_message(client);
    ck_assert_uint_eq(json_array_size(replies), 6);
    json_array_foreach (replies, i, reply) {
        ck_assert_int_eq(leaving_error(reply), codes[member_int(reply, "id")]);
    }
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert_int_eq(scene_stat("keys"), 0);
}
END_TEST

/* The request gets its reply, and if it was granted, the lock is given back. */
START_TEST(test_free_lock)
{
    for (int i = 0; i < LEAVING_TRIES; i++) {
        struct client *client = scene_client();
        json_t *reply;
        client_send(client, CALL("1", "lock", "'key':'k'"));
        leaving_half_close(client);
        reply = leaving_last_message(client);
        ck_assert(json_object_get(reply, "result") || leaving_error(reply) == 8);
        AWAIT(scene_stat("keys") == 0);
        ck_assert(!probe_has(scene.probe, "k"));
    }
}
END_TEST

START_TEST(test_unlock_and_refresh)
{
    for (int i = 0; i < LEAVING_TRIES; i++) {
        struct client *client = scene_client();
        json_t *replies;
        (void)client_lock(client, "a");
        (void)client_lock(client, "b");
        client_send(client,
                    "[" CALL("1", "unlock", "'key':'a'") "," CALL("2", "refresh", "'key':'b'") "]");
        leaving_half_close(client);
        replies = leaving_last_message(client);
        ck_assert_uint_eq(json_array_size(replies), 2);
        for (size_t at = 0; at < 2; at++) {
            json_t *reply = json_array_get(replies, at);
            ck_assert(json_object_get(reply, "result") ||
                      (member_int(reply, "id") == 2 && leaving_error(reply) == 2));
        }
        AWAIT(scene_stat("keys") == 0);
    }
}
END_TEST

/* The lock is free at once, without waiting for the replies of Redis. The clock stands still,
 * because only a lease younger than a second is handed over without Redis. */
START_TEST(test_lock_goes_on_before_the_last_reply)
{
    struct client *client = scene_client(), *waiter = scene_client();
    int id;
    (void)client_lock(client, "k");
    id = client_ask_lock(waiter, "k");
    scene_stop_redis();
    client_send(client, CALL("1", "inspect", "'key':'other'"));
    leaving_half_close(client);
    client_expect_result(waiter, id);
    ck_assert_int_eq(scene_stat("connections"), 3); /* with the scene's own */
    scene_continue_redis();
    ck_assert(member_is(json_object_get(leaving_last_message(client), "result"), "state", "free"));
}
END_TEST

/* A client that has closed its socket gets no reply, so the daemon waits for none. */
START_TEST(test_closed_socket)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    (void)scene_stat("connections");
    scene_stop_redis();
    client_send(client, CALL("1", "inspect", "'key':'other'"));
    client_close(client);
    AWAIT(scene_stat("connections") == 1);
    scene_continue_redis();
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

/* Asks for a lock and exits at once. A child keeps the connection open until `end_fd` ends. */
static _Noreturn void leaving_live(int end_fd)
{
    char byte;
    client_ask(scene_client(), "lock", "{'key':'k'}");
    if (fork() == 0) {
        (void)!read(end_fd, &byte, 1);
    }
    _exit(0);
}

/* The client has ended before the daemon accepts its connection. */
static void leaving_expect_nothing_of_the_dead(void)
{
    int64_t connections = scene_stat("connections_total");
    int fds[2], status;
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    rlockd_signal(scene.rlockd, SIGSTOP);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        close(fds[1]);
        leaving_live(fds[0]);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    rlockd_signal(scene.rlockd, SIGCONT);
    AWAIT(scene_stat("connections_total") > connections);
    (void)client_lock(scene_client(), "k");
    close(fds[1]);
    close(fds[0]);
}

START_TEST(test_ended_before_it_was_accepted)
{
    leaving_expect_nothing_of_the_dead();
}
END_TEST

static struct fault_page *leaving_calls;

static void leaving_open_on_older_kernel(void)
{
    leaving_calls = scene_open_on_older_kernel("getsockopt of the dead", "");
}

START_TEST(test_ended_before_it_was_accepted_on_linux_6_5)
{
    leaving_expect_nothing_of_the_dead();
    ck_assert_int_eq(leaving_calls->n_failed, 1);
}
END_TEST

/* A line that is too long ends the connection, too. */
START_TEST(test_line_too_long)
{
    static char text[LEAVING_LINE_MAX + 2];
    struct client *client = scene_client();
    bool was_inspected = false, was_refused = false;
    memset(text, ' ', sizeof(text));
    client_send(client, CALL("1", "inspect", "'key':'k'"));
    client_send_bytes(client, text, sizeof(text));
    for (int i = 0; i < 2; i++) {
        json_t *message = client_message(client);
        was_inspected |= json_object_get(message, "result") != NULL;
        was_refused |= leaving_error(message) == -32600;
    }
    ck_assert(was_inspected && was_refused);
    client_expect_end(client);
}
END_TEST

Suite *test_leaving_suite(void)
{
    Suite *suite = suite_create("system: leaving");
    TCase *tcase = scene_case(suite, "leaving", scene_open_default);
    tcase_add_loop_test(tcase, test_what_needs_no_lock, 0,
                        sizeof(leaving_rows) / sizeof(leaving_rows[0]));
    tcase_add_test(tcase, test_batch);
    tcase_add_test(tcase, test_waiting_lock_is_cancelled);
    tcase_add_test(tcase, test_batch_that_waits);
    tcase_add_test(tcase, test_free_lock);
    tcase_add_test(tcase, test_unlock_and_refresh);
    tcase_add_test(tcase, test_line_too_long);
    tcase_add_test(tcase, test_ended_before_it_was_accepted);
    tcase = scene_case(suite, "leaving on an older kernel", leaving_open_on_older_kernel);
    tcase_add_test(tcase, test_ended_before_it_was_accepted_on_linux_6_5);
    tcase = scene_case(suite, "leaving a Redis that sleeps", scene_open_still_default);
    tcase_add_test(tcase, test_lock_goes_on_before_the_last_reply);
    tcase_add_test(tcase, test_closed_socket);
    return suite;
}
