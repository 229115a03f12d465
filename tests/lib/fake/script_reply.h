/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The replies of the scripts for locks (lua/parts/reply.lua), as a scripted Redis sends them. Each
 * result is valid until the next call in the same thread.
 */

#include "daemon/redis/connection/script.h"

#include <stdint.h>

/* Encodes lines that are separated by newlines, such as "ours fence=5\ntaken". A text that does not
 * begin with a lowercase letter is returned as it is, so a test can also give any other reply. */
const char *script_reply(const char *lines);

/* "ours" for each lock of the call, with fencing tokens from *next_fence on. */
const char *script_reply_success(enum script_name script, int argc, char *const *argv,
                                 int64_t *next_fence);
