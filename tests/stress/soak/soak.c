/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: soak [-m MINUTES] [-s SEED] RLOCKD
 *
 * Tests for a long time that no lock has two holders and that nothing leaks. There are a real
 * Redis, two daemons, and client processes that lock, hold and unlock, half of them at each daemon.
 * Each second one of all these processes is killed, stopped for a while, or disconnected, as random
 * numbers from the seed decide. All the while the clients' views are compared (history.h). At the
 * end all clients stop. Then nothing may be left in Redis. The first daemon was stopped now and
 * then but never killed; it may have no more descriptors and no more memory than at the beginning.
 *
 * Half of the clients have sessions. In the second half of the time, the only fault is that the
 * second daemon is killed each second. All its clients have sessions then, and lose nothing.
 *
 * Redis writes each change to its disk before it answers, so that its death loses nothing. Two
 * holders have one excuse: a step of the wall clock, by which Redis measures. A virtual machine
 * makes one when its host stops it and lets it go on. The test looks for such steps, reports them,
 * and excuses only clients that held a lock at that moment.
 */

#include "tests/lib/await.h"
#include "tests/lib/real/daemon.h"
#include "tests/lib/real/redis_program.h"
#include "tests/stress/soak/history.h"
#include "tests/stress/soak/look.h"
#include "tests/stress/soak/rig.h"
#include "tests/stress/soak/ring.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    N_DAEMONS = 2,
    ACT_EVERY_MS = 1000,
    STOP_MS_MAX = 4000,
    LATE_MS_MAX = 1000, /* the time to read `lost`, if the process was not stopped or delayed */
    LAST_KEY_MS_MAX = 60000,
    RSS_KIB_MAX = 4096,
    /* a step of the wall clock between two readings: half of the smallest margin */
    STEP_MS_MAX = 5,
    /* until all clients have been told of earlier losses */
    QUIET_MS = SOAK_TTL_MS_MAX + 1000,
};

struct process {
    const char *name;
    int number;
    pid_t pid;            /* 0: it does not run */
    int64_t back_at_ms;   /* when it will be started or continued; 0: it runs */
    int64_t disturbed_ms; /* it may have been stopped or away until then */
    bool is_stopped;
};

static struct soak {
    uint64_t seed;
    int64_t end_ms;
    double minutes;
    char redis_path[SCRATCH_PATH_CAP];
    struct rlockd *rlockds[N_DAEMONS];
    struct process redis, daemons[N_DAEMONS], clients[SOAK_CLIENTS];
    struct ring *rings;
    struct history *history;
    FILE *acts; /* all actions with their times, to explain a failure */
    uint64_t n_findings, n_acts, n_beliefs;
    uint64_t n_of_act[16], n_steps;
    int64_t wall_offset_ms;
    int64_t late_ms_max;
    /* from then on clients with sessions must not lose anything */
    int64_t safe_from_ms;
    uint64_t n_kills; /* of the daemon, since then */
} soak;

/* --- processes -------------------------------------------------------------------------------- */

static void soak_start(struct process *process)
{
    if (process == &soak.redis) {
        /* redis_server_restart() would suspend the checks until Redis has loaded its data. */
        process->pid = rig_fork("redis", 0);
        if (process->pid == 0) {
            /* Only the process is killed, so its writes need not wait for a slow disk. */
            execlp(redis_program(), redis_program(), "--port", "0", "--unixsocket", soak.redis_path,
                   "--save", "", "--appendonly", "yes", "--appendfsync", "no", "--dir",
                   scratch_dir(), (char *)NULL);
            _exit(127);
        }
    } else if (process < soak.clients) {
        struct rlockd *rlockd = soak.rlockds[process->number];
        rlockd->pid = 0; /* soak_kill() has waited for the previous process */
        rlockd_spawn(rlockd, NULL);
        process->pid = rlockd->pid;
    } else {
        uint64_t seed = soak_draw(&soak.seed, UINT64_MAX);
        process->pid = rig_fork("client", process->number);
        if (process->pid == 0) {
            int number = process->number, daemon = number % N_DAEMONS;
            bool is_spared = daemon == 0 || soak.safe_from_ms == INT64_MAX;
            (is_spared && number < SOAK_CLIENTS / 2 ? client_live : session_live)(
                soak.rlockds[daemon]->socket_path, &soak.rings[number], seed);
        }
    }
}

