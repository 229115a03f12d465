/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the script that renews many locks, in a real Redis: which it renews, for how long, and
 * what it reports of the others.
 */

#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>

Suite *test_renew_suite(void);

static struct redis_server *server;
static redisContext *conn;

static void set_up(void)
{
    server = script_stage_start_server();
    conn = redisConnectUnix(redis_server_socket(server));
}

static void tear_down(void)
{
    redisFree(conn);
    redis_server_stop(server);
}

static long long ask(const char *command)
{
    redisReply *reply = redisCommand(conn, command);
    ck_assert_ptr_nonnull(reply);
    long long integer = reply->integer;
    freeReplyObject(reply);
    return integer;
}

/* Renews a, whose queue is q, and b, for 10 and 20 seconds. */
static const char *renew(void)
{
    return script_stage_call(conn, SCRIPT_REFRESH,
                             "5 a b q r rlockd:fence ours 10000 0 extend mine 20000 0 extend");
}

static const struct {
    const char *before; /* something that was done to the locks; NULL: nothing */
    const char *reply;
    long long a_min, a_max; /* the expiry of a afterwards */
    long long b_min, b_max;
} rows[] = {
    {NULL, "ours\nours", 9000, 10000, 19000, 20000},
    {"PEXPIRE a 30000", "ours\nours", 29000, 30000, 19000, 20000}, /* it is never shortened */
    {"PERSIST b", "ours\nours", 9000, 10000, 19000, 20000},
    {"SET a theirs PX 5000", "taken\nours", 0, 5000, 19000, 20000},
    {"SET b theirs PX 5000", "ours\ntaken", 9000, 10000, 0, 5000},
    {"DEL b", "ours\ngone", 9000, 10000, -2, -2},
    {"ZADD q 1 another", "ours waiting=1\nours", 9000, 10000, 19000, 20000},
    {"ZADD r 1 another", "ours\nours waiting=1", 9000, 10000, 19000, 20000},
    {"SET q text", "ours\nours", 9000, 10000, 19000, 20000},
};

START_TEST(test_locks_are_renewed)
{
    ask("SET a ours PX 5000");
    ask("SET b mine PX 5000");
    if (rows[_i].before != NULL) {
        ask(rows[_i].before);
    }
    ck_assert_str_eq(renew(), rows[_i].reply);
    long long a_ms = ask("PTTL a"), b_ms = ask("PTTL b");
    ck_assert(a_ms >= rows[_i].a_min && a_ms <= rows[_i].a_max);
    ck_assert(b_ms >= rows[_i].b_min && b_ms <= rows[_i].b_max);
}
END_TEST

/* No lock counts as renewed by a replica, which may lack what the master has. */
START_TEST(test_a_replica_renews_nothing)
{
    ask("SET a ours PX 5000");
    ask("SET b mine PX 30000");
    freeReplyObject(redisCommand(conn, "REPLICAOF 127.0.0.1 %d", port_reserve()));
    renew();
    script_stage_expect_error(0, "READONLY");
    script_stage_expect_error(1, "READONLY");
}
END_TEST

Suite *test_renew_suite(void)
{
    Suite *suite = suite_create("renew");
    TCase *tcase = tcase_create("renew");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_locks_are_renewed, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_test(tcase, test_a_replica_renews_nothing);
    suite_add_tcase(suite, tcase);
    return suite;
}
