/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a Redis that evicts keys. Like a full Redis with noeviction, it must keep the held locks,
 * and get no new ones.
 */

#include "tests/lib/fixtures/fleet.h"
#include "tests/lib/real/command.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

Suite *test_eviction_suite(void);

enum { PAUSE_MS = 10000 }; /* between two recoveries, according to the manual */

static const char *const policies[] = {"volatile-lru", "volatile-ttl", "allkeys-lfu",
                                       "allkeys-random"};
enum { N_POLICIES = sizeof(policies) / sizeof(policies[0]) };

/* Each of these locks excludes a second request with the same terms, or an exclusive one. */
static const struct {
    const char *held, *wanted;
} kinds[] = {
    {"", ""},
    {",'mode':'shared'", ""},
    {"", ",'mode':'shared'"},
    {",'limit':2,'permits':2", ",'limit':2"},
};
enum { N_KINDS = sizeof(kinds) / sizeof(kinds[0]) };

static struct host *holder, *other;

static void set_policy(const char *policy)
{
    probe_do(fleet.probe, "CONFIG SET maxmemory 100mb");
    probe_do(fleet.probe, "CONFIG SET maxmemory-policy %s", policy);
}

static void start_hosts(const char *policy)
{
    set_policy(policy);
    holder = fleet_add_host("");
    other = fleet_add_host("");
    fleet_pass_ms(PAUSE_MS);
}

/* Redis evicts everything that its policy allows, and then has room again. */
static void evict(void)
{
    probe_do(fleet.probe, "SET page text EX 3600");
    probe_do(fleet.probe, "CONFIG SET maxmemory 1");
    AWAIT(!probe_has(fleet.probe, "page") && !probe_has(fleet.probe, "k"));
    probe_do(fleet.probe, "CONFIG SET maxmemory 100mb");
}

/* The reply can be `held` or `unavailable`. */
static void expect_no_grant(struct host *host, const char *terms)
{
    (void)client_ask(host->client, "try_lock", "{'key':'k'%s}", terms);
    fleet_await_message(host->client, FLEET_SLACK_MS);
    ck_assert_ptr_nonnull(json_object_get(client_message(host->client), "error"));
}

static void expect_survival(const char *terms)
{
    expect_no_grant(other, terms);
    host_await_open(other, PAUSE_MS);
    expect_no_grant(other, terms);
    host_expect_holding(holder, "k");
}

/* The first eviction begins a recovery at once, and the second one finds the pause after it. */
static void begin_pause(void)
{
    evict();
    host_await_open(other, 0);
    evict();
}

static void expect_output(const struct host *host, int status, const char *command,
                          const char *option, const char *wanted)
{
    char *said = rlock_says(status, "--socket", host->rlockd->socket_path, command, option, NULL);
    ck_assert_msg(strstr(said, wanted) != NULL, "%s", said);
    free(said);
}

/* --- one holder ------------------------------------------------------------------------------- */

START_TEST(test_an_evicted_lock_keeps_its_holder)
{
    start_hosts(policies[_i / N_KINDS]);
    client_call(holder->client, "lock", "{'key':'k'%s}", kinds[_i % N_KINDS].held);
    evict();
    expect_survival(kinds[_i % N_KINDS].wanted);
}
END_TEST

START_TEST(test_a_reset_of_the_statistics_hides_no_eviction)
{
    start_hosts(policies[_i]);
    (void)client_lock(holder->client, "k");
    evict();
    probe_do(fleet.probe, "CONFIG RESETSTAT");
    expect_survival("");
}
END_TEST

/* In the second round, the release finds that the key is missing. */
START_TEST(test_an_evicted_cooldown_lasts)
{
    start_hosts("volatile-lru");
    client_call(holder->client, "lock", "{'key':'k','at_least_ms':3600000}");
    if (_i == 1) {
        begin_pause();
    }
    client_call(holder->client, "unlock", "{'key':'k','early_reply':false}");
    evict();
    expect_no_grant(other, "");
    host_await_open(other, PAUSE_MS);
    host_expect_refused(other, "k");
}
END_TEST

/* Each renewal finds the key missing, and the ttl is shorter than the pause. */
START_TEST(test_a_short_lease_outlasts_constant_evictions)
{
    start_hosts("volatile-lru");
    client_call(holder->client, "lock", "{'key':'k','ttl_ms':6000%s}", kinds[_i].held);
    int64_t n_recoveries = client_stat(holder->pacer, "doubts");
    int64_t began_at_ms = fleet_now_ms();
    while (fleet_now_ms() < began_at_ms + (3 * PAUSE_MS)) {
        evict();
        fleet_pass_ms(500);
    }
    int64_t n_pauses = (fleet_now_ms() - began_at_ms) / PAUSE_MS;
    ck_assert_int_le(client_stat(holder->pacer, "doubts") - n_recoveries, 1 + n_pauses);
    ck_assert_int_eq(client_stat(holder->pacer, "lost"), 0);
    expect_no_grant(other, kinds[_i].wanted);
}
END_TEST

