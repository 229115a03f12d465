/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a program that keeps its data in Redis under the name of its lock. The clock is stopped, so
 * every lock is short enough for an early reply.
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/idle.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_data_under_lock_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

enum { SECOND_MS = 1000, MINUTE_MS = 60 * SECOND_MS };

enum write { SETS, DELETES, MAKES_HASH, N_WRITES };

static int last_id;

static struct client *connect_as(struct client *client, const char *name)
{
    client_call(client, "hello", "{'name':'the session of %s'}", name);
    return client;
}

static struct client *connect_program(void)
{
    return connect_as(scene_client(), "the program");
}

static void write_data(enum write how, const char *key)
{
    probe_do(scene.probe, how == SETS ? "SET %s 17" : "DEL %s", key);
    if (how == MAKES_HASH) {
        probe_do(scene.probe, "HSET %s price 17", key);
    }
}

static bool unlock_fails(struct client *client, int id)
{
    (void)client_ask(client, "unlock", "{'lock':%d}", id);
    const json_t *error = json_object_get(client_message(client), "error");
    ck_assert(error == NULL || member_is(json_object_get(error, "data"), "reason", "not_held"));
    ck_assert(error == NULL || strstr(member_text(error, "message"), "in Redis") != NULL);
    return error != NULL;
}

/* Locks a new key, writes under its name, and returns whether the release has reported that. */
static bool is_reported(struct client *client, enum write how)
{
    char key[32];
    (void)snprintf(key, sizeof(key), "price:%d", ++last_id);
    (void)named_lock(client, last_id, key);
    write_data(how, key);
    bool has_failed = unlock_fails(client, last_id);
    scene_wait_ms(SECOND_MS);
    return has_failed;
}

/* Afterwards, the daemon grants locks without a delay. */
static void pass_minutes(int n_minutes)
{
    scene_pass_ms(n_minutes * (int64_t)MINUTE_MS);
    scene_follow_waits();
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    client_close(client);
    scene_wait_ms(SECOND_MS);
    scene_stop_clock();
}

static void open_scene(void)
{
    scene_open_still_default();
    pass_minutes(0);
}

START_TEST(test_only_the_first_loss_is_unreported)
{
    struct client *client = connect_program();
    ck_assert(!is_reported(client, _i));
    ck_assert_int_eq(scene_stat("lost_late"), 1);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "lost key=\"price:1\""), 1);
    for (int how = 0; how < N_WRITES; how++) {
        ck_assert(is_reported(client, how));
    }
    ck_assert_int_eq(scene_stat("lost_late"), 1);
}
END_TEST

/* A key in steady use keeps its lease, so that no release follows an unlock. */
START_TEST(test_lingering_lease_hides_no_further_loss)
{
    struct client *client = connect_program();
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 5; i++) {
            (void)named_lock(client, ++last_id, "busy");
            ck_assert(!unlock_fails(client, last_id));
            scene_wait_ms(10);
        }
        (void)named_lock(client, ++last_id, "busy");
        write_data(DELETES, "busy");
        ck_assert_int_eq(unlock_fails(client, last_id), round == 1);
        scene_wait_ms(SECOND_MS);
    }
}
END_TEST

