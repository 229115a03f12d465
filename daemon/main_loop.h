/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Collects events, calls the core with them, and carries out its effects; the only caller of
 * broker_step().
 *
 * All other parts turn what happened into an event and post it. The main loop handles the events
 * twice in each turn of libuv's loop: in a check handle, after sockets were read, and in a prepare
 * handle, after timers and close callbacks. Each time
 *
 *   1. the broker handles the deadlines that have passed,
 *   2. the broker gets the events in their order, and its effects go to the store, the journal and
 *      the clients,
 *   3. everything is written that came of it: one write per client and one to Redis. If clients
 *      were read, their output waits for one more poll, without sleep (clients/socket/conn.c).
 *
 * If an effect fails at once, that is an event for the next turn. Nothing recurses, so no object is
 * freed while its caller still uses it.
 */

#include "daemon/core/event.h"

#include <uv.h>

struct broker;
struct client_context;
struct fx_roll_call;
struct journal;
struct main_loop;
struct store;

/* The parts that the main loop connects. They must outlive it, and while it calls them, they may
 * only call main_loop_post(). */
struct main_loop_parts {
    struct broker *broker;
    struct store *store;
    struct journal *journal;
    struct client_context *context;
    void (*flush)(void *ctx); /* writes all output; may call main_loop_stop() */
    /* Called after the broker has handled the answer to a roll call. */
    void (*on_roll_call)(void *ctx, const struct ev_roll_call *answer);
    /* Called before a roll call is sent that reports the leases as restored. */
    void (*before_report)(void *ctx, const struct fx_roll_call *report);
    void *ctx;
};

/* 0 or -errno. */
int main_loop_open(struct main_loop **ret, uv_loop_t *loop, const struct main_loop_parts *parts);

/* From now on the broker gets no more events, and the parts are not called any more. */
void main_loop_stop(struct main_loop *main_loop);

/* Closes the main loop's handles. Memory is freed when the loop has closed them. */
void main_loop_close(struct main_loop *main_loop);

/* Queues an event for the next drain. Text and keys are copied; the drain sets now_ms. Never calls
 * back. */
void main_loop_post(struct main_loop *main_loop, const struct event *event);
/* Whether all posted events have been handled. */
bool main_loop_is_idle(const struct main_loop *main_loop);
