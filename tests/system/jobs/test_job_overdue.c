/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the limit that a job without --overdue learns from the gaps between its successes.
 */

#include "tests/lib/fixtures/calendar.h"

Suite *test_job_overdue_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

/* A job succeeds at 03:00 on each day of `days` that has an x, on two hosts in turns. */
static const struct {
    const char *name;
    const char *days; /* from Monday on */
    const char *then;
} schedules[] = {
    {"a young job has a month", "xxx", "at 34 03:00; a shows ok; at 36 03:00; a shows overdue"},
    {"daily", "xxxxxxxxxx",
     "at 11 14:00; a shows ok; at 11 16:00; a shows overdue; a runs;"
     "b shows ok"},
    {"on weekdays", "xxxxx..xxxxx..xxxxx", "at 23 14:00; a shows ok; at 23 16:00; a shows overdue"},
    {"monthly",
     "x...........................x..............................x.............................x"
     "..............................x",
     "at 167 03:00; a shows ok; at 168 03:00; a shows overdue"},
    {"a test before a monthly schedule", "x........x", "at 41 03:00; a shows ok"},
    {"the limit survives a data loss and the reboot of the last runner", "xxxxxxxxxx",
     "a skips; b reboots; redis loses its data; at 11 14:00; b shows ok; at 11 16:00;"
     "b shows overdue"},
    {"a data loss does not narrow the limit", "xxxxx..xxxxx..xx",
     "a reboots; redis loses its data; at 19 03:00; a shows ok"},
    {"--overdue replaces the limit", "xxxxxxxxxx",
     "overdue after 5d; a skips; at 14 03:00; b shows ok; at 15 04:00; b shows overdue"},
};

static void succeed_on(int day)
{
    calendar_play("at %d 03:00; %c runs", day, day % 2 == 1 ? 'a' : 'b');
}

START_TEST(test_limit_follows_the_schedule)
{
    const char *days = schedules[_i / N_CALENDAR_CALLERS].days;
    calendar_begin(schedules[_i / N_CALENDAR_CALLERS].name, _i % N_CALENDAR_CALLERS);
    calendar_play("hosts: 2; a runs");
    for (int day = 2; days[day - 1] != '\0'; day++) {
        if (days[day - 1] == 'x') {
            calendar_play("at %d 02:59; a shows ok", day);
            succeed_on(day);
        }
    }
    calendar_play("%s", schedules[_i / N_CALENDAR_CALLERS].then);
}
END_TEST

/* Host c has skipped the job right after the outage, and still remembers that gap. It is the
 * first host to write after the data loss. */
START_TEST(test_outage_does_not_widen_the_limit_for_good)
{
    calendar_begin("an outage of three weeks", CALENDAR_LIBRARY);
    calendar_play("hosts: 3; a runs");
    for (int day = 2; day <= 10; day++) {
        succeed_on(day);
    }
    calendar_play("at 31 03:00; a shows overdue; a runs; c skips");
    for (int day = 32; day <= 60; day++) {
        succeed_on(day);
    }
    calendar_play("a is cut off; b is cut off; redis loses its data; a reconnects; b reconnects;"
                  "at 61 14:00; c shows ok; at 61 16:00; c shows overdue");
}
END_TEST

Suite *test_job_overdue_suite(void)
{
    Suite *suite = suite_create("job_overdue");
    TCase *tcase = fleet_case(suite, "learned limits", fleet_open);
    tcase_add_loop_test(tcase, test_limit_follows_the_schedule, 0,
                        COUNT(schedules) * N_CALENDAR_CALLERS);
    tcase_add_test(tcase, test_outage_does_not_widen_the_limit_for_good);
    return suite;
}
