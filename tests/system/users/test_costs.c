/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that expensive calls count as such when turns are dealt, and that calls to other hosts
 * cause bounded work there. Nothing here is timed: the tests count calls and messages.
 */

#include "daemon/base/buf.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>

Suite *test_costs_suite(void);

enum { COSTS_CALLS = 100 };

/* Sends the calls in one write, as lines or as a batch. */
static void costs_send(struct client *client, const char *method, const char *params, bool is_batch)
{
    struct buf text;
    buf_init(&text);
    buf_printf(&text, "%s", is_batch ? "[" : "");
    for (int i = 0; i < COSTS_CALLS; i++) {
        const char *separator = is_batch ? "," : "\n";
        buf_printf(&text, "%s{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"%s\",\"params\":%s}",
                   i > 0 ? separator : "", i, method, params);
    }
    buf_printf(&text, "%s\n", is_batch ? "]" : "");
    client_send_bytes(client, buf_bytes(&text), text.len);
    buf_deinit(&text);
}

static const struct {
    const char *method, *params;
    int n_per_turn_max;
} costs_calls[] = {
    {"history", "{\"key\":\"none\"}", 4},
    {"history", "{\"limit\":1000}", 1},
    {"stats", "{\"prometheus\":true}", 2},
};

/* The other client is served in the first turn or in the second. */
START_TEST(test_expensive_calls_end_the_turn)
{
    struct client *busy = scene_client();
    struct client *other = scene_client();
    client_expect_nothing(busy);
    int64_t n_before = client_stat(other, "requests");
    rlockd_signal(scene.rlockd, SIGSTOP);
    costs_send(busy, costs_calls[_i].method, costs_calls[_i].params, /* is_batch= */ false);
    int id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    int64_t n_taken = member_int(client_expect_result(other, id), "requests") - n_before - 1;
    ck_assert_int_le(n_taken, 2 * (int64_t)costs_calls[_i].n_per_turn_max);
    for (int i = 0; i < COSTS_CALLS; i++) {
        (void)client_expect_result(busy, i);
    }
}
END_TEST

static void costs_open_with_rules(void)
{
    scene_open("[acl]\nallow = * job/* nightly job/a*\n");
}

START_TEST(test_history_has_the_keys_of_the_rules)
{
    skip_unless_root();
    static const char *const keys[] = {"job/a1", "job", "nightly", "nightly2", "job/b", "other"};
    struct client *root = scene_client();
    struct client *user = scene_client_as(OTHER_USER);
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        (void)client_lock(root, keys[i]);
        client_call(root, "unlock", "{'key':'%s'}", keys[i]);
    }
    const json_t *grants = json_object_get(client_query(user, "history"), "grants");
    ck_assert_uint_eq(json_array_size(grants), 3);
    ck_assert_str_eq(member_text(json_array_get(grants, 0), "key"), "job/b");
    ck_assert_str_eq(member_text(json_array_get(grants, 1), "key"), "nightly");
    ck_assert_str_eq(member_text(json_array_get(grants, 2), "key"), "job/a1");
    grants = json_object_get(client_call(user, "history", "{'key':'other'}"), "grants");
    ck_assert_uint_eq(json_array_size(grants), 0);
}
END_TEST

/* --- other hosts ------------------------------------------------------------------------------ */

static struct rlockd *costs_other;
static struct client *costs_there;
static char costs_instance[64];

/* The clock stands still, because a daemon waits only half a second for another one. */
static void costs_open_two_hosts(void)
{
    scene_open_still(scene_open, "timeout = 4s\n[acl]\nallow = * m/* p \u00e9* \u0100*\n");
    costs_other = scene_add_host("");
    costs_there = client_open(costs_other->socket_path);
    AWAIT(probe_n_listening(scene.probe) == 2);
    (void)snprintf(costs_instance, sizeof(costs_instance), "%s",
                   member_text(client_query(costs_there, "hello"), "instance"));
    AWAIT(json_object_get(
              json_array_get(json_object_get(client_query(scene_client(), "doctor"), "others"), 0),
              "version") != NULL);
}

static void costs_close_other(void)
{
    rlockd_free(costs_other);
}

/* The number of messages between daemons that Redis has passed on. */
static int64_t costs_count_published(void)
{
    static const char name[] = "cmdstat_publish:calls=";
    redisReply *reply = redisCommand(scene.probe, "INFO commandstats");
    ck_assert_ptr_nonnull(reply);
    const char *at = strstr(reply->str, name);
    int64_t n = at != NULL ? strtoll(at + strlen(name), NULL, 10) : 0;
    freeReplyObject(reply);
    return n;
}

