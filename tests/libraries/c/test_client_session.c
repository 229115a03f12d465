/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests librlock's session against the real daemon: one key many times, a program that is paused,
 * and a daemon that hangs or is restarted.
 */

#include "proto/rlock.h"
#include "tests/lib/fake/own_clock.h"
#include "tests/lib/fixtures/news.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

Suite *test_client_session_suite(void);

#define LONG_MS AWAIT_MS_MAX

static struct rlock_client *open_client(void)
{
    struct rlock_client *client = NULL;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, LONG_MS, &client), 0);
    return client;
}

/* A request that waited for its own client would time out. */
static int ask(struct rlock_client *client, const char *key, struct rlock_options options,
               struct rlock **ret_lock)
{
    options.wait_ms = LONG_MS;
    return rlock_lock(client, key, &options, LONG_MS, ret_lock);
}

static struct rlock *hold(struct rlock_client *client, const char *key,
                          struct rlock_options options)
{
    struct rlock *lock = NULL;
    int r = ask(client, key, options, &lock);
    ck_assert_msg(r == 0, "%d: %s", r, rlock_error_text(client));
    return lock;
}

static int call(struct rlock_client *client, const char *method, const char *params)
{
    char *result = NULL;
    int r = rlock_call(client, method, params, LONG_MS, &result);
    free(result);
    return r;
}

/* --- one key many times ----------------------------------------------------------------------- */

START_TEST(test_many_holders)
{
    enum { MANY = 300 };
    static const struct rlock_options kinds[] = {{.shared = true}, {.limit = MANY}};
    struct rlock_client *client = open_client(), *other = open_client();
    struct rlock *locks[MANY], *none = NULL;
    for (int i = 0; i < MANY; i++) {
        locks[i] = hold(client, "k", kinds[_i]);
    }
    for (int i = 0; i < MANY - 1; i++) {
        ck_assert_int_eq(rlock_unlock(locks[i], LONG_MS), 0);
    }
    ck_assert(rlock_valid(locks[MANY - 1]));
    ck_assert_int_eq(rlock_try(other, "k", NULL, LONG_MS, &none), RLOCK_E_HELD);
    rlock_free(locks[MANY - 1]);
    (void)hold(other, "k", (struct rlock_options){0});
    rlock_close(other);
    rlock_close(client);
}
END_TEST

static const char *const also_k[] = {"k", NULL};

static const struct {
    struct rlock_options first, second;
} conflicts[] = {
    {{0}, {0}},
    {{0}, {.shared = true}},
    {{.shared = true}, {0}},
    {{.shared = true}, {.limit = 2}},
    {{.limit = 2}, {.shared = true}},
    {{.limit = 1}, {.limit = 1}},
    {{.limit = 4, .permits = 2}, {.limit = 4, .permits = 3}},
    {{0}, {.more_keys = also_k}},
};

START_TEST(test_client_does_not_wait_for_itself)
{
    struct rlock_client *client = open_client();
    for (size_t i = 0; i < sizeof(conflicts) / sizeof(conflicts[0]); i++) {
        const char *key = conflicts[i].second.more_keys != NULL ? "a" : "k";
        struct rlock *first = hold(client, "k", conflicts[i].first), *none = NULL;
        ck_assert_int_eq(ask(client, key, conflicts[i].second, &none), RLOCK_E_ALREADY_HELD);
        ck_assert_str_eq(rlock_error(client)->key, "k");
        ck_assert(rlock_valid(first));
        rlock_free(first);
        rlock_free(hold(client, key, conflicts[i].second));
    }
    rlock_close(client);
}
END_TEST

/* A client that has only raw locks has no session, so the daemon refuses a key the second time. */
START_TEST(test_raw_locks)
{
    static const char k[] = "{\"key\":\"k\"}";
    struct rlock_client *client = open_client();
    ck_assert_int_eq(call(client, "lock", k), 0);
    ck_assert_int_eq(call(client, "lock", k), RLOCK_E_ALREADY_HELD);
    (void)hold(client, "m", (struct rlock_options){0}); /* begins the session */
    ck_assert_int_eq(call(client, "unlock", k), 0);
    ck_assert_int_eq(call(client, "lock", k), 0);
    ck_assert_int_eq(call(client, "refresh", k), 0);
    ck_assert_int_eq(call(client, "unlock", k), 0);
    rlock_close(client);
}
END_TEST

