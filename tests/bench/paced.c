/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Measures locks that arrive at a given rate and are held for a given time, each on a new key.
 *
 *     paced awaited|direct SOCKET RATE HOLD-MS MS SEED|even [METER...]
 *
 * The load is an open loop. RATE locks a second arrive for MS, at independent random times (a
 * Poisson process with a fixed count) that depend only on these numbers and SEED; with "even", they
 * arrive at equal intervals. Each lock goes to the first idle worker, a process with a connection
 * of its own (lib/contender.h), and there are as many workers as the arrivals need.
 *
 * The output is: the median and the 99th percentile of the wait for the acquire, in µs; the same
 * for the release; the workers' processor time for a lock, in µs; the seconds for a lock during
 * which the meters ran; and the cost of a lock for each METER (lib/meters.h). The workers' time
 * counts only inside their calls, so the sleeps that pace them are not included.
 */

#include <err.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/bench/lib/contender.h"
#include "tests/bench/lib/meters.h"

enum {
    PACED_LOCKS_MAX = 100000,
    PACED_WORKERS_MAX = 1024,
    PACED_CALLS_MS = 20,  /* the plan allows this time for an acquire and its release */
    PACED_SETTLE_MS = 50, /* the servers get this time to finish the releases */
};

/* Memory that all processes share. The arrays have an element for each lock. */
struct plan {
    enum manner manner;
    const char *path;
    double hold_us;
    int n_locks, n_workers;
    double arrival_us[PACED_LOCKS_MAX]; /* counted from start_us */
    int worker[PACED_LOCKS_MAX];

    _Atomic double start_us;
    double acquire_us[PACED_LOCKS_MAX], release_us[PACED_LOCKS_MAX], processor_us[PACED_LOCKS_MAX];
};

/* A pipe. Its readers go on when every process has closed its writing end, or has ended. */
struct gate {
    int fds[2];
};

struct gates {
    struct gate ready, start, done;
};

static void gate_create(struct gate *gate)
{
    if (pipe(gate->fds) != 0) {
        err(1, "pipe");
    }
}

static void gate_arrive(const struct gate *gate)
{
    close(gate->fds[1]);
}

static void gate_await_all(const struct gate *gate)
{
    char byte;
    gate_arrive(gate);
    if (read(gate->fds[0], &byte, 1) != 0) {
        err(1, "read");
    }
}

