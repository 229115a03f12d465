/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests in which periods a job runs: across time zones, after a change of its period, and beside
 * runs that have no period.
 */

#include "tests/lib/fixtures/calendar.h"

Suite *test_job_periods_suite(void);

/* The clocks go forward on day 3 at 01:00 UTC, and back on day 5. */
#define SHORT_SUMMER "CET-1CEST,J34,J36/3"

static const struct calendar_plot zones[] = {
    {"the run lies in the day of a later start",
     "hosts: 1; b joins in PST8;"
     "at 1 20:00; a runs; at 2 04:00; b skips; the key is free; at 2 20:00; a runs;"
     "at 3 04:00; b skips"},
    {"the western host takes over within two days",
     "hosts: 1; b joins in PST8;"
     "at 1 20:00; a runs; a loses power; at 2 04:00; b skips; at 3 04:00; b runs"},
    {"zones that differ by half an hour",
     "a joins in IST-5:30; b joins in PKT-5;"
     "at 1 18:15; a runs; at 1 18:45; b skips; at 2 18:15; a runs; at 2 18:45; b skips"},
    {"a start lies in the run's period, whose key is lost",
     "a joins in XXX-2; hosts: 2; once per 6h;"
     "at 1 05:00; a runs; c skips; a reboots; redis loses its data; at 1 07:00; b skips;"
     "at 1 11:00; a runs; at 1 13:00; b skips"},
    {"weeks begin at different instants",
     "a joins in NZST-12; b joins in HST10; once per 7d;"
     "at 7 08:00; a runs; at 8 06:00; b skips; at 14 08:00; a runs"},
    {"only a success counts in the other zone",
     "hosts: 1; b joins in PST8; once per 1d on success;"
     "at 1 20:00; a fails; at 2 04:00; b runs; a skips; at 2 20:00; a skips; at 3 04:00; b runs"},
    {"a short and a long day",
     "a joins in " SHORT_SUMMER "; b joins in " SHORT_SUMMER ";"
     "at 2 23:00; a runs; the key is deleted; at 3 21:59; b skips; at 3 22:00; b runs;"
     "at 4 22:00; a runs; b skips; a reboots; redis loses its data; at 5 22:59; each skips;"
     "at 5 23:00; b runs"},
};

static const struct calendar_plot periods[] = {
    {"the record ends with the period",
     "hosts: 2; once per 5m; at 1 04:00; a runs; the key is deleted; at 1 04:04:20; each skips;"
     "at 1 04:04:30; b runs; a skips"},
    {"a run in the last second of its period",
     "hosts: 2; once per 1h; at 1 03:59:29; a runs; at 1 03:59:30; b runs; a skips"},
    {"a run that outlasts its period does not count for the next one",
     "hosts: 2; once per 1h; at 1 03:59; a begins; after 2m; b skips; a ends with 0; b runs"},
    {"a success that outlasts its period does not count for the next one",
     "hosts: 2; once per 1h on success; at 1 03:59; a begins; after 2m; a ends with 0; b runs"},
    {"a short period", "hosts: 2; once per 2s; at 1 04:00; a runs; at 1 04:00:02; b runs;"
                       "at 1 04:00:04; b runs; at 1 04:00:06; a runs; the key is deleted; b skips"},
    {"a longer period begins when the old one has ended",
     "hosts: 2; once per 10m; a runs; once per 6h; b skips; at 1 03:20; b runs; the key is deleted;"
     "at 1 05:50; each skips; at 1 06:00; a runs"},
    {"a shorter period begins when the old one has ended",
     "hosts: 2; once per 12h; a runs; once per 1h; at 1 05:00; b skips; the key is deleted;"
     "b skips; at 1 12:00; b runs; at 1 13:00; a runs"},
    {"a shorter period begins after end-cooldown",
     "hosts: 2; once per 1d; a runs; once per 15m; b ends the cooldown; a runs; b skips;"
     "at 1 03:15; b runs"},
    {"a record from the future does not block the job",
     "hosts: 2; the clocks move by 70d; a runs; b skips; the clocks move by -70d;"
     "a loses power; the key is deleted; hosts: 1; at 2 03:00; c runs; b skips;"
     "at 3 03:00; b runs; the key is deleted; c skips"},
};

static const struct calendar_plot tests_by_hand[] = {
    {"a test does not use up the period", "hosts: 2; a tests by hand; b runs; a skips"},
    {"a test does not erase the period's run",
     "hosts: 2; a runs; the key is deleted; b tests by hand; a tests by hand; each skips"},
    {"the period's run survives a test and a data loss",
     "hosts: 3; a runs; the key is deleted; b tests by hand; a reboots; redis loses its data;"
     "c skips; a skips"},
    {"a successful test does not end the retries",
     "hosts: 2; once per 1d on success; a fails; b tests by hand; b runs; a skips"},
};

static const struct calendar_plot retries[] = {
    {"a crashed run rests for as long as its own daemon says",
     "a joins with [lock]\nrest_after_loss = 100s; hosts: 1; once per 1d on success;"
     "a begins in a program; a loses its client; after 2s; b starts; after 90s; b waits; b runs;"
     "a skips"},
    {"the cooldown of a success is not waited out",
     "a joins with [lock]\nrest_after_loss = 100s; b joins with [lock]\nrest_after_loss = 100s;"
     "once per 1h on success; at 1 03:58; a runs; b skips"},
    {"a success counts although its host was cut off",
     "hosts: 2; once per 1d on success; a begins; b skips; after 20s; a is cut off; a ends with 0;"
     "after 3m; a reconnects; b skips"},
    {"a failure after a data loss leaves the period free",
     "hosts: 2; once per 1d on success; a begins; b skips; redis loses its data; a ends with 1;"
     "b runs; a skips"},
};

Suite *test_job_periods_suite(void)
{
    Suite *suite = suite_create("job_periods");
    CALENDAR_CASE(suite, "zones", fleet_open, zones);
    CALENDAR_CASE(suite, "periods", fleet_open, periods);
    CALENDAR_CASE(suite, "tests by hand", fleet_open, tests_by_hand);
    CALENDAR_CASE(suite, "retries", fleet_open, retries);
    return suite;
}
