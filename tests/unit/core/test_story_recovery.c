/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the core when Redis may have forgotten locks: they are set again, and nothing new is
 * granted before all hosts have done so. See tests/lib/fixtures/story.h for how to read a trace.
 */

#include "daemon/base/buf.h"
#include "daemon/core/broker.h"
#include "daemon/core/recovery/host_list.h"
#include "daemon/core/recovery/last_run.h"
#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_recovery_suite(void);

static struct story *story;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = 2000;
    story_apply(story);
    story_link(story, LINK_UP, NULL);
}

static void tear_down(void)
{
    story = story_free(story);
}

static void hold(uint64_t session_id, const char *key)
{
    story_claim(story, session_id, session_id, key, CLAIM());
    story_answer(story, session_id, ANSWER_OURS);
    story_skip(story);
}

START_TEST(test_held_leases_are_set_again)
{
    hold(1, "a");
    story_forget(story);
    story_expect(story, "[   0] renew a #2 restore\n");
    story_answer(story, 2, ANSWER_OURS);
    story_all_set(story);
    story_unlock(story, 1, 3, "a", 0);
    story_expect(story, "[   0] release a #3 value 1\n");
    ck_assert_uint_eq(story_stats(story)->doubts, 1);
}
END_TEST

/* A final 0 tells a master with another version that no recovery is needed for this daemon. */
START_TEST(test_a_restarted_daemon_says_whether_it_has_leases)
{
    bool has_lease = _i == 1;
    struct recovery last_run = {.version = 7};
    struct buf versions;
    if (has_lease) {
        hold(1, "a");
    }
    struct broker restarted = *story_broker(story);
    restarted.former = &last_run;
    restarted.n_former = 1;
    struct route *route = restarted.routes[0];
    route->recovery.version = 0;
    buf_init(&versions);
    last_run_write_version(&restarted, route, &versions);
    ck_assert_str_eq(buf_bytes(&versions), has_lease ? "7" : "7 0");
    buf_deinit(&versions);
}
END_TEST

/* The answer to the try comes while the daemon announces the longer ttl of another request. */
START_TEST(test_a_longer_ttl_does_not_fail_a_try)
{
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0, .retry_max = 0));
    story_hold_roll_call(story);
    story_claim(story, 2, 1, "b", CLAIM(.ttl_ms = 60000));
    story_skip(story);
    story_answer(story, 1, ANSWER_OURS);
    story_expect(story, "");
    story_answer_roll_call(story);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1 no queue\n"
                        "[   0] lock b #3 ttl 60000 value 2\n");
    story_answer_found(story, 2);
    ck_assert_uint_eq(story_stats(story)->grants, 1);
}
END_TEST

START_TEST(test_a_longer_ttl_does_not_fail_a_try_for_a_permit)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 4));
    story_answer(story, 1, ANSWER_OURS);
    story_hold_roll_call(story);
    story_claim(story, 2, 1, "b", CLAIM(.ttl_ms = 60000));
    story_skip(story);
    story_claim(story, 3, 1, "a", CLAIM(.limit = 4, .wait_ms = 0, .retry_max = 0));
    story_expect(story, "");
    story_answer_roll_call(story);
    story_answer(story, 2, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 2);
}
END_TEST

/* The daemon connects again, as after a replacement in place, and Redis is healthy. */
START_TEST(test_the_first_roll_call_fails_no_request_for_a_permit)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 4));
    story_answer(story, 1, ANSWER_OURS);
    story_link(story, LINK_CONNECTING, NULL);
    story_claim(story, 2, 1, "a", CLAIM(.limit = 4, .fail_fast = true));
    story_hold_roll_call(story);
    story_link(story, LINK_UP, NULL);
    story_answer_roll_call(story);
    ck_assert_uint_eq(story_stats(story)->claims_waiting, 1);
    story_answer(story, 2, ANSWER_OURS);
    ck_assert_uint_eq(story_stats(story)->grants, 2);
}
END_TEST

START_TEST(test_new_locks_wait_until_all_hosts_have_set_theirs)
{
    story_forget(story);
    story_claim(story, 1, 1, "a", CLAIM());
    story_until(story, 100);
    story_expect(story, "");
    story_all_set(story);
    story_expect(story, "[ 100] lock a #1 ttl 1000 value 1\n");
}
END_TEST

