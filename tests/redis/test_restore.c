/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the script that sets a lease again, in a real Redis: during which doubt, and in place of
 * what.
 */

#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <string.h>

Suite *test_restore_suite(void);

#define OURS "11111111-1111-4111-8111-111111111111/aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa"
#define THEIRS "22222222-1111-4111-8111-111111111111/bbbbbbbb-aaaa-4aaa-8aaa-aaaaaaaaaaaa"
#define RESTING "rlockd:resting/" OURS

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

/* The lease lasts 10 s, and was sent for the doubt with version 7. */
static const struct {
    const char *history, *before; /* NULL: there is no such key */
    const char *rests;            /* "2": the key rests; "1": its rest is about to end */
    const char *line;
    const char *after;
} cases[] = {
    {"doubt 7 a", NULL, "0", "ours", OURS},
    {"doubt 7 a", OURS, "0", "ours", OURS},
    {"doubt 7 a", THEIRS, "0", "ours", OURS},
    {"doubt 7 a", RESTING, "0", "ours", OURS},
    {"doubt 7 a", "rlockd:resting " OURS, "0", "taken revoked=1", "rlockd:resting " OURS},
    {"doubt 7 a", "rlockd:resting " THEIRS, "0", "ours", OURS},
    {"doubt 7 a", "a program", "0", "taken", "a program"},
    {"clear 7 a", THEIRS, "0", "gone", THEIRS},
    {"doubt 8 a", THEIRS, "0", "gone", THEIRS},
    {NULL, NULL, "0", "gone", NULL},
    {"doubt 7 a", NULL, "1", "ours", RESTING},
    {"doubt 7 a", OURS, "1", "ours", RESTING},
    {"doubt 7 a", THEIRS, "1", "ours", THEIRS},
    {"doubt 7 a", THEIRS, "2", "ours", RESTING},
    {"doubt 7 a", "a program", "1", "taken", "a program"},
    {"doubt 7 a", "a program that has a slash as byte37/", "0", "taken",
     "a program that has a slash as byte37/"},
    {"doubt 7 a b intact", NULL, "0", "ours", OURS},
    {"doubt 7 a b intact", OURS, "0", "ours", OURS},
    {"doubt 7 a b intact", THEIRS, "0", "taken", THEIRS},
    {"doubt 7 a b intact", "rlockd:resting/" THEIRS, "0", "taken", "rlockd:resting/" THEIRS},
    {"doubt 7 a b intact", NULL, "1", "ours", RESTING},
};

static void set(const char *key, const char *value)
{
    if (value != NULL) {
        freeReplyObject(redisCommand(conn, "SET %s %s PX 5000", key, value));
    }
}

START_TEST(test_a_lease_is_set_again)
{
    set("rlockd:history", cases[_i].history);
    set("k", cases[_i].before);
    const char *line = script_stage_call(
        conn, SCRIPT_RESTORE, "2 k rlockd:history %s 10000 7 0 0 %s 0", OURS, cases[_i].rests);
    ck_assert_str_eq(line, cases[_i].line);
    redisReply *reply = redisCommand(conn, "GET k");
    ck_assert_pstr_eq(reply->str, cases[_i].after);
    freeReplyObject(reply);
    reply = redisCommand(conn, "PTTL k");
    bool keeps_key = strcmp(line, "ours") == 0 || strcmp(line, "taken revoked=1") == 0;
    ck_assert_int_eq(reply->integer > 5000, keeps_key);
    freeReplyObject(reply);
}
END_TEST

/* Redis goes on from the moment when the key was offered to this host: the key has the bare value.
 * As such it would count as an offer, and not as the lease that it has become. */
START_TEST(test_permits_that_were_offered_are_set_again)
{
    set("rlockd:history", "doubt 7 a");
    set("k", OURS ":limit");
    const char *line = script_stage_call(conn, SCRIPT_RESTORE,
                                         "1 k %s 1000 7 2 99 0 3 rlockd:history", OURS ":limit");
    ck_assert_str_eq(line, "ours permits=2");
    redisReply *reply = redisCommand(conn, "GET k");
    ck_assert(strncmp(reply->str, "rlockd:limit " OURS ":limit 2 ",
                      strlen("rlockd:limit " OURS ":limit 2 ")) == 0);
    freeReplyObject(reply);
}
END_TEST

#define THEIR_PERMITS "rlockd:limit " THEIRS ":limit 2 99999999999999 1,"

/* Another daemon has acquired two of three permits while the caller was late. */
START_TEST(test_a_late_daemon_leaves_its_successors_alone)
{
    static const struct {
        const char *value;
        int n_permits, rests, limit;
        const char *line;
        bool is_unchanged;
    } rows[] = {
        {OURS ":limit", 1, 0, 3, "ours permits=1", false},
        {OURS ":limit", 2, 0, 3, "taken", true},
        {OURS ":shared", 1, 0, 0, "taken", true},
        {OURS, 0, 2, 0, "taken", true},
    };
    set("rlockd:history", "doubt 7 a b intact");
    set("k", THEIR_PERMITS);
    const char *line =
        script_stage_call(conn, SCRIPT_RESTORE, "2 k rlockd:history %s 1000 7 %d 99 %d %d",
                          rows[_i].value, rows[_i].n_permits, rows[_i].rests, rows[_i].limit);
    ck_assert_str_eq(line, rows[_i].line);
    redisReply *reply = redisCommand(conn, "GET k");
    ck_assert_ptr_eq(strstr(reply->str, THEIR_PERMITS), reply->str);
    ck_assert_int_eq(strcmp(reply->str, THEIR_PERMITS) == 0, rows[_i].is_unchanged);
    freeReplyObject(reply);
}
END_TEST

