/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests each parameter of each method: at its bounds, just beyond them, and with every wrong type;
 * and the error's sentence.
 */

#include "tests/lib/fixtures/draft.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_message_params_suite(void);

#define N(array) ((int)(sizeof(array) / sizeof((array)[0])))

/* ---- integers ---- */

static const struct integer {
    const char *method, *before, *behind; /* the number in its params */
    const char *name;
    int64_t min, max;
    bool is_nullable;
    size_t offset;
} integers[] = {
#define AT(member) offsetof(struct message, member)
    {"lock", "{'key':'a','ttl_ms':", "}", "ttl_ms", 100, 86400000, false, AT(terms.ttl_ms)},
    {"lock", "{'wait_ms':", ",'key':'a'}", "wait_ms", 0, INT64_C(315360000000), true,
     AT(terms.wait_ms)},
    {"lock", "{'key':'a','attempt_timeout_ms':", "}", "attempt_timeout_ms", 1, 86400000, false,
     AT(terms.attempt_timeout_ms)},
    {"lock", "{'key':'a','max_hold_ms':", "}", "max_hold_ms", 1, INT64_C(315360000000), true,
     AT(terms.max_hold_ms)},
    {"lock", "{'key':'a','retry':{'interval_ms':", "}}", "retry.interval_ms", 1, 86400000, false,
     AT(terms.retry_interval_ms)},
    {"lock", "{'key':'a','retry':{'max':", "}}", "retry.max", 0, 1000000000, true,
     AT(terms.retry_max)},
    {"unlock", "{'key':'a','exit_status':", "}", "exit_status", 0, 255, false, AT(exit_status)},
    {"history", "{'before':", "}", "before", 1, MESSAGE_FENCE_MAX, false, AT(before)},
    {"lock", "{'key':'a','limit':", "}", "limit", 1, 1000000, false, AT(terms.limit)},
    {"lock", "{'key':'a','limit':1000000,'permits':", "}", "permits", 1, 1000000, false,
     AT(terms.permits)},
    {"lock", "{'key':'a','at_least_ms':", "}", "at_least_ms", 0, 604800000, false,
     AT(terms.at_least_ms)},
    {"try_lock", "{'key':'a','ttl_ms':", "}", "ttl_ms", 100, 86400000, false, AT(terms.ttl_ms)},
    {"try_lock", "{'key':'a','attempt_timeout_ms':", "}", "attempt_timeout_ms", 1, 86400000, false,
     AT(terms.attempt_timeout_ms)},
    {"try_lock", "{'key':'a','max_hold_ms':", "}", "max_hold_ms", 1, INT64_C(315360000000), true,
     AT(terms.max_hold_ms)},
    {"unlock", "{'key':'a','fence':", "}", "fence", 1, INT64_C(9007199254740991), false, AT(fence)},
    {"unlock", "{'key':'a','at_least_ms':", "}", "at_least_ms", 0, 604800000, false,
     AT(terms.at_least_ms)},
    {"refresh", "{'key':'a','fence':", "}", "fence", 1, INT64_C(9007199254740991), false,
     AT(fence)},
    {"refresh", "{'key':'a','ttl_ms':", "}", "ttl_ms", 100, 86400000, false, AT(terms.ttl_ms)},
    {"list", "{'limit':", "}", "limit", 1, 1000, false, AT(limit)},
    {"hello", "{'leftover_pid':", "}", "leftover_pid", 1, INT32_MAX, false, AT(leftover_pid)},
    {"hello", "{'name':'0123456789abcdef','grace_ms':", "}", "grace_ms", 0, INT64_C(315360000000),
     false, AT(grace_ms)},
    {"lock",
     "{'key':'a','job':{'once_per_ms':1000,'tick':{'at_ms':1,'utc_offset_ms':0,"
     "'period_past_ms':",
     "}}}", "tick.period_past_ms", -250, 615600000, false, AT(period_past_ms)},
    {"lock",
     "{'key':'a','job':{'once_per_ms':1000,'tick':{'at_ms':1,'utc_offset_ms':0,"
     "'period_left_ms':",
     "}}}", "tick.period_left_ms", 1, 615600000, false, AT(period_left_ms)},
    {"job", "{'key':'a','overdue_ms':", "}", "overdue_ms", 1000, INT64_C(34560000000), false,
     AT(overdue_ms)},
    {"lock", "{'key':'a','job':{'once_per_ms':", "}}", "job.once_per_ms", 1000, 604800000, false,
     AT(once_per_ms)},
    {"lock", "{'key':'a','job':{'once_per_ms':1000,'overdue_ms':", "}}", "job.overdue_ms", 1000,
     INT64_C(34560000000), false, AT(overdue_ms)},
    {"jobs", "{'from':", "}", "from", 1, INT64_C(9007199254740991), false, AT(from)},
    {"end_job", "{'key':'a','fence':", "}", "fence", 1, INT64_C(9007199254740991), false,
     AT(fence)},
    {"end_job", "{'key':'a','fence':1,'exit_status':", "}", "exit_status", 0, 255, false,
     AT(exit_status)},
    {"end_job", "{'key':'a','fence':1,'held_ms':", "}", "held_ms", 1, INT64_C(315360000000), false,
     AT(held_ms)},
#undef AT
};

