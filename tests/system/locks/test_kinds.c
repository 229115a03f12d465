/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests shared and limited keys on two hosts: two daemons with one Redis. Clients loop in processes
 * of their own and record in shared memory which of them hold the key; each checks that it may hold
 * it.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_kinds_suite(void);

enum { KINDS_CLIENTS = 12, KINDS_TURNS = 50 };

static struct rlockd *hosts[2];

/* The present holders, and the first violation. */
static struct board {
    _Atomic int n_readers, n_writers, n_inside, n_wrong;
    _Atomic int n_grants[KINDS_CLIENTS];
} * board;

static void kinds_open_with(const char *extra)
{
    scene_open_still(scene_open, extra);
    hosts[0] = scene.rlockd;
    hosts[1] = scene_add_host(extra);
    board = mmap(NULL, sizeof(*board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
}

static void kinds_open(void)
{
    kinds_open_with("");
}

static void kinds_open_resting(void)
{
    kinds_open_with("[lock]\nrest_after_loss = 1m\n");
}

static void kinds_close(void)
{
    client_close_all();
    rlockd_free(hosts[1]);
    scene_close();
}

static struct client *kinds_client(int host)
{
    return client_open(hosts[host]->socket_path);
}

/* Returns when Redis has noticed, so that no try waits for that daemon. */
static void kinds_kill_other_host(void)
{
    rlockd_signal(hosts[1], SIGKILL);
    AWAIT(probe_n_listening(scene.probe) == 1);
}

/* All clients go on until the slowest has had its turns. */
static bool kinds_is_done(void)
{
    for (int i = 0; i < KINDS_CLIENTS; i++) {
        if (board->n_grants[i] < KINDS_TURNS) {
            return false;
        }
    }
    return true;
}

/* Runs each client in a process of its own, which ends by itself. */
static void kinds_run(void (*loop)(int self, struct client *client))
{
    pid_t pids[KINDS_CLIENTS];
    scene_pace_clock();
    for (int i = 0; i < KINDS_CLIENTS; i++) {
        pids[i] = scratch_fork();
        if (pids[i] == 0) {
            loop(i, kinds_client(i % 2));
            _exit(0);
        }
    }
    for (int i = 0; i < KINDS_CLIENTS; i++) {
        int status;
        ck_assert_int_eq(waitpid(pids[i], &status, 0), pids[i]);
        ck_assert_int_eq(status, 0);
    }
    ck_assert_int_eq(board->n_wrong, 0);
    scene_stop_clock();
    scene_pass_ms(100); /* the longest time that a lease lingers */
    AWAIT(!probe_has(scene.probe, "k"));
}

/* --- readers and writers ---------------------------------------------------------------------- */

static void read_or_write(int self, struct client *client)
{
    bool is_writer = self < 2;
    _Atomic int *mine = is_writer ? &board->n_writers : &board->n_readers;
    while (!kinds_is_done()) {
        client_call(client, "lock", is_writer ? "{'key':'k'}" : "{'key':'k','mode':'shared'}");
        atomic_fetch_add(mine, 1);
        client_expect_nothing(client); /* lets the other clients run */
        board->n_grants[self]++;
        board->n_wrong +=
            is_writer ? board->n_readers > 0 || board->n_writers > 1 : board->n_writers > 0;
        atomic_fetch_sub(mine, 1);
        client_call(client, "unlock", "{'key':'k'}");
    }
}

START_TEST(test_nobody_reads_beside_a_writer)
{
    kinds_run(read_or_write);
}
END_TEST

/* Redis sees one lease, however many readers a host has. */
START_TEST(test_readers_cost_one_lease)
{
    enum { N_READERS = 100 };
    int64_t n_attempts = client_stat(kinds_client(0), "attempts");
    for (int i = 0; i < N_READERS; i++) {
        client_call(kinds_client(0), "lock", "{'key':'k','mode':'shared'}");
    }
    struct client *client = kinds_client(0);
    ck_assert_int_eq(client_stat(client, "attempts") - n_attempts, 1);
    ck_assert_int_le(client_stat(client, "renewals"), 1); /* for more fences */
    ck_assert_int_eq(client_stat(client, "leases_held"), 1);
}
END_TEST

/* --- permits ---------------------------------------------------------------------------------- */

static void take_a_permit(int self, struct client *client)
{
    while (!kinds_is_done()) {
        client_call(client, "lock", "{'key':'k','limit':3}");
        board->n_wrong += atomic_fetch_add(&board->n_inside, 1) >= 3;
        client_expect_nothing(client); /* lets the other clients run */
        board->n_grants[self]++;
        atomic_fetch_sub(&board->n_inside, 1);
        client_call(client, "unlock", "{'key':'k'}");
    }
}

START_TEST(test_never_a_fourth)
{
    kinds_run(take_a_permit);
}
END_TEST

/* If a host dies, its permits are free when its ttl is over. */
START_TEST(test_a_dead_host_gives_its_permits_back)
{
    client_call(kinds_client(1), "lock", "{'key':'k','limit':2,'ttl_ms':400}");
    struct client *a = kinds_client(0), *b = kinds_client(0);
    client_call(a, "lock", "{'key':'k','limit':2}");
    kinds_kill_other_host();
    client_expect_error(b, client_ask(b, "try_lock", "{'key':'k','limit':2}"), 1, "held");
    int id = client_ask(b, "lock", "{'key':'k','limit':2,'wait_ms':5000}");
    client_expect_nothing(b);
    scene_pace_clock();
    client_expect_result(b, id);
}
END_TEST

/* --- several keys ----------------------------------------------------------------------------- */

/* Pairs of four keys in any order. If each client took them in its own order, two would soon
 * deadlock. */
static void take_a_pair(int self, struct client *client)
{
    for (int round = self; !kinds_is_done(); round++) {
        int one = round % 4, other = (round / 4 + self) % 4;
        if (one == other || self % 3 == 0) {
            client_call(client, "lock", "{'key':'%d'}", one);
            client_call(client, "unlock", "{'key':'%d'}", one);
        } else {
            client_call(client, "lock", "{'keys':['%d','%d']}", one, other);
            client_call(client, "unlock", "{'keys':['%d','%d']}", other, one);
        }
        board->n_grants[self]++;
    }
}

START_TEST(test_pairs_never_wait_for_each_other)
{
    kinds_run(take_a_pair);
}
END_TEST

/* --- once in a while -------------------------------------------------------------------------- */

/* Two hosts run the same job at the same time; the one that has begun dies. */
START_TEST(test_at_least)
{
    static const char once[] = "{'key':'k','at_least_ms':60000,'ttl_ms':100}";
    struct client *a = kinds_client(0), *b = kinds_client(1);
    scene_pace_clock();
    client_call(b, "try_lock", once);
    client_expect_error(a, client_ask(a, "try_lock", once), 1, "held");
    kinds_kill_other_host();
    ck_assert_int_gt(probe_do(scene.probe, "PTTL k"), 50000);
    client_expect_error(a, client_ask(a, "try_lock", once), 1, "held");
    probe_do(scene.probe, "DEL k");

    client_call(a, "try_lock", once);
    ck_assert_int_gt(member_int(client_call(a, "inspect", "{'key':'k'}"), "at_least_ms"), 50000);
    const json_t *unlocked = client_call(a, "unlock", "{'key':'k'}");
    ck_assert_int_gt(member_int(unlocked, "resting_ms"), 50000);
    const json_t *inspected = client_call(a, "inspect", "{'key':'k'}");
    ck_assert(member_is(inspected, "state", "resting"));
    const json_t *locks = json_object_get(client_call(a, "list", "{}"), "locks");
    ck_assert_uint_eq(json_array_size(locks), 1);
    ck_assert(member_is(json_array_get(locks, 0), "state", "resting"));
    ck_assert_int_gt(member_int(json_array_get(locks, 0), "at_least_ms"), 50000);
    client_expect_error(a, client_ask(a, "try_lock", "{'key':'k'}"), 1, "held");
}
END_TEST

static bool kinds_is_resting(struct client *client, const char *key)
{
    return member_is(client_call(client, "inspect", "{'key':'%s'}", key), "state", "resting");
}

/* How long the key stays taken, once its holder is gone. */
static int64_t kinds_await_rest(struct client *client, const char *key)
{
    AWAIT(kinds_is_resting(client, key));
    return probe_ttl_ms(scene.probe, key);
}

/* Writes of a holder that has crashed or lost the lock may still arrive. */
START_TEST(test_rest_after_a_loss)
{
    struct client *here = kinds_client(0), *there = kinds_client(1);
    client_call(here, "lock", "{'key':'crash'}");
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "crash"), 80000); /* if the whole host fails */
    client_close(here);
    ck_assert_int_gt(kinds_await_rest(there, "crash"), 50000);
    struct command *show = rlock_start("show", "crash", NULL);
    command_expect(show, "resting: released, but still locked until its cooldown ends\n");
    ck_assert_int_eq(command_wait(show), 0);

    here = kinds_client(0);
    client_call(here, "lock", "{'key':'forced'}");
    client_call(there, "force_unlock", "{'key':'forced'}");
    client_expect_notice(here, "lost");
    client_expect_error(here, client_ask(here, "unlock", "{'key':'forced'}"), 2, "not_held");
    ck_assert_int_gt(kinds_await_rest(there, "forced"), 50000);

    client_call(here, "lock", "{'key':'now'}");
    client_call(there, "force_unlock", "{'key':'now','now':true}");
    client_expect_notice(here, "lost");
    client_call(there, "lock", "{'key':'now'}");

    client_call(here, "lock", "{'key':'given back'}");
    client_call(here, "unlock", "{'key':'given back'}");
    client_call(there, "lock", "{'key':'given back'}");
    client_call(here, "lock", "{'key':'bye'}");
    client_call(here, "bye", "{}");
    client_call(there, "lock", "{'key':'bye'}");
}
END_TEST

