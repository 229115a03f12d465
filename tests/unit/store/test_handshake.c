/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the handshake with Redis: the commands on a new connection, their order, and the replies
 * that end it.
 */

#include "daemon/base/clock.h"
#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/resp.h"
#include "tests/lib/fixtures/link_stage.h"

#include <string.h>

START_TEST(test_handshake)
{
    link_stage_open_fake();
    link_stage.config.username = "user";
    link_stage_set_password("secret");
    link_stage.config.db = 3;
    link_stage_open_link();
    ck_assert_int_eq(link_stage.n_states, 0);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_int_eq(link_stage.n_states, 2); /* connecting, up */
    const char *at = strstr(link_stage.log, "1 SCRIPT LOAD ");
    ck_assert_ptr_nonnull(at);
    for (int i = 0; i < N_SCRIPTS; i++) {
        ck_assert(strncmp(at, "1 SCRIPT LOAD ", 14) == 0);
        at = strchr(at, '\n') + 1;
    }
    ck_assert_str_eq(at, "");
    *strstr(link_stage.log, "1 EVALSHA ") = '\0';
    ck_assert_str_eq(link_stage.log,
                     "1 AUTH user secret\n1 INFO server\n1 INFO persistence\n1 INFO cluster\n"
                     "1 INFO replication\n1 INFO memory\n1 ROLE\n1 CLIENT ID\n1 SELECT 3\n1 CLIENT "
                     "SETNAME rlockd\n");
    ck_assert_str_eq(link_stage.scripts[SCRIPT_LOCK_SHARED].digest,
                     "0123456789abcdef0123456789abcdef01234567");
    ck_assert_uint_eq(link_stage.stats.redis_connects, 1);
    ck_assert_uint_eq(link_stage.stats.redis_writes, 2);
    ck_assert_uint_eq(link_stage.stats.redis_errors, 0);
}
END_TEST

/* Replies to the call that asks for a script. Only the first one shows that Redis has it. */
static const char *const probe_replies[] = {
    ":0\r\n",
    "-NOPERM this user has no permissions\r\n",
    "-invalid request\r\n",
    "+OK\r\n",
};

START_TEST(test_probe)
{
    bool has_scripts = _i == 0;
    link_stage_open_fake();
    link_stage.hook = (struct link_stage_hook){.command = "EVALSHA", .reply = probe_replies[_i]};
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_int_eq(strstr(link_stage.log, "SCRIPT LOAD") == NULL, has_scripts);
    ck_assert_uint_eq(link_stage.stats.redis_writes, has_scripts ? 1 : 2);
    for (int i = 0; i < N_SCRIPTS; i++) {
        const struct script *script = &link_stage.scripts[i];
        ck_assert_int_eq(strcmp(script->digest, script->sha1) == 0, has_scripts);
    }
}
END_TEST

/* The daemon sends nothing else until all replies have come: a SELECT without a reply holds up
 * everything. */
START_TEST(test_handshake_waits)
{
    link_stage_open_fake();
    link_stage.config.db = 3;
    link_stage.config.connect_timeout_ms = 100;
    link_stage.hook = (struct link_stage_hook){.command = "SELECT"};
    link_stage_open_link();
    /* On a slow machine, an attempt can time out before its handshake. */
    LINK_STAGE_UNTIL(strstr(link_stage.text, "cannot use") != NULL);
    ck_assert_str_eq(link_stage.text,
                     link_stage_failure("cannot use", "no answer from Redis within 100 ms"));
    ck_assert_int_eq(link_stage_ask("PING"), LINK_E_DOWN);
    ck_assert_uint_eq(link_stage.stats.redis_writes, 1);
}
END_TEST

static const char *const versions[][2] = {
    {"redis_version:6.2.14\r\n", "6.2.14"},
    {"redis_version:8.0.2\r\n", "8.0.2"},
    {"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:8.1.1\r\n", "valkey 8.1.1"},
    {"redis_version:6.2.11\r\ndragonfly_version:df-v1.30.0\r\n", "dragonfly df-v1.30.0"},
};

