/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the scripts in a real Redis: calls, their answers, and the contents of the key afterwards.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define KEY "the key"
#define FENCE "rlockd:fence"
#define QUEUE "rlockd:queue:{1}:the key"
#define DOUBT "error DOUBT Redis might have lost data"
#define NO_LOCK "error WRONGTYPE the key holds a hash, which is not a lock"

static struct redis_server *server;
static redisContext *conn;
static struct script scripts[N_SCRIPTS];

static void open_server(struct redis_server *opened)
{
    server = opened;
    conn = redisConnectUnix(redis_server_socket(server));
    ck_assert_int_eq(conn->err, 0);
    script_table(scripts);
    freeReplyObject(redisCommand(conn, "SET %s 1", FENCE)); /* as a roll call does */
}

static void setup(void)
{
    open_server(script_stage_start_server());
}

static void teardown(void)
{
    redisFree(conn);
    redis_server_stop(server);
}

static redisReply *run(const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    redisReply *reply = redisvCommand(conn, fmt, args);
    va_end(args);
    ck_assert_ptr_nonnull(reply);
    return reply;
}

#define DO(...) freeReplyObject(run(__VA_ARGS__))

static long long run_integer(const char *fmt, const char *arg)
{
    redisReply *reply = run(fmt, arg);
    long long value =
        reply->type == REDIS_REPLY_INTEGER ? reply->integer : atoll(reply->str ? reply->str : "0");
    freeReplyObject(reply);
    return value;
}

/* The kinds of calls for an exclusive lock. ALONE names only the lock, as while a slot moves. */
enum verb { LOCK, UNLOCK, REFRESH, ALONE };

/* Call a script with all three keys, or with the lock alone. */
#define CALL(name, fmt, ...) \
    script_stage_call(conn, name, "3 %s %s %s " fmt, KEY, QUEUE, FENCE, __VA_ARGS__)
#define CALL_ALONE(name, fmt, ...) script_stage_call(conn, name, "1 %s " fmt, KEY, __VA_ARGS__)

/* Returns the line of the reply. */
static const char *call(enum verb verb, const char *value, int ttl_ms, int n_fences)
{
    switch (verb) {
    case LOCK:
        return CALL(SCRIPT_LOCK, "%s %d %d 2000 queue 0", value, ttl_ms, n_fences);
    case UNLOCK:
        return CALL(SCRIPT_UNLOCK, "%s 2000 0", value);
    case ALONE: /* renews, or releases if ttl_ms is 0 */
        if (ttl_ms == 0) {
            return CALL_ALONE(SCRIPT_UNLOCK, "%s 0 0", value);
        }
        return CALL_ALONE(SCRIPT_REFRESH, "%s %d 0 extend", value, ttl_ms);
    default:
        return CALL(SCRIPT_REFRESH, "%s %d %d extend", value, ttl_ms, n_fences);
    }
}

/* Returns the first fencing token that the call reserves, or 0. */
static long long call_for_fence(enum verb verb, const char *value, int ttl_ms, int n_fences)
{
    call(verb, value, ttl_ms, n_fences);
    return script_stage_field(0, "fence");
}

/* Returns this field of the last reply. */
static long long remaining_ms(void)
{
    return script_stage_field(0, "remaining_ms");
}

/* The contents of the key before a call. */
enum before {
    ABSENT = 1,
    OURS,
    OURS_LONG,
    OURS_FOR_EVER,
    OTHERS,
    OTHERS_FOR_EVER,
    OTHER_TYPE,
    N_BEFORE
};

static void prepare(enum before before)
{
    DO("FLUSHALL");
    DO("SET %s 0", FENCE);
    switch (before) {
    case OURS:
        DO("SET %s mine PX 10000", KEY);
        break;
    case OURS_LONG:
        DO("SET %s mine PX 90000", KEY);
        break;
    case OURS_FOR_EVER:
        DO("SET %s mine", KEY);
        break;
    case OTHERS:
        DO("SET %s theirs PX 10000", KEY);
        break;
    case OTHERS_FOR_EVER:
        DO("SET %s theirs", KEY);
        break;
    case OTHER_TYPE:
        DO("HSET %s field value", KEY);
        break;
    default:
        break;
    }
}

/* Each call with a ttl of 30 s and one fence. pttl: what is left at the key afterwards, at most,
 * and not less than 5 s below it; -1, -2 as PTTL says. */
static const struct row {
    enum verb verb;
    enum before before;
    const char *line;
    long long pttl;
} rows[] = {
    {LOCK, ABSENT, "ours fence=N", 30000},
    {LOCK, OURS, "ours fence=N found=1", 30000},
    {LOCK, OURS_LONG, "ours fence=N found=1", 90000},
    {LOCK, OURS_FOR_EVER, "ours fence=N found=1", 30000},
    {LOCK, OTHERS, "taken remaining_ms=N queued=1 foreign=1", 10000},
    {LOCK, OTHERS_FOR_EVER, "taken remaining_ms=-1 queued=1 foreign=1", -1},
    {LOCK, OTHER_TYPE, NO_LOCK, -1},
    {REFRESH, ABSENT, "gone", -2},
    {REFRESH, OURS, "ours fence=N", 30000},
    {REFRESH, OURS_LONG, "ours fence=N", 90000},
    {REFRESH, OURS_FOR_EVER, "ours fence=N", 30000},
    {REFRESH, OTHERS, "taken", 10000},
    {REFRESH, OTHERS_FOR_EVER, "taken", -1},
    {REFRESH, OTHER_TYPE, NO_LOCK, -1},
    {UNLOCK, ABSENT, "gone", -2},
    {UNLOCK, OURS, "ours", -2},
    {UNLOCK, OURS_FOR_EVER, "ours", -2},
    {UNLOCK, OTHERS, "taken", 10000},
    {UNLOCK, OTHERS_FOR_EVER, "taken", -1},
    {UNLOCK, OTHER_TYPE, NO_LOCK, -1},
    {ALONE, ABSENT, "gone", -2},
    {ALONE, OURS, "ours", 30000},
    {ALONE, OURS_LONG, "ours", 90000},
    {ALONE, OURS_FOR_EVER, "ours", 30000},
    {ALONE, OTHERS, "taken", 10000},
    {ALONE, OTHER_TYPE, NO_LOCK, -1},
};

