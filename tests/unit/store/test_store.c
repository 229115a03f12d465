/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how effects become commands and replies become events, with a fake Redis.
 * tests/redis/test_real_redis.c does the same with a real one.
 */

#include "daemon/base/clock.h"
#include "daemon/base/log.h"
#include "daemon/redis/answer.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/roll_call.h"
#include "tests/lib/fixtures/store_stage.h"

#include <fcntl.h>
#include <malloc.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The event with this index reports a failure of the connection, and names the address of Redis. */
static void expect_failure(int index, const char *step, const char *reason)
{
    char failure[2 * STORE_STAGE_TEXT_CAP];
    snprintf(failure, sizeof(failure), "%s Redis at %s (%s)", step, store_stage.path, reason);
    ck_assert_str_eq(store_stage.seen[index].text, failure);
}

enum { VALUE = 6 }; /* its place among a script call's words */

START_TEST(test_what_is_sent)
{
    store_stage.reply = STORE_STAGE_SUCCESS;
    int64_t before_ms = clock_now_ms();
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_order(FX_ACQUIRE, 2, 12);
    store_stage_order(FX_ACQUIRE, 1, 13);
    store_stage_order(FX_RENEW, 1, 14);
    store_stage_order(FX_RELEASE, 1, 15);
    STORE_STAGE_UNTIL(store_stage.n_seen == 5);

    const struct store_stage_command *first = &store_stage.commands[0];
    ck_assert_int_eq(first->argc, 12);
    ck_assert_str_eq(first->argv[0], "EVALSHA");
    ck_assert_int_eq(first->script, SCRIPT_LOCK);
    ck_assert_str_eq(first->argv[2], "3");
    ck_assert_str_eq(first->argv[3], "pre:key");
    ck_assert_str_eq(first->argv[4], "rlockd:queue:{2395}:pre:key");
    ck_assert_str_eq(first->argv[5], "rlockd:fence");
    ck_assert_uint_eq(strlen(first->argv[VALUE]), 73);
    ck_assert_str_eq(first->argv[VALUE] + 36, "/" STORE_STAGE_INSTANCE);
    ck_assert_int_eq(first->argv[VALUE][14], '4');
    static const char *const numbers[] = {"30000", "64", "900", "queue", "0"};
    for (int i = 0; i < 5; i++) { /* see lua/lock.lua */
        ck_assert_str_eq(first->argv[VALUE + 1 + i], numbers[i]);
    }
    /* One value for each lease, and always the same for it. */
    ck_assert_str_ne(store_stage.commands[1].argv[VALUE], first->argv[VALUE]);
    for (int i = 2; i < 5; i++) {
        ck_assert_str_eq(store_stage.commands[i].argv[VALUE], first->argv[VALUE]);
    }
    ck_assert_int_eq(store_stage.commands[3].script, SCRIPT_REFRESH);
    ck_assert_int_eq(store_stage.commands[3].argc, VALUE + 4);
    ck_assert_str_eq(store_stage.commands[3].argv[VALUE + 2], "64");
    ck_assert_str_eq(store_stage.commands[3].argv[VALUE + 3], "extend");
    ck_assert_int_eq(store_stage.commands[4].script, SCRIPT_UNLOCK);
    ck_assert_int_eq(store_stage.commands[4].argc, VALUE + 3);
    ck_assert_str_eq(store_stage.commands[4].argv[VALUE + 1], "900");

    for (int i = 0; i < 5; i++) {
        ck_assert_uint_eq(store_stage_outcome(i)->op_id, 11 + i);
        ck_assert_uint_eq(store_stage_outcome(i)->lease_id, i == 1 ? 2 : 1);
        ck_assert_int_eq(store_stage_outcome(i)->answer, ANSWER_OURS);
        ck_assert_int_eq(store_stage_outcome(i)->ttl_ms, 30000);
        ck_assert_int_ge(store_stage_outcome(i)->sent_at_ms, before_ms);
        ck_assert_int_le(store_stage_outcome(i)->sent_at_ms, clock_now_ms());
    }
    ck_assert_uint_eq(store_stage.stats.attempts, 3);
    ck_assert_uint_eq(store_stage.stats.renewals, 1);
    ck_assert_uint_eq(store_stage.stats.releases, 1);
}
END_TEST

