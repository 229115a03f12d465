/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how long a recovery waits for a daemon that is missing: long enough for its ordinary
 * leases, and no longer because of a long lease.
 */

#include "tests/lib/fixtures/fleet.h"
#include "tests/lib/real/sentinels.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

Suite *test_window_suite(void);

enum { WINDOW_STALL_MAX_MS = 180000 }; /* for any ttl, unless the configuration asks for more */
enum { WINDOW_NARROWING_MS_MAX = 16 * 60000 };

#define SHORT_TTL "[lease]\nttl = 30s\n" /* only the window of a shorter ttl can widen */
enum { SHORT_TTL_MS = 30000 };

/* Kills the daemon, and makes Redis lose its data. Returns the time of the loss. */
static int64_t lose_host_and_data(struct host *host)
{
    host_stop(host, SIGKILL);
    int64_t lost_at_ms = fleet_now_ms();
    probe_do(fleet.probe, "FLUSHALL");
    fleet_await_recovery();
    return lost_at_ms;
}

static const struct {
    const char *lock, *next_method, *next_params;
} long_leases[] = {
    {"{'key':'k','ttl_ms':86400000}", "unlock", "{'key':'k'}"},
    {"{'key':'k','ttl_ms':120001}", "refresh", "{'key':'k'}"},
    {"{'key':'k'}", "refresh", "{'key':'k','ttl_ms':3600000}"},
    {"{'key':'k','ttl_ms':3600000,'limit':2}", "refresh", "{'key':'k'}"},
    {"{'key':'k','at_least_ms':86400000}", "unlock", "{'key':'k'}"},
};

START_TEST(test_a_long_lease_does_not_lengthen_the_stall)
{
    struct host *survivor = fleet_add_host(""), *victim = fleet_add_host("");
    client_call(victim->client, "lock", "%s", long_leases[_i].lock);
    client_call(victim->client, long_leases[_i].next_method, "%s", long_leases[_i].next_params);
    int64_t lost_at_ms = lose_host_and_data(victim);
    host_await_open(survivor, FLEET_STALL_MS);
    ck_assert_int_ge(fleet_now_ms() - lost_at_ms, FLEET_WINDOW_MS);
}
END_TEST

static const struct {
    const char *conf;
    int ttl_ms, stall_max_ms;
} covered_leases[] = {
    {"", RLOCKD_TTL_MS, FLEET_STALL_MS},
    {SHORT_TTL, 60000, WINDOW_STALL_MAX_MS},
    {SHORT_TTL, 120000, WINDOW_STALL_MAX_MS - FLEET_SLACK_MS},
    {"failover_pause = 3m\n", 180000, 181000},
    {"[lease]\nttl = 3m\n", 180000, 181000},
};

START_TEST(test_other_leases_are_waited_for)
{
    struct host *survivor = fleet_add_host(""), *victim = fleet_add_host(covered_leases[_i].conf);
    json_t *grant =
        client_call(victim->client, "lock", "{'key':'k','ttl_ms':%d}", covered_leases[_i].ttl_ms);
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    (void)lose_host_and_data(victim);
    (void)host_lock_within(survivor, "k", covered_leases[_i].stall_max_ms);
    ck_assert_int_gt(fleet_now_ms(), valid_until_ms);
}
END_TEST

START_TEST(test_a_lease_that_a_refresh_has_extended_is_waited_for)
{
    struct host *survivor = fleet_add_host(""), *victim = fleet_add_host(SHORT_TTL);
    (void)client_lock(victim->client, "k");
    json_t *grant = client_call(victim->client, "refresh", "{'key':'k','ttl_ms':90000}");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    (void)lose_host_and_data(victim);
    (void)host_lock_within(survivor, "k", WINDOW_STALL_MAX_MS);
    ck_assert_int_gt(fleet_now_ms(), valid_until_ms);
}
END_TEST

/* After FLUSHALL, only the survivor's copy of the list has the victim's window. */
START_TEST(test_a_finished_lock_stops_lengthening_the_stall)
{
    struct host *survivor = fleet_add_host(""), *victim = fleet_add_host(SHORT_TTL);
    client_call(victim->client, "lock", "{'key':'k','ttl_ms':120000}");
    client_call(victim->client, "unlock", "{'key':'k'}");
    fleet_pass_ms(WINDOW_NARROWING_MS_MAX + FLEET_SLACK_MS);
    ck_assert_int_eq(probe_do(fleet.probe, "ZCARD rlockd:hosts"), 2);
    int64_t lost_at_ms = lose_host_and_data(victim);
    host_await_open(survivor, SHORT_TTL_MS + 1000);
    ck_assert_int_ge(fleet_now_ms() - lost_at_ms, SHORT_TTL_MS);
}
END_TEST

