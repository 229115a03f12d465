/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests each way in which the run of a scheduled job can end: who does the work, what `rlock jobs`
 * reports, and what is printed. The first host's run ends in that way, and the second host has the
 * same line with a job that works.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_endings_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
/* Exits with 0 on a signal, as many programs do, or else with the status that the test types. A
 * shell can miss a signal that comes just before its `read`, so this one polls. */
#define POLITE                                                                      \
    "bash -c 'ulimit -c 0; exec 2>&-; trap \"exit 0\" TERM INT QUIT HUP; echo up; " \
    "until read -t 0; do sleep 0.05; done; read status; exit $status'"
#define WORK "-c 'echo worked'"
#define CANCELLED(name)                                                                           \
    "rlock: the job \"job\" was cancelled by " name ", so it has failed despite its exit status " \
    "0\n"

enum { LINE_CAP = 512, PROCESSES_MAX = 32, MAX_HOLD_MS = 10 * 60 * 1000, HOUR_MS = 3600 * 1000 };

static struct rlockd *first, *second;

static void endings_open(void)
{
    job_set_noon();
    scene_open_still(scene_open, REDIS_PATIENT);
    scene_follow_waits();
    first = scene.rlockd;
    second = scene_add_host(REDIS_PATIENT);
}

static void endings_close(void)
{
    rlockd_free(second);
    scene_close();
}

/* --- lines ------------------------------------------------------------------------------------ */

enum schedule { PLAIN, STANDBY, CATCH_UP, N_SCHEDULES };

/* The ttl outlasts the jump of the clock to the end of --max-hold. */
static const char *print_line(enum schedule schedule, const char *job)
{
    static const char *const options[] = {
        [PLAIN] = "", [STANDBY] = "--on-success -w 6h", [CATCH_UP] = "--on-success"};
    static char line[LINE_CAP];
    snprintf(line, sizeof(line),
             "exec rlock run --once-per 1d --overdue 26h -t 1h -k 1h --max-hold 10m %s job %s",
             options[schedule], job);
    return line;
}

/* Waits until the second host has refused two more requests, so their sender is standing by. */
static void await_refusals(const struct command *standby)
{
    struct client *client = client_open(second->socket_path);
    int64_t n_refused = client_stat(client, "request_errors");
    AWAIT(client_stat(client, "request_errors") >= n_refused + 2 || command_is_readable(standby));
    ck_assert_msg(!command_is_readable(standby), "the standby has not waited");
    client_close(client);
}

static struct command *start_standby(const char *job)
{
    struct command *standby = job_start_line(second, print_line(STANDBY, job));
    await_refusals(standby);
    return standby;
}

static void expect_record(const char *state, const char *result)
{
    char pattern[LINE_CAP];
    job_await_state(second, "job", state);
    snprintf(pattern, sizeof(pattern), "JOB *\njob  %s * %s  *", state, result);
    job_expect_end(job_start_line(second, "rlock jobs || true"), 0, pattern);
}

/* --- ways to end a run ------------------------------------------------------------------------ */

static void type_status(struct command *run, int status)
{
    command_type(run, status == 0 ? "0\n" : "3\n");
}

static void signal_rlock(struct command *run, int signo)
{
    command_signal(run, signo);
}

/* Lists rlock and its descendants, parents first. */
static int list_processes(const struct command *run, pid_t pids[PROCESSES_MAX])
{
    int n = 1;
    pids[0] = run->pid;
    for (int i = 0; i < n; i++) {
        char path[64];
        snprintf(path, sizeof(path), "/proc/%d/task/%d/children", (int)pids[i], (int)pids[i]);
        FILE *children = fopen(path, "re");
        if (children == NULL) {
            continue; /* the process has ended */
        }
        while (n < PROCESSES_MAX && fscanf(children, "%d", &pids[n]) == 1) {
            n++;
        }
        (void)fclose(children);
    }
    return n;
}

