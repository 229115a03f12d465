/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what users and administrators see while new locks wait: for whom, and for how long. The
 * other hosts are daemons with host names of their own.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/real/sentinels.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_stall_suite(void);

enum { OTHERS_MAX = 3, WINDOW_MS = 210000 };

/* A stall of this length outlasts every test, and its bound begins with "3m" for half a minute. */
#define LONG_WINDOW "[lease]\nttl = 210s\n"
/* A new daemon need not wait for unknown daemons. */
#define NO_PAUSE "[redis]\nfailover_pause = 0\n"
#define WAITS_FOR(whom) "Redis might have lost data: new locks wait for " whom ", for 3m"

static struct rlockd *others[OTHERS_MAX];
static size_t n_others;

/* A granted lock proves that the daemon is on the list of the key's master. */
static void await_registration(const struct rlockd *rlockd, const char *key)
{
    struct client *client = client_open(rlockd->socket_path);
    (void)client_lock(client, key);
    (void)client_call(client, "unlock", "{'key':'%s'}", key);
    client_close(client);
}

static struct rlockd *spawn_host(struct rlockd *rlockd, const char *host)
{
    (void)preload_begin("host", "RLOCK_TEST_HOST", 1);
    setenv("RLOCK_TEST_HOST", host, 1);
    rlockd_spawn(rlockd, NULL);
    preload_end("RLOCK_TEST_HOST");
    ck_assert(rlockd_await_ready(rlockd));
    ck_assert_uint_lt(n_others, OTHERS_MAX);
    others[n_others++] = rlockd;
    return rlockd;
}

static struct rlockd *start_host(const char *host, const char *extra)
{
    struct rlockd *rlockd =
        spawn_host(rlockd_prepare(redis_server_socket(scene.redis), extra), host);
    await_registration(rlockd, "registration");
    return rlockd;
}

static void open_scene(void)
{
    scene_open_default();
    await_registration(scene.rlockd, "registration");
}

static void close_scene(void)
{
    while (n_others > 0) {
        rlockd_free(others[--n_others]);
    }
    scene_close();
}

/* The member of the daemon's longest stall; "" if it has no stall or no such member. Valid until
 * the client's next call. */
static const char *stall_member(struct client *client, const char *name)
{
    const json_t *stats = client_call(client, "stats", "{'stall':true}");
    const char *text = json_string_value(json_object_get(json_object_get(stats, "stall"), name));
    return text != NULL ? text : "";
}

static void await_stall(const struct rlockd *rlockd, const char *name, const char *text)
{
    struct client *client = client_open(rlockd->socket_path);
    AWAIT(strcmp(stall_member(client, name), text) == 0);
    client_close(client);
}

/* The scene's daemon waits for the other host, which stands still. */
static void lose_data_without(struct rlockd *other)
{
    rlockd_signal(other, SIGSTOP);
    probe_do(scene.probe, "FLUSHALL");
}

static void expect_text(const char *whole, const char *part)
{
    ck_assert_msg(strstr(whole, part) != NULL, "no \"%s\" in: %s", part, whole);
}

static void expect_output(struct command *command, const char *text, int status)
{
    command_expect_end(command);
    expect_text(command->said, text);
    ck_assert_int_eq(command_wait(command), status);
}

static void expect_stall_of_web3(const json_t *data)
{
    const json_t *stall = json_object_get(data, "stall");
    ck_assert_str_eq(member_text(stall, "reason"), "host");
    ck_assert_str_eq(member_text(stall, "host"), "web3");
    ck_assert_int_gt(member_int(stall, "remaining_ms"), WINDOW_MS - AWAIT_MS_MAX);
    ck_assert_int_le(member_int(stall, "remaining_ms") + member_int(stall, "waited_ms"),
                     WINDOW_MS + AWAIT_MS_MAX);
}

/* --- a host that does not answer -------------------------------------------------------------- */

