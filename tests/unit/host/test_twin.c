/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the detection of twins: two detectors on one channel, on a virtual clock. The test decides
 * when each message arrives.
 */

#include "daemon/survive/twin.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_twin_suite(void);

#define INSTANCE "22222222-2222-8222-8222-222222222222"
#define ID_BEGIN "{\"jsonrpc\":\"2.0\",\"id\":\"" INSTANCE

enum { MESSAGES_MAX = 64, MESSAGE_CAP = 256, START_MS = 5000, MASTERS = 3 };

struct host {
    struct twin twin;
    size_t n_read; /* messages of the channel that it has received or missed */
    int n_clear;
    int n_taken;
};

static char channel[MESSAGES_MAX][MESSAGE_CAP];
static size_t n_messages;
static uint64_t n_draws;
static int64_t now_ms;
static struct host first;
static struct host second;

static void on_draw(void *ctx, uint64_t ret[2])
{
    (void)ctx;
    ret[0] = 0;
    ret[1] = ++n_draws;
}

static void on_publish(void *ctx, uint32_t route_id, const char *text, size_t len)
{
    (void)ctx;
    (void)route_id;
    ck_assert_uint_lt(n_messages, MESSAGES_MAX);
    (void)snprintf(channel[n_messages++], MESSAGE_CAP, "%.*s", (int)len, text);
}

static void on_clear(void *ctx, uint32_t route_id)
{
    struct host *host = ctx;
    (void)route_id;
    host->n_clear++;
}

static void on_taken(void *ctx)
{
    struct host *host = ctx;
    host->n_taken++;
}

static void start(struct host *host)
{
    const struct twin_sinks sinks = {on_draw, on_publish, on_clear, on_taken, host};
    twin_deinit(&host->twin);
    *host = (struct host){.n_read = n_messages};
    twin_init(&host->twin, INSTANCE, &sinks, now_ms);
}

static void connect_to(struct host *host, uint32_t route_id)
{
    twin_on_link(&host->twin, route_id, /* is_up= */ true, /* is_subscribed= */ true, now_ms);
}

static void disconnect(struct host *host)
{
    twin_on_link(&host->twin, 1, /* is_up= */ false, /* is_subscribed= */ false, now_ms);
}

static bool hear(struct host *host, const char *text)
{
    return twin_on_message(&host->twin, text, strlen(text), now_ms);
}

/* Delivers each message `n_copies` times, as a cluster with that many masters does. */
static void deliver(struct host *host, int n_copies)
{
    for (; host->n_read < n_messages; host->n_read++) {
        for (int i = 0; i < n_copies; i++) {
            ck_assert(hear(host, channel[host->n_read]));
        }
    }
}

static void deliver_to_both(void)
{
    while (first.n_read < n_messages || second.n_read < n_messages) {
        deliver(&first, 1);
        deliver(&second, 1);
    }
}

/* The second host becomes a copy of the first one's memory. */
static void snapshot(void)
{
    start(&second);
    connect_to(&second, 1); /* allocates the route */
    n_messages--;
    struct twin copy = first.twin;
    copy.sinks.ctx = &second;
    copy.routes = second.twin.routes;
    copy.routes[0] = first.twin.routes[0];
    second.twin = copy;
}

static void set_up(void)
{
    n_messages = 0;
    n_draws = 0;
    now_ms = START_MS;
    start(&first);
}

static void tear_down(void)
{
    twin_deinit(&first.twin);
    twin_deinit(&second.twin);
    first = second = (struct host){0};
}

/* --- who keeps the name ----------------------------------------------------------------------- */

