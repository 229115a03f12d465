/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the thread that delivers the releases of a worker with a handler for SIGTERM, when the
 * daemon stays away for longer than such a worker waits. That wait takes real time.
 */

#include "proto/rlock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/job.h"

#include <errno.h>
#include <glob.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_client_courier_suite(void);

enum { LONG_MS = AWAIT_MS_MAX, HOUR_MS = 3600000, DAY_MS = 24 * HOUR_MS };
enum { STOPPING_MS = 8000 }; /* see SIGTERM in rlock.h */

enum { FREES, CLOSES, FREES_AND_CLOSES, FREES_JOB, FREES_WITH_COOLDOWN, N_WORKERS };

static struct worker {
    const char *key;
    bool frees, closes;
    int64_t once_per_ms, rest_ms;
    struct rlock_client *client;
    struct rlock *lock;
    pthread_t thread;
    int64_t waited_ms; /* in its release */
} workers[N_WORKERS] = {
    [FREES] = {"freed", .frees = true},
    [CLOSES] = {"closed", .closes = true},
    [FREES_AND_CLOSES] = {"both", .frees = true, .closes = true},
    [FREES_JOB] = {"job", .frees = true, .once_per_ms = DAY_MS},
    [FREES_WITH_COOLDOWN] = {"cooldown", .frees = true, .rest_ms = DAY_MS},
};

static void ignore_signal(int signo)
{
    (void)signo;
}

static void open_scene(void)
{
    job_set_noon();
    scene_open_default();
    (void)signal(SIGTERM, ignore_signal);
}

static void kill_daemon(void)
{
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
}

static void start_daemon(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static void acquire(struct worker *worker)
{
    struct rlock_options options = {
        .ttl_ms = HOUR_MS, .wait_ms = LONG_MS, .once_per_ms = worker->once_per_ms};
    if (worker->client == NULL) {
        ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, LONG_MS, &worker->client), 0);
    }
    ck_assert_int_eq(rlock_lock(worker->client, worker->key, &options, LONG_MS, &worker->lock), 0);
    rlock_set_exit_status(worker->lock, 0);
    rlock_rest(worker->lock, worker->rest_ms);
}

static void *release(void *ctx)
{
    struct worker *worker = ctx;
    int64_t begun_at_ms = await_now_ms();
    if (worker->frees) {
        (void)rlock_unlock(worker->lock, 1);
        rlock_free(worker->lock);
    }
    if (worker->closes) {
        rlock_close(worker->client);
        worker->client = NULL;
    }
    worker->waited_ms = await_now_ms() - begun_at_ms;
    return NULL;
}

static void release_side_by_side(void)
{
    for (int i = 0; i < N_WORKERS; i++) {
        ck_assert_int_eq(pthread_create(&workers[i].thread, NULL, release, &workers[i]), 0);
    }
    for (int i = 0; i < N_WORKERS; i++) {
        ck_assert_int_eq(pthread_join(workers[i].thread, NULL), 0);
    }
}

static size_t count_threads(void)
{
    glob_t tasks;
    ck_assert_int_eq(glob("/proc/self/task/*", 0, NULL, &tasks), 0);
    size_t n_threads = tasks.gl_pathc;
    globfree(&tasks);
    return n_threads;
}

/* The signal would end the process if the library's thread accepted it. */
static void expect_no_other_thread_takes_signals(void)
{
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGUSR1);
    ck_assert_int_eq(pthread_sigmask(SIG_BLOCK, &set, NULL), 0);
    ck_assert_int_eq(kill(getpid(), SIGUSR1), 0);
    ck_assert_int_eq(sigwaitinfo(&set, NULL), SIGUSR1);
}

/* The daemon is dead during the releases (0), or hangs and is killed after them (1). */
START_TEST(test_an_idle_worker_keeps_no_key)
{
    for (int i = 0; i < N_WORKERS; i++) {
        acquire(&workers[i]);
    }
    if (_i == 0) {
        kill_daemon();
        release_side_by_side();
    } else {
        rlockd_signal(scene.rlockd, SIGSTOP);
        release_side_by_side();
        kill_daemon();
    }
    expect_no_other_thread_takes_signals();
    size_t n_threads = count_threads();
    start_daemon();
    AWAIT(!probe_has(scene.probe, "freed") && !probe_has(scene.probe, "closed") &&
          !probe_has(scene.probe, "both"));
    AWAIT(probe_ttl_ms(scene.probe, "cooldown") > DAY_MS - HOUR_MS);
    job_await_state(scene.rlockd, "job", "ok");
    AWAIT(count_threads() + N_WORKERS <= n_threads);
    /* No worker leaves its release to the thread early, because exec() or _exit() can follow. */
    for (int i = 0; i < N_WORKERS; i++) {
        ck_assert_int_ge(workers[i].waited_ms, STOPPING_MS * 9 / 10);
    }

    acquire(&workers[FREES]);
    ck_assert_int_eq(rlock_unlock(workers[FREES].lock, LONG_MS), 0);
    for (int i = 0; i < N_WORKERS; i++) {
        rlock_close(workers[i].client);
    }
}
END_TEST

/* Holds the daemon's socket open, as systemd does. */
static struct pollfd listen_for_daemon(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", scene.rlockd->socket_path);
    (void)unlink(address.sun_path);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(fd, SOMAXCONN), 0);
    scene.rlockd->passed_fd = fd;
    return (struct pollfd){.fd = fd, .events = POLLIN};
}

