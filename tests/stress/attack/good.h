/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The well-behaved user beside an attack. It holds locks with a short ttl. Meanwhile it locks and
 * unlocks one more key as fast as it is served, with short pauses. It writes its results into
 * memory that it shares with attack.c.
 */

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { GOOD_LOCKS = 100, GOOD_TTL_MS = 2000, GOOD_WAITS_MAX = 16384 };

enum phase { PHASE_ALONE, PHASE_ATTACKED, PHASE_OVER };

/* The waits in one phase. A wait is from a request for the free key to the reply to its unlock. */
struct waits {
    _Atomic int n, n_refused;
    int64_t us[GOOD_WAITS_MAX];
};

struct tally {
    _Atomic int phase; /* set by the judge */
    _Atomic bool is_ready, is_done;
    _Atomic int64_t since_us; /* when the current wait began; 0: there is none */
    struct waits waits[PHASE_OVER];
    _Atomic int n_lost;      /* lost locks; known at the end */
    _Atomic int64_t late_us; /* see bystander_live() */
};

/* Runs until the phase is over, and ends by itself. */
_Noreturn void good_live(const char *socket_path, struct tally *tally);

/* Sleeps for a millisecond again and again, and records the largest delay of its waking up during
 * the attack. It asks nothing of the daemon, so its delays are due to the machine. */
_Noreturn void bystander_live(struct tally *tally);

/* CLOCK_MONOTONIC. */
int64_t attack_now_us(void);
