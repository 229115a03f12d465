/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the script of the roll call in a real Redis: when a doubt begins, whom it waits for, and
 * when it ends. Each test breaks if one rule of daemon/core/recovery/recovery.h is left out.
 */

#include "daemon/redis/connection/script.h"
#include "tests/lib/fixtures/script_stage.h"
#include "tests/lib/real/redis.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_roll_call_suite(void);

/* Daemons: the instance, and the window in ms. */
#define A "aaaaaaaa-1111-8111-8111-111111111111 5000"
#define B "bbbbbbbb-1111-8111-8111-111111111111 5000"
#define SHORT "cccccccc-1111-8111-8111-111111111111 20"

static struct redis_server *server;
static redisContext *conn;

/* The last answer. */
static struct answer {
    bool is_recovering;
    char version[32];
    long long wait_ms;
    bool is_listed;
    long long digest;
    char list[512];
    bool is_intact;
    long long n_awaited;
} answer;

static void set_up(void)
{
    server = script_stage_start_server();
    conn = redisConnectUnix(redis_server_socket(server));
}

static void tear_down(void)
{
    redisFree(conn);
    redis_server_stop(server);
}

static redisReply *ask(redisContext *with, const char *command)
{
    redisReply *reply = redisCommand(with, command);
    ck_assert(reply != NULL && reply->type != REDIS_REPLY_ERROR);
    return reply;
}

static void tell(const char *command)
{
    freeReplyObject(ask(conn, command));
}

/* Another connection, which listens to a daemon's channel. */
static redisContext *listen_as(const char *instance)
{
    redisContext *listener = redisConnectUnix(redis_server_socket(server));
    char command[64];
    snprintf(command, sizeof(command), "SUBSCRIBE rlockd:%.36s", instance);
    freeReplyObject(ask(listener, command));
    return listener;
}

/* The arguments of a roll call that matter here. */
struct roll_call {
    const char *version; /* in which the daemon has set its leases; NULL: it is new */
    long long fence_end;
    const char *joining, *named;
    long long digest; /* of the list that it knows */
    bool is_alone;    /* nobody else has put it on the list for some seconds */
    bool is_out_of_date;
};

static void call(const char *member, struct roll_call with)
{
    struct script scripts[N_SCRIPTS];
    script_table(scripts);
    script_stage_pass_ms(1); /* a version is a time */
    redisReply *reply = redisCommand(
        conn,
        "EVAL %s 4 rlockd:history rlockd:hosts rlockd:fence rlockd:evicted %s %s %lld %d %s %s "
        "%lld %d",
        scripts[SCRIPT_HOSTS].text, member, with.version != NULL ? with.version : "0",
        with.fence_end, with.is_alone ? 3 : 0, with.joining != NULL ? with.joining : "",
        with.named != NULL ? with.named : "", with.digest, with.is_out_of_date);
    ck_assert_msg(reply->type == REDIS_REPLY_ARRAY, "%s", reply->str);
    answer.is_recovering = reply->element[0]->integer != 0;
    answer.is_intact = reply->element[0]->integer == 2;
    answer.n_awaited = reply->element[7]->integer;
    snprintf(answer.version, sizeof(answer.version), "%lld", reply->element[1]->integer);
    answer.wait_ms = reply->element[2]->integer;
    answer.is_listed = reply->element[3]->integer == 1;
    answer.digest = reply->element[4]->integer;
    snprintf(answer.list, sizeof(answer.list), "%s", reply->element[5]->str);
    freeReplyObject(reply);
}

static void report(const char *member)
{
    call(member, (struct roll_call){.version = answer.version});
}

/* A and B are on the list, and there is no doubt. Returns the version. */
static const char *begin_with_both(void)
{
    static char version[sizeof(answer.version)];
    call(A, (struct roll_call){0});
    call(B, (struct roll_call){0});
    ck_assert(!answer.is_recovering && strstr(answer.list, A) != NULL &&
              strstr(answer.list, B) != NULL);
    return strcpy(version, answer.version);
}

static void expect_text(const char *key, const char *begin)
{
    char command[64];
    snprintf(command, sizeof(command), "GET %s", key);
    redisReply *reply = ask(conn, command);
    ck_assert_ptr_nonnull(reply->str);
    ck_assert_msg(strncmp(reply->str, begin, strlen(begin)) == 0, "%s", reply->str);
    freeReplyObject(reply);
}

