/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * What servers spend during a measurement. A METER on a command line is a pid, for that process's
 * processor time in µs, or the absolute path of a Redis's socket, for its calls of scripts.
 * Any failure ends the process.
 */

#include <hiredis/hiredis.h>
#include <time.h>

enum { METERS_MAX = 4 };

struct meter {
    redisContext *redis; /* NULL: the meter reads `processor` */
    clockid_t processor;
    double spent;
};

struct meters {
    struct meter each[METERS_MAX];
    int n;
};

/* `names` ends with NULL. */
struct meters meters_open(char **names);

void meters_start(struct meters *meters);
void meters_stop(struct meters *meters);

/* Prints a space and a number for each meter: what was spent, divided by `divisor`. */
void meters_print(const struct meters *meters, double divisor);

/* Reads any clock, with its full resolution. */
double meters_clock_us(clockid_t clock);
