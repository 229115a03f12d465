/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Measures how fast keys are locked and unlocked, through the daemon or directly in Redis.
 *
 *     contend awaited|paired|notified KEYS SOCKET[,SOCKET...] CLIENTS MS [METER...]
 *     contend direct|piped KEYS SOCKET CLIENTS MS [METER...]
 *
 * Each client is a process with blocking I/O that locks and unlocks as fast as it can, without a
 * pause. KEYS says which key it locks:
 *
 *     one    all clients lock the same key
 *     own    each client locks a key of its own
 *     new    a new key each time
 *     zipf   one of 10,000 keys, the Nth with a probability that is proportional to 1/N
 *
 * lib/contender.h describes the first argument. With several sockets, one for each host's daemon,
 * the clients are distributed over them in turn.
 *
 * Counting begins when all clients run: after 200 ms, and 1 ms for each socket. The output is eight
 * numbers: grants per second; grants per second to another client than the one before; the longest
 * wait in ms; how often two clients held a key at once; the first socket's share of the grants in
 * percent; the largest and the average number of grants during a wait; the 99th percentile of the
 * wait in ms. Then the cost of a grant for each METER (lib/meters.h).
 */

#include <err.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "tests/bench/lib/contender.h"
#include "tests/bench/lib/meters.h"

enum {
    CONTEND_CLIENTS_MAX = 1024,
    CONTEND_SOCKETS_MAX = CONTEND_CLIENTS_MAX,
    CONTEND_ZIPF_KEYS = 10000,
    CONTEND_WAIT_STEP_US = 10, /* the resolution of the percentile */
    CONTEND_WAIT_STEPS = 20000,
    CONTEND_RUN_IN_MS = 200,
    CONTEND_START_MS_MAX = 10000
};

enum keys { KEYS_ONE = 1, KEYS_OWN, KEYS_NEW, KEYS_ZIPF };

/* Memory that all processes share. Members that only the holder writes need not be atomic. */
struct board {
    _Atomic int inside; /* clients that believe that they hold the lock */
    _Atomic int n_ready;
    _Atomic bool counts; /* counts from now on; earlier requests are ignored */
    _Atomic int64_t overlaps, grants, handovers;
    _Atomic int last_holder;
    _Atomic int64_t waiting_since_us[CONTEND_CLIENTS_MAX]; /* 0: does not wait */
    _Atomic int64_t longest_us[CONTEND_CLIENTS_MAX];
    _Atomic int64_t n_waits[CONTEND_CLIENTS_MAX];
    _Atomic int64_t most_grants[CONTEND_CLIENTS_MAX];   /* during one wait */
    _Atomic int64_t grants_waited[CONTEND_CLIENTS_MAX]; /* in all */
    _Atomic int64_t n_waits_by_step[CONTEND_WAIT_STEPS];
};

struct run {
    enum manner manner;
    enum keys keys;
    char *paths[CONTEND_SOCKETS_MAX]; /* the sockets of the daemons or of Redis */
    int n_paths;
    int n_clients;
    int for_ms;
};

/* One of the processes. */
struct racer {
    struct board *board;
    enum keys keys;
    long n_new_keys;
    unsigned short random[3]; /* the state of erand48() */
    struct contender contender;
};

static int64_t contend_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Element N is the sum of the weights of the keys 0 to N. */
static double contend_zipf_sums[CONTEND_ZIPF_KEYS];

static void contend_weigh_keys(void)
{
    double sum = 0;
    for (int i = 0; i < CONTEND_ZIPF_KEYS; i++) {
        sum += 1.0 / (i + 1);
        contend_zipf_sums[i] = sum;
    }
}

