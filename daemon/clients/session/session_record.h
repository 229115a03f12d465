/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A session as bytes, for the next run of the daemon: what stays of it when its connection ends.
 *
 * A stored session can have a random token instead of the digest of a name, and grants without lock
 * ids. No client can return to such a session. In every other respect it is treated like a named
 * one, so its locks last as long as its client was told, and end with the grace or the process.
 */

#include "daemon/base/record.h"
#include "daemon/clients/session/session.h"

void session_record_write(const struct session *session, struct buf *out);
/* Makes the session, which has no state yet. NULL: the input is not valid, or the session is there
 * already. */
struct session *session_record_read(struct session_set *set, struct record_input *in);
/* Gives a new session without a connection its state: its client is away, or it is a detached lock
 * and has none. */
void session_record_await(struct session *session);
/* Calls the two functions above, for the journal. A session that exists is skipped: NULL. */
struct session *session_record_restore(struct session_set *set, struct record_input *in);

/* The journal's record of a session: the above, the command line of a detached lock, and
 * `until_exit`. Returns false if there is no such session. A session that has ended while the core
 * still has its locks is written without a token. */
bool session_record_write_durable(const struct session_set *set, uint64_t id, struct buf *out);
void session_record_restore_durable(struct session_set *set, struct record_input *in);
bool session_record_exists(const struct session_set *set, uint64_t id);
bool session_record_is_detached(const struct session_set *set, uint64_t id);
/* Sets the end of each restored session, once the core has the grants. Sessions without a lock or
 * without a token end at once. */
void session_record_finish(struct session_set *set);

/* The first writes the command line of a session's process, if known. The second reads all of them,
 * up to a 0 or the end. So lists can show the command of a process that has ended by the next
 * run. */
void session_record_write_command(const struct session *session, struct buf *out);
void session_record_read_commands(struct session_set *set, struct record_input *in);
