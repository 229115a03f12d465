/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the rules of named sessions on one connection. test_named_returns.c tests what happens
 * after a connection has broken.
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <inttypes.h>
#include <stdio.h>

Suite *test_named_sessions_suite(void);

enum { NAMED_MANY = 10000, NAMED_LINE_MAX = 65536 };

static void named_configure(const char *extra)
{
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), extra);
    rlockd_reload(scene.rlockd);
}

/* --- hello ------------------------------------------------------------------------------------ */

START_TEST(test_hello_tells_no_secret)
{
    json_t *result = client_call(scene_client(), "hello", "{'name':'" NAMED_NAME "'}");
    json_t *session = json_object_get(result, "session");
    ck_assert_uint_eq(json_object_size(session), 1);
    ck_assert_int_eq(member_int(session, "grace_ms"), 60000);
}
END_TEST

START_TEST(test_hello_tells_where_the_keys_are)
{
    const json_t *defaults = json_object_get(client_query(scene_client(), "hello"), "defaults");
    ck_assert_str_eq(member_text(defaults, "prefix"), "");
    ck_assert_int_eq(member_int(defaults, "database"), 0);
    ck_assert_int_eq(member_int(defaults, "pid"), getpid());

    char url[SCRATCH_PATH_CAP + 8];
    (void)snprintf(url, sizeof(url), "%s?db=3", redis_server_socket(scene.redis));
    struct rlockd *other = rlockd_start(url, "[lease]\nprefix = app:\n");
    defaults = json_object_get(client_query(client_open(other->socket_path), "hello"), "defaults");
    ck_assert_str_eq(member_text(defaults, "prefix"), "app:");
    ck_assert_int_eq(member_int(defaults, "database"), 3);
    rlockd_free(other);
}
END_TEST

static const struct {
    const char *method, *params, *message;
} named_mistakes[] = {
    {"hello", "{'name':'short'}", "name must be a string of 16 to 256 bytes"},
    {"hello", "{'grace_ms':5}", "grace_ms needs name"},
    {"hello", "{'name':'another-name-of-a-session'}", "already has another session"},
    {"unlock", "{'lock':1,'key':'k'}", "lock cannot be combined with key"},
    {"unlock", "{'lock':1,'keys':['k']}", "lock cannot be combined with keys, fence or token"},
    {"refresh", "{'lock':1,'fence':3}", "lock cannot be combined with keys, fence or token"},
    {"unlock", "{'lock':0}", "lock must be an integer from 1 to"},
    {"lock", "{'key':'k','had':true,'detached':true,'max_hold_ms':1}",
     "had cannot be combined with"},
};

START_TEST(test_mistakes)
{
    struct client *client = named_client();
    named_ask(client, 1, named_mistakes[_i].method, "%s", named_mistakes[_i].params);
    json_t *error = json_object_get(named_expect(client, "{'id':1,'error':{}}"), "error");
    ck_assert_ptr_nonnull(strstr(member_text(error, "message"), named_mistakes[_i].message));
}
END_TEST

START_TEST(test_other_connections_have_no_lock_ids)
{
    struct client *client = scene_client();
    named_ask(client, 1, "lock", "{'key':'k'}");
    ck_assert_ptr_null(json_object_get(client_expect_result(client, 1), "fences"));
    named_ask(client, 2, "unlock", "{'lock':1}");
    (void)client_expect_error(client, 2, -32602, "invalid_params");
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    (void)client_expect_error(client, 1, -32602, "invalid_params");
    named_ask(client, 1, "lock", "{'key':'k'}");
    (void)client_expect_error(client, 1, 5, "already_held");
}
END_TEST

