/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Batches: calls that came in one line, and whose replies leave in one.
 *
 * Calls on different keys begin at once. Calls on the same key run one after the other: each waits
 * for the reply to the one before, so that [lock, unlock] does what it says. A key with a call
 * under way has a lane in its batch:
 *
 *      lane "a":   lock (its request is under way) <-- unlock <-- lock      (they wait)
 *      lane "b":   inspect
 *
 * A call for several keys would be in several lanes. So a batch with such a call has a single lane.
 */

#include "daemon/base/buf.h"
#include "daemon/base/table.h"
#include "daemon/base/user.h"
#include "daemon/core/event.h"

struct request;

/* A call that waits in its lane, with its event. */
struct parked {
    struct event event;
    struct request *request;    /* NULL: a notification */
    struct parked *prev, *next; /* in lane->waiting */
    char bytes[];               /* its key, and the note of a claim */
};

/* Calls on one key. The first is under way, the others wait. A call may have several events, which
 * are posted together. */
struct lane {
    struct batch *batch;
    struct parked *waiting;
    UT_hash_handle hh; /* in batch->lanes, by key */
    size_t key_len;
    char key[];
};

struct batch {
    struct user *user;         /* is charged for the memory of the batch, except `out` */
    struct buf out;            /* its replies so far, with commas between them */
    size_t n_pending;          /* calls without a reply yet */
    bool is_open;              /* its line is still being read */
    bool is_serial;            /* it has one lane for all keys */
    struct lane *lanes;        /* by key */
    struct batch *prev, *next; /* in session->batches */
};

struct batch *batch_new(struct user *user, bool is_serial);
void batch_free(struct batch *batch); /* also frees its parked calls */

/* Whether a call on the key would have to wait. */
bool batch_is_busy(const struct batch *batch, const char *key, size_t key_len);

/* Returns true if the event of a call may be posted now. Otherwise a copy of it waits in the lane
 * of its key, and is in request->parked. `request` is NULL for a notification, for which no other
 * call has to wait. */
bool batch_begin(struct batch *batch, struct request *request, const struct event *event);

/* The request under way in a lane has its reply. Returns the next event, which the caller posts and
 * frees; or NULL if there is none, and the lane has ended. If `ret_is_last` is false, call it again
 * at once: the event was a notification, or the call has more events. */
struct parked *batch_next(struct lane *lane, bool *ret_is_last);
void batch_free_parked(struct batch *batch, struct parked *parked);

/* Removes a call that waits. */
void batch_withdraw(struct request *request);
