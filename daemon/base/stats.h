/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All counters of the daemon in one struct. There are no globals: daemon.c creates the struct and
 * hands it to each part. The code that causes an event counts it, with a plain ++. stats.def says
 * what each counter means.
 */

#include "daemon/base/histogram.h"

#include <stdint.h>

enum { STATS_PARTS_MAX = 16 };

/* The parts of `redis_refusing`: why a master refuses new locks. */
enum stats_refusal {
    STATS_REFUSAL_NONE = 0,
    STATS_REFUSAL_MEMORY,
    STATS_REFUSAL_EVICTION,
    STATS_REFUSAL_DISK,
    STATS_REFUSAL_REPLICAS,
    STATS_REFUSAL_PERMISSION,
    STATS_REFUSAL_BUSY,
    STATS_REFUSAL_OTHER,
};

/* The parts of `redis_unsafe`: why a lock can be granted twice. */
enum stats_hazard {
    STATS_HAZARD_EVICTION,
    STATS_HAZARD_NO_INFO,
    STATS_HAZARD_SHARDED_ADDRESS,
    STATS_HAZARD_NO_WAIT,
    STATS_HAZARD_REPLICAS_UNCOUNTED,
    STATS_HAZARD_SENTINELS_MISSING,
    STATS_HAZARD_SEVERAL_MASTERS,
};

struct stats {
#define STAT(name, kind, sentence) uint64_t name;
#define PARTS(name, label, sentence) uint64_t name[STATS_PARTS_MAX]; /* indexed by the label */
#define GAUGES(name, label, sentence) PARTS(name, label, sentence)
#define HISTOGRAM(name, sentence) struct histogram name;
#include "daemon/base/stats.def"
};

static inline uint64_t stats_sum(const uint64_t parts[STATS_PARTS_MAX])
{
    uint64_t sum = 0;
    for (int i = 0; i < STATS_PARTS_MAX; i++) {
        sum += parts[i];
    }
    return sum;
}
