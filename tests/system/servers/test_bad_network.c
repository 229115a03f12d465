/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a real Redis behind a bad network, or one that comes and goes: commands
 * that arrive late or twice, lost replies, silence, and the ways in which a key may vanish. Each
 * time the tests check which client believes that it holds the lock, and the content of Redis.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_bad_network_suite(void);

#define NETWORK_RECONNECT "reconnect_min = 5ms\nreconnect_max = 50ms\n"
#define NETWORK_CONF REDIS_PATIENT NETWORK_RECONNECT

/* Silence is noticed after a fifth of a second. */
static void network_open_impatient(void)
{
    scene_open_still(scene_open_with_proxy, "timeout = 200ms\n" NETWORK_RECONNECT);
}

static void network_open(void)
{
    scene_open_with_clock(scene_open_with_proxy, NETWORK_CONF);
}

static void network_expect_lost(struct client *client, const char *reason)
{
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), reason);
}

/* --- silence ---------------------------------------------------------------------------------- */

static void network_stop_redis(bool stop)
{
    if (stop) {
        scene_stop_redis();
    } else {
        scene_continue_redis();
    }
}

static void network_hold(bool hold)
{
    proxy_hold_requests(scene.proxy, hold);
}

static void network_hold_replies(bool hold)
{
    proxy_hold_replies(scene.proxy, hold);
}

static void (*const silences[])(bool) = {network_stop_redis, network_hold, network_hold_replies};

/* Silence for longer than a ttl: each holder is told once (test_lease.c: in time). Waiting clients
 * go on waiting, and get the lock when Redis is back, with a larger fence and one at a time. */
START_TEST(test_silence)
{
    struct client *holder = scene_client(), *waiter = scene_client(), *other = scene_client();
    int64_t fence = member_int(client_call(holder, "lock", "{'key':'k','ttl_ms':1500}"), "fence");
    int id = client_ask(waiter, "lock", "{'key':'k','wait_ms':null}");
    client_expect_nothing(waiter);
    silences[_i](true);
    scene_pass_ms(1000);
    client_expect_notice(holder, "at_risk");
    scene_pass_ms(500);
    network_expect_lost(holder, "expired");
    scene_start_clock();
    AWAIT(scene_stat("redis_up") == 0);
    rlockd_configure(scene.rlockd, scene.proxy_path, NETWORK_CONF);
    rlockd_reload(scene.rlockd);
    client_expect_nothing(waiter);
    silences[_i](false);
    ck_assert_int_gt(member_int(client_expect_result(waiter, id), "fence"), fence);
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
    client_call(waiter, "unlock", "{'key':'k'}");
    AWAIT(!probe_has(scene.probe, "k"));
    client_expect_nothing(holder);
    ck_assert_int_eq(scene_stat("lost"), 1);
}
END_TEST

/* Redis is killed while it has unread commands in its socket. */
START_TEST(test_killed_with_unread_input)
{
    struct client *client = scene_client(), *waiter = scene_client();
    int id;
    (void)client_lock(client, "k");
    scene_stop_redis();
    id = client_ask_lock(waiter, "m");
    client_ask(client, "unlock", "{'key':'k'}");
    AWAIT(scene_stat("releases") >= 1);
    redis_server_kill(scene.redis);
    client_message(client); /* answered at once, one way or the other */
    probe_close(scene.probe);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    client_expect_result(waiter, id);
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- late commands ---------------------------------------------------------------------------- */

/* An attempt is on its way when its connection ends, and its client has gone. It reaches Redis
 * after everything has been cleaned up. The daemon has had that connection killed, so nothing
 * happens. */
START_TEST(test_late_attempt_is_stopped)
{
    struct client *client = scene_client();
    int64_t n_connects = scene_stat("redis_connects");
    network_hold(true);
    (void)client_ask_lock(client, "k");
    AWAIT(proxy_held_requests(scene.proxy) > 0);
    client_close(client);
    proxy_orphan(scene.proxy);
    network_hold(false);
    AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("keys") == 0);
    proxy_deliver_orphans(scene.proxy);
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS k"), 0);
    (void)client_lock(scene_client(), "k");
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS k"), 1);
}
END_TEST