/* The other daemon is stopped, so no call ends. */
START_TEST(test_calls_to_other_hosts_wait_for_each_other)
{
    char params[128] = "{}";
    const char *method = _i == 0 ? "list" : "doctor";
    struct client *busy = scene_client();
    if (_i == 0) {
        (void)snprintf(params, sizeof(params), "{\"instance\":\"%s\"}", costs_instance);
    }
    rlockd_signal(costs_other, SIGSTOP);
    int64_t n_before = costs_count_published();
    costs_send(busy, method, params, /* is_batch= */ false);
    client_expect_nothing(busy);
    AWAIT(costs_count_published() > n_before);
    for (int i = 0; i < COSTS_CALLS; i++) { /* a turn and a trip to Redis for each call */
        client_call(busy, "inspect", "{'key':'k'}");
    }
    ck_assert_int_lt(costs_count_published() - n_before, COSTS_CALLS / 2);

    rlockd_signal(costs_other, SIGCONT);
    for (int i = 0; i < COSTS_CALLS; i++) {
        (void)client_message(busy);
    }
    client_expect_nothing(busy);
}
END_TEST

/* The calls of a client that has gone do not keep those of its user waiting. */
START_TEST(test_calls_of_a_client_that_has_gone)
{
    struct client *gone = scene_client();
    struct client *other = scene_client();
    rlockd_signal(costs_other, SIGSTOP);
    costs_send(gone, "doctor", "{}", /* is_batch= */ true);
    int id = client_ask(other, "doctor", "{}");
    client_close(gone);
    scene_start_clock();
    (void)client_expect_result(other, id);
    costs_send(other, "doctor", "{}", /* is_batch= */ false); /* the daemon stops with these */
    (void)client_message(other);
}
END_TEST

/* A replacement waits for pending calls for `timeout` plus a second. That must suffice on a busy
 * machine, but not if the calls of `doctor` took turns, eight in each half second. */
START_TEST(test_waiting_calls_are_answered_before_a_replacement)
{
    scene_start_clock();
    struct client *busy = scene_client();
    rlockd_signal(costs_other, SIGSTOP);
    costs_send(busy, "doctor", "{}", /* is_batch= */ false);
    (void)client_message(busy);
    (void)client_query(scene_client(), "replace");
    for (int i = 1; i < COSTS_CALLS; i++) {
        ck_assert_ptr_nonnull(json_object_get(client_message(busy), "result"));
    }
}
END_TEST

/* Each page that the other daemon makes is one request there. */
START_TEST(test_hidden_keys_of_another_host_are_jumped_over)
{
    skip_unless_root();
    static const char *const seen[] = {"m/", "p", "\u00e9z", "\u0100z"};
    enum { N_SEEN = sizeof(seen) / sizeof(seen[0]), N_HIDDEN = 1000 };
    for (int i = 0; i < 3 * N_HIDDEN; i++) {
        client_ask(costs_there, "lock", "{'key':'%c%0400d'}", "amp"[i % 3], i);
        (void)client_message(costs_there);
    }
    (void)client_lock(costs_there, "\u00ff");
    for (size_t i = 0; i < N_SEEN; i++) {
        (void)client_lock(costs_there, seen[i]);
    }
    struct client *user = scene_client_as(OTHER_USER);
    int64_t n_before = client_stat(costs_there, "requests");
    const char *after = "";
    for (size_t i = 0; i < N_SEEN; i++) {
        const json_t *page = client_call(user, "list", "{'instance':'%s','after':'%s','limit':1}",
                                         costs_instance, after);
        const json_t *lock = json_array_get(json_object_get(page, "locks"), 0);
        ck_assert_str_eq(member_text(lock, "key"), seen[i]);
        after = seen[i];
    }
    ck_assert_int_le(client_stat(costs_there, "requests") - n_before, 2 * N_SEEN + 1);
}
END_TEST

Suite *test_costs_suite(void)
{
    Suite *suite = suite_create("system: costs");
    TCase *tcase = scene_case(suite, "turns", scene_open_default);
    tcase_add_loop_test(tcase, test_expensive_calls_end_the_turn, 0,
                        sizeof(costs_calls) / sizeof(costs_calls[0]));
    tcase = scene_case(suite, "other hosts", costs_open_two_hosts);
    tcase_add_checked_fixture(tcase, NULL, costs_close_other);
    tcase_add_loop_test(tcase, test_calls_to_other_hosts_wait_for_each_other, 0, 2);
    tcase_add_test(tcase, test_calls_of_a_client_that_has_gone);
    tcase_add_test(tcase, test_waiting_calls_are_answered_before_a_replacement);
    tcase_add_test(tcase, test_hidden_keys_of_another_host_are_jumped_over);
    tcase = scene_case(suite, "rules", costs_open_with_rules);
    tcase_add_test(tcase, test_history_has_the_keys_of_the_rules);
    return suite;
}
