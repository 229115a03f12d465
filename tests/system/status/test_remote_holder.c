/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the holder of a key on another host is shown, as that host's daemon describes it. The
 * other host is another daemon on the same Redis.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_remote_holder_suite(void);

#define HOLDER_TELLS "[lease]\ndescribe = yes\nprefix = p:\n"

#define FAKE_INSTANCE "22222222-2222-4222-8222-222222222222" /* of a daemon that is none */

static struct rlockd *remote_other;
static struct client *remote_asker; /* of the other daemon */

static void remote_open_with(const char *lease)
{
    scene_open_still(scene_open, HOLDER_TELLS);
    remote_other = scene_add_host(lease);
    remote_asker = client_open(remote_other->socket_path);
    scene_pace_clock();
}

static void remote_open(void)
{
    remote_open_with("[lease]\ndescribe = no\nprefix = p:\n");
}

static void remote_open_default(void)
{
    remote_open_with("[lease]\nprefix = p:\n");
}

static void remote_close(void)
{
    client_close(remote_asker);
    rlockd_signal(remote_other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(remote_other), 0);
    rlockd_free(remote_other);
    scene_close();
}

/* NULL: it is not known. */
static json_t *remote_inspect(struct client *client, const char *key)
{
    json_t *result = client_call(client, "inspect", "{'key':'%s'}", key);
    ck_assert_str_eq(member_text(result, "state"), "elsewhere");
    return json_object_get(result, "elsewhere");
}

/* --- two daemons ------------------------------------------------------------------------------ */

static const char *const remote_kinds[] = {"'mode':'exclusive'", "'mode':'shared'", "'limit':3"};

START_TEST(test_who_it_is)
{
    char host[256] = "";
    struct client *holder = scene_client();
    client_call(holder, "lock", "{'key':'k','note':'a \\\"b\\\"\\n\u00e4',%s}", remote_kinds[_i]);
    const json_t *who = remote_inspect(remote_asker, "k");
    ck_assert_int_eq(gethostname(host, sizeof(host) - 1), 0);
    ck_assert_str_eq(member_text(who, "host"), host);
    ck_assert_int_eq(member_int(who, "pid"), getpid());
    ck_assert_str_eq(member_text(who, "note"), "a \"b\"\n\u00e4");
    ck_assert_str_ne(member_text(who, "command"), "");
    ck_assert(geteuid() != 0 || member_is(who, "user", "root"));
}
END_TEST

/* The host that has the lock has lease.describe = no. */
START_TEST(test_not_told)
{
    client_lock(remote_asker, "k");
    ck_assert_ptr_null(remote_inspect(scene_client(), "k"));
}
END_TEST

/* By default, others see host, user and pid, and no text of the user's. */
START_TEST(test_told_by_default)
{
    client_call(remote_asker, "lock", "{'key':'k','note':'n'}");
    const json_t *who = remote_inspect(scene_client(), "k");
    ck_assert_int_eq(member_int(who, "pid"), getpid());
    ck_assert_str_ne(member_text(who, "host"), "");
    ck_assert_str_ne(member_text(who, "user"), "");
    ck_assert_ptr_null(json_object_get(who, "command"));
    ck_assert_ptr_null(json_object_get(who, "note"));
}
END_TEST

/* Everybody may see the limit of a key and the number of its holders, also holders that ask for it.
 * Waiting clients are listed with the kind of lock that they want. */
START_TEST(test_limit)
{
    struct client *holders[] = {remote_asker, scene_client(), scene_client()};
    for (int i = 0; i < 2; i++) {
        client_call(holders[i], "lock", "{'key':'k','limit':2}");
    }
    for (int i = 0; i < 3; i++) {
        const json_t *result = client_call(holders[i], "inspect", "{'key':'k','limit':10}");
        const json_t *permits = json_object_get(result, "permits");
        ck_assert_int_eq(member_int(result, "limit"), 2);
        ck_assert_int_eq(member_int(permits, "here"), 1);
        ck_assert_int_eq(member_int(permits, "elsewhere"), 1);
        ck_assert_int_eq(json_object_get(result, "fence") != NULL, 1);
    }
    client_call(holders[1], "unlock", "{'key':'k'}");
    const json_t *result = client_call(holders[2], "inspect", "{'key':'k'}");
    ck_assert_str_eq(member_text(result, "state"), "elsewhere");
    ck_assert_int_eq(member_int(result, "limit"), 2);
    (void)client_ask(holders[2], "lock", "{'key':'k'}");
    (void)client_ask(holders[1], "lock", "{'key':'k','mode':'shared'}");
    (void)client_ask(scene_client(), "lock", "{'key':'k','limit':7}");
    AWAIT(scene_stat("claims_waiting") == 3);
    const json_t *waiting =
        json_object_get(client_call(scene_client(), "inspect", "{'key':'k'}"), "waiting");
    ck_assert_uint_eq(json_array_size(waiting), 3);
    const json_t *first = json_array_get(waiting, 0);
    ck_assert(json_object_get(first, "mode") == NULL && json_object_get(first, "limit") == NULL);
    ck_assert_str_eq(member_text(json_array_get(waiting, 1), "mode"), "shared");
    ck_assert_int_eq(member_int(json_array_get(waiting, 2), "limit"), 7);
}
END_TEST

