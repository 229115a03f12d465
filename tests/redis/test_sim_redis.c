/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Compares the simulator's Redis with a real one: the same calls must have the same answers. The
 * model's clock is set to the real one's before each call; the rest of an expiry may differ by the
 * duration of the call.
 *
 * The model answers as Redis 7 does. Redis 6 names errors within scripts otherwise, and has no
 * PEXPIRE GT.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/await.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"
#include "tests/sim/redis/redis_model.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_sim_redis_suite(void);

enum { ARGS_MAX = 48, SAID_CAP = 512, CALLS_MAX = 24 };

#define QUEUE "rlockd:queue:{1}:k"
#define KEYS " 3 k " QUEUE " rlockd:fence "
#define THREE_LOCKS " 7 a b c qa qb qc rlockd:fence "

/* Values as daemons write them, with the instance at the end. Of these, only B listens. */
#define A "11111111-1111-4111-8111-111111111111/aaaaaaaa-aaaa-4aaa-8aaa-aaaaaaaaaaaa"
#define B_INSTANCE "bbbbbbbb-bbbb-4bbb-8bbb-bbbbbbbbbbbb"
#define B "22222222-2222-4222-8222-222222222222/" B_INSTANCE
#define MARKED_B "22222222-2222-4222-c222-222222222222/" B_INSTANCE /* as inspect.lua needs it */
#define B2 "33333333-3333-4333-8333-333333333333/" B_INSTANCE
#define C "44444444-4444-4444-8444-444444444444/cccccccc-cccc-4ccc-8ccc-cccccccccccc"
#define LOCK(value) "EVAL lock" KEYS value " 10000 64 5000 queue 0"
#define UNLOCK(value) "EVAL unlock" KEYS value " 5000 0"
/* The numbers are the limit, the send time, and the wanted permits. */
#define LOCK_SHARED(value, numbers) \
    "EVAL lock_shared" KEYS value " 10000 64 5000 queue 0 " numbers " 0"
#define REFRESH_SHARED(value, numbers) \
    "EVAL refresh_shared" KEYS value " 10000 64 5000 queue 0 " numbers " 0 0"
#define UNLOCK_SHARED(value, limit) "EVAL unlock_shared" KEYS value " 5000 " limit
/* The same request for each of three locks. */
#define THREE(script, request) "EVAL " script THREE_LOCKS request " " request " " request
#define IS_REPLICA_ONLINE "EVAL return(redis.call('INFO','replication'):match('state=online')) 0"
#define A_READS A ":shared"
#define B_READS B ":shared"
#define A_COUNTS A ":limit"
#define B_COUNTS B ":limit"

static const char listens_to[] = "rlockd:" B_INSTANCE;

static struct redis_server *server;
static redisContext *conn, *listener;
static struct redis_model *model;
static bool is_redis_6;
static struct script scripts[N_SCRIPTS];

static int64_t model_hears(void *ctx, const struct resp_value *channel,
                           const struct resp_value *message)
{
    (void)ctx;
    (void)message;
    return channel->len == strlen(listens_to) &&
           memcmp(channel->text, listens_to, channel->len) == 0;
}

static bool model_lists_channel(void *ctx, size_t number, char ret[MODEL_VALUE_CAP])
{
    (void)ctx;
    snprintf(ret, MODEL_VALUE_CAP, "%s", listens_to);
    return number == 0;
}

static void set_up(void)
{
    server = script_stage_start_server();
    conn = redisConnectUnix(redis_server_socket(server));
    ck_assert_int_eq(conn->err, 0);
    is_redis_6 = probe_version(conn) < 700;
    listener = redisConnectUnix(redis_server_socket(server));
    redisReply *reply = redisCommand(listener, "SUBSCRIBE %s", listens_to);
    ck_assert_ptr_nonnull(reply);
    freeReplyObject(reply);
    model = redis_model_new();
    redis_model_set_publish(model, model_hears, NULL);
    redis_model_set_channels(model, model_lists_channel);
    (void)redis_model_run(model, 3, (const char *[]){"SET", "rlockd:fence", "1"},
                          (const size_t[]){3, 12, 1});
    freeReplyObject(redisCommand(conn, "SET rlockd:fence 1"));
    script_table(scripts);
}

