/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests librlock's blocking calls against the real daemon, through its public header alone; and how
 * a program without events sees its locks end.
 */

#include "proto/rlock.h"
#include "tests/lib/fake/own_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/time.h>
#include <sys/wait.h>

Suite *test_client_suite(void);

#define CLIENT_MS AWAIT_MS_MAX

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS };

static struct rlock_client *client_new(void)
{
    struct rlock_client *client = NULL;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, CLIENT_MS, &client), 0);
    return client;
}

static struct rlock *client_hold(struct rlock_client *client, const char *key,
                                 struct rlock_options options)
{
    struct rlock *lock = NULL;
    options.wait_ms = RLOCK_DEFAULT;
    int r = rlock_lock(client, key, &options, CLIENT_MS, &lock);
    ck_assert_msg(r == 0, "%d: %s", r, rlock_error_text(client));
    return lock;
}

START_TEST(test_open)
{
    struct rlock_client *client = NULL;
    char long_path[200];
    memset(long_path, 'x', sizeof(long_path) - 1);
    long_path[sizeof(long_path) - 1] = '\0';
    ck_assert_int_eq(rlock_open(long_path, 0, &client), -ENAMETOOLONG);
    ck_assert_int_eq(rlock_open("/nonexistent/rlockd.sock", CLIENT_MS, &client), -ENOENT);
    ck_assert_ptr_null(client);
    ck_assert_str_eq(rlock_strerror(-ENOENT), "No such file or directory");

    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    ck_assert_int_eq(rlock_open(NULL, RLOCK_FOREVER, &client), 0);
    ck_assert_int_eq(fcntl(rlock_fd(client), F_GETFD) & FD_CLOEXEC, FD_CLOEXEC);
    ck_assert_int_eq(rlock_poll_events(client), POLLIN);
    ck_assert_str_eq(rlock_error_text(client), "");
    rlock_close(client);
    rlock_close(NULL);
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, 0, &client), 0);
    rlock_close(client);
}
END_TEST

START_TEST(test_lock_and_unlock)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){.ttl_ms = 20000});
    struct rlock_grant grant = rlock_grant(lock);
    ck_assert_str_eq(rlock_key(lock), "k");
    ck_assert_ptr_eq(rlock_client(lock), client);
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD);
    ck_assert_int_gt(grant.fence, 0);
    ck_assert_int_eq(grant.fence, rlock_fence(lock));
    ck_assert_int_eq(grant.ttl_ms, 20000);
    ck_assert_int_ge(grant.waited_ms, 0);
    ck_assert_int_gt(grant.valid_until_ms, await_now_ms());
    ck_assert_int_le(grant.valid_until_ms, await_now_ms() + 20000);
    ck_assert(rlock_valid(lock));
    ck_assert(probe_has(scene.probe, "k"));

    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), 0);
    ck_assert(!rlock_valid(lock));
    AWAIT(!probe_has(scene.probe, "k"));
    ck_assert_int_eq(rlock_state(lock), RLOCK_UNLOCKED);
    ck_assert_str_eq(rlock_reason(lock), "");
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, "released");
    ck_assert_str_eq(rlock_error(client)->reason, "not_held");
    rlock_free(lock);
    rlock_close(client);
}
END_TEST

START_TEST(test_held_by_another)
{
    struct rlock_client *first = client_new(), *second = client_new();
    struct rlock *lock = client_hold(first, "k", (struct rlock_options){0}), *none = NULL;
    struct rlock_options at_once = {.wait_ms = 0}, soon = {.wait_ms = 50};
    ck_assert_int_eq(rlock_try(second, "k", NULL, CLIENT_MS, &none), RLOCK_E_HELD);
    ck_assert_int_gt(rlock_error(second)->remaining_ms, 0);
    ck_assert_str_eq(rlock_error(second)->reason, rlock_code_name(RLOCK_E_HELD));
    ck_assert_int_eq(rlock_lock(second, "k", &at_once, CLIENT_MS, &none), RLOCK_E_HELD);
    ck_assert_int_eq(rlock_lock(second, "k", &soon, CLIENT_MS, &none), RLOCK_E_TIMEOUT);
    ck_assert_int_eq(rlock_lock(first, "k", NULL, CLIENT_MS, &none), RLOCK_E_ALREADY_HELD);
    ck_assert_ptr_null(none);

    /* The program's own timeout ends first: the request is withdrawn, and the program may ask
     * again. */
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(rlock_lock(second, "k", NULL, i % 2, &none), -ETIMEDOUT);
        ck_assert_int_eq(rlock_error(second)->code, -ETIMEDOUT);
    }
    rlock_free(lock);
    lock = client_hold(second, "k", (struct rlock_options){0});
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), 0);
    rlock_close(second);
    rlock_close(first);
}
END_TEST

