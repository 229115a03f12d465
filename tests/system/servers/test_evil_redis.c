/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a fake Redis that sends each possible error to each of the scripts, invalid
 * replies, and everything that can go wrong in the handshake.
 */

#include "tests/lib/fake/evil_redis.h"
#include "tests/lib/fixtures/scene.h"

#include <stdio.h>

Suite *test_evil_redis_suite(void);

static struct evil_stage {
    struct evil_redis *redis;
    struct rlockd *rlockd;
    struct clock_page *clock; /* the daemon's */
    struct client *watcher;
    char path[SCRATCH_PATH_CAP];
} stage;

static void stage_start(const char *more, const char *url_end)
{
    char url[2 * SCRATCH_PATH_CAP], extra[256];
    snprintf(url, sizeof(url), "%s%s", stage.path, url_end);
    snprintf(extra, sizeof(extra), "reconnect_min = 1ms\nreconnect_max = 20ms\n%s", more);
    stage.clock = shifted_clock_begin();
    stage.rlockd = rlockd_start(url, extra);
    shifted_clock_end();
    stage.watcher = client_open(stage.rlockd->socket_path);
}

static void stage_pass_ms(int64_t ms)
{
    shifted_clock_pass_ms(stage.clock, ms);
}

static bool stage_is_up(void)
{
    return client_stat(stage.watcher, "redis_up") == 1;
}

static void stage_open_redis(void)
{
    stage.redis = evil_redis_start(scratch_path(stage.path, "evil.sock"));
}

static void stage_open(void)
{
    stage_open_redis();
    stage_start(REDIS_PATIENT, "");
    AWAIT(stage_is_up());
}

static void stage_open_impatient(void)
{
    stage_open_redis();
    stage_start("timeout = 200ms\nconnect_timeout = 60s\n", "");
    AWAIT(stage_is_up());
}

static void stage_close(void)
{
    shifted_clock_start(stage.clock);
    client_close_all();
    rlockd_signal(stage.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(stage.rlockd), 0);
    rlockd_free(stage.rlockd);
    evil_redis_stop(stage.redis);
}

static struct client *stage_client(void)
{
    return client_open(stage.rlockd->socket_path);
}

/* One attempt fails with this error. */
static void stage_expect_unavailable(const char *text)
{
    struct client *client = stage_client();
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'other'}"), 4,
                                       "unavailable");
    ck_assert_msg(strstr(member_text(data, "last_error"), text) != NULL, "expected %s, got %s",
                  text, member_text(data, "last_error"));
    client_close(client);
}

