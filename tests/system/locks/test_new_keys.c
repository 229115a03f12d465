/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what makes locks on new keys fast: the unlock of a short lock does not wait for Redis, and
 * the keys of one turn share a call.
 *
 *     other host ........................ redis-server
 *     client ... scene.rlockd ... proxy ... redis-server
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/fixtures/scene.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_new_keys_suite(void);

/* A try waits for longer than any test lasts. */
#define NEW_KEYS_CONFIG(linger) "timeout = 1m\n[lease]\nlinger = " linger "\nttl = 1h\n"

enum {
    NOT_HELD = 2, /* the error codes */
    UNAVAILABLE = 4,
    SILENCE_MS = 300,
    N_KEYS = 20,
    KEY_CAP = 16,
};

static void new_keys_open(const char *config)
{
    scene_open_with_proxy(config);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

static void new_keys_set_up(void)
{
    new_keys_open(NEW_KEYS_CONFIG("auto"));
}

static void new_keys_set_up_defaults(void)
{
    new_keys_open("");
}

static void new_keys_set_up_strict(void)
{
    new_keys_open(NEW_KEYS_CONFIG("0"));
}

/* Locks and unlocks a new key, while the proxy holds the release back. Returns false if the unlock
 * has waited for Redis, which is correct if a busy machine has made the lock a long one. */
static bool new_keys_unlock_early(struct client *client, const char *terms, char ret_key[KEY_CAP])
{
    static int n_keys;
    (void)snprintf(ret_key, KEY_CAP, "order/%d", n_keys++);
    client_call(client, "lock", "{'key':'%s'%s}", ret_key, terms);
    proxy_hold_requests(scene.proxy, true);
    int id = client_ask(client, "unlock", "{'key':'%s'}", ret_key);
    bool is_early = client_has_input(client, SILENCE_MS);
    proxy_hold_requests(scene.proxy, is_early);
    client_expect_result(client, id);
    return is_early;
}

static const char *const kinds[] = {"", ",'mode':'shared'", ",'limit':1"};
enum { N_KINDS = sizeof(kinds) / sizeof(kinds[0]) };

START_TEST(test_the_release_follows_the_reply)
{
    char key[KEY_CAP];
    struct client *client = named_client();
    AWAIT(new_keys_unlock_early(client, kinds[_i], key));
    ck_assert(probe_has(scene.probe, key));
    proxy_hold_requests(scene.proxy, false);
    AWAIT(!probe_has(scene.probe, key));
}
END_TEST

/* It does not matter whether the other host answers its own unlocks early. */
START_TEST(test_a_try_on_another_host_gets_the_key)
{
    char key[KEY_CAP];
    struct rlockd *other = rlockd_start(redis_server_socket(scene.redis), NEW_KEYS_CONFIG("0"));
    struct client *client = named_client(), *trier = client_open(other->socket_path);
    AWAIT(probe_n_listening(scene.probe) == 2);
    client_lock(trier, "ready");
    AWAIT(new_keys_unlock_early(client, kinds[_i], key));

    int id = client_ask(trier, "try_lock", "{'key':'%s','attempt_timeout_ms':600000}", key);
    AWAIT(client_stat(trier, "attempts_held") > 0);
    ck_assert(!client_has_input(trier, SILENCE_MS));
    proxy_hold_requests(scene.proxy, false);
    client_expect_result(trier, id);
    rlockd_free(other);
}
END_TEST

/* Redis refuses the release, so the attempt arrives before the release is sent again. */
START_TEST(test_a_try_on_this_host_gets_the_key_after_script_flush)
{
    char key[KEY_CAP];
    struct client *client = named_client();
    probe_do(scene.probe, "SCRIPT FLUSH");
    AWAIT(new_keys_unlock_early(client, "", key));
    int id = client_ask(client, "try_lock", "{'key':'%s'}", key);
    client_query(client, "ping");
    proxy_hold_requests(scene.proxy, false);
    client_expect_result(client, id);
}
END_TEST

START_TEST(test_inspect_on_this_host_finds_the_key_free_after_script_flush)
{
    char key[KEY_CAP];
    struct client *client = named_client();
    probe_do(scene.probe, "SCRIPT FLUSH");
    client_call(client, "inspect", "{'key':'loads its script'}");
    AWAIT(new_keys_unlock_early(client, "", key));
    int id = client_ask(client, "inspect", "{'key':'%s'}", key);
    client_query(client, "ping");
    proxy_hold_requests(scene.proxy, false);
    ck_assert_str_eq(member_text(client_expect_result(client, id), "state"), "free");
}
END_TEST

START_TEST(test_linger_0_waits_for_the_release)
{
    char key[KEY_CAP];
    ck_assert(!new_keys_unlock_early(named_client(), kinds[_i], key));
    ck_assert(!probe_has(scene.probe, key));
}
END_TEST

static const struct {
    const char *hello, *lock, *unlock; /* parameters; NULL: no `hello` */
} reporting[] = {
    {NULL, "", ""},
    {NULL, ",'mode':'shared'", ""},
    {NAMED_HELLO, ",'auto_refresh':false", ""},
    {NAMED_HELLO, "", ",'early_reply':false"},
};
enum { N_REPORTING = sizeof(reporting) / sizeof(reporting[0]) };

START_TEST(test_an_unlock_reports_a_deleted_or_overwritten_key)
{
    static const struct {
        const char *command, *why;
    } losses[] = {{"DEL deleted", "deleted"}, {"SET taken other", "taken"}};
    struct client *client = scene_client();
    if (reporting[_i].hello != NULL) {
        client_call(client, "hello", "%s", reporting[_i].hello);
    }
    for (size_t i = 0; i < sizeof(losses) / sizeof(losses[0]); i++) {
        const char *key = losses[i].why;
        client_call(client, "lock", "{'key':'%s'%s}", key, reporting[_i].lock);
        probe_do(scene.probe, losses[i].command);
        int id = client_ask(client, "unlock", "{'key':'%s'%s}", key, reporting[_i].unlock);
        json_t *data = client_expect_error(client, id, NOT_HELD, "not_held");
        ck_assert_str_eq(member_text(data, "why"), losses[i].why);
    }
}
END_TEST

/* Sends a request for each of N_KEYS keys in one write. The number of a key is the request's id. */
static void new_keys_ask_all(struct client *client, const char *method, const char *first_key)
{
    char lines[N_KEYS * 128];
    int len = 0;
    for (int i = 0; i < N_KEYS; i++) {
        char key[KEY_CAP];
        (void)snprintf(key, sizeof(key), "order/%d", i);
        len += snprintf(lines + len, sizeof(lines) - (size_t)len,
                        "{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"%s\","
                        "\"params\":{\"key\":\"%s\"}}\n",
                        i, method, i == 0 ? first_key : key);
    }
    client_send_bytes(client, lines, (size_t)len);
}

static void new_keys_expect_results(struct client *client, int first_id)
{
    for (int id = first_id; id < N_KEYS; id++) {
        client_expect_result(client, id);
    }
}

START_TEST(test_the_keys_of_a_turn_share_a_call)
{
    static const char *const methods[] = {"lock", "refresh", "unlock"};
    struct client *client = scene_client();
    client_lock(client, "ready");
    for (int i = 0; i < 3; i++) {
        int64_t n_calls = probe_script_calls(scene.probe);
        new_keys_ask_all(client, methods[i], "order/0");
        new_keys_expect_results(client, 0);
        ck_assert_int_lt(probe_script_calls(scene.probe) - n_calls,
                         N_KEYS / 4); /* a roll call, too */
    }
}
END_TEST

START_TEST(test_a_key_of_another_type_fails_alone)
{
    struct client *client = scene_client();
    probe_do(scene.probe, "HSET cart a b");
    new_keys_ask_all(client, "lock", "cart");
    client_expect_error(client, 0, UNAVAILABLE, "unavailable");
    new_keys_expect_results(client, 1);
    ck_assert_int_eq(probe_do(scene.probe, "HLEN cart"), 1);
}
END_TEST

/* Redis refuses the whole call if the ACL does not permit one of its keys. */
START_TEST(test_a_forbidden_key_fails_alone)
{
    char path[SCRATCH_PATH_CAP], config[SCRATCH_PATH_CAP + 64];
    FILE *file = fopen(scratch_path(path, "password"), "w");
    ck_assert(file != NULL && fputs("secret\n", file) >= 0 && fclose(file) == 0);
    ck_assert_int_eq(chmod(path, 0600), 0);
    probe_set_user(scene.probe, "orders on >secret ~order/* ~rlockd:* &* +@all");
    (void)snprintf(config, sizeof(config), "username = orders\npassword_file = %s\n", path);
    struct rlockd *restricted = rlockd_start(redis_server_socket(scene.redis), config);
    struct client *client = client_open(restricted->socket_path);
    client_lock(client, "order/ready");
    new_keys_ask_all(client, "lock", "cart");
    client_expect_error(client, 0, UNAVAILABLE, "unavailable");
    new_keys_expect_results(client, 1);
    rlockd_free(restricted);
}
END_TEST

Suite *test_new_keys_suite(void)
{
    Suite *suite = suite_create("new keys");
    TCase *tcase = scene_case(suite, "short locks", new_keys_set_up);
    tcase_add_loop_test(tcase, test_the_release_follows_the_reply, 0, N_KINDS);
    tcase_add_loop_test(tcase, test_a_try_on_another_host_gets_the_key, 0, N_KINDS);
    tcase_add_test(tcase, test_a_try_on_this_host_gets_the_key_after_script_flush);
    tcase_add_test(tcase, test_inspect_on_this_host_finds_the_key_free_after_script_flush);
    tcase = scene_case(suite, "strict", new_keys_set_up_strict);
    tcase_add_loop_test(tcase, test_linger_0_waits_for_the_release, 0, N_KINDS);
    tcase = scene_case(suite, "defaults", new_keys_set_up_defaults);
    tcase_add_loop_test(tcase, test_an_unlock_reports_a_deleted_or_overwritten_key, 0, N_REPORTING);
    tcase_add_test(tcase, test_the_keys_of_a_turn_share_a_call);
    tcase_add_test(tcase, test_a_key_of_another_type_fails_alone);
    tcase_add_test(tcase, test_a_forbidden_key_fails_alone);
    return suite;
}