/* As systemd stops a unit. No time passes meanwhile, so rlock sees a single event. */
static void signal_all(struct command *run, int signo)
{
    pid_t pids[PROCESSES_MAX];
    int n = list_processes(run, pids);
    ck_assert_int_ge(n, 4);
    idle_await(); /* the keeper has reported the start */
    for (int i = 0; i < n; i++) {
        (void)kill(pids[i], signo);
        if (i == 1) { /* the guard reports the signal to rlock */
            idle_await();
        }
    }
}

static void signal_command_group(struct command *run, int signo)
{
    pid_t pids[PROCESSES_MAX] = {0};
    ck_assert_int_ge(list_processes(run, pids), 4);
    idle_kill(-pids[3], signo);
}

static void pass_time(struct command *run, int ms)
{
    (void)run;
    scene_pass_ms(ms);
}

/* --- each ending with each schedule ----------------------------------------------------------- */

enum outcome { SUCCEEDED, FAILED, NEVER_STARTED };
enum { KILLED = -1 };

static const struct ending {
    void (*cause)(struct command *run, int value);
    int value;
    enum outcome outcome;
    int status;
    const char *state, *result, *output;
} endings[] = {
    {type_status, 0, SUCCEEDED, 0, "ok", "exit=0", ""},
    {type_status, 3, FAILED, 3, "failed", "exit=3", ""},
    {signal_rlock, SIGTERM, FAILED, 0, "failed", "exit=143", CANCELLED("SIGTERM")},
    {signal_rlock, SIGINT, FAILED, 0, "failed", "exit=130", CANCELLED("SIGINT")},
    {signal_rlock, SIGQUIT, FAILED, 0, "failed", "exit=131", CANCELLED("SIGQUIT")},
    {signal_all, SIGTERM, FAILED, 0, "failed", "exit=143", CANCELLED("SIGTERM")},
    {signal_all, SIGINT, FAILED, 0, "failed", "exit=130", CANCELLED("SIGINT")},
    /* SIGHUP also means "reload". */
    {signal_rlock, SIGHUP, SUCCEEDED, 0, "ok", "exit=0", ""},
    {pass_time, MAX_HOLD_MS, FAILED, 75, "failed", "*", "*--max-hold 10m has expired\n*"},
    {signal_rlock, SIGKILL, FAILED, KILLED, "unfinished", "gone", "*because rlock was killed\n"},
    {NULL, 0, NEVER_STARTED, 127, "failed", "exit=127",
     "rlock: cannot run \"missing\": *-c 'LINE'\n"},
};

static void expect_ending(struct command *run, const struct ending *ending)
{
    job_expect_output(run, ending->output);
    if (ending->status == KILLED) {
        ck_assert_int_eq(command_wait_signal(run), SIGKILL);
    } else {
        ck_assert_int_eq(command_wait(run), ending->status);
    }
}

START_TEST(test_ending)
{
    const struct ending *ending = &endings[_i / N_SCHEDULES];
    enum schedule schedule = _i % N_SCHEDULES;
    bool starts = ending->outcome != NEVER_STARTED;
    bool is_repeated = !starts || (ending->outcome == FAILED && schedule != PLAIN);
    struct command *run = job_start_line(first, print_line(schedule, starts ? POLITE : "missing"));
    struct command *other = NULL;
    if (starts) {
        command_expect(run, "up\n");
        if (schedule == STANDBY) {
            other = start_standby(WORK);
        } else {
            job_expect_end(job_start_line(second, print_line(schedule, WORK)), 1, "");
        }
        ending->cause(run, ending->value);
    }
    expect_ending(run, ending);

    /* Without --on-success, a host's second start suggests that the period is too long. */
    const char *warning = starts && schedule == PLAIN ? "rlock: this host has already *" : "";
    scene_pass_ms(1); /* a start at the same instant would count as a retry */
    if (other == NULL) {
        expect_record(ending->state, ending->result);
        AWAIT(!is_repeated || !probe_has(scene.probe, "job"));
        other = job_start_line(second, print_line(schedule, WORK));
    }
    job_expect_end(other, is_repeated ? 0 : 1, is_repeated ? "worked\n" : warning);
    expect_record(is_repeated ? "ok" : ending->state, is_repeated ? "exit=0" : ending->result);
    job_expect_end(job_start_line(first, print_line(schedule, WORK)), 1, warning);
}
END_TEST

