/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how messages are written and read for daemons of version 0.1.0.
 */

#include "daemon/base/buf.h"
#include "daemon/hosts/v0_1_messages.h"

#include <check.h>
#include <string.h>

Suite *test_v0_1_messages_suite(void);

#define OLD_INSTANCE "22222222-2222-4222-8222-222222222222"
#define NEW_INSTANCE "22222222-2222-8222-8222-222222222222"
#define TOKEN "0123456789abcdef0123456789abcdef"
#define CALL(method, params)                                                  \
    "{\"jsonrpc\":\"2.0\",\"id\":\"" NEW_INSTANCE " 7\",\"method\":\"" method \
    "\",\"params\":" params "}"
#define UNLOCK CALL("unlock", "{\"key\":\"k\",\"token\":\"" TOKEN "." OLD_INSTANCE "\"}")
#define REPLY "{\"jsonrpc\":\"2.0\",\"id\":\"" OLD_INSTANCE " 7 99\",\"result\":{\"a\":\"} \"}}"

static const struct {
    const char *today, *released; /* NULL: they are written alike */
} rows[] = {
    {"ask " CALL("holder", "{\"key\":\"a \\\"b\\\" ä\"}"), "\"" NEW_INSTANCE " 7\" a \"b\" ä"},
    {"ask " UNLOCK, TOKEN " " UNLOCK},
    {"answer 123 " REPLY, REPLY " 123"},
    {"ask " CALL("weather", "{}"), NULL},
};
enum { N_ROWS = sizeof(rows) / sizeof(rows[0]) };

START_TEST(test_both_ways)
{
    const char *today = rows[_i].today, *released = rows[_i].released;
    struct buf out;
    buf_init(&out);
    ck_assert(!v0_1_messages_write(NEW_INSTANCE, today, strlen(today), &out));
    ck_assert(!v0_1_messages_read(today, strlen(today), &out));
    ck_assert_uint_eq(out.len, 0);
    ck_assert_int_eq(v0_1_messages_write(OLD_INSTANCE, today, strlen(today), &out),
                     released != NULL);
    if (released != NULL) {
        ck_assert_uint_eq(out.len, strlen(released));
        ck_assert_mem_eq(buf_bytes(&out), released, out.len);
        buf_clear(&out);
        ck_assert(v0_1_messages_read(released, strlen(released), &out));
        ck_assert_str_eq(buf_bytes(&out), today);
    }
    buf_deinit(&out);
}
END_TEST

START_TEST(test_who_knows_a_question)
{
    ck_assert(v0_1_messages_can_ask(OLD_INSTANCE, "holder"));
    ck_assert(!v0_1_messages_can_ask(OLD_INSTANCE, "weather"));
    ck_assert(v0_1_messages_can_ask(NEW_INSTANCE, "weather"));
}
END_TEST

Suite *test_v0_1_messages_suite(void)
{
    Suite *suite = suite_create("v0_1_messages");
    TCase *tcase = tcase_create("v0_1_messages");
    tcase_add_loop_test(tcase, test_both_ways, 0, N_ROWS);
    tcase_add_test(tcase, test_who_knows_a_question);
    suite_add_tcase(suite, tcase);
    return suite;
}
