/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests keys that are not strings in Redis. With an expiry, such a key is the lock of another
 * program: Symfony locks with a sorted set, and Redisson with a hash. Without an expiry, it is an
 * error.
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

Suite *test_other_types_suite(void);

enum {
    TYPES_EXPIRY_MS = 600000,
    TYPES_TEXT_CAP = 256,
    TYPES_POLL_MS = 100,
};

static const struct type {
    const char *name;
    const char *create; /* a script that creates the key */
} types[] = {
    {"hash", "redis.call('HSET', KEYS[1], 'owner', 1)"},
    {"zset", "redis.call('ZADD', KEYS[1], 1, 'owner')"},
    {"list", "redis.call('RPUSH', KEYS[1], 'owner')"},
    {"set", "redis.call('SADD', KEYS[1], 'owner')"},
    {"stream", "redis.call('XADD', KEYS[1], '1-1', 'owner', 1)"},
};

/* The parameters of each kind of request. The key in question is "k". */
static const char *const kinds[] = {
    "'key':'k'",
    "'key':'k','mode':'shared'",
    "'key':'k','limit':3",
    "'key':'k','limit':3,'permits':2",
    "'keys':['a','k','z']",
    "'key':'k','fail_fast':true",
    "'key':'k','at_least_ms':1",
    "'key':'k','detached':true,'max_hold_ms':600000",
};

enum {
    N_TYPES = sizeof(types) / sizeof(types[0]),
    N_KINDS = sizeof(kinds) / sizeof(kinds[0]),
    N_LEASE_KINDS = 3, /* the first rows: exclusive, shared, semaphore */
};

/* The connection of the other program, to the master that has "k". */
static struct redisContext *other;

static void open_server(void)
{
    scene_open_still_default();
    scene_pace_clock();
    other = scene.probe;
}

static void open_cluster(void)
{
    char text[512];
    skip_unless_all_rights();
    nodes_start();
    scene.rlockd = rlockd_prepare_text("");
    (void)snprintf(text, sizeof(text),
                   "[listen]\nsocket = %s\n"
                   "[redis]\nmode = cluster\nurl = %s\nfailover_pause = 0\ntimeout = 1m\n",
                   scene.rlockd->socket_path, nodes.url);
    rlockd_configure_text(scene.rlockd, text);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    int master = 0;
    while (nodes_slot("k") >= nodes.first_slots[master + 1]) {
        master++;
    }
    other = nodes.probes[master];

    /* A try does not wait for the daemon's registration at each master. */
    struct client *client = scene_client();
    client_call(client, "lock", "{'keys':['a','k','z']}");
    client_call(client, "unlock", "{'keys':['a','k','z']}");
}

static void close_cluster(void)
{
    scene_close();
    nodes_stop();
}

/* Replaces "k" in one step, after the Lua code in `before`. An expiry of 0 is none. */
static void put_key_after(const char *before, const struct type *type, int expiry_ms)
{
    char script[TYPES_TEXT_CAP];
    (void)snprintf(script, sizeof(script),
                   "%s; %s; if ARGV[1] ~= '0' then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end",
                   before, type->create);
    probe_do(other, "EVAL %s 1 k %d", script, expiry_ms);
}

static void put_key(const struct type *type, int expiry_ms)
{
    put_key_after("redis.call('DEL', KEYS[1])", type, expiry_ms);
}

static void expect_untouched(const struct type *type)
{
    redisReply *reply = redisCommand(other, "TYPE k");
    ck_assert_str_eq(reply->str, type->name);
    freeReplyObject(reply);
    ck_assert_int_gt(probe_ttl_ms(other, "k"), TYPES_EXPIRY_MS - AWAIT_MS_MAX);
    ck_assert_int_le(probe_ttl_ms(other, "k"), TYPES_EXPIRY_MS);
}

static bool has_queue(void)
{
    redisReply *reply = redisCommand(other, "KEYS rlockd:queue:*:k");
    bool has_any = reply->elements > 0;
    freeReplyObject(reply);
    return has_any;
}

/* Sends a request, and returns its id when the host waits in the queue. */
static int begin_wait(struct client *client, const char *kind)
{
    AWAIT(!has_queue());
    int id = client_ask(client, "lock", "{%s,'wait_ms':null}", kind);
    AWAIT(has_queue() || client_has_input(client, 0));
    client_expect_nothing(client);
    return id;
}

static void expect_held(struct client *client, int id)
{
    const json_t *data = client_expect_error(client, id, 1, "held");
    ck_assert_str_eq(member_text(data, "key"), "k");
    ck_assert_int_gt(member_int(data, "remaining_ms"), TYPES_EXPIRY_MS - AWAIT_MS_MAX);
    ck_assert_ptr_null(json_object_get(data, "last_error"));
}

