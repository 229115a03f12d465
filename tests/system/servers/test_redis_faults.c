/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a real Redis that refuses commands or has unexpected content: the effect on
 * holders and on waiting clients. test_retry.c and test_lease.c have slow and absent servers.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_redis_faults_suite(void);

static void faults_open(void)
{
    scene_open_with_clock(scene_open, REDIS_PATIENT "reconnect_min = 10ms\nreconnect_max = 50ms\n");
    /* The subscription causes a roll call, which must not be the first to meet a test's fault. */
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* Everybody but this probe. */
static void faults_kill_connections(void)
{
    int64_t connects = scene_stat("redis_failures");
    probe_do(scene.probe, "CLIENT KILL TYPE normal SKIPME yes");
    AWAIT(scene_stat("redis_failures") > connects);
}

/* One attempt fails, and last_error contains `text`. */
static void faults_expect_unavailable(const char *key, const char *text)
{
    struct client *client = scene_client();
    json_t *data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'%s'}", key),
                                       4, "unavailable");
    ck_assert_msg(strstr(member_text(data, "last_error"), text) != NULL, "expected %s, got %s",
                  text, member_text(data, "last_error"));
    client_close(client);
}

static void faults_expect_why(struct client *client, const char *method, const char *why)
{
    int id = client_ask(client, method, "{'key':'k'}");
    ck_assert_str_eq(member_text(client_expect_error(client, id, 4, "unavailable"), "why"), why);
}

START_TEST(test_scripts_flushed)
{
    struct client *client = scene_client();
    for (int i = 0; i < 200; i++) {
        if (i % 20 == 0) {
            probe_do(scene.probe, "SCRIPT FLUSH");
        }
        client_call(client, "lock", "{'key':'k%d'}", i); /* a new key never lingers */
        if (i % 20 == 10) {
            probe_do(scene.probe, "SCRIPT FLUSH");
        }
        client_call(client, "unlock", "{'key':'k%d'}", i);
    }
    (void)client_lock(client, "k");
    probe_do(scene.probe, "SCRIPT FLUSH");
    client_call(client, "refresh", "{'key':'k'}");
}
END_TEST

/* Valkey 9.2 refuses SCRIPT LOAD while it is full. Any server does so if that command is really a
 * write with as many arguments. */
#define FAULTS_FULL "maxmemory 1\nrename-command SCRIPT REAL-SCRIPT\nrename-command DECRBY SCRIPT\n"

static char faults_conf_path[SCRATCH_PATH_CAP];

static void faults_configure_redis(const char *text)
{
    FILE *conf = fopen(faults_conf_path, "we");
    ck_assert_ptr_nonnull(conf);
    ck_assert_int_ge(fputs(text, conf), 0);
    ck_assert_int_eq(fclose(conf), 0);
}

