/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a daemon that returns after a recovery has ended without it. The daemon restores what
 * nobody else has acquired, and never takes a lock away from a successor.
 */

#include "tests/lib/fixtures/fleet.h"

#include <signal.h>

Suite *test_late_holder_suite(void);

enum { OUTDATED_MS = 2 * FLEET_WINDOW_MS };

/* The late daemon is still up to date after the first delay, and out of date after the second. */
static const int delays_ms[] = {0, OUTDATED_MS};

static const struct {
    const char *terms;
    int delay_ms;
} late_locks[] = {
    {"", 0},
    {"", OUTDATED_MS},
    {",'mode':'shared'", 0},
    {",'limit':2", OUTDATED_MS},
};

static void lose_data_without(struct host *late)
{
    host_cut_off(late);
    probe_do(fleet.probe, "FLUSHALL");
    fleet_await_recovery();
}

static void expect_loss(struct host *late, const char *key)
{
    fleet_await_message(late->client, FLEET_SLACK_MS);
    json_t *loss = client_expect_notice(late->client, "lost");
    ck_assert_str_eq(member_text(loss, "key"), key);
    ck_assert_str_eq(member_text(loss, "reason"), "taken");
}

START_TEST(test_a_late_holder_loses_to_its_successor)
{
    struct host *successor = fleet_add_host(""), *late = fleet_add_host("");
    client_call(late->client, "lock", "{'key':'k','ttl_ms':3600000%s}", late_locks[_i].terms);
    client_call(late->client, "lock", "{'key':'unwanted','ttl_ms':3600000}");
    lose_data_without(late);
    (void)host_lock_within(successor, "k", FLEET_STALL_MS);
    fleet_pass_ms(late_locks[_i].delay_ms);

    host_reconnect(late);
    expect_loss(late, "k");
    host_await_open(late, 3000);
    host_expect_holding(successor, "k");
    host_expect_refused(late, "k");
    client_call(late->client, "refresh", "{'key':'unwanted'}");
    host_expect_refused(successor, "unwanted");
}
END_TEST

/* The successor has one of the two permits, so the late holder cannot have both. */
START_TEST(test_a_late_holder_does_not_exceed_a_limit)
{
    struct host *successor = fleet_add_host(""), *late = fleet_add_host("");
    client_call(late->client, "lock", "{'key':'k','ttl_ms':3600000,'limit':2,'permits':2}");
    lose_data_without(late);
    host_await_open(successor, FLEET_STALL_MS);
    client_call(successor->client, "try_lock", "{'key':'k','limit':2}");

    host_reconnect(late);
    expect_loss(late, "k");
    host_await_open(successor, 3000);
    host_expect_holding(successor, "k");
}
END_TEST

START_TEST(test_a_late_rest_leaves_the_successor_alone)
{
    struct host *successor = fleet_add_host(""), *late = fleet_add_host("");
    client_call(late->client, "lock", "{'key':'job','at_least_ms':3600000}");
    client_call(late->client, "unlock", "{'key':'job'}");
    client_call(late->client, "lock", "{'key':'unwanted','at_least_ms':3600000}");
    client_call(late->client, "unlock", "{'key':'unwanted'}");
    lose_data_without(late);
    (void)host_lock_within(successor, "job", FLEET_STALL_MS);
    fleet_pass_ms(delays_ms[_i]);

    host_reconnect(late);
    host_await_open(late, 3000);
    host_expect_holding(successor, "job");
    host_expect_refused(successor, "unwanted");
}
END_TEST

/* The late daemon still knows a host that has died since. Redis has lost nothing since it dropped
 * that host from the list, so there is no reason to wait for the host again. */
START_TEST(test_a_late_daemon_causes_no_second_stall)
{
    struct host *survivor = fleet_add_host(""), *dead = fleet_add_host("");
    struct host *late = fleet_add_host("");
    client_call(late->client, "lock", "{'key':'k','ttl_ms':3600000}");
    host_stop(dead, SIGKILL);
    lose_data_without(late);
    host_await_open(survivor, FLEET_STALL_MS);
    fleet_pass_ms(OUTDATED_MS);

    host_reconnect(late);
    host_await_open(late, 3000);
    host_await_open(survivor, 0);
    host_expect_holding(late, "k");
}
END_TEST

Suite *test_late_holder_suite(void)
{
    Suite *suite = suite_create("late holder");
    TCase *tcase = fleet_case(suite, "late holder", fleet_open);
    tcase_add_loop_test(tcase, test_a_late_holder_loses_to_its_successor, 0,
                        sizeof(late_locks) / sizeof(late_locks[0]));
    tcase_add_test(tcase, test_a_late_holder_does_not_exceed_a_limit);
    tcase_add_loop_test(tcase, test_a_late_rest_leaves_the_successor_alone, 0, 2);
    tcase_add_test(tcase, test_a_late_daemon_causes_no_second_stall);
    return suite;
}