START_TEST(test_locks_are_tried_after_a_long_doubt)
{
    story_forget(story);
    story_claim(story, 1, 1, "a", CLAIM(.retry_interval_ms = 3600000, .attempt_timeout_ms = 50));
    story_until(story, 100);
    story_expect(story, "");
    story_all_set(story);
    story_expect(story, "[ 100] lock a #1 ttl 1000 value 1\n");
}
END_TEST

START_TEST(test_a_try_says_what_it_has_waited_for)
{
    story_forget(story);
    story_claim(story, 1, 1, "a", CLAIM(.wait_ms = 0, .attempt_timeout_ms = 50));
    story_until(story, 50);
    story_expect(story, "[  50] 1:1 refused a unavailable (Redis might have lost data: all "
                        "hosts are restoring their locks)\n");
}
END_TEST

START_TEST(test_a_shared_attempt_has_the_timeout_of_the_first_claim)
{
    story_forget(story);
    story_claim(story, 1, 1, "a", CLAIM(.attempt_timeout_ms = 50));
    story_claim(story, 2, 2, "a", CLAIM(.attempt_timeout_ms = 500, .fail_fast = true));
    story_claim(story, 3, 3, "a", CLAIM(.attempt_timeout_ms = 500, .wait_ms = 0));
    story_until(story, 50);
    story_expect(story, "[  50] 2:2 refused a unavailable (Redis might have lost data: all "
                        "hosts are restoring their locks)\n"
                        "[  50] 3:3 refused a unavailable (Redis might have lost data: all "
                        "hosts are restoring their locks)\n");
}
END_TEST

/* The lease is this host's own, whatever Redis has forgotten. */
START_TEST(test_a_held_lease_is_passed_on_during_a_doubt)
{
    hold(1, "a");
    story_claim(story, 2, 2, "a", CLAIM());
    story_forget(story);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_unlock(story, 1, 0, "a", 0);
    story_expect(story, "[   0] 2:2 granted a fence 101 until 988\n");
}
END_TEST

/* To set a lease again never shortens it, so the renewal for the shorter ttl stays due. */
START_TEST(test_a_doubt_does_not_put_off_a_shorter_ttl)
{
    hold(1, "a");
    story_claim(story, 2, 2, "a", CLAIM(.ttl_ms = 300));
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 90);
    story_forget(story);
    story_answer(story, 2, ANSWER_OURS);
    story_all_set(story);
    story_skip(story);
    story_until(story, 110);
    story_expect(story, "[ 100] renew a #3 shorten to 300\n");
}
END_TEST

/* After two faults at once, another host may have had the key, with a later fence. */
START_TEST(test_a_lease_needs_new_fences_after_a_doubt)
{
    hold(1, "a");
    story_claim(story, 2, 2, "a", CLAIM());
    story_forget(story);
    story_answer(story, 2, ANSWER_OURS);
    story_all_set(story);
    story_unlock(story, 1, 0, "a", 0);
    story_skip(story);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] 2:2 granted a fence 164 until 988\n");
}
END_TEST

START_TEST(test_no_more_permits_are_asked_for_during_a_doubt)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 3));
    story_answer(story, 1, ANSWER_OURS);
    story_forget(story);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 3, .wait_ms = 0));
    story_expect(story, "[   0] 2:2 refused a unavailable (Redis might have lost data: all "
                        "hosts are restoring their locks)\n");
    story_claim(story, 3, 3, "a", CLAIM(.limit = 3));
    story_expect(story, "");
    story_all_set(story);
    story_expect(story, "[   0] renew a #3 fences 64 limit 3 permits 2\n");
}
END_TEST

/* Whether Redis has forgotten the lease, or somebody has deleted it, a roll call tells. */
START_TEST(test_a_lease_that_is_gone_is_lost_only_without_a_doubt)
{
    hold(1, "a");
    story_until(story, 400);
    story_skip(story);
    story_answer(story, 2, ANSWER_GONE);
    story_expect(story, "[ 400] 1 lost a fence 100 (deleted)\n"
                        "[ 400] forget value 1\n");
}
END_TEST

