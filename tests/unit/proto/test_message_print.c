/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how results, errors, notices and keys are printed, byte for byte.
 */

#include "proto/wire/message.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_message_print_suite(void);

#define N(array) ((int)(sizeof(array) / sizeof((array)[0])))

/* ---- errors ---- */

static const struct {
    int code;
    const char *reason;
} errors[] = {
    {-32700, "parse_error"},
    {-32600, "invalid_request"},
    {-32601, "method_not_found"},
    {-32602, "invalid_params"},
    {1, "held"},
    {2, "not_held"},
    {3, "timeout"},
    {4, "unavailable"},
    {5, "already_held"},
    {6, "denied"},
    {7, "limit"},
    {8, "cancelled"},
    {9, "shutting_down"},
    {10, "no_session"},
};

START_TEST(every_error_has_its_code)
{
    static const int codes[] = {
#define WIRE_ERROR(name, code, reason, message) WIRE_##name,
#include "proto/errors.def"
#undef WIRE_ERROR
    };
    static const char *const sentences[] = {
#define WIRE_ERROR(name, code, reason, message) message,
#include "proto/errors.def"
#undef WIRE_ERROR
    };
    char room[PRINT_ROOM], expected[512];
    struct print print = print_into(room, sizeof(room));
    ck_assert_int_eq(N(codes), N(errors));
    ck_assert_int_eq(codes[_i], errors[_i].code);
    message_print_error(&print, (struct rpc_id){0}, &MESSAGE_ERROR((enum wire_error)codes[_i]));
    *print.at = '\0';
    snprintf(expected, sizeof(expected),
             "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":%d,\"message\":\"%s\","
             "\"data\":{\"reason\":\"%s\"}}}",
             errors[_i].code, sentences[_i], errors[_i].reason);
    ck_assert_str_eq(room, expected);
}
END_TEST

/* ---- printing ---- */

static char room[PRINT_ROOM];
static struct print print;
static const struct rpc_id id = {.text = "17", .len = 2};
#define GRANT "{\"key\":\"a\\\"b\xc3\xa9\",\"fence\":9007199254740991"
#define RESULT "{\"jsonrpc\":\"2.0\",\"id\":17,\"result\":"
#define NOTICE(name) "{\"jsonrpc\":\"2.0\",\"method\":\"" name "\",\"params\":"
#define SIXTY "012345678901234567890123456789012345678901234567890123456789"
#define ERROR "{\"jsonrpc\":\"2.0\",\"id\":17,\"error\":"

static void begin(void)
{
    print = print_into(room, sizeof(room));
}

static void assert_printed(const char *text)
{
    ck_assert(!print.full);
    *print.at = '\0';
    ck_assert_str_eq(room, text);
    begin();
}

START_TEST(locks)
{
    struct message_lock lock = {.key = "a\"b\xc3\xa9", .key_len = 5};
    message_print_lock(&print, &lock);
    message_print_lock(&print, &lock);
    assert_printed("{\"key\":\"a\\\"b\xc3\xa9\"},{\"key\":\"a\\\"b\xc3\xa9\"}");
    lock.fence = INT64_C(9007199254740991);
    message_print_notice(&print, "wanted", &lock);
    assert_printed(NOTICE("wanted") GRANT "}}");
    lock.duration = "waited_ms";
    lock.ttl_ms = 30000;
    lock.valid_until_ms = INT64_C(1234567890123);
    lock.token = "t";
    message_print_lock_result(&print, id, &lock);
    assert_printed(RESULT GRANT ",\"ttl_ms\":30000,\"valid_until_ms\":1234567890123,"
                                "\"waited_ms\":0,\"token\":\"t\"}}");
    lock = (struct message_lock){.key = "k",
                                 .key_len = 1,
                                 .lost_at_ms = 99,
                                 .duration = "held_ms",
                                 .duration_ms = 4321,
                                 .resting_ms = 7,
                                 .reason = "ttl",
                                 .message = "m"};
    message_print_notice(&print, "lost", &lock);
    assert_printed(NOTICE("lost") "{\"key\":\"k\",\"lost_at_ms\":99,\"held_ms\":4321,"
                                  "\"resting_ms\":7,\"reason\":\"ttl\",\"message\":\"m\"}}");
    message_print_result(&print, (struct rpc_id){.text = "\"\\u0041\"", .len = 8}, "\"pong\"");
    assert_printed("{\"jsonrpc\":\"2.0\",\"id\":\"\\u0041\",\"result\":\"pong\"}");
}
END_TEST

