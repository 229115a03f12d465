/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how the store groups the commands of one turn into calls, and what becomes of each command
 * if a call fails. Redis is a fake.
 */

#include "daemon/redis/answer.h"
#include "daemon/redis/script_call.h"
#include "tests/lib/fixtures/store_stage.h"

#include <stdio.h>
#include <string.h>

Suite *test_store_calls_suite(void);

enum { FIRST_KEY = 3, N_LEASES = 3 };

/* The keys of the leases 1 to 3. The first and the last have the same slot. */
static const char *const keys[N_LEASES + 1] = {NULL, "{x}a", "b", "{x}c"};
static uint64_t last_op_id;

static void carry_out(enum effect_kind kind, uint64_t lease_id)
{
    store_stage_carry_out(kind, lease_id, ++last_op_id, keys[lease_id]);
}

static void carry_out_for_all(enum effect_kind kind)
{
    for (uint64_t lease_id = 1; lease_id <= N_LEASES; lease_id++) {
        carry_out(kind, lease_id);
    }
}

static void forget_what_was_seen(void)
{
    store_stage.n_seen = store_stage.n_commands = store_stage.n_loads = 0;
    store_stage.stats = (struct stats){0};
    last_op_id += 100;
}

static void set_up(void)
{
    store_stage_open_fake();
    store_stage.reply = STORE_STAGE_SUCCESS;
    carry_out_for_all(FX_ACQUIRE);
    store_stage_until_seen(N_LEASES);
    forget_what_was_seen();
}

/* Expects the calls so far, for example "lock a b; unlock c": their scripts and their locks. */
static void expect_calls(const char *expected)
{
    struct script scripts[N_SCRIPTS];
    char text[512];
    FILE *out = fmemopen(text, sizeof(text), "w");
    script_table(scripts);
    for (int i = 0; i < store_stage.n_commands; i++) {
        const struct store_stage_command *call = &store_stage.commands[i];
        (void)fprintf(out, "%s%s", i > 0 ? "; " : "", scripts[call->script].name);
        for (int j = FIRST_KEY; j < call->argc && strncmp(call->argv[j], "pre:", 4) == 0; j++) {
            (void)fprintf(out, " %s", call->argv[j] + strlen("pre:"));
        }
    }
    ck_assert_int_eq(fclose(out), 0);
    ck_assert_str_eq(text, expected);
}

static void expect_outcome(int i, uint64_t lease_id, enum answer answer)
{
    ck_assert_uint_eq(store_stage_outcome(i)->lease_id, lease_id);
    ck_assert_int_eq(store_stage_outcome(i)->answer, answer);
}

static const struct {
    enum effect_kind kind;
    const char *calls;
} kinds[] = {
    {FX_ACQUIRE, "lock {x}a b {x}c"},
    {FX_RENEW, "refresh {x}a b {x}c"},
    {FX_RELEASE, "unlock {x}a b {x}c"},
};

START_TEST(the_commands_of_a_turn_share_a_call)
{
    carry_out_for_all(kinds[_i].kind);
    store_stage_until_seen(N_LEASES);
    expect_calls(kinds[_i].calls);
    for (int i = 0; i < N_LEASES; i++) {
        expect_outcome(i, 1 + i, ANSWER_OURS);
        ck_assert_int_gt(store_stage_outcome(i)->sent_at_ms, 0);
    }
    const struct stats *stats = &store_stage.stats;
    ck_assert_uint_eq(stats->attempts + stats->renewals + stats->releases, N_LEASES);
}
END_TEST

START_TEST(a_single_command_leaves_in_its_turn)
{
    carry_out(FX_RENEW, 2);
    store_flush(store_stage.store);
    STORE_STAGE_UNTIL(store_stage.n_seen == 1);
    expect_calls("refresh b");
}
END_TEST

START_TEST(the_commands_for_one_key_keep_their_order)
{
    carry_out(FX_RELEASE, 1);
    carry_out(FX_RENEW, 2);
    carry_out(FX_RELEASE, 3);
    store_stage_carry_out(FX_ACQUIRE, 4, ++last_op_id, keys[1]);
    carry_out(FX_RELEASE, 2);
    store_stage_carry_out(FX_RELEASE, 4, ++last_op_id, keys[1]);
    store_stage_until_seen(6);
    expect_calls("unlock {x}a {x}c; refresh b; lock {x}a; unlock b {x}a");
}
END_TEST

