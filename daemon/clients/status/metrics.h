/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All counters in the text format of Prometheus, version 0.0.4. They are listed in base/stats.def,
 * and become
 *
 *      STAT(grants, COUNTER)        rlockd_grants_total
 *      STAT(keys, GAUGE)            rlockd_keys
 *      STAT(uptime_ms, TIME)        rlockd_uptime_seconds
 *      PARTS(lost, reason)          rlockd_lost_total{reason="expired"}, and so on
 *      GAUGES(redis_refusing, ...)  rlockd_redis_refusing{reason="memory"}, and so on
 *      HISTOGRAM(wait)              rlockd_wait_seconds_bucket, _sum and _count
 *      OF_USER(locks)               rlockd_user_locks{uid="1000"}; those of many users: uid="other"
 *      USER_INFO(info)              rlockd_user_info{uid="1000",user="alice"}
 *
 * The reason `not_held` of `request_errors` does not prove that a lock was lost. It also counts
 * each `rlock run --any` with --ttl that has to wait, and the withdrawal of a request that has just
 * been refused.
 */

#include "daemon/base/buf.h"
#include "daemon/base/stats.h"

struct client_context;
struct user;

/* The counters, including those that other parts keep. */
struct stats metrics_now(const struct client_context *context);

/* Appends the text with the users that `asker` may see; NULL may see all. */
void metrics_print(struct buf *out, const struct client_context *context, const struct user *asker);