static void tear_down(void)
{
    model = redis_model_free(model);
    redisFree(conn);
    redisFree(listener);
    redis_server_stop(server);
}

/* One call: words, of which the one after EVAL can be the name of a script. */
struct call {
    int argc;
    const char *argv[ARGS_MAX];
    size_t argv_len[ARGS_MAX];
    char words[1024];
    bool has_script_name;
};

static void call_parse(struct call *call, const char *line)
{
    char *rest = NULL;
    *call = (struct call){0};
    ck_assert_uint_lt(strlen(line), sizeof(call->words));
    snprintf(call->words, sizeof(call->words), "%s", line);
    for (char *word = strtok_r(call->words, " ", &rest); word != NULL;
         word = strtok_r(NULL, " ", &rest)) {
        ck_assert_int_lt(call->argc, ARGS_MAX);
        call->argv[call->argc] = word;
        for (int i = 0; i < N_SCRIPTS && call->argc == 1 && strcmp(call->argv[0], "EVAL") == 0;
             i++) {
            if (strcmp(word, scripts[i].name) == 0) {
                call->argv[1] = scripts[i].text;
                call->has_script_name = true;
            }
        }
        call->argv_len[call->argc] = strlen(call->argv[call->argc]);
        call->argc++;
    }
}

/* Times up to the next five seconds, fences as "a fence": the rest is said exactly. */
static void say_integer(char said[SAID_CAP], long long integer)
{
    if (integer > 1LL << 40) {
        snprintf(said, SAID_CAP, "a fence");
    } else if (integer > 1000) {
        snprintf(said, SAID_CAP, "about %lld", (integer + 4999) / 5000 * 5000);
    } else {
        snprintf(said, SAID_CAP, "%lld", integer);
    }
}

/* Describes a line of a script's reply, with the values of its fields as say_integer() does. */
static void say_fields(char said[SAID_CAP], const char *line)
{
    size_t len = 0;
    for (const char *equals = strchr(line, '='); equals != NULL; equals = strchr(line, '=')) {
        char number[SAID_CAP], *end = NULL;
        say_integer(number, strtoll(equals + 1, &end, 10));
        len += (size_t)snprintf(said + len, SAID_CAP - len, "%.*s=%s", (int)(equals - line), line,
                                number);
        ck_assert_uint_lt(len, SAID_CAP);
        line = end;
    }
    snprintf(said + len, SAID_CAP - len, "%s", line);
}

/* Of an error only its first word: the rest names lines and functions. */
static void say_text(char said[SAID_CAP], const char *kind, const char *text, bool is_error)
{
    if (strncmp(text, "ours ", 5) == 0 || strncmp(text, "taken ", 6) == 0) {
        say_fields(said, text);
        return;
    }
    if (strncmp(text, "error ", 6) == 0) {
        kind = "line with error";
        text += 6;
        is_error = true;
    }
    int len = (int)(!is_error ? strlen(text) : is_redis_6 ? 0 : strcspn(text, " "));
    if (strtoll(text, NULL, 10) > 1LL << 40) {
        text = "a fence", len = 7;
    }
    snprintf(said, SAID_CAP, "%s %.*s", kind, len, text);
}