START_TEST(test_the_id_of_a_lock_is_a_positive_integer)
{
    static const char *const ids[] = {"0", "-1", "1.5", "'1'", "null", "9007199254740992"};
    struct client *client = named_client();
    for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
        client_send(client, "{'jsonrpc':'2.0','id':%s,'method':'lock','params':{'key':'k'}}",
                    ids[i]);
        (void)named_expect(client, "{'id':%s,'error':{'code':-32600}}", ids[i]);
    }
    client_send(client, "{'jsonrpc':'2.0','id':7.0,'method':'lock','params':{'key':'k'}}");
    (void)named_expect(client, "{'result':{'key':'k'}}");
    (void)client_call(client, "unlock", "{'lock':7}");
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_closing_ends_the_session)
{
    struct client *client = scene_client();
    client_tell(client, "hello", "{'name':'" NAMED_NAME "'}");
    (void)named_lock(client, 1, "k");
    client_close(client);
    AWAIT(!probe_has(scene.probe, "k"));
    AWAIT(scene_stat("connections") == 1);
}
END_TEST

START_TEST(test_the_rules_apply_without_a_grace)
{
    named_configure("[session]\ngrace_max = 0\n");
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 1, "lock", "{'key':'k','had':true}");
    (void)client_expect_result(client, 1);
    client_close(client);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- one key, many requests ------------------------------------------------------------------- */

START_TEST(test_requests_queue_like_those_of_connections)
{
    struct client *client = named_client(), *other = scene_client();
    int64_t fence = named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    client_expect_nothing(client);
    int between = client_ask_lock(other, "k");
    named_ask(client, 3, "lock", "{'key':'k'}");
    named_ask(client, 4, "try_lock", "{'key':'k'}");
    (void)client_expect_error(client, 4, 1, "held");

    named_ask(client, 5, "unlock", "{'lock':1}");
    (void)named_expect(client, "{'id':5,'result':{'key':'k','fence':%" PRId64 "}}", fence);
    ck_assert_int_gt(member_int(client_expect_result(client, 2), "fence"), fence);
    (void)client_call(client, "unlock", "{'lock':2}");
    (void)client_expect_result(other, between);
    client_expect_nothing(client);
    (void)client_call(other, "unlock", "{'key':'k'}");
    (void)client_expect_result(client, 3);
}
END_TEST

/* Each of them would be above the limits of a connection, if these counted requests. */
START_TEST(test_many_wait_for_one_key)
{
    named_configure("[limits]\nheld_per_connection = 2\nwaiting_per_connection = 2\n");
    struct client *client = named_client();
    (void)named_lock(client, 1, "busy");
    for (int id = 2; id <= NAMED_MANY; id++) {
        named_ask(client, id, "lock", "{'key':'busy','wait_ms':null,'renewed':false}");
    }
    (void)named_lock(client, NAMED_MANY + 1, "other");
    named_ask(client, NAMED_MANY + 2, "lock", "{'key':'third'}");
    (void)named_expect(client, "{'error':{'data':{'limit':'held_per_connection'}}}");
    for (int id = 2; id <= NAMED_MANY; id++) {
        client_tell(client, "unlock", "{'lock':%d}", id - 1);
        (void)client_expect_result(client, id);
    }
}
END_TEST

START_TEST(test_a_key_counts_until_its_last_request_ends)
{
    named_configure("[limits]\nheld_per_connection = 1\n");
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    client_tell(client, "unlock", "{'lock':1}");
    (void)client_expect_result(client, 2);
    named_ask(client, 3, "lock", "{'key':'other'}");
    (void)named_expect(client, "{'id':3,'error':{'data':{'limit':'held_per_connection'}}}");
    (void)client_call(client, "unlock", "{'lock':2}");
    (void)named_lock(client, 3, "other");
}
END_TEST

/* Each further permit renews the lease of all the others. */
START_TEST(test_holders_are_not_notified_of_each_other)
{
    struct client *client = named_client();
    for (int id = 1; id <= 50; id++) {
        named_ask(client, id, "lock", "{'key':'k','limit':100,'ttl_ms':110000}");
        (void)client_expect_result(client, id);
    }
    client_expect_nothing(client);
}
END_TEST