/* Relatives of Redis are accepted if they report that they are masters. */
START_TEST(test_versions)
{
    char info[200];
    snprintf(info, sizeof(info), "%srole:master\r\n", versions[_i][0]);
    struct handshake handshake = {0};
    char reason[HANDSHAKE_REASON_CAP];
    const struct resp_value value = {.kind = RESP_TEXT, .text = info, .len = strlen(info)};
    link_stage.config.password = &link_stage.password;
    handshake_start(&handshake, &link_stage.config);
    ck_assert_int_eq(handshake.answered.stage, HANDSHAKE_INFO);
    ck_assert_int_eq(handshake_take(&handshake, &link_stage.config, &value, reason), 0);
    ck_assert_str_eq(handshake.version, versions[_i][1]);
}
END_TEST

static const struct refused_row {
    const char *command, *reply, *info, *want;
    bool strict;
} refused_rows[] = {
    {"AUTH", "-WRONGPASS invalid username-password pair\r\n", "",
     "WRONGPASS invalid username-password pair", false},
    {"INFO", "-NOAUTH Authentication required.\r\n", "", "NOAUTH Authentication required.", false},
    {"INFO", "-LOADING Redis is loading\x1b[2J\r\n", "", "LOADING Redis is loading\\x1b[2J", false},
    {"INFO", "-ERR max number of clients reached\r\n", "", "ERR max number of clients reached",
     false},
    {"INFO", "-NOPERM this user has no permissions\r\n", "", "NOPERM this user has no permissions",
     true},
    {"INFO", ":1\r\n", "", "the server is not Redis: unexpected reply to INFO", false},
    {"", NULL, "loading:1\r\n", NULL, false},
    {"", NULL, "cluster_enabled:1\r\n", "Redis runs as a cluster: see [redis] mode", false},
    {"ROLE", "*5\r\n$5\r\nslave\r\n$1\r\nh\r\n:1\r\n$7\r\nconnect\r\n:-1\r\n", "",
     "Redis is a replica, not a master", false},
    {"INFO", "$21\r\nrole:active-replica\r\n\r\n", "",
     "Redis is not a master; its role is active-replica", false},
    {"ROLE", "*1\r\n$8\r\nsentinel\r\n", "", "Redis is not a master; its role is sentinel", false},
    {"ROLE", "*0\r\n", "", "Redis does not report its role", false},
    {"ID", "-MASTERDOWN Link with MASTER is down\r\n", "", "MASTERDOWN Link with MASTER is down",
     false},
    {"SELECT", "-ERR DB index is out of range\r\n", "", "ERR DB index is out of range", false},
    {"SCRIPT", "$3\r\nabc\r\n", "", "the server is not Redis: unexpected reply to SCRIPT", false},
    /* as long as errors of Redis are: the cause is at the end */
    {"AUTH", "-NOPERM User rlockd has no permissions to run the 'client|setname' command\r\n", "",
     "NOPERM User rlockd has no permissions to run the 'client|setname' command", false},
};

START_TEST(test_handshake_refused)
{
    const struct refused_row *row = &refused_rows[_i];
    link_stage_open_fake();
    fake_redis_set_info(link_stage.fake, row->info);
    link_stage_set_password("secret");
    link_stage.config.db = 1;
    link_stage.config.strict = row->strict;
    link_stage.hook = (struct link_stage_hook){.command = row->command, .reply = row->reply};
    /* a field that the fake Redis has in its INFO already: then this is the whole reply */
    if (row->want == NULL) {
        link_stage.hook =
            (struct link_stage_hook){.command = "INFO", .reply = "$11\r\nloading:1\r\n\r\n"};
    }
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.n_downs == 1);
    const char *want =
        row->want != NULL ? row->want : "LOADING Redis is reading its data from disk";
    ck_assert_str_eq(link_stage.text, link_stage_failure("cannot use", want));
    ck_assert_str_eq(link_reason(link_stage.link), want);

    /* The link stays down while it tries again, and comes up when Redis accepts it. */
    LINK_STAGE_UNTIL(fake_redis_n_clients(link_stage.fake) == 2);
    ck_assert_int_eq(link_stage.state, LINK_STATE_DOWN);
    link_stage.hook = (struct link_stage_hook){0};
    fake_redis_set_info(link_stage.fake, "");
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_int_eq(link_stage.n_downs, 1);
}
END_TEST