/* --- a doubt begins --------------------------------------------------------------------------- */

START_TEST(test_another_history)
{
    char history[96];
    const char *version = begin_with_both();
    snprintf(history, sizeof(history), "clear %s 0abc", version);
    freeReplyObject(redisCommand(conn, "SET rlockd:history %s", history));
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering);
    ck_assert_str_ne(answer.version, version);
}
END_TEST

/* Some services report a constant replication id, so a change of either id begins a recovery. */
/* A server that was a replica for a while has the same run id, and another replication id. */
START_TEST(test_another_replication_id)
{
    const char *version = begin_with_both();
    freeReplyObject(redisCommand(conn, "EVAL %s 0",
                                 "local text = redis.call('GET', 'rlockd:history') "
                                 "text = string.gsub(text, '^(%a+ %d+) %x+', '%1 0abc') "
                                 "return redis.call('SET', 'rlockd:history', text)"));
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering && !answer.is_intact);
}
END_TEST

START_TEST(test_another_run)
{
    const char *version = begin_with_both();
    freeReplyObject(redisCommand(conn, "EVAL %s 0",
                                 "local text = redis.call('GET', 'rlockd:history') "
                                 "text = string.gsub(text, '^(%a+ %d+ %x+) %x+', '%1 0abc') "
                                 "return redis.call('SET', 'rlockd:history', text)"));
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering && !answer.is_intact);
}
END_TEST

/* Redis has forgotten everything while this daemon was away, and others have begun anew. */
START_TEST(test_an_unknown_version)
{
    (void)begin_with_both();
    call(A, (struct roll_call){.version = "7"});
    ck_assert(answer.is_recovering && answer.is_intact);
}
END_TEST

/* The daemon has restarted with the versions of other masters, and has nothing to restore here. */
START_TEST(test_an_unknown_version_without_leases)
{
    (void)begin_with_both();
    call(A, (struct roll_call){.version = "7 0"});
    ck_assert(!answer.is_recovering && answer.is_listed);
}
END_TEST

/* --- nobody gets a new lock ------------------------------------------------------------------- */

/* Scripts that take a lock need the counter. It goes on behind the largest fence, whatever the
 * clock says. */
START_TEST(test_the_counter)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version, .fence_end = 8000000000000000});
    expect_text("rlockd:fence", "doubt 8000000000000000");
    report(A);
    ck_assert(!answer.is_recovering);
    expect_text("rlockd:fence", "8000000000000000");
}
END_TEST

/* --- a doubt ends ----------------------------------------------------------------------------- */

START_TEST(test_all_on_the_list_are_waited_for)
{
    const char *version = begin_with_both();
    tell("DEL rlockd:fence");
    call(A, (struct roll_call){.version = version});
    report(A);
    ck_assert(answer.is_recovering && answer.wait_ms > 0 && answer.wait_ms <= 6000);
    report(B);
    ck_assert(!answer.is_recovering);
}
END_TEST

/* Those that call have leases to set. */
START_TEST(test_callers_are_waited_for)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering);
    call(B, (struct roll_call){.version = version});
    report(A);
    ck_assert(answer.is_recovering);
    report(B);
    ck_assert(!answer.is_recovering);
}
END_TEST

START_TEST(test_named_daemons_are_waited_for)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    call(A, (struct roll_call){.version = answer.version, .named = B});
    ck_assert(answer.is_recovering && strstr(answer.list, B) != NULL);
    report(B);
    ck_assert(!answer.is_recovering);
}
END_TEST

/* Then others that know the same list need not name it. */
START_TEST(test_a_list_is_named_once)
{
    const char *version = begin_with_both();
    long long digest = answer.digest;
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version, .digest = digest});
    ck_assert(answer.is_recovering && answer.digest == 0);
    call(A, (struct roll_call){.version = answer.version, .named = B, .digest = digest});
    call(B, (struct roll_call){.version = version, .digest = digest});
    ck_assert(answer.is_recovering && answer.digest == digest);
    report(B);
    ck_assert(!answer.is_recovering && answer.digest == digest);
}
END_TEST

