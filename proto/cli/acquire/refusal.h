/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Says why `run`, `hold` and `take` do not get a lock: who has it, or what has failed.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/query/reply.h"
#include "proto/rlock.h"

#include <sys/types.h>

enum { REFUSAL_KEY_MAX = 512, REFUSAL_BEGIN_CAP = REFUSAL_KEY_MAX + 96 };

/* The refused key, if the daemon has named it; otherwise the first key. */
const char *refusal_key(const struct args *args, const struct rlock_error *error);
/* `cannot acquire "KEY": `, the beginning of these messages. Returns ret. */
const char *refusal_begin(const char *key, char ret[REFUSAL_BEGIN_CAP]);
/* Prints an error that does not tell who has the lock. `waited_ms`: how long the caller has waited.
 * Returns the exit status, as text_warn_failure() does. */
int refusal_say_failure(const struct args *args, const struct rlock_error *error,
                        int64_t waited_ms);

/* Whether the lock is taken, as opposed to an error that left this open. */
bool refusal_is_conflict(const struct rlock_error *error);

/* The holder of the key, and how long it can keep the key at most, if that is known. `lock` is the
 * reply to `inspect`, or NULL. */
void refusal_describe(const json_t *lock, char ret[TEXT_HOLDER_CAP]);

/* Prints a conflict, and the reason for it. */
void refusal_say_taken(const struct args *args, const struct rlock_error *error, int64_t waited_ms,
                       const char *reason);

/*
 * Asks the daemon who has the lock, and prints the holder if `is_reported`. Returns the exit
 * status: that of -E, unless the holder is an rlock around this process. Not to be called from an
 * event function.
 */
int refusal_say_conflict(struct rlock_client *client, const struct args *args,
                         const struct rlock_error *error, int64_t waited_ms, bool is_reported);

/* Whether a signal has ended the wait. If so, this prints a message and sets *ret_status. Closing
 * the connection then withdraws the request, or releases the lock. */
bool refusal_is_interrupted(struct signals *signals, const char *key, int *ret_status);

/* The holder of a key that a process waits for. */
struct refusal_holder {
    bool is_own;    /* the process itself: of several keys, it has got this one */
    bool is_nested; /* an rlock around the process, which therefore waits for itself */
    char phrase[TEXT_HOLDER_CAP];
    /* For how long it has held the key, or how long a stall can last; "": not known. */
    char held[REPLY_BOUND_CAP];
};
/* `lock`: the reply to `inspect`. */
struct refusal_holder refusal_find_holder(const json_t *lock, pid_t self);

/* Prints the holder for a process that waits in a blocking call. Of several keys, the first may be
 * granted already. */
void refusal_say_waiting(struct rlock_client *client, const struct args *args);

/* With --verbose, reports the end of the wait. */
void refusal_say_grant(const struct args *args, int64_t waited_ms, int64_t fence);
