/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what the script of the roll call does when a daemon changes to another slot of a master
 * (daemon/redis/roll_call_slot.h). The script sees a slot only as the hash tag of its keys, so a
 * single server will do.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/await.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <string.h>

Suite *test_roll_call_slots_suite(void);

/* Daemons: the instance, and the window in ms. */
#define A "aaaaaaaa-1111-8111-8111-111111111111 600000"
#define B "bbbbbbbb-1111-8111-8111-111111111111 600000"
#define C "cccccccc-1111-8111-8111-111111111111 600000"

enum { CLEAR, RECOVERY, INTACT_RECOVERY };
enum { WAIT_MS = 601000 };

static struct redis_server *server;
static redisContext *conn;

struct answer {
    long long state, version, wait_ms, is_listed, server_id;
    char members[512], mark[64];
};

struct roll_call {
    int slot;
    const char *caller;
    long long version;            /* in which the caller has restored its leases; 0: it is new */
    const char *peers;            /* NULL: none */
    const struct answer *carried; /* from another slot; NULL: none */
};

static void set_up(void)
{
    server = script_stage_start_server();
    conn = probe_open(redis_server_socket(server));
}

static void tear_down(void)
{
    probe_close(conn);
    redis_server_stop(server);
}

static struct answer call(struct roll_call with)
{
    script_stage_pass_ms(1); /* a version is a time */
    struct script scripts[N_SCRIPTS];
    char carried[128] = "";
    script_table(scripts);
    if (with.carried != NULL) {
        snprintf(carried, sizeof(carried), "%s %lld %lld %s",
                 with.carried->state == CLEAR ? "clear" : "doubt", with.carried->version,
                 with.carried->server_id, with.carried->mark);
    }
    redisReply *reply =
        redisCommand(conn,
                     "EVAL %s 4 rlockd:history:{%d} rlockd:hosts:{%d} rlockd:fence:{%d} "
                     "rlockd:evicted:{%d} %s %lld 0 0 %s %s 0 0 %s",
                     scripts[SCRIPT_HOSTS].text, with.slot, with.slot, with.slot, with.slot,
                     with.caller, with.version, "", with.peers != NULL ? with.peers : "", carried);
    ck_assert_msg(reply->type == REDIS_REPLY_ARRAY, "%s", reply->str);
    struct answer answer = {
        .state = reply->element[0]->integer,
        .version = reply->element[1]->integer,
        .wait_ms = reply->element[2]->integer,
        .is_listed = reply->element[3]->integer,
        .server_id = reply->element[8]->integer,
    };
    snprintf(answer.members, sizeof(answer.members), "%s", reply->element[5]->str);
    snprintf(answer.mark, sizeof(answer.mark), "%s", reply->element[9]->str);
    freeReplyObject(reply);
    return answer;
}

/* A is alone on the list in that slot. */
static struct answer begin_in(int slot)
{
    struct answer answer = call((struct roll_call){.slot = slot, .caller = A});
    ck_assert_int_eq(answer.state, CLEAR);
    return answer;
}

/* A changes to the slot, and knows B. */
static struct answer change_to(int slot, const struct answer *last)
{
    return call((struct roll_call){
        .slot = slot, .caller = A, .version = last->version, .peers = B, .carried = last});
}

static void expect_continued(const struct answer *answer, const struct answer *last)
{
    ck_assert_int_eq(answer->state, CLEAR);
    ck_assert_int_eq(answer->version, last->version);
    ck_assert(answer->is_listed && strstr(answer->members, B) != NULL);
}

START_TEST(test_a_change_is_no_recovery)
{
    struct answer first = begin_in(1), second = change_to(2, &first);
    expect_continued(&second, &first);
    struct answer of_peer =
        call((struct roll_call){.slot = 2, .caller = B, .version = first.version});
    expect_continued(&of_peer, &first);
    struct answer back = change_to(1, &second);
    expect_continued(&back, &first);
}
END_TEST

START_TEST(test_a_change_is_a_recovery_only_after_an_eviction)
{
    probe_do(conn, "CONFIG SET maxmemory-policy %s", _i == 0 ? "volatile-lru" : "allkeys-lru");
    struct answer first = begin_in(1), second = change_to(2, &first);
    expect_continued(&second, &first);
    probe_do(conn, "SET page text EX 3600");
    probe_do(conn, "CONFIG SET maxmemory 1");
    AWAIT(!probe_has(conn, "page"));
    probe_do(conn, "CONFIG SET maxmemory 0");
    struct answer third = change_to(3, &second);
    ck_assert_int_ne(third.state, CLEAR);
    ck_assert_int_gt(third.wait_ms, WAIT_MS / 2);
}
END_TEST