/* A request is granted when the key has fewer holders than its own limit, whether they are on its
 * own host or on another one. */
START_TEST(test_limits_that_differ)
{
    struct client *first = kinds_client(0), *second = kinds_client(0), *newcomer = kinds_client(_i);
    (void)client_call(first, "lock", "{'key':'k','limit':2}");
    (void)client_call(second, "lock", "{'key':'k','limit':2}");
    client_expect_error(newcomer, client_ask(newcomer, "try_lock", "{'key':'k','limit':2}"), 1,
                        "held");
    (void)client_call(newcomer, "try_lock", "{'key':'k','limit':4}");
    (void)client_call(first, "unlock", "{'key':'k'}");
    client_expect_error(first, client_ask(first, "try_lock", "{'key':'k','limit':2}"), 1, "held");
    (void)client_call(second, "unlock", "{'key':'k'}");
    (void)client_call(first, "lock", "{'key':'k','limit':2}");
}
END_TEST

Suite *test_kinds_suite(void)
{
    Suite *suite = suite_create("kinds");
    TCase *tcase = tcase_create("kinds");
    tcase_add_checked_fixture(tcase, kinds_open, kinds_close);
    tcase_add_test(tcase, test_nobody_reads_beside_a_writer);
    tcase_add_test(tcase, test_readers_cost_one_lease);
    tcase_add_loop_test(tcase, test_limits_that_differ, 0, 2);
    tcase_add_test(tcase, test_never_a_fourth);
    tcase_add_test(tcase, test_a_dead_host_gives_its_permits_back);
    tcase_add_test(tcase, test_pairs_never_wait_for_each_other);
    tcase_add_test(tcase, test_at_least);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("rest after a loss");
    tcase_add_checked_fixture(tcase, kinds_open_resting, kinds_close);
    tcase_add_test(tcase, test_rest_after_a_loss);
    suite_add_tcase(suite, tcase);
    return suite;
}
