/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A courier is a thread that delivers the last lines of a session, after the program has stopped
 * waiting for the daemon. It has its own connection and its own copy of the lines, and never
 * touches the client, so it can outlive rlock_close(). It blocks all signals.
 */

#include "proto/client/stream.h"

struct courier;

/* Starts a courier with the stream's address and queued output, which must end with `bye`. The
 * courier ends when a daemon has read all lines, or none has accepted them by `deadline_ms`. An
 * exit of the process waits briefly for it. NULL: no thread could be started. */
struct courier *courier_start(const struct stream *stream, int64_t deadline_ms);
/* Whether this process is a forked child of the one that has the thread. */
bool courier_is_inherited(const struct courier *courier);
/* Whether the thread still runs in this process. */
bool courier_is_running(const struct courier *courier);
/* Gives up the handle, which can be NULL. A running thread continues. */
void courier_free(struct courier *courier);
