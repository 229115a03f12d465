/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the log, `rlock ping --redis`, the metrics and a job's message name the cause when a
 * connected Redis refuses new locks. test_replicas.c has the replica that does not confirm.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>

Suite *test_refusing_suite(void);

enum { ROLL_CALL_MS = 10000, LOG_BURST = 10 };

#define BEGINS "refuses new locks"
#define ENDS "accepts new locks again"

static bool redis_refuses(const char *command)
{
    redisReply *reply = redisCommand(scene.probe, command);
    ck_assert_ptr_nonnull(reply);
    bool is_error = reply->type == REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return is_error;
}

/* A directory in place of the snapshot has the effect of a full disk. */
static void break_saving(void)
{
    char path[PATH_MAX];
    redisReply *directory = redisCommand(scene.probe, "CONFIG GET dir");
    snprintf(path, sizeof(path), "%s/dump.rdb", directory->element[1]->str);
    freeReplyObject(directory);
    ck_assert_int_eq(mkdir(path, 0700), 0);
    probe_do(scene.probe, "CONFIG SET save %s", "3600 1");
    probe_do(scene.probe, "BGSAVE");
    AWAIT(redis_refuses("SET unrelated 0"));
}

static void run_endless_script(void)
{
    struct redisContext *other = probe_open(redis_server_socket(scene.redis));
    int is_sent = 0;
    probe_do(scene.probe, "CONFIG SET lua-time-limit 1");
    ck_assert_int_eq(redisAppendCommand(other, "EVAL %s 0", "while true do end"), REDIS_OK);
    while (is_sent == 0) {
        ck_assert_int_eq(redisBufferWrite(other, &is_sent), REDIS_OK);
    }
    AWAIT(redis_refuses("PING"));
    probe_close(other);
}

static const struct cause {
    const char *command; /* causes the refusal; NULL: `begin` does */
    void (*begin)(void);
    const char *repair;
    const char *error;  /* a part of the error of Redis */
    const char *reason; /* the metric's label */
    bool stays_up;      /* Redis still accepts roll calls and renewals */
    int version_min;
} causes[] = {
    {"CONFIG SET maxmemory 1", NULL, "CONFIG SET maxmemory 0", "OOM ", "memory", true, 0},
    {NULL, break_saving, "CONFIG SET stop-writes-on-bgsave-error no", "MISCONF ", "disk", false, 0},
    {"CONFIG SET min-replicas-to-write 1", NULL, "CONFIG SET min-replicas-to-write 0",
     "NOREPLICAS ", "replicas", false, 700},
    {"ACL SETUSER default -set", NULL, "ACL SETUSER default +set", " command", "permission", true,
     0},
    {"ACL SETUSER default -time", NULL, "ACL SETUSER default +time", " command", "permission",
     false, 0},
    {"ACL SETUSER default -evalsha", NULL, "ACL SETUSER default +evalsha", "'evalsha'",
     "permission", false, 0},
    {"ACL SETUSER default resetkeys", NULL, "ACL SETUSER default allkeys", "NOPERM ", "permission",
     false, 0},
    {NULL, run_endless_script, "SCRIPT KILL", "BUSY ", "busy", false, 0},
};

static void begin_refusal(const struct cause *cause)
{
    skip_unless_redis(scene.probe, cause->version_min);
    if (cause->command != NULL) {
        probe_do(scene.probe, cause->command);
    } else {
        cause->begin();
    }
}