static void parse_integer(const struct integer *row, const char *number)
{
    char params[128];
    snprintf(params, sizeof(params), "%s%s%s", row->before, number, row->behind);
    draft_parse(row->method, params);
}

static void assert_integer_taken(const struct integer *row, const char *number, int64_t value)
{
    parse_integer(row, number);
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_int_eq(*(int64_t *)((char *)&draft.message + row->offset), value);
    draft_done();
}

static void assert_integer_refused(const struct integer *row, const char *number)
{
    char fault[256];
    bool has_advice =
        strcmp(row->name, "job.once_per_ms") == 0 && strtod(number, NULL) > (double)row->max;
    snprintf(fault, sizeof(fault), "%s must be an integer from %lld to %lld%s%s", row->name,
             (long long)row->min, (long long)row->max, row->is_nullable ? ", or null" : "",
             has_advice ? "; for a monthly job, use one day: 86400000" : "");
    parse_integer(row, number);
    draft_assert_refused(fault);
}

START_TEST(an_integer_has_bounds)
{
    static const char *const never[] = {"'1000'",
                                        "true",
                                        "false",
                                        "[]",
                                        "{}",
                                        "[1000]",
                                        "-1",
                                        "-9223372036854775808",
                                        "9223372036854775807",
                                        "1.5",
                                        "1000.000001",
                                        "-1.0",
                                        "1e18",
                                        "9223372036854775808.0",
                                        "-1e300",
                                        "''"};
    const struct integer *row = &integers[_i];
    char number[32];
    snprintf(number, sizeof(number), "%lld", (long long)row->min);
    assert_integer_taken(row, number, row->min);
    snprintf(number, sizeof(number), "%lld", (long long)row->max);
    assert_integer_taken(row, number, row->max);
    snprintf(number, sizeof(number), "%lld.0", (long long)row->max);
    assert_integer_taken(row, number, row->max);
    if (row->min <= 100) {
        assert_integer_taken(row, "1e2", 100);
        assert_integer_taken(row, "0.2500E+3", 250);
    }
    snprintf(number, sizeof(number), "%lld", (long long)row->min - 1);
    assert_integer_refused(row, number);
    snprintf(number, sizeof(number), "%lld", (long long)row->max + 1);
    assert_integer_refused(row, number);
    for (int i = 0; i < N(never); i++) {
        bool is_in_range = row->min < 0 && strtod(never[i], NULL) == -1;
        if (!is_in_range) {
            assert_integer_refused(row, never[i]);
        }
    }
    if (row->is_nullable) {
        assert_integer_taken(row, "null", FOREVER);
    } else {
        assert_integer_refused(row, "null");
    }
}
END_TEST

/* ---- texts ---- */

static const char key_must[] = "key must be a string of 1 to 512 bytes without control characters";
static const char *const key_methods[] = {"lock",    "try_lock",     "unlock", "refresh",
                                          "inspect", "force_unlock", "job",    "forget_job"};

static void parse_key(const char *method, const char *key)
{
    char params[2048];
    snprintf(params, sizeof(params), "{'key':%s}", key);
    draft_parse(method, params);
}

