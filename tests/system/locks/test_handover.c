/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests many clients that want the same key: the order of grants, the fences, and how many commands
 * Redis gets.
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_handover_suite(void);

enum { HANDOVER_RACES = 2000, HANDOVER_ROUND = 5, HANDOVER_BURST = 64, HANDOVER_BURSTS = 30 };

static void handover_open(void)
{
    scene_open_still(scene_open_with_proxy, "");
}

START_TEST(test_in_the_order_of_asking_without_redis)
{
    enum { HANDOVER_CLIENTS = 64 };
    struct client *clients[HANDOVER_CLIENTS];
    int ids[HANDOVER_CLIENTS];
    int64_t fence, n_commands;
    clients[0] = scene_client();
    fence = client_lock(clients[0], "k");
    for (int i = 1; i < HANDOVER_CLIENTS; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask_lock(clients[i], "k");
    }
    int64_t n_scripts = probe_script_calls(scene.probe);
    ck_assert_int_eq(scene_stat("attempts") + scene_stat("renewals"), 1); /* the first lock's */
    n_commands = scene_stat("redis_commands");
    for (int i = 1; i < HANDOVER_CLIENTS; i++) {
        json_t *grant;
        client_call(clients[i - 1], "unlock", "{'key':'k'}");
        grant = client_expect_result(clients[i], ids[i]);
        ck_assert_int_gt(member_int(grant, "fence"), fence);
        fence = member_int(grant, "fence");
    }
    /* Redis gets only a renewal or two, which bring new fences, and perhaps a roll call. */
    int64_t n_renewals = scene_stat("renewals");
    ck_assert_int_le(n_renewals, 2);
    ck_assert_int_eq(scene_lock_calls(), 1 + n_renewals);
    AWAIT(probe_script_calls(scene.probe) >= n_scripts + n_renewals);
    ck_assert_int_le(probe_script_calls(scene.probe), n_scripts + n_renewals + 1);
    ck_assert_int_le(scene_stat("redis_commands"), n_commands + n_renewals + 1);
    ck_assert_int_eq(scene_stat("handovers"), HANDOVER_CLIENTS - 1);
    client_call(clients[HANDOVER_CLIENTS - 1], "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* Many clients connect and then ask in turn, so quickly that the daemon accepts some of them while
 * others have asked already. RLOCK_TEST_ROUNDS=1000 does that more often. */
START_TEST(test_in_the_order_of_arrival)
{
    struct client *holder = scene_client(), *clients[HANDOVER_BURST];
    int ids[HANDOVER_BURST];
    const char *rounds = getenv("RLOCK_TEST_ROUNDS");
    int n_rounds = rounds != NULL ? atoi(rounds) : HANDOVER_BURSTS;
    for (int round = 0; round < n_rounds; round++) {
        (void)client_lock(holder, "k");
        for (int i = 0; i < HANDOVER_BURST; i++) {
            clients[i] = scene_client();
        }
        for (int i = 0; i < HANDOVER_BURST; i++) {
            ids[i] = client_ask(clients[i], "lock", "{'key':'k'}");
        }
        AWAIT(client_stat(holder, "claims_waiting") == HANDOVER_BURST);
        (void)client_call(holder, "unlock", "{'key':'k'}");
        for (int i = 0; i < HANDOVER_BURST; i++) {
            (void)client_expect_result(clients[i], ids[i]);
            (void)client_call(clients[i], "unlock", "{'key':'k'}");
            client_close(clients[i]);
        }
    }
}
END_TEST

START_TEST(test_in_the_order_of_asking_while_acquiring)
{
    enum { HANDOVER_CLIENTS = 16 };
    struct client *clients[HANDOVER_CLIENTS];
    int ids[HANDOVER_CLIENTS];
    proxy_hold_replies(scene.proxy, true);
    for (int i = 0; i < HANDOVER_CLIENTS; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask_lock(clients[i], "k");
    }
    proxy_hold_replies(scene.proxy, false);
    for (int i = 0; i < HANDOVER_CLIENTS; i++) {
        client_expect_result(clients[i], ids[i]);
        if (i + 1 < HANDOVER_CLIENTS) {
            client_expect_nothing(clients[i + 1]);
        }
        client_call(clients[i], "unlock", "{'key':'k'}");
    }
}
END_TEST

START_TEST(test_who_unlocks_and_asks_again_stands_at_the_end)
{
    struct client *first = scene_client(), *second = scene_client();
    int id, again, unlock;
    (void)client_lock(first, "k");
    id = client_ask_lock(second, "k");
    unlock = client_ask(first, "unlock", "{'key':'k'}");
    again = client_ask(first, "lock", "{'key':'k'}");
    client_expect_result(first, unlock);
    client_expect_result(second, id);
    client_expect_nothing(first);
    client_call(second, "unlock", "{'key':'k'}");
    client_expect_result(first, again);
}
END_TEST

START_TEST(test_who_leaves_the_queue_leaves_no_trace)
{
    struct client *clients[5];
    int ids[5];
    for (int i = 0; i < 5; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask(clients[i], "lock", "{'key':'k','wait_ms':%d}", i == 3 ? 1 : 600000);
        if (i == 3) {
            client_expect_nothing(clients[3]);
            scene_pass_ms(1);
            client_expect_error(clients[3], ids[3], 3, "timeout");
        } else if (i > 0) {
            client_expect_nothing(clients[i]);
        } else {
            client_expect_result(clients[0], ids[0]);
        }
    }
    client_close(clients[1]);
    client_call(clients[2], "cancel", "{'id':%d}", ids[2] + 100); /* nothing of the kind */
    AWAIT(scene_stat("claims_waiting") == 2);
    client_call(clients[0], "unlock", "{'key':'k'}");
    client_expect_result(clients[2], ids[2]);
    client_expect_nothing(clients[4]);
    client_call(clients[2], "unlock", "{'key':'k'}");
    client_expect_result(clients[4], ids[4]);
}
END_TEST

/* Waits for a random moment without sleeping, shorter than a request takes. */
static void handover_dally(uint32_t *dice)
{
    *dice = *dice * 1664525 + 1013904223;
    for (volatile uint32_t i = *dice >> 16; i > 0; i--) {
    }
}

/* Reads the replies to a lock and its cancel: exactly one of them took effect. True: the lock was
 * cancelled. */
static bool handover_take_race(struct client *client, int lock, int cancel)
{
    json_t *message = client_message(client);
    bool was_cancelled = json_object_get(message, "error") != NULL;
    ck_assert_int_eq(member_int(message, "id"), lock);
    if (was_cancelled) {
        ck_assert_int_eq(member_int(json_object_get(message, "error"), "code"), 8);
    }
    ck_assert_int_eq(member_bool(client_expect_result(client, cancel), "cancelled"), was_cancelled);
    return was_cancelled;
}

/* The holder gives the lock back at the same moment at which the waiting client cancels its
 * request. The first two rounds are no races, so that each outcome occurs. */
START_TEST(test_cancel_races_with_the_hand_over)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    uint32_t dice = 1;
    for (int i = 0; i < HANDOVER_RACES; i++) {
        int id, cancel = 0, unlock = 0;
        (void)client_lock(holder, "k");
        id = client_ask_lock(waiter, "k");
        for (int j = 0; j < 2; j++) {
            if (j == i % 2) {
                unlock = client_ask(holder, "unlock", "{'key':'k'}");
            } else {
                cancel = client_ask(waiter, "cancel", "{'id':%d}", id);
            }
            handover_dally(&dice);
            AWAIT(i >= 2 || client_has_input(waiter, 0));
        }
        client_expect_result(holder, unlock);
        bool was_cancelled = handover_take_race(waiter, id, cancel);
        ck_assert(i >= 2 || was_cancelled == (i == 1));
        if (!was_cancelled) {
            client_call(waiter, "unlock", "{'key':'k'}");
        }
    }
    scene_pace_clock(); /* the lease lingers */
    AWAIT(scene_stat("keys") == 0);
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* The key is free, and the client cancels its request while Redis is asked. Each round has its own
 * key, so that no lease lingers. In the first round, the reply of Redis is certain to be late. */
START_TEST(test_cancel_races_with_the_attempt)
{
    struct client *client = scene_client();
    uint32_t dice = 2;
    proxy_hold_replies(scene.proxy, true);
    for (int i = 0; i < HANDOVER_RACES; i++) {
        int id = client_ask(client, "lock", "{'key':'k%d'}", i), cancel;
        handover_dally(&dice);
        cancel = client_ask(client, "cancel", "{'id':%d}", id);
        bool was_cancelled = handover_take_race(client, id, cancel);
        if (i == 0) {
            ck_assert(was_cancelled);
            proxy_hold_replies(scene.proxy, false);
        } else if (!was_cancelled) {
            client_tell(client, "unlock", "{'key':'k%d'}", i);
        }
    }
    AWAIT(scene_stat("keys") == 0);
    ck_assert_int_eq(probe_do(scene.probe, "EVAL %s 0", "return #redis.call('KEYS', 'k*')"), 0);
}
END_TEST

/* The daemon is stopped during the unlock and the end of the wait, and finds both at once. */
START_TEST(test_wait_is_over_as_the_lock_is_handed_over)
{
    struct client *holder = scene_client(), *waiter = scene_client(), *last = scene_client();
    int id, last_id, unlock;
    (void)client_lock(holder, "k");
    id = client_ask(waiter, "lock", "{'key':'k','wait_ms':500}");
    client_expect_nothing(waiter);
    last_id = client_ask_lock(last, "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    unlock = client_ask(holder, "unlock", "{'key':'k'}");
    scene_pass_ms(500);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_error(waiter, id, 3, "timeout");
    client_expect_nothing(waiter);
    client_expect_result(holder, unlock);
    client_expect_result(last, last_id);
    client_call(last, "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* The same with the reply of Redis: no client wants the lease any more, and it is given back. */
START_TEST(test_wait_is_over_as_redis_grants)
{
    struct client *waiter = scene_client();
    int id;
    proxy_hold_replies(scene.proxy, true);
    id = client_ask(waiter, "lock", "{'key':'k','wait_ms':500,'attempt_timeout_ms':60000}");
    AWAIT(probe_has(scene.probe, "k")); /* so its reply is held */
    rlockd_signal(scene.rlockd, SIGSTOP);
    proxy_hold_replies(scene.proxy, false);
    scene_pass_ms(500);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_error(waiter, id, 3, "timeout");
    client_expect_nothing(waiter);
    AWAIT(scene_stat("keys") == 0);
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* A second unlock, and one after `lost`, are errors, and do not affect the new holder. */
START_TEST(test_second_unlock_is_not_the_next_holders)
{
    struct client *first = scene_client(), *second = scene_client();
    int64_t fence = client_lock(first, "k"), n_calls;
    int id = client_ask_lock(second, "k"), again;
    client_call(first, "unlock", "{'key':'k'}");
    client_expect_result(second, id);
    n_calls = scene_lock_calls();
    again = client_ask(first, "unlock", "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(first, again, 2, "not_held"), "why"),
                     "released");
    again = client_ask(first, "unlock", "{'key':'k','fence':%lld}", (long long)fence);
    ck_assert_str_eq(member_text(client_expect_error(first, again, 2, "not_held"), "why"),
                     "released");
    client_tell(first, "unlock", "{'key':'k'}");
    client_expect_nothing(first);
    client_expect_nothing(second);
    client_call(first, "force_unlock", "{'key':'k','now':true}");
    ck_assert_str_eq(member_text(client_expect_notice(second, "lost"), "reason"), "forced");
    (void)client_lock(first, "k");
    again = client_ask(second, "unlock", "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(second, again, 2, "not_held"), "why"),
                     "forced");
    /* the forced release, and the lock */
    ck_assert_int_eq(scene_lock_calls(), n_calls + 2);
    ck_assert(probe_has(scene.probe, "k"));
    client_expect_nothing(first);
}
END_TEST

/* Two connections take turns, unlock and the next lock in one write; each fence above the last. */
START_TEST(test_fences_grow_over_10000_handovers)
{
    struct client *clients[2] = {scene_client(), scene_client()};
    int64_t last = client_lock(clients[0], "k");
    int waiting_id = client_ask_lock(clients[1], "k");
    for (int i = 0; i < 10000; i++) {
        struct client *holder = clients[i % 2], *waiter = clients[(i + 1) % 2];
        int unlock = client_ask(holder, "unlock", "{'key':'k'}");
        int again = client_ask(holder, "lock", "{'key':'k','wait_ms':null}");
        int64_t fence = member_int(client_expect_result(waiter, waiting_id), "fence");
        ck_assert_int_gt(fence, last);
        last = fence;
        client_expect_result(holder, unlock);
        waiting_id = again;
    }
    ck_assert_int_lt(last, INT64_C(1) << 53);
    ck_assert_int_eq(scene_stat("handovers"), 10000);
}
END_TEST

/* All clients get the lock, one after the other, and the last one gives it back. Each fence is
 * larger than the one before. */
static void handover_go_round(struct client **clients, int n_clients, int64_t *last)
{
    int ids[HANDOVER_ROUND] = {0};
    int64_t fence = client_lock(clients[0], "k");
    for (int i = 1; i < n_clients; i++) {
        ids[i] = client_ask_lock(clients[i], "k");
    }
    for (int i = 0; i < n_clients; i++) {
        fence = i > 0 ? member_int(client_expect_result(clients[i], ids[i]), "fence") : fence;
        ck_assert_int_gt(fence, *last);
        *last = fence;
        client_call(clients[i], "unlock", "{'key':'k'}");
    }
}

static void handover_open_round(struct client *clients[HANDOVER_ROUND], const struct rlockd *rlockd)
{
    for (int i = 0; i < HANDOVER_ROUND; i++) {
        clients[i] = client_open(rlockd->socket_path);
    }
}

/* Redis forgets everything, including the counter of fences: between two leases, and during one. */
START_TEST(test_fences_grow_across_flushall)
{
    struct client *clients[HANDOVER_ROUND];
    int64_t last = 0;
    handover_open_round(clients, scene.rlockd);
    scene_pace_clock();
    for (int i = 0; i < 5; i++) {
        int64_t fence;
        handover_go_round(clients, HANDOVER_ROUND, &last);
        AWAIT(scene_stat("keys") == 0); /* no lease lingers */
        scene_pass_ms(1);
        probe_do(scene.probe, "FLUSHALL");
        handover_go_round(clients, HANDOVER_ROUND, &last);
        AWAIT(scene_stat("keys") == 0);
        fence = client_lock(clients[0], "k");
        ck_assert_int_gt(fence, last);
        last = fence;
        scene_pass_ms(1);
        probe_do(scene.probe, "FLUSHALL");
        client_call(clients[0], "unlock", "{'key':'k'}");
    }
    handover_go_round(clients, 1, &last);
}
END_TEST

START_TEST(test_two_daemons_exclude_each_other)
{
    struct rlockd *other = scene_add_host("");
    struct client *here = scene_client(), *there = client_open(other->socket_path);
    int id;
    (void)client_lock(here, "k");
    client_expect_error(there, client_ask(there, "try_lock", "{'key':'k'}"), 1, "held");
    id = client_ask_lock(there, "k");
    client_expect_nothing(there);
    client_call(here, "unlock", "{'key':'k'}");
    client_expect_result(there, id);
    client_expect_error(here, client_ask(here, "try_lock", "{'key':'k'}"), 1, "held");
    client_expect_error(here, client_ask(here, "unlock", "{'key':'k'}"), 2, "not_held");
    client_close(there); /* its end gives the lock back to Redis */
    (void)client_lock(here, "k");
    rlockd_free(other);
}
END_TEST

/* Each daemon passes the lock on locally some times, with the fences that Redis has reserved for
 * it. The next fence of the other daemon is larger than all of them. That must not rely on time
 * passing, so the clock stands still. In the second run, the counter is far ahead of it. */
START_TEST(test_fences_grow_over_two_daemons)
{
    struct rlockd *other = scene_add_host("");
    struct client *clients[2][HANDOVER_ROUND];
    int64_t last = 0, n_handovers = 0;
    if (_i == 1) {
        probe_do(scene.probe, "SET rlockd:fence 8000000000000000");
    }
    handover_open_round(clients[0], scene.rlockd);
    handover_open_round(clients[1], other);
    for (int i = 0; i < 400; i++) {
        int n_clients = 1 + i / 2 % HANDOVER_ROUND;
        handover_go_round(clients[i % 2], n_clients, &last);
        n_handovers += i % 2 == 0 ? n_clients - 1 : 0;
    }
    ck_assert_int_eq(scene_stat("handovers"), n_handovers);
    rlockd_free(other);
}
END_TEST

Suite *test_handover_suite(void)
{
    Suite *suite = suite_create("system: handover");
    TCase *tcase = scene_case(suite, "handover", handover_open);
    tcase_add_test(tcase, test_in_the_order_of_asking_without_redis);
    tcase_add_test(tcase, test_in_the_order_of_arrival);
    tcase_add_test(tcase, test_in_the_order_of_asking_while_acquiring);
    tcase_add_test(tcase, test_who_unlocks_and_asks_again_stands_at_the_end);
    tcase_add_test(tcase, test_who_leaves_the_queue_leaves_no_trace);
    tcase_add_test(tcase, test_cancel_races_with_the_hand_over);
    tcase_add_test(tcase, test_cancel_races_with_the_attempt);
    tcase_add_test(tcase, test_wait_is_over_as_the_lock_is_handed_over);
    tcase_add_test(tcase, test_wait_is_over_as_redis_grants);
    tcase_add_test(tcase, test_second_unlock_is_not_the_next_holders);
    tcase_add_test(tcase, test_fences_grow_over_10000_handovers);
    tcase_add_test(tcase, test_fences_grow_across_flushall);
    tcase_add_test(tcase, test_two_daemons_exclude_each_other);
    tcase_add_loop_test(tcase, test_fences_grow_over_two_daemons, 0, 2);
    return suite;
}
