/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what a daemon says in its roll calls when it is new, has been away, or has been restarted.
 * The tests answer the roll calls themselves.
 */

#include "daemon/core/broker.h"
#include "daemon/core/recovery/last_run.h"
#include "daemon/core/save/snapshot.h"
#include "daemon/core/state/route.h"
#include "tests/lib/fixtures/story.h"

#include <check.h>

Suite *test_story_absence_suite(void);

enum { STAY_MS = 50000, VERSION = 1 };

static const char peer[] = "A 30000\n";

static struct story *story;
static struct broker *broker; /* the story's, or `next` */
static struct broker *next;
static struct user_set next_users;
static struct stats next_stats;
static int64_t now_ms;

static void set_up(void)
{
    story = story_new();
    story_settings(story)->failover_pause_ms = FAILOVER_PAUSE_AUTO;
    story_settings(story)->ttl_ms = 30000;
    story_apply(story);
    broker = (struct broker *)(uintptr_t)story_broker(story);
    next = NULL;
    now_ms = 0;
}

static void tear_down(void)
{
    if (next != NULL) {
        (void)broker_free(next);
    }
    story = story_free(story);
}

/* Returns the roll call that follows from the event, or NULL. */
static const struct fx_roll_call *step(struct event event)
{
    event.now_ms = now_ms;
    const struct effects *effects = broker_step(broker, &event);
    for (size_t i = 0; i < effects->len; i++) {
        if (effects->list[i].kind == FX_ROLL_CALL) {
            return &effects->list[i].roll_call;
        }
    }
    return NULL;
}

static const struct fx_roll_call *connect_at(int64_t at_ms)
{
    now_ms = at_ms;
    (void)step((struct event){.kind = EV_LINK,
                              .link = {.route_id = ROUTE_ID_MIN, .state = LINK_CONNECTING}});
    const struct fx_roll_call *call =
        step((struct event){.kind = EV_LINK, .link = {.route_id = ROUTE_ID_MIN, .state = LINK_UP}});
    ck_assert_ptr_nonnull(call);
    return call;
}

static void answer(struct ev_roll_call said)
{
    said.route_id = ROUTE_ID_MIN;
    said.answer = ANSWER_OURS;
    said.sent_at_ms = now_ms;
    said.version = VERSION;
    ck_assert_ptr_null(step((struct event){.kind = EV_ROLL_CALL, .roll_call = said}));
}

static const struct fx_roll_call *next_call(void)
{
    now_ms = broker_deadline(broker);
    const struct fx_roll_call *call = step((struct event){.kind = EV_TIME});
    ck_assert_ptr_nonnull(call);
    return call;
}

static void join(void)
{
    (void)connect_at(now_ms);
    answer((struct ev_roll_call){.is_listed = true, .hosts = peer});
}

static void restart_with(const struct buf *saved)
{
    struct record_input in = {.at = buf_bytes(saved), .end = buf_bytes(saved) + saved->len};
    next_users = (struct user_set){.bytes_max = SIZE_MAX};
    broker = next = broker_new(story_settings(story), &next_users, &next_stats);
    last_run_read(next, &in);
    ck_assert(!in.is_bad && in.at == in.end);
}

START_TEST(test_a_short_absence_changes_nothing)
{
    join();
    const struct fx_roll_call *call = connect_at(STAY_MS - 1);
    ck_assert_str_eq(call->version, "1");
    ck_assert(!call->is_out_of_date);
}
END_TEST

START_TEST(test_a_daemon_without_leases_becomes_new_and_keeps_its_peers)
{
    join();
    const struct fx_roll_call *call = connect_at(STAY_MS);
    ck_assert_str_eq(call->version, "0");
    ck_assert_pstr_eq(call->named, peer);
    ck_assert(call->is_out_of_date);
}
END_TEST

