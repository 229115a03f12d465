/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `watch`: clients on three hosts, which are three daemons on one Redis, learn who holds a
 * key on any of them.
 */

#include "proto/rlock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

Suite *test_watch_suite(void);

enum { WATCH_HOSTS = 3 };

#define WATCH_TELLS "[lease]\ndescribe = yes\n"

/* A client that watches a key, and what it has seen. */
struct watching {
    struct client *client;
    const char *key;
    int64_t seen;
    int id; /* of the request without a reply */
};

static struct rlockd *watch_hosts[WATCH_HOSTS];

static void watch_open_with(const char *extra)
{
    scene_open_still(scene_open, extra);
    watch_hosts[0] = scene.rlockd;
    for (int i = 1; i < WATCH_HOSTS; i++) {
        watch_hosts[i] = scene_add_host(extra);
    }
    scene_pace_clock();
}

static void watch_open_hosts(void)
{
    watch_open_with(WATCH_TELLS);
}

static void watch_open_quiet(void)
{
    watch_open_with("[lease]\ndescribe = no\n");
}

static void watch_close_hosts(void)
{
    client_close_all();
    for (int i = 1; i < WATCH_HOSTS; i++) {
        rlockd_signal(watch_hosts[i], SIGTERM);
        ck_assert_int_eq(rlockd_wait(watch_hosts[i]), 0);
        rlockd_free(watch_hosts[i]);
    }
    scene_close();
}

static struct client *watch_client(int host)
{
    return client_open(watch_hosts[host]->socket_path);
}

static void watch_ask(struct watching *watching)
{
    watching->id = watching->seen == 0
                       ? client_ask(watching->client, "watch", "{'key':'%s'}", watching->key)
                       : client_ask(watching->client, "watch", "{'key':'%s','seen':%lld}",
                                    watching->key, (long long)watching->seen);
}

/* The next holder that it is told about, or null. It asks again at once. */
static const json_t *watch_next(struct watching *watching)
{
    static json_t *result;
    json_decref(result);
    result = json_incref(client_expect_result(watching->client, watching->id));
    ck_assert_str_eq(member_text(result, "key"), watching->key);
    ck_assert_int_ne(member_int(result, "seen"), watching->seen);
    watching->seen = member_int(result, "seen");
    watch_ask(watching);
    return json_object_get(result, "holder");
}

/* Reads on until it is told of this fence; 0: of nobody. A holder whose daemon cannot be asked yet
 * has none. */
static const json_t *watch_until(struct watching *watching, int64_t fence)
{
    const json_t *holder;
    do {
        holder = watch_next(watching);
    } while (json_is_null(holder) != (fence == 0) ||
             json_integer_value(json_object_get(holder, "fence")) != fence);
    return holder;
}

static struct watching watch_begin(int host, const char *key)
{
    struct watching watching = {.client = watch_client(host), .key = key};
    watch_ask(&watching);
    return watching;
}

/* On the host of the holder, and on another one. The lock goes from client to client and from host
 * to host. */
START_TEST(test_each_holder)
{
    struct client *holders[] = {watch_client(0), watch_client(0), watch_client(1)};
    struct watching watching = watch_begin(_i, "k");
    watch_until(&watching, 0);
    for (int i = 0; i < 6; i++) {
        struct client *holder = holders[i % 3];
        int64_t fence = member_int(
            client_call(holder, "lock", "{'key':'k','note':'n%d','wait_ms':null}", i), "fence");
        const json_t *told = watch_until(&watching, fence);
        char note[] = {'n', (char)('0' + i), '\0'};
        ck_assert_str_eq(member_text(told, "note"), note);
        ck_assert_int_eq(member_int(told, "pid"), getpid());
        ck_assert_str_ne(member_text(told, "host"), "");
        ck_assert_str_ne(member_text(told, "user"), "");
        ck_assert_str_ne(member_text(told, "command"), "");
        ck_assert_int_ge(member_int(told, "held_ms"), 0);
        client_call(holder, "unlock", "{'key':'k'}");
    }
    watch_until(&watching, 0);
}
END_TEST

/* If others wait, the key is not reported as free in between, although it is left free for some
 * milliseconds. */
