/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the two rules of force_unlock: it changes no key that rlockd did not write, unless it has
 * `any_type`, and it passes no key on while the holder might work, unless it has `now`.
 */

#include "tests/lib/fixtures/fleet.h"
#include "tests/lib/real/command.h"

#include <hiredis/hiredis.h>
#include <signal.h>

Suite *test_force_suite(void);

#define N_ROWS(table) (sizeof(table) / sizeof((table)[0]))

enum { HOUR_MS = 3600000, PROMPTLY_MS = 1000 };

static struct host *home;  /* of the holder */
static struct host *other; /* of the next holder, and usually of the administrator */

static void open_hosts(void)
{
    fleet_open();
    home = fleet_add_host("");
    other = fleet_add_host("");
}

static void expect_force_fails(struct host *host, const char *params, int code, const char *reason)
{
    int id = client_ask(host->client, "force_unlock", "{'key':'k'%s}", params);
    (void)client_expect_error(host->client, id, code, reason);
}

/* --- keys of other programs ------------------------------------------------------------------- */

#define APP_UUID "3f2b8c1e-9d4a-4e7b-a1c5-0b6d2e8f7a90"
#define LEASE "11111111-1111-4111-c111-111111111111/22222222-2222-8222-8222-222222222222"

static const char *const foreign_texts[] = {
    "104233",
    "",
    "5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f", /* the lock of redis-py */
    APP_UUID "/" APP_UUID "/avatar.png",
    LEASE " was the last holder",
    "rlockd:",
    "rlockd:resting",
    "rlockd:resting since Monday",
    "rlockd:resting/today",
    "rlockd:shared",
    "rlockd:shared with the team",
    "rlockd:limit " APP_UUID " 1 2 3,",
    "rlockd:limit " LEASE ":limit 1 2 3, and more",
};

static void expect_text(const char *key, const char *text)
{
    redisReply *reply = redisCommand(fleet.probe, "GET %s", key);
    ck_assert_pstr_eq(reply->str, text);
    freeReplyObject(reply);
}

/* Each text is tried without and with an expiry. The second row has a prefix. */
START_TEST(test_a_foreign_string_needs_any_type)
{
    static const char *const params[] = {"", ",'now':true", ",'only_cooldown':true"};
    struct host *host = fleet_add_host(_i == 0 ? "" : "[lease]\nprefix = app:\n");
    const char *key = _i == 0 ? "k" : "app:k";
    for (size_t row = 0; row < 2 * N_ROWS(foreign_texts); row++) {
        const char *text = foreign_texts[row / 2];
        freeReplyObject(redisCommand(
            fleet.probe, row % 2 == 0 ? "SET %s %s" : "SET %s %s PX 600000", key, text));
        for (size_t i = 0; i < N_ROWS(params); i++) {
            expect_force_fails(host, params[i], 2, "not_held");
            expect_text(key, text);
        }
        json_t *lock = client_call(host->client, "inspect", "{'key':'k'}");
        ck_assert_msg(json_is_true(json_object_get(lock, "foreign")), "%s", text);
        client_call(host->client, "force_unlock", "{'key':'k','any_type':true}");
        expect_text(key, NULL);
    }
}
END_TEST

/* With an expiry, this text looks like a lease of the oldest stored format. */
START_TEST(test_two_uuids_need_any_type)
{
    struct host *host = fleet_add_host("");
    probe_do(fleet.probe, "SET k " APP_UUID "/" APP_UUID);
    if (_i == 1) {
        probe_do(fleet.probe, "PEXPIRE k 600000");
    }
    expect_force_fails(host, "", 2, "not_held");
    expect_force_fails(host, ",'now':true", 2, "not_held");
    char *said = rlock_says(1, "--socket", host->rlockd->socket_path, "force-unlock", "k", NULL);
    ck_assert_ptr_nonnull(strstr(said, "--any-type"));
    free(said);
    expect_text("k", APP_UUID "/" APP_UUID);
    client_call(host->client, "force_unlock", "{'key':'k','any_type':true}");
    expect_text("k", NULL);
}
END_TEST

/* --- holders that might work ------------------------------------------------------------------ */

static const char *const locks[] = {
    "'key':'k'",        "'key':'k','mode':'shared'",       "'key':'k','limit':2",
    "'keys':['j','k']", "'key':'k','at_least_ms':3600000",
};
enum { N_LOCKS = N_ROWS(locks), WITH_COOLDOWN = N_LOCKS - 1 };

/* Returns for how long the key can stay locked; 0: it is free. */
static int64_t force(struct host *host)
{
    json_t *result = client_call(host->pacer, "force_unlock", "{'key':'k'}");
    return json_integer_value(json_object_get(result, "remaining_ms"));
}

