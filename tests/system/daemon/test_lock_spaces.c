/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the warning about daemons that have another prefix or database.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>

Suite *test_lock_spaces_suite(void);

#define WARNING "another daemon on this Redis has another "
#define STRANGER "22222222-2222-8222-8222-222222222222"
#define LONG "0123456789012345678901234567890123456789012345678901234567890123456789"

enum { SPACES_DAEMONS_MAX = 8, SPACES_TEXT_CAP = 1024, SPACES_PAUSE_MAX_MS = 600 };

static struct rlockd *spaces_daemons[SPACES_DAEMONS_MAX];
static int spaces_n_daemons;

/* `settings` begins in the section [redis]. */
static void spaces_spawn(struct rlockd *rlockd, const char *host, const char *settings)
{
    char text[2 * SPACES_TEXT_CAP];
    snprintf(text, sizeof(text), "[listen]\nsocket = %s\n[redis]\n" REDIS_PATIENT "%s\n",
             rlockd->socket_path, settings);
    rlockd_configure_text(rlockd, text);
    (void)preload_begin("host", "RLOCK_TEST_HOST", 1);
    setenv("RLOCK_TEST_HOST", host, 1);
    rlockd_spawn(rlockd, NULL);
    preload_end("RLOCK_TEST_HOST");
    ck_assert(rlockd_await_ready(rlockd));
}

static struct rlockd *spaces_start_with(const char *host, const char *settings)
{
    struct rlockd *rlockd = spaces_daemons[spaces_n_daemons++] = rlockd_prepare_text("");
    spaces_spawn(rlockd, host, settings);
    return rlockd;
}

/* `more` follows the path in the URL. */
static struct rlockd *spaces_start(const char *host, const char *more)
{
    char settings[SPACES_TEXT_CAP];
    snprintf(settings, sizeof(settings), "url = unix://%s%s", redis_server_socket(scene.redis),
             more);
    return spaces_start_with(host, settings);
}

/* Returns when the daemon has announced its name, because that precedes its first lock. */
static void spaces_lock(const struct rlockd *rlockd)
{
    struct client *client = client_open(rlockd->socket_path);
    client_call(client, "lock", "{'key':'%d'}", (int)rlockd->pid);
    client_call(client, "unlock", "{'key':'%d'}", (int)rlockd->pid);
    client_close(client);
}

static void spaces_publish(const char *message)
{
    probe_do(scene.probe, "PUBLISH rlockd:hosts %s", message);
}

static void spaces_publish_prefix(const char *prefix)
{
    char message[SPACES_TEXT_CAP];
    snprintf(message, sizeof(message),
             "space {\"instance\":\"" STRANGER "\",\"prefix\":\"%s\",\"database\":0}", prefix);
    spaces_publish(message);
}

/* Counts the warnings about all that was published so far. Call this once in a test. */
static int spaces_count_warnings(const struct rlockd *rlockd)
{
    spaces_publish_prefix("marker");
    AWAIT(rlockd_log_has(rlockd, "\"marker\""));
    return rlockd_log_count(rlockd, WARNING) - 1;
}

static void spaces_open(void)
{
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}

static void spaces_stop_daemons(void)
{
    while (spaces_n_daemons > 0) {
        struct rlockd *rlockd = spaces_daemons[--spaces_n_daemons];
        rlockd_signal(rlockd, SIGTERM);
        ck_assert_int_eq(rlockd_wait(rlockd), 0);
        rlockd_free(rlockd);
    }
}

static void spaces_close(void)
{
    spaces_stop_daemons();
    probe_close(scene.probe);
    redis_server_stop(scene.redis);
}

/* --- the warning ------------------------------------------------------------------------------ */

