/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that locks outlive Redis's memory: two hosts on one Redis that is flushed, or restarted
 * without its data. The locks must be there again, and no host may get one that another has.
 */

#include "tests/lib/fake/preload.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"

#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <unistd.h>

Suite *test_recovery_suite(void);

/* A recovery that waits for a whole window outlasts the wait of any lock. */
#define HOST_CONF REDIS_PATIENT "reconnect_max = 50ms\n[lease]\nttl = 2m\n"

static struct rlockd *other_host;

static void open_hosts(void)
{
    scene_open(HOST_CONF);
    other_host = rlockd_start(redis_server_socket(scene.redis), HOST_CONF);
    struct client *client = client_open(other_host->socket_path);
    (void)client_lock(client, "a lock means that it is on the list");
    client_call(client, "unlock", "{'key':'a lock means that it is on the list'}");
    AWAIT(probe_n_listening(scene.probe) == 2);
}

static void close_hosts(void)
{
    client_close_all();
    rlockd_free(other_host);
    scene_close();
}

/* The other host cannot get the holder's lock, but gets one that is free. */
static void expect_held(struct client *holder, const char *key)
{
    struct client *other = client_open(other_host->socket_path);
    int id = client_ask(other, "lock", "{'key':'another key'}");
    client_expect_result(other, id);
    client_call(other, "unlock", "{'key':'another key'}");
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'%s'}", key), 1, "held");
    client_call(holder, "refresh", "{'key':'%s'}", key);
    ck_assert_int_eq(scene_stat("lost"), 0);
}

START_TEST(test_flushall)
{
    struct client *holder = scene_client();
    int64_t fence = client_lock(holder, "k");
    probe_do(scene.probe, "FLUSHALL");
    expect_held(holder, "k");
    ck_assert_int_eq(member_int(client_call(holder, "unlock", "{'key':'k'}"), "fence"), fence);
    ck_assert_int_gt(client_lock(client_open(other_host->socket_path), "k"), fence);
    AWAIT(rlockd_log_has(scene.rlockd, "recovery has ended, and new locks are granted again"));
}
END_TEST

START_TEST(test_restart_without_data)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    probe_close(scene.probe);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    expect_held(holder, "k");
}
END_TEST

START_TEST(test_locks_of_several_are_set_again)
{
    struct client *readers[] = {scene_client(), client_open(other_host->socket_path)};
    for (int i = 0; i < 2; i++) {
        client_call(readers[i], "lock", "{'key':'k','mode':'shared'}");
    }
    probe_do(scene.probe, "FLUSHALL");
    client_call(readers[0], "refresh", "{'key':'k'}");
    client_call(readers[0], "unlock", "{'key':'k'}");
    client_expect_error(readers[0], client_ask(readers[0], "try_lock", "{'key':'k'}"), 1, "held");
    client_call(readers[1], "unlock", "{'key':'k'}");
    (void)client_lock(readers[0], "k");
}
END_TEST

/* Runs Lua code in which `queue` is the name of the only queue, or of the last one that it saw. */
static int64_t with_queue(const char *code)
{
    static const char find[] = "local queue = redis.call('KEYS', 'rlockd:queue:*')[1] "
                               "or redis.call('GET', 'name') or '' "
                               "if queue ~= '' then redis.call('SET', 'name', queue) end ";
    return probe_do(scene.probe, "EVAL %s%s 0", find, code);
}

enum waiter_fate { WAITER_LEAVES, WAITER_HOLDS, WAITER_WAITS, N_WAITER_FATES };

/* Older data has a place in the queue. The key must not be offered to it, unless it is in use. */
START_TEST(test_a_place_in_the_queue_comes_back)
{
    struct client *holder = client_open(other_host->socket_path), *waiter = scene_client();
    (void)client_lock(holder, "k");
    int id = client_ask(waiter, "lock", "{'key':'k','wait_ms':null,'retry':{'interval_ms':60000}}");
    AWAIT(with_queue("return redis.call('ZCARD', queue)") == 1);
    with_queue("redis.call('ZUNIONSTORE', 'old', 1, queue)");
    if (_i == WAITER_LEAVES) {
        client_close(waiter);
        AWAIT(scene_stat("keys") == 0);
    } else if (_i == WAITER_HOLDS) {
        client_call(holder, "unlock", "{'key':'k'}");
        client_expect_result(waiter, id);
    }
    with_queue("redis.call('ZUNIONSTORE', queue, 1, 'old') "
               "redis.call('DEL', 'rlockd:history', 'rlockd:fence')");
    (void)client_lock(holder, "another key");
    ck_assert_int_eq(with_queue("return redis.call('ZCARD', queue)"), _i == WAITER_WAITS);
    if (_i == WAITER_WAITS) { /* it has not merely joined again */
        ck_assert(with_queue("return redis.call('ZRANGE', queue, 0, 0, 'WITHSCORES')[2] == "
                             "redis.call('ZRANGE', 'old', 0, 0, 'WITHSCORES')[2]"));
    }
}
END_TEST

