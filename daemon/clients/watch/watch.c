/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Decides for each `watch` request whether the sighting of its key is the reply:
 *
 *      start ---> decide ---> reply
 *                  ^  |-----> PENDING: the reply needs a look that begins after the request
 *                  |  '-----> SETTLED: the client has seen this, or Redis will soon know the holder
 *                  |             |
 *                  '-- WOKEN <---'  the look has ended, the holder has changed, or wait_ms is over
 */

#include "daemon/clients/watch/watch.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"
#include "daemon/clients/remote/remote_holder.h"
#include "daemon/clients/status/holder.h"
#include "daemon/clients/status/refusal.h"
#include "daemon/clients/watch/watch_look.h"
#include "daemon/core/broker.h"
#include "daemon/core/state/route.h"

#include <assert.h>
#include <string.h>

enum {
    WATCH_TURN_MAX = 128,   /* timers, and watchers, in one turn: about a millisecond */
    WATCH_REPLY_ROOM = 256, /* for all of a reply but its id and its texts */
    WATCH_REDIS_PAUSE_MS = 10,
    /* Longer than a first contact with Redis, and shorter than the libraries wait for a reply. */
    WATCH_RECOVERY_MS = 4000,
};

/* --- replies ---------------------------------------------------------------------------------- */

/* `holder` is JSON. `name` and `remark` are a further member, unless `remark` is NULL. */
static void watch_reply_with_remark(struct request *request, int64_t seen, const char *holder,
                                    const char *name, const char *remark)
{
    struct buf *out = session_open_reply(request);
    size_t text_len = request->key.len + (remark != NULL ? strlen(remark) : 0);
    struct print print = print_buf_open(out, WATCH_REPLY_ROOM + request->wire_id.len +
                                                 6 * text_len + strlen(holder));
    rpc_print_open(&print, request->wire_id, "result");
    print_literal(&print, "{");
    print_member(&print, "key", request->key.bytes, request->key.len);
    print_json(&print, "holder", holder);
    print_optional(&print, name, remark);
    print_number(&print, "seen", seen);
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
    session_close_reply(request);
}

static void watch_reply(struct request *request, int64_t seen, const char *holder)
{
    watch_reply_with_remark(request, seen, holder, /* name= */ "", /* remark= */ NULL);
}

static void watch_reply_here(struct request *request, int64_t seen)
{
    struct session_set *sessions = request->session->set;
    const struct key *key = broker_find(sessions->broker, request->key.bytes, request->key.len);
    char holder[HOLDER_OBJECT_MAX];
    bool fits = holder_print_object(holder_find(key), request->session, holder);
    assert(fits);
    watch_reply(request, seen, holder);
}

static void watch_reply_described(struct request *request, const struct sighting *sighting)
{
    char holder[HOLDER_OBJECT_MAX];
    bool is_told = remote_holder_age(sighting->text, clock_now_ms() - sighting->at_ms, holder);
    watch_reply(request, sighting->seen, is_told ? holder : "{}");
}

static void watch_refuse(struct request *request, const struct sighting *failed)
{
    struct fx_reply refused = {
        .key = request->key.bytes,
        .key_len = request->key.len,
        .refusal = failed->limit != NULL ? REFUSED_LIMIT : REFUSED_UNAVAILABLE,
        .limit = failed->limit,
        .last_error = failed->text,
        .remaining_ms = -1,
    };
    refusal_count(request, &refused);
    refusal_reply(request, &refused);
}

/* --- the decision ----------------------------------------------------------------------------- */

/* Whether the holder that the client has seen is known to have ended. The key has no holder on this
 * host. */
static bool watch_has_ended(const struct watcher *watcher)
{
    const struct watched *key = watcher->interest->key;
    int64_t here = watcher_seen(key->set->context->config.instance, 0, NULL, 0);
    return watcher->seen > WATCHER_NOBODY &&
           (watcher->seen == key->ended_seen || watcher_is_same_host(watcher->seen, here));
}

/* The `seen` that a reply would have now. If it is the watcher's own, there is no news. 0: there is
 * nothing to report but an error. */