START_TEST(test_the_limit_of_a_user_counts_every_request)
{
    named_configure("[limits]\nlocks_per_user = 2\n");
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    named_ask(client, 3, "lock", "{'key':'k'}");
    (void)named_expect(client, "{'id':3,'error':{'data':{'limit':'locks_per_user'}}}");
}
END_TEST

START_TEST(test_calls_by_key_find_the_grant)
{
    struct client *client = named_client();
    int64_t fences[3];
    for (int i = 0; i < 3; i++) {
        named_ask(client, i + 1, "lock", "{'key':'k','mode':'shared'}");
        fences[i] = member_int(client_expect_result(client, i + 1), "fence");
    }
    json_t *result = client_call(client, "unlock", "{'key':'k','fence':%" PRId64 "}", fences[1]);
    ck_assert_int_eq(member_int(result, "fence"), fences[1]);
    ck_assert_int_eq(member_int(client_call(client, "unlock", "{'key':'k'}"), "fence"), fences[0]);
    ck_assert_uint_eq(json_object_size(client_call(client, "unlock", "{'lock':2}")), 0);
    ck_assert_int_eq(member_int(client_call(client, "unlock", "{'lock':3}"), "fence"), fences[2]);
}
END_TEST

START_TEST(test_an_id_cannot_name_two_locks)
{
    static const char *const others[] = {"{'key':'b'}", "{'keys':['a','c']}",
                                         "{'keys':['a','b','c']}", "{'keys':['a']}",
                                         "{'keys':['a','b'],'mode':'shared'}"};
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        named_ask(client, 1, "lock", "%s", others[i]);
        (void)client_expect_error(client, 1, 5, "already_held");
    }
    named_ask(client, 1, "lock", "{'keys':['b','a']}");
    (void)client_expect_result(client, 1);
}
END_TEST

START_TEST(test_a_repetition_in_flight_has_one_reply)
{
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    named_ask(client, 2, "lock", "{'key':'k'}");
    client_tell(client, "unlock", "{'lock':1}");
    (void)client_expect_result(client, 2);
    client_expect_nothing(client);
}
END_TEST

/* --- unlock ends a request in any state ------------------------------------------------------- */

static const char *const named_waits[] = {
    "{'key':'taken'}",
    "{'keys':['free','taken']}",
    "{'key':'taken','detached':true,'max_hold_ms':60000}",
};

START_TEST(test_unlock_ends_a_wait)
{
    struct client *client = named_client(), *other = scene_client();
    (void)client_lock(other, "taken");
    named_ask(client, 1, "lock", "%s", named_waits[_i]);
    AWAIT(scene_stat("contended") == 1);
    named_ask(client, 2, "unlock", "{'lock':1}");
    (void)client_expect_error(client, 1, 8, "cancelled");
    (void)named_expect(client, "{'id':2,'result':{'cancelled':true,'cause':'held'}}");
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
    AWAIT(!probe_has(scene.probe, "free"));
}
END_TEST

START_TEST(test_cancel_finds_its_request_among_several)
{
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    named_ask(client, 2, "lock", "{'key':'k'}");
    named_ask(client, 3, "lock", "{'key':'k'}");
    named_ask(client, 4, "cancel", "{'id':3}");
    (void)client_expect_error(client, 3, 8, "cancelled");
    (void)named_expect(client, "{'id':4,'result':{'cancelled':true}}");
}
END_TEST

START_TEST(test_unlock_ends_a_watch)
{
    struct client *client = named_client();
    named_ask(client, 1, "watch", "{'key':'k','seen':1}");
    named_ask(client, 2, "unlock", "{'lock':1}");
    (void)client_expect_error(client, 1, 8, "cancelled");
    (void)named_expect(client, "{'id':2,'result':{'cancelled':true}}");
}
END_TEST