static const struct {
    const char *first, *second; /* what follows the path in the URL */
    const char *first_says, *second_says;
} spaces_differences[] = {
    {"", "\n[lease]\nprefix = locks:",
     "prefix: host \"two\" uses the prefix \"locks:\", and this host the prefix \"\", so their "
     "locks do not exclude each other. If they should, stop the jobs and set the same [lease] "
     "prefix on both hosts\n",
     "prefix: host \"one\" uses the prefix \"\", and this host the prefix \"locks:\", so"},
    {"", "?db=2", "database: host \"two\" uses database 2, and this host database 0, so",
     "set the same database in [redis] url on both hosts\n"},
    {"?db=1\n[lease]\nprefix = a", "\n[lease]\nprefix = b",
     "prefix and database: host \"two\" uses database 0 with the prefix \"b\", and this host "
     "database 1 with the prefix \"a\", so",
     "set the same [lease] prefix and the same database in [redis] url on both hosts\n"},
    {"\n[lease]\nprefix = " LONG "a", "\n[lease]\nprefix = " LONG "b",
     "\"" LONG "b\", and this host the prefix \"" LONG "a\"", "\"" LONG "a\", and"},
    {"", "\n[lease]\nprefix = %s%n\"\\\xc3\xbc", "\"%s%n\\x22\\x5c\\xc3\\xbc\", and",
     "this host the prefix \"%s%n\\x22\\x5c\\xc3\\xbc\", so"},
    {"", "?db=2\n[lease]\ndescribe = no", "database: rlockd:", "host \"one\""},
};

START_TEST(test_both_logs_warn)
{
    struct rlockd *one = spaces_start("one", spaces_differences[_i].first);
    spaces_lock(one);
    struct rlockd *two = spaces_start("two", spaces_differences[_i].second);
    AWAIT(rlockd_log_has(one, spaces_differences[_i].first_says));
    AWAIT(rlockd_log_has(two, spaces_differences[_i].second_says));
    ck_assert_int_eq(spaces_count_warnings(one), 1);
}
END_TEST

START_TEST(test_daemons_that_agree)
{
    for (int i = 0; i < 3; i++) {
        spaces_lock(spaces_start("host", "?db=2\n[lease]\nprefix = z\xc3\xbcrich \"1\":"));
    }
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(spaces_count_warnings(spaces_daemons[i]), 0);
    }
}
END_TEST

START_TEST(test_one_warning_for_each_space)
{
    struct rlockd *one = spaces_start("one", "");
    struct rlockd *two = spaces_start("two", "?db=2");
    AWAIT(rlockd_log_has(one, WARNING) && rlockd_log_has(two, WARNING));

    rlockd_signal(two, SIGTERM);
    ck_assert_int_eq(rlockd_wait(two), 0);
    rlockd_spawn(two, NULL);
    AWAIT(rlockd_log_count(two, WARNING) == 2);
    spaces_lock(spaces_start("three", "?db=2"));
    rlockd_reload(one);
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
    AWAIT(probe_n_listening(scene.probe) == 3);
    spaces_lock(one);
    ck_assert_int_eq(spaces_count_warnings(one), 1);
}
END_TEST

START_TEST(test_warnings_are_bounded)
{
    struct rlockd *one = spaces_start("one", "");
    spaces_lock(one);
    for (int i = 0; i < 100; i++) {
        char prefix[16];
        snprintf(prefix, sizeof(prefix), "%d", i);
        spaces_publish_prefix(prefix);
    }
    AWAIT(rlockd_log_has(one, "Further differences are not logged"));
    spaces_lock(one);
    ck_assert_int_eq(rlockd_log_count(one, WARNING), 32);
}
END_TEST

START_TEST(test_malformed_messages)
{
    static const char *const messages[] = {
        "space ",
        "space []",
        "space {\"prefix\":\"a\",\"database\":0}",
        "space {\"instance\":\"a\\nb\",\"prefix\":\"a\",\"database\":0}",
        "space {\"instance\":\"" STRANGER "\\n\",\"prefix\":\"a\",\"database\":0}",
        "space {\"instance\":\"" STRANGER "\",\"prefix\":1,\"database\":0}",
        "space {\"instance\":\"" STRANGER "\",\"prefix\":\"a\",\"database\":\"0\"}",
        "space {\"instance\":\"" STRANGER "\",\"prefix\":\"a\",\"database\":-1}",
        "space {\"instance\":\"" STRANGER "\",\"prefix\":\"" LONG LONG "\",\"database\":0}",
        "name ",
        "name " STRANGER,
        "name " STRANGER " host\nspace {",
    };
    struct rlockd *one = spaces_start("one", "");
    spaces_lock(one);
    AWAIT(probe_n_listening(scene.probe) == 1);
    for (size_t i = 0; i < sizeof(messages) / sizeof(messages[0]); i++) {
        spaces_publish(messages[i]);
    }
    spaces_publish("space {\"instance\":\"" STRANGER "\",\"host\":\"a\\nb\",\"prefix\":\"\\u001b\","
                   "\"database\":0}");
    ck_assert_int_eq(spaces_count_warnings(one), 1);
    ck_assert(rlockd_log_has(one, "host \"a\\x0ab\" uses the prefix \"\\x1b\""));
}
END_TEST

