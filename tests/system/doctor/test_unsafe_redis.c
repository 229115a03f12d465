/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the log, the metrics and `rlock doctor` name each setup of Redis in which a lock can
 * be granted twice. There is one daemon, so `rlock doctor` always has another finding: the tests
 * compare its text. test_doctor.c tests that any finding makes it fail.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_unsafe_redis_suite(void);

/* A new daemon need not wait for unknown daemons. */
#define NO_PAUSE "[redis]\nfailover_pause = 0\n"

static void start_daemon(const char *mode, const char *url, const char *extra)
{
    char text[512];
    scene.rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text), "[listen]\nsocket = %s\n[redis]\nmode = %s\nurl = %s\n%s" NO_PAUSE,
             scene.rlockd->socket_path, mode, url, extra);
    rlockd_configure_text(scene.rlockd, text);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    (void)client_lock(scene_client(), "a lock means that a roll call was answered");
}

static void start_single(const struct redis_server *server)
{
    char url[SCRATCH_PATH_CAP + 8];
    snprintf(url, sizeof(url), "unix://%s", redis_server_socket(server));
    start_daemon("single", url, REDIS_PATIENT);
}

/* Expects a finding that begins with `cause`, and whose next line has `remedy`. */
static void expect_finding(const char *cause, const char *remedy)
{
    char *said = rlock_says(1, "doctor", NULL);
    char wanted[256];
    snprintf(wanted, sizeof(wanted), "\nwrong  %s", cause);
    char *finding = strstr(said, wanted);
    ck_assert_msg(finding != NULL, "%s", said);
    char *next_line = strchr(finding + 1, '\n') + 1;
    next_line[strcspn(next_line, "\n")] = '\0';
    ck_assert_msg(strstr(next_line, remedy) != NULL, "%s", said);
    free(said);
}

static void expect_no_word(const char *word)
{
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, word) == NULL, "%s", said);
    free(said);
}

static bool is_unsafe(const char *reason)
{
    char series[64];
    snprintf(series, sizeof(series), "\nrlockd_redis_unsafe{reason=\"%s\"} 1\n", reason);
    char *metrics = rlock_says(0, "stats", "--prometheus", NULL);
    bool has_series = strstr(metrics, series) != NULL;
    free(metrics);
    return has_series;
}

/* --- Sentinels -------------------------------------------------------------------------------- */

static void close_sentinels(void)
{
    scene_close();
    sentinels_stop();
}

static void start_with_sentinels(int n_named)
{
    char url[128] = "redis://";
    for (int i = 0; i < n_named; i++) {
        size_t len = strlen(url);
        snprintf(url + len, sizeof(url) - len, "%s127.0.0.1:%d", i > 0 ? "," : "",
                 sentinels.ports[i]);
    }
    start_daemon("sentinel", url, REDIS_PATIENT "[sentinel]\nmaster = main\n");
}

static void stop_daemon(void)
{
    client_close_all();
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_free(scene.rlockd);
}

/* The daemon notices if its Sentinel is cut off, so the setup is safe. */
START_TEST(test_a_url_that_omits_sentinels)
{
    start_with_sentinels(1);
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, "\nadvice [redis] url names only 1 of the 3") != NULL, "%s", said);
    free(said);
    ck_assert_int_eq(scene_stat("redis_unsafe"), 0);
    ck_assert(rlockd_log_has(scene.rlockd, "url names only 1 of the 3"));
    ck_assert(!rlockd_log_has(scene.rlockd, "two hosts"));
}
END_TEST

START_TEST(test_omitted_sentinels_without_ckquorum)
{
    skip_unless_redis(sentinels.asked[0], 700);
    probe_do(sentinels.asked[0], "ACL SETUSER default -sentinel|ckquorum");
    for (int n_named = 1; n_named < SENTINELS; n_named++) {
        char cause[64];
        snprintf(cause, sizeof(cause), "[redis] url names only %d of the 3 Sentinels", n_named);
        start_with_sentinels(n_named);
        AWAIT(rlockd_log_has(scene.rlockd, cause));
        expect_finding(cause, "all Sentinels in [redis] url");
        char *said = rlock_says(1, "doctor", NULL);
        ck_assert_msg(strstr(said, "+sentinel|ckquorum") != NULL, "%s", said);
        free(said);
        AWAIT(is_unsafe("sentinels_missing"));
        ck_assert_int_eq(rlockd_log_count(scene.rlockd, cause), 1);
        stop_daemon();
    }
    start_with_sentinels(SENTINELS);
    expect_no_word("Sentinels");
    ck_assert_int_eq(scene_stat("redis_unsafe"), 0);
    ck_assert(!rlockd_log_has(scene.rlockd, "url names only"));
}
END_TEST

/* A user without the permission to count the Sentinels still gets locks. */
START_TEST(test_sentinels_that_cannot_be_counted)
{
    skip_unless_redis(sentinels.asked[0], 700);
    probe_do(sentinels.asked[0], "ACL SETUSER default -sentinel|master");
    start_with_sentinels(1);
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, "note   cannot check whether [redis] url") != NULL, "%s", said);
    ck_assert_msg(strstr(said, "a failover can take") == NULL, "%s", said);
    free(said);
}
END_TEST

/* --- one server ------------------------------------------------------------------------------- */

