/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers the question `holder` of other daemons (remote_holder.h). A daemon with watchers asks
 * with `seen` and `wait_ms`, and the answer waits until the holder here is another one. A question
 * that waits causes no command in Redis.
 */

#include "daemon/clients/session/session.h"

struct client_context;
struct watch_set;

enum { WATCH_QUESTION_WAIT_MS = 2000 }; /* the longest time that an answer waits */

void watch_take_question(struct client_context *context, const struct rpc_call *call);

/* The holder of a key on this host might have changed, or its note. */
void watch_question_changed(struct watch_set *set, const char *key, size_t key_len);
/* Handles a WATCH_DUE_QUESTION timer: sends the answer. */
void watch_question_answer(struct watch_set *set, struct timer *due);
/* Frees all questions without an answer. */
void watch_question_close_all(struct watch_set *set);