static void soak_open(void)
{
    scratch_path(soak.redis_path, "redis.sock");
    soak.rings = mmap(NULL, sizeof(struct ring) * SOAK_CLIENTS, PROT_READ | PROT_WRITE,
                      MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ck_assert_ptr_ne(soak.rings, MAP_FAILED);
    soak.history = history_new();
    char acts[SCRATCH_PATH_CAP];
    soak.acts = fopen(scratch_path(acts, "acts.log"), "we");
    ck_assert_ptr_nonnull(soak.acts);
    setvbuf(soak.acts, NULL, _IOLBF, 0);
    soak.redis = (struct process){.name = "redis"};
    soak_start(&soak.redis);
    for (int i = 0; i < N_DAEMONS; i++) {
        /* With the default ttl, one stall could last for the rest of the run. */
        soak.rlockds[i] = rlockd_prepare(soak.redis_path, "timeout = 500ms\nreconnect_max = 200ms\n"
                                                          "[lease]\nttl = 30s\n"
                                                          "[lock]\nretry_interval = 50ms\n");
        soak.daemons[i] = (struct process){.name = "daemon", .number = i};
        soak_start(&soak.daemons[i]);
    }
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        soak.clients[i] = (struct process){.name = "client", .number = i};
    }
}

/* --- reports of clients ----------------------------------------------------------------------- */

static bool soak_was_disturbed(int client, int64_t at_ms)
{
    return at_ms <= soak.clients[client].disturbed_ms ||
           at_ms <= soak.daemons[client % N_DAEMONS].disturbed_ms;
}

static void soak_take(int client, const struct record *record)
{
    switch (record->kind) {
    case RECORD_BELIEF:
        soak.n_beliefs++;
        soak.n_findings +=
            (unsigned)history_note(soak.history, client, record->key, record->fence, record->at_ms);
        break;
    case RECORD_LATE:
        if (!soak_was_disturbed(client, record->at_ms)) {
            soak.late_ms_max = record->fence > soak.late_ms_max ? record->fence : soak.late_ms_max;
            if (record->fence > LATE_MS_MAX) {
                soak.n_findings++;
                printf("FINDING: client %d was told %lld ms late of a loss\n", client,
                       (long long)record->fence);
            }
        }
        break;
    case RECORD_LOST:
        if (record->at_ms >= soak.safe_from_ms) {
            soak.n_findings++;
            printf("FINDING: client %d, k%d, at %lld: has a session, and lost %s\n", client,
                   record->key, (long long)record->at_ms, record->text);
        }
        break;
    case RECORD_FINDING:
        soak.n_findings++;
        printf("FINDING: client %d, k%d, at %lld: %s\n", client, record->key,
               (long long)record->at_ms, record->text);
        break;
    }
}

static void soak_listen(void)
{
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        struct ring *ring = &soak.rings[i];
        for (uint32_t head = ring->head; ring->tail != head; ring->tail++) {
            soak_take(i, &ring->records[ring->tail % RING_RECORDS]);
        }
    }
}

static void soak_watch_clock(void)
{
    int64_t offset_ms = soak_wall_offset_ms(), step_ms = offset_ms - soak.wall_offset_ms;
    if (step_ms > STEP_MS_MAX || step_ms < -STEP_MS_MAX) {
        soak.n_steps++;
        printf("at %lld: this machine's clock was set, or the machine stopped: by %lld ms\n",
               (long long)soak_now_ms(), (long long)step_ms);
        history_note_step(soak.history, soak_now_ms(), SOAK_TTL_MS_MAX);
        if (soak.safe_from_ms != INT64_MAX) {
            soak.safe_from_ms = soak_now_ms() + QUIET_MS;
        }
    }
    soak.wall_offset_ms = offset_ms;
}

/* --- acts ------------------------------------------------------------------------------------- */