START_TEST(no_call_has_a_key_twice)
{
    carry_out(FX_RENEW, 1);
    carry_out(FX_RENEW, 1);
    carry_out(FX_RENEW, 2);
    store_stage_until_seen(3);
    expect_calls("refresh {x}a; refresh {x}a b");
}
END_TEST

START_TEST(a_query_follows_the_release_of_its_key)
{
    store_stage.next_reply = "*4\r\n$4\r\nnone\r\n:-2\r\n:0\r\n:0\r\n";
    carry_out(FX_RELEASE, 2);
    carry_out(FX_QUERY, 2);
    carry_out(FX_QUERY, 1);
    store_stage_until_seen(3);
    expect_calls("unlock b; inspect b; inspect {x}a");
}
END_TEST

START_TEST(a_roll_call_follows_all_commands)
{
    struct effect roll_call = {.kind = FX_ROLL_CALL,
                               .roll_call = {.route_id = ROUTE_ID_MIN, .version = "0"}};
    store_stage.next_reply = "-BUSY no\r\n";
    carry_out(FX_RENEW, 2);
    store_carry_out(store_stage.store, &roll_call);
    store_stage_until_seen(2);
    expect_calls("refresh b; hosts");
}
END_TEST

START_TEST(a_call_has_a_limited_size)
{
    for (int i = 0; i <= SCRIPT_CALL_OPS_MAX; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "k%d", i);
        store_stage_carry_out(FX_ACQUIRE, 10 + i, ++last_op_id, key);
    }
    store_stage_until_seen(SCRIPT_CALL_OPS_MAX + 1);
    ck_assert_int_eq(store_stage.n_commands, 2);
    ck_assert_int_eq(store_stage.commands[1].script, SCRIPT_LOCK);
    ck_assert_str_eq(store_stage.commands[1].argv[2], "3");
    expect_outcome(SCRIPT_CALL_OPS_MAX, 10 + SCRIPT_CALL_OPS_MAX, ANSWER_OURS);
}
END_TEST

/* The store learns from a refusal that Redis spreads its keys over slots. */
START_TEST(each_slot_gets_a_call)
{
    store_stage.reply = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
    store_stage.next_reply = STORE_STAGE_SUCCESS;
    carry_out(FX_RENEW, 1);
    store_stage_until_seen(1);
    forget_what_was_seen();
    carry_out_for_all(FX_RENEW);
    store_stage_until_seen(N_LEASES);
    expect_calls("refresh {x}a {x}c; refresh b");
}
END_TEST

START_TEST(each_command_has_its_own_line)
{
    store_stage.reply = "error WRONGTYPE a hash\ntaken remaining_ms=7\nours fence=9";
    carry_out_for_all(FX_ACQUIRE);
    store_stage_until_seen(N_LEASES);
    expect_calls("lock {x}a b {x}c");
    expect_outcome(0, 1, ANSWER_REFUSED);
    ck_assert_str_eq(store_stage.seen[0].text, "WRONGTYPE a hash");
    expect_outcome(1, 2, ANSWER_TAKEN);
    ck_assert_int_eq(store_stage_outcome(1)->remaining_ms, 7);
    expect_outcome(2, 3, ANSWER_OURS);
    ck_assert_int_eq(store_stage_outcome(2)->fence_first, 9);
}
END_TEST

static const struct {
    const char *line, *instance;
} holders[] = {
    {"taken remaining_ms=7 holder=" STORE_STAGE_INSTANCE, STORE_STAGE_INSTANCE},
    {"taken remaining_ms=7", ""},
    {"taken holder=another-program's-text-of-36-letters", ""},
};

START_TEST(only_an_instance_is_a_holder)
{
    struct redis_answer answer;
    const char *text = holders[_i].line;
    struct resp_value line = {.kind = RESP_TEXT, .text = text, .len = strlen(text)};
    ck_assert(answer_of_line(FX_ACQUIRE, &line, &answer));
    ck_assert_str_eq(answer.instance, holders[_i].instance);
}
END_TEST

static const char *const refusals[] = {"-NOPERM no access to one of the keys\r\n",
                                       "-NOSCRIPT No matching script\r\n"};

