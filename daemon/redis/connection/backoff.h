/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Says how long to wait before the next attempt to connect to Redis. After a good connection broke,
 * the first attempt comes soon, at a random moment. Then the pauses double, each with a random
 * part, so that a thousand hosts that lose the same Redis do not come back in the same millisecond.
 */

#include <stdint.h>

struct backoff {
    int64_t min_ms, max_ms; /* of the pauses; may change at any time */
    int step;               /* 0: the first pause after a break; n: the n-th after that */
};

/* The first failure after this call is followed by a full pause. */
void backoff_init(struct backoff *backoff, int64_t min_ms, int64_t max_ms);

/* A connection broke after `used_ms` of use. It counts as good if that is longer than the next
 * pause would be. So a server that accepts and drops connections does not count. */
void backoff_set_broken(struct backoff *backoff, int64_t used_ms);

/* Whether the next pause is so short that requests for Redis should wait for it. */
bool backoff_is_short(const struct backoff *backoff);

/* The pause to be made now. */
int64_t backoff_next(struct backoff *backoff);

/* A random number from 0 to max, inclusive. */
int64_t backoff_random(int64_t max);
