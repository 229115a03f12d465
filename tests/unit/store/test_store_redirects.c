/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests commands that a cluster redirects to a master to which the daemon is not connected yet.
 * Both masters are fakes on the store's own loop, so the redirect always precedes the connection.
 */

#include "daemon/base/buf.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/slot.h"
#include "tests/lib/fake/script_reply.h"
#include "tests/lib/fixtures/store_stage.h"

#include <stdio.h>
#include <string.h>

Suite *test_store_redirects_suite(void);

enum { LEASE_ID = 1, TARGET_ROUTE_ID = ROUTE_ID_MIN + 1, N_KINDS = 5 };

static const enum effect_kind kinds[N_KINDS] = {FX_ACQUIRE, FX_RENEW, FX_RELEASE, FX_QUERY,
                                                FX_FORCE};

/* The master that redirects is store_stage.fake. */
static struct {
    char reply[64];
    int n_calls;
    bool names_target; /* the slot map gives the target all slots but the first */
} source;

static struct {
    struct fake_redis *fake;
    enum { TARGET_HEALTHY, TARGET_SILENT, TARGET_CLOSING } health;
    bool is_recovering;
    int n_calls, n_askings, n_roll_calls;
} target;

static void print_range(struct buf *out, int first, int last, const struct fake_redis *master)
{
    int port = fake_redis_port(master);
    buf_printf(out, "*3\r\n:%d\r\n:%d\r\n*3\r\n$9\r\n127.0.0.1\r\n:%d\r\n$5\r\n%05d\r\n", first,
               last, port, port);
}

static void reply_slots(struct fake_client *client)
{
    struct buf out;
    buf_init(&out);
    buf_printf(&out, "*2\r\n");
    print_range(&out, 0, 0, store_stage.fake);
    print_range(&out, 1, SLOT_COUNT - 1, source.names_target ? target.fake : store_stage.fake);
    fake_reply_bytes(client, buf_bytes(&out), out.len);
    buf_deinit(&out);
}

static bool on_source_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    (void)ctx;
    if (argc == 2 && strcmp(argv[1], "SLOTS") == 0) {
        reply_slots(client);
        return true;
    }
    if (strcmp(argv[0], "EVALSHA") == 0) {
        source.n_calls++;
        fake_reply(client, script_reply(source.reply));
        return true;
    }
    return false;
}

/* An error is the one reply that fits every kind of command. */
static bool on_target_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    (void)ctx;
    if (target.health == TARGET_CLOSING) {
        fake_client_close(client);
    }
    if (target.health != TARGET_HEALTHY) {
        return true;
    }
    target.n_askings += strcmp(argv[0], "ASKING") == 0;
    if (strcmp(argv[0], "EVALSHA") != 0 || argc == 3) { /* the handshake's calls have no keys */
        return false;
    }
    if (strcmp(argv[3], "pre:key") == 0) {
        target.n_calls++;
        fake_reply(client, "-ERR from the target\r\n");
    } else {
        target.n_roll_calls++;
        fake_reply(client, target.is_recovering ? "*10\r\n:1\r\n" : "*10\r\n:0\r\n");
        fake_reply(client, ":1\r\n:0\r\n:1\r\n:0\r\n$0\r\n\r\n:0\r\n:0\r\n:1\r\n$0\r\n\r\n");
    }
    return true;
}

#define FLUSH_UNTIL(condition)                                                           \
    for (store_flush(store_stage.store); !(condition); store_flush(store_stage.store)) { \
        (void)uv_run(&store_stage.loop, UV_RUN_ONCE);                                    \
    }

static void call_roll(uint32_t route_id)
{
    struct effect effect = {.kind = FX_ROLL_CALL,
                            .roll_call = {.route_id = route_id, .version = "0"}};
    store_carry_out(store_stage.store, &effect);
}

