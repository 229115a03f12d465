/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that no user can take more than a fair share of the daemon's time, connections and memory.
 * Tests with several users need root.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>

Suite *test_shares_suite(void);

enum {
    SHARES_CROWD = 100, /* connections of one user */
    SHARES_WRITE_LEN = 64 * 1024,
    SHARES_TURN_REQUESTS = 1000, /* more than the daemon reads in one turn */
    SHARES_BATCH = 1000,
    SHARES_CONNECTIONS = 20,
};

/* --- time ------------------------------------------------------------------------------------- */

/* Sends the same line again and again, as much as the socket takes at once. */
static void shares_talk(struct client *client, const char *line)
{
    static char text[SHARES_WRITE_LEN];
    size_t line_len = strlen(line), len = 0;
    for (; len + line_len <= sizeof(text); len += line_len) {
        memcpy(text + len, line, line_len);
    }
    client_send_bytes(client, text, len);
}

/* With any number of connections of one user, another user waits for at most one of them, not for
 * each. */
START_TEST(test_users_take_turns)
{
    skip_unless_root();
    struct client *crowd[SHARES_CROWD], *other = scene_client();
    int64_t requests;
    int id;
    for (int i = 0; i < SHARES_CROWD; i++) {
        crowd[i] = scene_client_as(OTHER_USER);
        client_expect_nothing(crowd[i]);
    }
    requests = client_stat(other, "requests");
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < SHARES_CROWD; i++) {
        shares_talk(crowd[i], "{\"jsonrpc\":\"2.0\",\"method\":\"ping\"}\n");
    }
    id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    ck_assert_int_lt(member_int(client_expect_result(other, id), "requests") - requests,
                     SHARES_TURN_REQUESTS);
    for (int i = 0; i < SHARES_CROWD; i++) {
        client_expect_nothing(crowd[i]);
    }
    ck_assert(rlockd_log_has(
        scene.rlockd,
        "slowed down: this user asks for more than its share of the daemon uid=65534 pid="));
}
END_TEST

/* The text of a batch of pings; the caller frees it. */
static char *shares_batch(int n_calls)
{
    char *text = NULL;
    size_t len;
    FILE *stream = open_memstream(&text, &len);
    for (int i = 0; i < n_calls; i++) {
        fprintf(stream, "%s{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"ping\"}", i == 0 ? "[" : ",",
                i);
    }
    fputs("]\n", stream);
    fclose(stream);
    return text;
}

/* A long batch does not make the turn longer: it is begun in pieces. It is answered completely and
 * in order, and so are later lines in the same write. */
START_TEST(test_a_batch_is_taken_in_pieces)
{
    struct client *client = scene_client(), *other = scene_client();
    char *text = shares_batch(SHARES_BATCH);
    int64_t requests;
    int id;
    client_expect_nothing(client);
    requests = client_stat(other, "requests");
    rlockd_signal(scene.rlockd, SIGSTOP);
    client_send_bytes(client, text, strlen(text));
    client_ask(client, "ping", "{}");
    id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    ck_assert_int_lt(member_int(client_expect_result(other, id), "requests") - requests,
                     SHARES_BATCH / 2);
    json_t *replies = client_message(client);
    ck_assert_uint_eq(json_array_size(replies), SHARES_BATCH);
    for (int i = 0; i < SHARES_BATCH; i++) {
        ck_assert_int_eq(member_int(json_array_get(replies, i), "id"), i);
    }
    ck_assert_str_eq(member_text(client_message(client), "result"), "pong");
    free(text);
}
END_TEST

/* A client that leaves while its batch is being read leaves nothing behind. */
START_TEST(test_gone_amid_a_batch)
{
    char *text = shares_batch(SHARES_BATCH);
    for (int i = 0; i < 20; i++) {
        struct client *client = scene_client();
        client_send_bytes(client, text, strlen(text));
        client_close(client);
    }
    AWAIT(scene_stat("connections_total") == 21);
    AWAIT(scene_stat("connections") == 1);
    free(text);
}
END_TEST

/* --- connections ------------------------------------------------------------------------------ */

static void shares_expect_turned_away(struct client *client)
{
    json_t *error = client_expect_error_of_null(client, 7);
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "limit"), "connections");
    client_expect_end(client);
}

/* One user takes all connections that it can get, besides the scene's user. The next user still
 * gets in, and so does root when all are taken. */
