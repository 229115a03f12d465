/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the script for keys that several may hold, in a real Redis: who may hold the key together,
 * in which order, and that nothing is left over.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_share_suite(void);

enum { SHARE_HOSTS = 4, SHARE_STEPS_MAX = 16 };

static struct redis_server *server;
static redisContext *conn, *listener;
static struct script scripts[N_SCRIPTS];
static long long sent_ms;

/* A host's value. It listens, but for the last host. */
static const char *value_of(int host, const char *kind, char ret[96])
{
    snprintf(ret, 96, "%08d-1111-4111-8111-111111111111/%08d-aaaa-4aaa-8aaa-aaaaaaaaaaaa%s", host,
             host, kind);
    return ret;
}

static void set_up(void)
{
    char value[96];
    server = redis_server_start(NULL);
    conn = redisConnectUnix(redis_server_socket(server));
    listener = redisConnectUnix(redis_server_socket(server));
    for (int host = 0; host < SHARE_HOSTS - 1; host++) {
        freeReplyObject(
            redisCommand(listener, "SUBSCRIBE rlockd:%s", value_of(host, "", value) + 37));
    }
    freeReplyObject(redisCommand(conn, "SET rlockd:fence 1"));
    script_table(scripts);
    sent_ms = 0;
}

static void tear_down(void)
{
    redisFree(conn);
    redisFree(listener);
    redis_server_stop(server);
}

/* One request of a host, and its expected result: the verdict and the permits. */
struct step {
    int host;
    long long limit;  /* 0: it reads; -1: it wants the key alone */
    long long wanted; /* 0: it gives back what it has */
    long long verdict, permits;
    bool is_renewal;
    int at_once; /* so many of the wanted permits together, or none of them */
};

static redisReply *step_run(const struct step *step)
{
    char value[96];
    if (step->limit == -1 && step->wanted == 0) {
        return redisCommand(conn, "EVAL %s 3 k rlockd:fence queue %s 1000",
                            scripts[SCRIPT_LOCK].text, value_of(step->host, "", value));
    }
    if (step->limit == -1) {
        return redisCommand(conn, "EVAL %s 3 k rlockd:fence queue %s 1000 5000 1 64 1 1",
                            scripts[SCRIPT_LOCK].text, value_of(step->host, "", value));
    }
    value_of(step->host, step->limit == 0 ? ":shared" : ":limit", value);
    return redisCommand(
        conn, "EVAL %s 3 k rlockd:fence queue %s 1000 5000 %lld 64 %d 1 0 %lld %lld %d",
        scripts[SCRIPT_SHARE].text, value, step->wanted, !step->is_renewal && step->wanted > 0,
        step->limit, ++sent_ms, step->at_once > 0 ? step->at_once : 1);
}

#define STEP(...) ((struct step){__VA_ARGS__, false, 0})
#define RENEWAL(...) ((struct step){__VA_ARGS__, true, 0})
/* All that is wanted beyond what the host has is for one holder. */
#define AT_ONCE(n, ...) ((struct step){__VA_ARGS__, false, n})
#define RENEWAL_AT_ONCE(n, ...) ((struct step){__VA_ARGS__, true, n})