START_TEST(test_a_refresh_does_not_hurry_a_lease_that_redis_refuses)
{
    hold(1, "a");
    story_forget(story);
    story_refresh(story, 1, 3, "a", 0, 0);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_expect(story, "[   0] renew a #2 restore\n");
    story_until(story, 50);
    story_expect(story, "[  33] renew a #3 restore\n");
}
END_TEST

/* Leaves a command of the key "a" in flight, for a lease whose pauses last a second: the renewal of
 * a held lease, or the release of a key that rests. */
static void send_for_slow_lease(bool is_rest)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 60000, .at_least_ms = is_rest ? 90000 : 0));
    story_answer(story, 1, ANSWER_OURS);
    if (is_rest) {
        story_unlock(story, 1, 0, "a", 0);
    } else {
        story_refresh(story, 1, 0, "a", 0, 0);
    }
    story_skip(story);
}

static const char *const restoring_commands[] = {
    "[   0] renew a #3 restore\n",
    "[   0] release a #3 value 1 restore rests 90000\n",
};

/* All hosts wait for the report, and the report waits for this lease. */
START_TEST(test_a_pause_from_before_does_not_delay_the_restoring)
{
    send_for_slow_lease(/* is_rest= */ _i == 1);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_skip(story);
    story_forget(story);
    story_expect(story, restoring_commands[_i]);
}
END_TEST

START_TEST(test_a_failure_from_before_does_not_delay_the_restoring)
{
    send_for_slow_lease(/* is_rest= */ _i == 1);
    story_forget(story);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_expect(story, restoring_commands[_i]);
}
END_TEST

/* Until the report, a lease with the default ttl of two seconds cannot be renewed. */
START_TEST(test_the_restoring_is_retried_at_the_pace_of_the_default_ttl)
{
    static const char *const retries[] = {
        "[  66] renew a #4 restore\n",
        "[  66] release a #4 value 1 restore rests 89934\n",
    };
    send_for_slow_lease(/* is_rest= */ _i == 1);
    story_answer(story, 2, ANSWER_OURS);
    story_forget(story);
    story_answer(story, 3, ANSWER_TRANSIENT);
    story_skip(story);
    story_until(story, 100);
    story_expect(story, retries[_i]);
}
END_TEST

/* The host has given up its only permit in exchange for two at once, and has no answer yet. Other
 * hosts can have all permits, so none is restored, and none is granted to the next claim. */
START_TEST(test_a_lease_without_permits_is_not_restored)
{
    story_claim(story, 1, 1, "a", CLAIM(.limit = 2));
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM(.limit = 2, .permits = 2, .wait_ms = 50));
    story_claim(story, 3, 3, "a", CLAIM(.limit = 2));
    story_answer_short(story, 2, 2);
    story_unlock(story, 1, 0, "a", 0);
    story_until(story, 50);
    story_skip(story);
    story_forget(story);
    story_expect(story, "[  50] release a #4 value 1 limit 2 permits 0\n");
    ck_assert_int_eq(story_broker(story)->routes[0]->recovery.state, RECOVERY_REPORTED);
}
END_TEST

/* The holder is still at work. In the second row, the restoring is already in flight. */
START_TEST(test_a_revoked_lease_is_restored_before_the_report)
{
    hold(1, "a");
    if (_i == 1) {
        story_forget(story);
    }
    story_take_away(story, 2, 2, "a");
    story_skip(story);
    if (_i == 0) {
        story_forget(story);
        story_expect(story, "[   0] renew a #2 restore\n");
    }
    ck_assert_int_eq(story_broker(story)->routes[0]->recovery.state, RECOVERY_RESTORING);
    story_answer(story, 2, ANSWER_OURS);
    story_expect(story, "");
    ck_assert_int_eq(story_broker(story)->routes[0]->recovery.state, RECOVERY_REPORTED);
}
END_TEST

/* Restoring gives the key a whole ttl, but force_unlock has promised an earlier end. */
START_TEST(test_a_restored_mark_ends_with_the_validity)
{
    hold(1, "a");
    story_take_away(story, 2, 2, "a");
    story_until(story, 900);
    story_forget(story);
    story_answer_revoked(story, 2);
    story_all_set(story);
    story_skip(story);
    story_until(story, 1000);
    story_expect(story, "[ 988] release a #3 value 1\n");
}
END_TEST

