/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that each argument of librlock reaches the daemon, or is obeyed. tests/lint/arguments.py
 * reads the table of options and the lines that begin with "Effect of".
 */

#include "proto/rlock.h"
#include "tests/lib/fake/own_clock.h"
#include "tests/lib/fake/wiretap.h"
#include "tests/lib/fixtures/scene.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

Suite *test_client_arguments_suite(void);

enum {
    LONG_MS = AWAIT_MS_MAX,
    SHORT_MS = 30,
    LATE_MS = 900, /* less than any time limit of the library's own */
    STEP_MS = 10,
    TEXT_CAP = 512,
};

static struct rlock_client *client;
static char tapped_path[SCRATCH_PATH_CAP];

/* Effect of rlock_open(socket_path) */
static void open_tapped(void)
{
    scene_open("timeout = 1m\n");
    wiretap_start_at(scene.rlockd->socket_path, tapped_path);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1); /* bypasses the wiretap */
    ck_assert_int_eq(rlock_open(tapped_path, LONG_MS, &client), 0);
}

static void close_tapped(void)
{
    rlock_close(client);
    scene_close();
}

static void expect_sent(const char *method, const char *params_fmt, ...)
    __attribute__((format(printf, 2, 3)));
static void expect_sent(const char *method, const char *params_fmt, ...)
{
    char params[TEXT_CAP];
    va_list args;
    va_start(args, params_fmt);
    (void)vsnprintf(params, sizeof(params), params_fmt, args);
    va_end(args);
    ck_assert_msg(wiretap_heard_request(method, params), "not sent: %s %s", method, params);
}

/* Returns when the daemon has read all earlier requests. */
static void ping(void)
{
    char *result;
    ck_assert_int_eq(rlock_call(client, "ping", NULL, LONG_MS, &result), 0);
    free(result);
}

static struct rlock *acquire(const char *key)
{
    struct rlock *lock;
    ck_assert_int_eq(rlock_lock(client, key, NULL, LONG_MS, &lock), 0);
    return lock;
}

/* --- the options of a lock -------------------------------------------------------------------- */

static const struct {
    struct rlock_options options;
    const char *params;
    bool is_about_waiting; /* try_lock has no such parameter */
} option_rows[] = {
    {{.ttl_ms = 20500}, .params = "'ttl_ms':20500"},
    {{.wait_ms = 0}, "'wait_ms':0", true},
    {{.wait_ms = 600500}, "'wait_ms':600500", true},
    {{.wait_ms = RLOCK_FOREVER}, "'wait_ms':null", true},
    {{.retry_interval_ms = 77}, "'retry':{'interval_ms':77}", true},
    {{.retry_max = 7}, "'retry':{'max':7}", true},
    {{.retry_max = RLOCK_ZERO}, "'retry':{'max':0}", true},
    {{.retry_max = RLOCK_UNBOUNDED}, "'retry':{'max':null}", true},
    {{.attempt_timeout_ms = 70500}, .params = "'attempt_timeout_ms':70500"},
    {{.max_hold_ms = 600500}, .params = "'max_hold_ms':600500"},
    {{.max_hold_ms = RLOCK_UNBOUNDED}, .params = "'max_hold_ms':null"},
    {{.note = "busy"}, .params = "'note':'busy'"},
    {{.fail_fast = true}, .params = "'fail_fast':true"},
    {{.no_auto_refresh = true}, .params = "'auto_refresh':false"},
    {{.shared = true}, .params = "'mode':'shared'"},
    {{.limit = 3}, .params = "'limit':3"},
    {{.permits = 2, .limit = 3}, .params = "'permits':2,'limit':3"},
    {{.at_least_ms = 2}, .params = "'at_least_ms':2"},
    {{.wanted = true}, .params = "'wanted':true"},
};

enum way { WAY_LOCK, WAY_LOCK_START, WAY_TRY, WAY_TRY_START, N_WAYS };

/* Effect of rlock_lock(key, options)
 * Effect of rlock_lock_start(key, options)
 * Effect of rlock_try(key, options)
 * Effect of rlock_try_start(key, options) */
static struct rlock *acquire_by(enum way way, const char *key, const struct rlock_options *options)
{
    struct rlock *lock = NULL;
    if (way == WAY_LOCK) {
        ck_assert_int_eq(rlock_lock(client, key, options, LONG_MS, &lock), 0);
    } else if (way == WAY_LOCK_START) {
        ck_assert_int_eq(rlock_lock_start(client, key, options, &lock), 0);
    } else if (way == WAY_TRY) {
        ck_assert_int_eq(rlock_try(client, key, options, LONG_MS, &lock), 0);
    } else {
        ck_assert_int_eq(rlock_try_start(client, key, options, &lock), 0);
    }
    while (rlock_state(lock) == RLOCK_WAITING) {
        ck_assert_int_eq(rlock_wait(client, LONG_MS), 0);
    }
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD);
    return lock;
}