/* If the unlock waited for the lock, the batch would never be answered. */
START_TEST(test_unlock_does_not_wait_in_a_batch)
{
    struct client *client = named_client();
    (void)client_lock(scene_client(), "k");
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'lock','params':{'keys':['k']}},"
                        "{'jsonrpc':'2.0','id':2,'method':'unlock','params':{'lock':1}}]");
    (void)named_expect(client, "[{'id':1,'error':{'code':8}},{'id':2,'result':{}}]");
}
END_TEST

START_TEST(test_unlock_of_an_unknown_lock)
{
    struct client *client = named_client();
    named_ask(client, 2, "unlock", "{'lock':1}");
    (void)named_expect(client, "{'id':2,'error':{'code':2,'data':{'why':'unknown'}}}");
}
END_TEST

START_TEST(test_the_cause_of_a_wait)
{
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    scene_start_clock();
    named_ask(client, 2, "lock", "{'key':'k','wait_ms':1}");
    (void)named_expect(client, "{'id':2,'error':{'code':3,'data':{'cause':'held'}}}");
    scene_stop_redis();
    named_ask(client, 3, "lock", "{'key':'free'}");
    named_ask(client, 4, "lock", "{'key':'free','wait_ms':1,'attempt_timeout_ms':20}");
    (void)named_expect(client, "{'id':4,'error':{'code':3,'data':{'cause':'unavailable'}}}");
    named_ask(client, 5, "unlock", "{'lock':3}");
    (void)client_expect_error(client, 3, 8, "cancelled");
    (void)named_expect(client, "{'id':5,'result':{'cause':'unavailable','last_error':'*text*'}}");
    scene_continue_redis();
}
END_TEST

static const char *const named_short_waits[] = {"'key':'b'", "'keys':['a','b']"};

/* The timeout of the plain connection shows that the waits have passed. */
START_TEST(test_a_short_wait_gets_the_answer_of_redis)
{
    struct client *client = named_client(), *plain = scene_client();
    const char *terms = "'wait_ms':1,'attempt_timeout_ms':60000";
    (void)probe_do(scene.probe, "SET taken x PX 60000");
    scene_stop_redis();
    named_ask(client, 1, "lock", "{%s,%s}", named_short_waits[_i], terms);
    named_ask(client, 2, "lock", "{'key':'taken',%s}", terms);
    client_expect_nothing(client);
    named_ask(plain, 1, "lock", "{'key':'other','wait_ms':5}");
    client_expect_nothing(plain);
    scene_pass_ms(5);
    (void)client_expect_error(plain, 1, 3, "timeout");
    scene_continue_redis();
    scene_pace_clock();
    for (int i = 0; i < 2; i++) {
        json_t *reply = client_message(client);
        if (member_int(reply, "id") == 1) {
            ck_assert_ptr_nonnull(json_object_get(reply, "result"));
        } else {
            json_t *data = json_object_get(json_object_get(reply, "error"), "data");
            ck_assert(member_is(data, "reason", "timeout") && member_is(data, "cause", "held"));
        }
    }
}
END_TEST

/* --- several keys are one lock ---------------------------------------------------------------- */

