/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides how long the daemon keeps serving its clients after a stop signal (session.drain).
 *
 * A drain is over when there has been no session for DRAIN_QUIET_MS, or at its deadline. The quiet
 * time is for applications that connect for each request, and for scripts that run one `rlock`
 * after another: they have no session in between.
 */

#include <stdint.h>
#include <uv.h>

enum { DRAIN_QUIET_MS = 2000 };

enum drain_result {
    DRAIN_GOES_ON,
    DRAIN_CLIENTS_GONE,
    DRAIN_TIMED_OUT, /* the deadline has come, and there are still sessions */
};

/* Embedded in its owner, and must stay until the loop has closed the timer. */
struct drain {
    uv_timer_t timer;    /* wakes the loop when the drain might be over */
    int64_t deadline_ms; /* when the drain ends at the latest */
    /* When the drain ends unless a client comes; DEADLINE_NEVER while there are clients. */
    int64_t quiet_end_ms;
};

void drain_open(struct drain *drain, uv_loop_t *loop);
void drain_close(struct drain *drain);

void drain_begin(struct drain *drain, int64_t max_ms);
/* Call this in each turn of the loop after drain_begin(). */
enum drain_result drain_tick(struct drain *drain, bool has_sessions);