START_TEST(test_replies_name_the_host)
{
    struct client *client = scene_client();
    lose_data_without(start_host("web3", LONG_WINDOW));
    await_stall(scene.rlockd, "host", "web3");

    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4,
                                       "unavailable");
    expect_text(member_text(data, "last_error"), WAITS_FOR("host web3"));
    expect_stall_of_web3(data);

    data = client_expect_error(client, client_ask(client, "lock", "{'key':'k','wait_ms':20}"), 3,
                               "timeout");
    expect_text(member_text(data, "last_error"), WAITS_FOR("host web3"));
    expect_stall_of_web3(data);

    data = client_expect_error(client, client_ask(client, "try_lock", "{'keys':['a','b']}"), 4,
                               "unavailable");
    expect_stall_of_web3(data);

    expect_stall_of_web3(client_call(client, "inspect", "{'key':'free'}"));
    (void)client_ask_lock(scene_client(), "k");
    data = json_array_get(json_object_get(client_query(client, "list"), "locks"), 0);
    expect_text(member_text(data, "last_error"), WAITS_FOR("host web3"));
}
END_TEST

START_TEST(test_rlock_and_the_log_name_the_host)
{
    struct rlockd *web3 = start_host("web3", LONG_WINDOW);
    lose_data_without(web3);
    await_stall(scene.rlockd, "host", "web3");

    struct command *run = rlock_start("run", "-w", "forever", "job", "--", "true", NULL);
    struct command *doctor = rlock_start("doctor", NULL);
    expect_output(rlock_start("run", "-w", "0.1", "k", "--", "true", NULL), WAITS_FOR("host web3"),
                  69);
    expect_output(rlock_start("run", "-n", "k", "--", "true", NULL),
                  "cannot acquire \"k\": " WAITS_FOR("host web3"), 69);
    expect_output(rlock_start("show", "k", NULL), "stall      " WAITS_FOR("host web3"), 0);
    expect_output(rlock_start("ping", "--redis", NULL), WAITS_FOR("host web3"), 0);
    expect_output(doctor, "wrong  " WAITS_FOR("host web3"), 1);
    command_expect(run, "waiting for job, because " WAITS_FOR("host web3"));
    AWAIT(rlockd_log_has(scene.rlockd, " at most: host web3 (the first is rlockd:"));
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, " at most: host web3"), 1);

    rlockd_signal(web3, SIGCONT);
    ck_assert_int_eq(command_wait(run), 0);
    char *said = rlock_says(0, "ping", "--redis", NULL);
    ck_assert_str_eq(said, "pong\n");
    free(said);
}
END_TEST

/* The recovery cannot end while Redis rejects the roll calls, whatever the other host does. */
START_TEST(test_an_error_of_redis_replaces_the_stall)
{
    struct client *client = scene_client();
    skip_unless_redis(scene.probe, 700);
    lose_data_without(start_host("web3", LONG_WINDOW));
    await_stall(scene.rlockd, "host", "web3");
    probe_do(scene.probe, "CONFIG SET min-replicas-to-write 1");
    AWAIT(scene_stat("redis_refusing") == 1);

    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4,
                                       "unavailable");
    expect_text(member_text(data, "last_error"), "NOREPLICAS");
    probe_do(scene.probe, "CONFIG SET min-replicas-to-write 0");
    await_stall(scene.rlockd, "host", "web3");
}
END_TEST

START_TEST(test_gauges)
{
    struct rlockd *web3 = start_host("web3", LONG_WINDOW);
    ck_assert_int_eq(scene_stat("recovering"), 0);
    ck_assert_int_eq(scene_stat("stalled"), 0);

    lose_data_without(web3);
    AWAIT(scene_stat("recovering") == 1);
    expect_output(rlock_start("stats", "--prometheus", NULL), "\nrlockd_recovering 1\n", 0);
    ck_assert_int_eq(scene_stat("stalled"), 1);
    ck_assert_int_eq(scene_stat("redis_up"), 1);

    rlockd_signal(web3, SIGCONT);
    await_registration(scene.rlockd, "k");
    ck_assert_int_eq(scene_stat("recovering"), 0);
    ck_assert_int_eq(scene_stat("stalled"), 0);
}
END_TEST