/* Data that cannot be evicted fills Redis, so each restored key is gone before the next command. A
 * second claim makes the daemon ask for fencing tokens, too. */
START_TEST(test_a_lock_is_refreshed_although_its_key_never_stays)
{
    start_hosts("volatile-lru");
    client_call(holder->client, "lock", "{'key':'k','ttl_ms':6000,'auto_refresh':false}");
    (void)client_ask_lock(client_open(holder->rlockd->socket_path), "k");
    probe_do(fleet.probe, "CONFIG SET maxmemory 1");
    int64_t n_calls = probe_script_calls(fleet.probe);
    for (int i = 0; i < 10; i++) {
        client_call(holder->client, "refresh", "{'key':'k','ttl_ms':%d}", 6000 - (i * _i * 100));
        fleet_pass_ms(1000);
    }
    ck_assert_int_eq(client_stat(holder->pacer, "lost"), 0);
    ck_assert_int_lt(probe_script_calls(fleet.probe) - n_calls, 500);
}
END_TEST

/* Nobody else can have had the lock, so the release succeeds. */
START_TEST(test_an_evicted_lock_is_released)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    begin_pause();
    client_call(holder->client, "unlock", "{'key':'k','early_reply':false}");
    (void)host_lock_within(other, "k", PAUSE_MS);
}
END_TEST

/* With allkeys-*, the list that names the dead host is evicted, too. */
START_TEST(test_the_lease_of_a_dead_host_lasts_for_its_ttl)
{
    start_hosts(policies[_i]);
    int64_t valid_until_ms =
        member_int(client_call(holder->client, "lock", "{'key':'k'}"), "valid_until_ms");
    host_stop(holder, SIGKILL);
    evict();
    (void)host_lock_within(other, "k", PAUSE_MS + FLEET_STALL_MS);
    ck_assert_int_ge(fleet_now_ms(), valid_until_ms);
}
END_TEST

/* The other host must not learn from a new list that it is the only host. */
START_TEST(test_the_list_is_evicted_during_the_pause)
{
    start_hosts("volatile-lru");
    int64_t valid_until_ms =
        member_int(client_call(holder->client, "lock", "{'key':'k'}"), "valid_until_ms");
    begin_pause();
    host_stop(holder, SIGKILL);
    evict();
    probe_do(fleet.probe, "DEL rlockd:hosts");
    (void)host_lock_within(other, "k", PAUSE_MS + FLEET_STALL_MS);
    ck_assert_int_ge(fleet_now_ms(), valid_until_ms);
}
END_TEST

START_TEST(test_evictions_do_not_restart_the_wait_for_a_dead_host)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    host_stop(holder, SIGKILL);
    for (int64_t end_ms = fleet_now_ms() + FLEET_STALL_MS; fleet_now_ms() < end_ms;) {
        evict();
        fleet_pass_ms(PAUSE_MS);
    }
    (void)host_lock_within(other, "k", 2 * PAUSE_MS);
}
END_TEST

/* As after an upgrade from 0.8.0. A recovery would wait for the dead host. */
START_TEST(test_a_missing_mark_is_no_eviction)
{
    start_hosts("volatile-lru");
    host_stop(holder, SIGKILL);
    probe_do(fleet.probe, "DEL rlockd:evicted");
    fleet_pass_ms(PAUSE_MS);
    host_await_open(other, 0);
}
END_TEST

/* No roll call comes between the change of the policy and the request. */
START_TEST(test_a_nearly_full_redis_begins_to_evict)
{
    set_policy("noeviction");
    probe_do(fleet.probe, "SETRANGE data 80000000 x");
    probe_do(fleet.probe, "EVAL %s 0",
             "return redis.call('SET', 'used', "
             "string.match(redis.call('INFO', 'memory'), 'used_memory:(%d+)'))");
    char *used = probe_get(fleet.probe, "used");
    probe_do(fleet.probe, "CONFIG SET maxmemory %lld", strtoll(used, nullptr, 10) * 105 / 100);
    free(used);
    holder = fleet_add_host("");
    other = fleet_add_host("");
    (void)client_lock(holder->client, "k");
    probe_do(fleet.probe, "CONFIG SET maxmemory-policy volatile-lru");
    evict();
    probe_do(fleet.probe, "DEL data");
    expect_survival("");
}
END_TEST

/* In the first round, no roll call has noticed the eviction yet. */
START_TEST(test_an_evicted_lock_is_not_called_free)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    if (_i == 0) {
        evict();
    } else {
        begin_pause();
        expect_no_grant(other, "");
    }
    const json_t *shown = client_call(other->client, "inspect", "{'key':'k'}");
    ck_assert_str_ne(member_text(shown, "state"), "free");
    host_await_open(other, PAUSE_MS);
    shown = client_call(other->client, "inspect", "{'key':'unused'}");
    ck_assert_str_eq(member_text(shown, "state"), "free");
}
END_TEST