/* Otherwise the next holder would get the lost lease, although another host can have the key. */
START_TEST(test_next_holder_hides_no_further_loss)
{
    struct client *client = connect_program(), *next = connect_as(scene_client(), "the next one");
    ck_assert(!is_reported(client, SETS));
    (void)named_lock(client, ++last_id, "k");
    named_ask(next, 1, "lock", "{'key':'k'}");
    idle_await();
    write_data(DELETES, "k");
    ck_assert(unlock_fails(client, last_id));
    scene_follow_waits();
    client_expect_result(next, 1);
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

/* Cron starts the program every few minutes, and the daemon forgets idle users sooner. */
START_TEST(test_releases_wait_for_an_hour)
{
    skip_unless_root();
    struct client *client = connect_as(scene_client_as(OTHER_USER), "the first run");
    ck_assert(!is_reported(client, SETS));
    client_close(client);
    for (int i = 0; i < 5; i++) {
        pass_minutes(11);
        client_close(connect_as(scene_client_as(THIRD_USER), "another user"));
    }
    client = connect_as(scene_client_as(OTHER_USER), "the second run");
    ck_assert(is_reported(client, SETS));
    ck_assert(!is_reported(connect_program(), SETS));
    pass_minutes(6);
    ck_assert(!is_reported(client, SETS));
}
END_TEST

START_TEST(test_unlock_without_a_reply_hides_no_loss)
{
    struct client *client = connect_program();
    (void)named_lock(client, 1, "k");
    write_data(SETS, "k");
    scene_wait_ms(SECOND_MS);
    client_tell(client, "unlock", "{'lock':1}");
    scene_wait_ms(SECOND_MS);
    ck_assert_int_eq(scene_stat("lost_late"), 1);
}
END_TEST

START_TEST(test_loss_of_the_next_holder_is_not_blamed_on_the_program)
{
    struct client *client = connect_program(), *next = connect_as(scene_client(), "the next one");
    (void)named_lock(client, 1, "k");
    named_ask(next, 1, "lock", "{'key':'k'}");
    idle_await();
    ck_assert(!unlock_fails(client, 1));
    client_expect_result(next, 1);
    write_data(DELETES, "k");
    scene_wait_ms(RLOCKD_RENEWAL_MS);
    client_expect_notice(next, "lost");
    ck_assert_int_eq(scene_stat("lost_late"), 0);
}
END_TEST

START_TEST(test_data_loss_is_not_blamed_on_the_program)
{
    struct client *client = connect_program();
    (void)named_lock(client, ++last_id, "k");
    probe_do(scene.probe, "FLUSHALL");
    ck_assert(!unlock_fails(client, last_id));
    scene_wait_ms(10 * (int64_t)SECOND_MS);
    ck_assert_int_eq(scene_stat("lost_late"), 0);
}
END_TEST

static const struct {
    const char *terms;
    int code;
} requests[] = {
    {"'key':'k','wait_ms':0", 1},
    {"'key':'k','wait_ms':500", 3},
    {"'key':'k','retry':{'max':1}", 1},
    {"'key':'k','wait_ms':0,'mode':'shared'", 1},
    {"'key':'k','wait_ms':500,'limit':3", 3},
    {"'keys':['j','k'],'wait_ms':500", 3},
    {"'key':'k','job':{'once_per_ms':86400000}", 1},
};

START_TEST(test_refusal_names_another_program)
{
    struct client *client = connect_program();
    scene_follow_waits();
    write_data(SETS, "k");
    named_ask(client, 1, "lock", "{%s}", requests[_i].terms);
    json_t *reply = named_expect(client, "{'error':{'code':%d,'data':{'key':'k','foreign':true}}}",
                                 requests[_i].code);
    const char *message = member_text(json_object_get(reply, "error"), "message");
    ck_assert_ptr_nonnull(strstr(message, "another program"));
}
END_TEST

START_TEST(test_withdrawal_names_the_present_holder)
{
    struct rlockd *other_host = scene_add_host("");
    struct client *client = connect_program();
    write_data(SETS, "k");
    named_ask(client, 1, "lock", "{'key':'k'}");
    named_ask(client, 2, "lock", "{'key':'k'}");
    scene_wait_ms(SECOND_MS);
    named_ask(client, 3, "unlock", "{'lock':1}");
    client_expect_error(client, 1, 8, "cancelled");
    named_expect(client, "{'id':3,'result':{'cause':'held','foreign':true}}");

    /* The key of another daemon replaces the data before this host's next attempt. */
    (void)client_lock(client_open(other_host->socket_path), "model");
    probe_do(scene.probe, "RENAME model k");
    scene_wait_ms(5 * (int64_t)SECOND_MS);
    named_ask(client, 4, "unlock", "{'lock':2}");
    client_expect_error(client, 2, 8, "cancelled");
    ck_assert_ptr_null(json_object_get(client_expect_result(client, 4), "foreign"));
    rlockd_free(other_host);
}
END_TEST

Suite *test_data_under_lock_suite(void)
{
    Suite *suite = suite_create("data_under_lock");
    TCase *tcase = scene_case(suite, "releases", open_scene);
    tcase_add_loop_test(tcase, test_only_the_first_loss_is_unreported, 0, N_WRITES);
    tcase_add_test(tcase, test_lingering_lease_hides_no_further_loss);
    tcase_add_test(tcase, test_next_holder_hides_no_further_loss);
    tcase_add_test(tcase, test_releases_wait_for_an_hour);
    tcase_add_test(tcase, test_unlock_without_a_reply_hides_no_loss);
    tcase_add_test(tcase, test_loss_of_the_next_holder_is_not_blamed_on_the_program);
    tcase_add_test(tcase, test_data_loss_is_not_blamed_on_the_program);

    tcase = scene_case(suite, "refusals", open_scene);
    tcase_add_loop_test(tcase, test_refusal_names_another_program, 0, COUNT(requests));
    tcase_add_test(tcase, test_withdrawal_names_the_present_holder);
    return suite;
}
