/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Detached locks: they need no connection, and are held until somebody with the token unlocks them
 * or their time is over.
 *
 * Each belongs to a session of its own, which never has a client, and takes the lock along when the
 * daemon restarts. For clients the token has two parts:
 *
 *     token of the session, 32 digits . instance of the daemon that has it
 *
 * The second part tells other hosts which daemon to ask.
 */

#include "daemon/base/host_names.h"
#include "daemon/clients/session/session.h"

/* One message for all causes, so that another user cannot tell whether a token is valid. */
#define DETACH_UNKNOWN "the token is unknown, or its lock has ended or belongs to another user"

enum { DETACH_TOKEN_CAP = SESSION_TOKEN_LEN + 1 + HOST_NAMES_INSTANCE_LEN + 1 };

/* The name of the limit that forbids one more detached lock, or NULL. */
const char *detach_limit(const struct session *client);
/* Makes the session that is to own the lock that the client asks for. */
struct session *detach_open(const struct session *client);
/* The session of the lock with this token; NULL if the token is invalid, the lock is over, or the
 * client may not use it. */
struct session *detach_find(const struct session *client, const char *token, size_t token_len);

void detach_token(const struct session *session, char ret[DETACH_TOKEN_CAP]);

/* Handles FX_ENDED for any session. A detached session ends with its last lock, even if the request
 * that released the lock was dropped with its connection. */
void detach_on_ended(struct session *session);
/* Schedules the end of each detached session that has no lock left, after a replacement has
 * restored the core and all requests. The saved state does not have these ends. */
void detach_restore_ends(struct session_set *set);
