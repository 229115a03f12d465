/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Disables each command of Redis that the daemon uses, in redis.conf or by the ACL. Then either
 * locks and jobs work, or `rlock doctor` fails and names the command.
 */

#include "tests/lib/fixtures/diagnosis.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/port.h"
#include "tests/lib/real/job.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <ctype.h>
#include <hiredis/hiredis.h>
#include <stdio.h>
#include <sys/stat.h>

Suite *test_disabled_commands_suite(void);

enum { TEXT_CAP = 1024, TTL_MS = 120000, LONGEST_STALL_MS = 40000 };

/* The daemons use a login and database 1, and Redis has a replica where that matters. */
static const struct row {
    const char *command;
    bool is_harmless; /* locks and jobs work without it */
    bool has_replica;
} rows[] = {
    {.command = "AUTH"},
    {.command = "CLIENT", .is_harmless = true},
    {.command = "DEL"},
    {.command = "EVAL"},
    {.command = "EVALSHA"},
    {.command = "EXISTS", .is_harmless = true},
    {.command = "GET"},
    {.command = "INFO", .is_harmless = true},
    {.command = "MGET", .is_harmless = true},
    {.command = "PERSIST"},
    {.command = "PEXPIRE"},
    {.command = "PING", .is_harmless = true},
    {.command = "PTTL"},
    {.command = "PUBLISH"},
    {.command = "PUBSUB", .is_harmless = true},
    {.command = "ROLE", .is_harmless = true, .has_replica = true},
    {.command = "SCRIPT", .is_harmless = true},
    {.command = "SELECT"},
    {.command = "SET"},
    {.command = "SUBSCRIBE"},
    {.command = "TIME"},
    {.command = "TYPE", .is_harmless = true},
    {.command = "WAIT", .has_replica = true},
    {.command = "ZADD"},
    {.command = "ZCARD"},
    {.command = "ZRANGE"},
    {.command = "ZREM"},
};
enum { N_ROWS = sizeof(rows) / sizeof(rows[0]) };

static struct rlockd *other;
static struct redis_server *replica;

/* --- the scene -------------------------------------------------------------------------------- */

