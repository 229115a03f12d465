/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with every kind of reply to each of the three scripts for locks: the client's
 * reply, and that the daemon goes on. The Redis here is a process of its own, which replies as the
 * test wants:
 *
 *     test --- client ---- daemon ---- scripted Redis
 *       |                                    |
 *       +---------- shared memory -----------+      its next reply; NULL: that of a good Redis
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/fake/fake_redis.h"
#include "tests/lib/fake/script_reply.h"
#include "tests/lib/fake/verb.h"
#include "tests/lib/fixtures/scene.h"

#include <stdatomic.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

Suite *test_redis_replies_suite(void);

enum { REPLIES_PAUSE_MS_MAX = 1000 }; /* after this time the daemon repeats a failed request */

/* Instead of a reply, the connection ends. */
static const char replies_hang_up[] = "";

struct replies_stage {
    /* a constant text, which has the same address in the child process */
    const char *_Atomic words[N_VERBS];
    _Atomic bool are_for_digests; /* a script that is sent with its text gets a good reply */
    int64_t next_fence;
};

static struct replies_stage *stage;
static char replies_path[SCRATCH_PATH_CAP];
static struct script replies_scripts[N_SCRIPTS];

/* --- Redis ------------------------------------------------------------------------------------ */

static int replies_find_script(const char *text)
{
    int i = 0;
    while (i < N_SCRIPTS && strcmp(replies_scripts[i].text, text) != 0) {
        i++;
    }
    ck_assert_int_lt(i, N_SCRIPTS);
    return i;
}

/* The caller is the only host, and Redis has forgotten nothing. */
static void replies_to_roll_call(struct fake_client *client, const char *member)
{
    char reply[128];
    snprintf(reply, sizeof(reply),
             "*10\r\n:0\r\n:1\r\n:0\r\n:1\r\n:0\r\n$%zu\r\n%s\r\n:0\r\n:0\r\n:1\r\n$0\r\n\r\n",
             strlen(member), member);
    fake_reply(client, reply);
}

static bool replies_on_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    bool is_digest = strcmp(argv[0], "EVALSHA") == 0;
    char digest[64];
    (void)ctx;
    if (strcmp(argv[0], "SCRIPT") == 0) {
        snprintf(digest, sizeof(digest), "$40\r\n%040d\r\n", replies_find_script(argv[2]));
        fake_reply(client, digest);
        return true;
    }
    if (!is_digest && strcmp(argv[0], "EVAL") != 0) {
        return false;
    }
    int script = is_digest ? atoi(argv[1]) : replies_find_script(argv[1]);
    const char *word = atomic_load(&stage->words[verb_of((enum script_name)script)]);
    if (script == SCRIPT_HOSTS) {
        replies_to_roll_call(client, argv[7]);
        return true;
    }
    if (!word || (!is_digest && atomic_load(&stage->are_for_digests))) {
        fake_reply(client,
                   script_reply_success((enum script_name)script, argc, argv, &stage->next_fence));
    } else if (word == replies_hang_up) {
        fake_client_close(client);
    } else {
        fake_reply(client, script_reply(word));
    }
    return true;
}

