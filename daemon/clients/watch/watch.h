/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `watch`: who holds a key, on whichever host, as soon as that is not what the client has
 * seen already. The client then asks again, so nothing is kept for it in between.
 *
 * All watchers of a key share one search for its holder (watch_look.h). A change is usually seen
 * after some milliseconds, or up to a second if the key was free; and after up to three seconds if
 * a message was lost. These rules hold:
 *
 *   - A reply never rests on a look that began before its request.
 *   - A key is reported as free only if no daemon that has it in Redis has a holder. A key that is
 *     vacant for a moment between two holders is not reported as free, except during the long gap
 *     for a program that polls (core/turns/handoff.c).
 *   - No key is reported as free while Redis might have lost it. That counts as an outage.
 *   - A holder that is known to have ended is reported as unknown until the next one is known.
 *   - A turn of the loop serves a limited number of watchers, and users take turns.
 */

#include "daemon/clients/session/session.h"
#include "daemon/clients/watch/watch_question.h"

struct client_context;

void watch_open(struct client_context *context);
void watch_close(struct client_context *context); /* after all sessions have ended */

/* Creates the request's watcher. The caller posts an event for the request, whose reply shows that
 * its turn has come, and leads to watch_start(). */
void watch_begin(struct request *request);
/* The request now waits for a change, until request->watch.until_ms. It might be replied to at
 * once. */
void watch_start(struct request *request);
/* Begins a request again after a replacement of the program, and starts it unless it is parked. */
void watch_resume(struct request *request);
/* The client has left: the request is replied to soon. Requests of other methods are left alone. */
void watch_hurry(struct request *request);
void watch_cancel(struct request *request);

/* Handles the CLIENT_DUE_WATCHER timer: does one turn's work for all watches. */
void watch_tick(struct client_context *context);
/* The holder of a key on this host might have changed, or its note. */
void watch_changed(struct client_context *context, const char *key, size_t key_len);