/* Redis refuses a lock, and then the roll calls, while the connection stays up. */
START_TEST(test_redis_is_not_up_without_a_roll_call)
{
    story_claim(story, 1, 1, "a", CLAIM());
    story_hold_roll_call(story);
    story_answer_doubt(story, 1);
    story_busy(story);
    story_answer_roll_call(story);
    ck_assert_uint_eq(story_stats(story)->redis_up, 0);
}
END_TEST

/* The renewal for the refresh was sent before the doubt, and says nothing about it. */
START_TEST(test_a_refresh_outlasts_a_renewal_that_finds_nothing)
{
    hold(1, "a");
    story_refresh(story, 1, 2, "a", 0, 0);
    story_answer(story, 2, ANSWER_TRANSIENT);
    story_refresh(story, 1, 3, "a", 0, 0);
    story_skip(story);
    story_forget(story);
    story_answer(story, 3, ANSWER_GONE);
    story_until(story, 50);
    story_answer(story, 4, ANSWER_OURS);
    story_all_set(story);
    story_answer(story, 5, ANSWER_OURS);
    story_expect(story, "[   0] renew a #4 restore\n"
                        "[  50] renew a #5\n"
                        "[  50] 1:3 refreshed a ttl 1000 until 1038\n");
}
END_TEST

START_TEST(test_a_lease_that_is_gone_in_a_doubt_is_set_again)
{
    hold(1, "a");
    story_until(story, 400);
    story_skip(story);
    story_answer_forgotten(story, 2);
    story_expect(story, "[ 400] renew a #3 restore\n");
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "");
}
END_TEST

/* Programs with SET NX know of no roll call, and may have been faster. */
/* To set a lease again never shortens it, so a refresh needs a renewal of its own. */
START_TEST(test_a_refresh_waits_until_the_lease_is_there)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 2000, .auto_refresh = false));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_link(story, LINK_CONNECTING, NULL);
    story_refresh(story, 1, 2, "a", 0, 500);
    story_forget(story);
    story_link(story, LINK_UP, NULL);
    story_answer(story, 2, ANSWER_OURS);
    story_answer(story, 3, ANSWER_OURS);
    story_expect(story, "[   0] renew a #2 restore\n"
                        "[   0] renew a #3 shorten to 500\n"
                        "[   0] 1:2 refreshed a ttl 500 until 493\n");
}
END_TEST

START_TEST(test_a_lease_that_a_program_has_taken_is_lost)
{
    hold(1, "a");
    story_forget(story);
    story_skip(story);
    story_answer(story, 2, ANSWER_TAKEN);
    story_expect(story, "[   0] 1 lost a fence 100 (taken)\n"
                        "[   0] forget value 1\n");
}
END_TEST

/* Nobody holds the key, and it must not be free before its time. */
START_TEST(test_a_key_that_rests_does_so_again)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_until(story, 1000);
    story_forget(story);
    story_expect(story, "[1000] release a #3 value 1 restore rests 4000\n");
    story_answer(story, 3, ANSWER_OURS);
    story_all_set(story);
    story_skip(story);
    story_until(story, 6000);
    story_expect(story, "[5000] forget value 1\n");
}
END_TEST

/* An administrator ends the rest while it is being restored. */
START_TEST(test_a_revoked_rest_does_not_delay_the_report)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_forget(story);
    story_skip(story);
    story_revoked(story, 1);
    story_expect(story, "[   0] forget value 1\n");
    ck_assert_int_eq(story_broker(story)->routes[0]->recovery.state, RECOVERY_REPORTED);
}
END_TEST

/* If Redis loses data before the next daemon has started, the recovery must wait for it. */
START_TEST(test_a_daemon_with_a_rest_stays_on_the_list)
{
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 5000));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    story_skip(story);
    story_stop(story);
    story_expect(story, "");
    ck_assert(broker_is_idle(story_broker(story)));
}
END_TEST

/* The attempt does not count: it is made again when the roll call allows it. */
START_TEST(test_an_attempt_that_finds_no_counter_is_made_again)
{
    story_claim(story, 1, 1, "a", CLAIM(.retry_max = 0));
    story_skip(story);
    story_answer_doubt(story, 1);
    story_expect(story, "[   0] lock a #2 ttl 1000 value 1\n");
}
END_TEST