START_TEST(test_several_keys)
{
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'keys':['b','a']}");
    json_t *result = json_object_get(
        named_expect(client, "{'id':1,'result':{'key':'a','fences':{'a':'*int*','b':'*int*'},"
                             "'grants':[{'key':'a'},{'key':'b'}],'waited_ms':'*int*'}}"),
        "result");
    json_t *grants = json_object_get(result, "grants");
    ck_assert_int_eq(member_int(result, "fence"), member_int(json_array_get(grants, 0), "fence"));
    for (size_t i = 0; i < 2; i++) {
        ck_assert_int_le(member_int(result, "valid_until_ms"),
                         member_int(json_array_get(grants, i), "valid_until_ms"));
    }
    ck_assert_int_gt(member_int(result, "valid_for_ms"), RLOCKD_TTL_MS - 10000);
    ck_assert_int_lt(member_int(result, "valid_for_ms"), RLOCKD_TTL_MS);

    named_ask(client, 2, "refresh", "{'lock':1,'ttl_ms':200000}");
    (void)named_expect(client, "{'method':'renewed','params':{'lock':1}}");
    (void)named_expect(client, "{'method':'renewed','params':{'lock':1}}");
    ck_assert_int_gt(member_int(client_expect_result(client, 2), "valid_for_ms"), 190000);
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "a"), 190000);
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "b"), 190000);

    named_ask(client, 3, "unlock", "{'lock':1}");
    (void)named_expect(client, "{'id':3,'result':{'grants':[{},{}]}}");
    AWAIT(!probe_has(scene.probe, "a") && !probe_has(scene.probe, "b"));
}
END_TEST

START_TEST(test_a_renewal_of_one_key_does_not_extend_the_lock)
{
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    int64_t until_ms = member_int(client_expect_result(client, 1), "valid_until_ms");
    client_tell(client, "refresh", "{'key':'a','ttl_ms':100000}");
    json_t *renewed = client_expect_notice(client, "renewed");
    ck_assert_int_lt(member_int(renewed, "valid_until_ms"), until_ms + 10000);
    named_ask(client, 1, "lock", "{'keys':['a','b'],'had':true}");
    ck_assert_int_lt(member_int(client_expect_result(client, 1), "valid_until_ms"),
                     until_ms + 10000);
}
END_TEST

/* The holder might still be working, so its other key stays locked. */
START_TEST(test_the_loss_of_one_key_ends_the_lock)
{
    struct client *client = named_client();
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);
    (void)client_call(scene_client(), "force_unlock", "{'key':'b'}");
    (void)named_expect(client, "{'method':'lost','params':{'lock':1,'key':'b'}}");
    /* No `renewed` precedes the reply. */
    (void)client_call(client, "refresh", "{'key':'a','ttl_ms':100000}");
    named_ask(client, 1, "lock", "{'keys':['a','b'],'had':true}");
    (void)named_expect(client, "{'id':1,'error':{'code':2,'data':{'why':'forced'}}}");
    named_ask(client, 2, "refresh", "{'lock':1}");
    (void)named_expect(client, "{'id':2,'error':{'code':2,'data':{'why':'forced'}}}");
    ck_assert(probe_has(scene.probe, "a") && probe_has(scene.probe, "b"));
    for (int id = 3; id <= 4; id++) {
        named_ask(client, id, "unlock", "{'lock':1}");
        (void)named_expect(client, "{'id':%d,'error':{'code':2,'data':{'why':'forced'}}}", id);
        AWAIT(!probe_has(scene.probe, "a") && !probe_has(scene.probe, "b"));
    }
}
END_TEST

START_TEST(test_the_keys_that_are_left_stay_locked_if_asked)
{
    struct client *client = named_client(), *other = scene_client();
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);
    (void)client_call(other, "force_unlock", "{'key':'a'}");
    (void)client_expect_notice(client, "lost");
    named_ask(client, 2, "unlock", "{'lock':1,'at_least_ms':60000}");
    (void)client_expect_error(client, 2, 2, "not_held");
    (void)client_expect_error(other, client_ask(other, "try_lock", "{'key':'b'}"), 1, "held");
}
END_TEST

/* --- bad lines -------------------------------------------------------------------------------- */

static const char *const named_bad_values[] = {
    "'\xff'", "'\\ud800'", "'\\u0000'", "NaN", "1e999", "[[[[[[[[[[1]]]]]]]]]]", "'a','key':'b'",
};

