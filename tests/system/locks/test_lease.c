/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the life of a lease with a real Redis: it is renewed while the lock is held, and the holder
 * is told when the lock is at risk, safe again, or lost, for each reason.
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_lease_suite(void);

enum { LEASE_TTL_MS = 60000, LEASE_HOLDERS = 3 };

/* The link does not break when a test stops Redis for less than a ttl. */
#define LEASE_CONF "timeout = 60s\n"

static void lease_open(void)
{
    scene_open_still(scene_open_with_proxy, LEASE_CONF);
}

static void lease_expect_lost(struct client *client, const char *reason, int64_t fence)
{
    json_t *lost = client_expect_notice(client, "lost");
    ck_assert_str_eq(member_text(lost, "reason"), reason);
    ck_assert_str_eq(member_text(lost, "key"), "k");
    ck_assert_int_eq(member_int(lost, "fence"), fence);
    ck_assert_str_ne(member_text(lost, "message"), "");
}

/* Waits until Redis has answered all earlier commands: the reply to this one comes after theirs. */
static void lease_await_redis(void)
{
    client_call(scene_client(), "inspect", "{'key':'another'}");
}

static void lease_expect_not_held(struct client *client, const char *method, const char *why)
{
    json_t *data =
        client_expect_error(client, client_ask(client, method, "{'key':'k'}"), 2, "not_held");
    ck_assert_str_eq(member_text(data, "why"), why);
}

START_TEST(test_renewed_over_many_ttls)
{
    struct client *client = scene_client();
    char *before, *after;
    client_call(client, "lock", "{'key':'k','ttl_ms':30000}");
    before = probe_get(scene.probe, "k");
    for (int i = 0; i < 6 * 3; i++) {
        int64_t renewals = scene_stat("renewals");
        scene_pass_ms(10000);
        ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), 0);
        AWAIT(scene_stat("renewals") > renewals);
        lease_await_redis();
    }
    after = probe_get(scene.probe, "k");
    ck_assert_str_eq(before, after);
    free(before);
    free(after);
    client_call(client, "unlock", "{'key':'k'}"); /* and no notice came in between */
}
END_TEST

START_TEST(test_renewed_after_one_timed_out)
{
    struct client *client = scene_client();
    json_t *message;
    int64_t renewals;
    int id;
    client_call(client, "lock", "{'key':'k','ttl_ms':30000}");
    scene_pass_ms(10000);
    AWAIT(probe_ttl_ms(scene.probe, "k") > 20000);
    lease_await_redis();
    proxy_hold_requests(scene.proxy, true);
    renewals = scene_stat("renewals");
    scene_pass_ms(10000);
    AWAIT(scene_stat("renewals") > renewals); /* one without an answer, */
    scene_pass_ms(5000);
    scene_pace_clock();
    AWAIT(scene_stat("renewals") > renewals + 1); /* and its repetition */
    ck_assert_int_lt(probe_ttl_ms(scene.probe, "k"), 20000);
    proxy_hold_requests(scene.proxy, false);
    AWAIT(probe_ttl_ms(scene.probe, "k") > 20000);
    id = client_ask(client, "unlock", "{'key':'k'}");
    for (message = client_message(client); json_object_get(message, "method");
         message = client_message(client)) {
        /* at risk, perhaps, and safe again */
        ck_assert_str_ne(member_text(message, "method"), "lost");
    }
    ck_assert_int_eq(member_int(message, "id"), id);
    ck_assert_ptr_nonnull(json_object_get(message, "result"));
}
END_TEST

/* In one command for many, and no lock is forgotten for that. */
START_TEST(test_many_are_renewed_together)
{
    enum { N_LOCKS = 60 };
    struct client *client = scene_client();
    char key[16];
    for (int i = 0; i < N_LOCKS; i++) {
        snprintf(key, sizeof(key), "k%d", i);
        client_lock(client, key);
    }
    int64_t n_calls = probe_script_calls(scene.probe);
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    for (int i = 0; i < N_LOCKS; i++) {
        snprintf(key, sizeof(key), "k%d", i);
        AWAIT(probe_ttl_ms(scene.probe, key) > RLOCKD_TTL_MS - RLOCKD_RENEWAL_MS);
    }
    ck_assert_int_ge(scene_stat("renewals"), N_LOCKS);
    ck_assert_int_lt(probe_script_calls(scene.probe) - n_calls, N_LOCKS / 2);
}
END_TEST

