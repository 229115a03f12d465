/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds a named session by a token that is derived from its name and its user. So the journal and
 * a replacement save it like any other session, and never contain the name.
 */

#include "daemon/clients/session/named_session.h"

#include "daemon/clients/session/lifetime.h"
#include "daemon/core/broker.h"

#include <string.h>
#include <uuid/uuid.h>

enum { NAMED_SESSION_NO_FENCE = -1 }; /* matches no grant */

/* The digest is cryptographic, so a user cannot find a name for the token of another user. */
static void named_session_token(const struct session *session, const char *name, size_t name_len,
                                char ret[SESSION_TOKEN_LEN])
{
    uuid_t space = {0}, digest;
    memcpy(space, &session->process.creds.uid, sizeof(session->process.creds.uid));
    uuid_generate_sha1(digest, space, name, name_len);
    session_print_token(digest, ret);
}

void named_session_adopt(struct session *session)
{
    session->is_named = true;
    if (session->conn != NULL) {
        session->conn->frame.skips_long_lines = true;
    }
}

struct session *named_session_enter(struct session *visitor, const char *name, size_t name_len,
                                    const char **ret_fault)
{
    char token[SESSION_TOKEN_LEN];
    named_session_token(visitor, name, name_len, token);
    struct session *session =
        session_find_token(visitor->set, token, sizeof(token), visitor->requests.user);
    if (session == visitor) {
        return session;
    }
    if (visitor->token[0] != '\0') {
        *ret_fault = "this connection already has another session";
        return NULL;
    }
    if (session == NULL) {
        if (visitor->set->config.grace_max_ms > 0) {
            session_set_token(visitor, token);
        }
        named_session_adopt(visitor);
        return visitor;
    }
    if (visitor->requests.all != NULL) {
        *ret_fault = "a client that returns to its session must send hello before other requests";
        return NULL;
    }
    lifetime_resume(session, visitor);
    named_session_adopt(session); /* the journal does not say that a session is named */
    return session;
}

uint64_t named_session_lock_id(const struct rpc_call *call)
{
    uint64_t id = 0;
    for (size_t i = 0; i < call->canonical_len; i++) {
        char digit = call->canonical[i];
        if (digit < '0' || digit > '9') {
            return 0;
        }
        id = id * 10 + (uint64_t)(digit - '0');
        if (id > MESSAGE_LOCK_ID_MAX) {
            return 0;
        }
    }
    return id;
}

bool named_session_has_lock(const struct session *session, uint64_t lock_id)
{
    return broker_has_lock(session->set->broker, session->id, lock_id);
}

struct request *named_session_find_request(const struct session *session, uint64_t id)
{
    char canonical[RPC_ID_MAX];
    struct print print = print_into(canonical, sizeof(canonical));
    print_int(&print, (int64_t)id);
    return request_find_by_name(&session->requests, canonical, (size_t)(print.at - canonical));
}

bool named_session_allow_refresh(struct session *session, struct message *message,
                                 char ret_fault[RIGHTS_FAULT_CAP])
{
    struct broker_lock lock;
    if (!message->has_ttl) {
        return true;
    }
    /* An earlier request of this turn can still become a lock with this id, on any key. */
    if (!broker_describe_lock(session->set->broker, session->id, message->lock_id, &lock)) {
        message->fence = NAMED_SESSION_NO_FENCE;
        return true;
    }
    message->fence = lock.grants[0].fence;
    for (size_t i = 0; i < lock.n_grants; i++) {
        struct rights_quota quota;
        message->key = lock.grants[i].key;
        message->key_len = lock.grants[i].key_len;
        if (!rights_allow(&session->rights, message, &quota, ret_fault)) {
            return false;
        }
    }
    return true;
}