static const char *method_of(enum way way)
{
    return way == WAY_TRY || way == WAY_TRY_START ? "try_lock" : "lock";
}

START_TEST(test_options)
{
    const char *method = method_of(_i);
    (void)acquire_by(_i, "plain", NULL);
    ck_assert(wiretap_heard("\"params\":{\"key\":\"plain\",\"renewed\":false}}"));
    for (size_t i = 0; i < sizeof(option_rows) / sizeof(option_rows[0]); i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%zu", i);
        (void)acquire_by(_i, key, &option_rows[i].options);
        if (strcmp(method, "lock") == 0 || !option_rows[i].is_about_waiting) {
            expect_sent(method, "{'key':'%s',%s}", key, option_rows[i].params);
        }
    }
}
END_TEST

/* Effect of rlock_options(more_keys)
 * Effect of rlock_fence_of(key) */
START_TEST(test_more_keys)
{
    const struct rlock_options options = {.more_keys = (const char *[]){"b", "c", NULL}};
    struct rlock *lock = acquire_by(_i, "a", &options);
    expect_sent(method_of(_i), "{'keys':['a','b','c']}");
    const json_t *inspected = client_call(scene_client(), "inspect", "{'key':'c'}");
    ck_assert_int_eq(rlock_fence_of(lock, "c"), member_int(inspected, "fence"));
    ck_assert_int_eq(rlock_fence_of(lock, "d"), 0);
}
END_TEST

/* Effect of rlock_options(once_per_ms, overdue_ms, on_success) */
START_TEST(test_job)
{
    bool is_try = strcmp(method_of(_i), "try_lock") == 0;
    struct rlock_options options = RLOCK_OPTIONS;
    options.once_per_ms = 3600000;
    options.overdue_ms = 7200500;
    options.on_success = true;
    (void)acquire_by(_i, "a", &options);
    expect_sent("lock", "{'job':{'once_per_ms':3600000,'overdue_ms':7200500,'on_success':true}}");
    expect_sent("lock", "{'key':'a','wait_ms':%d}", is_try ? 0 : 180000);
    options.wait_ms = 0;
    (void)acquire_by(_i, "b", &options);
    expect_sent("lock", "{'key':'b','wait_ms':%d}", is_try ? 0 : 180000);
    options.wait_ms = 70500;
    (void)acquire_by(_i, "c", &options);
    expect_sent("lock", "{'key':'c','wait_ms':%d}", is_try ? 0 : 70500);
}
END_TEST

/* --- other calls ------------------------------------------------------------------------------ */

/* Effect of rlock_refresh(ttl_ms)
 * Effect of rlock_refresh_start(ttl_ms)
 * Effect of rlock_set_note(note) */
START_TEST(test_refresh)
{
    struct rlock *lock = acquire("k");
    ck_assert_int_eq(rlock_refresh(lock, 40500, LONG_MS), 0);
    expect_sent("refresh", "{'lock':1,'ttl_ms':40500}");
    ck_assert_int_eq(rlock_set_note(lock, "later", LONG_MS), 0);
    expect_sent("refresh", "{'lock':1,'note':'later'}");
    ck_assert_int_eq(rlock_refresh_start(lock, 50500), 0);
    ping();
    expect_sent("refresh", "{'lock':1,'ttl_ms':50500}");
}
END_TEST

/* Effect of rlock_rest(at_least_ms) */
START_TEST(test_rest)
{
    const struct rlock_options options = {.more_keys = (const char *[]){"b", NULL}};
    struct rlock *several = acquire_by(WAY_LOCK, "a", &options);
    struct rlock *started = acquire("started"), *freed = acquire("freed");
    rlock_rest(several, 2);
    rlock_rest(started, 3);
    rlock_rest(freed, 4);
    ck_assert_int_eq(rlock_unlock(several, LONG_MS), 0);
    ck_assert_int_eq(rlock_unlock_start(started), 0);
    rlock_free(freed);
    ping();
    expect_sent("unlock", "{'lock':1,'at_least_ms':2}");
    expect_sent("unlock", "{'lock':2,'at_least_ms':3}");
    expect_sent("unlock", "{'lock':3,'at_least_ms':4}");
}
END_TEST

