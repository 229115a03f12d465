/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the protection against data loss adds no command to a lock, a renewal or an unlock
 * with the default ttl.
 */

#include "tests/lib/fixtures/fleet.h"

#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>

Suite *test_command_counts_suite(void);

enum { N_ROUNDS = 20 };

static const struct {
    const char *method;
    int n_commands_max; /* the call of the script, and the commands that the script runs */
} steps[] = {{"lock", 7}, {"refresh", 3}, {"unlock", 4}};

/* The number of commands that Redis has run, including those of scripts. */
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

/* A periodic roll call can fall into any round, so the test demands only that most rounds stay
 * within the limit. */
static void expect_counts(struct host *host)
{
    enum { N_STEPS = sizeof(steps) / sizeof(steps[0]) };
    int n_above_limit[N_STEPS] = {0};
    fleet_pass_ms(2000); /* roll calls are frequent just after the first recovery */
    int64_t n_before = count_commands();
    for (int round = 0; round < N_ROUNDS; round++) {
        for (int i = 0; i < N_STEPS; i++) {
            fleet_skip_ms(5); /* a renewal that does not extend the lease takes more commands */
            client_call(host->client, steps[i].method, "{'key':'%d'}", round);
            int64_t n_after = count_commands();
            int64_t n_commands = n_after - n_before - 1; /* without the previous INFO */
            ck_assert_int_gt(n_commands, 0);
            n_above_limit[i] += n_commands > steps[i].n_commands_max;
            n_before = n_after;
        }
    }
    for (int i = 0; i < N_STEPS; i++) {
        ck_assert_msg(n_above_limit[i] < N_ROUNDS / 4, "%s took more than %d commands in %d rounds",
                      steps[i].method, steps[i].n_commands_max, n_above_limit[i]);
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
