/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that an administrator's rerun, pause and resume hold against the older memories of hosts.
 */

#include "tests/lib/fixtures/calendar.h"

Suite *test_job_admin_suite(void);

static const struct calendar_plot reruns[] = {
    {"each end-cooldown allows one rerun",
     "hosts: 3; a fails; b skips; c ends the cooldown; b fails; each skips; a ends the cooldown;"
     "a runs; the key is deleted; each skips"},
    {"the rerun survives a data loss",
     "hosts: 3; a fails; b skips; c ends the cooldown; c crashes; redis loses its data; b runs;"
     "each skips"},
    {"the rerun survives a snapshot with the run",
     "hosts: 2; a fails; a reboots; the key is deleted; redis saves a snapshot; b ends the "
     "cooldown;"
     "redis loses its data; a runs; b skips"},
    {"an old end-cooldown does not allow a second rerun",
     "hosts: 3; a fails; c ends the cooldown; a runs; b skips; a reboots; redis loses its data;"
     "c skips"},
    {"the run is cleared although its key is lost",
     "hosts: 2; a runs; b skips; a reboots; redis loses its data; a skips; a ends the cooldown;"
     "b runs; a skips"},
    {"the run is cleared for a host in another zone",
     "hosts: 1; b joins in PST8; at 1 20:00; a fails; at 2 04:00; b skips; b ends the cooldown;"
     "b runs"},
    {"force-unlock allows the rerun of an unfinished run",
     "hosts: 2; a begins; b skips; a loses power; b forces the key; b runs; a returns; a skips"},
    {"force-unlock clears a run that its host has not yet recorded",
     "hosts: 2; a gets the key but not the record; a gets its replies; a begins; a is cut off;"
     "a loses its client; b forces the key; a reconnects; b runs"},
    {"an ended cooldown does not return during the rerun",
     "hosts: 2; a fails; a is cut off; b ends the cooldown; a reconnects; b begins; after 15s;"
     "b is cut off; redis loses its data; after 3s; b reconnects; after 1m; b ends with 0"},
};

static const struct calendar_plot pauses[] = {
    {"forbidden starts leave no trace",
     "hosts: 2; a runs; b pauses; at 2 03:00; each skips; the key is free; a shows paused;"
     "a has locks in its history: 1; b has locks in its history: 0; a resumes; b runs; a skips"},
    {"a resume does not repeat the period's run",
     "hosts: 2; a runs; b pauses; b resumes; the key is deleted; each skips; a shows ok;"
     "b has locks in its history: 0"},
    {"a run in progress ends normally",
     "hosts: 2; a begins; b pauses; b shows running; after 1m; a ends with 0; b shows paused;"
     "at 2 03:00; a skips"},
    {"a pause also stops a rerun and a test by hand",
     "hosts: 2; a fails; a pauses; b ends the cooldown; b skips; b cannot test by hand;"
     "b shows failed; b resumes; a runs"},
    {"a paused job becomes overdue",
     "hosts: 1; overdue after 30h; a runs; a pauses; at 2 03:00; a skips; at 2 10:00;"
     "a shows overdue"},
    {"the administrator's host restores the pause after each kind of restart",
     "hosts: 2; a runs; b pauses; a reboots; b restarts; b crashes; b is replaced; at 2 03:00;"
     "redis loses its data; a skips"},
    {"a host that has skipped restores the pause",
     "hosts: 3; a runs; b pauses; at 2 03:00; c skips; a reboots; b reboots; redis loses its data;"
     "a skips; b shows paused"},
    {"a remembered pause does not undo the resume",
     "hosts: 3; a runs; b pauses; at 2 03:00; a skips; a is cut off; c resumes;"
     "redis loses its data; a reconnects; a runs"},
    {"a host that has skipped learns of the resume",
     "hosts: 2; a runs; b pauses; at 2 03:00; a skips; a restarts; b resumes; after 70s; b reboots;"
     "redis loses its data; b runs"},
    {"a remembered resume does not undo the next pause",
     "hosts: 3; a runs; a pauses; b resumes; c pauses; c pauses; at 2 03:00; redis loses its data;"
     "each skips; a resumes; a resumes; b runs"},
    {"a pause outlasts the gap of a quarterly job",
     "hosts: 2; a runs; a pauses; at 95 03:00; b skips"},
    {"a host that has not started the job in the pause restores it",
     "hosts: 2; a runs; b pauses; after 1s; b reboots; redis loses its data; at 2 03:00; a skips"},
    {"a paused job is not forgotten",
     "hosts: 3; a runs; b pauses; after 1s; c reboots; a forgets; c forgets; b shows paused;"
     "at 2 03:00; c skips; a resumes; c runs"},
    {"a job that was forgotten before can be paused",
     "hosts: 2; a runs; a forgets; at 2 03:00; a runs; after 1m; b pauses; the clocks move by 90s;"
     "at 3 03:00; a skips; b skips"},
    {"a pause that has failed for a forgotten job has no effect later",
     "hosts: 2; a runs; after 1s; b forgets; a fails to pause; b fails to pause; at 2 03:00; a "
     "runs"},
    {"forgetting the job does not let a waiting start through",
     "hosts: 2; b runs; b pauses; after 1s; a reboots; at 2 03:00;"
     "a gets the key but not the record; a sends forget; a gets its replies; a skips"},
};

Suite *test_job_admin_suite(void)
{
    Suite *suite = suite_create("job_admin");
    CALENDAR_CASE(suite, "reruns", fleet_open, reruns);
    CALENDAR_CASE(suite, "pauses", fleet_open, pauses);
    return suite;
}
