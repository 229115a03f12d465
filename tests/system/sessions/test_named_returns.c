/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the client of a named session can return after any break, and send its open requests
 * again.
 */

#include "tests/lib/fixtures/named.h"

#include <inttypes.h>
#include <stdio.h>

Suite *test_named_returns_suite(void);

enum returns_break {
    RETURNS_CUT,      /* the client closes its connection */
    RETURNS_TAKEOVER, /* the old connection is still open */
    RETURNS_REPLACE,  /* the program is replaced, once with and once without the connection */
    RETURNS_KILL,     /* from here on, the daemon forgets waiting requests and past locks */
    RETURNS_STOP,
    N_RETURNS_BREAKS,
};

static void returns_open(void)
{
    char extra[SCRATCH_PATH_CAP + 64], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n",
                   scratch_path(path, "journal"));
    scene_open_still(scene_open, extra);
}

static void returns_open_with_clock(void)
{
    scene_open_still(scene_open_with_proxy, "");
}

static void returns_restart(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void returns_replace(void)
{
    struct client *admin = scene_client();
    (void)client_query(admin, "replace");
    session_cut(admin);
}

/* Returns the client's new connection. */
static struct client *returns_break(struct client *client, enum returns_break how)
{
    if (how == RETURNS_KILL || how == RETURNS_STOP) {
        returns_restart(how == RETURNS_KILL ? SIGKILL : SIGTERM);
        client_close(client);
    } else if (how == RETURNS_REPLACE) {
        returns_replace();
        session_cut(client);
        returns_replace();
    } else if (how == RETURNS_CUT) {
        session_cut(client);
    }
    return named_client();
}

/* --- each state of a lock, after each kind of break ------------------------------------------- */

/* Two readers of one key differ only in their ids and fences. */
START_TEST(test_a_grant_comes_again)
{
    static const char *const params[] = {"'key':'k','mode':'shared'", "'key':'k','mode':'shared'",
                                         "'keys':['b','c','a']"};
    struct client *client = named_client();
    json_t *fences[3];
    for (int i = 0; i < 3; i++) {
        named_ask(client, i + 1, "lock", "{%s,'renewed':false}", params[i]);
        fences[i] = json_incref(json_object_get(client_expect_result(client, i + 1), "fences"));
    }
    client = returns_break(client, _i);
    for (int i = 2; i >= 0; i--) {
        named_ask(client, i + 1, "lock", "{%s,'had':%s}", params[i], i == 0 ? "false" : "true");
        ck_assert(
            json_equal(json_object_get(client_expect_result(client, i + 1), "fences"), fences[i]));
        json_decref(fences[i]);
        (void)client_call(client, "unlock", "{'lock':%d}", i + 1);
    }
    AWAIT(client_stat(client, "keys") == 0);
}
END_TEST

START_TEST(test_a_request_keeps_its_place)
{
    struct client *client = named_client(), *holder = scene_client(), *later = scene_client();
    (void)client_lock(holder, "k");
    named_ask(client, 1, "lock", "{'keys':['a','k']}");
    AWAIT(scene_stat("contended") == 1);
    named_ask(client, 2, "lock", "{'key':'k'}");
    client_expect_nothing(client);
    int last = client_ask_lock(later, "k");
    client = returns_break(client, _i);
    named_ask(client, 2, "lock", "{'key':'k'}");
    named_ask(client, 1, "lock", "{'keys':['a','k']}");
    client_expect_nothing(client);
    ck_assert_int_eq(scene_stat("claims_waiting"), 3);

    (void)client_call(holder, "unlock", "{'key':'k'}");
    (void)client_expect_result(client, 1);
    client_tell(client, "unlock", "{'lock':1}");
    (void)client_expect_result(client, 2);
    client_expect_nothing(later);
    client_tell(client, "unlock", "{'lock':2}");
    (void)client_expect_result(later, last);
}
END_TEST

START_TEST(test_a_lock_that_was_granted_meanwhile)
{
    struct client *client = named_client(), *holder = scene_client();
    (void)client_lock(holder, "k");
    named_ask(client, 1, "lock", "{'key':'k','wanted':true}");
    client_expect_nothing(client);
    session_cut(client);
    (void)client_call(holder, "unlock", "{'key':'k'}");
    (void)client_ask_lock(holder, "k");
    client = named_client();
    client_expect_nothing(client);
    named_ask(client, 1, "lock", "{'key':'k','wanted':true}");
    (void)client_expect_result(client, 1);
    (void)named_expect(client, "{'method':'wanted','params':{'lock':1}}");
    ck_assert_int_eq(scene_stat("grants"), 2);
}
END_TEST

/* The daemon reads another client's request and the `hello` in one turn, so the core emits `wanted`
 * before it has answered the `hello`. */
START_TEST(test_no_notification_overtakes_the_reply_to_hello)
{
    struct client *client = named_client(), *other = scene_client();
    named_ask(client, 1, "lock", "{'key':'k','wanted':true}");
    (void)client_expect_result(client, 1);
    session_cut(client);
    client = scene_client();
    client_expect_nothing(client);
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    (void)client_ask(other, _i == 0 ? "lock" : "force_unlock", "{'key':'k'}");
    int id = client_ask(client, "hello", NAMED_HELLO);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(client, id);
}
END_TEST

START_TEST(test_notifications_follow_a_hello_without_an_id)
{
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    session_cut(client);
    client = scene_client();
    client_tell(client, "hello", NAMED_HELLO);
    client_expect_nothing(client);
    (void)client_call(scene_client(), "force_unlock", "{'key':'k'}");
    (void)client_expect_notice(client, "lost");
}
END_TEST

START_TEST(test_a_lost_lock_is_not_granted_anew)
{
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    (void)client_call(scene_client(), "force_unlock", "{'key':'k','now':true}");
    client = returns_break(client, _i);
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    ck_assert_str_eq(member_text(client_expect_error(client, 1, 2, "not_held"), "why"),
                     _i < RETURNS_KILL ? "forced" : "unknown");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* Otherwise the new request would wait for the revoked grant until its lease has expired. */
START_TEST(test_a_loss_that_the_client_never_saw_is_a_new_request)
{
    struct client *client = named_client();
    int64_t fence = named_lock(client, 1, "k");
    session_cut(client);
    (void)client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_gt(named_lock(named_client(), 1, "k"), fence);
}
END_TEST

START_TEST(test_a_warning_comes_again)
{
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'key':'k','ttl_ms':100000}");
    (void)client_expect_result(client, 1);
    session_cut(client);
    client = named_client();
    scene_stop_redis();
    scene_pass_ms(70000);
    (void)client_expect_notice(client, "at_risk");
    client = returns_break(client, RETURNS_CUT);
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    ck_assert_int_lt(member_int(client_expect_result(client, 1), "valid_for_ms"), 30000);
    (void)named_expect(client, "{'method':'at_risk','params':{'lock':1}}");
    ck_assert_int_eq(scene_stat("at_risk"), 1);
    scene_continue_redis();
}
END_TEST

/* The core learns of the two renewals one after the other. */
START_TEST(test_a_lock_is_safe_when_all_its_keys_are)
{
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'keys':['a','b'],'ttl_ms':100000,'renewed':false}");
    (void)client_expect_result(client, 1);
    scene_stop_redis();
    scene_pass_ms(70000);
    (void)client_expect_notice(client, "at_risk");
    (void)client_expect_notice(client, "at_risk");
    scene_continue_redis();
    ck_assert_int_gt(member_int(client_expect_notice(client, "safe"), "valid_until_ms"),
                     scene_now_ms() + 50000);
    client_expect_nothing(client);
}
END_TEST

