/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the memory and descriptors that the daemon keeps for clients with a session while they are
 * away.
 */

#include "tests/lib/fixtures/session.h"

#include <stdio.h>

Suite *test_sessions_away_suite(void);

enum {
    AWAY_SHORT_MS = 1,     /* the grace of a session that ends soon */
    AWAY_PINGS = 1000,     /* in one batch, which the daemon reads in many pieces */
    AWAY_VISITS = 20,      /* the delay after which the batch has come, but is not finished: ... */
    AWAY_VISIT_LEN = 4096, /* ... the daemon reads so much of a connection in that time */
    AWAY_INSPECTS = 200,   /* in one batch ... */
    AWAY_WAITERS = 10,     /* ... of a key for which so many clients wait ... */
    AWAY_REPLIES_LEN = 1 << 19, /* ... which makes at least so many bytes */
    AWAY_KEYS = 1000,           /* a list of them is more than the socket takes */
    AWAY_STATS = 1500,          /* more than fits behind the rest of the list */
};

/* --- batches ---------------------------------------------------------------------------------- */

/* A batch of many calls in one line: `first`, then the same call again and again. */
static void away_send_batch(struct client *client, const char *first, const char *method,
                            const char *params, int n_calls)
{
    char *text = NULL;
    size_t len = 0;
    FILE *stream = open_memstream(&text, &len);
    ck_assert_ptr_nonnull(stream);
    fprintf(stream, "[%s", first);
    for (int i = 0; i < n_calls; i++) {
        fprintf(stream, ",{'jsonrpc':'2.0','id':%d,'method':'%s','params':%s}", i, method, params);
    }
    fputs("]", stream);
    fclose(stream);
    client_send(client, "%s", text);
    free(text);
}

/* The client comes back on another connection while the daemon reads a batch from the old one.
 * Calls that had been started by then are answered. */
START_TEST(test_a_batch_that_was_cut_off)
{
    static char blank[AWAY_VISITS * AWAY_VISIT_LEN];
    struct token token;
    struct client *client = session_client(&token, SESSION_LONG_MS), *next = scene_client();
    client_expect_nothing(next);
    memset(blank, '\n', sizeof(blank));
    rlockd_signal(scene.rlockd, SIGSTOP);
    away_send_batch(client, "{'jsonrpc':'2.0','id':'x','method':'ping'}", "ping", "{}", AWAY_PINGS);
    client_send_bytes(next, blank, sizeof(blank));
    int id = client_ask(next, "hello", "{'resume':'%s'}", token.text);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(next, id);
    json_t *replies = client_message(next);
    ck_assert(json_is_array(replies));
    ck_assert_uint_lt(json_array_size(replies), AWAY_PINGS);
    client_expect_nothing(next);
}
END_TEST

/* --- the grace -------------------------------------------------------------------------------- */

/* A session that ends soon does not wait for one that left earlier and may return for long, nor
 * until something else wakes the daemon: no other timer becomes due here. */
START_TEST(test_a_short_grace_behind_a_long_one)
{
    struct token token;
    session_cut(session_client(&token, SESSION_LONG_MS));
    struct client *client = session_client(&token, AWAY_SHORT_MS);
    (void)client_lock(client, "k");
    session_cut(client);
    scene_pass_ms(AWAY_SHORT_MS);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- half-sent lines -------------------------------------------------------------------------- */

/* The socket is full in the middle of a line, and more is printed behind it. A client that comes
 * back gets whole lines, first the one behind that. */
START_TEST(test_a_line_that_was_cut_off)
{
    struct token token;
    struct client *client = session_client(&token, SESSION_LONG_MS), *next = scene_client();
    for (int i = 0; i < AWAY_KEYS; i++) {
        (void)client_call(next, "lock", "{'key':'%0250d'}", i);
    }
    int id = client_ask(client, "list", "{'limit':%d}", AWAY_KEYS);
    client_query(next, "ping"); /* the list has been sent as far as the socket takes it */
    for (int i = 0; i < AWAY_STATS; i++) {
        (void)client_ask(client, "stats", "{}");
    }
    session_cut(client);
    next = scene_client();
    (void)session_resume(next, token);
    for (int i = 0; i < AWAY_STATS; i++) {
        (void)client_expect_result(next, ++id);
    }
}
END_TEST

/* --- limits ----------------------------------------------------------------------------------- */

/* A client leaves a batch that cannot end, because "busy" is held. When "k" is free, the batch gets
 * a very long reply. Returns the client that gets "k" after it, and the id of that request. */
static struct client *away_leave(struct token *ret, int *ret_id)
{
    struct client *holder = scene_client(), *client = session_client(ret, SESSION_LONG_MS);
    struct client *waiter = NULL;
    (void)client_lock(holder, "busy");
    (void)client_lock(holder, "k");
    away_send_batch(client,
                    "{'jsonrpc':'2.0','id':'b','method':'lock','params':{'key':'busy'}},"
                    "{'jsonrpc':'2.0','id':'k','method':'lock','params':{'key':'k'}}",
                    "inspect", "{'key':'k'}", AWAY_INSPECTS);
    client_expect_nothing(client);
    for (int i = 0; i < AWAY_WAITERS; i++) {
        struct client *next = scene_client();
        int id = client_ask(next, "lock", "{'key':'k','note':'%0250d'}", i);
        client_expect_nothing(next);
        waiter = i == 0 ? next : waiter;
        *ret_id = i == 0 ? id : *ret_id;
    }
    session_cut(client);
    (void)client_call(holder, "unlock", "{'key':'k'}");
    return waiter;
}

static int64_t away_memory(struct client *client)
{
    const json_t *users = json_object_get(client_call(client, "stats", "{'users':true}"), "users");
    return member_int(json_array_get(users, 0), "memory");
}

/* Replies that wait for the rest of their batch are charged to the user, ... */
START_TEST(test_replies_are_charged)
{
    struct token token;
    struct client *other = scene_client();
    int id;
    int64_t before = away_memory(other);
    (void)away_leave(&token, &id);
    AWAIT(away_memory(other) > before + AWAY_REPLIES_LEN);
    client_call(other, "force_unlock", "{'key':'busy','now':true}");
    other = scene_client();
    (void)session_resume(other, token);
    ck_assert_uint_eq(json_array_size(client_message(other)), 2 + AWAY_INSPECTS);
    AWAIT(away_memory(other) < before + AWAY_REPLIES_LEN);
}
END_TEST

/* ... and when it is more than a client may leave unread, the session is over. */
START_TEST(test_replies_are_limited)
{
    struct token token;
    int id;
    struct client *waiter = away_leave(&token, &id);
    (void)client_expect_result(waiter, id);
    session_expect_none(waiter, token.text);
}
END_TEST

static void away_open_small(void)
{
    scene_open_still(scene_open, "[limits]\noutput_buffer = 256k\n");
}

Suite *test_sessions_away_suite(void)
{
    Suite *suite = suite_create("system: sessions away");
    TCase *tcase = scene_case(suite, "away", scene_open_still_default);
    tcase_add_test(tcase, test_a_short_grace_behind_a_long_one);
    tcase_add_test(tcase, test_a_batch_that_was_cut_off);
    tcase_add_test(tcase, test_a_line_that_was_cut_off);
    tcase_add_test(tcase, test_replies_are_charged);
    tcase = scene_case(suite, "little room", away_open_small);
    tcase_add_test(tcase, test_replies_are_limited);
    return suite;
}
