/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests fairness between users: they take turns however much each has to do, and memory and places
 * are charged up to a limit.
 */

#include "daemon/base/user.h"
#include "daemon/clients/peer/account.h"

#include <check.h>
#include <string.h>

Suite *test_user_suite(void);

static struct fair_queue queue;
static struct fair_queue_lane lanes[3];
static struct {
    struct fair_queue_item item;
    char name;
} places[] = {{.name = 'a'}, {.name = 'b'}, {.name = 'c'},
              {.name = 'd'}, {.name = 'e'}, {.name = 'f'}};

/* Plays moves: "a0" puts place a into lane 0; "-a" takes it out; "." takes out the place whose turn
 * it is. Returns the places taken out, "!" for none. */
static const char *play(const char *moves)
{
    static char said[32];
    size_t len = 0;
    for (; *moves != '\0'; moves++) {
        if (*moves == '.') {
            ck_assert_ptr_eq(fair_queue_peek(&queue),
                             queue.lanes != NULL ? queue.lanes->first : NULL);
            struct fair_queue_item *item = fair_queue_pop(&queue);
            said[len++] =
                item != NULL
                    ? places[(size_t)((char *)item - (char *)places) / sizeof(places[0])].name
                    : '!';
        } else if (*moves == '-') {
            fair_queue_remove(&queue, &places[*++moves - 'a'].item);
        } else {
            struct fair_queue_item *item = &places[*moves++ - 'a'].item;
            fair_queue_push(&queue, &lanes[*moves - '0'], item);
        }
    }
    said[len] = '\0';
    return said;
}

static const struct {
    const char *moves, *said;
} plays[] = {
    {".", "!"},
    {"a0b0c0....", "abc!"},
    {"a0b0c0d1e2f2.......", "adebfc!"}, /* the picture in fair_queue.h */
    {"a0b0d1.c0...", "adbc"},           /* a place that has had its turn goes behind all others */
    {"a0b0d1-a...", "bd!"},
    {"a0d1-a-a-d.", "!"},
    {"a0b0a0...", "ab!"}, /* it keeps its place */
    {"a0b0-b.b2..", "ab!"},
};

START_TEST(test_turns)
{
    memset(&queue, 0, sizeof(queue));
    memset(lanes, 0, sizeof(lanes));
    ck_assert_str_eq(play(plays[_i].moves), plays[_i].said);
    ck_assert_ptr_null(queue.lanes);
}
END_TEST

START_TEST(test_charges)
{
    struct user_set users = {.bytes_max = 100};
    struct user *user = user_open(&users, 7), *other = user_open(&users, 8);
    ck_assert_ptr_eq(user_open(&users, 7), user);
    ck_assert(user_charge(&users, user, 60));
    ck_assert(!user_charge(&users, user, 41));
    ck_assert(user_charge(&users, user, 40));
    ck_assert(user_charge(&users, other, 100)); /* each has the whole */
    user_charge_anyway(user, 5);
    ck_assert(!user_charge(&users, user, 0)); /* it is beyond its bound */
    users.bytes_max = 50;                     /* likewise, by a reload */
    ck_assert(!user_charge(&users, user, 1));
    user_discharge(user, 105);
    ck_assert(user_charge(&users, user, 50));
    user_discharge(user, 50);
    user_close(&users, user);
    ck_assert_ptr_eq(user_find(&users, 7), user);
    user_close(&users, user);
    ck_assert_ptr_null(user_find(&users, 7));
    user_discharge(other, 100);
    user_close(&users, other);
    ck_assert_ptr_null(users.all);
}
END_TEST

/* The requests that count against a rule. The counter exists as long as there are any. */
START_TEST(test_quotas)
{
    struct user_set users = {.bytes_max = 1000};
    struct user *user = user_open(&users, 7);
    ck_assert_uint_eq(user_quota(user, 1), 0);
    user_take_quota(user, 1);
    user_take_quota(user, 2);
    user_take_quota(user, 1);
    ck_assert_uint_eq(user_quota(user, 1), 2);
    ck_assert_uint_eq(user_quota(user, 2), 1);
    user_give_quota(user, 2);
    user_give_quota(user, 1);
    ck_assert_uint_eq(user_quota(user, 1), 1);
    ck_assert_uint_eq(user_quota(user, 2), 0);
    user_give_quota(user, 1);
    user_close(&users, user);
}
END_TEST

/* The counters of a user outlive its last connection by a minute; otherwise a user could evade
 * limits by connecting again. */
START_TEST(test_accounts)
{
    struct user_set users = {.bytes_max = 1000};
    for (int i = 0; i < 2; i++) {
        struct user *user = account_open(&users, 7);
        user->n_requests++;
        ck_assert_uint_eq(user->n_requests, i + 1);
        account_close(&users, user);
        user->idle_since_ms -= i == 0 ? 59000 : 60000;  /* time passes, */
        account_close(&users, account_open(&users, 8)); /* and somebody else leaves */
    }
    struct user *fresh = account_open(&users, 7);
    ck_assert_uint_eq(fresh->n_requests, 0);
    account_close(&users, fresh);
    account_forget_all(&users);
}
END_TEST

Suite *test_user_suite(void)
{
    Suite *suite = suite_create("user");
    TCase *tcase = tcase_create("user");
    tcase_add_loop_test(tcase, test_turns, 0, (int)(sizeof(plays) / sizeof(plays[0])));
    tcase_add_test(tcase, test_charges);
    tcase_add_test(tcase, test_quotas);
    tcase_add_test(tcase, test_accounts);
    suite_add_tcase(suite, tcase);
    return suite;
}
