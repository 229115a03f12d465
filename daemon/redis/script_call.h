/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Sends one call of a script, for one op or for several. The scripts in lua/ describe their
 * arguments, and lua/parts/call.lua describes the form of a call for several locks.
 */

#include "daemon/redis/connection/resp.h"

struct op;

/* Other clients of Redis wait while it executes a call: about 0.5 ms for this many locks. */
enum { SCRIPT_CALL_OPS_MAX = 100 };

/* Whether two ops for different keys can share a call. */
bool script_call_can_share(const struct op *a, const struct op *b);

/* Queues the call for `first` and the ops that follow it by `next`. Returns 0 or LINK_E_DOWN.
 * `on_done` gets `first` as its ctx. */
int script_call_send(struct op *first, reply_fn on_done);

/* Whether the text of the op's script was sent on the op's route after the op itself. */
bool script_call_is_uploaded(const struct op *op);

/* Loads the op's script, which Redis has lost, for later calls on the op's route. Does nothing if
 * the script is uploaded already. */
void script_call_reload(const struct op *op);