static int racer_draw_zipf(struct racer *racer)
{
    double drawn = erand48(racer->random) * contend_zipf_sums[CONTEND_ZIPF_KEYS - 1];
    int low = 0, high = CONTEND_ZIPF_KEYS - 1;
    while (low < high) {
        int middle = (low + high) / 2;
        if (contend_zipf_sums[middle] < drawn) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static void racer_choose_key(struct racer *racer)
{
    struct contender *contender = &racer->contender;
    int run_id = (int)contender->run_id;
    char key[CONTENDER_KEY_SIZE] = "bench";
    switch (racer->keys) {
    case KEYS_ONE:
        break;
    case KEYS_OWN:
        snprintf(key, sizeof(key), "bench.%d", contender->self);
        break;
    case KEYS_NEW:
        snprintf(key, sizeof(key), "order/%d.%d.%ld", run_id, contender->self, racer->n_new_keys++);
        break;
    case KEYS_ZIPF:
        snprintf(key, sizeof(key), "item/%d.%d", run_id, racer_draw_zipf(racer));
        break;
    }
    contender_set_key(contender, key);
}

/* The work under the lock, as short as possible: it only counts. */
static void racer_be_inside(struct racer *racer)
{
    struct board *board = racer->board;
    if (atomic_fetch_add(&board->inside, 1) != 0 && racer->keys == KEYS_ONE) {
        atomic_fetch_add(&board->overlaps, 1);
    }
    atomic_fetch_add(&board->grants, 1);
    if (atomic_exchange(&board->last_holder, racer->contender.self) != racer->contender.self) {
        atomic_fetch_add(&board->handovers, 1);
    }
    atomic_fetch_sub(&board->inside, 1);
}

static void contend_raise(_Atomic int64_t *most, int64_t value)
{
    if (value > atomic_load(most)) {
        atomic_store(most, value);
    }
}

static void racer_count(const struct racer *racer, int64_t waited_us, int64_t n_grants)
{
    struct board *board = racer->board;
    int self = racer->contender.self;
    contend_raise(&board->longest_us[self], waited_us);
    contend_raise(&board->most_grants[self], n_grants);
    atomic_fetch_add(&board->grants_waited[self], n_grants);
    atomic_fetch_add(&board->n_waits[self], 1);
    int64_t step = waited_us / CONTEND_WAIT_STEP_US;
    atomic_fetch_add(
        &board->n_waits_by_step[step < CONTEND_WAIT_STEPS ? step : CONTEND_WAIT_STEPS - 1], 1);
}

static _Noreturn void racer_run(struct racer *racer, const char *path, int go_fd)
{
    struct board *board = racer->board;
    _Atomic int64_t *since_us = &board->waiting_since_us[racer->contender.self];
    char byte;
    racer_choose_key(racer);
    contender_open(&racer->contender, path);
    atomic_fetch_add(&board->n_ready, 1);
    (void)!read(go_fd, &byte, 1); /* ends when the parent lets all begin */
    for (;;) {
        bool counts = atomic_load(&board->counts);
        int64_t asked_at_us = contend_now_us(), n_grants = atomic_load(&board->grants);
        atomic_store(since_us, asked_at_us);
        contender_lock(&racer->contender);
        n_grants = atomic_load(&board->grants) - n_grants;
        racer_be_inside(racer);
        if (counts) {
            racer_count(racer, contend_now_us() - asked_at_us, n_grants);
        }
        atomic_store(since_us, 0);
        contender_unlock(&racer->contender);
        if (racer->keys == KEYS_NEW || racer->keys == KEYS_ZIPF) {
            racer_choose_key(racer);
        }
    }
}

/* A wait that is cut short by the end counts with its duration so far. */
static int64_t contend_longest_us(struct board *board, int n_clients, int64_t start_us,
                                  int64_t end_us)
{
    int64_t longest_us = 0;
    for (int i = 0; i < n_clients; i++) {
        int64_t since_us = atomic_load(&board->waiting_since_us[i]);
        int64_t done_us = atomic_load(&board->longest_us[i]);
        int64_t open_us = since_us ? end_us - (since_us > start_us ? since_us : start_us) : 0;
        longest_us = done_us > longest_us ? done_us : longest_us;
        longest_us = open_us > longest_us ? open_us : longest_us;
    }
    return longest_us;
}

/* Returns whether all of them ran until they were stopped. */
static bool contend_stop(const pid_t *pids, int n_clients)
{
    bool all_ran = true;
    for (int i = 0; i < n_clients; i++) {
        all_ran = waitpid(pids[i], NULL, WNOHANG) == 0 && all_ran;
        /* stop all first, so that none gains by the end of the others */
        (void)kill(pids[i], SIGSTOP);
    }
    for (int i = 0; i < n_clients; i++) {
        (void)kill(pids[i], SIGKILL);
        (void)waitpid(pids[i], NULL, 0);
    }
    return all_ran;
}

static void contend_find(struct run *run, char *list)
{
    for (char *path = strtok(list, ","); path != NULL && run->n_paths < CONTEND_SOCKETS_MAX;
         path = strtok(NULL, ",")) {
        contender_await_server(path);
        run->paths[run->n_paths++] = path;
    }
}

static double contend_mean_grants(struct board *board, int n_clients)
{
    int64_t sum = 0, n_waits = 0;
    for (int i = 0; i < n_clients; i++) {
        sum += atomic_load(&board->grants_waited[i]);
        n_waits += atomic_load(&board->n_waits[i]);
    }
    return n_waits > 0 ? (double)sum / (double)n_waits : 0;
}

static int64_t contend_most_grants(struct board *board, int n_clients)
{
    int64_t most = 0;
    for (int i = 0; i < n_clients; i++) {
        most =
            atomic_load(&board->most_grants[i]) > most ? atomic_load(&board->most_grants[i]) : most;
    }
    return most;
}

static double contend_99th_percentile_ms(struct board *board)
{
    int64_t n_all = 0, n_shorter = 0;
    int step = 0;
    for (int i = 0; i < CONTEND_WAIT_STEPS; i++) {
        n_all += atomic_load(&board->n_waits_by_step[i]);
    }
    while (n_shorter * 100 < n_all * 99) {
        n_shorter += atomic_load(&board->n_waits_by_step[step++]);
    }
    return step * CONTEND_WAIT_STEP_US / 1e3;
}

/* The percentage of grants that went to clients of the first socket. */
static double contend_share(struct board *board, int n_clients, int n_places)
{
    int64_t n_first = 0, n_all = 0;
    for (int i = 0; i < n_clients; i++) {
        int64_t n = atomic_load(&board->n_waits[i]);
        n_all += n;
        n_first += i % n_places == 0 ? n : 0;
    }
    return n_all > 0 ? (double)n_first * 100 / (double)n_all : 0;
}

/* Starts the clients. Returns a descriptor; they begin when it is closed. */
static int contend_start(struct board *board, const struct run *run, pid_t *pids)
{
    int go_fds[2], n = run->n_clients;
    if (pipe(go_fds) != 0) {
        err(1, "start");
    }
    for (int i = 0; i < n; i++) {
        pids[i] = fork();
        if (pids[i] == 0) {
            struct racer racer = {
                .board = board,
                .keys = run->keys,
                .random = {1, 2, (unsigned short)i},
                .contender = {.manner = run->manner, .self = i, .run_id = getppid()},
            };
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
            close(go_fds[1]);
            racer_run(&racer, run->paths[i % run->n_paths], go_fds[0]);
        }
    }
    for (int i = 0; atomic_load(&board->n_ready) < n; i++) {
        if (i == CONTEND_START_MS_MAX) {
            errx(1, "the clients do not get ready");
        }
        (void)poll(NULL, 0, 1);
    }
    return go_fds[1];
}

static void contend_report(struct board *board, const struct run *run, int64_t start_us,
                           int64_t end_us, int64_t grants, int64_t handovers)
{
    printf("%.0f %.0f %.2f %lld %.1f %lld %.2f %.2f",
           (double)grants * 1e6 / (double)(end_us - start_us),
           (double)handovers * 1e6 / (double)(end_us - start_us),
           (double)contend_longest_us(board, run->n_clients, start_us, end_us) / 1e3,
           (long long)atomic_load(&board->overlaps),
           contend_share(board, run->n_clients, run->n_paths),
           (long long)contend_most_grants(board, run->n_clients),
           contend_mean_grants(board, run->n_clients), contend_99th_percentile_ms(board));
}

static int contend(const struct run *run, struct meters *meters)
{
    struct board *board =
        mmap(NULL, sizeof(*board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pids[CONTEND_CLIENTS_MAX];
    int64_t start_us, end_us, grants, handovers;
    bool all_ran;
    if (board == MAP_FAILED) {
        err(1, "start");
    }
    atomic_store(&board->last_holder, -1);
    close(contend_start(board, run, pids));
    (void)poll(NULL, 0, CONTEND_RUN_IN_MS + run->n_paths);
    meters_start(meters);
    grants = -atomic_load(&board->grants);
    handovers = -atomic_load(&board->handovers);
    atomic_store(&board->counts, true);
    start_us = contend_now_us();
    (void)poll(NULL, 0, run->for_ms);
    end_us = contend_now_us();
    grants += atomic_load(&board->grants);
    handovers += atomic_load(&board->handovers);
    meters_stop(meters);
    all_ran = contend_stop(pids, run->n_clients);
    contend_report(board, run, start_us, end_us, grants, handovers);
    meters_print(meters, (double)(grants > 0 ? grants : 1));
    putchar('\n');
    return all_ran && grants > 0 ? 0 : 1;
}

/* Returns 0 for an unknown name. */
static enum keys contend_keys(const char *name)
{
    static const char *const names[] = {
        [KEYS_ONE] = "one", [KEYS_OWN] = "own", [KEYS_NEW] = "new", [KEYS_ZIPF] = "zipf"};
    for (enum keys keys = KEYS_ONE; keys <= KEYS_ZIPF; keys++) {
        if (strcmp(name, names[keys]) == 0) {
            return keys;
        }
    }
    return 0;
}

int main(int argc, char **argv)
{
    struct run run = {0};
    if (argc >= 6) {
        run.manner = contender_manner(argv[1]);
        run.keys = contend_keys(argv[2]);
        run.n_clients = atoi(argv[4]);
        run.for_ms = atoi(argv[5]);
    }
    if (run.manner == 0 || run.keys == 0 || run.n_clients < 1 ||
        run.n_clients > CONTEND_CLIENTS_MAX) {
        fprintf(stderr, "usage: contend MANNER KEYS SOCKET[,SOCKET...] CLIENTS MS [METER...]\n"
                        "       MANNER: awaited, paired, notified, direct or piped\n"
                        "       KEYS: one, own, new or zipf\n");
        return 64;
    }
    contend_weigh_keys();
    contend_find(&run, argv[3]);
    struct meters meters = meters_open(argv + 6);
    return contend(&run, &meters);
}
