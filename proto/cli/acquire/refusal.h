/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Says why `run`, `hold` and `take` do not get a lock: who has it, or what has failed.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/nested.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/query/link.h"
#include "proto/cli/query/reply.h"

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

/* Whether the error has that `why` of protocol.md. */
bool refusal_has_reason(const struct rlock_error *error, const char *why);
/* Whether the job's record has forbidden the start, although the key was free. */
bool refusal_is_by_record(const struct rlock_error *error);
/* Whether the lock is taken, as opposed to an error that left this open. */
bool refusal_is_conflict(const struct rlock_error *error);

/* The holder of the key, and how long it can keep the key at most, if that is known. `lock` is the
 * reply to `inspect`, or NULL. */
void refusal_describe(const json_t *lock, char ret[TEXT_HOLDER_CAP]);

/* Prints a conflict and its reason, unless -q or -E 0 prevents it. Returns the status of -E. */
int refusal_say_taken(const struct args *args, const struct rlock_error *error, int64_t waited_ms,
                      const char *reason);

/* Prints the holder in the same way. `lock` is the reply to `inspect`, or NULL. Returns the exit
 * status: that of -E, unless the holder is an rlock around this process. */
int refusal_say_conflict(const struct args *args, const struct rlock_error *error,
                         int64_t waited_ms, const json_t *lock);

/* Whether a signal has ended the wait. If so, this prints a message and sets *ret_status. Closing
 * the connection then withdraws the request, or releases the lock. */
bool refusal_is_interrupted(struct signals *signals, const char *key, int *ret_status);

/* Whether the request would wait for an rlock around this process, according to `inspect`. */
bool refusal_is_nested(const struct args *args, const json_t *lock);
/* The holder on this host with that pid, or NULL. */
const json_t *refusal_find_pid(const json_t *lock, pid_t pid);

/* Inspects the keys of a waiting request: to find out whether it waits for itself, and to print the
 * holder. A terminal gets a line for each new holder, and a log gets one line a minute. */
struct refusal_wait {
    pid_t pid;        /* under which the daemon knows this process */
    size_t key_index; /* the key to inspect */
    size_t n_replies;
    int64_t call_id; /* the `inspect` in flight; 0: none */
    int64_t inspect_at_ms, print_at_ms;
    char printed[TEXT_HOLDER_CAP]; /* the holder as last printed; "": none yet */
    const char *outer_key;         /* a key for which the request would wait for ever; NULL: none */
    struct nested_outer outer;     /* the lock around this process on that key */
};

struct refusal_wait refusal_begin_wait(pid_t pid);
/* Continues the wait on a new connection, without printing the same holder again. */
void refusal_resume_wait(struct refusal_wait *wait, pid_t pid);
/* Sends `inspect` if that is due. Returns when to call this function again. */
int64_t refusal_inspect(struct refusal_wait *wait, const struct args *args, struct link *link);
void refusal_on_event(struct refusal_wait *wait, const struct args *args,
                      const struct rlock_event *event);
