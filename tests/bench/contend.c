/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Measures how fast keys are locked and unlocked: through the daemon, or, for comparison, as
 * programs do it without the daemon: SET NX PX in Redis, a script that compares and deletes to
 * unlock, a retry every 10 ms.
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
 * "awaited" reads the answer to unlock before it goes on; "paired" sends unlock and the next lock
 * in one write; "notified" does the same with unlock as a notification, which has no answer. These
 * clients have a session, as the libraries do. With several sockets, one for each host's daemon,
 * the clients are distributed over them in turn. "direct" and "piped" are programs without the
 * daemon: they wait for the answer to unlock, or send it together with the next lock.
 *
 * Counting begins when all clients run: after 200 ms, and 1 ms for each socket. The output is eight
 * numbers: grants per second; grants per second to another client than the one before; the longest
 * wait in ms; how often two clients held a key at once; the first socket's share of the grants in
 * percent; the largest and the average number of grants during a wait; the 99th percentile of the
 * wait in ms. Then the cost of a grant for each METER: µs of processor time if it is a pid, calls
 * of scripts if it is the socket of a Redis.
 *
 * The benchmark measures the daemon, so its clients are as cheap as possible: no JSON library.
 */

#include <errno.h>
#include <hiredis/hiredis.h>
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
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    CONTEND_CLIENTS_MAX = 1024,
    CONTEND_SOCKETS_MAX = CONTEND_CLIENTS_MAX,
    CONTEND_METERS_MAX = 4,
    CONTEND_RETRY_MS = 10,
    CONTEND_ZIPF_KEYS = 10000,
    CONTEND_WAIT_STEP_US = 10, /* the resolution of the percentile */
    CONTEND_WAIT_STEPS = 20000,
    CONTEND_RUN_IN_MS = 200,
    CONTEND_START_MS_MAX = 10000
};

#define CONTEND_UNLOCK                                                                             \
    "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 " \
    "end"

enum manner { MANNER_AWAITED = 1, MANNER_PAIRED, MANNER_NOTIFIED, MANNER_DIRECT, MANNER_PIPED };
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
    char **meters;
    int n_meters;
};

struct contender {
    struct board *board;
    int self;
    enum manner manner;
    enum keys keys;
    long n_new_keys;
    unsigned short random[3]; /* the state of erand48() */
    pid_t run_id;             /* keeps the keys apart from those that earlier runs have left */
    int fd;                   /* to the daemon */
    char lock[160], unlock[160], unlock_and_lock[320]; /* what is said to it */
    char bytes[4096];
    size_t len;
    redisContext *redis;
    char key[48], value[32], digest[41];
    char held_key[48]; /* the key to unlock; differs from `key` when a new key has been chosen */
};

static int64_t contend_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static _Noreturn void contend_fail(const char *what)
{
    fprintf(stderr, "contend: %s: %s\n", what, strerror(errno));
    _exit(1);
}

/* -- through the daemon -- */

static int contend_connect(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    strncpy(address.sun_path, path, sizeof(address.sun_path) - 1);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
        close(fd);
        fd = -1;
    }
    return fd;
}

static void contender_send(const struct contender *contender, const char *text)
{
    size_t len = strlen(text);
    if (send(contender->fd, text, len, MSG_NOSIGNAL) != (ssize_t)len) {
        contend_fail("send");
    }
}

/* Reads one line, which must be a successful reply. */
static void contender_answer(struct contender *contender)
{
    char *end;
    while (!(end = memchr(contender->bytes, '\n', contender->len))) {
        ssize_t got = recv(contender->fd, contender->bytes + contender->len,
                           sizeof(contender->bytes) - 1 - contender->len, 0);
        if (got <= 0) {
            contend_fail("recv");
        }
        contender->len += (size_t)got;
    }
    *end = '\0';
    if (!strstr(contender->bytes, "\"result\":")) {
        fprintf(stderr, "contend: the daemon says: %s\n", contender->bytes);
        _exit(1);
    }
    contender->len -= (size_t)(end + 1 - contender->bytes);
    memmove(contender->bytes, end + 1, contender->len);
}

static void contender_request(char *text, size_t size, const char *id, const char *method,
                              const char *key, const char *more)
{
    snprintf(text, size,
             "{\"jsonrpc\":\"2.0\",%s\"method\":\"%s\",\"params\":{\"key\":\"%s\"%s}}\n", id,
             method, key, more);
}

