/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which users may do what, with clients of several users. All tests need root.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <sys/stat.h>
#include <unistd.h>

Suite *test_rights_suite(void);

static void rights_expect_denied(struct client *client, const char *key)
{
    int id = client_ask(client, "force_unlock", "{'key':'%s'}", key);
    client_expect_error(client, id, 6, "denied");
}

START_TEST(test_force_unlock_is_for_root)
{
    struct client *holder = scene_client(), *other = scene_client_as(OTHER_USER);
    (void)client_lock(holder, "k");
    probe_do(scene.probe, "SET foreign x PX 600000");
    rights_expect_denied(other, "k");
    rights_expect_denied(other, "foreign");
    client_tell(other, "force_unlock", "{'key':'k'}"); /* nor in silence */
    client_tell(other, "force_unlock", "{'key':'foreign','any_type':true}");
    client_expect_nothing(other);
    client_expect_nothing(holder);
    ck_assert(probe_has(scene.probe, "k"));
    ck_assert(probe_has(scene.probe, "foreign"));
    ck_assert(rlockd_log_has(scene.rlockd, "force_unlock denied key=\"k\" uid=65534 pid="));
    ck_assert(rlockd_log_has(scene.rlockd, "force_unlock denied key=\"foreign\" uid=65534 pid="));
    ck_assert(!rlockd_log_has(scene.rlockd, "force_unlock key="));

    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    client_expect_notice(holder, "lost");
}
END_TEST

/* This also holds for its own lock: after it was taken away, unlock does not give it back. */
START_TEST(test_force_unlock_of_ones_own)
{
    struct client *other = scene_client_as(OTHER_USER);
    (void)client_lock(other, "k");
    rights_expect_denied(other, "k");
    client_call(other, "unlock", "{'key':'k'}");
}
END_TEST

/* The user at the time of the connection counts. If the process changes its user later, its rights
 * stay the same. */
START_TEST(test_rights_are_those_at_connect)
{
    struct client *root = scene_client(), *other = scene_client_as(OTHER_USER);
    (void)client_lock(other, "k");
    other_user_become(OTHER_USER);
    client_call(root, "force_unlock", "{'key':'k'}");
    other_user_return();
    client_expect_notice(other, "lost");
    (void)client_lock(root, "m");
    rights_expect_denied(other, "m");
}
END_TEST

/* If the daemon does not run as root, its own user and root may do this, and other users may
 * not. */
START_TEST(test_force_unlock_is_for_the_daemons_user)
{
    struct client *third = scene_client_as(THIRD_USER), *own = scene_client_as(OTHER_USER);
    (void)client_lock(third, "k");
    (void)client_lock(third, "m");
    rights_expect_denied(third, "k");
    client_call(own, "force_unlock", "{'key':'k'}");
    client_expect_notice(third, "lost");
    client_call(scene_client(), "force_unlock", "{'key':'m'}");
    client_expect_notice(third, "lost");
    (void)client_ask(third, "unlock", "{'key':'k'}"); /* it has stopped */
    (void)client_lock(own, "k");                      /* though no rule says so */
}
END_TEST

static void rights_open_as_other_user(void)
{
    skip_unless_root();
    skip_if_instrumented(); /* a sanitizer cannot look at a process that has changed its user */
    scene.redis = redis_server_start("--unixsocketperm", "777", NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    ck_assert_int_eq(chown(scratch_dir(), OTHER_USER, OTHER_USER), 0);
    scene.rlockd = rlockd_prepare(redis_server_socket(scene.redis), "[acl]\nallow = 65533 *\n");
    ck_assert_int_eq(chmod(scene.rlockd->conf_path, 0644), 0);
    ck_assert_int_eq(chmod(scene.rlockd->notify_path, 0777), 0);
    other_user_become(OTHER_USER);
    rlockd_spawn(scene.rlockd, NULL);
    other_user_return();
    ck_assert(rlockd_await_ready(scene.rlockd));
    AWAIT(scene_stat("redis_up") == 1);
}

/* Connections and locks are counted separately for each user. */
START_TEST(test_limits_are_per_user)
{
    struct client *root = scene_client(), *others[3];
    for (int i = 0; i < 3; i++) {
        others[i] = scene_client_as(OTHER_USER);
        client_expect_nothing(others[i]);
    }
    client_expect_error_of_null(scene_client_as(OTHER_USER), 7);
    client_expect_nothing(scene_client_as(THIRD_USER));
    (void)client_lock(others[0], "a");
    (void)client_lock(others[1], "b");
    client_expect_error(others[2], client_ask(others[2], "lock", "{'key':'c'}"), 7, "limit");
    (void)client_lock(root, "c");
    ck_assert(rlockd_log_has(scene.rlockd,
                             "connection refused: limits.connections_per_user uid=65534 pid="));
}
END_TEST

static void rights_open_limited(void)
{
    skip_unless_root();
    scene_open("[limits]\nconnections_per_user = 3\nlocks_per_user = 2\n");
}

/* In a container with its own user namespace, all foreign users appear with the number of the
 * daemon's user. */
static void rights_open_among_strangers(void)
{
    skip_unless_root();
    if (system("unshare -U true 2>/dev/null") != 0) {
        skip_for_lack_of("a user namespace");
    }
    char path[SCRATCH_PATH_CAP];
    const char *build = getenv("RLOCK_BUILD");
    FILE *script = fopen(scratch_path(path, "contained"), "we");
    ck_assert_int_gt(fprintf(script, "#!/bin/sh\nexec unshare -U --map-user=%d %s/rlockd \"$@\"\n",
                             OTHER_USER, build != NULL ? build : "build"),
                     0);
    ck_assert_int_eq(fclose(script), 0);
    ck_assert_int_eq(chmod(path, 0755), 0);
    ck_assert_int_eq(setenv("RLOCKD", path, 1), 0);
    scene_open("");
}

START_TEST(test_strangers_are_no_owners)
{
    struct client *stranger = scene_client_as(THIRD_USER);
    (void)client_lock(scene_client(), "k");
    (void)client_expect_error(stranger, client_ask(stranger, "force_unlock", "{'key':'k'}"), 6,
                              "denied");
}
END_TEST

static void rights_open(void)
{
    skip_unless_root();
    scene_open_default();
}

Suite *test_rights_suite(void)
{
    Suite *suite = suite_create("system: rights");
    TCase *tcase = scene_case(suite, "rights", rights_open);
    tcase_add_test(tcase, test_force_unlock_is_for_root);
    tcase_add_test(tcase, test_force_unlock_of_ones_own);
    tcase_add_test(tcase, test_rights_are_those_at_connect);
    tcase = scene_case(suite, "a daemon without rights", rights_open_as_other_user);
    tcase_add_test(tcase, test_force_unlock_is_for_the_daemons_user);
    tcase = scene_case(suite, "a daemon among strangers", rights_open_among_strangers);
    tcase_add_test(tcase, test_strangers_are_no_owners);
    tcase = scene_case(suite, "limits of users", rights_open_limited);
    tcase_add_test(tcase, test_limits_are_per_user);
    return suite;
}
