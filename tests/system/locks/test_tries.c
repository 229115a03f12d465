/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests try_lock for a key whose lease lingers on another host, while that host's daemon or its
 * connection to Redis stands still.
 *
 *     trier ... near daemon ............... redis-server
 *     owner ... scene.rlockd ... proxy .... redis-server
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_tries_suite(void);

/* Leases linger for the whole test, and a try waits for longer than any test lasts. */
#define TRIES_CONFIG "timeout = 1m\n[lease]\nlinger = 1h\nttl = 1h\n"
#define TRIES_PATIENT "'attempt_timeout_ms':600000"

enum {
    TRIES_HELD = 1,       /* the error code */
    TRIES_STILL_MS = 300, /* longer than a refusal waits for the name of the holder */
    TRIES_HOSTS_MAX = 2,
};

static struct rlockd *hosts[TRIES_HOSTS_MAX];
static size_t n_hosts;
static struct client *owner, *trier;

/* Starts one more daemon, and returns a client of it. */
static struct client *tries_add_host(const char *config)
{
    struct rlockd *host = scene_add_host(config);
    hosts[n_hosts++] = host;
    struct client *client = client_open(host->socket_path);
    AWAIT(probe_n_listening(scene.probe) == (int64_t)n_hosts + 1);
    client_call(client, "lock", "{'key':'ready %zu'}", n_hosts);
    return client;
}

static void tries_set_up(void)
{
    n_hosts = 0;
    scene_open_still(scene_open_with_proxy, TRIES_CONFIG);
    scene_start_clock();
    owner = scene_client();
    trier = tries_add_host(TRIES_CONFIG);
}

static void tries_tear_down(void)
{
    while (n_hosts > 0) {
        rlockd_free(hosts[--n_hosts]);
    }
    scene_close();
}

static void tries_let_linger(struct client *client, const char *params)
{
    client_call(client, "lock", "{%s}", params);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert(probe_has(scene.probe, "k"));
}

/* Sends a try, and returns its id when Redis has refused its first attempt. */
static int tries_begin(struct client *client, const char *params)
{
    int64_t n_calls = probe_script_calls(scene.probe);
    int id = client_ask(client, "try_lock", "{%s," TRIES_PATIENT "}", params);
    AWAIT(probe_script_calls(scene.probe) > n_calls);
    return id;
}

static void tries_expect_no_reply(struct client *client)
{
    struct pollfd reply = {.fd = client_fd(client), .events = POLLIN};
    ck_assert_int_eq(poll(&reply, 1, TRIES_STILL_MS), 0);
}

static const struct tries_kind {
    const char *lingers, *tried;
} tries_kinds[] = {
    {"'key':'k'", "'key':'k'"},
    {"'key':'k'", "'key':'k','mode':'shared'"},
    {"'key':'k','mode':'shared'", "'key':'k'"},
    {"'key':'k','limit':1", "'key':'k','limit':1"},
    {"'key':'k','limit':3,'permits':2", "'key':'k','limit':3,'permits':2"},
    {"'key':'k'", "'keys':['a','k','z']"},
};
enum { TRIES_KINDS = sizeof(tries_kinds) / sizeof(tries_kinds[0]) };

START_TEST(test_the_other_daemon_is_slow)
{
    tries_let_linger(owner, tries_kinds[_i].lingers);
    rlockd_signal(scene.rlockd, SIGSTOP);
    int id = tries_begin(trier, tries_kinds[_i].tried);
    tries_expect_no_reply(trier);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(trier, id);
}
END_TEST

/* The other daemon knows of the try, but its release does not reach Redis. */
START_TEST(test_the_release_is_slow)
{
    tries_let_linger(owner, "'key':'k'");
    proxy_hold_requests(scene.proxy, true);
    int id = tries_begin(trier, "'key':'k'");
    AWAIT(proxy_held_requests(scene.proxy) > 0);
    tries_expect_no_reply(trier);
    proxy_hold_requests(scene.proxy, false);
    (void)client_expect_result(trier, id);
}
END_TEST

/* The trying host has a permit already, so it asks for the next one with a renewal. */
START_TEST(test_one_more_permit)
{
    struct client *second = client_open(hosts[0]->socket_path);
    client_call(trier, "lock", "{'key':'k','limit':2}");
    tries_let_linger(owner, "'key':'k','limit':2");
    rlockd_signal(scene.rlockd, SIGSTOP);
    int id = tries_begin(second, "'key':'k','limit':2");
    tries_expect_no_reply(second);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(second, id);
}
END_TEST

START_TEST(test_the_slowest_of_two_readers_counts)
{
    tries_let_linger(owner, "'key':'k','mode':'shared'");
    tries_let_linger(tries_add_host(TRIES_CONFIG), "'key':'k','mode':'shared'");
    rlockd_signal(scene.rlockd, SIGSTOP);
    int id = tries_begin(trier, "'key':'k'");
    tries_expect_no_reply(trier);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(trier, id);
}
END_TEST

/* On the second of them, no lease lingers. */
START_TEST(test_two_hosts_try)
{
    struct client *other = tries_add_host("timeout = 1m\n[lease]\nlinger = 0\n");
    tries_let_linger(owner, "'key':'k'");
    rlockd_signal(scene.rlockd, SIGSTOP);
    int id = tries_begin(trier, "'key':'k','mode':'shared'");
    int other_id = tries_begin(other, "'key':'k','mode':'shared'");
    tries_expect_no_reply(other);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(trier, id);
    (void)client_expect_result(other, other_id);
}
END_TEST

