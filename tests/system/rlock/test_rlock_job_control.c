/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Compares `rlock run` with flock(1) in a terminal, under an interactive Bash. Each row of a table
 * is a dialogue, in which $L and $M stand for the wrapper with two different locks.
 *
 * A step that begins with ">" is typed, and one with "<" is expected on the screen. "=N" waits for
 * the shell's prompt and expects that status. The small programs that the rows use are in
 * tests/system/rlock/terminal/.
 */

#include "tests/lib/fake/preload.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_rlock_job_control_suite(void);

#define CTRL_C ">\x03"
#define CTRL_X ">\x18"
#define CTRL_Z ">\x1a"
#define CTRL_BACKSLASH ">\x1c"
#define RESIZE "resize"
#define HANG_UP "hang up"

/* The shell reads the answer if the job is stopped, so the answer must not be a command. */
#define ANSWER "<question? ", ">fine\n", "<answer: fine."
#define SUSPEND CTRL_Z, "<Stopped", "<ready> "

/* Whole dialogues. The pager ends while the command still runs. */
#define ASKS ANSWER, "=0"
#define PAGES "<line 20", ">40g", "<line 60", ">q", "=0"
#define INTERRUPTS "<running.", CTRL_C, "=130"
#define SUSPENDS "<running.", SUSPEND, ">touch go; fg\n", ANSWER, "=0"

/* rlock handles signals in order, so it has judged the key when the new size reaches its group. */
#define GO_ON_RESIZE "bash -c \"trap \\>go WINCH; . work\" >/dev/null & await started; "
#define KEEPS_KEY "<running.", CTRL_C, "<interrupted.", RESIZE

#define UNPRIVILEGED "setpriv --bounding-set -sys_ptrace "

#define JOB_N(rows) ((int)(sizeof(rows) / sizeof((rows)[0])))

struct job_row {
    const char *line; /* is typed first */
    const char *steps[12];
};