static void expect_no_lock(struct client *client, const struct type *type)
{
    named_expect(client,
                 "{'error':{'code':4,'message':'the key in Redis is a %s without an expiry',"
                 "'data':{'reason':'unavailable','key':'k'}}}",
                 type->name);
}

/* --- requests --------------------------------------------------------------------------------- */

static void expect_refusals(void)
{
    struct client *client = scene_client(), *named = named_client();
    int named_id = 0;
    for (const struct type *type = types; type < types + N_TYPES; type++) {
        for (int i = 0; i < N_KINDS; i++) {
            put_key(type, TYPES_EXPIRY_MS);
            expect_held(client, client_ask(client, "try_lock", "{%s}", kinds[i]));
            expect_held(client, client_ask(client, "lock", "{%s,'retry':{'max':1,'interval_ms':5}}",
                                           kinds[i]));
            named_ask(named, ++named_id, "lock", "{%s,'wait_ms':1}", kinds[i]);
            const json_t *data = client_expect_error(named, named_id, 3, "timeout");
            if (strstr(kinds[i], "detached") == NULL) { /* a detached lock reports no cause */
                ck_assert_str_eq(member_text(data, "cause"), "held");
            }
            expect_untouched(type);

            put_key(type, 0);
            (void)client_ask(client, "lock", "{%s,'wait_ms':null}", kinds[i]);
            expect_no_lock(client, type);
            ck_assert_int_eq(probe_ttl_ms(other, "k"), -1);
        }
    }
}

START_TEST(test_refusals)
{
    expect_refusals();
}
END_TEST

START_TEST(test_granted_after_deletion)
{
    struct client *client = scene_client();
    put_key(&types[_i % N_TYPES], TYPES_EXPIRY_MS);
    int id = begin_wait(client, kinds[_i]);
    probe_do(other, "DEL k");
    client_expect_result(client, id);
}
END_TEST

/* The retry interval is a day, so only the key's expiry can cause the second attempt. */
START_TEST(test_granted_at_expiry)
{
    struct client *client = scene_client();
    put_key(&types[_i], 100);
    client_call(client, "lock", "{%s,'retry':{'interval_ms':86400000}}", kinds[_i]);
}
END_TEST

/* An entry that stayed in the queue would be offered the key later, and delay other hosts. */
START_TEST(test_expiry_is_removed_and_added)
{
    struct client *client = scene_client();
    put_key(&types[_i], TYPES_EXPIRY_MS);
    (void)begin_wait(client, kinds[_i]);
    probe_do(other, "PERSIST k");
    expect_no_lock(client, &types[_i]);
    AWAIT(!has_queue());

    probe_do(other, "PEXPIRE k %d", TYPES_EXPIRY_MS);
    int id = begin_wait(client, kinds[_i]);
    probe_do(other, "PEXPIRE k 1");
    client_expect_result(client, id);
}
END_TEST

START_TEST(test_cluster)
{
    expect_refusals();
    struct client *client = scene_client();
    put_key(&types[0], TYPES_EXPIRY_MS);
    int id = begin_wait(client, kinds[0]);
    probe_do(other, "DEL k");
    client_expect_result(client, id);
}
END_TEST

/* --- turns ------------------------------------------------------------------------------------ */

/* One client acquires the key again at once after its release. The daemon has seen the other
 * program before, so once a second it leaves the key free for that program's polling interval. */
START_TEST(test_a_poller_gets_its_turn)
{
    struct client *client = scene_client();
    put_key(&types[1], TYPES_EXPIRY_MS);
    int id = begin_wait(client, kinds[0]);
    probe_do(other, "DEL k");
    client_expect_result(client, id);
    scene_stop_clock();
    scene_pass_ms(1000 - scene_now_ms() % 1000);
    client_call(client, "unlock", "{'key':'k'}");
    id = client_ask_lock(client, "k");
    scene_pass_ms(TYPES_POLL_MS);
    client_call(client, "inspect", "{'key':'another'}"); /* an attempt would precede this */
    ck_assert(!probe_has(other, "k"));

    put_key(&types[1], TYPES_EXPIRY_MS);
    scene_pace_clock();
    AWAIT(has_queue());
    client_expect_nothing(client);
    probe_do(other, "DEL k");
    client_expect_result(client, id);
}
END_TEST

/* --- holders ---------------------------------------------------------------------------------- */

static void expect_taken(struct client *client)
{
    const json_t *message;
    do { /* a refresh also gets an error */
        message = client_message(client);
    } while (json_object_get(message, "method") == NULL);
    ck_assert_str_eq(member_text(message, "method"), "lost");
    ck_assert_str_eq(member_text(json_object_get(message, "params"), "reason"), "taken");
}

START_TEST(test_renewal_finds_it)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{%s,'renewed':false}", kinds[_i]);
    put_key(&types[_i], TYPES_EXPIRY_MS);
    (void)client_ask(client, "refresh", "{'key':'k'}");
    expect_taken(client);
    expect_untouched(&types[_i]);
}
END_TEST