static int64_t watch_seen_now(const struct watcher *watcher)
{
    const struct watched *key = watcher->interest->key;
    const struct sighting *sighting = &key->sighting;
    if (sighting->kind == SIGHTING_HERE) {
        /* All watchers share the sighting, but not all of them can see the note. */
        const struct client_context *context = key->set->context;
        return holder_seen(context, watcher->request->session,
                           broker_find(context->broker, key->name, key->name_len));
    }
    if (sighting->kind == SIGHTING_FAILED && watch_has_ended(watcher)) {
        /* Not "free": Redis might be away for this host only, and another host has the key. */
        return WATCHER_UNKNOWN;
    }
    if (sighting->kind == SIGHTING_TAKEN && sighting->seen != WATCHER_UNKNOWN &&
        watcher_is_same_host(watcher->seen, sighting->seen) && !watch_has_ended(watcher)) {
        /* The holder is most likely still the same, and its daemon is being replaced. */
        return watcher->seen;
    }
    return sighting->seen;
}

/* Whether the sighting is a reason to reply before the request's deadline. */
static bool watch_is_news(const struct watcher *watcher, int64_t seen_now)
{
    if (watcher->seen == 0) {
        return true;
    }
    if (watcher->interest->key->sighting.kind == SIGHTING_VACANT) {
        return false;
    }
    return seen_now != 0 && seen_now != watcher->seen;
}

static void watch_reply_sighting(struct request *request, const struct sighting *sighting,
                                 int64_t seen)
{
    if (seen == 0) {
        watch_refuse(request, sighting);
    } else if (seen == WATCHER_NOBODY) {
        watch_reply(request, seen, "null");
    } else if (sighting->kind == SIGHTING_HERE) {
        watch_reply_here(request, seen);
    } else if (sighting->kind == SIGHTING_DESCRIBED) {
        watch_reply_described(request, sighting);
    } else if (sighting->kind == SIGHTING_TAKEN) {
        watch_reply_with_remark(request, seen, "{}", "silent_host", sighting->text);
    } else {
        watch_reply(request, seen, "{}");
    }
}

/* From now on, only later looks count for the watcher, and it is woken at that time. */
static void watch_set_bounds(struct watcher *watcher, int64_t wake_at_ms)
{
    struct watch_set *set = watcher->interest->key->set;
    watcher->since_id = set->context->sessions.requests.last_id;
    watch_set_timer(set, &watcher->timer, WATCH_DUE_WATCHER, wake_at_ms);
}

/* Whether the request waits a little longer instead of failing, because Redis is likely to know the
 * key's holder soon. */
static bool watch_awaits_redis(const struct watcher *watcher)
{
    const struct watched *key = watcher->interest->key;
    struct broker *broker = key->set->context->broker;
    const struct route *route = route_of(broker, key->name, key->name_len);
    const struct recovery *recovery = &route->recovery;
    bool is_early = clock_now_ms() < watcher->began_at_ms + broker->settings.redis_timeout_ms;
    /* A request with `seen` waits through any outage. */
    if (watcher->seen != 0) {
        return false;
    }
    /* A connection that is being made is no outage yet. */
    if (route->state != LINK_UP) {
        return route->state == LINK_CONNECTING && is_early;
    }
    /* A holder that Redis has is reported at once, and so is Redis's error. */
    if (!key->sighting.is_doubt || recovery->error[0] != '\0') {
        return false;
    }
    /* The roll call is in flight. */
    if (recovery->state == RECOVERY_UNSURE) {
        return is_early;
    }
    if (route_has_just_moved(broker, key->name, key->name_len, clock_now_ms())) {
        return clock_now_ms() < watcher->began_at_ms + WATCH_RECOVERY_MS;
    }
    /* A recovery that lasts longer waits for a missing host, which can take minutes. */
    int64_t since_ms = timing_min(watcher->began_at_ms, recovery->wait.since_ms);
    return recovery->wait.is_recovery && clock_now_ms() < since_ms + WATCH_RECOVERY_MS;
}

static void watch_decide(struct watcher *watcher)
{
    struct watched *key = watcher->interest->key;
    const struct sighting *sighting = &key->sighting;
    bool is_here = watch_look_here(key);
    if (!is_here && watch_awaits_redis(watcher)) {
        watch_set_bounds(watcher, clock_now_ms() + WATCH_REDIS_PAUSE_MS);
        watcher_move(watcher, WATCHER_SETTLED);
        return;
    }
    bool is_outdated = sighting->is_doubt && !watch_look_is_in_doubt(key);
    bool is_current = is_here || (sighting->look_id > watcher->since_id && !is_outdated);
    int64_t seen_now = watch_seen_now(watcher);
    bool is_due =
        clock_now_ms() >= watcher->request->watch.until_ms || watch_is_news(watcher, seen_now);
    if (is_due && is_current) {
        watch_reply_sighting(watcher->request, sighting, seen_now);
        return;
    }
    if (is_due || sighting->kind == SIGHTING_NONE) {
        watcher_move(watcher, WATCHER_PENDING);
        /* A look in flight is enough if it began after the request and will end soon. */
        if (key->look.id <= watcher->since_id || key->look.state == LOOK_AWAITING) {
            watch_look_soon(key);
        }
        return;
    }
    watcher_move(watcher, WATCHER_SETTLED);
    if (sighting->kind == SIGHTING_VACANT && watcher->seen != WATCHER_NOBODY) {
        watch_look_confirm(key);
    }
}