/* A refusal names the holder, to a blocking call and to an event function. */
static void holder_on_refused(struct rlock_client *client, const struct rlock_event *event,
                              void *ctx)
{
    const struct rlock_holder *holder = rlock_error_holder(client);
    if (event->type == RLOCK_EVENT_REFUSED) {
        ck_assert_ptr_nonnull(holder);
        ck_assert_str_eq(holder->note, "of b");
        *(bool *)ctx = true;
    } else {
        ck_assert_ptr_null(holder);
    }
}

START_TEST(test_holder_of_refused)
{
    struct rlock_client *first = client_new(), *second = client_new();
    struct rlock *none = NULL, *refused;
    char host[256] = "";
    bool is_refused = false;
    client_hold(first, "a", (struct rlock_options){.note = "of a"});
    client_hold(first, "b", (struct rlock_options){.note = "of b"});
    ck_assert_ptr_null(rlock_error_holder(second));
    ck_assert_int_eq(rlock_try(second, "a", NULL, CLIENT_MS, &none), RLOCK_E_HELD);
    const struct rlock_holder *holder = rlock_error_holder(second);
    ck_assert_ptr_nonnull(holder);
    ck_assert_int_eq(gethostname(host, sizeof(host) - 1), 0);
    ck_assert_str_eq(holder->host, host);
    ck_assert_str_ne(holder->user, "");
    ck_assert_str_ne(holder->command, "");
    ck_assert_str_eq(holder->note, "of a");
    ck_assert_int_eq(holder->pid, getpid());
    ck_assert_int_ge(holder->held_ms, 0);

    rlock_on_event(second, holder_on_refused, &is_refused);
    ck_assert_int_eq(rlock_try_start(second, "b", NULL, &refused), 0);
    while (!is_refused) {
        ck_assert_int_eq(rlock_wait(second, CLIENT_MS), 0);
    }
    ck_assert_str_eq(rlock_error_holder(second)->note, "of a"); /* the last call's, as the error */
    ck_assert_int_eq(rlock_lock(first, "a", NULL, CLIENT_MS, &none), RLOCK_E_ALREADY_HELD);
    ck_assert_ptr_null(rlock_error_holder(first));
    rlock_close(second);
    rlock_close(first);
}
END_TEST

START_TEST(test_options)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = NULL;
    struct rlock_options bad = {.ttl_ms = 50}, rude = {.note = "\xff"};
    struct rlock_options all = {.ttl_ms = 30000,
                                .wait_ms = RLOCK_FOREVER,
                                .retry_interval_ms = 10,
                                .retry_max = RLOCK_ZERO,
                                .attempt_timeout_ms = CLIENT_MS,
                                .max_hold_ms = RLOCK_UNBOUNDED,
                                .note = "to \"test\"",
                                .fail_fast = true,
                                .no_auto_refresh = true};
    ck_assert_int_eq(rlock_lock(client, "k", &bad, CLIENT_MS, &lock), RLOCK_E_INVALID_PARAMS);
    ck_assert_str_eq(rlock_error_text(client),
                     "ttl_ms must be an integer from 100 to 86400000 [key \"k\"]");
    ck_assert_int_eq(rlock_lock(client, "", NULL, CLIENT_MS, &lock), RLOCK_E_INVALID_PARAMS);
    ck_assert_int_eq(rlock_lock(client, "\xc3(", NULL, CLIENT_MS, &lock), -EINVAL);
    ck_assert_int_eq(rlock_lock(client, NULL, NULL, CLIENT_MS, &lock), -EINVAL);
    ck_assert_int_eq(rlock_lock(client, "k", &rude, CLIENT_MS, &lock), -EINVAL);

    lock = client_hold(client, "\xc3\xa4 \"k\"", all);
    ck_assert(probe_has(scene.probe, "\xc3\xa4 \"k\""));
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), 0);
    lock = client_hold(client, "k", (struct rlock_options){.retry_max = RLOCK_UNBOUNDED});
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), 0);

    /* A single attempt finds another program's lock. */
    AWAIT(!probe_has(scene.probe, "k"));
    probe_do(scene.probe, "SET k thief PX 60000");
    all.wait_ms = 60000;
    ck_assert_int_eq(rlock_lock(client, "k", &all, CLIENT_MS, &lock), RLOCK_E_HELD);
    ck_assert_int_gt(rlock_error(client)->remaining_ms, 0);
    rlock_close(client);
}
END_TEST