/* --- the status of a skip --------------------------------------------------------------------- */

#define SKIPS(options) "rlock run --once-per 1d " options " job true"

static const struct {
    const char *line;
    int status;
} skips[] = {
    {SKIPS("") " && echo success", 1},
    {SKIPS("-E 0"), 0},
    {"SYSTEMD_EXEC_PID=$$ exec " SKIPS(""), 0},
    {"SYSTEMD_EXEC_PID=$$ exec " SKIPS("-w 1m"), 0},
    {"SYSTEMD_EXEC_PID=$$ exec " SKIPS("-E 3"), 3},
    {"SYSTEMD_EXEC_PID=$$x exec " SKIPS(""), 1},
    /* The service's main process is a script, which goes on after rlock. */
    {"SYSTEMD_EXEC_PID=$$ " SKIPS("") " && echo success", 1},
    /* Without --once-per, a held lock is a failure everywhere. */
    {"SYSTEMD_EXEC_PID=$$ exec rlock run -q -n job true", 1},
};

START_TEST(test_skip_is_a_success_only_for_a_main_process)
{
    job_finish(job_start(first, "--once-per 1d", "job"), 3);
    job_expect_end(job_start_line(second, skips[_i].line), skips[_i].status, "");
}
END_TEST

START_TEST(test_skip_is_a_success_for_a_container)
{
    if (command_wait(job_start_line(second, "unshare -rpf true")) != 0) {
        skip_for_lack_of("a user namespace");
    }
    job_finish(job_start(first, "--once-per 1d", "job"), 3);
    job_expect_end(job_start_line(second, "unshare -rpf " SKIPS("")), 0, "");
    job_expect_end(job_start_line(second, "unshare -rpf " SKIPS("-q -E 3")), 3, "");
}
END_TEST

/* --- other cancellations ---------------------------------------------------------------------- */

START_TEST(test_ctrl_c_is_no_success)
{
    struct command *run = job_type_line(first, print_line(CATCH_UP, POLITE));
    command_expect(run, "up\r\n");
    command_type(run, "\003");
    job_expect_end(run, 0, "*was cancelled by SIGINT*");
    expect_record("failed", "exit=130");
    AWAIT(!probe_has(scene.probe, "job"));
}
END_TEST

START_TEST(test_yielding_is_no_success)
{
    struct command *run = job_start_line(first, "rlock run --overdue 1h --yield TERM job " POLITE);
    command_expect(run, "up\n");
    job_expect_end(job_start_line(first, "rlock run -q -w forever job true"), 0, "");
    job_expect_end(run, 0, CANCELLED("SIGTERM"));
    expect_record("failed", "exit=143");
}
END_TEST

START_TEST(test_cancelled_background_work_is_no_success)
{
    struct command *run =
        job_start_line(first, "rlock run -q -n --at-least 1h --on-success --overdue 1h job "
                              "-c 'sleep 600 >&- 2>&- & echo $PPID >keeper' && kill $(cat keeper)");
    job_expect_end(run, 0, "");
    expect_record("failed", "exit=143");
    AWAIT(!probe_has(scene.probe, "job"));
}
END_TEST

START_TEST(test_cancelled_plain_command_is_silent)
{
    struct command *run = job_start_line(first, "exec rlock run job " POLITE);
    command_expect(run, "up\n");
    command_signal(run, SIGTERM);
    job_expect_end(run, 0, "");
    job_expect_end(job_start_line(first, "rlock history job"), 0, "* exit=143 *");
}
END_TEST

/* --- a shell that dies before its steps ------------------------------------------------------- */