static int stage_log_count(const char *text)
{
    char *log = rlockd_log(stage.rlockd);
    int n = 0;
    for (const char *at = log; (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    free(log);
    return n;
}

/* --- errors ----------------------------------------------------------------------------------- */

/* `text` is the error that the client gets. The script was not executed in any of these cases. */
static const struct error_row {
    const char *reply, *text;
    enum {
        REFUSAL = 1,
        TRANSIENT,
        BREAKING
    } kind; /* for waiting clients: fail at once; go on waiting; go on over a new connection */
} error_rows[] = {
    {"-LOADING Redis is loading the dataset in memory\r\n", "LOADING Redis is loading", TRANSIENT},
    {"-READONLY You can't write against a read only replica.\r\n", "READONLY You can't write",
     BREAKING},
    {"-ERR Error running script (call to f_0123): @user_script:5: -READONLY You can't write\r\n",
     "ERR Error running script", BREAKING},
    {"-MASTERDOWN Link with MASTER is down\r\n", "MASTERDOWN Link", BREAKING},
    {"-CLUSTERDOWN The cluster is down\r\n", "CLUSTERDOWN The", TRANSIENT},
    {"-TRYAGAIN Multiple keys request during rehashing of slot\r\n", "TRYAGAIN Multiple",
     TRANSIENT},
    {"-BUSY Redis is busy running a script.\r\n", "BUSY Redis", TRANSIENT},
    {"-OOM command not allowed when used memory > 'maxmemory'.\r\n", "OOM command", TRANSIENT},
    {"-MISCONF Redis is configured to save RDB snapshots\r\n", "MISCONF Redis", TRANSIENT},
    {"-NOREPLICAS Not enough good replicas to write.\r\n", "NOREPLICAS Not", TRANSIENT},
    {"-NOAUTH Authentication required.\r\n", "NOAUTH Auth", REFUSAL},
    {"-WRONGPASS invalid username-password pair\r\n", "WRONGPASS invalid", REFUSAL},
    {"-NOPERM this user has no permissions\r\n", "NOPERM this", REFUSAL},
    {"-ERR The user executing the script can't run this command or subcommand\r\n", "ERR The user",
     REFUSAL},
    {"-MOVED 1234 127.0.0.1:0\r\n", "MOVED 1234", REFUSAL},
    {"-ASK 1234 127.0.0.1:0\r\n", "ASK 1234", REFUSAL},
    {"-UNBLOCKED force unblock from blocking operation\r\n", "UNBLOCKED force", REFUSAL},
    {"-ERR value is not an integer or out of range\r\n", "ERR value", REFUSAL},
    {"-QUEER things happen \x1b[2J\xff\r\n", "QUEER things happen \\x1b[2J\\xff", REFUSAL},
};
enum { N_ERRORS = sizeof(error_rows) / sizeof(error_rows[0]) };

/* Returns when the daemon has received so many errors from Redis, and has acted on them. */
static void stage_await_errors(int64_t n_errors)
{
    AWAIT(client_stat(stage.watcher, "redis_errors") >= n_errors);
    client_expect_nothing(stage.watcher);
}

START_TEST(test_attempt)
{
    const struct error_row *row = &error_rows[_i];
    struct client *client = stage_client();
    int n_before, id;
    evil_redis_answer(stage.redis, "lock", EVIL_ALWAYS, row->reply);
    n_before = evil_redis_n(stage.redis, "lock");
    stage_expect_unavailable(row->text);
    /* only one attempt */
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), n_before + 1);
    evil_redis_be_good(stage.redis);
    (void)client_lock(client, "other");
    client_call(client, "unlock", "{'key':'other'}");

    /* No new connection comes up, because that would cause another attempt at any time. */
    shifted_clock_stop(stage.clock);
    evil_redis_ignore(stage.redis, "SETNAME", EVIL_ALWAYS);
    evil_redis_answer(stage.redis, "lock", EVIL_ALWAYS, row->reply);
    n_before = evil_redis_n(stage.redis, "lock");
    int64_t n_errors = client_stat(stage.watcher, "redis_errors");
    id = client_ask(client, "lock", "{'key':'k','wait_ms':100,'retry':{'interval_ms':40}}");
    stage_await_errors(n_errors + 1);
    stage_pass_ms(40);
    int n_attempts = row->kind == TRANSIENT ? 2 : 1;
    stage_await_errors(n_errors + n_attempts);
    stage_pass_ms(61);
    json_t *data = row->kind == REFUSAL ? client_expect_error(client, id, 4, "unavailable")
                                        : client_expect_error(client, id, 3, "timeout");
    ck_assert_msg(strstr(member_text(data, "last_error"), row->text) != NULL, "expected %s, got %s",
                  row->text, member_text(data, "last_error"));
    /* A subscription that comes up late causes one more. */
    ck_assert_int_le(evil_redis_n(stage.redis, "lock"), n_before + n_attempts + 1);
}
END_TEST

/* The daemon's own retry can still get the bad reply, which fails a refresh that is behind it. */
static bool stage_is_refreshed(struct client *client)
{
    (void)client_ask(client, "refresh", "{'key':'k'}");
    const json_t *reply = client_message(client);
    ck_assert_ptr_null(json_object_get(reply, "method")); /* no warning, and no loss */
    return json_object_get(reply, "result") != NULL;
}