/* Effect of rlock_set_exit_status(status) */
START_TEST(test_exit_status)
{
    struct rlock *succeeded = acquire("a"), *failed = acquire("b"), *invalid = acquire("c");
    rlock_set_exit_status(succeeded, 0);
    rlock_set_exit_status(failed, 255);
    rlock_set_exit_status(invalid, 256);
    ck_assert_int_eq(rlock_unlock(succeeded, LONG_MS), 0);
    ck_assert_int_eq(rlock_unlock_start(failed), 0);
    ck_assert_int_eq(rlock_unlock(invalid, LONG_MS), 0);
    expect_sent("unlock", "{'lock':1,'exit_status':0}");
    expect_sent("unlock", "{'lock':2,'exit_status':255}");
    expect_sent("unlock", "{'lock':3}");
}
END_TEST

/* Effect of rlock_call(method, params)
 * Effect of rlock_call_start(method, params) */
START_TEST(test_call)
{
    char *result;
    int64_t id;
    ck_assert_int_eq(rlock_call_start(client, "history", "{\"limit\":1}", &id), 0);
    ck_assert_int_eq(rlock_call(client, "inspect", "{\"key\":\"a\"}", LONG_MS, &result), 0);
    free(result);
    expect_sent("history", "{'limit':1}");
    expect_sent("inspect", "{'key':'a'}");
}
END_TEST

/* Effect of rlock_list(prefix, after, limit)
 * Effect of rlock_inspect(key)
 * Effect of rlock_watch(key, seen) */
START_TEST(test_queries)
{
    struct rlock_list *list;
    int64_t seen = 0;
    ck_assert_int_eq(rlock_list(client, "job/", "job/3", 7, LONG_MS, &list), 0);
    rlock_list_free(list);
    expect_sent("list", "{'prefix':'job/','after':'job/3','limit':7}");

    ck_assert_int_eq(rlock_inspect(client, "inspected", LONG_MS, &list), 0);
    rlock_list_free(list);
    expect_sent("inspect", "{'key':'inspected'}");

    ck_assert_int_eq(rlock_watch(client, "watched", &seen, LONG_MS, &list), 0);
    rlock_list_free(list);
    ck_assert_int_ne(seen, 0);
    ck_assert_int_eq(rlock_watch(client, "watched", &seen, SHORT_MS, &list), -ETIMEDOUT);
    ping();
    expect_sent("watch", "{'key':'watched','seen':%lld}", (long long)seen);
}
END_TEST

static void count_grant(struct rlock_client *source, const struct rlock_event *event, void *ctx)
{
    (void)source;
    *(int *)ctx += event->type == RLOCK_EVENT_GRANTED;
}

/* Effect of rlock_on_event(fn, ctx)
 * Effect of rlock_set_ctx(ctx) */
START_TEST(test_callback)
{
    int n_grants = 0;
    rlock_on_event(client, count_grant, &n_grants);
    struct rlock *lock = acquire_by(WAY_LOCK_START, "k", NULL);
    ck_assert_int_eq(n_grants, 1);
    expect_sent("lock", "{'key':'k','renewed':true}");
    rlock_set_ctx(lock, &n_grants);
    ck_assert_ptr_eq(rlock_ctx(lock), &n_grants);
    rlock_on_event(client, NULL, NULL);
}
END_TEST

/* Effect of rlock_strerror(code)
 * Effect of rlock_code_name(code) */
START_TEST(test_codes)
{
    ck_assert_str_ne(rlock_strerror(RLOCK_E_HELD), rlock_strerror(RLOCK_E_DENIED));
    ck_assert_str_eq(rlock_code_name(RLOCK_E_HELD), "held");
    ck_assert_str_eq(rlock_code_name(RLOCK_E_DENIED), "denied");
}
END_TEST

/* --- timeouts --------------------------------------------------------------------------------- */

/* Each of these gets a lock that is held, and makes a call that times out. */

/* Effect of rlock_lock(timeout_ms) */
static int time_lock(struct rlock *lock)
{
    return rlock_lock(client, "another", NULL, SHORT_MS, &lock);
}

/* Effect of rlock_try(timeout_ms) */
static int time_try(struct rlock *lock)
{
    return rlock_try(client, "another", NULL, SHORT_MS, &lock);
}

/* Effect of rlock_unlock(timeout_ms) */
static int time_unlock(struct rlock *lock)
{
    return rlock_unlock(lock, SHORT_MS);
}

/* Effect of rlock_refresh(timeout_ms) */
static int time_refresh(struct rlock *lock)
{
    return rlock_refresh(lock, 0, SHORT_MS);
}

/* Effect of rlock_set_note(timeout_ms) */
static int time_set_note(struct rlock *lock)
{
    return rlock_set_note(lock, "later", SHORT_MS);
}

/* Effect of rlock_wait(timeout_ms) */
static int time_wait(struct rlock *lock)
{
    return rlock_wait(rlock_client(lock), SHORT_MS);
}

/* Effect of rlock_call(timeout_ms) */
static int time_call(struct rlock *lock)
{
    char *result;
    return rlock_call(rlock_client(lock), "ping", NULL, SHORT_MS, &result);
}

