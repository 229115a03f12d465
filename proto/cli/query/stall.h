/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks for a stall: a time in which the daemon grants no new locks although it is connected to
 * Redis. protocol.md describes the object `stall` in the daemon's replies.
 */

#include <jansson.h>
#include <stdint.h>

struct query;

/*
 * Asks for the daemon's stall, and returns the code of the last call. *ret is valid until the next
 * call of the query; NULL: there is no stall. The query's result is that of `stats`, with
 * `redis_error` if the daemon reports that Redis is down or refuses new locks.
 *
 * Most stalls end after milliseconds. So this waits for a stall that has just begun, and returns it
 * only if it lasts for `patience_ms`.
 */
int stall_ask(struct query *query, int64_t patience_ms, const json_t **ret);