START_TEST(test_no_renewal_after_unlock)
{
    struct client *client = scene_client();
    int64_t renewals;
    client_lock(client, "k");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    AWAIT(scene_stat("renewals") >= 1);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
    renewals = scene_stat("renewals");
    /* Renewals of another lock show that this one's would have come by now. */
    client_call(client, "lock", "{'key':'m','auto_refresh':false}");
    scene_pass_ms(RLOCKD_TTL_MS);
    client_expect_notice(client, "lost");
    ck_assert_int_eq(scene_stat("renewals"), renewals);
}
END_TEST

START_TEST(test_lost_taken)
{
    struct client *client = scene_client();
    int64_t fence = client_lock(client, "k");
    char *value;
    probe_do(scene.probe, "SET k thief");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    lease_expect_lost(client, "taken", fence);
    lease_expect_not_held(client, "unlock", "taken");
    lease_expect_not_held(client, "refresh", "taken");
    value = probe_get(scene.probe, "k");
    ck_assert_str_eq(value, "thief");
    free(value);
}
END_TEST

START_TEST(test_lost_deleted)
{
    struct client *client = scene_client();
    int64_t fence = client_lock(client, "k");
    probe_do(scene.probe, "DEL k");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    lease_expect_lost(client, "deleted", fence);
    lease_expect_not_held(client, "unlock", "deleted");
    lease_expect_not_held(client, "refresh", "deleted");
    ck_assert(!probe_has(scene.probe, "k"));
    ck_assert_int_gt(client_lock(client, "k"), fence);
}
END_TEST

START_TEST(test_lost_max_hold)
{
    struct client *client = scene_client(), *waiter = scene_client();
    json_t *grant = client_call(client, "lock", "{'key':'k','ttl_ms':500,'max_hold_ms':200}");
    int64_t fence = member_int(grant, "fence");
    int id = client_ask_lock(waiter, "k");
    scene_pass_ms(200);
    lease_expect_lost(client, "max_hold", fence);
    lease_expect_not_held(client, "unlock", "max_hold");
    ck_assert_int_gt(member_int(client_expect_result(waiter, id), "fence"), fence);
}
END_TEST

START_TEST(test_lost_ttl)
{
    struct client *client = scene_client();
    json_t *grant = client_call(client, "lock", "{'key':'k','ttl_ms':400,'auto_refresh':false}");
    int64_t fence = member_int(grant, "fence");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    scene_pass_ms(valid_until_ms - 100 - scene_now_ms());
    client_expect_nothing(client);
    scene_pass_ms(100);
    lease_expect_lost(client, "ttl", fence);
    ck_assert_int_eq(scene_stat("renewals"), 0);
    lease_expect_not_held(client, "unlock", "ttl");
    scene_pace_clock();
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_ttl_put_off_by_refresh)
{
    struct client *client = scene_client();
    json_t *grant = client_call(client, "lock", "{'key':'k','ttl_ms':30000,'auto_refresh':false}");
    int64_t fence = member_int(grant, "fence");
    int64_t first_ms = member_int(grant, "valid_until_ms"), second_ms;
    json_t *refreshed = client_call(client, "refresh", "{'key':'k','ttl_ms':60000}");
    second_ms = member_int(refreshed, "valid_until_ms");
    ck_assert_int_ge(second_ms, first_ms + 29000);
    scene_pass_ms(first_ms - scene_now_ms());
    client_expect_nothing(client);
    scene_pass_ms(second_ms - scene_now_ms());
    lease_expect_lost(client, "ttl", fence);
}
END_TEST

