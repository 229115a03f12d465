/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the id of a refused line is found, and is never one that the line does not have.
 */

#include "proto/wire/bad_line.h"

#include <check.h>
#include <stdlib.h>

Suite *test_bad_line_suite(void);

static const struct {
    const char *line, *id; /* id "": none */
} bad_lines[] = {
    {"{\"id\":123,\"params\":{\"key\":\"\xff\"}}", "123"},
    {" { \"id\" : -5 , NaN", "-5"},
    {"{\"id\":0}x", "0"},
    {"{\"id\":\"a b\",]", "\"a b\""},
    {"{\"params\":{\"id\":1,\"a\":[NaN]},\"id\":2}", "2"},
    {"{\"method\":\"id\",\"note\":\"\\\",\\\"id\\\":1,\",\"id\":3,", "3"},
    {"{\"id\":007,", ""},
    {"{\"id\":1.5,", ""},
    {"{\"id\":-,", ""},
    {"{\"id\":\"\xff\",", ""},
    {"{\"id\":\"a\\\"b\",", ""},
    {"{\"id\":true,", ""},
    {"[{\"id\":1,", ""},
    {"{},\"id\":1,", ""},
    {"\"id\":1,", ""},
};

/* Each beginning is in memory of its own size, so that a sanitizer sees a read past its end. */
START_TEST(test_a_line_and_its_beginnings)
{
    const char *line = bad_lines[_i].line, *expected = bad_lines[_i].id;
    for (size_t len = 1; len <= strlen(line); len++) {
        char *begun = malloc(len);
        ck_assert_ptr_nonnull(begun);
        struct rpc_id id = bad_line_find_id(memcpy(begun, line, len), len);
        if (id.text != NULL || len == strlen(line)) {
            ck_assert_uint_eq(id.len, strlen(expected));
            ck_assert(id.text == NULL || memcmp(id.text, expected, id.len) == 0);
        }
        free(begun);
    }
}
END_TEST

Suite *test_bad_line_suite(void)
{
    Suite *suite = suite_create("bad_line");
    TCase *tcase = tcase_create("bad_line");
    tcase_add_loop_test(tcase, test_a_line_and_its_beginnings, 0,
                        sizeof(bad_lines) / sizeof(bad_lines[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
