/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a job's run and its result are remembered when hosts, Redis or its table fail.
 */

#include "tests/lib/fixtures/calendar.h"

Suite *test_job_memory_suite(void);

static const struct calendar_plot losses[] = {
    {"a host that has skipped restores the run",
     "hosts: 3; a runs; b skips; a reboots; redis loses its data; c skips; each skips; c shows ok;"
     "at 2 03:00; c runs"},
    {"the runner and Redis lose power together",
     "hosts: 2; once per 4h on success; a runs; b skips; a loses power; redis loses its data;"
     "a returns; a skips; at 1 04:00; a runs"},
    {"the memory survives each kind of restart",
     "hosts: 3; a runs; b skips; a reboots; b restarts; b crashes; b is replaced;"
     "redis loses its data; c skips"},
    {"the memory is passed on from host to host",
     "hosts: 3; a runs; b skips; a reboots; redis loses its data; c skips; b reboots;"
     "redis loses its data; a skips"},
    {"the memory is restored by a daemon that was down",
     "hosts: 3; a runs; b skips; a reboots; b loses its daemon; redis loses its data; c starts;"
     "after 20s; b returns; c skips"},
    {"a start waits through the loss",
     "hosts: 3; a runs; b skips; a reboots; at 1 04:00; b is cut off; redis stops; c starts;"
     "after 5s; redis loses its data; after 10s; b reconnects; c skips"},
    {"Redis returns to yesterday's snapshot",
     "hosts: 3; c runs; redis saves a snapshot; at 2 03:00; a runs; b skips; a reboots;"
     "redis loses its data; c skips"},
    {"a flush allows no rerun",
     "hosts: 3; a runs; b skips; a reboots; redis is flushed; c skips; each skips"},
    {"no run begins beside that of a host that is cut off",
     "hosts: 2; a begins; b skips; a is cut off; redis loses its data; b skips"},
};

static const struct calendar_plot results[] = {
    {"a host that has skipped during the run learns of its failure",
     "hosts: 2; b runs; at 2 03:00; a begins; b skips; after 20s; a ends with 3; after 1m;"
     "a reboots; redis loses its data; b shows failed"},
    {"and of its success",
     "hosts: 2; once per 1d on success; a begins; b skips; after 20s; a ends with 0; after 1m;"
     "a reboots; redis loses its data; b shows ok; each skips"},
    {"also if its daemon has restarted meanwhile",
     "hosts: 2; a begins; b skips; b restarts; a ends with 3; after 1m; a reboots;"
     "redis loses its data; b shows failed"},
    {"a run whose host is lost with the data is unfinished",
     "hosts: 2; b runs; at 2 03:00; a begins; b skips; a loses power; redis loses its data;"
     "after 3m; b shows unfinished; b skips"},
    {"a remembered run does not replace its result",
     "hosts: 2; a begins; b skips; b is cut off; a ends with 0; redis loses its data;"
     "b reconnects; each shows ok"},
    {"a remembered failure does not replace a later success",
     "hosts: 2; a fails; b skips; at 2 03:00; a runs; redis loses its data; each shows ok"},
    {"a forgotten job does not return from memory",
     "hosts: 3; a fails; b skips; c forgets; redis loses its data; each shows nothing"},
};

static const struct calendar_plot large_fleets[] = {
    {"the witnesses restore all runs within the recovery",
     "hosts: 12; a runs; a runs other jobs: 100; b skips; b skips other jobs: 100; after 20s;"
     "a reboots; at 1 04:00; redis loses its data; c skips other jobs: 100; c skips"},
    {"one of two witnesses is enough",
     "hosts: 12; a runs; each skips; after 20s; a reboots; b reboots; redis loses its data;"
     "a skips"},
    {"a pause and a resume are restored within the recovery",
     "hosts: 12; a runs; at 2 03:00; b pauses; c skips; b reboots; redis loses its data; d skips;"
     "e resumes; redis loses its data; f runs"},
};

static const struct calendar_plot full_tables[] = {
    {"a job without a record runs once, and no pause is displaced",
     "hosts: 2; a runs; b pauses; at 1 03:10; a runs other jobs: 900;"
     "key: extra; a runs; b skips; b shows nothing; at 2 03:00; b runs; a skips;"
     "key: monitored; overdue after 2d; a runs; b shows ok;"
     "key: job; overdue after 0s; each reboots; each skips; b shows paused"},
};

static const struct calendar_plot clusters[] = {
    {"memory decides without the records",
     "hosts: 2; a runs; b skips; the master of the records dies; the key is deleted; b skips;"
     "the key is free; at 2 03:00; b runs; a skips"},
    {"a remembered pause holds, and a start continues with the master",
     "hosts: 2; a runs; at 2 03:00; a pauses; b skips; the master of the records hangs; b skips;"
     "the master of the records continues; a resumes; the master of the records hangs; b starts;"
     "after 20s; b waits; the master of the records continues; b runs"},
};

Suite *test_job_memory_suite(void)
{
    Suite *suite = suite_create("job_memory");
    CALENDAR_CASE(suite, "losses", fleet_open, losses);
    CALENDAR_CASE(suite, "results", fleet_open, results);
    CALENDAR_CASE(suite, "large fleets", fleet_open, large_fleets);
    CALENDAR_CASE(suite, "full tables", fleet_open, full_tables);
    CALENDAR_CASE(suite, "clusters", fleet_open_with_cluster, clusters);
    return suite;
}
