/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Detects that one user floods a queue while another user needs that queue, too.
 *
 * Large batches give the most throughput, but each request of another user waits for several of
 * them. So the owner of a queue makes its batches smaller while the pressure is high. A user who is
 * alone, and any number of users who do not flood, keep the large batches. A flood lasts for as
 * long as it exceeds the smaller batches.
 */

#include <stddef.h>
#include <stdint.h>

enum { PRESSURE_MS = 100 }; /* how long a flood, and another user beside it, are remembered */

/* A struct of all zeroes is valid, and has seen no flood. */
struct pressure {
    uint32_t flooder_id;    /* the user who has flooded last */
    int64_t flood_until_ms; /* when that flood is forgotten */
    int64_t high_until_ms;  /* when the last other user beside a flood is forgotten */
};

/* Notes that the queue has served the user. `is_flood`: the user has more work than a batch. */
void pressure_note(struct pressure *pressure, uint32_t user_id, bool is_flood, int64_t now_ms);

/* Whether another user than this one floods the queue. */
bool pressure_affects(const struct pressure *pressure, uint32_t user_id, int64_t now_ms);

/* Whether the queue has lately served a user beside another user's flood. */
bool pressure_is_high(const struct pressure *pressure, int64_t now_ms);

/* The present size of a batch: `usual`, or a quarter of that while the pressure is high. */
size_t pressure_batch(const struct pressure *pressure, size_t usual, int64_t now_ms);