START_TEST(test_passed_on)
{
    enum { TIMES = 5 };
    struct client *holders[] = {watch_client(0), watch_client(1)};
    static const char lock[] = "{'key':'k','wait_ms':null}";
    int64_t fence = member_int(client_call(holders[0], "lock", lock), "fence");
    struct watching watching = watch_begin(_i, "k");
    watch_until(&watching, fence);
    for (int i = 0; i < TIMES; i++) {
        struct client *first = holders[i % 2], *next = holders[(i + 1) % 2];
        int id = client_ask(next, "lock", lock);
        /* which takes so long that the key is left free afterwards */
        client_call(first, "watch", "{'key':'other','seen':1,'wait_ms':150}");
        client_call(first, "unlock", "{'key':'k'}");
        fence = member_int(client_expect_result(next, id), "fence");
        ck_assert_int_eq(member_int(watch_next(&watching), "fence"), fence);
    }
}
END_TEST

/* Without `wait_ms`, it waits for ever; with 0, it is the question who holds the key now. */
START_TEST(test_time)
{
    struct client *client = watch_client(1);
    int64_t fence = client_lock(watch_client(0), "k");
    const json_t *result = client_call(client, "watch", "{'key':'k','wait_ms':0}");
    ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
    int64_t seen = member_int(result, "seen");
    for (int wait_ms = 0; wait_ms < 200; wait_ms += 50) {
        result = client_call(client, "watch", "{'key':'k','seen':%lld,'wait_ms':%d}",
                             (long long)seen, wait_ms);
        ck_assert_int_eq(member_int(result, "seen"), seen);
        ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
    }
}
END_TEST

START_TEST(test_cancelled)
{
    struct client *client = watch_client(0);
    int id = client_ask(client, "watch", "{'key':'k','seen':1}");
    int cancel_id = client_ask(client, "cancel", "{'id':%d}", id);
    (void)client_expect_error(client, id, 8, "cancelled");
    ck_assert(member_bool(client_expect_result(client, cancel_id), "cancelled"));
}
END_TEST

/* A note is changed by the holder, and by others of the same user who know the fence. */
START_TEST(test_note)
{
    struct client *holder = watch_client(0);
    int64_t fence = client_lock(holder, "k");
    struct watching watching = watch_begin(_i, "k");
    ck_assert_ptr_null(json_object_get(watch_next(&watching), "note"));
    client_call(holder, "refresh", "{'key':'k','note':'a'}");
    ck_assert_str_eq(member_text(watch_until(&watching, fence), "note"), "a");
    client_tell(holder, "refresh", "{'key':'k','note':'b'}");
    ck_assert_str_eq(member_text(watch_until(&watching, fence), "note"), "b");
    client_call(watch_client(0), "refresh", "{'key':'k','note':'c','fence':%lld}",
                (long long)fence);
    ck_assert_str_eq(member_text(watch_until(&watching, fence), "note"), "c");
    client_call(holder, "refresh", "{'key':'k','note':''}");
    ck_assert_ptr_null(json_object_get(watch_until(&watching, fence), "note"));
    struct client *other = watch_client(0);
    (void)client_expect_error(
        other, client_ask(other, "refresh", "{'key':'k','note':'d','fence':1}"), 2, "not_held");
    (void)client_expect_error(other, client_ask(other, "refresh", "{'key':'k','note':'d'}"), 2,
                              "not_held");
    (void)client_expect_error(other,
                              client_ask(other, "refresh",
                                         "{'key':'k','note':'d','ttl_ms':1000,'fence':%lld}",
                                         (long long)fence),
                              2, "not_held");
}
END_TEST

/* From the command under the lock, from any other process, and by the token from another host. */
START_TEST(test_note_command)
{
    struct command *run = rlock_start("run", "k", "sh", "-c", "\"$0\" note k one; echo noted; cat",
                                      rlock_program(), NULL);
    struct watching watching = watch_begin(1, "k");
    command_expect(run, "noted\n");
    const json_t *holder;
    do {
        holder = watch_next(&watching);
    } while (json_object_get(holder, "note") == NULL);
    ck_assert_str_eq(member_text(holder, "note"), "one");
    ck_assert_int_eq(rlock_status("note", "k", "two", NULL), 0);
    ck_assert_str_eq(member_text(watch_next(&watching), "note"), "two");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    ck_assert_int_eq(rlock_status("note", "k", "three", NULL), 1);
    char *token = rlock_says(0, "take", "--for", "1h", "k", NULL);
    token[strcspn(token, "\n")] = '\0';
    ck_assert_int_eq(rlock_status("note", "k", "four", NULL), 0);
    setenv("RLOCK_SOCKET", watch_hosts[2]->socket_path, 1);
    ck_assert_int_eq(rlock_status("extend", "--note", "five", "k", token, NULL), 0);
    do {
        holder = watch_next(&watching);
    } while (json_is_null(holder) || json_object_get(holder, "note") == NULL ||
             !member_is(holder, "note", "five"));
    ck_assert_int_eq(rlock_status("give", "k", token, NULL), 0);
    free(token);
}
END_TEST

