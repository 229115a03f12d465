/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that each refusal for a limit names the limit in its message, which is all that most
 * programs show: the option of rlockd.conf, or the value of a fixed bound.
 */

#include "daemon/base/buf.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

Suite *test_limit_names_suite(void);

/* Checks the code and the message of an error. Returns its data. */
static const json_t *names_check(const json_t *reply, int code, const char *name)
{
    const json_t *error = json_object_get(reply, "error");
    const char *message = member_text(error, "message");
    ck_assert_int_eq(member_int(error, "code"), code);
    ck_assert_msg(strstr(message, name) != NULL, "\"%s\" does not name %s", message, name);
    return json_object_get(error, "data");
}

static void names_check_limit(const json_t *reply, const char *name, const char *limit)
{
    ck_assert_str_eq(member_text(names_check(reply, 7, name), "limit"), limit);
}

/* --- options ---------------------------------------------------------------------------------- */

/* A client sends up to `n` requests, each for another key. Its user holds one lock already. */
static const struct {
    const char *limit, *value, *method, *params;
    int n;
} names_requests[] = {
    {"held_per_connection", "2", "lock", "", 3},
    {"locks_per_user", "2", "lock", "", 2},
    {"locks_per_user", "2", "try_lock", "", 2},
    {"connections_per_user", "3", "lock", ",'detached':true,'max_hold_ms':60000", 4},
    {"memory_per_user", "1m", "lock", "", 4000},
};

START_TEST(test_requests)
{
    char text[128];
    const char *limit = names_requests[_i].limit;
    (void)snprintf(text, sizeof(text), "[limits]\n%s = %s\n", limit, names_requests[_i].value);
    scene_open(text);
    (void)client_lock(scene_client(), "held");
    struct client *client = scene_client();
    const json_t *reply = NULL;
    for (int i = 0; i < names_requests[_i].n && json_object_get(reply, "error") == NULL; i++) {
        client_ask(client, names_requests[_i].method, "{'key':'%0400d'%s}", i,
                   names_requests[_i].params);
        reply = client_message(client);
    }
    (void)snprintf(text, sizeof(text), "limits.%s in rlockd.conf", limit);
    names_check_limit(reply, text, limit);
}
END_TEST

START_TEST(test_waiting_per_connection)
{
    scene_open("[limits]\nwaiting_per_connection = 1\n");
    (void)client_lock(scene_client(), "a");
    struct client *client = scene_client();
    (void)client_ask_lock(client, "a");
    client_ask(client, "lock", "{'key':'b'}");
    names_check_limit(client_message(client), "limits.waiting_per_connection",
                      "waiting_per_connection");
}
END_TEST

START_TEST(test_connections)
{
    char text[128];
    const char *limit = _i == 0 ? "connections" : "connections_per_user";
    (void)snprintf(text, sizeof(text), "[limits]\n%s = 2\n", limit);
    scene_open(text);
    (void)scene_stat("connections"); /* it has a connection of its own */
    client_expect_nothing(scene_client());
    (void)snprintf(text, sizeof(text), "limits.%s in rlockd.conf", limit);
    names_check_limit(client_message(scene_client()), text, limit);
}
END_TEST

START_TEST(test_acl)
{
    skip_unless_root();
    scene_open("[acl]\nallow = * * max_locks=1 max_ttl=5s\n");
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_lock(client, "a");
    client_ask(client, "lock", "{'key':'b'}");
    names_check_limit(client_message(client), "max_locks of the allow line in [acl]", "max_locks");
    client_ask(client, "refresh", "{'key':'a','ttl_ms':5001}");
    (void)names_check(client_message(client), 6,
                      "5000 ms for this key (max_ttl of the allow line in [acl] of rlockd.conf)");
}
END_TEST

/* --- fixed bounds ----------------------------------------------------------------------------- */

#define NAMES_CALL(method) "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"" method "\",\"params\":"
#define NAMES_PING "{\"jsonrpc\":\"2.0\",\"id\":null,\"method\":\"ping\"}"

/* The line is `head`, `n` times `part`, and `tail`. */
static const struct {
    const char *head, *part, *tail;
    int n, code;
    const char *name;
} names_lines[] = {
    {"[", NAMES_PING ",", NAMES_PING "]", 1024, -32600, "a batch can have at most 1024 requests"},
    {"[", "0,", "0]", 16384, -32600, "at most 16384 commas and opening brackets"},
    {"", "[", "]]]]]]]]]", 9, -32700, "nested at most 8 deep"},
    {"{\"jsonrpc\":\"2.0\",\"method\":\"ping\",\"id\":\"", "i", "\"}", 255, -32600, "256 bytes"},
    {"{\"jsonrpc\":\"2.0\",\"method\":\"ping\",\"id\":0.", "1", "}", 255, -32600, "256 bytes"},
    {"", " ", NAMES_PING, 65536, -32600, "limits.line"},
    {NAMES_CALL("lock") "{\"key\":\"", "k", "\"}}", 513, -32602, "512 bytes"},
    {NAMES_CALL("lock") "{\"keys\":[\"a\",\"", "k", "\"]}}", 513, -32602, "512 bytes"},
    {NAMES_CALL("lock") "{\"keys\":[", "\"k\",", "\"k\"]}}", 32, -32602, "32 different keys"},
    {NAMES_CALL("lock") "{\"key\":\"k\",\"note\":\"", "n", "\"}}", 257, -32602, "256 bytes"},
    {NAMES_CALL("lock") "{\"key\":\"k\",\"ttl_ms\":", "9", "}}", 8, -32602, "86400000"},
    {NAMES_CALL("unlock") "{\"key\":\"k\",\"token\":\"", "t", "\"}}", 257, -32602, "256 bytes"},
    {NAMES_CALL("list") "{\"limit\":", "9", "}}", 4, -32602, "1000"},
};

START_TEST(test_lines)
{
    struct buf line;
    buf_init(&line);
    buf_printf(&line, "%s", names_lines[_i].head);
    for (int i = 0; i < names_lines[_i].n; i++) {
        buf_printf(&line, "%s", names_lines[_i].part);
    }
    buf_printf(&line, "%s\n", names_lines[_i].tail);
    scene_open("");
    struct client *client = scene_client();
    client_send_bytes(client, buf_bytes(&line), line.len);
    buf_deinit(&line);
    (void)names_check(client_message(client), names_lines[_i].code, names_lines[_i].name);
}
END_TEST

/* Each test starts its own daemon. */
static void names_open_nothing(void)
{
}

Suite *test_limit_names_suite(void)
{
    Suite *suite = suite_create("system: limit_names");
    TCase *tcase = scene_case(suite, "all", names_open_nothing);
    tcase_add_loop_test(tcase, test_requests, 0,
                        sizeof(names_requests) / sizeof(names_requests[0]));
    tcase_add_test(tcase, test_waiting_per_connection);
    tcase_add_loop_test(tcase, test_connections, 0, 2);
    tcase_add_test(tcase, test_acl);
    tcase_add_loop_test(tcase, test_lines, 0, sizeof(names_lines) / sizeof(names_lines[0]));
    return suite;
}
