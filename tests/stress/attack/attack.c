/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: attack RLOCKD [ATTACK...] (help: lists the attacks)
 *
 * Checks that one user of a host cannot harm another through the daemon. Each attack gets a Redis
 * and a daemon with default limits. A well-behaved user (good.h) is measured alone, then beside an
 * attacker (evil.h), and for a moment after the attacker's end. The test fails if
 *
 *     - the good user loses a lock, or is refused one;
 *     - it waits for longer than 50 ms, or one time in a hundred for more than twice the time that
 *       it waits alone;
 *     - the daemon takes more memory than one user may make it take;
 *     - root, who connects again and again meanwhile, is not answered within 2 s.
 *
 * Waits may also come from the attacker's processes, which need the processor. To tell the two
 * apart, these processes only get a processor when no other process wants it. A bystander runs
 * beside the good user and asks nothing of the daemon. How late it wakes up is due to the machine;
 * the good user is allowed four times that, since so many processes wake one after another until it
 * has its answer.
 *
 * The daemon keeps the good user's waits short by delaying the flood. If Redis is less than a
 * millisecond away, a flood can therefore take several times as long as it would alone.
 */

#include "tests/lib/real/daemon.h"
#include "tests/lib/real/redis.h"
#include "tests/stress/attack/evil.h"
#include "tests/stress/attack/good.h"
#include "tests/stress/attack/wire.h"
#include "tests/stress/soak/rig.h"

#include <hiredis/hiredis.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    GOOD_USER = 65533,
    EVIL_USER = 65534,
    OUR_NICE = -10,
    EVIL_NICE = 10,
    ALONE_MS = 1000,
    ATTACK_MS = 4000,
    ROOT_EVERY_MS = 50,
    ROOT_MS_MAX = 2000,
    AFTER_MS = 1000,    /* the attacker is dead, and its locks are given back */
    END_MS_MAX = 10000, /* the time for the last reply to the good user */
    WAIT_US_MAX = 50000,
    /* the processes that must wake up, one after another, until the good user has its reply */
    WAKES = 4,
    NOISE_US = 5000,                              /* by how much a p99 may vary by itself */
    MEMORY_PER_USER_KIB = 128 * 1024,             /* the default of limits.memory_per_user */
    MEMORY_KIB_MAX = MEMORY_PER_USER_KIB * 9 / 8, /* an eighth more for the allocator's waste */
};

static struct stage {
    char **names; /* the chosen attacks; an empty list chooses all */
    int n_files;  /* the daemon's limit on descriptors; 0: unchanged */
    struct redis_server *redis;
    struct rlockd *daemon;
    pid_t good, bystander, evil;
    struct tally *tally;
} stage;

/* The results of one attack, to be printed and judged. */
struct findings {
    int64_t alone_p99_us, p50_us, p99_us, longest_us, machine_us, root_us;
    int n_refused, n_lost;
    long before_kib, peak_kib;
};

/* --- processes -------------------------------------------------------------------------------- */

/* The priority of this session among others, and of this process within its session. */
static void stage_set_nice(int nice)
{
    FILE *file = fopen("/proc/self/autogroup", "we");
    if (file != NULL) {
        fprintf(file, "%d", nice);
        fclose(file);
    }
    (void)setpriority(PRIO_PROCESS, 0, nice);
}

/* Forks a child that ends with this process, in a session of its own: the kernel shares processors
 * among sessions first. */
static pid_t stage_fork(uid_t user)
{
    fflush(stdout);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        (void)setsid();
        stage_set_nice(user == EVIL_USER ? EVIL_NICE : OUR_NICE);
        if (setgid(user) != 0 || setuid(user) != 0) {
            attack_fail("another user");
        }
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL); /* setuid() has cleared it */
    }
    return pid;
}

static void stage_kill(pid_t *pid)
{
    if (*pid > 0) {
        (void)kill(-*pid, SIGKILL); /* with its children */
        (void)kill(*pid, SIGKILL);  /* it may not have its own session yet */
        (void)waitpid(*pid, NULL, 0);
    }
    *pid = 0;
}

static void stage_set_up_server(void)
{
    (void)setsid();
    stage_set_nice(OUR_NICE);
}

static void stage_set_up_daemon(void)
{
    const rlim_t n = (rlim_t)stage.n_files;
    stage_set_up_server();
    if (n > 0) {
        (void)setrlimit(RLIMIT_NOFILE, &(struct rlimit){n, n});
    }
}

