/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the directory of host names: which name wins, its limits, and malformed text.
 */

#include "daemon/base/buf.h"
#include "daemon/base/host_names.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_host_names_suite(void);

#define A "aaaaaaaa-0000-8000-8000-000000000000"
#define B "bbbbbbbb-0000-8000-8000-000000000000"

static struct host_names names;

static void set_up(void)
{
    names = (struct host_names){0};
}

static void tear_down(void)
{
    host_names_deinit(&names);
}

static void hear(const char *text, enum host_names_source source)
{
    host_names_read(&names, text, strlen(text), source);
}

static void want(const char *member)
{
    host_names_want(&names, member, strlen(member));
}

static const char *numbered(int number, char ret[HOST_NAMES_INSTANCE_LEN + 1])
{
    snprintf(ret, HOST_NAMES_INSTANCE_LEN + 1, "%08x-0000-8000-8000-000000000000",
             (unsigned)number);
    return ret;
}

static void hear_numbered(int number)
{
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    char line[96];
    snprintf(line, sizeof(line), "%s host%d", numbered(number, instance), number);
    hear(line, HOST_NAMES_FIRST_HAND);
}

START_TEST(test_only_the_daemon_itself_changes_its_name)
{
    hear(A " old\n" B " b\n", HOST_NAMES_SECOND_HAND);
    hear(A " new\n", HOST_NAMES_FIRST_HAND);
    hear(A " old\n", HOST_NAMES_SECOND_HAND);
    ck_assert_str_eq(host_names_find(&names, A), "new");
    ck_assert_str_eq(host_names_find(&names, B), "b");

    hear(A " \n", HOST_NAMES_FIRST_HAND);
    hear(A " new\n", HOST_NAMES_SECOND_HAND);
    ck_assert_ptr_null(host_names_find(&names, A));
}
END_TEST

START_TEST(test_a_repeated_name_is_no_change)
{
    hear(A " a\n", HOST_NAMES_FIRST_HAND);
    ck_assert(names.is_changed);
    names.is_changed = false;
    hear(A " a\n", HOST_NAMES_FIRST_HAND);
    want(B " 30000");
    ck_assert(!names.is_changed);
}
END_TEST

START_TEST(test_malformed_lines_are_ignored)
{
    hear("\n\nothers x\n" A "\n" A "x y\nzaaaaaaa-0000-8000-8000-000000000000 z\n" B " b",
         HOST_NAMES_FIRST_HAND);
    struct buf text;
    buf_init(&text);
    host_names_write(&names, &text);
    buf_append(&text, "", 1);
    ck_assert_str_eq(buf_bytes(&text), B " b\n");
    buf_deinit(&text);
    ck_assert_ptr_null(host_names_find(&names, "others"));
}
END_TEST

START_TEST(test_a_long_name_is_cut)
{
    char line[256] = A " ";
    memset(line + strlen(line), 'x', 200);
    hear(line, HOST_NAMES_FIRST_HAND);
    ck_assert_uint_eq(strlen(host_names_find(&names, A)), HOST_NAMES_HOST_MAX);
}
END_TEST

START_TEST(test_only_missing_names_are_wanted)
{
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    hear(A " \n", HOST_NAMES_FIRST_HAND);
    ck_assert(host_names_is_stranger(&names, B));
    want(A " 30000");
    want(B " 30000");
    want("unseen 30000 old");
    ck_assert(!host_names_is_stranger(&names, B));
    ck_assert(host_names_pop_wanted(&names, instance));
    ck_assert_str_eq(instance, B);
    ck_assert(!host_names_pop_wanted(&names, instance));

    want(B " 30000");
    hear(B " b\n", HOST_NAMES_SECOND_HAND);
    ck_assert(!host_names_pop_wanted(&names, instance));
}
END_TEST

START_TEST(test_former_daemons)
{
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    hear("former " A "\n" A " db\n" B " db\nformer " B "\nformer \n", HOST_NAMES_SECOND_HAND);
    struct buf text;
    buf_init(&text);
    host_names_write(&names, &text);
    buf_append(&text, "", 1);
    ck_assert_str_eq(buf_bytes(&text), A " db\n" B " db\nformer " B "\n");
    buf_deinit(&text);

    ck_assert(host_names_pop_namesake(&names, "db", instance));
    ck_assert_str_eq(instance, A);
    ck_assert(!host_names_pop_namesake(&names, "db", instance));
    ck_assert(host_names_is_former(&names, B) && !host_names_has_heard_from(&names, "db"));
    hear(B " db\n", HOST_NAMES_FIRST_HAND);
    ck_assert(!host_names_is_former(&names, B) && host_names_has_heard_from(&names, "db"));
}
END_TEST

/* A daemon that is still on the list outlives any number of daemons that have come and gone. */
START_TEST(test_limits)
{
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    hear(A " a\n", HOST_NAMES_FIRST_HAND);
    for (int number = 0; number < HOST_NAMES_MAX; number++) {
        hear_numbered(number);
        want(A " 30000");
    }
    ck_assert_ptr_null(host_names_find(&names, numbered(0, instance)));
    ck_assert_str_eq(host_names_find(&names, numbered(1, instance)), "host1");

    struct buf text;
    buf_init(&text);
    host_names_write(&names, &text);
    ck_assert_uint_le(text.len, HOST_NAMES_TEXT_MAX);
    host_names_deinit(&names);
    host_names_read(&names, buf_bytes(&text), text.len, HOST_NAMES_SECOND_HAND);
    buf_deinit(&text);
    ck_assert_str_eq(host_names_find(&names, A), "a");
    ck_assert_ptr_nonnull(host_names_find(&names, numbered(HOST_NAMES_MAX - 2000, instance)));
    ck_assert_ptr_null(host_names_find(&names, numbered(1, instance)));
}
END_TEST

Suite *test_host_names_suite(void)
{
    Suite *suite = suite_create("host_names");
    TCase *tcase = tcase_create("host_names");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_only_the_daemon_itself_changes_its_name);
    tcase_add_test(tcase, test_a_repeated_name_is_no_change);
    tcase_add_test(tcase, test_malformed_lines_are_ignored);
    tcase_add_test(tcase, test_a_long_name_is_cut);
    tcase_add_test(tcase, test_only_missing_names_are_wanted);
    tcase_add_test(tcase, test_former_daemons);
    tcase_add_test(tcase, test_limits);
    suite_add_tcase(suite, tcase);
    return suite;
}