START_TEST(test_a_daemon_with_a_lease_or_a_rest_is_only_out_of_date)
{
    join();
    story_claim(story, 1, 1, "a", CLAIM(.ttl_ms = 3600000, .at_least_ms = 3600000));
    story_answer(story, 1, ANSWER_OURS);
    if (_i == 1) {
        story_unlock(story, 1, 2, "a", 0);
        story_answer(story, 2, ANSWER_OURS);
    }
    const struct fx_roll_call *call = connect_at(STAY_MS);
    ck_assert_str_eq(call->version, "1");
    ck_assert(call->is_out_of_date);
}
END_TEST

static void restart_with_a_rest(void)
{
    struct buf keys, masters;
    buf_init(&keys);
    buf_init(&masters);
    join();
    story_claim(story, 1, 1, "a", CLAIM(.at_least_ms = 3600000));
    story_answer(story, 1, ANSWER_OURS);
    story_unlock(story, 1, 2, "a", 0);
    story_answer(story, 2, ANSWER_OURS);
    snapshot_write(broker, &keys);
    last_run_write(broker, &masters);
    restart_with(&masters);
    struct record_input in = {.at = buf_bytes(&keys), .end = buf_bytes(&keys) + keys.len};
    snapshot_read(broker, &in);
    buf_deinit(&keys);
    buf_deinit(&masters);
}

START_TEST(test_the_next_run_with_a_rest_is_only_out_of_date)
{
    restart_with_a_rest();
    const struct fx_roll_call *call = connect_at(STAY_MS);
    ck_assert_str_eq(call->version, "1");
    ck_assert(call->is_out_of_date);
}
END_TEST

/* Redis has lost data during the restart, and the daemon is cut off before its first report. */
START_TEST(test_the_next_run_goes_out_of_date_without_a_report)
{
    bool is_entry_over = _i == 1;
    restart_with_a_rest();
    (void)connect_at(0);
    (void)step((struct event){.kind = EV_ROLL_CALL,
                              .roll_call = {.route_id = ROUTE_ID_MIN,
                                            .answer = ANSWER_OURS,
                                            .version = VERSION + 1,
                                            .is_listed = true,
                                            .is_recovering = true}});
    const struct fx_roll_call *call = connect_at(is_entry_over ? STAY_MS : STAY_MS - 1);
    ck_assert_int_eq(call->is_out_of_date, is_entry_over);
}
END_TEST

/* In an intact recovery, another host might have had the key, and larger fencing tokens. */
START_TEST(test_a_late_daemon_hands_no_lock_over_with_its_old_tokens)
{
    bool is_intact = _i == 1;
    join();
    story_claim(story, 1, 1, "a", CLAIM());
    story_answer(story, 1, ANSWER_OURS);
    story_claim(story, 2, 2, "a", CLAIM());
    (void)connect_at(0);
    (void)step((struct event){.kind = EV_ROLL_CALL,
                              .roll_call = {.route_id = ROUTE_ID_MIN,
                                            .answer = ANSWER_OURS,
                                            .version = VERSION + 1,
                                            .is_listed = true,
                                            .is_recovering = true,
                                            .is_intact = is_intact}});
    story_unlock(story, 1, 3, "a", 0);
    ck_assert_uint_eq(story_stats(story)->grants, is_intact ? 1 : 2);
}
END_TEST

/* B has registered itself while this daemon was paused, and Redis has lost its data since. The
 * daemon reads B's request for a sponsor after it has sent its first roll call. */
START_TEST(test_a_daemon_that_was_paused_names_a_newcomer)
{
    bool has_become_new = _i == 1;
    now_ms = 1;
    join();
    now_ms += has_become_new ? STAY_MS : STAY_MS - 1;
    ck_assert_ptr_nonnull(step((struct event){.kind = EV_TIME}));
    (void)step((struct event){.kind = EV_JOIN, .join = {.member = "B 30000"}});
    const struct fx_roll_call *call =
        step((struct event){.kind = EV_ROLL_CALL,
                            .roll_call = {.route_id = ROUTE_ID_MIN,
                                          .answer = ANSWER_OURS,
                                          .sent_at_ms = now_ms,
                                          .version = VERSION + 1,
                                          .is_listed = !has_become_new,
                                          .is_recovering = true,
                                          .wait_ms = 3000}});
    ck_assert_ptr_nonnull(call);
    ck_assert_pstr_eq(call->named, "A 30000\nB 30000\n");
}
END_TEST

