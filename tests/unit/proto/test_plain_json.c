/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the quick reader of plain JSON: it returns the same as jansson, or nothing.
 */

#include "proto/wire/plain_json.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define LOCK                                                                       \
    "{\"jsonrpc\":\"2.0\",\"id\":7,\"method\":\"lock\",\"params\":{\"key\":\"a/b " \
    "c~\",\"ttl_ms\":500}}"

Suite *test_plain_json_suite(void);

static const char *const plain_texts[] = {
    LOCK,
    "[" LOCK "," LOCK "]",
    " { \"a\" : [ 1 , -2 ] , \"b\" : { } , \"\" : [ ] }\r\n",
    "[true,false,null,0,-0,999999999999999999,-999999999999999999,\"\",\"'\"]",
    "[[[[[[[1]]]]]]]",
    "7",
    "\"7\"",
    "\"\x7f\"",
};

/* Some of these are valid JSON. */
static const char *const other_texts[] = {
    "",
    " ",
    "{",
    "[",
    "[1,]",
    "[,1]",
    "[1 2]",
    "{\"a\"}",
    "{\"a\":}",
    "{\"a\":1,}",
    "{a:1}",
    "{\"a\":1 \"b\":2}",
    "{\"a\":1,\"a\":2}",
    "{\"a name that is longer than any name of ours\":1}",
    "[[[[[[[[[1]]]]]]]]]",
    "1.0",
    "1e3",
    "01",
    "-",
    "+1",
    "1000000000000000000",
    "99999999999999999999",
    "[1234567890123456789]",
    "\"\\u0041\"",
    "\"\xc3\xa4\"",
    "\"\t\"",
    "\"a",
    "truth",
    "tru",
    "nil",
    "1 1",
    "{}}",
};

START_TEST(plain_text_is_read)
{
    const char *text = plain_texts[_i];
    json_t *read = plain_json_load(text, strlen(text));
    json_t *same = json_loads(text, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, NULL);
    ck_assert_ptr_nonnull(read);
    ck_assert(json_equal(read, same));
    json_decref(read);
    json_decref(same);
}
END_TEST

START_TEST(other_text_is_left)
{
    ck_assert_ptr_null(plain_json_load(other_texts[_i], strlen(other_texts[_i])));
}
END_TEST

/* Nothing behind the end is read: a sanitizer would notice. */
START_TEST(text_that_is_cut_off)
{
    for (size_t len = 0; len < sizeof(LOCK) - 1; len++) {
        char *text = malloc(len + (len == 0));
        ck_assert_ptr_nonnull(text);
        memcpy(text, LOCK, len);
        ck_assert_ptr_null(plain_json_load(text, len));
        free(text);
    }
}
END_TEST

START_TEST(a_nul_is_not_plain)
{
    ck_assert_ptr_null(plain_json_load("1\0", 2));
    ck_assert_ptr_null(plain_json_load("\"\0\"", 3));
    ck_assert_ptr_null(plain_json_load("[\0]", 3));
}
END_TEST

Suite *test_plain_json_suite(void)
{
    Suite *suite = suite_create("plain_json");
    TCase *tcase = tcase_create("plain_json");
    tcase_add_loop_test(tcase, plain_text_is_read, 0, COUNT(plain_texts));
    tcase_add_loop_test(tcase, other_text_is_left, 0, COUNT(other_texts));
    tcase_add_test(tcase, text_that_is_cut_off);
    tcase_add_test(tcase, a_nul_is_not_plain);
    suite_add_tcase(suite, tcase);
    return suite;
}
