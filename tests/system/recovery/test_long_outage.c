/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests data loss while daemons are away for longer than their entries on the list last, or are
 * stopped. These daemons still restore their leases and rests, and still wait for each other.
 */

#include "tests/lib/fixtures/fleet.h"

#include <signal.h>

Suite *test_long_outage_suite(void);

enum { OUTAGE_MS = 2 * FLEET_WINDOW_MS };

static void begin_rest(struct host *host, const char *key)
{
    client_call(host->client, "lock", "{'key':'%s','at_least_ms':3600000}", key);
    client_call(host->client, "unlock", "{'key':'%s'}", key);
}

/* The new server has been running for a long time when the first daemon reaches it. */
static void replace_server(void)
{
    for (int i = 0; i < fleet.n_hosts; i++) {
        host_cut_off(&fleet.hosts[i]);
    }
    fleet_restart_master();
    fleet_pass_ms(OUTAGE_MS);
}

/* The rival is back first, and asks for the key for ten seconds before the owner is back. */
static void expect_rival_to_wait(struct host *rival, struct host *owner, const char *key)
{
    host_reconnect(rival);
    int id = client_ask(rival->client, "lock", "{'key':'%s','wait_ms':null}", key);
    fleet_pass_ms(10000);
    client_expect_nothing(rival->client);
    host_reconnect(owner);
    client_tell(rival->client, "cancel", "{'id':%d}", id);
    client_expect_error(rival->client, id, 8, "cancelled");
    host_await_open(rival, 0);
    host_expect_refused(rival, key);
}

START_TEST(test_a_rest_survives_if_its_daemon_is_back_first)
{
    struct host *rival = fleet_add_host(""), *owner = fleet_add_host("");
    begin_rest(owner, "job");
    replace_server();
    host_reconnect(owner);
    host_reconnect(rival);
    host_await_open(rival, 3000);
    host_expect_refused(rival, "job");
}
END_TEST

START_TEST(test_a_rest_survives_if_its_daemon_is_back_last)
{
    struct host *rival = fleet_add_host(""), *owner = fleet_add_host("");
    begin_rest(owner, "job");
    replace_server();
    expect_rival_to_wait(rival, owner, "job");
}
END_TEST

START_TEST(test_a_long_lease_survives)
{
    struct host *rival = fleet_add_host(""), *owner = fleet_add_host("");
    client_call(owner->client, "lock", "{'key':'k','ttl_ms':3600000}");
    replace_server();
    expect_rival_to_wait(rival, owner, "k");
    host_expect_holding(owner, "k");
}
END_TEST

static const struct {
    int signo, away_ms;
} restarts[] = {{SIGTERM, 0}, {SIGTERM, OUTAGE_MS}, {SIGKILL, OUTAGE_MS}};

/* The rival has completed a recovery without the owner, but has not taken the key. */
START_TEST(test_a_rest_survives_a_restart_of_its_daemon)
{
    struct host *rival = fleet_add_host(""), *owner = fleet_add_host("");
    begin_rest(owner, "job");
    host_stop(owner, restarts[_i].signo);
    fleet_restart_master();
    host_await_open(rival, FLEET_STALL_MS);
    fleet_pass_ms(restarts[_i].away_ms);
    host_start(owner);
    host_await_open(owner, 3000);
    host_expect_refused(rival, "job");
}
END_TEST

/* The master listens on the loopback address only, but a tunnel can lead other hosts there. */
START_TEST(test_a_new_daemon_waits_for_unknown_daemons)
{
    struct host *owner = fleet_add_host("");
    host_cut_off(owner);
    fleet_restart_master();
    fleet_pass_ms(_i * OUTAGE_MS);
    int64_t booted_at_ms = fleet_now_ms();
    struct host *newcomer = fleet_boot_host("");
    host_await_open(newcomer, 3000);
    ck_assert_int_ge(fleet_now_ms() - booted_at_ms, 3000);
}
END_TEST

Suite *test_long_outage_suite(void)
{
    Suite *suite = suite_create("long outage");
    TCase *tcase = fleet_case(suite, "long outage", fleet_open);
    tcase_add_test(tcase, test_a_rest_survives_if_its_daemon_is_back_first);
    tcase_add_test(tcase, test_a_rest_survives_if_its_daemon_is_back_last);
    tcase_add_test(tcase, test_a_long_lease_survives);
    tcase_add_loop_test(tcase, test_a_rest_survives_a_restart_of_its_daemon, 0,
                        sizeof(restarts) / sizeof(restarts[0]));
    tcase_add_loop_test(tcase, test_a_new_daemon_waits_for_unknown_daemons, 0, 2);
    return suite;
}
