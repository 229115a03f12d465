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
 * --nested leaves the outer lock as it is, so that lock must exclude everybody whom the inner lock
 * would exclude. The other inner lock options are ignored, but --max-hold still terminates the
 * inner command. RLOCK_KEY and RLOCK_FENCE change only if another key is acquired.
 *
 * Without --nested, the inner `run`, `hold` or `take` is refused, even in the background. Only a
 * `take` of a shared lock or a semaphore succeeds, if it fits beside the outer lock.
 */

#include "proto/cli/base/args.h"
#include "proto/rlock.h"

#include <jansson.h>
#include <sys/types.h>

/* The kind of a lock that an rlock around this process holds. */
struct nested_outer {
    bool is_shared;
    int64_t limit; /* 0: it is not a semaphore */
    int64_t permits;
};

/* Adds the granted keys to the environment, each with its fencing token. False: no memory. */
bool nested_tell(const struct args *args, const int64_t *fences);

/* The fence of the key in the environment; 0: none. */
int64_t nested_recall(const char *key);
/* Whether the daemon confirms that this grant is still held. If so, sets *ret_outer. */
bool nested_find(struct rlock_client *client, const char *key, struct nested_outer *ret_outer);
/* `lock` is a reply to `inspect`, and `holder` is one of its holders. */
struct nested_outer nested_parse_outer(const json_t *lock, const json_t *holder);

/* Whether the outer lock gives the exclusion that the arguments ask for. */
bool nested_covers(const struct nested_outer *outer, const struct args *args);

/*
 * Finds wanted keys that are held around this process. With --nested, and if the outer locks cover
 * all of them, they are removed from the arguments, which can leave `operand` NULL. Otherwise one
 * of them is refused: false, with the status of nested_refuse().
 */
bool nested_leave_out(struct rlock_client *client, struct args *args, int *ret_status);

/* Whether `pid` is an `rlock run` whose command has started this process, directly or not. This
 * finds an outer lock if $RLOCK_HELD has been removed, as by sudo(8). Other programs do not count,
 * because they might unlock before their children end. */
bool nested_is_under(pid_t pid);

/* Prints why the key cannot be acquired under the outer lock, whatever -q says, and returns
 * EX_USAGE. The status for a held lock would tell the caller that another process does the work. */
int nested_refuse(const struct args *args, const char *key, const struct nested_outer *outer);
