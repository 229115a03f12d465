/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the history: the last locks of a host that have ended, and how.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_history_suite(void);

static void history_open_with(const char *log)
{
    char extra[256], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n[log]\n%s",
                   scratch_path(path, "journal"), log);
    scene_open_still(scene_open, extra);
}

static void history_open(void)
{
    history_open_with("grants = yes\n");
}

static void history_open_small(void)
{
    history_open_with("history = 20\n");
}

static const json_t *history_grants(struct client *client, const char *params)
{
    return json_object_get(client_call(client, "history", "%s", params), "grants");
}

static void history_expect(const json_t *grants, size_t at, const char *key, const char *ended)
{
    const json_t *grant = json_array_get(grants, at);
    ck_assert_str_eq(member_text(grant, "key"), key);
    ck_assert_str_eq(member_text(grant, "ended"), ended);
    ck_assert_int_eq(member_int(grant, "pid"), getpid());
    ck_assert_int_eq(member_int(grant, "uid"), getuid());
}

static void history_restart(int signo)
{
    client_close_all();
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* Each way in which a lock ends, the latest first. */
START_TEST(test_how_they_ended)
{
    struct client *client = scene_client(), *other = scene_client();
    int64_t fence = client_lock(client, "released");
    client_call(client, "unlock", "{'key':'released'}");
    client_lock(client, "told");
    client_tell(client, "unlock", "{'key':'told'}");
    client_lock(other, "gone");
    client_close(other);
    AWAIT(json_array_size(history_grants(client, "{'key':'gone'}")) == 1);
    client_call(client, "lock", "{'key':'too long','max_hold_ms':1}");
    scene_pass_ms(1);
    (void)client_expect_notice(client, "lost");
    client_lock(client, "forced");
    (void)client_ask(scene_client(), "force_unlock", "{'key':'forced'}");
    (void)client_expect_notice(client, "lost");
    const json_t *grants = history_grants(client, "{}");
    ck_assert_uint_eq(json_array_size(grants), 5);
    history_expect(grants, 0, "forced", "forced");
    history_expect(grants, 1, "too long", "max_hold");
    history_expect(grants, 2, "gone", "gone");
    history_expect(grants, 3, "told", "released");
    history_expect(grants, 4, "released", "released");
    ck_assert_int_eq(member_int(json_array_get(grants, 4), "fence"), fence);
    grants = history_grants(client, "{'key':'gone'}");
    ck_assert_uint_eq(json_array_size(grants), 1);
    history_expect(grants, 0, "gone", "gone");
    grants = history_grants(client, "{'limit':1}");
    ck_assert_uint_eq(json_array_size(grants), 1);
    history_expect(grants, 0, "forced", "forced");
    AWAIT(rlockd_log_has(scene.rlockd, "held key=\"released\" fence="));
    AWAIT(rlockd_log_has(scene.rlockd, " ended=gone uid="));
}
END_TEST

/* It outlives the daemon, however that ends, and a replacement of the program. */
START_TEST(test_another_daemon)
{
    static const int signals[] = {SIGTERM, SIGKILL};
    struct client *client = scene_client();
    client_lock(client, "k");
    client_call(client, "unlock", "{'key':'k'}");
    for (size_t i = 0; i < 2; i++) {
        history_restart(signals[i]);
        history_expect(history_grants(scene_client(), "{}"), 0, "k", "released");
    }
    ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    client = scene_client();
    client_lock(client, "l");
    client_call(client, "unlock", "{'key':'l'}");
    const json_t *grants = history_grants(client, "{}");
    ck_assert_uint_eq(json_array_size(grants), 2);
    history_expect(grants, 0, "l", "released");
    history_expect(grants, 1, "k", "released");
}
END_TEST

/* Old records make room for new ones, also in the journal. */
START_TEST(test_many)
{
    char key[400];
    struct client *client = scene_client();
    for (int i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof(key), "%0390d", i);
        client_lock(client, key);
        client_call(client, "unlock", "{'key':'%s'}", key);
    }
    for (int i = 0; i < 2; i++) {
        const json_t *grants = history_grants(client, "{'limit':1000}");
        ck_assert_uint_ge(json_array_size(grants), 20);
        ck_assert_uint_le(json_array_size(grants), 40);
        history_expect(grants, 0, key, "released");
        history_restart(SIGTERM);
        client = scene_client();
    }
}
END_TEST