static struct rlockd *start_daemon(const char *extra)
{
    char text[TEXT_CAP];
    struct rlockd *rlockd = rlockd_prepare_text("");
    (void)snprintf(text, sizeof(text),
                   "[listen]\nsocket = %s\n[redis]\nurl = unix://rlockd:secret@%s?db=1\n"
                   "failover_pause = 0\n" REDIS_PATIENT "%s",
                   rlockd->socket_path, redis_server_socket(scene.redis), extra);
    rlockd_configure_text(rlockd, text);
    ck_assert_int_eq(chmod(rlockd->conf_path, 0600), 0);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

static bool is_replica_online(void)
{
    return probe_do(scene.probe, "EVAL %s 0",
                    "return redis.call('INFO', 'replication'):match('state=online')") == 1;
}

/* The test's own connection needs some of these commands, so they only get another name. */
static void start_redis(const char *renamed, bool has_replica)
{
    char port[16];
    skip_unless_all_rights();
    scene.clock = shifted_clock_begin();
    scene_follow_waits();
    (void)snprintf(port, sizeof(port), "%d", port_reserve());
    scene.redis = redis_server_start("--rename-command", renamed, "RENAMED", "--bind", "127.0.0.1",
                                     "--port", port, "--repl-diskless-sync-delay", "0", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    probe_do(scene.probe, "ACL SETUSER rlockd on >secret ~* +@all");
    freeReplyObject(redisCommand(scene.probe, "ACL SETUSER rlockd &*")); /* Redis 6.0 has no & */
    probe_do(scene.probe, strcmp(renamed, "SELECT") == 0 ? "RENAMED 1" : "SELECT 1");
    if (has_replica) {
        replica = redis_server_start("--replicaof", "127.0.0.1", port, NULL);
        AWAIT(is_replica_online());
    }
}

static void close_scene(void)
{
    if (other != NULL) {
        rlockd_free(other);
    }
    scene_close();
    redis_server_stop(replica);
}

/* --- the two outcomes ------------------------------------------------------------------------- */

static void await_result(struct client *client, int id)
{
    int64_t end_ms = scene_now_ms() + LONGEST_STALL_MS;
    (void)client_expect_result(client, id);
    ck_assert_int_le(scene_now_ms(), end_ms);
}

static void expect_locks_and_jobs(void)
{
    struct client *holder = scene_client(), *rival = client_open(other->socket_path);
    await_result(rival, client_ask(rival, "lock", "{'key':'ready','wait_ms':null}"));
    await_result(holder, client_ask(holder, "lock", "{'key':'k','wait_ms':null}"));
    for (int ms = 0; ms < 2 * TTL_MS; ms += TTL_MS / 6) {
        scene_pass_ms(TTL_MS / 6);
        (void)client_call(holder, "refresh", "{'key':'k'}");
        (void)client_call(rival, "refresh", "{'key':'ready'}");
    }
    client_expect_error(rival, client_ask(rival, "try_lock", "{'key':'k'}"), 1, "held");
    (void)client_call(holder, "unlock", "{'key':'k'}");
    (void)client_lock(rival, "k");
    ck_assert_int_eq(job_run(scene.rlockd, "backup", "true"), 0);
    job_await_state(other, "backup", "ok");
}

static bool has_word(const char *text, const char *word)
{
    for (const char *at = text; (at = strcasestr(at, word)) != NULL; at++) {
        bool is_quoted = at > text && strchr("'`+", at[-1]) != NULL;
        bool begins = is_quoted || (strncmp(at, word, strlen(word)) == 0 && !isalpha(at[-1]));
        if (begins && !isalpha(at[strlen(word)])) {
            return true;
        }
    }
    return false;
}

/* Whether a problem, or its remedy, names the command. */
static bool doctor_names(const char *command)
{
    struct command *doctor = rlock_start("doctor", "--json", NULL);
    command_expect_end(doctor);
    json_t *report = json_loads(doctor->said, 0, NULL);
    const json_t *findings = json_object_get(report, "findings");
    bool is_named = false;
    for (size_t i = 0; i < json_array_size(findings); i++) {
        char *text = json_dumps(json_array_get(findings, i), 0);
        is_named |= member_is(json_array_get(findings, i), "severity", "problem") &&
                    has_word(text, command);
        free(text);
    }
    json_decref(report);
    return command_wait(doctor) == 1 && is_named;
}

/* Only the keys of the roll call can exist. */
static void expect_nothing_left(void)
{
    redisReply *keys = redisCommand(scene.probe, "KEYS *");
    for (size_t i = 0; i < keys->elements; i++) {
        const char *key = keys->element[i]->str;
        ck_assert_msg(strstr("rlockd:fence rlockd:history rlockd:hosts rlockd:evicted", key) !=
                          NULL,
                      "%s", key);
    }
    freeReplyObject(keys);
}

static void check_row(const struct row *row)
{
    scene.rlockd = start_daemon("[lease]\nlinger = 0\n"); /* so that no lease of doctor stays */
    other = start_daemon("");
    if (row->is_harmless) {
        expect_locks_and_jobs();
    } else {
        AWAIT(doctor_names(row->command));
        expect_nothing_left();
    }
}

/* --- the tests -------------------------------------------------------------------------------- */

START_TEST(test_command_is_renamed)
{
    start_redis(rows[_i].command, rows[_i].has_replica);
    check_row(&rows[_i]);
}
END_TEST

START_TEST(test_command_is_denied)
{
    start_redis("MONITOR", rows[_i].has_replica);
    probe_do(scene.probe, "ACL SETUSER rlockd -%s", rows[_i].command);
    check_row(&rows[_i]);
}
END_TEST

static const struct row cluster_rows[] = {
    {.command = "CLUSTER"},
    {.command = "ASKING", .is_harmless = true}, /* as long as no slot moves */
};

static void close_cluster(void)
{
    scene_close();
    nodes_stop();
}

/* The clock cannot jump here, because the nodes would take each other for dead. */
START_TEST(test_command_of_a_cluster_is_denied)
{
    skip_unless_all_rights();
    for (int i = 0; i < NODES; i++) {
        probe_do(nodes.probes[i], "ACL SETUSER default -%s", cluster_rows[_i].command);
    }
    diagnosis_start_daemon(nodes.url, "mode = cluster\n" REDIS_PATIENT);
    if (!cluster_rows[_i].is_harmless) {
        AWAIT(doctor_names(cluster_rows[_i].command));
        return;
    }
    diagnosis_await_cure();
    AWAIT(job_run(scene.rlockd, "backup", "true") == 0);
    job_await_state(scene.rlockd, "backup", "ok");
}
END_TEST

/* The documented permissions are enough for all suites, so they name every command. */
START_TEST(test_each_permitted_command_has_a_row)
{
    struct command *rights = command_start((const char *[]){"tests/lib/scripts/rights.sh", NULL});
    int n_commands = 0;
    for (char *at = command_line(rights); (at = strchr(at, '+')) != NULL; n_commands++) {
        size_t len = strcspn(++at, "| ");
        bool has_row = false;
        for (int i = 0; i < N_ROWS; i++) {
            has_row |= strlen(rows[i].command) == len && strncasecmp(rows[i].command, at, len) == 0;
        }
        ck_assert_msg(has_row, "no row for %.*s", (int)len, at);
    }
    ck_assert_int_gt(n_commands, 0);
    ck_assert_int_eq(command_wait(rights), 0);
}
END_TEST

static const char *const refused_steps[][3] = {
    {"PEXPIRE", "refresh", "redis: Redis refuses to renew locks ("},
    {"DEL", "unlock", "redis: Redis refuses to release locks ("},
};

START_TEST(test_log_quotes_a_refusal)
{
    start_redis(refused_steps[_i][0], false);
    scene.rlockd = start_daemon("");
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    (void)client_ask(holder, refused_steps[_i][1], "{'key':'k'}");
    AWAIT(rlockd_log_has(scene.rlockd, refused_steps[_i][2]));
    ck_assert(rlockd_log_has(scene.rlockd, "command called from"));
}
END_TEST

START_TEST(test_records_are_denied)
{
    start_redis("MONITOR", false);
    probe_do(scene.probe, "ACL SETUSER rlockd resetkeys ~rlock-* ~rlockd:[^j]*");
    scene.rlockd = start_daemon("[lease]\nprefix = rlock-\n");
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, "\nwrong  jobs cannot be recorded: NOPERM ") != NULL, "%s", said);
    ck_assert_msg(strstr(said, " ACL SETUSER rlockd '~rlockd:*'") != NULL, "%s", said);
    free(said);
}
END_TEST