/* The thread ends the session, so the client must not resume it before the thread has finished. */
START_TEST(test_the_next_lock_follows_the_release)
{
    struct worker *worker = &workers[FREES];
    struct rlock_options options = {.wait_ms = LONG_MS};
    acquire(worker);
    kill_daemon();
    (void)release(worker);
    struct pollfd listener = listen_for_daemon();
    ck_assert_int_eq(poll(&listener, 1, LONG_MS), 1);
    int thread_fd = accept4(listener.fd, NULL, NULL, SOCK_CLOEXEC);
    ck_assert_int_eq(poll(&(struct pollfd){.fd = thread_fd, .events = POLLIN}, 1, LONG_MS), 1);
    ck_assert_int_eq(rlock_lock_start(worker->client, worker->key, &options, &worker->lock), 0);
    for (int i = 0; i < 2; i++) { /* each wait ends when an attempt to connect is due */
        ck_assert_int_eq(rlock_wait(worker->client, LONG_MS), 0);
        ck_assert_int_eq(poll(&listener, 1, 0), 0);
    }
    ck_assert_int_eq(close(thread_fd), 0);
    start_daemon();
    while (rlock_state(worker->lock) == RLOCK_WAITING) {
        ck_assert_int_eq(rlock_wait(worker->client, LONG_MS), 0);
    }
    ck_assert_int_eq(rlock_unlock(worker->lock, LONG_MS), 0);
    rlock_close(worker->client);
}
END_TEST

static void exchange_byte(int fd)
{
    char byte = 0;
    ck_assert_int_eq(write(fd, &byte, 1), 1);
    ck_assert_int_eq(read(fd, &byte, 1), 1);
}

/* Acquires and releases another key, each time when the test has replied. */
static void go_on_in_child(struct worker *worker, int fd)
{
    exchange_byte(fd);
    ck_assert_int_eq(rlock_inherit(worker->client), 0);
    worker->key = "next";
    acquire(worker);
    exchange_byte(fd);
    ck_assert_int_eq(rlock_unlock(worker->lock, LONG_MS), 0);
    rlock_close(worker->client);
    ck_assert_int_eq(write(fd, "", 1), 1);
    _exit(0);
}

/* The parent is stopped, so that its thread ends the session only after the child's grant. */
START_TEST(test_a_child_goes_on_with_the_client)
{
    struct worker *worker = &workers[FREES];
    int fds[2];
    char byte;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    pid_t parent = scratch_fork();
    if (parent == 0) {
        acquire(worker);
        exchange_byte(fds[1]);
        (void)release(worker);
        ck_assert_int_eq(rlock_share(worker->client), -EAGAIN);
        if (scratch_fork() == 0) {
            go_on_in_child(worker, fds[1]);
        }
        ck_assert_int_eq(close(fds[1]), 0);
        for (;;) {
            (void)pause();
        }
    }
    ck_assert_int_eq(close(fds[1]), 0);
    ck_assert_int_eq(read(fds[0], &byte, 1), 1);
    kill_daemon();
    exchange_byte(fds[0]);
    idle_kill(parent, SIGSTOP);
    ck_assert_int_eq(waitpid(parent, NULL, WUNTRACED), parent);
    start_daemon();
    exchange_byte(fds[0]);
    ck_assert(probe_has(scene.probe, "freed"));
    idle_kill(parent, SIGCONT);
    AWAIT(!probe_has(scene.probe, "freed"));
    exchange_byte(fds[0]);
    idle_kill(parent, SIGKILL);
    ck_assert_int_eq(waitpid(parent, NULL, 0), parent);
}
END_TEST

static void stop_self(void)
{
    (void)raise(SIGSTOP);
}

static void open_scene_with_rest(void)
{
    scene_open("[lock]\nrest_after_loss = 1h\n");
    (void)signal(SIGTERM, ignore_signal);
}

/* Without its release, the worker would look as if it had crashed. */
START_TEST(test_an_exit_waits_for_the_release)
{
    int fds[2];
    char byte;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    pid_t child = scratch_fork();
    if (child == 0) {
        acquire(&workers[FREES]);
        exchange_byte(fds[1]);
        (void)release(&workers[FREES]);
        ck_assert_int_eq(atexit(stop_self), 0);
        exit(0);
    }
    ck_assert_int_eq(read(fds[0], &byte, 1), 1);
    kill_daemon();
    ck_assert_int_eq(write(fds[0], &byte, 1), 1);
    ck_assert_int_eq(waitpid(child, NULL, WUNTRACED), child);
    start_daemon();
    idle_kill(child, SIGCONT);
    ck_assert_int_eq(waitpid(child, NULL, 0), child);
    AWAIT(!probe_has(scene.probe, "freed"));
}
END_TEST

Suite *test_client_courier_suite(void)
{
    Suite *suite = suite_create("client_courier");
    tcase_add_loop_test(scene_case(suite, "dead", open_scene), test_an_idle_worker_keeps_no_key, 0,
                        1);
    tcase_add_loop_test(scene_case(suite, "hangs", open_scene), test_an_idle_worker_keeps_no_key, 1,
                        2);
    TCase *tcase = scene_case(suite, "later calls", open_scene);
    tcase_add_test(tcase, test_the_next_lock_follows_the_release);
    tcase_add_test(tcase, test_a_child_goes_on_with_the_client);
    tcase_add_test(scene_case(suite, "exit", open_scene_with_rest),
                   test_an_exit_waits_for_the_release);
    return suite;
}