static const struct job_row job_rows[] = {
    /* A program that prompts only in the foreground, behind wrappers. */
    {"$L ask", {ASKS}},
    {"$L -c ask", {ASKS}},
    {"$L sh -c 'ask; :'", {ASKS}},
    {"sh -c '$L ask; :'", {ASKS}},
    {"bash -c '$L ask; :'", {ASKS}},
    {"env nice $L env nice ask", {ASKS}},
    {"timeout 600 $L ask", {ASKS}},
    {"sh -c 'timeout --foreground 600 $L timeout --foreground 600 ask; :'", {ASKS}},
    {"command time $L time ask", {ANSWER, "=0"}},
    {"make -s -f <(printf 'a:\\n\\t$L ask; :')", {ASKS}},
    {"$L $M ask", {ASKS}},
    {"$L sh -c '$M ask && ask'", {ANSWER, ANSWER, "=0"}},
    {"rlock sandbox -- $L ask", {ASKS}},
    {"sh -c 'sleep 600 & $L ask && kill $!'", {ASKS}},
    {"echo \"$($L ask)\"", {ASKS}},
    {"bash -c 'a=$($L ask) && echo \"$a\"'", {ASKS}},

    /* The same with redirections and filters. */
    {"$L ask >log 2>&1 && cat log", {ASKS}},
    {"$L ask | tee log", {ASKS}},
    {"$L ask 2>&1 | grep . | (tee log; :)", {ASKS}},
    {"$L ask | while read -r a; do echo \"$a\"; done", {ASKS}},
    {"sh -c '$L ask; :' 2>&1 | tee log", {ASKS}},
    {"sh -c '$L ask | tee log'", {ASKS}},
    {"bash -c 'exec > >(tee log) 2>&1; $L ask; exec >&- 2>&-; wait $!'", {ASKS}},
    {"echo y | $L ask", {ASKS}},
    {"yes | $L ask", {ASKS}},

    /* A prompt that relies on the kernel's stops, and an editor. */
    {"$L prompt", {ASKS}},
    {"sh -c 'a=$($L prompt) && echo \"$a\"'", {ASKS}},
    {"sh -c '$L prompt | sh -c \"while read -r a; do echo \\$a; done\"'", {ASKS}},
    {"$L nano -t text && cat text",
     {"<Exit", ">edi", "<edi", ">ted.", CTRL_X, "<edited.\r\n", "=0"}},

    /* Other processes of the job use the terminal. */
    {"$L lines | less", {PAGES}},
    {"sh -c '$L lines | less'", {PAGES}},
    {"bash -c '$L lines | tee log | less'", {PAGES}},
    {"sh -c '$L lines; :' | less", {PAGES}},
    {"$L $M lines | less", {PAGES}},
    {"$L sh -c 'lines | less'", {PAGES}},
    {"$L lines | { read -r a; prompt; }", {ASKS}},
    {"sh -c '$L lines | { read -r a; prompt; }'", {ASKS}},
    {"stty tostop; sh -c '$L work | cat'", {INTERRUPTS}},
    {"prompt | $L cat", {ASKS}},
    {"sh -c '$L work & await started; prompt; touch go; wait'", {ASKS}},
    {"bash -c '{ $L work; :; } & await started; prompt; touch go; wait'", {ASKS}},
    {"make -s -j2 -f <(printf 'a: b c\\nb:; $L work\\nc:; await started; prompt; >go')", {ASKS}},
    {"printf '%s\\n' \"$L work\" \"await started; $M prompt; >go\" | xargs -P2 -I@ sh -c @",
     {ASKS}},
    /* A script prompts while it reads the command's output. */
    {"bash -c 'while read -r a; do prompt; >go; done < <($L work)'", {ASKS}},
    {"bash -c 'while read -r -u 3 a; do prompt; >go; done 3< <($L work | cat)'", {ASKS}},
    {"while read -r a; do . prompt; >go; done < <($L work)", {ASKS}},
    {"bash -c '{ sed q; prompt; >go; } < <($L work)'", {ASKS}},
    /* The first command still has the terminal when the second one prompts. */
    {"sh -c '$L sh -c \"prompt; work\" & await started; $M prompt; >go; wait'",
     {ANSWER, ANSWER, "=0"}},
    /* The command has the terminal when the next program of the pipeline needs it. */
    {"$L sh -c 'prompt; work' | { cat & await started; prompt; >go; wait; }",
     {"<question? ", ">one\n", ANSWER, "=0"}},

    /* Ctrl-C and Ctrl-\ end the callers, too. */
    {"for i in 1 2; do $L work; done", {INTERRUPTS}},
    {"sh -c 'for i in 1 2; do $L work; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L work; done'", {INTERRUPTS}},
    {"sh -c 'for i in 1 2; do $L work 3; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L work 3; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L $M work 3; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L work | tee log; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L work | while read -r a; do echo $a; done; done'", {INTERRUPTS}},
    {"sh -c 'for i in 1 2; do $L work; done'", {"<running.", CTRL_BACKSLASH, "=131"}},
    {"sh -c 'for i in 1 2; do $L sh -c \"stty -icanon; exec work\"; done'", {INTERRUPTS}},
    {"bash -c 'for i in 1 2; do $L $M sh -c \"stty -icanon; exec work 130\"; done'", {INTERRUPTS}},

    /* Ctrl-Z, bg and fg. */
    {"$L bash -c 'work; ask'", {SUSPENDS}},
    {"bash -c '$L bash -c \"work; ask\"; :' | tee log", {SUSPENDS}},
    {"$L $M bash -c 'work; ask'", {SUSPENDS}},
    {"$L sh -c 'work; await-foreground; ask' &", {"<running.", ">touch go; fg\n", ANSWER, "=0"}},
    {"$L bash -c 'work; await-foreground; ask'",
     {"<running.", SUSPEND, ">bg; touch go; await ended; fg\n", ANSWER, "=0"}},
    {"$L lines | less",
     {"<line 20", SUSPEND, ">fg\n", "<| less", "<line 20", ">40g", "<line 60", ">q", "=0"}},
    {"$L ask & wait $!", {"<in the background", "=1"}},

    /* No shell can continue an orphaned job, so it must not wait for the terminal. */
    {"( (await go; $L prompt; >ended) & ); >go; await ended", {"<question? ", "=0"}},
    {"( (await go; $L $M prompt; >ended) & ); >go; await ended", {"<question? ", "=0"}},
    {"(trap '' HUP; (await go; $L prompt; >ended) & ); >go; await ended", {"<question? ", "=0"}},

    /* Nor can it continue a background process of the command, so the lock becomes free. */
    {"$L sh -c '(await go; stty -echo </dev/tty) &'; >go; $L true", {"=0"}},
    {"$L sh -c '(await go; prompt) &'; >go; $L true", {"<question? ", "=0"}},
    {"$L $M sh -c '(await go; prompt) &'; >go; $L $M true", {"<question? ", "=0"}},
    {"$L sh -c '(await go; exec sh -c \"kill -TSTP \\$\\$\") &'; >go; $L true", {"=0"}},
    {"$L sh -c 'sh -c \"kill -TSTP \\$\\$\" & until grep -q stopped /proc/$!/status; do :; done'; "
     "$L true",
     {"=0"}},
    /* The caller gets the terminal back. */
    {"sh -c '$L true; ask'", {ASKS}},
    {"sh -c '$L sh -c \"work &\"; ask; touch go'", {ASKS}},

    {"bash -c 'trap \"stty size\" WINCH; $L bash -c \"trap \\>go WINCH; . work\"; :'",
     {"<running.", RESIZE, "<33 99", "=0"}},
    /* Only the foreground group gets SIGHUP when the leader of the session ends. */
    {"exec sh -c 'sh -c \"trap \\\">hung-up\\\" HUP; $L work; :\"; :'", {"<running.", HANG_UP}},
};

