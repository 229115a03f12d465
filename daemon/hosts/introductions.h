/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Learns the host names of the other daemons while they are alive (base/host_names.h).
 *
 *   - A daemon announces "name INSTANCE HOST" to all others after its first roll call, and again
 *     only if its name changes. A second line has its database and prefix (lock_spaces.h),
 *     so that the others learn of them even if this daemon cannot subscribe.
 *   - If Redis's list has daemons whose names are unknown, they are asked one at a time, with the
 *     question `doctor`. The answer has all names that the other daemon knows, so one question is
 *     usually enough.
 *   - If that answer has daemons with this daemon's own host name, they are asked, too. One that is
 *     silent ran on this host before a reboot, and "former INSTANCE" tells all others so. If one
 *     answers, several hosts share the name, and silence proves nothing. A daemon that is wrongly
 *     called former announces its name again.
 *
 * So the names cost Redis three commands when a daemon starts, and an unchanged list costs nothing.
 * A name is only for people to read: nothing depends on its arrival.
 */

#include "daemon/base/buf.h"
#include "daemon/hosts/lock_spaces.h"

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct broker;
struct daemon_messages;
struct ev_roll_call;
struct host_names;
struct server;

/* Embedded in its owner. */
struct introductions {
    const struct own_host *own;
    struct host_names *names;
    struct daemon_messages *messages;
    struct broker *broker; /* read only; knows the daemon for which a recovery waits */
    struct server *server;
    uv_timer_t timer;     /* for the next question */
    struct buf announced; /* the last announcement, NUL-terminated; empty: none */
    uint32_t route_id;    /* of the last answered roll call */
    bool is_asking;       /* a question is in flight */
    bool has_answer;      /* another daemon has answered a question */
    struct lock_spaces spaces;
};

/* The caller zeroes `introductions` and sets the members before `timer`, which are borrowed. */
void introductions_open(struct introductions *introductions, uv_loop_t *loop);
void introductions_close(struct introductions *introductions);

/* Call this after the core has handled the answer. */
void introductions_on_roll_call(struct introductions *introductions,
                                const struct ev_roll_call *answer);

/* Handles a message to this daemon. False: it is not one of those above. */
bool introductions_take(struct introductions *introductions, const char *text, size_t len);
