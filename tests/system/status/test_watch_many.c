/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what many watches cost: commands in Redis, questions to other daemons, memory, and the time
 * of other clients. The watchers are on the scene's daemon, and holders on a second one.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_watch_many_suite(void);

enum {
    MANY_WATCHES = 1000,
    MANY_WINDOW_MS = 400,
    /* One watch checks its key after 4, 8, 16 ... ms, and daemons make roll calls. */
    MANY_SCRIPTS_OF_ONE = 20,
    MANY_ATTEMPTS = 40, /* attempts_per_user */
};

#define MANY_LIMITS "[limits]\nattempts_per_user = 40\n"

static struct rlockd *many_other;

static void many_open_with(const char *extra)
{
    scene_open_still(scene_open, extra);
    many_other = scene_add_host("[lease]\ndescribe = yes\n");
    scene_pace_clock();
}

static void many_open(void)
{
    many_open_with("");
}

static void many_open_limited(void)
{
    many_open_with(MANY_LIMITS);
}

static void many_open_small(void)
{
    scene_open_still(scene_open, "[limits]\nmemory_per_user = 1m\n");
}

static void many_close(void)
{
    client_close_all();
    rlockd_signal(many_other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(many_other), 0);
    rlockd_free(many_other);
    scene_close();
}

static int64_t many_seen(struct client *client, const char *key)
{
    return member_int(client_call(client, "watch", "{'key':'%s'}", key), "seen");
}

/* Sends `n` watches of the key "k", and waits until the daemon has read them. No time passes
 * meanwhile, because each watch that comes later causes another query. */
static void many_watch(struct client *client, int n, int64_t seen)
{
    scene_stop_clock();
    for (int i = 0; i < n; i++) {
        (void)client_ask(client, "watch", "{'key':'k','seen':%lld}", (long long)seen);
    }
    client_expect_nothing(client);
    scene_pace_clock();
}

/* Sends a watch for each of `n` free keys, and waits until Redis has been asked about all. */
static void many_watch_keys(struct client *client, int n)
{
    scene_stop_clock();
    int64_t before = probe_script_calls(scene.probe);
    for (int i = 0; i < n; i++) {
        (void)client_ask(client, "watch", "{'key':'k%d','seen':1}", i);
    }
    client_expect_nothing(client);
    AWAIT(probe_script_calls(scene.probe) >= before + n);
    scene_pace_clock();
}

/* Lets the daemon's timers run for a while, with a watch that times out. */
static void many_pass_window(void)
{
    struct client *client = scene_client();
    (void)client_lock(client, "window");
    (void)client_call(client, "watch", "{'key':'window','seen':%lld,'wait_ms':%d}",
                      (long long)many_seen(client, "window"), MANY_WINDOW_MS);
    (void)client_call(client, "unlock", "{'key':'window'}");
}

/* The most scripts that one watch can have cost since `start_ms`, however slow the machine is. */
static int64_t many_scripts_of_one(int64_t start_ms)
{
    return MANY_SCRIPTS_OF_ONE + (scene_now_ms() - start_ms) / 100;
}

static void many_expect_holder(struct client *client, int n, int64_t fence)
{
    for (int i = 0; i < n; i++) {
        const json_t *result = json_object_get(client_message(client), "result");
        ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
    }
}

/* The key is free (0), held by another program (1), or held on another host (2). Each question to
 * that host follows a script, so the scripts bound the questions, too. */
START_TEST(test_one_key)
{
    struct client *client = scene_client(), *holder = client_open(many_other->socket_path);
    if (_i == 1) {
        (void)probe_do(scene.probe, "SET k any");
    } else if (_i == 2) {
        (void)client_lock(holder, "k");
    }
    int64_t seen = many_seen(client, "k");
    int64_t start_ms = scene_now_ms(), before = probe_script_calls(scene.probe);
    many_watch(client, MANY_WATCHES, seen);
    many_pass_window();
    int64_t n_scripts = probe_script_calls(scene.probe) - before;
    ck_assert_int_le(n_scripts, many_scripts_of_one(start_ms));
    int64_t fence = 0;
    if (_i == 2) {
        fence = member_int(client_call(holder, "refresh", "{'key':'k','note':'new'}"), "fence");
    } else {
        (void)probe_do(scene.probe, "DEL k");
        fence = client_lock(holder, "k");
    }
    if (_i != 1) { /* otherwise the key might be reported as free in between */
        many_expect_holder(client, MANY_WATCHES, fence);
    }
}
END_TEST