/* --- how daemons find each other -------------------------------------------------------------- */

START_TEST(test_missed_announcement)
{
    char settings[SPACES_TEXT_CAP], path[SCRATCH_PATH_CAP];
    struct proxy *proxy =
        proxy_start(scratch_path(path, "proxy.sock"), redis_server_socket(scene.redis));
    snprintf(settings, sizeof(settings), "url = unix://%s", path);
    struct rlockd *one = spaces_start_with("one", settings);
    spaces_lock(one);
    proxy_refuse(proxy, true);
    AWAIT(probe_n_listening(scene.probe) == 0);
    struct rlockd *two = spaces_start("two", "?db=2");
    spaces_lock(two);
    proxy_refuse(proxy, false);
    AWAIT(rlockd_log_has(one, WARNING) && rlockd_log_has(two, WARNING));
    spaces_stop_daemons();
    proxy_stop(proxy);
}
END_TEST

/* The daemon that has missed the restart already knows the other one, and has announced itself. */
START_TEST(test_missed_change_of_a_known_daemon)
{
    char settings[SPACES_TEXT_CAP], path[SCRATCH_PATH_CAP];
    const char *redis_path = redis_server_socket(scene.redis);
    struct proxy *proxy = proxy_start(scratch_path(path, "proxy.sock"), redis_path);
    snprintf(settings, sizeof(settings), "url = unix://%s", path);
    struct rlockd *one = spaces_start_with("one", settings);
    spaces_lock(one);
    AWAIT(probe_n_listening(scene.probe) == 1);
    struct rlockd *two = spaces_start("two", "");
    spaces_lock(two);
    ck_assert_int_eq(spaces_count_warnings(one), 0);

    proxy_refuse(proxy, true);
    rlockd_signal(two, SIGTERM);
    ck_assert_int_eq(rlockd_wait(two), 0);
    AWAIT(probe_n_listening(scene.probe) == 0);
    snprintf(settings, sizeof(settings), "url = unix://%s\n[lease]\nprefix = b:", redis_path);
    spaces_spawn(two, "two", settings);
    spaces_lock(two);
    proxy_refuse(proxy, false);
    AWAIT(rlockd_log_has(one, "uses the prefix \"b:\"") && rlockd_log_has(two, WARNING));
    spaces_stop_daemons();
    proxy_stop(proxy);
}
END_TEST

/* Returns when the daemon's longest pause has ended, and Redis has what it has published. */
static void spaces_await_pause(const struct rlockd *rlockd)
{
    struct client *client = client_open(rlockd->socket_path);
    int id = client_ask(client, "lock", "{'key':'taken','wait_ms':%d}", SPACES_PAUSE_MAX_MS + 1);
    (void)client_expect_error(client, id, 3, "timeout");
    client_close(client);
    spaces_lock(rlockd);
}

/* Counts the messages about the space of the hosts "one" that the listener has received. */
static int spaces_count_messages(redisContext *listener)
{
    int n_messages = 0;
    bool is_last = false;
    spaces_publish("last");
    while (!is_last) {
        redisReply *reply = NULL;
        ck_assert_int_eq(redisGetReply(listener, (void **)&reply), REDIS_OK);
        const char *message = reply->element[2]->str;
        is_last = strcmp(message, "last") == 0;
        n_messages +=
            strncmp(message, "space ", strlen("space ")) == 0 && strstr(message, "\"one\"") != NULL;
        freeReplyObject(reply);
    }
    return n_messages;
}

