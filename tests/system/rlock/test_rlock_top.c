/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock top` on a terminal. Its output is searched in any case. If tmux is installed, which
 * knows what a terminal shows, whole screens are compared.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

Suite *test_rlock_top_suite(void);

#define TITLES "KEY      WAITING GRANTS  LAST MINUTE   HELD HOLDER\n"
#define NINE_LINES "\n\n\n\n\n\n\n\n\n"

static struct client *top_holder;

/* "disk" is held, and three clients wait for it; "tape" is held. */
static void top_open(void)
{
    scene_open_default();
    top_holder = scene_client();
    client_lock(top_holder, "disk");
    client_lock(top_holder, "tape");
    for (int i = 0; i < 3; i++) {
        client_ask_lock(scene_client(), "disk");
    }
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("TERM", "xterm", 1);
}

static struct command *top_start(void)
{
    const char *argv[] = {rlock_program(), "top", NULL};
    return command_start_on_terminal(argv);
}

START_TEST(test_without_a_terminal)
{
    char *said = rlock_says(64, "top", NULL);
    ck_assert_str_eq(said, "rlock: top needs a terminal; use rlock list in a file or pipe\n");
    free(said);
    setenv("TERM", "dumb", 1);
    struct command *top = top_start();
    command_expect(top, "cannot move the cursor");
    ck_assert_int_eq(command_wait(top), 64);
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    ck_assert_int_eq(rlock_status("top", NULL), 69);
}
END_TEST

/* However rlock ends, it restores the terminal: the former text, the echo, and reading by lines. */
START_TEST(test_ends)
{
    static const struct {
        const char *typed;
        int signo;
    } ends[] = {{"q", 0}, {"\x03", 0}, {"", SIGTERM}, {"", SIGHUP}};
    /* The shell keeps the terminal open, which the end of its first process would close. */
    const char *argv[] = {"sh", "-c",
                          "trap : INT TERM HUP; \"$0\" top; echo status=$?.; read -r line",
                          rlock_program(), NULL};
    struct command *shell = command_start_on_terminal(argv);
    struct termios settings;
    command_expect(shell, "\x1b[?1049h"); /* another screen */
    command_expect(shell, "disk");
    ck_assert_int_eq(tcgetattr(shell->out_fd, &settings), 0);
    ck_assert_uint_eq(settings.c_lflag & (ECHO | ICANON), 0);
    command_type(shell, ends[_i].typed);
    if (ends[_i].signo != 0) {
        idle_kill(-shell->pid, ends[_i].signo);
    }
    command_expect(shell, "\x1b[?1049l");
    command_expect(shell, "status=0.");
    ck_assert_int_eq(tcgetattr(shell->out_fd, &settings), 0);
    ck_assert_uint_eq(settings.c_lflag & (ECHO | ICANON | ISIG), ECHO | ICANON | ISIG);
    ck_assert_uint_eq(settings.c_iflag & ICRNL, ICRNL);
    ck_assert_uint_eq(settings.c_oflag & (OPOST | ONLCR), OPOST | ONLCR);
    command_type(shell, "\n");
    ck_assert_int_eq(command_wait(shell), 0);
}
END_TEST

START_TEST(test_ctrl_z_and_fg)
{
    const char *argv[] = {"bash", "--norc", "--noprofile", "--noediting", "-i", NULL};
    struct command *shell = command_start_on_terminal(argv);
    char line[PATH_MAX + 64];
    snprintf(line, sizeof(line), "PS1='rea''dy> '; %s top; echo status=$?.\n", rlock_program());
    command_type(shell, line);
    command_expect(shell, "disk");
    command_type(shell, "\x1a");
    command_expect(shell, "Stopped");
    command_expect(shell, "ready> ");
    command_type(shell, "fg; echo status=$?.\n");
    command_expect(shell, "disk");
    command_type(shell, "q");
    command_expect(shell, "status=0.");
    command_type(shell, "exit 0\n");
    ck_assert_int_eq(command_wait(shell), 0);
}
END_TEST

/* The process that took the lock has ended, so it is not named as the holder. */
START_TEST(test_token)
{
    ck_assert_int_eq(rlock_status("take", "ship", "--for", "1h", NULL), 0);
    struct command *top = top_start();
    command_expect(top, "ship");
    command_expect(top, "a token ");
    command_type(top, "q");
    ck_assert_int_eq(command_wait(top), 0);
}
END_TEST

/* --- whole screens ---------------------------------------------------------------------------- */

static char tmux_path[SCRATCH_PATH_CAP];

/* Starts `rlock top` in a tmux that ends with the test. */
static struct command *tmux_start(void)
{
    char conf_path[SCRATCH_PATH_CAP], top[PATH_MAX + 16];
    const char *argv[] = {"tmux",        "-u",
                          "-S",          scratch_path(tmux_path, "tmux"),
                          "-f",          scratch_path(conf_path, "tmux.conf"),
                          "new-session", top,
                          NULL};
    FILE *conf;
    skip_unless_program("tmux");
    conf = fopen(conf_path, "we");
    ck_assert_ptr_nonnull(conf);
    fputs("set -g status off\nset -g destroy-unattached on\nset -g default-terminal screen\n"
          "set -s escape-time 0\n",
          conf);
    ck_assert_int_eq(fclose(conf), 0);
    snprintf(top, sizeof(top), "exec %s top", rlock_program());
    unsetenv("TMUX");
    return command_start_on_terminal(argv);
}

/* Waits until the whole screen matches, as in fnmatch(3). */
static void tmux_expect(const char *pattern)
{
    const char *argv[] = {"tmux", "-S", tmux_path, "capture-pane", "-p", NULL};
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    bool is_like_that = false;
    while (!is_like_that) {
        struct command *capture = command_start(argv);
        command_expect_end(capture);
        const char *screen = capture->said != NULL ? capture->said : "";
        is_like_that = fnmatch(pattern, screen, 0) == 0;
        ck_assert_msg(is_like_that || await_now_ms() < end_ms, "not\n%s\nbut\n%s", pattern, screen);
        (void)command_wait(capture); /* it may not be there yet */
        (void)poll(NULL, 0, 20);
    }
}

START_TEST(test_screen)
{
    struct command *tmux = tmux_start();
    tmux_expect("rlockd, up *s: 2 held, 3 waiting, 0 grants/s\n" TITLES
                "disk           3      0  *▂ *s [1-9]* *\n"
                "tape           0      0             *s [1-9]* *\n" NINE_LINES NINE_LINES
                "\nq quit  s sort: waiting  u force-unlock  / filter\n");
    command_type(tmux, "sss");
    tmux_expect("*\nq quit  s sort: name  u force-unlock  / filter\n");
    command_type(tmux, "/ape");
    tmux_expect("rlockd, *\n" TITLES "tape  *\n" NINE_LINES NINE_LINES "\n\nkeys with: ape_\n");
    command_type(tmux, "\x1b");
    tmux_expect("*\ndisk *\ntape *\nq quit  s sort: name  u force-unlock  / filter\n");
    command_type(tmux, "q");
    ck_assert_int_eq(command_wait(tmux), 0);
}
END_TEST

START_TEST(test_force_unlock)
{
    struct command *tmux = tmux_start();
    tmux_expect("*\ndisk *\ntape *");
    command_type(tmux, "\x1b[Bu");                                    /* one line down */
    static const char *const refusals[] = {"n", "N", "\r", " ", "q"}; /* all but y */
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
        tmux_expect("*\nForce-unlock tape? (y/N)\n");
        command_type(tmux, refusals[i]);
        tmux_expect("*\nq quit *");
        client_expect_nothing(top_holder);
        command_type(tmux, "u");
    }
    tmux_expect("*\nForce-unlock tape? (y/N)\n");
    command_type(tmux, "y");
    client_expect_notice(top_holder, "lost");
    (void)client_ask(top_holder, "unlock", "{'key':'tape'}"); /* the key stays locked until then */
    tmux_expect("*\ndisk *\ntape  * - (free)\n*\nrevoked the lock on tape\n");
    command_type(tmux, "u");
    tmux_expect("*\nForce-unlock tape? (y/N)\n");
    command_type(tmux, "y");
    tmux_expect("*\nnobody holds tape\n");
    command_type(tmux, "q");
    ck_assert_int_eq(command_wait(tmux), 0);
}
END_TEST

START_TEST(test_long_and_strange_keys)
{
    struct winsize size = {.ws_row = 8, .ws_col = 60};
    char key[301];
    memset(key, 'x', sizeof(key) - 1);
    key[sizeof(key) - 1] = '\0';
    client_lock(top_holder, key);
    client_lock(top_holder, "a\xe2\x80\xae漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字漢字");
    struct command *tmux = tmux_start(); /* it would count later grants */
    tmux_expect("*\na?漢字漢字漢字漢字漢…        0      0  *\n*\nxxxxxxxxxxxxxxxxxxxxx…       0 *");
    ck_assert_int_eq(ioctl(tmux->out_fd, TIOCSWINSZ, &size), 0);
    tmux_expect("rlockd, *\n"
                "KEY          WAITING GRANTS  LAST MINUTE   HELD HOLDER\n"
                "disk               3 *\na?漢*\ntape *\nxxxxxxxxxxx…       0 *\n\nq quit *\n");
    command_type(tmux, "q");
    ck_assert_int_eq(command_wait(tmux), 0);
}
END_TEST

START_TEST(test_daemon_that_goes_and_comes)
{
    struct command *tmux = tmux_start();
    tmux_expect("rlockd, up *: 2 held, *\ndisk *\ntape *");
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    tmux_expect("no daemon at *\ndisk *\ntape *");
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    tmux_expect("rlockd, up *: 0 held, *\ndisk * (free)\ntape * (free)\n*");
    command_type(tmux, "q");
    ck_assert_int_eq(command_wait(tmux), 0);
}
END_TEST

Suite *test_rlock_top_suite(void)
{
    Suite *suite = suite_create("rlock_top");
    TCase *tcase = scene_case(suite, "top", top_open);
    tcase_add_test(tcase, test_without_a_terminal);
    tcase_add_loop_test(tcase, test_ends, 0, 4);
    tcase_add_test(tcase, test_ctrl_z_and_fg);
    tcase_add_test(tcase, test_token);
    tcase_add_test(tcase, test_screen);
    tcase_add_test(tcase, test_force_unlock);
    tcase_add_test(tcase, test_long_and_strange_keys);
    tcase_add_test(tcase, test_daemon_that_goes_and_comes);
    return suite;
}
