/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the thread that delivers the end of a session.
 */

#include "proto/client/courier.h"

#include "proto/client/deadline.h"

#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Before glibc 2.34, these functions have their own library. A program that links librlock.a
 * without it must still link, and gets no courier. */
#if defined(__GLIBC__) && __GLIBC__ == 2 && __GLIBC_MINOR__ < 34
#pragma weak pthread_create
#pragma weak pthread_detach
#define COURIER_HAS_THREADS (pthread_create != NULL && pthread_detach != NULL)
#else
#define COURIER_HAS_THREADS true
#endif

enum {
    COURIER_PAUSE_MS = 20,      /* between two attempts to connect */
    COURIER_EXIT_WAIT_MS = 500, /* enough to reach a daemon that has just come back */
};

struct courier {
    atomic_int n_owners; /* the thread and the handle; the last one frees the courier */
    pid_t pid;
    struct sockaddr_un address;
    int64_t deadline_ms;
    size_t len;
    char lines[];
};

/* The couriers of this process, for its exit. A forked child has none of its parent's. */
static struct {
    _Atomic pid_t pid;
    atomic_int n_running;
} couriers;

/* An exit ends the threads, and the daemon would take a lock without its release for a crash. The
 * pauses are counted, because a stopped process gives its couriers no time. */
__attribute__((destructor)) static void courier_await_all(void)
{
    for (int waited_ms = 0;
         couriers.n_running > 0 && couriers.pid == getpid() && waited_ms < COURIER_EXIT_WAIT_MS;
         waited_ms += COURIER_PAUSE_MS) {
        (void)poll(NULL, 0, COURIER_PAUSE_MS);
    }
}

/* Returns whether a daemon has read all lines. A daemon that hangs can read them at any later time,
 * and `bye` would then end a session that the client has resumed. So that wait has no deadline. */
static bool courier_deliver(const struct courier *courier)
{
    struct stream stream = {0};
    int r = stream_open(&stream, courier->address.sun_path, /* timeout_ms= */ 0);
    if (r == 0) {
        r = stream_send(&stream, courier->lines, courier->len);
    }
    if (r == 0) {
        do {
            struct pollfd socket = stream_pollfd(&stream);
            (void)poll(&socket, 1, -1);
            r = stream_drain(&stream);
        } while (r == STREAM_E_MORE);
    }
    stream_close(&stream);
    return r == 0;
}

static void *courier_run(void *ctx)
{
    struct courier *courier = ctx;
    while (!courier_deliver(courier) && deadline_now_ms() < courier->deadline_ms) {
        (void)poll(NULL, 0, COURIER_PAUSE_MS);
    }
    courier_free(courier);
    couriers.n_running--;
    return NULL;
}

/* A thread inherits its creator's signal mask. On Linux, sigprocmask() sets that of one thread. */
static bool courier_start_thread(struct courier *courier)
{
    sigset_t all, former;
    pthread_t thread;
    if (!COURIER_HAS_THREADS) {
        return false;
    }
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &former);
    int error = pthread_create(&thread, NULL, courier_run, courier);
    (void)sigprocmask(SIG_SETMASK, &former, NULL);
    if (error != 0) {
        return false;
    }
    (void)pthread_detach(thread); /* cannot fail for a new thread */
    return true;
}

struct courier *courier_start(const struct stream *stream, int64_t deadline_ms)
{
    struct courier *courier = malloc(sizeof(*courier) + stream->out_len);
    if (courier == NULL) {
        return NULL;
    }
    atomic_init(&courier->n_owners, 2);
    courier->pid = getpid();
    courier->address = stream->address;
    courier->deadline_ms = deadline_ms;
    courier->len = stream->out_len;
    memcpy(courier->lines, stream->out, stream->out_len);
    couriers.pid = courier->pid;
    couriers.n_running++;
    if (!courier_start_thread(courier)) {
        couriers.n_running--;
        free(courier);
        return NULL;
    }
    return courier;
}

bool courier_is_inherited(const struct courier *courier)
{
    return courier->pid != getpid();
}

bool courier_is_running(const struct courier *courier)
{
    return !courier_is_inherited(courier) && atomic_load(&courier->n_owners) > 1;
}

void courier_free(struct courier *courier)
{
    if (courier == NULL) {
        return;
    }
    if (courier_is_inherited(courier) || atomic_fetch_sub(&courier->n_owners, 1) == 1) {
        free(courier);
    }
}
