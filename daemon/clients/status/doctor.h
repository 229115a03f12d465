/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `doctor`: which Redis this daemon uses, and which other daemons share its locks.
 *
 * Redis names the others (redis/survey.h). Each is asked for its version, prefix and database with
 * a question of the same name. The reply has facts only; `rlock doctor` says what is wrong.
 */

#include "daemon/clients/session/session.h"

struct client_context;
struct fx_reply;

/* Answers the request when all others have replied, or after half a second and a millisecond for
 * each of them. */
void doctor_begin(struct request *request);
/* The same for a request with a key. It asks only the daemon that `inspected` names, if any. */
void doctor_ask_holder(struct request *request, const struct fx_reply *inspected);

/* Another daemon asks about this one. With the parameter `names`, the answer also has the host
 * names that this daemon knows (introductions.h). */
void doctor_take_question(struct client_context *context, const struct rpc_call *call);