/* Commands under way have what they need, though their lease was forgotten. */
START_TEST(test_forget)
{
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    store_stage_order(FX_RELEASE, 1, 12);
    store_stage_order(FX_FORGET, 1, 0);
    store_stage_order(FX_FORGET, 1, 0);
    store_stage_order(FX_ACQUIRE, 2, 13);
    store_stage_until_seen(3);
    ck_assert_int_eq(store_stage.n_commands, 6); /* each a second time, the release as well */
    ck_assert_str_eq(store_stage.commands[4].argv[0], "EVAL");
    ck_assert_str_eq(store_stage.commands[4].argv[VALUE], store_stage.commands[0].argv[VALUE]);
    ck_assert_str_ne(store_stage.commands[5].argv[VALUE], store_stage.commands[0].argv[VALUE]);
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(store_stage_outcome(i)->answer, ANSWER_OURS);
    }
}
END_TEST

/* The second command relies on the text that the first one has carried, but only once. */
START_TEST(test_one_upload_serves_later_commands)
{
    static const char *const names[] = {"EVALSHA", "EVALSHA", "EVAL", "EVALSHA", "EVAL"};
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_order(FX_ACQUIRE, 2, 12);
    store_stage_until_seen(2);
    ck_assert_int_eq(store_stage.n_commands, 5);
    for (int i = 0; i < 5; i++) {
        ck_assert_str_eq(store_stage.commands[i].argv[0], names[i]);
    }
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_OURS);
}
END_TEST

/*
 * A lease's value cannot be used again after its release was sent. If Redis did not know a script,
 * its command is normally sent again; but not then: it would arrive after the release, and take or
 * renew a key that nobody gives back.
 */
START_TEST(test_no_second_sending_behind_a_release)
{
    enum effect_kind kind = _i < 2 ? FX_ACQUIRE : FX_RENEW;
    bool is_forgotten = _i % 2 == 1;
    store_stage.reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = STORE_STAGE_SUCCESS;
    store_stage_order(kind, 1, 12);
    store_stage_order(FX_RELEASE, 1, 13);
    if (is_forgotten) {
        store_stage_order(FX_FORGET, 1, 0);
    }
    store_stage_until_seen(3);
    ck_assert_int_eq(store_stage.n_commands, 4);
    ck_assert_str_eq(store_stage.commands[3].argv[0], "EVAL");
    ck_assert_int_eq(store_stage.commands[3].script, SCRIPT_UNLOCK);
    ck_assert_uint_eq(store_stage_outcome(1)->op_id, 12);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_TRANSIENT);
    ck_assert_str_eq(store_stage.seen[1].text, "Redis no longer has the script in its cache");
    ck_assert_uint_eq(store_stage_outcome(2)->op_id, 13);
    ck_assert_int_eq(store_stage_outcome(2)->answer, ANSWER_OURS);
}
END_TEST

static void open_fake_node(void)
{
    store_stage.follows_redirects = true;
    store_stage_open_fake();
}

/* Acquires lease 1, and returns a renewal that asks for four of five permits. */
static struct effect renewal_of_permits(void)
{
    struct effect renewal = {.kind = FX_RENEW};
    renewal.command = (struct fx_command){
        .lease_id = 1,
        .op_id = 12,
        .key = "key",
        .key_len = 3,
        .ttl_ms = 30000,
        .limit = 5,
        .n_permits = 4,
    };
    store_stage.reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    return renewal;
}

/* While its slot moves, a renewal names only the lock. It cannot get more permits then, so it must
 * not offer its own in exchange for several at once. at_once is the last argument but one. */
START_TEST(test_a_renewal_in_a_moving_slot_keeps_its_permits)
{
    struct effect renewal = renewal_of_permits();
    renewal.command.at_once = 3;
    renewal.command.may_queue = true;
    store_stage.reply = "-TRYAGAIN Multiple keys request during rehashing of slot\r\n";
    store_carry_out(store_stage.store, &renewal);
    store_stage_until_seen(2);
    const struct store_stage_command *whole = &store_stage.commands[1];
    const struct store_stage_command *alone = &store_stage.commands[2];
    ck_assert_int_eq(store_stage.n_commands, 3);
    ck_assert_str_eq(whole->argv[whole->argc - 2], "3");
    ck_assert_int_eq(alone->script, SCRIPT_REFRESH_SHARED);
    ck_assert_str_eq(alone->argv[2], "1");
    ck_assert_str_eq(alone->argv[alone->argc - 2], "0");
}
END_TEST