START_TEST(test_refresh)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(
        client, "k", (struct rlock_options){.ttl_ms = MINUTE_MS, .no_auto_refresh = true});
    int64_t before_ms = rlock_grant(lock).valid_until_ms;
    ck_assert_int_eq(rlock_refresh(lock, HOUR_MS, CLIENT_MS), 0);
    ck_assert_int_gt(rlock_grant(lock).valid_until_ms, before_ms + HOUR_MS / 2);
    ck_assert_int_eq(rlock_grant(lock).ttl_ms, HOUR_MS);
    ck_assert(rlock_valid(lock));
    ck_assert_int_gt(probe_ttl_ms(scene.probe, "k"), HOUR_MS / 2);

    probe_do(scene.probe, "DEL k");
    ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, "deleted");
    ck_assert(!rlock_valid(lock));
    ck_assert_int_eq(rlock_state(lock), RLOCK_LOST);
    ck_assert_str_eq(rlock_reason(lock), "deleted");
    ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, "deleted");
    rlock_close(client);
}
END_TEST

START_TEST(test_unlock_without_auto_refresh_reports_a_loss)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){.no_auto_refresh = true});
    probe_do(scene.probe, _i == 0 ? "DEL k" : "SET k thief");
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, _i == 0 ? "deleted" : "taken");
    rlock_close(client);
}
END_TEST

/* These checks read nothing from the socket: they only use the clock. */
START_TEST(test_sure_ends_by_the_clock)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(
        client, "k", (struct rlock_options){.ttl_ms = MINUTE_MS, .no_auto_refresh = true});
    ck_assert(rlock_sure(lock));
    own_clock_stop(0);
    own_clock_step(1);
    while (rlock_sure(lock)) {
        /* each call advances the clock */
    }
    own_clock_step(0);
    ck_assert_int_eq(await_now_ms(), rlock_grant(lock).valid_until_ms);
    guest_pass_ms(MINUTE_MS);
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD); /* as far as it has read */
    ck_assert(!rlock_valid(lock));
    while (rlock_state(lock) == RLOCK_HELD) {
        ck_assert_int_eq(rlock_wait(client, CLIENT_MS), 0);
    }
    ck_assert_int_eq(rlock_state(lock), RLOCK_LOST);
    ck_assert_str_eq(rlock_reason(lock), "ttl");
    rlock_close(client);
}
END_TEST

/* rlock_valid() alone is true for as long as the daemon renews the lock. */
START_TEST(test_valid_for_as_long_as_it_is_held)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){.ttl_ms = MINUTE_MS});
    for (int i = 0; i < 3; i++) {
        guest_pass_ms(MINUTE_MS);
        own_clock_stop(scene.clock->passed_ms);
        ck_assert(!rlock_sure(lock));
        ck_assert(rlock_valid(lock));
    }
    ck_assert_int_eq(rlock_error(client)->code, 0);

    /* The lock is not valid for longer: the last confirmation before Redis stopped counts. */
    scene_stop_redis();
    scene_pass_ms(MINUTE_MS);
    own_clock_stop(scene.clock->passed_ms);
    ck_assert(!rlock_sure(lock));
    ck_assert(!rlock_valid(lock));
    scene_continue_redis();
    rlock_close(client);
}
END_TEST

START_TEST(test_valid_until_it_is_taken_away)
{
    struct rlock_client *client = client_new(), *root = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){0});
    char *result = NULL;
    ck_assert(rlock_valid(lock));
    ck_assert_int_eq(rlock_call(root, "force_unlock", "{\"key\":\"k\"}", CLIENT_MS, &result), 0);
    free(result);
    AWAIT(!rlock_valid(lock)); /* long before the ttl is over */
    ck_assert_str_eq(rlock_reason(lock), "forced");
    rlock_close(client);
    rlock_close(root);
}
END_TEST

