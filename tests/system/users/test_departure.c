/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the end of very many locks and requests: other clients are served in between, and nothing
 * that happens meanwhile loses a release. The daemon is stopped while a test prepares its input, so
 * it finds all of that input in one turn.
 */

#include "tests/lib/fixtures/session.h"

#include <stdio.h>
#include <sys/socket.h>

Suite *test_departure_suite(void);

enum { DEPARTURE_LOCKS = 4000, DEPARTURE_AT_ONCE = 100, DEPARTURE_SESSIONS = 400 };
enum { DEPARTURE_WORKERS = 64 };

#define DEPARTURE_HELLO "{'name':'a-session-with-many-locks'}"

static void departure_open(void)
{
    char extra[256], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n[log]\ngrants = yes\n",
                   scratch_path(path, "journal"));
    scene_open_still(scene_open, extra);
}

static struct client *departure_holder(void)
{
    struct client *client = scene_client();
    client_call(client, "hello", DEPARTURE_HELLO);
    for (int first = 0; first < DEPARTURE_LOCKS; first += DEPARTURE_AT_ONCE) {
        for (int i = first; i < first + DEPARTURE_AT_ONCE; i++) {
            (void)client_ask(client, "lock", "{'key':'job/%d'}", i);
        }
        for (int i = 0; i < DEPARTURE_AT_ONCE; i++) {
            ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
        }
    }
    return client;
}

static int64_t departure_count_in_redis(void)
{
    return probe_do(scene.probe, "EVAL %s 0", "return #redis.call('KEYS', 'job/*')");
}

/* Continues the stopped daemon, and returns a counter as the other client gets it in that turn. */
static int64_t departure_continue(struct client *other, const char *stat)
{
    int id = client_ask(other, "stats", "{}");
    rlockd_signal(scene.rlockd, SIGCONT);
    return member_int(client_expect_result(other, id), stat);
}

static void departure_close(struct client *client)
{
    client_close(client);
}

static void departure_half_close(struct client *client)
{
    ck_assert_int_eq(shutdown(client_fd(client), SHUT_WR), 0);
}

static void departure_say_bye_and_close(struct client *client)
{
    client_tell(client, "bye", "{}");
    client_close(client);
}

static const struct departure_row {
    void (*end)(struct client *client);
    const char *logged;
} departure_rows[] = {
    {departure_close, "ended=gone uid="},
    {departure_half_close, "ended=released uid="},
    {departure_say_bye_and_close, "ended=released uid="},
};

START_TEST(test_others_are_served_in_between)
{
    const struct departure_row *row = &departure_rows[_i];
    struct client *other = scene_client(), *holder = departure_holder();
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    row->end(holder);
    int64_t n_ended = departure_continue(other, "abandoned");
    ck_assert_int_lt(n_ended, DEPARTURE_LOCKS / 2);
    client_call(other, "try_lock", "{'key':'job/%d'}", DEPARTURE_LOCKS - 1);
    AWAIT(departure_count_in_redis() == 1);
    scene_follow_waits();
    AWAIT(rlockd_log_count(scene.rlockd, "held key=") == DEPARTURE_LOCKS);
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, row->logged), DEPARTURE_LOCKS);
}
END_TEST

START_TEST(test_bye_is_answered_after_the_last_lock)
{
    struct client *other = scene_client(), *holder = departure_holder();
    client_call(holder, "bye", "{}");
    ck_assert_int_eq(client_stat(other, "abandoned"), DEPARTURE_LOCKS);
}
END_TEST

START_TEST(test_waiting_requests_are_cancelled_in_slices)
{
    struct client *other = scene_client(), *waiter = scene_client();
    client_lock(other, "busy");
    client_call(waiter, "hello", DEPARTURE_HELLO);
    for (int i = 0; i < DEPARTURE_LOCKS; i++) {
        (void)client_ask(waiter, "lock", "{'key':'busy','wait_ms':null}");
    }
    AWAIT(client_stat(other, "claims_waiting") == DEPARTURE_LOCKS);
    rlockd_signal(scene.rlockd, SIGSTOP);
    int bye_id = client_ask(waiter, "bye", "{}");
    ck_assert_int_gt(departure_continue(other, "claims_waiting"), DEPARTURE_LOCKS / 2);
    client_call(other, "unlock", "{'key':'busy'}");
    for (int i = 0; i < DEPARTURE_LOCKS + 1; i++) {
        const json_t *reply = client_message(waiter);
        const json_t *data = json_object_get(json_object_get(reply, "error"), "data");
        ck_assert(member_int(reply, "id") == bye_id || member_is(data, "reason", "cancelled"));
    }
    client_expect_end(waiter);
}
END_TEST

