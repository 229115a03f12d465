/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the log lines about lost locks: they name the holder, the key and the reason, and neither
 * foreign text nor another user's noise can hide them.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

Suite *test_losses_suite(void);

enum { LOSSES_FLOOD = 300, LOSSES_LINES_MAX = 50 /* of a user in ten seconds */ };

/* Returns the only line about a lock that this process has lost: the key, the time for which it was
 * held, the hint, and the holder. */
static void losses_expect(const char *key, int64_t fence, const char *reason)
{
    char *log = rlockd_log(scene.rlockd), *begin = NULL, *end = NULL;
    ck_assert_int_gt(asprintf(&begin, " lost key=\"%s\" fence=%lld reason=%s held_ms=", key,
                              (long long)fence, reason),
                     0);
    ck_assert_int_gt(asprintf(&end, "\" uid=%d pid=%d command=\"", (int)geteuid(), (int)getpid()),
                     0);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, begin), 1);
    char *line = strstr(log, begin) + strlen(begin);
    line[strcspn(line, "\n")] = '\0';
    ck_assert_int_ge(strtol(line, &line, 10), 0);
    ck_assert_msg(strncmp(line, " hint=\"", 7) == 0 && strstr(line, end) != NULL, "%s", line);
    free(begin);
    free(end);
    free(log);
}

static int64_t losses_lock(struct client *client, const char *key, const char *more)
{
    return member_int(client_call(client, "lock", "{'key':'%s'%s}", key, more), "fence");
}

/* The line is written before the client is told. */
static void losses_expect_lost(struct client *client, const char *reason)
{
    const json_t *lost = client_expect_notice(client, "lost");
    ck_assert_str_eq(member_text(lost, "reason"), reason);
    ck_assert_str_ne(member_text(lost, "message"), "");
}

START_TEST(test_max_hold_and_ttl)
{
    struct client *client = scene_client();
    int64_t fence = losses_lock(client, "k", ",'max_hold_ms':1");
    scene_pass_ms(1);
    losses_expect_lost(client, "max_hold");
    losses_expect("k", fence, "max_hold");
    fence = losses_lock(client, "m", ",'ttl_ms':100,'auto_refresh':false");
    scene_pass_ms(100);
    losses_expect_lost(client, "ttl");
    losses_expect("m", fence, "ttl");
}
END_TEST

START_TEST(test_deleted_taken_and_expired)
{
    struct client *client = scene_client();
    int64_t fence = losses_lock(client, "k", ",'ttl_ms':300");
    probe_do(scene.probe, "DEL k");
    scene_pass_ms(100);
    losses_expect_lost(client, "deleted");
    losses_expect("k", fence, "deleted");
    fence = losses_lock(client, "m", ",'ttl_ms':300");
    probe_do(scene.probe, "SET m thief");
    scene_pass_ms(100);
    losses_expect_lost(client, "taken");
    losses_expect("m", fence, "taken");
    fence = losses_lock(client, "n", ",'ttl_ms':1000");
    scene_stop_redis();
    scene_pass_ms(600);
    client_expect_notice(client, "at_risk");
    scene_pass_ms(400);
    losses_expect_lost(client, "expired");
    losses_expect("n", fence, "expired");
    scene_continue_redis();
}
END_TEST

START_TEST(test_forced)
{
    struct client *client = scene_client(), *admin = scene_client();
    int64_t fence = losses_lock(client, "k", "");
    char line[128];
    client_call(admin, "force_unlock", "{'key':'k','any_type':true}");
    losses_expect_lost(client, "forced");
    losses_expect("k", fence, "forced");
    snprintf(line, sizeof(line), "force_unlock key=\"k\" any_type=true uid=%d pid=%d command=\"",
             (int)geteuid(), (int)getpid());
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, line), 1);
}
END_TEST

/* A key that looks like the rest of the log line. */
START_TEST(test_foreign_text)
{
    struct client *client = scene_client();
    int64_t fence = losses_lock(client, "a\\\" reason=\\\"\\u00e4\\\\", ",'max_hold_ms':1");
    scene_pass_ms(1);
    losses_expect_lost(client, "max_hold");
    losses_expect("a\\x22 reason=\\x22\\xc3\\xa4\\x5c", fence, "max_hold");
}
END_TEST

START_TEST(test_shutdown_is_no_loss)
{
    struct client *client = scene_client();
    (void)losses_lock(client, "k", "");
    scene_stop_clock(); /* the shutdown waits for the holder */
    rlockd_signal(scene.rlockd, SIGTERM);
    losses_expect_lost(client, "shutdown");
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "lost key="), 0);
}
END_TEST

/* Only losses that the client did not ask for have the level `warning`. */
START_TEST(test_level)
{
    struct client *client = scene_client();
    int64_t fence;
    (void)losses_lock(client, "k", ",'max_hold_ms':1");
    scene_pass_ms(1);
    losses_expect_lost(client, "max_hold");
    fence = losses_lock(client, "m", ",'ttl_ms':300");
    probe_do(scene.probe, "DEL m");
    scene_pass_ms(100);
    losses_expect_lost(client, "deleted");
    losses_expect("m", fence, "deleted");
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "lost key="), 1);
}
END_TEST

static void losses_open_warning(void)
{
    scene_open_still(scene_open, "[log]\nlevel = warning\n");
}

/* One user loses locks by the hundred, over connections that come and go; another loses one. */
START_TEST(test_flood_of_another_user)
{
    skip_unless_root();
    struct client *client = scene_client(), *flood;
    int64_t fence;
    for (int i = 0; i < LOSSES_FLOOD; i++) {
        flood = scene_client_as(OTHER_USER);
        (void)losses_lock(flood, "flood", ",'max_hold_ms':1");
        scene_pass_ms(1);
        losses_expect_lost(flood, "max_hold");
        client_close(flood);
    }
    fence = losses_lock(client, "k", ",'max_hold_ms':1");
    scene_pass_ms(1);
    losses_expect_lost(client, "max_hold");
    losses_expect("k", fence, "max_hold");
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "uid=65534"), LOSSES_LINES_MAX);
}
END_TEST

Suite *test_losses_suite(void)
{
    Suite *suite = suite_create("system: losses");
    TCase *tcase = scene_case(suite, "losses", scene_open_still_default);
    tcase_add_test(tcase, test_max_hold_and_ttl);
    tcase_add_test(tcase, test_deleted_taken_and_expired);
    tcase_add_test(tcase, test_forced);
    tcase_add_test(tcase, test_foreign_text);
    tcase_add_test(tcase, test_shutdown_is_no_loss);
    tcase_add_test(tcase, test_flood_of_another_user);
    tcase = scene_case(suite, "only warnings", losses_open_warning);
    tcase_add_test(tcase, test_level);
    return suite;
}
