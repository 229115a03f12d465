/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the module for Node.js, if node is installed.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <string.h>

Suite *test_node_suite(void);

static const char *const node_tests[] = {
    "tests/libraries/node/test_rlock.mjs",     "tests/libraries/node/test_outages.mjs",
    "tests/libraries/node/test_pauses.mjs",    "tests/libraries/node/test_load.mjs",
    "tests/libraries/node/test_clocks.mjs",    "tests/libraries/node/test_package.mjs",
    "tests/libraries/node/test_double.mjs",    "tests/libraries/node/test_double_and_daemon.mjs",
    "tests/libraries/node/test_arguments.mjs", "tests/libraries/node/test_blocked_output.mjs",
    "tests/libraries/node/test_errors.mjs",    "tests/libraries/node/test_readme.mjs",
    "tests/libraries/node/test_jobs.mjs",      "tests/libraries/node/test_closing.mjs",
};

START_TEST(test_node)
{
    skip_unless_program("node");
    guest_run((const char *[]){"node", node_tests[_i], NULL});
}
END_TEST

START_TEST(test_virtual_time)
{
    skip_unless_program("node");
    guest_run((const char *[]){"node", "tests/libraries/node/test_virtual_time.mjs", NULL});
}
END_TEST

/* Like guest_open_with_clock(), but a daemon that is started later gets the clock, too. */
static void open_with_lasting_clock(void)
{
    job_set_noon();
    scene.clock = shifted_clock_begin();
    scene_open("timeout = 1m\n");
}

START_TEST(test_restarts)
{
    skip_unless_program("node");
    guest_run((const char *[]){"env", "-u", "LD_PRELOAD", "node",
                               "tests/libraries/node/test_restarts.mjs", NULL});
}
END_TEST

static void open_at_noon(void)
{
    job_set_noon();
    scene_open_default();
}

Suite *test_node_suite(void)
{
    Suite *suite = suite_create("node");
    for (int i = 0; i < (int)(sizeof(node_tests) / sizeof(node_tests[0])); i++) {
        TCase *file = scene_case(suite, basename(node_tests[i]), open_at_noon);
        tcase_add_loop_test(file, test_node, i, i + 1);
    }
    TCase *tcase = scene_case(suite, "virtual_time", guest_open_with_clock);
    tcase_add_test(tcase, test_virtual_time);
    tcase = scene_case(suite, "restarts", open_with_lasting_clock);
    tcase_add_test(tcase, test_restarts);
    return suite;
}