START_TEST(test_only_the_channels_of_daemons_are_permitted)
{
    start_redis("MONITOR", false);
    skip_unless_redis(scene.probe, 602);
    probe_do(scene.probe, "ACL SETUSER rlockd resetchannels &rlockd:hosts &rlockd:*-*");
    scene.rlockd = start_daemon("");
    diagnosis_await_cure();
}
END_TEST

/* Returns the exit status of doctor for a user who is not allowed to lock the key of its trial. */
static int doctor_with_few_rights(const char *expected)
{
    static const char line[] =
        "install -m 755 \"$(command -v rlock)\" rlock && unset LD_PRELOAD && "
        "setpriv --reuid 65534 --regid 65534 --clear-groups ./rlock doctor";
    struct command *doctor = job_start_line(scene.rlockd, line);
    command_expect(doctor, expected);
    command_expect_end(doctor);
    return command_wait(doctor);
}

START_TEST(test_user_with_few_rights)
{
    skip_unless_root();
    start_redis("MONITOR", false);
    scene.rlockd = start_daemon("[acl]\nallow = * shop/*\n");
    other = start_daemon("");
    other_user_let_in(scene.rlockd->socket_path);
    (void)client_lock(client_open(other->socket_path), "ready");
    (void)client_lock(scene_client(), "also ready");
    AWAIT(probe_n_listening(scene.probe) == 2);
    ck_assert_int_eq(doctor_with_few_rights("\nshared with "), 0);
    probe_do(scene.probe, "ACL SETUSER rlockd -pexpire");
    ck_assert_int_eq(doctor_with_few_rights("refuses PEXPIRE"), 1);
    probe_do(scene.probe, "ACL SETUSER rlockd +pexpire");
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    ck_assert_int_eq(doctor_with_few_rights("OOM command not allowed"), 1);
}
END_TEST

Suite *test_disabled_commands_suite(void)
{
    Suite *suite = suite_create("disabled_commands");
    TCase *tcase = tcase_create("table");
    tcase_add_test(tcase, test_each_permitted_command_has_a_row);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("renamed");
    tcase_add_checked_fixture(tcase, NULL, close_scene);
    tcase_add_loop_test(tcase, test_command_is_renamed, 0, N_ROWS);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("denied");
    tcase_add_checked_fixture(tcase, NULL, close_scene);
    tcase_add_loop_test(tcase, test_command_is_denied, 1, N_ROWS); /* no ACL can deny AUTH */
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("particulars");
    tcase_add_checked_fixture(tcase, NULL, close_scene);
    tcase_add_loop_test(tcase, test_log_quotes_a_refusal, 0, 2);
    tcase_add_test(tcase, test_records_are_denied);
    tcase_add_test(tcase, test_only_the_channels_of_daemons_are_permitted);
    tcase_add_test(tcase, test_user_with_few_rights);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, nodes_start, close_cluster);
    tcase_add_loop_test(tcase, test_command_of_a_cluster_is_denied, 0,
                        sizeof(cluster_rows) / sizeof(cluster_rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
