/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the gauge `sharing_daemons`. tests/release/manual/test_metrics.py tests its alert.
 */

#include "tests/lib/fixtures/fleet.h"
#include "tests/lib/real/nodes.h"

#include <signal.h>
#include <stdio.h>

Suite *test_sharing_daemons_suite(void);

#define OTHER_PREFIX "[lease]\nprefix = locks:\n"

enum { ROLL_CALL_MS = 10000, STAY_MS = FLEET_WINDOW_MS + 20000 };

static void await_count(const struct host *host, int64_t n_daemons)
{
    AWAIT((fleet_pass_ms(ROLL_CALL_MS / 10),
           client_stat(host->client, "sharing_daemons") == n_daemons));
}

/* Expects the count after each daemon has made a roll call. */
static void expect_count(const struct host *host, int64_t n_daemons)
{
    await_count(host, n_daemons);
    fleet_pass_ms(ROLL_CALL_MS);
    ck_assert_int_eq(client_stat(host->client, "sharing_daemons"), n_daemons);
}

START_TEST(test_only_the_same_prefix_counts)
{
    struct host *first = fleet_add_host("");
    expect_count(first, 1);
    struct host *apart = fleet_add_host(OTHER_PREFIX);
    struct host *second = fleet_add_host("");
    AWAIT(probe_n_listening(fleet.probe) == 3);
    expect_count(first, 2);
    expect_count(second, 2);
    expect_count(apart, 1);
    host_stop(second, SIGTERM);
    expect_count(first, 1);
}
END_TEST

/* Without a count of subscribers, the prefixes are unknown. A stored member of Redis's list that
 * has no instance is no daemon. */
START_TEST(test_without_pubsub_the_database_counts)
{
    struct host *first = fleet_add_host("");
    (void)fleet_add_host(OTHER_PREFIX);
    probe_do(fleet.probe, "ACL SETUSER default -pubsub");
    probe_do(fleet.probe, "ZADD rlockd:hosts 9e12 %s", "unseen 30000 old");
    fleet_pass_ms(2 * FLEET_WINDOW_MS + ROLL_CALL_MS);
    ck_assert_int_eq(probe_do(fleet.probe, "ZCARD rlockd:hosts"), 3);
    expect_count(first, 2);
}
END_TEST

/* The subscriptions of a frozen host stay, like those of a host that has lost its power. */
START_TEST(test_dead_host_counts_only_for_a_while)
{
    struct host *first = fleet_add_host("");
    struct host *second = fleet_add_host("");
    struct host *dead = fleet_add_host(_i == 0 ? "" : OTHER_PREFIX);
    AWAIT(probe_n_listening(fleet.probe) == 3);
    host_freeze(dead);
    fleet_pass_ms(STAY_MS + ROLL_CALL_MS);
    expect_count(first, 2);
    expect_count(second, 2);
    host_thaw(dead);
}
END_TEST

START_TEST(test_count_is_unknown_in_an_outage_and_a_recovery)
{
    struct host *first = fleet_add_host("");
    struct host *second = fleet_add_host("");
    expect_count(second, 2);
    expect_count(first, 2);
    host_cut_off(second);
    AWAIT(client_stat(second->client, "sharing_daemons") == 0);
    fleet_restart_master();
    fleet_await_recovery();
    AWAIT(client_stat(first->client, "recovering") == 1);
    ck_assert_int_eq(client_stat(first->client, "sharing_daemons"), 0);
    host_reconnect(second);
    expect_count(first, 2);
    expect_count(second, 2);
}
END_TEST

static struct rlockd *start_cluster_host(const char *extra)
{
    char text[512];
    struct rlockd *rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nmode = cluster\nurl = %s\nfailover_pause = 0\n%s",
             rlockd->socket_path, nodes.url, extra);
    rlockd_configure_text(rlockd, text);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

/* A node counts only its own subscribers. */
START_TEST(test_in_a_cluster)
{
    struct rlockd *hosts[] = {start_cluster_host(""), start_cluster_host(OTHER_PREFIX),
                              start_cluster_host("")};
    struct client *first = client_open(hosts[0]->socket_path);
    struct client *apart = client_open(hosts[1]->socket_path);
    struct client *second = client_open(hosts[2]->socket_path);
    AWAIT(client_stat(first, "sharing_daemons") == 2 &&
          client_stat(second, "sharing_daemons") == 2 &&
          client_stat(apart, "sharing_daemons") == 1);
    for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++) {
        rlockd_free(hosts[i]);
    }
}
END_TEST

Suite *test_sharing_daemons_suite(void)
{
    Suite *suite = suite_create("sharing_daemons");
    TCase *tcase = fleet_case(suite, "one server", fleet_open);
    tcase_add_test(tcase, test_only_the_same_prefix_counts);
    tcase_add_test(tcase, test_without_pubsub_the_database_counts);
    tcase_add_loop_test(tcase, test_dead_host_counts_only_for_a_while, 0, 2);
    tcase_add_test(tcase, test_count_is_unknown_in_an_outage_and_a_recovery);

    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, nodes_start, nodes_stop);
    tcase_add_test(tcase, test_in_a_cluster);
    suite_add_tcase(suite, tcase);
    return suite;
}
