/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads the calls of the scripts in lua/ and their replies, for the oracle. One call can have the
 * requests for several locks.
 */

#include "tests/sim/redis/sim_server.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* One request of a call. */
struct lease_call {
    enum lease_call_kind { CALL_LOCK = 1, CALL_REFRESH, CALL_UNLOCK } kind;
    int number; /* its position in the call, from 0 on */
    int key;
    const char *value;
    size_t value_len;
    int64_t ttl_ms;
    bool is_probe; /* the key is not a client's, and `key` means nothing */
    bool is_restore;
    bool may_queue;   /* a lock that joins the queue of hosts if the key is taken */
    bool may_shorten; /* the request shortens the expiry, however late it comes */
    bool is_exact;    /* the request shortens the expiry, unless a later one has been executed */
};

enum lease_call_verdict { VERDICT_NONE, VERDICT_OURS, VERDICT_FOUND, VERDICT_TAKEN, VERDICT_GONE };

/* Reads the request with this number. Returns false if the call has no such request. */
bool lease_call_read(const struct world *world, const struct sim_call *call, int number,
                     struct lease_call *ret);

/* VERDICT_NONE: the request has failed. VERDICT_FOUND: a lock already had the caller's value. */
enum lease_call_verdict lease_call_verdict(const struct lease_call *request,
                                           const struct resp_value *reply);

/* Whether the call or any of its requests has failed. */
bool lease_call_has_error(const struct resp_value *reply);
/* Whether a master of a cluster has sent the call to another master. */
bool lease_call_is_redirected(const struct resp_value *reply);
