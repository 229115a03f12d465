/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests lua/jobs.lua in a real Redis whose clock stands still: how reports merge, and the limits.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/real/client.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_job_script_suite(void);

#define DAY_MS INT64_C(86400000)

static struct redis_server *server;
static struct redisContext *probe;
static int64_t now_ms; /* of Redis, at the last find() */
static json_t *record; /* of the last find() */
static char *script;

/* Makes the script's ZRANGE fail with BYSCORE, as in Redis 6.0. */
#define WITHOUT_BYSCORE                                                         \
    "local real = redis\n"                                                      \
    "local redis = {call = real.call, sha1hex = real.sha1hex}\n"                \
    "function redis.pcall(...)\n"                                               \
    "    local is_refused = select(5, ...) == 'BYSCORE'\n"                      \
    "    return is_refused and {err = 'ERR syntax error'} or real.pcall(...)\n" \
    "end\n"

static void open_redis_with(const char *preamble)
{
    ck_assert_int_gt(asprintf(&script, "%s%s", preamble, script_jobs), 0);
    server = script_stage_start_server();
    probe = probe_open(redis_server_socket(server));
}

static void open_redis(void)
{
    open_redis_with("");
}

static void open_redis_6_0(void)
{
    open_redis_with(WITHOUT_BYSCORE);
}

static void close_redis(void)
{
    free(script);
    json_decref(record);
    probe_close(probe);
    redis_server_stop(server);
}

static redisReply *expect_list(redisReply *reply)
{
    ck_assert_ptr_nonnull(reply);
    ck_assert_msg(reply->type == REDIS_REPLY_ARRAY, "%s", reply->str);
    return reply;
}

enum verdict { NO_ROOM = 0, STORED, SUPERSEDED };