static void check_row(const struct row *row)
{
    prepare(row->before);
    ck_assert_str_eq(call(row->verb, "mine", 30000, 1), row->line);
    long long pttl = run_integer("PTTL %s", KEY);
    bool has_fence = strstr(row->line, "fence=") != NULL;

    if (row->before == OTHER_TYPE) {
        ck_assert_int_eq(run_integer("EXISTS %s", KEY), 1);
    }
    ck_assert(!has_fence || script_stage_field(0, "fence") > (1LL << 40));
    if (strstr(row->line, "remaining_ms=N") != NULL) {
        ck_assert(remaining_ms() > 5000 && remaining_ms() <= 10000);
    }
    ck_assert_int_le(pttl, row->pttl);
    ck_assert_int_ge(pttl, row->pttl > 0 ? row->pttl - 5000 : row->pttl);
    /* Only who got the lock, or fences with it, may have moved the counter. */
    ck_assert_int_eq(run_integer("GET %s", FENCE) > 0, has_fence);
    /* And only who wants it and did not get it waits. */
    ck_assert_int_eq(run_integer("EXISTS %s", QUEUE), strstr(row->line, "queued=") != NULL);
}

START_TEST(test_each_row)
{
    check_row(&rows[_i]);
}
END_TEST

/* It refuses one word of the script, and all comes out the same. */
START_TEST(test_renewals_in_an_older_redis)
{
    char *text = strdup(scripts[SCRIPT_REFRESH].text), *word = strstr(text, "'GT'");
    ck_assert_ptr_nonnull(word);
    memcpy(word, "'XY'", 4);
    script_stage_replace(SCRIPT_REFRESH, text);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        if (rows[i].verb == REFRESH) {
            check_row(&rows[i]);
        }
    }
    script_stage_replace(SCRIPT_REFRESH, NULL);
    free(text);
}
END_TEST

/* Most renewals are like this: no fences, and no question about the queue. */
START_TEST(test_the_shortest_renewal)
{
    call(LOCK, "mine", 10000, 1);
    call(LOCK, "theirs", 10000, 1);
    ck_assert_str_eq(
        script_stage_call(conn, SCRIPT_REFRESH, "2 %s %s mine 30000 0 extend", KEY, FENCE), "ours");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 20000);
}
END_TEST

START_TEST(test_a_lock_is_a_plain_string)
{
    call(LOCK, "mine", 30000, 1);
    redisReply *reply = run("GET %s", KEY);
    ck_assert_str_eq(reply->str, "mine");
    freeReplyObject(reply);
    reply = run("SET %s theirs NX PX 1000", KEY);
    ck_assert_int_eq(reply->type, REDIS_REPLY_NIL);
    freeReplyObject(reply);
}
END_TEST

/* A key that has run out is as good as none, though it may still lie in memory. */
START_TEST(test_expired)
{
    DO("SET %s theirs PX 1", KEY);
    script_stage_pass_ms(2);
    ck_assert_str_eq(call(REFRESH, "theirs", 30000, 0), "gone");
    ck_assert_str_eq(call(UNLOCK, "theirs", 30000, 0), "gone");
    ck_assert_str_eq(call(LOCK, "mine", 30000, 1), "ours fence=N");
}
END_TEST

START_TEST(test_fences_are_blocks)
{
    long long first = call_for_fence(LOCK, "mine", 30000, 1000000);
    long long second = call_for_fence(REFRESH, "mine", 30000, 5);
    ck_assert_int_ge(second, first + 1000000);
    ck_assert_int_ge(call_for_fence(LOCK, "mine", 30000, 1), second + 5);
    ck_assert_str_eq(call(REFRESH, "mine", 30000, 0), "ours");
    /* Every name has the same counter. */
    ck_assert_int_eq(run_integer("PTTL %s", FENCE), -1);
}
END_TEST

START_TEST(test_fences_grow_when_all_is_lost)
{
    long long before = call_for_fence(LOCK, "mine", 30000, 1);
    DO("FLUSHALL");
    DO("SET %s 0", FENCE);
    /* The next millisecond of Redis's clock; the block was smaller than what that is worth. */
    script_stage_pass_ms(1);
    redisReply *time = run("TIME");
    long long now_ms = atoll(time->element[0]->str) * 1000 + atoll(time->element[1]->str) / 1000;
    freeReplyObject(time);
    long long after = call_for_fence(LOCK, "mine", 30000, 1);
    ck_assert_int_gt(after, before);
    ck_assert_int_ge(after, (now_ms - 1577836800000) * 8192);
}
END_TEST

START_TEST(test_counter_in_the_future)
{
    DO("SET %s 8000000000000001", FENCE);
    ck_assert_int_eq(call_for_fence(LOCK, "mine", 30000, 10), 8000000000000001);
    ck_assert_int_eq(call_for_fence(REFRESH, "mine", 30000, 10), 8000000000000011);
    ck_assert_int_eq(run_integer("GET %s", FENCE), 8000000000000021);
}
END_TEST