static const struct step stories[][SHARE_STEPS_MAX] = {
    /* Readers get in together; a writer waits for all, and later readers wait for it. */
    {STEP(0, 0, 1, 1, 1), STEP(1, 0, 1, 1, 1), STEP(2, -1, 1, 0, 0), RENEWAL(0, 0, 2, 2, 1),
     STEP(0, 0, 0, 1, 0), STEP(1, 0, 0, 1, 0), STEP(2, -1, 1, 2, 0), STEP(0, 0, 1, 0, 0),
     STEP(1, 0, 1, 0, 0), STEP(2, -1, 0, 1, 0),
     STEP(1, 0, 1, 1, 1), /* it was offered to the first, and this one joins it */
     STEP(0, 0, 1, 2, 1)},
    /* Never more permits than there are; those that come free go to who has waited longest. */
    {STEP(0, 2, 2, 1, 2), STEP(1, 2, 2, 0, 0), STEP(2, 2, 1, 0, 0), RENEWAL(0, 2, 1, 2, 1),
     STEP(2, 2, 1, 0, 0), STEP(1, 2, 2, 2, 1), STEP(0, 2, 0, 1, 0), STEP(2, 2, 1, 2, 1),
     STEP(1, 2, 0, 1, 0)},
    /* A host that does not listen loses its place. */
    {STEP(0, 1, 1, 1, 1), STEP(3, 1, 1, 0, 0), STEP(1, 1, 1, 0, 0), STEP(0, 1, 0, 1, 0),
     STEP(1, 1, 1, 2, 1)},
    /* Another kind, another limit: each is judged by its own. */
    {STEP(0, 3, 2, 1, 2), STEP(1, 0, 1, 0, 0), STEP(1, 0, 0, 0, 0), STEP(1, 2, 1, 0, 0),
     STEP(1, 2, 0, 0, 0), STEP(1, 4, 2, 1, 2)},
    /* A renewal does not bring back a lost key. */
    {RENEWAL(0, 0, 1, -1, 0), STEP(0, 0, 1, 1, 1), RENEWAL(1, 0, 1, 0, 0)},
    /* Nor is an offer: what is renewed was lost, or there would be none. */
    {STEP(2, -1, 1, 1, 0), STEP(0, 0, 1, 0, 0), STEP(2, -1, 0, 1, 0), RENEWAL(0, 0, 1, 0, 0),
     STEP(2, -1, 1, 1, 0)},
    /* Two permits together: none is taken before both are free, and nobody overtakes. */
    {STEP(0, 4, 3, 1, 3), AT_ONCE(2, 1, 4, 2, 0, 0), STEP(2, 4, 1, 0, 0), RENEWAL(0, 4, 2, 2, 2),
     STEP(2, 4, 1, 0, 0), AT_ONCE(2, 1, 4, 2, 2, 2), RENEWAL(0, 4, 1, 2, 1), STEP(2, 4, 1, 2, 1)},
    /* Two hosts want three of four. The second is offered one, gives it back, and is the first. */
    {STEP(0, 4, 4, 1, 4), AT_ONCE(3, 1, 4, 3, 0, 0), AT_ONCE(3, 2, 4, 3, 0, 0), STEP(0, 4, 0, 1, 0),
     AT_ONCE(3, 1, 4, 3, 2, 3), AT_ONCE(3, 2, 4, 3, 0, 0), STEP(0, 4, 1, 0, 0), STEP(1, 4, 0, 1, 0),
     AT_ONCE(3, 2, 4, 3, 2, 3), STEP(0, 4, 1, 2, 1)},
    /* The first in the queue has died: others need not wait until there are enough for it. */
    {STEP(0, 4, 3, 1, 3), AT_ONCE(2, 3, 4, 2, 0, 0), STEP(1, 4, 1, 1, 1)},
    /* It needs fewer now, and says so. */
    {STEP(0, 4, 4, 1, 4), AT_ONCE(3, 1, 4, 3, 0, 0), STEP(1, 4, 1, 0, 0), RENEWAL(0, 4, 3, 2, 3),
     STEP(1, 4, 1, 2, 1)},
    /* A host that waits behind others gives back its last permit, and keeps its place. */
    {STEP(0, 4, 1, 1, 1), STEP(1, 4, 3, 1, 3), STEP(2, 4, 1, 0, 0),
     RENEWAL_AT_ONCE(4, 0, 4, 5, 2, 1), RENEWAL_AT_ONCE(4, 0, 4, 4, 0, 0), STEP(2, 4, 1, 2, 1),
     STEP(1, 4, 0, 1, 0), STEP(2, 4, 0, 1, 0), AT_ONCE(4, 0, 4, 4, 2, 4)},
};

/* Of who wants the key alone, it may be the fence, or "ours". */
static long long step_verdict(const struct step *step, const redisReply *reply)
{
    ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "%s", reply->str);
    if (reply->type != REDIS_REPLY_ARRAY) {
        ck_assert_int_eq(step->limit, -1);
        return 1;
    }
    return reply->element[0]->integer;
}

START_TEST(test_story)
{
    const struct step *steps = stories[_i];
    static const struct step end;
    for (int i = 0; i < SHARE_STEPS_MAX && memcmp(&steps[i], &end, sizeof(end)) != 0; i++) {
        redisReply *reply = step_run(&steps[i]);
        ck_assert_msg(step_verdict(&steps[i], reply) == steps[i].verdict, "step %d: verdict %lld",
                      i, step_verdict(&steps[i], reply));
        if (steps[i].limit >= 0 && steps[i].verdict != 0) { /* else it is the queue's length */
            ck_assert_msg(reply->element[3]->integer == steps[i].permits, "step %d: permits %lld",
                          i, reply->element[3]->integer);
        }
        freeReplyObject(reply);
    }
}
END_TEST