START_TEST(error_details)
{
    struct message_error error = MESSAGE_ERROR(WIRE_HELD);
    error.key = "k";
    error.key_len = 1;
    error.remaining_ms = 0;
    message_print_error(&print, id, &error);
    assert_printed(ERROR "{\"code\":1,\"message\":\"somebody else holds the lock\","
                         "\"data\":{\"reason\":\"held\",\"key\":\"k\",\"remaining_ms\":0}}}");

    error = MESSAGE_ERROR(WIRE_NOT_HELD);
    error.key = "k\n";
    error.key_len = 2;
    error.why = "stale_fence";
    message_print_error(&print, id, &error);
    assert_printed(ERROR
                   "{\"code\":2,\"message\":\"this connection does not hold the lock\","
                   "\"data\":{\"reason\":\"not_held\",\"key\":\"k\\n\",\"why\":\"stale_fence\"}}}");

    error = MESSAGE_ERROR(WIRE_LIMIT);
    error.limit = "locks_per_user";
    message_print_error(&print, (struct rpc_id){0}, &error);
    assert_printed("{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":7,"
                   "\"message\":\"a limit of the daemon is reached: this user holds or waits for "
                   "too many locks (limits.locks_per_user in rlockd.conf)\","
                   "\"data\":{\"reason\":\"limit\",\"limit\":\"locks_per_user\"}}}");

    error.limit = "undescribed";
    message_print_error(&print, (struct rpc_id){0}, &error);
    assert_printed("{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":7,"
                   "\"message\":\"a limit of the daemon is reached: undescribed\","
                   "\"data\":{\"reason\":\"limit\",\"limit\":\"undescribed\"}}}");

    error = MESSAGE_ERROR(WIRE_UNAVAILABLE);
    error.last_error = "ERR \x1b[31m\xff \"x\"\r\n" SIXTY SIXTY SIXTY SIXTY "this is cut";
    message_print_error(&print, id, &error);
    assert_printed(ERROR
                   "{\"code\":4,\"message\":\"Redis is unavailable\","
                   "\"data\":{\"reason\":\"unavailable\",\"last_error\":\"ERR \\u001b[31m\\ufffd "
                   "\\\"x\\\"\\u000d\\u000a" SIXTY SIXTY SIXTY SIXTY "\"}}}");

    error = MESSAGE_ERROR(WIRE_INVALID_PARAMS);
    error.message = "lock has no parameter \"x\"";
    message_print_error(&print, id, &error);
    assert_printed(ERROR "{\"code\":-32602,\"message\":\"lock has no parameter \\\"x\\\"\","
                         "\"data\":{\"reason\":\"invalid_params\"}}}");
}
END_TEST

