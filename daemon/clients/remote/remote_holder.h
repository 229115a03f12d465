/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks another daemon who holds a key. Redis knows which daemon has it:
 *
 *     client --- inspect ---> this daemon --- holder ---> the other one
 *                  <---------------------    <---------
 *
 * The question `holder` has `key`, the key's name in Redis. Its result is an object with `host`,
 * `pid`, `fence`, `user`, `held_ms`, `command` and `note`, which are left out if that daemon does
 * not tell (lease.describe), and with `limit`, how many may hold the key at once, or 0; or it is
 * null. If no answer comes, the client gets what Redis has said, and the host name.
 *
 * With `seen` and `wait_ms`, the answer waits until the holder is another one: see
 * watch_question.h.
 */

#include "daemon/clients/remote/remote.h"
#include "daemon/clients/status/holder.h"
#include "daemon/core/effect.h"

struct client_context;
struct key;

/* The first daemon in Redis's answer that is not this one, without a NUL; NULL: there is none. */
const char *remote_holder_find_other(const struct session_set *sessions,
                                     const struct fx_reply *reply);
/* Asks another daemon if that makes sense, and returns whether it did. If so, this file replies to
 * the request, with the answer and what Redis has said. */
bool remote_holder_ask(struct request *request, const struct fx_reply *reply);
/* The same, for a caller that replies by itself: asks the first other daemon in `reply`. */
bool remote_holder_ask_daemon(struct request *request, const struct fx_reply *reply,
                              remote_answer_fn on_answer);
/* Whether all that Redis has found at the key is a lease that lingers on this host. */
bool remote_holder_is_own_lease(const struct session_set *sessions, const struct fx_reply *reply);
/* Prints the holder anew as a JSON object. False: the answer names no holder. */
bool remote_holder_copy(const json_t *result, char ret[HOLDER_OBJECT_MAX]);
/* The same for a result of remote_holder_copy(), with its times as they are `age_ms` later. */
bool remote_holder_age(const char *holder, int64_t age_ms, char ret[HOLDER_OBJECT_MAX]);

/* Asks about the keys that context->scan has found for a LIST, once. The list is looked at
 * again when the answers are there. */
bool remote_holder_ask_for_list(struct request *request);
/* Takes the core's reply to a request that was made here, for one key of a list. */
void remote_holder_take_part(struct request *request, enum effect_kind kind,
                             const struct fx_reply *reply);

/* The key that another daemon asks about; NULL: it cannot be one of ours. */
const char *remote_holder_read_key(const struct client_context *context,
                                   const struct rpc_call *call, size_t *ret_len);
/* Answers `holder`. `key` is NULL if nobody here wants it. `is_watched` adds `seen`. */
void remote_holder_answer(struct client_context *context, struct rpc_id id, const struct key *key,
                          bool is_watched);
