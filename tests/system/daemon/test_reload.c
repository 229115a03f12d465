/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how a reload changes the connections to Redis, one option at a time, as seen from outside.
 */

#include "tests/lib/fixtures/scene.h"

#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>

Suite *test_reload_suite(void);

/* Reloads the daemon with this option, and all others at their defaults. */
static void reload_with(const char *extra)
{
    rlockd_configure(scene.rlockd, scene.proxy_path, extra);
    rlockd_reload(scene.rlockd);
}

static void reload_await_both(int64_t n_connects)
{
    AWAIT(scene_stat("redis_connects") > n_connects && scene_stat("redis_up") == 1);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* --- timeouts --------------------------------------------------------------------------------- */

static void reload_open_patient(void)
{
    scene_open_with_proxy("timeout = 1m\nconnect_timeout = 1m\nreconnect_max = 50ms\n");
}

/* A missing reply ends the connection. */
START_TEST(test_timeout)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    reload_with("timeout = 250ms\nconnect_timeout = 1m\nreconnect_max = 50ms\n");
    proxy_hold_replies(scene.proxy, true);
    client_ask(client, "refresh", "{'key':'k'}");
    AWAIT(rlockd_log_has(scene.rlockd, "no answer from Redis within 250 ms"));
    proxy_hold_replies(scene.proxy, false);
    AWAIT(scene_stat("redis_up") == 1);
}
END_TEST

/* Missing replies during the handshake. */
START_TEST(test_connect_timeout)
{
    reload_with("timeout = 1m\nconnect_timeout = 250ms\nreconnect_max = 50ms\n");
    proxy_hold_replies(scene.proxy, true);
    proxy_cut(scene.proxy);
    AWAIT(rlockd_log_has(scene.rlockd, "no answer from Redis within 250 ms"));
    proxy_hold_replies(scene.proxy, false);
    AWAIT(scene_stat("redis_up") == 1);
}
END_TEST

/* --- pauses ----------------------------------------------------------------------------------- */

static void reload_open_slow(void)
{
    scene_open_with_proxy("reconnect_min = 1m\nreconnect_max = 1h\n");
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* The first pause after a break is a random part of reconnect_min. If that were still a minute, the
 * pause would hardly be so short so often. */
START_TEST(test_reconnect_min)
{
    reload_with("reconnect_min = 10ms\nreconnect_max = 1h\n");
    for (int i = 0; i < 6; i++) {
        int64_t n_connects = scene_stat("redis_connects");
        proxy_cut(scene.proxy);
        reload_await_both(n_connects);
    }
}
END_TEST

/* A pause that has begun also ends earlier. */
START_TEST(test_reconnect_max)
{
    int64_t n_connects = scene_stat("redis_connects");
    reload_with("reconnect_min = 1ms\nreconnect_max = 1h\n");
    proxy_refuse(scene.proxy, true);
    AWAIT(scene_stat("redis_failures") >= 12); /* by now the pauses last seconds */
    reload_with("reconnect_min = 1ms\nreconnect_max = 10ms\n");
    int64_t n_failures = scene_stat("redis_failures");
    AWAIT(scene_stat("redis_failures") >= n_failures + 20);
    proxy_refuse(scene.proxy, false);
    reload_await_both(n_connects);
}
END_TEST

/* --- user, server and database ---------------------------------------------------------------- */

static void reload_open(void)
{
    scene_open_with_proxy("reconnect_max = 50ms\n");
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* Both connections are made again, and use the other user. */
START_TEST(test_username)
{
    char path[SCRATCH_PATH_CAP], extra[SCRATCH_PATH_CAP + 128];
    FILE *file = fopen(scratch_path(path, "password"), "we");
    ck_assert_ptr_nonnull(file);
    fputs("geheim\n", file);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0);
    fclose(file);
    probe_set_user(scene.probe, "one on >geheim ~* &* +@all");
    probe_set_user(scene.probe, "two on >geheim ~* &* +@all");
    snprintf(extra, sizeof(extra), "reconnect_max = 50ms\nusername = one\npassword_file = %s\n",
             path);
    int64_t n_connects = scene_stat("redis_connects");
    reload_with(extra);
    proxy_cut(scene.proxy);
    reload_await_both(n_connects);
    n_connects = scene_stat("redis_connects");
    snprintf(extra, sizeof(extra), "reconnect_max = 50ms\nusername = two\npassword_file = %s\n",
             path);
    reload_with(extra);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "to Redis: redis.username, redis.password"), 1);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "to Redis: redis.username\n"), 1);
    ck_assert_int_eq(probe_do(scene.probe, "CLIENT KILL USER one"), 2);
    reload_await_both(n_connects);
    ck_assert_int_eq(probe_do(scene.probe, "CLIENT KILL USER one"), 0);
    ck_assert_int_eq(probe_do(scene.probe, "CLIENT KILL USER two"), 2);
}
END_TEST

