/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/stress/soak/look.h"

#include "tests/stress/soak/ring.h"

#include <hiredis/hiredis.h>
#include <stdio.h>
#include <time.h>

int64_t soak_wall_offset_ms(void)
{
    struct timespec wall;
    int64_t before_ms, after_ms;
    do {
        before_ms = soak_now_ms();
        clock_gettime(CLOCK_REALTIME, &wall);
        after_ms = soak_now_ms();
    } while (after_ms - before_ms > 1);
    return (int64_t)wall.tv_sec * 1000 + wall.tv_nsec / 1000000 - before_ms;
}

int soak_n_keys(const char *redis_path, bool print)
{
    redisContext *redis = redisConnectUnix(redis_path);
    redisReply *reply = redis != NULL && redis->err == 0 ? redisCommand(redis, "KEYS k*") : NULL;
    int n = reply != NULL && reply->type == REDIS_REPLY_ARRAY ? (int)reply->elements : -1;
    for (int i = 0; print && i < n; i++) {
        printf("  left in Redis: %s\n", reply->element[i]->str);
    }
    freeReplyObject(reply);
    redisFree(redis);
    return n;
}