/* The client has not read yet that its earlier request or lock has ended. */
START_TEST(test_asking_again_after_an_unread_end)
{
    struct rlock_client *client = open_client(), *other = open_client();
    struct rlock *blocker = hold(other, "k", (struct rlock_options){0}), *first = NULL;
    ck_assert_int_eq(rlock_lock_start(client, "k", NULL, &first), 0);
    ck_assert_int_eq(rlock_cancel(first), 0);
    ck_assert_int_eq(rlock_try(client, "k", NULL, LONG_MS, &first), RLOCK_E_HELD);
    rlock_free(blocker);

    first = hold(client, "k", (struct rlock_options){.ttl_ms = 10 * LONG_MS});
    ck_assert_int_eq(call(other, "force_unlock", "{\"key\":\"k\"}"), 0);
    struct pollfd lost = {.fd = rlock_fd(client), .events = POLLIN};
    ck_assert_int_eq(poll(&lost, 1, LONG_MS), 1);
    struct rlock *second = hold(client, "k", (struct rlock_options){0});
    ck_assert_int_eq(rlock_unlock(first, LONG_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, "forced");
    ck_assert(rlock_valid(second));
    rlock_close(other);
    rlock_close(client);
}
END_TEST

/* The daemon keeps the key of a revoked lock until the lease expires, unless it gets an unlock. A
 * program that asks for the key again does not need that lock any more. */
START_TEST(test_asking_again_after_a_loss)
{
    const struct rlock_options reader = {.shared = true, .ttl_ms = 10 * LONG_MS};
    struct rlock_client *client = open_client(), *root = open_client();
    struct rlock *lost = hold(client, "k", reader);
    ck_assert_int_eq(call(root, "force_unlock", "{\"key\":\"k\"}"), 0);
    AWAIT(!rlock_valid(lost));
    (void)hold(client, "k", reader);
    rlock_close(root);
    rlock_close(client);
}
END_TEST

enum { N_WAITERS = 10000 };

static struct queue {
    struct rlock *locks[N_WAITERS];
    int n_served;
} queue;

static void serve(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    (void)client;
    (void)ctx;
    if (event->type != RLOCK_EVENT_GRANTED || event->lock != queue.locks[queue.n_served]) {
        ck_abort_msg("event %d in the place of grant %d", event->type, queue.n_served);
    }
    queue.n_served++;
    rlock_free(event->lock);
}

START_TEST(test_many_waiters)
{
    const struct rlock_options reader = {.shared = true, .wait_ms = RLOCK_FOREVER};
    struct rlock_client *client = open_client(), *other = open_client();
    struct rlock *writer = hold(other, "k", (struct rlock_options){0});
    rlock_on_event(client, serve, NULL);
    for (int i = 0; i < N_WAITERS; i++) {
        ck_assert_int_eq(rlock_lock_start(client, "k", &reader, &queue.locks[i]), 0);
    }
    ck_assert_int_eq(rlock_unlock(hold(client, "other", (struct rlock_options){0}), LONG_MS), 0);
    ck_assert_int_eq(scene_stat("claims_waiting"), N_WAITERS);
    rlock_free(writer);
    while (queue.n_served < N_WAITERS) {
        ck_assert_int_eq(rlock_wait(client, LONG_MS), 0);
    }
    rlock_close(other);
    rlock_close(client);
}
END_TEST

/* --- a paused program, and a daemon that hangs ------------------------------------------------ */

/* The socket has no room for the reports of all renewals. */
START_TEST(test_pause_loses_no_lock)
{
    enum { MANY = 600, TTL_MS = 60000 };
    struct rlock_client *client = open_client();
    struct news *news = news_of(client);
    struct rlock *locks[MANY];
    for (int i = 0; i < MANY; i++) {
        char key[320];
        (void)snprintf(key, sizeof(key), "%0300d", i);
        locks[i] = hold(client, key, (struct rlock_options){.ttl_ms = TTL_MS});
    }
    guest_pass_ms(2 * TTL_MS);
    own_clock_stop(2 * TTL_MS);
    ck_assert(!rlock_sure(locks[MANY - 1]));
    for (int i = 0; i < MANY; i++) {
        while (!rlock_sure(locks[i]) && rlock_state(locks[i]) != RLOCK_LOST) {
            ck_assert_int_eq(rlock_wait(client, LONG_MS), 0);
        }
        ck_assert_str_eq(rlock_reason(locks[i]), "");
    }
    rlock_close(client);
    free(news);
}
END_TEST

/* An event loop is woken, although the daemon sends nothing. */
START_TEST(test_hanging_daemon_loses_the_lock)
{
    struct rlock_client *client = open_client();
    struct news *news = news_of(client);
    struct rlock *lock = hold(client, "k", (struct rlock_options){.ttl_ms = 1000});
    struct pollfd ready = {.fd = rlock_fd(client), .events = POLLIN};
    rlockd_signal(scene.rlockd, SIGSTOP);
    while (rlock_state(lock) != RLOCK_LOST) {
        ck_assert_int_eq(poll(&ready, 1, LONG_MS), 1);
        ck_assert_int_eq(rlock_dispatch(client), 0);
    }
    ck_assert_str_eq(rlock_reason(lock), "expired");
    ck_assert_int_eq(news->items[news->n - 1].type, RLOCK_EVENT_LOST);
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)hold(client, "k", (struct rlock_options){0});
    rlock_close(client);
    free(news);
}
END_TEST