/* Success would let the administrator believe that the key has no holder. */
START_TEST(test_force_unlock_fails_for_an_evicted_lock)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    evict();
    int id = client_ask(other->client, "force_unlock", "{'key':'k'}");
    client_expect_error(other->client, id, 4, "unavailable");
}
END_TEST

START_TEST(test_a_watcher_finds_the_holder_of_an_evicted_lock)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    evict();
    int id = client_ask(other->client, "watch", "{'key':'k'}");
    fleet_await_message(other->client, FLEET_SLACK_MS);
    ck_assert(!member_is_null(client_expect_result(other->client, id), "holder"));
}
END_TEST

/* --- the refusal ------------------------------------------------------------------------------ */

static const char *await_refusal(struct host *host)
{
    int id = client_ask(host->client, "try_lock", "{'key':'new'}");
    fleet_await_message(host->client, FLEET_SLACK_MS);
    return member_text(client_expect_error(host->client, id, 4, "unavailable"), "last_error");
}

/* A dead host keeps the first recovery running, so the refusal lasts on a slow machine, too. */
START_TEST(test_everything_names_the_cause)
{
    start_hosts("volatile-lru");
    host_stop(holder, SIGKILL);
    evict();
    fleet_pass_ms(PAUSE_MS);
    ck_assert_ptr_nonnull(strstr(await_refusal(other), "evicted"));
    ck_assert(rlockd_log_has(other->rlockd, "has evicted keys"));

    evict();
    fleet_pass_ms(1000);
    AWAIT(client_stat(other->pacer, "redis_refusing") == 1);
    ck_assert(rlockd_log_has(other->rlockd, "maxmemory-policy"));
    expect_output(other, 0, "stats", "--prometheus", "redis_refusing{reason=\"eviction\"} 1\n");
    expect_output(other, 1, "doctor", nullptr, "maxmemory-policy is volatile-lru");
    expect_output(other, 69, "ping", "--redis", "evicts keys");

    host_await_open(other, FLEET_STALL_MS + PAUSE_MS);
    AWAIT(client_stat(other->pacer, "redis_refusing") == 0);
}
END_TEST

/* Some services hide INFO from scripts, and report their policy to the daemon. */
START_TEST(test_nothing_is_granted_if_evictions_are_hidden)
{
    start_hosts("volatile-lru");
    (void)client_lock(holder->client, "k");
    probe_do(fleet.probe, "ACL SETUSER default -info +info|memory");
    fleet_pass_ms(3 * PAUSE_MS);
    ck_assert_ptr_nonnull(strstr(await_refusal(other), "maxmemory-policy"));
    expect_output(other, 0, "stats", "--prometheus", "redis_unsafe{reason=\"eviction\"} 1\n");
    evict();
    host_expect_holding(holder, "k");

    evict();
    set_policy("noeviction");
    host_await_open(other, 2 * PAUSE_MS);
    expect_survival("");
}
END_TEST

Suite *test_eviction_suite(void)
{
    Suite *suite = suite_create("eviction");
    TCase *tcase = fleet_case(suite, "policies", fleet_open);
    tcase_add_loop_test(tcase, test_an_evicted_lock_keeps_its_holder, 0, N_POLICIES * N_KINDS);
    tcase_add_loop_test(tcase, test_a_reset_of_the_statistics_hides_no_eviction, 0, N_POLICIES);
    tcase_add_test(tcase, test_a_nearly_full_redis_begins_to_evict);
    tcase = fleet_case(suite, "the pause", fleet_open);
    tcase_add_loop_test(tcase, test_an_evicted_cooldown_lasts, 0, 2);
    tcase_add_loop_test(tcase, test_a_short_lease_outlasts_constant_evictions, 0, N_KINDS);
    tcase_add_loop_test(tcase, test_a_lock_is_refreshed_although_its_key_never_stays, 0, 2);
    tcase_add_test(tcase, test_an_evicted_lock_is_released);
    tcase = fleet_case(suite, "a dead host", fleet_open);
    tcase_add_loop_test(tcase, test_the_lease_of_a_dead_host_lasts_for_its_ttl, 0, N_POLICIES);
    tcase_add_test(tcase, test_a_missing_mark_is_no_eviction);
    tcase_add_test(tcase, test_the_list_is_evicted_during_the_pause);
    tcase_add_test(tcase, test_evictions_do_not_restart_the_wait_for_a_dead_host);
    tcase = fleet_case(suite, "refusals", fleet_open);
    tcase_add_loop_test(tcase, test_an_evicted_lock_is_not_called_free, 0, 2);
    tcase_add_test(tcase, test_a_watcher_finds_the_holder_of_an_evicted_lock);
    tcase_add_test(tcase, test_force_unlock_fails_for_an_evicted_lock);
    tcase_add_test(tcase, test_everything_names_the_cause);
    tcase_add_test(tcase, test_nothing_is_granted_if_evictions_are_hidden);
    return suite;
}