static const char *const bad_counters[] = {
    "9007199254740991", "9007199254740990", "1e300", "inf", "nan", "-5", "1.5", "text", "",
};

/* No lock without a fence; but what is held stays held. */
START_TEST(test_counter_of_no_use)
{
    DO("SET %s %s", FENCE, bad_counters[_i]);
    ck_assert_str_eq(call(LOCK, "mine", 30000, 10), DOUBT);
    ck_assert_int_eq(run_integer("EXISTS %s", KEY), 0);

    DO("SET %s mine PX 1000", KEY);
    ck_assert_str_eq(call(REFRESH, "mine", 30000, 10), "ours");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 1000);
}
END_TEST

START_TEST(test_counter_of_another_type)
{
    DO("DEL %s", FENCE);
    DO("HSET %s field value", FENCE);
    ck_assert_str_eq(call(LOCK, "mine", 30000, 10), DOUBT);
    ck_assert_int_eq(run_integer("EXISTS %s", KEY), 0);
    DO("SET %s mine PX 1000", KEY);
    ck_assert_str_eq(call(REFRESH, "mine", 30000, 10), "ours");
}
END_TEST

/* While the memory is full, a renewal succeeds with or without fencing tokens. */
static void expect_renewed(const char *line)
{
    ck_assert_msg(strcmp(line, "ours") == 0 || strcmp(line, "ours fence=N") == 0, "%s", line);
}

START_TEST(test_memory_is_full)
{
    DO("SET %s mine PX 1000", KEY);
    DO("CONFIG SET maxmemory 1");
    expect_renewed(call(REFRESH, "mine", 30000, 10));
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 1000);
    expect_renewed(call(REFRESH, "mine", 1000, 10)); /* nothing to lengthen */
    call(LOCK, "theirs", 30000, 1);                  /* no room to queue */
    script_stage_expect_error(0, "OOM");
    ck_assert_str_eq(call(UNLOCK, "mine", 0, 0), "ours");
    call(LOCK, "mine", 30000, 1);
    script_stage_expect_error(0, "OOM");
    ck_assert_int_eq(run_integer("EXISTS %s", KEY), 0);
}
END_TEST

/* The whole call fails if the key is the caller's, and otherwise the key's line has the error. */
static void expect_unlock_refused(void)
{
    redisReply *reply =
        run("EVAL %s 3 %s %s %s mine 2000 0", scripts[SCRIPT_UNLOCK].text, KEY, QUEUE, FENCE);
    const char *error = reply->str;
    if (reply->type != REDIS_REPLY_ERROR) {
        ck_assert_uint_eq(reply->elements, 1);
        error = reply->element[0]->str;
        ck_assert_ptr_eq(strstr(error, "error "), error);
    }
    ck_assert_ptr_nonnull(strstr(error, "READONLY"));
    freeReplyObject(reply);
}

/* A replica's data may be old. So no script gives an answer there, whatever the key contains. */
START_TEST(test_replica)
{
    static const enum before befores[] = {ABSENT, OURS, OURS_LONG, OTHERS, OTHERS_FOR_EVER};
    for (size_t i = 0; i < sizeof(befores) / sizeof(befores[0]); i++) {
        DO("REPLICAOF NO ONE");
        prepare(befores[i]);
        DO("REPLICAOF 127.0.0.1 %d", port_reserve());
        call(LOCK, "mine", 30000, 1);
        script_stage_expect_error(0, "READONLY");
        call(REFRESH, "mine", 30000, 1);
        script_stage_expect_error(0, "READONLY");
        expect_unlock_refused();
    }
}
END_TEST

/* --- the queue -------------------------------------------------------------------------------- */

/* Values as daemons write them. Of their instances, B and C listen, X does not. */
#define B_INSTANCE "bbbbbbbb-bbbb-4bbb-8bbb-bbbbbbbbbbbb"
#define C_INSTANCE "cccccccc-cccc-4ccc-8ccc-cccccccccccc"
#define B "11111111-1111-4111-8111-111111111111/" B_INSTANCE
#define C "22222222-2222-4222-8222-222222222222/" C_INSTANCE
#define X_INSTANCE "dddddddd-dddd-4ddd-8ddd-dddddddddddd"
#define X "33333333-3333-4333-8333-333333333333/" X_INSTANCE
#define BY_B " holder=" B_INSTANCE
#define BY_C " holder=" C_INSTANCE
#define BY_X " holder=" X_INSTANCE

static redisContext *subscription;

static void setup_subscription(void)
{
    setup();
    subscription = redisConnectUnix(redis_server_socket(server));
    for (int i = 0; i < 2; i++) {
        redisReply *reply =
            redisCommand(subscription, "SUBSCRIBE rlockd:%s", i == 0 ? B_INSTANCE : C_INSTANCE);
        ck_assert_ptr_nonnull(reply);
        freeReplyObject(reply);
    }
}

static void teardown_subscription(void)
{
    redisFree(subscription);
    teardown();
}

/* The next message, which is there: whom it was for, and what. */
static void expect_heard(const char *instance, const char *words)
{
    redisReply *reply = NULL;
    char channel[64];
    ck_assert_int_eq(redisGetReply(subscription, (void **)&reply), REDIS_OK);
    ck_assert_str_eq(reply->element[0]->str, "message");
    snprintf(channel, sizeof(channel), "rlockd:%s", instance);
    ck_assert_str_eq(reply->element[1]->str, channel);
    ck_assert_str_eq(reply->element[2]->str, words);
    freeReplyObject(reply);
}

