/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a replica confirms each long lease, which no recovery waits for, and that a replica
 * that stops responding costs no other lock. The daemons have the default, `replicas = 0`.
 */

#include "tests/lib/fixtures/fleet.h"

Suite *test_long_leases_suite(void);

enum { LONG_TTL_MS = 5 * 60000 };

#define SHORT_TTL "[lease]\nttl = 30s\n" /* only the window of a shorter ttl can widen */

static bool is_in_replica(const char *key)
{
    struct redisContext *replica = probe_open(redis_server_socket(fleet.replica));
    bool is_there = probe_has(replica, key);
    probe_close(replica);
    return is_there;
}

/* Returns the grant. A refresh fails whenever the replica takes longer than half a second. */
static json_t *await_refresh(struct host *host, const char *key, int ttl_ms)
{
    json_t *grant = NULL;
    for (int64_t end_ms = await_now_ms() + AWAIT_MS_MAX; grant == NULL;) {
        ck_assert_int_lt(await_now_ms(), end_ms);
        int id = client_ask(host->client, "refresh", "{'key':'%s','ttl_ms':%d}", key, ttl_ms);
        json_t *reply = client_message(host->client);
        ck_assert_int_eq(member_int(reply, "id"), id);
        grant = json_object_get(reply, "result");
    }
    ck_assert_int_eq(client_stat(host->pacer, "lost"), 0);
    return grant;
}

static const char *const kinds[] = {"", ",'mode':'shared'", ",'limit':3"};

START_TEST(test_a_long_lease_waits_for_the_replica)
{
    struct host *host = fleet_add_host("");
    fleet_freeze_replica();
    int id = client_ask(host->client, "lock", "{'key':'k','wait_ms':null,'ttl_ms':%d%s}",
                        LONG_TTL_MS, kinds[_i]);
    fleet_pass_ms(10000);
    client_expect_nothing(host->client);
    fleet_thaw_replica();
    fleet_await_message(host->client, AWAIT_MS_MAX);
    (void)client_expect_result(host->client, id);
    ck_assert(is_in_replica("k"));
}
END_TEST

/* The first lock widens a window of less than two minutes, which the replica must confirm. */
START_TEST(test_other_leases_do_not_wait)
{
    struct host *host = fleet_add_host(_i == 0 ? "" : SHORT_TTL);
    client_call(host->client, "lock", "{'key':'first','ttl_ms':120000}");
    fleet_freeze_replica();
    (void)client_ask(client_open(host->rlockd->socket_path), "lock", "{'key':'long','ttl_ms':%d}",
                     LONG_TTL_MS);
    AWAIT(probe_has(fleet.probe, "long"));
    client_call(host->client, "try_lock", "{'key':'default'}");
    client_call(host->client, "try_lock", "{'key':'two minutes','ttl_ms':120000}");
    client_call(host->client, "refresh", "{'key':'default'}");
    client_call(host->client, "unlock", "{'key':'default'}");
}
END_TEST

START_TEST(test_a_stopped_replica_costs_no_held_lock)
{
    struct host *host = fleet_add_host(""), *rival = fleet_add_host("");
    (void)client_lock(host->client, "short");
    client_call(host->client, "lock", "{'key':'long','ttl_ms':%d%s}", LONG_TTL_MS, kinds[_i]);
    fleet_freeze_replica();
    fleet_pass_ms(2 * LONG_TTL_MS);
    client_expect_nothing(host->client); /* not even a warning */
    host_expect_refused(rival, "short");
    host_expect_refused(rival, "long");
    fleet_thaw_replica();
    host_expect_holding(host, "short");
    (void)await_refresh(host, "long", LONG_TTL_MS);
}
END_TEST

/* If the replica were promoted, a recovery would wait only for the window, and the replica's key
 * would expire as the last confirmed command has set it. */
