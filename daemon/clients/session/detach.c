/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes and finds the sessions of detached locks.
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