START_TEST(test_a_bad_value_fails_only_its_request)
{
    struct client *client = named_client(), *plain = scene_client();
    const char *value = named_bad_values[_i];
    named_ask(client, 7, "lock", "{'key':%s}", value);
    (void)client_expect_error(client, 7, -32700, "parse_error");
    client_send(client, "{'params':{'id':1,'key':%s},'id':'x','method':'ping'}", value);
    (void)named_expect(client, "{'id':'x','error':{'code':-32700}}");
    named_ask(plain, 7, "lock", "{'key':%s}", value);
    (void)client_expect_error_of_null(plain, -32700);
}
END_TEST

START_TEST(test_a_long_line_fails_only_its_request)
{
    static const int lengths[] = {NAMED_LINE_MAX, 10 * NAMED_LINE_MAX};
    struct client *client = named_client();
    (void)named_lock(client, 1, "k");
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        char *note = calloc(1, (size_t)lengths[i]);
        ck_assert_ptr_nonnull(note);
        static const char head[] =
            "{\"jsonrpc\":\"2.0\",\"id\":2,\"method\":\"lock\",\"params\":\"";
        client_send_bytes(client, head, sizeof(head) - 1);
        client_send_bytes(client, memset(note, 'n', (size_t)lengths[i]), (size_t)lengths[i]);
        (void)client_expect_error(client, 2, -32600, "invalid_request");
        (void)client_query(scene_client(), "replace"); /* in the middle of the line */
        client_send_bytes(client, "\"}\n", 3);
        client_expect_nothing(client);
        free(note);
    }
    (void)client_call(client, "unlock", "{'lock':1}");
}
END_TEST

/* --- users and their rights ------------------------------------------------------------------- */

START_TEST(test_a_name_is_valid_for_one_user)
{
    skip_unless_root();
    struct client *client = named_client(), *other = scene_client_as(OTHER_USER);
    (void)named_lock(client, 1, "k");
    (void)client_call(other, "hello", NAMED_HELLO);
    named_ask(other, 2, "unlock", "{'lock':1}");
    (void)client_expect_error(other, 2, 2, "not_held");
    (void)client_call(client, "unlock", "{'lock':1}");
}
END_TEST

START_TEST(test_new_rules_do_not_affect_a_repetition)
{
    skip_unless_root();
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_call(client, "hello", NAMED_HELLO);
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);
    named_configure("[acl]\nallow = nobody mine/*\n");
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);

    /* All three are read before the core has handled the first. */
    rlockd_signal(scene.rlockd, SIGSTOP);
    client_tell(client, "unlock", "{'lock':1}");
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    named_ask(client, 2, "lock", "{'key':'a','had':true}");
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)named_expect(client, "{'id':1,'error':{}}");
    (void)client_expect_error(client, 2, 2, "not_held");
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

/* A client that has not seen the grant has no reason to unlock after an error. */
START_TEST(test_a_refused_repetition_leaves_nothing)
{
    skip_unless_root();
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_call(client, "hello", NAMED_HELLO);
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)client_expect_result(client, 1);
    (void)client_call(scene_client(), "force_unlock", "{'key':'a'}");
    (void)client_expect_notice(client, "lost");
    named_configure("[acl]\nallow = nobody mine/*\n");
    named_ask(client, 1, "lock", "{'keys':['a','b']}");
    (void)named_expect(client, "{'id':1,'error':{}}");
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

START_TEST(test_a_refresh_obeys_the_rule_of_each_key)
{
    skip_unless_root();
    named_configure("[acl]\nallow = nobody a\nallow = nobody b max_ttl=40s\n");
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_call(client, "hello", NAMED_HELLO);
    named_ask(client, 1, "lock", "{'keys':['a','b'],'renewed':false}");
    (void)client_expect_result(client, 1);
    named_ask(client, 2, "refresh", "{'lock':1,'ttl_ms':50000}");
    (void)named_expect(client, "{'id':2,'error':{'code':6,'data':{'key':'b'}}}");
    (void)client_call(client, "refresh", "{'lock':1,'ttl_ms':40000}");
}
END_TEST