static void contender_write_requests(struct contender *contender)
{
    const char *unlock_id = contender->manner == MANNER_NOTIFIED ? "" : "\"id\":2,";
    contender_request(contender->lock, sizeof(contender->lock), "\"id\":1,", "lock", contender->key,
                      ",\"wait_ms\":null,\"renewed\":false");
    contender_request(contender->unlock, sizeof(contender->unlock), unlock_id, "unlock",
                      contender->held_key, "");
    snprintf(contender->unlock_and_lock, sizeof(contender->unlock_and_lock), "%s%s",
             contender->unlock, contender->lock);
}

static void contender_open_here(struct contender *contender, const char *path)
{
    if ((contender->fd = contend_connect(path)) < 0) {
        contend_fail("connect");
    }
    char hello[128];
    snprintf(hello, sizeof(hello),
             "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"hello\","
             "\"params\":{\"name\":\"contender-%08d-%d\"}}\n",
             (int)contender->run_id, contender->self);
    contender_send(contender, hello);
    contender_answer(contender);
    contender_write_requests(contender);
}

static void contender_lock_here(struct contender *contender, bool is_first)
{
    bool is_awaited = contender->manner == MANNER_AWAITED;
    contender_send(contender,
                   is_first || is_awaited ? contender->lock : contender->unlock_and_lock);
    if (contender->manner == MANNER_PAIRED && !is_first) {
        contender_answer(contender);
    }
    contender_answer(contender);
}

static void contender_unlock_here(struct contender *contender)
{
    if (contender->manner == MANNER_AWAITED) {
        contender_send(contender, contender->unlock);
        contender_answer(contender);
    } /* else it goes with the next lock */
}

/* -- directly -- */

/* Reads the reply to the oldest open command. Returns whether it is a status, OK. */
static bool contender_redis_says_ok(struct contender *contender)
{
    redisReply *reply = NULL;
    bool is_ok;
    if (redisGetReply(contender->redis, (void **)&reply) != REDIS_OK ||
        reply->type == REDIS_REPLY_ERROR) {
        fprintf(stderr, "contend: Redis: %s\n", reply ? reply->str : contender->redis->errstr);
        _exit(1);
    }
    is_ok = reply->type == REDIS_REPLY_STATUS;
    if (reply->type == REDIS_REPLY_STRING) { /* SCRIPT LOAD */
        snprintf(contender->digest, sizeof(contender->digest), "%s", reply->str);
    }
    freeReplyObject(reply);
    return is_ok;
}

static void contender_open_direct(struct contender *contender, const char *path)
{
    contender->redis = redisConnectUnix(path);
    if (!contender->redis || contender->redis->err) {
        contend_fail("Redis");
    }
    snprintf(contender->value, sizeof(contender->value), "client-%d", contender->self);
    redisAppendCommand(contender->redis, "SCRIPT LOAD %s", CONTEND_UNLOCK);
    (void)contender_redis_says_ok(contender);
    /* The last holder of a run is killed, and its lock stays. Call this before any client locks. */
    redisAppendCommand(contender->redis, "DEL %s", contender->key);
    (void)contender_redis_says_ok(contender);
}

static void contender_send_unlock(struct contender *contender)
{
    redisAppendCommand(contender->redis, "EVALSHA %s 1 %s %s", contender->digest,
                       contender->held_key, contender->value);
}

static void contender_lock_direct(struct contender *contender, bool is_first)
{
    bool is_ours, unlocks = contender->manner == MANNER_PIPED && !is_first;
    if (unlocks) {
        contender_send_unlock(contender);
    }
    do {
        redisAppendCommand(contender->redis, "SET %s %s NX PX 30000", contender->key,
                           contender->value);
        if (unlocks) {
            (void)contender_redis_says_ok(contender);
            unlocks = false;
        }
        is_ours = contender_redis_says_ok(contender);
    } while (!is_ours && poll(NULL, 0, CONTEND_RETRY_MS) == 0);
}

static void contender_unlock_direct(struct contender *contender)
{
    if (contender->manner == MANNER_DIRECT) {
        contender_send_unlock(contender);
        (void)contender_redis_says_ok(contender);
    } /* else it goes with the next lock */
}

/* -- all of them -- */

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

