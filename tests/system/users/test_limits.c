/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests large numbers of clients, locks and requests: they work up to the limits, are refused with
 * the limit's name beyond them, and leave nothing behind.
 */

#include "daemon/base/buf.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/instrumented.h"

#include <sys/resource.h>

Suite *test_limits_suite(void);

enum {
    LIMITS_CONNECTIONS = 1000,
    LIMITS_KEYS = 10000,
    LIMITS_RSS_KIB_MAX = (IS_INSTRUMENTED ? 64 : 8) * 1024, /* a sanitizer keeps what was freed */
};

static void limits_expect(struct client *client, int id, const char *name)
{
    json_t *data = client_expect_error(client, id, 7, "limit");
    ck_assert_msg(strstr(member_text(data, "limit"), name) != NULL, "expected the limit %s, got %s",
                  name, member_text(data, "limit"));
}

/* Expects an error before any request, and then the end. */
static void limits_expect_turned_away(const char *name)
{
    struct client *client = scene_client();
    json_t *error = client_expect_error_of_null(client, 7);
    ck_assert_ptr_nonnull(strstr(member_text(json_object_get(error, "data"), "limit"), name));
    client_expect_end(client);
}

START_TEST(test_held_per_connection)
{
    struct client *client = scene_client();
    (void)client_lock(client, "a");
    (void)client_lock(client, "b");
    limits_expect(client, client_ask(client, "lock", "{'key':'c'}"), "held_per_connection");
    client_call(client, "unlock", "{'key':'a'}");
    (void)client_lock(client, "c");
    client_close(client);
    AWAIT(scene_stat("keys") == 0);
    (void)client_lock(scene_client(), "a");
}
END_TEST

START_TEST(test_waiting_per_connection)
{
    struct client *holder[2] = {scene_client(), scene_client()};
    struct client *client = scene_client();
    int id;
    (void)client_lock(holder[0], "a");
    (void)client_lock(holder[0], "b");
    (void)client_lock(holder[1], "c");
    id = client_ask_lock(client, "a");
    (void)client_ask_lock(client, "b");
    limits_expect(client, client_ask(client, "lock", "{'key':'c'}"), "waiting_per_connection");
    client_call(holder[0], "unlock", "{'key':'a'}");
    client_expect_result(client, id);
}
END_TEST

START_TEST(test_locks_per_user)
{
    struct client *clients[4] = {scene_client(), scene_client(), scene_client(), scene_client()};
    (void)client_lock(clients[0], "a");
    (void)client_lock(clients[0], "b");
    (void)client_lock(clients[1], "c");
    (void)client_lock(clients[1], "d");
    (void)client_ask_lock(clients[2], "a"); /* who waits counts as well */
    (void)client_ask_lock(clients[2], "b");
    limits_expect(clients[3], client_ask(clients[3], "lock", "{'key':'e'}"), "locks_per_user");
    client_close(clients[1]);
    AWAIT(scene_stat("keys") == 2);
    (void)client_lock(clients[3], "e");
}
END_TEST

START_TEST(test_connections)
{
    struct client *clients[8];
    (void)scene_stat("connections"); /* one of them is the connection that reads the statistics */
    for (int i = 0; i < 7; i++) {
        clients[i] = scene_client();
        client_expect_nothing(clients[i]);
    }
    limits_expect_turned_away("connections");
    client_expect_nothing(clients[0]);
    ck_assert_int_ge(scene_stat("connections_refused"), 1);
    client_close(clients[6]);
    AWAIT(scene_stat("connections") == 7);
    client_expect_nothing(scene_client());
}
END_TEST

static void limits_open_small(void)
{
    scene_open("[limits]\nheld_per_connection = 2\nwaiting_per_connection = 2\n"
               "locks_per_user = 6\nconnections = 8\n");
}

START_TEST(test_connections_per_user)
{
    client_expect_nothing(scene_client());
    client_expect_nothing(scene_client());
    (void)scene_stat("connections");
    limits_expect_turned_away("connections_per_user");
}
END_TEST

static void limits_open_user(void)
{
    scene_open("[limits]\nconnections_per_user = 3\n");
}

enum { LIMITS_DESCRIPTORS = 200, LIMITS_FOR_DESCRIPTORS = (LIMITS_DESCRIPTORS - 64) / 3 };

/* A client with a session needs three descriptors. The daemon accepts only so many clients that
 * there are some left for Redis. */