/* The refusal follows the other daemon's response: the bound is longer than the test may last. */
START_TEST(test_a_held_key_is_refused_at_once)
{
    client_call(owner, "lock", "{%s}", tries_kinds[_i].lingers);
    int id = tries_begin(trier, tries_kinds[_i].tried);
    (void)client_expect_error(trier, id, TRIES_HELD, "held");
    client_call(owner, "refresh", "{'key':'k'}");
}
END_TEST

START_TEST(test_a_stopped_daemon_costs_the_bound)
{
    tries_let_linger(owner, "'key':'k'");
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pace_clock_without(scene.rlockd);
    int64_t asked_at_ms = scene_now_ms();
    int id = client_ask(trier, "try_lock", "{'key':'k','attempt_timeout_ms':1000}");
    (void)client_expect_error(trier, id, TRIES_HELD, "held");
    ck_assert_int_ge(scene_now_ms() - asked_at_ms, 500);
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

/* Such a daemon is not asked, so it need not even run. */
START_TEST(test_a_daemon_without_lingering_is_not_waited_for)
{
    client_lock(tries_add_host("[lease]\nlinger = 0\nttl = 1h\n"), "k");
    rlockd_signal(hosts[1], SIGSTOP);
    (void)client_expect_error(trier, tries_begin(trier, "'key':'k'"), TRIES_HELD, "held");
}
END_TEST

/* Another program's values, which look like those of a daemon to the scripts. */
static const char *const tries_lookalikes[] = {
    "123456789012345678901234567890123456/ foreign=1 holder= and still more text",
    "123456789012345678901234567890123456/\r\n4567890123456789012345678901234567",
};

START_TEST(test_a_lookalike_is_no_holder)
{
    probe_do(scene.probe, "SET k %s PX 3600000", tries_lookalikes[_i]);
    json_t *error = client_expect_error(trier, tries_begin(trier, "'key':'k'"), TRIES_HELD, "held");
    ck_assert_ptr_null(json_object_get(error, "holder"));
    ck_assert_int_eq(client_stat(trier, "redis_failures"), 0);
}
END_TEST

/* The value of a lease does not change, so neither does its mark. */
START_TEST(test_a_lease_that_never_lingers_costs_one_attempt)
{
    struct client *strict = tries_add_host("[lease]\nlinger = 0\nttl = 1h\n");
    client_call(strict, "lock", "{%s}", tries_kinds[_i].lingers);
    rlockd_configure(hosts[1], redis_server_socket(scene.redis), TRIES_CONFIG);
    rlockd_reload(hosts[1]);
    scene_stop_clock(); /* a refusal waits only briefly for the name of the holder */
    int64_t n_attempts = client_stat(trier, "attempts");
    json_t *error = client_expect_error(trier, tries_begin(trier, "'key':'k'"), TRIES_HELD, "held");
    ck_assert(json_is_object(json_object_get(error, "holder")));
    ck_assert_int_eq(client_stat(trier, "attempts"), n_attempts + 1);
    client_call(strict, "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_a_dead_daemon_is_not_waited_for)
{
    tries_let_linger(tries_add_host(TRIES_CONFIG), "'key':'k'");
    rlockd_signal(hosts[1], SIGKILL);
    AWAIT(probe_n_listening(scene.probe) == 2);
    (void)client_expect_error(trier, tries_begin(trier, "'key':'k'"), TRIES_HELD, "held");
}
END_TEST

/* No response could reach such a daemon, so it does not wait for one. */
START_TEST(test_a_daemon_without_a_subscription_does_not_wait)
{
    probe_set_user(scene.probe, "default -subscribe"); /* existing subscriptions stay */
    hosts[n_hosts++] = scene_add_host_without_subscription(TRIES_CONFIG);
    struct client *deaf = client_open(hosts[1]->socket_path);
    client_lock(deaf, "ready");
    client_lock(owner, "k");
    (void)client_expect_error(deaf, tries_begin(deaf, "'key':'k'"), TRIES_HELD, "held");
}
END_TEST

Suite *test_tries_suite(void)
{
    Suite *suite = suite_create("tries");
    TCase *tcase = tcase_create("tries");
    tcase_add_checked_fixture(tcase, tries_set_up, tries_tear_down);
    tcase_add_loop_test(tcase, test_the_other_daemon_is_slow, 0, TRIES_KINDS);
    tcase_add_test(tcase, test_the_release_is_slow);
    tcase_add_test(tcase, test_one_more_permit);
    tcase_add_test(tcase, test_the_slowest_of_two_readers_counts);
    tcase_add_test(tcase, test_two_hosts_try);
    tcase_add_loop_test(tcase, test_a_held_key_is_refused_at_once, 0, TRIES_KINDS);
    tcase_add_test(tcase, test_a_stopped_daemon_costs_the_bound);
    tcase_add_test(tcase, test_a_daemon_without_lingering_is_not_waited_for);
    tcase_add_loop_test(tcase, test_a_lookalike_is_no_holder, 0, 2);
    tcase_add_loop_test(tcase, test_a_lease_that_never_lingers_costs_one_attempt, 1, 4);
    tcase_add_test(tcase, test_a_dead_daemon_is_not_waited_for);
    tcase_add_test(tcase, test_a_daemon_without_a_subscription_does_not_wait);
    suite_add_tcase(suite, tcase);
    return suite;
}