/* The host with the widest window is named, because it decides when the stall ends. */
START_TEST(test_several_hosts)
{
    struct rlockd *web3 = start_host("web3", LONG_WINDOW);
    struct rlockd *web4 = start_host("web4", "[lease]\nttl = 80s\n");
    rlockd_signal(web4, SIGSTOP);
    rlockd_signal(web3, SIGSTOP);
    probe_do(scene.probe, "DEL rlockd:history"); /* the list survives, as in a failover */
    probe_do(scene.probe, "PUBLISH rlockd:hosts hosts");
    await_stall(scene.rlockd, "text",
                "Redis might have lost data: new locks wait for host web3 and 1 more");
    rlockd_signal(web3, SIGCONT);
    await_stall(scene.rlockd, "text", "Redis might have lost data: new locks wait for host web4");
}
END_TEST

/* --- how names are learnt --------------------------------------------------------------------- */

static bool journal_has_name(const struct rlockd *rlockd, const char *host)
{
    char path[SCRATCH_PATH_CAP + 16];
    snprintf(path, sizeof(path), "%s.journal", rlockd->socket_path);
    const char *const argv[] = {"grep", "-qaF", host, path, NULL};
    return command_wait(command_start(argv)) == 0;
}

START_TEST(test_an_undisclosed_name)
{
    char text[160];
    struct rlockd *web3 = start_host("web3", LONG_WINDOW "describe = no\n");
    const json_t *facts = client_query(client_open(web3->socket_path), "doctor");
    snprintf(text, sizeof(text),
             "Redis might have lost data: new locks wait for the daemon rlockd:%s",
             member_text(json_object_get(facts, "server"), "instance"));
    lose_data_without(web3);
    await_stall(scene.rlockd, "text", text);
    ck_assert_str_eq(stall_member(scene_client(), "host"), "");
}
END_TEST

START_TEST(test_a_name_stays_text)
{
    lose_data_without(start_host("a\n\033[2J\"%s\xc2\x9b", LONG_WINDOW));
    await_stall(scene.rlockd, "host", "a??[2J\"%s\xc2\x9b");
    expect_output(rlock_start("show", "k", NULL), WAITS_FOR("host a??[2J\"%s\\xc2\\x9b"), 0);
}
END_TEST

/* The longest name, of bytes that all need an escape, fits into every reply. */
START_TEST(test_the_longest_name)
{
    char host[65] = "";
    for (size_t i = 0; i + 1 < sizeof(host); i++) {
        host[i] = "\xc3\xa9"[i % 2];
    }
    struct client *client = scene_client();
    lose_data_without(start_host(host, LONG_WINDOW));
    AWAIT(stall_member(client, "host")[0] != '\0');
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4,
                                       "unavailable");
    expect_text(member_text(data, "last_error"), "\\xc3\\xa9, for 3m");
    expect_output(rlock_start("run", "-n", "k", "--", "true", NULL), "\\xc3\\xa9, for 3m", 69);
}
END_TEST

/* The daemon has missed the announcement of web3, and cannot ask web3 any more. */
START_TEST(test_a_daemon_that_starts_during_the_recovery)
{
    lose_data_without(start_host("web3", LONG_WINDOW));
    await_stall(scene.rlockd, "host", "web3");
    struct rlockd *late = spawn_host(rlockd_prepare(redis_server_socket(scene.redis), ""), "late");
    await_stall(late, "host", "web3");
}
END_TEST