START_TEST(test_descriptors)
{
    struct client *clients[LIMITS_FOR_DESCRIPTORS];
    int64_t n_connects = scene_stat("redis_connects"); /* on the first connection */
    for (int i = 1; i < LIMITS_FOR_DESCRIPTORS; i++) {
        clients[i] = scene_client();
        client_call(clients[i], "hello", "{'name':'the-name-of-session-%d','grace_ms':0}", i);
    }
    for (int i = 0; i < 3; i++) {
        limits_expect_turned_away("connections");
    }
    AWAIT(probe_n_listening(scene.probe) == 1); /* until then, the subscriber is a normal client */
    ck_assert_int_eq(probe_do(scene.probe, "CLIENT KILL TYPE normal SKIPME yes"), 1);
    AWAIT(scene_stat("redis_connects") > n_connects);
    AWAIT(scene_stat("redis_up") == 1);
    (void)client_lock(clients[1], "k");

    rlockd_signal(scene.rlockd, SIGHUP);
    AWAIT(rlockd_log_has(scene.rlockd, "reloaded"));
    limits_expect_turned_away("connections");
    client_close(clients[2]);
    AWAIT(scene_stat("connections") == LIMITS_FOR_DESCRIPTORS - 1);
    client_expect_nothing(scene_client());
    ck_assert(rlockd_log_has(scene.rlockd,
                             "[limits] connections = 10000 needs 30064 file descriptors, but "
                             "RLIMIT_NOFILE allows 200, so only 45 connections are served"));
}
END_TEST

static void limits_open_descriptors(void)
{
    const struct rlimit few = {LIMITS_DESCRIPTORS, LIMITS_DESCRIPTORS};
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &few), 0); /* inherited */
    scene_open_default();
}

static void limits_raise_descriptors(void)
{
    struct rlimit limit;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &limit), 0);
    limit.rlim_cur = limit.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
}

/* A key is held, and a thousand connections wait for it. All are granted in turn, or all close at
 * once. */
static void limits_crowd(bool all_get_it)
{
    struct client *holder = scene_client();
    struct client *clients[LIMITS_CONNECTIONS];
    int ids[LIMITS_CONNECTIONS];
    (void)client_lock(holder, "k");
    for (int i = 0; i < LIMITS_CONNECTIONS; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask(clients[i], "lock", "{'key':'k','wait_ms':null}");
        client_expect_nothing(clients[i]);
    }
    ck_assert_int_eq(scene_stat("claims_waiting"), LIMITS_CONNECTIONS);
    client_call(holder, "unlock", "{'key':'k'}");
    for (int i = 0; i < LIMITS_CONNECTIONS && all_get_it; i++) {
        client_expect_result(clients[i], ids[i]);
        client_call(clients[i], "unlock", "{'key':'k'}");
    }
    for (int i = 0; i < LIMITS_CONNECTIONS; i++) {
        client_close(clients[i]);
    }
    client_close(holder);
    AWAIT(scene_stat("connections") == 1);
    AWAIT(scene_stat("keys") == 0);
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
}

/* Deals all keys to the holders. Redis is stopped until all requests wait for it, so the daemon's
 * peak of memory is the same in each round, whichever process is faster. */
static void limits_lock_all(struct client **holders, int n_holders)
{
    int n_granted = 0;
    scene_stop_redis();
    for (int holder = 0; holder < n_holders; holder++) {
        struct buf text;
        buf_init(&text);
        for (int i = holder; i < LIMITS_KEYS; i += n_holders) {
            buf_printf(&text,
                       "{'jsonrpc':'2.0','id':%d,'method':'lock','params':{'key':'key-%d'}}\n", i,
                       i);
        }
        client_send(holders[holder], "%.*s", (int)text.len, buf_bytes(&text));
        buf_deinit(&text);
    }
    AWAIT(scene_stat("claims_waiting") == LIMITS_KEYS);
    scene_continue_redis();
    for (int i = 0; i < LIMITS_KEYS; i++) {
        const char *line = client_line(holders[i % n_holders]);
        n_granted += line != NULL && strstr(line, "\"result\":") != NULL;
    }
    ck_assert_int_eq(n_granted, LIMITS_KEYS);
}

/* One connection holds ten thousand keys, for which it asks before it reads any reply; then it
 * closes. */
static void limits_hoard(bool unlock_each)
{
    struct client *client = scene_client();
    limits_lock_all(&client, 1);
    ck_assert_int_eq(scene_stat("leases_held"), LIMITS_KEYS);
    for (int i = 0; i < LIMITS_KEYS && unlock_each; i++) {
        client_tell(client, "unlock", "{'key':'key-%d'}", i);
    }
    client_close(client);
    AWAIT(scene_stat("keys") == 0);
    AWAIT(scene_stat("connections") == 1);
    ck_assert_int_eq(scene_stat("leases_held"), 0);
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS key-0 key-1 key-5000 key-9999"), 0);
}

START_TEST(test_1000_waiting_connections)
{
    long rss_kib;
    int n_fds;
    limits_raise_descriptors();
    limits_crowd(true);
    limits_crowd(false);
    rss_kib = rlockd_rss_kib(scene.rlockd);
    n_fds = rlockd_n_fds(scene.rlockd);
    limits_crowd(true);
    limits_crowd(false);
    ck_assert_int_le(rlockd_rss_kib(scene.rlockd), rss_kib + LIMITS_RSS_KIB_MAX);
    AWAIT(rlockd_n_fds(scene.rlockd) <= n_fds); /* a thread might still read a command line */
}
END_TEST