/* Redis has restarted with an old snapshot: B's time on the list seems to be over. If the list
 * counted as awaited, A would not name B. */
START_TEST(test_a_list_without_all_its_daemons_is_not_awaited)
{
    const char *version = begin_with_both();
    if (_i == 1) {
        freeReplyObject(redisCommand(conn, "ZADD rlockd:hosts 1000000000000 %s", B));
    }
    tell("DEL rlockd:fence");
    call(A, (struct roll_call){.version = version, .digest = answer.digest});
    ck_assert(answer.is_recovering);
    ck_assert_int_eq(answer.digest != 0, _i == 0);
}
END_TEST

/* Its leases have run out by then. */
START_TEST(test_a_missing_daemon_is_given_up)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    call(A, (struct roll_call){.version = answer.version, .named = SHORT});
    ck_assert(answer.is_recovering && answer.wait_ms > 0 && answer.wait_ms <= 1020);
    script_stage_pass_ms(answer.wait_ms);
    report(A);
    ck_assert(!answer.is_recovering);
}
END_TEST

/* The recovery began at a time that is now an hour in the future. */
START_TEST(test_a_clock_that_is_set_back_lengthens_no_wait)
{
    const char *version = begin_with_both();
    tell("DEL rlockd:fence");
    call(A, (struct roll_call){.version = version});
    freeReplyObject(redisCommand(conn, "EVAL %s 0",
                                 "local text = redis.call('GET', 'rlockd:history') "
                                 "local version, rest = string.match(text, '^doubt (%d+)(.*)') "
                                 "text = string.format('doubt %.0f%s', version + 3600e6, rest) "
                                 "return redis.call('SET', 'rlockd:history', text)"));
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering);
    ck_assert_int_le(answer.wait_ms, 6000);
}
END_TEST

/* Somebody else listens, and may have locks, too. */
START_TEST(test_a_new_daemon_waits_for_unknown_ones)
{
    redisContext *other = listen_as(B);
    call(A, (struct roll_call){0});
    ck_assert(answer.is_recovering && answer.wait_ms > 2000 && answer.wait_ms <= 3000);
    redisFree(other);
}
END_TEST

/* The report of an up-to-date daemon names all daemons that can have leases. */
START_TEST(test_an_out_of_date_daemon_waits_for_unknown_ones)
{
    const char *version = begin_with_both();
    redisContext *other = listen_as(B);
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version, .is_out_of_date = true});
    call(A, (struct roll_call){.version = answer.version, .is_out_of_date = true});
    ck_assert(answer.is_recovering && answer.wait_ms <= 3000);
    ck_assert_str_eq(answer.list, "others");
    report(B);
    ck_assert(!answer.is_recovering);
    redisFree(other);
}
END_TEST

/* A has restarted. Another master of its cluster has begun a recovery in the same microsecond. */
START_TEST(test_one_of_several_versions_is_no_report)
{
    bool has_leases = _i == 1;
    char versions[96];
    const char *version = begin_with_both();
    tell("DEL rlockd:fence");
    call(B, (struct roll_call){.version = version});
    report(B);
    snprintf(versions, sizeof(versions), "7 %s%s", answer.version, has_leases ? "" : " 0");
    call(A, (struct roll_call){.version = versions});
    ck_assert_int_eq(answer.is_recovering, has_leases);
}
END_TEST

/* A proxy delivers a roll call that A had sent long ago, when A was still up to date. */
START_TEST(test_a_delayed_roll_call_does_not_skip_the_wait_for_unknown_daemons)
{
    const char *version = begin_with_both();
    redisContext *other = listen_as(B);
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    call(A, (struct roll_call){.version = version, .is_out_of_date = true});
    call(A, (struct roll_call){.version = answer.version, .is_out_of_date = true});
    ck_assert(answer.is_recovering && answer.wait_ms <= 3000);
    ck_assert_str_eq(answer.list, "others");
    redisFree(other);
}
END_TEST

/* SHORT restores its leases and is cut off before its report. Those leases outlast the recovery. */
START_TEST(test_a_daemon_without_a_report_stays_on_the_list)
{
    char version[sizeof(answer.version)];
    (void)begin_with_both();
    call(SHORT, (struct roll_call){0});
    strcpy(version, answer.version);
    tell("FLUSHALL");
    call(SHORT, (struct roll_call){.version = version});
    script_stage_pass_ms(answer.wait_ms);
    report(A);
    ck_assert(!answer.is_recovering);
    ck_assert_ptr_nonnull(strstr(answer.list, SHORT));
}
END_TEST

