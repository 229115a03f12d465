/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `watch`: who holds a key, on whichever host, as soon as that is not what the client has
 * seen already. The client then asks again, so nothing is kept for it in between.
 *
 *     the key is             a change is noticed
 *
 *     held on this host      by the effects of the core
 *     held on another host   by its daemon, which answers the question `holder` when its holder
 *                            changes, or after two seconds
 *     free, or held by       by asking Redis again: soon after a change, and once a second later
 *     another program
 *
 * So a change is usually seen after some milliseconds, or up to a second if the key was free; and
 * after up to three seconds if a message was lost. A key that is free for a moment between two
 * holders is not reported as free.
 */

#include "daemon/clients/session.h"
#include "daemon/core/effect.h"

void watch_close(struct session_set *sessions); /* after all sessions have ended */

/* The request waits for a change, until request->until_ms. The caller posts the first EV_INSPECT
 * for it. */
void watch_begin(struct request *request);
/* The same after a replacement of the program. If the request is not parked, the event is posted
 * here. */
void watch_resume(struct request *request);
/* Takes the core's reply to EV_INSPECT. False: the caller replies to the request, with an error. */
bool watch_take(struct request *request, enum effect_kind kind, const struct fx_reply *reply);
/* The client has left: the request is replied to soon. Requests of other methods are left alone. */
void watch_hurry(struct request *request);
void watch_cancel(struct request *request);

/* Takes the question `holder` of another daemon (remote_holder.h). It is answered at once, or when
 * there is something else to tell than what that daemon has seen. */
void watch_take_question(struct session_set *sessions, const struct rpc_call *call);

/* Handles a watcher's timer: looks at the key again, or answers. */
void watch_wake(struct session_set *sessions, struct watcher *watcher);
/* The holder of a key on this host may have changed, or its note. */
void watch_changed(struct session_set *sessions, const char *key, size_t key_len);
