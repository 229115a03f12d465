/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Adds the locks of sessions to the history when they have ended, and to the log if the
 * configuration says so. Answers `history`.
 */

struct buf;
struct fx_notice;
struct request;
struct session;

/* Carries out FX_ENDED. */
void session_history_add(struct session *session, const struct fx_notice *ended);
/* Adds the session's locks that the stopping daemon has taken away, and that were not released. Its
 * other locks go on in the next run. */
void session_history_add_closing(struct session *session);

/* Prints the whole response to `history`, without the newline. */
void session_history_reply(struct buf *out, const struct request *request);
