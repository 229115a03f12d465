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
 * The new connection gets no reply to that batch. */
START_TEST(test_a_batch_that_was_cut_off)
{
    static char blank[AWAY_VISITS * AWAY_VISIT_LEN];
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS), *next = scene_client();
    client_expect_nothing(next);
    memset(blank, '\n', sizeof(blank));
    rlockd_signal(scene.rlockd, SIGSTOP);
    away_send_batch(client, "{'jsonrpc':'2.0','id':'x','method':'ping'}", "ping", "{}", AWAY_PINGS);
    client_send_bytes(next, blank, sizeof(blank));
    int id = client_ask(next, "hello", SESSION_HELLO(name));
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)client_expect_result(next, id);
    client_expect_nothing(next);
}
END_TEST

/* --- the grace -------------------------------------------------------------------------------- */

/* A session that ends soon does not wait for one that left earlier and may return for long, nor
 * until something else wakes the daemon: no other timer becomes due here. */
START_TEST(test_a_short_grace_behind_a_long_one)
{
    struct session_name name;
    session_cut(session_client(&name, SESSION_LONG_MS));
    struct client *client = session_client(&name, AWAY_SHORT_MS);
    (void)client_lock(client, "k");
    session_cut(client);
    scene_pass_ms(AWAY_SHORT_MS);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- half-sent lines -------------------------------------------------------------------------- */

/* The socket is full in the middle of a line, and more is printed behind it. A client that comes
 * back gets nothing of either. */
START_TEST(test_a_line_that_was_cut_off)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS), *next = scene_client();
    for (int i = 0; i < AWAY_KEYS; i++) {
        (void)client_call(next, "lock", "{'key':'%0250d'}", i);
    }
    (void)client_ask(client, "list", "{'limit':%d}", AWAY_KEYS);
    client_query(next, "ping"); /* the list has been sent as far as the socket takes it */
    for (int i = 0; i < AWAY_STATS; i++) {
        (void)client_ask(client, "stats", "{}");
    }
    session_cut(client);
    client_expect_nothing(session_return(name));
}
END_TEST

/* --- limits ----------------------------------------------------------------------------------- */

/* Sends a batch that cannot end, because "busy" is held. Its other calls get very long replies. */
static void away_send_endless_batch(struct client *client)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "busy");
    (void)client_lock(holder, "k");
    for (int i = 0; i < AWAY_WAITERS; i++) {
        struct client *waiter = scene_client();
        (void)client_ask(waiter, "lock", "{'key':'k','note':'%0250d'}", i);
        client_expect_nothing(waiter);
    }
    away_send_batch(client, "{'jsonrpc':'2.0','id':1000,'method':'lock','params':{'key':'busy'}}",
                    "inspect", "{'key':'k'}", AWAY_INSPECTS);
}

static int64_t away_memory(struct client *client)
{
    const json_t *users = json_object_get(client_call(client, "stats", "{'users':true}"), "users");
    return member_int(json_array_get(users, 0), "memory");
}

/* Replies that wait for the rest of their batch are charged until the connection ends. */
START_TEST(test_replies_are_charged)
{
    struct session_name name;
    struct client *other = scene_client(), *client = session_client(&name, SESSION_LONG_MS);
    int64_t before = away_memory(other);
    away_send_endless_batch(client);
    AWAIT(away_memory(other) > before + AWAY_REPLIES_LEN);
    session_cut(client);
    AWAIT(away_memory(other) < before + AWAY_REPLIES_LEN);
}
END_TEST

/* If they are more than a client may leave unread, the connection ends, but the session stays. */
START_TEST(test_replies_are_limited)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t fence = session_lock(client, AWAY_INSPECTS, "own");
    away_send_endless_batch(client);
    client_expect_end(client);
    ck_assert_int_eq(session_repeat_lock(session_return(name), AWAY_INSPECTS, "own"), fence);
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