/* New locks would wait for the sponsor. A request for one would precede the test's own message. */
START_TEST(test_a_narrower_window_needs_no_sponsor)
{
    struct host *peer = fleet_add_host(""), *host = fleet_add_host("[lease]\nttl = 5s\n");
    client_call(host->client, "lock", "{'key':'k','ttl_ms':20000}");
    client_call(host->client, "unlock", "{'key':'k'}");
    const char *instance = member_text(client_query(peer->client, "hello"), "instance");
    struct redisContext *listener = probe_open(redis_server_socket(fleet.master));
    freeReplyObject(redisCommand(listener, "SUBSCRIBE rlockd:%s", instance));
    char channel[64], member[64];
    snprintf(channel, sizeof(channel), "rlockd:%s", instance);
    snprintf(member, sizeof(member), "%s 5000",
             member_text(client_query(host->client, "hello"), "instance"));

    fleet_pass_ms(200000);
    ck_assert_int_eq(probe_do(fleet.probe, "ZSCORE rlockd:hosts %s", member), 1);
    probe_do(fleet.probe, "PUBLISH %s hosts", channel);
    redisReply *message;
    ck_assert_int_eq(redisGetReply(listener, (void **)&message), REDIS_OK);
    ck_assert_str_eq(message->element[2]->str, "hosts");
    freeReplyObject(message);
    probe_close(listener);
}
END_TEST

/* The long lease is either the dead host's, whose entry must expire, or the survivor's, which must
 * keep reading the list. */
START_TEST(test_a_host_that_died_long_ago_is_not_waited_for)
{
    struct host *hosts[] = {fleet_add_host(""), fleet_add_host("")};
    struct host *survivor = hosts[0], *victim = hosts[1];
    client_call(hosts[_i]->client, "lock", "{'key':'k','ttl_ms':3600000}");
    host_stop(victim, SIGKILL);
    fleet_pass_ms(FLEET_WINDOW_MS + 35000);
    fleet_restart_master();
    host_await_open(survivor, 0);
}
END_TEST

/* The next run of the daemon finds the lease in the journal. */
START_TEST(test_a_restart_does_not_turn_a_long_lease_into_a_window)
{
    struct host *survivor = fleet_add_host(""), *victim = fleet_add_host("");
    client_call(victim->client, "lock",
                "{'key':'k','ttl_ms':3600000,'detached':true,'max_hold_ms':3600000}");
    host_stop(victim, SIGKILL);
    host_start(victim);
    host_await_open(victim, 0);
    host_expect_refused(survivor, "k");
    (void)lose_host_and_data(victim);
    host_await_open(survivor, FLEET_STALL_MS);
}
END_TEST

/* A daemon may renew leases at a replaced master for five seconds. The test reads the daemon's
 * entry, because Sentinels stop working if their clock jumps. */
START_TEST(test_sentinels_add_five_seconds)
{
    char conf[512];
    sentinels_start();
    struct rlockd *rlockd = rlockd_prepare_text("");
    snprintf(conf, sizeof(conf),
             "[listen]\nsocket = %s\n[sentinel]\nmaster = main\n[redis]\nmode = sentinel\n"
             "url = %s\n",
             rlockd->socket_path, sentinels.url);
    rlockd_configure_text(rlockd, conf);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    struct client *client = client_open(rlockd->socket_path);
    (void)client_lock(client, "k");

    char member[64];
    snprintf(member, sizeof(member), "%s %d",
             member_text(client_query(client, "hello"), "instance"), FLEET_WINDOW_MS + 5000);
    struct redisContext *master = probe_open(redis_server_socket(sentinels.servers[0]));
    ck_assert_msg(probe_do(master, "ZSCORE rlockd:hosts %s", member) == 1, "no %s", member);
    probe_close(master);
    client_close_all();
    rlockd_free(rlockd);
    sentinels_stop();
}
END_TEST

Suite *test_window_suite(void)
{
    Suite *suite = suite_create("window");
    TCase *tcase = fleet_case(suite, "stalls", fleet_open);
    tcase_add_loop_test(tcase, test_a_long_lease_does_not_lengthen_the_stall, 0,
                        sizeof(long_leases) / sizeof(long_leases[0]));
    tcase_add_loop_test(tcase, test_other_leases_are_waited_for, 0,
                        sizeof(covered_leases) / sizeof(covered_leases[0]));
    tcase_add_test(tcase, test_a_lease_that_a_refresh_has_extended_is_waited_for);
    tcase_add_test(tcase, test_a_finished_lock_stops_lengthening_the_stall);
    tcase_add_test(tcase, test_a_narrower_window_needs_no_sponsor);
    tcase_add_loop_test(tcase, test_a_host_that_died_long_ago_is_not_waited_for, 0, 2);
    tcase_add_test(tcase, test_a_restart_does_not_turn_a_long_lease_into_a_window);
    tcase = tcase_create("sentinels");
    tcase_add_test(tcase, test_sentinels_add_five_seconds);
    suite_add_tcase(suite, tcase);
    return suite;
}
