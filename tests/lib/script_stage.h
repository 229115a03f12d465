/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Calls the scripts for locks in a real Redis, and returns their replies as text that a test can
 * compare. lua/parts/reply.lua describes the lines of a reply.
 */

#include "daemon/redis/connection/script.h"

#include <stdint.h>

struct redisContext;

/* Calls a script. `fmt` begins with the number of keys, and has the syntax of redisCommand().
 *
 * Returns the lines of the reply, separated by newlines, and valid until the next call. Positive
 * values of `fence` and `remaining_ms` depend on the clock, so they are replaced by "N". An error
 * reply or a reply of another form fails the test. */
const char *script_stage_call(struct redisContext *conn, enum script_name name, const char *fmt,
                              ...);

/* Returns the value of a field in the last reply, or 0 if it is absent. The first line is 0. */
int64_t script_stage_field(int line, const char *name);

/* Makes later calls use another text for a script. NULL restores the built-in text. */
void script_stage_replace(enum script_name name, const char *text);

/* Returns the text of a script, as it is built into the daemon. */
const char *script_stage_text(enum script_name name);

/* Asserts that a line of the last reply is an error that contains `word`. The rest of the text of
 * an error depends on the version of Redis. */
void script_stage_expect_error(int line, const char *word);

/* Starts a Redis whose clock stands still, so that no expiry depends on the speed of the machine.
 * The clock advances by a millisecond before each script_stage_call(). */
struct redis_server *script_stage_start_server(void);
void script_stage_pass_ms(int64_t ms);