static void say_real(char said[SAID_CAP], const redisReply *reply)
{
    switch (reply->type) {
    case REDIS_REPLY_INTEGER:
        say_integer(said, reply->integer);
        return;
    case REDIS_REPLY_NIL:
        snprintf(said, SAID_CAP, "nil");
        return;
    case REDIS_REPLY_STRING:
        say_text(said, "text", reply->str, false);
        return;
    case REDIS_REPLY_STATUS:
        say_text(said, "status", reply->str, false);
        return;
    case REDIS_REPLY_ERROR:
        say_text(said, "error", reply->str, true);
        return;
    default:
        ck_assert_int_eq(reply->type, REDIS_REPLY_ARRAY);
    }
    char item[SAID_CAP];
    size_t len = (size_t)snprintf(said, SAID_CAP, "list");
    for (size_t i = 0; i < reply->elements; i++) {
        say_real(item, reply->element[i]);
        len += (size_t)snprintf(said + len, SAID_CAP - len, ", %s", item);
        ck_assert_uint_lt(len, SAID_CAP);
    }
}

static void say_model(char said[SAID_CAP], const struct resp_value *reply)
{
    switch (reply->kind) {
    case RESP_INTEGER:
        say_integer(said, reply->integer);
        return;
    case RESP_NIL:
        snprintf(said, SAID_CAP, "nil");
        return;
    case RESP_TEXT:
        say_text(said, "text", reply->text, false);
        return;
    case RESP_STATUS:
        say_text(said, "status", reply->text, false);
        return;
    case RESP_ERROR:
        say_text(said, "error", reply->text, true);
        return;
    case RESP_LIST:
        break;
    }
    char item[SAID_CAP];
    size_t len = (size_t)snprintf(said, SAID_CAP, "list");
    for (size_t i = 0; i < reply->n_items; i++) {
        say_model(item, &reply->items[i]);
        len += (size_t)snprintf(said + len, SAID_CAP - len, ", %s", item);
        ck_assert_uint_lt(len, SAID_CAP);
    }
}

static redisReply *run_real(const struct call *call)
{
    const char *argv[ARGS_MAX];
    memcpy(argv, call->argv, sizeof(argv));
    redisReply *reply = redisCommandArgv(conn, call->argc, argv, call->argv_len);
    ck_assert_ptr_nonnull(reply);
    return reply;
}

static void set_model_clock(void)
{
    redisReply *time = redisCommand(conn, "TIME");
    ck_assert_ptr_nonnull(time);
    redis_model_set_clock(model,
                          atoll(time->element[0]->str) * 1000000 + atoll(time->element[1]->str));
    freeReplyObject(time);
}

static void compare(const char *line)
{
    struct call call;
    char real[SAID_CAP], modelled[SAID_CAP];
    call_parse(&call, line);
    script_stage_pass_ms(1);
    set_model_clock();
    redisReply *reply = run_real(&call);
    /* A call with wrong arguments would fail in both, and prove nothing. */
    ck_assert_msg(!call.has_script_name || reply->type != REDIS_REPLY_ERROR ||
                      strstr(reply->str, "READONLY") != NULL,
                  "%s: %s", line, reply->str);
    say_real(real, reply);
    freeReplyObject(reply);
    say_model(modelled, redis_model_run(model, call.argc, call.argv, call.argv_len));
    ck_assert_msg(strcmp(real, modelled) == 0, "%s: Redis says %s, the model %s", line, real,
                  modelled);
}