START_TEST(test_a_change_after_a_restart_is_a_recovery)
{
    struct answer before = begin_in(1);
    probe_close(conn);
    redis_server_stop(server);
    server = script_stage_start_server();
    conn = probe_open(redis_server_socket(server));
    struct answer after = change_to(2, &before);
    ck_assert_int_eq(after.state, RECOVERY);
    ck_assert_int_gt(after.wait_ms, WAIT_MS / 2);
}
END_TEST

/* The slot has arrived from another master, in the middle of a recovery there. */
START_TEST(test_keys_of_another_master_are_replaced)
{
    struct answer first = begin_in(1);
    probe_do(conn, "SET rlockd:history:{2} %s", "doubt 9000000000000000 0abc 0def 7");
    probe_do(conn, "ZADD rlockd:hosts:{2} 3000 others 601000 %s", C);
    struct answer second = change_to(2, &first);
    expect_continued(&second, &first);
    ck_assert_int_eq(probe_do(conn, "ZCARD rlockd:hosts:{2}"), 2);
}
END_TEST

START_TEST(test_an_older_version_is_replaced_and_a_newer_one_is_not)
{
    struct answer older = begin_in(1), newer = begin_in(2);
    ck_assert_int_eq(change_to(2, &older).state, INTACT_RECOVERY);
    struct answer answer = change_to(1, &newer);
    expect_continued(&answer, &newer);
}
END_TEST

/* The caller might not know the daemon that the recovery waits for. */
START_TEST(test_a_running_recovery_is_joined)
{
    struct answer recovery =
        call((struct roll_call){.slot = 2, .caller = C, .version = 7, .peers = B});
    struct answer first = begin_in(1), second = change_to(2, &first);
    ck_assert_int_eq(second.state, RECOVERY);
    ck_assert_int_eq(second.version, recovery.version);
}
END_TEST

START_TEST(test_a_change_does_not_prolong_a_recovery)
{
    enum { WAITED_MS = 400000 };
    struct answer first =
        call((struct roll_call){.slot = 1, .caller = A, .version = 7, .peers = B});
    ck_assert_int_eq(first.state, RECOVERY);
    first.version -= WAITED_MS * 1000LL;
    struct answer second = change_to(2, &first);
    ck_assert_int_eq(second.state, RECOVERY);
    ck_assert_int_le(second.wait_ms, WAIT_MS - WAITED_MS);
    ck_assert_int_gt(second.wait_ms, (WAIT_MS - WAITED_MS) / 2);
}
END_TEST

/* Any slot that has had a lock has a counter, so a counter without a history proves nothing. */
START_TEST(test_a_counter_does_not_skip_the_recovery)
{
    probe_do(conn, "SET rlockd:fence:{1} 5");
    ck_assert_int_eq(call((struct roll_call){.slot = 1, .caller = A, .peers = B}).state, RECOVERY);
}
END_TEST

/* The daemons had left slot 1 during a recovery, which still waits for B. */
START_TEST(test_a_resumed_recovery_is_announced)
{
    call((struct roll_call){.slot = 1, .caller = A, .version = 7, .peers = B});
    struct answer later = begin_in(2);
    redisContext *listener = probe_open(redis_server_socket(server));
    freeReplyObject(redisCommand(listener, "SUBSCRIBE rlockd:hosts"));
    ck_assert_int_eq(change_to(1, &later).state, RECOVERY);

    /* The reply to PING follows any message that has been published. */
    redisReply *first = redisCommand(listener, "PING");
    ck_assert_str_eq(first->element[0]->str, "message");
    freeReplyObject(first);
    probe_close(listener);
}
END_TEST

Suite *test_roll_call_slots_suite(void)
{
    Suite *suite = suite_create("roll_call_slots");
    TCase *tcase = tcase_create("slots");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_a_change_is_no_recovery);
    tcase_add_loop_test(tcase, test_a_change_is_a_recovery_only_after_an_eviction, 0, 2);
    tcase_add_test(tcase, test_a_change_after_a_restart_is_a_recovery);
    tcase_add_test(tcase, test_keys_of_another_master_are_replaced);
    tcase_add_test(tcase, test_an_older_version_is_replaced_and_a_newer_one_is_not);
    tcase_add_test(tcase, test_a_running_recovery_is_joined);
    tcase_add_test(tcase, test_a_change_does_not_prolong_a_recovery);
    tcase_add_test(tcase, test_a_counter_does_not_skip_the_recovery);
    tcase_add_test(tcase, test_a_resumed_recovery_is_announced);
    suite_add_tcase(suite, tcase);
    return suite;
}
