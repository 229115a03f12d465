/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the simulator as a test: a short, fixed list of worlds. It also checks that the same seed
 * gives the same trace.
 */

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

Suite *test_sim_suite(void);

/* Runs the simulator with these arguments, expects success, and returns its output, to be freed. */
static char *run_sim(const char *args)
{
    const char *build = getenv("RLOCK_BUILD");
    char line[256], *said = NULL;
    size_t said_len = 0;
    snprintf(line, sizeof(line), "%s/sim %s 2>&1", build != NULL ? build : "build", args);
    FILE *pipe = popen(line, "r");
    ck_assert_ptr_nonnull(pipe);
    if (getdelim(&said, &said_len, '\0', pipe) < 0) {
        ck_abort_msg("%s prints nothing", line);
    }
    if (pclose(pipe) != 0) {
        fputs(said, stdout); /* a trace is too long for the message of a test */
        fflush(stdout);
        ck_abort_msg("%s has failed: see above", line);
    }
    return said;
}

/* Together, these worlds have every fault, trouble, outage and server variant of plan.h. */
static const char *const worlds[] = {
    "-s 3000000000000001",  /* exclusive locks */
    "-s 3000000000000005",  /* FLUSHALL; Redis is away */
    "-s 3000000000000006",  /* a cluster loses its data; named sessions */
    "-s 3000000000000007",  /* the clock of Redis steps back, among all ordinary faults */
    "-s 3000000000000008",  /* semaphores of named sessions */
    "-s 3000000000000018",  /* shared locks and semaphores in a cluster that fails over */
    "-s 3000000000000030",  /* a host is cloned */
    "-s 3000000000000033",  /* all ordinary faults; daemons are replaced in place */
    "-s 3000000000000034",  /* data loss with Sentinels; semaphores */
    "-s 3000000000000041",  /* slots move; one host is away, and one dies */
    "-s 3000000000000050",  /* early replies to unlocks */
    "-s 3000000000000108",  /* the clock of Redis steps forward */
    "-s 3000000000000111",  /* failovers; another program locks with a hash */
    "-s 3000000000000119",  /* a partition; a host reboots; shards behind one address */
    "-s 3000000000000124",  /* forced unlocks; another program locks with SET NX */
    "-s 3000000000000127",  /* scripts can access only their declared keys */
    "-s 3000000000000129",  /* scripts cannot call INFO */
    "-s 3000000000000169",  /* two data losses; a silent replica; a constant replication id */
    "-s 3000000000000206",  /* the clock of Redis runs fast */
    "-s 3000000000000237",  /* hosts take turns after a data loss */
    "-s 4000000000000004",  /* sessions end in slices */
    "-s 5000000000000035",  /* new keys, whose releases leave together */
    "-s 20000000000000045", /* scheduled jobs */
    "-s 20000000000000052", /* scheduled jobs with short periods */
    "-s 57991770000000319", /* a killed daemon keeps its place in a slow queue */
    "-s 91799500000000333", /* a cluster whose slots move evicts any keys */
};

START_TEST(a_world_has_no_finding)
{
    free(run_sim(worlds[_i]));
}
END_TEST

START_TEST(windows_narrow_during_the_faults)
{
    char *summary = run_sim("-s 6000000000000034");
    ck_assert_ptr_nonnull(strstr(summary, "windows narrowed during the faults, in 1 worlds"));
    free(summary);
}
END_TEST

START_TEST(jobs_wait_out_outages)
{
    char *summary = run_sim("-s 20000000000000341");
    const char *line = strstr(summary, "\njobs: ");
    int n_late = 0;
    ck_assert_ptr_nonnull(line);
    ck_assert_int_eq(sscanf(line, " jobs: %d waited out an outage", &n_late), 1);
    ck_assert_int_gt(n_late, 0);
    free(summary);
}
END_TEST

START_TEST(starts_of_jobs_are_forbidden)
{
    char *summary = run_sim("-s 57995306750000008");
    const char *line = strstr(summary, "\njobs: ");
    int n_forbidden = 0;
    ck_assert_ptr_nonnull(line);
    ck_assert_int_eq(sscanf(line, " jobs: %*d waited out an outage, and %d", &n_forbidden), 1);
    ck_assert_int_gt(n_forbidden, 0);
    free(summary);
}
END_TEST

/* Worlds that are aimed at the recovery. */
static const char *const ordeals[] = {
    "-s 90000000000000009", /* semaphores */
    "-s 90000000000000003", /* exclusive locks, with ttls that widen the window */
    "-s 90000000000000008", /* scheduled jobs */
    "-s 90000000000000016", /* shared locks; failovers */
    "-s 90000000000003006", /* a cluster whose slots move */
    "-s 90000000000003014", /* a cluster whose slots stay */
    "-s 91799500000000000", /* Redis evicts keys that expire */
};

START_TEST(holders_live_through_a_data_loss_and_are_judged)
{
    char *summary = run_sim(ordeals[_i]);
    const char *line = strstr(summary, "\ndata loss: ");
    int n_tried = 0, n_living = 0, n_judged = 0;
    ck_assert_ptr_nonnull(line);
    ck_assert_int_eq(sscanf(line, " data loss: %d holders met one, %d lived through it, and %d",
                            &n_tried, &n_living, &n_judged),
                     3);
    ck_assert(n_tried >= n_living && n_living >= n_judged && n_judged > 0);
    free(summary);
}
END_TEST

/* Byte for byte, in worlds with much trouble and with little. */
START_TEST(one_seed_is_one_trace)
{
    for (int seed = 1; seed <= 5; seed++) {
        char args[64];
        snprintf(args, sizeof(args), "-v -t 20 -s %d", seed);
        char *first = run_sim(args), *second = run_sim(args);
        ck_assert_uint_gt(strlen(first), 10000);
        ck_assert(strcmp(first, second) == 0);
        free(first);
        free(second);
    }
}
END_TEST

/* A world does not depend on those that were simulated before it in the same process. */
START_TEST(a_world_begins_anew)
{
    char *alone = run_sim("-v -t 20 -s 8");
    char *later = run_sim("-v -t 20 -s 6 -n 3");
    size_t alone_len = strlen(alone), later_len = strlen(later);
    ck_assert_uint_gt(later_len, alone_len);
    ck_assert_str_eq(later + later_len - alone_len, alone);
    free(alone);
    free(later);
}
END_TEST

Suite *test_sim_suite(void)
{
    Suite *suite = suite_create("sim");
    TCase *tcase = tcase_create("worlds");
    tcase_add_loop_test(tcase, a_world_has_no_finding, 0, sizeof(worlds) / sizeof(worlds[0]));
    tcase_add_test(tcase, windows_narrow_during_the_faults);
    tcase_add_test(tcase, jobs_wait_out_outages);
    tcase_add_test(tcase, starts_of_jobs_are_forbidden);
    tcase_add_loop_test(tcase, holders_live_through_a_data_loss_and_are_judged, 0,
                        sizeof(ordeals) / sizeof(ordeals[0]));
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("repetition");
    tcase_add_test(tcase, one_seed_is_one_trace);
    tcase_add_test(tcase, a_world_begins_anew);
    suite_add_tcase(suite, tcase);
    return suite;
}
