/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests calls with several keys in a real Redis: each key has its own line and its own effect, and
 * the keys share the commands that they can share.
 */

#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_script_lists_suite(void);

enum {
    LISTS_KEYS_MAX = 32,
    LISTS_TEXT_CAP = 4000,
    LISTS_SHORT_MS = 10000, /* the expiry of a key before a call */
    LISTS_LONG_MS = 30000,  /* the ttl in a call */
    LISTS_OFFER_MS = 5000,
    LISTS_N_FENCES = 1000,
};

#define COUNTER "rlockd:fence"
#define WAITER_INSTANCE "bbbbbbbb-bbbb-4bbb-8bbb-bbbbbbbbbbbb"
#define OWN "11111111-1111-4111-8111-111111111111/aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa"
#define WAITER "22222222-2222-4222-8222-222222222222/" WAITER_INSTANCE
#define OTHER_INSTANCE "cccccccc-cccc-4ccc-8ccc-cccccccccccc"
#define OTHER "33333333-3333-4333-8333-333333333333/" OTHER_INSTANCE
#define TAKEN_BY "taken remaining_ms=N holder="
#define DOUBT "error DOUBT Redis might have lost data"
#define NO_LOCK "error WRONGTYPE the key holds a hash, which is not a lock"

/* The state of a key before a call. */
enum before {
    FREE,
    OWNED,
    HELD_BY_OTHER,
    FOREIGN,         /* another program has the lock */
    HASH,            /* the lock's name has a hash without an expiry */
    FOREIGN_HASH,    /* another program has the lock, as a hash with an expiry */
    FREE_AWAITED,    /* a host waits in the queue */
    OWNED_AWAITED,   /* a host waits in the queue */
    FREE_BAD_QUEUE,  /* the queue's name has a string */
    OWNED_BAD_QUEUE, /* the queue's name has a string */
    N_BEFORE
};

/* What a call does to a key. PROMPTED: nothing, but the waiting host is told to ask for it. */
enum after { UNCHANGED, LEASED, DELETED, OFFERED, PROMPTED };

struct outcome {
    const char *line; /* NULL: a WRONGTYPE error from Redis */
    enum after after;
};