/* The holder has been notified, and is still at work. A recovery begins, although Redis has lost
 * only its own records. */
START_TEST(test_a_revoked_lock_stays_until_its_holder_ends)
{
    struct client *holder = scene_client(), *other = client_open(other_host->socket_path);
    client_call(holder, "lock", "{'key':'k','ttl_ms':600000,'mode':'%s'}",
                _i == 0 ? "exclusive" : "shared");
    client_call(other, "force_unlock", "{'key':'k'}");
    AWAIT(scene_stat("lost") == 1);
    probe_do(scene.probe, "DEL rlockd:history rlockd:fence");
    (void)client_lock(other, "another key");
    AWAIT(rlockd_log_has(scene.rlockd, "recovery has ended"));
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
    client_close(holder);
    (void)client_lock(other, "k");
}
END_TEST

/* Nor is a job done twice that is to run once in a while. */
START_TEST(test_a_key_that_rests_does_so_again)
{
    struct client *holder = scene_client(), *other = client_open(other_host->socket_path);
    client_call(holder, "lock", "{'key':'k','at_least_ms':60000}");
    client_call(holder, "unlock", "{'key':'k'}");
    probe_do(scene.probe, "FLUSHALL");
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
    ck_assert_str_eq(member_text(client_call(other, "inspect", "{'key':'k'}"), "state"), "resting");
    client_call(holder, "force_unlock", "{'key':'k'}");
    (void)client_lock(other, "k");
    client_call(other, "unlock", "{'key':'k'}");
    probe_do(scene.probe, "FLUSHALL");
    (void)client_lock(other, "k");
}
END_TEST

START_TEST(test_a_rest_outlives_its_daemon)
{
    struct client *holder = scene_client(), *other = client_open(other_host->socket_path);
    client_call(holder, "lock", "{'key':'k','at_least_ms':60000}");
    client_call(holder, "unlock", "{'key':'k'}");
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    (void)client_lock(scene_client(), "a lock means that it is on the list");
    probe_do(scene.probe, "FLUSHALL");
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
}
END_TEST

/* A host that does not answer may still work with its lock, so new locks wait until that has
 * expired. */
START_TEST(test_a_host_that_stands_still_is_waited_for)
{
    (void)client_lock(scene_client(), "k");
    rlockd_signal(scene.rlockd, SIGSTOP);
    probe_do(scene.probe, "FLUSHALL");
    struct client *other = client_open(other_host->socket_path);
    AWAIT(client_stat(other, "recovering") == 1);
    client_expect_error(other,
                        client_ask(other, "try_lock", "{'key':'k','attempt_timeout_ms':100}"), 4,
                        "unavailable");
    int id = client_ask(other, "lock", "{'key':'k','wait_ms':60000}");
    struct client *asker = client_open(other_host->socket_path);
    const char *why = member_text(client_call(asker, "inspect", "{'key':'k'}"), "last_error");
    ck_assert_msg(strstr(why, "Redis might have lost data: new locks wait ") == why, "%s", why);
    AWAIT(rlockd_log_has(other_host, "new locks wait for hosts that do not answer"));
    rlockd_signal(scene.rlockd, SIGCONT);
    client_tell(other, "cancel", "{'id':%d}", id);
    client_expect_error(other, id, 8, "cancelled");
    (void)client_lock(other, "another key");
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
}
END_TEST

START_TEST(test_a_daemon_that_stops_is_not_waited_for)
{
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    struct client *other = client_open(other_host->socket_path);
    for (int i = 0; i < 20; i++) { /* after these calls it has read the list once more */
        (void)client_call(other, "try_lock", "{'key':'%d'}", i);
    }
    probe_do(scene.probe, "FLUSHALL");
    (void)client_lock(other, "k");
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}
END_TEST

/* All daemons keep the list up to date. It is not a lock, and clients cannot take it. */
START_TEST(test_counter_is_mended)
{
    probe_do(scene.probe, "SET rlockd:fence nonsense");
    (void)client_lock(scene_client(), "k");
    probe_do(scene.probe, "DEL rlockd:fence rlockd:hosts rlockd:history");
    (void)client_lock(scene_client(), "l");
}
END_TEST