/* The recovery has ended without this lease. Its holder must learn soon whether it is lost. */
START_TEST(test_a_lease_that_was_restored_too_late_is_renewed)
{
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 600000));
    story_answer(story, 1, ANSWER_OURS);
    story_forget(story);
    story_skip(story);
    story_answer_doubt(story, 2);
    story_until(story, 1000);
    story_expect(story, "[1000] renew a #3\n");
}
END_TEST

START_TEST(test_a_new_connection_begins_with_a_roll_call)
{
    hold(1, "a");
    story_link(story, LINK_CONNECTING, NULL);
    story_forget(story);
    story_expect(story, "");
    story_link(story, LINK_UP, NULL);
    story_expect(story, "[   0] renew a #2 restore\n");
}
END_TEST

/* A roll call that Redis refuses for the moment says nothing about its memory. But leases must end
 * before the daemon's place on the list does, 80 s after its last roll call. */
START_TEST(test_renewals_go_on_for_a_while_without_roll_calls)
{
    story_settings(story)->ttl_ms = 60000;
    story_apply(story);
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 60000));
    story_answer(story, 1, ANSWER_OURS);
    story_skip(story);
    story_busy(story);
    story_until(story, 19500);
    story_answer(story, 2, ANSWER_OURS);
    story_until(story, 80000);
    story_expect(story, "[19200] renew a #2\n"
                        "[55200] 1 at_risk a fence 100 lost at 78448\n"
                        "[78448] 1 lost a fence 100 (expired)\n"
                        "[78598] forget value 1\n");
}
END_TEST

/* Else Redis could forget its leases between the two runs, and nobody would notice. It also names
 * the daemons that the last run knew: its first roll call may be the report that the last run could
 * not make, and then the doubt must wait for them. */
START_TEST(test_the_next_run_is_the_same_daemon)
{
    struct user_set users = {.bytes_max = SIZE_MAX};
    struct stats stats = {0};
    struct broker *next = broker_new(story_settings(story), &users, &stats);
    struct event up = {.kind = EV_LINK, .link = {.route_id = ROUTE_ID_MIN, .state = LINK_UP}};
    struct buf saved;
    buf_init(&saved);
    host_list_set(&story_broker(story)->routes[0]->recovery.known, "A 2000\nB 2000");
    last_run_write(story_broker(story), &saved);
    struct record_input in = {.at = buf_bytes(&saved), .end = buf_bytes(&saved) + saved.len};
    last_run_read(next, &in);
    ck_assert(!in.is_bad && in.at == in.end);
    const struct effects *effects = broker_step(next, &up);
    ck_assert_uint_eq(effects->len, 1);
    ck_assert_int_eq(effects->list[0].kind, FX_ROLL_CALL);
    ck_assert_str_eq(effects->list[0].roll_call.version, "1 0");
    ck_assert_str_eq(effects->list[0].roll_call.named, "A 2000\nB 2000\n");
    buf_deinit(&saved);
    (void)broker_free(next);
}
END_TEST

static const struct effects *step(struct event event)
{
    return broker_step((struct broker *)(uintptr_t)story_broker(story), &event);
}

/* Returns the roll call that follows from the event. */
static const struct fx_roll_call *call_after(struct event event)
{
    const struct effects *effects = step(event);
    ck_assert_uint_gt(effects->len, 0);
    const struct effect *last = &effects->list[effects->len - 1];
    ck_assert_int_eq(last->kind, FX_ROLL_CALL);
    return &last->roll_call;
}

static struct event answer_of(struct ev_roll_call answer)
{
    answer.route_id = ROUTE_ID_MIN;
    answer.is_listed = true;
    answer.sent_at_ms = 1;
    return (struct event){.kind = EV_ROLL_CALL, .roll_call = answer};
}