START_TEST(test_scripts_without_info)
{
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    start_single(scene.redis);
    expect_no_word("INFO");
    ck_assert(!rlockd_log_has(scene.rlockd, "INFO"));

    /* The connection was made with INFO, as it is through a proxy that answers INFO itself. */
    AWAIT(probe_n_listening(scene.probe) == 1);
    probe_do(scene.probe, "ACL SETUSER default -info");
    probe_do(scene.probe, "PUBLISH rlockd:hosts hosts");
    AWAIT(rlockd_log_has(scene.rlockd, "redis: scripts cannot call INFO"));
    expect_finding("scripts cannot call INFO in Redis", " ACL SETUSER default +info");
    ck_assert(is_unsafe("no_info"));

    probe_do(scene.probe, "ACL SETUSER default +info");
    int64_t n_calls = probe_script_calls(scene.probe);
    probe_do(scene.probe, "PUBLISH rlockd:hosts hosts");
    AWAIT(probe_script_calls(scene.probe) > n_calls);
    expect_no_word("INFO");
    AWAIT(scene_stat("redis_unsafe") == 0);
}
END_TEST

START_TEST(test_a_replica_without_wait)
{
    sentinels_start_pair();
    scene.redis = sentinels.servers[0];
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "ACL SETUSER default -wait");
    start_single(scene.redis);
    (void)client_call(scene_client(), "lock", "{'key':'long','ttl_ms':600000}");
    ck_assert(rlockd_log_has(scene.rlockd, "add +wait"));
    expect_finding("Redis has a replica, but does not allow WAIT", " ACL SETUSER default +wait");
    AWAIT(is_unsafe("no_wait"));

    probe_do(scene.probe, "ACL SETUSER default +wait");
    expect_no_word("WAIT");
    AWAIT(scene_stat("redis_unsafe") == 0);
    redis_server_stop(sentinels.servers[1]);
}
END_TEST

/* Either command is enough to count the replicas. */
START_TEST(test_replicas_that_cannot_be_counted)
{
    char url[SCRATCH_PATH_CAP + 8];
    sentinels_start_pair();
    scene.redis = sentinels.servers[0];
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "ACL SETUSER default -role -info");
    snprintf(url, sizeof(url), "unix://%s", redis_server_socket(scene.redis));
    start_daemon("single", url, REDIS_PATIENT "replicas = all\nreplica_timeout = 60s\n");
    ck_assert(rlockd_log_has(scene.rlockd, "redis: [redis] replicas = all does not hold"));
    expect_finding("[redis] replicas = all does not hold", " ACL SETUSER default +info");
    AWAIT(is_unsafe("replicas_uncounted"));

    probe_do(scene.probe, "ACL SETUSER default +role");
    expect_no_word("replicas = all");
    probe_do(scene.probe, "ACL SETUSER default -role +info");
    expect_no_word("replicas = all");
    AWAIT(scene_stat("redis_unsafe") == 0);
    redis_server_stop(sentinels.servers[1]);
}
END_TEST

START_TEST(test_wait_is_not_needed_without_a_replica)
{
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "ACL SETUSER default -wait");
    start_single(scene.redis);
    expect_no_word("WAIT");
    expect_no_word("does not allow");
    ck_assert_int_eq(scene_stat("redis_unsafe"), 0);
}
END_TEST

/* --- several servers -------------------------------------------------------------------------- */

static void close_nodes(void)
{
    scene_close();
    nodes_stop();
}

START_TEST(test_shards_behind_one_address)
{
    nodes_start_service();
    start_single(nodes.servers[0]);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "redis: several shards share"), 1);
    expect_finding("several shards share the address of Redis", "a database with one shard");
    ck_assert(is_unsafe("sharded_address"));
}
END_TEST

/* The remedy must go to the master that has the fault. */
START_TEST(test_every_master_of_a_cluster)
{
    char cause[128];
    char remedy[128];
    nodes_start();
    probe_do(nodes.probes[2], "CONFIG SET maxmemory 100mb");
    probe_do(nodes.probes[2], "CONFIG SET maxmemory-policy volatile-lru");
    start_daemon("cluster", nodes.url, "");
    snprintf(cause, sizeof(cause), "advice Redis at 127.0.0.1:%d evicts keys", nodes.ports[2]);
    snprintf(remedy, sizeof(remedy), "-p %d CONFIG SET maxmemory-policy", nodes.ports[2]);
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, cause) != NULL && strstr(said, remedy) != NULL, "%s", said);
    free(said);

    probe_do(nodes.probes[2], "CONFIG SET maxmemory-policy noeviction");
    expect_no_word("Redis at");

    nodes_stop_process(1);
    snprintf(cause, sizeof(cause), "the daemon cannot use Redis at 127.0.0.1:%d", nodes.ports[1]);
    expect_finding(cause, "whether Redis hangs");
    nodes_continue_process(1);
}
END_TEST

Suite *test_unsafe_redis_suite(void)
{
    Suite *suite = suite_create("unsafe_redis");
    TCase *tcase = tcase_create("one server");
    tcase_add_checked_fixture(tcase, NULL, scene_close);
    tcase_add_test(tcase, test_scripts_without_info);
    tcase_add_test(tcase, test_wait_is_not_needed_without_a_replica);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("replica");
    tcase_add_checked_fixture(tcase, NULL, scene_close);
    tcase_add_test(tcase, test_a_replica_without_wait);
    tcase_add_test(tcase, test_replicas_that_cannot_be_counted);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("sentinels");
    tcase_add_checked_fixture(tcase, sentinels_start, close_sentinels);
    tcase_add_test(tcase, test_a_url_that_omits_sentinels);
    tcase_add_test(tcase, test_omitted_sentinels_without_ckquorum);
    tcase_add_test(tcase, test_sentinels_that_cannot_be_counted);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("several servers");
    tcase_add_checked_fixture(tcase, NULL, close_nodes);
    tcase_add_test(tcase, test_shards_behind_one_address);
    tcase_add_test(tcase, test_every_master_of_a_cluster);
    suite_add_tcase(suite, tcase);
    return suite;
}
