/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with clocks that the test controls, its own and Redis's: a machine that sleeps,
 * clocks that are set, stalls between any two looks at the clock, timers that come early, and
 * instants beyond what fits into 32 bits. They share one clock, of which Redis reads only
 * CLOCK_REALTIME.
 */

#include "tests/lib/fake/preload.h"
#include "tests/lib/fixtures/scene.h"

#include <stdio.h>

Suite *test_time_suite(void);

enum { TIME_TTL_MS = RLOCKD_TTL_MS, TIME_SLEEP_MS = 2 * TIME_TTL_MS };

static void time_expect_lost(struct client *client, const char *reason)
{
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), reason);
}

/* --- a machine that sleeps -------------------------------------------------------------------- */

/* No client sends anything after the sleep: the daemon wakes up by itself. */
START_TEST(test_woken_after_sleep)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    json_t *grant;
    int id;
    (void)client_lock(holder, "k");
    id = client_ask(waiter, "lock", "{'key':'k','wait_ms':null}");
    client_expect_nothing(waiter);
    shifted_clock_sleep_ms(scene.clock, TIME_SLEEP_MS);
    time_expect_lost(holder, "expired");
    /* Redis is on another machine and has not slept. The key is still there, but must not be passed
     * on as if the lock were valid. */
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), 1000);
    client_expect_nothing(waiter);
    ck_assert_int_eq(scene_stat("handovers"), 0);
    probe_do(scene.probe, "DEL k");
    scene_pace_clock();
    grant = client_expect_result(waiter, id);
    ck_assert_int_gt(member_int(grant, "valid_until_ms"), scene_now_ms());
}
END_TEST

/* There are unread requests in the sockets when the machine wakes up. */
START_TEST(test_lost_comes_first_after_sleep)
{
    struct client *holder = scene_client();
    int unlock, ping;
    (void)client_lock(holder, "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    ping = client_ask(holder, "ping", "{}");
    unlock = client_ask(holder, "unlock", "{'key':'k'}");
    shifted_clock_sleep_ms(scene.clock, TIME_SLEEP_MS);
    rlockd_signal(scene.rlockd, SIGCONT);
    time_expect_lost(holder, "expired");
    client_expect_result(holder, ping);
    client_expect_error(holder, unlock, 2, "not_held");
    ck_assert(probe_has(scene.probe, "k")); /* it runs out by itself */
}
END_TEST

/* --- clocks that are set ---------------------------------------------------------------------- */

START_TEST(test_wall_clock_does_not_matter)
{
    static const int64_t steps_ms[] = {3600000, -7200000};
    /* This daemon has a clock of its own, which Redis does not see. */
    struct clock_page *clock = shifted_clock_begin();
    shifted_clock_stop(clock);
    struct rlockd *host = scene_add_host("");
    struct client *holder = client_open(host->socket_path);
    int64_t fence = member_int(client_call(holder, "lock", "{'key':'k','ttl_ms':30000}"), "fence");
    for (size_t i = 0; i < sizeof(steps_ms) / sizeof(steps_ms[0]); i++) {
        int64_t renewals = client_stat(holder, "renewals");
        clock->realtime_ms += steps_ms[i];
        for (int j = 1; j <= 4; j++) { /* more than a ttl */
            shifted_clock_pass_ms(clock, 10000);
            AWAIT(client_stat(holder, "renewals") >= renewals + j);
            client_call(holder, "inspect", "{'key':'another'}"); /* behind the answer */
        }
    }
    client_expect_nothing(holder);
    ck_assert_int_eq(member_int(client_call(holder, "unlock", "{'key':'k'}"), "fence"), fence);
    rlockd_free(host);
}
END_TEST

/* Redis's clock is set forward by more than the ttl: the key expires at once, another client gets
 * the lock with a larger fence, and the holder is told at its next renewal. After the clock is set
 * back, fences still grow. */
START_TEST(test_redis_clock_is_set)
{
    struct rlockd *elsewhere = scene_add_host("");
    struct client *holder = scene_client(), *other = client_open(elsewhere->socket_path);
    int64_t fence = client_lock(holder, "k"), second, third;
    scene_pace_clock();
    scene.clock->realtime_ms += TIME_TTL_MS + 10000;
    second = client_lock(other, "k");
    ck_assert_int_gt(second, fence);
    client_ask(holder, "refresh", "{'key':'k'}");
    time_expect_lost(holder, "taken");
    (void)client_message(holder); /* the refresh is refused */

    scene.clock->realtime_ms -= 2 * TIME_SLEEP_MS;
    AWAIT(probe_ttl_ms(scene.probe, "k") > TIME_TTL_MS); /* it lives longer now, and so */
    client_expect_error(holder, client_ask(holder, "try_lock", "{'key':'k'}"), 1, "held");
    client_call(other, "unlock", "{'key':'k'}");
    third = client_lock(holder, "k");
    ck_assert_int_gt(third, second);
    client_close(other);
    rlockd_free(elsewhere);
}
END_TEST

/* --- between two looks at the clock ----------------------------------------------------------- */

enum { TIME_LOOKS_MAX = 60 };

/*
 * The holder unlocks while another client waits. At one of the daemon's readings of its clock, time
 * jumps, or the daemon stops, for longer than the ttl. In every case the holder is told of the loss
 * or has unlocked in time, and the next holder has the lock for as long as it was told.
 */
static void time_hand_over_with(int at, bool stall)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    int unlock, lock;
    bool is_lost;
    (void)client_lock(holder, "k");
    lock = client_ask(waiter, "lock", "{'key':'k','wait_ms':null,'retry':{'interval_ms':5}}");
    client_expect_nothing(waiter);
    scene.clock->jump_ms = stall ? 0 : TIME_SLEEP_MS;
    scene.clock->stall_ms = stall ? TIME_TTL_MS : 0;
    scene.clock->countdown = at;
    unlock = client_ask(holder, "unlock", "{'key':'k'}");
    json_t *message = client_message(holder);
    is_lost = member_is(message, "method", "lost");
    while (json_object_get(message, "method") != NULL) { /* at_risk may come before it */
        message = client_message(holder);
        is_lost = is_lost || member_is(message, "method", "lost");
    }
    ck_assert_int_eq(member_int(message, "id"), unlock);
    ck_assert_int_eq(json_object_get(message, "error") != NULL, is_lost);
    scene.clock->countdown = 0;
    client_expect_nothing(holder); /* a jump that has begun is complete now */
    if (is_lost && !stall) {
        probe_do(scene.probe, "DEL k"); /* the key would expire by itself: Redis has not slept */
    }
    scene_pace_clock();
    json_t *grant = client_expect_result(waiter, lock);
    scene_stop_clock();
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    if (valid_until_ms > scene_now_ms()) {
        int64_t left_ms = probe_ttl_ms(scene.probe, "k");
        ck_assert_msg(valid_until_ms <= scene_now_ms() + left_ms || is_lost,
                      "look %d: believed for too long", at);
    } else {
        /* it may have been at risk before */
        while (!member_is(client_message(waiter), "method", "lost")) {
        }
    }
    client_close(waiter);
    client_close(holder);
    probe_do(scene.probe, "DEL k");
    scene_pace_clock();
    AWAIT(scene_stat("keys") == 0);
    scene_stop_clock();
    scene_pass_ms(200); /* the next round finds no pause, and its lease does not linger */
}

