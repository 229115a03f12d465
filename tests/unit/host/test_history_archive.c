/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which records the history keeps when other keys flood it, and that the next run has them.
 */

#include "daemon/clients/history/history.h"

#include "daemon/base/id_map.h"
#include "tests/sim/dice.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_history_archive_suite(void);

enum { N_MAX = 1000, N_JOBS = 12, N_NIGHTS = 14, N_FLOOD = 1500, KEY_CAP = 48 };

/* Every lock comes from `rlock run` with the same options, so only the keys tell them apart. */
static void add(struct history *history, const char *key, int64_t fence)
{
    char command[2 * KEY_CAP];
    (void)snprintf(command, sizeof(command), "rlock run %s -- job", key);
    struct history_record record = {
        .key = key,
        .key_len = strlen(key),
        .command = command,
        .command_len = strlen(command),
        .fence = fence,
        .exit_status = {.is_known = true, .code = (uint8_t)fence},
    };
    history_add(history, &record, N_MAX);
}

static const char *name_job(int job, char ret[KEY_CAP])
{
    static const char *const groups[] = {"backup/db", "job/nightly", "order:cleanup", "backup"};
    (void)snprintf(ret, KEY_CAP, "%s%.0d", groups[job % 4], job / 4);
    return ret;
}

enum flood {
    ONE_KEY,
    NEIGHBOUR,
    NUMBERED_KEYS,
    RANDOM_KEYS,
    UUIDS,
    ADDRESSES,
    BUSY_KEYS,
    N_FLOODS
};

static const char *name_flood(enum flood flood, struct dice *dice, char ret[KEY_CAP])
{
    int64_t number = dice_between(dice, 0, INT32_MAX);
    switch (flood) {
    case ONE_KEY:
        return "hot";
    case NEIGHBOUR:
        return "backup/db10";
    case NUMBERED_KEYS:
        (void)snprintf(ret, KEY_CAP, "order:%" PRId64, number);
        return ret;
    case RANDOM_KEYS:
        (void)snprintf(ret, KEY_CAP, "job/%" PRIx64, number);
        return ret;
    case UUIDS:
        (void)snprintf(ret, KEY_CAP, "%08" PRIx64 "-%04" PRIx64 "-4d1e-a0b1-%012" PRIx64,
                       dice_between(dice, 0, UINT32_MAX), number % 0x10000, number);
        return ret;
    case ADDRESSES:
        for (int i = 0; i < 8; i++) {
            ret[i] = (char)dice_between(dice, 'a', 'z');
        }
        (void)snprintf(ret + 8, KEY_CAP - 8, "@example.com");
        return ret;
    default:
        (void)snprintf(ret, KEY_CAP, "queue/%" PRId64, number % 100);
        return ret;
    }
}

/* Each job has its latest runs without a gap. Their fencing tokens are the nights. */
static void expect_jobs(struct history *history, int n_nights)
{
    for (int job = 0; job < N_JOBS; job++) {
        char key[KEY_CAP];
        struct history_search search = {0};
        struct history_record record;
        int night = n_nights;
        name_job(job, key);
        history_want(history, &search, key, strlen(key), /* is_prefix= */ false);
        while (history_next(&search, &record)) {
            ck_assert_int_eq(record.fence, night);
            ck_assert(record.exit_status.is_known && record.exit_status.code == night);
            night--;
        }
        history_search_end(&search);
        ck_assert_msg(night <= 0 || n_nights - night >= 3, "%s: %d runs", key, n_nights - night);
    }
}

/* --- a journal in memory --- */

static struct id_map pages, archived;

static void store(void *ctx, uint64_t number, const char *bytes, size_t len)
{
    struct buf *old = id_map_find(ctx, number);
    if (old != NULL) {
        id_map_remove(ctx, number);
        buf_deinit(old);
        free(old);
    }
    if (bytes != NULL) {
        struct buf *copy = calloc(1, sizeof(*copy));
        buf_append(copy, bytes, len);
        id_map_add(ctx, number, copy);
    }
}

static void restart(struct history *history, bool loses_pages)
{
    const struct buf *saved;
    history_save(history, store, &pages);
    history_archive_save(&history->archive, store, &archived);
    ck_assert_uint_eq(archived.n_items, history->archive.n_records);
    history_deinit(history);
    *history = (struct history){0};
    for (size_t at = 0; !loses_pages && (saved = id_map_next(&pages, &at)) != NULL;) {
        history_restore(history, id_map_last_id(&pages, at), buf_bytes(saved), saved->len);
    }
    for (size_t at = 0; (saved = id_map_next(&archived, &at)) != NULL;) {
        uint64_t number = id_map_last_id(&archived, at);
        ck_assert(history_restore_archived(history, number, buf_bytes(saved), saved->len));
    }
}

static void run_night(struct history *history, int night, enum flood flood)
{
    char key[KEY_CAP];
    struct dice dice = {.state = (uint64_t)night};
    for (int job = 0; job < N_JOBS; job++) {
        add(history, name_job(job, key), night);
    }
    for (int i = 0; i < N_FLOOD; i++) {
        add(history, name_flood(flood, &dice, key), 0);
    }
}

START_TEST(a_flood_leaves_the_last_runs_of_other_keys)
{
    struct history history = {0};
    for (int night = 1; night <= N_NIGHTS; night++) {
        run_night(&history, night, _i);
        if (night % 3 == 0) {
            restart(&history, /* loses_pages= */ false);
        }
        expect_jobs(&history, night);
        ck_assert_uint_le(history.archive.n_records, N_MAX / 2);
    }
    history_deinit(&history);
}
END_TEST

/* Here the keys look like those of the jobs, but they come from another program. */
START_TEST(a_busy_program_leaves_the_last_runs_of_others)
{
    struct history history = {0};
    struct dice dice = {.state = 1};
    run_night(&history, 1, ONE_KEY);
    for (int i = 0; i < 10 * N_FLOOD; i++) {
        char key[] = "backup";
        char command[KEY_CAP];
        for (size_t at = 0; at < strlen(key); at++) {
            key[at] = (char)dice_between(&dice, 'a', 'z');
        }
        (void)snprintf(command, sizeof(command), "php import.php --batch %d", i);
        struct history_record record = {
            .key = key, .key_len = strlen(key), .command = command, .command_len = strlen(command)};
        history_add(&history, &record, N_MAX);
    }
    expect_jobs(&history, 1);
    history_deinit(&history);
}
END_TEST

/* That happens if the journal's disk is full. */
START_TEST(new_records_follow_an_archive_without_pages)
{
    struct history history = {0};
    run_night(&history, 1, ONE_KEY);
    restart(&history, /* loses_pages= */ true);
    ck_assert(!history_restore_archived(&history, 1, "\xff", 1));
    run_night(&history, 2, ONE_KEY);
    expect_jobs(&history, 2);
    history_deinit(&history);
}
END_TEST

Suite *test_history_archive_suite(void)
{
    Suite *suite = suite_create("history_archive");
    TCase *tcase = tcase_create("history_archive");
    tcase_add_loop_test(tcase, a_flood_leaves_the_last_runs_of_other_keys, 0, N_FLOODS);
    tcase_add_test(tcase, a_busy_program_leaves_the_last_runs_of_others);
    tcase_add_test(tcase, new_records_follow_an_archive_without_pages);
    suite_add_tcase(suite, tcase);
    return suite;
}