/* With librlock: the present holder, each new one, and -ETIMEDOUT in between. */
START_TEST(test_library)
{
    struct rlock_client *clients[2] = {NULL};
    struct rlock_list *list = NULL;
    struct rlock *lock = NULL;
    int64_t seen = 0;
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(rlock_open(watch_hosts[i]->socket_path, AWAIT_MS_MAX, &clients[i]), 0);
    }
    ck_assert_int_eq(rlock_watch(clients[1], "k", &seen, AWAIT_MS_MAX, &list), 0);
    ck_assert_ptr_null(list->locks[0].holder);
    rlock_list_free(list);
    ck_assert_int_eq(rlock_watch(clients[1], "k", &seen, 0, &list), -ETIMEDOUT);
    ck_assert_int_eq(rlock_lock(clients[0], "k", NULL, AWAIT_MS_MAX, &lock), 0);
    ck_assert_int_eq(rlock_watch(clients[1], "k", &seen, AWAIT_MS_MAX, &list), 0);
    ck_assert_int_eq(list->locks[0].holder->fence, rlock_fence(lock));
    ck_assert_str_eq(list->locks[0].holder->note, "");
    rlock_list_free(list);
    ck_assert_int_eq(rlock_set_note(lock, "http://a", AWAIT_MS_MAX), 0);
    ck_assert_int_eq(rlock_watch(clients[1], "k", &seen, AWAIT_MS_MAX, &list), 0);
    ck_assert_str_eq(list->locks[0].holder->note, "http://a");
    rlock_list_free(list);
    ck_assert_int_eq(rlock_unlock(lock, AWAIT_MS_MAX), 0);
    ck_assert_int_eq(rlock_set_note(lock, "b", AWAIT_MS_MAX), RLOCK_E_NOT_HELD);
    rlock_close(clients[0]);
    rlock_close(clients[1]);
}
END_TEST

/* One reply is all that a client gets that can read, but not ask again. */
START_TEST(test_half_closed)
{
    struct client *client = watch_client(1);
    int64_t fence = client_lock(watch_client(0), "k"), seen = 1;
    for (int i = 0; i < 2; i++) {
        int id = client_ask(client, "watch", "{'key':'k','seen':%lld}", (long long)seen);
        if (i == 1) {
            ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
        }
        const json_t *result = client_expect_result(client, id);
        seen = member_int(result, "seen");
        ck_assert_int_eq(member_int(json_object_get(result, "holder"), "fence"), fence);
    }
    client_expect_end(client);
}
END_TEST

/* The first of them is told, until it has given the lock back. */
START_TEST(test_shared)
{
    struct client *first = watch_client(0), *next = watch_client(0);
    client_call(first, "lock", "{'key':'k','mode':'shared'}");
    int64_t fence = member_int(client_call(next, "lock", "{'key':'k','mode':'shared'}"), "fence");
    struct watching watching = watch_begin(_i, "k");
    ck_assert_int_lt(member_int(watch_next(&watching), "fence"), fence);
    client_call(first, "unlock", "{'key':'k'}");
    watch_until(&watching, fence);
}
END_TEST

/* A program that locks with SET holds the key: nothing is known about it. */
START_TEST(test_other_program)
{
    (void)probe_do(scene.probe, "SET k any");
    struct watching watching = watch_begin(_i, "k");
    ck_assert_uint_eq(json_object_size(watch_next(&watching)), 0);
    (void)probe_do(scene.probe, "DEL k");
    watch_until(&watching, 0);
}
END_TEST

/* Redis loses all messages and its connections, and the holder changes meanwhile. */
START_TEST(test_redis_restarts)
{
    struct client *holder = watch_client(0);
    client_lock(holder, "k");
    struct watching watching = watch_begin(_i, "k");
    watch_next(&watching);
    probe_close(scene.probe);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    client_tell(holder, "unlock", "{'key':'k'}");
    watch_until(&watching, client_lock(watch_client(2), "k"));
}
END_TEST

/* Each daemon is replaced. The request waits on, and the next holder is told. */
START_TEST(test_replaced)
{
    struct client *holder = watch_client(0);
    client_lock(holder, "k");
    struct watching watching = watch_begin(_i, "k");
    watch_next(&watching);
    for (int i = 0; i < WATCH_HOSTS; i++) {
        client_query(watch_client(i), "replace");
    }
    client_call(holder, "unlock", "{'key':'k'}");
    watch_until(&watching, client_lock(watch_client(2), "k"));
}
END_TEST