static const char *const rows[][CALLS_MAX] = {
    {"GET k", "SET k v", "GET k", "PTTL k", "EXISTS k", "DEL k", "DEL k", "EXISTS k", "PTTL k"},
    {"SET k v NX PX 10000", "SET k w NX PX 10000", "GET k", "PTTL k", "SET k w PX 20000", "PTTL k",
     "SET k x", "PTTL k"},
    {"SET k v nx px 10000", "PERSIST k", "PERSIST k", "PTTL k", "PEXPIRE k 5000", "PTTL k",
     "PEXPIRE k -1", "EXISTS k", "PEXPIRE k 10", "PERSIST k"},
    {"SET k v PX 10000", "PEXPIRE k 20000 GT", "PTTL k", "PEXPIRE k 5000 gt", "PTTL k",
     "PEXPIRE k -1 GT", "PERSIST k", "PEXPIRE k 5000 GT", "PTTL k", "PEXPIRE no 5000 GT"},
    {"SET k v PX 0", "SET k v PX x", "SET k v PY 1", "SET k v PX", "PEXPIRE k x", "GET",
     "NONSENSE k"},
    {"HSET k f v", "GET k", "EXISTS k", "PTTL k", "DEL k", "HSET k f v", "SET k v", "GET k"},
    {"EVAL lock" KEYS "mine 10000 64 5000 queue 0", "GET k", "PTTL k",
     "EVAL lock" KEYS "mine 30000 64 5000 queue 0", "PTTL k",
     "EVAL lock" KEYS "mine 100 64 5000 queue 0", "PTTL k",
     "EVAL lock" KEYS "theirs 10000 64 5000 queue 0", "GET k", "GET rlockd:fence",
     "PTTL rlockd:fence"},
    {"SET k theirs", "EVAL lock" KEYS "mine 10000 64 5000 queue 0", "EXISTS rlockd:fence",
     "EVAL unlock" KEYS "mine 500 0", "EVAL refresh" KEYS "mine 10000 64 extend", "GET k",
     "PTTL k"},
    {"EVAL refresh" KEYS "mine 10000 0 extend", "EXISTS k", "EVAL unlock" KEYS "mine 500 0",
     "SET k mine PX 10000", "EVAL refresh" KEYS "mine 30000 0 extend", "PTTL k",
     "EVAL refresh" KEYS "mine 20000 5 extend", "PTTL k", "EVAL unlock" KEYS "mine 500 0",
     "EXISTS k"},
    {"HSET k f v", "EVAL lock" KEYS "mine 10000 64 5000 queue 0",
     "EVAL refresh" KEYS "mine 10000 64 extend", "EVAL unlock" KEYS "mine 500 0", "EXISTS k"},
    {"SET rlockd:fence 8000000000000001", "EVAL lock" KEYS "mine 10000 10 5000 queue 0",
     "GET rlockd:fence", "EVAL refresh" KEYS "mine 10000 10 extend", "GET rlockd:fence"},
    {"SET rlockd:fence nonsense", "EVAL lock" KEYS "mine 10000 10 5000 queue 0", "EXISTS k",
     "SET k mine PX 10000", "EVAL refresh" KEYS "mine 30000 10 extend", "PTTL k"},
    {"HSET k f v", "PEXPIRE k 10000", "EVAL lock" KEYS "mine 10000 64 5000 queue 0", "PERSIST k",
     "EVAL lock" KEYS "mine 10000 64 5000 queue 0", "TYPE k"},
    {"DEL rlockd:fence", "HSET rlockd:fence f v", "EVAL lock" KEYS "mine 10000 10 5000 queue 0",
     "EXISTS k", "SET k mine PX 10000", "EVAL refresh" KEYS "mine 30000 10 extend", "PTTL k"},
    {"SET rlockd:fence 9007199254740991", "EVAL lock" KEYS "mine 10000 10 5000 queue 0",
     "EXISTS k"},
    {"DEL rlockd:fence", "EVAL lock" KEYS "mine 10000 10 5000 queue 0", "EXISTS k"},
    /* Sorted sets. */
    {"ZADD z 2 b", "ZADD z 1 b", "ZADD z XX 3 c", "ZADD z XX 3 b", "ZADD z 1 a",
     "ZRANGE z 0 -1 WITHSCORES", "ZRANGE z 1 5", "ZRANGE z -1 -1", "ZRANGE z 1 0", "ZADD z b",
     "ZADD z x b"},
    {"ZADD z NX 2 b",
     "ZADD z NX 1 b",
     "ZADD z NX 1 c",
     "ZADD z NX 1 a",
     "ZCARD z",
     "ZRANGE z 0 0",
     "PTTL z",
     "PEXPIRE z 5000",
     "PTTL z",
     "ZREM z a",
     "ZRANGE z 0 0",
     "ZREM z a",
     "ZRANGE z -1 -1 WITHSCORES",
     "ZADD z NX 1795761376813154 d",
     "ZRANGE z -1 -1 WITHSCORES",
     "ZRANGE z -1 -1",
     "DEL z",
     "EXISTS z",
     "ZREM z b",
     "ZCARD z",
     "ZRANGE z 0 0"},
    {"SET k v", "ZADD k NX 1 a", "ZREM k a", "ZCARD k", "ZRANGE k 0 0", "ZADD z NX 1 a", "GET z",
     "PERSIST z", "SET z v", "GET z", "DEL z", "ZADD z NX 1 a", "ZCARD z", "DEL z", "ZCARD z",
     "PUBLISH nobody x", "PUBLISH rlockd:" B_INSTANCE " x"},
    /* Subscribers, and a master without a replica. */
    {"PUBSUB NUMSUB nobody", "PUBSUB NUMSUB rlockd:" B_INSTANCE, "PUBSUB CHANNELS rlockd:*",
     "PUBSUB CHANNELS other:*", "PUBSUB NONSENSE x", "ROLE", IS_REPLICA_ONLINE},
    /* The queue: who waits, who is passed over, who gets it, and that nothing stays. */
    {LOCK(A), LOCK(B), "ZCARD " QUEUE, "PTTL " QUEUE, LOCK(B), "ZCARD " QUEUE, LOCK(A), UNLOCK(A),
     "GET k", "PTTL k", "ZCARD " QUEUE, LOCK(B), "PTTL k", UNLOCK(B), "EXISTS k", "EXISTS " QUEUE},
    {LOCK(B), LOCK(A), LOCK(C), LOCK(B2), "ZCARD " QUEUE, UNLOCK(B), "GET k", "ZCARD " QUEUE,
     LOCK(A), "ZRANGE " QUEUE " 0 0", LOCK(B2), UNLOCK(B2), "EXISTS k", "EXISTS " QUEUE},
    {"SET k theirs PX 10000", LOCK(A), LOCK(B), "DEL k", LOCK(C), "GET k", "ZCARD " QUEUE,
     UNLOCK(B), "EXISTS k", "EXISTS " QUEUE},
    {"SET k theirs PX 10000", LOCK(B), LOCK(A), "DEL k", LOCK(B), "GET k", "ZCARD " QUEUE,
     "EVAL refresh" KEYS B " 10000 0 extend", "EVAL unlock" KEYS B " 0 0", "EXISTS k",
     "ZCARD " QUEUE, UNLOCK(B), "EXISTS " QUEUE},
    {"SET k theirs PX 10000", LOCK(A), LOCK(B), UNLOCK(A), "ZCARD " QUEUE, "DEL k", UNLOCK(A),
     "GET k"},
    {"SET k theirs PX 10000", "EVAL lock" KEYS B " 10000 64 5000 notify 0", "EXISTS " QUEUE,
     LOCK(A), "DEL k", "EVAL lock" KEYS B " 10000 64 5000 notify 0", "EXISTS " QUEUE},
    /* Readers, and one who wants to write. */
    {LOCK_SHARED(A_READS, "0 1 1"), LOCK_SHARED(B_READS, "0 1 1"), LOCK(B2),
     REFRESH_SHARED(A_READS, "0 2 2"), "EVAL inspect 1 k", UNLOCK_SHARED(A_READS, "0"),
     UNLOCK_SHARED(B_READS, "0"), "GET k", LOCK(B2), LOCK_SHARED(B_READS, "0 4 1"), UNLOCK(B2),
     "GET k", LOCK_SHARED(B_READS, "0 5 1"), "PTTL k", UNLOCK_SHARED(B_READS, "0"), "EXISTS k",
     "EXISTS " QUEUE},
    /* Permits: more than there are, a late word, one that has to wait, what was never had. */
    {LOCK_SHARED(A_COUNTS, "3 5 5"), REFRESH_SHARED(A_COUNTS, "3 4 1"), "EVAL inspect 1 k",
     LOCK_SHARED(B_COUNTS, "3 1 2"), "ZCARD " QUEUE, REFRESH_SHARED(A_COUNTS, "3 6 2"),
     "ZCARD " QUEUE, LOCK_SHARED(B_COUNTS, "3 2 2"), REFRESH_SHARED(C ":limit", "3 1 1"),
     UNLOCK_SHARED(A_COUNTS, "3"), UNLOCK_SHARED(B_COUNTS, "3"), UNLOCK_SHARED(B_COUNTS, "3"),
     "EXISTS k", "EXISTS " QUEUE},
    {"SET k theirs PX 10000", LOCK_SHARED(A_READS, "0 1 1"), LOCK_SHARED(A_COUNTS, "2 1 1"),
     "GET k", "HSET h f v", "DEL k", LOCK_SHARED(B_COUNTS, "2 1 1"), LOCK_SHARED(B_READS, "0 1 1"),
     UNLOCK(A)},
    {LOCK(B), "EVAL unlock" KEYS B " 5000 3000", "EVAL unlock" KEYS B " 5000 3000", "PTTL k",
     "EVAL inspect 1 k", LOCK(A), UNLOCK(B)},
    {"EVAL inspect 1 k", "SET k " MARKED_B " PX 10000", "EVAL inspect 1 k", "HSET h f v",
     "EVAL inspect 1 h 1 0", "EVAL inspect 1 h 2 0", "EXISTS h", "EVAL inspect 1 k 1 0", "GET k",
     "ZADD z NX 1 a", "EVAL inspect 1 z", "EVAL inspect 1 none 1 0"},
    {"SET k mine PX 90000", "EVAL refresh" KEYS "mine 5000 0 shorten", "PTTL k",
     "EVAL refresh" KEYS "other 90000 0 shorten", "PTTL k"},
    /* Commands with several keys. */
    {"MGET a", "SET a 1", "HSET h f v", "ZADD z 1 a", "SET b 2", "MGET a none h z b a", "MGET",
     "EXISTS a none h z a", "EXISTS none nothing", "EVAL return(redis.call('MGET','a','h','b')) 0",
     "EVAL return(redis.call('MGET','none','a')[1]==false) 0", "DEL a none h a z", "EXISTS a h z b",
     "DEL none nothing", "MGET a b"},
    /* Calls with several locks: the usual ones, and then keys in different states. */
    {THREE("lock", A " 10000 64 5000 queue 0"), "MGET a b c", THREE("refresh", A " 20000 5 extend"),
     "PTTL c", THREE("unlock", A " 5000 0"), "EXISTS a b c qa qb qc"},
    {"HSET a f v", "SET b theirs PX 10000", THREE("lock", A " 10000 64 5000 queue 0"),
     THREE("lock", B " 10000 64 5000 queue 0"), THREE("refresh", A " 20000 5 extend"), "PTTL b",
     "PTTL c", THREE("unlock", A " 5000 0"), "MGET a b c", "ZCARD qb", "EXISTS a qa qb qc"},
    {"HSET a f v", "SET b theirs PX 10000",
     THREE("lock_shared", A_COUNTS " 10000 64 5000 queue 0 2 1 2 0"),
     THREE("lock_shared", B_COUNTS " 10000 64 5000 queue 0 2 1 1 0"),
     THREE("refresh_shared", A_COUNTS " 20000 5 5000 queue 0 2 2 1 0 0"), "PTTL c",
     THREE("unlock_shared", A_COUNTS " 5000 2"), THREE("unlock_shared", B_COUNTS " 5000 2"),
     "MGET a b c", "EXISTS a qa qb qc"},
    /* How Lua's values become replies, and replies Lua's values. */
    {"EVAL return{1,'two',false,4} 0", "EVAL return{1,nil,3} 0", "EVAL return(3.99) 0",
     "EVAL return(true) 0", "EVAL return(false) 0", "EVAL return'x' 0", "EVAL return{ok='fine'} 0",
     "EVAL return{err='BAD'} 0"},
    {"EVAL return(redis.call('GET',KEYS[1])==false) 1 k", "SET k v",
     "EVAL return(redis.call('GET',KEYS[1])=='v') 1 k",
     "EVAL return(redis.call('SET','k','w').ok) 0", "EVAL return(type(redis.call('PTTL','k'))) 0",
     "EVAL return(#redis.call('TIME')) 0", "EVAL return(redis.call('NONSENSE')) 0",
     "EVAL return(type(redis.pcall('NONSENSE').err)) 0", "EVAL return(redis.error_reply('MINE')) 0",
     "EVAL return(redis.call('SET','k',2^53-1).ok) 0", "GET k", "EVAL this_is_no_lua( 0"},
    {"EVALSHA 0123456789012345678901234567890123456789 0", "SCRIPT FLUSH"},
};