/* With very many hosts, Redis would be busy for seconds if each report named all of them. */
START_TEST(test_a_report_names_those_for_whom_the_doubt_may_not_wait)
{
    enum { DIGEST = 7 };
    static const struct {
        int64_t awaited;
        bool has_added; /* this daemon has put another one on the list, and got no answer */
        const char *named;
    } rows[] = {
        {DIGEST, false, NULL},
        {0, false, "A 2000\n"},
        {DIGEST, true, "A 2000\nB 2000\n"},
    };
    (void)call_after((struct event){.kind = EV_HOSTS});
    (void)step(answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS, .version = 1, .hosts = "A 2000\n", .digest = DIGEST}));
    if (rows[_i].has_added) {
        struct ev_join join = {.member = "B 2000"};
        const struct fx_roll_call *call = call_after((struct event){.kind = EV_JOIN, .join = join});
        ck_assert_str_eq(call->joining, "B 2000\n");
        (void)step(answer_of((struct ev_roll_call){.answer = ANSWER_UNKNOWN}));
    }
    const struct fx_roll_call *call = call_after((struct event){.kind = EV_HOSTS});
    ck_assert_int_eq(call->digest, rows[_i].has_added ? 0 : DIGEST);
    call = call_after(answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS, .is_recovering = true, .version = 2, .digest = rows[_i].awaited}));
    ck_assert_str_eq(call->version, "2");
    ck_assert_pstr_eq(call->named, rows[_i].named);
}
END_TEST

/* In a cluster, the roll call can come to a slot with an old recovery, whose waits have all ended.
 * The daemon has restored nothing in that recovery, so the next call begins another one. */
START_TEST(test_the_list_of_a_missed_recovery_does_not_replace_the_peers)
{
    (void)call_after((struct event){.kind = EV_HOSTS});
    (void)step(answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS, .version = 1, .hosts = "A 2000\n", .digest = 7}));
    (void)call_after((struct event){.kind = EV_HOSTS});
    struct event missed = answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS, .version = 2, .hosts = "B 2000\n", .digest = 8});
    missed.roll_call.is_listed = false;
    (void)step(missed);
    (void)call_after((struct event){.kind = EV_HOSTS});
    const struct fx_roll_call *report = call_after(answer_of(
        (struct ev_roll_call){.answer = ANSWER_OURS, .is_recovering = true, .version = 3}));
    ck_assert_pstr_eq(report->named, "A 2000\nB 2000\n");
}
END_TEST

/* The daemon has a list of the first master when it reaches the second one. It names those peers
 * there, and again in the next roll call. */
START_TEST(test_the_peers_of_one_master_are_named_at_another)
{
    static const struct {
        bool is_first_recovering;
        const char *newcomer; /* of which the daemon has heard before */
        const char *named;
    } rows[] = {
        {false, NULL, "A 2000\n"},
        {true, NULL, "A 2000\n"},
        {true, "B 2000\n", "B 2000\nA 2000\n"},
    };
    struct event up = {.kind = EV_LINK, .link = {.route_id = ROUTE_ID_MIN + 1, .state = LINK_UP}};
    struct event recovering = answer_of(
        (struct ev_roll_call){.answer = ANSWER_OURS, .is_recovering = true, .version = 2});
    story_routes(story, "x");
    story_link_2(story, LINK_CONNECTING, NULL);
    (void)call_after((struct event){.kind = EV_HOSTS});
    (void)step(answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS, .version = 1, .hosts = "A 2000\n", .digest = 7}));
    if (rows[_i].is_first_recovering) {
        (void)call_after((struct event){.kind = EV_HOSTS});
        (void)step(recovering);
    }
    struct recovery *second = &story_broker(story)->routes[1]->recovery;
    host_list_set(&second->known, rows[_i].newcomer);
    second->known_digest = 8; /* with the digest of another list, Redis might ignore the names */
    const struct fx_roll_call *call = call_after(up);
    ck_assert_pstr_eq(call->named, rows[_i].named);
    ck_assert_int_eq(call->digest, 0);
    recovering.roll_call.route_id = up.link.route_id;
    ck_assert_pstr_eq(call_after(recovering)->named, rows[_i].named);
}
END_TEST

/* The lease would expire before the next recovery. In the second row, the daemon is widening its
 * window, and so is not on the list. */
START_TEST(test_an_evicted_lease_is_restored_between_recoveries)
{
    hold(1, "a");
    story_until(story, 400);
    story_hold_roll_call(story);
    story_answer(story, 2, ANSWER_GONE);
    struct event answer = answer_of((struct ev_roll_call){
        .answer = ANSWER_OURS,
        .version = story_broker(story)->routes[0]->recovery.version,
        .is_evicting = true,
    });
    answer.now_ms = 400;
    answer.roll_call.is_listed = _i == 0;
    const struct effects *effects = step(answer);
    size_t i = 0;
    while (i < effects->len && effects->list[i].kind != FX_RENEW) {
        i++;
    }
    ck_assert_uint_lt(i, effects->len);
    ck_assert_int_eq(effects->list[i].command.recovery_version, answer.roll_call.version);
}
END_TEST