/* The last run is still on the list, so B has asked this run. */
START_TEST(test_a_newcomer_is_named_before_the_first_answer)
{
    restart_with_a_rest();
    (void)connect_at(0);
    (void)step((struct event){.kind = EV_JOIN, .join = {.member = "B 30000"}});
    const struct fx_roll_call *call = step((struct event){
        .kind = EV_ROLL_CALL, .roll_call = {.route_id = ROUTE_ID_MIN, .answer = ANSWER_UNKNOWN}});
    ck_assert_ptr_nonnull(call);
    ck_assert_pstr_eq(call->named, "B 30000\nA 30000\n");
}
END_TEST

/* After a data loss, the daemon cannot tell at which master its entry was recent. */
START_TEST(test_the_next_run_is_out_of_date_at_an_unrecognised_master_of_a_cluster)
{
    bool is_cluster = _i == 1;
    restart_with_a_rest();
    if (is_cluster) {
        (void)step(
            (struct event){.kind = EV_LINK, .link = {.route_id = 2, .state = LINK_CONNECTING}});
    }
    (void)connect_at(0);
    (void)step((struct event){.kind = EV_ROLL_CALL,
                              .roll_call = {.route_id = ROUTE_ID_MIN,
                                            .answer = ANSWER_OURS,
                                            .version = VERSION + 1,
                                            .is_listed = true,
                                            .is_recovering = true}});
    ck_assert_int_eq(connect_at(0)->is_out_of_date, is_cluster);
}
END_TEST

/* The daemon is killed while a roll call is in flight, before it can register B. */
START_TEST(test_the_next_run_names_a_newcomer)
{
    struct buf saved;
    buf_init(&saved);
    now_ms = 1;
    join();
    (void)next_call();
    struct event asked = {.kind = EV_JOIN, .now_ms = now_ms, .join = {.member = "B 30000"}};
    const struct effects *effects = broker_step(broker, &asked);
    ck_assert_uint_eq(effects->len, 1);
    ck_assert_int_eq(effects->list[0].kind, FX_JOURNAL);
    last_run_write(broker, &saved);
    restart_with(&saved);
    ck_assert_pstr_eq(connect_at(now_ms)->named, "A 30000\nB 30000\n");
    buf_deinit(&saved);
}
END_TEST

START_TEST(test_a_clean_stop_keeps_the_peers)
{
    struct buf saved;
    buf_init(&saved);
    join();
    (void)step((struct event){.kind = EV_STOP});
    last_run_write(broker, &saved);
    restart_with(&saved);
    const struct fx_roll_call *call = connect_at(1);
    ck_assert_str_eq(call->version, "0");
    ck_assert_pstr_eq(call->named, peer);
    ck_assert(call->is_out_of_date);
    buf_deinit(&saved);
}
END_TEST

/* A journal of version 1 can have a window of any width. */
START_TEST(test_a_window_of_hours_is_not_inherited)
{
    struct buf saved;
    buf_init(&saved);
    record_write_int(&saved, 1); /* one master */
    record_write_int(&saved, VERSION);
    record_write_int(&saved, 0); /* the time of its last roll call */
    record_write_int(&saved, 108000000);
    record_write_bytes(&saved, peer, sizeof(peer) - 1);
    restart_with(&saved);
    const struct fx_roll_call *call = connect_at(1);
    ck_assert_str_eq(call->version, "1 0");
    ck_assert_int_eq(call->window_ms, 30000);
    buf_deinit(&saved);
}
END_TEST