static void open_with_short_wait(void)
{
    scene_open("[lock]\nwait = 100ms\n");
}

/* Neither request has a time limit of the program's own. */
START_TEST(test_hanging_daemon_ends_the_wait)
{
    struct rlock_client *client = open_client();
    struct news *news = news_of(client);
    struct rlock *started = NULL, *none = NULL;
    rlock_free(hold(client, "first", (struct rlock_options){0}));
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(rlock_lock_start(client, "k", NULL, &started), 0);
    ck_assert_int_eq(rlock_lock(client, "m", NULL, RLOCK_FOREVER, &none), -ETIMEDOUT);
    ck_assert_str_eq(rlock_error_text(client), "the daemon does not reply [key \"m\"]");
    ck_assert_int_eq(news_expect(client, news, RLOCK_EVENT_REFUSED)->code, -ETIMEDOUT);
    ck_assert_str_eq(rlock_reason(started), "timeout");

    /* The late grants are released. */
    rlockd_signal(scene.rlockd, SIGCONT);
    (void)hold(client, "k", (struct rlock_options){.more_keys = (const char *[]){"m", NULL}});
    news_expect_none(news);
    rlock_close(client);
    free(news);
}
END_TEST

/* --- restarts --------------------------------------------------------------------------------- */

enum { N_THREADS = 6, N_RESTARTS = 100, N_KEYS = 2 };

static struct {
    atomic_bool is_over;
    atomic_int n_inside[N_KEYS];
    atomic_int n_grants;
} contest;

struct contender {
    pthread_t thread;
    struct rlock_client *client;
    struct rlock *stay; /* held throughout, so that the client waits for a slow daemon */
    unsigned seed;
};

/* The assertions of Check lock a mutex even if they hold, which would serialize the threads. */
static void require(bool is_true, const char *what)
{
    if (!is_true) {
        ck_abort_msg("%s", what);
    }
}

static void work(struct rlock *lock, int key)
{
    require(atomic_fetch_add(&contest.n_inside[key], 1) == 0, "two holders");
    require(rlock_valid(lock), "a lock is not valid");
    (void)poll(NULL, 0, 1);
    atomic_fetch_sub(&contest.n_inside[key], 1);
    contest.n_grants++;
}