/* The daemon learns the names of earlier daemons without a recovery, before it needs them. */
START_TEST(test_a_daemon_that_starts_later)
{
    struct rlockd *web3 = start_host("web3", LONG_WINDOW);
    struct rlockd *late = start_host("late", "");
    AWAIT(journal_has_name(late, "web3"));
    rlockd_signal(scene.rlockd, SIGSTOP);
    lose_data_without(web3);
    await_stall(late, "host", "web3");
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

/* Nobody else is left who knows the name, so it comes from the journal. */
START_TEST(test_names_outlive_the_daemon)
{
    bool is_replaced = _i == 1;
    lose_data_without(start_host("web3", LONG_WINDOW));
    await_stall(scene.rlockd, "host", "web3");
    AWAIT(journal_has_name(scene.rlockd, "web3"));
    if (is_replaced) {
        ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    } else {
        rlockd_signal(scene.rlockd, SIGKILL);
        (void)rlockd_wait(scene.rlockd);
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
    }
    await_stall(scene.rlockd, "host", "web3");
}
END_TEST

/* --- other stalls ----------------------------------------------------------------------------- */

/* An empty Redis with a TCP port might have been in use by other hosts. That is no fault. */
START_TEST(test_unknown_daemons)
{
    char port[8];
    snprintf(port, sizeof(port), "%d", port_reserve());
    scene.clock = shifted_clock_begin();
    scene_stop_clock(); /* Redis's clock ends the stall after three seconds */
    scene.redis = redis_server_start("--port", port, "--bind", "127.0.0.1", NULL);
    shifted_clock_end();
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    await_stall(scene.rlockd, "reason", "unknown_hosts");
    expect_output(rlock_start("run", "-w", "0.1", "k", "true", NULL), "is new to Redis: ", 69);
    expect_output(rlock_start("call", "jobs", NULL), "is new to Redis, ", 69);
    AWAIT(scene_stat("keys") == 0);
    struct command *doctor = rlock_start("doctor", NULL);
    AWAIT(scene_stat("keys") > 0); /* it has seen the stall, and tests a lock */
    scene_pass_ms(3001);
    scene_start_clock();
    command_expect_end(doctor);
    expect_text(doctor->said, "stall  this daemon is new to Redis: new locks wait for unknown ");
    ck_assert_msg(strstr(doctor->said, "wrong") == NULL, "%s", doctor->said);
    ck_assert_msg(strstr(doctor->said, "no lock can be acquired") == NULL, "%s", doctor->said);
    (void)command_wait(doctor); /* it fails because this is the only host */
    AWAIT(rlockd_log_has(scene.rlockd, "new locks wait for unknown daemons"));
    AWAIT(rlockd_log_has(scene.rlockd, "set up the second one"));
    ck_assert(!rlockd_log_has(scene.rlockd, "data loss"));

    /* The same empty Redis is a loss for a daemon that has seen its data. */
    (void)client_lock(scene_client(), "before");
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "FLUSHALL");
    (void)client_lock(scene_client(), "after");
    AWAIT(rlockd_log_has(scene.rlockd, "possible data loss"));
}
END_TEST

/* The only daemon that could register the new one stands still. */
START_TEST(test_a_sponsor_that_does_not_answer)
{
    AWAIT(probe_n_listening(scene.probe) == 1);
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene.clock = shifted_clock_begin();
    scene_stop_clock(); /* after three seconds, the new daemon would register itself */
    struct rlockd *late = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
    others[n_others++] = late;
    await_stall(late, "text", "new locks wait for another daemon to register this daemon");
    rlockd_signal(scene.rlockd, SIGCONT);
    scene_start_clock();
    await_registration(late, "k");
    await_stall(late, "reason", "");
}
END_TEST

