/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which keys a list finds, and how many turns of the loop that takes. A turn looks at a
 * bounded number of keys, so the turns measure the work.
 */

#include "daemon/clients/status/scan.h"

#include "daemon/clients/peer/process.h"
#include "daemon/clients/peer/rights.h"
#include "daemon/config/acl.h"
#include "daemon/core/state/key_table.h"
#include "tests/sim/dice.h"

#include <check.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

Suite *test_scan_suite(void);

enum { N_KEYS = 20000, NAME_CAP = 8, PAGE_LEN = 100, SORTING_TURNS_MAX = N_KEYS / 1000 };

/* Key N has the name "NNNNN", so the order of the names is that of the numbers. */
static struct stage {
    struct broker broker;
    struct key *keys[N_KEYS]; /* NULL: not in the table */
    struct claim waiter;
    struct acl acl;
    struct rights_book book;
    struct user user;
    struct process process;
    struct rights rights;
    struct scan scan;
    uint64_t last_request_id;
    int n_turns;
} stage;

static void stage_add(int number)
{
    struct key *key = alloc_zeroed(1, sizeof(*key) + NAME_CAP);
    key->name_len = (uint16_t)snprintf(key->name, NAME_CAP, "%05d", number);
    key->waiting = &stage.waiter;
    key_table_add(&stage.broker.keys, key);
    stage.keys[number] = key;
}

static void stage_remove(int number)
{
    key_table_remove(&stage.broker.keys, stage.keys[number]);
    free(stage.keys[number]);
    stage.keys[number] = NULL;
}

/* `allow` is a line of [acl], or "". */
static void stage_open(const char *allow)
{
    char fault[ACL_FAULT_CAP];
    stage = (struct stage){.user.id = geteuid() + 1};
    ck_assert_int_eq(acl_allow(&stage.acl, allow, fault), 0);
    stage.process = (struct process){.creds.uid = stage.user.id, .user = &stage.user};
    rights_publish(&stage.book, &stage.acl);
    rights_open(&stage.rights, &stage.book, &stage.process);
    for (int i = 0; i < N_KEYS; i++) {
        stage_add(i * 7919 % N_KEYS); /* a prime: all keys, in a mixed order */
    }
}

static void stage_close(void)
{
    for (int i = 0; i < N_KEYS; i++) {
        if (stage.keys[i] != NULL) {
            stage_remove(i);
        }
    }
    scan_end(&stage.scan);
    rights_close(&stage.rights);
    acl_deinit(&stage.acl);
}

/* Lists page by page, and counts how often each key is found. Returns the number of pages. */
static int stage_list(const char *prefix, void (*each_turn)(void), int ret_found[N_KEYS])
{
    char after[NAME_CAP] = "";
    int n_pages = 0;
    long last = -1;
    do {
        const struct request request = {.id = ++stage.last_request_id,
                                        .key = {prefix, strlen(prefix)},
                                        .list.after = {after, strlen(after)},
                                        .list.page_len = PAGE_LEN};
        bool is_done = false;
        while (!is_done) {
            if (each_turn != NULL) {
                each_turn();
            }
            is_done = scan_continue(&stage.scan, &stage.broker, &request, &stage.rights);
            stage.n_turns++;
        }
        for (size_t i = 0; i < stage.scan.len; i++) {
            memcpy(after, stage.scan.names[i]->bytes, stage.scan.names[i]->len);
            long number = strtol(after, NULL, 10);
            if (number <= last) {
                ck_abort_msg("key %ld comes after key %ld", number, last);
            }
            ret_found[number]++;
            last = number;
        }
        ck_assert(stage.scan.is_cut ? stage.scan.len == PAGE_LEN : stage.scan.len <= PAGE_LEN);
        n_pages++;
    } while (stage.scan.is_cut);
    return n_pages;
}

static const struct {
    const char *allow, *prefix;
    int n_listed;
} lists[] = {
    {"", "", N_KEYS},
    {"", "123", 100},
    {"", "19999", 1},
    {"", "199999", 0},
    {"", "none", 0},
    {"* *", "", N_KEYS},
    {"* 199*", "", 100},
    {"* 000* 19999 1000 0000* 07*", "", 1101},
    {"* 000* 19999 07*", "079", 100},
    {"* 000* 19999 07*", "1", 1},
    {"* other*", "", 0},
};

START_TEST(a_page_takes_one_turn)
{
    const char *prefix = lists[_i].prefix;
    stage_open(lists[_i].allow);
    for (int round = 0; round < 2; round++) {
        int found[N_KEYS] = {0};
        int n_listed = 0;
        stage.n_turns = 0;
        int n_pages = stage_list(prefix, NULL, found);
        for (int i = 0; i < N_KEYS; i++) {
            const struct key *key = stage.keys[i];
            bool is_listed = strncmp(key->name, prefix, strlen(prefix)) == 0 &&
                             rights_may_see(&stage.rights, key->name, key->name_len);
            if (found[i] != is_listed) {
                ck_abort_msg("key %d is listed %d times", i, found[i]);
            }
            n_listed += found[i];
        }
        ck_assert_int_eq(n_listed, lists[_i].n_listed);
        /* Only the first list has to sort the keys. */
        ck_assert_int_le(stage.n_turns, n_pages + (round == 0 ? SORTING_TURNS_MAX : 0));
    }
}
END_TEST

/* Keys that linger are not listed, but they are looked at, which takes several turns. */
START_TEST(unwanted_keys_are_skipped_in_turns)
{
    int found[N_KEYS] = {0};
    stage_open("");
    (void)stage_list("none", NULL, found);
    for (int i = 1; i < N_KEYS - 1; i++) {
        stage.keys[i]->waiting = NULL;
    }
    stage.n_turns = 0;
    ck_assert_int_eq(stage_list("", NULL, found), 1);
    ck_assert_uint_eq(stage.scan.len, 2);
    ck_assert(found[0] == 1 && found[N_KEYS - 1] == 1);
    ck_assert_int_ge(stage.n_turns, 5);
}
END_TEST

static struct dice churn_dice;

/* More keys arrive than a turn sorts. Each tenth key stays. */
static void churn(void)
{
    for (int i = 0; i < 3000; i++) {
        int number = (int)dice_between(&churn_dice, 0, N_KEYS - 1);
        if (stage.keys[number] == NULL) {
            stage_add(number);
        } else if (number % 10 != 0) {
            stage_remove(number);
        }
    }
}

START_TEST(keys_that_stay_are_found_while_others_come_and_go)
{
    int found[N_KEYS] = {0};
    churn_dice = (struct dice){.state = (uint64_t)_i};
    stage_open("");
    (void)stage_list("1", churn, found);
    for (int i = N_KEYS / 2; i < N_KEYS; i += 10) {
        ck_assert_int_eq(found[i], 1);
    }
}
END_TEST

Suite *test_scan_suite(void)
{
    Suite *suite = suite_create("scan");
    TCase *tcase = tcase_create("scan");
    tcase_add_checked_fixture(tcase, NULL, stage_close);
    tcase_add_loop_test(tcase, a_page_takes_one_turn, 0, sizeof(lists) / sizeof(lists[0]));
    tcase_add_test(tcase, unwanted_keys_are_skipped_in_turns);
    tcase_add_loop_test(tcase, keys_that_stay_are_found_while_others_come_and_go, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
