/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Warns about daemons on this Redis that have another lock space: another database or prefix. Their
 * locks do not exclude those of this daemon. The log has one line for each other space, however
 * many daemons use it.
 *
 * Channels belong to no database, so the message "space JSON" reaches all daemons. JSON has the
 * members instance, host, prefix and database. A daemon announces its space, with `is_new`, after
 * each new subscription. The daemons of each other space reply after a random pause. The first
 * reply cancels the others, so a space sends about two replies, whatever its size. Announcements
 * after a reconnect are delayed and cancelled in the same way.
 *
 * No lock waits for these messages, and their errors are ignored.
 */

#include <stddef.h>
#include <stdint.h>
#include <uv.h>

struct buf;
struct endpoint;
struct server;

enum { LOCK_SPACES_WARNINGS_MAX = 32 }; /* in one run of the program */

/* What this daemon announces about itself. The strings are borrowed. */
struct own_host {
    const char *instance;
    const char *prefix;
    int64_t database;
    bool is_disclosed; /* other hosts are allowed to know the host's name */
};

enum lock_spaces_message {
    LOCK_SPACES_NOTHING,
    LOCK_SPACES_REPLY,
    LOCK_SPACES_ANNOUNCEMENT,
};

/* Embedded in its owner. */
struct lock_spaces {
    const struct own_host *own;
    struct server *server;
    uint64_t warned[LOCK_SPACES_WARNINGS_MAX]; /* hashes of the spaces that the log has named */
    size_t n_warned;
    int64_t announced_at_ms; /* when the last announcement was sent or scheduled; -1: never */

    uv_timer_t timer;                 /* ends the random pause */
    enum lock_spaces_message pending; /* is published after the pause */
    uint64_t n_pauses;
};

/* The pointers are borrowed. */
void lock_spaces_open(struct lock_spaces *spaces, uv_loop_t *loop, const struct own_host *own,
                      struct server *server);
void lock_spaces_close(struct lock_spaces *spaces);

/* Appends the message that describes this daemon's space. */
void lock_spaces_write(const struct own_host *own, bool wants_replies, struct buf *out);

/* Handles a message to this daemon. False: it has another type. */
bool lock_spaces_take(struct lock_spaces *spaces, const char *text, size_t len);
/* Announces this daemon's space if the endpoint has a new subscription. */
void lock_spaces_on_roll_call(struct lock_spaces *spaces, const struct endpoint *endpoint);