static void faults_open_configurable(void)
{
    (void)scratch_path(faults_conf_path, "redis.conf");
    faults_configure_redis("");
    scene.redis = redis_server_start("--include", faults_conf_path, NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
}

/* Each kind of lock has its own scripts. */
static const char *const faults_kinds[] = {"", ",'mode':'shared'", ",'limit':3"};

START_TEST(test_full_redis_restarts_without_scripts)
{
    struct client *holder = scene_client();
    client_call(holder, "lock", "{'key':'k'%s}", faults_kinds[_i]);
    probe_do(scene.probe, "SAVE");
    probe_close(scene.probe);
    faults_configure_redis(FAULTS_FULL);
    redis_server_restart(scene.redis);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    AWAIT(scene_stat("redis_connects") == 2 && scene_stat("redis_up") == 1);
    client_call(holder, "refresh", "{'key':'k'}");
    AWAIT(scene_stat("recovering") == 0);
    faults_expect_unavailable("other", "OOM ");

    probe_do(scene.probe, "REAL-SCRIPT FLUSH");
    client_call(holder, "refresh", "{'key':'k'}");
    client_call(holder, "jobs", "{}");
    ck_assert_str_eq(member_text(client_call(holder, "inspect", "{'key':'other'}"), "state"),
                     "free");
    client_call(holder, "unlock", "{'key':'k'}");
    AWAIT(!probe_has(scene.probe, "k"));
    ck_assert_int_eq(scene_stat("lost"), 0);

    probe_do(scene.probe, "CONFIG SET maxmemory 0");
    (void)client_lock(holder, "other");
    ck_assert(!rlockd_log_has(scene.rlockd, "does not allow"));
}
END_TEST

START_TEST(test_key_of_another_type)
{
    struct client *client = scene_client();
    json_t *data;
    int id;
    probe_do(scene.probe, "LPUSH k a b c");
    faults_expect_unavailable("k", "WRONGTYPE");
    id = client_ask(client, "lock", "{'key':'k','wait_ms':null}"); /* waiting would not help */
    data = client_expect_error(client, id, 4, "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "WRONGTYPE"));
    ck_assert_str_eq(member_text(data, "why"), "not_a_lock");
    ck_assert_int_eq(probe_do(scene.probe, "LLEN k"), 3);
}
END_TEST

/* The daemon's user in Redis loses rights: to call scripts, and to write in scripts. */
START_TEST(test_rights_are_taken_away)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    probe_do(scene.probe, "ACL SETUSER default -evalsha");
    faults_expect_unavailable("other", "NOPERM");
    probe_do(scene.probe, "ACL SETUSER default +@all -set");
    faults_expect_unavailable("other", " script"); /* the text depends on the version */
    client_call(client, "refresh", "{'key':'k'}"); /* which needs no SET */
    probe_do(scene.probe, "ACL SETUSER default +@all");
    (void)client_lock(client, "other");
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

START_TEST(test_why_of_each_method)
{
    struct client *client = scene_client();
    (void)client_lock(client, "held");
    probe_do(scene.probe, "ACL SETUSER default -evalsha -eval");
    faults_expect_why(client, "try_lock", "redis_denied");
    faults_expect_why(client, "inspect", "redis_denied");
    faults_expect_why(client, "job", "redis_denied");

    /* The libraries would report a lost lock. */
    int id = client_ask(client, "unlock", "{'key':'held','at_least_ms':3600000}");
    ck_assert_ptr_null(json_object_get(client_expect_error(client, id, 4, "unavailable"), "why"));
    probe_do(scene.probe, "ACL SETUSER default +@all");
}
END_TEST

static bool faults_has_last_error(struct client *client, const char *failure)
{
    (void)client_ask(client, "lock", "{'key':'k','wait_ms':20}");
    const json_t *error = json_object_get(client_message(client), "error");
    ck_assert_str_eq(member_text(error, "message"), "timed out waiting for the lock");
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "why"), "outage");
    return member_is(json_object_get(error, "data"), "last_error", failure);
}

/* The user of a library sees only the message and last_error, so these name Redis and its address,
 * and no parameter of the protocol. */
START_TEST(test_outage_is_named)
{
    char failure[256];
    snprintf(failure, sizeof(failure), "cannot connect to Redis at %s (connection refused)",
             redis_server_socket(scene.redis));
    redis_server_kill(scene.redis);
    AWAIT(rlockd_log_has(scene.rlockd, failure));
    /* That line can be the subscription's, while the link for commands has reached the dying
     * server, and has not tried again yet. */
    struct client *client = scene_client();
    AWAIT(faults_has_last_error(client, failure));
    redis_server_restart(scene.redis);
}
END_TEST

START_TEST(test_redis_is_full)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    probe_do(scene.probe, "CONFIG SET maxclients 1"); /* which this probe is */
    faults_kill_connections();
    AWAIT(rlockd_log_has(scene.rlockd, "ERR max number of clients reached"));
    faults_expect_unavailable("other", "ERR max number of clients reached");
    probe_do(scene.probe, "CONFIG SET maxclients 100");
    AWAIT(scene_stat("redis_up") == 1);
    client_call(client, "unlock", "{'key':'k'}");
    (void)client_lock(client, "other");
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

START_TEST(test_held_key_becomes_another_type)
{
    struct client *client = scene_client();
    scene_stop_clock();
    (void)client_lock(client, "k");
    probe_do(scene.probe, "DEL k");
    probe_do(scene.probe, "LPUSH k a b c");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), "taken");
    ck_assert_int_eq(probe_do(scene.probe, "LLEN k"), 3);
}
END_TEST

START_TEST(test_out_of_memory)
{
    struct client *client = scene_client();
    (void)client_lock(client, "k");
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    faults_expect_unavailable("other", "OOM");
    client_call(client, "refresh", "{'key':'k'}"); /* what is held can be kept, */
    client_call(client, "unlock", "{'key':'k'}");  /* and given back */
    ck_assert(!probe_has(scene.probe, "k"));
    probe_do(scene.probe, "CONFIG SET maxmemory 0");
    (void)client_lock(client, "other");
}
END_TEST

