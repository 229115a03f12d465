/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides how many claims can hold a key at once. A lease has the kind of the claim for which it
 * was acquired (lease.h). The head is the first claim in the key's queue, and no claim overtakes
 * it.
 *
 * If the head finds no room on a lease of its kind, a renewal asks Redis for more permits
 * (renew.c). The renewal uses the head's own limit, which can differ from the limit of the grants.
 * If the lease is of another kind, the head needs a new lease, and waits until the key is free.
 *
 * A claim can need several permits at once (terms.permits). Redis issues all of them or none, so no
 * host holds permits that it cannot use, and no two hosts wait for each other's permits. The
 * permits with which a turn began can be too few for such a claim of that turn. The lease then
 * collects more at the front of the queue of hosts, and those permits begin no new turn.
 *
 * While a claim for permits waits, each other host has at most two turns (handoff.h), plus one for
 * each earlier claim that is granted on the claim's own host.
 *
 * All functions that take a key need a key with a lease, unless they say otherwise.
 */

#include "daemon/core/state/state.h"

/* Whether the lease, held or not, is one on which the claim can be granted. */
bool permits_fit(const struct lease *lease, const struct claim *claim);

/* Whether the lease has room for the head, beside its grants. */
bool permits_admit_head(const struct key *key);

/* Whether the holders on this host exclude a claim with these terms, whatever Redis would say. The
 * key need not have a lease. */
bool permits_exclude(const struct key *key, const struct terms *terms);

/* How many permits to ask Redis for in total: those of the grants, and those of the next waiting
 * claims. The key needs a head, but no lease. */
int64_t permits_wanted(const struct key *key);
/* How many of those permits the head needs together; 0: each claim needs one. The key needs no
 * lease. */
int64_t permits_at_once(const struct key *key);
/* Whether the head can be granted on the lease only after Redis has issued more permits. */
bool permits_need_more(const struct key *key);

/* How many of the lease's permits no grant uses. A lingering lease has none to spare. */
int64_t permits_spare(const struct key *key);

/* Whether the head needs several permits, and can ask for them in the renewal that returns the
 * spare permits. The lease then keeps its place in the queue of hosts. */
bool permits_head_keeps_turn(const struct key *key);
/* Whether the head needs several permits and belongs to this host's present turn, so that it comes
 * before the hosts that wait. The key needs a head. */
bool permits_head_is_at_front(const struct key *key);
/* Whether a lease without grants stays after a recall, because the head still collects permits. */
bool permits_head_keeps_lease(const struct key *key);

/* Whether pending unlocks have had their full effect although the lease is not released. */
bool permits_complete_unlocks(const struct key *key);