static bool history_knows_command(struct client *client, const char *key)
{
    const json_t *lock = client_call(client, "inspect", "{'key':'%s'}", key);
    const json_t *holder = json_object_get(lock, "holder");
    return json_is_object(holder) && strstr(member_text(holder, "command"), key) != NULL;
}

START_TEST(test_rlock)
{
    char *said = rlock_says(0, "history", NULL);
    ck_assert_str_eq(said, "");
    free(said);
    struct client *client = scene_client();
    struct command *run = rlock_start("run", "nightly", "--", "cat", NULL);
    AWAIT(history_knows_command(client, "nightly"));
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    said = rlock_says(0, "history", "nightly", NULL);
    ck_assert_ptr_nonnull(strstr(said, "ENDED"));
    ck_assert_ptr_nonnull(strstr(said, " nightly "));
    ck_assert_ptr_nonnull(strstr(said, " exit=0 "));
    ck_assert_ptr_nonnull(strstr(said, "run nightly -- cat"));
    free(said);
    said = rlock_says(0, "history", "daily", NULL);
    ck_assert_str_eq(said, "");
    free(said);
}
END_TEST

/* The lock of several keys has the status for each of them. */
START_TEST(test_exit_status)
{
    struct client *client = scene_client();
    ck_assert_int_eq(rlock_status("run", "-K", "b", "a", "sh", "-c", "exit 3", NULL), 3);
    ck_assert_int_eq(rlock_status("run", "c", "sh", "-c", "kill -TERM $$", NULL), 143);
    client_lock(client, "d");
    int id = client_ask(client, "unlock", "{'key':'d','exit_status':256}");
    client_expect_error(client, id, -32602, "invalid_params");
    client_call(client, "unlock", "{'key':'d'}");

    const json_t *grants = history_grants(client, "{}");
    ck_assert_ptr_null(json_object_get(json_array_get(grants, 0), "exit_status"));
    ck_assert_int_eq(member_int(json_array_get(grants, 1), "exit_status"), 143);
    ck_assert_int_eq(member_int(json_array_get(grants, 2), "exit_status"), 3);
    ck_assert_int_eq(member_int(json_array_get(grants, 3), "exit_status"), 3);
    scene_follow_waits();
    AWAIT(rlockd_log_has(scene.rlockd, " exit_status=143"));
    char *said = rlock_says(0, "history", "a", NULL);
    ck_assert_msg(strstr(said, "  exit=3  ") != NULL && strstr(said, "released") == NULL, "%s",
                  said);
    free(said);
}
END_TEST

START_TEST(test_rare_key_outlives_a_flood)
{
    struct client *client = scene_client();
    client_lock(client, "nightly");
    client_call(client, "unlock", "{'key':'nightly','exit_status':7}");
    for (int i = 0; i < 100; i++) {
        client_call(client, "lock", "{'key':'%0390d'}", i);
        client_call(client, "unlock", "{'key':'%0390d'}", i);
    }
    for (int i = 0; i < 3; i++) {
        const json_t *grants = history_grants(scene_client(), "{'key':'nightly'}");
        ck_assert_uint_eq(json_array_size(grants), 1);
        ck_assert_int_eq(member_int(json_array_get(grants, 0), "exit_status"), 7);
        if (i == 0) {
            history_restart(SIGTERM);
        } else {
            ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
        }
    }
}
END_TEST

Suite *test_history_suite(void)
{
    Suite *suite = suite_create("system: history");
    TCase *tcase = scene_case(suite, "all", history_open);
    tcase_add_test(tcase, test_how_they_ended);
    tcase_add_test(tcase, test_another_daemon);
    tcase_add_test(tcase, test_rlock);
    tcase_add_test(tcase, test_exit_status);
    tcase = scene_case(suite, "few", history_open_small);
    tcase_add_test(tcase, test_rare_key_outlives_a_flood);
    tcase_add_test(tcase, test_many);
    return suite;
}