static void open_scene(void)
{
    scene_open_with_clock(scene_open, REDIS_PATIENT);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* Frees `whole`. */
static void expect_text(char *whole, const char *part)
{
    ck_assert_msg(strstr(whole, part) != NULL, "no \"%s\" in: %s", part, whole);
    free(whole);
}

static void expect_gauge(const char *reason)
{
    char line[64];
    snprintf(line, sizeof(line), "\nrlockd_redis_refusing{reason=\"%s\"} 1\n", reason);
    expect_text(rlock_says(0, "stats", "--prometheus", NULL), line);
}

static void expect_silent_ping(void)
{
    char *said = rlock_says(0, "ping", "--redis", NULL);
    ck_assert_str_eq(said, "pong\n");
    free(said);
}

static void expect_failing_ping(const char *cause)
{
    expect_text(rlock_says(69, "ping", "--redis", NULL), cause);
    expect_text(rlock_says(69, "ping", "--redis", "--json", NULL), cause);
    ck_assert_int_eq(rlock_status("ping", NULL), 0);
}

/* Runs the image's health check and the DaemonSet's readiness probe. If they fail, an orchestrator
 * can replace the daemon, or stop an upgrade. */
static void expect_probes(bool must_pass)
{
    static const char *const finders[] = {
        "sed -n 's/^ *CMD //p' conf/Containerfile",
        "sed -n '/readinessProbe:/{n;s/.*command: \\(.*\\)}/\\1/p}' conf/kubernetes.yaml",
    };
    /* Both files have the command as a list. */
    static const char script[] = "PATH=${1%/*}:$PATH RLOCK_SOCKET=$2; export RLOCK_SOCKET; "
                                 "eval \"$(eval \"$3\" | sed 's/^.//; s/.$//; s/, / /g')\"";
    for (size_t i = 0; i < sizeof(finders) / sizeof(finders[0]); i++) {
        struct command *probe =
            command_start((const char *[]){"sh", "-c", script, "sh", rlock_program(),
                                           scene.rlockd->socket_path, finders[i], NULL});
        ck_assert_int_eq(command_wait(probe) == 0, must_pass);
    }
}

static void expect_unavailable(struct client *client, const char *key)
{
    int id = client_ask(client, "try_lock", "{'key':'%s'}", key);
    const json_t *data = client_expect_error(client, id, 4, "unavailable");
    /* The libraries would wait without a limit for a stall to end. */
    ck_assert_ptr_null(json_object_get(data, "stall"));
}

/* While Redis rejects the roll call, no attempt is sent, and a request lasts as long as its
 * attempt_timeout_ms. */
static void expect_last_error(int attempt_timeout_ms, const char *part)
{
    struct client *client = scene_client();
    int id =
        client_ask(client, "try_lock", "{'key':'job','attempt_timeout_ms':%d}", attempt_timeout_ms);
    const json_t *data = client_expect_error(client, id, 4, "unavailable");
    expect_text(strdup(member_text(data, "last_error")), part);
    client_close(client);
}

/* --- all keys --------------------------------------------------------------------------------- */

START_TEST(test_an_idle_daemon_reports_the_cause)
{
    const struct cause *cause = &causes[_i];
    begin_refusal(cause);
    shifted_clock_jump_ms(scene.clock, ROLL_CALL_MS); /* an endless script keeps Redis busy */
    AWAIT(scene_stat("redis_refusing") == 1);
    ck_assert_int_eq(scene_stat("attempts"), 0);
    ck_assert(rlockd_log_has(scene.rlockd, cause->error));
    expect_gauge(cause->reason);

    /* The daemon's registration expires if Redis rejects the roll calls. */
    shifted_clock_jump_ms(scene.clock, RLOCKD_TTL_MS);
    AWAIT(scene_stat("redis_up") == cause->stays_up);
    expect_failing_ping(cause->error);
    expect_probes(cause->stays_up);
    expect_last_error(cause->stays_up ? AWAIT_MS_MAX : 1, cause->error);

    probe_do(scene.probe, cause->repair);
    AWAIT(scene_stat("redis_refusing") == 0 && scene_stat("stalled") == 0);
    expect_silent_ping();
    expect_probes(true);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, BEGINS), 1);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, ENDS), 1);
    ck_assert_int_eq(rlock_status("run", "job", "true", NULL), 0);
}
END_TEST

