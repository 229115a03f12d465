/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The renewals that `rlock run` and `rlock hold` request, and their ttl. The daemon renews a lease
 * after a third of its ttl. rlock requests a renewal with each ping (lock_holder.h), because the
 * later the last renewal, the longer the outage that the command survives.
 */

#include "proto/rlock.h"

struct renewal {
    bool is_pending; /* a request has no reply yet */
};

/* Requests a renewal with this ttl; 0: with the present one, unless a renewal is pending. */
void renewal_request(struct renewal *renewal, struct rlock *lock, int64_t ttl_ms);
