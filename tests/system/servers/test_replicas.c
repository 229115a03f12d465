/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests grants that a replica has to confirm, with a real master and a real replica, which can be
 * stopped. scene.redis is the replica, scene.probe looks into the master.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_replicas_suite(void);

enum { REPLICAS_GRANTS = 20 };

/* `more` begins in the section [redis]. */
static void start_daemon(const char *more)
{
    scene.clock = shifted_clock_begin();
    sentinels_start_pair();
    const char *master = redis_server_socket(sentinels.servers[0]);
    scene.redis = sentinels.servers[1];
    scene.probe = probe_open(master);
    scene.rlockd = rlockd_start(master, more);
    AWAIT(scene_stat("redis_up") == 1);
}

static void open_one(void)
{
    start_daemon(REDIS_PATIENT "replicas = 1\n");
}

static void open_all(void)
{
    start_daemon(REDIS_PATIENT "replicas = all\n");
}

/* Long timeouts, so that the tests can look at requests while they wait for the replica. */
static void open_patient(void)
{
    start_daemon(REDIS_PATIENT "replicas = 1\nreplica_timeout = 60s\n");
}

static void open_without(void)
{
    start_daemon(REDIS_PATIENT);
}

static void close_all(void)
{
    scene_continue_redis();
    scene_close(); /* the replica, too */
    redis_server_stop(sentinels.servers[0]);
}

static bool is_master_waiting(void)
{
    redisReply *info = redisCommand(scene.probe, "INFO clients");
    bool is_waiting = strstr(info->str, "\nblocked_clients:0") == NULL;
    freeReplyObject(info);
    return is_waiting;
}

/* Without a write, WAIT also counts replicas that are stopped or still loading. */
static void await_replicas(int n_replicas)
{
    probe_do(scene.probe, "INCR writes");
    probe_do(scene.probe, "WAIT %d 0", n_replicas);
}

/* With the clock stopped, no round times out, and no renewal or periodic roll call is sent. */
static void stop_replica_and_clock(void)
{
    scene_stop_clock();
    scene_stop_redis();
}

/* The daemon's WAIT times out only after the `n_running` replicas have confirmed. */
static void expect_unconfirmed(struct client *client, const char *key, int n_running,
                               const char *text)
{
    scene_stop_clock();
    int id = client_ask(client, "try_lock", "{'key':'%s'}", key);
    AWAIT(is_master_waiting() || client_has_input(client, 0));
    await_replicas(n_running);
    scene_start_clock();
    json_t *data = client_expect_error(client, id, 4, "unavailable");
    ck_assert_str_eq(member_text(data, "last_error"), text);
}

/* When a client gets its lock, the replica already has the key. */
START_TEST(test_confirmed)
{
    struct redisContext *replica = probe_open(redis_server_socket(scene.redis));
    struct client *client = scene_client();
    for (int i = 0; i < REPLICAS_GRANTS; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%d", i);
        (void)client_lock(client, key);
        ck_assert(probe_has(replica, key));
    }

    /* A running replica is usually faster than the test, even if the daemon does not wait. */
    stop_replica_and_clock();
    int id = client_ask_lock(client, "late");
    AWAIT(is_master_waiting() || client_has_input(client, 0));
    client_expect_nothing(client);
    scene_continue_redis();
    scene_start_clock();
    client_expect_result(client, id);
    ck_assert(probe_has(replica, "late"));
    probe_close(replica);
}
END_TEST

/* Nothing is granted and nothing is left behind. A waiting client gets the lock when the replica is
 * back. */
START_TEST(test_silent)
{
    struct client *client = scene_client(), *waiter = scene_client();
    (void)client_lock(client, "before"); /* it has written over each connection */
    scene_stop_redis();
    expect_unconfirmed(client, "k", 0, "0 of 1 replicas confirmed the write within 100 ms");
    AWAIT(!probe_has(scene.probe, "k"));
    int id = client_ask_lock(waiter, "k");
    AWAIT(probe_has(scene.probe, "k"));
    client_expect_nothing(waiter);
    scene_continue_redis();
    (void)client_expect_result(waiter, id);
}
END_TEST

/* The master has the lock for longer, but may fail and take that with it. */
START_TEST(test_held)
{
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    scene_stop_clock();
    (void)client_lock(client, "k");
    client_call(client, "unlock", "{'key':'first'}");
    scene_stop_redis();
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    AWAIT(probe_ttl_ms(scene.probe, "k") >
          RLOCKD_TTL_MS - RLOCKD_RENEWAL_MS); /* the master has renewed it */
    probe_do(scene.probe, "PING");            /* and has sent its reply */
    client_expect_nothing(client);
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    (void)client_expect_notice(client, "at_risk");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "key"), "k");
}
END_TEST

