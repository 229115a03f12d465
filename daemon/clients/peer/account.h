/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Counts and limits what one user's connections do, together: their number, their requests, and
 * their log lines.
 *
 * Log lines are limited for each user, so that a noisy user cannot hide the lines about others.
 */

#include "daemon/base/user.h"

#include <assert.h>
#include <sys/types.h>

/* Kinds of log lines about a user's sessions; each kind is limited by itself. */
enum account_log {
    ACCOUNT_LOG_LOST,    /* a lock was lost */
    ACCOUNT_LOG_FORCED,  /* a lock was taken away */
    ACCOUNT_LOG_DENIED,  /* a request was denied */
    ACCOUNT_LOG_DROPPED, /* a connection was dropped */
    ACCOUNT_LOG_REFUSED, /* a connection was refused */
    ACCOUNT_LOG_DELAYED, /* the user asks for more than its share */
    ACCOUNT_LOG_SKIPPED, /* a job was skipped although it was due */
    N_ACCOUNT_LOGS,
};
static_assert((int)N_ACCOUNT_LOGS <= (int)USER_LOGS_MAX, "each has a limit");

/* Finds or creates the user with this uid, and counts one more session for it. */
struct user *account_open(struct user_set *set, uid_t uid);
/* The user has one session less. It is kept for a while without sessions: otherwise a user who
 * reconnects would start afresh each time. */
void account_close(struct user_set *set, struct user *user);
/* Forgets users without sessions. */
void account_forget_all(struct user_set *set);

/* A lock of the user was lost, and the reply to its unlock came too early to say so. For the next
 * hour, Redis must confirm each of the user's unlocks; see core/turns/linger.h. */
struct user *account_note_late_loss(struct user_set *set, uid_t uid);
bool account_must_confirm(const struct user *user);

/* Like log_is_due(), for the user's lines of that kind. Returns the limit for log_due(), or NULL if
 * there is to be no line. */
struct log_limit *account_log_limit(struct user *user, enum account_log kind, enum log_level level);

/* Whether the uid stands for many users. If the daemon runs in a user namespace, the kernel reports
 * one uid for all users outside it. */
bool account_is_anybody(uid_t uid);
/* Root and the daemon's own user, who could stop the daemon anyway. */
bool account_is_owner(const struct user *user);

/* The user's name on this host, or its number as text. */
const char *account_name(struct user *user);

/* A request of the user has waited for other users. True if this keeps happening and deserves a log
 * line. */
bool account_delay(struct user *user);

/* The users that `asker` may see: only itself, or those with the most requests if `asker` is NULL.
 * Returns how many, at most `max`. */
size_t account_show(const struct user_set *set, const struct user *asker, const struct user **ret,
                    size_t max);
