/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Replies to refused lock requests. If somebody else has the key, the error names the holder:
 *
 *     on this host       the holder is known at once
 *     on another host    the daemon there is asked, as for `inspect`, but for 200 ms at most. The
 *                        answer serves all refusals of the key within a second, so clients that try
 *                        again and again are not slowed down
 */

#include "daemon/clients/session/session.h"
#include "daemon/core/effect.h"

struct client_context;

/* Counts the refusal for the metrics. Call it once for a request, even if that has several keys. */
void refusal_count(const struct request *request, const struct fx_reply *refused);

/* Replies to the claim, at once or when the holder is known. */
void refusal_reply(struct request *request, const struct fx_reply *refused);
/* Takes the core's reply to the question about the key of a refused claim. */
void refusal_take_inspected(struct request *request, enum effect_kind kind,
                            const struct fx_reply *reply);

/* Appends the error, with the stall that caused it, if any. `holder`: a JSON object, or NULL. */
void refusal_print(struct buf *out, const struct request *request, const struct fx_reply *refused,
                   const char *holder);

/* Handles a CLIENT_DUE_REFUSAL timer: replies without the holder, or forgets the key. */
void refusal_end(struct timer *due);
void refusal_close_all(struct client_context *context);