static int contender_draw_zipf(struct contender *contender)
{
    double drawn = erand48(contender->random) * contend_zipf_sums[CONTEND_ZIPF_KEYS - 1];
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

static bool contender_changes_keys(const struct contender *contender)
{
    return contender->keys == KEYS_NEW || contender->keys == KEYS_ZIPF;
}

static void contender_name_new_key(struct contender *contender)
{
    if (contender->keys == KEYS_ZIPF) {
        snprintf(contender->key, sizeof(contender->key), "item/%d.%d", (int)contender->run_id,
                 contender_draw_zipf(contender));
    } else {
        snprintf(contender->key, sizeof(contender->key), "order/%d.%d.%ld", (int)contender->run_id,
                 contender->self, contender->n_new_keys++);
    }
}

/* Chooses the key of the next lock, while the present one is held. */
static void contender_choose_new_key(struct contender *contender)
{
    strcpy(contender->held_key, contender->key);
    contender_name_new_key(contender);
    if (contender->redis == NULL) {
        contender_write_requests(contender);
    }
}

static void contender_open(struct contender *contender, const char *path)
{
    bool is_direct = contender->manner == MANNER_DIRECT || contender->manner == MANNER_PIPED;
    int n = snprintf(contender->key, sizeof(contender->key), is_direct ? "direct" : "bench");
    if (contender->keys == KEYS_OWN) {
        snprintf(contender->key + n, sizeof(contender->key) - (size_t)n, ".%d", contender->self);
    } else if (contender_changes_keys(contender)) {
        contender_name_new_key(contender);
    }
    strcpy(contender->held_key, contender->key);
    if (is_direct) {
        contender_open_direct(contender, path);
    } else {
        contender_open_here(contender, path);
    }
}

static void contender_lock(struct contender *contender, bool is_first)
{
    if (contender->redis) {
        contender_lock_direct(contender, is_first);
    } else {
        contender_lock_here(contender, is_first);
    }
}

static void contender_unlock(struct contender *contender)
{
    if (contender->redis) {
        contender_unlock_direct(contender);
    } else {
        contender_unlock_here(contender);
    }
}

/* The work under the lock, as short as possible: it only counts. */
static void contender_be_inside(struct contender *contender)
{
    struct board *board = contender->board;
    if (atomic_fetch_add(&board->inside, 1) != 0 && contender->keys == KEYS_ONE) {
        atomic_fetch_add(&board->overlaps, 1);
    }
    atomic_fetch_add(&board->grants, 1);
    if (atomic_exchange(&board->last_holder, contender->self) != contender->self) {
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

static void contender_count(const struct contender *contender, int64_t waited_us, int64_t n_grants)
{
    struct board *board = contender->board;
    int self = contender->self;
    contend_raise(&board->longest_us[self], waited_us);
    contend_raise(&board->most_grants[self], n_grants);
    atomic_fetch_add(&board->grants_waited[self], n_grants);
    atomic_fetch_add(&board->n_waits[self], 1);
    int64_t step = waited_us / CONTEND_WAIT_STEP_US;
    atomic_fetch_add(
        &board->n_waits_by_step[step < CONTEND_WAIT_STEPS ? step : CONTEND_WAIT_STEPS - 1], 1);
}

static _Noreturn void contender_run(struct contender *contender, const char *path, int go_fd)
{
    struct board *board = contender->board;
    _Atomic int64_t *since_us = &board->waiting_since_us[contender->self];
    char byte;
    contender_open(contender, path);
    atomic_fetch_add(&board->n_ready, 1);
    (void)!read(go_fd, &byte, 1); /* ends when the parent lets all begin */
    for (bool is_first = true;; is_first = false) {
        bool counts = atomic_load(&board->counts);
        int64_t asked_at_us = contend_now_us(), n_grants = atomic_load(&board->grants);
        atomic_store(since_us, asked_at_us);
        contender_lock(contender, is_first);
        n_grants = atomic_load(&board->grants) - n_grants;
        contender_be_inside(contender);
        if (counts) {
            contender_count(contender, contend_now_us() - asked_at_us, n_grants);
        }
        atomic_store(since_us, 0);
        if (contender_changes_keys(contender)) {
            contender_choose_new_key(contender);
        }
        contender_unlock(contender);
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

static bool contend_await_server(const char *path)
{
    for (int i = 0; i < CONTEND_START_MS_MAX / 10; i++) {
        int fd = contend_connect(path);
        if (fd >= 0) {
            close(fd);
            return true;
        }
        (void)poll(NULL, 0, 10);
    }
    return false;
}

static void contend_find(struct run *run, char *list)
{
    for (char *path = strtok(list, ","); path != NULL && run->n_paths < CONTEND_SOCKETS_MAX;
         path = strtok(NULL, ",")) {
        if (!contend_await_server(path)) {
            contend_fail(path);
        }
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
        contend_fail("start");
    }
    for (int i = 0; i < n; i++) {
        pids[i] = fork();
        if (pids[i] == 0) {
            struct contender contender = {
                .board = board,
                .self = i,
                .manner = run->manner,
                .keys = run->keys,
                .random = {1, 2, (unsigned short)i},
                .run_id = getppid(),
            };
            (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
            close(go_fds[1]);
            contender_run(&contender, run->paths[i % run->n_paths], go_fds[0]);
        }
    }
    for (int i = 0; atomic_load(&board->n_ready) < n; i++) {
        if (i == CONTEND_START_MS_MAX) {
            contend_fail("the clients do not get ready");
        }
        (void)poll(NULL, 0, 1);
    }
    return go_fds[1];
}

static double contend_processor_us(pid_t pid)
{
    clockid_t processor;
    struct timespec had;
    if (clock_getcpuclockid(pid, &processor) != 0 || clock_gettime(processor, &had) != 0) {
        contend_fail("processor time");
    }
    return (double)had.tv_sec * 1e6 + (double)had.tv_nsec / 1e3;
}

static double contend_script_calls(const char *path)
{
    static const char name[] = "cmdstat_evalsha:calls=";
    redisContext *redis = redisConnectUnix(path);
    redisReply *reply = redis && !redis->err ? redisCommand(redis, "INFO commandstats") : NULL;
    if (!reply || reply->type != REDIS_REPLY_STRING) {
        contend_fail(path);
    }
    const char *at = strstr(reply->str, name);
    double n_calls = at ? atof(at + strlen(name)) : 0;
    freeReplyObject(reply);
    redisFree(redis);
    return n_calls;
}

static double contend_read_meter(const char *meter)
{
    return meter[0] == '/' ? contend_script_calls(meter) : contend_processor_us(atoi(meter));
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

static int contend(const struct run *run)
{
    struct board *board =
        mmap(NULL, sizeof(*board), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pid_t pids[CONTEND_CLIENTS_MAX];
    double costs[CONTEND_METERS_MAX];
    int64_t start_us, end_us, grants, handovers;
    bool all_ran;
    if (board == MAP_FAILED) {
        contend_fail("start");
    }
    atomic_store(&board->last_holder, -1);
    close(contend_start(board, run, pids));
    (void)poll(NULL, 0, CONTEND_RUN_IN_MS + run->n_paths);
    for (int i = 0; i < run->n_meters; i++) {
        costs[i] = -contend_read_meter(run->meters[i]);
    }
    grants = -atomic_load(&board->grants);
    handovers = -atomic_load(&board->handovers);
    atomic_store(&board->counts, true);
    start_us = contend_now_us();
    (void)poll(NULL, 0, run->for_ms);
    end_us = contend_now_us();
    grants += atomic_load(&board->grants);
    handovers += atomic_load(&board->handovers);
    for (int i = 0; i < run->n_meters; i++) {
        costs[i] += contend_read_meter(run->meters[i]);
    }
    all_ran = contend_stop(pids, run->n_clients);
    contend_report(board, run, start_us, end_us, grants, handovers);
    for (int i = 0; i < run->n_meters; i++) {
        printf(" %.2f", costs[i] / (double)(grants > 0 ? grants : 1));
    }
    putchar('\n');
    return all_ran && grants > 0 ? 0 : 1;
}

static enum manner contend_manner(const char *name)
{
    static const char *const names[] = {
        [MANNER_AWAITED] = "awaited", [MANNER_PAIRED] = "paired", [MANNER_NOTIFIED] = "notified",
        [MANNER_DIRECT] = "direct",   [MANNER_PIPED] = "piped",
    };
    int manner = MANNER_PIPED;
    while (manner > 0 && strcmp(name, names[manner]) != 0) {
        manner--;
    }
    return (enum manner)manner;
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
    if (argc >= 6 && argc <= 6 + CONTEND_METERS_MAX) {
        run.manner = contend_manner(argv[1]);
        run.keys = contend_keys(argv[2]);
        run.n_clients = atoi(argv[4]);
        run.for_ms = atoi(argv[5]);
        run.meters = argv + 6;
        run.n_meters = argc - 6;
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
    return contend(&run);
}