/* A lock stays held for as long as its lease can be trusted. */
START_TEST(test_renewal)
{
    const struct error_row *row = &error_rows[_i];
    struct client *client = stage_client();
    json_t *before = client_call(client, "lock", "{'key':'k','ttl_ms':60000}"), *after;
    int64_t fence = member_int(before, "fence"),
            valid_until_ms = member_int(before, "valid_until_ms");
    evil_redis_answer(stage.redis, "refresh", EVIL_ALWAYS, row->reply);
    json_t *data =
        client_expect_error(client, client_ask(client, "refresh", "{'key':'k'}"), 4, "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), row->text));
    evil_redis_be_good(stage.redis);
    AWAIT(stage_is_refreshed(client));
    after = client_call(client, "refresh", "{'key':'k'}");
    ck_assert_int_eq(member_int(after, "fence"), fence);
    ck_assert_int_ge(member_int(after, "valid_until_ms"), valid_until_ms);
    client_call(client, "unlock", "{'key':'k'}"); /* and the holder was not told */
    ck_assert_int_eq(client_stat(client, "lost"), 0);
}
END_TEST

/* The lock ends at its deadline, not at the first such reply, and not later. */
START_TEST(test_renewal_for_too_long)
{
    const struct error_row *row = &error_rows[_i];
    struct client *client = stage_client();
    shifted_clock_stop(stage.clock);
    int64_t valid_until_ms =
        member_int(client_call(client, "lock", "{'key':'k','ttl_ms':30000}"), "valid_until_ms");
    json_t *at_risk;
    evil_redis_answer(stage.redis, "refresh", EVIL_ALWAYS, row->reply);
    stage_pass_ms(10000);
    AWAIT(evil_redis_n(stage.redis, "refresh") >= 1);
    client_expect_nothing(client);
    stage_pass_ms(10000);
    at_risk = client_expect_notice(client, "at_risk");
    ck_assert_int_gt(member_int(at_risk, "lost_at_ms"), valid_until_ms - 1000);
    client_expect_nothing(client);
    stage_pass_ms(10000);
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), "expired");
    /* At most one renewal for each step of the clock, and one for each connection. */
    int n_renewals = evil_redis_n(stage.redis, "refresh");
    ck_assert_int_le(n_renewals, 3 + evil_redis_n_clients(stage.redis));
}
END_TEST

START_TEST(test_release)
{
    const struct error_row *row = &error_rows[_i];
    struct client *client = stage_client();
    json_t *message;
    client_call(client, "lock", "{'key':'k','ttl_ms':60000}");
    evil_redis_answer(stage.redis, "unlock", 1, row->reply);
    client_ask(client, "unlock", "{'key':'k'}");
    message = client_message(client);
    ck_assert(json_object_get(message, "result") != NULL ||
              member_int(json_object_get(message, "error"), "code") == 4);
    (void)client_lock(client, "k"); /* after each of these, the key can be locked again, */
    ck_assert_int_eq(evil_redis_n_values(stage.redis), 2); /* and by another value */
}
END_TEST

/* The script is unknown, even after its text was sent. */
START_TEST(test_script_is_never_known)
{
    struct client *client = stage_client();
    evil_redis_answer(stage.redis, "lock", EVIL_ALWAYS,
                      "-NOSCRIPT No matching script. Please use EVAL.\r\n");
    stage_expect_unavailable("NOSCRIPT");
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), 2);
    ck_assert_int_eq(evil_redis_n_evals(stage.redis), 1);
    evil_redis_answer(stage.redis, "lock", 1, "-NOSCRIPT No matching script. Please use EVAL.\r\n");
    (void)client_lock(client, "k");
    ck_assert_int_eq(evil_redis_n_evals(stage.redis), 2);
}
END_TEST