START_TEST(test_other_requests_end_with_the_connection)
{
    struct client *client = named_client();
    named_ask(client, 1, "watch", "{'key':'k','seen':1}");
    client_expect_nothing(client);
    client = returns_break(client, _i);
    client_expect_nothing(client);
    named_ask(client, 1, "ping", "{}");
    (void)client_expect_result(client, 1);
}
END_TEST

/* The holder keeps the stopping daemon alive. */
START_TEST(test_a_stopping_daemon_leaves_requests_to_the_next)
{
    struct client *client = named_client(), *holder = scene_client();
    (void)client_lock(holder, "other");
    scene_stop_clock(); /* the shutdown waits for the holder */
    rlockd_signal(scene.rlockd, SIGTERM);
    (void)client_expect_notice(holder, "lost");
    named_ask(client, 1, "lock", "{'key':'k'}");
    client_expect_nothing(client);
    client_close(holder);
    client_expect_end(client);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    (void)named_lock(named_client(), 1, "k");
}
END_TEST

START_TEST(test_without_a_grace_a_stopping_daemon_refuses)
{
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), "[session]\ngrace_max = 0\n");
    returns_restart(SIGTERM);
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    client_expect_nothing(client);
    scene_stop_clock(); /* the shutdown waits for the holder */
    rlockd_signal(scene.rlockd, SIGTERM);
    (void)client_expect_error(client, 2, 9, "shutting_down");
    (void)client_expect_notice(client, "lost");
    (void)client_call(client, "unlock", "{'lock':1}");
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

