/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Begins and resumes sessions of test clients.
 */

#include "tests/lib/session.h"

#include <stdio.h>

struct token session_begin(struct client *client, int grace_ms)
{
    struct token token;
    json_t *hello = client_call(client, "hello", "{'session':{'grace_ms':%d}}", grace_ms);
    const json_t *session = json_object_get(hello, "session");
    ck_assert_int_eq(member_int(session, "grace_ms"), grace_ms);
    (void)snprintf(token.text, sizeof(token.text), "%s", member_text(session, "token"));
    return token;
}

struct client *session_client(struct token *ret, int grace_ms)
{
    struct client *client = scene_client();
    *ret = session_begin(client, grace_ms);
    return client;
}

json_t *session_resume(struct client *client, struct token token)
{
    json_t *hello = client_call(client, "hello", "{'resume':'%s'}", token.text);
    ck_assert_str_eq(member_text(json_object_get(hello, "session"), "token"), token.text);
    return json_object_get(hello, "resumed");
}

void session_expect_none(struct client *client, const char *token)
{
    int id = client_ask(client, "hello", "{'resume':'%s'}", token);
    client_expect_error(client, id, 10, "no_session");
}

/* The number of all sockets would not do: the daemon can open others meanwhile. */
static int session_count_open(const ino_t *sockets, int n_sockets)
{
    ino_t present[SCENE_SOCKETS_MAX];
    int n_present = scene_list_sockets(present), n_open = 0;
    for (int i = 0; i < n_sockets; i++) {
        for (int j = 0; j < n_present; j++) {
            if (present[j] == sockets[i]) {
                n_open++;
                break;
            }
        }
    }
    return n_open;
}

void session_cut(struct client *client)
{
    ino_t before[SCENE_SOCKETS_MAX];
    int n_before = scene_list_sockets(before);
    client_close(client);
    AWAIT(session_count_open(before, n_before) < n_before);
}