START_TEST(a_key_is_taken)
{
    static const struct {
        const char *json, *bytes;
    } keys[] = {
        {"'a'", "a"},
        {"' '", " "},
        {"'caf\xc3\xa9 {x} ~'", "caf\xc3\xa9 {x} ~"},
        {"'a\\u003ax'", "a:x"},
        {"'rlockd'", "rlockd"},
        {"'Rlockd:'", "Rlockd:"},
        {"'xrlockd:'", "xrlockd:"},
        {"'\\u00a0\xc3\x80'", "\xc2\xa0\xc3\x80"},
        {"'../*?[%s]'", "../*?[%s]"},
    };
    for (int i = 0; i < N(keys); i++) {
        parse_key(key_methods[_i], keys[i].json);
        ck_assert_int_eq(draft.outcome, 0);
        ck_assert_uint_eq(draft.message.key_len, strlen(keys[i].bytes));
        ck_assert_mem_eq(draft.message.key, keys[i].bytes, strlen(keys[i].bytes));
        draft_done();
    }
    parse_key(key_methods[_i], draft_quoted(512));
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_uint_eq(draft.message.key_len, 512);
    draft_done();
}
END_TEST

START_TEST(a_key_is_refused)
{
    static const char *const keys[] = {"''",        "null",      "1",          "true",
                                       "[]",        "{}",        "['a']",      "'a\\u001fb'",
                                       "'\\u007f'", "'\\n'",     "'\\t'",      "'\\u0001'",
                                       "'\\r'",     "'\\u0080'", "'a\\u009f'", "'\xc2\x85'"};
    static const char *const own[] = {"'rlockd:'", "'rlockd:fence'", "'\\u0072lockd:x'"};
    for (int i = 0; i < N(keys); i++) {
        parse_key(key_methods[_i], keys[i]);
        draft_assert_refused(key_must);
    }
    parse_key(key_methods[_i], draft_quoted(513));
    draft_assert_refused(key_must);
    for (int i = 0; i < N(own); i++) {
        parse_key(key_methods[_i], own[i]);
        draft_assert_refused(
            "invalid key: names that begin with rlockd: are reserved for the daemon");
    }
}
END_TEST

START_TEST(a_key_is_required)
{
    static const char missing[] =
        "key is missing; it must be a string of 1 to 512 bytes without control characters";
    draft_parse(key_methods[_i], NULL);
    draft_assert_refused(missing);
    draft_parse(key_methods[_i], "{}");
    draft_assert_refused(missing);
}
END_TEST

static const struct {
    const char *method, *before, *name;
    size_t max, offset, len_offset;
} texts[] = {
#define AT(member) offsetof(struct message, member), offsetof(struct message, member##_len)
    {"lock", "{'key':'a','note':", "note", 256, AT(note)},
    {"try_lock", "{'key':'a','note':", "note", 256, AT(note)},
    {"list", "{'prefix':", "prefix", 512, AT(key)},
    {"list", "{'after':", "after", 512, AT(after)},
#undef AT
};

static void parse_text(int i, const char *text)
{
    char params[2048];
    snprintf(params, sizeof(params), "%s%s}", texts[i].before, text);
    draft_parse(texts[i].method, params);
}

static void assert_text_len(int i, const char *text, size_t len)
{
    parse_text(i, text);
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_ptr_nonnull(*(const char **)((char *)&draft.message + texts[i].offset));
    ck_assert_uint_eq(*(size_t *)((char *)&draft.message + texts[i].len_offset), len);
    draft_done();
}

START_TEST(a_text_has_a_length)
{
    static const char *const never[] = {"null", "1", "false", "[]", "{}"};
    char fault[128];
    snprintf(fault, sizeof(fault), "%s must be a string of at most %zu bytes", texts[_i].name,
             texts[_i].max);
    assert_text_len(_i, "''", 0);
    assert_text_len(_i, "'rlockd:'", 7);
    assert_text_len(_i, "'a\\u001b\xc3\xa9'", 4);
    assert_text_len(_i, draft_quoted(texts[_i].max), texts[_i].max);
    parse_text(_i, draft_quoted(texts[_i].max + 1));
    draft_assert_refused(fault);
    for (int i = 0; i < N(never); i++) {
        parse_text(_i, never[i]);
        draft_assert_refused(fault);
    }
}
END_TEST