/* Nothing was said that was not expected: the next thing to be heard is what is said now. */
static void expect_silence(void)
{
    DO("PUBLISH rlockd:%s end", B_INSTANCE);
    expect_heard(B_INSTANCE, "end");
}

static void expect_holder(const char *value)
{
    redisReply *reply = run("GET %s", KEY);
    if (value == NULL) {
        ck_assert_int_eq(reply->type, REDIS_REPLY_NIL);
    } else {
        ck_assert_str_eq(reply->str, value);
    }
    freeReplyObject(reply);
}

static long long queue_len(void)
{
    return run_integer("ZCARD %s", QUEUE);
}

START_TEST(test_passed_on_to_who_waited_longest)
{
    ck_assert_str_eq(call(LOCK, C, 30000, 1), "ours fence=N");
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "taken remaining_ms=N queued=1" BY_C);
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_str_eq(call(LOCK, X, 30000, 1), "taken remaining_ms=N queued=2" BY_C);
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_str_eq(call(LOCK, B, 30000, 1),
                     "taken remaining_ms=N queued=2" BY_C); /* again: it keeps its place */
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_int_eq(queue_len(), 2);
    ck_assert_str_eq(call(REFRESH, C, 30000, 0), "ours waiting=2");

    ck_assert_str_eq(call(UNLOCK, C, 0, 0), "ours offered=1");
    expect_heard(B_INSTANCE, "offer " KEY);
    expect_holder(B);
    long long pttl = run_integer("PTTL %s", KEY);
    ck_assert(pttl > 0 && pttl <= 2000); /* not for longer than it was offered */
    ck_assert_int_eq(queue_len(), 1);

    ck_assert_str_eq(call(LOCK, B, 30000, 1), "ours fence=N found=1 waiting=1");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 20000);
    /* X is not there any more. */
    ck_assert_str_eq(call(UNLOCK, B, 0, 0), "ours");
    expect_holder(NULL);
    ck_assert_int_eq(run_integer("EXISTS %s", QUEUE), 0);
    expect_silence();
}
END_TEST

/* The key is free, and somebody else has waited longer. */
START_TEST(test_nobody_barges)
{
    DO("SET %s foreign PX 30000", KEY);
    ck_assert_str_eq(call(LOCK, X, 30000, 1), "taken remaining_ms=N queued=1 foreign=1");
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "taken remaining_ms=N queued=2 foreign=1");
    DO("DEL %s", KEY);
    ck_assert_str_eq(call(LOCK, C, 30000, 1), "taken remaining_ms=N queued=1" BY_B);
    ck_assert(remaining_ms() > 0 && remaining_ms() <= 2000);
    expect_heard(B_INSTANCE, "offer " KEY);
    expect_heard(B_INSTANCE, "recall " KEY);
    expect_holder(B);
    ck_assert_int_eq(queue_len(), 1);
    /* B does not take it: it is C's turn. */
    DO("DEL %s", KEY);
    ck_assert_str_eq(call(LOCK, C, 30000, 1), "ours fence=N");
    ck_assert_int_eq(run_integer("EXISTS %s", QUEUE), 0);
    expect_silence();
}
END_TEST

/* A host that gives up leaves no trace, and takes no other host's lock with it. */
START_TEST(test_who_gives_up)
{
    call(LOCK, C, 30000, 1);
    call(LOCK, B, 30000, 1);
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_str_eq(call(UNLOCK, B, 0, 0), "taken");
    expect_holder(C);
    ck_assert_int_eq(run_integer("EXISTS %s", QUEUE), 0);

    call(LOCK, X, 30000, 1);
    call(LOCK, B, 30000, 1);
    DO("DEL %s", KEY);
    /* The key might have been evicted, so the next host is only told to ask for it. */
    ck_assert_str_eq(call(UNLOCK, X, 0, 0), "gone");
    expect_holder(NULL);
    expect_heard(C_INSTANCE, "recall " KEY);
    expect_heard(C_INSTANCE, "recall " KEY);
    expect_heard(B_INSTANCE, "offer " KEY);
    expect_silence();
}
END_TEST

/* The key was evicted, and its daemon is about to restore the cooldown, which an offer could
 * prevent. The next host asks by itself, and so gets the key only if Redis has lost nothing. */
START_TEST(test_a_missing_cooldown_is_not_offered)
{
    call(LOCK, C, 30000, 1);
    call(LOCK, B, 30000, 1);
    expect_heard(C_INSTANCE, "recall " KEY);
    DO("DEL %s", KEY);
    ck_assert_str_eq(CALL(SCRIPT_UNLOCK, "%s 2000 %s", C, "5000 6000"), "gone");
    expect_holder(NULL);
    expect_heard(B_INSTANCE, "offer " KEY);
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "ours fence=N");
}
END_TEST

/* Left free for anybody, and offered only by the release that follows. */
START_TEST(test_left_free)
{
    call(LOCK, C, 30000, 1);
    call(LOCK, B, 30000, 1);
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_str_eq(CALL(SCRIPT_UNLOCK, "%s 0 0", C), "ours");
    expect_holder(NULL);
    ck_assert_int_eq(queue_len(), 1);
    ck_assert_str_eq(call(UNLOCK, C, 0, 0), "gone offered=1");
    expect_holder(B);
    expect_heard(B_INSTANCE, "offer " KEY);
    expect_silence();
}
END_TEST

/* A program that knows no queue has the key: nobody is told, and its value is nobody's channel. */
START_TEST(test_foreign_holder)
{
    DO("SET %s %s PX 30000", KEY, "a value of 73 characters, but of another make: " B_INSTANCE "/");
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "taken remaining_ms=N queued=1 foreign=1");
    ck_assert_int_eq(queue_len(), 1);
    expect_silence();
}
END_TEST