/* Redis has gone back to old data, in which host 1 has two of four permits, or an offer of them.
 * Host 0 has restored its own permits, and host 1 is still waiting. */
START_TEST(test_old_permits_do_not_exceed_the_limit)
{
    static const struct {
        int n_restored, old_sent_ms, at_once;
        long long n_permits;
    } rows[] = {{4, 0, 1, 0}, {4, 1, 1, 0}, {3, 0, 1, 1}, {3, 1, 2, 0}, {2, 1, 2, 2}};
    char restorer[96], waiter[96], text[256];
    snprintf(text, sizeof(text), "rlockd:limit %s %d 99999999999999 1, %s 2 99999999999999 %d,",
             value_of(0, ":limit", restorer), rows[_i].n_restored, value_of(1, ":limit", waiter),
             rows[_i].old_sent_ms);
    freeReplyObject(redisCommand(conn, "SET k %s PX 5000", text));
    sent_ms = 1;
    redisReply *reply = step_run(&AT_ONCE(rows[_i].at_once, 1, 4, 2, 0, 0));
    bool is_granted = reply->element[0]->integer != 0;
    ck_assert_int_eq(is_granted ? reply->element[3]->integer : 0, rows[_i].n_permits);
    freeReplyObject(reply);
}
END_TEST

/* Host 1 has one of four permits. It was offered another before host 0 had restored its own. */
START_TEST(test_a_renewal_accepts_an_offer_only_within_the_limit)
{
    static const struct {
        int n_restored;
        long long n_permits;
    } rows[] = {{2, 2}, {3, 1}, {4, 1}};
    char restorer[96], waiter[96], text[256];
    (void)snprintf(
        text, sizeof(text), "rlockd:limit %s %d 99999999999999 1, %s 2 99999999999999 1,",
        value_of(0, ":limit", restorer), rows[_i].n_restored, value_of(1, ":limit", waiter));
    freeReplyObject(redisCommand(conn, "SET k %s PX 5000", text));
    redisReply *reply =
        redisCommand(conn, "EVAL %s 3 k rlockd:fence queue %s 1000 5000 2 0 0 1 0 4 2 0 1",
                     scripts[SCRIPT_SHARE].text, waiter);
    ck_assert_int_eq(reply->element[3]->integer, rows[_i].n_permits);
    freeReplyObject(reply);
}
END_TEST

/* A renewal that names its additional permits sends 0 for "one at a time". Repeating it must not
 * record in the queue that the host needs no permit. */
START_TEST(test_a_renewal_waits_in_the_queue_for_one_permit)
{
    char holder[96], waiter[96], text[256];
    (void)snprintf(text, sizeof(text), "rlockd:limit %s 1 99999999999999 1, %s 1 99999999999999 1,",
                   value_of(0, ":limit", holder), value_of(1, ":limit", waiter));
    freeReplyObject(redisCommand(conn, "SET k %s PX 5000", text));
    for (int i = 0; i < 2; i++) {
        freeReplyObject(
            redisCommand(conn, "EVAL %s 3 k rlockd:fence queue %s 1000 5000 2 0 0 1 0 2 2 0 1",
                         scripts[SCRIPT_SHARE].text, waiter));
    }
    redisReply *reply = redisCommand(conn, "ZSCORE queue %s", waiter);
    ck_assert_int_eq(reply->type, REDIS_REPLY_STRING);
    ck_assert_int_gt(strtoll(reply->str, NULL, 10), 0); /* still the time since which it waits */
    freeReplyObject(reply);
}
END_TEST

Suite *test_share_suite(void)
{
    Suite *suite = suite_create("share");
    TCase *tcase = tcase_create("share");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_story, 0, sizeof(stories) / sizeof(stories[0]));
    tcase_add_loop_test(tcase, test_old_permits_do_not_exceed_the_limit, 0, 5);
    tcase_add_loop_test(tcase, test_a_renewal_accepts_an_offer_only_within_the_limit, 0, 3);
    tcase_add_test(tcase, test_a_renewal_waits_in_the_queue_for_one_permit);
    suite_add_tcase(suite, tcase);
    return suite;
}