START_TEST(test_not_enough_replicas)
{
    struct client *client = scene_client(), *waiter = scene_client();
    int id;
    skip_unless_redis(scene.probe, 700);
    scene_pace_clock();
    client_lock(client, "k");
    probe_do(scene.probe, "CONFIG SET min-replicas-to-write 1");
    faults_expect_unavailable("other", "NOREPLICAS");
    id = client_ask_lock(waiter, "other");
    scene_pass_ms(2 * RLOCKD_RENEWAL_MS);
    client_expect_notice(client, "at_risk"); /* its renewals fail, too */
    probe_do(scene.probe, "CONFIG SET min-replicas-to-write 0");
    client_expect_notice(client, "safe");
    client_expect_result(waiter, id);
    ck_assert_int_eq(scene_stat("lost"), 0);
}
END_TEST

START_TEST(test_not_enough_replicas_for_too_long)
{
    struct client *client = scene_client();
    skip_unless_redis(scene.probe, 700);
    scene_pace_clock();
    client_lock(client, "k");
    probe_do(scene.probe, "CONFIG SET min-replicas-to-write 1");
    scene_pass_ms(2 * RLOCKD_RENEWAL_MS);
    client_expect_notice(client, "at_risk");
    scene_pass_ms(RLOCKD_RENEWAL_MS);
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), "expired");
}
END_TEST

START_TEST(test_connection_killed)
{
    struct client *client = scene_client();
    int64_t fence = member_int(client_call(client, "lock", "{'key':'k','ttl_ms':20000}"), "fence");
    int64_t renewals = scene_stat("renewals");
    for (int i = 0; i < 5; i++) {
        faults_kill_connections();
        AWAIT(scene_stat("redis_up") == 1);
    }
    AWAIT(scene_stat("renewals") > renewals); /* at once, not after its interval */
    AWAIT(probe_ttl_ms(scene.probe, "k") > 15000);
    ck_assert_int_eq(member_int(client_call(client, "unlock", "{'key':'k'}"), "fence"), fence);
}
END_TEST

START_TEST(test_connection_killed_with_waiters)
{
    struct client *client = scene_client();
    int id;
    probe_do(scene.probe, "SET k foreign PX 600000");
    id = client_ask(client, "lock",
                    "{'key':'k','retry':{'interval_ms':600000,'max':null},'wait_ms':null}");
    AWAIT(scene_stat("attempts_held") >= 1);
    probe_do(scene.probe, "DEL k");
    faults_kill_connections();
    client_expect_result(client, id); /* the daemon tries at once after a reconnect */
}
END_TEST

START_TEST(test_password_asked_for)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','ttl_ms':60000}");
    probe_do(scene.probe, "CONFIG SET requirepass geheim");
    faults_kill_connections();
    AWAIT(scene_stat("redis_failures") >= 2);
    faults_expect_unavailable("other", "NOAUTH");
    probe_do(scene.probe, "CONFIG SET requirepass %s", "");
    AWAIT(scene_stat("redis_up") == 1);
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* Replaces the file by a new one, as an administrator does. */
static void faults_write_password(const char *path, const char *password)
{
    char fresh[SCRATCH_PATH_CAP];
    FILE *file = fopen(scratch_path(fresh, "fresh"), "we");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "%s\n", password);
    fclose(file);
    ck_assert_int_eq(chmod(fresh, 0600), 0);
    ck_assert_int_eq(rename(fresh, path), 0);
}

/* Another daemon on the same Redis, with its password in a file. */
static struct rlockd *faults_start_with_password_at(const char *path, const char *password)
{
    char extra[3 * SCRATCH_PATH_CAP];
    faults_write_password(path, password);
    snprintf(extra, sizeof(extra), REDIS_PATIENT "reconnect_max = 100ms\npassword_file = %s\n",
             path);
    return rlockd_start(redis_server_socket(scene.redis), extra);
}

static struct rlockd *faults_start_with_password(const char *password)
{
    char path[SCRATCH_PATH_CAP];
    return faults_start_with_password_at(scratch_path(path, "password"), password);
}

