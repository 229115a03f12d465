/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run --any` through faults: 60 jobs on three hosts share four members while a daemon
 * crashes, Redis loses its data, and the first waiter is suspended.
 *
 * Each job creates a directory for each name in $RLOCK_SLOT, which fails if another job has that
 * member. It then prints the names, and runs until the test ends it. The test ends jobs only when
 * the pool is full, so a member that is never used again makes the test fail, too.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_rlock_pool_faults_suite(void);

enum { FAULTS_HOSTS = 3, FAULTS_MEMBERS = 4, FAULTS_JOBS = 60, FAULTS_PERMITS_MAX = 2 };

/* $0: the parent of the members' directories. */
static const char faults_script[] = "set -e; cd \"$0\"; IFS=,; mkdir $RLOCK_SLOT; "
                                    "echo \"$RLOCK_SLOT $RLOCK_KEY\"; read _; rmdir $RLOCK_SLOT";

struct faults_job {
    struct command *command;
    enum { FAULTS_WAITING = 1, FAULTS_RUNNING, FAULTS_ENDED } state;
    int n_permits;
    bool is_kept; /* faults_advance() does not end it */
};

static struct {
    struct rlockd *hosts[FAULTS_HOSTS];
    struct client *clients[FAULTS_HOSTS]; /* NULL: that daemon is down */
    struct faults_job jobs[FAULTS_JOBS];
    const struct faults_job *owners[FAULTS_MEMBERS]; /* NULL: the member is free */
    int n_jobs, n_waiting, n_free;
    char directory[SCRATCH_PATH_CAP];
} faults;

static void faults_open(void)
{
    memset(&faults, 0, sizeof(faults));
    faults.n_free = FAULTS_MEMBERS;
    ck_assert_int_eq(mkdir(scratch_path(faults.directory, "members"), 0700), 0);
    scene_open_default();
    for (int i = 0; i < FAULTS_HOSTS; i++) {
        faults.hosts[i] = i == 0 ? scene.rlockd : scene_add_host("");
        faults.clients[i] = client_open(faults.hosts[i]->socket_path);
    }
}

/* --- the jobs --------------------------------------------------------------------------------- */

/* On a slow machine, a daemon can be down for longer than the default of --connect-wait allows. */
static struct faults_job *faults_start_job(int host, int n_permits)
{
    struct faults_job *job = &faults.jobs[faults.n_jobs++];
    *job = (struct faults_job){.state = FAULTS_WAITING, .n_permits = n_permits};
    job->command =
        rlock_start("run", "--socket", faults.hosts[host]->socket_path, "-q", "--connect-wait=10m",
                    "-w", "forever", "--any", "0-3", "--permits", n_permits == 1 ? "1" : "2", "gpu",
                    "sh", "-c", faults_script, faults.directory, NULL);
    faults.n_waiting++;
    return job;
}

/* Reads the line with which the job has started, such as "1,3 gpu/1". */
static void faults_read_start(struct faults_job *job)
{
    const char *line = command_line(job->command);
    ck_assert_msg(line != NULL, "job %td has ended without running", job - faults.jobs);
    const char *at = line;
    for (int i = 1; i <= job->n_permits; i++, at += 2) {
        bool is_member = at[0] >= '0' && at[0] < '0' + FAULTS_MEMBERS;
        ck_assert_msg(is_member && at[1] == (i < job->n_permits ? ',' : ' '), "said: %s", line);
        ck_assert_ptr_null(faults.owners[at[0] - '0']);
        faults.owners[at[0] - '0'] = job;
    }
    char first_key[sizeof("gpu/0")];
    snprintf(first_key, sizeof(first_key), "gpu/%c", line[0]);
    ck_assert_str_eq(at, first_key);
    job->state = FAULTS_RUNNING;
    faults.n_free -= job->n_permits;
    faults.n_waiting--;
}

static void faults_read_starts(void)
{
    for (struct faults_job *job = faults.jobs; job < faults.jobs + faults.n_jobs; job++) {
        if (job->state == FAULTS_WAITING && command_is_readable(job->command)) {
            faults_read_start(job);
        }
    }
}

/* Any further output would be a second run, or a message of rlock. */
static void faults_end_job(struct faults_job *job)
{
    command_expect_silence(job->command);
    command_type(job->command, "\n");
    command_expect_end(job->command);
    command_expect_silence(job->command);
    ck_assert_int_eq(command_wait(job->command), 0);
    job->state = FAULTS_ENDED;
    for (int i = 0; i < FAULTS_MEMBERS; i++) {
        if (faults.owners[i] == job) {
            faults.owners[i] = NULL;
            faults.n_free++;
        }
    }
}

/* --- the pool --------------------------------------------------------------------------------- */

struct faults_queue {
    struct faults_job *first; /* NULL: no waiting job holds the queue's lock */
    int n_jobs;               /* that hold that lock or wait for it */
};

/* Asks the daemons that are running. */
static struct faults_queue faults_list_queue(void)
{
    struct faults_queue queue = {0};
    for (int i = 0; i < FAULTS_HOSTS; i++) {
        if (faults.clients[i] == NULL) {
            continue;
        }
        const json_t *list = client_call(faults.clients[i], "list", "{'prefix':'gpu/queue,'}");
        const json_t *lock = json_array_get(json_object_get(list, "locks"), 0);
        json_int_t pid =
            json_integer_value(json_object_get(json_object_get(lock, "holder"), "pid"));
        queue.n_jobs += (int)json_integer_value(json_object_get(lock, "waiting_count"));
        for (struct faults_job *job = faults.jobs; job < faults.jobs + faults.n_jobs; job++) {
            if (job->state == FAULTS_WAITING && job->command->pid == pid) {
                queue.first = job;
                queue.n_jobs++;
            }
        }
    }
    return queue;
}

static bool faults_are_all_queued(void)
{
    faults_read_starts();
    return faults_list_queue().n_jobs == faults.n_waiting;
}

/* Whether no job waits, or too few members are free for the first waiter, which is *ret_first. */
static bool faults_is_full(struct faults_job **ret_first)
{
    faults_read_starts();
    *ret_first = faults.n_free < FAULTS_PERMITS_MAX ? faults_list_queue().first : NULL;
    return faults.n_waiting == 0 || (*ret_first != NULL && (*ret_first)->n_permits > faults.n_free);
}

/* Returns the first waiter, or NULL if no job waits. */
static struct faults_job *faults_await_full(void)
{
    struct faults_job *first;
    AWAIT(faults_is_full(&first));
    return first;
}

/* Lets at least `n_jobs` more jobs start. Each step frees just enough members for any job, so at
 * least one job keeps running. */
static void faults_advance(int n_jobs)
{
    int n_left = faults.n_waiting - n_jobs;
    ck_assert_int_ge(n_left, 0);
    while (faults.n_waiting > n_left) {
        for (struct faults_job *job = faults.jobs; job < faults.jobs + faults.n_jobs; job++) {
            if (faults.n_free < FAULTS_PERMITS_MAX && job->state == FAULTS_RUNNING &&
                !job->is_kept) {
                faults_end_job(job);
            }
        }
        (void)faults_await_full();
    }
}

static bool faults_are_leases_in_redis(void)
{
    faults_read_starts();
    for (int i = 0; i < FAULTS_MEMBERS; i++) {
        if (faults.owners[i] != NULL && probe_do(scene.probe, "EXISTS gpu/%d", i) == 0) {
            return false;
        }
    }
    return true;
}

/* --- the faults ------------------------------------------------------------------------------- */

/* The other hosts go on while the daemon is down, and its waiters queue again when it is back. */
static void faults_crash_daemon(int host)
{
    struct rlockd *rlockd = faults.hosts[host];
    client_close(faults.clients[host]);
    faults.clients[host] = NULL;
    rlockd_signal_busy(rlockd, SIGKILL);
    ck_assert_int_eq(rlockd_wait(rlockd), 128 + SIGKILL);
    faults_advance(4);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    faults.clients[host] = client_open(rlockd->socket_path);
    AWAIT(faults_are_all_queued());
    faults_advance(4);
}

/* The jobs that are running must keep their members, so none ends before the leases are back. */
static void faults_flush_redis(void)
{
    (void)probe_do(scene.probe, "FLUSHALL");
    AWAIT(faults_are_leases_in_redis());
    faults_advance(8);
}

/* The pool is full, so the waiter cannot be suspended together with a member. */
static void faults_suspend_first_waiter(void)
{
    const struct faults_job *first = faults_await_full();
    ck_assert_ptr_nonnull(first);
    command_signal(first->command, SIGSTOP);
    command_await_stop(first->command->pid);
    faults_advance(8);
    command_signal(first->command, SIGCONT);
    AWAIT(faults_are_all_queued());
}

START_TEST(test_jobs_share_a_pool_through_faults)
{
    /* The daemon that will crash has two holders and the first waiter. */
    enum { CRASHING_HOST = 2 };
    struct faults_job *holders[] = {faults_start_job(CRASHING_HOST, 1),
                                    faults_start_job(CRASHING_HOST, 1)};
    (void)faults_start_job(0, 1);
    (void)faults_start_job(1, 1);
    ck_assert_ptr_null(faults_await_full());
    const struct faults_job *first = faults_start_job(CRASHING_HOST, 1);
    ck_assert_ptr_eq(faults_await_full(), first);
    for (int i = faults.n_jobs; i < FAULTS_JOBS; i++) {
        (void)faults_start_job(i % FAULTS_HOSTS, i % 4 == 0 ? 2 : 1);
    }
    AWAIT(faults_are_all_queued());

    holders[0]->is_kept = holders[1]->is_kept = true;
    faults_crash_daemon(CRASHING_HOST);
    holders[0]->is_kept = holders[1]->is_kept = false;
    faults_flush_redis();
    faults_suspend_first_waiter();
    faults_advance(faults.n_waiting);

    for (struct faults_job *job = faults.jobs; job < faults.jobs + FAULTS_JOBS; job++) {
        if (job->state == FAULTS_RUNNING) {
            faults_end_job(job);
        }
        ck_assert_int_eq(job->state, FAULTS_ENDED);
    }
    for (int i = 1; i < FAULTS_HOSTS; i++) {
        rlockd_signal(faults.hosts[i], SIGTERM);
        ck_assert_int_eq(rlockd_wait(faults.hosts[i]), 0);
        rlockd_free(faults.hosts[i]);
    }
}
END_TEST

Suite *test_rlock_pool_faults_suite(void)
{
    Suite *suite = suite_create("rlock_pool_faults");
    TCase *tcase = scene_case(suite, "faults", faults_open);
    tcase_add_test(tcase, test_jobs_share_a_pool_through_faults);
    return suite;
}
