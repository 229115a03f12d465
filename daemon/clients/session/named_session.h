/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Named sessions. The client chooses a secret name, and sends it on each new connection. Then it
 * sends all its open requests again, and the core recognizes the locks by their ids
 * (core/events/named_events.h). So the daemon keeps no reply or notification for a client that is
 * away.
 */

#include "daemon/clients/session/session.h"

/* Gives the connection of `visitor` to the session with this name, or the name to `visitor` if
 * there is no such session. Returns the session that has the connection. Returns NULL and sets
 * `ret_fault` if the connection cannot have this name. The output of a session that was resumed is
 * kept until session_deliver_kept(), so that no notification overtakes the reply to `hello`. */
struct session *named_session_enter(struct session *visitor, const char *name, size_t name_len,
                                    const char **ret_fault);
/* Makes the session follow the rules of named sessions. */
void named_session_adopt(struct session *session);

/* The id of a `lock` request as the id of its lock; 0 if it cannot be one. */
uint64_t named_session_lock_id(const struct rpc_call *call);
/* Whether the session has a lock with this id, in any state. */
bool named_session_has_lock(const struct session *session, uint64_t lock_id);
/* The session's open request with this id, or NULL. */
struct request *named_session_find_request(const struct session *session, uint64_t id);

/* Checks the ttl of a `refresh` by lock id against the rules for each key of the lock. It sets the
 * message's fence, so that the core refreshes only the lock that was checked. */
bool named_session_allow_refresh(struct session *session, struct message *message,
                                 char ret_fault[RIGHTS_FAULT_CAP]);