static void soak_kill(struct process *process, int64_t away_ms)
{
    if (process->pid == 0) {
        return;
    }
    (void)kill(process->pid, SIGKILL);
    (void)waitpid(process->pid, NULL, 0);
    process->pid = 0;
    process->is_stopped = false;
    process->back_at_ms = soak_now_ms() + away_ms;
    process->disturbed_ms = INT64_MAX;
}

static void soak_stop(struct process *process, int64_t for_ms)
{
    if (process->pid == 0 || process->is_stopped) {
        return;
    }
    (void)kill(process->pid, SIGSTOP);
    process->is_stopped = true;
    process->back_at_ms = soak_now_ms() + for_ms;
    process->disturbed_ms = INT64_MAX;
}

static void soak_bring_back(struct process *process)
{
    int64_t now_ms = soak_now_ms();
    if (process->back_at_ms == 0 || process->back_at_ms > now_ms) {
        return;
    }
    if (process->is_stopped) {
        (void)kill(process->pid, SIGCONT);
    } else {
        soak_start(process);
    }
    process->is_stopped = false;
    process->back_at_ms = 0;
    process->disturbed_ms = now_ms + 1000; /* until it has caught up */
}

static void soak_bring_all_back(bool now)
{
    struct process *all[1 + N_DAEMONS + SOAK_CLIENTS];
    int n = 0;
    all[n++] = &soak.redis;
    for (int i = 0; i < N_DAEMONS; i++) {
        all[n++] = &soak.daemons[i];
    }
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        all[n++] = &soak.clients[i];
    }
    for (int i = 0; i < n; i++) {
        if (now && all[i]->back_at_ms != 0) {
            all[i]->back_at_ms = 1;
        }
        soak_bring_back(all[i]);
    }
}

/* Cuts all links to Redis, of both daemons. */
static void soak_cut_links(void)
{
    const struct timeval second = {.tv_sec = 1};
    redisContext *redis = soak.redis.pid != 0 && !soak.redis.is_stopped
                              ? redisConnectUnixWithTimeout(soak.redis_path, second)
                              : NULL;
    if (redis != NULL && redis->err == 0) {
        (void)redisSetTimeout(redis, second);
        freeReplyObject(redisCommand(redis, "CLIENT KILL TYPE normal SKIPME yes"));
    }
    if (redis != NULL) {
        redisFree(redis);
    }
}

static const char *const act_names[] = {
    "client killed", "client stopped", "daemon killed", "daemon stopped",
    "redis killed",  "redis stopped",  "links cut",     "nothing",
};
enum { N_ACTS = sizeof(act_names) / sizeof(act_names[0]) };

static void soak_act(void)
{
    static const uint8_t weights[N_ACTS] = {5, 5, 2, 2, 1, 2, 1, 2};
    uint64_t drawn = soak_draw(&soak.seed, 20), act = 0;
    int64_t for_ms = 100 + (int64_t)soak_draw(&soak.seed, STOP_MS_MAX - 100);
    uint64_t whom = soak_draw(&soak.seed, SOAK_CLIENTS);
    while (drawn >= weights[act]) {
        drawn -= weights[act++];
    }
    soak.n_acts++;
    soak.n_of_act[act]++;
    fprintf(soak.acts, "%lld %s %d, %lld ms\n", (long long)soak_now_ms(), act_names[act], (int)whom,
            (long long)for_ms);
    switch (act) {
    case 0:
        soak_kill(&soak.clients[whom], for_ms / 8);
        break;
    case 1:
        soak_stop(&soak.clients[whom], for_ms);
        break;
    case 2:
        soak_kill(&soak.daemons[1], for_ms / 4); /* the first daemon keeps running, to show leaks */
        break;
    case 3:
        soak_stop(&soak.daemons[whom % N_DAEMONS], for_ms);
        break;
    case 4:
        soak_kill(&soak.redis, for_ms / 2);
        break;
    case 5:
        soak_stop(&soak.redis, for_ms);
        break;
    case 6:
        soak_cut_links();
        break;
    default:
        break;
    }
}

