/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the scripts for keys that several may hold, in a real Redis: who may hold the key together,
 * in which order, and that nothing is left over.
 */

#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/real/redis.h"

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
    server = script_stage_start_server();
    conn = redisConnectUnix(redis_server_socket(server));
    listener = redisConnectUnix(redis_server_socket(server));
    for (int host = 0; host < SHARE_HOSTS - 1; host++) {
        freeReplyObject(
            redisCommand(listener, "SUBSCRIBE rlockd:%s", value_of(host, "", value) + 37));
    }
    freeReplyObject(redisCommand(conn, "SET rlockd:fence 1"));
    sent_ms = 0;
}

static void tear_down(void)
{
    redisFree(conn);
    redisFree(listener);
    redis_server_stop(server);
}

/* FOUND: the verdict is "ours", and the key already had the value of the host that locks it. */
enum verdict { END_OF_STORY, GONE, TAKEN, OURS, FOUND };

/* One request of a host, and its expected result: the verdict and the permits. */
struct step {
    int host;
    long long limit;  /* 0: it reads; -1: it wants the key alone */
    long long wanted; /* 0: it gives back what it has */
    enum verdict verdict;
    long long permits;
    bool is_renewal;
    int at_once; /* so many of the wanted permits together, or none of them */
};

#define KEYS "3 k queue rlockd:fence "

/* Returns the line of the reply. */
static const char *step_run(const struct step *step)
{
    char value[96];
    if (step->limit == -1) {
        value_of(step->host, "", value);
        if (step->wanted == 0) {
            return script_stage_call(conn, SCRIPT_UNLOCK, KEYS "%s 1000 0", value);
        }
        return script_stage_call(conn, SCRIPT_LOCK, KEYS "%s 5000 64 1000 queue 0", value);
    }
    value_of(step->host, step->limit == 0 ? ":shared" : ":limit", value);
    if (step->wanted == 0) {
        return script_stage_call(conn, SCRIPT_UNLOCK_SHARED, KEYS "%s 1000 %lld", value,
                                 step->limit);
    }
    if (step->is_renewal) {
        return script_stage_call(conn, SCRIPT_REFRESH_SHARED,
                                 KEYS "%s 5000 64 1000 queue 0 %lld %lld %lld %d 0", value,
                                 step->limit, ++sent_ms, step->wanted, step->at_once);
    }
    return script_stage_call(conn, SCRIPT_LOCK_SHARED,
                             KEYS "%s 5000 64 1000 queue 0 %lld %lld %lld %d", value, step->limit,
                             ++sent_ms, step->wanted, step->at_once);
}

#define STEP(...) ((struct step){__VA_ARGS__, false, 0})
#define RENEWAL(...) ((struct step){__VA_ARGS__, true, 0})
/* All that is wanted beyond what the host has is for one holder. */
#define AT_ONCE(n, ...) ((struct step){__VA_ARGS__, false, n})
#define RENEWAL_AT_ONCE(n, ...) ((struct step){__VA_ARGS__, true, n})