/* A Redis that may evict keys is used until the next connection. */
START_TEST(test_strict)
{
    probe_do(scene.probe, "CONFIG SET maxmemory-policy allkeys-lru");
    probe_do(scene.probe, "CONFIG SET maxmemory 1gb");
    reload_with("reconnect_max = 50ms\nstrict = yes\n");
    (void)client_lock(scene_client(), "k");
    proxy_cut(scene.proxy);
    AWAIT(rlockd_log_has(scene.rlockd, "Redis can evict locks: maxmemory-policy allkeys-lru"));
    ck_assert_int_eq(scene_stat("redis_up"), 0);
    reload_with("reconnect_max = 50ms\n");
    AWAIT(scene_stat("redis_up") == 1);
}
END_TEST

/* Each new connection selects the database again. */
START_TEST(test_database)
{
    char url[SCRATCH_PATH_CAP + 8];
    struct rlockd *rlockd;
    struct client *client;
    snprintf(url, sizeof(url), "%s?db=5", scene.proxy_path);
    rlockd = rlockd_start(url, "reconnect_max = 50ms\n");
    client = client_open(rlockd->socket_path);
    (void)client_lock(client, "k");
    probe_do(scene.probe, "SELECT 5");
    ck_assert(probe_has(scene.probe, "k"));
    proxy_cut(scene.proxy);
    (void)client_lock(client, "m");
    ck_assert(probe_has(scene.probe, "m"));
    probe_do(scene.probe, "SELECT 0");
    ck_assert(!probe_has(scene.probe, "k") && !probe_has(scene.probe, "m"));
    client_close(client);
    rlockd_free(rlockd);
}
END_TEST

/* --- the service manager ---------------------------------------------------------------------- */

static void reload_expect_message(const char *message)
{
    struct pollfd manager = {.fd = scene.rlockd->notify_fd, .events = POLLIN};
    char text[512] = "";
    ck_assert_int_eq(poll(&manager, 1, AWAIT_MS_MAX), 1);
    ck_assert_int_gt(recv(manager.fd, text, sizeof(text) - 1, 0), 0);
    text[strcspn(text, "\n")] = '\0'; /* the time is not told here */
    ck_assert_str_eq(text, message);
}

/* The service manager is told of the beginning and the end of a reload, even if that fails. */
START_TEST(test_manager)
{
    rlockd_configure(scene.rlockd, scene.proxy_path, _i == 0 ? "" : "nonsense = 1\n");
    rlockd_signal(scene.rlockd, SIGHUP);
    reload_expect_message("RELOADING=1");
    reload_expect_message("READY=1");
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "reloaded"), _i == 0);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "reload: nothing changes: "), _i == 1);
}
END_TEST

Suite *test_reload_suite(void)
{
    Suite *suite = suite_create("system: reload");
    TCase *tcase = scene_case(suite, "patience", reload_open_patient);
    tcase_add_test(tcase, test_timeout);
    tcase_add_test(tcase, test_connect_timeout);
    tcase = scene_case(suite, "pauses", reload_open_slow);
    tcase_add_test(tcase, test_reconnect_min);
    tcase_add_test(tcase, test_reconnect_max);
    tcase = scene_case(suite, "who, and whom", reload_open);
    tcase_add_test(tcase, test_username);
    tcase_add_test(tcase, test_strict);
    tcase_add_test(tcase, test_database);
    tcase_add_loop_test(tcase, test_manager, 0, 2);
    return suite;
}
