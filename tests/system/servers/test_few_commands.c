/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a Redis that forbids some commands, as managed services do: it works
 * without those that only help, and says so. The commands are disabled by renaming them;
 * tests/unit/store/test_handshake.c has more answers.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"

#include <stdio.h>

Suite *test_few_commands_suite(void);

/* The expected warnings at the start. */
static const struct few_row {
    const char *command, *said;
} few_rows[] = {
    {"INFO",
     "the server does not allow INFO (the daemon cannot warn if Redis can lose or evict locks)"},
    {"CLIENT", "the server does not allow CLIENT (a delayed command from a broken connection can "
               "keep a key locked for its ttl)"},
    {"SCRIPT", "the server does not allow SCRIPT (each command carries its script)"},
    {"ROLE", NULL},
    {"SELECT", NULL},
    {"TYPE", NULL},
    {"PUBSUB", NULL},
};
enum { FEW_ROWS = sizeof(few_rows) / sizeof(few_rows[0]) };

/* The lock goes to another client, then to another host, also over a new connection. */
static void few_expect_locks(void)
{
    struct rlockd *other = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
    struct client *holder = scene_client(), *next = scene_client();
    struct client *far = client_open(other->socket_path);
    AWAIT(scene_stat("redis_up") == 1 && client_stat(far, "redis_up") == 1);
    int64_t fence = client_lock(holder, "k");
    int id = client_ask_lock(next, "k");
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert_int_gt(member_int(client_expect_result(next, id), "fence"), fence);
    int far_id = client_ask_lock(far, "k");
    client_call(next, "refresh", "{'key':'k'}");
    client_call(next, "unlock", "{'key':'k'}");
    (void)client_expect_result(far, far_id);
    ck_assert_str_eq(member_text(client_call(next, "inspect", "{'key':'k'}"), "state"),
                     "elsewhere");
    client_call(next, "force_unlock", "{'key':'k'}");
    client_close(far);
    rlockd_free(other);
}

START_TEST(test_one_is_missing)
{
    const struct few_row *row = &few_rows[_i];
    scene.redis = redis_server_start("--rename-command", row->command, "", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
    few_expect_locks();
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "does not allow"), row->said != NULL);
    ck_assert(row->said == NULL || rlockd_log_has(scene.rlockd, row->said));
}
END_TEST

START_TEST(test_all_are_missing)
{
    scene.redis = redis_server_start("--rename-command", "INFO", "", "--rename-command", "CLIENT",
                                     "", "--rename-command", "SCRIPT", "", "--rename-command",
                                     "ROLE", "", "--rename-command", "SELECT", "", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
    few_expect_locks();
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "does not allow"), 1);
}
END_TEST

/* INFO and ROLE are not allowed, so only the error of a write shows that this is a replica. */
START_TEST(test_a_replica_is_found_out)
{
    char port[8];
    snprintf(port, sizeof(port), "%d", port_reserve());
    scene.redis = redis_server_start("--rename-command", "INFO", "", "--rename-command", "ROLE", "",
                                     "--replicaof", "127.0.0.1", port, NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4, "unavailable");
    AWAIT(rlockd_log_has(scene.rlockd, "Redis has become a replica"));
}
END_TEST

/* No command is repeated because of this. */
START_TEST(test_scripts_are_sent_whole)
{
    scene.redis = redis_server_start("--rename-command", "SCRIPT", "", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), REDIS_PATIENT);
    (void)client_lock(scene_client(), "k");
    ck_assert_int_eq(probe_do(scene.probe, "EXISTS k"), 1);
    /* Only the handshake has used digests, to ask for each script. */
    ck_assert_int_eq(probe_digest_calls(scene.probe), N_SCRIPTS);
}
END_TEST

/* Another database means another lock, so the daemon must not use the wrong one. */
START_TEST(test_another_database)
{
    scene.redis = redis_server_start("--rename-command", "SELECT", "", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    char text[512];
    scene.rlockd = rlockd_prepare_text("");
    snprintf(text, sizeof(text), "[listen]\nsocket = %s\n[redis]\nurl = unix://%s?db=3\n",
             scene.rlockd->socket_path, redis_server_socket(scene.redis));
    rlockd_configure_text(scene.rlockd, text);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    AWAIT(rlockd_log_has(scene.rlockd, "ERR unknown command"));
    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 4, "unavailable");
}
END_TEST

Suite *test_few_commands_suite(void)
{
    Suite *suite = suite_create("system: few commands");
    TCase *tcase = scene_case(suite, "few commands", NULL);
    tcase_add_loop_test(tcase, test_one_is_missing, 0, FEW_ROWS);
    tcase_add_test(tcase, test_all_are_missing);
    tcase_add_test(tcase, test_a_replica_is_found_out);
    tcase_add_test(tcase, test_scripts_are_sent_whole);
    tcase_add_test(tcase, test_another_database);
    return suite;
}
