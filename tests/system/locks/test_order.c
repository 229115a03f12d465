/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that exclusive requests on three hosts are granted in the order of their arrival. The clock
 * advances only while all processes are idle, so a slow machine cannot swap requests.
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_order_suite(void);

enum {
    N_HOSTS = 3,
    N_KEYS = 14,
    N_REQUESTS_MAX = 6,
    APART_MS = 200,
    SHORT_HOLD_MS = 10,
    LONG_HOLD_MS = 1200, /* after a second, a host leaves the key free for a moment */
};

static struct rlockd *hosts[N_HOSTS];

/* The requests for one key, in the order of arrival. A request that has ended has no client. */
struct queue {
    struct request {
        struct client *client;
        int id;
        int64_t granted_at_ms; /* 0: it waits */
    } requests[N_REQUESTS_MAX];
    int n_requests;
    char grants[N_REQUESTS_MAX + 1]; /* the numbers of the granted requests, as digits */
};

/* The number of a queue is its key. Most tests need only the first. */
static struct queue queues[N_KEYS];

static void order_open(void)
{
    memset(queues, 0, sizeof(queues));
    scene_open_still_default();
    hosts[0] = scene.rlockd;
    for (int i = 1; i < N_HOSTS; i++) {
        hosts[i] = scene_add_host("");
    }
    scene_await_subscriptions(N_HOSTS);
    scene_follow_waits();
}

static void order_close(void)
{
    client_close_all();
    for (int i = 1; i < N_HOSTS; i++) {
        rlockd_free(hosts[i]);
    }
    scene_close();
}

static struct rlockd *host_of(char letter)
{
    return hosts[letter - 'a'];
}