/* Closes `n` connections with one lock each, and returns how many locks end before the next request
 * of another client. */
static int64_t departure_close_together(int n)
{
    struct client *other = scene_client(), *clients[DEPARTURE_SESSIONS];
    for (int i = 0; i < n; i++) {
        clients[i] = scene_client();
        client_call(clients[i], "lock", "{'key':'job/%d'}", i);
    }
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < n; i++) {
        client_close(clients[i]);
    }
    return departure_continue(other, "abandoned");
}

START_TEST(test_connections_that_close_together)
{
    ck_assert_int_lt(departure_close_together(DEPARTURE_SESSIONS), DEPARTURE_SESSIONS / 2);
    AWAIT(departure_count_in_redis() == 0);
}
END_TEST

START_TEST(test_no_request_overtakes_the_end_of_a_pool_of_workers)
{
    ck_assert_int_eq(departure_close_together(DEPARTURE_WORKERS), DEPARTURE_WORKERS);
}
END_TEST

START_TEST(test_graces_that_end_together)
{
    struct client *other = scene_client();
    for (int i = 0; i < DEPARTURE_SESSIONS; i++) {
        struct session_name name;
        struct client *client = session_client(&name, 1000);
        client_call(client, "lock", "{'key':'job/%d'}", i);
        client_close(client);
    }
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    scene_pass_ms(1000);
    for (int i = 0; i < DEPARTURE_AT_ONCE; i++) { /* these take several turns */
        (void)client_ask(other, "stats", "{}");
    }
    rlockd_signal(scene.rlockd, SIGCONT);
    int n_in_between = 0;
    for (int i = 0; i < DEPARTURE_AT_ONCE; i++) {
        int64_t n_ended = member_int(json_object_get(client_message(other), "result"), "abandoned");
        n_in_between += n_ended > 0 && n_ended < DEPARTURE_SESSIONS;
    }
    ck_assert_int_gt(n_in_between, 0);
    AWAIT(departure_count_in_redis() == 0);
}
END_TEST

static void departure_restart(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void departure_replace(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static const struct departure_event {
    void (*happen)(int signo);
    int signo;
} departure_events[] = {
    {departure_restart, SIGKILL},
    {departure_restart, SIGTERM},
    {departure_replace, SIGUSR2},
    {departure_replace, SIGHUP},
};

/* The session's process lives on, and its clock stands still, so only `bye` can end its locks. */
START_TEST(test_no_release_is_lost)
{
    const struct departure_event *event = &departure_events[_i];
    struct client *other = scene_client(), *holder = departure_holder();
    client_expect_nothing(other);
    rlockd_signal(scene.rlockd, SIGSTOP);
    departure_say_bye_and_close(holder);
    ck_assert_int_gt(departure_continue(other, "abandoned"), 0);
    event->happen(event->signo);
    struct client *again = scene_client();
    client_call(again, "hello", DEPARTURE_HELLO);
    AWAIT(departure_count_in_redis() == 0);
    ck_assert(!rlockd_log_has(scene.rlockd, "damaged"));
}
END_TEST

Suite *test_departure_suite(void)
{
    Suite *suite = suite_create("departure");
    TCase *tcase = scene_case(suite, "departure", departure_open);
    tcase_add_loop_test(tcase, test_others_are_served_in_between, 0,
                        sizeof(departure_rows) / sizeof(departure_rows[0]));
    tcase_add_test(tcase, test_bye_is_answered_after_the_last_lock);
    tcase_add_test(tcase, test_waiting_requests_are_cancelled_in_slices);
    tcase_add_test(tcase, test_connections_that_close_together);
    tcase_add_test(tcase, test_no_request_overtakes_the_end_of_a_pool_of_workers);
    tcase_add_test(tcase, test_graces_that_end_together);
    tcase_add_loop_test(tcase, test_no_release_is_lost, 0,
                        sizeof(departure_events) / sizeof(departure_events[0]));
    return suite;
}