START_TEST(test_an_unconfirmed_renewal_counts_for_the_window_only)
{
    struct host *host = fleet_add_host("");
    json_t *grant =
        client_call(host->client, "lock", "{'key':'k','ttl_ms':%d,'renewed':true}", LONG_TTL_MS);
    int64_t confirmed_until_ms = member_int(grant, "valid_until_ms");
    int64_t valid_until_ms = confirmed_until_ms;
    fleet_freeze_replica();
    while (valid_until_ms <= confirmed_until_ms) {
        fleet_await_message(host->client, LONG_TTL_MS);
        json_t *renewal = client_expect_notice(host->client, "renewed");
        valid_until_ms = member_int(renewal, "valid_until_ms");
    }
    ck_assert_int_le(valid_until_ms, fleet_now_ms() + FLEET_WINDOW_MS);
}
END_TEST

/* One ttl needs a wider window, and the other makes the lease long. */
static const struct {
    const char *conf;
    int ttl_ms;
} longer_ttls[] = {{SHORT_TTL, 60000}, {"", LONG_TTL_MS}};

START_TEST(test_a_refresh_to_a_longer_ttl_loses_nothing)
{
    struct host *host = fleet_add_host(longer_ttls[_i].conf);
    struct client *bystander = client_open(host->rlockd->socket_path);
    int ttl_ms = longer_ttls[_i].ttl_ms;
    (void)client_lock(host->client, "k");
    (void)client_lock(bystander, "other");
    fleet_freeze_replica();
    int id = client_ask(host->client, "refresh", "{'key':'k','ttl_ms':%d}", ttl_ms);
    fleet_await_message(host->client, FLEET_WINDOW_MS);
    client_expect_error(host->client, id, 4, "unavailable");
    fleet_pass_ms(2 * ttl_ms);
    client_expect_nothing(host->client);
    client_expect_nothing(bystander);

    fleet_thaw_replica();
    host_await_open(host, 0);
    int64_t asked_at_ms = fleet_now_ms();
    json_t *grant = await_refresh(host, "k", ttl_ms);
    ck_assert_int_gt(member_int(grant, "valid_until_ms"), asked_at_ms + ttl_ms * 9 / 10);
}
END_TEST

/* A Redis user can lack the permission for WAIT. */
START_TEST(test_without_the_right_to_wait)
{
    probe_set_user(fleet.probe, "default -wait");
    struct host *host = fleet_add_host(SHORT_TTL);
    client_call(host->client, "try_lock", "{'key':'k','ttl_ms':%d}", LONG_TTL_MS);
    client_call(host->client, "try_lock", "{'key':'one minute','ttl_ms':60000}");
    host_expect_holding(host, "k");
    ck_assert(rlockd_log_has(host->rlockd, "WAIT"));
}
END_TEST

START_TEST(test_a_replica_that_has_left_is_not_waited_for)
{
    struct host *host = fleet_add_host("");
    redis_server_kill(fleet.replica);
    int id = client_ask(host->client, "lock", "{'key':'k','ttl_ms':%d}", LONG_TTL_MS);
    fleet_await_message(host->client, 10000 + FLEET_SLACK_MS); /* until the next roll call */
    (void)client_expect_result(host->client, id);
}
END_TEST

Suite *test_long_leases_suite(void)
{
    enum { N_KINDS = sizeof(kinds) / sizeof(kinds[0]) };
    Suite *suite = suite_create("long leases");
    TCase *tcase = fleet_case(suite, "long leases", fleet_open_with_replica);
    tcase_add_loop_test(tcase, test_a_long_lease_waits_for_the_replica, 0, N_KINDS);
    tcase_add_loop_test(tcase, test_other_leases_do_not_wait, 0, 2);
    tcase_add_loop_test(tcase, test_a_stopped_replica_costs_no_held_lock, 0, 2);
    tcase_add_test(tcase, test_an_unconfirmed_renewal_counts_for_the_window_only);
    tcase_add_loop_test(tcase, test_a_refresh_to_a_longer_ttl_loses_nothing, 0, 2);
    tcase_add_test(tcase, test_without_the_right_to_wait);
    tcase_add_test(tcase, test_a_replica_that_has_left_is_not_waited_for);
    return suite;
}