START_TEST(test_key_of_another_type)
{
    struct client *client = stage_client();
    evil_redis_answer(stage.redis, "lock", EVIL_ALWAYS,
                      "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n");
    client_expect_error(client, client_ask(client, "lock", "{'key':'k'}"), 4, "unavailable");
    ck_assert_int_eq(evil_redis_n(stage.redis, "DEL"), 0);
    ck_assert_int_eq(evil_redis_n(stage.redis, "unlock"), 0);
}
END_TEST

/* Lets time pass for so many renewals; their replies have come when this returns. */
static void stage_expect_renewals(int64_t ms, int n)
{
    struct client *client = stage_client();
    n += evil_redis_n(stage.redis, "refresh");
    stage_pass_ms(ms);
    AWAIT(evil_redis_n(stage.redis, "refresh") >= n);
    client_call(client, "lock", "{'key':'another %d'}", n); /* answered behind them */
    client_call(client, "unlock", "{'key':'another %d'}", n);
    client_close(client);
}

/* Three renewals fail in a row, the fourth does not; and a lock that was lost and got again is
 * renewed. */
START_TEST(test_renewals_go_on)
{
    struct client *client = stage_client();
    shifted_clock_stop(stage.clock);
    int64_t fence = member_int(client_call(client, "lock", "{'key':'k','ttl_ms':30000}"), "fence");
    evil_redis_answer(stage.redis, "refresh", 3, "-LOADING Redis is loading\r\n");
    stage_expect_renewals(10000, 1);
    for (int i = 0; i < 3; i++) {
        stage_expect_renewals(1000, 1); /* soon */
    }
    stage_expect_renewals(10000, 1);
    client_expect_nothing(client);

    evil_redis_answer(stage.redis, "refresh", 1, "*1\r\n$4\r\ngone\r\n");
    stage_pass_ms(10000);
    json_t *lost = client_expect_notice(client, "lost");
    ck_assert_str_eq(member_text(lost, "reason"), "deleted");
    ck_assert_int_eq(member_int(lost, "fence"), fence);
    client_call(client, "lock", "{'key':'k','ttl_ms':30000}");
    for (int i = 0; i < 4; i++) { /* more than one ttl */
        stage_expect_renewals(10000, 1);
    }
    client_expect_nothing(client);
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* --- invalid replies -------------------------------------------------------------------------- */

#define TEN(x) x x x x x x x x x x

static const char *const nonsense[] = {
    "+OK\r\n",
    ":1\r\n",
    "$-1\r\n",
    "*-1\r\n",
    "*0\r\n",
    "*1\r\n:1\r\n",
    "*1\r\n$12\r\nours fence=x\r\n",
    "*1\r\n$12\r\nmine fence=1\r\n",
    "*1\r\n$4\r\nours\r\n",
    "*1\r\n$13\r\nours fence=-5\r\n",
    "*1\r\n$27\r\nours fence=9007199254740993\r\n",
    "*1\r\n$4\r\ngone\r\n",
    "*1\r\n*0\r\n",
    "HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n",
    "\x15\x03\x01\x00\x02\x02\x28",
    "*2147483647\r\n",
    "*9223372036854775807\r\n",
    ":99999999999999999999999999\r\n",
    TEN(TEN(TEN("*1\r\n"))) ":1\r\n",
};

/* The daemon drops the connection, and cannot know the result. It tries again over the next one,
 * with the same value. */
START_TEST(test_nonsense)
{
    struct client *client = stage_client(), *holder = stage_client();
    long rss_kib;
    (void)client_lock(holder, "held");
    rss_kib = rlockd_rss_kib(stage.rlockd);
    evil_redis_answer(stage.redis, "lock", 1, nonsense[_i]);
    (void)client_lock(client, "k");
    ck_assert_int_eq(evil_redis_n_clients(stage.redis), 2);
    ck_assert_int_eq(evil_redis_n_values(stage.redis), 2); /* one for each key */
    ck_assert_int_eq(evil_redis_n(stage.redis, "KILL"), 1);
    ck_assert_int_lt(rlockd_rss_kib(stage.rlockd), rss_kib + 4096);
    client_call(holder, "unlock", "{'key':'held'}");
}
END_TEST

/* Good replies, with more bytes behind them. */
static const char *const surplus[] = {
    "*1\r\n$15\r\nours fence=5000\r\n:5\r\n",
    "*1\r\n$15\r\nours fence=5000\r\n*1\r\n$15\r\nours fence=6000\r\n",
    "*1\r\n$15\r\nours fence=5000\r\n-ERR max number of clients reached\r\n",
    "*1\r\n$15\r\nours fence=5000\r\nx",
};

START_TEST(test_surplus)
{
    struct client *client = stage_client();
    evil_redis_answer(stage.redis, "lock", 1, surplus[_i]);
    ck_assert_int_eq(client_lock(client, "k"), 5000);
    AWAIT(evil_redis_n_clients(stage.redis) == 2 && stage_is_up());
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* The header of a reply announces two GiB and nothing follows, or there is no reply at all: the
 * daemon notices the silence. */
START_TEST(test_silence)
{
    struct client *client = stage_client();
    if (_i == 0) {
        evil_redis_answer(stage.redis, "lock", 1, "$2147483647\r\n");
    } else {
        evil_redis_ignore(stage.redis, "lock", 1);
    }
    (void)client_lock(client, "k");
    ck_assert_int_eq(evil_redis_n_values(stage.redis), 1);
    AWAIT(evil_redis_n(stage.redis, "lock") >= 2);
}
END_TEST

/* Each reply to an attempt is lost with its connection: the value stays the same. */
START_TEST(test_replies_are_lost)
{
    struct client *client = stage_client();
    evil_redis_hang_up(stage.redis, "lock", 5);
    (void)client_lock(client, "k");
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), 6);
    ck_assert_int_eq(evil_redis_n_values(stage.redis), 1);
    evil_redis_hang_up(stage.redis, "unlock", 3);
    client_ask(client, "unlock", "{'key':'k'}");
    (void)client_message(client);
    AWAIT(evil_redis_n(stage.redis, "unlock") == 4); /* until there was a reply, and no longer */
    (void)client_lock(client, "k");
    ck_assert_int_eq(evil_redis_n(stage.redis, "unlock"), 4);
}
END_TEST