/* The evicted permits were offered to a host, which accepts them only within the limit. */
START_TEST(test_an_offer_is_no_successor)
{
    set("rlockd:history", "doubt 7 a b intact");
    set("k", "rlockd:limit " THEIRS ":limit 3 99999999999999 0,");
    const char *line = script_stage_call(conn, SCRIPT_RESTORE,
                                         "2 k rlockd:history %s 1000 7 2 99 0 3", OURS ":limit");
    ck_assert_str_eq(line, "ours permits=2");
}
END_TEST

#define OUR_PERMITS OURS ":limit 1 99999999999999 1,"

/* The key keeps the mark of a force_unlock, which protects the other holder, and our later end. */
START_TEST(test_nothing_that_redis_has_of_our_permits_is_undone)
{
    static const char *const texts[] = {"rlockd:resting " THEIR_PERMITS " " OUR_PERMITS,
                                        THEIR_PERMITS " " OUR_PERMITS};
    set("rlockd:history", "doubt 7 a");
    set("k", texts[_i]);
    const char *line = script_stage_call(conn, SCRIPT_RESTORE,
                                         "2 k rlockd:history %s 1000 7 1 1 0 3", OURS ":limit");
    ck_assert_str_eq(line, _i == 0 ? "taken revoked=1" : "ours permits=1");
    redisReply *reply = redisCommand(conn, "GET k");
    ck_assert_str_eq(reply->str, texts[_i]);
    freeReplyObject(reply);
}
END_TEST

/* Old data has the mark of a force_unlock, with an offer to this host that has long expired. The
 * host has acquired its permit after that. */
START_TEST(test_an_old_mark_takes_no_permit_from_a_successor)
{
    set("rlockd:history", "doubt 7 a");
    set("k", "rlockd:resting " THEIR_PERMITS " " OURS ":limit 1 1000 0,");
    const char *line = script_stage_call(conn, SCRIPT_RESTORE,
                                         "2 k rlockd:history %s 1000 7 1 1 0 3", OURS ":limit");
    ck_assert_str_eq(line, "ours permits=1");
}
END_TEST

/* Old data has the mark with an earlier end than the holder relies on. The key must stay taken even
 * if the other revoked holder releases it. */
START_TEST(test_an_old_mark_lasts_as_long_as_the_permit)
{
    set("rlockd:history", "doubt 7 a");
    freeReplyObject(redisCommand(
        conn, "EVAL %s 1 k %s",
        "redis.call('SET', KEYS[1], ARGV[1]:format(redis.call('TIME')[1] + 3), 'PX', 3000)",
        "rlockd:resting " THEIR_PERMITS " " OURS ":limit 1 %d000 1,"));
    const char *line = script_stage_call(conn, SCRIPT_RESTORE,
                                         "2 k rlockd:history %s 10000 7 1 1 0 3", OURS ":limit");
    ck_assert_str_eq(line, "taken revoked=1");
    (void)script_stage_call(conn, SCRIPT_UNLOCK_SHARED, "1 k %s 0 3", THEIRS ":limit");
    script_stage_pass_ms(9000);
    redisReply *reply = redisCommand(conn, "EXISTS k");
    ck_assert_int_eq(reply->integer, 1);
    freeReplyObject(reply);
}
END_TEST

/* An error would keep the daemon from reporting, and from renewing its other leases. */
START_TEST(test_a_rest_that_has_just_ended)
{
    set("rlockd:history", "doubt 7 a");
    const char *line =
        script_stage_call(conn, SCRIPT_RESTORE, "2 k rlockd:history %s 0 7 0 0 1 0", OURS);
    ck_assert_str_eq(line, "ours");
}
END_TEST

/* With shards behind one address, the script cannot tell whether the other value is stale. */
START_TEST(test_without_a_history_nothing_is_replaced)
{
    set("k", _i == 0 ? NULL : THEIRS);
    const char *line = script_stage_call(conn, SCRIPT_RESTORE, "1 k %s 1000 7 0 0 0 0", OURS);
    ck_assert_str_eq(line, _i == 0 ? "ours" : "taken");
    redisReply *reply = redisCommand(conn, "GET k");
    ck_assert_str_eq(reply->str, _i == 0 ? OURS : THEIRS);
    freeReplyObject(reply);
}
END_TEST

/* Reading a key of another type fails, as does reading a key whose slot has left the master. */
START_TEST(test_an_unreadable_history_asks_for_a_roll_call)
{
    freeReplyObject(redisCommand(conn, "HSET history field value"));
    const char *line =
        script_stage_call(conn, SCRIPT_RESTORE, "1 k %s 1000 7 0 0 0 0 history", OURS);
    ck_assert_str_eq(line, "gone");
}
END_TEST

Suite *test_restore_suite(void)
{
    Suite *suite = suite_create("restore");
    TCase *tcase = tcase_create("restore");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_a_lease_is_set_again, 0, sizeof(cases) / sizeof(cases[0]));
    tcase_add_test(tcase, test_permits_that_were_offered_are_set_again);
    tcase_add_loop_test(tcase, test_a_late_daemon_leaves_its_successors_alone, 0, 4);
    tcase_add_test(tcase, test_an_offer_is_no_successor);
    tcase_add_loop_test(tcase, test_nothing_that_redis_has_of_our_permits_is_undone, 0, 2);
    tcase_add_test(tcase, test_an_old_mark_takes_no_permit_from_a_successor);
    tcase_add_test(tcase, test_an_old_mark_lasts_as_long_as_the_permit);
    tcase_add_loop_test(tcase, test_without_a_history_nothing_is_replaced, 0, 2);
    tcase_add_test(tcase, test_a_rest_that_has_just_ended);
    tcase_add_test(tcase, test_an_unreadable_history_asks_for_a_roll_call);
    suite_add_tcase(suite, tcase);
    return suite;
}