/* This refusal does not end by itself, so a rollout must stop at the first node. */
START_TEST(test_hidden_evictions_fail_the_probes)
{
    (void)client_lock(scene_client(), "held");
    probe_do(scene.probe, "CONFIG SET maxmemory 100mb");
    probe_do(scene.probe, "CONFIG SET maxmemory-policy volatile-lru");
    probe_do(scene.probe, "ACL SETUSER default -info +info|memory");
    scene_pace_clock();
    AWAIT(scene_stat("redis_refusing") == 1);
    expect_probes(false);
}
END_TEST

/* No roll call becomes due while the clock stands still. */
START_TEST(test_a_failed_request_reveals_the_cause)
{
    const struct cause *cause = &causes[_i];
    struct client *client = scene_client();
    (void)client_lock(client, "held");
    begin_refusal(cause);
    scene_stop_clock();
    expect_unavailable(client, "job");
    AWAIT(scene_stat("redis_refusing") == 1);
    expect_gauge(cause->reason);
    expect_failing_ping(cause->error);
    ck_assert(rlockd_log_has(scene.rlockd, cause->error));

    scene_start_clock();
    probe_do(scene.probe, cause->repair);
    AWAIT(scene_stat("redis_refusing") == 0);
    AWAIT(rlock_status("ping", "--redis", NULL) == 0);
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

/* The daemon still counts on its registration, so it must not assume a loss of data. */
START_TEST(test_requests_name_the_error_of_the_roll_call)
{
    struct client *client = scene_client();
    (void)client_lock(client, "registration");
    client_call(client, "unlock", "{'key':'registration'}");
    break_saving();
    scene_pass_ms(ROLL_CALL_MS);
    AWAIT(scene_stat("redis_refusing") == 1);
    expect_last_error(1, "Redis refuses this daemon's commands: MISCONF ");
    (void)client_ask_lock(client, "wanted");
    expect_text(rlock_says(0, "list", "--json", NULL), "MISCONF ");
    probe_do(scene.probe, "CONFIG SET stop-writes-on-bgsave-error no");
}
END_TEST

START_TEST(test_the_log_is_limited)
{
    struct client *client = scene_client();
    char key[16];
    (void)client_lock(client, "held");
    scene_stop_clock();
    for (int i = 0; i < 2 * LOG_BURST; i++) {
        snprintf(key, sizeof(key), "k%d", i);
        probe_do(scene.probe, "CONFIG SET maxmemory 1");
        expect_unavailable(client, "job");
        AWAIT(scene_stat("redis_refusing") == 1);
        probe_do(scene.probe, "CONFIG SET maxmemory 0");
        (void)client_lock(client, key);
        client_call(client, "unlock", "{'key':'%s'}", key);
        AWAIT(scene_stat("redis_refusing") == 0);
    }
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, BEGINS), LOG_BURST);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, ENDS), LOG_BURST);

    /* A refusal that lasts is logged when the limit allows it. */
    client_call(client, "unlock", "{'key':'held'}");
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    for (int i = 0; i < 2; i++) {
        expect_unavailable(client, "job");
        AWAIT(scene_stat("redis_refusing") == 1);
        scene_pass_ms(30000);
    }
    AWAIT(rlockd_log_count(scene.rlockd, BEGINS) == LOG_BURST + 1);
}
END_TEST

START_TEST(test_an_outage_replaces_the_refusal)
{
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    scene_pass_ms(ROLL_CALL_MS);
    AWAIT(scene_stat("redis_refusing") == 1);
    redis_server_kill(scene.redis);
    AWAIT(scene_stat("redis_refusing") == 0);
    ck_assert(!rlockd_log_has(scene.rlockd, ENDS));
    redis_server_restart(scene.redis);
    AWAIT(rlockd_log_has(scene.rlockd, ENDS));
}
END_TEST

/* --- one key ---------------------------------------------------------------------------------- */

static const char *const faults_of_one_key[] = {
    "LPUSH bad item",
    "ACL SETUSER default resetkeys ~rlockd:* ~good*",
};