static char *network_acl(const char *more)
{
    char path[SCRATCH_PATH_CAP];
    char *extra = NULL;
    FILE *file = fopen(scratch_path(path, "password"), "we");
    ck_assert_ptr_nonnull(file);
    fputs("geheim\n", file);
    fchmod(fileno(file), 0600);
    fclose(file);
    probe_set_user(scene.probe, "broker on >geheim ~* &* +@all -client|kill");
    ck_assert_int_gt(asprintf(&extra, "%susername = broker\npassword_file = %s\n", more, path), 0);
    return extra;
}

/* The same if the daemon may not kill connections: the key is blocked for its ttl at most, and no
 * client believes that it holds it. */
START_TEST(test_late_attempt_without_the_right_to_stop_it)
{
    struct rlockd *rlockd;
    struct client *client, *other;
    int64_t n_connects;
    skip_unless_redis(scene.probe, 700);
    char *extra = network_acl(NETWORK_CONF);
    rlockd = rlockd_start(scene.proxy_path, extra);
    other = client_open(rlockd->socket_path);
    AWAIT(client_stat(other, "redis_up") == 1);
    AWAIT(probe_n_listening(scene.probe) == 2);
    (void)client_lock(other, "behind all roll calls");
    client_call(other, "unlock", "{'key':'behind all roll calls'}");
    n_connects = client_stat(other, "redis_connects");
    client = client_open(rlockd->socket_path);
    network_hold(true);
    (void)client_ask_lock(client, "k");
    network_hold(true); /* the proxy reads the attempt, which a roll call can precede */
    AWAIT(proxy_held_requests(scene.proxy) > 0);
    client_close(client);
    proxy_orphan(scene.proxy);
    network_hold(false);
    AWAIT(client_stat(other, "redis_connects") > n_connects && client_stat(other, "keys") == 0);
    proxy_deliver_orphans(scene.proxy);
    AWAIT(probe_has(scene.probe, "k"));
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'k'}"), 1, "held");
    scene_pass_ms(RLOCKD_TTL_MS);
    (void)client_lock(other, "k"); /* once it has run out */
    client_close(other);
    rlockd_free(rlockd);
    free(extra);
}
END_TEST

/* A release has no reply, and another host takes the key meanwhile: the second release must not
 * free that lock. */
START_TEST(test_release_again_spares_the_next)
{
    struct client *client = scene_client();
    char *value;
    (void)client_lock(client, "k");
    network_hold_replies(true);
    client_ask(client, "unlock", "{'key':'k'}");
    AWAIT(!probe_has(scene.probe, "k"));
    proxy_refuse(scene.proxy, true);
    probe_do(scene.probe, "SET k next PX 600000");
    network_hold_replies(false);
    client_message(client);
    proxy_refuse(scene.proxy, false);
    AWAIT(scene_stat("keys") == 0); /* answered at last */
    value = probe_get(scene.probe, "k");
    ck_assert_str_eq(value, "next");
    free(value);
}
END_TEST

/* The reply to a renewal comes after the loss: the lock stays lost. */
START_TEST(test_renewal_is_answered_after_the_loss)
{
    struct client *client = scene_client();
    scene_stop_clock();
    /* The lease must end before the connection times out. */
    client_call(client, "lock", "{'key':'k','ttl_ms':30000}");
    network_hold_replies(true);
    scene_pass_ms(20000);
    client_expect_notice(client, "at_risk");
    AWAIT(probe_ttl_ms(scene.probe, "k") > 10000); /* Redis has executed the renewal */
    scene_pass_ms(10000);
    network_expect_lost(client, "expired");
    network_hold_replies(false);
    client_call(client, "inspect", "{'key':'another'}"); /* answered after the renewal */
    client_expect_nothing(client);
    client_expect_error(client, client_ask(client, "unlock", "{'key':'k'}"), 2, "not_held");
    scene_pass_ms(30001);
    AWAIT(!probe_has(scene.probe, "k")); /* nobody renews it */
}
END_TEST