/* Steps that go on after the signal until the test closes their input. */
#define CLEANS_UP "sh -c \"trap \\\"exec cat\\\" TERM; echo up; cat\" 2>&-"
#define IGNORES "sh -c \"trap \\\"\\\" INT TERM; echo up; exec cat\""

static const struct {
    const char *job;
    void (*cause)(struct command *run, int signo);
    int signo;
} steps[] = {
    {"-c 'cd . && " CLEANS_UP " && echo next'", signal_rlock, SIGTERM},
    {"-c 'cd . && " CLEANS_UP " && echo next'", signal_all, SIGTERM},
    {"-c 'cd . && " CLEANS_UP " && echo next'", signal_command_group, SIGTERM},
    {"-c 'trap \"exit 143\" TERM; exec 3<&0; " CLEANS_UP " <&3 & wait'", signal_command_group,
     SIGTERM},
    {"-c '" IGNORES " | cat'", signal_rlock, SIGTERM},
    {"-c 'setsid " CLEANS_UP "; true'", signal_all, SIGTERM},
    /* These two signals miss the step, because timeout(1) has its own process group, and because
     * only the shell gets SIGUSR1. */
    {"-c 'timeout 600 " IGNORES "; true'", signal_rlock, SIGTERM},
    {"-c '" CLEANS_UP "; true'", signal_rlock, SIGUSR1},
};

START_TEST(test_standby_waits_for_the_steps)
{
    struct command *run = job_start_line(first, print_line(STANDBY, steps[_i].job));
    command_expect(run, "up\n");
    struct command *standby = start_standby(WORK);
    steps[_i].cause(run, steps[_i].signo);
    await_refusals(standby);
    command_expect(run, "rlock: \"job\" stays locked while pid ");
    await_refusals(standby);
    command_close_input(run);
    job_expect_end(run, 128 + steps[_i].signo, "*, or press Ctrl-C\n*");
    job_expect_end(standby, 0, "worked\n");
}
END_TEST

#define SERVER(start) "-c 'exec 3<&0; " start " sh -c \"echo up; exec cat\" <&3 & wait'"

static const struct {
    const char *line;
    int signo;
} servers[] = {
    {"exec rlock run --once-per 1d --on-success job " SERVER("setsid"), SIGTERM},
    {"exec rlock run --once-per 1d --on-success -o job " SERVER("nohup"), SIGHUP},
};

START_TEST(test_server_of_a_cancelled_job_is_left_alone)
{
    struct command *run = job_start_line(first, servers[_i].line);
    command_expect(run, "up\n");
    command_signal(run, servers[_i].signo);
    AWAIT(!probe_has(scene.probe, "job"));
    command_type(run, "alive\n");
    command_close_input(run);
    job_expect_end(run, 128 + servers[_i].signo, "alive\n");
}
END_TEST

/* The job exits when its server has started. */
START_TEST(test_exit_status_alone_does_not_terminate_a_server)
{
    struct command *run = job_start_line(
        first, "mkfifo up; exec rlock run -q --once-per 1d -o -k 0.1 job "
               "-c 'exec 3<&0; nohup sh -c \"echo >up; exec cat\" <&3 & cat up; exit 143'");
    command_expect(run, "\n");
    AWAIT(scene_stat("unlocks") == 1);
    command_type(run, "alive\n");
    command_close_input(run);
    job_expect_end(run, 128 + SIGTERM, "*alive\n");
}
END_TEST

/* --- programs that cannot be executed --------------------------------------------------------- */

#define RUN "rlock run --once-per 1d job -- "
#define SCRIPT(name, text) "printf '" text "' >" name "; chmod +x " name "; "

