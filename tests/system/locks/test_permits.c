/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests locks that need several permits of a limit at once, on three hosts: three daemons with one
 * Redis. The daemons never try again by themselves, so a message that is missing is noticed.
 */

#include "tests/lib/fixtures/scene.h"

#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_permits_suite(void);

enum { PERMITS_HOSTS = 3, PERMITS_CLIENTS = 12, PERMITS_ALL = 4, PERMITS_TURNS = 30 };

#define PERMITS_CONF "[lock]\nwait = forever\nretry_interval = 1h\n"

static struct rlockd *hosts[PERMITS_HOSTS];

static void permits_open(void)
{
    scene_open_still(scene_open, PERMITS_CONF);
    hosts[0] = scene.rlockd;
    for (int i = 1; i < PERMITS_HOSTS; i++) {
        hosts[i] = scene_add_host(PERMITS_CONF);
    }
}

static void permits_close(void)
{
    client_close_all();
    for (int i = 1; i < PERMITS_HOSTS; i++) {
        rlockd_free(hosts[i]);
    }
    scene_close();
}

static struct client *permits_client(int host)
{
    return client_open(hosts[host]->socket_path);
}

static struct client *permits_take(int host, int n)
{
    struct client *client = permits_client(host);
    client_call(client, "lock", "{'key':'k','limit':4,'permits':%d}", n);
    return client;
}

/* How many hosts wait in Redis for the only key. */
static int64_t permits_n_queued(void)
{
    return probe_do(scene.probe, "EVAL %s 0",
                    "local queue = redis.call('KEYS', 'rlockd:queue:*')[1] "
                    "return queue and redis.call('ZCARD', queue) or 0");
}

/* A client that waits. `n_hosts`: how many hosts wait in Redis from then on. */
static struct client *permits_wait(int host, int n, int wait_ms, int n_hosts, int *ret_id)
{
    struct client *client = permits_client(host);
    *ret_id =
        client_ask(client, "lock", "{'key':'k','limit':4,'permits':%d,'wait_ms':%d}", n, wait_ms);
    AWAIT(permits_n_queued() == n_hosts);
    return client;
}

/* --- on purpose ------------------------------------------------------------------------------- */