/* Redis's clock was set back since a host began to wait: it waits longest all the same. */
START_TEST(test_clock_was_set_back)
{
    call(LOCK, C, 30000, 1);
    DO("ZADD %s 9000000000000000 %s", QUEUE, X);
    call(LOCK, B, 30000, 1);
    redisReply *reply = run("ZRANGE %s 0 0", QUEUE);
    ck_assert_str_eq(reply->element[0]->str, X);
    freeReplyObject(reply);
    ck_assert_int_eq(queue_len(), 2);
    reply = run("ZSCORE %s %s", QUEUE, B);
    ck_assert_str_eq(reply->str, "9000000000000001");
    freeReplyObject(reply);
}
END_TEST

static void expect_first(const char *value)
{
    redisReply *reply = run("ZRANGE %s 0 0", QUEUE);
    ck_assert_str_eq(reply->element[0]->str, value);
    freeReplyObject(reply);
}

static const char *lock_with_age(const char *value, int age_ms)
{
    return CALL(SCRIPT_LOCK, "%s 30000 1 2000 %d 0", value, age_ms);
}

START_TEST(test_the_age_sets_the_place)
{
    call(LOCK, C, 30000, 1);
    call(LOCK, X, 30000, 1);
    script_stage_pass_ms(500);
    ck_assert_str_eq(lock_with_age(B, _i == 0 ? 498 : 504), "taken remaining_ms=N queued=2" BY_C);
    expect_first(_i == 0 ? X : B);
}
END_TEST

START_TEST(test_the_age_decides_who_gets_a_free_key)
{
    call(LOCK, X, 30000, 1);
    call(LOCK, B, 30000, 1);
    DO("DEL %s", KEY);
    script_stage_pass_ms(500);
    lock_with_age(C, _i == 0 ? 498 : 504);
    expect_holder(_i == 0 ? B : C);
    ck_assert_int_eq(queue_len(), 1);
}
END_TEST

/* A coarse clock has not moved since the last host joined the queue. */
START_TEST(test_the_age_counts_within_one_tick_of_the_clock)
{
    call(LOCK, C, 30000, 1);
    call(LOCK, X, 30000, 1);
    script_stage_pass_ms(-1);
    lock_with_age(B, 500);
    expect_first(B);
}
END_TEST

/* A busy host would otherwise overtake the waiting hosts until the clock has caught up. */
START_TEST(test_no_age_counts_after_the_clock_was_set_back)
{
    call(LOCK, C, 30000, 1);
    DO("ZADD %s 9000000000000000 %s", QUEUE, X);
    lock_with_age(B, 5000);
    expect_first(X);
}
END_TEST

/* The host has queued ahead of its release. It needs no offer, and no other host overtakes it. */
START_TEST(test_the_releasing_host_is_first)
{
    const char *next = "99999999-9999-4999-8999-999999999999/" C_INSTANCE;
    call(LOCK, C, 30000, 1);
    call(LOCK, B, 30000, 1);
    expect_heard(C_INSTANCE, "recall " KEY);
    ck_assert_str_eq(lock_with_age(next, 5000), "taken remaining_ms=N queued=2");
    ck_assert_str_eq(call(UNLOCK, C, 0, 0), "ours");
    expect_silence();
    if (_i == 0) {
        ck_assert_str_eq(call(LOCK, next, 30000, 1), "ours fence=N waiting=1");
    } else {
        ck_assert_str_eq(call(LOCK, B, 30000, 1), "taken remaining_ms=N queued=1" BY_C);
    }
    expect_holder(next);
}
END_TEST

/* The queue lives as long as the holder's lease and one of those who wait, and no longer. */
START_TEST(test_queue_expires)
{
    call(LOCK, C, 20000, 1);
    call(LOCK, B, 5000, 1);
    long long pttl = run_integer("PTTL %s", QUEUE);
    ck_assert(pttl > 20000 && pttl <= 25000);
    call(LOCK, X, 40000, 1);
    pttl = run_integer("PTTL %s", QUEUE);
    ck_assert(pttl > 50000 && pttl <= 60000);
    call(LOCK, B, 100, 1); /* only ever longer */
    ck_assert_int_gt(run_integer("PTTL %s", QUEUE), 50000);
}
END_TEST

/* The queue's name has another program's data: a held lock is renewed and released all the same. */
START_TEST(test_no_queue_of_ours)
{
    call(LOCK, C, 30000, 1);
    DO("SET %s text", QUEUE);
    ck_assert_str_eq(call(REFRESH, C, 40000, 1), "ours fence=N");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 30000);
    ck_assert_str_eq(call(UNLOCK, C, 0, 0), "ours");
    expect_holder(NULL);
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "ours fence=N");
}
END_TEST

/* Without the right to publish, the script cannot know which hosts listen. The offer stands, and
 * they find it. */
START_TEST(test_no_right_to_publish)
{
    call(LOCK, C, 30000, 1);
    DO("ACL SETUSER default resetchannels");
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "taken remaining_ms=N queued=1" BY_C);
    ck_assert_int_eq(queue_len(), 1);
    ck_assert_str_eq(call(UNLOCK, C, 0, 0), "ours offered=1");
    expect_holder(B);
    ck_assert_str_eq(call(LOCK, B, 30000, 1), "ours fence=N found=1");
}
END_TEST

