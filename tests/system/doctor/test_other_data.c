/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `rlock doctor` advises a prefix exactly if the database has other data and no prefix
 * is set.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>

Suite *test_other_data_suite(void);

static void expect_advice(const struct rlockd *rlockd, bool is_wanted)
{
    struct command *doctor = rlock_start("doctor", "--socket", rlockd->socket_path, NULL);
    command_expect_end(doctor);
    const char *said = doctor->said;
    bool has_advice = strstr(said, " has other data, and no prefix") != NULL;
    ck_assert_msg(strncmp(said, "host ", strlen("host ")) == 0, "%s", said);
    ck_assert_msg(has_advice == is_wanted, "%s", said);
    ck_assert_msg(strstr(said, "does not allow") == NULL, "%s", said);
    (void)command_wait(doctor); /* the status depends on the findings about other hosts */
}

/* Fills the database with each kind of key that the daemon writes. */
static void open_with_locks(void)
{
    scene_open_default();
    struct client *client = scene_client();
    (void)client_lock(client, "exclusive");
    (void)client_call(client, "lock", "{'key':'shared','mode':'shared'}");
    (void)client_call(client, "lock", "{'key':'semaphore','limit':2}");
    (void)client_call(client, "lock", "{'key':'resting','at_least_ms':600000}");
    (void)client_call(client, "unlock", "{'key':'resting'}");
}

START_TEST(test_data_that_expires)
{
    skip_unless_redis(scene.probe, 700);
    probe_do(scene.probe, "ACL SETUSER default +@all");
    expect_advice(scene.rlockd, false);
    probe_do(scene.probe, "SET session:1 ada EX 600");
    expect_advice(scene.rlockd, true);
    probe_do(scene.probe, "DEL session:1");
    probe_do(scene.probe, "HSET session:1 name ada");
    probe_do(scene.probe, "EXPIRE session:1 600");
    expect_advice(scene.rlockd, true);
}
END_TEST

/* The permissions in the manual have neither SCAN nor GETRANGE. */
START_TEST(test_permanent_data_without_scan)
{
    skip_unless_redis(scene.probe, 700);
    probe_do(scene.probe, "ACL SETUSER default -scan -getrange");
    expect_advice(scene.rlockd, false);
    probe_do(scene.probe, "SET order:42 paid");
    expect_advice(scene.rlockd, true);
}
END_TEST

START_TEST(test_a_prefix_or_another_database_is_enough)
{
    char url[SCRATCH_PATH_CAP + 8];
    snprintf(url, sizeof(url), "%s?db=1", redis_server_socket(scene.redis));
    struct rlockd *in_database_1 = rlockd_start(url, "");
    struct rlockd *with_prefix =
        rlockd_start(redis_server_socket(scene.redis), "[lease]\nprefix = locks:\n");
    probe_do(scene.probe, "SET order:42 paid");
    expect_advice(with_prefix, false);
    expect_advice(in_database_1, false);
    rlockd_free(with_prefix);
    rlockd_free(in_database_1);
}
END_TEST

Suite *test_other_data_suite(void)
{
    Suite *suite = suite_create("system: other data");
    TCase *tcase = scene_case(suite, "advice", open_with_locks);
    tcase_add_test(tcase, test_data_that_expires);
    tcase_add_test(tcase, test_permanent_data_without_scan);
    tcase_add_test(tcase, test_a_prefix_or_another_database_is_enough);
    return suite;
}
