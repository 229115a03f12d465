/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Remembers only the last user who has flooded. Two such users count as each other's other user.
 */

#include "daemon/base/pressure.h"

enum { PRESSURE_BATCH_PART = 4 };

bool pressure_affects(const struct pressure *pressure, uint32_t user_id, int64_t now_ms)
{
    return user_id != pressure->flooder_id && now_ms < pressure->flood_until_ms;
}

void pressure_note(struct pressure *pressure, uint32_t user_id, bool is_flood, int64_t now_ms)
{
    if (pressure_affects(pressure, user_id, now_ms)) {
        pressure->high_until_ms = now_ms + PRESSURE_MS;
    }
    if (is_flood) {
        pressure->flooder_id = user_id;
        pressure->flood_until_ms = now_ms + PRESSURE_MS;
    }
}

bool pressure_is_high(const struct pressure *pressure, int64_t now_ms)
{
    return now_ms < pressure->high_until_ms;
}

size_t pressure_batch(const struct pressure *pressure, size_t usual, int64_t now_ms)
{
    if (!pressure_is_high(pressure, now_ms)) {
        return usual;
    }
    return (usual + PRESSURE_BATCH_PART - 1) / PRESSURE_BATCH_PART;
}
