/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of each option of [lease] and [lock]. See effect.h.
 */

#include "tests/lib/fixtures/effect.h"

#include <stdio.h>

Suite *test_options_locks_suite(void);

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, DAY_MS = 24 * HOUR_MS };

#define LONG_LEASES "[lease]\nttl = 24h"

/* --- [lease] ---------------------------------------------------------------------------------- */

static bool key_expires_within_two_hours(void)
{
    (void)client_lock(scene_client(), effect_key());
    return probe_ttl_ms(scene.probe, effect_key()) <= 2 * HOUR_MS;
}

static bool is_renewed_within_a_tenth(void)
{
    struct client *client = scene_client();
    (void)client_lock(client, effect_key());
    scene_pass_ms(DAY_MS / 10);
    return EFFECT_HAPPENS(probe_ttl_ms(scene.probe, effect_key()) > DAY_MS - HOUR_MS);
}

static bool ends_a_fifth_early(void)
{
    const json_t *grant = client_call(scene_client(), "lock", "{'key':'%s'}", effect_key());
    ck_assert_int_eq(member_int(grant, "ttl_ms"), DAY_MS);
    return member_int(grant, "valid_until_ms") <= scene_now_ms() + DAY_MS - DAY_MS / 5;
}

static bool key_has_prefix(void)
{
    (void)client_lock(scene_client(), effect_key());
    return probe_do(scene.probe, "EXISTS one/%s", effect_key()) == 1;
}

static bool doctor_names_prefix(void)
{
    AWAIT(effect_stat("redis_up") == 1);
    const json_t *doctor = client_query(scene_client(), "doctor");
    return member_is(json_object_get(doctor, "server"), "prefix", "one/");
}

static bool key_lingers(void)
{
    struct client *client = scene_client();
    (void)client_lock(client, effect_key());
    (void)client_call(client, "unlock", "{'key':'%s'}", effect_key());
    return probe_has(scene.probe, effect_key());
}

/* --- what a second host sees ------------------------------------------------------------------ */

static struct rlockd *neighbour;

static void start_neighbour(void)
{
    neighbour = effect_start_neighbour("timeout = 1m\n[lease]\nprefix = one/\n");
}

static struct client *lock_beside_neighbour(void)
{
    struct client *client = client_open(neighbour->socket_path);
    (void)client_call(scene_client(), "lock", "{'key':'%s','note':'busy'}", effect_key());
    AWAIT(client_stat(client, "redis_up") == 1 && probe_n_listening(scene.probe) == 2);
    return client;
}

static bool neighbour_sees(const char *member)
{
    struct client *client = lock_beside_neighbour();
    return EFFECT_HAPPENS(json_object_get(json_object_get(client_call(client, "inspect",
                                                                      "{'key':'%s'}", effect_key()),
                                                          "elsewhere"),
                                          member) != NULL);
}

static bool neighbour_sees_user(void)
{
    return neighbour_sees("user");
}

static bool neighbour_sees_note(void)
{
    return neighbour_sees("note");
}

/* `doctor` has a name for the locks, unless Redis is too slow to reply. */
static const json_t *ask_for_data(struct client *client)
{
    return json_object_get(json_object_get(client_query(client, "doctor"), "redis"), "data");
}

static bool neighbour_has_same_data(void)
{
    struct client *theirs = lock_beside_neighbour(), *ours = scene_client();
    return EFFECT_HAPPENS(json_equal(ask_for_data(ours), ask_for_data(theirs)));
}

/* --- [lock] ----------------------------------------------------------------------------------- */

static bool wait_ends_within_an_hour(void)
{
    struct client *waiter = scene_client();
    (void)client_lock(scene_client(), effect_key());
    (void)client_ask(waiter, "lock", "{'key':'%s'}", effect_key());
    ck_assert(!effect_has_message(waiter));
    scene_pass_ms(HOUR_MS);
    return effect_has_message(waiter);
}

