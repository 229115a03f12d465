/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with real Sentinels: locks after a failover, and which master the daemon
 * believes in. tests/unit/store/test_votes.c tests how votes are counted.
 */

#include "tests/lib/fixtures/diagnosis.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/job.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/stat.h>

Suite *test_sentinel_suite(void);

/* `more` begins in the section [redis]. */
static void start_daemon(const char *master, const char *more)
{
    char text[512];
    scene.rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[sentinel]\nmaster = %s\n[redis]\nmode = sentinel\n"
             "url = %s\n" REDIS_PATIENT "%s%s%s\n",
             scene.rlockd->socket_path, master, sentinels.url, more,
             sentinels.ca_path[0] != '\0' ? "[tls]\nca_file = " : "", sentinels.ca_path);
    rlockd_configure_text(scene.rlockd, text);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void close_all(void)
{
    scene_close();
    sentinels_stop();
}

/* Whether the former replica has the key. */
static bool is_in_new_master(const char *key)
{
    return sentinels_server_has(1, key);
}

static void expect_unavailable(struct client *client, const char *text)
{
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'new'}"), 4,
                                       "unavailable");
    ck_assert_str_eq(member_text(data, "last_error"), text);
}

/* No lock is lost, and new ones are granted when the former ones have been set again. */
START_TEST(test_failover)
{
    start_daemon("main", "");
    AWAIT(scene_stat("redis_up") == 1);
    struct client *holder = scene_client(), *waiter = scene_client();
    int64_t fence = client_lock(holder, "held");
    AWAIT(is_in_new_master("held"));
    int64_t n_connects = scene_stat("redis_connects");
    sentinels_fail_over();
    AWAIT(scene_stat("redis_connects") > n_connects);
    AWAIT(rlockd_log_has(scene.rlockd, "recovery has ended, and new locks are granted again"));
    (void)client_lock(waiter, "new");
    ck_assert(is_in_new_master("new") && is_in_new_master("held"));
    ck_assert_int_eq(member_int(client_call(holder, "unlock", "{'key':'held'}"), "fence"), fence);
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

/* The record is deleted first, as if the replica had not received it. */
START_TEST(test_the_record_of_a_job_survives_a_failover)
{
    start_daemon("main", "");
    ck_assert_int_eq(job_run(scene.rlockd, "k", "exit 3"), 3);
    job_await_state(scene.rlockd, "k", "failed");
    AWAIT(is_in_new_master("rlockd:jobs:{3560}:"));
    struct redisContext *master = probe_open(redis_server_socket(sentinels.servers[0]));
    probe_do(master, "DEL rlockd:jobs:{3560}:");
    probe_close(master);
    AWAIT(!is_in_new_master("rlockd:jobs:{3560}:"));
    sentinels_fail_over();
    AWAIT(is_in_new_master("rlockd:jobs:{3560}:"));
    job_await_state(scene.rlockd, "k", "failed");
}
END_TEST

/* The master loses its replica as it does in a failover, and the daemon still uses that master. */
START_TEST(test_a_promoted_replica_is_missed)
{
    scene.clock = shifted_clock_begin();
    start_daemon("main", "");
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    scene_stop_clock(); /* the replica is missed for some seconds only */
    redis_server_kill(sentinels.servers[1]);
    int id = client_ask(client, "try_lock", "{'key':'long','ttl_ms':600000}");
    client_expect_error(client, id, 4, "unavailable");
    client_call(client, "try_lock", "{'key':'default'}");
}
END_TEST

/* The daemon learns from INFO that the replica is gone, and stops waiting for it. */
START_TEST(test_a_lost_replica_without_role)
{
    scene.probe = probe_open(redis_server_socket(sentinels.servers[0]));
    probe_do(scene.probe, "ACL SETUSER default -role");
    start_daemon("main", "");
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    redis_server_kill(sentinels.servers[1]);
    client_call(client, "lock", "{'key':'long','ttl_ms':600000,'wait_ms':null}");
}
END_TEST

/* The Sentinels need a user and password, and Redis does not. */
START_TEST(test_user_of_the_sentinels)
{
    char path[SCRATCH_PATH_CAP], more[2 * SCRATCH_PATH_CAP];
    skip_unless_redis(sentinels.asked[0], 602);
    FILE *file = fopen(scratch_path(path, "password"), "we");
    ck_assert_ptr_nonnull(file);
    fputs("geheim\n", file);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0);
    fclose(file);
    for (int i = 0; i < SENTINELS; i++) {
        probe_set_user(sentinels.asked[i], "rlockd on >geheim +@all &*");
    }
    snprintf(more, sizeof(more), "[sentinel]\nusername = rlockd\npassword_file = %s\n", path);
    start_daemon("main", more);
    AWAIT(scene_stat("redis_up") == 1);
}
END_TEST

