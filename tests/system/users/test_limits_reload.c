/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests each limit of [limits] by itself, lowered and raised while the daemon runs: the new limit
 * applies at once, and nobody loses a lock or a connection.
 */

#include "tests/lib/fixtures/scene.h"

#include <linux/sockios.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

Suite *test_limits_reload_suite(void);

enum { RELOAD_HELLOS = 3000 /* whose replies are more than 1 MiB */ };

/* Sets only the given limits, "NAME = VALUE". */
static void reload_set(const char *limit)
{
    char extra[128];
    snprintf(extra, sizeof(extra), "[limits]\n%s\n", limit);
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), extra);
    rlockd_reload(scene.rlockd);
}

static void reload_expect_limit(struct client *client, int id, const char *name)
{
    ck_assert_str_eq(member_text(client_expect_error(client, id, 7, "limit"), "limit"), name);
}

static void reload_expect_refused(struct client *client, const char *key, const char *name)
{
    reload_expect_limit(client, client_ask(client, "lock", "{'key':'%s'}", key), name);
}

static void reload_expect_turned_away(const char *name)
{
    struct client *client = scene_client();
    json_t *error = client_expect_error_of_null(client, 7);
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "limit"), name);
    client_expect_end(client);
}

static int64_t reload_shown(struct client *client, const char *name)
{
    return member_int(json_object_get(client_query(client, "hello"), "limits"), name);
}

/* Both limits count connections, and here all are those of one user. */
static const char *const reload_connections[] = {"connections", "connections_per_user"};

START_TEST(test_connections)
{
    const char *name = reload_connections[_i];
    struct client *clients[3] = {scene_client(), scene_client(), scene_client()};
    char limit[64];
    (void)scene_stat("connections"); /* the scene's own is the fourth */
    for (int i = 0; i < 3; i++) {
        client_expect_nothing(clients[i]);
    }
    snprintf(limit, sizeof(limit), "%s = 2", name);
    reload_set(limit);
    ck_assert_int_eq(reload_shown(clients[0], name), 2);
    reload_expect_turned_away(name);
    for (int i = 0; i < 3; i++) {
        client_expect_nothing(clients[i]); /* nobody is closed for it */
    }
    snprintf(limit, sizeof(limit), "%s = 5", name);
    reload_set(limit);
    client_expect_nothing(scene_client());
    reload_expect_turned_away(name);
}
END_TEST

/* Both limits count the keys that are held or waited for, here by one connection of one user. */
static const char *const reload_locks[] = {"held_per_connection", "locks_per_user"};

START_TEST(test_locks)
{
    const char *name = reload_locks[_i];
    struct client *client = scene_client();
    char limit[64];
    (void)client_lock(client, "a");
    (void)client_lock(client, "b");
    snprintf(limit, sizeof(limit), "%s = 1", name);
    reload_set(limit);
    ck_assert_int_eq(reload_shown(client, name), 1);
    reload_expect_refused(client, "c", name);
    client_call(client, "unlock", "{'key':'a'}");
    reload_expect_refused(client, "c", name);
    snprintf(limit, sizeof(limit), "%s = 2", name);
    reload_set(limit);
    (void)client_lock(client, "c");
    reload_expect_refused(client, "d", name);
    client_call(client, "unlock", "{'key':'b'}");
    client_call(client, "unlock", "{'key':'c'}");
}
END_TEST

START_TEST(test_waiting_per_connection)
{
    struct client *holder = scene_client(), *client = scene_client();
    int ids[2];
    (void)client_lock(holder, "a");
    (void)client_lock(holder, "b");
    (void)client_lock(holder, "c");
    ids[0] = client_ask_lock(client, "a");
    reload_set("waiting_per_connection = 1");
    ck_assert_int_eq(reload_shown(client, "waiting_per_connection"), 1);
    reload_expect_refused(client, "b", "waiting_per_connection");
    reload_set("waiting_per_connection = 2");
    ids[1] = client_ask_lock(client, "b");
    reload_expect_refused(client, "c", "waiting_per_connection");
    client_close(holder);
    for (int i = 0; i < 2; i++) {
        ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
    }
    ck_assert_int_lt(ids[0], ids[1]);
}
END_TEST

static void reload_expect_line(struct client *client, int len, bool is_good)
{
    client_send(client, "{'jsonrpc':'2.0','id':1,'method':'ping'}%*s", len - 40, "");
    if (is_good) {
        client_expect_result(client, 1);
    } else {
        client_expect_error_of_null(client, -32600);
        client_expect_end(client);
    }
}