START_TEST(test_later_daemon_yields_although_it_is_older)
{
    start(&second);
    now_ms += 60000;
    start(&first);
    connect_to(&first, 1);
    deliver(&first, 1);
    now_ms += TWIN_SAME_MOMENT_MS;
    second.n_read = n_messages;
    connect_to(&second, 1);
    deliver_to_both();
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

/* The bits of the index choose who probes first, and whether the other daemon misses that probe. */
START_TEST(test_younger_daemon_yields_at_the_same_moment)
{
    struct host *early = (_i & 1) != 0 ? &first : &second;
    struct host *late = early == &first ? &second : &first;
    bool is_missed = (_i & 2) != 0;
    now_ms += 100;
    start(&second);
    connect_to(early, 1);
    late->n_read = is_missed ? n_messages : 0;
    connect_to(late, 1);
    deliver_to_both();
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

/* Two copies of one snapshot are resumed together. */
START_TEST(test_daemons_of_the_same_age_do_not_both_keep_the_name)
{
    start(&second);
    connect_to(&first, 1);
    connect_to(&second, 1);
    now_ms += _i;
    deliver_to_both();
    ck_assert_int_ge(first.n_taken + second.n_taken, 1);
}
END_TEST

/* The original had just started when it probed, and the clone has needed longer to connect. */
START_TEST(test_present_age_counts)
{
    connect_to(&first, 1);
    now_ms += 300;
    start(&second);
    now_ms += 300;
    connect_to(&second, 1);
    deliver_to_both();
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

/* The clone has the original's nonce in its memory, and must not use it. */
START_TEST(test_memory_snapshot)
{
    connect_to(&first, 1);
    deliver(&first, 1);
    now_ms += 60000;
    snapshot();
    disconnect(&second);
    connect_to(&second, 1);
    deliver_to_both();
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

/* The answer was lost with the connection, and the other daemon repeats the same probe. */
START_TEST(test_probe_is_answered_again_after_a_reconnect)
{
    connect_to(&first, 1);
    now_ms += 100;
    start(&second);
    connect_to(&second, 1);
    deliver(&first, 1);
    second.n_read = n_messages;
    disconnect(&first);
    connect_to(&first, 1);
    deliver_to_both();
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

START_TEST(test_an_error_counts_as_an_answer)
{
    connect_to(&first, 1);
    ck_assert_str_eq(channel[0], "ask " ID_BEGIN
                                 " 0 00000000000000000000000000000001 0\",\"method\":\"probe\"}");
    ck_assert(hear(&first, "answer 81234 " ID_BEGIN
                           " 0 00000000000000000000000000000001 0\",\"error\":{\"code\":-32601}}"));
    ck_assert_int_eq(first.n_taken, 1);
}
END_TEST

/* --- no twin ---------------------------------------------------------------------------------- */

START_TEST(test_own_probes_of_earlier_connections)
{
    for (int i = 0; i < 3; i++) {
        disconnect(&first);
        connect_to(&first, 1);
        twin_on_subscribed(&first.twin, 1, now_ms);
        now_ms += _i * (int64_t)TWIN_SAME_MOMENT_MS;
    }
    deliver(&first, 1);
    ck_assert_int_eq(first.n_taken, 0);
}
END_TEST

/* The earlier run was older, so its probe would win a comparison. */
START_TEST(test_probe_of_an_earlier_run)
{
    now_ms += 60000;
    connect_to(&first, 1);
    start(&first);
    first.n_read = 0;
    connect_to(&first, 1);
    deliver(&first, 1);
    ck_assert_int_eq(first.n_taken, 0);
}
END_TEST

START_TEST(test_cluster_needs_one_probe_for_each_master)
{
    for (uint32_t route_id = 1; route_id <= MASTERS; route_id++) {
        connect_to(&first, route_id);
    }
    deliver(&first, MASTERS);
    ck_assert_uint_eq(n_messages, MASTERS);
    now_ms += TWIN_SAME_MOMENT_MS;
    start(&second);
    connect_to(&second, 1);
    deliver(&first, MASTERS);
    ck_assert_uint_eq(n_messages, MASTERS + 2);
    deliver(&second, MASTERS);
    ck_assert_int_eq(first.n_taken, 0);
    ck_assert_int_eq(second.n_taken, 1);
}
END_TEST

START_TEST(test_other_messages_are_left_alone)
{
    static const char *const others[] = {
        "",
        "hosts",
        "ask ",
        "answer 0",
        "offer " ID_BEGIN " 0 00000000000000000000000000000001 0\"}",
        "answer 0 " ID_BEGIN,
        "answer 0 " ID_BEGIN " 17\",\"result\":null}",
        "answer 0 " ID_BEGIN " 0 0000000000000000000000000000001 0\"}",
        "answer 0 " ID_BEGIN " 0 00000000000000000000000000000001",
        "answer 0 " ID_BEGIN " 0 00000000000000000000000000000001 \"}",
        "ask " ID_BEGIN " 0 00000000000000000000000000000002 99999999999999999999\"}",
    };
    connect_to(&first, 1);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        ck_assert_msg(!hear(&first, others[i]), "%s", others[i]);
    }
    ck_assert_int_eq(first.n_taken, 0);
}
END_TEST

/* --- when the core can use a link ------------------------------------------------------------- */

START_TEST(test_only_subscriber_is_clear_at_once)
{
    twin_on_link(&first.twin, 1, /* is_up= */ true, /* is_subscribed= */ false, now_ms);
    ck_assert_uint_eq(n_messages, 0);
    twin_on_subscribed(&first.twin, 1, now_ms);
    ck_assert_int_eq(first.n_clear, 0);
    twin_on_count(&first.twin, 1, 1);
    ck_assert_int_eq(first.n_clear, 1);
    ck_assert_int_eq(twin_deadline(&first.twin), INT64_MAX);
    connect_to(&first, 1); /* reported again, after a replacement has failed */
    ck_assert_int_eq(first.n_clear, 2);
}
END_TEST

/* Another subscriber stays silent, or this daemon cannot subscribe. */
START_TEST(test_wait_is_bounded)
{
    twin_on_link(&first.twin, 1, /* is_up= */ true, /* is_subscribed= */ _i == 0, now_ms);
    twin_on_count(&first.twin, 1, 2);
    ck_assert_int_eq(twin_deadline(&first.twin), now_ms + TWIN_WAIT_MS);
    twin_tick(&first.twin, now_ms + TWIN_WAIT_MS - 1);
    ck_assert_int_eq(first.n_clear, 0);
    twin_tick(&first.twin, now_ms + TWIN_WAIT_MS);
    ck_assert_int_eq(first.n_clear, 1);
}
END_TEST

START_TEST(test_no_link_is_clear_before_the_new_name)
{
    now_ms += 100;
    start(&second);
    connect_to(&first, 1);
    connect_to(&second, 1);
    deliver_to_both();
    twin_tick(&second.twin, now_ms + TWIN_WAIT_MS);
    ck_assert_int_eq(second.n_clear, 0);
    twin_on_renamed(&second.twin);
    connect_to(&second, 1);
    twin_on_count(&second.twin, 1, 1);
    ck_assert_int_eq(second.n_clear, 1);
}
END_TEST

Suite *test_twin_suite(void)
{
    Suite *suite = suite_create("twin");
    TCase *tcase = tcase_create("twin");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_later_daemon_yields_although_it_is_older);
    tcase_add_loop_test(tcase, test_younger_daemon_yields_at_the_same_moment, 0, 4);
    tcase_add_loop_test(tcase, test_daemons_of_the_same_age_do_not_both_keep_the_name, 0, 2);
    tcase_add_test(tcase, test_present_age_counts);
    tcase_add_test(tcase, test_memory_snapshot);
    tcase_add_test(tcase, test_probe_is_answered_again_after_a_reconnect);
    tcase_add_test(tcase, test_an_error_counts_as_an_answer);
    tcase_add_loop_test(tcase, test_own_probes_of_earlier_connections, 0, 2);
    tcase_add_test(tcase, test_probe_of_an_earlier_run);
    tcase_add_test(tcase, test_cluster_needs_one_probe_for_each_master);
    tcase_add_test(tcase, test_other_messages_are_left_alone);
    tcase_add_test(tcase, test_only_subscriber_is_clear_at_once);
    tcase_add_loop_test(tcase, test_wait_is_bounded, 0, 2);
    tcase_add_test(tcase, test_no_link_is_clear_before_the_new_name);
    suite_add_tcase(suite, tcase);
    return suite;
}