START_TEST(the_model_answers_as_redis_does)
{
    for (int i = 0; i < CALLS_MAX && rows[_i][i] != NULL; i++) {
        if (is_redis_6 && strstr(rows[_i][i], " GT") != NULL) {
            break;
        }
        compare(rows[_i][i]);
    }
}
END_TEST

/* A replica refuses each write, also those that change nothing. */
START_TEST(a_replica_refuses)
{
    static const char *const befores[] = {NULL, "SET k mine PX 10000", "SET k theirs PX 10000",
                                          "SET k theirs"};
    static const char *const calls[] = {
        "EVAL lock" KEYS "mine 30000 64 5000 queue 0",
        "EVAL unlock" KEYS "mine 500 0",
        "EVAL refresh" KEYS "mine 30000 0 extend",
        "EVAL refresh" KEYS "mine 30000 5 extend",
        LOCK_SHARED(A_READS, "0 1 1"),
        REFRESH_SHARED(A_READS, "0 1 1"),
        UNLOCK_SHARED(A_READS, "0"),
        "GET k",
        "MGET k none",
        "EXISTS k none",
        "DEL k none",
    };
    for (size_t i = 0; i < sizeof(befores) / sizeof(befores[0]); i++) {
        freeReplyObject(redisCommand(conn, "REPLICAOF NO ONE"));
        redis_model_set_replica(model, false);
        compare("FLUSHALL");
        if (befores[i] != NULL) {
            compare(befores[i]);
        }
        freeReplyObject(redisCommand(conn, "REPLICAOF 127.0.0.1 %d", port_reserve()));
        redis_model_set_replica(model, true);
        for (size_t j = 0; j < sizeof(calls) / sizeof(calls[0]); j++) {
            compare(calls[j]);
        }
    }
}
END_TEST

