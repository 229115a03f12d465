/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps a heap of deadlines for each user, and a heap of the users by their next deadline:
 *
 *      broker->users_due   user 7 at 100 --> user 0 at 130
 *                             |                 |
 *      user->timers           100 105 900       130 131
 *
 * A user who has just been served and has more deadlines that are due goes behind the users who
 * have waited longer.
 */

#include "daemon/core/state/timers.h"

static void timers_follow(struct broker *broker, struct user *user)
{
    int64_t next_ms = heap_next_ms(&user->timers);
    bool is_waiting = timer_is_set(&user->next_timer) && user->next_timer.at_ms <= broker->now_ms;
    if (next_ms == DEADLINE_NEVER) {
        heap_clear(&broker->users_due, &user->next_timer);
    } else if (!is_waiting || next_ms > broker->now_ms) { /* else it keeps its turn */
        heap_set(&broker->users_due, &user->next_timer, timing_max(next_ms, broker->now_ms));
    }
}

void timers_set(struct broker *broker, struct user *user, struct timer *timer, int64_t at_ms)
{
    heap_set(&user->timers, timer, at_ms);
    timers_follow(broker, user);
}

void timers_clear(struct broker *broker, struct user *user, struct timer *timer)
{
    if (timer_is_set(timer)) {
        heap_clear(&user->timers, timer);
        timers_follow(broker, user);
    }
}

int64_t timers_next(const struct broker *broker)
{
    return heap_next_ms(&broker->users_due);
}

struct user *timers_due_user(const struct broker *broker)
{
    if (timers_next(broker) > broker->now_ms) {
        return NULL;
    }
    return CONTAINER_OF(heap_peek(&broker->users_due), struct user, next_timer);
}

struct timer *timers_take(struct broker *broker)
{
    struct user *user = timers_due_user(broker);
    if (user == NULL) {
        return NULL;
    }
    struct timer *timer = heap_peek(&user->timers);
    histogram_add(&broker->stats->delay, broker->now_ms - timer->at_ms);
    heap_clear(&broker->users_due, &user->next_timer);
    return timer;
}
