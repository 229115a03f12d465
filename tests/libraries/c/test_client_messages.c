/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that librlock's messages name the key and the likely cause, against the real daemon.
 */

#include "proto/rlock.h"
#include "tests/lib/fake/own_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

Suite *test_client_messages_suite(void);

#define CLIENT_MS AWAIT_MS_MAX

static struct rlock_client *client_new(void)
{
    struct rlock_client *client = NULL;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, CLIENT_MS, &client), 0);
    return client;
}

static struct rlock *client_hold(struct rlock_client *client, const char *key,
                                 struct rlock_options options)
{
    struct rlock *lock = NULL;
    options.wait_ms = RLOCK_DEFAULT;
    int r = rlock_lock(client, key, &options, CLIENT_MS, &lock);
    ck_assert_msg(r == 0, "%d: %s", r, rlock_error_text(client));
    return lock;
}

static void client_expect_ending(const char *message, const char *ending)
{
    const char *found = strstr(message, " [key");
    ck_assert_msg(found != NULL && strcmp(found, ending) == 0, "%s lacks%s", message, ending);
}

/* The call has failed with an error about that key alone. */
static void client_expect_about(struct rlock_client *client, int r, int code, const char *key)
{
    char ending[64];
    (void)snprintf(ending, sizeof(ending), " [key \"%s\"]", key);
    ck_assert_int_eq(r, code);
    client_expect_ending(rlock_error_text(client), ending);
    ck_assert_str_eq(rlock_error(client)->key, key);
}

START_TEST(test_errors_name_the_key)
{
    struct rlock_client *client = client_new();
    struct rlock_options brief = {.wait_ms = 1};
    struct rlock_list *list = NULL;
    struct rlock *none = NULL, *lock = client_hold(client, "own", (struct rlock_options){0});
    char *result = NULL;
    int64_t seen = 1;
    (void)client_lock(scene_client(), "k");
    client_expect_about(client, rlock_try(client, "k", NULL, CLIENT_MS, &none), RLOCK_E_HELD, "k");
    ck_assert_str_eq(rlock_error_text(client), "somebody else holds the lock [key \"k\"]");
    int r = rlock_lock(client, "k", &brief, CLIENT_MS, &none);
    client_expect_about(client, r, RLOCK_E_TIMEOUT, "k");
    client_expect_about(client, rlock_lock(client, "k", NULL, 1, &none), -ETIMEDOUT, "k");
    r = rlock_lock(client, "own", NULL, CLIENT_MS, &none);
    client_expect_about(client, r, RLOCK_E_ALREADY_HELD, "own");
    client_expect_about(client, rlock_refresh(lock, 1, CLIENT_MS), RLOCK_E_INVALID_PARAMS, "own");
    client_expect_about(client, rlock_set_note(lock, "\xc3(", CLIENT_MS), -EINVAL, "own");
    r = rlock_call(client, "unlock", "{\"key\":\"m\",\"token\":\"t\"}", CLIENT_MS, &result);
    client_expect_about(client, r, RLOCK_E_NO_SESSION, "m");
    client_expect_about(client, rlock_watch(client, "m", &seen, 1, &list), -ETIMEDOUT, "m");

    rlockd_signal(scene.rlockd, SIGSTOP);
    client_expect_about(client, rlock_inspect(client, "m", 1, &list), -ETIMEDOUT, "m");
    client_expect_about(client, rlock_refresh(lock, 0, 1), -ETIMEDOUT, "own");
    client_expect_about(client, rlock_unlock(lock, 1), -ETIMEDOUT, "own");
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_about(client, rlock_unlock_start(lock), RLOCK_E_NOT_HELD, "own");
    client_expect_about(client, rlock_refresh_start(lock, 0), RLOCK_E_NOT_HELD, "own");
    rlock_close(client);
}
END_TEST

static const struct {
    const char *keys[8], *ending;
} client_named_keys[] = {
    {{"gr\xc3\xbc\xc3\x9f \"x\"\n\x1b"}, " [key \"gr\xc3\xbc\xc3\x9f \\\"x\\\"\\n\\u001b\"]"},
    {{"b", "a"}, " [keys \"b\", \"a\"]"},
    {{"a", "b", "c", "d", "e"}, " [keys \"a\", \"b\", \"c\", \"d\", \"e\"]"},
    {{"a", "b", "c", "d", "e", "f", "g"}, " [keys \"a\", \"b\", \"c\", \"d\", \"e\", and 2 more]"},
};

START_TEST(test_how_keys_are_named)
{
    const char *const *keys = client_named_keys[_i].keys;
    struct rlock_options options = {.more_keys = &keys[1]};
    struct rlock_client *client = client_new();
    struct rlock *none = NULL;
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(rlock_lock(client, keys[0], &options, 1, &none), -ETIMEDOUT);
    rlockd_signal(scene.rlockd, SIGCONT);
    client_expect_ending(rlock_error_text(client), client_named_keys[_i].ending);
    ck_assert_str_eq(rlock_error(client)->key, keys[0]);
    rlock_close(client);
}
END_TEST