START_TEST(test_first_reply_cancels_the_others)
{
    enum { N_DAEMONS = 4 };
    probe_do(scene.probe, "SET taken other");
    for (int i = 0; i < N_DAEMONS; i++) {
        spaces_lock(spaces_start("one", "\nfailover_pause = 0"));
        AWAIT(probe_n_listening(scene.probe) == i + 1);
        spaces_await_pause(spaces_daemons[i]);
    }
    redisContext *listener = probe_open(redis_server_socket(scene.redis));
    freeReplyObject(redisCommand(listener, "SUBSCRIBE rlockd:hosts"));
    for (int i = 1; i < N_DAEMONS; i++) {
        rlockd_signal(spaces_daemons[i], SIGSTOP);
    }
    struct rlockd *two = spaces_start("two", "?db=2\nfailover_pause = 0");
    AWAIT(rlockd_log_has(two, WARNING));
    for (int i = 1; i < N_DAEMONS; i++) {
        rlockd_signal(spaces_daemons[i], SIGCONT);
        AWAIT(rlockd_log_has(spaces_daemons[i], WARNING));
        spaces_await_pause(spaces_daemons[i]);
    }
    ck_assert_int_eq(spaces_count_messages(listener), 1);
    probe_close(listener);
}
END_TEST

START_TEST(test_without_permissions)
{
    skip_unless_all_rights();
    skip_unless_redis(scene.probe, 602);
    spaces_lock(spaces_start("one", "\nfailover_pause = 0"));
    probe_set_user(scene.probe, "default -pubsub resetchannels");
    struct rlockd *two = spaces_start("two", "\nfailover_pause = 0\n[lease]\nprefix = b:");
    spaces_lock(two);
    spaces_lock(two);
    ck_assert(!rlockd_log_has(spaces_daemons[0], WARNING));
    ck_assert(!rlockd_log_has(two, WARNING));
    ck_assert(!rlockd_log_has(two, "lost the connection"));
}
END_TEST

static void spaces_expect_warnings(const char *mode, const char *url, const char *more)
{
    char settings[SPACES_TEXT_CAP];
    for (int i = 0; i < 2; i++) {
        snprintf(settings, sizeof(settings),
                 "mode = %s\nurl = %s\nfailover_pause = 0\n%s[lease]\nprefix = %d:", mode, url,
                 more, i);
        spaces_lock(spaces_start_with("host", settings));
    }
    AWAIT(rlockd_log_has(spaces_daemons[0], "uses the prefix \"1:\""));
    AWAIT(rlockd_log_has(spaces_daemons[1], "uses the prefix \"0:\""));
    ck_assert_int_eq(spaces_count_warnings(spaces_daemons[0]), 1);
    spaces_stop_daemons();
}

START_TEST(test_sentinel)
{
    scene.probe = probe_open(redis_server_socket(sentinels.servers[0]));
    spaces_expect_warnings("sentinel", sentinels.url, "[sentinel]\nmaster = main\n");
    probe_close(scene.probe);
}
END_TEST

START_TEST(test_cluster)
{
    scene.probe = nodes.probes[0];
    spaces_expect_warnings("cluster", nodes.url, "");
}
END_TEST

static TCase *spaces_case(Suite *suite, const char *name, void (*open)(void), void (*close)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, close);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_lock_spaces_suite(void)
{
    Suite *suite = suite_create("lock_spaces");
    TCase *tcase = spaces_case(suite, "one server", spaces_open, spaces_close);
    tcase_add_loop_test(tcase, test_both_logs_warn, 0,
                        sizeof(spaces_differences) / sizeof(spaces_differences[0]));
    tcase_add_test(tcase, test_daemons_that_agree);
    tcase_add_test(tcase, test_one_warning_for_each_space);
    tcase_add_test(tcase, test_warnings_are_bounded);
    tcase_add_test(tcase, test_malformed_messages);
    tcase_add_test(tcase, test_missed_announcement);
    tcase_add_test(tcase, test_missed_change_of_a_known_daemon);
    tcase_add_test(tcase, test_first_reply_cancels_the_others);
    tcase_add_test(tcase, test_without_permissions);
    tcase_add_test(spaces_case(suite, "sentinel", sentinels_start, sentinels_stop), test_sentinel);
    tcase_add_test(spaces_case(suite, "cluster", nodes_start, nodes_stop), test_cluster);
    return suite;
}