static int paced_compare(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

static void paced_plan_arrivals(struct plan *plan, long for_ms, const char *seed)
{
    double idle_from_us[PACED_WORKERS_MAX] = {0};
    bool is_even = strcmp(seed, "even") == 0;
    srand48(strtol(seed, NULL, 10));
    for (int i = 0; i < plan->n_locks; i++) {
        double fraction = is_even ? (i + 1.0) / plan->n_locks : drand48();
        plan->arrival_us[i] = fraction * (double)for_ms * 1e3;
    }
    qsort(plan->arrival_us, (size_t)plan->n_locks, sizeof(double), paced_compare);
    for (int i = 0; i < plan->n_locks; i++) {
        int worker = 0;
        while (idle_from_us[worker] > plan->arrival_us[i]) {
            if (++worker == PACED_WORKERS_MAX) {
                errx(64, "the load needs more than %d workers", PACED_WORKERS_MAX);
            }
        }
        idle_from_us[worker] = plan->arrival_us[i] + plan->hold_us + PACED_CALLS_MS * 1e3;
        plan->worker[i] = worker;
        plan->n_workers = worker < plan->n_workers ? plan->n_workers : worker + 1;
    }
}

static double paced_now_us(void)
{
    return meters_clock_us(CLOCK_MONOTONIC);
}

static void paced_sleep_until(double until_us)
{
    int64_t us = (int64_t)until_us;
    struct timespec until = {.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000};
    (void)clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
}

/* Returns how long the call took, and adds its processor time to *processor_us. */
static double paced_time(void (*call)(struct contender *), struct contender *contender,
                         double *processor_us)
{
    double used_us = meters_clock_us(CLOCK_THREAD_CPUTIME_ID), began_us = paced_now_us();
    call(contender);
    double took_us = paced_now_us() - began_us;
    *processor_us += meters_clock_us(CLOCK_THREAD_CPUTIME_ID) - used_us;
    return took_us;
}

static void paced_name_key(struct contender *contender, int number)
{
    char key[CONTENDER_KEY_SIZE];
    snprintf(key, sizeof(key), "order/%d.%d.%d", (int)contender->run_id, contender->self, number);
    contender_set_key(contender, key);
}

static void paced_serve(struct plan *plan, struct contender *contender, int i)
{
    double due_us = plan->start_us + plan->arrival_us[i], processor_us = 0;
    /* If the worker is still busy with the previous lock, the delay is part of the wait. */
    double late_us = paced_now_us() - due_us;
    paced_name_key(contender, i);
    paced_sleep_until(due_us);
    double acquire_us = paced_time(contender_lock, contender, &processor_us);
    paced_sleep_until(paced_now_us() + plan->hold_us);
    plan->release_us[i] = paced_time(contender_unlock, contender, &processor_us);
    plan->acquire_us[i] = acquire_us + (late_us > 0 ? late_us : 0);
    plan->processor_us[i] = processor_us;
}

static _Noreturn void paced_work(struct plan *plan, int self, const struct gates *gates)
{
    struct contender contender = {.manner = plan->manner, .self = self, .run_id = getppid()};
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* A connection's first lock costs more than the following ones, and does not count. */
    paced_name_key(&contender, plan->n_locks);
    contender_open(&contender, plan->path);
    contender_lock(&contender);
    contender_unlock(&contender);
    gate_arrive(&gates->ready);
    gate_await_all(&gates->start);
    for (int i = 0; i < plan->n_locks; i++) {
        if (plan->worker[i] == self) {
            paced_serve(plan, &contender, i);
        }
    }
    /* The end of the connection must not count either. */
    gate_arrive(&gates->done);
    for (;;) {
        pause();
    }
}

/* Returns for how many seconds the meters ran. */
static double paced_run(struct plan *plan, struct meters *meters)
{
    pid_t pids[PACED_WORKERS_MAX];
    int n_workers = plan->n_workers;
    struct gates gates;
    gate_create(&gates.ready);
    gate_create(&gates.start);
    gate_create(&gates.done);
    for (int i = 0; i < n_workers; i++) {
        pids[i] = fork();
        if (pids[i] < 0) {
            err(1, "fork");
        }
        if (pids[i] == 0) {
            paced_work(plan, i, &gates);
        }
    }
    gate_await_all(&gates.ready);
    plan->start_us = paced_now_us() + PACED_SETTLE_MS * 1e3;
    gate_arrive(&gates.start);
    paced_sleep_until(plan->start_us - 1e3);
    meters_start(meters);
    gate_await_all(&gates.done);
    (void)poll(NULL, 0, PACED_SETTLE_MS);
    meters_stop(meters);
    double seconds = (paced_now_us() - plan->start_us) / 1e6;
    for (int i = 0; i < n_workers; i++) {
        int status;
        (void)kill(pids[i], SIGKILL);
        if (waitpid(pids[i], &status, 0) < 0 || !WIFSIGNALED(status) ||
            WTERMSIG(status) != SIGKILL) {
            errx(1, "a worker has failed");
        }
    }
    return seconds;
}

static void paced_print_waits(double *waits_us, int n)
{
    qsort(waits_us, (size_t)n, sizeof(double), paced_compare);
    printf("%.1f %.1f ", waits_us[n / 2], waits_us[(n - 1) * 99 / 100]);
}

int main(int argc, char **argv)
{
    enum manner manner = argc >= 7 ? contender_manner(argv[1]) : 0;
    if (manner != MANNER_AWAITED && manner != MANNER_DIRECT) {
        errx(64, "usage: paced awaited|direct SOCKET RATE HOLD-MS MS SEED|even [METER...]");
    }
    long for_ms = strtol(argv[5], NULL, 10);
    double n_locks = strtod(argv[3], NULL) * (double)for_ms / 1e3;
    if (for_ms <= 0 || !(n_locks >= 1 && n_locks <= PACED_LOCKS_MAX)) {
        errx(64, "RATE and MS must give 1 to %d locks", PACED_LOCKS_MAX);
    }
    struct plan *plan =
        mmap(NULL, sizeof(*plan), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (plan == MAP_FAILED) {
        err(1, "mmap");
    }
    plan->manner = manner;
    plan->path = argv[2];
    plan->hold_us = strtod(argv[4], NULL) * 1e3;
    plan->n_locks = (int)n_locks;
    paced_plan_arrivals(plan, for_ms, argv[6]);

    contender_await_server(plan->path);
    struct meters meters = meters_open(argv + 7);
    double seconds = paced_run(plan, &meters), processor_us = 0;

    for (int i = 0; i < plan->n_locks; i++) {
        processor_us += plan->processor_us[i];
    }
    paced_print_waits(plan->acquire_us, plan->n_locks);
    paced_print_waits(plan->release_us, plan->n_locks);
    printf("%.1f %.6f", processor_us / plan->n_locks, seconds / plan->n_locks);
    meters_print(&meters, plan->n_locks);
    putchar('\n');
    return 0;
}