START_TEST(test_no_comments_are_sent)
{
    struct script table[N_SCRIPTS];
    script_table(table);
    for (int i = 0; i < N_SCRIPTS; i++) {
        ck_assert_uint_eq(strlen(table[i].text), table[i].text_len);
        ck_assert_ptr_null(strstr(table[i].text, "SPDX"));
        ck_assert_str_eq(table[i].digest, "");
    }
}
END_TEST

Suite *test_script_suite(void);
/* --- what else there may be ------------------------------------------------------------------- */

#define FORCED_UUID "11111111-1111-4111-c111-111111111111"
#define FORCED FORCED_UUID "/" B_INSTANCE

static void expect_inspected(const char *how, const char *type, long long ttl_max, bool is_own,
                             bool is_deleted)
{
    redisReply *reply = run("EVAL %s 1 %s %s 0", scripts[SCRIPT_INSPECT].text, KEY, how);
    ck_assert_uint_eq(reply->elements, 4);
    ck_assert_str_eq(reply->element[0]->str, type);
    ck_assert_int_le(reply->element[1]->integer, ttl_max);
    ck_assert_int_ge(reply->element[1]->integer, ttl_max > 0 ? ttl_max - 5000 : ttl_max);
    ck_assert_int_eq(reply->element[2]->integer, is_own);
    ck_assert_int_eq(reply->element[3]->integer, is_deleted);
    freeReplyObject(reply);
}

/* The value itself is never told. */
START_TEST(test_inspect)
{
    expect_inspected("0", "none", -2, false, false);
    expect_inspected("1", "none", -2, false, false);
    DO("SET %s " FORCED " PX 10000", KEY);
    expect_inspected("0", "string " B_INSTANCE, 10000, true, false);
    DO("SET %s theirs", KEY);
    expect_inspected("0", "string", -1, false, false);
    expect_inspected("1", "string", -1, false, false);
    expect_inspected("2", "string", -1, false, true);
    expect_inspected("0", "none", -2, false, false);
    DO("HSET %s field value", KEY);
    expect_inspected("0", "hash", -1, false, false);
    expect_inspected("1", "hash", -1, false, false);
    expect_inspected("2", "hash", -1, false, true);
    expect_inspected("2", "none", -2, false, false);
}
END_TEST

/* Its daemon is told, and until that gives it back, or it runs out, nobody gets the key. */
START_TEST(test_taken_away)
{
    static const enum verb ways[] = {UNLOCK, ALONE};
    for (int i = 0; i < 2; i++) {
        DO("SET %s " FORCED " PX 9000", KEY);
        for (int j = 0; j < 2; j++) { /* an impatient administrator */
            redisReply *reply = run("EVAL %s 1 %s 1 0", scripts[SCRIPT_INSPECT].text, KEY);
            ck_assert_str_eq(reply->element[0]->str, "string " B_INSTANCE);
            ck_assert_int_eq(reply->element[3]->integer, 2);
            freeReplyObject(reply);
            expect_heard(B_INSTANCE, "revoke " FORCED_UUID " " KEY);
            expect_holder("rlockd:resting " FORCED);
        }
        ck_assert_int_gt(run_integer("PTTL %s", KEY), 5000);
        ck_assert_str_eq(call(REFRESH, FORCED, 9000, 0), "taken revoked=1");
        ck_assert_str_eq(call(ways[i], C, 0, 0), "taken");
        ck_assert_str_eq(call(ways[i], FORCED, 0, 0), "ours");
        expect_holder(NULL);
    }
    DO("SET %s " FORCED " PX 9000", KEY);
    freeReplyObject(run("EVAL %s 1 %s 1 1", scripts[SCRIPT_INSPECT].text, KEY));
    expect_heard(B_INSTANCE, "revoke " FORCED_UUID " " KEY);
    expect_heard(B_INSTANCE, "deleted " FORCED_UUID " " KEY);
    expect_holder(NULL);
}
END_TEST

static const char *give_back_permit(const char *value)
{
    return CALL(SCRIPT_UNLOCK_SHARED, "%s:limit 2000 2", value);
}

/* Several have it. It is free when the last of them has given it back. */
START_TEST(test_taken_away_from_several)
{
    static const char both[] =
        "rlockd:resting rlockd:limit " B ":limit 1 9999999999999 1, " C ":limit 1 9999999999999 1,";
    DO("SET %s %s PX 9000", KEY, both);
    ck_assert_str_eq(give_back_permit(B), "ours");
    ck_assert_str_eq(give_back_permit(B), "taken");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 5000);
    expect_holder("rlockd:resting rlockd:limit " C ":limit 1 9999999999999 1,");
    ck_assert_str_eq(give_back_permit(C), "ours");
    expect_holder(NULL);
    /* In its last millisecond, PTTL says 0, and no key can be set for so long. */
    DO("SET %s %s PX 1", KEY, both);
    ck_assert_str_eq(give_back_permit(B), "ours");
}
END_TEST

START_TEST(test_lock_says_what_is_no_lock)
{
    DO("RPUSH %s element", KEY);
    ck_assert_str_eq(call(LOCK, "mine", 30000, 1),
                     "error WRONGTYPE the key holds a list, which is not a lock");
}
END_TEST

START_TEST(test_refresh_may_shorten)
{
    DO("SET %s mine PX 90000", KEY);
    ck_assert_str_eq(CALL(SCRIPT_REFRESH, "%s 1000 0 shorten", "mine"), "ours");
    ck_assert_int_le(run_integer("PTTL %s", KEY), 1000);
    ck_assert_str_eq(CALL(SCRIPT_REFRESH, "%s 90000 0 shorten", "other"), "taken");
    ck_assert_int_le(run_integer("PTTL %s", KEY), 1000);
}
END_TEST