/* SHORT is cut off for its whole window, and no other daemon calls to end the recovery. SHORT must
 * not take the end of that recovery for a confirmation of its leases. */
START_TEST(test_a_late_daemon_that_ends_the_recovery_gets_another)
{
    char version[sizeof(answer.version)];
    call(SHORT, (struct roll_call){0});
    strcpy(version, answer.version);
    tell("FLUSHALL");
    call(SHORT, (struct roll_call){.version = version});
    script_stage_pass_ms(answer.wait_ms);
    call(SHORT, (struct roll_call){.version = version});
    ck_assert(!answer.is_recovering);
    ck_assert(!answer.is_listed);
    call(SHORT, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering && answer.is_intact && answer.is_listed);
}
END_TEST

START_TEST(test_a_report_leaves_one_entry)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    report(A);
    ck_assert_str_eq(answer.list, A);
}
END_TEST

/* Redis has lost nothing, and has given up on SHORT long ago. */
START_TEST(test_an_intact_recovery_ignores_out_of_date_peers)
{
    (void)begin_with_both();
    call(A, (struct roll_call){.version = "7", .is_out_of_date = true});
    call(A, (struct roll_call){.version = answer.version, .named = SHORT, .is_out_of_date = true});
    report(B);
    ck_assert(!answer.is_recovering);
}
END_TEST

/* B still knows A by the window that A had before. */
START_TEST(test_a_report_ends_the_wait_for_a_former_window)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(B, (struct roll_call){.version = version});
    call(B, (struct roll_call){.version = answer.version,
                               .named = "aaaaaaaa-1111-8111-8111-111111111111 108000000"});
    call(A, (struct roll_call){.version = version});
    ck_assert(answer.is_recovering && answer.wait_ms > 108000000 - 60000);
    report(A);
    ck_assert(!answer.is_recovering);
}
END_TEST

/* The wait for B precedes the waits for A's former windows, so A's report must look past it. */
START_TEST(test_a_report_ends_the_waits_for_all_former_windows)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(B, (struct roll_call){.version = version,
                               .named = "aaaaaaaa-1111-8111-8111-111111111111 6000\n"
                                        "aaaaaaaa-1111-8111-8111-111111111111 7000"});
    call(A, (struct roll_call){.version = version});
    ck_assert_int_eq(answer.n_awaited, 4);
    report(A);
    ck_assert_int_eq(answer.n_awaited, 1);
    report(B);
    ck_assert(!answer.is_recovering);
}
END_TEST

START_TEST(test_the_reply_names_the_longest_wait)
{
    const char *version = begin_with_both();
    tell("FLUSHALL");
    call(A, (struct roll_call){.version = version});
    call(A, (struct roll_call){.version = answer.version, .named = B "\n" SHORT});
    ck_assert_str_eq(answer.list, B);
    ck_assert_int_gt(answer.wait_ms, 1020);
    ck_assert_int_eq(answer.n_awaited, 2);
}
END_TEST

/* --- stored members that end in " old" -------------------------------------------------------- */

static const char *const old_members[] = {"dddddddd-1111-4111-8111-111111111111 30000 old",
                                          "unseen 30000 old"};

static void store_old_member(const char *member)
{
    static const char script[] =
        "redis.call('ZADD', 'rlockd:hosts', redis.call('TIME')[1] * 1000 + 50000, ARGV[1])";
    redisReply *reply = redisCommand(conn, "EVAL %s 0 %s", script, member);
    ck_assert_int_eq(reply->type, REDIS_REPLY_NIL);
    freeReplyObject(reply);
}