/* PUBLISH counts a subscriber to a pattern, but PUBSUB does not. */
START_TEST(a_pattern_subscriber_is_counted_by_publish_only)
{
    redisContext *monitor = redisConnectUnix(redis_server_socket(server));
    redisReply *reply = redisCommand(monitor, "PSUBSCRIBE *");
    ck_assert_ptr_nonnull(reply);
    freeReplyObject(reply);
    redis_model_quirks(model)->has_pattern_subscriber = true;

    compare("PUBLISH nobody x");
    compare("PUBLISH rlockd:" B_INSTANCE " x");
    compare("PUBSUB NUMSUB nobody");
    compare("PUBSUB NUMSUB rlockd:" B_INSTANCE);
    compare("PUBSUB CHANNELS *");
    redisFree(monitor);
}
END_TEST

static bool real_has_replica(void)
{
    redisReply *reply = redisCommand(conn, "INFO replication");
    ck_assert_ptr_nonnull(reply);
    bool is_online = strstr(reply->str, "state=online") != NULL;
    freeReplyObject(reply);
    return is_online;
}

/* The addresses and offsets differ, so only the shape of ROLE's reply is compared. */
START_TEST(a_master_lists_its_replica)
{
    char port[8];
    (void)snprintf(port, sizeof(port), "%d", port_reserve());
    redisFree(conn);
    struct redis_server *master = redis_server_start("--port", port, "--bind", "127.0.0.1",
                                                     "--repl-diskless-sync-delay", "0", NULL);
    struct redis_server *replica =
        redis_server_start("--dbfilename", "replica.rdb", "--replicaof", "127.0.0.1", port, NULL);
    conn = redisConnectUnix(redis_server_socket(master));
    AWAIT(real_has_replica());
    redis_model_identity(model)->has_replica = true;

    compare(IS_REPLICA_ONLINE);
    redisReply *real = redisCommand(conn, "ROLE");
    const struct resp_value *modelled =
        redis_model_run(model, 1, (const char *[]){"ROLE"}, (const size_t[]){4});
    ck_assert_uint_eq(modelled->n_items, real->elements);
    ck_assert_str_eq(modelled->items[0].text, real->element[0]->str);
    ck_assert_uint_eq(modelled->items[2].n_items, real->element[2]->elements);
    ck_assert_uint_eq(modelled->items[2].items[0].n_items, real->element[2]->element[0]->elements);

    freeReplyObject(real);
    redis_server_stop(replica);
    redis_server_stop(master);
}
END_TEST