/* The message has no room for a key of the greatest length. */
START_TEST(test_a_long_key_is_cut_between_characters)
{
    struct rlock_client *client = client_new();
    struct rlock *none = NULL;
    char key[513] = "";
    strcat(key, _i == 0 ? "" : "x");
    for (int i = 0; i < 255; i++) {
        strcat(key, "\xc3\xbc");
    }
    (void)client_lock(scene_client(), key);
    ck_assert_int_eq(rlock_try(client, key, NULL, CLIENT_MS, &none), RLOCK_E_HELD);
    const char *message = rlock_error_text(client);
    ck_assert_ptr_nonnull(strstr(message, "somebody else holds the lock [key \""));
    ck_assert_str_eq(strrchr(message, '\xc3'), "\xc3\xbc...\"]");
    ck_assert_str_eq(rlock_error(client)->key, key);
    rlock_close(client);
}
END_TEST

static void client_keep_message(struct rlock_client *client, const struct rlock_event *event,
                                void *message)
{
    (void)client;
    strcpy(message, event->error != NULL ? event->error->message : event->message);
}

static void client_expect_event(struct rlock_client *client, char *message, const char *ending)
{
    for (message[0] = '\0'; message[0] == '\0';) {
        ck_assert_int_eq(rlock_wait(client, CLIENT_MS), 0);
    }
    client_expect_ending(message, ending);
}

START_TEST(test_events_name_the_key)
{
    struct rlock_client *client = client_new(), *other = client_new();
    struct rlock *lock = NULL;
    char message[sizeof(rlock_error(client)->message)];
    int64_t id;
    rlock_on_event(client, client_keep_message, message);
    (void)client_hold(other, "b", (struct rlock_options){0});
    ck_assert_int_eq(rlock_try_start(client, "b", NULL, &lock), 0);
    client_expect_event(client, message, " [key \"b\"]");
    ck_assert_int_eq(rlock_call_start(client, "try_lock", "{\"keys\":[\"a\",\"b\"]}", &id), 0);
    client_expect_event(client, message, " [keys \"a\", \"b\"]");
    (void)client_hold(client, "k", (struct rlock_options){0});
    (void)client_call(scene_client(), "force_unlock", "{'key':'k'}");
    client_expect_event(client, message, " [key \"k\"]");
    rlock_close(other);
    rlock_close(client);
}
END_TEST

/* The holder is another client of this process (0), a shared lock of the same client behind which a
 * writer waits (1), or another process (2). */
START_TEST(test_a_nested_lock_is_named_at_the_timeout)
{
    struct rlock_client *client = client_new(), *other = client_new();
    struct rlock_options options = {.wait_ms = 1, .shared = _i == 1};
    struct rlock *lock = NULL;
    struct command *run = NULL;
    if (_i == 2) {
        run = rlock_start("run", "k", "sh", "-c", "echo held; read line", NULL);
        command_expect(run, "held");
    } else {
        (void)client_hold(_i == 0 ? other : client, "k", options);
    }
    if (_i == 1) {
        run = rlock_start("run", "-w", "forever", "k", "true", NULL);
        AWAIT(scene_stat("claims_waiting") == 1);
    }
    ck_assert_int_eq(rlock_lock(client, "k", &options, CLIENT_MS, &lock), RLOCK_E_TIMEOUT);
    const char *message = rlock_error_text(client);
    ck_assert_msg((strstr(message, "this process itself holds") != NULL) == (_i != 2), "%s",
                  message);
    client_expect_ending(message, " [key \"k\"]");
    rlock_close(other);
    rlock_close(client);
    if (_i == 2) {
        command_type(run, "\n");
    }
    if (run != NULL) {
        ck_assert_int_eq(command_wait(run), 0);
    }
}
END_TEST

START_TEST(test_a_missing_group_is_named)
{
    struct rlock_client *client = NULL;
    skip_unless_root();
    other_user_become(OTHER_USER);
    int r = rlock_open(scene.rlockd->socket_path, CLIENT_MS, &client);
    other_user_return();
    ck_assert_int_eq(r, -EACCES);
    ck_assert_ptr_nonnull(strstr(rlock_strerror(r), "group"));
}
END_TEST

/* The program drops its privileges, and the daemon restarts. */
START_TEST(test_a_missing_group_is_named_after_a_restart)
{
    struct rlock *lock = NULL;
    skip_unless_root();
    struct rlock_client *client = client_new();
    ck_assert_int_eq(rlock_unlock(client_hold(client, "k", (struct rlock_options){0}), CLIENT_MS),
                     0);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    own_clock_stop(0);
    own_clock_step(100);
    other_user_become(OTHER_USER);
    int r = rlock_try(client, "k", NULL, RLOCK_FOREVER, &lock);
    other_user_return();
    own_clock_reset();
    ck_assert_int_eq(r, -ECONNRESET);
    ck_assert_str_eq(rlock_error(client)->key, "k");
    ck_assert_ptr_nonnull(strstr(rlock_error_text(client), "group"));
    rlock_close(client);
}
END_TEST

Suite *test_client_messages_suite(void)
{
    Suite *suite = suite_create("client_messages");
    TCase *tcase = scene_case(suite, "messages", scene_open_default);
    tcase_add_test(tcase, test_errors_name_the_key);
    tcase_add_loop_test(tcase, test_how_keys_are_named, 0,
                        sizeof(client_named_keys) / sizeof(client_named_keys[0]));
    tcase_add_loop_test(tcase, test_a_long_key_is_cut_between_characters, 0, 2);
    tcase_add_test(tcase, test_events_name_the_key);
    tcase_add_loop_test(tcase, test_a_nested_lock_is_named_at_the_timeout, 0, 3);
    tcase_add_test(tcase, test_a_missing_group_is_named);
    tcase_add_test(tcase, test_a_missing_group_is_named_after_a_restart);
    return suite;
}
