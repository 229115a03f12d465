/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the lock is passed on at once when `rlock run` is killed. The clock of rlock and the
 * daemon stands still, so the test would hang if either of them waited for a deadline.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

Suite *test_rlock_speed_suite(void);

START_TEST(test_kill_9_of_rlock)
{
    struct command *run =
        rlock_start("run", "k", "sh", "-c",
                    "trap 'echo told; exit' TERM; echo up; while :; do sleep 0.01; done", NULL);
    struct client *waiter = scene_client();
    command_expect(run, "up");
    int id = client_ask_lock(waiter, "k");
    command_signal(run, SIGKILL);
    client_expect_result(waiter, id);
    command_expect(run, "told");
    ck_assert_int_eq(command_wait_signal(run), SIGKILL);
}
END_TEST

Suite *test_rlock_speed_suite(void)
{
    Suite *suite = suite_create("rlock_speed");
    TCase *tcase = scene_case(suite, "speed", scene_open_still_default);
    tcase_add_test(tcase, test_kill_9_of_rlock);
    return suite;
}
