/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/stall.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <poll.h>

enum { STALL_PAUSE_MS = 20 };

/* Older daemons lack these gauges, and the oldest would refuse the parameter `stall`. */
static bool stall_has_details(const json_t *stats)
{
    if (reply_int(stats, "stalled", 0) != 0) {
        return true;
    }
    if (json_object_get(stats, "redis_refusing") == NULL) {
        return false;
    }
    return reply_int(stats, "redis_refusing", 0) != 0 || reply_int(stats, "redis_up", 0) == 0;
}

static int stall_ask_once(struct query *query, const json_t **ret)
{
    *ret = NULL;
    int code = query_ask(query, "stats", NULL);
    if (code != 0 || !stall_has_details(query->result)) {
        return code;
    }
    code = query_call(query, "stats", json_pack("{s:b}", "stall", 1));
    if (code == 0) {
        *ret = json_object_get(query->result, "stall");
    }
    return code;
}

int stall_ask(struct query *query, int64_t patience_ms, const json_t **ret)
{
    int64_t end_ms = clock_now_ms() + patience_ms;
    int code = stall_ask_once(query, ret);
    while (*ret != NULL && reply_int(*ret, "waited_ms", 0) < patience_ms &&
           clock_now_ms() < end_ms) {
        (void)poll(NULL, 0, STALL_PAUSE_MS);
        code = stall_ask_once(query, ret);
    }
    return code;
}