static const struct {
    const char *line;
    int status;
    const char *output;
} programs[] = {
    {RUN "cd / && echo unlocked", 127, "rlock: cannot run \"cd\": *into a script*-c 'LINE'\n"},
    {SCRIPT("cd", "#!/bin/sh\\n") "PATH=.:$PATH " RUN "cd / && echo unlocked", 127, "*-c 'LINE'\n"},
    {RUN "A=/b true", 127, "*-c 'LINE'\n"},
    {RUN "'echo a'", 127, "*-c 'LINE'\n"},
    {RUN "''", 127, "*-c 'LINE'\n"},
    {SCRIPT("a", "#!/bin/sh\\r\\n") RUN "./a", 127, "*ends with a carriage return\n"},
    {SCRIPT("a", "#! /missing -e\\n") "PATH=.:$PATH " RUN "a", 127, "rlock: cannot run \"a\": *"},
    {"SHELL=/missing rlock run --once-per 1d job -c true", 127, "*; set SHELL=/bin/sh\n"},
    {"touch a; " RUN "./a", 126, "rlock: cannot run \"./a\": Permission denied\n"},
    {"mkdir -p a; PATH=.:$PATH " RUN "a", 126, "rlock: cannot run \"a\": Permission denied\n"},
};

/* The line fails both before and after another host's run. */
START_TEST(test_bad_program_does_not_use_up_the_period)
{
    job_expect_end(job_start_line(first, programs[_i].line), programs[_i].status,
                   programs[_i].output);
    expect_record("failed", programs[_i].status == 127 ? "exit=127" : "exit=126");
    job_expect_end(job_start_line(second, RUN "echo worked"), 0, "worked\n");
    job_expect_end(job_start_line(first, programs[_i].line), programs[_i].status,
                   programs[_i].output);
    expect_record("ok", "exit=0");
}
END_TEST

#define MONITORED "--once-per 1d --overdue 7d -t 1d"
#define FAILURE_METRIC "rlock stats --prometheus | grep '^rlockd_job_failure'"

static void fail_to_start(const struct rlockd *host)
{
    job_expect_end(job_start_line(host, "rlock run " MONITORED " job ./missing"), 127, "*");
}

/* A jump of the clock ends the daemons' registrations, so this waits for the new ones. */
static void pass_hours(int n_hours)
{
    static const char line[] = "rlock run -q -w forever \"$RLOCK_SOCKET\" true";
    scene_pass_ms((int64_t)n_hours * HOUR_MS);
    AWAIT(command_wait(job_start_line(first, line)) == 0);
    AWAIT(command_wait(job_start_line(second, line)) == 0);
}

/* The program is missing on the host of the last success, or on another one. */
START_TEST(test_failed_start_counts_until_the_next_run)
{
    const struct rlockd *host = _i == 0 ? first : second;
    job_finish(job_start(first, MONITORED, "job"), 0);
    for (int day = 0; day < 2; day++) {
        pass_hours(24);
        fail_to_start(host);
        job_await_state(first, "job", "failed");
        job_expect_end(job_start_line(first, "rlock jobs job"), 1,
                       "JOB *\njob  failed  *[0-9]s ago *  0*s  *exit=127  *");
        job_expect_end(job_start_line(first, "rlock jobs --json job | grep -E "
                                             "'\"started_ms_ago\": ?[0-9]{1,5}\\b'"),
                       0, "*");
        job_expect_end(job_start_line(first, FAILURE_METRIC), 0, "*} [1-9]*\n");
    }
    job_finish(job_start(first, MONITORED, "job"), 0);
    expect_record("ok", "exit=0");
    job_expect_end(job_start_line(first, FAILURE_METRIC), 0, "*} 0.000\n");
}
END_TEST

/* The run has begun on the same host or another one, in this period or in the last one. */
START_TEST(test_failed_start_does_not_hide_a_running_job)
{
    struct command *run = job_start(first, MONITORED, "job");
    pass_hours(_i < 2 ? 1 : 13);
    job_await_state(second, "job", "running");
    fail_to_start(_i % 2 == 0 ? first : second);
    job_await_state(second, "job", "running");
    job_finish(run, 0);
    expect_record("ok", "exit=0");
}
END_TEST