START_TEST(test_lost_shutdown)
{
    struct client *client = scene_client();
    int64_t fence = client_lock(client, "k");
    scene_stop_clock(); /* the shutdown waits for the holder */
    rlockd_signal(scene.rlockd, SIGTERM);
    lease_expect_lost(client, "shutdown", fence);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}
END_TEST

/*
 * Three clients hold locks, and then `silence` stops Redis. Each must get at_risk, and then lost
 * before the key can expire, which is at the earliest a ttl after the request.
 */
static void lease_lose_redis(void (*silence)(void))
{
    struct client *clients[LEASE_HOLDERS];
    int64_t asked_at_ms[LEASE_HOLDERS], fences[LEASE_HOLDERS], lost_at_ms = 0;
    for (int i = 0; i < LEASE_HOLDERS; i++) {
        clients[i] = scene_client();
        asked_at_ms[i] = scene_now_ms();
        fences[i] = member_int(
            client_call(clients[i], "lock", "{'key':'k%d','ttl_ms':%d}", i, LEASE_TTL_MS), "fence");
    }
    silence();
    scene_pass_ms(LEASE_TTL_MS / 2);
    for (int i = 0; i < LEASE_HOLDERS; i++) {
        client_expect_nothing(clients[i]);
    }
    scene_pass_ms(LEASE_TTL_MS / 10);
    for (int i = 0; i < LEASE_HOLDERS; i++) {
        json_t *at_risk = client_expect_notice(clients[i], "at_risk");
        ck_assert_int_eq(member_int(at_risk, "fence"), fences[i]);
        lost_at_ms = member_int(at_risk, "lost_at_ms");
        ck_assert_int_gt(lost_at_ms, asked_at_ms[i] + LEASE_TTL_MS * 9 / 10);
        ck_assert_int_lt(lost_at_ms, asked_at_ms[i] + LEASE_TTL_MS);
    }
    scene_pass_ms(lost_at_ms - scene_now_ms());
    for (int i = 0; i < LEASE_HOLDERS; i++) {
        json_t *lost = client_expect_notice(clients[i], "lost");
        ck_assert_int_lt(scene_now_ms(), asked_at_ms[i] + LEASE_TTL_MS);
        ck_assert_str_eq(member_text(lost, "reason"), "expired");
        ck_assert_int_eq(member_int(lost, "fence"), fences[i]);
        lost = client_expect_error(clients[i], client_ask(clients[i], "unlock", "{'key':'k%d'}", i),
                                   2, "not_held");
        ck_assert_str_eq(member_text(lost, "why"), "expired");
        lost = client_expect_error(
            clients[i], client_ask(clients[i], "refresh", "{'key':'k%d'}", i), 2, "not_held");
        ck_assert_str_eq(member_text(lost, "why"), "expired");
    }
}

static void lease_cut_off(void)
{
    proxy_refuse(scene.proxy, true);
}

static void lease_hold_all(void)
{
    proxy_hold_requests(scene.proxy, true);
}

START_TEST(test_lost_expired_redis_stopped)
{
    lease_lose_redis(scene_stop_redis);
    scene_continue_redis();
}
END_TEST

START_TEST(test_lost_expired_cut_off)
{
    lease_lose_redis(lease_cut_off);
}
END_TEST

START_TEST(test_lost_expired_silence)
{
    lease_lose_redis(lease_hold_all);
    /* Commands that were sent before the break reach Redis late. They must not restore the lost
     * leases for longer than a ttl. */
    proxy_hold_requests(scene.proxy, false);
    lease_await_redis();
    scene_pass_ms(LEASE_TTL_MS + 1);
    ck_assert(!probe_has(scene.probe, "k0") && !probe_has(scene.probe, "k1") &&
              !probe_has(scene.probe, "k2"));
}
END_TEST