/* With and without a terminal of sudo's own. */
static const struct job_row job_sudo_rows[] = {
    {"$L setpriv --reuid nobody sudo -p 'pass''word: ' ask",
     {"<password: ", ">secret\n", ANSWER, "=0"}},
    {"sudo $L ask", {ASKS}},
    {"sh -c 'sudo $L ask; :'", {ASKS}},
    {"sudo $L work", {"<running.", CTRL_C, "=130"}},
    {"sudo $L bash -c 'work; ask'", {SUSPENDS}},
    /* rlock cannot see what its caller waits for if the caller has more capabilities. */
    {"sudo " UNPRIVILEGED "$L ask", {ASKS}},
    {"bash -c 'while read -r a; do prompt; >go; done < <(" UNPRIVILEGED "$L work)'", {ASKS}},
};

/* What flock(1) does not offer: a process group of its own, and the supervision. */
static const struct job_row job_own_rows[] = {
    {"sh -c '$L sh -c \"trap \\\"kill 0\\\" EXIT\"; echo \"[$?]\"; ask'", {"<[143]", ANSWER, "=0"}},
    {"sh -c '$L bash -c \"kill -INT -- -\\$\\$\"; echo \"[$?]\"; ask'", {"<[130]", ANSWER, "=0"}},
    {"sh -c '$L sh -c \"kill -KILL 0\"; echo \"[$?]\"; ask'", {"<[137]", ANSWER, "=0"}},
    /* The status of a command that catches the key. */
    {"$L work 3", {"<running.", CTRL_C, "=3"}},
    {"sh -c 'trap : INT; $L work 3; exit'", {"<running.", CTRL_C, "=3"}},
    {"bash -c '$L work 0 && ask'", {"<running.", CTRL_C, ANSWER, "=0"}},
    /* The key cancels the job, so the lock is free afterwards. */
    {"$L sh -c 'trap \"\" INT; sleep 600 & trap - INT; exec work 0'",
     {"<running.", CTRL_C, "<has missed SIGINT", "=0", ">rlock run -n k true\n", "=0"}},
    /* The command gets the key once, also if a wrapper passes signals on. */
    {"$L count INT", {"<running.", CTRL_C, "<signals: 1.", "=0"}},
    {"$L $M count INT", {"<running.", CTRL_C, "<signals: 1.", "=0"}},
    {"rlock sandbox -- $L count INT", {"<running.", CTRL_C, "<signals: 1.", "=0"}},
    {"timeout --foreground 600 $L count INT", {"<running.", CTRL_C, "<signals: 1.", "=0"}},
    /* The prompt of an interactive shell keeps Ctrl-C to itself. rlock handles the signals in
     * order, so it has dealt with the key when the new window size has reached its group. */
    {"bash -c '(trap \"echo \\$L\" WINCH; . work) & await started; PS1=$0 $L sh -i; >go' in''ner:",
     {"<inner:", CTRL_C, "<inner:", RESIZE, "<rlock run k", ">exit\n", "=0"}},
    /* So does a program that reads single keys: the caller and a server survive. */
    {"sh -c '" GO_ON_RESIZE "$L keys; ask'", {KEEPS_KEY, ASKS}},
    {"bash -c '" GO_ON_RESIZE "$L bash -c \"keys; (await stop; >alive) & exit 3\"; exit'",
     {KEEPS_KEY, "=3", ">rlock run -n k true || { >stop; await alive; echo $?.; }\n", "<0.", "=0"}},
    /* A script sees that the lock was lost, even after Ctrl-C. */
    {"bash -c '$L sh -c \"trap \\\"kill -KILL \\$PPID\\\" INT; work 0; await go\"; echo \"[$?]\"'",
     {"<running.", CTRL_C, "<[75]", "=0"}},
    /* After fg, the command gets SIGCONT once. */
    {"$L count CONT", {"<running.", SUSPEND, ">fg\n", "<signals: 1.", "=0"}},
    /* Ctrl-C during the wait for the lock. */
    {"$L work &",
     {"<running.", ">bash -c 'for i in 1 2; do rlock run --verbose k true; done'\n", "<waiting for",
      CTRL_C, "=130", ">touch go; wait\n", "=0"}},
    /* The keeper is killed, and rlock itself. */
    {"sh -c '$L sh -c \"kill -KILL \\$PPID; work\"; echo \"[$?]\"; ask'", {"<[75]", ANSWER, "=0"}},
    {"sh -c 'sh -c \"exec $L sh -c \\\"kill -KILL \\$\\$; work\\\"\"; await-foreground; ask'",
     {ASKS}},
};