static _Noreturn void replies_serve(const char *path)
{
    uv_loop_t loop;
    script_table(replies_scripts);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    fake_redis_open(&loop, path, replies_on_command, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    _exit(0);
}

static void replies_open(void)
{
    scratch_path(replies_path, "scripted.sock");
    stage = mmap(NULL, sizeof(*stage), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(stage, MAP_FAILED);
    stage->next_fence = 1;
    if (scratch_fork() == 0) {
        replies_serve(replies_path);
    }
    scene.clock = shifted_clock_begin();
    scene.rlockd =
        rlockd_start(replies_path, REDIS_PATIENT "reconnect_min = 1ms\nreconnect_max = 20ms\n"
                                                 "[lease]\nttl = 10m\n");
    shifted_clock_end();
    AWAIT(scene_stat("redis_up") == 1);
}

static void replies_say(enum verb verb, const char *word)
{
    atomic_store(&stage->words[verb], word);
}

/* --- the rows --------------------------------------------------------------------------------- */

/* The meaning of a reply. After the first four, a refresh gets `unavailable` and the client still
 * holds the lock; an unlock gets the same, and the client no longer holds it. */
enum replies_sense {
    REPLIES_LATER = 1, /* not now: `lock` waits for a better reply, `try_lock` fails */
    REPLIES_REFUSED,   /* both end */
    REPLIES_NONSENSE,  /* a wrong reply: the connection to Redis ends, otherwise as LATER */
    REPLIES_BROKEN,    /* no reply: as NONSENSE, and last_error names the address of Redis */
    REPLIES_OF_OTHERS, /* another program has the key, and waiting does not help */
};

static const struct replies_row {
    const char *reply;
    enum replies_sense sense;
    const char *last_error;
} replies_rows[] = {
    {"-LOADING Redis is loading the dataset in memory\r\n", REPLIES_LATER,
     "LOADING Redis is loading the dataset in memory"},
    {"-READONLY You can't write against a read only replica.\r\n", REPLIES_LATER,
     "READONLY You can't write against a read only replica."},
    {"-READONLY You can't write against a read only replica. script: 1, on @user_script:3.\r\n",
     REPLIES_LATER,
     "READONLY You can't write against a read only replica. script: 1, on @user_script:3."},
    {"-ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write\r\n",
     REPLIES_LATER,
     "ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write"},
    {"-MASTERDOWN Link with MASTER is down\r\n", REPLIES_LATER,
     "MASTERDOWN Link with MASTER is down"},
    {"-CLUSTERDOWN The cluster is down\r\n", REPLIES_LATER, "CLUSTERDOWN The cluster is down"},
    {"-TRYAGAIN Multiple keys request during rehashing\r\n", REPLIES_LATER,
     "TRYAGAIN Multiple keys request during rehashing"},
    {"-OOM command not allowed when used memory > 'maxmemory'.\r\n", REPLIES_LATER,
     "OOM command not allowed when used memory > 'maxmemory'."},
    {"-NOREPLICAS Not enough good replicas to write.\r\n", REPLIES_LATER,
     "NOREPLICAS Not enough good replicas to write."},
    {"-MISCONF Redis is configured to save RDB snapshots\r\n", REPLIES_LATER,
     "MISCONF Redis is configured to save RDB snapshots"},
    {"-BUSY Redis is busy running a script.\r\n", REPLIES_LATER,
     "BUSY Redis is busy running a script."},
    {"-NOSCRIPT No matching script. Please use EVAL.\r\n", REPLIES_REFUSED,
     "NOSCRIPT No matching script. Please use EVAL."},
    {"-MOVED 3999 127.0.0.1:0\r\n", REPLIES_REFUSED, "MOVED 3999 127.0.0.1:0"},
    {"-ASK 3999 127.0.0.1:0\r\n", REPLIES_REFUSED, "ASK 3999 127.0.0.1:0"},
    {"-CROSSSLOT Keys in request don't hash to the same slot\r\n", REPLIES_REFUSED,
     "CROSSSLOT Keys in request don't hash to the same slot"},
    {"-NOAUTH Authentication required.\r\n", REPLIES_REFUSED, "NOAUTH Authentication required."},
    {"-WRONGPASS invalid username-password pair\r\n", REPLIES_REFUSED,
     "WRONGPASS invalid username-password pair"},
    {"-NOPERM this user has no permissions to run the 'evalsha' command\r\n", REPLIES_REFUSED,
     "NOPERM this user has no permissions to run the 'evalsha' command"},
    {"-ERR The user executing the script can't run this command or subcommand\r\n", REPLIES_REFUSED,
     "ERR The user executing the script can't run this command or subcommand"},
    {"-ERR invalid expire time in 'set' command\r\n", REPLIES_REFUSED,
     "ERR invalid expire time in 'set' command"},
    {"-ERR max number of clients reached\r\n", REPLIES_REFUSED,
     "ERR max number of clients reached"},
    {"-UNBLOCKED force unblock from blocking operation\r\n", REPLIES_REFUSED,
     "UNBLOCKED force unblock from blocking operation"},
    {"-NEWWORD \x1b[31m \xe2\x80\xa8 of tomorrow\r\n", REPLIES_REFUSED,
     "NEWWORD \\x1b[31m \\xe2\\x80\\xa8 of tomorrow"},
    {"-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", REPLIES_OF_OTHERS,
     "WRONGTYPE Operation against a key holding the wrong kind of value"},
    {"error OOM command not allowed", REPLIES_LATER, "OOM command not allowed"},
    {"error ERR invalid expire time", REPLIES_REFUSED, "ERR invalid expire time"},
    {"error WRONGTYPE the key holds a hash", REPLIES_OF_OTHERS, "WRONGTYPE the key holds a hash"},
    {"+OK\r\n", REPLIES_NONSENSE, "a reply of Redis does not fit its command"},
    {":1\r\n", REPLIES_NONSENSE, "a reply of Redis does not fit its command"},
    {"$-1\r\n", REPLIES_NONSENSE, "a reply of Redis does not fit its command"},
    {"ours fence=", REPLIES_NONSENSE, "a reply of Redis does not fit its command"},
    {"?\r\n", REPLIES_BROKEN, "Protocol error, got \"?\" as reply type byte"},
    {"*2147483647\r\n", REPLIES_BROKEN, "a reply of Redis is too large"},
    {replies_hang_up, REPLIES_BROKEN, "Redis closed the connection"},
};

static void replies_expect_unavailable(struct client *client, int id, const struct replies_row *row)
{
    json_t *data = client_expect_error(client, id, 4, "unavailable");
    ck_assert_str_eq(member_text(data, "key"), "k");
    const char *last_error = member_text(data, "last_error");
    if (row->sense != REPLIES_BROKEN) {
        ck_assert_str_eq(last_error, row->last_error);
        return;
    }
    char lost[256];
    snprintf(lost, sizeof(lost), "lost the connection to Redis at %s (%s)", replies_path,
             row->last_error);
    ck_assert_str_eq(last_error, lost);
}

START_TEST(test_reply_to_lock)
{
    const struct replies_row *row = &replies_rows[_i];
    struct client *client = scene_client();
    bool is_dropped = row->sense == REPLIES_NONSENSE || row->sense == REPLIES_BROKEN;
    bool is_waited_out = row->sense == REPLIES_LATER || is_dropped;
    int64_t n_attempts, n_connects = scene_stat("redis_connects");
    int id;
    replies_say(VERB_LOCK, row->reply);
    replies_expect_unavailable(client, client_ask(client, "try_lock", "{'key':'k'}"), row);
    if (is_dropped || strstr(row->reply, "READONLY")) {
        AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
    }
    id = client_ask(client, "lock", "{'key':'k','fail_fast':true,'wait_ms':null}");
    (void)member_text(client_expect_error(client, id, 4, "unavailable"), "last_error");
    n_attempts = scene_stat("attempts");
    id = client_ask(client, "lock", "{'key':'k','wait_ms':null,'retry':{'interval_ms':1}}");
    if (is_waited_out) {
        AWAIT(scene_stat("attempts") >= n_attempts + 2);
        client_expect_nothing(client);
        replies_say(VERB_LOCK, NULL);
    } else {
        replies_expect_unavailable(client, id, row);
        replies_say(VERB_LOCK, NULL);
        id = client_ask(client, "lock", "{'key':'k'}");
    }
    client_expect_result(client, id);
    client_call(client, "unlock", "{'key':'k'}");
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

/* The lock is gone: the client gets an error and the notice. */
static void replies_expect_lost(struct client *client, int id, const char *why)
{
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), why);
    ck_assert_str_eq(member_text(client_expect_error(client, id, 2, "not_held"), "why"), why);
}

/* The daemon's own retry can still get the bad reply, which fails a refresh that is behind it. */
static bool replies_is_refreshed(struct client *client)
{
    (void)client_ask(client, "refresh", "{'key':'k'}");
    const json_t *reply = client_message(client);
    ck_assert_ptr_null(json_object_get(reply, "method")); /* no warning, and no loss */
    return json_object_get(reply, "result") != NULL;
}

START_TEST(test_reply_to_refresh)
{
    const struct replies_row *row = &replies_rows[_i];
    struct client *client = scene_client();
    int id;
    (void)client_lock(client, "k");
    replies_say(VERB_REFRESH, row->reply);
    id = client_ask(client, "refresh", "{'key':'k'}");
    if (row->sense == REPLIES_OF_OTHERS) {
        replies_expect_lost(client, id, "taken");
    } else {
        replies_expect_unavailable(client, id, row);
        replies_say(VERB_REFRESH, NULL);
        AWAIT(replies_is_refreshed(client));
        client_call(client, "unlock", "{'key':'k'}");
    }
    ck_assert_int_eq(scene_stat("lost"), row->sense == REPLIES_OF_OTHERS);
    (void)client_lock(client, "k");
}
END_TEST

START_TEST(test_reply_to_unlock)
{
    const struct replies_row *row = &replies_rows[_i];
    struct client *client = scene_client();
    int id;
    (void)client_lock(client, "k");
    replies_say(VERB_UNLOCK, row->reply);
    id = client_ask(client, "unlock", "{'key':'k'}");
    if (row->sense == REPLIES_OF_OTHERS) {
        ck_assert_str_eq(member_text(client_expect_error(client, id, 2, "not_held"), "why"),
                         "taken");
    } else {
        replies_expect_unavailable(client, id, row);
    }
    id = client_ask(client, "unlock", "{'key':'k'}");
    client_expect_error(client, id, 2, "not_held");
    replies_say(VERB_UNLOCK, NULL);
    scene_pass_ms(REPLIES_PAUSE_MS_MAX);
    AWAIT(scene_stat("keys") == 0);
    (void)client_lock(client, "k");
}
END_TEST

/* Redis has lost the scripts: each is sent again with its text, and clients do not notice. */
START_TEST(test_scripts_are_sent_again)
{
    struct client *client = scene_client();
    atomic_store(&stage->are_for_digests, true);
    for (int i = 0; i < N_VERBS; i++) {
        replies_say((enum verb)i, "-NOSCRIPT No matching script. Please use EVAL.\r\n");
    }
    for (int i = 0; i < 3; i++) {
        client_call(client, "lock", "{'key':'k%d'}", i);
        client_call(client, "refresh", "{'key':'k%d'}", i);
        client_call(client, "unlock", "{'key':'k%d'}", i);
    }
    ck_assert_int_eq(scene_stat("redis_errors"), 9);
    ck_assert_int_eq(scene_stat("redis_connects"), 1);
}
END_TEST

/* Another host has the key, or nobody: these replies are not errors. */
START_TEST(test_denials)
{
    struct client *client = scene_client();
    json_t *data;
    int id;
    replies_say(VERB_INSPECT, "*4\r\n$6\r\nstring\r\n:500000\r\n:0\r\n:0\r\n"); /* who has it */
    replies_say(VERB_LOCK, "taken remaining_ms=500000");
    data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    ck_assert_int_gt(member_int(data, "remaining_ms"), 0);
    ck_assert_int_le(member_int(data, "remaining_ms"), 500000);
    replies_say(VERB_LOCK, "taken remaining_ms=-1"); /* the key has no expiry */
    data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    ck_assert_ptr_null(json_object_get(data, "remaining_ms"));
    replies_say(VERB_LOCK, NULL);

    (void)client_lock(client, "k");
    replies_say(VERB_REFRESH, "taken");
    id = client_ask(client, "refresh", "{'key':'k'}");
    replies_expect_lost(client, id, "taken");
    (void)client_lock(client, "k");
    replies_say(VERB_REFRESH, "gone");
    id = client_ask(client, "refresh", "{'key':'k'}");
    replies_expect_lost(client, id, "deleted");

    (void)client_lock(client, "k");
    replies_say(VERB_UNLOCK, "taken");
    id = client_ask(client, "unlock", "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 2, "not_held"), "why"), "taken");
    (void)client_lock(client, "new"); /* "k" would linger */
    replies_say(VERB_UNLOCK, "gone");
    id = client_ask(client, "unlock", "{'key':'new'}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 2, "not_held"), "why"), "deleted");
    AWAIT(scene_stat("keys") == 0);
    ck_assert_int_eq(scene_stat("redis_connects"), 1);
}
END_TEST

/* There is one reply more than commands. Nobody knows to which command replies belong now, so the
 * connection ends; locks stay held. */
START_TEST(test_a_reply_too_many)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    replies_say(VERB_REFRESH, "*1\r\n$4\r\nours\r\n*1\r\n$4\r\ngone\r\n");
    client_call(client, "refresh", "{'key':'k'}");
    replies_say(VERB_REFRESH, NULL);
    AWAIT(scene_stat("redis_connects") >= 2);
    AWAIT(replies_is_refreshed(client));
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

Suite *test_redis_replies_suite(void)
{
    enum { REPLIES_N = sizeof(replies_rows) / sizeof(replies_rows[0]) };
    Suite *suite = suite_create("system: redis replies");
    TCase *tcase = scene_case(suite, "redis replies", replies_open);
    tcase_add_loop_test(tcase, test_reply_to_lock, 0, REPLIES_N);
    tcase_add_loop_test(tcase, test_reply_to_refresh, 0, REPLIES_N);
    tcase_add_loop_test(tcase, test_reply_to_unlock, 0, REPLIES_N);
    tcase_add_test(tcase, test_scripts_are_sent_again);
    tcase_add_test(tcase, test_denials);
    tcase_add_test(tcase, test_a_reply_too_many);
    return suite;
}
