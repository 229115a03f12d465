/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a client of Redis with PSUBSCRIBE is not taken for a daemon. PUBLISH counts such a
 * client as a receiver, also on the channel of a daemon that has died.
 *
 * Each test runs with and without the right to use PUBSUB.
 */

#include "tests/lib/fixtures/scene.h"

#include <hiredis/hiredis.h>

Suite *test_pattern_subscriber_suite(void);

#define DEAD_INSTANCE "22222222-2222-8222-8222-222222222222"
#define DEAD_VALUE "11111111-1111-4111-8111-111111111111/" DEAD_INSTANCE
#define DEAD_LINGERING_VALUE "11111111-1111-8111-8111-111111111111/" DEAD_INSTANCE

enum { PUBSUB_ALLOWED, PUBSUB_DENIED, N_RIGHTS };

static redisContext *watcher;
static struct rlockd *other;

static void watch_everything(int rights)
{
    watcher = probe_open(redis_server_socket(scene.redis));
    freeReplyObject(redisCommand(watcher, "PSUBSCRIBE *"));
    freeReplyObject(redisCommand(watcher, "PSUBSCRIBE rlockd:*"));
    if (rights == PUBSUB_DENIED) {
        probe_set_user(scene.probe, "default -pubsub");
    }
}

/* Starts the daemon of a second host, and returns a client of it. */
static struct client *start_other(void)
{
    other = scene_add_host("");
    struct client *client = client_open(other->socket_path);
    (void)client_lock(client, "warm-up");
    AWAIT(probe_n_listening(scene.probe) == 2);
    return client;
}

static void kill_other(void)
{
    rlockd_signal(other, SIGKILL);
    (void)rlockd_wait(other);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

static bool is_a_host_queued(void)
{
    redisReply *queues = redisCommand(scene.probe, "KEYS rlockd:queue:*");
    bool is_queued = queues->elements > 0;
    freeReplyObject(queues);
    return is_queued;
}

static void set_up(void)
{
    other = NULL;
    scene_open_still_default();
    scene_pace_clock();
}

static void tear_down(void)
{
    redisFree(watcher);
    if (other != NULL) {
        rlockd_free(other);
    }
    scene_close();
}

START_TEST(test_dead_waiter_does_not_reserve_permits)
{
    struct client *waiter = start_other();
    client_call(scene_client(), "lock", "{'key':'pool','limit':3}");
    (void)client_ask(waiter, "lock", "{'key':'pool','limit':3,'permits':3}");
    AWAIT(is_a_host_queued());
    kill_other();
    watch_everything(_i);
    client_call(scene_client(), "lock", "{'key':'pool','limit':3,'wait_ms':3000}");
}
END_TEST

START_TEST(test_key_is_not_offered_to_a_dead_waiter)
{
    struct client *waiter = start_other();
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    (void)client_ask_lock(waiter, "k");
    AWAIT(is_a_host_queued());
    kill_other();
    watch_everything(_i);
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_key_is_offered_to_a_live_waiter)
{
    struct client *waiter = start_other();
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    int id = client_ask(waiter, "lock", "{'key':'k','retry':{'interval_ms':60000}}");
    AWAIT(is_a_host_queued());
    watch_everything(_i);
    client_call(holder, "unlock", "{'key':'k'}");
    (void)client_expect_result(waiter, id);
    ck_assert_int_eq(scene_stat("handoffs"), 1);
}
END_TEST

/* A try waits for a response for half of its timeout, which is longer than this test may take. */
START_TEST(test_try_does_not_wait_for_a_dead_daemon)
{
    struct client *client = scene_client();
    probe_do(scene.probe, "SET k " DEAD_LINGERING_VALUE " PX 600000");
    watch_everything(_i);
    int id = client_ask(client, "try_lock", "{'key':'k','attempt_timeout_ms':600000}");
    (void)client_expect_error(client, id, 1, "held");
}
END_TEST

/* Without PUBSUB the question runs into its timeout, and the reply claims no more than that. */
START_TEST(test_question_to_a_dead_daemon)
{
    static const char *const reasons[N_RIGHTS] = {
        [PUBSUB_ALLOWED] = "the daemon that has the lock is not there",
        [PUBSUB_DENIED] = "the daemon that has the lock does not answer",
    };
    struct client *client = scene_client();
    watch_everything(_i);
    int id = client_ask(client, "unlock",
                        "{'key':'k','token':'0123456789abcdef0123456789abcdef." DEAD_INSTANCE "'}");
    const json_t *data = client_expect_error(client, id, 4, "unavailable");
    ck_assert_str_eq(member_text(data, "last_error"), reasons[_i]);
}
END_TEST

Suite *test_pattern_subscriber_suite(void)
{
    Suite *suite = suite_create("pattern_subscriber");
    TCase *tcase = tcase_create("pattern_subscriber");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, test_dead_waiter_does_not_reserve_permits, 0, N_RIGHTS);
    tcase_add_loop_test(tcase, test_key_is_not_offered_to_a_dead_waiter, 0, N_RIGHTS);
    tcase_add_loop_test(tcase, test_key_is_offered_to_a_live_waiter, 0, N_RIGHTS);
    tcase_add_loop_test(tcase, test_try_does_not_wait_for_a_dead_daemon, 0, N_RIGHTS);
    tcase_add_loop_test(tcase, test_question_to_a_dead_daemon, 0, N_RIGHTS);
    suite_add_tcase(suite, tcase);
    return suite;
}