/* The holder's daemon dies, and another host gets the key when the lease is over. */
START_TEST(test_host_fails)
{
    client_call(watch_client(1), "lock", "{'key':'k','ttl_ms':1000}");
    struct watching watching = watch_begin(_i * 2, "k");
    watch_next(&watching);
    rlockd_signal(watch_hosts[1], SIGKILL);
    (void)rlockd_wait(watch_hosts[1]);
    struct client *next = watch_client(2);
    int id = client_ask(next, "lock", "{'key':'k','wait_ms':null}");
    watch_until(&watching, member_int(client_expect_result(next, id), "fence"));
    rlockd_spawn(watch_hosts[1], NULL);
    ck_assert(rlockd_await_ready(watch_hosts[1]));
}
END_TEST

/* A line for each, also from the next daemon. */
START_TEST(test_command)
{
    char line[64], host[256] = "";
    ck_assert_int_eq(gethostname(host, sizeof(host) - 1), 0);
    struct command *command = rlock_start("watch", "k", NULL);
    ck_assert_str_eq(command_line(command), "-");
    struct client *holder = watch_client(1);
    int64_t fence =
        member_int(client_call(holder, "lock", "{'key':'k','note':'http://a\\nb'}"), "fence");
    snprintf(line, sizeof(line), " %lld http://a?b\n", (long long)fence);
    command_expect(command, line);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    command_expect(command, "rlock: the daemon has stopped; waiting for it to start again\n");
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert_str_eq(command_line(command), "-");
    command_signal(command, SIGTERM);
    ck_assert_int_eq(command_wait_signal(command), SIGTERM);
    command = rlock_start("watch", "--json", "k", NULL);
    ck_assert_str_eq(command_line(command), "{\"key\":\"k\",\"holder\":null,\"seen\":1}");
    command_signal(command, SIGTERM);
    ck_assert_int_eq(command_wait_signal(command), SIGTERM);
}
END_TEST

