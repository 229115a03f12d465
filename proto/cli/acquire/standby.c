/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/acquire/standby.h"

#include "proto/cli/query/reply.h"

#include <stdio.h>
#include <string.h>

enum {
    STANDBY_SHORT_PAUSES = 4, /* most obstacles are gone within these */
    STANDBY_PAUSE_MS_MIN = 1000,
    STANDBY_PAUSE_MS_MAX = 60000,
    STANDBY_COOLDOWN_PAUSE_MS_MAX = 10000, /* no standby is notified of an ended cooldown */
    STANDBY_LAST_MS = 1000,    /* the last attempts tell an outage from a holder that has stayed */
    STANDBY_WATCH_MS = 600000, /* ends the watch of a key that is no longer the obstacle */
};

static int64_t standby_longest_pause_ms(const struct standby *standby, const struct retry *retry)
{
    if (standby->n_refusals <= STANDBY_SHORT_PAUSES) {
        return 0;
    }
    int64_t pause_ms = STANDBY_PAUSE_MS_MIN;
    for (unsigned i = STANDBY_SHORT_PAUSES;
         i < standby->n_refusals && pause_ms < STANDBY_PAUSE_MS_MAX; i++) {
        pause_ms *= 2;
    }
    if (standby->is_cooldown) {
        int64_t cooldown_ms = schedule_find_cooldown_ms(&retry->schedule, retry->lock);
        return clock_earlier(pause_ms, clock_earlier(cooldown_ms, STANDBY_COOLDOWN_PAUSE_MS_MAX));
    }
    return clock_earlier(pause_ms, STANDBY_PAUSE_MS_MAX);
}

static void standby_enter(struct standby *standby, enum standby_state state)
{
    standby->state = state;
    standby->call_id = 0;
}

void standby_begin(struct standby *standby, const struct retry *retry, struct link *link,
                   const struct rlock_error *error)
{
    const char *key = refusal_key(retry->args, error);
    standby->link = link;
    standby->until_ms = 0;
    if (retry->args->standby_ms == 0 || error->code != RLOCK_E_HELD) {
        return;
    }
    standby->n_refusals++;
    standby->is_cooldown = reply_is_resting(retry->lock);
    int64_t pause_ms = retry_shorten_ms(standby_longest_pause_ms(standby, retry));
    standby->until_ms =
        clock_earlier(clock_now_ms() + pause_ms, retry->schedule.until_ms - STANDBY_LAST_MS);
    bool is_watched = standby->state != STANDBY_AWAKE && strcmp(key, standby->key) == 0;
    if (pause_ms > 0 && !standby->is_cooldown && !is_watched) {
        snprintf(standby->key, sizeof(standby->key), "%s", key);
        standby_enter(standby, STANDBY_ASKING);
    }
}

/* `result` is NULL after an error. */
static void standby_handle_reply(struct standby *standby, const json_t *result)
{
    const json_t *holder = json_object_get(result, "holder");
    int64_t seen = reply_int(result, "seen", 0);
    int64_t fence = reply_int(holder, "fence", 0);
    /* `seen` also changes with the holder's note. */
    bool is_same = seen == standby->seen || (fence != 0 && fence == standby->fence);
    if (!json_is_object(holder) || (standby->state == STANDBY_WATCHING && !is_same)) {
        standby_enter(standby, STANDBY_AWAKE);
        return;
    }
    standby->seen = seen;
    standby->fence = fence;
    standby_enter(standby, STANDBY_WATCHING);
}

void standby_on_event(struct standby *standby, const struct rlock_event *event)
{
    if (event->type == RLOCK_EVENT_AWAY || event->type == RLOCK_EVENT_ENDED) {
        standby_enter(standby, STANDBY_AWAKE);
    } else if (event->type == RLOCK_EVENT_REPLY && standby->call_id != 0 &&
               event->call_id == standby->call_id) {
        json_t *result = event->result != NULL ? json_loads(event->result, 0, NULL) : NULL;
        standby_handle_reply(standby, result);
        json_decref(result);
    }
}

static void standby_watch(struct standby *standby)
{
    json_t *params = json_pack("{s:s, s:i}", "key", standby->key, "wait_ms", STANDBY_WATCH_MS);
    if (standby->state == STANDBY_WATCHING) {
        json_object_set_new(params, "seen", json_integer(standby->seen));
    }
    standby->call_id = link_send(standby->link, "watch", params);
    if (standby->call_id == 0) {
        standby_enter(standby, STANDBY_AWAKE);
    }
}

int64_t standby_plan(struct standby *standby, int64_t planned_ms)
{
    if (standby->state != STANDBY_AWAKE && standby->call_id == 0) {
        standby_watch(standby);
    }
    /* ASKING counts, too, so that a Redis which is slow to answer gets no further attempts. */
    bool can_sleep = standby->state != STANDBY_AWAKE || standby->is_cooldown;
    return can_sleep ? clock_later(planned_ms, standby->until_ms) : planned_ms;
}