START_TEST(test_a_replica_that_does_not_confirm)
{
    static const char text[] = "new locks wait for a replica of Redis to confirm this daemon, for ";
    sentinels_start_pair();
    scene.redis = sentinels.servers[0];
    pid_t replica = redis_server_pid(sentinels.servers[1]);
    idle_kill(replica, SIGSTOP);
    command_await_stop(replica);
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    await_stall(scene.rlockd, "reason", "replica");

    ck_assert_int_eq(scene_stat("stalled"), 1);
    ck_assert_int_eq(scene_stat("recovering"), 0);
    struct command *doctor = rlock_start("doctor", NULL);
    expect_output(rlock_start("run", "-w", "0.1", "k", "--", "true", NULL), text, 69);
    expect_output(doctor, "repair or stop the replica", 1);
    AWAIT(rlockd_log_has(scene.rlockd, text));

    idle_kill(replica, SIGCONT);
    await_registration(scene.rlockd, "k");
    redis_server_stop(sentinels.servers[1]);
}
END_TEST

static struct rlockd *prepare_for_cluster(const char *extra)
{
    char text[512];
    struct rlockd *rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text), "[listen]\nsocket = %s\n[redis]\nmode = cluster\nurl = %s\n%s",
             rlockd->socket_path, nodes.url, extra);
    rlockd_configure_text(rlockd, text);
    return rlockd;
}

/* Only the keys of the master that has lost its data wait. */
START_TEST(test_one_master_of_a_cluster)
{
    char open_key[NODES_KEY_CAP];
    char stalled_key[NODES_KEY_CAP];
    nodes_start();
    (void)nodes_key(0, 0, open_key);
    (void)nodes_key(2, 0, stalled_key);
    scene.rlockd = prepare_for_cluster(NO_PAUSE);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    await_registration(scene.rlockd, open_key);
    await_registration(scene.rlockd, stalled_key);
    struct rlockd *web3 = spawn_host(prepare_for_cluster(LONG_WINDOW), "web3");
    await_registration(web3, stalled_key);

    rlockd_signal(web3, SIGSTOP);
    probe_do(nodes.probes[2], "FLUSHALL");
    await_stall(scene.rlockd, "host", "web3");
    struct client *client = scene_client();
    expect_stall_of_web3(client_call(client, "inspect", "{'key':'%s'}", stalled_key));
    ck_assert_ptr_null(
        json_object_get(client_call(client, "inspect", "{'key':'%s'}", open_key), "stall"));
    (void)client_lock(client, open_key);
    expect_output(rlock_start("doctor", NULL), "wrong  " WAITS_FOR("host web3"), 1);
}
END_TEST

static void close_cluster(void)
{
    close_scene();
    nodes_stop();
}

Suite *test_stall_suite(void)
{
    Suite *suite = suite_create("stall");
    TCase *tcase = tcase_create("hosts");
    tcase_add_checked_fixture(tcase, open_scene, close_scene);
    tcase_add_test(tcase, test_replies_name_the_host);
    tcase_add_test(tcase, test_rlock_and_the_log_name_the_host);
    tcase_add_test(tcase, test_an_error_of_redis_replaces_the_stall);
    tcase_add_test(tcase, test_gauges);
    tcase_add_test(tcase, test_several_hosts);
    tcase_add_test(tcase, test_an_undisclosed_name);
    tcase_add_test(tcase, test_a_name_stays_text);
    tcase_add_test(tcase, test_the_longest_name);
    tcase_add_test(tcase, test_a_daemon_that_starts_during_the_recovery);
    tcase_add_test(tcase, test_a_daemon_that_starts_later);
    tcase_add_loop_test(tcase, test_names_outlive_the_daemon, 0, 2);
    tcase_add_test(tcase, test_a_sponsor_that_does_not_answer);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("an empty Redis");
    tcase_add_checked_fixture(tcase, NULL, close_scene);
    tcase_add_test(tcase, test_unknown_daemons);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("replica");
    tcase_add_checked_fixture(tcase, NULL, close_scene);
    tcase_add_test(tcase, test_a_replica_that_does_not_confirm);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, NULL, close_cluster);
    tcase_add_test(tcase, test_one_master_of_a_cluster);
    suite_add_tcase(suite, tcase);
    return suite;
}
