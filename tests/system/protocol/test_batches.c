/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests batches: calls on one key are carried out in order, calls on different keys do not wait for
 * each other, and each call gets exactly one reply, whatever happens to the client or to another
 * call.
 */

#include "tests/lib/fixtures/scene.h"

#include <stdio.h>

Suite *test_batches_suite(void);

enum {
    BATCHES_TRIES = 20,
    BATCHES_WAITING_MAX = 100,
    BATCHES_CALLS = 1000,
    BATCHES_HELLOS = 80,
    BATCHES_PINGS = 120
};

#define LOCK(id, key) "{'jsonrpc':'2.0','id':" id ",'method':'lock','params':{'key':'" key "'}}"
#define UNLOCK(id, key) "{'jsonrpc':'2.0','id':" id ",'method':'unlock','params':{'key':'" key "'}}"
#define UNLOCK_QUIETLY(key) "{'jsonrpc':'2.0','method':'unlock','params':{'key':'" key "'}}"
#define CANCEL(id, of) "{'jsonrpc':'2.0','id':" id ",'method':'cancel','params':{'id':" of "}}"

/* The reply to `id` in an array of `n` replies. */
static json_t *batches_reply(json_t *replies, size_t n, int id)
{
    size_t i;
    json_t *reply;
    ck_assert_msg(json_is_array(replies), "no array: %s", json_dumps(replies, JSON_COMPACT));
    ck_assert_msg(json_array_size(replies) == n, "not %zu: %s", n,
                  json_dumps(replies, JSON_COMPACT));
    json_array_foreach (replies, i, reply) {
        if (json_integer_value(json_object_get(reply, "id")) == id) {
            return reply;
        }
    }
    ck_abort_msg("no reply to %d: %s", id, json_dumps(replies, JSON_COMPACT));
    return NULL;
}

static json_t *batches_result(json_t *replies, size_t n, int id)
{
    json_t *reply = batches_reply(replies, n, id);
    json_t *result = json_object_get(reply, "result");
    ck_assert_msg(result != NULL, "no result: %s", json_dumps(reply, JSON_COMPACT));
    return result;
}

static void batches_error(json_t *replies, size_t n, int id, int code)
{
    json_t *reply = batches_reply(replies, n, id);
    json_t *error = json_object_get(reply, "error");
    ck_assert_msg(error != NULL, "no error: %s", json_dumps(reply, JSON_COMPACT));
    ck_assert_int_eq(member_int(error, "code"), code);
}

/* Each round has its own key, because a key that is locked again at once lingers in Redis. */
START_TEST(test_lock_and_unlock)
{
    struct client *client = scene_client();
    for (int i = 0; i < BATCHES_TRIES; i++) {
        json_t *replies;
        int64_t fence;
        client_send(client, "[" LOCK("1", "k%d") "," UNLOCK("2", "k%d") "]", i, i);
        replies = client_message(client);
        fence = member_int(batches_result(replies, 2, 1), "fence");
        ck_assert_int_eq(member_int(batches_result(replies, 2, 2), "fence"), fence);
        ck_assert_int_eq(probe_do(scene.probe, "EXISTS k%d", i), 0);
    }
}
END_TEST

START_TEST(test_lock_refresh_and_unlock)
{
    struct client *client = scene_client();
    json_t *replies;
    client_send(client, "[" LOCK("1", "k") ",{'jsonrpc':'2.0','id':2,'method':'refresh','params':"
                                           "{'key':'k','ttl_ms':60000}}," UNLOCK("3", "k") "]");
    replies = client_message(client);
    (void)batches_result(replies, 3, 1);
    ck_assert_int_eq(member_int(batches_result(replies, 3, 2), "ttl_ms"), 60000);
    (void)batches_result(replies, 3, 3);
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_two_keys)
{
    struct client *client = scene_client();
    json_t *replies;
    client_send(client, "[" LOCK("1", "a") "," LOCK("2", "b") "," UNLOCK("3", "a") "]");
    replies = client_message(client);
    (void)batches_result(replies, 3, 1);
    (void)batches_result(replies, 3, 2);
    (void)batches_result(replies, 3, 3);
    ck_assert(!probe_has(scene.probe, "a"));
    ck_assert(probe_has(scene.probe, "b"));
}
END_TEST

