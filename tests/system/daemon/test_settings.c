/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that each option for locks and limits reaches the part of the daemon that it is for. A
 * daemon runs with other values than the defaults.
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_settings_suite(void);

enum { SETTINGS_KEYS = 10 };

static void settings_open(const char *extra)
{
    (void)extra;
    scene_open("timeout = 6s\n"
               "[lease]\nttl = 7s\ndrift = 20%\n"
               "[lock]\nwait = 1h\nretry_interval = 90ms\nretry_max = 1000\nmax_hold = 30m\n"
               "[limits]\nconnections = 101\nconnections_per_user = 102\n"
               "held_per_connection = 103\nwaiting_per_connection = 104\nlocks_per_user = 105\n"
               "attempts_per_user = 1\nline = 2k\noutput_buffer = 65k\nmemory_per_user = 3m\n");
}

static void settings_open_with_clock(void)
{
    scene_open_still(settings_open, "");
}

static const struct {
    const char *group, *name;
    int64_t value;
} settings_told[] = {
    {"defaults", "attempt_timeout_ms", 6000}, {"defaults", "ttl_ms", 7000},
    {"defaults", "wait_ms", 3600000},         {"defaults", "retry_interval_ms", 90},
    {"defaults", "retry_max", 1000},          {"defaults", "max_hold_ms", 1800000},
    {"limits", "connections", 101},           {"limits", "connections_per_user", 102},
    {"limits", "held_per_connection", 103},   {"limits", "waiting_per_connection", 104},
    {"limits", "locks_per_user", 105},        {"limits", "line", 2048},
    {"limits", "output_buffer", 65 * 1024},   {"limits", "memory_per_user", 3 * 1024 * 1024},
};

START_TEST(test_hello_tells_them)
{
    const json_t *hello = client_query(scene_client(), "hello");
    for (size_t i = 0; i < sizeof(settings_told) / sizeof(settings_told[0]); i++) {
        const json_t *group = json_object_get(hello, settings_told[i].group);
        int64_t value = member_int(group, settings_told[i].name);
        ck_assert_msg(value == settings_told[i].value, "%s is %lld", settings_told[i].name,
                      (long long)value);
    }
}
END_TEST

/* The daemon guarantees the lock for a fifth less than Redis keeps it. */
START_TEST(test_drift)
{
    const json_t *grant = client_call(scene_client(), "lock", "{'key':'k'}");
    ck_assert_int_eq(member_int(grant, "ttl_ms"), 7000);
    ck_assert_int_le(member_int(grant, "valid_until_ms"), scene_now_ms() + 5600);
}
END_TEST

START_TEST(test_max_hold)
{
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'key':'k','ttl_ms':86400000}");
    scene_pass_ms(1800000);
    ck_assert_str_eq(member_text(client_expect_notice(client, "lost"), "reason"), "max_hold");
}
END_TEST

/* There is one attempt a second for ten keys of other programs, so each key is tried again after
 * ten seconds. */
START_TEST(test_attempts_per_user)
{
    struct client *client = scene_client();
    char key[] = "k0";
    for (int i = 0; i < SETTINGS_KEYS; i++, key[1]++) {
        probe_do(scene.probe, "SET %s other PX 86400000", key);
        (void)client_ask_lock(client, key);
    }
    AWAIT(client_stat(client, "attempts_held") == SETTINGS_KEYS);
    scene_pass_ms(5000);
    client_expect_nothing(client);
    ck_assert_int_lt(client_stat(client, "attempts"), 2 * SETTINGS_KEYS);
    scene_pass_ms(5000);
    AWAIT(client_stat(client, "attempts") >= 2 * SETTINGS_KEYS);
}
END_TEST

Suite *test_settings_suite(void)
{
    Suite *suite = suite_create("system: settings");
    TCase *tcase = scene_case(suite, "settings", settings_open_with_clock);
    tcase_add_test(tcase, test_hello_tells_them);
    tcase_add_test(tcase, test_drift);
    tcase_add_test(tcase, test_max_hold);
    tcase_add_test(tcase, test_attempts_per_user);
    return suite;
}