START_TEST(test_minority)
{
    start_daemon("main", "");
    AWAIT(scene_stat("redis_up") == 1);
    sentinels_mislead(2, sentinels.server_ports[1]);
    AWAIT(rlockd_log_has(scene.rlockd, "ignoring a minority that names another master"));
    client_lock(scene_client(), "k");
    ck_assert_int_eq(scene_stat("redis_failures"), 0);
}
END_TEST

static void name_only_first_sentinel(void)
{
    (void)snprintf(sentinels.url, sizeof(sentinels.url), "redis://127.0.0.1:%d",
                   sentinels.ports[0]);
}

/* The first Sentinel cannot tell Sentinels that hang from those behind a partition. */
static void cut_off_first_sentinel(void)
{
    for (int i = 1; i < SENTINELS; i++) {
        ck_assert_int_eq(kill(sentinels.pids[i], SIGSTOP), 0);
    }
    probe_do(sentinels.asked[0], "SENTINEL SET main down-after-milliseconds 3000");
}

/* The others might have promoted the replica, so the holder must end. */
START_TEST(test_the_named_sentinel_is_cut_off)
{
    name_only_first_sentinel();
    start_daemon("main", "");
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'leader','ttl_ms':5000,'wait_ms':null}");
    cut_off_first_sentinel();
    AWAIT(scene_stat("lost") == 1);

    client = scene_client();
    int id = client_ask(client, "try_lock", "{'key':'new'}");
    const char *error =
        member_text(client_expect_error(client, id, 4, "unavailable"), "last_error");
    ck_assert_msg(strstr(error, "is cut off from most Sentinels") != NULL, "%s", error);
    const char *remedy = diagnosis_await("redis_unusable", "is cut off from most Sentinels");
    ck_assert_msg(strstr(remedy, "SENTINEL RESET") != NULL, "%s", remedy);
}
END_TEST

/* How often the first Sentinel has denied a command. */
static int64_t count_denials(void)
{
    int64_t n_denials = 0;
    redisReply *log = redisCommand(sentinels.asked[0], "ACL LOG");
    for (size_t i = 0; i < log->elements; i++) {
        n_denials += log->element[i]->element[1]->integer;
    }
    freeReplyObject(log);
    return n_denials;
}

/* The permission matters only if the url omits Sentinels (`_i` is 1). */
START_TEST(test_a_user_without_ckquorum)
{
    skip_unless_redis(sentinels.asked[0], 700);
    probe_do(sentinels.asked[0], "ACL SETUSER default -sentinel|ckquorum");
    if (_i == 1) {
        name_only_first_sentinel();
    }
    scene.clock = shifted_clock_begin();
    start_daemon("main", "");
    (void)client_lock(scene_client(), "first");
    scene_stop_clock();
    scene_wait_ms(3000);
    scene_start_clock();
    (void)client_lock(scene_client(), "later");
    ck_assert_int_le(count_denials(), _i * (1 + rlockd_log_count(scene.rlockd, "lost the conn")));
}
END_TEST