/* A connection keeps the limit that it began with. */
START_TEST(test_line)
{
    struct client *before = scene_client();
    client_expect_nothing(before);
    reload_set("line = 1k");
    ck_assert_int_eq(reload_shown(before, "line"), 1024);
    reload_expect_line(scene_client(), 1024, true);
    reload_expect_line(scene_client(), 1025, false);
    reload_expect_line(before, 65536, true);
    reload_set("line = 128k");
    reload_expect_line(scene_client(), 131072, true);
    reload_expect_line(before, 65537, false);
}
END_TEST

/* Whether the daemon has read all requests, or has closed the connection. */
static bool reload_is_read(const struct client *client)
{
    int n_unread;
    ck_assert_int_eq(ioctl(client_fd(client), SIOCOUTQ, &n_unread), 0);
    return n_unread == 0;
}

/* The client asks for much, and does not read meanwhile. */
static bool reload_is_dropped(struct client *client)
{
    static const char line[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"hello\"}\n";
    int64_t n_dropped = scene_stat("connections_dropped");
    for (int i = 0; i < RELOAD_HELLOS; i++) {
        if (send(client_fd(client), line, sizeof(line) - 1, MSG_NOSIGNAL) < 0) {
            break; /* it was */
        }
    }
    AWAIT(reload_is_read(client));
    return scene_stat("connections_dropped") > n_dropped;
}

START_TEST(test_output_buffer)
{
    struct client *before = scene_client();
    ck_assert(!reload_is_dropped(scene_client()));
    reload_set("output_buffer = 64k");
    ck_assert_int_eq(reload_shown(scene_client(), "output_buffer"), 65536);
    ck_assert(reload_is_dropped(scene_client()));
    ck_assert(reload_is_dropped(before));
    reload_set("output_buffer = 8m");
    ck_assert(!reload_is_dropped(scene_client()));
}
END_TEST

/* A lock that a connection waits for may become its own, so it counts as well. */
START_TEST(test_waiting_counts_as_held)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, "b");
    reload_set("held_per_connection = 2");
    (void)client_lock(client, "a");
    (void)client_ask_lock(client, "b");
    reload_expect_refused(client, "c", "held_per_connection");
    client_call(client, "unlock", "{'key':'a'}");
    (void)client_lock(client, "c");
}
END_TEST

/* Every option that `hello` shows, with a value that is not the default. */
static const char reload_all[] =
    "[lease]\nttl = 7s\n"
    "[lock]\nwait = 8s\nretry_interval = 9ms\nretry_max = 10\nmax_hold = 11m\n"
    "[limits]\nconnections = 12\nconnections_per_user = 13\nheld_per_connection = 14\n"
    "waiting_per_connection = 15\nlocks_per_user = 16\nline = 17k\noutput_buffer = 180k\n"
    "memory_per_user = 19m\n[session]\ngrace_max = 20s\n";

static json_t *reload_greet(void)
{
    struct client *client = scene_client();
    json_t *result =
        json_deep_copy(client_call(client, "hello", "{'name':'the name of a session'}"));
    ck_assert_int_eq(json_object_del(json_object_get(result, "defaults"), "now_ms"), 0);
    ck_assert_int_eq(json_object_del(result, "instance"), 0);
    client_close(client);
    return result;
}

/* A reload has the effect of a restart. */
START_TEST(test_all_at_once)
{
    json_t *before = reload_greet();
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), reload_all);
    rlockd_reload(scene.rlockd);
    json_t *reloaded = reload_greet(), *value;
    client_close_all();
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    AWAIT(client_can_connect(scene.rlockd->socket_path));
    json_t *restarted = reload_greet();
    ck_assert_msg(json_equal(reloaded, restarted), "%s\n%s", json_dumps(reloaded, 0),
                  json_dumps(restarted, 0));
    const char *name;
    json_object_foreach (json_object_get(restarted, "limits"), name, value) {
        json_t *was = json_object_get(json_object_get(before, "limits"), name);
        ck_assert_msg(!json_equal(value, was), "reload_all lacks %s", name);
    }
    json_decref(before);
    json_decref(reloaded);
    json_decref(restarted);
}
END_TEST

Suite *test_limits_reload_suite(void)
{
    Suite *suite = suite_create("system: limits reload");
    TCase *tcase = scene_case(suite, "limits reload", scene_open_default);
    tcase_add_loop_test(tcase, test_connections, 0, 2);
    tcase_add_loop_test(tcase, test_locks, 0, 2);
    tcase_add_test(tcase, test_waiting_per_connection);
    tcase_add_test(tcase, test_line);
    tcase_add_test(tcase, test_output_buffer);
    tcase_add_test(tcase, test_waiting_counts_as_held);
    tcase_add_test(tcase, test_all_at_once);
    return suite;
}