/* Redis goes away until the holder hears at_risk, and comes back in time. */
static void lease_risk_redis(void (*silence)(void), void (*speak)(void))
{
    struct client *client = scene_client();
    json_t *grant = client_call(client, "lock", "{'key':'k','ttl_ms':%d}", LEASE_TTL_MS);
    int64_t fence = member_int(grant, "fence");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    json_t *safe;
    silence();
    scene_pass_ms(LEASE_TTL_MS * 6 / 10);
    client_expect_notice(client, "at_risk");
    speak();
    scene_pace_clock();
    safe = client_expect_notice(client, "safe");
    ck_assert_int_eq(member_int(safe, "fence"), fence);
    ck_assert_int_gt(member_int(safe, "valid_until_ms"), valid_until_ms);
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), LEASE_TTL_MS / 2);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert_int_eq(scene_stat("lost"), 0);
    ck_assert_int_eq(scene_stat("safe"), 1);
}

static void lease_connect_again(void)
{
    proxy_refuse(scene.proxy, false);
}

static void lease_let_go(void)
{
    proxy_hold_requests(scene.proxy, false);
}

START_TEST(test_safe_again_redis_stopped)
{
    lease_risk_redis(scene_stop_redis, scene_continue_redis);
}
END_TEST

START_TEST(test_safe_again_cut_off)
{
    lease_risk_redis(lease_cut_off, lease_connect_again);
}
END_TEST

START_TEST(test_safe_again_silence)
{
    lease_risk_redis(lease_hold_all, lease_let_go);
}
END_TEST

/* A ttl passes while the daemon sleeps; the requests of its clients wait. */
START_TEST(test_lost_comes_first_after_a_pause)
{
    struct client *client = scene_client(), *waiter = scene_client();
    int64_t fence = client_lock(client, "k");
    int id = client_ask(waiter, "lock", "{'key':'k','wait_ms':null}");
    int64_t attempts = scene_stat("attempts");
    int ping, unlock;
    rlockd_signal(scene.rlockd, SIGSTOP);
    ping = client_ask(client, "ping", "{}");
    unlock = client_ask(client, "unlock", "{'key':'k'}");
    scene_pass_ms(RLOCKD_TTL_MS + 1);
    ck_assert(!probe_has(scene.probe, "k"));
    rlockd_signal(scene.rlockd, SIGCONT);

    lease_expect_lost(client, "expired", fence);
    ck_assert_str_eq(json_string_value(client_expect_result(client, ping)), "pong");
    ck_assert_str_eq(member_text(client_expect_error(client, unlock, 2, "not_held"), "why"),
                     "expired");
    scene_pace_clock();
    ck_assert_int_gt(member_int(client_expect_result(waiter, id), "fence"), fence);
    ck_assert_int_gt(scene_stat("attempts"), attempts);
    ck_assert_int_eq(scene_stat("handovers"), 0);
}
END_TEST

Suite *test_lease_suite(void)
{
    Suite *suite = suite_create("system: lease");
    TCase *tcase = scene_case(suite, "lease", lease_open);
    tcase_add_test(tcase, test_renewed_over_many_ttls);
    tcase_add_test(tcase, test_renewed_after_one_timed_out);
    tcase_add_test(tcase, test_many_are_renewed_together);
    tcase_add_test(tcase, test_no_renewal_after_unlock);
    tcase_add_test(tcase, test_lost_taken);
    tcase_add_test(tcase, test_lost_deleted);
    tcase_add_test(tcase, test_lost_max_hold);
    tcase_add_test(tcase, test_lost_ttl);
    tcase_add_test(tcase, test_ttl_put_off_by_refresh);
    tcase_add_test(tcase, test_lost_shutdown);
    tcase_add_test(tcase, test_lost_expired_redis_stopped);
    tcase_add_test(tcase, test_lost_expired_cut_off);
    tcase_add_test(tcase, test_lost_expired_silence);
    tcase_add_test(tcase, test_safe_again_redis_stopped);
    tcase_add_test(tcase, test_safe_again_cut_off);
    tcase_add_test(tcase, test_safe_again_silence);
    tcase_add_test(tcase, test_lost_comes_first_after_a_pause);
    return suite;
}