static void set_up(void)
{
    store_stage_open_loop();
    store_stage.fake = fake_redis_open(&store_stage.loop, NULL, on_source_command, NULL);
    target.fake = fake_redis_open(&store_stage.loop, NULL, on_target_command, NULL);
    fake_redis_show_probes(target.fake);
    store_stage.follows_redirects = true;
    store_stage.config.cluster =
        (struct host_ports){.n = 1, .list = {{"127.0.0.1", fake_redis_port(store_stage.fake)}}};
    store_stage_open_server(NULL);
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
    server_route(store_stage.server, ROUTE_ID_MIN)->has_called = true;
    (void)snprintf(source.reply, sizeof(source.reply), "ours fence=1");
    store_stage_order(FX_ACQUIRE, LEASE_ID, 1);
    store_stage_until_seen(1);
    store_stage.n_seen = source.n_calls = 0;
}

static void tear_down(void)
{
    fake_redis_close(target.fake);
    store_stage_close();
}

static void order_redirected(enum effect_kind kind, const char *redirect)
{
    (void)snprintf(source.reply, sizeof(source.reply), "-%s %u 127.0.0.1:%d\r\n", redirect,
                   slot_of("pre:key", strlen("pre:key")), fake_redis_port(target.fake));
    store_stage_order(kind, LEASE_ID, 2);
}

static void expect_answer(int i, const char *part)
{
    FLUSH_UNTIL(store_stage.n_seen > i);
    const char *text = store_stage.seen[i].text;
    ck_assert_msg(strstr(text, part) != NULL, "expected \"%s\" in \"%s\"", part, text);
}

START_TEST(ask_waits_for_the_connection)
{
    bool is_attempt = kinds[_i] == FX_ACQUIRE; /* it might arrive after a move has lost the key */
    order_redirected(kinds[_i], "ASK");
    expect_answer(0, is_attempt ? "migrating" : "from the target");
    ck_assert_int_eq(target.n_askings, !is_attempt);
}
END_TEST

/* The slot map lags behind the redirect. */
START_TEST(moved_waits_for_the_slot_map_and_the_connection)
{
    bool needs_roll_call = kinds[_i] == FX_ACQUIRE || kinds[_i] == FX_RENEW;
    order_redirected(kinds[_i], "MOVED");
    FLUSH_UNTIL(source.n_calls >= 2 || store_stage.n_seen > 0);
    source.names_target = true;
    if (needs_roll_call) {
        FLUSH_UNTIL(store_stage.stats.redis_connects == 2);
        call_roll(TARGET_ROUTE_ID);
    }
    FLUSH_UNTIL(store_is_idle(store_stage.store));
    if (kinds[_i] == FX_ACQUIRE) { /* the core repeats it when the holders have restored the key */
        ck_assert(store_stage_outcome(1)->needs_roll_call);
        ck_assert_uint_eq(store_stage_outcome(1)->by_route_id, TARGET_ROUTE_ID);
        ck_assert_int_eq(target.n_calls, 0);
    } else {
        expect_answer(target.n_roll_calls, "from the target");
    }
    ck_assert_int_eq(target.n_askings, 0);
}
END_TEST

START_TEST(an_attempt_returns_to_the_core_during_a_recovery)
{
    target.is_recovering = true;
    order_redirected(FX_ACQUIRE, "MOVED");
    source.names_target = true;
    FLUSH_UNTIL(store_stage.stats.redis_connects == 2);
    call_roll(TARGET_ROUTE_ID);
    FLUSH_UNTIL(store_is_idle(store_stage.store));
    ck_assert(store_stage_outcome(1)->needs_roll_call);
    ck_assert_uint_eq(store_stage_outcome(1)->by_route_id, TARGET_ROUTE_ID);
    ck_assert_int_eq(target.n_calls, 0);
}
END_TEST

static bool is_routed_to_target(void)
{
    int64_t moved_at_ms;
    return store_route_id(store_stage.store, "key", 3, &moved_at_ms) == TARGET_ROUTE_ID;
}

START_TEST(a_query_waits_for_a_master_from_the_slot_map)
{
    source.names_target = true;
    server_hurry(store_stage.server);
    STORE_STAGE_UNTIL(is_routed_to_target());
    store_stage_order(FX_QUERY, 0, 2);
    expect_answer(0, "from the target");
}
END_TEST

