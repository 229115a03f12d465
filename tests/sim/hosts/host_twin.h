/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs the real detection of twins (daemon/survive/twin.h) on a simulated host, as twin_watch.c
 * does in the daemon. Only the worlds in which hosts are cloned use it.
 */

#include "daemon/survive/twin.h"
#include "tests/sim/redis/sim_slots.h"
#include "tests/sim/world.h"

struct host;
struct link;

struct host_twin {
    struct twin detector;
    bool is_open;
    bool is_withheld[SIM_MASTERS_MAX]; /* the link is up, but the core has not been told */
    struct task deadline;
};

void host_twin_open(struct host *host);
void host_twin_close(struct host *host);

/* Reports the state of a link for commands to the core: at once, or after the probe for a twin. */
void host_twin_on_link(const struct link *link, int link_state, const char *text);
void host_twin_on_subscribed(struct host *host);
/* Returns false if the message is not about twins. */
bool host_twin_on_message(struct host *host, const char *text, size_t len);
