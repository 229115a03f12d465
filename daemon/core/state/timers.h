/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Deadlines of keys, claims and ended sessions, in a heap for each user. Users whose deadlines have
 * come take turns: if ten thousand waits of one user end in the same millisecond, they do not delay
 * the renewal of another user's lock.
 */

#include "daemon/core/state/state.h"

/* Sets a timer of the user. It must stay with this user until it is cleared. */
void timers_set(struct broker *broker, struct user *user, struct timer *timer, int64_t at_ms);
void timers_clear(struct broker *broker, struct user *user, struct timer *timer);

/* When the next timer is due; DEADLINE_NEVER: there is none. */
int64_t timers_next(const struct broker *broker);
/* Takes out a timer that is due now, of the user whose turn it is; NULL: there is none. */
struct timer *timers_take(struct broker *broker);
/* The user whose deadline timers_take() would return; NULL: none is due. */
struct user *timers_due_user(const struct broker *broker);
