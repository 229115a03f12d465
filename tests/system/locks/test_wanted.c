/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a holder is told when others begin to wait for its key, on its own host and on another
 * one: in the protocol, in librlock and by `rlock run --yield`.
 */

#include "tests/lib/fixtures/news.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

Suite *test_wanted_suite(void);

static struct rlockd *wanted_other; /* the other host */

static void wanted_open(void)
{
    scene_open_still(scene_open, "");
    wanted_other = scene_add_host("");
}

static void wanted_close(void)
{
    client_close_all();
    rlockd_signal(wanted_other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(wanted_other), 0);
    rlockd_free(wanted_other);
    scene_close();
}

static struct client *wanted_client(int host)
{
    return client_open(host == 0 ? scene.rlockd->socket_path : wanted_other->socket_path);
}

START_TEST(test_told_once)
{
    struct client *holder = scene_client(), *quiet = scene_client(), *other = wanted_client(_i);
    int64_t fence = member_int(client_call(holder, "lock", "{'key':'k','wanted':true}"), "fence");
    client_lock(quiet, "q");
    (void)client_ask(other, "lock", "{'key':'q','wait_ms':null}");
    (void)client_ask(other, "lock", "{'key':'k','wait_ms':null}");
    const json_t *params = client_expect_notice(holder, "wanted");
    ck_assert_str_eq(member_text(params, "key"), "k");
    ck_assert_int_eq(member_int(params, "fence"), fence);
    (void)client_ask_lock(wanted_client(_i), "k");
    client_expect_nothing(holder);
    client_expect_nothing(quiet);
}
END_TEST

/* It is told right after the grant if somebody waits already. */
START_TEST(test_told_at_once)
{
    struct client *first = scene_client(), *holder = scene_client(), *last = wanted_client(_i);
    client_lock(first, "k");
    (void)client_ask(holder, "lock", "{'key':'k','wait_ms':null,'wanted':true}");
    AWAIT(scene_stat("claims_waiting") == 1);
    (void)client_ask(last, "lock", "{'key':'k','wait_ms':null}");
    AWAIT(_i == 0 ? scene_stat("claims_waiting") == 2 : scene_stat("recalls") == 1);
    client_call(first, "unlock", "{'key':'k'}");
    json_t *granted = client_message(holder);
    ck_assert_ptr_nonnull(json_object_get(granted, "result"));
    (void)client_expect_notice(holder, "wanted");
}
END_TEST

/* The daemon is replaced between the two. */
START_TEST(test_told_by_the_next_program)
{
    struct client *holder = scene_client();
    client_call(holder, "lock", "{'key':'k','wanted':true}");
    client_query(scene_client(), "replace");
    scene_await_subscriptions(2);
    (void)client_ask(wanted_client(_i), "lock", "{'key':'k','wait_ms':null}");
    (void)client_expect_notice(holder, "wanted");
}
END_TEST

static struct rlock_client *wanted_library(void)
{
    struct rlock_client *client = NULL;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, AWAIT_MS_MAX, &client), 0);
    return client;
}

/* A job asks now and then; a program with events is told. */
START_TEST(test_library)
{
    struct rlock_options options = RLOCK_OPTIONS;
    struct rlock_client *client = wanted_library();
    struct rlock *lock = NULL;
    struct news *news = NULL;
    options.wanted = true;
    if (_i == 1) {
        news = news_of(client);
    }
    ck_assert_int_eq(rlock_lock(client, "k", &options, AWAIT_MS_MAX, &lock), 0);
    ck_assert(!rlock_wanted(lock));
    (void)client_ask_lock(wanted_client(1), "k");
    if (_i == 1) {
        ck_assert_ptr_eq(news_expect(client, news, RLOCK_EVENT_WANTED)->lock, lock);
    }
    AWAIT(rlock_wanted(lock));
    ck_assert(rlock_valid(lock));
    ck_assert_int_eq(rlock_unlock(lock, AWAIT_MS_MAX), 0);
    rlock_close(client);
    free(news);
}
END_TEST

/* The command stops at a good point, and the other host gets the lock. */
START_TEST(test_yield)
{
    static const char job[] = "trap 'echo stopped; exit 3' USR1; echo begun; "
                              "while :; do sleep 0.01; done";
    static const char *const names[] = {"USR1", "sigusr1", "10"};
    struct command *run = rlock_start("run", "--yield", names[_i], "k", "sh", "-c", job, NULL);
    struct client *other = wanted_client(1);
    command_expect(run, "begun\n");
    int id = client_ask(other, "lock", "{'key':'k','wait_ms':null}");
    command_expect(run, "stopped\n");
    ck_assert_int_eq(command_wait(run), 3);
    (void)client_expect_result(other, id);
}
END_TEST

START_TEST(test_no_signal)
{
    static const char *const names[] = {"0", "65", "HANGUP", "", "SIG", "-1"};
    char *said = rlock_says(64, "run", "--yield", names[_i], "k", "true", NULL);
    ck_assert_ptr_nonnull(strstr(said, "yield: not a signal (TERM, USR1): "));
    free(said);
}
END_TEST

Suite *test_wanted_suite(void)
{
    Suite *suite = suite_create("wanted");
    TCase *tcase = tcase_create("wanted");
    tcase_add_checked_fixture(tcase, wanted_open, wanted_close);
    tcase_add_loop_test(tcase, test_told_once, 0, 2);
    tcase_add_loop_test(tcase, test_told_at_once, 0, 2);
    tcase_add_loop_test(tcase, test_told_by_the_next_program, 0, 2);
    tcase_add_loop_test(tcase, test_library, 0, 2);
    tcase_add_loop_test(tcase, test_yield, 0, 3);
    tcase_add_loop_test(tcase, test_no_signal, 0, 6);
    suite_add_tcase(suite, tcase);
    return suite;
}
