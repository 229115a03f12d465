/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that whatever a client was told stays true: when another key of the same token ends, and
 * when the daemon is restarted or killed.
 */

#include "tests/lib/fixtures/named.h"

#include <stdio.h>

Suite *test_told_suite(void);

enum { TOLD_TOKEN_CAP = 80, TOLD_HOUR_MS = 3600000 };

static const int told_signals[] = {SIGKILL, SIGTERM};

static void told_open(void)
{
    scene_open_still(scene_open, "[lease]\nttl = 10h\n");
}

static void told_restart(int signo)
{
    client_expect_nothing(scene_client());
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void told_expect_held(const char *key)
{
    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'%s'}", key), 1, "held");
    client_close(client);
}

/* --- the keys of one token -------------------------------------------------------------------- */

static void told_take_both(struct client *client, const char *terms, char ret[TOLD_TOKEN_CAP])
{
    const json_t *grants =
        client_call(client, "lock", "{'keys':['a','b'],'detached':true,%s}", terms);
    (void)snprintf(ret, TOLD_TOKEN_CAP, "%s", member_text(grants, "token"));
}

/* The ways in which "b" ends after a minute, while "a" is extended to an hour. */
static const struct {
    const char *terms, *extension;
} told_endings[] = {
    {"'max_hold_ms':60000", "'max_hold_ms':3600000"},
    {"'max_hold_ms':7200000,'auto_refresh':false,'ttl_ms':60000", "'ttl_ms':3600000"},
};

START_TEST(test_each_key_of_a_token_ends_by_itself)
{
    char token[TOLD_TOKEN_CAP];
    struct client *client = scene_client();
    told_take_both(client, told_endings[_i].terms, token);
    client_call(client, "refresh", "{'key':'a','token':'%s',%s}", token,
                told_endings[_i].extension);
    scene_pass_ms(61000);
    scene_pace_clock();
    (void)client_lock(client, "b");
    told_expect_held("a");
    client_call(client, "refresh", "{'key':'a','token':'%s'}", token);

    scene_pass_ms(TOLD_HOUR_MS);
    (void)client_lock(client, "a");
    AWAIT(scene_stat("detached") == 0);
}
END_TEST

/* The holder of a token receives no notifications, so it relies on the lock until the very end. */
START_TEST(test_a_token_keeps_its_key_until_valid_until)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','mode':'shared'}"); /* makes the lease last longer */
    const json_t *grant = client_call(client, "lock",
                                      "{'key':'k','mode':'shared','detached':true,"
                                      "'max_hold_ms':7200000,'auto_refresh':false,'ttl_ms':60000}");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    client_call(client, "unlock", "{'key':'k'}");
    scene_pass_ms(valid_until_ms - scene_now_ms() - 200);
    scene_pace_clock();
    (void)client_lock(client, "k");
    ck_assert_int_ge(scene_now_ms(), valid_until_ms);
    AWAIT(scene_stat("detached") == 0);
}
END_TEST

/* --- times ------------------------------------------------------------------------------------ */

/* The client got both keys with the reply, so both times count from there. */
START_TEST(test_several_keys_are_held_from_their_grant)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "b");
    int id = client_ask(client, "lock", "{'keys':['a','b'],'wait_ms':null}");
    AWAIT(scene_stat("leases_held") == 2);
    scene_pass_ms(TOLD_HOUR_MS);
    scene_pace_clock();
    client_call(holder, "unlock", "{'key':'b'}");
    (void)client_expect_result(client, id);
    const json_t *unlocked = client_call(client, "unlock", "{'key':'a','at_least_ms':1800000}");
    ck_assert_int_lt(member_int(unlocked, "held_ms"), TOLD_HOUR_MS / 2);
    told_expect_held("a");
}
END_TEST

/* The lock begins on a longer lease. A refresh can shorten that lease to the ttl, and then only the
 * ttl less the drift is certain. So the first reply must not promise more. */
START_TEST(test_a_refresh_never_moves_valid_until_back)
{
    struct client *client = scene_client();
    client_call(scene_client(), "lock", "{'key':'k','mode':'shared'}");
    const json_t *grant = client_call(
        client, "lock", "{'key':'k','mode':'shared','auto_refresh':false,'ttl_ms':3600000}");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    ck_assert_int_le(valid_until_ms, scene_now_ms() + TOLD_HOUR_MS - TOLD_HOUR_MS / 100);
    grant = client_call(client, "refresh", "{'key':'k'}");
    ck_assert_int_ge(member_int(grant, "valid_until_ms"), valid_until_ms);
}
END_TEST

/* --- another run of the daemon ---------------------------------------------------------------- */

START_TEST(test_a_longer_grace_survives)
{
    struct session_name name;
    struct client *client = session_client(&name, 1000);
    named_ask(client, 1, "lock", "{'key':'k','renewed':false,'ttl_ms':20000}");
    int64_t fence = member_int(client_expect_result(client, 1), "fence");
    name.grace_ms = SESSION_LONG_MS;
    session_enter(client, name);
    told_restart(told_signals[_i]);
    scene_pass_ms(10000);
    client = scene_client();
    AWAIT(member_int(json_object_get(client_call(client, "inspect", "{'key':'k'}"), "lease"),
                     "remaining_ms") > 10000);
    scene_pass_ms(11000); /* beyond the validity that the client was told */
    told_expect_held("k");
    ck_assert_int_eq(session_repeat_lock(session_return(name), 1, "k"), fence);
}
END_TEST

START_TEST(test_a_shorter_grace_survives)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    named_ask(client, 1, "lock",
              "{'key':'k','renewed':false,'ttl_ms':1500}"); /* its validity ends early, too */
    (void)client_expect_result(client, 1);
    name.grace_ms = 1000;
    session_enter(client, name);
    told_restart(told_signals[_i]);
    scene_pass_ms(2000);
    client_expect_nothing(scene_client());
    session_expect_unknown(session_return(name), 1, "k");
}
END_TEST

/* The first key of a request is not the client's before the last one is granted. */
START_TEST(test_some_keys_of_a_request_are_not_reported)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    (void)client_lock(scene_client(), "b");
    named_ask(client, 1, "lock", "{'keys':['a','b'],'wait_ms':null}");
    AWAIT(scene_stat("leases_held") == 2);
    client = session_return(name);
    named_ask(client, 1, "lock", "{'keys':['a','b'],'wait_ms':null}");
    client_expect_nothing(client);
    ck_assert_int_eq(scene_stat("claims_waiting"), 1);
}
END_TEST

Suite *test_told_suite(void)
{
    Suite *suite = suite_create("system: told");
    TCase *tcase = scene_case(suite, "told", told_open);
    tcase_add_loop_test(tcase, test_each_key_of_a_token_ends_by_itself, 0, 2);
    tcase_add_test(tcase, test_a_token_keeps_its_key_until_valid_until);
    tcase_add_test(tcase, test_several_keys_are_held_from_their_grant);
    tcase_add_test(tcase, test_a_refresh_never_moves_valid_until_back);
    tcase_add_loop_test(tcase, test_a_longer_grace_survives, 0, 2);
    tcase_add_loop_test(tcase, test_a_shorter_grace_survives, 0, 2);
    tcase_add_test(tcase, test_some_keys_of_a_request_are_not_reported);
    return suite;
}