/* The unlock is answered only when Redis has executed the release, because nothing lingers. */
START_TEST(test_release_finds_it)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{%s,'renewed':false}", kinds[_i]);
    put_key(&types[_i], TYPES_EXPIRY_MS);
    int id = client_ask(client, "unlock", "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 2, "not_held"), "why"), "taken");
    expect_untouched(&types[_i]);
}
END_TEST

START_TEST(test_recovery_finds_it)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{%s,'renewed':false}", kinds[_i]);
    put_key_after("redis.call('FLUSHALL')", &types[_i], TYPES_EXPIRY_MS);
    (void)client_lock(scene_client(), "begins-the-recovery");
    expect_taken(client);
    expect_untouched(&types[_i]);
}
END_TEST

/* --- descriptions ----------------------------------------------------------------------------- */

START_TEST(test_inspect_list_and_watch)
{
    struct client *client = scene_client();
    put_key(&types[1], TYPES_EXPIRY_MS);
    (void)client_ask(client, "inspect", "{'key':'k'}");
    named_expect(client, "{'result':{'state':'elsewhere','foreign':true,'type':'zset'}}");
    ck_assert(!member_is_null(client_call(client, "watch", "{'key':'k'}"), "holder"));

    (void)begin_wait(scene_client(), kinds[0]);
    AWAIT(scene_stat("attempts_held") > 0);
    const json_t *locks = json_object_get(client_call(client, "list", "{}"), "locks");
    ck_assert_str_eq(member_text(json_array_get(locks, 0), "state"), "elsewhere");
}
END_TEST

static void expect_said(char *said, const char *part)
{
    ck_assert_msg(strstr(said, part) != NULL, "expected \"%s\" in \"%s\"", part, said);
    free(said);
}

START_TEST(test_rlock_with_an_expiry)
{
    put_key(&types[1], TYPES_EXPIRY_MS);
    expect_said(rlock_says(1, "run", "-n", "k", "--", "true", NULL),
                "cannot acquire \"k\": held by another program, without rlockd");
    expect_said(rlock_says(0, "show", "k", NULL),
                "state      held by another program, without rlockd (a zset in Redis)\n");
    expect_said(rlock_says(1, "force-unlock", "k", NULL),
                "k is a zset in Redis: another program's lock or data; to delete it anyway, add "
                "--any-type\n");
    expect_untouched(&types[1]);
    expect_said(rlock_says(0, "force-unlock", "--any-type", "k", NULL), "k: deleted in Redis\n");
    ck_assert(!probe_has(other, "k"));
}
END_TEST

START_TEST(test_rlock_without_an_expiry)
{
    put_key(&types[0], 0);
    expect_said(rlock_says(69, "run", "k", "--", "true", NULL),
                "rlock: cannot acquire \"k\": the key in Redis is a hash without an expiry\n");
}
END_TEST

/* A Redis user can lack the permission for TYPE. */
START_TEST(test_type_is_not_permitted)
{
    struct client *client = scene_client();
    skip_unless_all_rights();
    skip_unless_redis(other, 600);
    probe_do(other, "ACL SETUSER default -type");
    put_key(&types[0], TYPES_EXPIRY_MS);
    expect_held(client, client_ask(client, "try_lock", "{'key':'k'}"));
    put_key(&types[0], 0);
    (void)client_ask(client, "try_lock", "{'key':'k'}");
    expect_no_lock(client, &(struct type){.name = "non-string value"});
}
END_TEST

Suite *test_other_types_suite(void)
{
    Suite *suite = suite_create("system: other types");
    TCase *tcase = scene_case(suite, "server", open_server);
    tcase_add_test(tcase, test_refusals);
    tcase_add_loop_test(tcase, test_granted_after_deletion, 0, N_KINDS);
    tcase_add_loop_test(tcase, test_granted_at_expiry, 0, N_LEASE_KINDS);
    tcase_add_loop_test(tcase, test_expiry_is_removed_and_added, 0, N_LEASE_KINDS);
    tcase_add_test(tcase, test_a_poller_gets_its_turn);
    tcase_add_loop_test(tcase, test_renewal_finds_it, 0, N_LEASE_KINDS);
    tcase_add_loop_test(tcase, test_release_finds_it, 0, N_LEASE_KINDS);
    tcase_add_loop_test(tcase, test_recovery_finds_it, 0, N_LEASE_KINDS);
    tcase_add_test(tcase, test_inspect_list_and_watch);
    tcase_add_test(tcase, test_rlock_with_an_expiry);
    tcase_add_test(tcase, test_rlock_without_an_expiry);
    tcase_add_test(tcase, test_type_is_not_permitted);
    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, open_cluster, close_cluster);
    tcase_add_test(tcase, test_cluster);
    suite_add_tcase(suite, tcase);
    return suite;
}