/* The running recovery can have the same version as the last one of another master. */
START_TEST(test_the_next_run_restores_again_if_it_has_several_versions)
{
    int64_t n_masters = _i;
    struct buf saved;
    buf_init(&saved);
    record_write_int(&saved, n_masters);
    for (int64_t i = 0; i < n_masters; i++) {
        record_write_int(&saved, VERSION + i);
        record_write_int(&saved, 0); /* the time of its last roll call */
        record_write_int(&saved, 30000);
        record_write_bytes(&saved, peer, sizeof(peer) - 1);
    }
    restart_with(&saved);
    (void)connect_at(1);
    (void)step((struct event){.kind = EV_ROLL_CALL,
                              .roll_call = {.route_id = ROUTE_ID_MIN,
                                            .answer = ANSWER_OURS,
                                            .version = VERSION,
                                            .is_listed = true,
                                            .is_recovering = true}});
    ck_assert_int_eq(broker->routes[0]->recovery.state,
                     n_masters > 1 ? RECOVERY_RESTORING : RECOVERY_REPORTED);
    buf_deinit(&saved);
}
END_TEST

START_TEST(test_the_wait_for_a_sponsor_begins_after_a_recovery)
{
    (void)connect_at(0);
    while (now_ms < 10000) {
        answer((struct ev_roll_call){.is_recovering = true, .wait_ms = 30000});
        ck_assert(!next_call()->lists_itself);
    }
    do {
        answer((struct ev_roll_call){.hosts = peer});
    } while (!next_call()->lists_itself);
    ck_assert_int_eq(now_ms, 12500);
}
END_TEST

/* A daemon that has started during a recovery is registered just after it. */
START_TEST(test_the_list_is_read_again_soon_after_a_recovery)
{
    join();
    (void)next_call();
    answer((struct ev_roll_call){.is_listed = true, .is_recovering = true, .wait_ms = 3000});
    (void)next_call();
    answer((struct ev_roll_call){.is_listed = true, .hosts = peer});
    int64_t ended_at_ms = now_ms;
    (void)next_call();
    ck_assert_int_le(now_ms - ended_at_ms, 200);
}
END_TEST

START_TEST(test_roll_calls_are_at_most_ten_seconds_apart)
{
    story_settings(story)->ttl_ms = 3600000;
    story_apply(story);
    join();
    ck_assert_int_le(broker_deadline(broker), 10000);
}
END_TEST

Suite *test_story_absence_suite(void)
{
    Suite *suite = suite_create("story_absence");
    TCase *tcase = tcase_create("absence");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_a_short_absence_changes_nothing);
    tcase_add_test(tcase, test_a_daemon_without_leases_becomes_new_and_keeps_its_peers);
    tcase_add_loop_test(tcase, test_a_daemon_with_a_lease_or_a_rest_is_only_out_of_date, 0, 2);
    tcase_add_test(tcase, test_the_next_run_with_a_rest_is_only_out_of_date);
    tcase_add_loop_test(tcase, test_the_next_run_goes_out_of_date_without_a_report, 0, 2);
    tcase_add_loop_test(tcase, test_a_late_daemon_hands_no_lock_over_with_its_old_tokens, 0, 2);
    tcase_add_loop_test(tcase, test_a_daemon_that_was_paused_names_a_newcomer, 0, 2);
    tcase_add_test(tcase, test_a_newcomer_is_named_before_the_first_answer);
    tcase_add_loop_test(
        tcase, test_the_next_run_is_out_of_date_at_an_unrecognised_master_of_a_cluster, 0, 2);
    tcase_add_test(tcase, test_the_next_run_names_a_newcomer);
    tcase_add_test(tcase, test_a_clean_stop_keeps_the_peers);
    tcase_add_test(tcase, test_a_window_of_hours_is_not_inherited);
    tcase_add_loop_test(tcase, test_the_next_run_restores_again_if_it_has_several_versions, 1, 3);
    tcase_add_test(tcase, test_the_wait_for_a_sponsor_begins_after_a_recovery);
    tcase_add_test(tcase, test_the_list_is_read_again_soon_after_a_recovery);
    tcase_add_test(tcase, test_roll_calls_are_at_most_ten_seconds_apart);
    suite_add_tcase(suite, tcase);
    return suite;
}