/* Effect of rlock_list(timeout_ms) */
static int time_list(struct rlock *lock)
{
    struct rlock_list *list;
    return rlock_list(client, rlock_key(lock), NULL, 0, SHORT_MS, &list);
}

/* Effect of rlock_inspect(timeout_ms) */
static int time_inspect(struct rlock *lock)
{
    struct rlock_list *list;
    return rlock_inspect(client, rlock_key(lock), SHORT_MS, &list);
}

/* Effect of rlock_watch(timeout_ms) */
static int time_watch(struct rlock *lock)
{
    struct rlock_list *list;
    int64_t seen = 0;
    ck_assert_int_eq(rlock_watch(client, rlock_key(lock), &seen, LONG_MS, &list), 0);
    rlock_list_free(list);
    return rlock_watch(client, rlock_key(lock), &seen, SHORT_MS, &list);
}

/* Effect of rlock_open(timeout_ms) */
static int time_open(struct rlock *lock)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct rlock_client *second;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)lock;
    ck_assert_int_ge(fd, 0);
    (void)scratch_path(address.sun_path, "full.sock");
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(fd, 0), 0);
    ck_assert(client_can_connect(address.sun_path)); /* fills the backlog */
    int r = rlock_open(address.sun_path, SHORT_MS, &second);
    close(fd);
    return r;
}

static const struct {
    int (*call)(struct rlock *lock);
    enum { STOP_NOTHING, STOP_REDIS, STOP_DAEMON } stop;
} timeout_rows[] = {
    {time_lock, STOP_REDIS}, /* these two wait until the daemon has withdrawn the request */
    {time_try, STOP_REDIS},       {time_unlock, STOP_DAEMON},  {time_refresh, STOP_DAEMON},
    {time_set_note, STOP_DAEMON}, {time_wait, STOP_DAEMON},    {time_call, STOP_DAEMON},
    {time_list, STOP_DAEMON},     {time_inspect, STOP_DAEMON}, {time_watch, STOP_NOTHING},
    {time_open, STOP_NOTHING},
};

/* A call never ends early. The upper bound is checked in virtual time. */
START_TEST(test_timeout)
{
    struct rlock *first = acquire("a"), *second = acquire("b");
    ping();
    if (timeout_rows[_i].stop == STOP_REDIS) {
        scene_stop_redis();
    } else if (timeout_rows[_i].stop == STOP_DAEMON) {
        rlockd_signal(scene.rlockd, SIGSTOP);
    }
    int64_t began_ms = await_now_ms();
    ck_assert_int_eq(timeout_rows[_i].call(first), -ETIMEDOUT);
    ck_assert_int_ge(await_now_ms() - began_ms, SHORT_MS - 1);

    own_clock_stop(0);
    own_clock_step(STEP_MS);
    began_ms = await_now_ms();
    ck_assert_int_eq(timeout_rows[_i].call(second), -ETIMEDOUT);
    ck_assert_int_lt(await_now_ms() - began_ms, LATE_MS);
    own_clock_reset();
    rlockd_signal(scene.rlockd, SIGCONT);
    scene_continue_redis();
}
END_TEST

/* The kernel counts the timeout of a connect in ticks, and can end it early on a busy machine. Here
 * the library's clock is slower than the kernel's, which has the same effect. */
START_TEST(test_open_does_not_end_early)
{
    own_clock_stop(0);
    own_clock_step(1);
    int64_t began_ms = await_now_ms();
    ck_assert_int_eq(time_open(NULL), -ETIMEDOUT);
    ck_assert_int_ge(await_now_ms() - began_ms, SHORT_MS);
    own_clock_reset();
}
END_TEST

Suite *test_client_arguments_suite(void)
{
    Suite *suite = suite_create("system: client arguments");
    TCase *tcase = tcase_create("arguments");
    tcase_add_checked_fixture(tcase, open_tapped, close_tapped);
    tcase_add_loop_test(tcase, test_options, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_more_keys, 0, N_WAYS);
    tcase_add_loop_test(tcase, test_job, 0, N_WAYS);
    tcase_add_test(tcase, test_refresh);
    tcase_add_test(tcase, test_rest);
    tcase_add_test(tcase, test_exit_status);
    tcase_add_test(tcase, test_call);
    tcase_add_test(tcase, test_queries);
    tcase_add_test(tcase, test_callback);
    tcase_add_test(tcase, test_codes);
    tcase_add_loop_test(tcase, test_timeout, 0, sizeof(timeout_rows) / sizeof(timeout_rows[0]));
    tcase_add_test(tcase, test_open_does_not_end_early);
    suite_add_tcase(suite, tcase);
    return suite;
}
