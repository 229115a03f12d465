/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Connects the detection of twins (twin.h) to Redis, the clock and the loop.
 */

#include "daemon/survive/twin.h"

#include <uv.h>

struct server;

/* Embedded in its owner, who sets the members before `twin`. The pointers are borrowed. */
struct twin_watch {
    const char *instance;
    struct server *server;
    /* See struct twin_sinks. */
    void (*on_clear)(void *ctx, uint32_t route_id);
    void (*on_taken)(void *ctx);
    void *ctx;

    struct twin twin;
    uv_timer_t timer;
};

void twin_watch_open(struct twin_watch *watch, uv_loop_t *loop);
/* Call this after server_close(). */
void twin_watch_close(struct twin_watch *watch);

void twin_watch_on_link(struct twin_watch *watch, uint32_t route_id, bool is_up);
void twin_watch_on_subscribed(struct twin_watch *watch, uint32_t route_id);
/* Returns false if the message is not about twins. */
bool twin_watch_on_message(struct twin_watch *watch, const char *text, size_t len);
