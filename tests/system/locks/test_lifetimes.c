/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how long a key stays locked without work: until the end of a lifetime, but not after a
 * grant that its program never got. The rival is a client of another host.
 */

#include "tests/lib/fixtures/named.h"

#include <stdio.h>

Suite *test_lifetimes_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

enum { SECOND_MS = 1000, STEP_MS = 5000, LIFETIME_MS = 150000, HOUR_MS = 3600000 };

static struct rlockd *other_host;
static struct client *rival;

static void open_hosts(void)
{
    char journal[SCRATCH_PATH_CAP], extra[SCRATCH_PATH_CAP + 32];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n",
                   scratch_path(journal, "journal"));
    scene_open_still(scene_open, extra);
    scene_follow_waits();
    other_host = scene_add_host("");
    rival = client_open(other_host->socket_path);
    client_call(rival, "lock", "{'key':'first'}");
    client_call(rival, "unlock", "{'key':'first'}");
}

static void close_hosts(void)
{
    rlockd_free(other_host);
    scene_close();
}

/* Returns the holder of the lock 1. */
static struct client *lock_with(const char *terms)
{
    struct client *client = scene_client();
    client_call(client, "hello", "{'name':'" NAMED_NAME "'}");
    named_ask(client, 1, "lock", "{'renewed':false,%s}", terms);
    client_expect_result(client, 1);
    return client;
}

static bool rival_gets(const char *key)
{
    (void)client_ask(rival, "try_lock", "{'key':'%s'}", key);
    const json_t *error = json_object_get(client_message(rival), "error");
    ck_assert(error == NULL || member_is(json_object_get(error, "data"), "reason", "held"));
    return error == NULL;
}

static void expect_locked_until(int64_t end_ms)
{
    /* Large steps are quicker, and these still let the daemons renew their leases in time. */
    while (end_ms - scene_now_ms() > 2 * STEP_MS) {
        scene_pass_ms(STEP_MS);
    }
    scene_wait_ms(end_ms - SECOND_MS - scene_now_ms());
    ck_assert(!rival_gets("k"));
    scene_wait_ms(2 * (int64_t)SECOND_MS);
    ck_assert(rival_gets("k"));
}

/* --- lifetimes -------------------------------------------------------------------------------- */

static const char *const lifetimes[] = {
    "'key':'k','lifetime_ms':150000",
    "'keys':['j','k'],'lifetime_ms':150000",
    "'key':'k','lifetime_ms':150000,'ttl_ms':150000,'auto_refresh':false",
};

enum ending {
    STAYS,
    SAYS_BYE,
    DIES,
    DIES_AFTER_RESTART,
    DIES_AFTER_REPLACEMENT,
    DIES_BEFORE_DATA_LOSS,
    N_ENDINGS
};

START_TEST(test_key_is_locked_for_the_lifetime)
{
    enum ending ending = _i % N_ENDINGS;
    struct client *client = lock_with(lifetimes[_i / N_ENDINGS]);
    int64_t end_ms = scene_now_ms() + LIFETIME_MS;
    scene_pass_ms(STEP_MS);
    if (ending == SAYS_BYE) {
        client_query(client, "bye");
    }
    if (ending == DIES_AFTER_RESTART) {
        rlockd_signal(scene.rlockd, SIGKILL);
        (void)rlockd_wait(scene.rlockd);
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
        client = scene_client();
        client_call(client, "hello", "{'name':'" NAMED_NAME "'}");
    }
    if (ending == DIES_AFTER_REPLACEMENT) {
        client_query(client, "replace");
    }
    if (ending != STAYS) {
        client_close(client);
    }
    if (ending == DIES_BEFORE_DATA_LOSS) {
        scene_wait_ms(SECOND_MS);
        probe_do(scene.probe, "FLUSHALL");
    }
    expect_locked_until(end_ms);
    if (ending == STAYS) {
        named_expect(client, "{'method':'lost','params':{'lock':1,'reason':'ttl'}}");
    }
}
END_TEST

START_TEST(test_unlock_ends_the_lifetime)
{
    struct client *client = lock_with(lifetimes[_i]);
    client_call(client, "unlock", "{'lock':1}");
    client_close(client);
    ck_assert(rival_gets("k"));
}
END_TEST

static const char *const before_refresh[] = {
    "'key':'k'",
    "'key':'k','lifetime_ms':20000",
    "'key':'k','lifetime_ms':3600000",
};

START_TEST(test_refresh_sets_the_lifetime)
{
    struct client *client = lock_with(before_refresh[_i / 2]);
    scene_pass_ms(STEP_MS);
    int64_t end_ms = scene_now_ms() + 60 * (int64_t)SECOND_MS;
    scene_stop_redis(); /* the reply needs no renewal */
    json_t *result = client_call(client, "refresh", "{'lock':1,'lifetime_ms':60000}");
    ck_assert_int_le(member_int(result, "valid_for_ms"), 60000);
    scene_continue_redis();
    if (_i % 2 == 1) {
        client_close(client);
    }
    expect_locked_until(end_ms);
}
END_TEST

START_TEST(test_lifetime_can_exceed_the_longest_cooldown)
{
    const int64_t year_ms = 365 * 24 * (int64_t)HOUR_MS;
    client_close(lock_with("'key':'k','lifetime_ms':31536000000"));
    AWAIT(probe_ttl_ms(scene.probe, "k") > year_ms - HOUR_MS);
    ck_assert(!rival_gets("k"));
}
END_TEST

START_TEST(test_forced_lock_has_no_lifetime_left)
{
    struct client *client = lock_with(lifetimes[0]);
    client_call(rival, "force_unlock", "{'key':'k'}");
    named_expect(client, "{'method':'lost','params':{'reason':'forced'}}");
    client_close(client);
    client_call(rival, "lock", "{'key':'k','wait_ms':5000}");
}
END_TEST