/* Watches that are answered at once share queries, too: each has another `seen`, or none. */
START_TEST(test_any_seen)
{
    struct client *client = scene_client();
    int64_t fence = client_lock(client_open(many_other->socket_path), "k");
    int64_t start_ms = scene_now_ms(), before = probe_script_calls(scene.probe);
    for (int i = 0; i < MANY_WATCHES; i += 2) {
        (void)client_ask(client, "watch", "{'key':'k'}");
        (void)client_ask(client, "watch", "{'key':'k','seen':%d}", i + 1);
    }
    many_expect_holder(client, MANY_WATCHES, fence);
    int64_t n_scripts = probe_script_calls(scene.probe) - before;
    ck_assert_int_le(n_scripts, MANY_SCRIPTS_OF_ONE + (scene_now_ms() - start_ms) / 4);
}
END_TEST

/* A watch that joins others is never answered from what the daemon knew before it came. */
START_TEST(test_no_stale_reply)
{
    static const char *const params[] = {"", ",'seen':1,'wait_ms':0", ",'seen':1,'wait_ms':1"};
    struct client *client = scene_client();
    many_watch(scene_client(), 1, 1);
    many_pass_window(); /* the pauses between queries are long by now */
    int64_t fence = client_lock(client_open(many_other->socket_path), "k");
    const json_t *result = client_call(client, "watch", "{'key':'k'%s}", params[_i]);
    ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
}
END_TEST

/* A watch that times out reports the holder's times as they are then. */
START_TEST(test_times_are_current)
{
    struct client *client = scene_client();
    (void)client_call(client_open(many_other->socket_path), "lock",
                      "{'key':'k','max_hold_ms':600000}");
    const json_t *result = client_call(client, "watch", "{'key':'k','seen':%lld,'wait_ms':%d}",
                                       (long long)many_seen(client, "k"), MANY_WINDOW_MS);
    const json_t *holder = json_object_get(result, "holder");
    int64_t held_ms = member_int(holder, "held_ms");
    ck_assert_int_ge(held_ms, MANY_WINDOW_MS / 4);
    ck_assert_int_le(llabs(held_ms + member_int(holder, "max_hold_ms") - 600000),
                     MANY_WINDOW_MS / 4);
}
END_TEST

/* The daemon serves other requests before it has answered all watchers. Each call of the batch
 * takes a turn of the loop, and the order of the replies shows how many watchers came first. */
START_TEST(test_others_are_served)
{
    enum { WATCHES = 2000 };
    struct client *client = scene_client();
    many_watch(client, WATCHES, 1);
    many_pass_window(); /* the first queries have been answered by now */
    client_send(client, "[{'jsonrpc':'2.0','id':1,'method':'lock','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':2,'method':'inspect','params':{'key':'k'}},"
                        "{'jsonrpc':'2.0','id':3,'method':'inspect','params':{'key':'k'}}]");
    int n_before = 0;
    const json_t *message;
    while ((message = client_message(client)) != NULL && !json_is_array(message)) {
        n_before++;
    }
    ck_assert_int_lt(n_before, WATCHES / 2);
}
END_TEST

/* All watches go on after a replacement, also those that wait behind another call of a batch. */
START_TEST(test_replaced)
{
    struct client *client = scene_client(), *batch = scene_client();
    many_watch(client, MANY_WATCHES, 1);
    client_send(batch, "[{'jsonrpc':'2.0','id':1,'method':'watch','params':{'key':'k','seen':1}},"
                       "{'jsonrpc':'2.0','id':2,'method':'watch','params':{'key':'k','seen':1}}]");
    client_expect_nothing(batch);
    (void)client_query(scene_client(), "replace");
    /* Without a subscription, the daemon would miss the other host's answer. */
    scene_await_subscriptions(2);
    int64_t fence = client_lock(client_open(many_other->socket_path), "k");
    many_expect_holder(client, MANY_WATCHES, fence);
    const json_t *result = json_object_get(json_array_get(client_message(batch), 1), "result");
    ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
}
END_TEST