START_TEST(test_alone)
{
    DO("SET %s mine PX 90000", KEY);
    ck_assert_str_eq(CALL_ALONE(SCRIPT_REFRESH, "%s 1000 0 shorten", "mine"), "ours");
    ck_assert_int_le(run_integer("PTTL %s", KEY), 1000);
    ck_assert_str_eq(call(ALONE, "other", 0, 0), "taken");
    ck_assert_str_eq(call(ALONE, "mine", 0, 0), "ours");
    ck_assert_int_eq(run_integer("EXISTS %s", KEY), 0);
    /* It is given back, and rests; to say so again is no error. */
    DO("SET %s mine PX 90000", KEY);
    for (int i = 0; i < 2; i++) {
        ck_assert_str_eq(CALL_ALONE(SCRIPT_UNLOCK, "%s 0 %s", "mine", "5000 6000"), "ours");
        redisReply *reply = run("GET %s", KEY);
        ck_assert_str_eq(reply->str, "rlockd:resting/mine 6000");
        freeReplyObject(reply);
    }
    ck_assert_int_le(run_integer("PTTL %s", KEY), 5000);
    /* A repetition corrects a late release, but a late repetition prolongs nothing. */
    DO("PEXPIRE %s 900000", KEY);
    ck_assert_str_eq(CALL_ALONE(SCRIPT_UNLOCK, "%s 0 %s", "mine", "300000 6000"), "ours");
    ck_assert_str_eq(CALL_ALONE(SCRIPT_UNLOCK, "%s 0 %s", "mine", "400000 6000"), "ours");
    ck_assert_int_le(run_integer("PTTL %s", KEY), 300000);
    /* A daemon with an outdated journal does not know of the rest. */
    ck_assert_str_eq(CALL_ALONE(SCRIPT_UNLOCK, "%s 0 0", "mine"), "taken");
}
END_TEST

static const char *refresh_alone(const char *value, int ttl_ms, int n_permits, int sent_at_ms)
{
    return CALL_ALONE(SCRIPT_REFRESH_SHARED, "%s %d 0 1000 notify 0 3 %d %d 0 0", value, ttl_ms,
                      sent_at_ms, n_permits);
}

static const char *unlock_alone(const char *value)
{
    return CALL_ALONE(SCRIPT_UNLOCK_SHARED, "%s 1000 3", value);
}

/* The permits of others are left as they are; the key lives as long as the longest. */
START_TEST(test_alone_among_several)
{
    for (int i = 0; i < 2; i++) {
        CALL(SCRIPT_LOCK_SHARED, "%s %d 1 1000 notify 0 9 100 3 0",
             i == 0 ? B ":limit" : C ":limit", i == 0 ? 20000 : 10000);
    }
    ck_assert_str_eq(refresh_alone(C ":limit", 60000, 2, 200), "ours permits=2");
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 55000);
    ck_assert_str_eq(refresh_alone(C ":limit", 70000, 1, 150), "ours permits=2"); /* it came late */
    ck_assert_int_gt(run_integer("PTTL %s", KEY), 65000);
    ck_assert_str_eq(unlock_alone(C ":limit"), "ours");
    ck_assert_int_le(run_integer("PTTL %s", KEY), 20000);
    ck_assert_str_eq(unlock_alone(B ":limit"), "ours");
    ck_assert_int_eq(run_integer("EXISTS %s", KEY), 0);
    /* The key has a lock of another kind, or rests. */
    for (int i = 0; i < 2; i++) {
        DO("SET %s %s PX 10000", KEY, i == 0 ? "rlockd:resting/" B : "rlockd:shared " B " 1 1 1,");
        ck_assert_str_eq(unlock_alone(B ":limit"), "taken");
        ck_assert_int_eq(run_integer("EXISTS %s", KEY), 1);
    }
}
END_TEST

static const char *try(const char *value)
{
    return CALL(SCRIPT_LOCK, "%s 30000 64 2000 notify 0", value);
}

/* The daemon that has the key hears of an attempt that does not queue, and nobody else does. */
START_TEST(test_try)
{
    DO("SET %s %s PX 30000", KEY, C);
    ck_assert_str_eq(try(B), "taken remaining_ms=N notified=1" BY_C);
    expect_heard(C_INSTANCE, "try " KEY);
    ck_assert_str_eq(try("55555555-5555-4555-8555-555555555555/" C_INSTANCE),
                     "taken remaining_ms=N");
    DO("SET %s %s PX 30000", KEY, X);
    ck_assert_str_eq(try(B), "taken remaining_ms=N" BY_X);
    DO("SET %s theirs PX 30000", KEY);
    ck_assert_str_eq(try(B), "taken remaining_ms=N foreign=1");
    expect_silence();
    ck_assert_int_eq(queue_len(), 0);
}
END_TEST

/* Values of C_INSTANCE whose leases can linger, and one of a daemon that does not listen. */
#define LINGERS "66666666-6666-8666-8666-666666666666/" C_INSTANCE
#define LINGERS_TOO "77777777-7777-8777-8777-777777777777/" C_INSTANCE
#define LINGERS_UNHEARD "88888888-8888-8888-8888-888888888888/" X_INSTANCE
#define NEVER_LINGERS "99999999-9999-4999-c999-999999999999/" C_INSTANCE
#define INQUIRY "inquiry 42 " B_INSTANCE " " KEY