/* ---- booleans, retry ---- */

START_TEST(a_boolean_is_true_or_false)
{
    static const struct {
        const char *name;
        size_t offset;
    } flags[] = {
        {"fail_fast", offsetof(struct message, terms.fail_fast)},
        {"auto_refresh", offsetof(struct message, terms.auto_refresh)},
        {"renewed", offsetof(struct message, terms.tells_renewals)},
        {"wanted", offsetof(struct message, terms.tells_wanted)},
    };
    static const char *const never[] = {"0", "1", "null", "'true'", "[]", "{}", "1.0"};
    char params[128], fault[64];
    for (int i = 0; i < N(flags); i++) {
        for (int value = 0; value < 2; value++) {
            snprintf(params, sizeof(params), "{'key':'a','%s':%s}", flags[i].name,
                     value ? "true" : "false");
            draft_parse(_i == 0 ? "lock" : "try_lock", params);
            ck_assert_int_eq(draft.outcome, 0);
            ck_assert_int_eq(*(bool *)((char *)&draft.message + flags[i].offset), value);
            draft_done();
        }
        snprintf(fault, sizeof(fault), "%s must be true or false", flags[i].name);
        for (int j = 0; j < N(never); j++) {
            snprintf(params, sizeof(params), "{'key':'a','%s':%s}", flags[i].name, never[j]);
            draft_parse(_i == 0 ? "lock" : "try_lock", params);
            draft_assert_refused(fault);
        }
    }
}
END_TEST

START_TEST(who_else_may_hold_it)
{
    static const char *const never[] = {"null", "1", "'Shared'", "''", "{}"};
    char params[128];
    draft_parse("lock", "{'key':'a','mode':'shared'}");
    ck_assert_int_eq(draft.message.terms.limit, FOREVER);
    draft_done();
    draft_parse("try_lock", "{'mode':'exclusive','key':'a','at_least_ms':5}");
    ck_assert_int_eq(draft.message.terms.limit, 0);
    ck_assert_int_eq(draft.message.terms.at_least_ms, 5);
    draft_done();
    draft_parse("lock", "{'mode':'exclusive','key':'a','limit':3}");
    draft_assert_refused("limit cannot be combined with mode");
    draft_parse("lock", "{'limit':3,'key':'a','at_least_ms':1}");
    draft_assert_refused("at_least_ms is allowed only for exclusive locks");
    draft_parse("lock", "{'limit':3,'key':'a','permits':4}");
    draft_assert_refused("permits must not be more than the limit");
    draft_parse("lock", "{'key':'a','permits':1}");
    draft_assert_refused("permits needs limit");
    draft_parse("try_lock", "{'permits':2,'mode':'shared','key':'a'}");
    draft_assert_refused("permits needs limit");
    for (int i = 0; i < N(never); i++) {
        snprintf(params, sizeof(params), "{'key':'a','mode':%s}", never[i]);
        draft_parse("lock", params);
        draft_assert_refused("mode must be \"exclusive\" or \"shared\"");
    }
}
END_TEST

/* Sorted by their bytes, whatever their order in the message is. */
START_TEST(several_keys)
{
    static const char *const never[] = {"[]",       "['a','b','a']", "'a'",  "['a',1]",
                                        "['a','']", "null",          "[[]]", "['\\u0001']"};
    char params[1024] = "{'keys':[";
    draft_parse("lock", "{'keys':['b','ab','a','B']}");
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_uint_eq(draft.message.n_keys, 4);
    static const char *const sorted[] = {"B", "a", "ab", "b"};
    for (int i = 0; i < N(sorted); i++) {
        ck_assert_str_eq(draft.message.keys[i].text, sorted[i]);
        ck_assert_uint_eq(draft.message.keys[i].len, strlen(sorted[i]));
    }
    ck_assert_str_eq(draft.message.key, "B");
    draft_done();
    for (int i = 0; i < 33; i++) {
        size_t len = strlen(params);
        snprintf(params + len, sizeof(params) - len, "%s'%d'", i > 0 ? "," : "", i);
        if (i == 31) {
            char full[sizeof(params) + 2];
            snprintf(full, sizeof(full), "%s]}", params);
            draft_parse("unlock", full);
            ck_assert_uint_eq(draft.message.n_keys, 32);
            draft_done();
        }
    }
    strcat(params, "]}");
    draft_parse("lock", params);
    draft_assert_refused("keys must be an array of 1 to 32 different keys, each a string of 1 to "
                         "512 bytes without control characters");
    for (int i = 0; i < N(never); i++) {
        snprintf(params, sizeof(params), "{'keys':%s}", never[i]);
        draft_parse("unlock", params);
        draft_assert_refused("keys must be an array of 1 to 32 different keys, each a string of 1 "
                             "to 512 bytes without control characters");
    }
    draft_parse("lock", "{'keys':['a'],'key':'b'}");
    draft_assert_refused("keys cannot be combined with key");
    draft_parse("lock", "{'keys':['a','rlockd:b']}");
    draft_assert_refused("invalid key: names that begin with rlockd: are reserved for the daemon");
}
END_TEST