/* A renewal is under way when the lock is given back: it must not create the key again. */
START_TEST(test_unlock_during_a_renewal)
{
    struct client *client = scene_client();
    int64_t renewals;
    int id;
    client_lock(client, "k");
    network_hold_replies(true);
    renewals = scene_stat("renewals");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    AWAIT(scene_stat("renewals") > renewals);
    id = client_ask(client, "unlock", "{'key':'k'}");
    network_hold_replies(false);
    client_expect_result(client, id);
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS k"), 0);
    renewals = scene_stat("renewals");
    client_call(client, "lock", "{'key':'m','auto_refresh':false}");
    scene_pass_ms(RLOCKD_TTL_MS);
    client_expect_notice(client, "lost"); /* a renewal was due in that time */
    ck_assert_int_eq(scene_stat("renewals"), renewals);
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS k"), 0);
}
END_TEST

/* Replies come when most of the ttl has passed, or all of it. A lock that is finally granted is
 * valid, but not for longer than Redis keeps the key. */
START_TEST(test_late_grant)
{
    struct client *client = scene_client();
    scene_stop_clock();
    int64_t asked_at_ms = scene_now_ms(), valid_until_ms, ttl_ms;
    network_hold_replies(true);
    client_ask(client, "lock", "{'key':'m','ttl_ms':10000,'attempt_timeout_ms':60000}");
    AWAIT(probe_has(scene.probe, "m"));
    scene_pass_ms(_i == 0 ? 8000 : 10001);
    ck_assert_int_eq(probe_has(scene.probe, "m"), _i == 0);
    if (_i == 1) {
        scene_start_clock(); /* for the next attempt */
    }
    network_hold_replies(false);
    valid_until_ms =
        member_int(json_object_get(client_message(client), "result"), "valid_until_ms");
    ttl_ms = probe_ttl_ms(scene.probe, "m");
    ck_assert_int_le(valid_until_ms, scene_now_ms() + ttl_ms);
    ck_assert_int_gt(valid_until_ms,
                     /* not counted from the late reply: the lock was renewed first */
                     asked_at_ms + 10000);
}
END_TEST

