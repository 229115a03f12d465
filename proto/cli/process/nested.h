/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Nested commands: `rlock run K -- ... rlock run K` would wait for itself.
 *
 * rlock tells each command in $RLOCK_HELD which locks are held around it: a line for each key, with
 * the fence before it. While the daemon confirms that this very grant is held, an inner rlock need
 * not wait for the key.
 *
 * --nested leaves the outer lock as it is, even a shared one, and ignores the inner lock options.
 * An inner --max-hold still terminates the inner command. RLOCK_KEY and RLOCK_FENCE change only if
 * another key is acquired.
 *
 * Without --nested, the inner `run`, `hold` or `take` is refused, even in the background. Only a
 * `take` of a shared lock or a semaphore succeeds, if it fits beside the outer lock.
 */

#include "proto/cli/base/args.h"
#include "proto/rlock.h"

#include <sys/types.h>

/* Adds the granted keys to the environment. False: no memory. */
bool nested_tell(const struct args *args, const struct rlock *lock);

/* The fence of the key in the environment; 0: none. */
int64_t nested_recall(const char *key);
/* The same, if the daemon confirms that this grant is still held. */
int64_t nested_find(struct rlock_client *client, const char *key);

/*
 * Finds wanted keys that are held around this process. Without --nested, the first one is refused:
 * false, with the status of nested_refuse(). With it, they are removed from the arguments, since
 * the outer lock protects them; `operand` may be NULL then.
 */
bool nested_leave_out(struct rlock_client *client, struct args *args, int *ret_status);

/* Whether `pid` is an `rlock run` whose command has started this process, directly or not. This
 * finds an outer lock if $RLOCK_HELD has been removed, as by sudo(8). Other programs do not count,
 * because they might unlock before their children end. */
bool nested_is_under(pid_t pid);

/* Prints that rlock would wait for its own end, whatever -q says, and returns EX_USAGE. The status
 * for a held lock would tell the caller that another process does the work. */
int nested_refuse(const char *key);
