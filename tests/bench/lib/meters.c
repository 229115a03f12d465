/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/bench/lib/meters.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

double meters_clock_us(clockid_t clock)
{
    struct timespec now;
    if (clock_gettime(clock, &now) != 0) {
        err(1, "clock_gettime");
    }
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static double meters_parse_count(const char *info, const char *name)
{
    const char *at = strstr(info, name);
    return at != NULL ? strtod(at + strlen(name), NULL) : 0;
}

static double meters_script_calls(redisContext *redis)
{
    redisReply *reply = redisCommand(redis, "INFO commandstats");
    if (reply == NULL || reply->type != REDIS_REPLY_STRING) {
        errx(1, "Redis does not answer INFO");
    }
    double n_calls = meters_parse_count(reply->str, "cmdstat_evalsha:calls=") +
                     meters_parse_count(reply->str, "cmdstat_eval:calls=");
    freeReplyObject(reply);
    return n_calls;
}

struct meters meters_open(char **names)
{
    struct meters meters = {0};
    for (; *names != NULL; names++) {
        if (meters.n == METERS_MAX) {
            errx(64, "more than %d meters", METERS_MAX);
        }
        struct meter *meter = &meters.each[meters.n++];
        if (**names == '/') {
            meter->redis = redisConnectUnix(*names);
            if (meter->redis == NULL || meter->redis->err != 0) {
                errx(1, "cannot connect to Redis at %s", *names);
            }
        } else if (clock_getcpuclockid((pid_t)strtol(*names, NULL, 10), &meter->processor) != 0) {
            errx(1, "no process %s", *names);
        }
    }
    return meters;
}

static void meters_add_scripts(struct meters *meters, int sign)
{
    for (struct meter *meter = meters->each; meter < meters->each + meters->n; meter++) {
        if (meter->redis != NULL) {
            meter->spent += sign * meters_script_calls(meter->redis);
        }
    }
}

static void meters_add_times(struct meters *meters, int sign)
{
    for (struct meter *meter = meters->each; meter < meters->each + meters->n; meter++) {
        if (meter->redis == NULL) {
            meter->spent += sign * meters_clock_us(meter->processor);
        }
    }
}

/* INFO costs Redis processor time, so it is sent before the clocks start and after they stop. */
void meters_start(struct meters *meters)
{
    meters_add_scripts(meters, -1);
    meters_add_times(meters, -1);
}

void meters_stop(struct meters *meters)
{
    meters_add_times(meters, 1);
    meters_add_scripts(meters, 1);
}

void meters_print(const struct meters *meters, double divisor)
{
    for (int i = 0; i < meters->n; i++) {
        printf(" %.3f", meters->each[i].spent / divisor);
    }
}