START_TEST(retry_is_an_object_of_two)
{
    static const char *const never[] = {"null", "1", "true", "'x'", "[]", "[1,2]"};
    char params[128];
    draft_parse("lock", "{'key':'a','retry':{}}");
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_int_eq(draft.message.terms.retry_interval_ms, 100);
    ck_assert_int_eq(draft.message.terms.retry_max, FOREVER);
    draft_done();
    draft_parse("lock", "{'retry':{'max':3,'interval_ms':250},'key':'a'}");
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_int_eq(draft.message.terms.retry_interval_ms, 250);
    ck_assert_int_eq(draft.message.terms.retry_max, 3);
    draft_done();
    draft_parse("lock", "{'key':'a','retry':{'max':3,'ms':250}}");
    draft_assert_refused("retry has no parameter \"ms\"");
    for (int i = 0; i < N(never); i++) {
        snprintf(params, sizeof(params), "{'key':'a','retry':%s}", never[i]);
        draft_parse("lock", params);
        draft_assert_refused(
            "retry must be an object of interval_ms and max, either of which may be left out");
    }
}
END_TEST

/* ---- sessions ---- */

START_TEST(a_session_is_asked_for)
{
    draft_parse("hello", NULL);
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_ptr_null(draft.message.name);
    draft_done();
    draft_parse("hello", "{'name':'0123456789abcdef'}");
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_uint_eq(draft.message.name_len, 16);
    ck_assert_int_eq(draft.message.grace_ms, 60000);
    draft_done();
    draft_parse("hello", "{'session':{'grace_ms':1}}");
    draft_assert_refused("hello has no parameter \"session\"");
    draft_parse("hello", "{'resume':'0123'}");
    draft_assert_refused("hello has no parameter \"resume\"");
}
END_TEST

START_TEST(bye_takes_nothing)
{
    draft_parse("bye", "{}");
    ck_assert_int_eq(draft.outcome, 0);
    ck_assert_int_eq(draft.message.method, METHOD_BYE);
    draft_done();
    draft_parse("bye", "{'session':'x'}");
    draft_assert_refused("bye has no parameter \"session\"");
}
END_TEST

/* ---- jobs ---- */

static const struct {
    const char *method, *before, *name;
    size_t offset;
} job_flags[] = {
    {"jobs", "{", "prometheus", offsetof(struct message, for_prometheus)},
    {"forget_job", "{'key':'a',", "quiet", offsetof(struct message, is_quiet)},
};

static void parse_job_flag(int i, const char *value)
{
    char params[64];
    snprintf(params, sizeof(params), "%s'%s':%s}", job_flags[i].before, job_flags[i].name, value);
    draft_parse(job_flags[i].method, params);
}

START_TEST(a_flag_of_a_job_is_true_or_false)
{
    char fault[64];
    for (int value = 0; value < 2; value++) {
        parse_job_flag(_i, value ? "true" : "false");
        ck_assert_int_eq(draft.outcome, 0);
        ck_assert_int_eq(*(bool *)((char *)&draft.message + job_flags[_i].offset), value);
        draft_done();
    }
    snprintf(fault, sizeof(fault), "%s must be true or false", job_flags[_i].name);
    parse_job_flag(_i, "1");
    draft_assert_refused(fault);
}
END_TEST