/* Another step of the job prompts after a series of short programs. */
static const struct job_row job_polling_rows[] = {
    {"make -s -j2 -f <(printf 'a: b c\\nb:; $L work\\nc:; await started; ask; >go')", {ASKS}},
    {"sh -c '$L work | { await started; ask; >go; }'", {ASKS}},
    {"make -s -j2 -f <(printf 'a: b c\\nb:; $L work\\nc:\\n'; printf '\\tsleep 0.01\\n%.0s' "
     "{1..50}; "
     "printf '\\tawait started; ask; >go')",
     {ASKS}},
};

/* Another process of the job is harmless only because of what it waits for. */
static const struct job_row job_sleeping_rows[] = {
    {"yes | $L ask", {ASKS}},          {"yes | sh -c '$L ask; :'", {ASKS}},
    {"$L ask | (tee log; :)", {ASKS}}, {"$L ask | while read -r a; do echo \"$a\"; done", {ASKS}},
    {"sh -c '$L ask; :'", {ASKS}},     {"sh -c '$L ask </dev/null; :'", {ASKS}},
};

enum job_wrapper { JOB_FLOCK, JOB_RLOCK, JOB_N_WRAPPERS };

/* --- dialogues -------------------------------------------------------------------------------- */

static struct command *job_shell(enum job_wrapper wrapper)
{
    char programs[PATH_MAX], path[3 * PATH_MAX];
    ck_assert_ptr_nonnull(realpath("tests/system/rlock/terminal", programs));
    snprintf(path, sizeof(path), "%s:%s", programs, getenv("PATH"));
    setenv("PATH", path, 1);
    setenv("L", wrapper == JOB_FLOCK ? "flock k" : "rlock run k", 1);
    setenv("M", wrapper == JOB_FLOCK ? "flock m" : "rlock run m", 1);
    setenv("HOME", scratch_dir(), 1);
    setenv("TERM", "vt100", 1);
    unsetenv("LESS");
    unsetenv("MAKEFLAGS");
    struct command *shell = command_start_shell();
    command_type(shell, "cd; ulimit -c 0\n");
    command_expect(shell, "ready> ");
    return shell;
}