START_TEST(test_replies_in_pieces)
{
    struct client *client = stage_client();
    evil_redis_cut(stage.redis, 1);
    evil_redis_hang_up(stage.redis, "lock", 1); /* so that the handshake is cut into pieces, too */
    (void)client_lock(client, "k");
    client_call(client, "refresh", "{'key':'k'}");
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert_int_eq(evil_redis_n_clients(stage.redis), 2);
}
END_TEST

/* --- the handshake ---------------------------------------------------------------------------- */

/* Replies during the handshake, and the result of lock requests meanwhile. */
static const struct handshake_row {
    const char *command, *reply, *info, *text;
} handshake_rows[] = {
    {"INFO", "-LOADING Redis is loading the dataset in memory\r\n", "", "LOADING"},
    {"INFO", "-NOAUTH Authentication required.\r\n", "", "NOAUTH"},
    {"INFO", "-MASTERDOWN Link with MASTER is down\r\n", "", "MASTERDOWN"},
    {"INFO", ":5\r\n", "", "the server is not Redis"},
    {"ROLE", "*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:1\r\n$7\r\nconnect\r\n:-1\r\n", "", "a replica"},
    {"ROLE", "*1\r\n$8\r\nsentinel\r\n", "", "sentinel"},
    {"ROLE", "*0\r\n", "", "does not report its role"},
    {"PING", "+PONG\r\n", "cluster_enabled:1\r\n", "cluster"},
    {"SCRIPT", "$3\r\nabc\r\n", "", "the server is not Redis"},
    {"SETNAME", "*0\r\n", "", "the server is not Redis"},
};