static const struct step stories[][SHARE_STEPS_MAX] = {
    /* Readers get in together; a writer waits for all, and later readers wait for it. */
    {STEP(0, 0, 1, OURS, 1), STEP(1, 0, 1, OURS, 1), STEP(2, -1, 1, TAKEN, 0),
     RENEWAL(0, 0, 2, OURS, 1), STEP(0, 0, 0, OURS, 0), STEP(1, 0, 0, OURS, 0),
     STEP(2, -1, 1, FOUND, 0), STEP(0, 0, 1, TAKEN, 0), STEP(1, 0, 1, TAKEN, 0),
     STEP(2, -1, 0, OURS, 0),
     STEP(1, 0, 1, OURS, 1), /* it was offered to the first, and this one joins it */
     STEP(0, 0, 1, FOUND, 1)},
    /* Never more permits than there are; those that come free go to who has waited longest. */
    {STEP(0, 2, 2, OURS, 2), STEP(1, 2, 2, TAKEN, 0), STEP(2, 2, 1, TAKEN, 0),
     RENEWAL(0, 2, 1, OURS, 1), STEP(2, 2, 1, TAKEN, 0), STEP(1, 2, 2, FOUND, 1),
     STEP(0, 2, 0, OURS, 0), STEP(2, 2, 1, FOUND, 1), STEP(1, 2, 0, OURS, 0)},
    /* A host that does not listen loses its place. */
    {STEP(0, 1, 1, OURS, 1), STEP(3, 1, 1, TAKEN, 0), STEP(1, 1, 1, TAKEN, 0),
     STEP(0, 1, 0, OURS, 0), STEP(1, 1, 1, FOUND, 1)},
    /* Another kind, another limit: each is judged by its own. */
    {STEP(0, 3, 2, OURS, 2), STEP(1, 0, 1, TAKEN, 0), STEP(1, 0, 0, TAKEN, 0),
     STEP(1, 2, 1, TAKEN, 0), STEP(1, 2, 0, TAKEN, 0), STEP(1, 4, 2, OURS, 2)},
    /* A renewal does not bring back a lost key. */
    {RENEWAL(0, 0, 1, GONE, 0), STEP(0, 0, 1, OURS, 1), RENEWAL(1, 0, 1, TAKEN, 0)},
    /* Nor is an offer: what is renewed was lost, or there would be none. */
    {STEP(2, -1, 1, OURS, 0), STEP(0, 0, 1, TAKEN, 0), STEP(2, -1, 0, OURS, 0),
     RENEWAL(0, 0, 1, TAKEN, 0), STEP(2, -1, 1, OURS, 0)},
    /* Two permits together: none is taken before both are free, and nobody overtakes. */
    {STEP(0, 4, 3, OURS, 3), AT_ONCE(2, 1, 4, 2, TAKEN, 0), STEP(2, 4, 1, TAKEN, 0),
     RENEWAL(0, 4, 2, OURS, 2), STEP(2, 4, 1, TAKEN, 0), AT_ONCE(2, 1, 4, 2, FOUND, 2),
     RENEWAL(0, 4, 1, OURS, 1), STEP(2, 4, 1, FOUND, 1)},
    /* Two hosts want three of four. The second is offered one, gives it back, and is the first. */
    {STEP(0, 4, 4, OURS, 4), AT_ONCE(3, 1, 4, 3, TAKEN, 0), AT_ONCE(3, 2, 4, 3, TAKEN, 0),
     STEP(0, 4, 0, OURS, 0), AT_ONCE(3, 1, 4, 3, FOUND, 3), AT_ONCE(3, 2, 4, 3, TAKEN, 0),
     STEP(0, 4, 1, TAKEN, 0), STEP(1, 4, 0, OURS, 0), AT_ONCE(3, 2, 4, 3, FOUND, 3),
     STEP(0, 4, 1, FOUND, 1)},
    /* The first in the queue has died: others need not wait until there are enough for it. */
    {STEP(0, 4, 3, OURS, 3), AT_ONCE(2, 3, 4, 2, TAKEN, 0), STEP(1, 4, 1, OURS, 1)},
    /* It needs fewer now, and says so. */
    {STEP(0, 4, 4, OURS, 4), AT_ONCE(3, 1, 4, 3, TAKEN, 0), STEP(1, 4, 1, TAKEN, 0),
     RENEWAL(0, 4, 3, OURS, 3), STEP(1, 4, 1, FOUND, 1)},
    /* A host that waits behind others gives back its last permit, and keeps its place. */
    {STEP(0, 4, 1, OURS, 1), STEP(1, 4, 3, OURS, 3), STEP(2, 4, 1, TAKEN, 0),
     RENEWAL_AT_ONCE(4, 0, 4, 5, OURS, 1), RENEWAL_AT_ONCE(4, 0, 4, 4, TAKEN, 0),
     STEP(2, 4, 1, FOUND, 1), STEP(1, 4, 0, OURS, 0), STEP(2, 4, 0, OURS, 0),
     AT_ONCE(4, 0, 4, 4, FOUND, 4)},
};

