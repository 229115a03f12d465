/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the module for Node.js, if node is installed.
 */

#include "tests/lib/command.h"
#include "tests/lib/guest.h"
#include "tests/lib/scene.h"

Suite *test_node_suite(void);

static const char *const node_tests[] = {
    "tests/node/test_rlock.mjs",
    "tests/node/test_outages.mjs",
    "tests/node/test_pauses.mjs",
    "tests/node/test_load.mjs",
};

START_TEST(test_node)
{
    if (command_is_there("node")) {
        guest_run((const char *[]){"node", node_tests[_i], NULL});
    }
}
END_TEST

Suite *test_node_suite(void)
{
    Suite *suite = suite_create("node");
    TCase *tcase = scene_case(suite, "node", guest_open);
    tcase_add_loop_test(tcase, test_node, 0, sizeof(node_tests) / sizeof(node_tests[0]));
    return suite;
}