/* Takes the keys as another host does: the daemon only sees that they are not free. */
static void stage_hold_elsewhere(int n_keys)
{
    redisContext *redis = redisConnectUnix(redis_server_socket(stage.redis));
    redisReply *reply;
    for (int i = 0; i < n_keys; i++) {
        (void)redisAppendCommand(redis, "SET elsewhere-%d another-host NX PX 600000", i);
    }
    for (int i = 0; i < n_keys; i++) {
        if (redisGetReply(redis, (void **)&reply) != REDIS_OK) {
            attack_fail("Redis");
        }
        freeReplyObject(reply);
    }
    redisFree(redis);
}

static void stage_start(const struct attack *attack)
{
    redis_server_before_exec = stage_set_up_server;
    stage.redis = redis_server_start(NULL);
    stage_hold_elsewhere(attack->n_elsewhere);
    stage.n_files = attack->n_files;
    stage.daemon = rlockd_prepare(redis_server_socket(stage.redis), "[listen]\nmode = 0666");
    stage.daemon->before_exec = stage_set_up_daemon;
    rlockd_spawn(stage.daemon, NULL);
    ck_assert(rlockd_await_ready(stage.daemon));
    memset(stage.tally, 0, sizeof(*stage.tally));
    stage.good = stage_fork(GOOD_USER);
    if (stage.good == 0) {
        good_live(stage.daemon->socket_path, stage.tally);
    }
    stage.bystander = stage_fork(GOOD_USER);
    if (stage.bystander == 0) {
        bystander_live(stage.tally);
    }
    while (!atomic_load(&stage.tally->is_ready)) {
        if (waitpid(stage.good, NULL, WNOHANG) != 0) {
            attack_fail("the good user has gone");
        }
        (void)poll(NULL, 0, 1);
    }
}

static void stage_end(void)
{
    stage_kill(&stage.evil);
    stage_kill(&stage.good);
    stage_kill(&stage.bystander);
    rlockd_free(stage.daemon);
    redis_server_stop(stage.redis);
}

/* --- one attack ------------------------------------------------------------------------------- */

/* How long root waits for a reply on a new connection, to a request that depends on nothing else;
 * -1: too long. */
static int64_t stage_ask_as_root(void)
{
    static struct wire wire;
    const struct timeval patience = {.tv_sec = ROOT_MS_MAX / 1000};
    int64_t since_us = attack_now_us();
    wire.len = wire.taken = 0;
    wire.fd = wire_connect(stage.daemon->socket_path);
    if (wire.fd < 0) {
        return -1;
    }
    (void)setsockopt(wire.fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof(patience));
    wire_say(&wire, "stats", 1, " ");
    bool is_answered = wire_is_answered(&wire);
    close(wire.fd);
    return is_answered ? attack_now_us() - since_us : -1;
}

/* Root connects again and again; returns the longest wait. */
static int64_t stage_be_root(int64_t until_us)
{
    int64_t longest_us = 0;
    while (longest_us >= 0 && attack_now_us() < until_us) {
        int64_t us = stage_ask_as_root();
        longest_us = us < 0 || us > longest_us ? us : longest_us;
        (void)poll(NULL, 0, ROOT_EVERY_MS);
    }
    return longest_us;
}

static void stage_play(const struct attack *attack, struct findings *findings)
{
    (void)poll(NULL, 0, ALONE_MS);
    findings->before_kib = rlockd_rss_kib(stage.daemon);
    int64_t start_us = attack_now_us();
    atomic_store(&stage.tally->phase, PHASE_ATTACKED);
    stage.evil = stage_fork(EVIL_USER);
    if (stage.evil == 0) {
        attack->run(stage.daemon->socket_path);
        _exit(0);
    }
    findings->root_us = stage_be_root(start_us + ATTACK_MS * 1000);
    int64_t left_us = start_us + ATTACK_MS * 1000 - attack_now_us();
    (void)poll(NULL, 0, left_us > 0 ? (int)(left_us / 1000) : 0);
    stage_kill(&stage.evil);
    (void)poll(NULL, 0, AFTER_MS);
    atomic_store(&stage.tally->phase, PHASE_OVER);
    for (int i = 0; i < END_MS_MAX && !atomic_load(&stage.tally->is_done); i++) {
        (void)poll(NULL, 0, 1);
    }
    findings->peak_kib = rlockd_peak_rss_kib(stage.daemon);
}

static int attack_compare(const void *a, const void *b)
{
    int64_t left = *(const int64_t *)a, right = *(const int64_t *)b;
    return (left > right) - (left < right);
}

/* The wait that so many in a hundred do not exceed. */
static int64_t waits_percentile(const struct waits *waits, int percent)
{
    return waits->n > 0 ? waits->us[(waits->n - 1) * percent / 100] : 0;
}