/* The script accepts the additional permits only within the limit, see lua/parts/demand.lua. */
START_TEST(test_a_renewal_says_how_many_permits_are_new)
{
    struct effect renewal = renewal_of_permits();
    renewal.command.n_more = 3;
    store_carry_out(store_stage.store, &renewal);
    store_stage_until_seen(2);
    ck_assert_int_eq(store_stage.commands[1].script, SCRIPT_REFRESH_SHARED);
    ck_assert_int_eq(store_stage.commands[1].argc, VALUE + 11);
    ck_assert_str_eq(store_stage.commands[1].argv[VALUE + 10], "3");
}
END_TEST

static void order_shortening(uint64_t op_id)
{
    struct effect effect = {.kind = FX_RENEW,
                            .command = {.lease_id = 1,
                                        .op_id = op_id,
                                        .key = "key",
                                        .key_len = 3,
                                        .ttl_ms = 100,
                                        .may_shorten = true}};
    store_carry_out(store_stage.store, &effect);
    store_flush(store_stage.store);
}

/* A renewal that shortens cannot be sent a second time: it would come behind a newer one that has
 * been executed, and the lease would be shorter than its holder knows. So it brings the script's
 * text. */
START_TEST(test_renewal_that_shortens_brings_its_text)
{
    store_stage.reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = STORE_STAGE_SUCCESS;
    order_shortening(12);
    store_stage_until_seen(2);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_OURS);
    ck_assert_int_eq(store_stage.n_commands, 2);
    ck_assert_str_eq(store_stage.commands[1].argv[0], "EVAL");
    ck_assert_str_eq(store_stage.commands[1].argv[VALUE + 3], "shorten");
}
END_TEST

/* Redis refuses the first of two commands, and one of them shortens the expiry. A second sending
 * would undo the later one. If that shortens, the key would outlive a crash for too long; if the
 * first does, it would end before its holder expects. */
START_TEST(test_no_second_sending_across_a_renewal_that_shortens)
{
    store_stage.reply = store_stage.second_reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    if (_i < 2) {
        store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
        store_stage_order(_i == 0 ? FX_ACQUIRE : FX_RENEW, 1, 12);
        order_shortening(13);
    } else {
        store_stage.second_reply = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";
        order_shortening(12);
        store_stage_order(FX_RENEW, 1, 13);
    }
    store_stage_until_seen(3);
    ck_assert_int_eq(store_stage.n_commands, 3);
    ck_assert_uint_eq(store_stage_outcome(1)->op_id, 12);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_TRANSIENT);
    ck_assert_int_eq(store_stage_outcome(2)->answer, ANSWER_OURS);
}
END_TEST

/* Without a counter of fences Redis may have forgotten locks: the core is to know. */
START_TEST(test_missing_counter_is_a_doubt)
{
    store_stage.reply = "error DOUBT Redis might have lost data";
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    ck_assert_int_eq(store_stage_outcome(0)->answer, ANSWER_TRANSIENT);
    ck_assert(store_stage_outcome(0)->needs_roll_call);
    store_stage.reply = "ours";
    store_stage_order(FX_RENEW, 1, 12);
    store_stage_until_seen(2);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_OURS);
    ck_assert(store_stage_outcome(1)->needs_roll_call);
    ck_assert_uint_eq(store_stage.stats.fences_unusable, 1);
}
END_TEST

/* Memory that the store has allocated for a burst is given back after it. */
START_TEST(test_burst_is_given_back)
{
    enum { N = 20000 };
    static char key[512];
    memset(key, 'k', sizeof(key) - 1);
    size_t before = mallinfo2().uordblks;
    for (int i = 0; i < N; i++) {
        struct effect effect = {
            .kind = FX_QUERY,
            .query = {.session_id = 7, .request_id = 1, .key = key, .key_len = 511}};
        store_carry_out(store_stage.store, &effect);
    }
    store_flush(store_stage.store);
    server_close(store_stage.server);
    ck_assert_uint_le(mallinfo2().uordblks, before + 4 * 1024 * 1024);
}
END_TEST