START_TEST(test_master_is_killed)
{
    start_daemon("main", "failover_pause = 0\n");
    AWAIT(scene_stat("redis_up") == 1);
    struct client *holder = scene_client(), *waiter = scene_client();
    (void)client_lock(holder, "held");
    AWAIT(is_in_new_master("held"));
    sentinels_kill_master();
    int id = client_ask_lock(waiter, "new");
    (void)client_expect_result(waiter, id);
    client_call(holder, "refresh", "{'key':'held'}");
    ck_assert(is_in_new_master("held") && is_in_new_master("new"));
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

/* The connection for WAIT moves, too: the former master confirms the locks of the new one. */
START_TEST(test_replicas_after_failover)
{
    start_daemon("main", "failover_pause = 0\nreplicas = 1\nreplica_timeout = 2s\n");
    AWAIT(scene_stat("redis_up") == 1);
    struct client *holder = scene_client(), *waiter = scene_client();
    (void)client_lock(holder, "held");
    ck_assert(is_in_new_master("held"));
    sentinels_fail_over();
    AWAIT(rlockd_log_has(scene.rlockd, "possible data loss"));
    int id = client_ask_lock(waiter, "new");
    (void)client_expect_result(waiter, id);
    ck_assert(sentinels_server_has(0, "new") && is_in_new_master("new"));
    client_call(holder, "refresh", "{'key':'held'}");
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

#define UNKNOWN_NAME "production-eu-central-1-shop-locks-and-sessions"

START_TEST(test_unknown_name)
{
    start_daemon(UNKNOWN_NAME, "");
    AWAIT(rlockd_log_has(scene.rlockd, "the Sentinels know no master named "));
    expect_unavailable(scene_client(), "the Sentinels know no master named " UNKNOWN_NAME);
}
END_TEST

static const char *const refusals[][2] = {
    {"default >secret", "NOAUTH"},
    {"default -sentinel", "NOPERM"},
};

/* The remedy must not be that for the login at Redis, and scheduled jobs must keep trying. */
START_TEST(test_sentinels_refuse_the_daemon)
{
    skip_unless_redis(sentinels.asked[0], 602);
    for (int i = 0; i < SENTINELS; i++) {
        probe_set_user(sentinels.asked[i], refusals[_i][0]);
    }
    start_daemon("main", "");
    const char *remedy = diagnosis_await("redis_unusable", refusals[_i][1]);
    ck_assert_msg(strstr(remedy, "[sentinel] password_file") != NULL, "%s", remedy);
    ck_assert_msg(strstr(remedy, "[redis]") == NULL, "%s", remedy);

    struct client *client = scene_client();
    int id = client_ask(client, "try_lock", "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 4, "unavailable"), "why"),
                     "outage");
}
END_TEST

/* Tests the fixture. The pause makes the question wait behind the CLIENT KILL. */
START_TEST(test_a_server_is_asked_again_after_client_kill)
{
    struct redisContext *killer = probe_open(redis_server_socket(sentinels.servers[0]));
    probe_do(killer, "SET k v");
    probe_post(killer, "CLIENT PAUSE 300\r\nCLIENT KILL TYPE normal");
    ck_assert(sentinels_server_has(0, "k"));
    ck_assert(!sentinels_server_has(0, "other"));
    probe_close(killer);
}
END_TEST

Suite *test_sentinel_suite(void)
{
    Suite *suite = suite_create("sentinel");
    TCase *tcase;
    tcase = tcase_create("sentinel");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_failover);
    tcase_add_test(tcase, test_the_record_of_a_job_survives_a_failover);
    tcase_add_test(tcase, test_a_promoted_replica_is_missed);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("replicas and users");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_a_lost_replica_without_role);
    tcase_add_test(tcase, test_user_of_the_sentinels);
    tcase_add_test(tcase, test_minority);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("omitted Sentinels");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_the_named_sentinel_is_cut_off);
    tcase_add_loop_test(tcase, test_a_user_without_ckquorum, 0, 2);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("killed master");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_master_is_killed);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("confirmed failover");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_replicas_after_failover);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("refusals");
    tcase_add_checked_fixture(tcase, sentinels_start, close_all);
    tcase_add_test(tcase, test_unknown_name);
    tcase_add_loop_test(tcase, test_sentinels_refuse_the_daemon, 0,
                        sizeof(refusals) / sizeof(refusals[0]));
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("over TLS");
    tcase_add_checked_fixture(tcase, sentinels_start_tls, close_all);
    tcase_add_test(tcase, test_failover);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("fixture");
    tcase_add_checked_fixture(tcase, sentinels_start, sentinels_stop);
    tcase_add_test(tcase, test_a_server_is_asked_again_after_client_kill);
    suite_add_tcase(suite, tcase);
    return suite;
}
