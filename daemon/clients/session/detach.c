/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes, finds and ends the sessions of detached locks.
 */

#include "daemon/clients/session/detach.h"

#include "daemon/clients/session/lifetime.h"

#include <string.h>

/* Detached locks need no connection. Their number is limited all the same, since all holders of a
 * key are looked at whenever something happens to it. */
const char *detach_limit(const struct session *client)
{
    return client->process.user->n_detached >= client->set->config.connections_per_user_max
               ? "connections_per_user"
               : NULL;
}

struct session *detach_open(const struct session *client)
{
    struct session_set *set = client->set;
    struct process process;
    process_open(&process, set->users, &client->process.creds);
    (void)process_cmdline(&process); /* lists show it, also when the client has gone */
    struct session *session = lifetime_open(set, &process, SESSION_DETACHED, -1);
    session->has_spoken = true;
    session_set_token(session, NULL);
    session_make_durable(session);
    return session;
}

void detach_token(const struct session *session, char ret[DETACH_TOKEN_CAP])
{
    struct print print = print_into(ret, DETACH_TOKEN_CAP - 1);
    print_text(&print, session->token);
    print_literal(&print, ".");
    print_text(&print, session->set->config.instance);
    *print.at = '\0';
}

struct session *detach_find(const struct session *client, const char *token, size_t token_len)
{
    const char *instance = client->set->config.instance;
    size_t len = SESSION_TOKEN_LEN;
    if (token_len != len + 1 + strlen(instance) || token[len] != '.' ||
        memcmp(token + len + 1, instance, token_len - len - 1) != 0) {
        return NULL;
    }
    struct session *session = session_find_token(client->set, token, len, client->requests.user);
    return session != NULL && session->state == SESSION_DETACHED ? session : NULL;
}

void detach_on_ended(struct session *session)
{
    if (session->state == SESSION_DETACHED) {
        session_end_idle(session);
    }
}

/* The core does not know a claim that is parked in its batch, so its session only seems idle. */
static void detach_keep_requested(const struct session *client)
{
    const struct request *request;
    DL_FOREACH (client->requests.all, request) {
        struct session *session = session_find(client->set, request->detached_id);
        if (session != NULL && request_is_claim(request)) {
            heap_clear(&client->set->due, &session->until);
        }
    }
}

void detach_restore_ends(struct session_set *set)
{
    for (struct session *session = set->all; session != NULL; session = session->hh.next) {
        if (session->state == SESSION_DETACHED) {
            session_end_idle(session);
        }
    }
    for (const struct session *client = set->all; client != NULL; client = client->hh.next) {
        detach_keep_requested(client);
    }
}