START_TEST(end_job_needs_only_the_key_and_the_fence)
{
    draft_parse("end_job", "{'key':'a','fence':1}");
    ck_assert_int_eq(draft.message.exit_status, -1);
    ck_assert_int_eq(draft.message.held_ms, 0);
    draft_done();
    draft_parse("end_job", "{'key':'a'}");
    draft_assert_refused("fence is missing; it must be an integer from 1 to 9007199254740991");
}
END_TEST

START_TEST(jobs_means_one_key_or_all)
{
    draft_parse("jobs", NULL);
    ck_assert_uint_eq(draft.message.key_len, 0);
    ck_assert_int_eq(draft.message.from, 0);
    ck_assert(!draft.message.for_prometheus);
    draft_done();
    parse_key("jobs", draft_quoted(512));
    ck_assert_uint_eq(draft.message.key_len, 512);
    draft_done();
    parse_key("jobs", "''");
    draft_assert_refused(key_must);
    draft_parse("jobs", "{'key':'a','from':1}");
    draft_assert_refused("from cannot be combined with key");
    draft_parse("jobs", "{'prometheus':true,'key':'a'}");
    draft_assert_refused("prometheus cannot be combined with key");
}
END_TEST

#define JOB "'job':{'once_per_ms':60000}"

static const struct {
    const char *method, *params, *message;
} invalid_jobs[] = {
    {"lock", "{'key':'a','job':{}}",
     "job.once_per_ms is missing; it must be an integer from 1000 to 604800000"},
    {"lock", "{'key':'a','job':{'once_per_ms':1000,'tick':{'at_ms':1}}}",
     "tick.utc_offset_ms is missing; it must be an integer from -93600000 to 93600000"},
    {"lock", "{'key':'a','job':{'once_per_ms':7000}}",
     "job.once_per_ms must be whole seconds that divide a day, or 7 days"},
    {"lock", "{'keys':['a']," JOB "}", "job needs an exclusive lock on one key"},
    {"lock", "{'key':'a','mode':'shared'," JOB "}", "job needs an exclusive lock on one key"},
    {"lock", "{'key':'a','limit':1," JOB "}", "job needs an exclusive lock on one key"},
    {"lock", "{'key':'a','at_least_ms':1,'job':{'once_per_ms':1000,'on_success':true}}",
     "with job.on_success, at_least_ms belongs into the unlock"},
    {"lock", "{'key':'a','detached':true,'max_hold_ms':1," JOB "}",
     "job cannot be combined with detached"},
    {"lock", "{'key':'a','retry':{}," JOB "}", "job cannot be combined with retry"},
    {"try_lock", "{'key':'a'," JOB "}", "try_lock has no parameter \"job\""},
};

START_TEST(an_invalid_job_is_refused)
{
    draft_parse(invalid_jobs[_i].method, invalid_jobs[_i].params);
    draft_assert_refused(invalid_jobs[_i].message);
}
END_TEST

Suite *test_message_params_suite(void)
{
    Suite *suite = suite_create("message_params");
    TCase *tcase = tcase_create("message_params");
    tcase_add_loop_test(tcase, an_integer_has_bounds, 0, N(integers));
    tcase_add_loop_test(tcase, a_key_is_taken, 0, N(key_methods));
    tcase_add_loop_test(tcase, a_key_is_refused, 0, N(key_methods));
    tcase_add_loop_test(tcase, a_key_is_required, 0, N(key_methods));
    tcase_add_loop_test(tcase, a_text_has_a_length, 0, N(texts));
    tcase_add_loop_test(tcase, a_boolean_is_true_or_false, 0, 2);
    tcase_add_test(tcase, who_else_may_hold_it);
    tcase_add_test(tcase, several_keys);
    tcase_add_test(tcase, retry_is_an_object_of_two);
    tcase_add_test(tcase, a_session_is_asked_for);
    tcase_add_test(tcase, bye_takes_nothing);
    tcase_add_loop_test(tcase, a_flag_of_a_job_is_true_or_false, 0, N(job_flags));
    tcase_add_test(tcase, end_job_needs_only_the_key_and_the_fence);
    tcase_add_test(tcase, jobs_means_one_key_or_all);
    tcase_add_loop_test(tcase, an_invalid_job_is_refused, 0, N(invalid_jobs));
    suite_add_tcase(suite, tcase);
    return suite;
}
