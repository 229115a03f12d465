/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a daemon grants no lock before its entry on the list would survive a data loss: the
 * replica has the entry, and another daemon knows it.
 */

#include "tests/lib/fixtures/fleet.h"

#include <signal.h>
#include <string.h>

Suite *test_registration_suite(void);

/* The widest window that the replica's list has for the host; 0: the host is not on that list. */
static int64_t window_in_replica(struct host *host)
{
    static const char script[] = "for _, member in ipairs(redis.call('ZRANGE', KEYS[1], 0, -1)) do "
                                 "  if string.sub(member, 1, 36) == ARGV[1] then "
                                 "    ARGV[2] = math.max(ARGV[2], string.sub(member, 38)) "
                                 "  end "
                                 "end "
                                 "return tonumber(ARGV[2])";
    const char *instance = member_text(client_query(host->pacer, "hello"), "instance");
    struct redisContext *replica = probe_open(redis_server_socket(fleet.replica));
    int64_t window_ms = probe_do(replica, "EVAL %s 1 rlockd:hosts %s 0", script, instance);
    probe_close(replica);
    return window_ms;
}

/* The lock is granted only after the frozen replica has been thawed. */
static void expect_lock_to_wait(struct host *host, int ttl_ms)
{
    int id = client_ask(host->client, "lock", "{'key':'k','wait_ms':null,'ttl_ms':%d}", ttl_ms);
    fleet_pass_ms(10000);
    client_expect_nothing(host->client);
    fleet_thaw_replica();
    fleet_await_message(host->client, AWAIT_MS_MAX);
    (void)client_expect_result(host->client, id);
    ck_assert_int_ge(window_in_replica(host), ttl_ms);
}

/* Redis can refuse the lock because it is full, but the daemon must not blame the replica. */
START_TEST(test_a_full_master_delays_no_registration)
{
    struct host *host = fleet_add_host("replica_timeout = 60s\n");
    host_stop(host, SIGTERM);
    (void)probe_do(fleet.probe, "CONFIG SET maxmemory 1");
    host_start(host);
    json_t *error = client_expect_error(
        host->client, client_ask(host->client, "try_lock", "{'key':'k'}"), 4, "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(error, "last_error"), "OOM"));
    ck_assert(!rlockd_log_has(host->rlockd, "waiting for a replica"));
}
END_TEST

START_TEST(test_the_first_daemon_waits_for_the_replica)
{
    fleet_freeze_replica();
    expect_lock_to_wait(fleet_boot_host(""), FLEET_WINDOW_MS);
}
END_TEST

START_TEST(test_a_further_daemon_waits_for_the_replica)
{
    struct host *first = fleet_add_host("");
    fleet_freeze_replica();
    struct host *second = fleet_boot_host("");
    host_await_open(first, 0);
    expect_lock_to_wait(second, FLEET_WINDOW_MS);
}
END_TEST

START_TEST(test_a_wider_window_waits_for_the_replica)
{
    struct host *host = fleet_add_host("[lease]\nttl = 30s\n");
    fleet_freeze_replica();
    expect_lock_to_wait(host, 60000);
}
END_TEST

/* After the recovery, the others make their roll calls first, and so do not see the new daemon on
 * the list. The new daemon has waited for over three seconds, but must still ask for a sponsor. */
START_TEST(test_a_daemon_that_starts_during_a_recovery_becomes_known)
{
    struct host *rival = fleet_add_host(""), *slow = fleet_add_host("");
    host_cut_off(slow);
    probe_do(fleet.probe, "FLUSHALL");
    fleet_await_recovery();
    struct host *newcomer = fleet_boot_host("");
    fleet_pass_ms(5000);
    host_freeze(newcomer);
    host_reconnect(slow);
    host_await_open(slow, 0);
    host_await_open(rival, 0);
    host_thaw(newcomer);

    json_t *grant = client_call(newcomer->client, "lock", "{'key':'k'}");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    host_cut_off(newcomer);
    probe_do(fleet.probe, "FLUSHALL");
    (void)host_lock_within(rival, "k", FLEET_STALL_MS);
    ck_assert_int_gt(fleet_now_ms(), valid_until_ms);
}
END_TEST

Suite *test_registration_suite(void)
{
    Suite *suite = suite_create("registration");
    TCase *tcase = fleet_case(suite, "replica", fleet_open_with_replica);
    tcase_add_test(tcase, test_the_first_daemon_waits_for_the_replica);
    tcase_add_test(tcase, test_a_full_master_delays_no_registration);
    tcase_add_test(tcase, test_a_further_daemon_waits_for_the_replica);
    tcase_add_test(tcase, test_a_wider_window_waits_for_the_replica);
    tcase = fleet_case(suite, "sponsor", fleet_open);
    tcase_add_test(tcase, test_a_daemon_that_starts_during_a_recovery_becomes_known);
    return suite;
}