START_TEST(test_the_grace_ends)
{
    struct client *client = scene_client();
    (void)client_call(client, "hello",
                      "{'name':'" NAMED_NAME "','closes_for_good':false,'grace_ms':1}");
    (void)named_lock(client, 1, "k");
    session_cut(client);
    scene_pace_clock();
    AWAIT(!probe_has(scene.probe, "k"));
    client = named_client();
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    (void)client_expect_error(client, 1, 2, "not_held");
}
END_TEST

/* --- a cut after each byte -------------------------------------------------------------------- */

/* Sends the beginning of a request, and closes the connection without reading. Then it sends the
 * whole request after a `hello` whose reply it does not wait for. Returns the new connection. */
static struct client *returns_cut_at(struct client *client, const char *line, size_t len)
{
    client_send_bytes(client, line, len < strlen(line) ? len : strlen(line));
    client_close(client);
    client = scene_client();
    client_tell(client, "hello", NAMED_HELLO);
    client_send_bytes(client, line, strlen(line));
    return client;
}

#define RETURNS_LINE(method, params) \
    "{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"" method "\",\"params\":" params "}\n"

START_TEST(test_a_cut_at_every_point)
{
    enum { LINE_CAP = 100 };
    struct client *client = named_client();
    char line[LINE_CAP];
    for (int len = 0; len < LINE_CAP; len++) {
        int id = 3 * len + 1;
        (void)snprintf(line, sizeof(line),
                       RETURNS_LINE("lock", "{\"keys\":[\"a\",\"b\"],\"renewed\":false}"), id);
        client = returns_cut_at(client, line, (size_t)len);
        int64_t fence = member_int(client_expect_result(client, id), "fence");

        (void)snprintf(line, sizeof(line), RETURNS_LINE("refresh", "{\"lock\":%d}"), id + 1, id);
        client = returns_cut_at(client, line, (size_t)len);
        ck_assert_int_eq(member_int(client_expect_result(client, id + 1), "fence"), fence);

        (void)snprintf(line, sizeof(line), RETURNS_LINE("unlock", "{\"lock\":%d}"), id + 2, id);
        client = returns_cut_at(client, line, (size_t)len);
        (void)client_expect_result(client, id + 2);
    }
    client_expect_nothing(client);
    ck_assert_int_eq(scene_stat("grants"), 2 * (int64_t)LINE_CAP);
    ck_assert_int_eq(scene_stat("unlocks"), 2 * (int64_t)LINE_CAP);
    scene_pace_clock(); /* the leases linger */
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

Suite *test_named_returns_suite(void)
{
    Suite *suite = suite_create("named_returns");
    TCase *tcase = scene_case(suite, "breaks", returns_open);
    tcase_add_loop_test(tcase, test_a_grant_comes_again, 0, N_RETURNS_BREAKS);
    tcase_add_loop_test(tcase, test_a_request_keeps_its_place, 0, RETURNS_KILL);
    tcase_add_test(tcase, test_a_lock_that_was_granted_meanwhile);
    tcase_add_loop_test(tcase, test_no_notification_overtakes_the_reply_to_hello, 0, 2);
    tcase_add_test(tcase, test_notifications_follow_a_hello_without_an_id);
    tcase_add_loop_test(tcase, test_a_lost_lock_is_not_granted_anew, 0, N_RETURNS_BREAKS);
    tcase_add_test(tcase, test_a_loss_that_the_client_never_saw_is_a_new_request);
    tcase_add_loop_test(tcase, test_other_requests_end_with_the_connection, 0, RETURNS_KILL);
    tcase_add_test(tcase, test_a_stopping_daemon_leaves_requests_to_the_next);
    tcase_add_test(tcase, test_without_a_grace_a_stopping_daemon_refuses);
    tcase_add_test(tcase, test_the_grace_ends);
    tcase_add_test(tcase, test_a_cut_at_every_point);
    tcase = scene_case(suite, "clock", returns_open_with_clock);
    tcase_add_test(tcase, test_a_warning_comes_again);
    tcase_add_test(tcase, test_a_lock_is_safe_when_all_its_keys_are);
    return suite;
}
