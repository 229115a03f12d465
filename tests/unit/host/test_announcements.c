/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which message about its lock space a daemon publishes after the random pause, given what it
 * has received during that pause. The loop never runs, so the pause does not end.
 */

#include "daemon/base/buf.h"
#include "daemon/base/log.h"
#include "daemon/hosts/lock_spaces.h"
#include "daemon/redis/topology/endpoint.h"

#include <check.h>

Suite *test_announcements_suite(void);

#define OTHER_INSTANCE "22222222-2222-8222-8222-222222222222"

static const struct own_host self = {.instance = "11111111-1111-8111-8111-111111111111",
                                     .prefix = ""};
static const struct own_host sibling = {.instance = OTHER_INSTANCE, .prefix = ""};
static const struct own_host stranger = {.instance = OTHER_INSTANCE, .prefix = "other:"};

/* s: a new subscription. A, R: an announcement or a reply from a daemon of the same space.
 * a, r: the same from another space. */
static const struct {
    const char *events;
    enum lock_spaces_message pending;
} rows[] = {
    {"r", LOCK_SPACES_NOTHING},       {"a", LOCK_SPACES_REPLY},
    {"aR", LOCK_SPACES_NOTHING},      {"aA", LOCK_SPACES_NOTHING},
    {"aRa", LOCK_SPACES_REPLY},       {"s", LOCK_SPACES_ANNOUNCEMENT},
    {"sA", LOCK_SPACES_NOTHING},      {"sR", LOCK_SPACES_ANNOUNCEMENT},
    {"sa", LOCK_SPACES_ANNOUNCEMENT}, {"as", LOCK_SPACES_ANNOUNCEMENT},
};

static void receive(struct lock_spaces *spaces, const struct own_host *sender, bool wants_replies)
{
    struct buf message;
    buf_init(&message);
    lock_spaces_write(sender, wants_replies, &message);
    buf_append(&message, "", 1);
    ck_assert(lock_spaces_take(spaces, buf_bytes(&message), message.len - 1));
    buf_deinit(&message);
}

START_TEST(test_what_follows_the_pause)
{
    uv_loop_t loop;
    struct lock_spaces spaces;
    log_setup(LOG_LEVEL_ERROR, false);
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    lock_spaces_open(&spaces, &loop, &self, /* server= */ NULL);
    spaces.announced_at_ms = 0; /* the first announcement has no pause */
    for (const char *event = rows[_i].events; *event != '\0'; event++) {
        if (*event == 's') {
            lock_spaces_on_roll_call(&spaces, &(struct endpoint){.heard_since_ms = 1});
        } else {
            bool is_sibling = *event == 'A' || *event == 'R';
            receive(&spaces, is_sibling ? &sibling : &stranger, *event == 'A' || *event == 'a');
        }
    }
    ck_assert_int_eq(spaces.pending, rows[_i].pending);
    lock_spaces_close(&spaces);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

Suite *test_announcements_suite(void)
{
    Suite *suite = suite_create("announcements");
    TCase *tcase = tcase_create("announcements");
    tcase_add_loop_test(tcase, test_what_follows_the_pause, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