/* An unlock does not wait for replicas, not even while other requests do. */
START_TEST(test_release)
{
    struct client *client = scene_client(), *waiter = scene_client();
    (void)client_lock(client, "held");
    stop_replica_and_clock();
    (void)client_ask_lock(waiter, "k");
    AWAIT(probe_has(scene.probe, "k"));
    client_call(client, "unlock", "{'key':'held'}");
    AWAIT(!probe_has(scene.probe, "held"));
    client_expect_nothing(waiter);
}
END_TEST

/* The answer to `inspect` waits behind a grant, while later replies of Redis are read. */
START_TEST(test_inspect_waits)
{
    struct rlockd *other_host = rlockd_start(redis_server_socket(sentinels.servers[0]), "");
    struct client *asker = scene_client();
    (void)client_lock(client_open(other_host->socket_path), "elsewhere");
    AWAIT(probe_n_listening(scene.probe) == 2);
    stop_replica_and_clock();
    (void)client_ask_lock(scene_client(), "before");
    AWAIT(probe_has(scene.probe, "before"));
    int id = client_ask(asker, "inspect", "{'key':'elsewhere'}");
    (void)client_ask(asker, "inspect", "{'key':'before'}");
    (void)client_ask_lock(asker, "after");
    AWAIT(probe_has(scene.probe, "after"));
    scene_continue_redis();
    const json_t *reply;
    do {
        reply = client_message(asker);
    } while (member_int(reply, "id") != id);
    const json_t *holder = json_object_get(json_object_get(reply, "result"), "elsewhere");
    ck_assert_int_eq(member_int(holder, "pid"), getpid());
    client_close_all();
    rlockd_free(other_host);
}
END_TEST

/* Each round of confirmation begins with an EVAL. Other scripts are called by their digests. */
static int64_t count_rounds(void)
{
    return probe_text_calls(scene.probe);
}

/* An answer that only keeps its place needs no confirmation of its own. Otherwise a stream of such
 * answers would keep each other waiting for as long as the replica is silent. */
START_TEST(test_inspect_follows)
{
    struct client *holder = scene_client(), *asker = scene_client();
    (void)client_lock(holder, "first");
    client_call(asker, "inspect", "{'key':'k'}");
    int64_t n_rounds = count_rounds();
    stop_replica_and_clock();
    int lock_id = client_ask_lock(holder, "k");
    AWAIT(count_rounds() == n_rounds + 1);
    int64_t n_scripts = probe_digest_calls(scene.probe);
    int inspect_id = client_ask(asker, "inspect", "{'key':'other'}");
    AWAIT(probe_digest_calls(scene.probe) > n_scripts);
    client_expect_nothing(asker);
    scene_continue_redis();
    (void)client_expect_result(holder, lock_id);
    (void)client_expect_result(asker, inspect_id);
    ck_assert_int_eq(count_rounds(), n_rounds + 1);
}
END_TEST

/* The first round has ended, but the answer is also behind a grant that needs the second round. */
START_TEST(test_inspect_keeps_its_place)
{
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    client_call(client, "inspect", "{'key':'k'}");
    int64_t n_rounds = count_rounds();
    stop_replica_and_clock();
    (void)client_ask_lock(scene_client(), "before");
    AWAIT(count_rounds() == n_rounds + 1);
    int lock_id = client_ask_lock(client, "k");
    AWAIT(probe_has(scene.probe, "k"));
    int64_t n_scripts = probe_digest_calls(scene.probe);
    int inspect_id = client_ask(client, "inspect", "{'key':'other'}");
    AWAIT(probe_digest_calls(scene.probe) > n_scripts);
    client_expect_nothing(client);
    scene_continue_redis();
    ck_assert_int_eq(member_int(client_message(client), "id"), lock_id);
    ck_assert_int_eq(member_int(client_message(client), "id"), inspect_id);
}
END_TEST