/* Asks for a lock, and gives it up at a random moment and in a random way. */
static void contend_once(struct contender *self)
{
    static const char *const keys[N_KEYS] = {"a", "b"};
    int key = rand_r(&self->seed) % N_KEYS, patience_ms = rand_r(&self->seed) % 8;
    struct rlock_options options = {.wait_ms = RLOCK_FOREVER, .ttl_ms = 2 * LONG_MS};
    struct rlock *lock = NULL;
    int r;
    if (rand_r(&self->seed) % 2 == 0) {
        r = rlock_lock(self->client, keys[key], &options, patience_ms, &lock);
    } else {
        require(rlock_lock_start(self->client, keys[key], &options, &lock) == 0, "not started");
        r = rlock_wait(self->client, patience_ms);
    }
    require(r == 0 || r == -ETIMEDOUT || r == -EINTR, rlock_error_text(self->client));
    if (lock != NULL && rlock_state(lock) == RLOCK_HELD) {
        work(lock, key);
        if (rand_r(&self->seed) % 2 == 0) {
            require(rlock_unlock(lock, patience_ms) != RLOCK_E_NOT_HELD, "a lock was lost");
        }
    }
    rlock_free(lock);
}

static void *contend(void *ctx)
{
    while (!contest.is_over) {
        contend_once(ctx);
    }
    return NULL;
}

/* Lets the clients send their last unlocks. */
static bool is_nothing_left(struct contender *contenders, struct client *observer)
{
    for (int i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(rlock_dispatch(contenders[i].client), 0);
    }
    return client_stat(observer, "claims_waiting") == 0 &&
           client_stat(observer, "leases_held") == 0;
}

START_TEST(test_restarts_and_cancellations)
{
    struct contender contenders[N_THREADS];
    unsigned seed = 1;
    for (int i = 0; i < N_THREADS; i++) {
        struct contender *each = &contenders[i];
        *each = (struct contender){.client = open_client(), .seed = (unsigned)rand_r(&seed)};
        each->stay = hold(each->client, "stay",
                          (struct rlock_options){.shared = true, .ttl_ms = 2 * LONG_MS});
        ck_assert_int_eq(pthread_create(&each->thread, NULL, contend, each), 0);
    }
    for (int i = 0; i < N_RESTARTS; i++) {
        int n_grants = contest.n_grants + i % 3;
        AWAIT(contest.n_grants > n_grants);
        rlock_interrupt(contenders[rand_r(&seed) % N_THREADS].client);
        rlockd_signal(scene.rlockd, i % 10 == 9 ? SIGTERM : SIGKILL);
        ck_assert_int_eq(rlockd_wait(scene.rlockd), i % 10 == 9 ? 0 : 128 + SIGKILL);
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
    }
    contest.is_over = true;
    for (int i = 0; i < N_THREADS; i++) {
        ck_assert_int_eq(pthread_join(contenders[i].thread, NULL), 0);
        ck_assert(rlock_valid(contenders[i].stay));
        rlock_free(contenders[i].stay);
    }
    struct client *observer = scene_client();
    AWAIT(is_nothing_left(contenders, observer));
    for (int i = 0; i < N_THREADS; i++) {
        rlock_close(contenders[i].client);
    }
}
END_TEST

Suite *test_client_session_suite(void)
{
    Suite *suite = suite_create("client_session");
    TCase *tcase = scene_case(suite, "session", scene_open_default);
    tcase_add_loop_test(tcase, test_many_holders, 0, 2);
    tcase_add_test(tcase, test_client_does_not_wait_for_itself);
    tcase_add_test(tcase, test_raw_locks);
    tcase_add_test(tcase, test_asking_again_after_an_unread_end);
    tcase_add_test(tcase, test_asking_again_after_a_loss);
    tcase_add_test(tcase, test_many_waiters);
    tcase_add_test(tcase, test_hanging_daemon_loses_the_lock);
    tcase = scene_case(suite, "short_wait", open_with_short_wait);
    tcase_add_test(tcase, test_hanging_daemon_ends_the_wait);
    tcase = scene_case(suite, "restarts", scene_open_default);
    tcase_add_test(tcase, test_restarts_and_cancellations);
    tcase = scene_case(suite, "virtual_time", guest_open_with_clock);
    tcase_add_test(tcase, test_pause_loses_no_lock);
    return suite;
}