/* The holder that a refused client is told; NULL: nobody. */
static json_t *remote_refused(struct client *client, const char *wait)
{
    bool is_try = strcmp(wait, "0") == 0;
    int id = client_ask(client, "lock", "{'key':'k','wait_ms':%s}", wait);
    const json_t *data =
        client_expect_error(client, id, is_try ? 1 : 3, is_try ? "held" : "timeout");
    return json_object_get(data, "holder");
}

/* The same, until a refusal names somebody: a short wait can end before Redis has answered. */
static json_t *remote_refused_by(struct client *client, const char *wait)
{
    json_t *who;
    do {
        who = remote_refused(client, wait);
    } while (who == NULL);
    return who;
}

/* A refusal names the holder on another host as far as lease.describe there allows it, also when it
 * is one of many in a second. */
START_TEST(test_refusal_names_holder)
{
    client_call(scene_client(), "lock", "{'key':'k','note':'nightly'}");
    for (int i = 0; i < 20; i++) {
        const json_t *who = remote_refused_by(remote_asker, i % 5 == 4 ? "10" : "0");
        ck_assert_int_eq(member_int(who, "pid"), getpid());
        ck_assert_str_eq(member_text(who, "note"), "nightly");
        ck_assert_str_ne(member_text(who, "command"), "");
    }
    /* Keys without rlockd have no holder that could be asked. */
    probe_do(scene.probe, "SET p:other thief PX 60000");
    int id = client_ask(remote_asker, "try_lock", "{'key':'other'}");
    ck_assert_ptr_null(json_object_get(client_expect_error(remote_asker, id, 1, "held"), "holder"));
}
END_TEST

START_TEST(test_refusal_tells_nothing)
{
    client_lock(remote_asker, "k");
    ck_assert_ptr_null(remote_refused(scene_client(), "0"));
}
END_TEST

START_TEST(test_refusal_by_default)
{
    client_call(remote_asker, "lock", "{'key':'k','note':'n'}");
    const json_t *who = remote_refused_by(scene_client(), "0");
    ck_assert_int_eq(member_int(who, "pid"), getpid());
    ck_assert_str_ne(member_text(who, "user"), "");
    ck_assert_ptr_null(json_object_get(who, "command"));
    ck_assert_ptr_null(json_object_get(who, "note"));
}
END_TEST

/* If the other daemon does not answer, many clients are refused all the same, without a holder. One
 * that leaves meanwhile takes nothing away from the others. */
