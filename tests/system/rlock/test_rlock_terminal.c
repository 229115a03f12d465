/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests rlock in a terminal, under a shell with job control: keys are typed and the screen is read.
 *
 * The terminal echoes the typed keys, so commands are written in such a way that their output never
 * appears in their own line: u''p prints up.
 */

#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/ioctl.h>
#include <unistd.h>

Suite *test_rlock_terminal_suite(void);

#define CTRL_C "\x03"
#define CTRL_D "\x04"
#define CTRL_Z "\x1a"
#define CTRL_BACKSLASH "\x1c"

/* A loop, because a shell may miss a signal that comes just before it starts a program and waits
 * for it. */
#define TERMINAL_LOOP "\"echo u''p; while :; do sleep 0.01; done\""

static void terminal_exit(struct command *shell)
{
    command_type(shell, "exit 0\n");
    ck_assert_int_eq(command_wait(shell), 0);
}

static void terminal_expect_free(void)
{
    struct client *client = scene_client();
    client_call(client, "try_lock", "{'key':'k'}");
    client_close(client);
}

START_TEST(test_keys_that_end)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k sh -c " TERMINAL_LOOP "\n");
    command_expect(shell, "up\r\n");
    command_type(shell, CTRL_C);
    command_expect_status(shell, 130);
    terminal_expect_free();
    command_type(shell, "rlock run k sh -c " TERMINAL_LOOP "\n");
    command_expect(shell, "up\r\n");
    command_type(shell, CTRL_BACKSLASH);
    command_expect_status(shell, 131);
    terminal_exit(shell);
}
END_TEST

/* When the command reads the terminal, it gets it, and Ctrl-C reaches it directly. */
START_TEST(test_ctrl_c_to_a_reader)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k cat\n");
    command_type(shell, "one\n");
    command_expect(shell, "one\r\none\r\n");
    command_type(shell, CTRL_C);
    command_expect_status(shell, 130);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_ctrl_c_while_waiting)
{
    struct command *shell = command_start_shell();
    client_lock(scene_client(), "k");
    command_type(shell, "rlock run k true\n");
    AWAIT(scene_stat("claims_waiting") == 1);
    command_type(shell, CTRL_C);
    command_expect_status(shell, 130);
    AWAIT(scene_stat("claims_waiting") == 0);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_reading_the_terminal)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k sh -c 'read -r a; read -r b; echo \"$b-$a\"'\n");
    command_type(shell, "one\ntwo\n");
    command_expect(shell, "two-one\r\n");
    command_expect_status(shell, 0);
    /* The same for a command that changes the terminal's settings, as for a password. */
    command_type(shell, "rlock run k bash -c 'read -rsp \"na\"\"me? \" a; echo; echo \"[$a]\"'\n");
    command_expect(shell, "name? ");
    command_type(shell, "secret\n");
    command_expect(shell, "\r\n[secret]\r\n");
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_ctrl_z_and_fg)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k cat\n");
    command_type(shell, "one\n");
    command_expect(shell, "one\r\none\r\n");
    for (int i = 0; i < 2; i++) {
        command_type(shell, CTRL_Z);
        command_expect(shell, "Stopped");
        command_expect(shell, "ready> ");
        command_type(shell, "fg\n");
        command_expect(shell, "rlock run k cat\r\n");
        command_type(shell, "more\n");
        command_expect(shell, "more\r\nmore\r\n");
    }
    command_type(shell, CTRL_D);
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_ctrl_z_stops_one_that_does_not_read)
{
    struct command *shell = command_start_shell();
    /* Not sh: some start programs with vfork(), and cannot be stopped at times. */
    command_type(shell, "rlock run k bash -c " TERMINAL_LOOP "\n");
    command_expect(shell, "up\r\n");
    command_type(shell, CTRL_Z);
    command_expect(shell, "Stopped");
    command_expect(shell, "ready> ");
    command_type(shell, "bg\n");
    command_expect(shell, "ready> ");
    command_type(shell, "kill %1; wait %1\n");
    command_expect_status(shell, 143);
    terminal_expect_free();
    terminal_exit(shell);
}
END_TEST