static const struct inquiry_row {
    const char *holder;
    const char *if_taken, *inquiry_id;
    const char *fields; /* of the reply, after remaining_ms */
    const char *heard[2];
} inquiry_rows[] = {
    {LINGERS, "notify", "42", " inquired=1" BY_C, {INQUIRY}},
    {LINGERS, "queue", "42", " queued=1 inquired=1" BY_C, {"recall " KEY, INQUIRY}},
    {LINGERS, "notify", "0", " notified=1" BY_C, {"try " KEY}},
    {LINGERS, "quiet", "0", BY_C, {NULL}},
    {LINGERS_UNHEARD, "notify", "42", BY_X, {NULL}},
    {C, "notify", "42", " notified=1" BY_C, {"try " KEY}},
    {C, "queue", "42", " queued=1" BY_C, {"recall " KEY}},
    {NEVER_LINGERS, "notify", "42", BY_C, {NULL}},
    {NEVER_LINGERS, "notify", "0", " notified=1" BY_C, {"try " KEY}},
    {NEVER_LINGERS, "queue", "42", " queued=1" BY_C, {"recall " KEY}},
    {NEVER_LINGERS, "examine", "42", " inquired=1" BY_C, {INQUIRY}},
    {"rlockd:resting/" C, "notify", "42", "", {NULL}},
    {"rlockd:resting/" C, "examine", "42", " resting=1", {NULL}},
    {"rlockd:resting " NEVER_LINGERS, "notify", "42", BY_C, {NULL}},
    {"rlockd:shared " LINGERS ":shared 1 1 1, " LINGERS_TOO ":shared 1 1 1,",
     "notify",
     "42",
     " inquired=1" BY_C,
     {INQUIRY}},
    {"rlockd:shared " C ":shared 1 1 1, " LINGERS ":shared 1 1 1,",
     "notify",
     "42",
     " notified=1 inquired=1" BY_C,
     {"try " KEY, INQUIRY}},
    {"rlockd:shared " B ":shared 1 1 1, " NEVER_LINGERS ":shared 1 1 1, " LINGERS ":shared 1 1 1,",
     "notify",
     "42",
     " inquired=1" BY_C,
     {INQUIRY}},
};

/* Only a daemon that will respond gets an inquiry, and only one. */
START_TEST(test_inquiry)
{
    const struct inquiry_row *row = &inquiry_rows[_i];
    DO("SET %s %s PX 30000", KEY, row->holder);
    char line[128];
    (void)snprintf(line, sizeof(line), "taken remaining_ms=N%s", row->fields);
    ck_assert_str_eq(CALL(SCRIPT_LOCK, "%s 30000 64 2000 %s %s", B, row->if_taken, row->inquiry_id),
                     line);
    for (int i = 0; i < 2 && row->heard[i] != NULL; i++) {
        expect_heard(C_INSTANCE, row->heard[i]);
    }
    expect_silence();
}
END_TEST

Suite *test_script_suite(void)
{
    Suite *suite = suite_create("script");
    TCase *tcase = tcase_create("redis");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_loop_test(tcase, test_each_row, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_test(tcase, test_renewals_in_an_older_redis);
    tcase_add_test(tcase, test_alone);
    tcase_add_test(tcase, test_alone_among_several);
    tcase_add_test(tcase, test_the_shortest_renewal);
    tcase_add_test(tcase, test_a_lock_is_a_plain_string);
    tcase_add_test(tcase, test_expired);
    tcase_add_test(tcase, test_fences_are_blocks);
    tcase_add_test(tcase, test_fences_grow_when_all_is_lost);
    tcase_add_test(tcase, test_counter_in_the_future);
    tcase_add_loop_test(tcase, test_counter_of_no_use, 0,
                        sizeof(bad_counters) / sizeof(bad_counters[0]));
    tcase_add_test(tcase, test_counter_of_another_type);
    tcase_add_test(tcase, test_memory_is_full);
    tcase_add_test(tcase, test_replica);
    tcase_add_test(tcase, test_inspect);
    tcase_add_test(tcase, test_lock_says_what_is_no_lock);
    tcase_add_test(tcase, test_refresh_may_shorten);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("queue");
    tcase_add_checked_fixture(tcase, setup_subscription, teardown_subscription);
    tcase_add_test(tcase, test_passed_on_to_who_waited_longest);
    tcase_add_test(tcase, test_taken_away);
    tcase_add_test(tcase, test_taken_away_from_several);
    tcase_add_test(tcase, test_nobody_barges);
    tcase_add_test(tcase, test_who_gives_up);
    tcase_add_test(tcase, test_left_free);
    tcase_add_test(tcase, test_a_missing_cooldown_is_not_offered);
    tcase_add_test(tcase, test_foreign_holder);
    tcase_add_test(tcase, test_try);
    tcase_add_loop_test(tcase, test_inquiry, 0, sizeof(inquiry_rows) / sizeof(inquiry_rows[0]));
    tcase_add_test(tcase, test_clock_was_set_back);
    tcase_add_loop_test(tcase, test_the_age_sets_the_place, 0, 2);
    tcase_add_loop_test(tcase, test_the_age_decides_who_gets_a_free_key, 0, 2);
    tcase_add_test(tcase, test_the_age_counts_within_one_tick_of_the_clock);
    tcase_add_test(tcase, test_no_age_counts_after_the_clock_was_set_back);
    tcase_add_loop_test(tcase, test_the_releasing_host_is_first, 0, 2);
    tcase_add_test(tcase, test_queue_expires);
    tcase_add_test(tcase, test_no_queue_of_ours);
    tcase_add_test(tcase, test_no_right_to_publish);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("table");
    tcase_add_test(tcase, test_no_comments_are_sent);
    suite_add_tcase(suite, tcase);
    return suite;
}
