/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the arguments of the module for Node.js, if node is installed.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"
#include "tests/lib/skip.h"

Suite *test_node_arguments_suite(void);

START_TEST(test_node_arguments)
{
    skip_unless_program("node");
    guest_run((const char *[]){"node", "tests/libraries/node/test_arguments.mjs", NULL});
}
END_TEST

Suite *test_node_arguments_suite(void)
{
    Suite *suite = suite_create("node arguments");
    TCase *tcase = scene_case(suite, "node arguments", scene_open_default);
    tcase_add_test(tcase, test_node_arguments);
    return suite;
}
