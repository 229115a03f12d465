/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock sandbox`. Each test has its own $TMPDIR, which must be empty at the end. The test's
 * process is a subreaper, so any process that a sandbox leaves behind becomes its child.
 *
 * The scripts find the program under test in $RLOCK, and a folder for their own files in $WORK.
 */

#include "tests/lib/await.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/redis_program.h"
#include "tests/lib/scratch.h"

#include <dirent.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

Suite *test_rlock_sandbox_suite(void);

#define CTRL_C "\x03"
#define CTRL_Z "\x1a"
#define COUNT(array) ((int)(sizeof(array) / sizeof((array)[0])))

/* A loop, because a shell might miss a signal that arrives just before it starts a program. */
#define UNTIL_SIGNAL "echo up; while :; do sleep 0.01; done"

enum { SANDBOX_KILLS = 12 };

static char tmpdir[SCRATCH_PATH_CAP];

/* The script leads a new process group. With `exec`, rlock gets its pid. */
static struct command *script_start(const char *script)
{
    return command_start((const char *[]){"setsid", "sh", "-ec", script, NULL});
}

/* Runs the script, which must exit with the status. Returns its output, until the next call. */
static const char *script_says(int status, const char *script)
{
    static char said[4096];
    struct command *command = script_start(script);
    command_expect_end(command);
    snprintf(said, sizeof(said), "%s", command->said != NULL ? command->said : "");
    int ended = command_wait(command);
    ck_assert_msg(ended == status, "%s: status %d and not %d: %s", script, ended, status, said);
    return said;
}

static void expect_text(const char *said, const char *text)
{
    ck_assert_msg(strstr(said, text) != NULL, "\"%s\" is not in: %s", text, said);
}

/* Creates a shell script that the sandbox finds before any other program of that name. */
static void provide(const char *name, const char *script)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", getenv("WORK"), name);
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "#!/bin/sh\n%s\n", script);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(chmod(path, 0700), 0);
}

static int count_files(void)
{
    struct dirent **entries;
    int n = scandir(tmpdir, &entries, NULL, NULL);
    ck_assert_int_ge(n, 2);
    for (int i = 0; i < n; i++) {
        free(entries[i]);
    }
    free(entries);
    return n - 2; /* without . and .. */
}

/* Reaps the children that have ended. The only other child is the cleaner of scratch.c. */
static bool is_process_left(void)
{
    char path[64];
    int pid, n = 0;
    while (waitpid(-1, NULL, WNOHANG) > 0) {
    }
    snprintf(path, sizeof(path), "/proc/self/task/%d/children", (int)getpid());
    FILE *children = fopen(path, "re");
    ck_assert_ptr_nonnull(children);
    while (fscanf(children, "%d", &pid) == 1) {
        n++;
    }
    fclose(children);
    return n > 1;
}

static void sandbox_setup(void)
{
    char work[SCRATCH_PATH_CAP], rlock[PATH_MAX], text[2 * PATH_MAX];
    ck_assert_int_eq(mkdir(scratch_path(tmpdir, "tmp"), 0700), 0);
    ck_assert_int_eq(mkdir(scratch_path(work, "work"), 0700), 0);
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    ck_assert_ptr_nonnull(realpath(rlock_program(), rlock));
    setenv("RLOCK", rlock, 1);
    setenv("WORK", work, 1);
    setenv("TMPDIR", tmpdir, 1);
    setenv("SHELL", "/bin/sh", 1);
    setenv("RLOCK_SOCKET", scratch_path(text, "no-daemon"), 1);
    unsetenv("RLOCK_SANDBOX");

    setenv("SERVER", redis_program(), 1);
    setenv("SERVER", script_says(0, "printf %s \"$(command -v \"$SERVER\")\""), 1);
    snprintf(text, sizeof(text), "%s:%s", work, getenv("PATH"));
    setenv("PATH", text, 1);
    provide("redis-server", "exec \"$SERVER\" \"$@\"");
}

/* rlock exits only when everything is removed, so nothing is awaited here. */
static void sandbox_teardown(void)
{
    ck_assert(!is_process_left());
    ck_assert_int_eq(count_files(), 0);
}

/* --- the command ------------------------------------------------------------------------------ */

START_TEST(test_output_and_status_are_the_commands)
{
    ck_assert_str_eq(script_says(0, "echo \"<$(echo x | $RLOCK sandbox -- cat)>\""), "<x>\n");
    ck_assert_str_eq(script_says(3, "$RLOCK sandbox -- sh -c 'exit 3'"), "");
    script_says(128 + SIGUSR1, "$RLOCK sandbox -- sh -c 'kill -USR1 $$'");
    expect_text(script_says(127, "$RLOCK sandbox -- no-such-program"), "no-such-program");
    script_says(126, "$RLOCK sandbox -- /dev/null");
}
END_TEST

/* 200 descriptors serve 45 connections: too few for the user at the start, and enough later. */
START_TEST(test_descriptors_need_only_suffice_for_one_user)
{
    provide("job", "cd $RLOCK_SANDBOX; mkdir rlockd.conf.d;"
                   "printf '[limits]\\nconnections_per_user = 40\\n' >rlockd.conf.d/few.conf;"
                   "kill -HUP $(cat rlockd.pid);"
                   "until grep -q reloaded rlockd.log; do rlock ping >/dev/null; done;"
                   "rlock ping; grep -c RLIMIT_NOFILE rlockd.log");
    ck_assert_str_eq(script_says(0, "ulimit -n 200; $RLOCK sandbox -- job"), "pong\n1\n");
}
END_TEST

START_TEST(test_system_user_gets_a_shell)
{
    ck_assert_str_eq(script_says(0, "echo 'echo $0' | SHELL=/usr/sbin/nologin $RLOCK sandbox 2>&-"),
                     "/bin/sh\n");
}
END_TEST

START_TEST(test_first_lock_is_granted_at_once)
{
    ck_assert_str_eq(script_says(0, "$RLOCK sandbox -- rlock run -n k printenv RLOCK_KEY"), "k\n");
}
END_TEST

START_TEST(test_folder_and_redis_are_private)
{
    provide("look", "cd \"$RLOCK_SANDBOX\"; test \"$RLOCK_SOCKET\" = \"$PWD/rlockd.sock\" || exit\n"
                    "stat -c %a .; umask\n"
                    "printf 'config get port\\nconfig get save\\n' |\n"
                    "    socat -t 60 - UNIX-CONNECT:redis.sock | grep -v '^[*$]' | tr -d '\\r'");
    ck_assert_str_eq(script_says(0, "umask 0; $RLOCK sandbox -- look"),
                     "700\n0000\nport\n0\nsave\n\n");
}
END_TEST

START_TEST(test_closed_standard_descriptors)
{
    provide("look", "test ! -e /proc/$$/fd/0 && test ! -e /proc/$$/fd/1 && rlock run -n k true");
    script_says(0, "$RLOCK sandbox -- look <&- >&- 2>&-");
}
END_TEST

START_TEST(test_servers_inherit_nothing_of_a_service)
{
    provide("look", "daemon=/proc/$(cat \"$RLOCK_SANDBOX/rlockd.pid\")\n"
                    "grep -ac outer-value $daemon/environ; ls -l $daemon/fd | grep -c outer-file\n"
                    "echo $NOTIFY_SOCKET; test -e /proc/$$/fd/7");
    const char *said = script_says(
        0, "for name in NOTIFY_SOCKET LISTEN_FDS LISTEN_PID JOURNAL_STREAM WATCHDOG_USEC "
           "RUNTIME_DIRECTORY RLOCKD_KEY; do export $name=outer-value; done\n"
           "$RLOCK sandbox -- look 7>$WORK/outer-file");
    ck_assert_str_eq(said, "0\n0\nouter-value\n");
}
END_TEST

START_TEST(test_options_in_the_environment_are_ignored)
{
    provide("look", "rlock admin replace >/dev/null && rlock run -w 1m k echo acquired\n"
                    "grep -c 'from the environment' \"$RLOCK_SANDBOX/rlockd.log\"; true");
    const char *said = script_says(0, "RLOCKD_REDIS_URL=unix://$WORK/real RLOCKD_LEASE_TTL=bad "
                                      "RLOCKD_LISTEN_SOCKET=$WORK/other $RLOCK sandbox -- look");
    ck_assert_str_eq(said, "acquired\n0\n");
}
END_TEST

START_TEST(test_nested_sandbox_has_its_own_locks)
{
    provide("inner", "env | grep -E '^RLOCK_(HELD|KEY|FENCE)'; rlock run -n k echo acquired");
    ck_assert_str_eq(script_says(0, "$RLOCK sandbox -- rlock run k -- rlock sandbox -- inner"),
                     "acquired\n");
}
END_TEST

START_TEST(test_parallel_sandboxes_have_their_own_locks)
{
    struct command *holders[6];
    for (int i = 0; i < COUNT(holders); i++) {
        holders[i] = script_start("$RLOCK sandbox -- rlock run -n k sh -c 'echo up; cat'");
    }
    for (int i = 0; i < COUNT(holders); i++) {
        command_expect(holders[i], "up\n");
    }
    ck_assert_int_eq(count_files(), COUNT(holders));
    for (int i = 0; i < COUNT(holders); i++) {
        command_close_input(holders[i]);
        ck_assert_int_eq(command_wait(holders[i]), 0);
    }
}
END_TEST

static const struct {
    const char *name;
    bool is_used; /* otherwise the sandbox is in /tmp */
} tmpdirs[] = {
    {"a b #c ;d %41 ?e $f\ng", true},
    {"with:colon", false},
    {"a-name-that-is-too-long-for-the-address-of-a-unix-socket-in-a-folder-below-it", false},
};

START_TEST(test_odd_and_relative_tmpdir)
{
    setenv("NAME", tmpdirs[_i].name, 1);
    provide("look", "cd /; rlock run -n k printenv RLOCK_SANDBOX");
    const char *said = script_says(0, "cd $WORK; mkdir \"$NAME\"\n"
                                      "folder=$(TMPDIR=$NAME $RLOCK sandbox -- look)\n"
                                      "test ! -e \"$folder\"; echo \"$folder\"");
    ck_assert_int_eq(strstr(said, tmpdirs[_i].name) != NULL, tmpdirs[_i].is_used);
}
END_TEST

START_TEST(test_removal_follows_no_link)
{
    provide("litter", "cd \"$RLOCK_SANDBOX\"; mkdir -p a/b; ln -s \"$WORK\" a/b/link");
    script_says(0, "$RLOCK sandbox -- litter; test -e $WORK/litter");
}
END_TEST

/* The kernel needs longer to remove a process that has a low priority and whose files in /proc
 * have been listed. Four loops of sandboxes share one processor, and print L for a leftover. */
START_TEST(test_servers_are_gone_on_a_busy_machine)
{
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(one), &one), 0);
    provide("job", "read -r pid <$RLOCK_SANDBOX/redis.pid; cd /proc/$pid/task || exit\n"
                   "echo $pid; exec >/dev/null 2>&1; ls -lR; renice -n 19 *");
    const char *said = script_says(0, "for loop in 1 2 3 4; do for round in 1 2 3 4 5; do\n"
                                      "    pid=$($RLOCK sandbox -- job)\n"
                                      "    test -e /proc/$pid && printf L || printf .\n"
                                      "done & done; wait");
    ck_assert_str_eq(said, "....................");
}
END_TEST

/* --- finding and starting the servers --------------------------------------------------------- */

START_TEST(test_daemon_is_searched_in_order)
{
    script_says(0, "mkdir $WORK/bin $WORK/sbin; cp $RLOCK $WORK/bin");
    const char *script = "PATH=$WORK $WORK/bin/rlock sandbox -- true";
    expect_text(script_says(EX_UNAVAILABLE, script), "install rlockd");

    provide("rlockd", "echo from PATH; exit 1");
    expect_text(script_says(EX_UNAVAILABLE, script), "rlockd.log: from PATH");
    provide("sbin/rlockd", "echo from sbin; exit 1");
    expect_text(script_says(EX_UNAVAILABLE, script), "rlockd.log: from sbin");
    provide("bin/rlockd", "echo from beside; exit 1");
    expect_text(script_says(EX_UNAVAILABLE, script), "rlockd.log: from beside");
}
END_TEST

START_TEST(test_valkey_replaces_a_missing_redis)
{
    script_says(0, "mv $WORK/redis-server $WORK/valkey-server\n"
                   "PATH=$WORK $RLOCK sandbox -- rlock ping --redis; rm $WORK/valkey-server");
    expect_text(script_says(EX_UNAVAILABLE, "PATH=$WORK $RLOCK sandbox -- true"),
                "apt install redis-server");
}
END_TEST

START_TEST(test_failed_start_names_the_cause)
{
    expect_text(script_says(EX_CANTCREAT, "TMPDIR=$WORK/missing $RLOCK sandbox -- true"),
                "set TMPDIR");
    expect_text(script_says(EX_CANTCREAT, "TMPDIR=$WORK/redis-server $RLOCK sandbox -- true"),
                "Not a directory");

    provide("redis-server", "seq -f %060g 100; printf 'the \\033cause\\n' >&2; exit 9");
    const char *said = script_says(EX_UNAVAILABLE, "$RLOCK sandbox -- echo started");
    expect_text(said, "redis-server exited with status 9");
    expect_text(said, "redis.log: the ?cause\n");
    ck_assert_ptr_null(strstr(said, "started"));
}
END_TEST

/* --- signals ---------------------------------------------------------------------------------- */

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};

START_TEST(test_signal_reaches_the_command_while_the_servers_run)
{
    provide("job", "trap 'rlock run -n k true && exit 7' INT TERM HUP; " UNTIL_SIGNAL);
    struct command *rlock = script_start("exec $RLOCK sandbox -- job");
    command_expect(rlock, "up\n");
    command_signal(rlock, signals[_i]);
    ck_assert_int_eq(command_wait(rlock), 7);
}
END_TEST

START_TEST(test_signal_ends_a_start_that_hangs)
{
    char number[16];
    snprintf(number, sizeof(number), "%d", signals[_i]);
    setenv("SIGNAL", number, 1);
    provide("redis-server", "kill -$SIGNAL $TARGET; exec sleep 600");
    ck_assert_str_eq(script_says(128 + signals[_i], "TARGET=$$ exec $RLOCK sandbox -- echo up"),
                     "");
}
END_TEST

static void run_clock_until_readable(struct clock_page *rlock_clock, const struct command *command)
{
    AWAIT((shifted_clock_pass_ms(rlock_clock, 1), command_is_readable(command)));
}

/* The clock stands still after SIGTERM, so that SIGKILL does not interrupt the process. */
START_TEST(test_background_processes_are_terminated_before_the_servers)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(await_now_ms());
    provide("detached", "trap 'rlock run -n k echo acquired; exit' TERM; echo up\n"
                        "while :; do sleep 0.01; done 2>/dev/null");
    provide("job", "setsid detached & cat");
    struct command *rlock = script_start("exec $RLOCK sandbox -- job");
    run_clock_until_readable(rlock_clock, rlock);
    ck_assert_str_eq(command_line(rlock), "up");
    command_close_input(rlock);
    ck_assert_str_eq(command_line(rlock), "acquired");
    run_clock_until_readable(rlock_clock, rlock);
    command_expect_silence(rlock);
    ck_assert_int_eq(command_wait(rlock), 0);
}
END_TEST

/* The outer sandbox kills the inner one, which is still waiting for its own command. */
START_TEST(test_process_that_ignores_sigterm_is_killed)
{
    provide("stubborn", "trap '' TERM; echo up; exec sleep 600");
    struct command *rlock = script_start("exec $RLOCK sandbox -- rlock sandbox -- stubborn");
    command_expect(rlock, "up\n");
    command_signal(rlock, SIGKILL);
    command_wait_signal(rlock);
    AWAIT(!is_process_left());
}
END_TEST

/* Kills rlock in even rounds, and its process group in odd ones. */
static void kill_and_await_cleanup(struct command *rlock, int round)
{
    if (round % 2 == 1) {
        AWAIT(kill(-rlock->pid, SIGKILL) == 0); /* the group might not exist yet */
    } else {
        command_signal(rlock, SIGKILL);
    }
    ck_assert_int_eq(command_wait_signal(rlock), SIGKILL);
    AWAIT(!is_process_left());
    ck_assert_int_eq(count_files(), 0);
}

START_TEST(test_sigkill_while_the_command_runs)
{
    provide("job", "setsid sleep 600 & kill -STOP $(cat \"$RLOCK_SANDBOX\"/*.pid); " UNTIL_SIGNAL);
    struct command *rlock = script_start("exec $RLOCK sandbox -- job");
    command_expect(rlock, "up\n");
    kill_and_await_cleanup(rlock, _i);
}
END_TEST

/* The delays are spread over the start of an ordinary build. The test holds for any delay. */
START_TEST(test_sigkill_during_the_start)
{
    for (int round = 0; round < SANDBOX_KILLS; round++) {
        struct command *rlock = script_start("exec $RLOCK sandbox -- sleep 600");
        (void)poll(NULL, 0, round * round / 2);
        kill_and_await_cleanup(rlock, round);
    }
}
END_TEST

static const char *const own_processes[] = {
    "kill -9 $PPID",                                                          /* the reaper */
    "kill -9 $(cut -d ' ' -f 4 /proc/$(cat $RLOCK_SANDBOX/rlockd.pid)/stat)", /* the supervisor */
};

START_TEST(test_rlock_cleans_up_for_a_killed_process)
{
    setenv("KILL", own_processes[_i], 1);
    provide("job", "setsid sleep 600 & eval \"$KILL\"");
    expect_text(script_says(0, "$RLOCK sandbox -- job || true"), "was killed");
}
END_TEST

/* --- on a terminal ---------------------------------------------------------------------------- */

/* Runs the script on a new terminal, and waits for the prompt of the shell `interactive`. */
static struct command *terminal_start(const char *script)
{
    provide("interactive", "PS1='ready> ' exec bash --norc --noprofile --noediting +o history -i");
    setenv("SHELL", "interactive", 1);
    struct command *shell = command_start_on_terminal((const char *[]){"sh", "-c", script, NULL});
    command_expect(shell, "ready> ");
    return shell;
}

static void terminal_type(struct command *shell, const char *keys, const char *expected)
{
    command_type(shell, keys);
    command_expect(shell, expected);
}

START_TEST(test_shell_has_job_control)
{
    struct command *shell = terminal_start("exec $RLOCK sandbox");
    terminal_type(shell, "sed 's/^/got /'\none\n", "got one\r\n");
    terminal_type(shell, CTRL_Z, "Stopped");
    terminal_type(shell, "fg\ntwo\n", "got two\r\n");
    terminal_type(shell, CTRL_C, "ready> ");
    terminal_type(shell, "rlock ping --redis\n", "pong\r\n");
    command_type(shell, "exit 5\n");
    ck_assert_int_eq(command_wait(shell), 5);
}
END_TEST

START_TEST(test_sigterm_ends_the_shell)
{
    struct command *shell = terminal_start("exec $RLOCK sandbox");
    command_signal(shell, SIGTERM);
    ck_assert_int_eq(command_wait(shell), 128 + SIGHUP);
}
END_TEST

START_TEST(test_keys_reach_the_command)
{
    provide("job", "echo pid=$$; exec sed 's/^/got /'");
    struct command *shell = terminal_start("exec interactive");
    terminal_type(shell, "$RLOCK sandbox -- job\n", "pid=");
    pid_t job = (pid_t)strtol(command_line(shell), NULL, 10);
    terminal_type(shell, CTRL_Z, "Stopped");
    command_await_stop(job);
    terminal_type(shell, "fg\ntext\n", "got text\r\n");
    terminal_type(shell, CTRL_C, "ready> ");
    command_type(shell, "exit\n");
    ck_assert_int_eq(command_wait(shell), 128 + SIGINT);
}
END_TEST

Suite *test_rlock_sandbox_suite(void)
{
    Suite *suite = suite_create("rlock_sandbox");
    TCase *tcase = tcase_create("sandbox");
    tcase_add_checked_fixture(tcase, sandbox_setup, sandbox_teardown);
    tcase_add_test(tcase, test_output_and_status_are_the_commands);
    tcase_add_test(tcase, test_descriptors_need_only_suffice_for_one_user);
    tcase_add_test(tcase, test_system_user_gets_a_shell);
    tcase_add_test(tcase, test_first_lock_is_granted_at_once);
    tcase_add_test(tcase, test_folder_and_redis_are_private);
    tcase_add_test(tcase, test_closed_standard_descriptors);
    tcase_add_test(tcase, test_servers_inherit_nothing_of_a_service);
    tcase_add_test(tcase, test_options_in_the_environment_are_ignored);
    tcase_add_test(tcase, test_nested_sandbox_has_its_own_locks);
    tcase_add_test(tcase, test_parallel_sandboxes_have_their_own_locks);
    tcase_add_loop_test(tcase, test_odd_and_relative_tmpdir, 0, COUNT(tmpdirs));
    tcase_add_test(tcase, test_removal_follows_no_link);
    tcase_add_test(tcase, test_servers_are_gone_on_a_busy_machine);
    tcase_add_test(tcase, test_daemon_is_searched_in_order);
    tcase_add_test(tcase, test_valkey_replaces_a_missing_redis);
    tcase_add_test(tcase, test_failed_start_names_the_cause);
    tcase_add_loop_test(tcase, test_signal_reaches_the_command_while_the_servers_run, 0,
                        COUNT(signals));
    tcase_add_loop_test(tcase, test_signal_ends_a_start_that_hangs, 0, COUNT(signals));
    tcase_add_test(tcase, test_background_processes_are_terminated_before_the_servers);
    tcase_add_test(tcase, test_process_that_ignores_sigterm_is_killed);
    tcase_add_loop_test(tcase, test_sigkill_while_the_command_runs, 0, 2);
    tcase_add_test(tcase, test_sigkill_during_the_start);
    tcase_add_loop_test(tcase, test_rlock_cleans_up_for_a_killed_process, 0, COUNT(own_processes));
    tcase_add_test(tcase, test_shell_has_job_control);
    tcase_add_test(tcase, test_sigterm_ends_the_shell);
    tcase_add_test(tcase, test_keys_reach_the_command);
    suite_add_tcase(suite, tcase);
    return suite;
}
