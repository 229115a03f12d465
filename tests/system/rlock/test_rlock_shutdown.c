/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock admin shutdown` with a real daemon and real holders. A script plays systemctl, and
 * the test gives it the jobs of each round. tests/release/service/ shuts a real systemd down.
 */

#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

Suite *test_rlock_shutdown_suite(void);

/* For list-jobs, it announces the round and reads the jobs. After the end of its input, there are
 * none. It ignores the alarm that would limit the test's time. */
static const char systemctl[] = "#!/bin/sh\n"
                                "trap '' ALRM\n"
                                "[ $1 = list-jobs ] || { echo $STATE; exit 1; }\n"
                                "echo round >&2\n"
                                "read -r jobs\n"
                                "[ \"$jobs\" != fail ] && printf \"$jobs\"\n";

#define OWN_JOBS "1 rlockd.service stop running\\n2 rlockd@jobs.service stop running\\n"
#define POWEROFF_JOBS \
    OWN_JOBS "150 shutdown.target start waiting\\n100 poweroff.target start waiting\\n"
/* A job that reports SIGTERM, and ends when its input does. */
#define PATIENT_JOB                                                                       \
    "trap 'echo terminated' TERM; exec 3<&0; (trap '' TERM; echo ready; exec cat <&3) & " \
    "until wait; do :; done"

enum { QUIET_ROUNDS = 3, KILL_MS = 30000, GIVE_UP_MS = 35000, IDLE_MS = 300000 };

static void open_stopping(void)
{
    char text[2 * PATH_MAX];
    scene_open("");
    snprintf(text, sizeof(text), "%s/systemctl", scratch_dir());
    FILE *file = fopen(text, "we");
    ck_assert_ptr_nonnull(file);
    fputs(systemctl, file);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(chmod(text, 0700), 0);
    snprintf(text, sizeof(text), "%s:%s", scratch_dir(), getenv("PATH"));
    setenv("PATH", text, 1);
    setenv("STATE", "stopping", 1);
}

/* Returns when the first round has begun. The command's clock stands still. */
static struct command *start_shutdown(struct clock_page **ret_rlock_clock)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(await_now_ms());
    struct command *shutdown = rlock_start("admin", "shutdown", NULL);
    shifted_clock_end();
    if (ret_rlock_clock != NULL) {
        *ret_rlock_clock = rlock_clock;
    }
    command_expect(shutdown, "round\n");
    return shutdown;
}

/* Plays `n` rounds with these jobs, and returns when the next round has begun. */
static void play_rounds(struct command *shutdown, int n, const char *jobs)
{
    for (int i = 0; i < n; i++) {
        command_type(shutdown, jobs);
        command_type(shutdown, "\n");
        command_expect(shutdown, "round\n");
    }
}

/* Lets the command run to its end without any jobs, and returns its exit status. */
static int finish(struct command *shutdown)
{
    command_close_input(shutdown);
    command_expect_end(shutdown);
    return command_wait(shutdown);
}

/* Plays the rounds after which the command must end by itself, without an error. */
static void play_last_rounds(struct command *shutdown, int n, const char *jobs)
{
    char input[PATH_MAX];
    play_rounds(shutdown, n - 1, jobs);
    snprintf(input, sizeof(input), "%s\nfail\nfail\nfail\n", jobs);
    command_type(shutdown, input);
    ck_assert_int_eq(finish(shutdown), 0);
}

static struct command *start_job(const char *key, const char *script)
{
    struct command *job = rlock_start("run", key, "sh", "-c", script, NULL);
    command_expect(job, "ready\n");
    return job;
}

/* Each client of these tests ends with its input, if it has not ended before. */
static void end_client(struct command *client)
{
    if (client->in_fd >= 0) {
        command_close_input(client);
    }
    (void)command_wait(client);
}

/* Starts a process that holds a lock itself, as a program with a library does. `prepare` runs
 * in that process. */
static pid_t start_program(const char *params, void (*prepare)(void))
{
    int64_t n_grants = scene_stat("grants");
    pid_t pid = scratch_fork();
    if (pid == 0) {
        signal(SIGTERM, SIG_DFL);
        prepare();
        (void)client_call(scene_client(), "lock", "%s", params);
        for (;;) {
            pause();
        }
    }
    AWAIT(scene_stat("grants") > n_grants);
    return pid;
}

static void ignore_sigterm(void)
{
    signal(SIGTERM, SIG_IGN);
}

static void expect_killed_by(pid_t pid, int signo)
{
    int status;
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(status, signo);
}

/* --- units ------------------------------------------------------------------------------------ */

START_TEST(test_nothing_happens_without_a_shutdown)
{
    static const char *const states[] = {"running", "degraded", ""};
    setenv("STATE", states[_i], 1);
    struct command *job = start_job("k", "echo ready; exec cat");
    char *said = rlock_says(0, "admin", "shutdown", NULL);
    ck_assert_str_eq(said, "the machine is not shutting down, so all clients keep running\n");
    free(said);
    command_close_input(job);
    ck_assert_int_eq(command_wait(job), 0);
}
END_TEST

/* systemd 239 reports these states until the boot has finished, even during a shutdown. */
START_TEST(test_shutdown_during_the_boot)
{
    static const struct {
        const char *state, *jobs;
        bool is_shutdown;
    } rows[] = {
        {"starting", POWEROFF_JOBS "\n", true},
        {"initializing", POWEROFF_JOBS "\n", true},
        {"starting", OWN_JOBS "3 multi-user.target start waiting\n", false},
        {"starting", OWN_JOBS "3 shutdown.target stop waiting\n", false},
        {"starting", "fail\n", false},
    };
    setenv("STATE", rows[_i].state, 1);
    struct command *job = start_job("k", "echo ready; exec cat");
    struct command *shutdown = start_shutdown(NULL);
    command_type(shutdown, rows[_i].jobs);
    ck_assert_int_eq(finish(shutdown), 0);
    command_close_input(job);
    ck_assert_int_eq(command_wait(job) != 0, rows[_i].is_shutdown);
}
END_TEST

START_TEST(test_units_stop_first)
{
    struct clock_page *rlock_clock;
    struct command *job = start_job("k", PATIENT_JOB);
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, OWN_JOBS "3 a.service stop running");
    shifted_clock_pass_ms(rlock_clock, GIVE_UP_MS); /* the units' time does not count */
    /* The gaps between jobs. */
    play_rounds(shutdown, QUIET_ROUNDS - 1, OWN_JOBS "4 b.service stop waiting");
    play_rounds(shutdown, QUIET_ROUNDS - 1, OWN_JOBS "5 c.service stop waiting");
    play_rounds(shutdown, 1, "fail");
    ck_assert_int_eq(rlock_clock->n_signals, 0);

    play_rounds(shutdown, 2 * QUIET_ROUNDS, OWN_JOBS "6 network.target stop waiting");
    command_expect(job, "terminated\n");
    ck_assert_int_eq(rlock_clock->n_signals, 2); /* SIGTERM and SIGCONT, once */
    ck_assert(probe_has(scene.probe, "k"));
    command_close_input(job);
    ck_assert_int_eq(finish(shutdown), 0);

    /* As systemd does next. */
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert(!probe_has(scene.probe, "k"));
    end_client(job);
}
END_TEST

START_TEST(test_nobody_is_signalled_if_systemctl_fails)
{
    struct clock_page *rlock_clock;
    struct command *job = start_job("k", PATIENT_JOB);
    struct command *shutdown = start_shutdown(&rlock_clock);
    command_type(shutdown, "fail\nfail\nfail\n");
    command_expect(shutdown, "systemctl list-jobs fails");
    ck_assert_int_eq(finish(shutdown), 1);
    ck_assert_int_eq(rlock_clock->n_signals, 0);
    end_client(job);
}
END_TEST

/* The unit has no lock yet. It might need the key of a cron job, so that job is not spared. */
START_TEST(test_starting_unit_is_awaited)
{
    static const char *const goals[] = {"poweroff", "reboot",      "halt",
                                        "kexec",    "soft-reboot", "exit"};
    char jobs[PATH_MAX];
    snprintf(jobs, sizeof(jobs),
             "101 sync.service start running\\n150 shutdown.target start waiting\\n"
             "100 %s.target start waiting",
             goals[_i]);
    struct command *job = start_job("k", "echo ready; exec cat");
    struct command *shutdown = start_shutdown(NULL);
    play_rounds(shutdown, QUIET_ROUNDS, jobs);
    command_expect_end(job);
    end_client(job);
    play_rounds(shutdown, QUIET_ROUNDS, jobs);
    ck_assert_int_eq(finish(shutdown), 0);
}
END_TEST

START_TEST(test_other_start_jobs_are_not_awaited)
{
    play_last_rounds(start_shutdown(NULL), QUIET_ROUNDS,
                     POWEROFF_JOBS "99 boot.service start running\\n"
                                   "101 after-rlockd.service start waiting");
}
END_TEST

/* The second unit might be blocked in `systemctl stop rlockd`. */
START_TEST(test_each_starting_unit_has_limited_time_to_lock)
{
    static const char second[] = POWEROFF_JOBS "102 b.service start running";
    struct clock_page *rlock_clock;
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, POWEROFF_JOBS "101 a.service start running");
    shifted_clock_pass_ms(rlock_clock, IDLE_MS - 1);
    play_rounds(shutdown, QUIET_ROUNDS - 1, POWEROFF_JOBS "102 b.service start waiting");
    play_rounds(shutdown, QUIET_ROUNDS, second);
    shifted_clock_pass_ms(rlock_clock, IDLE_MS - 1);
    play_rounds(shutdown, 1, second);
    shifted_clock_pass_ms(rlock_clock, 1);
    play_last_rounds(shutdown, 1, second);
}
END_TEST

/* The unit is named after the first word of /proc/self/cgroup, so all clients belong to it. */
START_TEST(test_starting_unit_keeps_its_lock)
{
    char unit[256], jobs[PATH_MAX];
    struct clock_page *rlock_clock;
    FILE *file = fopen("/proc/self/cgroup", "re");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fscanf(file, "%255[^/]", unit), 1);
    fclose(file);
    snprintf(jobs, sizeof(jobs), POWEROFF_JOBS "101 %s start running", unit);

    /* This key outlasts the unit, and is no reason for an error. */
    ck_assert_int_eq(rlock_status("take", "--for", "1h", "taken", NULL), 0);
    struct command *job = start_job("k", "echo ready; exec cat");
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, jobs);
    shifted_clock_pass_ms(rlock_clock, IDLE_MS);
    play_rounds(shutdown, QUIET_ROUNDS, jobs);
    command_close_input(job);
    ck_assert_int_eq(command_wait(job), 0);
    ck_assert_int_eq(finish(shutdown), 0);
    ck_assert_int_eq(rlock_clock->n_signals, 0);
}
END_TEST

START_TEST(test_stubborn_holder_does_not_cut_a_starting_unit_short)
{
    static const char jobs[] = POWEROFF_JOBS "101 sync.service start running";
    struct clock_page *rlock_clock;
    pid_t pid = start_program("{'key':'k'}", ignore_sigterm);
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, jobs);
    shifted_clock_pass_ms(rlock_clock, GIVE_UP_MS);
    play_rounds(shutdown, 1, jobs);
    expect_killed_by(pid, SIGKILL);
    AWAIT(!probe_has(scene.probe, "k"));
    play_rounds(shutdown, 1, jobs);
    ck_assert_int_eq(finish(shutdown), 0);
}
END_TEST

/* --- clients ---------------------------------------------------------------------------------- */

START_TEST(test_waiters_and_newcomers_are_terminated)
{
    struct command *holder = start_job("k", PATIENT_JOB);
    struct command *waiter = rlock_start("run", "-w", "forever", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    struct command *shutdown = start_shutdown(NULL);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    command_expect(waiter, "received SIGTERM");

    struct command *newcomer = start_job("new", PATIENT_JOB);
    play_rounds(shutdown, 1, "");
    command_expect(newcomer, "terminated\n");
    command_close_input(newcomer);
    command_close_input(holder);
    ck_assert_int_eq(finish(shutdown), 0);
    end_client(holder);
    end_client(waiter);
    end_client(newcomer);
}
END_TEST

static bool is_held_by_another_process_than(struct client *client, pid_t pid)
{
    json_t *lock = client_call(client, "inspect", "{'key':'k'}");
    return member_int(json_object_get(lock, "holder"), "pid") != pid;
}

/* After a restart, the daemon lists the keeper, because that process has reconnected. */
START_TEST(test_job_is_terminated_after_a_restart)
{
    struct command *job = start_job("k", PATIENT_JOB);
    scene_close_clients();
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    struct client *client = scene_client();
    AWAIT(is_held_by_another_process_than(client, job->pid));
    struct command *shutdown = start_shutdown(NULL);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    command_expect(job, "terminated\n");
    command_close_input(job);
    ck_assert_int_eq(finish(shutdown), 0);
    end_client(job);
}
END_TEST

/* A reply to `list` has at most 1000 keys, and 10 holders of each. */
START_TEST(test_all_holders_are_found)
{
    enum { N_KEYS = 1000, N_HOLDERS = 12 };
    struct clock_page *rlock_clock;
    struct client *client = scene_client();
    for (int i = 0; i < N_KEYS; i++) {
        (void)client_call(client, "lock", "{'key':'a%d','at_least_ms':3600000}", i);
    }
    client_close(client);
    AWAIT(scene_stat("abandoned") == N_KEYS);
    for (int i = 0; i < N_HOLDERS; i++) {
        (void)start_program("{'key':'k','mode':'shared'}", ignore_sigterm);
    }
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    ck_assert_int_eq(rlock_clock->n_signals, 2 * N_HOLDERS); /* SIGTERM and SIGCONT */
    shifted_clock_pass_ms(rlock_clock, KILL_MS);
    ck_assert_int_eq(finish(shutdown), 0);
    ck_assert(probe_has(scene.probe, "a0")); /* a cooldown stays */
}
END_TEST

static void start_child(void)
{
    if (fork() == 0) {
        alarm(AWAIT_MS_MAX / 1000);
        pause();
    }
}

START_TEST(test_children_of_a_program_are_terminated)
{
    int status;
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    pid_t pid = start_program("{'key':'k'}", start_child);
    ck_assert_int_eq(finish(start_shutdown(NULL)), 0);
    expect_killed_by(pid, SIGTERM);
    ck_assert_int_gt(wait(&status), 0);
    ck_assert_int_eq(status, SIGTERM);
}
END_TEST

START_TEST(test_stubborn_holder_is_killed)
{
    struct clock_page *rlock_clock;
    pid_t pid = start_program("{'key':'k'}", ignore_sigterm);
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    shifted_clock_pass_ms(rlock_clock, KILL_MS - 1);
    play_rounds(shutdown, 1, "");
    ck_assert_int_eq(shifted_clock_signalled_at_ms(rlock_clock, SIGKILL), -1);
    ck_assert(probe_has(scene.probe, "k"));
    shifted_clock_pass_ms(rlock_clock, 1);
    ck_assert_int_eq(finish(shutdown), 0);
    expect_killed_by(pid, SIGKILL);
}
END_TEST

START_TEST(test_stubborn_job_of_rlock_run_is_killed)
{
    struct clock_page *rlock_clock;
    struct command *job = start_job("k", PATIENT_JOB);
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    shifted_clock_pass_ms(rlock_clock, KILL_MS);
    play_rounds(shutdown, 1, "");
    /* If rlock itself were killed, its keeper would give the job more time. */
    command_expect_end(job);
    ck_assert_int_ne(command_wait(job), 0);
    ck_assert_int_eq(finish(shutdown), 0);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_delay_is_bounded)
{
    struct clock_page *rlock_clock;
    (void)start_program("{'key':'k'}", ignore_sigterm);
    struct command *shutdown = start_shutdown(&rlock_clock);
    play_rounds(shutdown, QUIET_ROUNDS, "");
    shifted_clock_pass_ms(rlock_clock, GIVE_UP_MS);
    ck_assert_int_eq(finish(shutdown), 1);
    ck_assert(probe_has(scene.probe, "k"));
}
END_TEST

/* The work under these locks is done by processes that the daemon does not know. */
START_TEST(test_take_and_hold_are_left_to_expire)
{
    struct clock_page *rlock_clock;
    ck_assert_int_eq(rlock_status("take", "--for", "1h", "taken", NULL), 0);
    struct command *hold =
        rlock_start("--socket", scene.rlockd->socket_path, "hold", "--stdin", "held", NULL);
    command_expect(hold, "held ");
    ck_assert_int_eq(finish(start_shutdown(&rlock_clock)), 0);
    ck_assert_int_eq(rlock_clock->n_signals, 0);
    ck_assert(probe_has(scene.probe, "taken"));
    ck_assert(probe_has(scene.probe, "held"));
    end_client(hold);
}
END_TEST

/* --- the daemon ------------------------------------------------------------------------------- */

START_TEST(test_holder_is_terminated_while_redis_hangs)
{
    struct command *job = start_job("k", "echo ready; exec cat");
    scene_stop_redis();
    ck_assert_int_eq(finish(start_shutdown(NULL)), 0);
    command_expect_end(job);
    scene_continue_redis();
    end_client(job);
}
END_TEST

START_TEST(test_hung_daemon_is_given_up)
{
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(finish(rlock_start("admin", "shutdown", NULL)), EX_UNAVAILABLE);
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

/* The link leads to a socket that only root can use. */
START_TEST(test_root_follows_no_link)
{
    char directory[SCRATCH_PATH_CAP], link[2 * SCRATCH_PATH_CAP];
    skip_unless_root();
    other_user_let_in(scene.rlockd->socket_path);
    ck_assert_int_eq(chmod(scene.rlockd->socket_path, 0660), 0);
    ck_assert_int_eq(mkdir(scratch_path(directory, "run"), 0755), 0);
    ck_assert_int_eq(chown(directory, OTHER_USER, OTHER_USER), 0);
    snprintf(link, sizeof(link), "%s/s", directory);
    ck_assert_int_eq(symlink(scene.rlockd->socket_path, link), 0);
    int64_t n_connections = scene_stat("connections_total");
    ck_assert_int_ne(finish(rlock_start("--socket", link, "admin", "shutdown", NULL)), 0);
    ck_assert_int_eq(scene_stat("connections_total"), n_connections);
}
END_TEST

Suite *test_rlock_shutdown_suite(void)
{
    Suite *suite = suite_create("rlock_shutdown");
    TCase *tcase = scene_case(suite, "shutdown", open_stopping);
    tcase_add_loop_test(tcase, test_nothing_happens_without_a_shutdown, 0, 3);
    tcase_add_test(tcase, test_units_stop_first);
    tcase_add_test(tcase, test_nobody_is_signalled_if_systemctl_fails);
    tcase_add_test(tcase, test_waiters_and_newcomers_are_terminated);
    tcase_add_test(tcase, test_job_is_terminated_after_a_restart);
    tcase_add_test(tcase, test_all_holders_are_found);
    tcase_add_test(tcase, test_children_of_a_program_are_terminated);
    tcase_add_test(tcase, test_stubborn_holder_is_killed);
    tcase_add_test(tcase, test_stubborn_job_of_rlock_run_is_killed);
    tcase_add_test(tcase, test_delay_is_bounded);
    tcase_add_test(tcase, test_take_and_hold_are_left_to_expire);
    tcase_add_test(tcase, test_holder_is_terminated_while_redis_hangs);
    tcase_add_test(tcase, test_hung_daemon_is_given_up);
    tcase_add_test(tcase, test_root_follows_no_link);

    tcase = scene_case(suite, "start_jobs", open_stopping);
    tcase_add_loop_test(tcase, test_shutdown_during_the_boot, 0, 5);
    tcase_add_loop_test(tcase, test_starting_unit_is_awaited, 0, 6);
    tcase_add_test(tcase, test_other_start_jobs_are_not_awaited);
    tcase_add_test(tcase, test_each_starting_unit_has_limited_time_to_lock);
    tcase_add_test(tcase, test_starting_unit_keeps_its_lock);
    tcase_add_test(tcase, test_stubborn_holder_does_not_cut_a_starting_unit_short);
    return suite;
}
