/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * When sessions begin, what they do without a connection, and when they end (see the drawing in
 * session.h).
 *
 * Each connection begins with a session of its own, which ends with it. If the client names the
 * session (named_session.h), it outlives its connection for a while, and another connection can
 * resume it.
 */

#include "daemon/clients/session/session.h"

/* `set` is zeroed except for the members that its owner sets. `sinks` has only the
 * callbacks that take a client's lines (call.h); the others are set here. */
void lifetime_begin_all(struct session_set *set, uv_loop_t *loop, struct conn_sinks sinks);
void lifetime_reconfigure(struct session_set *set, const struct session_config *config);
/* Handles a bounded number of the timers that are due. Call it in each turn, before output is
 * written. Returns true if it should be called again without waiting. */
bool lifetime_tick(struct session_set *set) MUST_CHECK;
/* Carries out FX_DEPARTED. */
void lifetime_on_departed(struct session_set *set, uint64_t session_id);
/* Ends the turn, and has its output written. */
void lifetime_flush(struct session_set *set);
/* Ends all sessions, after writing as much output as the sockets take. Calls hooks.on_empty when
 * the last connection is closed, maybe at once. */
void lifetime_end_all(struct session_set *set);
/* Frees the set after hooks.on_empty, when its owner has cleared its own timers. */
void lifetime_close(struct session_set *set);

/* Makes a session, which takes over the process, and begins it. */
struct session *lifetime_open(struct session_set *set, const struct process *process,
                              enum session_state state, int fd);
/* Gives a new session its first state. `fd` is its connection, which it takes over; -1: it has
 * none. After an earlier run of the daemon, the caller has to call conn_restore(). */
void lifetime_begin(struct session *session, enum session_state state, int fd);
/* Watches for the end of the session's process. `death_fd` is from creds_open_death(). */
void lifetime_watch(struct session *session, int death_fd);

/* Keeps the client's locks for `grace_ms` after its connection has ended. */
void lifetime_extend(struct session *session, int64_t grace_ms);
/* Keeps them beyond the grace, for as long as the client's process is watched and lives. */
void lifetime_keep_until_exit(struct session *session);
/* Sets the end of a session that is away because the daemon has ended its connection. Its client
 * might not have noticed that, and relies on the validity that it was told last. So the session
 * lasts until then, even if the grace is shorter. The core must have the session's grants. */
void lifetime_cut_off(struct session *session);
/* Gives the connection of `visitor` to `session`, and ends `visitor`. */
void lifetime_resume(struct session *session, struct session *visitor);
/* The client says goodbye, or sends nothing more: its locks are released. The caller must call
 * lifetime_cancel_requests() next. */
void lifetime_leave(struct session *session, bool has_said_bye);
/* Cancels the waiting requests of a leaving session. Its connection ends after the last reply. */
void lifetime_cancel_requests(struct session *session);