static const struct link_stage_hook mild_rows[] = {
    {.command = "INFO", .reply = "-NOPERM this user has no permissions\r\n"},
    {.command = "INFO", .reply = "-invalid request\r\n"}, /* as Envoy says it */
    {.command = "ROLE", .reply = "-invalid request\r\n"},
    {.command = "ID", .reply = "-Unsupported command\r\n"},
    {.command = "SCRIPT", .reply = "-invalid request\r\n"},
    {.command = "ROLE", .reply = "-NOPERM this user has no permissions\r\n"},
    {.command = "ID", .reply = "-NOPERM this user has no permissions\r\n"},
    {.command = "ID", .reply = "-ERR unknown command\r\n"},
    {.command = "SETNAME", .reply = "-NOPERM this user has no permissions\r\n"},
    {.command = "SCRIPT", .reply = "-ERR unknown command\r\n"},
};

START_TEST(test_handshake_with_few_rights)
{
    link_stage_open_fake();
    link_stage.hook = mild_rows[_i];
    link_stage_open_up();
    ck_assert_uint_eq(link_stage.stats.redis_failures, 0);
}
END_TEST

START_TEST(test_eviction)
{
    link_stage_open_fake();
    fake_redis_set_info(link_stage.fake, "maxmemory_human:1M\r\n");
    link_stage.hook = (struct link_stage_hook){
        .command = "INFO",
        .reply = "$49\r\nmaxmemory:1000000\r\nmaxmemory_policy:allkeys-lru\r\n\r\n"};
    link_stage.config.strict = _i == 1;
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.n_states == 2);
    ck_assert_int_eq(link_stage.state, _i == 1 ? LINK_STATE_DOWN : LINK_STATE_UP);
    ck_assert_str_eq(link_stage.text,
                     _i == 1
                         ? link_stage_failure("cannot use",
                                              "Redis can evict locks: maxmemory-policy allkeys-lru")
                         : "");
}
END_TEST

static const char *const policies[][2] = {
    {"maxmemory_policy:volatile-lru\r\n", "volatile-lru"},
    {"maxmemory:\r\nmaxmemory_policy:volatile-lru\r\n", "volatile-lru"},
    {"maxmemory:unknown\r\nmaxmemory_policy:allkeys-lfu\r\n", "allkeys-lfu"},
    {"maxmemory:0\r\nmaxmemory_policy:volatile-lru\r\n", ""},
    {"maxmemory_policy:noeviction\r\n", ""},
    {"maxmemory:100\r\n", ""},
};

START_TEST(test_policy_counts_unless_memory_is_unlimited)
{
    char policy[HANDSHAKE_POLICY_CAP] = "";
    handshake_read_policy(&(struct resp_value){.kind = RESP_TEXT, .text = policies[_i][0]}, policy);
    ck_assert_str_eq(policy, policies[_i][1]);
}
END_TEST

/* A wrong password is not tried again and again, however short the configured pauses are. */
START_TEST(test_wrong_password_is_slow)
{
    int64_t first_at_ms = clock_now_ms();
    link_stage_open_fake();
    link_stage_set_password("secret");
    link_stage.hook = (struct link_stage_hook){.command = "AUTH", .reply = "-WRONGPASS no\r\n"};
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.n_downs == 1);
    LINK_STAGE_UNTIL(fake_redis_n_clients(link_stage.fake) == 2);
    ck_assert_int_ge(clock_now_ms() - first_at_ms, 990);
    ck_assert_ptr_null(strstr(link_stage.text, "secret"));
}
END_TEST