/* A round trip to Redis takes as long as the smallest ttl, or a good part of it. */
START_TEST(test_shortest_ttl_on_a_slow_network)
{
    struct client *client = scene_client();
    int64_t renewals = scene_stat("renewals"), start_ms = await_now_ms();
    proxy_delay_replies(scene.proxy, _i == 0 ? 40 : 110);
    client_ask(client, "lock", "{'key':'k','ttl_ms':100,'wait_ms':1000}");
    while (await_now_ms() < start_ms + 1000) {
        struct pollfd input = {.fd = client_fd(client), .events = POLLIN};
        if (poll(&input, 1, 50) > 0) {
            client_message(client); /* any of granted, at risk, safe and lost */
        }
    }
    /* Attempts come one after the other, each as long as a round trip, even if all fail. */
    ck_assert_int_le(scene_stat("renewals") - renewals, (await_now_ms() - start_ms) / 10);
    proxy_delay_replies(scene.proxy, 0);
    client_close(client);
    AWAIT(scene_stat("keys") == 0);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- keys that vanish ------------------------------------------------------------------------- */

static const struct vanish_row {
    const char *first, *second;
} vanish_rows[] = {
    {"DEL k", NULL},
    {"RENAME k x", "DEL x"},
    {"MOVE k 1", NULL},
    {"PEXPIRE k 0", NULL},
};

START_TEST(test_key_vanishes)
{
    const struct vanish_row *row = &vanish_rows[_i];
    struct client *holder = scene_client(), *waiter = scene_client();
    int64_t fence = member_int(client_call(holder, "lock", "{'key':'k','ttl_ms':30000}"), "fence");
    int id = client_ask_lock(waiter, "k");
    probe_do(scene.probe, row->first);
    if (row->second != NULL) {
        probe_do(scene.probe, row->second);
    }
    client_ask(holder, "refresh", "{'key':'k'}"); /* otherwise the next renewal would notice it */
    network_expect_lost(holder, "deleted");
    ck_assert_int_gt(member_int(client_expect_result(waiter, id), "fence"), fence);
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

/* The counter of fences is unusable: the next roll call repairs it. */
START_TEST(test_counter_of_no_use)
{
    struct client *client = scene_client();
    int64_t fence = client_lock(client, "before");
    probe_do(scene.probe, _i == 0 ? "LPUSH other x" : "SET other nonsense");
    probe_do(scene.probe, "RENAME other rlockd:fence"); /* at once: the daemon may write it, too */
    ck_assert_int_gt(client_lock(client, "k"), fence);
}
END_TEST

START_TEST(test_cluster_is_refused)
{
    struct redis_server *cluster =
        redis_server_start("--bind", "127.0.0.1", "--cluster-enabled", "yes",
                           "--cluster-config-file", "nodes.conf", NULL);
    struct rlockd *rlockd = rlockd_start(redis_server_socket(cluster), NETWORK_CONF);
    struct client *client = client_open(rlockd->socket_path);
    AWAIT(client_stat(client, "redis_failures") >= 2);
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4,
                                       "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "cluster"));
    client_close(client);
    rlockd_free(rlockd);
    redis_server_stop(cluster);
}
END_TEST

static void network_open_by_default(void)
{
    scene_open_with_proxy("timeout = 60s\n" NETWORK_RECONNECT);
}

/* Each reply takes a good part of the second that connecting may take. Both connections are made
 * all the same, and the former one is killed. */
START_TEST(test_redis_is_far_away)
{
    struct client *client = scene_client();
    int64_t n_connects = scene_stat("redis_connects");
    (void)client_lock(client, "k");
    proxy_delay_replies(scene.proxy, 150);
    proxy_cut(scene.proxy);
    AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
    AWAIT(probe_n_listening(scene.probe) == 1);
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* Many leases are due for renewal at once, and all are renewed. */
START_TEST(test_many_renewals)
{
    enum { NETWORK_LOCKS = 2000 };
    struct client *client = scene_client();
    int64_t renewals;
    scene_stop_clock();
    for (int i = 0; i < NETWORK_LOCKS; i++) {
        client_ask(client, "lock", "{'key':'k%d'}", i);
    }
    for (int i = 0; i < NETWORK_LOCKS; i++) {
        ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
    }
    renewals = scene_stat("renewals");
    for (int i = 1; i <= 4; i++) { /* more than a ttl */
        scene_pass_ms(RLOCKD_RENEWAL_MS);
        AWAIT(scene_stat("renewals") >= renewals + (int64_t)i * NETWORK_LOCKS);
        /* after the replies to all of these */
        client_call(client, "inspect", "{'key':'another'}");
    }
    ck_assert_int_eq(scene_stat("lost"), 0);
    ck_assert_int_eq(scene_stat("leases_held"), NETWORK_LOCKS);
}
END_TEST

Suite *test_bad_network_suite(void)
{
    Suite *suite = suite_create("system: bad network");
    TCase *tcase = scene_case(suite, "silence", network_open_impatient);
    tcase_add_loop_test(tcase, test_silence, 0, sizeof(silences) / sizeof(silences[0]));
    tcase = scene_case(suite, "bad network", network_open);
    tcase_add_test(tcase, test_killed_with_unread_input);
    tcase_add_test(tcase, test_late_attempt_is_stopped);
    tcase_add_test(tcase, test_late_attempt_without_the_right_to_stop_it);
    tcase_add_test(tcase, test_release_again_spares_the_next);
    tcase_add_test(tcase, test_renewal_is_answered_after_the_loss);
    tcase_add_loop_test(tcase, test_shortest_ttl_on_a_slow_network, 0, 2);
    tcase_add_loop_test(tcase, test_key_vanishes, 0, sizeof(vanish_rows) / sizeof(vanish_rows[0]));
    tcase_add_loop_test(tcase, test_counter_of_no_use, 0, 2);
    tcase_add_test(tcase, test_cluster_is_refused);
    tcase_add_test(tcase, test_unlock_during_a_renewal);
    tcase_add_loop_test(tcase, test_late_grant, 0, 2);
    tcase_add_test(tcase, test_many_renewals);
    tcase = scene_case(suite, "far away", network_open_by_default);
    tcase_add_test(tcase, test_redis_is_far_away);
    return suite;
}