/* The daemon cannot answer, so the result is false, and comes soon. */
START_TEST(test_valid_while_the_daemon_is_stopped)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){.ttl_ms = MINUTE_MS});
    rlockd_signal(scene.rlockd, SIGSTOP);
    own_clock_stop(MINUTE_MS);
    own_clock_step(400);
    ck_assert(!rlock_sure(lock));
    ck_assert(!rlock_valid(lock));
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD);
    own_clock_reset();
    rlockd_signal(scene.rlockd, SIGCONT);
    rlock_close(client);
}
END_TEST

START_TEST(test_unavailable)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){.ttl_ms = HOUR_MS});
    struct rlock *none = NULL;
    struct rlock_options fast = {.fail_fast = true, .attempt_timeout_ms = 50};
    scene_stop_redis();
    ck_assert_int_eq(rlock_lock(client, "m", &fast, CLIENT_MS, &none), RLOCK_E_UNAVAILABLE);
    ck_assert_str_ne(rlock_error(client)->last_error, "");
    ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), RLOCK_E_UNAVAILABLE);
    ck_assert(rlock_valid(lock)); /* that is no loss */
    /* Two ttls are possible from now on. Half of the shorter one is certain. */
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(rlock_refresh(lock, 4 * MINUTE_MS, 0), -ETIMEDOUT);
    rlockd_signal(scene.rlockd, SIGCONT);
    ck_assert(rlock_sure(lock));
    own_clock_stop(2 * MINUTE_MS);
    ck_assert(!rlock_valid(lock));
    own_clock_reset();
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD);
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_UNAVAILABLE);
    ck_assert_int_eq(rlock_state(lock), RLOCK_UNLOCKED);
    scene_continue_redis();
    AWAIT(!probe_has(scene.probe, "k"));
    rlock_close(client);
}
END_TEST

START_TEST(test_daemon_does_not_reply)
{
    struct rlock_client *client = client_new();
    struct rlock_options options = {.ttl_ms = 30000, .wait_ms = RLOCK_DEFAULT};
    struct rlock *lock = client_hold(client, "k", options), *none = NULL;
    char *result = NULL;
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(rlock_wait(client, 0), -ETIMEDOUT);
    ck_assert_int_eq(rlock_call(client, "ping", NULL, 1, &result), -ETIMEDOUT);
    ck_assert_int_eq(rlock_lock(client, "m", &options, 1, &none), -ETIMEDOUT);
    ck_assert_int_eq(rlock_unlock(lock, 1), -ETIMEDOUT);
    ck_assert_int_eq(rlock_state(lock), RLOCK_UNLOCKING);
    ck_assert(!rlock_valid(lock));
    own_clock_stop(0);
    own_clock_step(200);
    rlock_free(lock); /* it waits for the daemon until the lease has expired */
    own_clock_reset();
    rlockd_signal(scene.rlockd, SIGCONT);

    /* All requests were sent: "k" is given back, and so is "m", which was granted and withdrawn at
     * once. */
    ck_assert_int_eq(rlock_call(client, "ping", NULL, CLIENT_MS, &result), 0);
    ck_assert_str_eq(result, "\"pong\"");
    free(result);
    AWAIT(rlock_dispatch(client) == 0 && !probe_has(scene.probe, "k") &&
          !probe_has(scene.probe, "m"));
    rlock_close(client);
}
END_TEST

START_TEST(test_daemon_is_killed)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){0}), *none = NULL;
    char *result = NULL;
    int64_t id;
    rlockd_signal(scene.rlockd, SIGKILL);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 128 + SIGKILL);
    ck_assert_int_eq(rlock_lock(client, "m", NULL, CLIENT_MS, &none), -ECONNRESET);
    ck_assert_str_eq(rlock_error_text(client), "the daemon closed the connection [key \"m\"]");
    ck_assert_int_eq(rlock_state(lock), RLOCK_LOST);
    ck_assert_str_eq(rlock_reason(lock), "disconnected");
    ck_assert(!rlock_valid(lock));
    ck_assert_int_eq(rlock_dispatch(client), -ECONNRESET);
    ck_assert_int_eq(rlock_wait(client, 0), -ECONNRESET);
    ck_assert_int_eq(rlock_lock_start(client, "m", NULL, &none), -ECONNRESET);
    ck_assert_int_eq(rlock_call(client, "ping", NULL, CLIENT_MS, &result), -ECONNRESET);
    ck_assert_int_eq(rlock_call_start(client, "ping", NULL, &id), -ECONNRESET);
    ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), -ECONNRESET);
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->why, "disconnected");
    rlock_free(lock);
    rlock_close(client);
}
END_TEST