/* The cooldown outlasts the period, so the job is due only every other day. */
START_TEST(test_failed_start_counts_only_if_the_job_is_due)
{
    static const char missing[] = "rlock run " MONITORED " --at-least 47h job ./missing";
    const struct rlockd *host = _i == 0 ? first : second;
    job_finish(job_start(first, MONITORED " --at-least 47h", "job"), 0);
    pass_hours(24);
    job_expect_end(job_start_line(host, missing), 127, "*");
    ck_assert_str_eq(job_state(host, "job"), "ok");
    pass_hours(24);
    job_expect_end(job_start_line(host, missing), 127, "*");
    job_await_state(first, "job", "failed");
}
END_TEST

START_TEST(test_failed_start_explains_no_skip)
{
    struct client *holder = scene_client();
    fail_to_start(first);
    (void)client_lock(holder, "job");
    job_expect_end(job_start_line(second, RUN "echo worked"), 1, "*, although it is due: *");
}
END_TEST

START_TEST(test_failed_start_counts_after_the_job_was_forgotten)
{
    fail_to_start(first);
    job_await_state(second, "job", "failed");
    job_expect_end(job_start_line(_i == 0 ? first : second, "rlock jobs --forget job"), 0, "*");
    ck_assert_str_eq(job_state(second, "job"), "none");
    fail_to_start(_i == 0 ? second : first);
    expect_record("failed", "exit=127");
}
END_TEST

static const char *const good_programs[] = {
    SCRIPT("a", "#! /bin/sh -e\\necho worked") "PATH=$PATH: " RUN "a",
    "touch echo; PATH=/missing:.:$PATH " RUN "echo worked",
    "env -u PATH \"$(command -v rlock)\" run --once-per 1d job echo worked",
};

START_TEST(test_program_is_found_as_by_execvp)
{
    job_expect_end(job_start_line(first, good_programs[_i]), 0, "worked\n");
}
END_TEST

Suite *test_rlock_endings_suite(void)
{
    Suite *suite = suite_create("rlock_endings");
    TCase *tcase = tcase_create("endings");
    tcase_add_checked_fixture(tcase, endings_open, endings_close);
    tcase_add_loop_test(tcase, test_ending, 0, COUNT(endings) * N_SCHEDULES);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("particulars");
    tcase_add_checked_fixture(tcase, endings_open, endings_close);
    tcase_add_loop_test(tcase, test_skip_is_a_success_only_for_a_main_process, 0, COUNT(skips));
    tcase_add_test(tcase, test_skip_is_a_success_for_a_container);
    tcase_add_test(tcase, test_ctrl_c_is_no_success);
    tcase_add_test(tcase, test_yielding_is_no_success);
    tcase_add_test(tcase, test_cancelled_background_work_is_no_success);
    tcase_add_test(tcase, test_cancelled_plain_command_is_silent);
    tcase_add_loop_test(tcase, test_standby_waits_for_the_steps, 0, COUNT(steps));
    tcase_add_loop_test(tcase, test_server_of_a_cancelled_job_is_left_alone, 0, COUNT(servers));
    tcase_add_test(tcase, test_exit_status_alone_does_not_terminate_a_server);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("programs");
    tcase_add_checked_fixture(tcase, endings_open, endings_close);
    tcase_add_loop_test(tcase, test_failed_start_counts_until_the_next_run, 0, 2);
    tcase_add_loop_test(tcase, test_failed_start_does_not_hide_a_running_job, 0, 4);
    tcase_add_loop_test(tcase, test_failed_start_counts_only_if_the_job_is_due, 0, 2);
    tcase_add_test(tcase, test_failed_start_explains_no_skip);
    tcase_add_loop_test(tcase, test_failed_start_counts_after_the_job_was_forgotten, 0, 2);
    tcase_add_loop_test(tcase, test_bad_program_does_not_use_up_the_period, 0, COUNT(programs));
    tcase_add_loop_test(tcase, test_program_is_found_as_by_execvp, 0, COUNT(good_programs));
    suite_add_tcase(suite, tcase);
    return suite;
}