START_TEST(test_two_jobs_of_two_and_a_third)
{
    int id;
    struct client *first = permits_take(0, 2), *second = permits_take(1, 2),
                  *third = permits_wait(2, 2, AWAIT_MS_MAX, 1, &id);
    client_expect_nothing(third);
    client_call(first, "unlock", "{'key':'k'}");
    client_expect_result(third, id);
    client_call(second, "unlock", "{'key':'k'}");
    client_call(third, "unlock", "{'key':'k'}");
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* Permits come free one by one, on several hosts. The client that needs all of them gets them
 * before those that came later. */
START_TEST(test_all_four_among_ones)
{
    int all_id, later_id;
    struct client *ones[PERMITS_ALL], *all, *later;
    for (int i = 0; i < PERMITS_ALL; i++) {
        ones[i] = permits_take(i % 2, 1);
    }
    all = permits_wait(1, 4, AWAIT_MS_MAX, 1, &all_id);
    later = permits_wait(2, 1, AWAIT_MS_MAX, 2, &later_id);
    for (int i = 0; i < PERMITS_ALL; i++) {
        client_expect_nothing(all);
        client_expect_nothing(later);
        client_call(ones[i], "unlock", "{'key':'k'}");
    }
    client_expect_result(all, all_id);
    client_expect_nothing(later);
    client_call(all, "unlock", "{'key':'k'}");
    client_expect_result(later, later_id);
}
END_TEST

START_TEST(test_two_hosts_want_three_of_four)
{
    int ids[2];
    struct client *all = permits_take(0, 4), *first = permits_wait(1, 3, AWAIT_MS_MAX, 1, &ids[0]),
                  *second = permits_wait(2, 3, AWAIT_MS_MAX, 2, &ids[1]);
    client_call(all, "unlock", "{'key':'k'}");
    client_expect_result(first, ids[0]);
    client_expect_nothing(second);
    client_call(first, "unlock", "{'key':'k'}");
    client_expect_result(second, ids[1]);
}
END_TEST

/* The first in the queue gives up: the next one gets the permit that was free all the time. */
START_TEST(test_the_first_gives_up)
{
    int first_id, next_id;
    (void)permits_take(0, 2);
    struct client *first = permits_wait(1, 3, 300, 1, &first_id),
                  *next = permits_wait(2, 1, AWAIT_MS_MAX, 2, &next_id);
    scene_pass_ms(300);
    client_expect_error(first, first_id, 3, "timeout");
    client_expect_result(next, next_id);
}
END_TEST

/* Its daemon dies: the next renewal of a holder finds out. */
START_TEST(test_the_first_dies)
{
    int id;
    struct client *next;
    client_call(permits_client(0), "lock", "{'key':'k','limit':4,'permits':2,'ttl_ms':600}");
    (void)permits_wait(1, 3, AWAIT_MS_MAX, 1, &id);
    next = permits_wait(2, 1, AWAIT_MS_MAX, 2, &id);
    rlockd_signal(hosts[1], SIGKILL);
    scene_pace_clock();
    client_expect_result(next, id);
}
END_TEST

/* Both the holders and those that wait are shown with what they take. */
START_TEST(test_how_it_is_shown)
{
    int id;
    (void)permits_take(0, 3);
    (void)permits_take(1, 1);
    (void)permits_wait(0, 2, AWAIT_MS_MAX, 1, &id);
    json_t *shown = client_call(permits_client(0), "inspect", "{'key':'k'}");
    const json_t *permits = json_object_get(shown, "permits"),
                 *waiting = json_array_get(json_object_get(shown, "waiting"), 0);
    ck_assert_int_eq(member_int(permits, "here"), 3);
    ck_assert_int_eq(member_int(permits, "elsewhere"), 1);
    ck_assert_int_eq(member_int(json_object_get(shown, "holder"), "permits"), 3);
    ck_assert_int_eq(member_int(waiting, "permits"), 2);
    client_close_all();
    AWAIT(json_array_size(json_object_get(client_query(permits_client(0), "history"), "grants")) ==
          1);
    const json_t *grants = json_object_get(client_query(permits_client(0), "history"), "grants");
    ck_assert_int_eq(member_int(json_array_get(grants, 0), "permits"), 3);
}
END_TEST

/* --- turns ------------------------------------------------------------------------------------ */

struct permits_request {
    struct client *client;
    int id;
};

/* Returns when the daemon has read the request, which must wait. */
static struct permits_request permits_ask(int host, int n)
{
    struct client *client = permits_client(host);
    int id = client_ask(client, "lock", "{'key':'k','limit':4,'permits':%d}", n);
    client_expect_nothing(client);
    return (struct permits_request){client, id};
}

/* The holder unlocks, and the request must be granted. Returns the new holder. */
static struct client *permits_pass(struct client *holder, struct permits_request request)
{
    client_call(holder, "unlock", "{'key':'k'}");
    client_expect_result(request.client, request.id);
    return request.client;
}

/* Host 1 joins the queue, and the holder's daemon learns of that by a renewal at the latest. */
static struct permits_request permits_recall(struct client *holder)
{
    client_call(holder, "refresh", "{'key':'k'}");
    int64_t n_before = permits_n_queued();
    struct permits_request request = permits_ask(1, 1);
    AWAIT(permits_n_queued() == n_before + 1);
    client_call(holder, "refresh", "{'key':'k'}");
    return request;
}

/* A host that alternates small and large requests must not keep the key for ever. */
START_TEST(test_more_permits_do_not_extend_a_turn)
{
    struct client *holder = permits_take(0, 4);
    struct permits_request small = permits_ask(0, _i);
    struct permits_request large = permits_ask(0, 4);
    struct permits_request other = permits_recall(holder);
    struct permits_request later = permits_ask(0, 4);
    holder = permits_pass(holder, small);
    holder = permits_pass(holder, large);
    holder = permits_pass(holder, other);
    (void)permits_pass(holder, later);
}
END_TEST

/* In the middle of its turn, a host has no permit while it waits for that of a third host. */
START_TEST(test_a_time_without_permits_does_not_extend_a_turn)
{
    struct client *third = permits_take(2, 1);
    struct client *holder = permits_take(0, 3);
    struct permits_request large = permits_ask(0, 4);
    struct permits_request other = permits_recall(holder);
    struct permits_request later = permits_ask(0, 4);
    client_call(holder, "unlock", "{'key':'k'}");
    holder = permits_pass(third, large);
    holder = permits_pass(holder, other);
    (void)permits_pass(holder, later);
}
END_TEST

/* The last request of a turn has queued for permits, but then gets those of its own host. */
START_TEST(test_a_later_request_does_not_inherit_the_first_place)
{
    struct client *holder = permits_take(0, 4);
    struct permits_request last = permits_ask(0, 3);
    struct permits_request other = permits_recall(holder);
    struct permits_request later = permits_ask(0, 4);
    client_call(holder, "refresh", "{'key':'k'}"); /* asks for the permits again */
    holder = permits_pass(holder, last);
    holder = permits_pass(holder, other);
    (void)permits_pass(holder, later);
}
END_TEST

/* The last request of a turn gives up, while its host has permits (0) or has none (1). */
START_TEST(test_a_turn_ends_when_its_last_request_leaves)
{
    (void)permits_take(2, 1);
    struct client *holder = permits_take(0, 2);
    struct permits_request last = permits_ask(0, 4);
    struct permits_request other = permits_recall(holder);
    (void)permits_ask(0, 4);
    client_call(holder, _i == 0 ? "refresh" : "unlock", "{'key':'k'}");
    client_close(last.client);
    client_expect_result(other.client, other.id);
    AWAIT(permits_n_queued() == 1);
}
END_TEST

START_TEST(test_a_turn_that_begins_with_few_permits_serves_a_large_request)
{
    struct client *third = permits_take(2, PERMITS_ALL - _i);
    struct client *holder = permits_take(2, _i);
    struct permits_request small = permits_ask(0, _i);
    struct permits_request large = permits_ask(0, 4);
    AWAIT(permits_n_queued() == 1);
    struct permits_request other = permits_recall(holder);
    holder = permits_pass(holder, small);
    AWAIT(permits_n_queued() == 2);
    client_call(third, "unlock", "{'key':'k'}");
    holder = permits_pass(holder, large);
    (void)permits_pass(holder, other);
}
END_TEST

/* --- at random -------------------------------------------------------------------------------- */

/* How many are in use, how often that was too many, and how often each client had its turn. */
static struct board {
    _Atomic int n_in_use, n_excesses;
    _Atomic int n_grants[PERMITS_CLIENTS];
} * board;

/* All clients go on until the slowest has had its turns. */
static bool permits_is_done(void)
{
    for (int i = 0; i < PERMITS_CLIENTS; i++) {
        if (board->n_grants[i] < PERMITS_TURNS) {
            return false;
        }
    }
    return true;
}

/* Each client takes as many as its number says. */
static void permits_loop(int self)
{
    struct client *client = permits_client(self % PERMITS_HOSTS);
    int n = self % PERMITS_ALL + 1;
    while (!permits_is_done()) {
        client_call(client, "lock", "{'key':'k','limit':4,'permits':%d}", n);
        board->n_excesses += atomic_fetch_add(&board->n_in_use, n) + n > PERMITS_ALL;
        (void)poll(NULL, 0, 2); /* gives another host the chance to grant too many */
        board->n_grants[self]++;
        atomic_fetch_sub(&board->n_in_use, n);
        client_call(client, "unlock", "{'key':'k'}");
    }
    _exit(0);
}

START_TEST(test_everybody_gets_a_turn)
{
    pid_t pids[PERMITS_CLIENTS];
    scene_pace_clock();
    board = mmap(NULL, sizeof(*board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    for (int i = 0; i < PERMITS_CLIENTS; i++) {
        pids[i] = scratch_fork();
        if (pids[i] == 0) {
            permits_loop(i);
        }
    }
    for (int i = 0; i < PERMITS_CLIENTS; i++) {
        int status;
        ck_assert_int_eq(waitpid(pids[i], &status, 0), pids[i]);
        ck_assert_int_eq(status, 0);
    }
    ck_assert_int_eq(board->n_excesses, 0);
    AWAIT(!probe_has(scene.probe, "k") && permits_n_queued() == 0);
}
END_TEST

Suite *test_permits_suite(void)
{
    Suite *suite = suite_create("permits");
    TCase *tcase = tcase_create("hosts");
    tcase_add_checked_fixture(tcase, permits_open, permits_close);
    suite_add_tcase(suite, tcase);
    tcase_add_test(tcase, test_two_jobs_of_two_and_a_third);
    tcase_add_test(tcase, test_all_four_among_ones);
    tcase_add_test(tcase, test_two_hosts_want_three_of_four);
    tcase_add_test(tcase, test_the_first_gives_up);
    tcase_add_test(tcase, test_the_first_dies);
    tcase_add_test(tcase, test_how_it_is_shown);
    tcase_add_loop_test(tcase, test_more_permits_do_not_extend_a_turn, 1, PERMITS_ALL);
    tcase_add_test(tcase, test_a_time_without_permits_does_not_extend_a_turn);
    tcase_add_test(tcase, test_a_later_request_does_not_inherit_the_first_place);
    tcase_add_loop_test(tcase, test_a_turn_ends_when_its_last_request_leaves, 0, 2);
    tcase_add_loop_test(tcase, test_a_turn_that_begins_with_few_permits_serves_a_large_request, 1,
                        PERMITS_ALL);
    tcase_add_test(tcase, test_everybody_gets_a_turn);
    return suite;
}