START_TEST(test_refusal_without_answer)
{
    struct client *clients[5];
    client_lock(scene_client(), "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pace_clock_without(scene.rlockd);
    for (int i = 0; i < 5; i++) {
        clients[i] = client_open(remote_other->socket_path);
        client_send(clients[i],
                    "{'jsonrpc':'2.0','id':1,'method':'try_lock','params':{'key':'k'}}");
    }
    client_close(clients[0]);
    for (int i = 1; i < 5; i++) {
        const json_t *data = client_expect_error(clients[i], 1, 1, "held");
        ck_assert_ptr_null(json_object_get(data, "holder"));
        client_close(clients[i]);
    }
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

/* The other daemon has gone, or hangs: the reply has what Redis knows. */
START_TEST(test_no_answer)
{
    client_lock(scene_client(), "k");
    rlockd_signal(scene.rlockd, _i == 0 ? SIGKILL : SIGSTOP);
    scene_pace_clock_without(scene.rlockd);
    if (_i == 0) {
        (void)rlockd_wait(scene.rlockd);
    }
    ck_assert_ptr_null(remote_inspect(remote_asker, "k"));
    if (_i == 0) {
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
    } else {
        rlockd_signal(scene.rlockd, SIGCONT);
    }
}
END_TEST

/* While the daemon waits for the holder's daemon, Redis answers other questions. The reply must
 * describe its own key, not a key of those answers. */
START_TEST(test_other_answers_do_not_change_the_reply)
{
    struct client *other = client_open(remote_other->socket_path);
    probe_do(scene.probe, "SET p:m 11111111-1111-4111-c111-111111111111/%s PX 600000",
             member_text(client_query(other, "hello"), "instance"));
    client_lock(scene_client(), "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pace_clock_without(scene.rlockd);
    int id = client_ask(remote_asker, "inspect", "{'key':'k'}");
    for (int i = 0; i < 20; i++) {
        ck_assert(member_bool(client_call(other, "inspect", "{'key':'m'}"), "abandoned"));
    }
    const json_t *result = client_expect_result(remote_asker, id);
    ck_assert_str_eq(member_text(result, "state"), "elsewhere");
    ck_assert_ptr_null(json_object_get(result, "abandoned"));
    rlockd_signal(scene.rlockd, SIGCONT);
    client_close(other);
}
END_TEST

/* For a list, the daemons of all listed keys are asked. Keys whose daemon does not answer are shown
 * without a holder. A client that leaves meanwhile delays nobody. */
START_TEST(test_list)
{
    struct client *holder = scene_client(), *leaver = client_open(remote_other->socket_path);
    client_call(holder, "lock", "{'key':'a','note':'of a'}");
    client_call(holder, "lock", "{'key':'b','note':'of b'}");
    probe_do(scene.probe,
             "SET p:c 11111111-1111-4111-c111-111111111111/" FAKE_INSTANCE " PX 600000");
    (void)client_ask_lock(remote_asker, "a");
    (void)client_ask_lock(remote_asker, "b");
    (void)client_ask_lock(remote_asker, "c");
    AWAIT(client_stat(leaver, "attempts_held") >= 3);
    const json_t *locks = json_object_get(client_call(leaver, "list", "{}"), "locks");
    ck_assert_uint_eq(json_array_size(locks), 3);
    for (size_t i = 0; i < 2; i++) {
        const json_t *who = json_object_get(json_array_get(locks, i), "elsewhere");
        ck_assert_str_eq(member_text(who, "note"), i == 0 ? "of a" : "of b");
    }
    ck_assert_ptr_null(json_object_get(json_array_get(locks, 2), "elsewhere"));

    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pace_clock_without(scene.rlockd);
    (void)client_ask(leaver, "list", "{}");
    client_close(leaver);
    leaver = client_open(remote_other->socket_path);
    locks = json_object_get(client_call(leaver, "list", "{}"), "locks");
    ck_assert_uint_eq(json_array_size(locks), 3);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_close(leaver);
}
END_TEST

START_TEST(test_rlock_says_it)
{
    char wanted[64];
    client_call(scene_client(), "lock", "{'key':'k','note':'nightly'}");
    (void)client_ask_lock(remote_asker, "k");
    setenv("RLOCK_SOCKET", remote_other->socket_path, 1);
    const char *const run[] = {rlock_program(), "run", "--verbose", "k", "true", NULL},
                      *const list[] = {rlock_program(), "list", NULL},
                      *const show[] = {rlock_program(), "show", "k", NULL};
    (void)snprintf(wanted, sizeof(wanted), "pid %d (", (int)getpid());
    struct command *command = command_start(show);
    command_expect(command, "holder ");
    command_expect(command, wanted);
    command_expect(command, " [nightly]\n");
    ck_assert_int_eq(command_wait(command), 0);
    AWAIT(client_stat(remote_asker, "attempts_held") > 0);
    command = command_start(list);
    command_expect(command, "@");
    command_expect(command, "nightly\n");
    ck_assert_int_eq(command_wait(command), 0);
    command = command_start(run);
    command_expect(command, "waiting for k, held by ");
    command_expect(command, wanted);
    command_signal(command, SIGTERM);
    (void)command_wait(command);
}
END_TEST

Suite *test_remote_holder_suite(void)
{
    Suite *suite = suite_create("remote_holder");
    TCase *tcase = tcase_create("remote_holder");
    tcase_add_checked_fixture(tcase, remote_open, remote_close);
    tcase_add_loop_test(tcase, test_who_it_is, 0, sizeof(remote_kinds) / sizeof(remote_kinds[0]));
    tcase_add_test(tcase, test_not_told);
    tcase_add_test(tcase, test_limit);
    tcase_add_loop_test(tcase, test_no_answer, 0, 2);
    tcase_add_test(tcase, test_other_answers_do_not_change_the_reply);
    tcase_add_test(tcase, test_list);
    tcase_add_test(tcase, test_rlock_says_it);
    tcase_add_test(tcase, test_refusal_names_holder);
    tcase_add_test(tcase, test_refusal_tells_nothing);
    tcase_add_test(tcase, test_refusal_without_answer);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("default");
    tcase_add_checked_fixture(tcase, remote_open_default, remote_close);
    tcase_add_test(tcase, test_told_by_default);
    tcase_add_test(tcase, test_refusal_by_default);
    suite_add_tcase(suite, tcase);
    return suite;
}
