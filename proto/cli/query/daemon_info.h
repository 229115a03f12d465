/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Checks options against the running daemon's version and configuration. Only a command that uses
 * such an option sends the additional request, which is `hello`.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/query/query.h"

/* The first option of a lock request that needs version 0.2.0; NULL: there is none. */
const char *daemon_info_find_new_option(const struct args *args);
/* Checks that the daemon supports that option. Returns 0, or an exit status after a message. */
int daemon_info_check_version(const json_t *hello, const char *name);
/* The same for changing a note, with a code for query_run(). `name` is what the user has typed. */
int daemon_info_check_note_change(struct query *query, const char *name);

/* Whether the note deserves daemon_info_warn_of_note(): lease.describe hides it from other hosts,
 * standard error is a terminal, and the options do not ask for silence. Daemons before 0.3.0 do not
 * report that setting. */
bool daemon_info_hides_note(struct rlock_client *client, const struct args *args, const char *note);
void daemon_info_warn_of_note(void);

/* Whether another host's daemon that has locked the key is known to have an earlier version. A
 * daemon before 0.7.0 cannot ask only that host, so any other daemon counts then. */
bool daemon_info_has_older_holder(struct rlock_client *client, const char *key,
                                  const char *version);
/* The record of the job with that key, which the caller frees. NULL: none, or an error. */
json_t *daemon_info_find_job(struct rlock_client *client, const char *key, int timeout_ms);
/* Whether the history of `host`, which has locked the key, shows that its last lock was granted
 * before that instant. False also if the history is unavailable. */
bool daemon_info_was_granted_before(struct rlock_client *client, const char *key, const char *host,
                                    int64_t before_ms);
