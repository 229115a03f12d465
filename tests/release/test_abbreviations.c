/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Tests that no new flag of rlock can change the meaning of a released abbreviation. */

#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

Suite *test_abbreviations_suite(void);

START_TEST(test_new_flags_have_the_present_version)
{
    skip_unless_program("python3");
    struct command *command =
        command_start((const char *[]){"python3", "tests/release/released/flags.py", NULL});
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    ck_assert_msg(command_wait(command) == 0, "%.3000s", said);
    free(said);
}
END_TEST

Suite *test_abbreviations_suite(void)
{
    Suite *suite = suite_create("abbreviations");
    TCase *tcase = tcase_create("abbreviations");
    tcase_add_test(tcase, test_new_flags_have_the_present_version);
    suite_add_tcase(suite, tcase);
    return suite;
}
