/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `hello` reports the configured defaults and limits. test_options_*.c tests their
 * effects.
 */

#include "tests/lib/fixtures/scene.h"

Suite *test_settings_suite(void);

static void settings_open(void)
{
    scene_open("timeout = 6s\n"
               "[lease]\nttl = 7s\n"
               "[lock]\nwait = 1h\nretry_interval = 90ms\nretry_max = 1000\nmax_hold = 30m\n"
               "[limits]\nconnections = 101\nconnections_per_user = 102\n"
               "held_per_connection = 103\nwaiting_per_connection = 104\nlocks_per_user = 105\n"
               "line = 2k\noutput_buffer = 65k\nmemory_per_user = 3m\n");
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

Suite *test_settings_suite(void)
{
    Suite *suite = suite_create("system: settings");
    TCase *tcase = scene_case(suite, "settings", settings_open);
    tcase_add_test(tcase, test_hello_tells_them);
    return suite;
}
