/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a restart from an old snapshot is detected although the server reports the same
 * replication id or the same run id as before. Some servers that speak Redis's protocol have a
 * constant one.
 *
 * Redis changes both ids when it restarts. So the test writes one of the new ids into the stored
 * history, and the roll call finds that id unchanged.
 */

#include "tests/lib/fixtures/fleet.h"

Suite *test_server_identity_suite(void);

static const struct {
    const char *name; /* in the reply to INFO */
    int word;         /* its place in the history key, from 1 */
} ids[] = {{"master_replid", 3}, {"run_id", 4}};

static void store_present_id(const char *name, int word)
{
    static const char script[] =
        "local words = {} "
        "for word in string.gmatch(redis.call('GET', KEYS[1]), '%S+') do "
        "  table.insert(words, word) "
        "end "
        "assert(#words[tonumber(ARGV[2])] == 40, 'no id at this place') "
        "words[tonumber(ARGV[2])] = string.match(redis.call('INFO'), ARGV[1] .. ':(%x+)') "
        "return redis.call('SET', KEYS[1], table.concat(words, ' '))";
    probe_do(fleet.probe, "EVAL %s 1 rlockd:history %s %d", script, name, word);
}

START_TEST(test_one_id_is_constant)
{
    struct host *rival = fleet_add_host(""), *holder = fleet_add_host("");
    probe_do(fleet.probe, "SAVE");
    (void)client_lock(holder->client, "k");
    host_cut_off(rival);
    host_cut_off(holder);
    fleet_restart_master();
    ck_assert(!probe_has(fleet.probe, "k"));
    store_present_id(ids[_i].name, ids[_i].word);

    host_reconnect(rival);
    host_reconnect(holder);
    host_await_open(rival, 0);
    host_expect_refused(rival, "k");
    host_expect_holding(holder, "k");
}
END_TEST

Suite *test_server_identity_suite(void)
{
    Suite *suite = suite_create("server identity");
    TCase *tcase = fleet_case(suite, "server identity", fleet_open);
    tcase_add_loop_test(tcase, test_one_id_is_constant, 0, sizeof(ids) / sizeof(ids[0]));
    return suite;
}