START_TEST(test_one_key_is_no_refusal)
{
    struct client *client = scene_client();
    (void)client_lock(client, "good0");
    probe_do(scene.probe, faults_of_one_key[_i]);
    for (int i = 0; i < 20; i++) {
        expect_unavailable(client, "bad");
    }
    (void)client_lock(client, "good"); /* Redis has answered the checks before this */
    ck_assert_int_eq(scene_stat("redis_refusing"), 0);
    ck_assert(!rlockd_log_has(scene.rlockd, BEGINS));
    ck_assert(!probe_has(scene.probe, "rlockd:check"));
    expect_silent_ping();
}
END_TEST

/* The daemon's own keys work, so only a failed request reveals this. */
START_TEST(test_an_acl_without_the_keys_of_locks)
{
    struct client *client = scene_client();
    if (_i == 1) {
        (void)client_lock(client, "earlier");
    }
    probe_do(scene.probe, "ACL SETUSER default resetkeys ~rlockd:* ~other:*");
    expect_unavailable(client, "job");
    AWAIT(scene_stat("redis_refusing") == 1);
    expect_gauge("permission");
    expect_failing_ping("NOPERM ");
    probe_do(scene.probe, "ACL SETUSER default allkeys");
    AWAIT(scene_stat("redis_refusing") == 0);
}
END_TEST

/* --- a cluster -------------------------------------------------------------------------------- */

START_TEST(test_one_master_is_full)
{
    char conf[512], good[NODES_KEY_CAP], bad[NODES_KEY_CAP], sentence[64];
    nodes_start();
    scene.rlockd = rlockd_prepare_text("");
    snprintf(conf, sizeof(conf),
             "[listen]\nsocket = %s\n"
             "[redis]\nmode = cluster\nurl = %s\nfailover_pause = 0\n" REDIS_PATIENT,
             scene.rlockd->socket_path, nodes.url);
    rlockd_configure_text(scene.rlockd, conf);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    struct client *client = scene_client();
    (void)client_lock(client, nodes_key(2, 0, bad));

    probe_do(nodes.probes[2], "CONFIG SET maxmemory 1");
    expect_unavailable(client, nodes_key(2, 1, bad));
    AWAIT(scene_stat("redis_refusing") == 1);
    (void)client_lock(client, nodes_key(1, 0, good));
    snprintf(sentence, sizeof(sentence), ":%d " BEGINS " (OOM ", nodes.ports[2]);
    expect_failing_ping(sentence);

    probe_do(nodes.probes[2], "CONFIG SET maxmemory 0");
    AWAIT(scene_stat("redis_refusing") == 0);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, BEGINS), 1);
}
END_TEST

static void close_cluster(void)
{
    scene_close();
    nodes_stop();
}

Suite *test_refusing_suite(void)
{
    enum {
        N_CAUSES = sizeof(causes) / sizeof(causes[0]),
        N_FAULTS = sizeof(faults_of_one_key) / sizeof(faults_of_one_key[0]),
    };
    Suite *suite = suite_create("system: refusing");
    TCase *tcase = scene_case(suite, "idle daemon", open_scene);
    tcase_add_loop_test(tcase, test_an_idle_daemon_reports_the_cause, 0, N_CAUSES);
    tcase_add_test(tcase, test_hidden_evictions_fail_the_probes);

    tcase = scene_case(suite, "requests", open_scene);
    tcase_add_loop_test(tcase, test_a_failed_request_reveals_the_cause, 0, N_CAUSES);
    tcase_add_test(tcase, test_requests_name_the_error_of_the_roll_call);
    tcase_add_test(tcase, test_the_log_is_limited);
    tcase_add_test(tcase, test_an_outage_replaces_the_refusal);
    tcase_add_loop_test(tcase, test_an_acl_without_the_keys_of_locks, 0, 2);
    tcase_add_loop_test(tcase, test_one_key_is_no_refusal, 0, N_FAULTS);

    tcase = tcase_create("a cluster");
    tcase_add_checked_fixture(tcase, NULL, close_cluster);
    tcase_set_timeout(tcase, 600);
    tcase_add_test(tcase, test_one_master_is_full);
    suite_add_tcase(suite, tcase);
    return suite;
}