static void expect_forced(void)
{
    fleet_await_message(home->client, RLOCKD_TTL_MS / 2);
    ck_assert_str_eq(member_text(client_expect_notice(home->client, "lost"), "reason"), "forced");
}

/* The key stays locked until the holder has ended, and no longer. */
static void expect_wait_for_holder(void)
{
    fleet_pass_ms(5000);
    host_expect_refused(other, "k");
    client_tell(home->client, "unlock", "{'key':'k'}");
    (void)host_lock_within(other, "k", PROMPTLY_MS);
}

static void kill_daemon(struct host *host)
{
    host_stop(host, SIGKILL);
}

static void (*const failures[])(struct host *) = {kill_daemon, host_freeze, host_cut_off};

START_TEST(test_the_key_of_a_failed_daemon_waits_for_its_expiry)
{
    bool has_cooldown = _i % N_LOCKS == WITH_COOLDOWN;
    client_call(home->client, "lock", "{%s}", locks[_i % N_LOCKS]);
    failures[_i / N_LOCKS](home);
    int64_t remaining_ms = force(other);
    fleet_pass_ms(RLOCKD_TTL_MS - (2 * FLEET_SLACK_MS));
    host_expect_refused(other, "k");
    ck_assert_int_le(remaining_ms, has_cooldown ? HOUR_MS : RLOCKD_TTL_MS);
    ck_assert_int_gt(remaining_ms, (has_cooldown ? HOUR_MS : RLOCKD_TTL_MS) - FLEET_SLACK_MS);
    (void)force(other); /* an impatient administrator */
    host_expect_refused(other, "k");
    if (has_cooldown) {
        client_call(other->client, "force_unlock", "{'key':'k','now':true}");
    }
    (void)host_lock_within(other, "k", (int64_t)2 * FLEET_SLACK_MS);
}
END_TEST

/* The new daemon knows nothing of a holder without a session. */
START_TEST(test_the_key_of_a_former_daemon_of_this_host_waits)
{
    client_call(home->client, "lock", "{'key':'k'}");
    kill_daemon(home);
    host_start(home);
    host_await_open(home, FLEET_STALL_MS);
    (void)force(home);
    host_expect_refused(home, "k");
    (void)host_lock_within(home, "k", RLOCKD_TTL_MS);
}
END_TEST

/* The daemon is cut off, or Redis denies PUBLISH. */
START_TEST(test_a_daemon_that_misses_the_message_finds_the_mark)
{
    client_call(home->client, "lock", "{%s}", locks[_i % N_LOCKS]);
    if (_i < N_LOCKS) {
        host_cut_off(home);
        (void)force(other);
        host_reconnect(home);
    } else {
        probe_do(fleet.probe, "ACL SETUSER default -publish");
        (void)force(other);
    }
    expect_forced();
    expect_wait_for_holder();
}
END_TEST

/* The administrator is on the other host, or on the holder's. */
START_TEST(test_a_revoked_holder_keeps_the_key_through_a_data_loss)
{
    client_call(home->client, "lock", "{%s}", locks[_i % N_LOCKS]);
    (void)force(_i < N_LOCKS ? other : home);
    expect_forced();
    probe_do(fleet.probe, "FLUSHALL");
    host_await_open(other, FLEET_STALL_MS);
    expect_wait_for_holder();
}
END_TEST

/* The former holder never unlocks. The next one is on the other host, or on the same. */
START_TEST(test_a_deleted_lease_makes_way_for_good)
{
    struct host *next = _i == 0 ? other : home;
    struct client *former = client_open(home->rlockd->socket_path);
    client_call(former, "lock", "{'key':'k'}");
    client_call(other->client, "force_unlock", "{'key':'k','now':true}");
    (void)client_expect_notice(former, "lost");
    (void)host_lock_within(next, "k", PROMPTLY_MS);
    fleet_pass_ms(PROMPTLY_MS);
    probe_do(fleet.probe, "FLUSHALL");
    host_await_open(other, FLEET_STALL_MS);
    client_call(next->client, "refresh", "{'key':'k'}");
}
END_TEST