START_TEST(test_notifications_keep_their_place)
{
    struct client *client = scene_client();
    json_t *replies;
    int64_t fence;
    client_send(client, "[" UNLOCK_QUIETLY("k") "," LOCK("1", "k") "," UNLOCK_QUIETLY(
                            "k") "," UNLOCK_QUIETLY("k") "," LOCK("2", "k") "," LOCK("3", "k") "]");
    replies = client_message(client);
    fence = member_int(batches_result(replies, 3, 1), "fence");
    ck_assert_int_gt(member_int(batches_result(replies, 3, 2), "fence"), fence);
    batches_error(replies, 3, 3, 5); /* already held */
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* The daemon may pause anywhere in a batch, even if no call waits for the rest. */
START_TEST(test_notification_at_the_end)
{
    struct client *client = scene_client();
    char *line = strdup("[");
    for (size_t n = 1; n <= BATCHES_PINGS; n++) {
        char *longer;
        ck_assert_int_gt(
            asprintf(&longer, "%s{'jsonrpc':'2.0','id':%zu,'method':'ping'},", line, n), 0);
        free(line);
        line = longer;
        client_send(client, "%s{'jsonrpc':'2.0','method':'ping'}]", line);
        ck_assert_uint_eq(json_array_size(client_message(client)), n);
    }
    free(line);
}
END_TEST

/* A call waits for earlier calls on its own key only. */
START_TEST(test_other_keys_do_not_wait)
{
    struct client *holder = scene_client(), *client = scene_client();
    json_t *replies;
    (void)client_lock(holder, "taken");
    client_send(client,
                "[" LOCK("1", "taken") "," LOCK("2", "free") "," UNLOCK_QUIETLY("taken") "]");
    AWAIT(probe_has(scene.probe, "free"));
    AWAIT(scene_stat("claims_waiting") == 1);
    client_call(holder, "unlock", "{'key':'taken'}");
    replies = client_message(client);
    (void)batches_result(replies, 2, 1);
    (void)batches_result(replies, 2, 2);
    AWAIT(!probe_has(scene.probe, "taken"));
}
END_TEST

#define KEYS(id, method, keys) \
    "{'jsonrpc':'2.0','id':" id ",'method':'" method "','params':{'keys':[" keys "]}}"

START_TEST(test_several_keys_at_once)
{
    struct client *client = scene_client();
    client_send(
        client,
        "[" KEYS("1", "lock", "'a','b'") "," UNLOCK("2", "b") "," LOCK("3", "b") "," KEYS(
            "4", "unlock", "'b','a'") "," UNLOCK_QUIETLY("a") "," KEYS("5", "lock", "'b','c'") "]");
    json_t *replies = client_message(client);
    for (int id = 1; id <= 5; id++) {
        (void)batches_result(replies, 5, id);
    }
    client_send(client,
                "[" KEYS("1", "unlock", "'b','c'") "," LOCK("2", "b") "," LOCK("3", "c") "]");
    replies = client_message(client);
    for (int id = 1; id <= 3; id++) {
        (void)batches_result(replies, 3, id);
    }
}
END_TEST

/* The same, and the program is replaced while the calls wait. */
START_TEST(test_several_keys_wait)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "b");
    client_send(client,
                "[" KEYS("1", "lock", "'a','b'") "," KEYS("2", "unlock", "'a','b'") "," KEYS(
                    "3", "lock", "'a','c'") "," UNLOCK("4", "c") "]");
    AWAIT(client_stat(holder, "claims_waiting") == 1);
    client_call(holder, "replace", "{}");
    client_call(holder, "unlock", "{'key':'b'}");
    json_t *replies = client_message(client);
    for (int id = 1; id <= 4; id++) {
        (void)batches_result(replies, 4, id);
    }
}
END_TEST

START_TEST(test_cancel_in_the_same_batch)
{
    struct client *holder = scene_client(), *client = scene_client();
    json_t *replies;
    (void)client_lock(holder, "k");
    client_send(client, "[" LOCK("1", "k") "," UNLOCK("2", "k") "," CANCEL("3", "1") "]");
    replies = client_message(client);
    batches_error(replies, 3, 1, 8);
    batches_error(replies, 3, 2, 2);
    ck_assert(member_bool(batches_result(replies, 3, 3), "cancelled"));
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
}
END_TEST

