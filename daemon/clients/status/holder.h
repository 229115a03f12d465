/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Describes a client of this host that holds a key: in refusals, and for other hosts. Also decides
 * who can see how much of a client.
 *
 *     "host":"db2","pid":812,"fence":7,"user":"alice","held_ms":250000,"command":"./deploy",
 *     "note":"v7"
 *
 * If the lock ends by itself, there is max_hold_ms; if it belongs to a token, "detached":true; and
 * at_least_ms if the key stays taken for so long.
 */

#include "daemon/clients/session/session.h"
#include "proto/wire/print.h"

struct claim;
struct client_context;
struct key;

/* How much an asker can see of a holder, a waiting client or an ended lock. */
enum holder_view {
    HOLDER_VIEW_NONE,    /* not who it is */
    HOLDER_VIEW_PROCESS, /* its user and pid */
    HOLDER_VIEW_ALL,     /* also its commands and its note, which can contain secrets */
};

/* The view of the clients of the user `uid`. That user and administrators see all. Other users and
 * other hosts see what lease.describe allows. Here and below, `asker` NULL is another host. */
enum holder_view holder_view(const struct client_context *context, struct session *asker,
                             uid_t uid);

/* The client that has held the key for the longest time; NULL: nobody here. A client that waits
 * for further keys does not know yet that it has this one. `key` may be NULL. */
const struct claim *holder_find(const struct key *key);
/* The holder as a `seen` number (watcher.h), which depends on the note only if the asker can see
 * the note. */
int64_t holder_seen(const struct client_context *context, struct session *asker,
                    const struct key *key);
/* The same for an asker who sees all. */
int64_t holder_seen_with_note(const struct client_context *context, const struct key *key);

/* The session that holds the key with this fence, if it is the same user's; or NULL. */
struct session *holder_find_session(const struct session *client, const char *key, size_t key_len,
                                    int64_t fence);

/* Prints the members shown above, without braces. Prints only the host if `claim` is NULL, or if
 * its client has gone or is hidden from the asker. */
void holder_print(struct print *print, const struct client_context *context, struct session *asker,
                  const struct claim *claim);

/* Prints the holder as a JSON object for a client of this host. False: it does not fit. */
enum { HOLDER_OBJECT_MAX = 8192 }; /* bytes */
bool holder_print_object(const struct claim *claim, struct session *asker,
                         char ret[HOLDER_OBJECT_MAX]);
/* Prints the members that lists and holder_print() share, for a holder or a waiting client. */
void holder_print_client(struct print *print, struct session *session, const struct claim *claim,
                         enum holder_view view);
