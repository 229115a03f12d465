/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests very many keys that stay locked for at_least_ms: each of them is kept or refused, and they
 * leave their user enough memory for other locks.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/stat.h>

Suite *test_rests_suite(void);

enum { RESTS_MANY = 10500, RESTS_BURST = 250, RESTS_MEMORY = 2 << 20, RESTS_HOUR_MS = 3600000 };

static char rests_journal[SCRATCH_PATH_CAP];

static void rests_call_burst(struct client *client, const char *method, int first, const char *more)
{
    for (int i = first; i < first + RESTS_BURST; i++) {
        (void)client_ask(client, method, "{'key':'mail/%d'%s}", i, more);
    }
    for (int i = 0; i < RESTS_BURST; i++) {
        ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
    }
}

START_TEST(test_all_are_restored_after_data_loss)
{
    struct client *client = scene_client();
    for (int first = 0; first < RESTS_MANY; first += RESTS_BURST) {
        rests_call_burst(client, "lock", first, ",'at_least_ms':3600000");
        rests_call_burst(client, "unlock", first, "");
    }
    probe_do(scene.probe, "FLUSHALL");
    scene_pace_clock();
    (void)client_lock(client, "other"); /* it is granted when the recovery has ended */
    for (int i = 0; i < RESTS_MANY; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "mail/%d", i);
        ck_assert_msg(probe_has(scene.probe, key), "%s is free", key);
    }
}
END_TEST

static void rests_open_small(void)
{
    char extra[256];
    (void)snprintf(extra, sizeof(extra),
                   "[limits]\nmemory_per_user = %dk\n[log]\nhistory = 0\n[session]\njournal = %s\n",
                   RESTS_MEMORY / 1024, scratch_path(rests_journal, "journal"));
    scene_open_still(scene_open, extra);
}

/* The ways to leave a key locked. The last one asks for all locks before it releases any. */
static const struct rests_way {
    const char *with_lock, *with_unlock;
    bool holds;
} rests_ways[] = {
    {",'at_least_ms':3600000", "", false},
    {"", ",'at_least_ms':3600000", false},
    {",'at_least_ms':3600000", "", true},
};

/* Returns false if the call was refused for the limit. */
static bool rests_call(struct client *client, const char *method, int number, const char *more)
{
    (void)client_ask(client, method, "{'key':'mail/%d'%s}", number, more);
    const json_t *error = json_object_get(client_message(client), "error");
    if (error != NULL) {
        ck_assert_str_eq(member_text(json_object_get(error, "data"), "limit"), "memory_per_user");
    }
    return error == NULL;
}

/* Leaves keys locked until that is refused. Returns their number. */
static int rests_fill(struct client *client, const struct rests_way *way)
{
    int n_rests = 0;
    while (rests_call(client, "lock", n_rests, way->with_lock) &&
           (way->holds || rests_call(client, "unlock", n_rests, way->with_unlock))) {
        n_rests++;
        ck_assert_int_lt(n_rests, RESTS_MEMORY / 512);
    }
    for (int i = 0; way->holds && i < n_rests; i++) {
        ck_assert(rests_call(client, "unlock", i, ""));
    }
    return n_rests;
}

START_TEST(test_they_leave_memory_for_locks)
{
    struct stat st;
    struct client *client = scene_client();
    int n_rests = rests_fill(client, &rests_ways[_i]);
    ck_assert_int_gt(n_rests, 500);
    AWAIT(scene_stat("keys") == n_rests); /* the refused key is free */
    ck_assert_int_eq(stat(rests_journal, &st), 0);
    ck_assert_int_le(st.st_size, RESTS_MEMORY / 2);
    for (int i = 0; i < 400; i++) {
        client_call(client, "lock", "{'key':'row/%d','ttl_ms':36000000}", i);
    }

    scene_pass_ms(RESTS_HOUR_MS + 1000);
    AWAIT(scene_stat("keys") == 400);
    scene_pace_clock();
    ck_assert(rests_call(client, "lock", 0, rests_ways[_i].with_lock));
    ck_assert(rests_call(client, "unlock", 0, rests_ways[_i].with_unlock));
}
END_TEST

/* A lock gets its lifetime with the request, or with a refresh. */
START_TEST(test_lifetimes_leave_memory_for_locks)
{
    const char *lifetime = ",'lifetime_ms':3600000";
    struct client *client = scene_client();
    int n_locks = 0;
    while (rests_call(client, "lock", n_locks, _i == 0 ? lifetime : "") &&
           rests_call(client, "refresh", n_locks, lifetime)) {
        n_locks++;
    }
    client_close(client);
    AWAIT(scene_stat("leases_held") == 0);
    ck_assert(probe_has(scene.probe, "mail/0"));
    client = scene_client();
    for (int i = 0; i < 400; i++) {
        client_call(client, "lock", "{'key':'row/%d'}", i);
    }
}
END_TEST

/* The other user pays for a key only while it asks for that key. */
START_TEST(test_they_stay_with_their_user)
{
    skip_unless_root();
    struct client *owner = scene_client_as(OTHER_USER), *other = scene_client_as(THIRD_USER);
    int n_rests = rests_fill(owner, &rests_ways[0]);
    for (int i = 0; i < n_rests; i++) {
        client_expect_error(other, client_ask(other, "try_lock", "{'key':'mail/%d'}", i), 1,
                            "held");
    }
    const json_t *users = json_object_get(client_call(other, "stats", "{'users':true}"), "users");
    ck_assert_int_lt(member_int(json_array_get(users, 0), "memory"), RESTS_MEMORY / 16);
    ck_assert(!rests_call(owner, "lock", n_rests, rests_ways[0].with_lock));
}
END_TEST

Suite *test_rests_suite(void)
{
    Suite *suite = suite_create("system: rests");
    TCase *tcase = scene_case(suite, "many", scene_open_still_default);
    tcase_add_test(tcase, test_all_are_restored_after_data_loss);
    tcase = scene_case(suite, "little memory", rests_open_small);
    tcase_add_loop_test(tcase, test_they_leave_memory_for_locks, 0, 3);
    tcase_add_loop_test(tcase, test_lifetimes_leave_memory_for_locks, 0, 2);
    tcase_add_test(tcase, test_they_stay_with_their_user);
    return suite;
}