/* The daemon keeps the key until it knows that the holder has stopped. So the client tells it, long
 * before the ttl is over. */
START_TEST(test_end_of_a_lost_lock_is_told)
{
    struct rlock_client *first = client_new(), *second = client_new();
    const struct rlock_options limited = {.ttl_ms = HOUR_MS, .max_hold_ms = MINUTE_MS};
    const struct rlock_options patient = {.wait_ms = RLOCK_FOREVER};
    for (int is_freed = 0; is_freed < 2; is_freed++) {
        struct rlock *lock = client_hold(first, "k", limited);
        struct rlock *wanted = NULL;
        ck_assert_int_eq(rlock_lock_start(second, "k", &patient, &wanted), 0);
        guest_pass_ms(MINUTE_MS);
        AWAIT(!rlock_valid(lock));
        ck_assert_str_eq(rlock_reason(lock), "max_hold");
        if (is_freed) {
            rlock_free(lock);
        } else {
            ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), RLOCK_E_NOT_HELD);
            ck_assert_str_eq(rlock_error(first)->why, "max_hold");
            ck_assert_int_eq(rlock_state(lock), RLOCK_UNLOCKED);
        }
        AWAIT(rlock_valid(wanted));
        ck_assert_int_eq(rlock_unlock(wanted, CLIENT_MS), 0);
    }
    rlock_close(first);
    rlock_close(second);
}
END_TEST

START_TEST(test_close_gives_back)
{
    struct rlock_client *client = client_new();
    client_hold(client, "k", (struct rlock_options){0});
    client_hold(client, "m", (struct rlock_options){0});
    rlock_close(client);
    AWAIT(!probe_has(scene.probe, "k") && !probe_has(scene.probe, "m"));
}
END_TEST

START_TEST(test_child_may_close_its_copy)
{
    struct rlock_client *client = client_new();
    struct rlock *lock = client_hold(client, "k", (struct rlock_options){0});
    int status;
    pid_t pid = fork();
    if (pid == 0) {
        rlock_close(client);
        _exit(0);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(status, 0);
    ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), 0);
    ck_assert_int_eq(rlock_unlock(lock, CLIENT_MS), 0);
    rlock_close(client);
}
END_TEST

static struct rlock_client *client_interrupted;

static void client_on_alarm(int signo)
{
    (void)signo;
    rlock_interrupt(client_interrupted);
}

/* While a call waits, and just before it. */
START_TEST(test_signal_handler_ends_the_waiting)
{
    struct rlock_client *holder = client_new(), *client = client_interrupted = client_new();
    struct rlock *lock = client_hold(holder, "k", (struct rlock_options){0}), *none = NULL;
    struct itimerval soon = {.it_value.tv_usec = 20000};
    ck_assert_ptr_ne(signal(SIGALRM, client_on_alarm), SIG_ERR);
    ck_assert_int_eq(setitimer(ITIMER_REAL, &soon, NULL), 0);
    ck_assert_int_eq(rlock_lock(client, "k", NULL, RLOCK_FOREVER, &none), -EINTR);
    AWAIT(scene_stat("claims_waiting") == 0);
    char *pong = NULL; /* follows the replies to the request and to its withdrawal */
    ck_assert_int_eq(rlock_call(client, "ping", NULL, CLIENT_MS, &pong), 0);
    free(pong);
    raise(SIGALRM);
    ck_assert_int_eq(rlock_wait(client, RLOCK_FOREVER), -EINTR);
    ck_assert_int_eq(rlock_wait(client, 0), -ETIMEDOUT);
    ck_assert_int_eq(rlock_error(client)->code, -ETIMEDOUT);
    rlock_free(lock);
    lock = client_hold(client, "k", (struct rlock_options){0});
    ck_assert(rlock_valid(lock));
    rlock_close(client);
    rlock_close(holder);
}
END_TEST