/* The command ends with the one that reads its output. */
START_TEST(test_reader)
{
    const char *argv[] = {"sh", "-c", "\"$0\" watch k | head -n 1", rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *command = command_start(argv);
    ck_assert_str_eq(command_line(command), "-");
    command_expect_end(command);
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

/* The other hosts tell nothing, so only another host is news. */
START_TEST(test_not_told)
{
    struct client *first = watch_client(0), *next = watch_client(2);
    client_lock(first, "k");
    struct watching watching = watch_begin(1, "k");
    ck_assert_uint_eq(json_object_size(watch_next(&watching)), 0);
    int id = client_ask(next, "lock", "{'key':'k','wait_ms':null}");
    AWAIT(client_stat(first, "recalls") == 1);
    client_call(first, "unlock", "{'key':'k'}");
    (void)client_expect_result(next, id);
    const json_t *holder;
    do {
        holder = watch_next(&watching);
    } while (json_is_null(holder));
    ck_assert_uint_eq(json_object_size(holder), 0);
    client_call(next, "unlock", "{'key':'k'}");
    watch_until(&watching, client_lock(watch_client(1), "k"));
}
END_TEST

/* Returns what a client learns from one question about "k". */
static const json_t *watch_once(struct client *client)
{
    return client_call(client, "watch", "{'key':'k'}");
}

static void watch_expect_unknown(struct client *client, const char *cause)
{
    int id = client_ask(client, "watch", "{'key':'k'}");
    const json_t *data = client_expect_error(client, id, 4, "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), cause));
}

static bool watch_is_certainly_free(const json_t *result)
{
    return member_is_null(result, "holder");
}

#define WATCH_LINGERS "[lease]\ndescribe = no\nlinger = 1h\n"

static void watch_open_lingering(void)
{
    watch_open_with(WATCH_LINGERS);
}

static const char *const watch_kinds[] = {"", ",'mode':'shared'", ",'limit':9"};

static void watch_leave_lease(const struct rlockd *host, const char *kind)
{
    struct client *client = client_open(host->socket_path);
    client_call(client, "lock", "{'key':'k'%s}", kind);
    client_call(client, "unlock", "{'key':'k'}");
}

/* Even a host that describes no holders reports that it has none. */
START_TEST(test_a_lingering_lease_has_no_holder)
{
    struct client *holder = watch_client(0), *far = watch_client(1);
    client_call(holder, "lock", "{'key':'k'%s}", watch_kinds[_i]);
    ck_assert(json_is_object(json_object_get(watch_once(far), "holder")));
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert(watch_is_certainly_free(watch_once(holder)));
    AWAIT(watch_is_certainly_free(watch_once(far))); /* an answer can be late on a busy machine */
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_leases_linger_on_many_hosts)
{
    enum { N_HOSTS = 6 };
    struct rlockd *hosts[N_HOSTS];
    for (int i = 0; i < N_HOSTS; i++) {
        hosts[i] = scene_add_host(WATCH_LINGERS);
        watch_leave_lease(hosts[i], watch_kinds[_i]);
    }
    struct client *far = watch_client(0);
    AWAIT(watch_is_certainly_free(watch_once(far)));
    for (int i = 0; i < N_HOSTS; i++) {
        rlockd_signal(hosts[i], SIGTERM);
        ck_assert_int_eq(rlockd_wait(hosts[i]), 0);
        rlockd_free(hosts[i]);
    }
}
END_TEST

/* Holders can overlap, so the key might have had a holder all the time. */
START_TEST(test_a_holder_begins_while_another_host_is_asked)
{
    struct client *far = watch_client(0), *holder = watch_client(2);
    client_lock(holder, "other");
    watch_leave_lease(watch_hosts[1], watch_kinds[_i]);
    scene_stop_clock();
    rlockd_signal(watch_hosts[1], SIGSTOP);
    int64_t n_calls = probe_script_calls(scene.probe);
    int id = client_ask(far, "watch", "{'key':'k'}");
    AWAIT(probe_script_calls(scene.probe) > n_calls);
    client_call(holder, "lock", "{'key':'k'%s}", watch_kinds[_i]);
    rlockd_signal(watch_hosts[1], SIGCONT);
    scene_pace_clock();
    const json_t *found = json_object_get(client_expect_result(far, id), "holder");
    ck_assert(json_is_object(found));
}
END_TEST

/* A shared lease says nothing about other hosts. The second call finds the connection closed. */
START_TEST(test_a_shared_lease_does_not_hide_an_outage)
{
    struct client *client = watch_client(0);
    watch_leave_lease(watch_hosts[0], watch_kinds[_i]);
    scene_follow_waits();
    scene_stop_redis();
    for (int i = 0; i < 2; i++) {
        client_expect_error(client, client_ask(client, "watch", "{'key':'k'}"), 4, "unavailable");
    }
    scene_continue_redis();
}
END_TEST

/* The daemon answers from its own lease, which Redis might no longer have. */
START_TEST(test_an_outage_makes_a_free_key_uncertain)
{
    struct client *client = watch_client(0);
    watch_leave_lease(watch_hosts[0], "");
    redis_server_kill(scene.redis);
    AWAIT(client_stat(client, "redis_up") == 0);
    watch_expect_unknown(client, "onnect");
    probe_close(scene.probe);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
}
END_TEST

/* A new daemon waits for its handshake with Redis (0), or for the subscription that follows (1). */
START_TEST(test_a_daemon_that_connects_reports_no_outage)
{
    scene_stop_clock();
    if (_i == 0) {
        scene_stop_redis();
    } else {
        probe_set_user(scene.probe, "default -subscribe");
    }
    struct rlockd *host = rlockd_start(redis_server_socket(scene.redis), "");
    struct client *client = client_open(host->socket_path);
    idle_await();
    int id = client_ask(client, "watch", "{'key':'k'}");
    scene_wait_ms(10);
    if (_i == 0) {
        scene_continue_redis();
    }
    scene_follow_waits();
    ck_assert(watch_is_certainly_free(client_expect_result(client, id)));
    rlockd_free(host);
}
END_TEST

/* A library would blame the daemon after five seconds. */
START_TEST(test_a_daemon_that_fails_to_connect_reports_an_outage)
{
    scene_stop_clock();
    scene_stop_redis();
    struct rlockd *host = rlockd_start(redis_server_socket(scene.redis), "connect_timeout = 1m\n");
    struct client *client = client_open(host->socket_path);
    int id = client_ask(client, "watch", "{'key':'k'}");
    scene_wait_ms(1100);
    client_expect_error(client, id, 4, "unavailable");
    scene_continue_redis();
    rlockd_free(host);
}
END_TEST

START_TEST(test_a_holders_end_does_not_wait_for_a_connection)
{
    struct client *holder = watch_client(0);
    int64_t fence = client_lock(holder, "k");
    struct watching watching = watch_begin(0, "k");
    watch_until(&watching, fence);
    scene_stop_clock();
    scene_stop_redis();
    client_ask(holder, "inspect", "{'key':'other'}");
    scene_wait_ms(1100); /* its timeout breaks the connection */
    client_close(holder);
    scene_wait_ms(10);
    ck_assert(client_has_input(watching.client, 0));
    const json_t *unknown = watch_next(&watching);
    ck_assert(json_is_object(unknown) && json_object_size(unknown) == 0);
    scene_continue_redis();
    scene_follow_waits();
}
END_TEST

/* The holder's daemon is paused, and has yet to restore the key. */
START_TEST(test_a_data_loss_makes_a_free_key_uncertain)
{
    struct client *client = watch_client(0);
    client_lock(watch_client(1), "k");
    scene_pace_clock_without(watch_hosts[1]);
    rlockd_signal(watch_hosts[1], SIGSTOP);
    probe_close(scene.probe);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    AWAIT(client_stat(client, "recovering") == 1 && client_stat(client, "stalled") == 1);
    watch_expect_unknown(client, "lost data");

    rlockd_signal(watch_hosts[1], SIGCONT);
    scene_pace_clock();
    AWAIT(client_stat(client, "recovering") == 0);
    ck_assert(json_is_object(json_object_get(watch_once(client), "holder")));
    ck_assert(watch_is_certainly_free(client_call(client, "watch", "{'key':'other'}")));
}
END_TEST

static void watch_open_rules(void)
{
    watch_open_with("[acl]\nallow = nobody mine/*\n");
}

START_TEST(test_rights)
{
    skip_unless_root();
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_expect_error(client, client_ask(client, "watch", "{'key':'k'}"), 6, "denied");
    client_call(client, "watch", "{'key':'mine/k'}");
}
END_TEST

Suite *test_watch_suite(void)
{
    Suite *suite = suite_create("watch");
    TCase *tcase = tcase_create("hosts");
    tcase_add_checked_fixture(tcase, watch_open_hosts, watch_close_hosts);
    tcase_add_loop_test(tcase, test_each_holder, 0, WATCH_HOSTS);
    tcase_add_loop_test(tcase, test_passed_on, 0, WATCH_HOSTS);
    tcase_add_test(tcase, test_time);
    tcase_add_test(tcase, test_cancelled);
    tcase_add_test(tcase, test_half_closed);
    tcase_add_loop_test(tcase, test_shared, 0, 2);
    tcase_add_loop_test(tcase, test_other_program, 0, 2);
    tcase_add_loop_test(tcase, test_redis_restarts, 0, 2);
    tcase_add_loop_test(tcase, test_replaced, 0, WATCH_HOSTS);
    tcase_add_loop_test(tcase, test_host_fails, 0, 2);
    tcase_add_test(tcase, test_command);
    tcase_add_test(tcase, test_reader);
    tcase_add_loop_test(tcase, test_note, 0, 2);
    tcase_add_test(tcase, test_note_command);
    tcase_add_test(tcase, test_library);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("rights");
    tcase_add_checked_fixture(tcase, watch_open_quiet, watch_close_hosts);
    tcase_add_test(tcase, test_not_told);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("free keys");
    tcase_add_checked_fixture(tcase, watch_open_lingering, watch_close_hosts);
    tcase_add_loop_test(tcase, test_a_lingering_lease_has_no_holder, 0, 3);
    tcase_add_loop_test(tcase, test_leases_linger_on_many_hosts, 1, 3);
    tcase_add_loop_test(tcase, test_a_holder_begins_while_another_host_is_asked, 1, 3);
    tcase_add_loop_test(tcase, test_a_shared_lease_does_not_hide_an_outage, 1, 3);
    tcase_add_test(tcase, test_an_outage_makes_a_free_key_uncertain);
    tcase_add_loop_test(tcase, test_a_daemon_that_connects_reports_no_outage, 0, 2);
    tcase_add_test(tcase, test_a_daemon_that_fails_to_connect_reports_an_outage);
    tcase_add_test(tcase, test_a_holders_end_does_not_wait_for_a_connection);
    tcase_add_test(tcase, test_a_data_loss_makes_a_free_key_uncertain);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("rules");
    tcase_add_checked_fixture(tcase, watch_open_rules, watch_close_hosts);
    tcase_add_test(tcase, test_rights);
    suite_add_tcase(suite, tcase);
    return suite;
}