static void soak_begin_second_half(void)
{
    soak.safe_from_ms = soak_now_ms() + QUIET_MS;
    for (int i = 0; i < SOAK_CLIENTS / 2; i++) {
        if (i % N_DAEMONS != 0) {
            soak_kill(&soak.clients[i], 0);
        }
    }
    soak_bring_all_back(true);
}

static void soak_act_for_sessions(void)
{
    int64_t away_ms = (int64_t)soak_draw(&soak.seed, 300);
    if (soak.safe_from_ms == INT64_MAX) {
        soak_begin_second_half();
    }
    fprintf(soak.acts, "%lld daemon killed, %d ms\n", (long long)soak_now_ms(), (int)away_ms);
    soak.n_kills += soak_now_ms() >= soak.safe_from_ms;
    soak_kill(&soak.daemons[1], away_ms);
}

/* No process may end unless this test ends it. */
static void soak_look_for_the_dead(void)
{
    int status;
    pid_t pid;
    while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
        soak.n_findings++;
        printf("FINDING: process %d has ended by itself, status 0x%x\n", (int)pid, status);
        for (int i = 0; i < N_DAEMONS; i++) {
            soak.daemons[i].pid = soak.daemons[i].pid == pid ? 0 : soak.daemons[i].pid;
        }
    }
}

/* --- the beginning and the end ---------------------------------------------------------------- */

static void soak_await_start(void)
{
    AWAIT(soak_n_keys(soak.redis_path, false) == 0);
    for (int i = 0; i < N_DAEMONS; i++) {
        ck_assert(rlockd_await_ready(soak.rlockds[i]));
    }
    (void)poll(NULL, 0, 500); /* for the daemons' links */
}

/* All processes run again, the clients give back their locks and end, and the leases of killed
 * clients expire. */
static void soak_wind_down(void)
{
    soak_bring_all_back(true);
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        (void)kill(soak.clients[i].pid, SIGTERM);
    }
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        int64_t until_ms = soak_now_ms() + LAST_KEY_MS_MAX;
        int status;
        while (waitpid(soak.clients[i].pid, &status, WNOHANG) == 0) {
            soak_listen();
            (void)poll(NULL, 0, 10);
            if (soak_now_ms() > until_ms) {
                soak.n_findings++;
                printf("FINDING: client %d does not end\n", i);
                (void)kill(soak.clients[i].pid, SIGKILL);
            }
        }
        soak.clients[i].pid = 0;
    }
    soak_listen();
    int64_t until_ms = soak_now_ms() + LAST_KEY_MS_MAX;
    while (soak_n_keys(soak.redis_path, false) != 0 && soak_now_ms() < until_ms) {
        (void)poll(NULL, 0, 50);
    }
    if (soak_n_keys(soak.redis_path, true) != 0) {
        soak.n_findings++;
        printf("FINDING: keys are left in Redis\n");
    }
}

static void soak_check_size(long rss_kib, int n_fds)
{
    int64_t until_ms = soak_now_ms() + 10000;
    int n_fds_now;
    while ((n_fds_now = rlockd_n_fds(soak.rlockds[0])) != n_fds && soak_now_ms() < until_ms) {
        (void)poll(NULL, 0, 50);
    }
    printf(
        "the first daemon: %ld KiB resident at the beginning, %ld at the end; %d descriptors, %d\n",
        rss_kib, rlockd_rss_kib(soak.rlockds[0]), n_fds, n_fds_now);
    if (n_fds_now != n_fds || rlockd_rss_kib(soak.rlockds[0]) > rss_kib + RSS_KIB_MAX) {
        soak.n_findings++;
        printf("FINDING: the first daemon has grown\n");
    }
}

static void soak_end_daemons(void)
{
    for (int i = 0; i < N_DAEMONS; i++) {
        int status = 0;
        ck_assert_msg(soak.daemons[i].pid > 0, "daemon %d has already ended", i);
        (void)kill(soak.daemons[i].pid, SIGTERM);
        if (waitpid(soak.daemons[i].pid, &status, 0) != soak.daemons[i].pid || status != 0) {
            soak.n_findings++;
            printf("FINDING: daemon %d ends with status 0x%x\n", i, status);
        }
    }
    soak_kill(&soak.redis, 0);
}

