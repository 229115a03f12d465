/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that SIGCONT does not keep a program from exiting. In a build with AddressSanitizer, that
 * depends on lib/leak_check.c.
 */

#include "tests/lib/await.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <check.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

Suite *test_leak_check_suite(void);

enum { N_STARTS = 20 };

/* On one processor, the test often runs between the leak check's SIGSTOP and its delivery. */
static void use_one_processor(void)
{
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    ck_assert_int_eq(sched_setaffinity(0, sizeof(one), &one), 0);
}

static bool has_exited(const struct command *command)
{
    siginfo_t info = {0};
    return waitid(P_PID, command->pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
}

START_TEST(test_program_exits_in_spite_of_sigcont)
{
    char rlockd[PATH_MAX];
    snprintf(rlockd, sizeof(rlockd), "%sd", rlock_program());
    const char *const rows[][5] = {
        {rlockd, "--version"},
        {rlock_program(), "--version"},
        {rlock_program(), "run", "k", "true"}, /* blocks SIGCONT */
    };
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    use_one_processor();
    for (int i = 0; i < N_STARTS; i++) {
        struct command *command = command_start(rows[_i]);
        int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
        while (!has_exited(command) && await_now_ms() < end_ms) {
            (void)kill(command->pid, SIGCONT); /* no ck_assert, which writes to a file each time */
            sched_yield();
        }
        ck_assert_int_eq(command_wait(command), 0);
    }
}
END_TEST

Suite *test_leak_check_suite(void)
{
    Suite *suite = suite_create("leak_check");
    TCase *tcase = scene_case(suite, "leak_check", scene_open_default);
    tcase_add_loop_test(tcase, test_program_exits_in_spite_of_sigcont, 0, 3);
    return suite;
}