/* The second reader is granted at once, so it holds the key when the core sees the refresh. */
START_TEST(test_an_early_refresh_does_not_evade_a_rule)
{
    skip_unless_root();
    named_configure("[acl]\nallow = nobody k max_ttl=40s\n");
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_call(client, "hello", NAMED_HELLO);
    named_ask(client, 1, "lock", "{'key':'k','mode':'shared'}");
    (void)client_expect_result(client, 1);
    rlockd_signal(scene.rlockd, SIGSTOP);
    named_ask(client, 2, "lock", "{'key':'k','mode':'shared'}");
    named_ask(client, 3, "refresh", "{'lock':2,'ttl_ms':500000}");
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(client, 2);
    (void)named_expect(client, "{'id':3,'error':{}}");
}
END_TEST

Suite *test_named_sessions_suite(void)
{
    Suite *suite = suite_create("named_sessions");
    TCase *tcase = scene_case(suite, "rules", scene_open_still_default);
    tcase_add_test(tcase, test_hello_tells_no_secret);
    tcase_add_test(tcase, test_hello_tells_where_the_keys_are);
    tcase_add_loop_test(tcase, test_mistakes, 0,
                        sizeof(named_mistakes) / sizeof(named_mistakes[0]));
    tcase_add_test(tcase, test_other_connections_have_no_lock_ids);
    tcase_add_test(tcase, test_the_id_of_a_lock_is_a_positive_integer);
    tcase_add_test(tcase, test_closing_ends_the_session);
    tcase_add_test(tcase, test_the_rules_apply_without_a_grace);
    tcase_add_test(tcase, test_requests_queue_like_those_of_connections);
    tcase_add_test(tcase, test_many_wait_for_one_key);
    tcase_add_test(tcase, test_a_key_counts_until_its_last_request_ends);
    tcase_add_test(tcase, test_holders_are_not_notified_of_each_other);
    tcase_add_test(tcase, test_the_limit_of_a_user_counts_every_request);
    tcase_add_test(tcase, test_calls_by_key_find_the_grant);
    tcase_add_test(tcase, test_an_id_cannot_name_two_locks);
    tcase_add_test(tcase, test_a_repetition_in_flight_has_one_reply);
    tcase_add_loop_test(tcase, test_unlock_ends_a_wait, 0,
                        sizeof(named_waits) / sizeof(named_waits[0]));
    tcase_add_test(tcase, test_cancel_finds_its_request_among_several);
    tcase_add_test(tcase, test_unlock_ends_a_watch);
    tcase_add_test(tcase, test_unlock_does_not_wait_in_a_batch);
    tcase_add_test(tcase, test_unlock_of_an_unknown_lock);
    tcase_add_test(tcase, test_the_cause_of_a_wait);
    tcase_add_loop_test(tcase, test_a_short_wait_gets_the_answer_of_redis, 0, 2);
    tcase_add_test(tcase, test_several_keys);
    tcase_add_test(tcase, test_a_renewal_of_one_key_does_not_extend_the_lock);
    tcase_add_test(tcase, test_the_loss_of_one_key_ends_the_lock);
    tcase_add_test(tcase, test_the_keys_that_are_left_stay_locked_if_asked);
    tcase_add_loop_test(tcase, test_a_bad_value_fails_only_its_request, 0,
                        sizeof(named_bad_values) / sizeof(named_bad_values[0]));
    tcase_add_test(tcase, test_a_long_line_fails_only_its_request);
    tcase_add_test(tcase, test_a_name_is_valid_for_one_user);
    tcase_add_test(tcase, test_new_rules_do_not_affect_a_repetition);
    tcase_add_test(tcase, test_a_refused_repetition_leaves_nothing);
    tcase_add_test(tcase, test_a_refresh_obeys_the_rule_of_each_key);
    tcase_add_test(tcase, test_an_early_refresh_does_not_evade_a_rule);
    return suite;
}
