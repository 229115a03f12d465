/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Tests the rlock of `make static` in a root directory that has only itself and the socket. */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_static_suite(void);

/* Begins a line of shell. The namespace lets any user change the root. */
#define IN_ROOT "exec unshare --map-root-user --root=\"$ROOT\" "

static struct command *static_start(const char *line)
{
    return command_start((const char *[]){"sh", "-euc", line, NULL});
}

static void static_open(void)
{
    char root[SCRATCH_PATH_CAP];
    skip_if_instrumented();
    if (system("unshare --map-root-user --pid --fork true 2>/dev/null") != 0) {
        skip_for_lack_of("a user namespace");
    }
    setenv("RLOCK_BUILD", "build", 0);
    if (system("test -e \"$RLOCK_BUILD/static/rlock\"") != 0) {
        skip_for_packages("libjansson-dev libncurses-dev"); /* for their static libraries */
    }
    scene_open_default();
    setenv("ROOT", scratch_path(root, "root"), 1);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    ck_assert_int_eq(system("mkdir $ROOT && cp \"$RLOCK_BUILD/static/rlock\" $ROOT &&"
                            "ln $RLOCK_SOCKET $ROOT/socket"),
                     0);
    setenv("RLOCK_SOCKET", "/socket", 1);
}

/* Runs a line of shell, which must end with that status. The caller frees the output. */
static char *static_says(int status, const char *line)
{
    struct command *command = static_start(line);
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    ck_assert_msg(command_wait(command) == status, "%s: %s", line, said);
    return said;
}

static void static_expect(int status, const char *line, const char *text)
{
    char *said = static_says(status, line);
    ck_assert_msg(strstr(said, text) != NULL, "%s: no \"%s\" in: %s", line, text, said);
    free(said);
}

START_TEST(test_run_holds_the_lock_and_passes_signals)
{
    struct command *run = static_start(IN_ROOT "/rlock run k /rlock watch k");
    ck_assert_ptr_nonnull(command_line(run));
    static_expect(7, IN_ROOT "/rlock run -n -E 7 k /rlock --version", "");
    command_signal(run, SIGUSR1);
    ck_assert_int_eq(command_wait(run), 128 + SIGUSR1);
    static_expect(0, IN_ROOT "/rlock run k /rlock --version", "rlock ");
}
END_TEST

/* Local midnight is at 18:30 UTC. */
START_TEST(test_once_per_follows_the_time_zone)
{
    static const char end_minute[] =
        "local at = redis.call('TIME')[1] + redis.call('PTTL', 'k') / 1000 "
        "return math.floor(at / 60 + 1) % 1440";
    static_expect(0, "export TZ=IST-5:30;" IN_ROOT "/rlock run --once-per 1d k /rlock list",
                  "\nk ");
    ck_assert_int_eq(probe_do(scene.probe, "EVAL %s 0", end_minute), 18 * 60 + 30);
}
END_TEST

START_TEST(test_run_as_the_first_process)
{
    static_expect(0, IN_ROOT "--pid --kill-child /rlock run job /rlock list", "\njob ");
    static_expect(64, IN_ROOT "--pid --kill-child /rlock run job /rlock --nonsense", "--nonsense");
    static_expect(127, "unset SHELL;" IN_ROOT "--pid --kill-child /rlock run job -c true",
                  "cannot run \"/bin/sh\"");
}
END_TEST

START_TEST(test_ctrl_c_ends_the_first_process)
{
    static const char *const lines[] = {IN_ROOT "--pid --kill-child /rlock watch k",
                                        IN_ROOT "--pid --kill-child /rlock run k /rlock watch k"};
    struct command *rlock =
        command_start_on_terminal((const char *[]){"sh", "-c", lines[_i], NULL});
    ck_assert_ptr_nonnull(command_line(rlock));
    command_type(rlock, "\x03");
    ck_assert_int_eq(command_wait(rlock), 128 + SIGINT);
}
END_TEST

START_TEST(test_users_come_from_the_file_alone)
{
    char number[32];
    (void)client_lock(scene_client(), "k");
    snprintf(number, sizeof(number), " %d ", (int)geteuid());
    static_expect(0, IN_ROOT "/rlock list", number);
    static_expect(0,
                  "mkdir $ROOT/etc; echo 'passwd: sss' > $ROOT/etc/nsswitch.conf;"
                  "printf 'nonsense\\nalice:x:%d:0::/:\\n' $(id -u) > $ROOT/etc/passwd;" IN_ROOT
                  "/rlock list",
                  " alice ");
}
END_TEST

/* Each of these keys is six columns wide. The last one has a combining accent. */
START_TEST(test_columns_without_locales)
{
    static const char *const keys[] = {"abcdef", "日本語", "🔒lock", "cafe\xcc\x81-1"};
    size_t paddings[4];
    for (size_t i = 0; i < 4; i++) {
        (void)client_lock(scene_client(), keys[i]);
    }
    char *said = static_says(0, IN_ROOT "/rlock list");
    for (size_t i = 0; i < 4; i++) {
        const char *key = strstr(said, keys[i]);
        ck_assert_ptr_nonnull(key);
        paddings[i] = strspn(key + strlen(keys[i]), " ");
        ck_assert_msg(paddings[i] == paddings[0], "%s", said);
    }
    free(said);
}
END_TEST

START_TEST(test_top_needs_only_terminfo)
{
    const char *argv[] = {"sh", "-euc", IN_ROOT "/rlock top", NULL};
    (void)client_lock(scene_client(), "é日本🔒");
    setenv("TERM", "xterm", 1);
    setenv("TERMINFO", "/terminfo", 1);
    struct command *top = command_start_on_terminal(argv);
    command_expect(top, "no terminfo entry");
    ck_assert_int_eq(command_wait(top), 64);

    free(static_says(0, "unset TERMINFO; infocmp | tic -o $ROOT/terminfo -"));
    top = command_start_on_terminal(argv);
    command_expect(top, "é日本🔒");
    command_type(top, "q");
    ck_assert_int_eq(command_wait(top), 0);
}
END_TEST

Suite *test_rlock_static_suite(void)
{
    Suite *suite = suite_create("rlock_static");
    TCase *tcase = scene_case(suite, "empty_root", static_open);
    tcase_add_test(tcase, test_run_holds_the_lock_and_passes_signals);
    tcase_add_test(tcase, test_once_per_follows_the_time_zone);
    tcase_add_test(tcase, test_run_as_the_first_process);
    tcase_add_loop_test(tcase, test_ctrl_c_ends_the_first_process, 0, 2);
    tcase_add_test(tcase, test_users_come_from_the_file_alone);
    tcase_add_test(tcase, test_columns_without_locales);
    tcase_add_test(tcase, test_top_needs_only_terminfo);
    return suite;
}