/* The semaphores have one permit, so each of them behaves as an exclusive lock does. */
static const struct script_row {
    enum script_name name;
    bool is_shared;
    const char *arguments; /* of one request, after the value */
    enum before usual;     /* the state that most calls find */
    struct outcome outcomes[N_BEFORE];
} rows[] = {
    {SCRIPT_LOCK,
     false,
     "30000 1000 5000 quiet 0",
     FREE,
     {
         [FREE] = {"ours fence=N", LEASED},
         [OWNED] = {"ours fence=N found=1", LEASED},
         [HELD_BY_OTHER] = {TAKEN_BY OTHER_INSTANCE, UNCHANGED},
         [FOREIGN] = {"taken remaining_ms=N foreign=1", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken remaining_ms=N foreign=1", UNCHANGED},
         [FREE_AWAITED] = {TAKEN_BY WAITER_INSTANCE, OFFERED},
         [OWNED_AWAITED] = {"ours fence=N found=1 waiting=1", LEASED},
         [FREE_BAD_QUEUE] = {"ours fence=N", LEASED},
         [OWNED_BAD_QUEUE] = {"ours fence=N found=1", LEASED},
     }},
    {SCRIPT_REFRESH,
     false,
     "30000 1000 extend",
     OWNED,
     {
         [FREE] = {"gone", UNCHANGED},
         [OWNED] = {"ours fence=N", LEASED},
         [HELD_BY_OTHER] = {"taken", UNCHANGED},
         [FOREIGN] = {"taken", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken", UNCHANGED},
         [FREE_AWAITED] = {"gone", UNCHANGED},
         [OWNED_AWAITED] = {"ours fence=N waiting=1", LEASED},
         [FREE_BAD_QUEUE] = {"gone", UNCHANGED},
         [OWNED_BAD_QUEUE] = {"ours fence=N", LEASED},
     }},
    {SCRIPT_UNLOCK,
     false,
     "5000 0",
     OWNED,
     {
         [FREE] = {"gone", UNCHANGED},
         [OWNED] = {"ours", DELETED},
         [HELD_BY_OTHER] = {"taken", UNCHANGED},
         [FOREIGN] = {"taken", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken", UNCHANGED},
         [FREE_AWAITED] = {"gone offered=1", OFFERED},
         [OWNED_AWAITED] = {"ours offered=1", OFFERED},
         [FREE_BAD_QUEUE] = {NULL, UNCHANGED}, /* the caller cannot leave the queue */
         [OWNED_BAD_QUEUE] = {"ours", DELETED},
     }},
    {SCRIPT_LOCK_SHARED,
     true,
     "30000 1000 5000 quiet 0 1 2 1 0",
     FREE,
     {
         [FREE] = {"ours permits=1 fence=N", LEASED},
         [OWNED] = {"ours permits=1 fence=N found=1", LEASED},
         [HELD_BY_OTHER] = {TAKEN_BY OTHER_INSTANCE, UNCHANGED},
         [FOREIGN] = {"taken remaining_ms=N foreign=1", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken remaining_ms=N foreign=1", UNCHANGED},
         [FREE_AWAITED] = {TAKEN_BY WAITER_INSTANCE, OFFERED},
         [OWNED_AWAITED] = {"ours permits=1 waiting=1 fence=N found=1", LEASED},
         [FREE_BAD_QUEUE] = {"ours permits=1 fence=N", LEASED},
         [OWNED_BAD_QUEUE] = {"ours permits=1 fence=N found=1", LEASED},
     }},
    {SCRIPT_REFRESH_SHARED,
     true,
     "30000 1000 5000 quiet 0 1 2 1 0 0",
     OWNED,
     {
         [FREE] = {"gone", UNCHANGED},
         [OWNED] = {"ours permits=1 fence=N", LEASED},
         [HELD_BY_OTHER] = {"taken", UNCHANGED},
         [FOREIGN] = {"taken", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken", UNCHANGED},
         [FREE_AWAITED] = {"gone", PROMPTED},
         [OWNED_AWAITED] = {"ours permits=1 waiting=1 fence=N", LEASED},
         [FREE_BAD_QUEUE] = {"gone", UNCHANGED},
         [OWNED_BAD_QUEUE] = {"ours permits=1 fence=N", LEASED},
     }},
    {SCRIPT_UNLOCK_SHARED,
     true,
     "5000 1",
     OWNED,
     {
         [FREE] = {"gone", UNCHANGED},
         [OWNED] = {"ours", DELETED},
         [HELD_BY_OTHER] = {"taken", UNCHANGED},
         [FOREIGN] = {"taken", UNCHANGED},
         [HASH] = {NO_LOCK, UNCHANGED},
         [FOREIGN_HASH] = {"taken", UNCHANGED},
         [FREE_AWAITED] = {"gone offered=1", OFFERED},
         [OWNED_AWAITED] = {"ours offered=1", OFFERED},
         [FREE_BAD_QUEUE] = {"gone", UNCHANGED},
         [OWNED_BAD_QUEUE] = {"ours", DELETED},
     }},
};

enum { N_ROWS = sizeof(rows) / sizeof(rows[0]) };

static struct redis_server *server;
static redisContext *probe, *caller, *listener;

static void set_up(void)
{
    server = script_stage_start_server();
    probe = probe_open(redis_server_socket(server));
    caller = probe_open(redis_server_socket(server));
    listener = probe_open(redis_server_socket(server));
    freeReplyObject(redisCommand(listener, "SUBSCRIBE rlockd:" WAITER_INSTANCE));
    probe_do(probe, "SET " COUNTER " 1");
}

static void tear_down(void)
{
    probe_close(listener);
    probe_close(caller);
    probe_close(probe);
    redis_server_stop(server);
}

/* --- before a call: lock number i is "k<i>", and its queue is "q<i>" -------------------------- */

static const char *kind_of(const struct script_row *row)
{
    return row->is_shared ? ":limit" : "";
}

static void set_holder(const struct script_row *row, int i, const char *value)
{
    if (!row->is_shared) {
        probe_do(probe, "SET k%d %s PX %d", i, value, LISTS_SHORT_MS);
        return;
    }
    redisReply *time = redisCommand(probe, "TIME");
    long long end_ms = strtoll(time->element[0]->str, NULL, 10) * 1000 + LISTS_SHORT_MS;
    freeReplyObject(time);
    char text[256];
    (void)snprintf(text, sizeof(text), "rlockd:limit %s:limit 1 %lld 1,", value, end_ms);
    probe_do(probe, "SET k%d %s PX %d", i, text, LISTS_SHORT_MS);
}

static bool has_bad_queue(enum before before)
{
    return before == FREE_BAD_QUEUE || before == OWNED_BAD_QUEUE;
}

static bool is_awaited(enum before before)
{
    return before == FREE_AWAITED || before == OWNED_AWAITED;
}

static void prepare_key(const struct script_row *row, int i, enum before before)
{
    if (before == OWNED || before == OWNED_AWAITED || before == OWNED_BAD_QUEUE) {
        set_holder(row, i, OWN);
    } else if (before == HELD_BY_OTHER) {
        set_holder(row, i, OTHER);
    } else if (before == FOREIGN) {
        probe_do(probe, "SET k%d theirs PX %d", i, LISTS_SHORT_MS);
    } else if (before == HASH) {
        probe_do(probe, "HSET k%d field value", i);
    } else if (before == FOREIGN_HASH) {
        probe_do(probe, "HSET k%d field value", i);
        probe_do(probe, "PEXPIRE k%d %d", i, LISTS_SHORT_MS);
    }
    if (is_awaited(before)) {
        probe_do(probe, "ZADD q%d 1 " WAITER "%s", i, kind_of(row));
    } else if (has_bad_queue(before)) {
        probe_do(probe, "SET q%d text", i);
    }
}

static void prepare(const struct script_row *row, const enum before *befores, int n_keys)
{
    probe_do(probe, "FLUSHALL");
    probe_do(probe, "SET " COUNTER " 1");
    for (int i = 0; i < n_keys; i++) {
        prepare_key(row, i, befores[i]);
    }
}

static const char *call(const struct script_row *row, int n_keys)
{
    char words[LISTS_TEXT_CAP];
    FILE *stream = fmemopen(words, sizeof(words), "w");
    ck_assert_ptr_nonnull(stream);
    (void)fprintf(stream, "%d", 2 * n_keys + 1);
    for (int i = 0; i < n_keys; i++) {
        (void)fprintf(stream, " k%d", i);
    }
    for (int i = 0; i < n_keys; i++) {
        (void)fprintf(stream, " q%d", i);
    }
    (void)fprintf(stream, " " COUNTER);
    for (int i = 0; i < n_keys; i++) {
        (void)fprintf(stream, " " OWN "%s %s", kind_of(row), row->arguments);
    }
    ck_assert_int_eq(fclose(stream), 0);
    return script_stage_call(caller, row->name, words);
}

/* --- after a call ----------------------------------------------------------------------------- */

/* Asserts that a key's text contains `part`, and that the key expires in the given range. */
static void expect_key(const char *key, const char *part, int64_t min_ms, int64_t max_ms)
{
    char *text = probe_get(probe, key);
    ck_assert_msg(text != NULL && strstr(text, part) != NULL, "%s lacks %s", key, part);
    free(text);
    int64_t ttl_ms = probe_ttl_ms(probe, key);
    ck_assert_int_ge(ttl_ms, min_ms);
    ck_assert_int_le(ttl_ms, max_ms);
}

static void expect_unchanged(const char *key, enum before before)
{
    if (before == HASH) {
        ck_assert_int_eq(probe_do(probe, "HEXISTS %s field", key), 1);
        ck_assert_int_eq(probe_ttl_ms(probe, key), -1);
    } else if (before == FOREIGN_HASH) {
        ck_assert_int_eq(probe_do(probe, "HEXISTS %s field", key), 1);
        ck_assert_int_ge(probe_ttl_ms(probe, key), 1);
        ck_assert_int_le(probe_ttl_ms(probe, key), LISTS_SHORT_MS);
    } else if (before == HELD_BY_OTHER) {
        expect_key(key, OTHER, 1, LISTS_SHORT_MS);
    } else if (before == FOREIGN) {
        expect_key(key, "theirs", 1, LISTS_SHORT_MS);
    } else {
        ck_assert(!probe_has(probe, key));
    }
}

static void expect_message(const char *words, const char *key)
{
    redisReply *reply = NULL;
    char message[64];
    (void)snprintf(message, sizeof(message), "%s %s", words, key);
    ck_assert_int_eq(redisGetReply(listener, (void **)&reply), REDIS_OK);
    ck_assert_str_eq(reply->element[2]->str, message);
    freeReplyObject(reply);
}

static void expect_effect(int i, enum before before, enum after after)
{
    char key[16], queue[16];
    (void)snprintf(key, sizeof(key), "k%d", i);
    (void)snprintf(queue, sizeof(queue), "q%d", i);
    switch (after) {
    case UNCHANGED:
        expect_unchanged(key, before);
        break;
    case LEASED:
        expect_key(key, OWN, LISTS_SHORT_MS + 1, LISTS_LONG_MS);
        break;
    case DELETED:
        ck_assert(!probe_has(probe, key));
        break;
    case OFFERED:
        expect_key(key, WAITER, 1, LISTS_OFFER_MS);
        expect_message("offer", key);
        break;
    case PROMPTED:
        expect_unchanged(key, before);
        expect_message("offer", key);
        break;
    }
    if (has_bad_queue(before)) {
        expect_key(queue, "text", -1, -1);
    } else {
        ck_assert_int_eq(probe_has(probe, queue), is_awaited(before) && after != OFFERED);
    }
}

/* The blocks of tokens do not overlap, and the counter is above all of them. */
static void expect_distinct_fences(int n_keys)
{
    int64_t end = 0;
    for (int i = 0; i < n_keys; i++) {
        int64_t first = script_stage_field(i, "fence");
        if (first != 0) {
            ck_assert_int_ge(first, end);
            end = first + LISTS_N_FENCES;
        }
    }
    char *counter = probe_get(probe, COUNTER);
    ck_assert_int_ge(strtoll(counter, NULL, 10), end);
    free(counter);
}

/* Calls the script, and checks the line and the effect for each of the prepared keys. */
static void check_call(const struct script_row *row, const enum before *befores, int n_keys)
{
    char *reply = strdup(call(row, n_keys)), *rest = reply;
    for (int i = 0; i < n_keys; i++) {
        const struct outcome *outcome = &row->outcomes[befores[i]];
        const char *line = strsep(&rest, "\n");
        if (outcome->line != NULL) {
            ck_assert_pstr_eq(line, outcome->line);
        } else {
            script_stage_expect_error(i, "WRONGTYPE");
        }
        expect_effect(i, befores[i], outcome->after);
    }
    ck_assert_ptr_null(rest);
    free(reply);
    expect_distinct_fences(n_keys);
    probe_do(probe, "PUBLISH rlockd:" WAITER_INSTANCE " %s", "no more");
    expect_message("no", "more");
}

/* --- the tests -------------------------------------------------------------------------------- */

static void prepare_all_states(const struct script_row *row, enum before befores[N_BEFORE])
{
    for (int i = 0; i < N_BEFORE; i++) {
        befores[i] = (enum before)i;
    }
    prepare(row, befores, N_BEFORE);
}

static void check_all_states(const struct script_row *row)
{
    enum before befores[N_BEFORE];
    prepare_all_states(row, befores);
    check_call(row, befores, N_BEFORE);
}

/* A single unusual key, at any position, must keep a script from its shortcut for usual calls. */
static void check_one_among_usual(const struct script_row *row)
{
    for (int before = 0; before < N_BEFORE; before++) {
        for (int position = 0; position < 3; position++) {
            enum before befores[] = {row->usual, row->usual, row->usual};
            befores[position] = (enum before)before;
            prepare(row, befores, 3);
            check_call(row, befores, 3);
        }
    }
}

START_TEST(test_each_key_has_its_own_line_and_effect)
{
    check_all_states(&rows[_i]);
}
END_TEST

START_TEST(test_one_unusual_key_among_usual_ones)
{
    check_one_among_usual(&rows[_i]);
}
END_TEST

/* A Redis user can lack the permissions for both commands. */
START_TEST(test_without_exists_and_mget)
{
    skip_unless_redis(probe, 600);
    probe_set_user(probe, "few on >secret ~* &* +@all -exists -mget");
    probe_do(caller, "AUTH few secret");
    check_all_states(&rows[_i]);
    check_one_among_usual(&rows[_i]);
}
END_TEST

static long long count_calls(const char *command)
{
    char prefix[64];
    (void)snprintf(prefix, sizeof(prefix), "cmdstat_%s:calls=", command);
    redisReply *reply = redisCommand(probe, "INFO commandstats");
    const char *at = strstr(reply->str, prefix);
    long long count = at != NULL ? strtoll(at + strlen(prefix), NULL, 10) : 0;
    freeReplyObject(reply);
    return count;
}

START_TEST(test_a_usual_call_shares_its_commands)
{
    const struct script_row *row = &rows[_i];
    enum before befores[LISTS_KEYS_MAX];
    for (int i = 0; i < LISTS_KEYS_MAX; i++) {
        befores[i] = row->usual;
    }
    prepare(row, befores, LISTS_KEYS_MAX);
    probe_do(probe, "CONFIG RESETSTAT");
    call(row, LISTS_KEYS_MAX);
    ck_assert_int_eq(count_calls("evalsha"), 1);
    ck_assert_int_le(count_calls("time"), 1);
    ck_assert_int_le(count_calls("exists"), 1);
    ck_assert_int_le(count_calls("mget"), 1);
    /* unlock_shared decides for each key whether the caller was its last holder. */
    ck_assert_int_le(count_calls("del"), row->name == SCRIPT_UNLOCK_SHARED ? LISTS_KEYS_MAX : 1);

    prepare(row, befores, LISTS_KEYS_MAX);
    check_call(row, befores, LISTS_KEYS_MAX);
}
END_TEST

/* The data of a replica might be old, so no line has a verdict. */
START_TEST(test_a_replica_gives_no_verdict)
{
    const struct script_row *row = &rows[_i];
    enum before befores[N_BEFORE];
    prepare_all_states(row, befores);
    probe_do(probe, "REPLICAOF 127.0.0.1 %d", port_reserve());
    call(row, N_BEFORE);
    for (int i = 0; i < N_BEFORE; i++) {
        script_stage_expect_error(i, befores[i] == HASH ? "WRONGTYPE" : "READONLY");
    }
}
END_TEST

/* The shortcuts for usual calls also fail on a replica. */
START_TEST(test_a_replica_refuses_a_usual_call)
{
    const struct script_row *row = &rows[_i];
    prepare(row, (enum before[]){row->usual, row->usual}, 2);
    probe_do(probe, "REPLICAOF 127.0.0.1 %d", port_reserve());
    if (row->name == SCRIPT_UNLOCK) { /* its only write is for all keys, so the whole call fails */
        redisReply *reply =
            redisCommand(caller, "EVAL %s 5 k0 k1 q0 q1 " COUNTER " " OWN " 5000 0 " OWN " 5000 0",
                         script_stage_text(SCRIPT_UNLOCK));
        ck_assert_int_eq(reply->type, REDIS_REPLY_ERROR);
        ck_assert_ptr_nonnull(strstr(reply->str, "READONLY"));
        freeReplyObject(reply);
        return;
    }
    call(row, 2);
    script_stage_expect_error(0, "READONLY");
    script_stage_expect_error(1, "READONLY");
}
END_TEST

START_TEST(test_each_request_has_its_own_arguments)
{
    probe_do(probe, "SET " COUNTER " 8000000000000000");
    ck_assert_str_eq(script_stage_call(caller, SCRIPT_LOCK,
                                       "7 a b c qa qb qc " COUNTER " one 10000 5 0 quiet 0 "
                                       "two 20000 1 0 quiet 0 three 30000 70 0 quiet 0"),
                     "ours fence=N\nours fence=N\nours fence=N");
    ck_assert_int_eq(script_stage_field(0, "fence"), 8000000000000000);
    ck_assert_int_eq(script_stage_field(1, "fence"), 8000000000000005);
    ck_assert_int_eq(script_stage_field(2, "fence"), 8000000000000006);
    expect_key(COUNTER, "8000000000000076", -1, -1);
    expect_key("a", "one", 1, 10000);
    expect_key("b", "two", 10001, 20000);
    expect_key("c", "three", 20001, 30000);

    ck_assert_str_eq(script_stage_call(caller, SCRIPT_REFRESH,
                                       "4 a b c " COUNTER " one 40000 0 extend "
                                       "two 5000 3 extend three 5000 4 shorten"),
                     "ours\nours fence=N\nours fence=N");
    ck_assert_int_eq(script_stage_field(1, "fence"), 8000000000000076);
    ck_assert_int_eq(script_stage_field(2, "fence"), 8000000000000079);
    expect_key(COUNTER, "8000000000000083", -1, -1);
    expect_key("a", "one", 30001, 40000);
    expect_key("b", "two", 5001, 20000);
    expect_key("c", "three", 1, 5000);
}
END_TEST

/* Only the usual call of lock.lua replies with numbers. It is the cheap one. */
START_TEST(test_free_keys_get_the_usual_call)
{
    probe_do(probe, "SET " COUNTER " 8000000000000000");
    redisReply *reply = redisCommand(caller,
                                     "EVAL %s 5 a b qa qb " COUNTER " one 10000 5 0 queue 0 "
                                     "two 10000 1 0 queue 0",
                                     script_stage_text(SCRIPT_LOCK));
    ck_assert_uint_eq(reply->elements, 2);
    ck_assert_int_eq(reply->element[0]->integer, 8000000000000000);
    ck_assert_int_eq(reply->element[1]->integer, 8000000000000005);
    freeReplyObject(reply);
}
END_TEST

/* Redis refuses the ttl of "b". In the second round, a taken key makes the call an unusual one. */
START_TEST(test_a_failed_write_fails_only_its_own_lock)
{
    probe_do(probe, "SET " COUNTER " 8000000000000000");
    if (_i == 1) {
        probe_do(probe, "SET d " OTHER " PX 10000");
    }
    script_stage_call(caller, SCRIPT_LOCK,
                      "9 a b c d qa qb qc qd " COUNTER " one 10000 5 0 quiet 0 two 0 1 0 quiet 0 "
                      "three 30000 70 0 quiet 0 four 10000 2 0 quiet 0");
    ck_assert_int_eq(script_stage_field(0, "fence"), 8000000000000000);
    script_stage_expect_error(1, "invalid expire time");
    ck_assert_int_eq(script_stage_field(2, "fence"), 8000000000000006);
    expect_key(COUNTER, "8000000000000078", -1, -1);
    ck_assert_int_eq(probe_do(probe, "EXISTS b"), 0);
    expect_key("c", "three", 20001, 30000);
}
END_TEST

START_TEST(test_one_key_rests_among_plain_unlocks)
{
    probe_do(probe, "MSET a one b two c three");
    ck_assert_str_eq(script_stage_call(caller, SCRIPT_UNLOCK,
                                       "7 a b c qa qb qc " COUNTER
                                       " one 5000 0 two 5000 20000 three 5000 0"),
                     "ours\nours\nours");
    ck_assert_int_eq(probe_do(probe, "EXISTS a c"), 0);
    expect_key("b", "rlockd:resting/two", 10000, 20000);
}
END_TEST

/* The first host in the queue is dead. The next one would otherwise sleep past the rest's end. */
START_TEST(test_the_first_host_that_listens_learns_of_a_rest)
{
    probe_do(probe, "SET k " OWN);
    probe_do(probe, "ZADD q 1 " OTHER " 2 " WAITER);
    ck_assert_str_eq(script_stage_call(caller, SCRIPT_UNLOCK, "3 k q " COUNTER " " OWN " 5000 200"),
                     "ours");
    probe_do(probe, "PUBLISH rlockd:" WAITER_INSTANCE " %s", "no more");
    expect_message("offer", "k");
    ck_assert_int_eq(probe_do(probe, "ZCARD q"), 2);
}
END_TEST

START_TEST(test_a_blocked_counter_fails_locks_but_not_renewals)
{
    static const struct {
        const struct script_row *lock, *refresh;
        const char *renewed;
    } kinds[] = {
        {&rows[0], &rows[1], "ours\nours"},
        {&rows[3], &rows[4], "ours permits=1\nours permits=1"},
    };
    prepare(kinds[_i].lock, (enum before[]){FREE, FREE, HELD_BY_OTHER}, 3);
    probe_do(probe, "SET " COUNTER " %s", "doubt 5");
    ck_assert_str_eq(call(kinds[_i].lock, 2), DOUBT "\n" DOUBT);
    ck_assert_str_eq(call(kinds[_i].lock, 3), DOUBT "\n" DOUBT "\n" TAKEN_BY OTHER_INSTANCE);
    ck_assert_int_eq(probe_do(probe, "EXISTS k0 k1"), 0);

    set_holder(kinds[_i].refresh, 0, OWN);
    set_holder(kinds[_i].refresh, 1, OWN);
    ck_assert_str_eq(call(kinds[_i].refresh, 2), kinds[_i].renewed);
    expect_effect(0, OWNED, LEASED);
    expect_effect(1, OWNED, LEASED);
    expect_key(COUNTER, "doubt 5", -1, -1);
}
END_TEST

Suite *test_script_lists_suite(void)
{
    Suite *suite = suite_create("script_lists");
    TCase *tcase = tcase_create("script_lists");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_each_key_has_its_own_line_and_effect, 0, N_ROWS);
    tcase_add_loop_test(tcase, test_one_unusual_key_among_usual_ones, 0, N_ROWS);
    tcase_add_loop_test(tcase, test_without_exists_and_mget, 0, N_ROWS);
    tcase_add_loop_test(tcase, test_a_usual_call_shares_its_commands, 0, N_ROWS);
    tcase_add_loop_test(tcase, test_a_replica_gives_no_verdict, 0, N_ROWS);
    tcase_add_loop_test(tcase, test_a_replica_refuses_a_usual_call, 0, N_ROWS);
    tcase_add_test(tcase, test_each_request_has_its_own_arguments);
    tcase_add_test(tcase, test_free_keys_get_the_usual_call);
    tcase_add_loop_test(tcase, test_a_failed_write_fails_only_its_own_lock, 0, 2);
    tcase_add_test(tcase, test_one_key_rests_among_plain_unlocks);
    tcase_add_test(tcase, test_the_first_host_that_listens_learns_of_a_rest);
    tcase_add_loop_test(tcase, test_a_blocked_counter_fails_locks_but_not_renewals, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