/* Writes one report, with ' for ". */
static enum verdict __attribute__((format(printf, 1, 2))) write_report(const char *fmt, ...)
{
    char report[2048];
    va_list args;
    va_start(args, fmt);
    vsnprintf(report, sizeof(report), fmt, args);
    va_end(args);
    for (char *at = report; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    redisReply *reply = expect_list(redisCommand(probe, "EVAL %s 1 jobs write %s", script, report));
    ck_assert_int_eq(reply->elements, 1);
    enum verdict verdict = (enum verdict)reply->element[0]->integer;
    freeReplyObject(reply);
    return verdict;
}

static bool request(const char *owner, int number)
{
    return write_report("{'key':'%s%d','owner':'%s','first':0,'requested':0}", owner, number,
                        owner) != NO_ROOM;
}

static bool request_monitored(const char *owner, int number)
{
    return write_report("{'key':'%s%d','owner':'%s','requested':0,'overdue':9000,'overdue_at':0}",
                        owner, number, owner) != NO_ROOM;
}

static const json_t *find(const char *key)
{
    redisReply *reply = expect_list(redisCommand(probe, "EVAL %s 1 jobs find %s", script, key));
    json_decref(record);
    record = reply->elements == 4 ? json_loads(reply->element[3]->str, 0, NULL) : NULL;
    now_ms = reply->element[0]->integer;
    freeReplyObject(reply);
    return record;
}

/* --- merging ---------------------------------------------------------------------------------- */

#define REPORT(members) "{'key':'k','owner':'o'," members "}"
#define RUN(fence, members) "'run':{'fence':'180000000000000" #fence "'," members "}"

/* Three reports, and the record that they make in any order. Times count from now. */
static const struct {
    const char *reports[3];
    int64_t first, success, overdue;
    const char *host, *ending; /* of the last run; NULL: none */
} merges[] = {
    /* A run that has ended stays so, even if its daemon has crashed before it saved the result. */
    {{REPORT("'first':-9,'requested':-9," RUN(1, "'host':'a','started':-8,'alive':99")),
      REPORT("'first':-9,'requested':-9," RUN(1, "'host':'a','started':-8,'ending':'gone'")),
      REPORT("'first':-9,'requested':-9,'success':-7," RUN(
          1, "'host':'a','started':-8,'ended':-7,'ending':'released','status':0"))},
     -9,
     -7,
     0,
     "a",
     "released"},
    /* The fencing token orders the runs, although the first host's report was delayed. */
    {{REPORT("'first':-9,'requested':-9,'success':-1," RUN(
          1, "'host':'a','started':-2,'ended':-1,'ending':'released','status':0")),
      REPORT("'first':-8,'requested':-8," RUN(2, "'host':'b','started':-5,'ending':'max_hold'")),
      REPORT("'first':-20,'requested':-3")},
     -20,
     -1,
     0,
     "b",
     "max_hold"},
    /* The tokens of a semaphore come from ranges, so its runs are ordered by time. */
    {{REPORT("'first':-9,'requested':-9," RUN(9, "'is_shared':true,'host':'a','started':-8")),
      REPORT("'first':-7,'requested':-7," RUN(1, "'is_shared':true,'host':'b','started':-6")),
      REPORT("'first':-5,'requested':-5")},
     -9,
     0,
     0,
     "b",
     NULL},
    /* Of two times for the same success, the later one includes a delay. */
    {{REPORT("'first':-9,'requested':-9,'success':-7,'success_fence':'2'"),
      REPORT("'first':-9,'requested':-9,'success':-1,'success_fence':'2'"),
      REPORT("'first':-9,'requested':-9,'success':-8,'success_fence':'1'")},
     -9,
     -7,
     0,
     NULL,
     NULL},
    /* The last limit counts, and a request without one keeps it. */
    {{REPORT("'first':-9,'requested':-9,'overdue':5000,'overdue_at':-9"),
      REPORT("'first':-8,'requested':-8,'overdue':2000,'overdue_at':-8"),
      REPORT("'first':-1,'requested':-1")},
     -9,
     0,
     2000,
     NULL,
     NULL},
    /* Nothing from before --forget comes back. */
    {{REPORT("'first':-9,'requested':-9,'overdue':5000,'overdue_at':-9,'success':-7," RUN(
          1, "'host':'a','started':-8,'ended':-7,'ending':'released','status':0")),
      REPORT("'forgotten':-5"), REPORT("'first':-2,'requested':-2")},
     -2,
     0,
     0,
     NULL,
     NULL},
};

static int64_t member_or(const json_t *object, const char *name, int64_t absent)
{
    return json_object_get(object, name) != NULL ? member_int(object, name) : absent;
}

/* Each sequence of five writes that includes all three reports. */
START_TEST(test_reports_merge_in_any_order_and_any_number_of_times)
{
    for (int sequence = 0; sequence < 3 * 3 * 3 * 3 * 3; sequence++) {
        unsigned written = 0;
        probe_do(probe, "DEL jobs");
        for (int i = 0, rest = sequence; i < 5; i++, rest /= 3) {
            ck_assert(write_report("%s", merges[_i].reports[rest % 3]));
            written |= 1U << rest % 3;
        }
        if (written != 7) {
            continue;
        }
        const json_t *run = json_object_get(find("k"), "run");
        ck_assert_int_eq(member_int(record, "first") - now_ms, merges[_i].first);
        ck_assert_int_eq(member_or(record, "success", now_ms) - now_ms, merges[_i].success);
        ck_assert_int_eq(member_or(record, "overdue", 0), merges[_i].overdue);
        ck_assert_pstr_eq(json_string_value(json_object_get(run, "host")), merges[_i].host);
        ck_assert_pstr_eq(json_string_value(json_object_get(run, "ending")), merges[_i].ending);
        ck_assert_int_eq(probe_do(probe, "ZCARD jobs"), 1);
    }
}
END_TEST

#define COUNTED(fence, at)                                                                 \
    "'counted':'180000000000000" #fence "','counted_at':" #at ",'counted_until':50" #fence \
    ",'counted_per':1000"
#define CLEARED(fence) "'cleared':'180000000000000" #fence "'"

/* Three reports, and what the record says about the next start after any order of them. */
static const struct {
    const char *reports[3];
    char counted, cleared; /* the last digits of these fences; 0: none */
    int64_t counted_at;
    bool is_paused;
} consents[] = {
    /* A test by hand keeps the counted run, and a delayed report does not move it. */
    {{REPORT("'requested':-9," RUN(1, "'started':-8," COUNTED(1, -8))),
      REPORT("'requested':-9," RUN(1, "'started':-2," COUNTED(1, -2))),
      REPORT("'requested':-9," RUN(2, "'started':-5"))},
     .counted = '1',
     .counted_at = -8},
    /* The counted run and the cleared fence grow, whichever run reports them. */
    {{REPORT("'requested':-9," RUN(3, "'started':-3," COUNTED(1, -8) "," CLEARED(1))),
      REPORT("'requested':-9," RUN(2, "'started':-5," COUNTED(2, -5) "," CLEARED(2))),
      REPORT("'requested':-9," RUN(1, "'started':-8," COUNTED(1, -8)))},
     .counted = '2',
     .cleared = '2',
     .counted_at = -5},
    /* The highest version of a pause or a resume counts. */
    {{REPORT("'requested':-9,'pause':1,'is_paused':true"), REPORT("'requested':-9,'pause':2"),
      REPORT("'requested':-1")},
     .is_paused = false},
    {{REPORT("'requested':-9,'pause':3,'is_paused':true"), REPORT("'requested':-9,'pause':2"),
      REPORT("'requested':-1")},
     .is_paused = true},
    /* --forget cancels the counted run, also in the report of a later run. */
    {{REPORT("'requested':-9,'pause':3"), REPORT("'forgotten':-5"),
      REPORT("'requested':-2," RUN(2, "'started':-2," COUNTED(1, -8)))},
     .is_paused = false},
};

static char last_digit(const json_t *run, const char *name)
{
    const char *fence = json_string_value(json_object_get(run, name));
    return fence != NULL ? fence[strlen(fence) - 1] : '\0';
}

START_TEST(test_consent_does_not_depend_on_the_order_of_reports)
{
    static const char *const orders[] = {"0120", "0210", "1021", "1201", "2012", "2102"};
    for (size_t i = 0; i < sizeof(orders) / sizeof(orders[0]); i++) {
        probe_do(probe, "DEL jobs");
        for (const char *digit = orders[i]; *digit != '\0'; digit++) {
            ck_assert(write_report("%s", consents[_i].reports[*digit - '0']));
        }
        const json_t *run = json_object_get(find("k"), "run");
        ck_assert_int_eq(last_digit(run, "counted"), consents[_i].counted);
        ck_assert_int_eq(last_digit(run, "cleared"), consents[_i].cleared);
        ck_assert_int_eq(member_or(run, "counted_at", now_ms) - now_ms, consents[_i].counted_at);
        if (consents[_i].counted != 0) {
            ck_assert_int_eq(member_int(run, "counted_until") - now_ms,
                             500 + consents[_i].counted - '0');
        }
        ck_assert((json_object_get(record, "is_paused") != NULL) == consents[_i].is_paused);
    }
}
END_TEST

START_TEST(test_a_copy_does_not_shorten_the_life_of_a_run)
{
    write_report(REPORT("'requested':-9," RUN(1, "'started':-9,'alive':90")));
    write_report(REPORT("'requested':-9,'witness':7," RUN(1, "'started':-9,'alive':10")));
    const json_t *run = json_object_get(find("k"), "run");
    ck_assert_int_eq(member_int(run, "alive") - now_ms, 90);
}
END_TEST

#define COPY(fence, witness) \
    REPORT("'requested':-9,'witness':" #witness "," RUN(fence, "'started':-9"))

START_TEST(test_each_run_has_two_witnesses)
{
    ck_assert_int_eq(write_report(COPY(1, 11)), STORED);
    ck_assert_int_eq(write_report(COPY(1, 11)), STORED);
    ck_assert_int_eq(write_report(COPY(1, 12)), STORED);
    write_report(REPORT("'requested':-9," RUN(1, "'started':-9,'ending':'released','status':0")));
    ck_assert_int_eq(write_report(COPY(1, 13)), SUPERSEDED);
    ck_assert_int_eq(write_report(COPY(1, 12)), STORED);
    ck_assert_int_eq(write_report(COPY(2, 13)), STORED);
    ck_assert_int_eq(write_report(COPY(1, 11)), SUPERSEDED);
    ck_assert_int_eq(write_report(COPY(2, 14)), STORED);
}
END_TEST

START_TEST(test_a_late_report_does_not_undo_the_stop_of_a_run)
{
    static const char lost[] = REPORT("'requested':-9," RUN(1, "'started':-9,'ending':'max_hold'"));
    write_report("%s", lost);
    write_report(
        REPORT("'requested':-9," RUN(1, "'started':-9,'ending':'max_hold','has_stopped':true")));
    write_report("%s", lost);
    ck_assert(member_bool(json_object_get(find("k"), "run"), "has_stopped"));
    write_report(REPORT("'requested':-9," RUN(2, "'started':-5,'ending':'max_hold'")));
    ck_assert_ptr_null(json_object_get(json_object_get(find("k"), "run"), "has_stopped"));
}
END_TEST

#define SUCCESS(fence, at)                                             \
    REPORT("'requested':-9,'success':" #at ",'success_fence':'" #fence \
           "'," RUN(fence, "'started':-9,'ended':" #at ",'ending':'released','status':0"))
#define FAILURE(fence) \
    REPORT("'requested':-9," RUN(fence, "'started':-9,'ending':'released','status':1"))

START_TEST(test_a_report_is_superseded_by_a_later_run_and_two_later_successes)
{
    ck_assert_int_eq(write_report(SUCCESS(1, -8)), STORED);
    ck_assert_int_eq(write_report(FAILURE(2)), STORED);
    ck_assert_int_eq(write_report(FAILURE(3)), STORED);
    ck_assert_int_eq(write_report(SUCCESS(1, -8)), STORED);
    ck_assert_int_eq(write_report(FAILURE(2)), SUPERSEDED);
    ck_assert_int_eq(write_report(SUCCESS(4, -7)), STORED);
    ck_assert_int_eq(write_report(SUCCESS(1, -8)), STORED);
    ck_assert_int_eq(write_report(SUCCESS(5, -6)), STORED);
    ck_assert_int_eq(write_report(SUCCESS(1, -8)), SUPERSEDED);
    ck_assert_int_eq(write_report(SUCCESS(4, -7)), STORED);
}
END_TEST

START_TEST(test_a_damaged_record_is_replaced)
{
    static const char *const damaged[] = {
        "no json",
        "7",
        "{}",
        "{\"expires\":[]}",
        "{\"expires\":9e12,\"first\":\"x\"}",
        "{\"expires\":9e12,\"run\":{}}",
        "{\"expires\":9e12,\"run\":7}",
        "{\"expires\":9e12,\"pause\":\"x\"}",
        "{\"expires\":9e12,\"gaps\":7}",
        "{\"expires\":9e12,\"success\":1,\"gaps\":{}}",
        "{\"expires\":9e12,\"run\":{\"fence\":\"1\",\"started\":2,\"counted_at\":[]}}",
        "{\"expires\":9e12,\"requested\":1e300}",
        "{\"expires\":9e12,\"forgotten\":1e300}",
    };
    ck_assert(request("a", 0));
    redisReply *old = expect_list(redisCommand(probe, "ZRANGE jobs 0 0 WITHSCORES"));
    probe_do(probe, "DEL jobs");
    probe_do(probe, "ZADD jobs %s %s", old->element[1]->str, damaged[_i]);
    freeReplyObject(old);
    ck_assert(request("a", 0));
    ck_assert_str_eq(member_text(find("a0"), "key"), "a0");
    ck_assert_int_eq(probe_do(probe, "ZCARD jobs"), 1);
}
END_TEST

/* --- limits ----------------------------------------------------------------------------------- */

enum { RECORDS_MAX = 5000, RECORDS_PER_OWNER_MAX = 900 };

/* The owners "a", "aa" and so on get their full shares. */
static void fill_table(void)
{
    enum { N_HEAD = 5 };
    static char reports[RECORDS_MAX][80];
    const char *argv[N_HEAD + RECORDS_MAX] = {"EVAL", script, "1", "jobs", "write"};
    for (int i = 0; i < RECORDS_MAX; i++) {
        snprintf(reports[i], sizeof(reports[i]),
                 "{\"key\":\"a%d\",\"owner\":\"%.*s\",\"first\":0,\"requested\":0}", i,
                 1 + i / RECORDS_PER_OWNER_MAX, "aaaaaa");
        argv[N_HEAD + i] = reports[i];
    }
    freeReplyObject(expect_list(redisCommandArgv(probe, N_HEAD + RECORDS_MAX, argv, NULL)));
    ck_assert_ptr_nonnull(find("a4999"));
}

START_TEST(test_one_user_cannot_take_all_records)
{
    for (int i = 0; i < 900; i++) {
        ck_assert(request("a", i));
    }
    ck_assert(!request("a", 900));
    ck_assert(request("a", 899));
    ck_assert(request("b", 0));
    ck_assert_ptr_null(find("a900"));
}
END_TEST

START_TEST(test_forgetting_makes_room_in_a_full_table)
{
    fill_table();
    ck_assert(!request("c", 0));
    ck_assert(write_report("{'key':'a5','forgotten':0}"));
    ck_assert(request("c", 0));
    ck_assert(!request("c", 1));
    ck_assert_int_eq(probe_do(probe, "ZCARD jobs"), RECORDS_MAX + 1); /* with the census */
}
END_TEST

/* The user "a" is at its own limit, and "aaaaaa" only at that of the table. */
START_TEST(test_a_monitored_job_displaces_its_users_oldest_unmonitored_job)
{
    const char *owner = _i == 0 ? "a" : "aaaaaa";
    int first = _i == 0 ? 0 : 5 * RECORDS_PER_OWNER_MAX;
    char oldest[16];
    snprintf(oldest, sizeof(oldest), "a%d", first + 7);
    fill_table();
    script_stage_pass_ms(1);
    for (int i = first; i < first + RECORDS_PER_OWNER_MAX && i < RECORDS_MAX; i++) {
        if (i != first + 7) {
            ck_assert(write_report("{'key':'a%d','owner':'%s','requested':0}", i, owner));
        }
    }
    ck_assert(!request(owner, 9000));
    ck_assert(!request_monitored("c", 0));
    ck_assert_ptr_nonnull(find(oldest));
    ck_assert(request_monitored(owner, 9000));
    ck_assert_ptr_null(find(oldest));
    ck_assert_int_eq(probe_do(probe, "ZCARD jobs"), RECORDS_MAX + 1); /* with the census */
}
END_TEST

START_TEST(test_a_pause_displaces_a_job_and_is_not_displaced)
{
    for (int i = 1; i < RECORDS_PER_OWNER_MAX; i++) {
        ck_assert(request_monitored("a", i));
    }
    ck_assert(request("a", 0));
    ck_assert(write_report("{'key':'k','owner':'a','requested':0,'pause':1,'is_paused':true}"));
    ck_assert_ptr_null(find("a0"));
    ck_assert(!request_monitored("a", RECORDS_PER_OWNER_MAX));
    ck_assert_ptr_nonnull(find("k"));
}
END_TEST

/* The refusals do not take a census each; only a census would delete the damaged member. */
START_TEST(test_a_monitored_job_displaces_no_other_monitored_job)
{
    for (int i = 0; i <= RECORDS_PER_OWNER_MAX; i++) {
        ck_assert(request_monitored("a", i) == (i < RECORDS_PER_OWNER_MAX));
    }
    ck_assert_int_eq(probe_do(probe, "ZADD jobs 1 damaged"), 1);
    ck_assert(!request_monitored("a", 901));
    ck_assert_int_eq(probe_do(probe, "ZCOUNT jobs 1 1"), 1);
}
END_TEST

/* Only a census deletes the damaged member. */
START_TEST(test_a_census_is_reused_for_ten_seconds)
{
    for (int i = 0; i <= RECORDS_PER_OWNER_MAX; i++) {
        ck_assert(request("a", i) == (i < RECORDS_PER_OWNER_MAX));
    }
    ck_assert_int_eq(probe_do(probe, "ZADD jobs 1 damaged"), 1);
    script_stage_pass_ms(9999);
    ck_assert(request("b", 0));
    ck_assert(request("a", 0));
    ck_assert(write_report("{'key':'a5','forgotten':0}"));
    ck_assert(request("a", 900));
    ck_assert(!request("a", 901));
    ck_assert_int_eq(probe_do(probe, "ZCOUNT jobs 1 1"), 1);
    script_stage_pass_ms(1);
    ck_assert(!request("a", 901));
    ck_assert_int_eq(probe_do(probe, "ZCOUNT jobs 1 1"), 0);
}
END_TEST

START_TEST(test_a_forgotten_key_gets_no_room_beyond_its_users_share)
{
    ck_assert(write_report("{'key':'a900','forgotten':-1}"));
    for (int i = 0; i < 900; i++) {
        ck_assert(request("a", i));
    }
    ck_assert(!request("a", 900));
}
END_TEST

START_TEST(test_expired_records_make_room_and_the_key_expires)
{
    fill_table();
    ck_assert(write_report("{'key':'a0','owner':'a','requested':0,'overdue':%lld,'overdue_at':0}",
                           (long long)(33 * DAY_MS)));
    script_stage_pass_ms((32 + 90) * DAY_MS - 1);
    ck_assert(!request("c", 0));
    ck_assert_int_eq(probe_ttl_ms(probe, "jobs"), DAY_MS + 1);
    script_stage_pass_ms(1);
    ck_assert(request("c", 0));
    ck_assert_int_eq(probe_do(probe, "ZCARD jobs"), 2);
    ck_assert_ptr_nonnull(find("a0"));
}
END_TEST

/* A reply of more than RESP_VALUE_MAX would break the connection that the locks use. */
START_TEST(test_pages_are_small_and_have_each_record_once)
{
    enum { N_JOBS = 700 };
    bool is_seen[N_JOBS] = {false};
    int n_seen = 0;
    for (int i = 0; i < N_JOBS; i++) {
        ck_assert(write_report("{'key':'%0*d','owner':'a','requested':0}", _i ? 512 : 1, i));
    }
    long long next = 0;
    do {
        size_t n_bytes = 0;
        redisReply *page =
            expect_list(redisCommand(probe, "EVAL %s 1 jobs list %lld 200", script, next));
        for (size_t i = 3; i < page->elements; i += 2, n_seen++) {
            json_t *job = json_loads(page->element[i]->str, 0, NULL);
            long number = strtol(member_text(job, "key"), NULL, 10);
            ck_assert(!is_seen[number]);
            is_seen[number] = true;
            n_bytes += page->element[i]->len;
            json_decref(job);
        }
        ck_assert_int_le(page->elements, 2 + 2 * 200);
        ck_assert_int_lt(n_bytes, 70000);
        next = page->element[1]->integer;
        freeReplyObject(page);
    } while (next != 0);
    ck_assert_int_eq(n_seen, N_JOBS);
}
END_TEST

Suite *test_job_script_suite(void)
{
    Suite *suite = suite_create("job_script");
    TCase *tcase = tcase_create("jobs");
    tcase_set_timeout(tcase, 600);
    tcase_add_checked_fixture(tcase, open_redis, close_redis);
    tcase_add_loop_test(tcase, test_reports_merge_in_any_order_and_any_number_of_times, 0,
                        sizeof(merges) / sizeof(merges[0]));
    tcase_add_loop_test(tcase, test_a_damaged_record_is_replaced, 0, 13);
    tcase_add_loop_test(tcase, test_consent_does_not_depend_on_the_order_of_reports, 0,
                        sizeof(consents) / sizeof(consents[0]));
    tcase_add_test(tcase, test_a_copy_does_not_shorten_the_life_of_a_run);
    tcase_add_test(tcase, test_each_run_has_two_witnesses);
    tcase_add_test(tcase, test_a_pause_displaces_a_job_and_is_not_displaced);
    tcase_add_test(tcase, test_one_user_cannot_take_all_records);
    tcase_add_test(tcase, test_forgetting_makes_room_in_a_full_table);
    tcase_add_test(tcase, test_a_late_report_does_not_undo_the_stop_of_a_run);
    tcase_add_test(tcase, test_a_report_is_superseded_by_a_later_run_and_two_later_successes);
    tcase_add_loop_test(tcase, test_a_monitored_job_displaces_its_users_oldest_unmonitored_job, 0,
                        2);
    tcase_add_test(tcase, test_a_monitored_job_displaces_no_other_monitored_job);
    tcase_add_test(tcase, test_a_census_is_reused_for_ten_seconds);
    tcase_add_test(tcase, test_a_forgotten_key_gets_no_room_beyond_its_users_share);
    tcase_add_test(tcase, test_expired_records_make_room_and_the_key_expires);
    tcase_add_loop_test(tcase, test_pages_are_small_and_have_each_record_once, 0, 2);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("without BYSCORE");
    tcase_set_timeout(tcase, 600);
    tcase_add_checked_fixture(tcase, open_redis_6_0, close_redis);
    tcase_add_test(tcase, test_expired_records_make_room_and_the_key_expires);
    tcase_add_loop_test(tcase, test_pages_are_small_and_have_each_record_once, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