START_TEST(only_some_queries_wait)
{
    enum { N_WAITING = 48 };
    target.health = TARGET_SILENT;
    source.names_target = true;
    server_hurry(store_stage.server);
    STORE_STAGE_UNTIL(is_routed_to_target());
    for (int i = 0; i < N_WAITING + 1; i++) {
        store_stage_order(FX_QUERY, 0, 2 + i);
    }
    store_flush(store_stage.store);
    ck_assert_int_eq(store_stage.n_seen, 1);
}
END_TEST

START_TEST(a_clone_drops_its_waiting_release)
{
    target.health = TARGET_SILENT;
    order_redirected(FX_RELEASE, "ASK");
    FLUSH_UNTIL(fake_redis_n_clients(target.fake) > 0);
    store_rename(store_stage.store, "00000000-0000-4000-8000-000000000002");
    ck_assert(store_is_idle(store_stage.store));
    expect_answer(0, "slot is migrating");
}
END_TEST

START_TEST(a_waiting_renewal_does_not_follow_its_release)
{
    order_redirected(FX_RENEW, "ASK");
    store_stage_order(FX_RELEASE, LEASE_ID, 3);
    expect_answer(0, "slot is migrating");
    expect_answer(1, "from the target");
    ck_assert_int_eq(target.n_calls, 1);
}
END_TEST

START_TEST(a_failed_connection_ends_the_wait)
{
    target.health = TARGET_CLOSING;
    order_redirected(FX_QUERY, "ASK");
    expect_answer(0, "Redis at 127.0.0.1:");
}
END_TEST

/* The source's link keeps its long timeout, so only the wait can run out. */
START_TEST(the_wait_has_a_timeout)
{
    struct link_config patient = store_stage.config.link;
    store_stage.config.link.timeout_ms = 20;
    server_reconfigure(store_stage.server, &store_stage.config);
    link_reconfigure(server_route(store_stage.server, ROUTE_ID_MIN)->link, &patient);
    target.health = TARGET_SILENT;
    order_redirected(FX_QUERY, _i == 0 ? "ASK" : "MOVED");
    expect_answer(0, "no answer from the key's master in time");
}
END_TEST

START_TEST(the_store_can_close_during_the_wait)
{
    target.health = TARGET_SILENT;
    order_redirected(FX_RELEASE, "ASK");
    FLUSH_UNTIL(fake_redis_n_clients(target.fake) > 0);
    ck_assert(!store_is_idle(store_stage.store));
}
END_TEST

START_TEST(an_unusable_redirect_is_not_quoted)
{
    (void)snprintf(source.reply, sizeof(source.reply), _i == 0 ? "-ASK 1 ?:1\r\n" : "-MOVED 1\r\n");
    store_stage_order(FX_ACQUIRE, LEASE_ID, 2);
    expect_answer(0, "slot is migrating");
}
END_TEST

Suite *test_store_redirects_suite(void)
{
    Suite *suite = suite_create("store redirects");
    TCase *tcase = tcase_create("fake");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, ask_waits_for_the_connection, 0, N_KINDS);
    tcase_add_loop_test(tcase, moved_waits_for_the_slot_map_and_the_connection, 0, N_KINDS);
    tcase_add_test(tcase, an_attempt_returns_to_the_core_during_a_recovery);
    tcase_add_test(tcase, a_query_waits_for_a_master_from_the_slot_map);
    tcase_add_test(tcase, only_some_queries_wait);
    tcase_add_test(tcase, a_clone_drops_its_waiting_release);
    tcase_add_test(tcase, a_waiting_renewal_does_not_follow_its_release);
    tcase_add_test(tcase, a_failed_connection_ends_the_wait);
    tcase_add_loop_test(tcase, the_wait_has_a_timeout, 0, 2);
    tcase_add_test(tcase, the_store_can_close_during_the_wait);
    tcase_add_loop_test(tcase, an_unusable_redirect_is_not_quoted, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