/* --- requests --------------------------------------------------------------------------------- */

void watch_begin(struct request *request)
{
    struct session *session = request->session;
    request->watch.watcher = watcher_new(&client_context_of(session)->watches, request->key.bytes,
                                         request->key.len, session->requests.user);
    request->watch.watcher->request = request;
    request->watch.watcher->seen = request->watch.seen;
    request->watch.watcher->began_at_ms = clock_now_ms();
    watch_look_join(request->watch.watcher->interest);
}

void watch_start(struct request *request)
{
    if (request->watch.watcher == NULL) {
        return; /* it was cancelled */
    }
    watch_set_bounds(request->watch.watcher, request->watch.until_ms);
    watch_decide(request->watch.watcher);
}

void watch_resume(struct request *request)
{
    watch_begin(request);
    if (request->parked == NULL) {
        watch_set_bounds(request->watch.watcher, request->watch.until_ms);
        watcher_move(request->watch.watcher, WATCHER_WOKEN);
    }
}

void watch_hurry(struct request *request)
{
    if (!request_is_watching(request)) {
        return;
    }
    request->watch.until_ms = 0;
    if (request->watch.watcher->state != WATCHER_NEW) {
        watcher_move(request->watch.watcher, WATCHER_WOKEN);
    }
}

void watch_cancel(struct request *request)
{
    watcher_free(request->watch.watcher);
    request->watch.watcher = NULL;
    if (request->parked != NULL) {
        session_withdraw(request);
    } else {
        session_cancel(request);
    }
}

/* --- all watches ------------------------------------------------------------------------------ */

void watch_changed(struct client_context *context, const char *key, size_t key_len)
{
    struct watched *watched = watched_find(&context->watches, key, key_len);
    if (watched != NULL) {
        (void)watch_look_here(watched);
    }
    watch_question_changed(&context->watches, key, key_len);
}

static void watch_on_timer(struct watch_set *set, struct timer *due)
{
    heap_clear(&set->timers, due);
    switch ((enum watch_due)due->kind) {
    case WATCH_DUE_WATCHER:
        watcher_move(CONTAINER_OF(due, struct watcher, timer), WATCHER_WOKEN);
        break;
    case WATCH_DUE_KEY:
        watch_look_on_key_due(CONTAINER_OF(due, struct watched, timer));
        break;
    case WATCH_DUE_USER:
        watch_look_on_user_due(set, CONTAINER_OF(due, struct watch_user, timer));
        break;
    case WATCH_DUE_QUESTION:
        watch_question_answer(set, due);
        break;
    }
}

void watch_tick(struct client_context *context)
{
    struct watch_set *set = &context->watches;
    int64_t now_ms = clock_now_ms();
    for (int i = 0; i < WATCH_TURN_MAX && heap_next_ms(&set->timers) <= now_ms; i++) {
        watch_on_timer(set, heap_peek(&set->timers));
    }
    for (int i = 0; i < WATCH_TURN_MAX && fair_queue_peek(&set->woken) != NULL; i++) {
        watch_decide(CONTAINER_OF(fair_queue_pop(&set->woken), struct watcher, queue_item));
    }
    /* What is left waits for a later turn, so that the loop serves other clients in between. */
    int64_t next_ms = heap_next_ms(&set->timers);
    if (fair_queue_peek(&set->woken) != NULL || next_ms <= now_ms) {
        heap_set(set->due, &set->tick, now_ms + 1);
    } else if (next_ms != DEADLINE_NEVER) {
        heap_set(set->due, &set->tick, next_ms);
    } else {
        heap_clear(set->due, &set->tick);
    }
}

void watch_open(struct client_context *context)
{
    struct watch_set *set = &context->watches;
    set->context = context;
    set->due = &context->sessions.due;
    set->tick.kind = CLIENT_DUE_WATCHER;
    heap_init(&set->timers);
}

void watch_close(struct client_context *context)
{
    struct watch_set *set = &context->watches;
    watch_question_close_all(set);
    id_map_deinit(&set->looks);
    heap_deinit(&set->timers);
}