/* The second `lock` has not been begun when it is cancelled; what follows it waits for the
 * first. */
START_TEST(test_cancel_of_a_call_that_waits_for_its_turn)
{
    struct client *holder = scene_client(), *client = scene_client();
    json_t *replies;
    (void)client_lock(holder, "k");
    client_send(client, "[" LOCK("1", "k") "," LOCK("'two'", "k") "," UNLOCK("3", "k") "," CANCEL(
                            "4", "'two'") "," CANCEL("5", "'two'") "]");
    client_expect_nothing(client);
    client_call(holder, "unlock", "{'key':'k'}");
    replies = client_message(client);
    (void)batches_result(replies, 5, 1);
    (void)batches_result(replies, 5, 3);
    ck_assert(member_bool(batches_result(replies, 5, 4), "cancelled"));
    for (size_t i = 0; i < 5; i++) {
        json_t *reply = json_array_get(replies, i), *error = json_object_get(reply, "error");
        if (error != NULL) {
            ck_assert_str_eq(member_text(reply, "id"), "two");
            ck_assert_int_eq(member_int(error, "code"), 8);
            ck_assert_str_eq(member_text(json_object_get(error, "data"), "key"), "k");
        }
    }
    AWAIT(scene_stat("keys") == 0);
    ck_assert(!probe_has(scene.probe, "k"));
    client_send(client, LOCK("'two'", "k")); /* the id is free again */
    ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
}
END_TEST

START_TEST(test_force_unlock_comes_after_the_lock)
{
    struct client *client = scene_client();
    json_t *replies;
    probe_do(scene.probe, "SET k foreign PX 600000");
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'try_lock','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':2,'method':'force_unlock',"
                        "'params':{'key':'k','any_type':true}},"
                        "{'jsonrpc':'2.0','id':3,'method':'inspect','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':4,'method':'try_lock','params':{'key':'k'}}]");
    replies = client_message(client);
    batches_error(replies, 4, 1, 1);
    (void)batches_result(replies, 4, 2);
    ck_assert_str_eq(member_text(batches_result(replies, 4, 3), "state"), "free");
    (void)batches_result(replies, 4, 4);
}
END_TEST

START_TEST(test_client_goes_meanwhile)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    for (int i = 0; i < BATCHES_TRIES; i++) {
        struct client *client = scene_client();
        client_send(client, "[" LOCK("1", "k") "," UNLOCK("2", "k") "," LOCK(
                                "3", "k") "," UNLOCK_QUIETLY("k") "]");
        client_expect_nothing(client);
        client_close(client);
    }
    AWAIT(scene_stat("connections") == 2); /* of the holder and of the scene */
    AWAIT(scene_stat("claims_waiting") == 0);
    client_call(holder, "unlock", "{'key':'k'}");
    AWAIT(scene_stat("keys") == 0);
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* A `lock` of a key that is held, and behind it as many calls as fit into a line. */
static void batches_send_waiting(struct client *client, const char *key, bool are_notifications)
{
    char *text = NULL;
    size_t len = 0;
    FILE *stream = open_memstream(&text, &len);
    ck_assert_ptr_nonnull(stream);
    fprintf(stream, "[{'jsonrpc':'2.0','id':'%s','method':'lock','params':{'key':'%s'}}", key, key);
    for (int i = 0; i < BATCHES_CALLS; i++) {
        fprintf(stream, ",{'jsonrpc':'2.0'");
        if (!are_notifications) {
            fprintf(stream, ",'id':'%s%d'", key, i);
        }
        fprintf(stream, ",'method':'unlock','params':{'key':'%s'}}", key);
    }
    fputs("]", stream);
    fclose(stream);
    client_send(client, "%s", text);
    free(text);
}

static int batches_count_limits(json_t *replies)
{
    size_t i;
    json_t *reply;
    int n = 0;
    json_array_foreach (replies, i, reply) {
        json_t *data = json_object_get(json_object_get(reply, "error"), "data");
        n += member_is(data, "limit", "waiting_per_connection");
    }
    return n;
}

/* Calls that wait for others need memory, so they are counted. Calls beyond the limit are refused
 * by its name. */
