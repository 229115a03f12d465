/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Tells systemd about the daemon's state: ready, reloading, stopping, alive (for the watchdog), and
 * a line for `systemctl status`:
 *
 *     holding 12 locks, 3 waiting, Redis connected
 *
 * The messages are datagrams to the socket that NOTIFY_SOCKET names. Without that variable, nothing
 * is sent. Sending never waits: if systemd does not read, the message is lost.
 *
 * systemd may also have opened the socket for clients: systemd_take_socket().
 */

#include "daemon/base/err.h"
#include "daemon/base/stats.h"

#include <stdint.h>
#include <uv.h>

void systemd_send_ready(void);     /* the socket accepts connections; also sent after a reload */
void systemd_send_reloading(void); /* systemd_send_ready() must follow */

/* Says why the daemon does not start. Every user can read the text, until the next start. */
void systemd_send_refusal(const char *reason);

/* How often to tell systemd from the loop that it does not hang. It is a quarter of the time that
 * systemd allows, so a pause of three quarters of that time does no harm. 0 if nobody watches. */
int64_t systemd_watchdog_interval_ms(void);

/* Returns the listening Unix socket that systemd has passed; -1 if there is none; -EINVAL if it has
 * passed something else, or more than one. Can be called once. */
int systemd_take_socket(void) MUST_CHECK;

/* Sends status and watchdog messages from the loop. Embedded in its owner, and must stay until the
 * loop has closed the handles. */
struct systemd {
    uv_timer_t watchdog, status;
    const struct stats *stats;
    char redis[320];            /* the state of Redis, the last part of the status */
    uint64_t n_held, n_waiting; /* as sent last */
    bool is_watched;            /* NOTIFY_SOCKET is set */
    bool is_stopping;           /* nothing more is sent */
};

void systemd_open(struct systemd *systemd, uv_loop_t *loop, const struct stats *stats);
void systemd_close(struct systemd *systemd);

/* Sets the state of Redis, in a few words. It is sent at once. */
void systemd_set_redis(struct systemd *systemd, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Call this after each turn of the loop. It costs nothing: changed numbers are sent within a
 * second, and at most once a second. */
void systemd_tick(struct systemd *systemd);

/* Tells systemd that the daemon stops. No more status is sent after that. */
void systemd_stopping(struct systemd *systemd);
/* Asks systemd not to kill the stopping daemon within this time, whatever TimeoutStopSec says. */
void systemd_extend_timeout(int64_t ms);
