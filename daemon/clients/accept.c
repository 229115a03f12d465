/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Accepts a client, or refuses it if a limit is reached.
 */

#include "daemon/clients/accept.h"

#include "daemon/base/stats.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/socket/unwanted_fds.h"

#include <assert.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    ACCEPT_FOR_ADMIN = 8,  /* connections of administrators beyond limits.connections */
    ACCEPT_FOR_RETURN = 8, /* of a user beyond limits.connections_per_user */
    ACCEPT_LAST_PART = 10, /* see accept_is_full() */
    ACCEPT_REFUSAL_CAP = 512,
};

/* Whether there are too many connections for one more of this user. The last tenth is for users who
 * have fewer than are left, so that a few greedy users leave room for others. Administrators get in
 * even if all are taken. */
static bool accept_is_full(const struct client_context *context, const struct user *user)
{
    int64_t max = context->config.connections_max;
    int64_t left = max - (int64_t)context->stats->connections;
    if (account_is_owner(user)) {
        return user->n_connections >= max || left <= -ACCEPT_FOR_ADMIN;
    }
    return left <= 0 || (left <= max / ACCEPT_LAST_PART && user->n_connections >= left);
}

/* Whether the user has too many connections. The session of a client that is away counts, and so
 * does its new connection until it resumes the session. So a few more are allowed for clients that
 * come back. */
static bool accept_has_too_many(const struct session_set *sessions, const struct user *user)
{
    int64_t spare = sessions->n_away > 0 ? ACCEPT_FOR_RETURN : 0;
    return user->n_connections + unwanted_fds_count(user->id) >=
           sessions->config.connections_per_user_max + spare;
}

/* Whether the user's memory allows no further connection. A user must be able to resume a session
 * or release a detached lock even above the limit, which restored locks can exceed. */
static bool accept_lacks_memory(const struct session_set *sessions, const struct user *user)
{
    size_t bytes_max = sessions->users->bytes_max;
    if (user->n_away > 0 || user->n_detached > 0) {
        bytes_max *= 2;
    }
    return user->n_bytes + sizeof(struct session) > bytes_max;
}

/* The name of the limit that forbids one more connection of this user, or NULL. */
static const char *accept_charge(struct client_context *context, struct user *user)
{
    if (accept_is_full(context, user)) {
        return "connections";
    }
    if (accept_has_too_many(&context->sessions, user)) {
        return "connections_per_user";
    }
    if (accept_lacks_memory(&context->sessions, user)) {
        return "memory_per_user";
    }
    return NULL;
}

/* Tells the client which limit is reached, and disconnects it. Nothing is read from such a
 * connection, so it costs no more than this. */
static void accept_refuse(struct session_set *sessions, int fd, struct process *process,
                          const char *limit)
{
    char line[ACCEPT_REFUSAL_CAP];
    struct message_error error = MESSAGE_ERROR(WIRE_LIMIT);
    struct print print = print_into(line, sizeof(line));
    error.limit = limit;
    message_print_error(&print, (struct rpc_id){0}, &error);
    print_literal(&print, "\n");
    assert(!print.full);
    (void)!send(fd, line, (size_t)(print.at - line), MSG_NOSIGNAL); /* the client may have gone */
    unwanted_fds_close(fd, process->user->id);
    sessions->stats->connections_refused++;
    process->user->n_denied++;
    process_log(process, ACCOUNT_LOG_REFUSED, LOG_LEVEL_WARNING, "connection refused: limits.%s",
                limit);
    process_close(process, sessions->users);
}

void accept_client(void *ctx, int fd)
{
    struct client_context *context = ctx;
    struct creds creds;
    struct process process;
    if (creds_read(fd, &creds) < 0) {
        close(fd);
        return;
    }
    process_open(&process, context->sessions.users, &creds);
    const char *limit = accept_charge(context, process.user);
    if (limit != NULL) {
        accept_refuse(&context->sessions, fd, &process, limit);
        return;
    }
    context->stats->connections_total++;
    (void)lifetime_open(&context->sessions, &process, SESSION_CONNECTED, fd);
}
