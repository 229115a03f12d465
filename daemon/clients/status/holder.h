/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Describes a client of this host that holds a key: in refusals, and for other hosts.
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
struct key;

/* The client that has held the key for the longest time; NULL: nobody here. A client that waits
 * for further keys does not know yet that it has this one. `key` may be NULL. */
const struct claim *holder_find(const struct key *key);
/* The holder as a `seen` number (watcher.h). If `with_texts`, it also depends on the note. */
int64_t holder_seen(const struct session_set *sessions, const struct key *key, bool with_texts);

/* The session that holds the key with this fence, if it is the same user's; or NULL. */
struct session *holder_find_session(const struct session *client, const char *key, size_t key_len,
                                    int64_t fence);

/* Prints the members shown above, without braces. `with_texts`: also command and note. `claim`
 * NULL, or its client has gone: only the host. */
void holder_print(struct print *print, struct session_set *sessions, const struct claim *claim,
                  bool with_texts);

/* Prints the holder as a JSON object, with command and note. False: it does not fit. */
enum { HOLDER_OBJECT_MAX = 8192 }; /* bytes */
bool holder_print_object(const struct claim *claim, struct session_set *sessions,
                         char ret[HOLDER_OBJECT_MAX]);
/* Prints the members that lists and holder_print() share, for a holder or a waiting client. */
void holder_print_client(struct print *print, struct session *session, const struct claim *claim,
                         bool with_texts);