/* In even rounds the member is in the data of a new master. In odd ones, a daemon names it. */
START_TEST(test_an_old_member_is_awaited_for_one_window)
{
    const char *member = old_members[_i / 2];
    const char *version = begin_with_both();
    store_old_member(member);
    tell(_i % 2 == 0 ? "DEL rlockd:history" : "FLUSHALL");
    call(A, (struct roll_call){.version = version, .named = _i % 2 == 0 ? NULL : member});
    report(A);
    report(B);
    ck_assert(answer.is_recovering && answer.wait_ms > 30000 && answer.wait_ms <= 31000);
    ck_assert_str_eq(answer.list, member);
    script_stage_pass_ms(answer.wait_ms);
    report(A);
    ck_assert(!answer.is_recovering);
    ck_assert_ptr_null(strstr(answer.list, " old"));
}
END_TEST

START_TEST(test_an_old_member_expires)
{
    const char *version = begin_with_both();
    store_old_member(old_members[_i]);
    call(A, (struct roll_call){.version = version});
    ck_assert(!answer.is_recovering && strstr(answer.list, old_members[_i]) != NULL);
    script_stage_pass_ms(50000);
    call(A, (struct roll_call){.version = version});
    ck_assert(!answer.is_recovering);
    ck_assert_str_eq(answer.list, A);
}
END_TEST

/* Such a member does not show that the other daemons know the caller. */
START_TEST(test_an_old_member_does_not_replace_a_sponsor)
{
    call(A, (struct roll_call){0});
    redisContext *listener = listen_as(A);
    store_old_member("bbbbbbbb-1111-8111-8111-111111111111 30000 old");
    call(B, (struct roll_call){0});
    ck_assert(!answer.is_listed);
    redisFree(listener);
}
END_TEST

/* --- the list --------------------------------------------------------------------------------- */

/* Then one that is not new knows it, and names it if Redis forgets both. */
START_TEST(test_a_new_daemon_is_listed_by_another)
{
    call(A, (struct roll_call){0});
    redisContext *listener = listen_as(A);
    call(B, (struct roll_call){0});
    ck_assert_ptr_null(strstr(answer.list, B));
    redisReply *message;
    ck_assert_int_eq(redisGetReply(listener, (void **)&message), REDIS_OK);
    ck_assert_str_eq(message->element[2]->str, "join " B);
    freeReplyObject(message);
    if (_i == 0) { /* A stands still, although its connection is open */
        call(B, (struct roll_call){.is_alone = true});
    } else {
        call(A, (struct roll_call){.version = answer.version, .joining = B});
    }
    ck_assert_ptr_nonnull(strstr(answer.list, B));
    redisFree(listener);
}
END_TEST

/* A pattern subscriber receives the request for a sponsor, but A is gone. */
START_TEST(test_a_pattern_subscriber_is_no_sponsor)
{
    redisContext *monitor = redisConnectUnix(redis_server_socket(server));
    call(A, (struct roll_call){0});
    freeReplyObject(ask(monitor, "PSUBSCRIBE *"));
    call(B, (struct roll_call){0});
    ck_assert(answer.is_listed);
    redisFree(monitor);
}
END_TEST

START_TEST(test_a_daemon_without_a_sponsor_notifies_the_others)
{
    call(A, (struct roll_call){0});
    redisContext *listener = listen_as("hosts");
    call(B, (struct roll_call){.is_alone = true});
    tell("PUBLISH rlockd:hosts end");
    redisReply *message;
    ck_assert_int_eq(redisGetReply(listener, (void **)&message), REDIS_OK);
    ck_assert_str_eq(message->element[2]->str, "hosts");
    freeReplyObject(message);
    redisFree(listener);
}
END_TEST

/* Both need a longer ttl at the same time, as with one cron line on two hosts. Each asks the other
 * for a new entry, so one of them must be able to answer before it has its own. */
START_TEST(test_two_daemons_lengthen_their_entries_together)
{
    static const char longer_a[] = "aaaaaaaa-1111-8111-8111-111111111111 9000";
    static const char longer_b[] = "bbbbbbbb-1111-8111-8111-111111111111 9000";
    const char *version = begin_with_both();
    redisContext *listeners[] = {listen_as(A), listen_as(B)};
    call(longer_b, (struct roll_call){.version = version});
    ck_assert(!answer.is_listed);
    call(longer_a, (struct roll_call){.version = version, .joining = longer_b});
    ck_assert(!answer.is_listed);
    call(longer_b, (struct roll_call){.version = version, .joining = longer_a});
    ck_assert(answer.is_listed);
    call(longer_a, (struct roll_call){.version = version});
    ck_assert(answer.is_listed);
    redisFree(listeners[0]);
    redisFree(listeners[1]);
}
END_TEST

