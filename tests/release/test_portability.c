/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs the quick checks of tests/release/portability/, which need no other system than this one. */

#include "tests/lib/await.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdlib.h>
#include <string.h>

Suite *test_portability_suite(void);

static void portability_check(const char *line)
{
    skip_if_instrumented();
    setenv("RLOCK_BUILD", "build", 0);
    struct command *command = command_start((const char *[]){"sh", "-euc", line, NULL});
    command->silence_ms_max = 5 * AWAIT_MS_MAX; /* it might compile */
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    ck_assert_msg(command_wait(command) == 0, "%.2000s", said);
    free(said);
}

START_TEST(test_command_and_library_compile_with_musl)
{
    if (system("command -v musl-gcc >/dev/null") != 0) {
        skip_for_packages("musl-tools");
    }
    portability_check("MAKEFLAGS= make -s BUILD=\"$RLOCK_BUILD\" musl-syntax");
}
END_TEST

START_TEST(test_no_function_is_newer_than_glibc_2_28)
{
    portability_check("tests/release/portability/glibc_symbols.sh \"$RLOCK_BUILD\"");
}
END_TEST

/* Events and socket addresses are often initialized through a smaller member of their union. */
START_TEST(test_initializer_zeroes_the_whole_union)
{
    for (int round = 0; round < 2; round++) { /* the second round finds the bytes of the first */
        volatile union {
            char first;
            char bytes[64];
        } value = {.first = 1};
        ck_assert_int_eq(value.bytes[sizeof(value) - 1], 0);
        value.bytes[sizeof(value) - 1] = 1;
    }
}
END_TEST

Suite *test_portability_suite(void)
{
    Suite *suite = suite_create("portability");
    TCase *tcase = tcase_create("portability");
    tcase_set_timeout(tcase, 600);
    tcase_add_test(tcase, test_command_and_library_compile_with_musl);
    tcase_add_test(tcase, test_no_function_is_newer_than_glibc_2_28);
    tcase_add_test(tcase, test_initializer_zeroes_the_whole_union);
    suite_add_tcase(suite, tcase);
    return suite;
}