/* A round that finds its lock gone is repeated only for answers that need a confirmation. */
START_TEST(test_inspect_follows_a_lock_that_is_gone)
{
    struct client *client = scene_client();
    (void)client_lock(client, "first");
    client_call(client, "inspect", "{'key':'k'}");
    int64_t n_rounds = count_rounds();
    stop_replica_and_clock();
    (void)client_ask_lock(scene_client(), "before");
    AWAIT(count_rounds() == n_rounds + 1);
    (void)client_ask(scene_client(), "try_lock", "{'key':'gone'}");
    AWAIT(probe_has(scene.probe, "gone"));
    probe_do(scene.probe, "DEL gone");
    int64_t n_scripts = probe_digest_calls(scene.probe);
    int id = client_ask(client, "inspect", "{'key':'other'}");
    AWAIT(probe_digest_calls(scene.probe) > n_scripts);
    client_expect_nothing(client);
    scene_continue_redis();
    (void)client_expect_result(client, id);
    ck_assert_int_eq(count_rounds(), n_rounds + 2);
}
END_TEST

/* If a lock is gone from Redis, it is not confirmed; others that wait at the same time are. */
START_TEST(test_gone)
{
    static const char *const keys[] = {"first", "gone", "next"};
    struct client *clients[3];
    int ids[3];
    (void)client_lock(scene_client(), "before");
    int64_t n_rounds = count_rounds();
    scene_stop_redis();
    for (int i = 0; i < 3; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask_lock(clients[i], keys[i]);
        AWAIT(probe_has(scene.probe, keys[i]));
        /* A round looks only at its oldest lock, so "gone" must not join the round of "first". */
        AWAIT(count_rounds() > n_rounds);
    }
    probe_do(scene.probe, "DEL gone");
    scene_continue_redis();
    for (int i = 0; i < 3; i++) {
        (void)client_expect_result(clients[i], ids[i]);
        ck_assert(probe_has(scene.probe, keys[i]));
    }
}
END_TEST

/* No client has to ask for a lock, neither to begin the report nor to end it. */
START_TEST(test_silence_is_reported)
{
    struct client *client = scene_client();
    await_replicas(1);
    AWAIT(scene_stat("redis_refusing") == 0);
    scene_stop_redis();
    scene_pass_ms(10000);
    AWAIT(scene_stat("redis_refusing") == 1);
    const char *error = member_text(client_call(client, "stats", "{'stall':true}"), "redis_error");
    ck_assert_ptr_nonnull(strstr(error, "refuses new locks (0 of 1 replicas confirmed"));
    ck_assert(rlockd_log_has(scene.rlockd, error));
    const char *metrics = json_string_value(client_call(client, "stats", "{'prometheus':true}"));
    ck_assert_ptr_nonnull(strstr(metrics, "rlockd_redis_refusing{reason=\"replicas\"} 1\n"));
    scene_continue_redis();
    AWAIT(scene_stat("redis_refusing") == 0);
}
END_TEST

/* `all` means all connected replicas, and at least one. */
START_TEST(test_all)
{
    struct client *client = scene_client();
    struct redisContext *replica = probe_open(redis_server_socket(scene.redis));
    (void)client_lock(client, "k");
    probe_do(replica, "REPLICAOF NO ONE");
    probe_close(replica);
    AWAIT(probe_do(scene.probe, "WAIT 1 1") == 0);
    expect_unconfirmed(client, "new", 0, "0 of 1 replicas confirmed the write within 100 ms");
}
END_TEST

/* Another replica joins: from then on both must confirm, until one is gone. */
START_TEST(test_joined)
{
    char port[8];
    struct client *client = scene_client();
    snprintf(port, sizeof(port), "%d", sentinels.server_ports[0]);
    (void)client_lock(client, "one");
    struct redis_server *second =
        redis_server_start("--dbfilename", "2.rdb", "--repl-diskless-sync-delay", "0",
                           "--replicaof", "127.0.0.1", port, NULL);
    await_replicas(2);
    (void)client_lock(client, "both");
    scene_stop_redis();
    expect_unconfirmed(client, "new", 1, "1 of 2 replicas confirmed the write within 100 ms");
    probe_do(scene.probe, "CLIENT KILL TYPE replica");
    await_replicas(1);
    (void)client_lock(client, "new");
    redis_server_stop(second);
}
END_TEST

/* The ways in which a master refuses ROLE. */
static const struct role_row {
    const char *name;      /* of the command in that master; "": it is unknown */
    const char *acl_first; /* a rule for the daemon's user, from the start */
    const char *acl_later; /* a rule that is added when the daemon has already granted a lock */
} role_rows[] = {
    {"ROLE", "-role", "-role"},
    {"ROLE", "+role", "-role"},
    {"", "on", "on"},
};