START_TEST(keys)
{
    struct message_key key = {.key = "k", .key_len = 1, .state = "free", .lease_remaining_ms = -1};
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 0);
    assert_printed("{\"key\":\"k\",\"state\":\"free\"}");

    key.state = "elsewhere";
    key.lease_remaining_ms = 0;
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 0);
    assert_printed("{\"key\":\"k\",\"state\":\"elsewhere\",\"lease\":{\"remaining_ms\":0}}");

    key = (struct message_key){
        .key = "k",
        .key_len = 1,
        .state = "held",
        .fence = 5,
        .held_ms = 0,
        .holder = "{\"pid\":10}",
        .lease_ttl_ms = 30000,
        .lease_remaining_ms = 29000,
    };
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 0);
    assert_printed("{\"key\":\"k\",\"state\":\"held\",\"fence\":5,\"held_ms\":0,"
                   "\"holder\":{\"pid\":10},\"lease\":{\"ttl_ms\":30000,\"remaining_ms\":29000}}");

    key = (struct message_key){.key = "k",
                               .key_len = 1,
                               .state = "acquiring",
                               .last_error = "ERR \"x\"",
                               .lease_ttl_ms = 7,
                               .lease_remaining_ms = -1};
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 990);
    assert_printed("{\"key\":\"k\",\"state\":\"acquiring\",\"last_error\":\"ERR \\\"x\\\"\","
                   "\"lease\":{\"ttl_ms\":7},\"waiting_count\":990}");

    key = (struct message_key){.key = "k",
                               .key_len = 1,
                               .state = "held",
                               .limit = 3,
                               .lease_remaining_ms = -1,
                               .has_permits = true,
                               .permits_here = 2,
                               .permits_elsewhere = -1};
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 0);
    assert_printed("{\"key\":\"k\",\"state\":\"held\",\"limit\":3,\"permits\":{\"here\":2}}");
    key = (struct message_key){
        .key = "k", .key_len = 1, .state = "elsewhere", .mode = "shared", .lease_remaining_ms = -1};
    message_print_key_open(&print, &key);
    message_print_key_close(&print, 0);
    assert_printed("{\"key\":\"k\",\"state\":\"elsewhere\",\"mode\":\"shared\"}");
}
END_TEST

/* PRINT_ROOM must be enough for the largest reply, with everything escaped. */
START_TEST(the_largest_of_each_fits)
{
    static char worst[4097];
    struct rpc_id long_id = {.text = worst, .len = RPC_ID_MAX};
    struct message_lock long_lock = {.key = worst,
                                     .key_len = MESSAGE_KEY_MAX,
                                     .fence = INT64_MAX,
                                     .ttl_ms = INT64_MAX,
                                     .valid_until_ms = INT64_MAX,
                                     .duration = "waited_ms",
                                     .duration_ms = INT64_MIN};
    struct message_error error = {.error = WIRE_UNAVAILABLE,
                                  .key = worst,
                                  .key_len = MESSAGE_KEY_MAX,
                                  .why = "stale_fence",
                                  .limit = "limits.held_per_connection",
                                  .last_error = worst,
                                  .remaining_ms = INT64_MAX};
    struct message_key key = {.key = worst,
                              .key_len = MESSAGE_KEY_MAX,
                              .state = "elsewhere",
                              .fence = INT64_MIN,
                              .held_ms = INT64_MIN,
                              .lease_ttl_ms = INT64_MIN,
                              .lease_remaining_ms = INT64_MAX};
    memset(worst, 1, sizeof(worst) - 1);
    message_print_lock_result(&print, long_id, &long_lock);
    ck_assert(!print.full);
    begin();
    message_print_error(&print, long_id, &error);
    ck_assert(!print.full);
    begin();
    message_print_key_open(&print, &key);
    message_print_key_close(&print, SIZE_MAX >> 1);
    ck_assert(!print.full);
}
END_TEST

Suite *test_message_print_suite(void)
{
    Suite *suite = suite_create("message_print");
    TCase *tcase = tcase_create("message_print");
    tcase_add_checked_fixture(tcase, begin, NULL);
    tcase_add_loop_test(tcase, every_error_has_its_code, 0, N(errors));
    tcase_add_test(tcase, locks);
    tcase_add_test(tcase, error_details);
    tcase_add_test(tcase, keys);
    tcase_add_test(tcase, the_largest_of_each_fits);
    suite_add_tcase(suite, tcase);
    return suite;
}
