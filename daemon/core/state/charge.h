/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * How many bytes a key, a lease and a claim are charged to their user (base/user.h).
 *
 * Each charge is the most that the object can take, in memory and in the journal. It must not
 * change while the object is charged; a claim is charged anew when its note changes.
 */

#include "daemon/core/state/state.h"

/* A key without its leases and claims. */
size_t charge_for_key(size_t name_len);
/* Each lease of the key. */
int64_t charge_for_lease(const struct key *key);
size_t charge_for_claim(const struct claim *claim);

/* A key that nobody holds, and that stays locked (at_least_ms). */
size_t charge_for_rest(const struct key *key);
/* The same if the claim has at_least_ms or a lifetime, or else 0. */
size_t charge_for_rest_after(const struct claim *claim);
