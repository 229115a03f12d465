/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs test_dropped_packets.py. */

#include "tests/lib/real/command.h"

#include <check.h>

Suite *test_dropped_packets_suite(void);

START_TEST(test_with_a_socket_filter)
{
    command_expect_success((const char *[]){"python3", "-B", "-Wignore::ResourceWarning",
                                            "tests/system/servers/test_dropped_packets.py", NULL});
}
END_TEST

Suite *test_dropped_packets_suite(void)
{
    Suite *suite = suite_create("dropped_packets");
    TCase *tcase = tcase_create("dropped packets");
    tcase_add_test(tcase, test_with_a_socket_filter);
    suite_add_tcase(suite, tcase);
    return suite;
}
