/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of each option of [limits]. See effect.h. test_limits_reload.c tests the exact
 * bounds, and that a lower limit takes nothing away.
 */

#include "tests/lib/fixtures/effect.h"

#include <stdio.h>
#include <sys/socket.h>

Suite *test_options_limits_suite(void);

enum {
    SEVERAL = 6,         /* between the two values of the limits that count */
    MANY_LOCKS = 4000,   /* need more than 1 MiB */
    MANY_REPLIES = 3000, /* to hello: more than 1 MiB */
    DAY_MS = 86400000,
    POLLED_KEYS = 10,
};

/* Whether the next message is a refusal. If so, it must name this limit. */
static bool is_refused_for(struct client *client, const char *limit)
{
    const json_t *error = json_object_get(client_message(client), "error");
    if (error == NULL) {
        return false;
    }
    ck_assert_str_eq(member_text(json_object_get(error, "data"), "limit"), limit);
    return true;
}

/* Unlike client_send(), this tolerates a connection that the daemon has closed. */
static bool send_hello(struct client *client)
{
    static const char line[] = "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"hello\"}\n";
    return send(client_fd(client), line, strlen(line), MSG_NOSIGNAL) > 0;
}

static bool refuses_several_clients(const char *limit)
{
    for (int i = 0; i < SEVERAL; i++) {
        struct client *client = scene_client();
        (void)send_hello(client);
        if (is_refused_for(client, limit)) {
            return true;
        }
    }
    return false;
}

static bool limits_connections(void)
{
    return refuses_several_clients("connections");
}

static bool limits_connections_per_user(void)
{
    return refuses_several_clients("connections_per_user");
}

static bool refuses_locks(int n_locks, const char *limit)
{
    struct client *client = scene_client();
    for (int i = 0; i < n_locks; i++) {
        (void)client_ask(client, "lock", "{'key':'%s/%d'}", effect_key(), i);
        if (is_refused_for(client, limit)) {
            return true;
        }
    }
    return false;
}

static bool limits_held(void)
{
    return refuses_locks(SEVERAL, "held_per_connection");
}

static bool limits_locks_per_user(void)
{
    return refuses_locks(SEVERAL, "locks_per_user");
}

static bool limits_waiting(void)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    for (int i = 0; i < SEVERAL; i++) {
        (void)client_call(holder, "lock", "{'key':'%s/%d'}", effect_key(), i);
        (void)client_ask(waiter, "lock", "{'key':'%s/%d'}", effect_key(), i);
    }
    return effect_has_message(waiter);
}

/* The keys belong to a program without rlockd, so the daemon has to poll. */
static bool makes_many_attempts(void)
{
    struct client *waiter = scene_client();
    int64_t n_attempts = effect_stat("attempts"), began_ms = await_now_ms();
    for (int i = 0; i < SEVERAL; i++) {
        (void)probe_do(scene.probe, "SET %s/%d foreign PX %d", effect_key(), i, DAY_MS);
        (void)client_ask(waiter, "lock", "{'key':'%s/%d'}", effect_key(), i);
    }
    /* The lower limit allows one attempt a second, after the first for each key. */
    return EFFECT_HAPPENS(effect_stat("attempts") - n_attempts >
                          5 * SEVERAL + (await_now_ms() - began_ms) / 100);
}

static bool refuses_a_line_of_2k(void)
{
    struct client *client = scene_client();
    client_send(client, "{'jsonrpc':'2.0','id':1,'method':'ping'}%2048s", "");
    return strcmp(effect_read_reason(client), "") != 0;
}

static bool drops_a_client_that_does_not_read(void)
{
    struct client *client = scene_client(), *witness = scene_client();
    int64_t n_dropped = client_stat(witness, "connections_dropped");
    int64_t n_requests = client_stat(witness, "requests");
    for (int i = 0; i < MANY_REPLIES && send_hello(client); i++) {
        n_requests++;
    }
    bool is_dropped = false, is_served = false;
    while (!is_dropped && !is_served) {
        const json_t *stats = client_query(witness, "stats");
        n_requests++;
        is_dropped = member_int(stats, "connections_dropped") > n_dropped;
        is_served = member_int(stats, "requests") >= n_requests;
    }
    return is_dropped;
}

/* Requests that wait for an absent Redis take memory and little time. */
static bool limits_memory(void)
{
    struct client *waiter = scene_client();
    for (int i = 0; i < MANY_LOCKS; i++) {
        (void)client_ask(waiter, "lock", "{'key':'%d','note':'%256s'}", i, "");
        if (i % 100 == 0 && effect_has_message(waiter)) {
            return true;
        }
    }
    return false;
}

static const struct effect_row rows[] = {
    {"limits.connections", "3", "20", .is_there = limits_connections},
    {"limits.connections_per_user", "3", "20", .is_there = limits_connections_per_user},
    {"limits.held_per_connection", "3", "20", .is_there = limits_held},
    {"limits.waiting_per_connection", "3", "20", .is_there = limits_waiting},
    {"limits.locks_per_user", "3", "20", .is_there = limits_locks_per_user},
    {"limits.attempts_per_user", "100000", "1", makes_many_attempts,
     .base = "[lock]\nretry_interval = 1ms"},
    {"limits.line", "1k", "4k", .is_there = refuses_a_line_of_2k},
    {"limits.output_buffer", "64k", "8m", .is_there = drops_a_client_that_does_not_read},
    {"limits.memory_per_user", "1m", "32m", limits_memory,
     .base = "[redis]\nurl = unix://$DIR/absent\nreconnect_max = 1h"},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
}
END_TEST

/* The exact rate needs a clock that stands still, which the rows do not have. */
static void open_with_one_attempt_a_second(void)
{
    scene_open_still(scene_open, "timeout = 6s\n[lock]\nwait = 1h\nretry_interval = 90ms\n"
                                 "[limits]\nattempts_per_user = 1\n");
}

/* There is one attempt a second for ten keys of other programs, so each key is tried again after
 * ten seconds. */
START_TEST(test_rate_of_attempts)
{
    struct client *client = scene_client();
    char key[] = "k0";
    for (int i = 0; i < POLLED_KEYS; i++, key[1]++) {
        probe_do(scene.probe, "SET %s other PX %d", key, DAY_MS);
        (void)client_ask_lock(client, key);
    }
    AWAIT(client_stat(client, "attempts_held") == POLLED_KEYS);
    scene_pass_ms(5000);
    client_expect_nothing(client);
    ck_assert_int_lt(client_stat(client, "attempts"), 2 * POLLED_KEYS);
    scene_pass_ms(5000);
    AWAIT(client_stat(client, "attempts") >= 2 * POLLED_KEYS);
}
END_TEST

Suite *test_options_limits_suite(void)
{
    Suite *suite = suite_create("system: options limits");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    tcase = scene_case(suite, "rate", open_with_one_attempt_a_second);
    tcase_add_test(tcase, test_rate_of_attempts);
    return suite;
}