/* Each kind of reply, as an answer to each kind of effect. 0: this pair is not asked. */
static const struct row {
    const char *reply;
    enum answer lock, refresh, unlock;
    int64_t remaining_ms, fence_first; /* of the lock */
    const char *text;                  /* of all */
} rows[] = {
    {"ours fence=1234", ANSWER_OURS, ANSWER_OURS, 0, -1, 1234, ""},
    {"ours fence=9007199254740991", ANSWER_OURS, ANSWER_OURS, 0, -1, 9007199254740991, ""},
    {"taken remaining_ms=5000", ANSWER_TAKEN, ANSWER_TAKEN, ANSWER_TAKEN, 5000, 0, ""},
    {"taken remaining_ms=-1", ANSWER_TAKEN, ANSWER_TAKEN, ANSWER_TAKEN, -1, 0, ""},
    {"taken", ANSWER_TAKEN, ANSWER_TAKEN, ANSWER_TAKEN, 0, 0, ""},
    {"ours", 0, ANSWER_OURS, ANSWER_OURS, -1, 0, ""},
    {"gone", 0, ANSWER_GONE, ANSWER_GONE, -1, 0, ""},
    {"error READONLY no", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "READONLY no"},
    {"error @user_script: 13: -OOM no", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "@user_script: 13: -OOM no"},
    {"error WRONGTYPE a hash", ANSWER_REFUSED, ANSWER_TAKEN, ANSWER_TAKEN, -1, 0,
     "WRONGTYPE a hash"},
    {"error ERR \x1b[31m", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0, "ERR \\x1b[31m"},
    {"-LOADING Redis is loading the dataset in memory\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT,
     ANSWER_TRANSIENT, -1, 0, "LOADING Redis is loading the dataset in memory"},
    {"-READONLY You can't write against a read only replica. script: f, on @user_script:1.\r\n",
     ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "READONLY You can't write against a read only replica. script: f, on @user_script:1."},
    {"-ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write against a "
     "read only "
     "replica. \r\n",
     ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "ERR Error running script (call to f_1): @user_script:1: -READONLY You can't write against a "
     "read only replica. "},
    {"-ERR Error running script (call to f_1): @user_script:1: WRONGTYPE Operation against a "
     "key\r\n",
     ANSWER_REFUSED, ANSWER_TAKEN, ANSWER_TAKEN, -1, 0,
     "ERR Error running script (call to f_1): @user_script:1: WRONGTYPE Operation against a key"},
    {"-@user_script: 13: -READONLY You can't write against a read only replica.\r\n",
     ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "@user_script: 13: -READONLY You can't write against a read only replica."},
    {"-@user_script: 13: -OOM command not allowed\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT,
     ANSWER_TRANSIENT, -1, 0, "@user_script: 13: -OOM command not allowed"},
    {"-MASTERDOWN Link down\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "MASTERDOWN Link down"},
    {"-CLUSTERDOWN x\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "CLUSTERDOWN x"},
    {"-TRYAGAIN x\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0, "TRYAGAIN x"},
    {"-BUSY Redis is busy\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "BUSY Redis is busy"},
    {"-OOM x\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0, "OOM x"},
    {"-MISCONF x\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0, "MISCONF x"},
    {"-NOREPLICAS x\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0,
     "NOREPLICAS x"},
    {"-NOREPLICAS\r\n", ANSWER_TRANSIENT, ANSWER_TRANSIENT, ANSWER_TRANSIENT, -1, 0, "NOREPLICAS"},
    {"-WRONGTYPE Operation against a key\r\n", ANSWER_REFUSED, ANSWER_TAKEN, ANSWER_TAKEN, -1, 0,
     "WRONGTYPE Operation against a key"},
    {"-NOAUTH x\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0, "NOAUTH x"},
    {"-NOPERM BUSY\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0, "NOPERM BUSY"},
    {"-ERR The user executing the script can't run -BUSY \r\n", ANSWER_REFUSED, ANSWER_REFUSED,
     ANSWER_REFUSED, -1, 0, "ERR The user executing the script can't run -BUSY "},
    {"-ERR value is not an integer\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0,
     "ERR value is not an integer"},
    {"-NEWWORD \x1b[31m\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0,
     "NEWWORD \\x1b[31m"},
    {"-NOSCRIPT No matching script\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0,
     "NOSCRIPT No matching script"},
    {"-\r\n", ANSWER_REFUSED, ANSWER_REFUSED, ANSWER_REFUSED, -1, 0, ""},
};

static void check_outcome(const struct row *row, enum effect_kind kind, enum answer want)
{
    int before = store_stage.n_seen;
    if (want == 0) {
        return;
    }
    store_stage.reply = row->reply;
    store_stage_order(kind, 1, 21);
    store_stage_until_seen(before + 1);
    ck_assert_int_eq(store_stage.n_seen, before + 1);
    ck_assert_int_eq(store_stage_outcome(before)->answer, want);
    ck_assert_str_eq(store_stage.seen[before].text, row->text);
    ck_assert_int_eq(store_stage_outcome(before)->remaining_ms,
                     kind == FX_ACQUIRE ? row->remaining_ms : -1);
    if (want == ANSWER_OURS) {
        ck_assert_int_eq(store_stage_outcome(before)->fence_first, row->fence_first);
        ck_assert_int_eq(store_stage_outcome(before)->fence_count,
                         row->fence_first > 0 && kind != FX_RELEASE ? 64 : 0);
    } else {
        ck_assert_int_eq(store_stage_outcome(before)->fence_first, 0);
    }
    if (strstr(row->reply, "READONLY") != NULL) { /* it looks for a master again */
        STORE_STAGE_UNTIL(store_stage.state == LINK_CONNECTING);
    }
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
}

START_TEST(test_replies)
{
    const struct row *row = &rows[_i];
    store_stage.reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 20);
    STORE_STAGE_UNTIL(store_stage.n_seen == 1);
    check_outcome(row, FX_ACQUIRE, row->lock);
    check_outcome(row, FX_RENEW, row->refresh);
    check_outcome(row, FX_RELEASE, row->unlock);
}
END_TEST

/* Parts of a reply that are about other hosts. */
static const struct others_row {
    enum effect_kind kind;
    const char *reply;
    bool is_found, others_wait;
} others_rows[] = {
    {FX_ACQUIRE, "ours fence=5", false, false},
    {FX_ACQUIRE, "ours fence=5 waiting=2", false, true},
    {FX_ACQUIRE, "ours fence=5 found=1", true, false},
    {FX_ACQUIRE, "ours waiting=1 found=1 fence=5", true, true},
    {FX_RENEW, "ours waiting=3", false, true},
    {FX_RENEW, "ours", false, false},
    {FX_RELEASE, "ours offered=1", false, true},
    {FX_RELEASE, "ours", false, false},
};

START_TEST(test_other_hosts)
{
    const struct others_row *row = &others_rows[_i];
    store_stage.reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 20);
    STORE_STAGE_UNTIL(store_stage.n_seen == 1);
    store_stage.reply = row->reply;
    store_stage_order(row->kind, 1, 21);
    STORE_STAGE_UNTIL(store_stage.n_seen == 2);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_OURS);
    ck_assert_int_eq(store_stage_outcome(1)->is_found, row->is_found);
    ck_assert_int_eq(store_stage_outcome(1)->others_wait, row->others_wait);
}
END_TEST

/* Messages from other hosts, valid and invalid ones. */
static const struct message_row {
    const char *text;
    enum event_kind kind; /* 0: it is ignored */
    const char *key;
} message_rows[] = {
    {"offer pre:key", EV_OFFERED, "key"},
    {"recall pre:key", EV_RECALLED, "key"},
    {"recall pre:a key, with blanks", EV_RECALLED, "a key, with blanks"},
    {"offer pre:offer pre:key", EV_OFFERED, "offer pre:key"},
    {"inquiry 42 " STORE_STAGE_INSTANCE " pre:a key", EV_INQUIRY, "a key"},
    {"response 42 " STORE_STAGE_INSTANCE " pre:a key", EV_RESPONSE, "a key"},
    {"inquiry 0 " STORE_STAGE_INSTANCE " pre:key", 0, NULL},
    {"inquiry  " STORE_STAGE_INSTANCE " pre:key", 0, NULL},
    {"inquiry 42 " STORE_STAGE_INSTANCE " key", 0, NULL},
    {"inquiry 42 " STORE_STAGE_INSTANCE, 0, NULL},
    {"inquiry 42 01234567 pre:key", 0, NULL},
    {"inquiry 42", 0, NULL},
    {"response", 0, NULL},
    {"offer pre:", 0, NULL},
    {"offer key", 0, NULL},
    {"offer ", 0, NULL},
    {"offerpre:key", 0, NULL},
    {"OFFER pre:key", 0, NULL},
    {"hello pre:key", 0, NULL},
    {"", EV_HOSTS, NULL}, /* Redis has deleted everything */
    {"hosts", EV_HOSTS, NULL},
    {"join 00000000-0000-8000-8000-000000000001 30000", EV_JOIN, NULL},
    {"join ", 0, NULL},
    {"hostss", 0, NULL},
    {"revoke ", 0, NULL},
    {"revoke 11111111-1111-4111-8111-11111111111", 0, NULL},
    {"revoke 11111111-1111-4111-8111-111111111111 pre:key", 0, NULL}, /* it has no such lease */
};

START_TEST(test_messages)
{
    const struct message_row *row = &message_rows[_i];
    store_on_message(store_stage.store, row->text, strlen(row->text));
    ck_assert_int_eq(store_stage.n_seen, row->kind != 0);
    if (row->kind != 0) {
        ck_assert_int_eq(store_stage.seen[0].event.kind, row->kind);
        ck_assert(row->key == NULL || strcmp(store_stage.seen[0].key, row->key) == 0);
    }
}
END_TEST

/* Replies that no script of ours gives: nothing on this connection can be trusted any more. */
static const struct misfit_row {
    enum effect_kind kind;
    const char *reply;
} misfit_rows[] = {
    {FX_ACQUIRE, "+OK\r\n"},
    {FX_ACQUIRE, ":1\r\n"},
    {FX_ACQUIRE, "$-1\r\n"},
    {FX_ACQUIRE, "*0\r\n"},
    {FX_ACQUIRE, "*1\r\n:1\r\n"},
    {FX_ACQUIRE, "*1\r\n:1099511627775\r\n"},
    {FX_ACQUIRE, "*1\r\n:9007199254740992\r\n"},
    {FX_ACQUIRE, "*1\r\n+ours fence=1\r\n"},
    {FX_ACQUIRE, "$12\r\nours fence=1\r\n"},
    {FX_ACQUIRE, "ours fence=1\nours fence=65"},
    {FX_ACQUIRE, "ours"},
    {FX_ACQUIRE, "ours fence="},
    {FX_ACQUIRE, "ours fence=0"},
    {FX_ACQUIRE, "ours fence=1x"},
    {FX_ACQUIRE, "ours fence=9007199254740992"},
    {FX_ACQUIRE, "ours fence=1 waiting=-1"},
    {FX_ACQUIRE, "ours fence=1 colour=1"},
    {FX_ACQUIRE, "oursfence=1"},
    {FX_ACQUIRE, "mine fence=1"},
    {FX_ACQUIRE, "gone"},
    {FX_ACQUIRE, "error"},
    {FX_ACQUIRE, "taken remaining_ms=-2"},
    {FX_ACQUIRE, "taken inquired=4294967296"},
    {FX_ACQUIRE, "taken holder="},
    {FX_ACQUIRE, "taken holder=" STORE_STAGE_INSTANCE " foreign=1"},
    {FX_QUERY, "+OK\r\n"},
    {FX_QUERY, ":-3\r\n"},
    {FX_FORCE, ":2\r\n"},
    {FX_FORCE, ":-1\r\n"},
};

START_TEST(test_misfits)
{
    const struct misfit_row *row = &misfit_rows[_i];
    store_stage.reply = row->reply;
    store_stage_order(row->kind, 1, 11);
    store_stage_order(FX_QUERY, 0, 12);
    STORE_STAGE_UNTIL(store_stage.n_seen == 2);
    enum answer first = row->kind == FX_ACQUIRE ? store_stage_outcome(0)->answer
                                                : store_stage.seen[0].event.queried.answer;
    ck_assert_int_eq(first, ANSWER_UNKNOWN);
    ck_assert_int_eq(store_stage.seen[1].event.queried.answer, ANSWER_UNKNOWN);
    ck_assert_str_eq(store_stage.seen[0].text, "a reply of Redis does not fit its command");
    expect_failure(1, "lost the connection to", store_stage.seen[0].text);
    STORE_STAGE_UNTIL(store_stage.state == LINK_CONNECTING);
    STORE_STAGE_UNTIL(store_stage.state == LINK_UP);
}
END_TEST

/* --- scripts that Redis has lost -------------------------------------------------------------- */

START_TEST(test_script_is_missing)
{
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = _i == 0 ? STORE_STAGE_SUCCESS : NULL;
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_until_seen(1);
    ck_assert_int_eq(store_stage.n_commands, 2);
    ck_assert_str_eq(store_stage.commands[1].argv[0], "EVAL");
    struct script scripts[N_SCRIPTS];
    script_table(scripts);
    ck_assert_int_eq(strncmp(store_stage.commands[1].argv[1], scripts[SCRIPT_LOCK].text,
                             STORE_STAGE_TEXT_CAP - 1),
                     0);
    for (int i = 2; i < 8; i++) {
        ck_assert_str_eq(store_stage.commands[0].argv[i], store_stage.commands[1].argv[i]);
    }
    ck_assert_int_eq(store_stage_outcome(0)->answer, _i == 0 ? ANSWER_OURS : ANSWER_REFUSED);
}
END_TEST

/* The second sending counts from its own instant. */
START_TEST(test_second_sending_has_its_own_instant)
{
    store_stage.reply = "-NOSCRIPT No matching script. Please use EVAL.\r\n";
    store_stage.second_reply = STORE_STAGE_SUCCESS;
    store_stage_order(FX_ACQUIRE, 1, 11);
    int64_t sent_at_ms = clock_now_ms();
    while (clock_now_ms() <= sent_at_ms + 2) {
    }
    store_stage_until_seen(1);
    ck_assert_int_gt(store_stage_outcome(0)->sent_at_ms, sent_at_ms);
}
END_TEST

static const struct query_row {
    enum effect_kind kind;
    const char *reply;
    enum answer answer;
    int64_t remaining_ms;
    const char *type;
    enum holding holding;
    int64_t n_permits;
} query_rows[] = {
#define INSPECTED(type, numbers) "*4\r\n" type "\r\n" numbers
    {FX_QUERY, INSPECTED("$6\r\nstring", ":5000\r\n:1\r\n:0\r\n"), ANSWER_TAKEN, 5000, "string",
     HOLDING_ALONE, 0},
    {FX_QUERY, INSPECTED("$6\r\nstring", ":0\r\n:0\r\n:0\r\n"), ANSWER_TAKEN, 0, "string",
     HOLDING_FOREIGN, 0},
    {FX_QUERY, INSPECTED("$6\r\nstring", ":1\r\n:2\r\n:0\r\n"), ANSWER_TAKEN, 1, "string",
     HOLDING_SHARED, 0},
    {FX_QUERY, INSPECTED("$6\r\nstring", ":1\r\n:3\r\n:0\r\n"), ANSWER_TAKEN, 1, "string",
     HOLDING_RESTING, 0},
    {FX_QUERY, INSPECTED("$6\r\nstring", ":1\r\n:-7\r\n:0\r\n"), ANSWER_TAKEN, 1, "string",
     HOLDING_PERMITS, 7},
    {FX_QUERY, INSPECTED("$4\r\nhash", ":-1\r\n:0\r\n:0\r\n"), ANSWER_TAKEN, -1, "hash", 0, 0},
    {FX_QUERY, INSPECTED("$4\r\nzset", ":0\r\n:0\r\n:0\r\n"), ANSWER_TAKEN, 0, "zset",
     HOLDING_FOREIGN, 0},
    {FX_QUERY, INSPECTED("$4\r\nnone", ":-2\r\n:0\r\n:0\r\n"), ANSWER_GONE, -1, NULL, 0, 0},
    {FX_QUERY, "-NOPERM no\r\n", ANSWER_REFUSED, -1, NULL, 0, 0},
    {FX_FORCE, INSPECTED("$6\r\nstring", ":9\r\n:0\r\n:1\r\n"), ANSWER_OURS, 9, "string",
     HOLDING_FOREIGN, 0},
    {FX_FORCE, INSPECTED("$4\r\nnone", ":-2\r\n:0\r\n:0\r\n"), ANSWER_GONE, -1, NULL, 0, 0},
    {FX_FORCE, INSPECTED("$4\r\nlist", ":-1\r\n:0\r\n:0\r\n"), ANSWER_TAKEN, -1, "list", 0, 0},
    {FX_FORCE, "-BUSY no\r\n", ANSWER_TRANSIENT, -1, NULL, 0, 0},
};

START_TEST(test_queries)
{
    const struct query_row *row = &query_rows[_i];
    store_stage.reply = row->reply;
    store_stage_order(row->kind, 0, 11);
    STORE_STAGE_UNTIL(store_stage.n_seen == 1);
    ck_assert_int_eq(store_stage.commands[0].script, SCRIPT_INSPECT);
    ck_assert_int_eq(store_stage.commands[0].argc, row->kind == FX_FORCE ? 8 : 4);
    ck_assert_str_eq(store_stage.commands[0].argv[0], "EVALSHA");
    ck_assert_str_eq(store_stage.commands[0].argv[3], "pre:key");
    if (row->kind == FX_FORCE) {
        ck_assert_str_eq(store_stage.commands[0].argv[4], "rlockd:history");
        ck_assert_str_eq(store_stage.commands[0].argv[5], "1");
        ck_assert_str_eq(store_stage.commands[0].argv[6], "1");
    }
    const struct ev_queried *queried = &store_stage.seen[0].event.queried;
    ck_assert_int_eq(store_stage.seen[0].event.kind, EV_QUERIED);
    ck_assert_uint_eq(queried->from.session_id, 7);
    ck_assert_uint_eq(queried->from.request_id, 11);
    ck_assert_str_eq(store_stage.seen[0].key, "key");
    ck_assert_int_eq(queried->answer, row->answer);
    ck_assert_int_eq(queried->remaining_ms, row->remaining_ms);
    ck_assert_str_eq(store_stage.seen[0].type, row->type != NULL ? row->type : "");
    ck_assert_int_eq(queried->holding, row->holding);
    ck_assert_int_eq(queried->n_permits, row->n_permits);
}
END_TEST

/* Nothing is kept for later: a command for a link that is not up is answered at once. */
START_TEST(test_link_is_down)
{
    fake_redis_close(store_stage.fake);
    store_stage.fake = NULL;
    STORE_STAGE_UNTIL(store_stage.state == LINK_CONNECTING);
    store_stage_order(FX_ACQUIRE, 1, 11);
    ck_assert_int_eq(store_stage.n_seen, 1);
    ck_assert_int_eq(store_stage_outcome(0)->answer, ANSWER_UNSENT);
    ck_assert_str_eq(store_stage.seen[0].text, "not connected to Redis yet");
    STORE_STAGE_UNTIL(store_stage.state == LINK_DOWN);
    store_stage_order(FX_RELEASE, 1, 12);
    ck_assert_int_eq(store_stage_outcome(1)->answer, ANSWER_UNSENT);
    expect_failure(1, "cannot connect to", "no such file or directory");
    store_stage_order(FX_QUERY, 0, 13);
    ck_assert_int_eq(store_stage.seen[2].event.queried.answer, ANSWER_UNSENT);
    ck_assert_uint_eq(store_stage.stats.attempts, 0);
}
END_TEST

START_TEST(test_link_breaks)
{
    store_stage.reply = "";
    store_stage_order(FX_ACQUIRE, 1, 11);
    store_stage_order(FX_QUERY, 0, 12);
    STORE_STAGE_UNTIL(store_stage.n_commands == 2);
    fake_redis_close(store_stage.fake);
    store_stage.fake = NULL;
    STORE_STAGE_UNTIL(store_stage.n_seen == 2);
    ck_assert_int_eq(store_stage_outcome(0)->answer, ANSWER_UNKNOWN);
    expect_failure(0, "lost the connection to", "Redis closed the connection");
    ck_assert_int_eq(store_stage.seen[1].event.queried.answer, ANSWER_UNKNOWN);
}
END_TEST

Suite *test_store_suite(void);
Suite *test_store_suite(void)
{
    Suite *suite = suite_create("store");
    TCase *tcase = tcase_create("fake");
    tcase_add_checked_fixture(tcase, store_stage_open_fake, store_stage_close);
    tcase_add_test(tcase, test_what_is_sent);
    tcase_add_test(tcase, test_forget);
    tcase_add_test(tcase, test_one_upload_serves_later_commands);
    tcase_add_loop_test(tcase, test_no_second_sending_behind_a_release, 0, 4);
    tcase_add_test(tcase, test_a_renewal_says_how_many_permits_are_new);
    tcase_add_test(tcase, test_renewal_that_shortens_brings_its_text);
    tcase_add_loop_test(tcase, test_no_second_sending_across_a_renewal_that_shortens, 0, 3);
    tcase_add_test(tcase, test_missing_counter_is_a_doubt);
    tcase_add_test(tcase, test_burst_is_given_back);
    tcase_add_loop_test(tcase, test_replies, 0, sizeof(rows) / sizeof(rows[0]));
    tcase_add_loop_test(tcase, test_other_hosts, 0, sizeof(others_rows) / sizeof(others_rows[0]));
    tcase_add_loop_test(tcase, test_messages, 0, sizeof(message_rows) / sizeof(message_rows[0]));
    tcase_add_loop_test(tcase, test_misfits, 0, sizeof(misfit_rows) / sizeof(misfit_rows[0]));
    tcase_add_loop_test(tcase, test_script_is_missing, 0, 2);
    tcase_add_test(tcase, test_second_sending_has_its_own_instant);
    tcase_add_loop_test(tcase, test_queries, 0, sizeof(query_rows) / sizeof(query_rows[0]));
    tcase_add_test(tcase, test_link_is_down);
    tcase_add_test(tcase, test_link_breaks);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("node");
    tcase_add_checked_fixture(tcase, open_fake_node, store_stage_close);
    tcase_add_test(tcase, test_a_renewal_in_a_moving_slot_keeps_its_permits);
    suite_add_tcase(suite, tcase);
    return suite;
}
