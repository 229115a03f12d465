/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the link and the store with a real Redis that is killed, stopped, made a replica, or
 * forgets the scripts.
 */

#include "tests/lib/await.h"
#include "tests/lib/fixtures/link_stage.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/fixtures/store_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

static struct redis_server *server;

/* --- the link --------------------------------------------------------------------------------- */

START_TEST(test_link_comes_and_goes)
{
    server = redis_server_start(NULL);
    link_stage.config.unix_path = redis_server_socket(server);
    link_stage_open_up();
    ck_assert_uint_eq(strlen(link_stage.scripts[SCRIPT_LOCK].digest), 40);
    ck_assert_str_ne(link_stage.scripts[SCRIPT_LOCK].digest,
                     link_stage.scripts[SCRIPT_LOCK_SHARED].digest);
    ck_assert_int_eq(link_stage_ask("PING"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_replies == 1);

    redis_server_kill(server);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    redis_server_restart(server);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);

    /* Stopped: it takes connections, but says nothing. */
    link_stage.config.timeout_ms = link_stage.config.connect_timeout_ms = 100;
    link_reconfigure(link_stage.link, &link_stage.config);
    ck_assert_int_eq(kill(redis_server_pid(server), SIGSTOP), 0);
    command_await_stop(redis_server_pid(server));
    ck_assert_int_eq(link_stage_ask("PING"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    ck_assert_int_eq(link_stage.n_nulls + link_stage.n_replies, 2);
    link_stage.config.connect_timeout_ms = AWAIT_MS_MAX;
    link_reconfigure(link_stage.link, &link_stage.config);
    ck_assert_int_eq(kill(redis_server_pid(server), SIGCONT), 0);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    redis_server_stop(server);
}
END_TEST

/* Redis has all scripts but the first. The calls that ask for them leave no trace. */
START_TEST(test_only_missing_scripts_are_loaded)
{
    server = redis_server_start(NULL);
    struct redisContext *probe = probe_open(redis_server_socket(server));
    for (int i = 1; i < N_SCRIPTS; i++) {
        probe_do(probe, "SCRIPT LOAD %s", link_stage.scripts[i].text);
    }
    link_stage.config.unix_path = redis_server_socket(server);
    link_stage_open_up();
    /* five times INFO, ROLE and twice CLIENT; a call for each script; one SCRIPT LOAD */
    ck_assert_uint_eq(link_stage.stats.redis_commands, 8 + N_SCRIPTS + 1);
    for (int i = 0; i < N_SCRIPTS; i++) {
        ck_assert_int_eq(probe_do(probe, "EVALSHA %s 0", link_stage.scripts[i].digest), 0);
    }
    ck_assert_int_eq(probe_do(probe, "DBSIZE"), 0);
    probe_close(probe);
    redis_server_stop(server);
}
END_TEST

START_TEST(test_link_to_a_replica)
{
    char port[8], reason[96];
    snprintf(port, sizeof(port), "%d", port_reserve());
    snprintf(reason, sizeof(reason), "Redis is a replica, not a master; the master is 127.0.0.1:%s",
             port);
    server = redis_server_start("--replicaof", "127.0.0.1", port, NULL);
    link_stage.config.unix_path = redis_server_socket(server);
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    ck_assert_str_eq(link_stage.text, link_stage_failure("cannot use", reason));
    redis_server_stop(server);
}
END_TEST

/* --- the store -------------------------------------------------------------------------------- */

static void real_open_store(void)
{
    store_stage_open_loop();
    server = script_stage_start_server();
    redisContext *conn = redisConnectUnix(redis_server_socket(server));
    /* A roll call does the same. */
    freeReplyObject(redisCommand(conn, "MSET rlockd:fence 1 rlockd:history %s", "clear 1 a"));
    redisFree(conn);
    store_stage_open_server(redis_server_socket(server));
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
}

static void real_close_store(void)
{
    store_stage_close();
    redis_server_stop(server);
}

static enum answer real_ask(enum effect_kind kind, uint64_t lease_id)
{
    int before = store_stage.n_seen;
    store_stage_order(kind, lease_id, 1);
    store_stage_until_seen(before + 1);
    return kind == FX_QUERY || kind == FX_FORCE ? store_stage.seen[before].event.queried.answer
                                                : store_stage_outcome(before)->answer;
}

START_TEST(test_store_cycle)
{
    ck_assert_int_eq(real_ask(FX_QUERY, 0), ANSWER_GONE);
    ck_assert_int_eq(real_ask(FX_ACQUIRE, 1), ANSWER_OURS);
    int64_t first = store_stage_outcome(1)->fence_first;
    ck_assert_int_eq(real_ask(FX_ACQUIRE, 1), ANSWER_OURS);
    ck_assert_int_ge(store_stage_outcome(2)->fence_first, first + 64);
    ck_assert_int_eq(real_ask(FX_ACQUIRE, 2), ANSWER_TAKEN);
    ck_assert_int_gt(store_stage_outcome(3)->remaining_ms, 20000);
    ck_assert_int_eq(real_ask(FX_RENEW, 1), ANSWER_OURS);
    ck_assert_int_eq(real_ask(FX_RENEW, 2), ANSWER_TAKEN);
    ck_assert_int_eq(real_ask(FX_RELEASE, 2), ANSWER_TAKEN);
    ck_assert_int_eq(real_ask(FX_QUERY, 0), ANSWER_TAKEN);
    ck_assert_int_eq(real_ask(FX_RELEASE, 1), ANSWER_OURS);
    ck_assert_int_eq(real_ask(FX_RELEASE, 1), ANSWER_GONE);
    ck_assert_int_eq(real_ask(FX_RENEW, 1), ANSWER_GONE);
    ck_assert_int_eq(real_ask(FX_ACQUIRE, 2), ANSWER_OURS);
    ck_assert_int_eq(real_ask(FX_FORCE, 0), ANSWER_OURS);
    ck_assert_int_eq(real_ask(FX_FORCE, 0), ANSWER_GONE);
}
END_TEST

START_TEST(test_store_script_flush)
{
    redisContext *probe = redisConnectUnix(redis_server_socket(server));
    int n_ours = 0;
    for (int i = 0; i < 500; i++) {
        char key[32];
        if (i % 100 == 50) {
            freeReplyObject(redisCommand(probe, "SCRIPT FLUSH"));
        }
        snprintf(key, sizeof(key), "key %d", i);
        store_stage_order_key(FX_ACQUIRE, (uint64_t)i + 1, (uint64_t)i + 1, key);
        if (i % 10 == 0) {
            (void)uv_run(&store_stage.loop, UV_RUN_NOWAIT);
        }
    }
    store_stage_until_seen(500);
    for (int i = 0; i < 500; i++) {
        n_ours += store_stage_outcome(i)->answer == ANSWER_OURS;
    }
    ck_assert_int_eq(n_ours, 500);
    redisFree(probe);
}
END_TEST

START_TEST(test_store_becomes_replica)
{
    redisContext *probe = redisConnectUnix(redis_server_socket(server));
    ck_assert_int_eq(real_ask(FX_ACQUIRE, 1), ANSWER_OURS);
    freeReplyObject(redisCommand(probe, "REPLICAOF 127.0.0.1 %d", port_reserve()));
    ck_assert_int_eq(real_ask(FX_RENEW, 1), ANSWER_TRANSIENT);
    STORE_STAGE_UNTIL(store_stage.state == LINK_DOWN);
    freeReplyObject(redisCommand(probe, "REPLICAOF NO ONE"));
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
    ck_assert_int_eq(real_ask(FX_RENEW, 1), ANSWER_OURS);
    redisFree(probe);
}
END_TEST

Suite *test_real_redis_suite(void);
Suite *test_real_redis_suite(void)
{
    Suite *suite = suite_create("real_redis");
    TCase *tcase = tcase_create("link");
    tcase_add_checked_fixture(tcase, link_stage_open, link_stage_close);
    tcase_add_test(tcase, test_link_comes_and_goes);
    tcase_add_test(tcase, test_only_missing_scripts_are_loaded);
    tcase_add_test(tcase, test_link_to_a_replica);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("store");
    tcase_add_checked_fixture(tcase, real_open_store, real_close_store);
    tcase_add_test(tcase, test_store_cycle);
    tcase_add_test(tcase, test_store_script_flush);
    tcase_add_test(tcase, test_store_becomes_replica);
    suite_add_tcase(suite, tcase);
    return suite;
}