START_TEST(test_10000_held_keys)
{
    long rss_kib;
    limits_hoard(true);
    limits_hoard(false);
    rss_kib = rlockd_rss_kib(scene.rlockd);
    for (int i = 0; i < 4; i++) {
        limits_hoard(i % 2);
    }
    /* The allocator keeps varying amounts of memory; 200 bytes that each lock leaves behind would
     * be too much. */
    ck_assert_int_le(rlockd_rss_kib(scene.rlockd), rss_kib + LIMITS_RSS_KIB_MAX);
}
END_TEST

/* Ten thousand keys are held by some connections, and a thousand others wait for one of them each.
 * Then the holders go, and the waiters are granted what they waited for; or the waiters go
 * first. */
static void limits_meet(bool waiters_go_first)
{
    enum { LIMITS_HOLDERS = 4 };
    struct client *holders[LIMITS_HOLDERS], *waiters[LIMITS_CONNECTIONS];
    int ids[LIMITS_CONNECTIONS];
    for (int i = 0; i < LIMITS_HOLDERS; i++) {
        holders[i] = scene_client();
    }
    limits_lock_all(holders, LIMITS_HOLDERS);
    for (int i = 0; i < LIMITS_CONNECTIONS; i++) {
        waiters[i] = scene_client();
        ids[i] = client_ask(waiters[i], "lock", "{'key':'key-%d','wait_ms':null}", 10 * i);
        client_expect_nothing(waiters[i]);
    }
    ck_assert_int_eq(scene_stat("leases_held"), LIMITS_KEYS);
    ck_assert_int_eq(scene_stat("claims_waiting"), LIMITS_CONNECTIONS);
    for (int i = 0; i < LIMITS_HOLDERS && !waiters_go_first; i++) {
        client_close(holders[i]);
    }
    for (int i = 0; i < LIMITS_CONNECTIONS; i++) {
        if (!waiters_go_first) {
            client_expect_result(waiters[i], ids[i]);
        }
        client_close(waiters[i]);
    }
    for (int i = 0; i < LIMITS_HOLDERS && waiters_go_first; i++) {
        client_expect_nothing(holders[i]);
        client_close(holders[i]);
    }
    AWAIT(scene_stat("connections") == 1);
    AWAIT(scene_stat("keys") == 0);
    ck_assert_int_eq(scene_stat("leases_held"), 0);
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
    ck_assert_int_eq(probe_do(scene.probe, "DBSIZE"), 4); /* of the roll calls */
}

START_TEST(test_1000_waiting_connections_and_10000_held_keys)
{
    long rss_kib;
    int n_fds;
    limits_raise_descriptors();
    limits_meet(false);
    limits_meet(true);
    rss_kib = rlockd_rss_kib(scene.rlockd);
    n_fds = rlockd_n_fds(scene.rlockd);
    for (int i = 0; i < 4; i++) {
        limits_meet(i % 2);
    }
    ck_assert_int_le(rlockd_rss_kib(scene.rlockd), rss_kib + LIMITS_RSS_KIB_MAX);
    AWAIT(rlockd_n_fds(scene.rlockd) <= n_fds); /* a thread might still read a command line */
    ck_assert_int_eq(scene_stat("lost"), 0);
    ck_assert_int_eq(scene_stat("request_errors"), 0);
}
END_TEST

/* One connection waits for ten thousand locks, and its end frees all of it. */
START_TEST(test_10000_waiting_claims_of_one_connection)
{
    struct client *holders[2] = {scene_client(), scene_client()}, *client = scene_client();
    for (int i = 0; i < LIMITS_KEYS; i++) {
        client_ask(holders[i % 2], "lock", "{'key':'key-%d'}", i);
        client_ask(client, "lock", "{'key':'key-%d','wait_ms':null}", i);
    }
    AWAIT(scene_stat("leases_held") == LIMITS_KEYS);
    client_close(client);
    client_close(holders[0]);
    client_close(holders[1]);
    AWAIT(scene_stat("keys") == 0);
    ck_assert_int_eq(scene_stat("claims_waiting"), 0);
}
END_TEST

static void limits_open_patient(void)
{
    scene_open("timeout = 1m\n");
}

Suite *test_limits_suite(void)
{
    Suite *suite = suite_create("system: limits");
    TCase *tcase = scene_case(suite, "limits", limits_open_small);
    tcase_add_test(tcase, test_held_per_connection);
    tcase_add_test(tcase, test_waiting_per_connection);
    tcase_add_test(tcase, test_locks_per_user);
    tcase_add_test(tcase, test_connections);
    tcase = scene_case(suite, "limits per user", limits_open_user);
    tcase_add_test(tcase, test_connections_per_user);
    tcase = scene_case(suite, "descriptors", limits_open_descriptors);
    tcase_add_test(tcase, test_descriptors);
    tcase = scene_case(suite, "crowds", limits_open_patient);
    tcase_add_test(tcase, test_1000_waiting_connections);
    tcase_add_test(tcase, test_10000_held_keys);
    tcase_add_test(tcase, test_1000_waiting_connections_and_10000_held_keys);
    tcase_add_test(tcase, test_10000_waiting_claims_of_one_connection);
    return suite;
}
