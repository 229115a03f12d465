/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what can happen to a start between the grant of its key and the reading of its record.
 */

#include "tests/lib/fixtures/calendar.h"

Suite *test_job_gate_suite(void);

#define WAITING "a gets the key but not the record;"
#define DUE "hosts: 2;" WAITING
#define DONE "hosts: 2; b runs; the key is deleted;" WAITING
#define PAUSED "hosts: 2; b runs; at 2 03:00; b pauses;" WAITING

#define RUNS_ONCE "a gets its replies; a runs; each skips; a has locks in its history: 1"
#define NO_TRACE "the key is free; a has locks in its history: 0"
#define SKIPS "a gets its replies; a skips;" NO_TRACE
#define LEAVES_THE_RUN "a gets its replies;" NO_TRACE "; b runs"

static const struct calendar_plot clients[] = {
    {"the client cancels", DUE "a withdraws by cancel;" LEAVES_THE_RUN},
    {"the client unlocks", DUE "a withdraws by unlock;" LEAVES_THE_RUN},
    {"the client dies", DUE "a loses its client;" LEAVES_THE_RUN},
    {"the client reconnects", DUE "a repeats its request; a waits;" RUNS_ONCE},
    {"the client reconnects after the run", DONE "a repeats its request;" SKIPS},
};

static const struct calendar_plot daemons[] = {
    {"the daemon is replaced", DUE "a is replaced;" RUNS_ONCE},
    {"the daemon is replaced after the run", DONE "a is replaced;" SKIPS},
    {"the daemon crashes", DUE "a crashes;" RUNS_ONCE},
    {"the daemon crashes in a pause", PAUSED "a crashes;" SKIPS},
    {"the daemon restarts after the run", DONE "a restarts;" SKIPS},
    {"the client dies while the daemon is down",
     DUE "a loses its daemon; a loses its client; a returns;" LEAVES_THE_RUN},
};

static const struct calendar_plot others[] = {
    {"the connection to Redis breaks", DONE "a is cut off; after 10s; a reconnects;" SKIPS},
    {"Redis loses its data", DONE "redis loses its data;" SKIPS},
    {"Redis loses its data before the run", DUE "redis loses its data;" RUNS_ONCE},
    {"memory forbids the start during an outage",
     "hosts: 2; b runs; at 2 03:00; a pauses;" WAITING "a is cut off; a skips; after 3m;"
     "a reconnects; a gets its replies; after 10s;" NO_TRACE},
    {"the client dies during an outage",
     DUE "a is cut off; a loses its client; after 3m; a reconnects; after 10s;" LEAVES_THE_RUN},
    {"a forbidden start is not restored",
     PAUSED "a gets its replies; a skips; a crashes; redis loses its data; b resumes; b runs"},
    {"an outage outlasts the wait for the record",
     DUE "a is cut off; after 100s; a reconnects;" RUNS_ONCE},
    {"the job is paused", "hosts: 2; b runs; at 2 03:00;" WAITING "b pauses;" SKIPS},
    {"the job is resumed", PAUSED "b resumes;" RUNS_ONCE},
    {"a forbidden start does not make a due start skip",
     "a joins in PST8; hosts: 1; at 1 20:00; b runs; at 2 04:00;" WAITING "b starts;"
     "a gets its replies; a skips; b runs"},
    {"the period ends", "hosts: 2; at 1 23:59:27;" WAITING
                        "at 1 23:59:35; a gets its replies; a cannot start; b runs"},
};

Suite *test_job_gate_suite(void)
{
    Suite *suite = suite_create("job_gate");
    CALENDAR_CASE(suite, "clients", fleet_open, clients);
    CALENDAR_CASE(suite, "daemons", fleet_open, daemons);
    CALENDAR_CASE(suite, "others", fleet_open, others);
    return suite;
}