START_TEST(info_can_be_hidden_from_scripts)
{
    freeReplyObject(redisCommand(conn, "ACL SETUSER default -info"));
    redis_model_quirks(model)->hides_info = true;

    compare("EVAL return(type(redis.pcall('INFO','server').err)) 0");
    compare("EVAL return(redis.call('INFO','server')) 0");
}
END_TEST

/* An expired key is gone for every command. */
START_TEST(what_has_run_out_is_gone)
{
    compare("SET k v PX 20");
    script_stage_pass_ms(21);
    compare("GET k");
    compare("EXISTS k");
    compare("PTTL k");
    compare("DEL k");
    compare("EVAL refresh" KEYS "v 10000 0 extend");
    compare("SET k w NX PX 10000");
}
END_TEST

/* A script is known by its digest once it was loaded, and until it is flushed. */
START_TEST(scripts_are_loaded_and_flushed)
{
    struct call call;
    char line[256];
    for (int round = 0; round < 2; round++) {
        const char *load[] = {"SCRIPT", "LOAD", scripts[SCRIPT_LOCK].text};
        const size_t load_len[] = {6, 4, scripts[SCRIPT_LOCK].text_len};
        const struct resp_value *reply = redis_model_run(model, 3, load, load_len);
        ck_assert_msg(reply->kind == RESP_TEXT, "round %d: %s", round, reply->text);
        ck_assert_uint_eq(reply->len, MODEL_DIGEST_LEN);
        snprintf(line, sizeof(line), "EVALSHA %s" KEYS "mine 10000 64 5000 queue 0", reply->text);
        call_parse(&call, line);
        reply = redis_model_run(model, call.argc, call.argv, call.argv_len);
        ck_assert_int_ne(reply->kind, RESP_ERROR);
        redis_model_run(model, 2, (const char *[]){"SCRIPT", "FLUSH"}, (const size_t[]){6, 5});
        reply = redis_model_run(model, call.argc, call.argv, call.argv_len);
        ck_assert_int_eq(reply->kind, RESP_ERROR);
        ck_assert_int_eq(strncmp(reply->text, "NOSCRIPT ", 9), 0);
    }
}
END_TEST

Suite *test_sim_redis_suite(void)
{
    Suite *suite = suite_create("sim_redis");
    TCase *tcase = tcase_create("beside a real one");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, the_model_answers_as_redis_does, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_test(tcase, a_replica_refuses);
    tcase_add_test(tcase, a_pattern_subscriber_is_counted_by_publish_only);
    tcase_add_test(tcase, a_master_lists_its_replica);
    tcase_add_test(tcase, info_can_be_hidden_from_scripts);
    tcase_add_test(tcase, what_has_run_out_is_gone);
    tcase_add_test(tcase, scripts_are_loaded_and_flushed);
    suite_add_tcase(suite, tcase);
    return suite;
}
