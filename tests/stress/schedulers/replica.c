/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* A replica with a plain timer; see schedulers.py. */

#include "proto/rlock.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

static const char *replica_variable(const char *name)
{
    const char *value = getenv(name);
    if (value == NULL) {
        errx(EXIT_FAILURE, "%s is not set", name);
    }
    return value;
}

static void replica_pause_in(const char *state)
{
    puts(state);
    if (getchar() == EOF) {
        exit(EXIT_FAILURE);
    }
}

static void replica_await_tick(time_t interval_s)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    const struct timespec tick = {.tv_sec = (now.tv_sec / interval_s + 1) * interval_s};
    clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &tick, NULL);
}

static void replica_run_job(struct rlock_client *client)
{
    const struct rlock_options options = {
        .once_per_ms = strtol(replica_variable("PERIOD"), NULL, 10) * 1000,
    };
    struct rlock *lock;
    int r = rlock_lock(client, replica_variable("KEY"), &options, RLOCK_FOREVER, &lock);
    if (r != 0) {
        puts(r == RLOCK_E_HELD ? "skipped" : rlock_error_text(client));
        return;
    }
    replica_pause_in("working");
    rlock_set_exit_status(lock, 0);
    r = rlock_unlock(lock, RLOCK_FOREVER);
    puts(r == 0 ? "ran" : rlock_error_text(client));
    rlock_free(lock);
}

int main(void)
{
    struct rlock_client *client;
    int r = rlock_open(NULL, RLOCK_FOREVER, &client);
    if (r != 0) {
        errx(EXIT_FAILURE, "%s", rlock_strerror(r));
    }
    setlinebuf(stdout);
    replica_pause_in("ready");
    for (;;) {
        replica_await_tick(strtol(replica_variable("TICK_MINUTES"), NULL, 10) * 60);
        replica_run_job(client);
    }
}