static void soak_report(void)
{
    uint64_t n_requests = 0, n_answers = 0, n_grants = 0, n_lost = 0, n_refused = 0, n_ends = 0;
    for (int i = 0; i < SOAK_CLIENTS; i++) {
        const struct ring *ring = &soak.rings[i];
        n_requests += ring->n_requests;
        n_answers += ring->n_answers;
        n_grants += ring->n_grants;
        n_lost += ring->n_lost;
        n_refused += ring->n_refused;
        n_ends += ring->n_ends;
        if (ring->n_grants == 0) {
            soak.n_findings++;
            printf("FINDING: client %d was never granted anything\n", i);
        }
    }
    for (int i = 0; i < N_ACTS; i++) {
        printf("%s%s: %" PRIu64, i > 0 ? ", " : "", act_names[i], soak.n_of_act[i]);
    }
    printf("\n%" PRIu64 " requests, %" PRIu64 " answers, %" PRIu64 " connections ended\n",
           n_requests, n_answers, n_ends);
    printf("%" PRIu64 " grants (%" PRIu64 " compared, at %" PRIu64 " instants), %" PRIu64
           " refusals, %" PRIu64 " losses, the latest told %lld ms late\n",
           n_grants, history_n_grants(soak.history), soak.n_beliefs, n_refused, n_lost,
           (long long)soak.late_ms_max);
    printf("the daemon was killed %" PRIu64 " times more, while nothing may be lost by sessions\n",
           soak.n_kills);
    printf("%" PRIu64 " steps of the clock, %" PRIu64 " findings\n", soak.n_steps, soak.n_findings);
}

START_TEST(test_locks_survive_random_faults)
{
    soak.safe_from_ms = INT64_MAX;
    soak_open();
    soak_await_start();
    long rss_kib = rlockd_rss_kib(soak.rlockds[0]);
    int n_fds = rlockd_n_fds(soak.rlockds[0]);

    for (int i = 0; i < SOAK_CLIENTS; i++) {
        soak_start(&soak.clients[i]);
    }
    soak.wall_offset_ms = soak_wall_offset_ms();
    int64_t act_at_ms = soak_now_ms() + ACT_EVERY_MS;
    soak.end_ms = soak_now_ms() + (int64_t)(soak.minutes * 60000);
    int64_t half_ms = (soak_now_ms() + soak.end_ms) / 2;
    while (soak_now_ms() < soak.end_ms && soak.n_findings < 20) {
        if (soak_now_ms() >= act_at_ms) {
            act_at_ms += ACT_EVERY_MS;
            (act_at_ms < half_ms ? soak_act : soak_act_for_sessions)();
        }
        soak_bring_all_back(false);
        soak_watch_clock(); /* before its effects are read */
        soak_listen();
        soak_look_for_the_dead();
        (void)poll(NULL, 0, 10);
    }
    soak_wind_down();
    soak_check_size(rss_kib, n_fds);
    soak_end_daemons();
    soak_report();
    soak.history = history_free(soak.history);
    ck_assert_uint_eq(soak.n_findings, 0);
}
END_TEST

int main(int argc, char **argv)
{
    uint64_t seed = (uint64_t)soak_now_ms();
    double minutes = 1;
    int c;
    while ((c = getopt(argc, argv, "m:s:")) != -1) {
        if (c == 'm') {
            minutes = strtod(optarg, NULL);
        } else if (c == 's') {
            seed = strtoull(optarg, NULL, 0);
        } else {
            return 64;
        }
    }
    if (optind + 1 != argc || access(argv[optind], X_OK) != 0) {
        fprintf(stderr, "usage: soak [-m MINUTES] [-s SEED] RLOCKD\n");
        return 64;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    signal(SIGPIPE, SIG_IGN);
    printf("make soak SEED=%" PRIu64 " MINUTES=%g\n", seed, minutes);
    soak.seed = seed;
    soak.minutes = minutes;
    setenv("RLOCKD", argv[optind], 1);
    return rig_run_keeping_logs(test_locks_survive_random_faults);
}