static int64_t host_stat(char host, const char *name)
{
    struct client *client = client_open(host_of(host)->socket_path);
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

/* `terms` are further members of the request's parameters, each after a comma. */
static void send_request(int key, char host, const char *terms)
{
    struct queue *queue = &queues[key];
    struct request *request = &queue->requests[queue->n_requests++];
    request->client = client_open(host_of(host)->socket_path);
    request->id = client_ask(request->client, "lock", "{'key':'%d','wait_ms':null%s}", key, terms);
    if (queue->n_requests == 1) {
        AWAIT(client_has_input(request->client, 0));
    } else {
        client_expect_nothing(request->client); /* the daemon has read the request */
    }
}

static void arrive(char host, const char *terms)
{
    send_request(0, host, terms);
    scene_wait_ms(APART_MS);
}

static void arrive_on(const char *placement)
{
    for (const char *host = placement; *host != '\0'; host++) {
        arrive(*host, "");
    }
}

static void leave(struct request *request)
{
    client_close(request->client);
    request->client = NULL;
}

/* Notes the new grants, and ends those that have lasted for hold_ms. Returns how many requests
 * remain. */
static int serve(struct queue *queue, int64_t hold_ms)
{
    int n_left = 0;
    for (int i = 0; i < queue->n_requests; i++) {
        struct request *request = &queue->requests[i];
        if (request->client == NULL) {
            continue;
        }
        if (request->granted_at_ms == 0 && client_has_input(request->client, 0)) {
            (void)client_expect_result(request->client, request->id);
            request->granted_at_ms = scene_now_ms();
            queue->grants[strlen(queue->grants)] = (char)('0' + i);
        }
        if (request->granted_at_ms != 0 && scene_now_ms() >= request->granted_at_ms + hold_ms) {
            leave(request);
        } else {
            n_left++;
        }
    }
    return n_left;
}

static bool serve_each_key(int64_t hold_ms)
{
    int n_left = 0;
    for (int key = 0; key < N_KEYS; key++) {
        n_left += serve(&queues[key], hold_ms);
    }
    return n_left == 0;
}

/* Serves all requests, and returns the order of the first key's grants. */
static const char *serve_all(int64_t hold_ms)
{
    AWAIT(serve_each_key(hold_ms));
    return queues[0].grants;
}

static const int64_t holds_ms[] = {SHORT_HOLD_MS, LONG_HOLD_MS};

/* The holder is on host a. Hosts b and c are alike, so b is the first other host. */
static const char *const placements[N_KEYS] = {
    "aaaa", "aaab", "aaba", "aabb", "aabc", "abaa", "abab",
    "abac", "abba", "abbb", "abbc", "abca", "abcb", "abcc",
};

START_TEST(test_each_placement)
{
    for (size_t i = 0; i < strlen(placements[0]); i++) {
        for (int key = 0; key < N_KEYS; key++) {
            send_request(key, placements[key][i], "");
        }
        scene_wait_ms(APART_MS);
    }
    (void)serve_all(holds_ms[_i]);
    for (int key = 0; key < N_KEYS; key++) {
        ck_assert_msg(strcmp(queues[key].grants, "0123") == 0, "%s is served as %s",
                      placements[key], queues[key].grants);
    }
}
END_TEST

/* Each of these needs another lease than its predecessor, or a renewal, or a wider window. */
static const char *const other_terms[] = {
    ",'ttl_ms':90000",    ",'ttl_ms':600000", ",'auto_refresh':false",
    ",'at_least_ms':500", ",'mode':'shared'",
};

START_TEST(test_a_request_with_other_terms)
{
    arrive('a', "");
    arrive('a', other_terms[_i]);
    arrive_on("abab");
    ck_assert_str_eq(serve_all(SHORT_HOLD_MS), "012345");
}
END_TEST

START_TEST(test_no_request_inherits_a_place)
{
    arrive_on("abcb");
    leave(&queues[0].requests[1]);
    ck_assert_str_eq(serve_all(holds_ms[_i]), "023");
}
END_TEST

START_TEST(test_the_order_survives_a_replacement)
{
    char host = (char)('a' + _i);
    arrive_on("aabcab");
    (void)client_call(client_open(host_of(host)->socket_path), "replace", "{}");
    AWAIT(host_stat(host, "redis_up") == 1);
    scene_await_subscriptions(N_HOSTS);
    scene_wait_ms(APART_MS);
    ck_assert_str_eq(serve_all(SHORT_HOLD_MS), "012345");
}
END_TEST

static int64_t count_queued_hosts(void)
{
    return probe_do(scene.probe, "EVAL %s 0",
                    "local names = redis.call('KEYS', 'rlockd:queue:*')\n"
                    "return names[1] and redis.call('ZCARD', names[1]) or 0");
}

/* An attempt that meets the data loss would queue at the end, so the hosts do not poll. */
START_TEST(test_the_order_survives_a_data_loss_while_the_lock_is_held)
{
    arrive('a', "");
    arrive('b', ",'retry':{'interval_ms':3600000}");
    arrive('a', "");
    arrive('c', ",'retry':{'interval_ms':3600000}");
    (void)probe_do(scene.probe, "FLUSHALL");
    AWAIT(count_queued_hosts() == 2);
    scene_wait_ms(APART_MS); /* the holder's host learns that the recovery has ended */
    ck_assert_str_eq(serve_all(SHORT_HOLD_MS), "0123");
}
END_TEST

/* Otherwise a host that is too slow for its offers would delay every hand-over by a second. */
START_TEST(test_a_host_that_misses_its_offer_queues_at_the_end)
{
    arrive_on("abca");
    rlockd_signal(host_of('b'), SIGSTOP);
    leave(&queues[0].requests[0]);
    AWAIT(client_has_input(queues[0].requests[2].client, 0));
    rlockd_signal(host_of('b'), SIGCONT);
    AWAIT(count_queued_hosts() == 2);
    ck_assert_str_eq(serve_all(SHORT_HOLD_MS), "231");
}
END_TEST

Suite *test_order_suite(void)
{
    Suite *suite = suite_create("order");
    TCase *tcase = tcase_create("order");
    tcase_add_checked_fixture(tcase, order_open, order_close);
    tcase_add_loop_test(tcase, test_each_placement, 0, 2);
    tcase_add_loop_test(tcase, test_a_request_with_other_terms, 0,
                        sizeof(other_terms) / sizeof(other_terms[0]));
    tcase_add_loop_test(tcase, test_no_request_inherits_a_place, 0, 2);
    tcase_add_loop_test(tcase, test_the_order_survives_a_replacement, 0, 2);
    tcase_add_test(tcase, test_the_order_survives_a_data_loss_while_the_lock_is_held);
    tcase_add_test(tcase, test_a_host_that_misses_its_offer_queues_at_the_end);
    suite_add_tcase(suite, tcase);
    return suite;
}