/* After its restart, the daemon only waits for the revoked lease to end. It restores last. */
START_TEST(test_a_deleted_lease_of_a_restarted_daemon_is_not_restored)
{
    client_call(home->client, "lock", "{'key':'k','detached':true,'max_hold_ms':%d}", HOUR_MS);
    (void)force(other);
    fleet_pass_ms(PROMPTLY_MS);
    host_stop(home, SIGTERM);
    host_start(home);
    host_await_open(home, FLEET_STALL_MS);
    client_call(other->client, "force_unlock", "{'key':'k','now':true}");
    (void)host_lock_within(other, "k", PROMPTLY_MS);
    fleet_pass_ms(PROMPTLY_MS);
    host_freeze(home);
    probe_do(fleet.probe, "FLUSHALL");
    AWAIT(probe_has(fleet.probe, "k"));
    host_thaw(home);
    host_await_open(other, FLEET_STALL_MS);
    client_call(other->client, "refresh", "{'key':'k'}");
}
END_TEST

/* The first call comes before any daemon has noticed the loss. */
START_TEST(test_force_is_unavailable_until_the_holder_is_restored)
{
    static const char *const params[] = {"", ",'now':true", ",'only_cooldown':true"};
    client_call(home->client, "lock", "{'key':'k'}");
    host_freeze(home);
    probe_do(fleet.probe, "DEL k rlockd:history rlockd:fence");
    expect_force_fails(other, params[_i], 4, "unavailable");
    fleet_await_recovery();
    expect_force_fails(other, params[_i], 4, "unavailable");
    host_thaw(home);
    host_await_open(other, FLEET_STALL_MS);
    (void)force(other);
    expect_forced();
}
END_TEST

/* Another thread of the program might be working under the lock. */
START_TEST(test_a_session_that_forces_its_own_lock_keeps_the_key)
{
    client_call(home->client, "lock", "{'key':'k'}");
    int id = client_ask(home->client, "force_unlock", "{'key':'k'}");
    client_expect_result_and_notice(home->client, id, "lost");
    expect_wait_for_holder();
}
END_TEST

/* The holder of a token gets no notice. It unlocks in the first row, and never in the second. */
START_TEST(test_a_detached_lock_waits_for_its_unlock_or_its_expiry)
{
    char token[128];
    json_t *grant =
        client_call(home->client, "lock", "{'key':'k','detached':true,'max_hold_ms':%d}", HOUR_MS);
    snprintf(token, sizeof(token), "%s", member_text(grant, "token"));
    (void)force(other);
    fleet_pass_ms(RLOCKD_TTL_MS / 2);
    host_expect_refused(other, "k");
    if (_i == 0) {
        int id = client_ask(home->client, "unlock", "{'key':'k','token':'%s'}", token);
        (void)client_expect_error(home->client, id, 2, "not_held");
    }
    (void)host_lock_within(other, "k", _i == 0 ? PROMPTLY_MS : RLOCKD_TTL_MS / 2);
    AWAIT(client_stat(home->client, "detached") == 0);
}
END_TEST

START_TEST(test_a_lock_whose_expiry_was_removed_waits_for_its_holder)
{
    client_call(home->client, "lock", "{'key':'k'}");
    probe_do(fleet.probe, "PERSIST k");
    int64_t remaining_ms = force(other);
    expect_forced();
    expect_wait_for_holder();
    ck_assert_int_eq(remaining_ms, -1);
}
END_TEST

Suite *test_force_suite(void)
{
    Suite *suite = suite_create("system: force");
    TCase *tcase = fleet_case(suite, "keys of other programs", fleet_open);
    tcase_add_loop_test(tcase, test_a_foreign_string_needs_any_type, 0, 2);
    tcase_add_loop_test(tcase, test_two_uuids_need_any_type, 0, 2);

    tcase = fleet_case(suite, "holders that might work", open_hosts);
    tcase_add_loop_test(tcase, test_the_key_of_a_failed_daemon_waits_for_its_expiry, 0,
                        N_LOCKS * N_ROWS(failures));
    tcase_add_test(tcase, test_the_key_of_a_former_daemon_of_this_host_waits);
    tcase_add_loop_test(tcase, test_a_daemon_that_misses_the_message_finds_the_mark, 0,
                        2 * N_LOCKS);
    tcase_add_loop_test(tcase, test_a_revoked_holder_keeps_the_key_through_a_data_loss, 0,
                        2 * N_LOCKS);
    tcase_add_loop_test(tcase, test_a_deleted_lease_makes_way_for_good, 0, 2);
    tcase_add_test(tcase, test_a_deleted_lease_of_a_restarted_daemon_is_not_restored);
    tcase_add_loop_test(tcase, test_force_is_unavailable_until_the_holder_is_restored, 0, 3);
    tcase_add_test(tcase, test_a_session_that_forces_its_own_lock_keeps_the_key);
    tcase_add_loop_test(tcase, test_a_detached_lock_waits_for_its_unlock_or_its_expiry, 0, 2);
    tcase_add_test(tcase, test_a_lock_whose_expiry_was_removed_waits_for_its_holder);
    return suite;
}