START_TEST(test_calls_that_wait_are_limited)
{
    struct client *holder = scene_client(), *client = scene_client();
    int n_refused = 0;
    (void)client_lock(holder, "a");
    (void)client_lock(holder, "b");
    (void)client_lock(holder, "c");
    batches_send_waiting(client, "a", false);
    batches_send_waiting(client, "b", false);
    /* there is no room for these, and a notification gets no error */
    batches_send_waiting(client, "c", true);
    client_expect_nothing(client);
    client_close(holder);
    for (int i = 0; i < 3; i++) {
        n_refused += batches_count_limits(client_message(client));
    }
    ck_assert_int_eq(n_refused, 2 * BATCHES_CALLS - (1000 + BATCHES_WAITING_MAX));
    client_call(client, "unlock", "{'key':'c'}"); /* none of its unlocks was kept */
    client_send(client, "[" LOCK("1", "k") "," UNLOCK("2", "k") "]");
    (void)batches_result(client_message(client), 2, 2);
}
END_TEST

/* A `lock` of a key that is held, and many replies that wait for it. */
static void batches_send_hellos(struct client *client, const char *key)
{
    char *text = NULL;
    size_t len = 0;
    FILE *stream = open_memstream(&text, &len);
    ck_assert_ptr_nonnull(stream);
    fprintf(stream, "[{'jsonrpc':'2.0','id':'%s','method':'lock','params':{'key':'%s'}}", key, key);
    for (int i = 0; i < BATCHES_HELLOS; i++) {
        fprintf(stream, ",{'jsonrpc':'2.0','id':'%s%d','method':'hello'}", key, i);
    }
    fputs("]", stream);
    fclose(stream);
    client_send(client, "%s", text);
    free(text);
}

/* Replies that wait for the last one of their batch count as output that the client has not
 * read. */
START_TEST(test_replies_that_wait_are_limited)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "a");
    (void)client_lock(holder, "b");
    batches_send_hellos(client, "a");
    client_expect_nothing(client);
    batches_send_hellos(client, "b");
    client_expect_end(client);
    ck_assert_int_eq(scene_stat("connections_dropped"), 1);
    ck_assert(rlockd_log_has(scene.rlockd, "client dropped: it does not read its replies"));
    AWAIT(scene_stat("claims_waiting") == 0);

    client = scene_client(); /* calls of a closed connection no longer count */
    for (int i = 0; i < 3; i++) {
        batches_send_hellos(client, "c");
        ck_assert_uint_eq(json_array_size(client_message(client)), BATCHES_HELLOS + 1);
        client_call(client, "unlock", "{'key':'c'}");
    }
}
END_TEST

static void batches_open_short(void)
{
    scene_open("[limits]\noutput_buffer = 64k\n");
}

static void batches_open_limited(void)
{
    scene_open("[limits]\nwaiting_per_connection = 100\nline = 128k\n");
}

Suite *test_batches_suite(void)
{
    Suite *suite = suite_create("system: batches");
    TCase *tcase = scene_case(suite, "batches", scene_open_default);
    tcase_add_test(tcase, test_lock_and_unlock);
    tcase_add_test(tcase, test_lock_refresh_and_unlock);
    tcase_add_test(tcase, test_two_keys);
    tcase_add_test(tcase, test_notifications_keep_their_place);
    tcase_add_test(tcase, test_notification_at_the_end);
    tcase_add_test(tcase, test_other_keys_do_not_wait);
    tcase_add_test(tcase, test_several_keys_at_once);
    tcase_add_test(tcase, test_several_keys_wait);
    tcase_add_test(tcase, test_cancel_in_the_same_batch);
    tcase_add_test(tcase, test_cancel_of_a_call_that_waits_for_its_turn);
    tcase_add_test(tcase, test_force_unlock_comes_after_the_lock);
    tcase_add_test(tcase, test_client_goes_meanwhile);
    tcase = scene_case(suite, "batches that wait", batches_open_limited);
    tcase_add_test(tcase, test_calls_that_wait_are_limited);
    tcase = scene_case(suite, "batches with much to say", batches_open_short);
    tcase_add_test(tcase, test_replies_that_wait_are_limited);
    return suite;
}