/* A wait that has not ended counts with its duration so far. */
static void stage_count(struct findings *findings)
{
    struct tally *tally = stage.tally;
    struct waits *waits = &tally->waits[PHASE_ATTACKED];
    int64_t since_us = atomic_load(&tally->since_us);
    if (since_us != 0 && waits->n < GOOD_WAITS_MAX) {
        waits->us[waits->n++] = attack_now_us() - since_us;
    }
    for (int phase = PHASE_ALONE; phase < PHASE_OVER; phase++) {
        qsort(tally->waits[phase].us, (size_t)tally->waits[phase].n, sizeof(int64_t),
              attack_compare);
    }
    findings->alone_p99_us = waits_percentile(&tally->waits[PHASE_ALONE], 99);
    findings->p50_us = waits_percentile(waits, 50);
    findings->p99_us = waits_percentile(waits, 99);
    findings->longest_us = waits_percentile(waits, 100);
    findings->n_refused = waits->n_refused;
    findings->n_lost = tally->is_done ? tally->n_lost : GOOD_LOCKS;
    findings->machine_us = tally->late_us;
}

/* --- the verdict ------------------------------------------------------------------------------ */

static void findings_print_head(void)
{
    printf("times in ms, of a lock and its unlock; memory in MiB\n"
           "%-11s %8s %8s %8s %9s %8s %7s %5s %7s %8s  %s\n",
           "attack", "p99alone", "p50", "p99", "longest", "machine", "refused", "lost", "memory",
           "root", "too much");
}

static bool findings_print(const struct attack *attack, const struct findings *findings)
{
    int64_t machine_us = WAKES * findings->machine_us;
    const struct {
        const char *name;
        bool is_bad;
    } verdicts[] = {
        {"lost", findings->n_lost > 0},
        {"refused", findings->n_refused > 0},
        {"p99", findings->p99_us > 2 * findings->alone_p99_us + NOISE_US},
        {"longest", findings->longest_us > WAIT_US_MAX + machine_us},
        {"memory", findings->peak_kib > findings->before_kib + MEMORY_KIB_MAX},
        {"root", findings->root_us < 0},
    };
    bool is_bad = false;
    char root[16] = "never";
    if (findings->root_us >= 0) {
        snprintf(root, sizeof(root), "%.1f", (double)findings->root_us / 1e3);
    }
    printf("%-11s %8.2f %8.2f %8.2f %9.1f %8.1f %7d %5d %7.1f %8s ", attack->name,
           (double)findings->alone_p99_us / 1e3, (double)findings->p50_us / 1e3,
           (double)findings->p99_us / 1e3, (double)findings->longest_us / 1e3,
           (double)findings->machine_us / 1e3, findings->n_refused, findings->n_lost,
           (double)findings->peak_kib / 1024, root);
    for (size_t i = 0; i < sizeof(verdicts) / sizeof(verdicts[0]); i++) {
        if (verdicts[i].is_bad) {
            printf(" %s", verdicts[i].name);
            is_bad = true;
        }
    }
    printf("%s\n", is_bad ? "" : " -");
    return !is_bad;
}

/* --- all of them ------------------------------------------------------------------------------ */

/* All users may enter the directory, but use nothing in it except the daemon's socket. */
static void stage_open(void)
{
    ck_assert_int_eq(chmod(scratch_dir(), 0711), 0);
    stage.tally =
        mmap(NULL, sizeof(struct tally), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (stage.tally == MAP_FAILED) {
        attack_fail("mmap");
    }
}

static bool attack_is_chosen(const struct attack *attack, char **names)
{
    bool is_any = names[0] == NULL;
    for (int i = 0; names[i] != NULL; i++) {
        is_any = is_any || strcmp(names[i], attack->name) == 0;
    }
    return is_any;
}

START_TEST(test_users_cannot_harm_each_other)
{
    int n_bad = 0, n = 0;
    stage_open();
    for (const struct attack *attack = attacks; attack->name != NULL; attack++) {
        struct findings findings = {0};
        if (!attack_is_chosen(attack, stage.names)) {
            continue;
        }
        if (n++ == 0) {
            findings_print_head();
        }
        stage_start(attack);
        stage_play(attack, &findings);
        stage_count(&findings);
        n_bad += !findings_print(attack, &findings);
        stage_end();
    }
    for (const struct attack *attack = attacks; n == 0 && attack->name != NULL; attack++) {
        printf("%-11s %s\n", attack->name, attack->what);
    }
    ck_assert_msg(n > 0, "choose one of the attacks above");
    ck_assert_int_eq(n_bad, 0);
}
END_TEST

int main(int argc, char **argv)
{
    if (argc < 2) {
        fprintf(stderr, "usage: attack RLOCKD [ATTACK...]\n");
        return 64;
    }
    if (geteuid() != 0) {
        fprintf(stderr, "attack: needs root, to be two other users\n");
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    setenv("RLOCKD", argv[1], 1);
    stage.names = argv + 2;
    return rig_run(test_users_cannot_harm_each_other, RIG_NO_TIMEOUT);
}