START_TEST(a_refused_call_is_repeated_for_each_key)
{
    store_stage.reply = refusals[_i];
    store_stage.next_reply = STORE_STAGE_SUCCESS;
    carry_out_for_all(FX_ACQUIRE);
    store_stage_until_seen(N_LEASES);
    expect_calls("lock {x}a b {x}c; lock {x}a; lock b; lock {x}c");
    ck_assert_int_eq(store_stage.n_loads, _i);
    for (int i = 0; i < N_LEASES; i++) {
        expect_outcome(i, 1 + i, ANSWER_OURS);
    }
}
END_TEST

START_TEST(a_refused_renewal_is_not_repeated_after_its_release)
{
    store_stage.reply = "-BUSY no\r\n";
    store_stage.next_reply = STORE_STAGE_SUCCESS;
    carry_out_for_all(FX_RENEW);
    carry_out(FX_RELEASE, 2);
    store_stage_until_seen(N_LEASES + 1);
    expect_calls("refresh {x}a b {x}c; unlock b; refresh {x}a; refresh {x}c");
    expect_outcome(0, 2, ANSWER_TRANSIENT);
}
END_TEST

static const char *const misfits[] = {"ours", "ours\nours\nours\nours", "who\nours\nours",
                                      ":1\r\n"};

START_TEST(a_reply_that_does_not_fit_ends_the_connection)
{
    store_stage.reply = misfits[_i];
    carry_out_for_all(FX_RENEW);
    store_stage_until_seen(N_LEASES);
    for (int i = 0; i < N_LEASES; i++) {
        expect_outcome(i, 1 + i, ANSWER_UNKNOWN);
    }
    STORE_STAGE_UNTIL(store_stage.state != LINK_UP);
}
END_TEST

/* If the replies are out of step, the token of another command could arrive. */
START_TEST(a_release_gets_no_token)
{
    store_stage.reply = "ours fence=5";
    carry_out(FX_RELEASE, 1);
    store_stage_until_seen(1);
    expect_outcome(0, 1, ANSWER_UNKNOWN);
}
END_TEST

START_TEST(all_commands_of_an_unanswered_call_are_in_doubt)
{
    store_stage.reply = "";
    carry_out_for_all(FX_RELEASE);
    store_flush(store_stage.store);
    STORE_STAGE_UNTIL(store_stage.n_commands == 1);
    fake_redis_close(store_stage.fake);
    store_stage.fake = NULL;
    STORE_STAGE_UNTIL(store_stage.n_seen == N_LEASES);
    for (int i = 0; i < N_LEASES; i++) {
        expect_outcome(i, 1 + i, ANSWER_UNKNOWN);
    }
}
END_TEST

#define COUNT(rows) (int)(sizeof(rows) / sizeof((rows)[0]))

Suite *test_store_calls_suite(void)
{
    Suite *suite = suite_create("store calls");
    TCase *tcase = tcase_create("fake");
    tcase_add_checked_fixture(tcase, set_up, store_stage_close);
    tcase_add_loop_test(tcase, the_commands_of_a_turn_share_a_call, 0, COUNT(kinds));
    tcase_add_test(tcase, a_single_command_leaves_in_its_turn);
    tcase_add_test(tcase, the_commands_for_one_key_keep_their_order);
    tcase_add_test(tcase, no_call_has_a_key_twice);
    tcase_add_test(tcase, a_query_follows_the_release_of_its_key);
    tcase_add_test(tcase, a_roll_call_follows_all_commands);
    tcase_add_test(tcase, a_call_has_a_limited_size);
    tcase_add_test(tcase, each_slot_gets_a_call);
    tcase_add_test(tcase, each_command_has_its_own_line);
    tcase_add_loop_test(tcase, only_an_instance_is_a_holder, 0, COUNT(holders));
    tcase_add_loop_test(tcase, a_refused_call_is_repeated_for_each_key, 0, COUNT(refusals));
    tcase_add_test(tcase, a_refused_renewal_is_not_repeated_after_its_release);
    tcase_add_loop_test(tcase, a_reply_that_does_not_fit_ends_the_connection, 0, COUNT(misfits));
    tcase_add_test(tcase, a_release_gets_no_token);
    tcase_add_test(tcase, all_commands_of_an_unanswered_call_are_in_doubt);
    suite_add_tcase(suite, tcase);
    return suite;
}