/* The first watcher of a key leaves, and the others are still served. */
START_TEST(test_first_leaves)
{
    struct client *first = scene_client(), *next = scene_client();
    struct client *holder = client_open(many_other->socket_path);
    (void)client_lock(holder, "k");
    int64_t seen = many_seen(first, "k");
    many_watch(first, 1, seen);
    many_watch(next, 1, seen);
    client_close(first);
    many_expect_holder(
        next, 1, member_int(client_call(holder, "refresh", "{'key':'k','note':'a'}"), "fence"));
}
END_TEST

START_TEST(test_many_keys)
{
    struct client *client = scene_client();
    many_watch_keys(client, MANY_WATCHES / 2);
    int64_t start_ms = scene_now_ms(), before = probe_script_calls(scene.probe);
    many_pass_window();
    int64_t n_scripts = probe_script_calls(scene.probe) - before;
    ck_assert_int_le(n_scripts,
                     MANY_SCRIPTS_OF_ONE + (scene_now_ms() - start_ms) * MANY_ATTEMPTS / 1000);
    ck_assert_int_eq(many_seen(client, "k0"), 1); /* a first reply does not wait for a turn */
}
END_TEST

/* Each of a user's keys gets its turn. */
START_TEST(test_each_key_has_a_turn)
{
    struct client *client = scene_client();
    many_watch_keys(client, 5);
    many_expect_holder(client, 1, client_lock(client_open(many_other->socket_path), "k4"));
}
END_TEST

/* One user's turn for a key comes after minutes. Another user who watches it does not wait for
 * that. */
START_TEST(test_turns_are_per_user)
{
    skip_unless_root();
    enum { KEYS = 3000 };
    struct client *greedy = scene_client(), *modest = scene_client_as(OTHER_USER);
    many_watch_keys(greedy, KEYS);
    many_watch(greedy, 1, 1);
    many_watch(modest, 1, 1);
    int64_t fence = client_lock(client_open(many_other->socket_path), "k");
    many_expect_holder(modest, 1, fence);
    many_expect_holder(greedy, 1, fence);
}
END_TEST

static int64_t many_memory(struct client *client)
{
    const json_t *users = json_object_get(client_call(client, "stats", "{'users':true}"), "users");
    return member_int(json_array_get(users, 0), "memory");
}

/* Watches are refused at memory_per_user, and their memory is given back when they end. */
START_TEST(test_memory)
{
    enum { AT_ONCE = 50 };
    struct client *asker = scene_client(), *client = scene_client();
    int64_t before = many_memory(asker);
    int n_watches = 0;
    const json_t *error = NULL;
    while (error == NULL) {
        for (int i = 0; i < AT_ONCE; i++) {
            (void)client_ask(client, "watch", "{'key':'k%d','seen':1}", n_watches++);
        }
        (void)client_ask(client, "ping", "{}");
        error = json_object_get(client_message(client), "error");
    }
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "limit"), "memory_per_user");
    client_close(client);
    AWAIT(many_memory(asker) <= before + 8192);
}
END_TEST

static TCase *many_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, many_close);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_watch_many_suite(void)
{
    Suite *suite = suite_create("watch_many");
    TCase *tcase = many_case(suite, "one key", many_open);
    tcase_add_loop_test(tcase, test_one_key, 0, 3);
    tcase_add_test(tcase, test_any_seen);
    tcase_add_loop_test(tcase, test_no_stale_reply, 0, 3);
    tcase_add_test(tcase, test_times_are_current);
    tcase_add_test(tcase, test_others_are_served);
    tcase_add_test(tcase, test_replaced);
    tcase_add_test(tcase, test_first_leaves);
    tcase = many_case(suite, "many keys", many_open_limited);
    tcase_add_test(tcase, test_many_keys);
    tcase_add_test(tcase, test_each_key_has_a_turn);
    tcase_add_test(tcase, test_turns_are_per_user);
    tcase_add_test(scene_case(suite, "memory", many_open_small), test_memory);
    return suite;
}