/* With very many hosts, Redis would be busy with sending lists. */
START_TEST(test_the_list_is_told_when_it_has_changed)
{
    const char *version = begin_with_both();
    struct roll_call again = {.version = version, .digest = answer.digest};
    call(A, again);
    ck_assert_str_eq(answer.list, "");
    freeReplyObject(redisCommand(conn, "ZREM rlockd:hosts %s", B));
    if (_i == 1) { /* one leaves, and another comes */
        again.joining = SHORT;
    }
    call(A, again);
    ck_assert_str_eq(answer.list, _i == 1 ? SHORT "\n" A : A);
    ck_assert_int_ne(answer.digest, again.digest);
}
END_TEST

START_TEST(test_the_list_changes_without_the_right_to_set_keys)
{
    const char *version = begin_with_both();
    freeReplyObject(redisCommand(conn, "ZREM rlockd:hosts %s", B));
    tell("ACL SETUSER default -set");
    call(A, (struct roll_call){.version = version, .digest = answer.digest});
    ck_assert(!answer.is_recovering);
    ck_assert_str_eq(answer.list, A);
}
END_TEST

Suite *test_roll_call_suite(void)
{
    Suite *suite = suite_create("roll_call");
    TCase *tcase = tcase_create("roll_call");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_another_history);
    tcase_add_test(tcase, test_another_replication_id);
    tcase_add_test(tcase, test_another_run);
    tcase_add_test(tcase, test_an_unknown_version);
    tcase_add_test(tcase, test_an_unknown_version_without_leases);
    tcase_add_test(tcase, test_the_counter);
    tcase_add_test(tcase, test_all_on_the_list_are_waited_for);
    tcase_add_test(tcase, test_callers_are_waited_for);
    tcase_add_test(tcase, test_named_daemons_are_waited_for);
    tcase_add_test(tcase, test_a_list_is_named_once);
    tcase_add_loop_test(tcase, test_a_list_without_all_its_daemons_is_not_awaited, 0, 2);
    tcase_add_test(tcase, test_a_missing_daemon_is_given_up);
    tcase_add_test(tcase, test_a_clock_that_is_set_back_lengthens_no_wait);
    tcase_add_test(tcase, test_a_new_daemon_waits_for_unknown_ones);
    tcase_add_test(tcase, test_an_out_of_date_daemon_waits_for_unknown_ones);
    tcase_add_loop_test(tcase, test_one_of_several_versions_is_no_report, 0, 2);
    tcase_add_test(tcase, test_a_delayed_roll_call_does_not_skip_the_wait_for_unknown_daemons);
    tcase_add_test(tcase, test_a_daemon_without_a_report_stays_on_the_list);
    tcase_add_test(tcase, test_a_late_daemon_that_ends_the_recovery_gets_another);
    tcase_add_test(tcase, test_a_report_leaves_one_entry);
    tcase_add_test(tcase, test_an_intact_recovery_ignores_out_of_date_peers);
    tcase_add_test(tcase, test_a_report_ends_the_wait_for_a_former_window);
    tcase_add_test(tcase, test_a_report_ends_the_waits_for_all_former_windows);
    tcase_add_test(tcase, test_the_reply_names_the_longest_wait);
    tcase_add_loop_test(tcase, test_an_old_member_is_awaited_for_one_window, 0, 4);
    tcase_add_loop_test(tcase, test_an_old_member_expires, 0, 2);
    tcase_add_test(tcase, test_an_old_member_does_not_replace_a_sponsor);
    tcase_add_loop_test(tcase, test_a_new_daemon_is_listed_by_another, 0, 2);
    tcase_add_test(tcase, test_a_pattern_subscriber_is_no_sponsor);
    tcase_add_test(tcase, test_a_daemon_without_a_sponsor_notifies_the_others);
    tcase_add_test(tcase, test_two_daemons_lengthen_their_entries_together);
    tcase_add_loop_test(tcase, test_the_list_is_told_when_it_has_changed, 0, 2);
    tcase_add_test(tcase, test_the_list_changes_without_the_right_to_set_keys);
    suite_add_tcase(suite, tcase);
    return suite;
}