static bool has_verdict(const char *line, enum verdict verdict)
{
    static const char *const words[] = {
        [GONE] = "gone", [TAKEN] = "taken", [OURS] = "ours", [FOUND] = "ours"};
    bool is_found = strstr(line, " found=1") != NULL;
    return strncmp(line, words[verdict], strlen(words[verdict])) == 0 &&
           is_found == (verdict == FOUND);
}

START_TEST(test_story)
{
    const struct step *steps = stories[_i];
    for (int i = 0; i < SHARE_STEPS_MAX && steps[i].verdict != END_OF_STORY; i++) {
        const char *line = step_run(&steps[i]);
        ck_assert_msg(has_verdict(line, steps[i].verdict), "step %d: %s", i, line);
        ck_assert_msg(script_stage_field(0, "permits") == steps[i].permits, "step %d: %s", i, line);
    }
}
END_TEST

/* The key was evicted. An offer to the waiting host could keep the holder from restoring it. */
START_TEST(test_a_renewal_offers_no_missing_key)
{
    (void)step_run(&STEP(0, 1, 1, OURS, 1));
    (void)step_run(&STEP(1, 1, 1, TAKEN, 0));
    freeReplyObject(redisCommand(conn, "DEL k"));
    ck_assert_str_eq(step_run(&RENEWAL(0, 1, 1, GONE, 0)), "gone");
    char value[96];
    ck_assert_str_eq(script_stage_call(conn, SCRIPT_RESTORE, "1 k %s 5000 7 1 9 0 1",
                                       value_of(0, ":limit", value)),
                     "ours permits=1");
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
    const char *line = step_run(&AT_ONCE(rows[_i].at_once, 1, 4, 2, TAKEN, 0));
    ck_assert_msg(has_verdict(line, rows[_i].n_permits > 0 ? FOUND : TAKEN), "%s", line);
    ck_assert_int_eq(script_stage_field(0, "permits"), rows[_i].n_permits);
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
    script_stage_call(conn, SCRIPT_REFRESH_SHARED, KEYS "%s 5000 0 1000 queue 0 4 2 2 0 1", waiter);
    ck_assert_int_eq(script_stage_field(0, "permits"), rows[_i].n_permits);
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
        ck_assert_str_eq(script_stage_call(conn, SCRIPT_REFRESH_SHARED,
                                           KEYS "%s 5000 0 1000 queue 0 2 2 2 0 1", waiter),
                         "ours permits=1");
    }
    redisReply *reply = redisCommand(conn, "ZSCORE queue %s", waiter);
    ck_assert_int_eq(reply->type, REDIS_REPLY_STRING);
    ck_assert_int_gt(strtoll(reply->str, NULL, 10), 0); /* still the time since which it waits */
    freeReplyObject(reply);
}
END_TEST

/* Host 1 is the first in the queue, and only tries this time. It needs two permits, and one is
 * free. The offer that its place in the queue gets is no grant. */
START_TEST(test_a_try_gets_no_part_of_its_permits)
{
    char holder[96], waiter[96], text[256];
    (void)snprintf(text, sizeof(text), "rlockd:limit %s 2 99999999999999 1,",
                   value_of(0, ":limit", holder));
    freeReplyObject(redisCommand(conn, "SET k %s PX 5000", text));
    freeReplyObject(redisCommand(conn, "ZADD queue 1 %s", value_of(1, ":limit", waiter)));
    const char *line =
        script_stage_call(conn, SCRIPT_LOCK_SHARED, KEYS "%s 5000 64 500 quiet 0 3 9 2 2", waiter);
    ck_assert_str_eq(line, "taken remaining_ms=N holder=00000000-aaaa-4aaa-8aaa-aaaaaaaaaaaa");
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
    tcase_add_test(tcase, test_a_renewal_offers_no_missing_key);
    tcase_add_test(tcase, test_a_try_gets_no_part_of_its_permits);
    suite_add_tcase(suite, tcase);
    return suite;
}