/* Only a server without a TCP port is certain to have no daemons of other hosts. */
START_TEST(test_first_lock_on_a_fresh_server)
{
    bool has_port = _i == 1;
    char port[8];
    snprintf(port, sizeof(port), "%d", has_port ? port_reserve() : 0);
    struct redis_server *redis = redis_server_start("--port", port, "--bind", "127.0.0.1", NULL);
    struct rlockd *rlockd = rlockd_start(redis_server_socket(redis), "");
    (void)client_lock(client_open(rlockd->socket_path), "k");
    ck_assert_int_eq(rlockd_log_has(rlockd, "this daemon is new to Redis"), has_port);
    ck_assert(!rlockd_log_has(rlockd, "data loss"));
    client_close_all();
    rlockd_free(rlockd);
    redis_server_stop(redis);
}
END_TEST

/* Else each host would notice the end of a doubt up to half a second late. */
START_TEST(test_messages_about_the_list_are_heard)
{
    struct redis_server *redis = redis_server_start(NULL);
    struct rlockd *rlockd = rlockd_start(redis_server_socket(redis), "[log]\nlevel = debug\n");
    struct redisContext *probe = probe_open(redis_server_socket(redis));
    AWAIT(probe_do(probe, "PUBLISH rlockd:hosts hosts") == 1);
    AWAIT(rlockd_log_has(rlockd, "heard that the list of hosts has changed"));
    probe_close(probe);
    rlockd_free(rlockd);
    redis_server_stop(redis);
}
END_TEST

/* Otherwise another program could take the key until the next roll call. The daemon's clock is
 * stopped, so no periodic roll call can find the loss. */
START_TEST(test_flushall_is_heard)
{
    struct clock_page *host_clock = shifted_clock_begin();
    scene_open(REDIS_PATIENT "[lease]\nttl = 10m\n");
    shifted_clock_end();
    (void)client_lock(scene_client(), "k");
    shifted_clock_stop(host_clock);
    shifted_clock_pass_ms(host_clock, 1000);
    AWAIT(probe_n_listening(scene.probe) == 1);
    for (int i = 0; i < 2; i++) { /* the second roll call shows that the first was answered */
        int64_t n_calls = probe_script_calls(scene.probe);
        probe_do(scene.probe, "PUBLISH rlockd:hosts hosts");
        AWAIT(probe_script_calls(scene.probe) > n_calls);
    }
    probe_do(scene.probe, "FLUSHALL");
    AWAIT(probe_has(scene.probe, "k"));
    shifted_clock_start(host_clock);
    client_close_all();
    scene_close();
}
END_TEST

/* It is asked to put new daemons on the list, and its connections are open, but it does nothing.
 * Without other rules, they would wait until it has left the list itself. */
START_TEST(test_a_new_host_beside_one_that_stands_still)
{
    scene_open(REDIS_PATIENT "[lease]\nttl = 10m\n");
    (void)client_lock(scene_client(), "a lock means that it is on the list");
    rlockd_signal(scene.rlockd, SIGSTOP);
    struct rlockd *next = rlockd_start(redis_server_socket(scene.redis), "");
    (void)client_lock(client_open(next->socket_path), "k");
    rlockd_signal(scene.rlockd, SIGCONT);
    client_close_all();
    rlockd_free(next);
    scene_close();
}
END_TEST

Suite *test_recovery_suite(void)
{
    Suite *suite = suite_create("recovery");
    TCase *tcase = tcase_create("recovery");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_test(tcase, test_flushall);
    tcase_add_loop_test(tcase, test_a_place_in_the_queue_comes_back, 0, N_WAITER_FATES);
    tcase_add_test(tcase, test_restart_without_data);
    tcase_add_test(tcase, test_locks_of_several_are_set_again);
    tcase_add_loop_test(tcase, test_a_revoked_lock_stays_until_its_holder_ends, 0, 2);
    tcase_add_test(tcase, test_a_key_that_rests_does_so_again);
    tcase_add_test(tcase, test_a_rest_outlives_its_daemon);
    tcase_add_test(tcase, test_a_host_that_stands_still_is_waited_for);
    tcase_add_test(tcase, test_a_daemon_that_stops_is_not_waited_for);
    tcase_add_test(tcase, test_counter_is_mended);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("fresh");
    tcase_add_test(tcase, test_messages_about_the_list_are_heard);
    tcase_add_test(tcase, test_flushall_is_heard);
    tcase_add_test(tcase, test_a_new_host_beside_one_that_stands_still);
    tcase_add_loop_test(tcase, test_first_lock_on_a_fresh_server, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