/* A child uses its parent's client; after the parent has ended, alone. */
START_TEST(test_child_inherits)
{
    int fds[2];
    ck_assert_int_eq(pipe(fds), 0);
    pid_t parent = fork();
    if (parent == 0) {
        struct rlock_client *client = client_new();
        ck_assert_int_ge(rlock_share(client), 0);
        struct rlock *lock = client_hold(client, "k", (struct rlock_options){0});
        if (fork() == 0) {
            char byte;
            close(fds[1]);
            ck_assert_int_eq(read(fds[0], &byte, 1), 1); /* the parent has ended */
            ck_assert(rlock_valid(lock));
            ck_assert_int_eq(rlock_inherit(client), 0);
            ck_assert_int_eq(rlock_refresh(lock, 0, CLIENT_MS), 0);
            ck_assert_int_eq(read(fds[0], &byte, 1), 0);
            rlock_close(client);
        }
        _exit(0);
    }
    ck_assert_int_eq(waitpid(parent, NULL, 0), parent);
    ck_assert(probe_has(scene.probe, "k"));
    ck_assert_int_eq(write(fds[1], "", 1), 1);
    struct client *observer = scene_client();
    const json_t *holder;
    do { /* it has a connection of its own */
        const json_t *result = client_call(observer, "inspect", "{'key':'k'}");
        holder = json_object_get(result, "holder");
    } while (member_int(holder, "pid") == parent);
    close(fds[1]);
    AWAIT(!probe_has(scene.probe, "k"));
    close(fds[0]);
}
END_TEST

START_TEST(test_call)
{
    struct rlock_client *client = client_new();
    char *result = NULL, deep[] = "{\"key\":[[[[[[[[1]]]]]]]]}", *large = calloc(1, 70000);
    ck_assert_int_eq(
        rlock_call(client, "lock", "{ \"key\" : \"k\",\n\"note\":\"n\" }", CLIENT_MS, &result), 0);
    ck_assert_ptr_nonnull(strstr(result, "\"fence\":"));
    free(result);
    ck_assert_int_eq(rlock_call(client, "fly", NULL, CLIENT_MS, &result), RLOCK_E_METHOD_NOT_FOUND);
    ck_assert_str_eq(rlock_error_text(client), "there is no method \"fly\"");
    ck_assert_int_eq(rlock_call(client, "unlock", "{}", CLIENT_MS, &result),
                     RLOCK_E_INVALID_PARAMS);
    ck_assert_int_eq(rlock_call(client, "ping", "[]", CLIENT_MS, &result), -EINVAL);
    ck_assert_int_eq(rlock_call(client, "ping", "{", CLIENT_MS, &result), -EINVAL);
    ck_assert_int_eq(rlock_call(client, "ping", "{\"a\":1,\"a\":1}", CLIENT_MS, &result), -EINVAL);
    ck_assert_int_eq(rlock_call(client, "ping", deep, CLIENT_MS, &result), -EINVAL);
    ck_assert_int_eq(rlock_call(client, "\xff", NULL, CLIENT_MS, &result), -EINVAL);
    memset(large, ' ', 69999);
    memcpy(large, "{\"key\":\"", 8);
    memcpy(large + 69997, "\"}", 2);
    ck_assert_int_eq(rlock_call(client, "inspect", large, CLIENT_MS, &result), -EMSGSIZE);
    free(large);
    /* none of it did harm */
    ck_assert_int_eq(rlock_call(client, "ping", NULL, CLIENT_MS, &result), 0);
    free(result);
    rlock_close(client);
}
END_TEST

START_TEST(test_call_of_lock_is_withdrawn)
{
    struct rlock_client *holder = client_new(), *client = client_new();
    struct rlock_list *list = NULL;
    char *result = NULL;
    (void)client_hold(holder, "k", (struct rlock_options){0});
    ck_assert_int_eq(rlock_call(client, "lock", "{\"key\":\"k\",\"wait_ms\":null}", 1, &result),
                     -ETIMEDOUT);
    ck_assert_int_eq(rlock_inspect(client, "k", CLIENT_MS, &list), 0);
    ck_assert_uint_eq(list->locks->n_waiting, 0);
    rlock_list_free(list);
    rlock_close(client);
    rlock_close(holder);
}
END_TEST

