/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds a lock of a named session by its id, and describes it.
 *
 * The client chooses the id. A lock has one claim for each of its keys, in the order of their
 * names. While a request for several keys waits, the claims for its later keys do not exist yet.
 *
 *      session->locks:   7 --> claim on "a" --next_of_lock--> claim on "b"
 *                        9 --> claim on "a"
 *
 * The state of a lock follows from its claims:
 *
 *      LOCK_WAITING ---> LOCK_HELD ---> LOCK_BROKEN     one key is lost, or unlocked by its name
 *                            |
 *                            '--------> LOCK_CLOSING    the daemon stops
 *
 * In any state, a lock becomes LOCK_UNKNOWN when its last claim ends.
 */

#include "daemon/core/state/claim.h"

enum lock_state {
    LOCK_UNKNOWN = 1,
    LOCK_WAITING,
    LOCK_HELD,
    LOCK_CLOSING, /* the client was sent `lost`, but an unlock still succeeds */
    LOCK_BROKEN,  /* its remaining claims are kept until the client unlocks it */
};

/* A claim goes through these three calls in order. They do nothing if it has no lock id. */
void named_lock_add(struct claim *claim);
void named_lock_end_wait(const struct claim *claim);
void named_lock_remove(struct claim *claim);

/* Whether the session has a claim with a lock id on the key. */
bool named_lock_has_key(const struct session_claims *session, const struct key *key);

/* The first claim of the lock, or NULL. `session` can be NULL. */
struct claim *named_lock_find(const struct session_claims *session, uint64_t lock_id);
/* The lock's claim on the key, or NULL. */
struct claim *named_lock_find_claim(const struct session_claims *session, uint64_t lock_id,
                                    const struct key *key);

/* `first` is a result of named_lock_find(). */
enum lock_state named_lock_state(const struct claim *first);
/* Whether the client was sent `at_risk` for any key of the lock, and not yet `safe`. */
bool named_lock_is_at_risk(const struct claim *first);

/* Call this before a grant ends. The first ending among its keys is the ending of the lock. */
void named_lock_remember(const struct claim *grant, enum ending ending);
/* How the lock has ended; ENDING_NEVER if that is not remembered. `session` can be NULL. */
enum ending named_lock_ending(const struct session_claims *session, uint64_t lock_id);