/* A server with too many clients will soon accept one, so this is not treated as a wrong
 * password. */
START_TEST(test_full_is_not_denied)
{
    link_stage_open_fake();
    link_stage_set_password("secret");
    link_stage.hook = (struct link_stage_hook){
        .command = "AUTH", .client = 1, .reply = "-ERR max number of clients reached\r\n"};
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.n_downs == 1);
    ck_assert_str_eq(link_stage.text,
                     link_stage_failure("cannot use", "ERR max number of clients reached"));
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);

    static const char full[] = "ERR max number of clients reached";
    const struct resp_value error = {.kind = RESP_ERROR, .text = full, .len = strlen(full)};
    struct handshake handshake = {0};
    char reason[HANDSHAKE_REASON_CAP];
    handshake_start(&handshake, &link_stage.config);
    ck_assert_int_ne(handshake_take(&handshake, &link_stage.config, &error, reason), 0);
    ck_assert(!handshake.is_denied);
}
END_TEST

/* The log ends so. */
static bool log_ends(const char *text)
{
    size_t len = strlen(link_stage.log), text_len = strlen(text);
    return len >= text_len && strcmp(link_stage.log + len - text_len, text) == 0;
}

/* The former connection is killed by its id, before anything else is sent, unless this is another
 * Redis. */
START_TEST(test_kill_former)
{
    link_stage_open_fake();
    link_stage_open_up();
    uint64_t writes = link_stage.stats.redis_writes;
    fake_client_close(link_stage.client);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert(log_ends("\n2 CLIENT KILL ID 101\n"));
    ck_assert_uint_eq(link_stage.stats.redis_writes, writes + 2);

    /* A connection whose handshake failed does not count. It does not matter whether the KILL
     * works. */
    link_stage.hook =
        (struct link_stage_hook){.command = "SETNAME", .client = 3, .action = HOOK_CLOSE};
    link_stage.log[0] = '\0';
    fake_client_close(link_stage.client);
    LINK_STAGE_UNTIL(strstr(link_stage.log, "3 CLIENT SETNAME") != NULL);
    link_stage.hook =
        (struct link_stage_hook){.command = "KILL", .client = 4, .reply = "-NOPERM no\r\n"};
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert(log_ends("\n4 CLIENT KILL ID 102\n"));

    fake_redis_set_run_id(link_stage.fake, "second");
    link_stage.log[0] = '\0';
    fake_client_close(link_stage.client);
    LINK_STAGE_UNTIL(link_stage.state != LINK_STATE_UP);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_ptr_null(strstr(link_stage.log, "KILL"));
}
END_TEST

Suite *test_handshake_suite(void);
Suite *test_handshake_suite(void)
{
    Suite *suite = suite_create("handshake");
    TCase *tcase = tcase_create("handshake");
    tcase_add_checked_fixture(tcase, link_stage_open, link_stage_close);
    tcase_add_test(tcase, test_handshake);
    tcase_add_loop_test(tcase, test_probe, 0, sizeof(probe_replies) / sizeof(probe_replies[0]));
    tcase_add_test(tcase, test_handshake_waits);
    tcase_add_loop_test(tcase, test_versions, 0, sizeof(versions) / sizeof(versions[0]));
    tcase_add_loop_test(tcase, test_handshake_refused, 0,
                        sizeof(refused_rows) / sizeof(refused_rows[0]));
    tcase_add_loop_test(tcase, test_handshake_with_few_rights, 0,
                        sizeof(mild_rows) / sizeof(mild_rows[0]));
    tcase_add_loop_test(tcase, test_eviction, 0, 2);
    tcase_add_loop_test(tcase, test_policy_counts_unless_memory_is_unlimited, 0,
                        sizeof(policies) / sizeof(policies[0]));
    tcase_add_test(tcase, test_wrong_password_is_slow);
    tcase_add_test(tcase, test_full_is_not_denied);
    tcase_add_test(tcase, test_kill_former);
    suite_add_tcase(suite, tcase);
    return suite;
}
