/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the protection against data loss adds no command to a lock, a renewal or an unlock
 * with the default ttl. The limits are the counts of version 0.2.0.
 */

#include "tests/lib/fleet.h"

#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>

Suite *test_command_counts_suite(void);

/* Counts are divided by this number and rounded down, which leaves out occasional roll calls. */
enum { N_KEYS = 200 };

static const struct {
    const char *method;
    int n_commands_max; /* the call of the script, and the commands that the script runs */
} steps[] = {{"lock", 7}, {"refresh", 3}, {"unlock", 4}};

/* The number of commands since CONFIG RESETSTAT, including those of scripts. */
static int64_t count_commands(void)
{
    static const char label[] = ":calls=";
    redisReply *reply = redisCommand(fleet.probe, "INFO commandstats");
    int64_t n_commands = 0;
    ck_assert_ptr_nonnull(reply);
    for (const char *at = strstr(reply->str, label); at != NULL; at = strstr(at + 1, label)) {
        n_commands += strtoll(at + strlen(label), NULL, 10);
    }
    freeReplyObject(reply);
    return n_commands;
}

static void expect_counts(struct host *host)
{
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        probe_do(fleet.probe, "CONFIG RESETSTAT");
        for (int key = 0; key < N_KEYS; key++) {
            client_call(host->client, steps[i].method, "{'key':'%d'}", key);
        }
        ck_assert_int_eq(probe_script_calls(fleet.probe) / N_KEYS, 1);
        int64_t n_commands = count_commands() / N_KEYS;
        ck_assert_msg(n_commands <= steps[i].n_commands_max, "%s takes %lld commands",
                      steps[i].method, (long long)n_commands);
    }
}

START_TEST(test_default_locks)
{
    expect_counts(fleet_add_host(""));
}
END_TEST

/* The daemon has a connection for confirmations then, and must not use it for other leases. */
START_TEST(test_default_locks_beside_a_long_lease)
{
    struct host *host = fleet_add_host("");
    client_call(host->client, "lock", "{'key':'long','ttl_ms':3600000}");
    expect_counts(host);
}
END_TEST

Suite *test_command_counts_suite(void)
{
    Suite *suite = suite_create("command counts");
    TCase *tcase = fleet_case(suite, "without a replica", fleet_open);
    tcase_add_test(tcase, test_default_locks);
    tcase = fleet_case(suite, "with a replica", fleet_open_with_replica);
    tcase_add_test(tcase, test_default_locks);
    tcase_add_test(tcase, test_default_locks_beside_a_long_lease);
    return suite;
}