START_TEST(test_shared_lock_ends_with_its_lifetime)
{
    (void)lock_with("'key':'k','mode':'shared','lifetime_ms':150000");
    expect_locked_until(scene_now_ms() + LIFETIME_MS);
}
END_TEST

/* Any session of the user can change the note. */
START_TEST(test_only_the_holder_sets_a_lifetime)
{
    struct client *client = scene_client(), *other = scene_client();
    const char *terms = _i == 0 ? "" : ",'detached':true,'max_hold_ms':60000";
    long long fence = member_int(client_call(client, "lock", "{'key':'k'%s}", terms), "fence");
    int id =
        client_ask(other, "refresh", "{'key':'k','fence':%lld,'note':'x','lifetime_ms':1}", fence);
    client_expect_error(other, id, 2, "not_held");
    scene_wait_ms(SECOND_MS);
    ck_assert(!rival_gets("k"));
}
END_TEST

START_TEST(test_job_and_detached_lock_have_no_lifetime)
{
    static const char *const refused[][2] = {
        {"refresh", "'lock':1"},
        {"refresh", "'key':'k'"},
        {"refresh", "'key':'k','token':'secret'"},
        {"lock", "'key':'j','job':{'once_per_ms':3600000}"},
        {"lock", "'key':'j','detached':true,'max_hold_ms':60000"},
    };
    struct client *client = lock_with("'key':'k','job':{'once_per_ms':3600000}");
    for (int i = 0; i < COUNT(refused); i++) {
        int id = client_ask(client, refused[i][0], "{%s,'lifetime_ms':1000}", refused[i][1]);
        client_expect_error(client, id, -32602, "invalid_params");
    }
}
END_TEST

/* --- grants that the program never got -------------------------------------------------------- */

static const struct {
    const char *terms, *unlock;
} unseen[] = {
    {"'key':'k','at_least_ms':3600000", "'lock':1"},
    {"'keys':['j','k'],'at_least_ms':3600000", "'lock':1"},
    {"'key':'k','at_least_ms':3600000", "'key':'k'"},
};

START_TEST(test_only_a_grant_that_was_seen_leaves_a_cooldown)
{
    bool was_seen = _i % 2 == 1;
    struct client *client = lock_with(unseen[_i / 2].terms);
    client_call(client, "unlock", "{%s,'had':%s}", unseen[_i / 2].unlock,
                was_seen ? "true" : "false");
    ck_assert_int_eq(rival_gets("k"), !was_seen);
}
END_TEST

START_TEST(test_unseen_grant_that_was_lost_leaves_no_cooldown)
{
    struct client *client = lock_with("'key':'k','at_least_ms':3600000,'max_hold_ms':1000");
    named_expect(client, "{'method':'lost'}");
    client_expect_error(client, client_ask(client, "unlock", "{'lock':1,'had':false}"), 2,
                        "not_held");
    client_call(rival, "lock", "{'key':'k','wait_ms':5000}");
}
END_TEST

/* Without `had`, the repetition shows that the first reply was lost. */
START_TEST(test_repeated_request_does_not_wait_for_its_own_cooldown)
{
    const char *terms = "'key':'k','at_least_ms':3600000,'max_hold_ms':1000,'wait_ms':5000";
    struct client *client = lock_with(terms);
    named_expect(client, "{'method':'lost'}");
    named_ask(client, 1, "lock", "{'renewed':false,%s}", terms);
    client_expect_result(client, 1);
}
END_TEST

/* The request waits for the cooldown of an earlier grant, which is not its own. */
START_TEST(test_withdrawal_keeps_an_earlier_cooldown)
{
    struct client *client = lock_with(unseen[0].terms);
    client_call(client, "unlock", "{'lock':1}");
    named_ask(client, 2, "lock", "{%s}", unseen[0].terms);
    for (int id = 1; id <= 2; id++) {
        client_tell(client, "unlock", "{'lock':%d,'had':false}", id);
    }
    client_expect_error(client, 2, 8, "cancelled");
    ck_assert(!rival_gets("k"));
}
END_TEST

static TCase *add_case(Suite *suite, const char *name)
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_lifetimes_suite(void)
{
    Suite *suite = suite_create("lifetimes");
    TCase *tcase = add_case(suite, "endings");
    tcase_add_loop_test(tcase, test_key_is_locked_for_the_lifetime, 0,
                        COUNT(lifetimes) * N_ENDINGS);

    tcase = add_case(suite, "changes");
    tcase_add_loop_test(tcase, test_unlock_ends_the_lifetime, 0, COUNT(lifetimes));
    tcase_add_loop_test(tcase, test_refresh_sets_the_lifetime, 0, 2 * COUNT(before_refresh));
    tcase_add_test(tcase, test_lifetime_can_exceed_the_longest_cooldown);
    tcase_add_test(tcase, test_forced_lock_has_no_lifetime_left);
    tcase_add_test(tcase, test_shared_lock_ends_with_its_lifetime);
    tcase_add_loop_test(tcase, test_only_the_holder_sets_a_lifetime, 0, 2);
    tcase_add_test(tcase, test_job_and_detached_lock_have_no_lifetime);

    tcase = add_case(suite, "unseen");
    tcase_add_loop_test(tcase, test_only_a_grant_that_was_seen_leaves_a_cooldown, 0,
                        2 * COUNT(unseen));
    tcase_add_test(tcase, test_unseen_grant_that_was_lost_leaves_no_cooldown);
    tcase_add_test(tcase, test_repeated_request_does_not_wait_for_its_own_cooldown);
    tcase_add_test(tcase, test_withdrawal_keeps_an_earlier_cooldown);
    return suite;
}