START_TEST(test_one_user_leaves_room)
{
    skip_unless_root();
    for (int i = 0; i < SHARES_CONNECTIONS - 3; i++) {
        client_expect_nothing(scene_client_as(OTHER_USER));
    }
    shares_expect_turned_away(scene_client_as(OTHER_USER));
    client_expect_nothing(scene_client_as(THIRD_USER));
    shares_expect_turned_away(scene_client_as(OTHER_USER));
    shares_expect_turned_away(scene_client_as(THIRD_USER));
    for (int i = 0; i < 5; i++) {
        client_expect_nothing(scene_client());
    }
    shares_expect_turned_away(scene_client_as(OTHER_USER));
}
END_TEST

static void shares_open_few(void)
{
    scene_open("[limits]\nconnections = 20\n");
}

/* --- memory ----------------------------------------------------------------------------------- */

/* Sends requests that Redis does not answer, until the memory is used up. Returns how many. */
static int shares_ask_much(struct client *client)
{
    json_t *message, *data;
    int n = 0;
    do {
        ck_assert_int_lt(++n, 5000);
        client_ask(client, "inspect", "{'key':'%0500d'}", n);
        client_ask(client, "ping", "{}");
        message = client_message(client);
    } while (member_is(message, "result", "pong"));
    data = json_object_get(json_object_get(message, "error"), "data");
    ck_assert_str_eq(member_text(data, "limit"), "memory_per_user");
    ck_assert(member_is(client_message(client), "result", "pong"));
    return n;
}

/* If a user has too much in memory, new requests that would be kept are refused on all connections
 * of that user, and on no others. Requests that free something still work. */
START_TEST(test_memory_of_a_user)
{
    skip_unless_root();
    struct client *holder = scene_client(), *client = scene_client_as(OTHER_USER);
    struct client *same = scene_client_as(OTHER_USER);
    int id;
    (void)client_lock(same, "own");
    id = client_ask_lock(holder, "own");
    scene_stop_redis(); /* requests that need it get no reply */
    ck_assert_int_gt(shares_ask_much(client), 500);
    ck_assert_int_lt(shares_ask_much(same), 10);
    client_tell(same, "unlock", "{'key':'own'}");
    client_expect_nothing(same);
    scene_continue_redis(); /* a key that was held for a second is released there */
    client_expect_result(holder, id);
    (void)client_lock(holder, "k");
    client_close(client);
    AWAIT(scene_stat("connections") == 3);
    (void)client_lock(scene_client_as(OTHER_USER), "another");
}
END_TEST

/* Sends as much as the daemon reads of it. */
static void shares_flood(struct client *client, const char *line)
{
    size_t len = strlen(line);
    do {
        while (send(client_fd(client), line, len, MSG_NOSIGNAL | MSG_DONTWAIT) > 0) {
        }
        ck_assert_int_eq(errno, EAGAIN);
        idle_await();
    } while (poll(&(struct pollfd){.fd = client_fd(client), .events = POLLOUT}, 1, 0) == 1);
}

/* If a client does not read its replies and its user has much in memory, the daemon stops reading
 * from it. It still notices when the client leaves, by closing or half-closing. */
START_TEST(test_who_does_not_read_is_not_read)
{
    struct client *client = scene_client(), *other = scene_client();
    int id;
    (void)client_lock(client, "k");
    id = client_ask_lock(other, "k");
    shares_flood(client, "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"hello\"}\n");
    client_expect_nothing(other);
    ck_assert_int_eq(scene_stat("connections_dropped"), 0);
    if (_i == 0) {
        client_close(client);
    } else {
        ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
    }
    client_expect_result(other, id);
}
END_TEST

/* The client reads again, and gets all replies. */
START_TEST(test_who_reads_again_is_read)
{
    struct client *client = scene_client();
    client_expect_nothing(client);
    shares_flood(client, "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"hello\"}\n");
    (void)scene_stat("connections");
    while (poll(&(struct pollfd){.fd = client_fd(client), .events = POLLOUT}, 1, 0) == 0) {
        ck_assert_int_eq(member_int(client_message(client), "id"), 1);
    }
    client_close(client);
    AWAIT(scene_stat("connections") == 1);
}
END_TEST

/* Such a client cannot prevent a replacement of the daemon: its requests are read for that, and it
 * gets all replies when it reads. */
START_TEST(test_who_does_not_read_is_in_nobodys_way)
{
    struct client *client = scene_client();
    shares_flood(
        client,
        "1\n2\n3\n4\n5\n6\n7\n8\n9\n1\n2\n3\n4\n5\n6\n7\n8\n9\n1\n2\n3\n4\n5\n6\n7\n8\n9\n");
    client_call(scene_client(), "replace", "{}");
    while (poll(&(struct pollfd){.fd = client_fd(client), .events = POLLOUT}, 1, 0) == 0) {
        (void)client_expect_error_of_null(client, -32600);
    }
}
END_TEST