START_TEST(test_reader_in_the_background)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k cat &\n");
    AWAIT(scene_stat("leases_held") == 1);
    do { /* bash reports jobs when it prompts */
        command_type(shell, "jobs; echo do''ne\n");
        command_expect(shell, "done\r\n");
        command_type(shell, "jobs -s | wc -l; echo ag''ain\n");
        command_expect(shell, "echo ag''ain\r\n");
    } while (strtol(command_line(shell), NULL, 10) == 0);
    command_expect(shell, "again\r\n");
    /* after all reports of bash, which contain the command, too */
    command_expect(shell, "ready> ");
    command_type(shell, "fg\n");
    command_expect(shell, "rlock run k cat\r\n");
    command_type(shell, "one\n");
    command_expect(shell, "one\r\none\r\n");
    command_type(shell, CTRL_D);
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

/* rlock asks about the lock before the command goes on. */
START_TEST(test_lock_lost_while_stopped)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k cat\n");
    command_type(shell, "one\n");
    command_expect(shell, "one\r\none\r\n");
    command_type(shell, CTRL_Z);
    command_expect(shell, "Stopped");
    command_expect(shell, "ready> ");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    command_type(shell, "fg\n");
    command_expect(shell, "lost k");
    command_expect_status(shell, 75);
    terminal_exit(shell);
}
END_TEST

/* The job waits for the lock, and gets and loses it while it is stopped. */
START_TEST(test_lock_lost_before_the_command_began)
{
    struct command *shell = command_start_shell();
    struct client *holder = scene_client();
    client_lock(holder, "k");
    command_type(shell, "rlock run k echo ra''n\n");
    AWAIT(scene_stat("claims_waiting") == 1);
    command_type(shell, CTRL_Z);
    command_expect(shell, "Stopped");
    command_expect(shell, "ready> ");
    client_call(holder, "unlock", "{'key':'k'}");
    AWAIT(scene_stat("claims_waiting") == 0);
    client_call(holder, "force_unlock", "{'key':'k'}");
    command_type(shell, "fg\n");
    command_expect(shell, "rlock: cannot acquire \"k\": the lock was granted, but ended");
    command_expect_status(shell, 75);
    terminal_exit(shell);
}
END_TEST

static void terminal_open_with_clock(void)
{
    scene_open_with_clock(scene_open, "");
}

static int64_t terminal_remaining_ms(struct client *client)
{
    const json_t *lock = client_call(client, "inspect", "{'key':'k'}");
    return member_int(json_object_get(lock, "lease"), "remaining_ms");
}

/* If the daemon went on renewing, the lock is still held after a stop that was longer than the
 * ttl. */
START_TEST(test_lock_kept_while_stopped)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(scene_now_ms());
    struct command *shell = command_start_shell();
    struct client *client = scene_client();
    command_type(shell, "rlock run -t 1h k cat\n");
    command_type(shell, "one\n");
    command_expect(shell, "one\r\none\r\n");
    command_type(shell, CTRL_Z);
    command_expect(shell, "Stopped");
    command_expect(shell, "ready> ");
    for (int i = 0; i < 5; i++) {
        scene_pass_ms(20 * 60000);
        AWAIT(terminal_remaining_ms(client) > 50 * 60000);
    }
    shifted_clock_pass_until(rlock_clock, scene_now_ms());
    command_type(shell, "fg\n");
    command_expect(shell, "rlock run -t 1h k cat\r\n");
    command_type(shell, "two\n" CTRL_D);
    command_expect(shell, "two\r\ntwo\r\n");
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_nothing_of_the_terminal_is_inherited)
{
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k sh -c 'ls /proc/self/fd | tr \"\\n\" .; echo'\n");
    command_expect(shell, "0.1.2.3.\r\n"); /* the last is the directory */
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_pipelines_and_scripts)
{
    struct command *shell = command_start_shell();
    /* The program at the end of a pipeline keeps the terminal. */
    command_type(shell,
                 "rlock run k echo u''p | sh -c 'cat; read -r a </dev/tty; echo \"[$a]\"'\n");
    command_expect(shell, "up\r\n");
    command_type(shell, "key\n");
    command_expect(shell, "[key]\r\n");
    /* A script that reads the terminal after the command has read it. */
    command_type(shell, "sh -c 'rlock run k head -n 1; read -r a; echo \"[$a]\"'\n");
    command_type(shell, "first\n");
    command_expect(shell, "first\r\n"); /* the terminal's echo, and the command */
    command_expect(shell, "first\r\n");
    command_type(shell, "second\n");
    command_expect(shell, "[second]\r\n");
    /* Ctrl-C ends a whole script, not only the command in it. */
    command_type(shell, "sh -c 'rlock run k sh -c " TERMINAL_LOOP "; sleep 600'\n");
    command_expect(shell, "up\r\n");
    command_type(shell, CTRL_C);
    command_expect_status(shell, 130);
    terminal_exit(shell);
}
END_TEST

