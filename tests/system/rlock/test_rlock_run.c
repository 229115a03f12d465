/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run` while nothing happens to the lock: exit statuses, signals, the command's
 * environment and descriptors, and the processes that it leaves behind.
 */

#include "proto/version.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_rlock_run_suite(void);

/* --- the status ------------------------------------------------------------------------------- */

START_TEST(test_status_of_the_command)
{
    ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
    ck_assert_int_eq(rlock_status("run", "k", "--", "sh", "-c", "exit 7", NULL), 7);
    ck_assert_int_eq(rlock_status("run", "k", "sh", "-c", "exit 255", NULL), 255);
    ck_assert_int_eq(rlock_status("run", "k", "sh", "-c", "kill -9 $$", NULL), 137);
    ck_assert_int_eq(rlock_status("run", "k", "sh", "-c", "kill -TERM $$", NULL), 143);
    ck_assert_int_eq(rlock_status("run", "k", "sh", "-c", "kill -INT $$", NULL), 130);
}
END_TEST

START_TEST(test_status_of_a_command_that_does_not_run)
{
    ck_assert_int_eq(rlock_status("run", "k", "/no/such/command", NULL), 127);
    ck_assert_int_eq(rlock_status("run", "k", "no-such-command", NULL), 127);
    ck_assert_int_eq(rlock_status("run", "k", scratch_dir(), NULL), 126);
    ck_assert_int_eq(rlock_status("run", "k", scene.rlockd->conf_path, NULL), 126);
}
END_TEST

START_TEST(test_status_of_a_lock_not_got)
{
    struct client *holder = scene_client();
    int64_t begin_ms;
    client_lock(holder, "k");
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    ck_assert_int_eq(rlock_status("run", "-n", "-E", "9", "k", "true", NULL), 9);
    ck_assert_int_eq(
        rlock_status("run", "--nonblock", "--conflict-exit-code=0", "k", "false", NULL), 0);
    begin_ms = await_now_ms();
    ck_assert_int_eq(rlock_status("run", "-w", "0.25", "-E99", "k", "true", NULL), 99);
    ck_assert_int_ge(await_now_ms() - begin_ms, 250);
    ck_assert_int_eq(rlock_status("run", "-w", "0", "k", "true", NULL), 1);
    ck_assert_int_eq(rlock_status("run", "--nb", "k", "true", NULL), 1);
    ck_assert_int_eq(rlock_status("hold", "--timeout=0.01", "k", NULL), 1);
}
END_TEST

/* `wanted` is the beginning of the message, with a % for the pid of this process; "": no
 * message. */
static void run_expect_said(char *said, const char *wanted)
{
    char text[256], pid[16];
    const char *place = strchr(wanted, '%');
    (void)snprintf(pid, sizeof(pid), "%d", (int)getpid());
    (void)snprintf(text, sizeof(text), "%.*s%s%s", (int)strcspn(wanted, "%"), wanted,
                   place != NULL ? pid : "", place != NULL ? place + 1 : "");
    ck_assert_msg(strncmp(said, text, *text != '\0' ? strlen(text) : 1) == 0, "%s", said);
    free(said);
}

START_TEST(test_not_to_get_it_is_said)
{
    shifted_clock_freeze();
    struct command *run;
    client_lock(scene_client(), "k");
    run_expect_said(rlock_says(1, "run", "-n", "k", "true", NULL),
                    "rlock: cannot acquire \"k\": held by pid % (");
    run_expect_said(rlock_says(1, "hold", "-w", "0.05", "k", NULL),
                    "rlock: timed out after 50ms waiting for \"k\": held by pid % (");
    run_expect_said(rlock_says(1, "take", "-n", "--for", "1h", "k", NULL),
                    "rlock: cannot acquire \"k\": held by pid % (");
    run_expect_said(rlock_says(0, "run", "-n", "-E0", "--verbose", "k", "true", NULL),
                    "rlock: cannot acquire \"k\": held by pid % (");
    /* With -E 0, a taken lock is no news; for other cases there is -q. */
    run_expect_said(rlock_says(0, "run", "-n", "-E0", "k", "true", NULL), "");
    run_expect_said(rlock_says(0, "take", "-nq", "-E0", "--for", "1h", "k", NULL), "");
    run_expect_said(rlock_says(1, "hold", "-nq", "k", NULL), "");
    run_expect_said(rlock_says(1, "run", "--quiet", "-w", "0.05", "k", "true", NULL), "");
    run = rlock_start("run", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    command_signal(run, SIGINT);
    command_expect(run, "rlock: stopped waiting for \"k\": received SIGINT\n");
    ck_assert_int_eq(command_wait(run), 130);
}
END_TEST

/* rlock gives up after lock.wait, unlike flock(1). Its message must name the option that waits for
 * ever. */
START_TEST(test_the_default_wait_is_said)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(scene_now_ms());
    client_call(scene_client(), "lock", "{'key':'k','ttl_ms':3600000}");
    struct command *run = rlock_start("run", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    shifted_clock_pass_ms(rlock_clock, 30000);
    scene_pass_ms(30000);
    command_expect(run, "rlock: timed out after 30s waiting for \"k\": held by pid ");
    command_expect(run, " (-w sets a longer wait, such as -w forever)\n");
    ck_assert_int_eq(command_wait(run), 1);
}
END_TEST

static void run_open_with_clock(void)
{
    scene_open_with_clock(scene_open, "");
}

/* Also if stderr is a file. With -E 0, as in a crontab, there is no message. */
START_TEST(test_a_long_wait_is_said)
{
    struct client *holder = scene_client();
    client_lock(holder, "k");
    int64_t begin_ms = await_now_ms();
    struct command *run = rlock_start("run", "k", "echo", "up", NULL);
    struct command *silent = rlock_start("run", "-E0", "k", "echo", "up", NULL);
    AWAIT(scene_stat("claims_waiting") == 2);
    struct command *take = rlock_start("take", "-K", "a", "k", "--for", "1m", NULL);
    char wanted[64];
    (void)snprintf(wanted, sizeof(wanted), "rlock: waiting for k, held by pid %d (", (int)getpid());
    command_expect(run, wanted);
    command_expect(take, wanted);
    (void)command_line(take); /* the rest of that */
    ck_assert_int_ge(await_now_ms() - begin_ms, 2000);
    client_call(holder, "unlock", "{'key':'k'}");
    command_expect(run, "\nup\n");
    ck_assert_int_eq(command_wait(run), 0);
    ck_assert_str_eq(command_line(silent), "up");
    ck_assert_int_eq(command_wait(silent), 0);
    ck_assert_uint_gt(strlen(command_line(take)), 32); /* a token */
    ck_assert_int_eq(command_wait(take), 0);
}
END_TEST

/* If Redis is down, a job in a crontab must not be skipped silently. */
START_TEST(test_status_without_redis)
{
    redis_server_kill(scene.redis);
    AWAIT(scene_stat("redis_up") == 0);
    char *said = rlock_says(69, "run", "-nq", "-E", "0", "k", "true", NULL);
    ck_assert_ptr_eq(strstr(said, "rlock: cannot acquire \"k\": "), said);
    free(said);
    said = rlock_says(69, "run", "-w", "0.1", "-E", "0", "k", "true", NULL);
    ck_assert_ptr_eq(strstr(said, "rlock: timed out after 100ms waiting for \"k\": "), said);
    ck_assert_ptr_nonnull(strstr(said, "Redis"));
    ck_assert_ptr_null(strstr(said, "_ms"));
    free(said);
    said = rlock_says(69, "take", "-w", "0.1", "--for", "1m", "k", NULL);
    ck_assert_ptr_eq(strstr(said, "rlock: timed out after 100ms waiting for \"k\": "), said);
    ck_assert_ptr_null(strstr(said, "_ms"));
    free(said);
    ck_assert_int_eq(rlock_status("hold", "-n", "k", NULL), 69);
    ck_assert_int_eq(rlock_status("call", "try_lock", "{\"key\":\"k\"}", NULL), 69);
    redis_server_restart(scene.redis);
}
END_TEST

START_TEST(test_status_while_redis_hangs)
{
    scene_stop_redis();
    ck_assert_int_eq(rlock_status("run", "-n", "-E", "0", "k", "true", NULL), 69);
    ck_assert_int_eq(rlock_status("run", "-w", "0.1", "-E", "0", "k", "true", NULL), 69);
    scene_continue_redis();
}
END_TEST

START_TEST(test_status_when_the_daemon_stops)
{
    struct command *run;
    client_lock(scene_client(), "k");
    run = rlock_start("run", "-E", "0", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    rlockd_signal(scene.rlockd, SIGTERM);
    command_expect(run, "cannot acquire \"k\": the daemon is stopping");
    ck_assert_int_eq(command_wait(run), 69);
    (void)rlockd_wait(scene.rlockd);
}
END_TEST

START_TEST(test_status_of_wrong_usage)
{
    ck_assert_int_eq(rlock_status(NULL), 64);
    ck_assert_int_eq(rlock_status("walk", NULL), 64);
    ck_assert_int_eq(rlock_status("run", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "k", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "k", "--", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-y", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-w", "soon", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-w", "-1", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-t", "1e3", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-t", "0.05", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-E", "256", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "-k", ".", "k", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "two\nlines", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "\xff", "true", NULL), 64);
    run_expect_said(rlock_says(64, "run", "k", "-n", "--", "true", NULL),
                    "rlock: run: options come before the key: -n\n");
    run_expect_said(rlock_says(64, "hold", "k", "-w", "5", NULL),
                    "rlock: hold: options come before the key: -w\n");
    ck_assert_int_eq(rlock_status("run", "k", "-c", "true", "true", NULL), 64);
    ck_assert_int_eq(rlock_status("run", "k", "--", "-n", NULL), 127); /* a command of that name */
    ck_assert_int_eq(rlock_status("hold", "a", "b", NULL), 64);
    ck_assert_int_eq(rlock_status("list", "a", "b", NULL), 64);
    ck_assert_int_eq(rlock_status("show", NULL), 64);
    ck_assert_int_eq(rlock_status("ping", "a", NULL), 64);
}
END_TEST

START_TEST(test_status_without_a_daemon)
{
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    ck_assert_int_eq(rlock_status("run", "--connect-wait", "0", "k", "true", NULL), 69);
    ck_assert_int_eq(rlock_status("run", "-w", "0.1", "-E", "9", "k", "true", NULL), 69);
    ck_assert_int_eq(rlock_status("hold", "-n", "k", NULL), 69);
    ck_assert_int_eq(rlock_status("list", NULL), 69);
    ck_assert_int_eq(rlock_status("ping", NULL), 69);
}
END_TEST

/* If there is no daemon, the message must name the socket. */
START_TEST(test_the_socket_is_named)
{
    char path[256] = "/";
    const char *argv[] = {rlock_program(), "run", "-n", "k", "true", NULL};
    struct command *run;
    setenv("RLOCK_SOCKET", "/no/such/socket", 1);
    run = command_start(argv);
    command_expect(run, "/no/such/socket: No such file");
    ck_assert_int_eq(command_wait(run), 69);
    memset(path + 1, 'x', sizeof(path) - 2);
    setenv("RLOCK_SOCKET", path, 1);
    run = command_start(argv);
    command_expect(run, "xxx: File name too long");
    ck_assert_int_eq(command_wait(run), 69);
}
END_TEST

/* A user who is not in the socket's group is told what to do. User 65534 is in that group, but the
 * process began without it, as in a login that is older. */
static const struct {
    const char *uid;
    gid_t group;
    const char *want;
} denied_users[] = {
    {"65533", OTHER_USER, ": join the group nogroup, and log in again: sudo usermod -aG nogroup "},
    {"65534", OTHER_USER,
     ": you are in the group nogroup, but this login is older: log in again\n"},
    {"65533", 65531, ": join the group 65531; for a container, use --group-add"}, /* no name */
};

START_TEST(test_a_user_who_is_not_in_the_group)
{
    static const char script[] = "cp \"$0\" \"$1\" && exec setpriv --reuid \"$2\" --regid 65533 "
                                 "--clear-groups \"$1\" run k true";
    char path[SCRATCH_PATH_CAP];
    const char *argv[] = {
        "sh", "-c", script, rlock_program(), scratch_path(path, "rlock"), denied_users[_i].uid,
        NULL};
    skip_unless_root();
    other_user_let_in(scene.rlockd->socket_path);
    ck_assert_int_eq(chown(scene.rlockd->socket_path, 0, denied_users[_i].group), 0);
    ck_assert_int_eq(chmod(scene.rlockd->socket_path, 0660), 0);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *run = command_start(argv);
    command_expect(run, "cannot acquire \"k\": not allowed to use ");
    command_expect(run, denied_users[_i].want);
    ck_assert_int_eq(command_wait(run), 69);
}
END_TEST

START_TEST(test_status_when_the_daemon_ends_while_it_is_waited_for)
{
    struct command *run;
    client_lock(scene_client(), "k");
    run = rlock_start("run", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    ck_assert_int_eq(command_wait(run), 69);
}
END_TEST

START_TEST(test_help_and_version)
{
    char *help = rlock_says(0, "--help", NULL), *version = rlock_says(0, "--version", NULL);
    int n_lines = 0;
    ck_assert_ptr_nonnull(strstr(help, "usage: rlock run"));
    for (const char *line = help; *line; line = strchr(line, '\n') + 1) {
        ck_assert_uint_le(strcspn(line, "\n"), 80);
        n_lines++;
    }
    ck_assert_int_le(n_lines, 24); /* one screen */
    ck_assert(strncmp(version, "rlock ", 6) == 0);
    version[strcspn(version, "\n")] = '\0';
    ck_assert_str_eq(version + 6, rlockd_version);
    free(help);
    free(version);
    free(rlock_says(0, "run", "--help", NULL));
    free(rlock_says(64, "run", "-shared", "k", "true", NULL)); /* -h is among its letters */
}
END_TEST

/* --- what the command gets -------------------------------------------------------------------- */

START_TEST(test_command_sees_key_and_fence)
{
    struct command *run =
        rlock_start("run", "k", "sh", "-c", "echo $RLOCK_KEY $RLOCK_FENCE; cat", NULL);
    char *said = command_line(run);
    char wanted[64];
    snprintf(wanted, sizeof(wanted), "k %lld",
             (long long)member_int(client_call(scene_client(), "inspect", "{'key':'k'}"), "fence"));
    ck_assert_str_eq(said, wanted);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_options_of_the_command_are_its_own)
{
    char *said =
        rlock_says(0, "run", "-t", "10", "k", "printf", "%s.", "-n", "--", "a b", "$HOME", NULL);
    ck_assert_str_eq(said, "-n.--.a b.$HOME."); /* no shell has seen it */
    free(said);
}
END_TEST

START_TEST(test_stdin_is_the_commands)
{
    struct command *run = rlock_start("run", "k", "cat", NULL);
    command_type(run, "one line\n");
    ck_assert_str_eq(command_line(run), "one line");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_command_has_a_process_group_of_its_own)
{
    struct command *run = rlock_start("run", "k", "sh", "-c", "echo $$; cat", NULL);
    pid_t pid = (pid_t)atol(command_line(run));
    ck_assert_int_eq(getpgid(pid), pid);
    ck_assert_int_ne(getpgid(run->pid), pid);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_nothing_is_inherited)
{
    struct command *run = rlock_start("run", "k", "sh", "-c", "echo $$; exec cat", NULL);
    char path[64];
    struct dirent *entry;
    DIR *dir;
    snprintf(path, sizeof(path), "/proc/%s/fd", command_line(run));
    command_type(run, "x\n");
    ck_assert_str_eq(command_line(run), "x"); /* so it is cat by now */
    dir = opendir(path);
    ck_assert_ptr_nonnull(dir);
    while ((entry = readdir(dir)) != NULL) {
        ck_assert_msg(atoi(entry->d_name) <= STDERR_FILENO, "%s is open", entry->d_name);
    }
    closedir(dir);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_signals_are_as_rlock_found_them)
{
    /* Signals that rlock's parent ignored stay ignored for the command, and rlock does not pass
     * them on. */
    const char *argv[] = {
        "sh", "-c",
        "trap '' HUP; trap - PIPE; exec \"$0\" run k grep -E 'Sig(Blk|Ign)' /proc/self/status",
        rlock_program(), NULL};
    struct command *run;
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    run = command_start(argv);
    command_expect(run, "SigBlk:\t0000000000000000");
    command_expect(run, "SigIgn:\t");
    ck_assert_uint_eq(strtoull(command_line(run), NULL, 16) & 0x7fffffff, 1 << (SIGHUP - 1));
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

START_TEST(test_closed_descriptors_stay_closed)
{
    const char *argv[] = {"sh", "-c",
                          "exec \"$0\" run k sh -c '[ -e /proc/self/fd/1 ] && exit 9; "
                          "no-such-command; exit 5' <&- >&- 2>&-",
                          rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    ck_assert_int_eq(command_wait(command_start(argv)), 5);
}
END_TEST

/* If stderr is closed, messages for it must not reach the daemon. */
START_TEST(test_closed_stderr_is_not_the_connection)
{
    const char *argv[] = {"sh", "-c", "exec \"$0\" run k no-such-command 2>&-", rlock_program(),
                          NULL};
    ck_assert_int_eq(rlock_status("run", "k", "no-such-command", NULL), 127);
    int64_t n_errors = scene_stat("request_errors"); /* some values, if this daemon is older */
    ck_assert_int_eq(command_wait(command_start(argv)), 127);
    ck_assert_int_eq(scene_stat("request_errors"), 2 * n_errors);
}
END_TEST

/* --- signals ---------------------------------------------------------------------------------- */

static const int run_signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};

START_TEST(test_signal_while_waiting_ends_the_wait)
{
    struct command *run;
    client_lock(scene_client(), "k");
    run = rlock_start("run", "k", "true", NULL);
    AWAIT(scene_stat("claims_waiting") == 1);
    command_signal(run, run_signals[_i]);
    ck_assert_int_eq(command_wait(run), 128 + run_signals[_i]);
    AWAIT(scene_stat("claims_waiting") == 0);
}
END_TEST

START_TEST(test_signal_while_running_is_passed_on)
{
    struct command *run = rlock_start("run", "k", "sh", "-c",
                                      "trap 'echo got it; exit 3' INT TERM HUP QUIT; echo up; "
                                      "while :; do sleep 0.01; done",
                                      NULL);
    command_expect(run, "up");
    command_signal(run, run_signals[_i]);
    command_expect(run, "got it");
    ck_assert_int_eq(command_wait(run), 3);
}
END_TEST

START_TEST(test_signal_goes_to_the_whole_group)
{
    struct command *run = rlock_start("run", "k", "sh", "-c", "sleep 600 & echo up; wait", NULL);
    command_expect(run, "up");
    command_signal(run, SIGTERM);
    command_expect_end(run); /* sleep has it open as long as it lives */
    ck_assert_int_eq(command_wait(run), 143);
}
END_TEST

START_TEST(test_ignored_hangup_stays_ignored)
{
    /* The command would get it: unlike a shell, it may handle signals that were ignored when it
     * began. */
    const char *argv[] = {
        "sh", "-c",
        "trap '' HUP; exec \"$0\" run k perl -e "
        "'$| = 1; $SIG{HUP} = sub { exit 9 }; $SIG{INT} = sub { exit 5 }; print \"up\\n\"; "
        "sleep 1 while 1'",
        rlock_program(), NULL};
    struct command *run;
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    run = command_start(argv);
    command_expect(run, "up");
    command_signal(run, SIGHUP);
    /* of two signals, the one with the smaller number would be passed on first */
    command_signal(run, SIGINT);
    ck_assert_int_eq(command_wait(run), 5);
}
END_TEST

/* --- the end ---------------------------------------------------------------------------------- */

START_TEST(test_the_lock_is_given_back)
{
    struct client *client = scene_client();
    for (int i = 0; i < 5; i++) {
        ck_assert_int_eq(rlock_status("run", "-n", "-t1h", "k", "true", NULL), 0);
        client_call(client, "try_lock", "{'key':'k','ttl_ms':3600000}");
        client_call(client, "unlock", "{'key':'k'}");
    }
    AWAIT(!probe_has(scene.probe, "k")); /* the lease can linger */
}
END_TEST

/* The first process of a container may not reap the orphans that it gets. */
START_TEST(test_no_zombies_are_left)
{
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
        ck_assert_int_eq(waitpid(-1, NULL, WNOHANG), 0); /* only the servers are there */
    }
}
END_TEST

/* rlock ends with the command, and programs that read its output need not wait any longer.
 * Processes that the command has left behind keep the lock, in any process group, until they end or
 * are told to, or the lock is lost. */
START_TEST(test_background_child_keeps_the_lock)
{
    /* rlock prints a command line, so the script waits until its children have executed sleep. */
    static const char script[] =
        "for prefix in setsid ''; do $prefix sleep 600 >/dev/null 2>&1 & "
        "until grep -qa '^sleep' /proc/$!/cmdline; do :; done; done; exit 4";
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0); /* to wait for the keeper */
    struct command *run = rlock_start("run", "k", "sh", "-c", script, NULL);
    struct client *client = scene_client();
    command_expect(run, "rlock: k stays locked as long as pid ");
    command_expect(run, " runs, which the command has left behind: sleep 600 (with -o ");
    command_expect_end(run);
    pid_t pid = run->pid, holder;
    ck_assert_int_eq(command_wait(run), 4);
    client_expect_error(client, client_ask(client, "try_lock", "{'key':'k'}"), 1, "held");
    do { /* the lock now belongs to the keeper, which can be told */
        const json_t *result = client_call(client, "inspect", "{'key':'k'}");
        holder = (pid_t)member_int(json_object_get(result, "holder"), "pid");
    } while (holder == pid);
    if (_i == 0) {
        idle_kill(holder, SIGTERM);
    } else {
        client_call(client, "force_unlock", "{'key':'k'}");
    }
    AWAIT(waitpid(holder, NULL, WNOHANG) == holder);
    client_call(client, "try_lock", "{'key':'k'}");
}
END_TEST

/* Whether a process has that name for `pkill -f`. */
static bool run_is_named(pid_t pid, const char *name)
{
    char path[64], text[64] = "";
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_ge(read(fd, text, sizeof(text) - 1), 0);
    close(fd);
    return strcmp(text, name) == 0;
}

/* `pkill -f rlock` does not hit the guard, also in a script that another rlock runs: there, the
 * first variable of the environment may be one that rlock replaces. */
START_TEST(test_guard_has_another_name)
{
    static const char script[] =
        "read pid name state guard rest </proc/$PPID/stat; echo $guard; cat";
    const char *argv[] = {rlock_program(), "run", "k", "sh", "-c", script, NULL};
    ck_assert_int_eq(clearenv(), 0);
    ck_assert_int_eq(setenv("RLOCK_KEY", "outer", 1), 0);
    ck_assert_int_eq(setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1), 0);
    struct command *run = command_start(argv);
    pid_t guard = (pid_t)atol(command_line(run));
    AWAIT(run_is_named(guard, "lock-guard"));
    idle_kill(run->pid, SIGTERM);
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

/* The command goes on without a lock only if all three processes of rlock are killed. */
START_TEST(test_killed_keeper_ends_the_command)
{
    struct command *run =
        rlock_start("run", "k", "sh", "-c",
                    "trap '' TERM; read pid name state guard rest </proc/$PPID/stat; "
                    "echo $guard; echo $PPID; echo $$; sleep 600; sleep 600",
                    NULL);
    pid_t guard = (pid_t)atol(command_line(run)), keeper = (pid_t)atol(command_line(run)),
          pid = (pid_t)atol(command_line(run));
    idle_await();
    if (_i == 1) { /* both die at once */
        ck_assert_int_eq(kill(guard, SIGKILL), 0);
    }
    ck_assert_int_eq(kill(keeper, SIGKILL), 0);
    command_expect(run, "rlock: the keeper of the lock was killed");
    ck_assert_int_eq(command_wait(run), 75);
    ck_assert_int_ne(kill(pid, 0), 0);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
}
END_TEST

/* Whether the holder's process has the root directory as its working directory. For a moment the
 * daemon may name a process that has just ended. */
static bool run_holder_is_in_root(struct client *client)
{
    char link[64], cwd[8];
    const json_t *result = client_call(client, "inspect", "{'key':'k'}");
    snprintf(link, sizeof(link), "/proc/%d/cwd",
             (int)member_int(json_object_get(result, "holder"), "pid"));
    return readlink(link, cwd, sizeof(cwd)) == 1;
}

/* The script holds a file lock and has a working directory. The process that it leaves behind has
 * given up both, and so have the keeper and the guard, which stay. */
START_TEST(test_keeper_lets_go_of_what_is_the_commands)
{
    static const char script[] = "cd \"$2\"; exec 9>\"$1\"; flock -n 9 || exit 9; "
                                 "\"$0\" run -q k sh -c 'cd /; sleep 600 9>&- >/dev/null 2>&1 &'";
    char path[SCRATCH_PATH_CAP];
    char *program = realpath(rlock_program(), NULL);
    const char *argv[] = {"sh",          "-c", script, program, scratch_path(path, "flock"),
                          scratch_dir(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *run = command_start(argv);
    command_expect_end(run);
    ck_assert_ptr_null(run->said); /* -q */
    ck_assert_int_eq(command_wait(run), 0);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    AWAIT(flock(fd, LOCK_EX | LOCK_NB) == 0);
    close(fd);
    struct client *client = scene_client();
    AWAIT(run_holder_is_in_root(client));
    client_call(client, "force_unlock", "{'key':'k'}");
    AWAIT(scene_stat("connections") == 2);
    free(program);
}
END_TEST

START_TEST(test_background_child_may_let_go)
{
    struct command *run =
        rlock_start("run", "-o", "k", "sh", "-c", "echo $$; sleep 600 & exit 4", NULL);
    pid_t group = (pid_t)atol(command_line(run));
    ck_assert_int_eq(command_wait(run), 4);
    client_call(scene_client(), "try_lock", "{'key':'k'}");
    idle_kill(-group, SIGKILL);
}
END_TEST

Suite *test_rlock_run_suite(void)
{
    Suite *suite = suite_create("rlock_run");
    TCase *tcase = scene_case(suite, "status", scene_open_default);
    tcase_add_test(tcase, test_status_of_the_command);
    tcase_add_test(tcase, test_status_of_a_command_that_does_not_run);
    tcase_add_test(tcase, test_status_of_a_lock_not_got);
    tcase_add_test(tcase, test_not_to_get_it_is_said);
    tcase_add_test(tcase, test_a_long_wait_is_said);
    tcase_add_test(tcase, test_status_without_redis);
    tcase_add_test(tcase, test_status_while_redis_hangs);
    tcase_add_test(tcase, test_status_of_wrong_usage);
    tcase_add_test(tcase, test_status_without_a_daemon);
    tcase_add_test(tcase, test_the_socket_is_named);
    tcase_add_loop_test(tcase, test_a_user_who_is_not_in_the_group, 0, 3);
    tcase_add_test(tcase, test_help_and_version);
    tcase = scene_case(suite, "with_clock", run_open_with_clock);
    tcase_add_test(tcase, test_the_default_wait_is_said);
    tcase = scene_case(suite, "without_sessions", scene_open_without_sessions);
    tcase_add_test(tcase, test_status_when_the_daemon_stops);
    tcase_add_test(tcase, test_status_when_the_daemon_ends_while_it_is_waited_for);
    tcase = scene_case(suite, "command", scene_open_default);
    tcase_add_test(tcase, test_command_sees_key_and_fence);
    tcase_add_test(tcase, test_options_of_the_command_are_its_own);
    tcase_add_test(tcase, test_stdin_is_the_commands);
    tcase_add_test(tcase, test_command_has_a_process_group_of_its_own);
    tcase_add_test(tcase, test_nothing_is_inherited);
    tcase_add_test(tcase, test_signals_are_as_rlock_found_them);
    tcase_add_test(tcase, test_closed_descriptors_stay_closed);
    tcase_add_test(tcase, test_closed_stderr_is_not_the_connection);
    tcase = scene_case(suite, "signals", scene_open_default);
    tcase_add_loop_test(tcase, test_signal_while_waiting_ends_the_wait, 0, 4);
    tcase_add_loop_test(tcase, test_signal_while_running_is_passed_on, 0, 4);
    tcase_add_test(tcase, test_signal_goes_to_the_whole_group);
    tcase_add_test(tcase, test_ignored_hangup_stays_ignored);
    tcase = scene_case(suite, "end", scene_open_default);
    tcase_add_test(tcase, test_the_lock_is_given_back);
    tcase_add_test(tcase, test_no_zombies_are_left);
    tcase_add_loop_test(tcase, test_background_child_keeps_the_lock, 0, 2);
    tcase_add_test(tcase, test_guard_has_another_name);
    tcase_add_loop_test(tcase, test_killed_keeper_ends_the_command, 0, 2);
    tcase_add_test(tcase, test_keeper_lets_go_of_what_is_the_commands);
    tcase_add_test(tcase, test_background_child_may_let_go);
    return suite;
}