START_TEST(test_list_and_inspect)
{
    struct rlock_client *first = client_new(), *second = client_new();
    struct rlock *waiting = NULL;
    struct rlock_list *list = NULL;
    client_hold(first, "a/1", (struct rlock_options){.note = "one"});
    client_hold(first, "a/2", (struct rlock_options){0});
    client_hold(first, "b/1", (struct rlock_options){0});
    ck_assert_int_eq(rlock_lock_start(second, "a/1",
                                      &(struct rlock_options){.wait_ms = HOUR_MS, .note = "next"},
                                      &waiting),
                     0);

    ck_assert_int_eq(rlock_list(second, "a/", NULL, 1, CLIENT_MS, &list), 0);
    ck_assert_uint_eq(list->n_locks, 1);
    ck_assert_str_eq(list->next, "a/1");
    ck_assert_str_eq(list->locks->state, "held");
    ck_assert_int_eq(list->locks->holder->pid, getpid());
    ck_assert_int_eq(list->locks->holder->uid, (int64_t)getuid());
    ck_assert_int_eq(list->locks->holder->waited_ms, -1);
    ck_assert_str_eq(list->locks->holder->note, "one");
    ck_assert_str_ne(list->locks->holder->command, "");
    ck_assert_uint_eq(list->locks->n_waiting, 1);
    ck_assert_str_eq(list->locks->waiting->note, "next");
    ck_assert_int_ge(list->locks->waiting->waited_ms, 0);
    ck_assert_int_ge(list->locks->held_ms, 0);
    ck_assert_int_gt(list->locks->fence, 0);
    ck_assert_int_gt(list->locks->lease_ttl_ms, 0);
    ck_assert_int_gt(list->locks->lease_remaining_ms, 0);
    rlock_list_free(list);
    ck_assert_int_eq(rlock_list(second, "a/", "a/1", 0, CLIENT_MS, &list), 0);
    ck_assert_uint_eq(list->n_locks, 1);
    ck_assert_str_eq(list->locks->key, "a/2");
    ck_assert_uint_eq(list->locks->n_waiting, 0);
    ck_assert_ptr_null(list->next);
    rlock_list_free(list);
    ck_assert_int_eq(rlock_list(second, NULL, NULL, 0, CLIENT_MS, &list), 0);
    ck_assert_uint_eq(list->n_locks, 3);
    rlock_list_free(list);
    ck_assert_int_eq(rlock_list(second, "\xff", NULL, 0, CLIENT_MS, &list), -EINVAL);
    ck_assert_int_eq(rlock_list(second, NULL, NULL, 5000, CLIENT_MS, &list),
                     RLOCK_E_INVALID_PARAMS);

    ck_assert_int_eq(rlock_inspect(second, "nobody's", CLIENT_MS, &list), 0);
    ck_assert_uint_eq(list->n_locks, 1);
    ck_assert_str_eq(list->locks->state, "free");
    ck_assert_ptr_null(list->locks->holder);
    ck_assert_int_eq(list->locks->fence, 0);
    ck_assert_int_eq(list->locks->held_ms, -1);
    ck_assert_int_eq(list->locks->lease_ttl_ms, -1);
    rlock_list_free(list);
    rlock_list_free(NULL);
    rlock_close(second);
    rlock_close(first);
}
END_TEST

Suite *test_client_suite(void)
{
    Suite *suite = suite_create("client");
    TCase *tcase = scene_case(suite, "blocking", scene_open_default);
    tcase_add_test(tcase, test_open);
    tcase_add_test(tcase, test_lock_and_unlock);
    tcase_add_test(tcase, test_held_by_another);
    tcase_add_test(tcase, test_holder_of_refused);
    tcase_add_test(tcase, test_options);
    tcase_add_test(tcase, test_refresh);
    tcase_add_loop_test(tcase, test_unlock_without_auto_refresh_reports_a_loss, 0, 2);
    tcase_add_test(tcase, test_valid_until_it_is_taken_away);
    tcase_add_test(tcase, test_valid_while_the_daemon_is_stopped);
    tcase_add_test(tcase, test_unavailable);
    tcase_add_test(tcase, test_daemon_does_not_reply);
    tcase_add_test(tcase, test_close_gives_back);
    tcase_add_test(tcase, test_child_may_close_its_copy);
    tcase_add_test(tcase, test_signal_handler_ends_the_waiting);
    tcase_add_test(tcase, test_child_inherits);
    tcase_add_test(tcase, test_call);
    tcase_add_test(tcase, test_call_of_lock_is_withdrawn);
    tcase_add_test(tcase, test_list_and_inspect);
    tcase = scene_case(suite, "without_sessions", scene_open_without_sessions);
    tcase_add_test(tcase, test_daemon_is_killed);
    tcase = scene_case(suite, "virtual_time", guest_open_with_clock);
    tcase_add_test(tcase, test_sure_ends_by_the_clock);
    tcase_add_test(tcase, test_valid_for_as_long_as_it_is_held);
    tcase_add_test(tcase, test_end_of_a_lost_lock_is_told);
    return suite;
}