static void job_hang_up(struct command *shell)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/hung-up", scratch_dir());
    close(shell->out_fd);
    shell->in_fd = shell->out_fd = -1;
    ck_assert_int_eq(command_wait_signal(shell), SIGHUP);
    AWAIT(access(path, F_OK) == 0);
}

static void job_play(const struct job_row *row, enum job_wrapper wrapper)
{
    static const struct winsize size = {.ws_row = 33, .ws_col = 99};
    static const char *const optional[] = {"less", "nano", "time"};
    for (int i = 0; i < JOB_N(optional); i++) {
        if (strstr(row->line, optional[i]) != NULL && strstr(row->line, "timeout") == NULL) {
            skip_unless_program(optional[i]);
        }
    }
    struct command *shell = job_shell(wrapper);
    command_type(shell, row->line);
    command_type(shell, "\n");
    for (const char *const *step = row->steps; *step != NULL; step++) {
        const char *text = *step + 1;
        if (**step == '>') {
            command_type(shell, text);
        } else if (**step == '<') {
            command_expect(shell, text);
        } else if (**step == '=') {
            command_expect_status(shell, (int)strtol(text, NULL, 10));
            command_expect(shell, "ready> ");
        } else if (strcmp(*step, RESIZE) == 0) {
            ck_assert_int_eq(ioctl(shell->out_fd, TIOCSWINSZ, &size), 0);
        } else {
            ck_assert_str_eq(*step, HANG_UP);
            job_hang_up(shell);
            return;
        }
    }
    command_type(shell, "exit 0\n"); /* Bash refuses if a job is stopped */
    ck_assert_int_eq(command_wait(shell), 0);
}

START_TEST(test_flock)
{
    job_play(&job_rows[_i], JOB_FLOCK);
}
END_TEST

START_TEST(test_like_flock)
{
    job_play(&job_rows[_i], JOB_RLOCK);
}
END_TEST

START_TEST(test_beyond_flock)
{
    job_play(&job_own_rows[_i], JOB_RLOCK);
}
END_TEST

START_TEST(test_step_whose_programs_end_before_they_are_examined)
{
    (void)preload_begin("late_scan", "RLOCK_TEST_UNUSED", 1);
    job_play(&job_polling_rows[_i], JOB_RLOCK);
}
END_TEST

START_TEST(test_processes_that_have_just_gone_to_sleep)
{
    (void)preload_begin("late_wchan", "RLOCK_TEST_UNUSED", 1);
    job_play(&job_sleeping_rows[_i], JOB_RLOCK);
}
END_TEST

/* Advances rlock's clock by a millisecond. Returns whether the file exists. */
static bool job_ticks_until(struct clock_page *rlock_clock, const char *name)
{
    char path[PATH_MAX];
    snprintf(path, sizeof(path), "%s/%s", scratch_dir(), name);
    shifted_clock_pass_ms(rlock_clock, 1);
    return access(path, F_OK) == 0;
}

/* Readline is in canonical mode for a moment after Ctrl-C. rlock waits only briefly for its prompt,
 * so rlock's clock stands still during that moment. */