static void shares_open_small(void)
{
    scene_open("timeout = 30s\n[limits]\nmemory_per_user = 1m\n");
}

/* --- the activity of users -------------------------------------------------------------------- */

static json_t *shares_users(struct client *client)
{
    return json_object_get(client_call(client, "stats", "{'users':true}"), "users");
}

/* NULL if that user is not among them. */
static json_t *shares_find_user(json_t *users, int uid)
{
    json_t *user;
    size_t i;
    json_array_foreach (users, i, user) {
        if (member_int(user, "uid") == uid) {
            return user;
        }
    }
    return NULL;
}

/* Administrators see the activity of all users; other users see only their own. */
START_TEST(test_what_users_do)
{
    skip_unless_root();
    struct client *root = scene_client(), *other = scene_client_as(OTHER_USER);
    json_t *users, *user;
    for (int i = 0; i < 30; i++) {
        client_expect_nothing(other);
    }
    client_expect_error(other, client_ask(other, "force_unlock", "{'key':'k'}"), 6, "denied");
    users = shares_users(root);
    ck_assert_uint_eq(json_array_size(users), 2);
    ck_assert_ptr_nonnull(shares_find_user(users, 0));
    user = shares_find_user(users, OTHER_USER);
    ck_assert_int_eq(member_int(user, "requests"), 31);
    ck_assert_int_eq(member_int(user, "denied"), 1);
    ck_assert_int_gt(member_int(user, "bytes_read"), 31 * 40);
    ck_assert_int_gt(member_int(user, "memory"), 0);
    users = shares_users(other);
    ck_assert_uint_eq(json_array_size(users), 1);
    ck_assert_int_eq(member_int(json_array_get(users, 0), "uid"), OTHER_USER);
    ck_assert_ptr_null(json_object_get(client_query(other, "stats"), "users"));
    int id = client_ask(other, "stats", "{'prometheus':true}");
    const char *metrics = json_string_value(client_expect_result(other, id));
    ck_assert_ptr_null(strstr(metrics, "\nrlockd_user_memory_bytes{uid=\"65534\"} 0\n"));
    ck_assert_ptr_nonnull(strstr(metrics, "\nrlockd_user_memory_bytes{uid=\"65534\"} "));
}
END_TEST

static void shares_open_with_clock(void)
{
    scene_open_with_clock(scene_open, "");
}

/* Runs one short job as that user, and returns when the daemon has closed the connection. */
static void shares_run_job(uid_t uid, const char *key, int at_least_ms)
{
    int64_t n_connections = scene_stat("connections");
    struct client *client = scene_client_as(uid);
    client_call(client, "lock", "{'key':'%s','at_least_ms':%d}", key, at_least_ms);
    client_call(client, "unlock", "{'key':'%s'}", key);
    client_close(client);
    AWAIT(scene_stat("connections") == n_connections);
}

/* The first user's account outlives its minute in the idle list, because a key that stays locked
 * refers to it. Then that user returns. */
START_TEST(test_a_user_returns_after_a_minute)
{
    skip_unless_root();
    shares_run_job(OTHER_USER, "nightly", 3600000);
    for (int round = 0; round < 3; round++) {
        scene_pass_ms(61000);
        shares_run_job(THIRD_USER, "other", 0);
        shares_run_job(OTHER_USER, "mine", 0);
    }
    ck_assert(probe_has(scene.probe, "nightly"));
}
END_TEST

Suite *test_shares_suite(void)
{
    Suite *suite = suite_create("system: shares");
    TCase *tcase = scene_case(suite, "time", scene_open_still_default);
    tcase_add_test(tcase, test_a_batch_is_taken_in_pieces);
    tcase_add_test(tcase, test_gone_amid_a_batch);
    tcase_add_test(tcase, test_users_take_turns);
    tcase_add_test(tcase, test_what_users_do);
    tcase = scene_case(suite, "connections", shares_open_few);
    tcase_add_test(tcase, test_one_user_leaves_room);
    tcase = scene_case(suite, "idle users", shares_open_with_clock);
    tcase_add_test(tcase, test_a_user_returns_after_a_minute);
    tcase = scene_case(suite, "memory", shares_open_small);
    tcase_add_loop_test(tcase, test_who_does_not_read_is_not_read, 0, 2);
    tcase_add_test(tcase, test_who_reads_again_is_read);
    tcase_add_test(tcase, test_who_does_not_read_is_in_nobodys_way);
    tcase_add_test(tcase, test_memory_of_a_user);
    return suite;
}