START_TEST(test_window_size)
{
    struct winsize size = {.ws_row = 33, .ws_col = 99};
    struct command *shell = command_start_shell();
    command_type(shell, "rlock run k bash -c 'trap \"stty size; exit\" WINCH; echo u\"\"p; while "
                        ":; do sleep 0.01; done'\n");
    command_expect(shell, "up\r\n");
    ck_assert_int_eq(ioctl(shell->out_fd, TIOCSWINSZ, &size), 0);
    command_expect(shell, "33 99\r\n");
    command_expect_status(shell, 0);
    terminal_exit(shell);
}
END_TEST

/* Without a shell, nobody could continue a stopped job. */
START_TEST(test_first_of_a_session)
{
    const char *argv[] = {rlock_program(), "run", "k", "cat", NULL};
    struct command *run;
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    run = command_start_on_terminal(argv);
    command_type(run, "one\n");
    command_expect(run, "one\r\none\r\n");
    command_type(run, CTRL_Z "two\n");
    command_expect(run, "two\r\n");
    command_expect(run, "two\r\n");
    command_type(run, CTRL_C);
    ck_assert_int_eq(command_wait(run), 130);
}
END_TEST

START_TEST(test_who_is_waited_for)
{
    struct client *first = scene_client(), *second = scene_client();
    struct command *shell = command_start_shell();
    char wanted[128];
    client_call(first, "lock", "{'key':'k','note':'first\\u001b[31m'}");
    client_ask_lock(second, "k");
    command_type(shell, "rlock run k echo u''p\n");
    snprintf(wanted, sizeof(wanted), "waiting for k, held by pid %d", (int)getpid());
    command_expect(shell, wanted);
    command_expect(shell, "[first?[31m]"); /* no text of others may move the cursor */
    client_call(first, "unlock", "{'key':'k'}");
    command_expect(shell, wanted); /* the holder has changed: another note */
    ck_assert_ptr_null(strstr(command_line(shell), "first"));
    client_close(second);
    command_expect(shell, "up\r\n");
    terminal_exit(shell);
}
END_TEST

Suite *test_rlock_terminal_suite(void)
{
    Suite *suite = suite_create("rlock_terminal");
    TCase *tcase = scene_case(suite, "terminal", scene_open_default);
    tcase_add_test(tcase, test_keys_that_end);
    tcase_add_test(tcase, test_ctrl_c_to_a_reader);
    tcase_add_test(tcase, test_ctrl_c_while_waiting);
    tcase_add_test(tcase, test_reading_the_terminal);
    tcase_add_test(tcase, test_ctrl_z_and_fg);
    tcase_add_test(tcase, test_ctrl_z_stops_one_that_does_not_read);
    tcase_add_test(tcase, test_reader_in_the_background);
    tcase_add_test(tcase, test_lock_lost_while_stopped);
    tcase_add_test(tcase, test_lock_lost_before_the_command_began);
    tcase_add_test(tcase, test_nothing_of_the_terminal_is_inherited);
    tcase_add_test(tcase, test_pipelines_and_scripts);
    tcase_add_test(tcase, test_window_size);
    tcase_add_test(tcase, test_first_of_a_session);
    tcase_add_test(tcase, test_who_is_waited_for);
    tcase = scene_case(suite, "with_clock", terminal_open_with_clock);
    tcase_add_test(tcase, test_lock_kept_while_stopped);
    return suite;
}
