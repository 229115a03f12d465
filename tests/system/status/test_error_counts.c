/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests rlockd_request_errors_total, from which the dashboard shows the refused requests. A request
 * counts once, and a healthy holder causes no refusal, whenever it releases its lock.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <stdlib.h>

Suite *test_error_counts_suite(void);

static const struct {
    const char *keys;   /* the parameters of the lock request, whose id is COUNTS_LOCK_ID */
    const char *target; /* the parameters of refresh and unlock */
} counts_locks[] = {
    {"{'key':'a'}", "{'key':'a'}"},
    {"{'key':'a'}", "{'lock':2}"},
    {"{'key':'a','mode':'shared'}", "{'lock':2}"},
    {"{'keys':['a','b','c']}", "{'lock':2}"},
};

enum { COUNTS_LOCK_ID = 2, COUNTS_N_LOCKS = sizeof(counts_locks) / sizeof(counts_locks[0]) };

static void counts_open(void)
{
    scene_open_still(scene_open_with_proxy, REDIS_PATIENT);
}

static struct client *counts_acquire(const char *keys)
{
    struct client *client = scene_client();
    client_call(client, "hello", "{'name':'the session of this test'}");
    client_send(client, "{'jsonrpc':'2.0','id':%d,'method':'lock','params':%s}", COUNTS_LOCK_ID,
                keys);
    client_expect_result(client, COUNTS_LOCK_ID);
    return client;
}

/* Returns the data of the error that answers the request. Other messages can precede it. */
static json_t *counts_await_error(struct client *client, int id)
{
    json_t *message;
    do {
        message = client_message(client);
    } while (json_integer_value(json_object_get(message, "id")) != id);
    return json_object_get(json_object_get(message, "error"), "data");
}

static void counts_expect_one(const char *reason)
{
    char line[128];
    snprintf(line, sizeof(line), "\nrlockd_request_errors_total{reason=\"%s\"} 1\n", reason);
    char *metrics = rlock_says(0, "stats", "--prometheus", NULL);
    ck_assert_msg(strstr(metrics, line) != NULL, "the metrics lack %s", line + 1);
    free(metrics);
}

static void counts_expect_only(const char *reason)
{
    counts_expect_one(reason);
    ck_assert_int_eq(scene_stat("request_errors"), 1);
}

/* This is what rlock run sends if its command ends while a renewal is in flight. */
START_TEST(test_release_overtakes_a_renewal)
{
    struct client *client = counts_acquire(counts_locks[_i].keys);
    proxy_hold_requests(scene.proxy, true);
    int id = client_ask(client, "refresh", "%s", counts_locks[_i].target);
    client_ask(client, "unlock", "%s", counts_locks[_i].target);
    json_t *error = counts_await_error(client, id);
    ck_assert_pstr_eq(json_string_value(json_object_get(error, "reason")), "not_held");
    ck_assert_pstr_eq(json_string_value(json_object_get(error, "why")), "released");
    proxy_hold_requests(scene.proxy, false);
    counts_expect_only("cancelled");
}
END_TEST

START_TEST(test_renewal_finds_a_loss)
{
    struct client *client = counts_acquire(counts_locks[_i].keys);
    probe_do(scene.probe, "DEL a b c");
    counts_await_error(client, client_ask(client, "refresh", "%s", counts_locks[_i].target));
    counts_expect_only("not_held");
}
END_TEST

START_TEST(test_release_finds_a_loss)
{
    struct client *client = counts_acquire("{'keys':['a','b','c']}");
    probe_do(scene.probe, "DEL a b c");
    int id = client_ask(client, "unlock", "{'lock':%d,'early_reply':false}", COUNTS_LOCK_ID);
    counts_await_error(client, id);
    counts_expect_only("not_held");
}
END_TEST

START_TEST(test_overtaken_renewal_hides_no_loss)
{
    struct client *client = counts_acquire("{'key':'a','at_least_ms':3600000}");
    probe_do(scene.probe, "DEL a");
    proxy_hold_requests(scene.proxy, true);
    int refresh_id = client_ask(client, "refresh", "{'key':'a'}");
    int unlock_id = client_ask(client, "unlock", "{'key':'a'}");
    counts_await_error(client, refresh_id);
    proxy_hold_requests(scene.proxy, false);
    counts_await_error(client, unlock_id);
    counts_expect_one("cancelled");
    counts_expect_one("not_held");
}
END_TEST

START_TEST(test_second_release)
{
    struct client *client = scene_client();
    client_lock(client, "a");
    client_call(client, "unlock", "{'key':'a'}");
    counts_await_error(client, client_ask(client, "unlock", "{'key':'a'}"));
    counts_expect_only("not_held");
}
END_TEST

Suite *test_error_counts_suite(void)
{
    Suite *suite = suite_create("system: error counts");
    TCase *tcase = scene_case(suite, "error counts", counts_open);
    tcase_add_loop_test(tcase, test_release_overtakes_a_renewal, 0, COUNTS_N_LOCKS);
    tcase_add_loop_test(tcase, test_renewal_finds_a_loss, 0, COUNTS_N_LOCKS);
    tcase_add_test(tcase, test_release_finds_a_loss);
    tcase_add_test(tcase, test_overtaken_renewal_hides_no_loss);
    tcase_add_test(tcase, test_second_release);
    return suite;
}