START_TEST(test_handshake)
{
    const struct handshake_row *row = &handshake_rows[_i];
    struct client *holder = stage_client(), *waiter = stage_client();
    int64_t failures = client_stat(holder, "redis_failures");
    int id, n_locks;
    client_call(holder, "lock", "{'key':'held','ttl_ms':60000}");
    evil_redis_answer(stage.redis, row->command, EVIL_ALWAYS, row->reply);
    evil_redis_set_info(stage.redis, row->info);
    evil_redis_hang_up(stage.redis, "lock", 1);
    id = client_ask(waiter, "lock", "{'key':'k'}");
    AWAIT(client_stat(holder, "redis_failures") >= failures + 2);
    n_locks = evil_redis_n(stage.redis, "lock");
    stage_expect_unavailable(row->text);
    /* no other command before the handshake is over */
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), n_locks);
    /* the same failure is logged only once */
    ck_assert_int_eq(stage_log_count("cannot use"), 1);

    evil_redis_be_good(stage.redis);
    evil_redis_set_info(stage.redis, "");
    client_expect_result(waiter, id);
    client_call(holder, "unlock", "{'key':'held'}");
}
END_TEST

START_TEST(test_server_is_full)
{
    struct client *client = stage_client();
    evil_redis_greet(stage.redis, "-ERR max number of clients reached\r\n");
    evil_redis_hang_up(stage.redis, "lock", 1);
    int id = client_ask_lock(client, "k");
    AWAIT(client_stat(client, "redis_failures") >= 3);
    stage_expect_unavailable("max number of clients");
    evil_redis_be_good(stage.redis);
    client_expect_result(client, id);
}
END_TEST

/* The database is chosen before anything is locked, however long that takes. */
START_TEST(test_database_comes_first)
{
    struct client *client = stage_client();
    int id = client_ask_lock(client, "k");
    AWAIT(evil_redis_n(stage.redis, "SELECT") >= 2); /* the first one got no reply in time */
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), 0);
    stage_expect_unavailable("no answer from Redis within 200 ms");
    ck_assert_int_eq(evil_redis_n(stage.redis, "lock"), 0);
    evil_redis_be_good(stage.redis);
    client_expect_result(client, id);
}
END_TEST

static void stage_open_database(void)
{
    stage_open_redis();
    evil_redis_ignore(stage.redis, "SELECT", EVIL_ALWAYS);
    stage_start("connect_timeout = 200ms\n", "?db=3");
}

static TCase *stage_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, stage_close);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_evil_redis_suite(void)
{
    Suite *suite = suite_create("system: evil redis");
    TCase *tcase = stage_case(suite, "errors", stage_open);
    tcase_add_loop_test(tcase, test_attempt, 0, N_ERRORS);
    tcase_add_loop_test(tcase, test_renewal, 0, N_ERRORS);
    tcase_add_loop_test(tcase, test_renewal_for_too_long, 0, N_ERRORS);
    tcase_add_loop_test(tcase, test_release, 0, N_ERRORS);
    tcase_add_test(tcase, test_script_is_never_known);
    tcase_add_test(tcase, test_key_of_another_type);
    tcase_add_test(tcase, test_renewals_go_on);
    tcase = stage_case(suite, "no replies", stage_open);
    tcase_add_loop_test(tcase, test_nonsense, 0, sizeof(nonsense) / sizeof(nonsense[0]));
    tcase_add_loop_test(tcase, test_surplus, 0, sizeof(surplus) / sizeof(surplus[0]));
    tcase_add_test(tcase, test_replies_are_lost);
    tcase_add_test(tcase, test_replies_in_pieces);
    tcase = stage_case(suite, "silence", stage_open_impatient);
    tcase_add_loop_test(tcase, test_silence, 0, 2);
    tcase = stage_case(suite, "handshake", stage_open);
    tcase_add_loop_test(tcase, test_handshake, 0,
                        sizeof(handshake_rows) / sizeof(handshake_rows[0]));
    tcase_add_test(tcase, test_server_is_full);
    tcase = stage_case(suite, "database", stage_open_database);
    tcase_add_test(tcase, test_database_comes_first);
    return suite;
}
