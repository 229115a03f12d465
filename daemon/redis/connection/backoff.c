/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Computes the pauses between attempts to connect. With bounds of 50 and 2000 ms:
 *
 *     break   0..50   failed   38..50   failed   75..100   failed ... 1500..2000   failed ...
 */

#include "daemon/redis/connection/backoff.h"

#include <sys/random.h>

enum { BACKOFF_SHORT_MS = 200 };

int64_t backoff_random(int64_t max)
{
    uint64_t number = 0;
    /* if this fails, the pause is only less random */
    (void)!getrandom(&number, sizeof(number), 0);
    return (int64_t)(number % ((uint64_t)max + 1));
}

/* The next pause without its random part. */
static int64_t backoff_whole_ms(const struct backoff *backoff)
{
    int64_t pause_ms = backoff->min_ms;
    for (int i = 1; i < backoff->step && pause_ms < backoff->max_ms; i++) {
        pause_ms *= 2;
    }
    return pause_ms < backoff->max_ms ? pause_ms : backoff->max_ms;
}

void backoff_init(struct backoff *backoff, int64_t min_ms, int64_t max_ms)
{
    *backoff = (struct backoff){.min_ms = min_ms, .max_ms = max_ms, .step = 1};
}

void backoff_set_broken(struct backoff *backoff, int64_t used_ms)
{
    if (used_ms >= backoff_whole_ms(backoff)) {
        backoff->step = 0;
    }
}

bool backoff_is_short(const struct backoff *backoff)
{
    return backoff->step == 0 || backoff_whole_ms(backoff) <= BACKOFF_SHORT_MS;
}

int64_t backoff_next(struct backoff *backoff)
{
    int64_t pause_ms = backoff_whole_ms(backoff);
    bool is_first = backoff->step == 0;
    if (pause_ms < backoff->max_ms || is_first) {
        backoff->step++;
    }
    return is_first ? backoff_random(pause_ms) : pause_ms - backoff_random(pause_ms / 4);
}
