/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The connection to the daemon. Every command connects, waits and detects a hang through this file.
 *
 *             link_open()         the connection of a session breaks
 *     CLOSED ------------> UP <---------------------------------------> AWAY
 *                           |          librlock has reconnected           |
 *                           '-------------------> ENDED <-----------------'
 */

#include "proto/rlock.h"

#include <jansson.h>
#include <poll.h>

enum {
    LINK_HANG_MS = 5000, /* without a reply for this long, the daemon counts as hanging */
    LINK_EXTRAS_MAX = 3,
};

enum link_state { LINK_CLOSED = 0, LINK_UP, LINK_AWAY, LINK_ENDED };

struct link {
    rlock_event_fn on_event; /* set by the owner; it receives every event */
    void *ctx;
    int64_t hang_not_before_ms; /* set by an owner that waits for longer than LINK_HANG_MS */

    enum link_state state;
    struct rlock_client *client; /* NULL in the state CLOSED */
    struct rlock_error error;    /* why link_open() has failed, or the client has ended */
    int64_t ping_id;             /* the last ping; 0: it has had its reply */
    int64_t due_at_ms;           /* when the reply to that ping is due, or else the next ping */
};

/* Closes the link, and connects once. Returns 0 or an error code. */
int link_open(struct link *link, int timeout_ms);
void link_close(struct link *link);
/* Whether the state is UP or AWAY. */
bool link_is_open(const struct link *link);
/* Whether the error code means that the daemon is not running, or is stopping. */
bool link_is_absence(int code);

/* Sends a request whose reply arrives as an event, and frees `params`, which can be NULL. Returns
 * the request's id, or 0 after an error. */
int64_t link_send(struct link *link, const char *method, json_t *params);
/* The same for a ping, whose reply link_watch() expects within LINK_HANG_MS. */
int64_t link_ping(struct link *link);
/* Records a request that was sent through librlock directly. */
void link_expect_reply(struct link *link);

/* Waits for the daemon, the other descriptors or the instant, and delivers the daemon's events. */
void link_wait(struct link *link, int64_t until_ms, struct pollfd *extras, size_t n_extras);
/* The same while a reply is outstanding: it also pings a silent daemon. False: the daemon hangs. */
bool link_watch(struct link *link, int64_t until_ms, struct pollfd *extras, size_t n_extras);
/* Whether link_wait() would return at once because of the daemon. */
bool link_has_input(const struct link *link);

/* Calls a method, and frees `params`. Returns 0 or an error code. The caller frees *ret_result,
 * which is NULL after an error. Not to be called from an event function. */
int link_call(struct rlock_client *client, const char *method, json_t *params, int timeout_ms,
              json_t **ret_result);
/* The same on a temporary connection. `path` is NULL for the usual socket. */
int link_call_once(const char *path, const char *method, json_t *params, int timeout_ms,
                   json_t **ret_result);
/* For a question that a command can do without: calls the method with the key, or without
 * parameters (NULL). Returns the result, or NULL after any error. */
json_t *link_lookup(struct rlock_client *client, const char *method, const char *key,
                    int timeout_ms);