/* Both connections of the only daemon that has the password are broken, and made again. */
static void faults_reconnect(struct client *client)
{
    int64_t connects = client_stat(client, "redis_connects");
    probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
    probe_do(scene.probe, "CLIENT KILL TYPE normal SKIPME yes");
    AWAIT(client_stat(client, "redis_connects") > connects && client_stat(client, "redis_up") == 1);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

static int faults_log_count(const struct rlockd *rlockd, const char *text)
{
    char *log = rlockd_log(rlockd);
    int n = 0;
    for (const char *at = log; (at = strstr(at, text)) != NULL; at++) {
        n++;
    }
    free(log);
    return n;
}

/* The file is read again for each of the two connections. If it cannot be read, the last password
 * is used, and one line in the log says so. */
START_TEST(test_password_file_is_replaced)
{
    char path[SCRATCH_PATH_CAP];
    struct rlockd *rlockd;
    struct client *client;
    probe_do(scene.probe, "CONFIG SET requirepass geheim");
    rlockd = faults_start_with_password_at(scratch_path(path, "password"), "geheim");
    client = client_open(rlockd->socket_path);
    AWAIT(client_stat(client, "redis_up") == 1);
    (void)client_lock(client, "k");

    faults_write_password(path, "neu");
    probe_do(scene.probe, "CONFIG SET requirepass neu");
    faults_reconnect(client);
    ck_assert_int_eq(faults_log_count(rlockd, "password_file"), 0);
    ck_assert_int_eq(remove(path), 0);
    faults_reconnect(client);
    faults_reconnect(client);
    ck_assert_int_eq(faults_log_count(rlockd, "password_file must name a file that exists"), 1);
    faults_write_password(path, "neuer");
    probe_do(scene.probe, "CONFIG SET requirepass neuer");
    faults_reconnect(client);
    ck_assert_int_eq(remove(path), 0);
    faults_reconnect(client);
    ck_assert_int_eq(faults_log_count(rlockd, "password_file must name a file that exists"), 2);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert(!rlockd_log_has(rlockd, "geheim") && !rlockd_log_has(rlockd, "neu"));
    client_close(client);
    probe_do(scene.probe, "CONFIG SET requirepass %s", "");
    rlockd_free(rlockd);
}
END_TEST

/* A reload names another file, which is then used for both connections. */
START_TEST(test_password_is_reloaded)
{
    char path[SCRATCH_PATH_CAP], extra[3 * SCRATCH_PATH_CAP];
    struct rlockd *rlockd = faults_start_with_password("verraten");
    struct client *client = client_open(rlockd->socket_path);
    probe_do(scene.probe, "CONFIG SET requirepass neu");
    AWAIT(client_stat(client, "redis_failures") >= 1);
    faults_write_password(scratch_path(path, "other"), "neu");
    snprintf(extra, sizeof(extra), REDIS_PATIENT "reconnect_max = 100ms\npassword_file = %s\n",
             path);
    rlockd_configure(rlockd, redis_server_socket(scene.redis), extra);
    rlockd_signal(rlockd, SIGHUP);
    AWAIT(client_stat(client, "redis_up") == 1);
    faults_reconnect(client);
    (void)client_lock(client, "k");
    client_close(client);
    probe_do(scene.probe, "CONFIG SET requirepass %s", "");
    rlockd_free(rlockd);
}
END_TEST

START_TEST(test_password_from_a_file)
{
    struct rlockd *right, *wrong;
    struct client *client;
    json_t *data;
    probe_do(scene.probe, "CONFIG SET requirepass geheim");
    right = faults_start_with_password("geheim");
    (void)client_lock(client_open(right->socket_path), "k");
    wrong = faults_start_with_password("verraten");
    client = client_open(wrong->socket_path);
    AWAIT(client_stat(client, "redis_failures") >= 1);
    data = client_expect_error(client, client_ask(client, "try_lock", "{'key':'m'}"), 4,
                               "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "WRONGPASS"));
    ck_assert_str_eq(member_text(data, "why"), "redis_denied");
    ck_assert_ptr_null(strstr(member_text(data, "last_error"), "verraten"));
    ck_assert(!rlockd_log_has(wrong, "verraten"));
    ck_assert(!rlockd_log_has(right, "geheim"));
    probe_do(scene.probe, "CONFIG SET requirepass %s", "");
    rlockd_free(wrong);
    rlockd_free(right);
}
END_TEST

START_TEST(test_replica_is_refused)
{
    struct client *client = scene_client();
    client_call(client, "lock", "{'key':'k','ttl_ms':60000}");
    probe_do(scene.probe, "REPLICAOF 127.0.0.1 %d", port_reserve()); /* no server listens there */
    /* The error of Redis, or the daemon's own words if a roll call has noticed the change first. */
    faults_expect_unavailable("other", "replica");
    client_expect_nothing(client); /* a reply of a replica does not confirm a lease */
    faults_kill_connections();
    AWAIT(scene_stat("redis_failures") >= 3);
    ck_assert_int_eq(scene_stat("redis_up"), 0);
    probe_do(scene.probe, "REPLICAOF NO ONE");
    AWAIT(scene_stat("redis_up") == 1);
    client_call(client, "unlock", "{'key':'k'}");
}
END_TEST

/* Such a replica accepts every write, so only the next roll call reveals it, or ROLE after it. */
START_TEST(test_writable_replica_is_refused)
{
    scene_stop_clock();
    if (_i == 1) {
        probe_do(scene.probe, "ACL SETUSER default -info");
    }
    probe_do(scene.probe, "CONFIG SET replica-read-only no");
    probe_do(scene.probe, "REPLICAOF 127.0.0.1 %d", port_reserve());
    probe_do(scene.probe, "PUBLISH rlockd:hosts hosts"); /* causes a roll call */
    AWAIT(rlockd_log_has(scene.rlockd, "Redis has become a replica"));
    scene_start_clock();
    faults_expect_unavailable("k", "replica");
    ck_assert(!probe_has(scene.probe, "k"));
    probe_do(scene.probe, "REPLICAOF NO ONE");
    client_lock(scene_client(), "k");
}
END_TEST

static bool faults_is_busy(void)
{
    redisReply *reply = redisCommand(scene.probe, "EXISTS k");
    bool is_busy = reply->type == REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return is_busy;
}

START_TEST(test_busy)
{
    struct redisContext *busy = probe_open(redis_server_socket(scene.redis));
    struct client *client = scene_client(), *waiter = scene_client();
    int id;
    client_lock(client, "k");
    probe_do(scene.probe, "CONFIG SET lua-time-limit 50");
    probe_post(busy, "EVAL 'while true do end' 0");
    AWAIT(faults_is_busy());
    scene_pace_clock();
    shifted_clock_jump_ms(scene.clock, 2 * RLOCKD_RENEWAL_MS); /* Redis is busy */
    client_expect_notice(client, "at_risk");
    id = client_ask_lock(waiter, "other");
    probe_do(scene.probe, "SCRIPT KILL");
    client_expect_notice(client, "safe");
    client_expect_result(waiter, id);
    probe_close(busy);
}
END_TEST

START_TEST(test_evicting_redis_when_strict)
{
    struct rlockd *strict, *lenient;
    struct client *client;
    probe_do(scene.probe, "CONFIG SET maxmemory-policy allkeys-lru");
    probe_do(scene.probe, "CONFIG SET maxmemory 1gb");
    probe_do(scene.probe, "CONFIG SET appendonly yes");
    lenient = rlockd_start(redis_server_socket(scene.redis), "");
    client = client_open(lenient->socket_path);
    (void)client_lock(client, "k");
    strict =
        rlockd_start(redis_server_socket(scene.redis), "strict = yes\nreconnect_max = 100ms\n");
    client = client_open(strict->socket_path);
    AWAIT(client_stat(client, "redis_failures") >= 2);
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'m'}"), 4, "unavailable");
    probe_do(scene.probe, "CONFIG SET maxmemory-policy noeviction");
    AWAIT(client_stat(client, "redis_up") == 1);
    rlockd_free(strict);
    rlockd_free(lenient);
}
END_TEST

Suite *test_redis_faults_suite(void)
{
    Suite *suite = suite_create("system: redis faults");
    TCase *tcase = scene_case(suite, "redis faults", faults_open);
    tcase_add_test(tcase, test_scripts_flushed);
    tcase_add_test(tcase, test_key_of_another_type);
    tcase_add_test(tcase, test_rights_are_taken_away);
    tcase_add_test(tcase, test_why_of_each_method);
    tcase_add_test(tcase, test_outage_is_named);
    tcase_add_test(tcase, test_redis_is_full);
    tcase_add_test(tcase, test_held_key_becomes_another_type);
    tcase_add_test(tcase, test_out_of_memory);
    tcase_add_test(tcase, test_not_enough_replicas);
    tcase_add_test(tcase, test_not_enough_replicas_for_too_long);
    tcase_add_test(tcase, test_connection_killed);
    tcase_add_test(tcase, test_connection_killed_with_waiters);
    tcase_add_test(tcase, test_password_asked_for);
    tcase_add_test(tcase, test_password_from_a_file);
    tcase_add_test(tcase, test_password_file_is_replaced);
    tcase_add_test(tcase, test_password_is_reloaded);
    tcase_add_test(tcase, test_replica_is_refused);
    tcase_add_loop_test(tcase, test_writable_replica_is_refused, 0, 2);
    tcase_add_test(tcase, test_busy);
    tcase_add_test(tcase, test_evicting_redis_when_strict);
    tcase = scene_case(suite, "full redis", faults_open_configurable);
    tcase_add_loop_test(tcase, test_full_redis_restarts_without_scripts, 0,
                        sizeof(faults_kinds) / sizeof(faults_kinds[0]));
    return suite;
}