/* Returns a client whose first attempt has found the key of a program without rlockd. */
static struct client *wait_for_foreign_key(void)
{
    struct client *waiter = scene_client();
    int64_t n_held = effect_stat("attempts_held");
    (void)probe_do(scene.probe, "SET %s foreign PX %d", effect_key(), DAY_MS);
    (void)client_ask(waiter, "lock", "{'key':'%s'}", effect_key());
    AWAIT(effect_stat("attempts_held") > n_held);
    return waiter;
}

/* A single attempt could have another cause, such as a new subscription to the other hosts. */
static bool retries_every_ten_minutes(void)
{
    bool has_retried = true;
    (void)wait_for_foreign_key();
    for (int i = 0; i < 4 && has_retried; i++) {
        int64_t n_answers = effect_stat("attempts_held");
        scene_pass_ms(10 * MINUTE_MS);
        has_retried = EFFECT_HAPPENS(effect_stat("attempts_held") > n_answers);
    }
    return has_retried;
}

static bool gives_up_after_one_attempt(void)
{
    return effect_gets_reply(wait_for_foreign_key());
}

/* The daemon handles its deadlines before the unlock, so a notice precedes the reply. */
static bool is_lost_after_half_an_hour(void)
{
    struct client *client = scene_client();
    (void)client_lock(client, effect_key());
    scene_pass_ms(30 * MINUTE_MS);
    (void)client_ask(client, "unlock", "{'key':'never held'}");
    const json_t *message = client_message(client);
    if (!member_is(message, "method", "lost")) {
        return false;
    }
    ck_assert_str_eq(member_text(json_object_get(message, "params"), "reason"), "max_hold");
    return true;
}

static bool stays_locked_after_a_crash(void)
{
    struct client *holder = scene_client(), *client = scene_client();
    (void)client_lock(holder, effect_key());
    int64_t n_abandoned = effect_stat("abandoned");
    client_close(holder);
    AWAIT(effect_stat("abandoned") > n_abandoned);
    (void)client_ask(client, "try_lock", "{'key':'%s'}", effect_key());
    return strcmp(effect_read_reason(client), "held") == 0;
}

static const struct effect_row rows[] = {
    {"lease.ttl", "1h", "3h", .is_there = key_expires_within_two_hours},
    {"lease.renew_fraction", "20", "2", is_renewed_within_a_tenth, .base = LONG_LEASES},
    {"lease.drift", "20%", "2%", ends_a_fifth_early, .base = LONG_LEASES},
    {"lease.prefix", "one/", "other/", .is_there = key_has_prefix},
    {"lease.prefix", "one/", "other/", .is_there = doctor_names_prefix},
    {"lease.prefix", "one/", "other/", neighbour_sees_user, .prepare = start_neighbour},
    {"lease.prefix", "one/", "other/", neighbour_has_same_data, .prepare = start_neighbour},
    {"lease.linger", "1h", "0", key_lingers, .base = LONG_LEASES},
    {"lease.describe", "holder", "no", neighbour_sees_user, "[lease]\nprefix = one/",
     .prepare = start_neighbour},
    {"lease.describe", "yes", "holder", neighbour_sees_note, "[lease]\nprefix = one/",
     .prepare = start_neighbour},
    {"lock.wait", "30m", "2h", wait_ends_within_an_hour, .base = LONG_LEASES},
    {"lock.retry_interval", "5m", "1h", retries_every_ten_minutes, .base = LONG_LEASES},
    {"lock.retry_max", "0", "1000000", .is_there = gives_up_after_one_attempt},
    {"lock.max_hold", "30m", "2h", is_lost_after_half_an_hour, .base = LONG_LEASES},
    {"lock.rest_after_loss", "1h", "0", .is_there = stays_locked_after_a_crash},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
}
END_TEST

Suite *test_options_locks_suite(void)
{
    Suite *suite = suite_create("system: options locks");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