static struct redis_server *start_replica(const char *dump, const char *port)
{
    return redis_server_start("--dbfilename", dump, "--replicaof", "127.0.0.1", port, NULL);
}

START_TEST(test_all_without_role)
{
    const struct role_row *row = &role_rows[_i];
    char port[8];
    skip_unless_all_rights();
    snprintf(port, sizeof(port), "%d", port_reserve());
    sentinels.servers[0] =
        redis_server_start("--port", port, "--bind", "127.0.0.1", "--repl-diskless-sync-delay", "0",
                           "--rename-command", "ROLE", row->name, NULL);
    const char *master = redis_server_socket(sentinels.servers[0]);
    redis_server_mark_used(sentinels.servers[0]);
    scene.probe = probe_open(master);
    scene.redis = start_replica("1.rdb", port);
    await_replicas(1);
    probe_do(scene.probe, "ACL SETUSER default %s", row->acl_first);
    scene.rlockd = rlockd_start(master, REDIS_PATIENT "replicas = all\n");
    struct client *client = scene_client();
    (void)client_lock(client, "one");

    struct redis_server *second = start_replica("2.rdb", port);
    await_replicas(2);
    probe_do(scene.probe, "ACL SETUSER default %s", row->acl_later);
    scene_stop_redis();
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'new'}"), 4,
                                       "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), " of 2 replicas confirmed"));
    probe_do(scene.probe, "CLIENT KILL TYPE replica");
    await_replicas(1);
    (void)client_lock(client, "new");
    ck_assert(!rlockd_log_has(scene.rlockd, "replicas = all"));
    redis_server_stop(second);
}
END_TEST

/* WAIT proves nothing if its connection has not written before. */
START_TEST(test_refused)
{
    struct client *client = scene_client();
    (void)client_lock(client, "before");
    probe_do(scene.probe, "ACL SETUSER default -eval");
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4,
                                       "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "eval"));
}
END_TEST

START_TEST(test_reload)
{
    const char *master = redis_server_socket(sentinels.servers[0]);
    struct client *client = scene_client();
    (void)client_lock(client, "before"); /* the replica has the daemon's entry on the list */
    scene_stop_redis();
    (void)client_lock(client, "without");
    rlockd_configure(scene.rlockd, master, REDIS_PATIENT "replicas = 1\nreplica_timeout = 50ms\n");
    rlockd_reload(scene.rlockd);
    expect_unconfirmed(client, "with", 0, "0 of 1 replicas confirmed the write within 50 ms");
    rlockd_configure(scene.rlockd, master, REDIS_PATIENT);
    rlockd_reload(scene.rlockd);
    (void)client_lock(client, "with");
}
END_TEST

/* The end of the master confirms nothing; a new master with a replica is asked again. */
START_TEST(test_broken)
{
    struct client *client = scene_client();
    scene_stop_redis();
    int id = client_ask_lock(client, "k");
    AWAIT(probe_has(scene.probe, "k"));
    probe_do(scene.probe, "CLIENT KILL TYPE normal SKIPME yes");
    client_expect_nothing(client);
    scene_continue_redis();
    (void)client_expect_result(client, id);
}
END_TEST

static void add_case(Suite *suite, const char *name, void (*open)(void), const TTest *const *tests)
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, close_all);
    for (; *tests != NULL; tests++) {
        tcase_add_test(tcase, *tests);
    }
    suite_add_tcase(suite, tcase);
}

Suite *test_replicas_suite(void)
{
    Suite *suite = suite_create("replicas");
    add_case(suite, "one", open_one,
             (const TTest *const[]){test_confirmed, test_silent, test_silence_is_reported,
                                    test_held, test_refused, NULL});
    add_case(suite, "patient", open_patient,
             (const TTest *const[]){test_release, test_inspect_waits, test_inspect_follows,
                                    test_inspect_keeps_its_place,
                                    test_inspect_follows_a_lock_that_is_gone, test_gone,
                                    test_broken, NULL});
    add_case(suite, "all", open_all, (const TTest *const[]){test_all, test_joined, NULL});
    add_case(suite, "reload", open_without, (const TTest *const[]){test_reload, NULL});
    TCase *tcase = tcase_create("without ROLE");
    tcase_add_checked_fixture(tcase, NULL, close_all);
    tcase_add_loop_test(tcase, test_all_without_role, 0, sizeof(role_rows) / sizeof(role_rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