START_TEST(test_key_at_a_prompt_that_returns)
{
    static const struct winsize size = {.ws_row = 33, .ws_col = 99};
    struct clock_page *rlock_clock = shifted_clock_begin_at(await_now_ms());
    struct command *shell = job_shell(JOB_RLOCK);
    shifted_clock_end();
    command_type(shell, "sh -c '" GO_ON_RESIZE "rlock run -t 1h k keys readline; >done; ask'\n");
    AWAIT(job_ticks_until(rlock_clock, "reading"));
    command_expect(shell, "running.");
    command_type(shell, "\x03");
    command_expect(shell, "interrupted.");
    ck_assert_int_eq(ioctl(shell->out_fd, TIOCSWINSZ, &size), 0);
    AWAIT(job_ticks_until(rlock_clock, "done"));
    command_expect(shell, "question? ");
    command_type(shell, "fine\n");
    command_expect_status(shell, 0);
    command_type(shell, "exit 0\n");
    ck_assert_int_eq(command_wait(shell), 0);
}
END_TEST

/* --- sudo ------------------------------------------------------------------------------------- */

static void job_replace_file(const char *target, const char *text)
{
    char path[SCRATCH_PATH_CAP];
    FILE *file = fopen(scratch_path(path, "etc"), "we");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    ck_assert_int_eq(fclose(file), 0);
    ck_assert_int_eq(chmod(path, 0440), 0);
    ck_assert_int_eq(mount(path, target, NULL, MS_BIND, NULL), 0);
}

/* Only this test sees these rules and passwords. The password of "nobody" is "secret". */
static void job_configure_sudo(bool uses_pty)
{
    char rules[256];
    skip_unless_program("sudo");
    skip_unless_root();
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip_for_lack_of("a mount namespace");
    }
    snprintf(rules, sizeof(rules),
             "Defaults %suse_pty, !env_reset, !fqdn, !syslog, !lecture, !pam_session\n"
             "Defaults timestamp_timeout=0\n"
             "root, nobody ALL=(ALL) ALL\n",
             uses_pty ? "" : "!");
    job_replace_file("/etc/sudoers", rules);
    job_replace_file("/etc/shadow",
                     "root:*:20000::::::\n"
                     "nobody:$5$test$WWrwa4obi8ax3SJ0b/3aylCurOaJAsIBh2K09KObHWA:20000::::::\n");
}

START_TEST(test_sudo_like_flock)
{
    int variant = _i / JOB_N_WRAPPERS;
    job_configure_sudo(/* uses_pty= */ variant % 2 == 1);
    job_play(&job_sudo_rows[variant / 2], _i % JOB_N_WRAPPERS);
}
END_TEST

Suite *test_rlock_job_control_suite(void)
{
    Suite *suite = suite_create("rlock_job_control");
    TCase *tcase = tcase_create("flock"); /* it needs no daemon */
    tcase_add_loop_test(tcase, test_flock, 0, JOB_N(job_rows));
    suite_add_tcase(suite, tcase);
    tcase = scene_case(suite, "rlock", scene_open_default);
    tcase_add_loop_test(tcase, test_like_flock, 0, JOB_N(job_rows));
    tcase = scene_case(suite, "sudo", scene_open_default);
    tcase_add_loop_test(tcase, test_sudo_like_flock, 0, JOB_N(job_sudo_rows) * 2 * JOB_N_WRAPPERS);
    tcase = scene_case(suite, "own", scene_open_default);
    tcase_add_loop_test(tcase, test_beyond_flock, 0, JOB_N(job_own_rows));
    tcase_add_loop_test(tcase, test_step_whose_programs_end_before_they_are_examined, 0,
                        JOB_N(job_polling_rows));
    tcase_add_loop_test(tcase, test_processes_that_have_just_gone_to_sleep, 0,
                        JOB_N(job_sleeping_rows));
    tcase_add_test(tcase, test_key_at_a_prompt_that_returns);
    return suite;
}