Suite *test_story_recovery_suite(void)
{
    Suite *suite = suite_create("story_recovery");
    TCase *tcase = tcase_create("recovery");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_held_leases_are_set_again);
    tcase_add_loop_test(tcase, test_a_restarted_daemon_says_whether_it_has_leases, 0, 2);
    tcase_add_test(tcase, test_a_longer_ttl_does_not_fail_a_try);
    tcase_add_test(tcase, test_a_longer_ttl_does_not_fail_a_try_for_a_permit);
    tcase_add_test(tcase, test_the_first_roll_call_fails_no_request_for_a_permit);
    tcase_add_test(tcase, test_new_locks_wait_until_all_hosts_have_set_theirs);
    tcase_add_test(tcase, test_locks_are_tried_after_a_long_doubt);
    tcase_add_test(tcase, test_a_try_says_what_it_has_waited_for);
    tcase_add_test(tcase, test_a_shared_attempt_has_the_timeout_of_the_first_claim);
    tcase_add_test(tcase, test_a_held_lease_is_passed_on_during_a_doubt);
    tcase_add_test(tcase, test_a_doubt_does_not_put_off_a_shorter_ttl);
    tcase_add_test(tcase, test_a_lease_needs_new_fences_after_a_doubt);
    tcase_add_test(tcase, test_no_more_permits_are_asked_for_during_a_doubt);
    tcase_add_test(tcase, test_a_lease_that_is_gone_is_lost_only_without_a_doubt);
    tcase_add_test(tcase, test_a_refresh_does_not_hurry_a_lease_that_redis_refuses);
    tcase_add_loop_test(tcase, test_a_pause_from_before_does_not_delay_the_restoring, 0, 2);
    tcase_add_loop_test(tcase, test_a_failure_from_before_does_not_delay_the_restoring, 0, 2);
    tcase_add_loop_test(tcase, test_the_restoring_is_retried_at_the_pace_of_the_default_ttl, 0, 2);
    tcase_add_test(tcase, test_a_lease_without_permits_is_not_restored);
    tcase_add_loop_test(tcase, test_a_revoked_lease_is_restored_before_the_report, 0, 2);
    tcase_add_test(tcase, test_a_restored_mark_ends_with_the_validity);
    tcase_add_test(tcase, test_redis_is_not_up_without_a_roll_call);
    tcase_add_test(tcase, test_a_refresh_outlasts_a_renewal_that_finds_nothing);
    tcase_add_test(tcase, test_a_lease_that_is_gone_in_a_doubt_is_set_again);
    tcase_add_test(tcase, test_a_refresh_waits_until_the_lease_is_there);
    tcase_add_test(tcase, test_a_lease_that_a_program_has_taken_is_lost);
    tcase_add_test(tcase, test_a_key_that_rests_does_so_again);
    tcase_add_test(tcase, test_a_revoked_rest_does_not_delay_the_report);
    tcase_add_test(tcase, test_a_daemon_with_a_rest_stays_on_the_list);
    tcase_add_test(tcase, test_an_attempt_that_finds_no_counter_is_made_again);
    tcase_add_test(tcase, test_a_lease_that_was_restored_too_late_is_renewed);
    tcase_add_test(tcase, test_a_new_connection_begins_with_a_roll_call);
    tcase_add_test(tcase, test_renewals_go_on_for_a_while_without_roll_calls);
    tcase_add_test(tcase, test_the_next_run_is_the_same_daemon);
    tcase_add_loop_test(tcase, test_a_report_names_those_for_whom_the_doubt_may_not_wait, 0, 3);
    tcase_add_test(tcase, test_the_list_of_a_missed_recovery_does_not_replace_the_peers);
    tcase_add_loop_test(tcase, test_the_peers_of_one_master_are_named_at_another, 0, 3);
    tcase_add_loop_test(tcase, test_an_evicted_lease_is_restored_between_recoveries, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
