/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Counts the daemons that share this daemon's locks, for the gauge `sharing_daemons`.
 *
 * The list of the roll calls has all daemons of this database, whatever their prefixes are. So each
 * daemon also subscribes to a channel for its database, and to one for its database and prefix. The
 * difference between their numbers of subscribers is the number of daemons with another prefix.
 * Asking for it costs one command after a roll call, however many daemons there are.
 *
 * A daemon that is not subscribed counts as sharing the locks, because nothing shows that it does
 * not.
 */

#include <stdint.h>

struct broker;
struct ev_roll_call;
struct server;
struct stats;

/* Embedded in its owner, which zeroes it and sets the pointers. They are borrowed. */
struct headcount {
    struct server *server;
    struct broker *broker; /* read only; has the list */
    struct stats *stats;

    int64_t n_listed;    /* including this daemon; 0: the list is not known */
    int64_t asked_at_ms; /* when the subscribers were last counted */
};

/* Call this after the core has handled the answer. */
void headcount_on_roll_call(struct headcount *headcount, const struct ev_roll_call *answer);
/* Call this when the state of a master's link has changed. */
void headcount_on_link(struct headcount *headcount, uint32_t route_id);