START_TEST(test_jump_at_each_look)
{
    int64_t n_reads = scene.clock->n_reads;
    time_hand_over_with(INT32_MAX, false);
    n_reads = scene.clock->n_reads - n_reads;
    ck_assert_int_gt(n_reads, 5);
    for (int at = 1; at <= n_reads && at <= TIME_LOOKS_MAX; at++) {
        time_hand_over_with(at, false);
    }
}
END_TEST

START_TEST(test_stall_at_each_look)
{
    for (int at = 1; at <= 12; at++) {
        time_hand_over_with(at, true);
    }
}
END_TEST

/* --- timers and numbers ----------------------------------------------------------------------- */

/* A timer that fires early must not end anything, cause a second notice, or make the daemon
 * spin. */
START_TEST(test_early_timers)
{
    struct client *holder = scene_client();
    int64_t n_timers;
    scene.clock->early_ms = 3;
    json_t *grant = client_call(holder, "lock", "{'key':'k','ttl_ms':400,'auto_refresh':false}");
    int64_t valid_until_ms = member_int(grant, "valid_until_ms");
    n_timers = scene.clock->n_timers;
    scene_start_clock();
    time_expect_lost(holder, "ttl");
    ck_assert_int_ge(scene_now_ms(), valid_until_ms - 100);
    client_expect_nothing(holder);
    ck_assert_int_lt(scene.clock->n_timers - n_timers, 20);
    ck_assert_int_eq(scene_stat("lost"), 1);
}
END_TEST

static const int64_t limits_ms[] = {
    INT64_C(1) << 31,
    INT64_C(1) << 32,
    (INT64_C(1) << 31) * 1000,
    (INT64_C(1) << 32) * 1000,
};

/* The machine has been up for so long that a counter overflows: a lock is held across that
 * instant. */
START_TEST(test_long_uptime)
{
    int64_t limit_ms = limits_ms[_i];
    struct client *holder;
    holder = scene_client();
    shifted_clock_sleep_ms(scene.clock, limit_ms - 500 - scene_now_ms());
    json_t *grant = client_call(holder, "lock", "{'key':'k','ttl_ms':3000}");
    ck_assert_int_gt(member_int(grant, "valid_until_ms"), limit_ms + 2000);
    ck_assert_int_lt(member_int(grant, "valid_until_ms"), limit_ms + 2500);
    scene_pass_ms(1000);
    AWAIT(probe_ttl_ms(scene.probe, "k") == 3000); /* the daemon's timer has renewed the lease */
    client_expect_nothing(holder);
    grant = client_call(holder, "refresh", "{'key':'k'}");
    ck_assert_int_gt(member_int(grant, "valid_until_ms"), limit_ms + 3000);
    client_call(holder, "unlock", "{'key':'k'}");
}
END_TEST

Suite *test_time_suite(void)
{
    Suite *suite = suite_create("system: time");
    TCase *tcase = scene_case(suite, "time", scene_open_still_default);
    tcase_add_test(tcase, test_woken_after_sleep);
    tcase_add_test(tcase, test_lost_comes_first_after_sleep);
    tcase_add_test(tcase, test_wall_clock_does_not_matter);
    tcase_add_test(tcase, test_jump_at_each_look);
    tcase_add_test(tcase, test_stall_at_each_look);
    tcase_add_test(tcase, test_early_timers);
    tcase_add_loop_test(tcase, test_long_uptime, 0, sizeof(limits_ms) / sizeof(limits_ms[0]));
    tcase_add_test(tcase, test_redis_clock_is_set);
    return suite;
}
