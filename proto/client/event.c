/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Applies the daemon's replies and notices to the locks, and turns them into events for the
 * program. It makes no decisions.
 *
 *     a line --> reply --> its flight --> grant, refuse, unlocked, refreshed --> event
 *          `---> notice --> the lock with that fence -----------------------------^
 */

#include "proto/client/client.h"

#include "proto/client/deadline.h"
#include "proto/client/field.h"
#include "proto/wire/rpc.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* Whether the program has had its last event for the lock. For several keys that is the first loss,
 * or the end of the last unlock. */
static bool event_is_known(struct rlock *whole, const struct rlock_event *event)
{
    bool is_unlocked = event->type == RLOCK_EVENT_UNLOCKED,
         is_last = is_unlocked || event->type == RLOCK_EVENT_LOST;
    if (whole->has_ended ||
        (is_unlocked && event->error == NULL && lock_in_state(whole, RLOCK_UNLOCKING) != NULL)) {
        return true;
    }
    whole->has_ended = is_last;
    return false;
}

/* The event function may free the lock, so the caller must not look at it afterwards. */
static void event_tell(struct rlock *lock, struct rlock_event event)
{
    if (lock->whole->is_private || event_is_known(lock->whole, &event)) {
        return;
    }
    event.lock = lock->whole;
    event.key = lock->key;
    event.fence = rlock_fence(lock);
    client_deliver(lock->client, &event);
}

/* ---- replies ---- */

/* `lock` NULL: it was freed while it waited, so the grant is given back; or the reply is to an
 * earlier connection, and reconnect.c has settled the grant. */
static int event_grant(struct rlock_client *client, struct rlock *lock, const json_t *object,
                       int64_t waited_ms)
{
    struct rlock_grant grant = {.waited_ms = waited_ms};
    const char *key = json_string_value(json_object_get(object, "key"));
    if (key == NULL || !field_fence(object, &grant.fence) ||
        !field_count(object, "ttl_ms", &grant.ttl_ms) ||
        !field_instant(object, "valid_until_ms", client->session.ahead_ms, &grant.valid_until_ms)) {
        return -EPROTO;
    }
    if (lock == NULL) {
        return lock_find(&client->locks, key, grant.fence) != NULL
                   ? 0
                   : send_tell_unlock(client, key, grant.fence, /* at_least_ms= */ 0);
    }
    lock = lock_of_key(lock, key);
    return lock == NULL || rlock_fence(lock) != 0 ? -EPROTO
                                                  : lock_grant(&client->locks, lock, &grant);
}

/* The reply has one grant, or an array with one for each key. */
static int event_granted(struct rlock_client *client, struct rlock *lock, const json_t *result)
{
    const json_t *grants = json_object_get(result, "grants");
    size_t n = grants != NULL ? json_array_size(grants) : 1;
    int64_t waited_ms;
    if (!field_count(result, "waited_ms", &waited_ms) || (lock != NULL && n != lock_n_keys(lock))) {
        return -EPROTO;
    }
    for (size_t i = 0; i < n; i++) {
        int r = event_grant(client, lock, grants != NULL ? json_array_get(grants, i) : result,
                            waited_ms);
        if (r != 0) {
            return r;
        }
    }
    if (lock != NULL) {
        event_tell(lock, (struct rlock_event){.type = RLOCK_EVENT_GRANTED,
                                              .valid_until_ms = rlock_grant(lock).valid_until_ms});
    }
    return 0;
}

static void event_refused(struct rlock *lock, const struct rlock_error *error)
{
    lock_finish(&lock->client->locks, lock, RLOCK_REFUSED, error->reason);
    event_tell(lock, (struct rlock_event){.type = RLOCK_EVENT_REFUSED, .error = error});
}

/* A lock that was lost during its unlock has had its last event. */
static void event_unlocked(struct rlock *lock, const struct rlock_error *error, bool is_waited_for)
{
    if (lock->state != RLOCK_UNLOCKING) {
        return;
    }
    lock_finish(&lock->client->locks, lock, RLOCK_UNLOCKED, "");
    if (!is_waited_for) {
        event_tell(lock, (struct rlock_event){.type = RLOCK_EVENT_UNLOCKED, .error = error});
    }
}

static int event_refreshed(struct rlock *lock, const json_t *result,
                           const struct rlock_error *error, bool is_waited_for)
{
    int64_t ttl_ms, valid_until_ms = 0;
    if (result != NULL) {
        if (!field_count(result, "ttl_ms", &ttl_ms) ||
            !field_instant(result, "valid_until_ms", lock->client->session.ahead_ms,
                           &valid_until_ms)) {
            return -EPROTO;
        }
        if (lock_is_held(lock)) {
            lock->grant.ttl_ms = ttl_ms;
            lock->is_doubtful = false;
            lock_extend(lock, valid_until_ms);
        }
    }
    if (!is_waited_for && lock_is_held(lock)) {
        event_tell(lock, (struct rlock_event){.type = RLOCK_EVENT_REFRESHED,
                                              .error = error,
                                              .valid_until_ms = valid_until_ms});
    }
    return 0;
}

/* The rest of the lease counts from when the request was sent, not from when the reply came. */
static void event_inspected(struct rlock *lock, int64_t asked_at_ms, const json_t *result)
{
    int64_t fence, remaining_ms;
    if (!field_fence(result, &fence) || fence != rlock_fence(lock) ||
        !field_count(json_object_get(result, "lease"), "remaining_ms", &remaining_ms)) {
        return; /* the key has another holder; a notice reports the loss */
    }
    lock_extend_if_later(lock, asked_at_ms + remaining_ms);
}

static int event_called(struct rlock_client *client, int64_t call_id, const json_t *result,
                        const struct rlock_error *error)
{
    struct rlock_event event = {.type = RLOCK_EVENT_REPLY, .call_id = call_id, .error = error};
    char *text = NULL;
    size_t len;
    if (result != NULL) {
        event.result = text = send_json_text(result, &len);
        if (text == NULL) {
            return -ENOMEM;
        }
    }
    client_deliver(client, &event);
    free(text);
    return 0;
}

/* Passes a reply to the blocking call that waits for it, even if it makes no sense. */
static void event_end_wait(struct flight_wait *wait, int r, json_t *result,
                           const struct rlock_error *error)
{
    json_decref(wait->result);
    wait->result = r == 0 ? json_incref(result) : NULL;
    if (wait->error.code == 0 && r != 0) {
        error_set(&wait->error, r, NULL);
    } else if (wait->error.code == 0 && result == NULL) {
        wait->error = *error;
    }
}

/* Applies a reply to its lock, and reports it as an event. `error` NULL: it is a result. */
static int event_act(struct rlock_client *client, const struct flight *flight, int64_t id,
                     json_t *result, const struct rlock_error *error)
{
    bool is_waited_for = flight->wait != NULL;
    if (flight->kind == FLIGHT_LOCK && result != NULL) {
        return event_granted(client, flight->lock, result);
    }
    if (flight->kind == FLIGHT_WITHDRAWN && result != NULL) {
        return send_give_back(client, result);
    }
    if (flight->kind == FLIGHT_CALL && !is_waited_for) {
        return event_called(client, id, result, error);
    }
    if (flight->lock == NULL) {
        return 0;
    }
    if (flight->kind == FLIGHT_LOCK) {
        event_refused(flight->lock, error);
    } else if (flight->kind == FLIGHT_UNLOCK) {
        event_unlocked(flight->lock, error, is_waited_for);
    } else if (flight->kind == FLIGHT_INSPECT) {
        event_inspected(flight->lock, flight->sent_at_ms, result);
    } else if (flight->kind == FLIGHT_REFRESH) {
        return event_refreshed(flight->lock, result, error, is_waited_for);
    }
    return 0;
}

/* Whether an older daemon may have refused the parameter `renewed`, which is left out the next
 * time. */
static bool event_is_too_new(const struct rlock_client *client, const struct flight *flight,
                             const struct rlock_error *error)
{
    return flight->kind == FLIGHT_LOCK && flight->lock != NULL && flight->n_sent == 0 &&
           client->on_event != NULL && client->session.state == SESSION_REFUSED &&
           error->code == RLOCK_E_INVALID_PARAMS;
}

/* Whether an unlock whose reply was lost with the connection had already succeeded. */
static bool event_is_done_already(const struct flight *flight, const struct rlock_error *error)
{
    return flight->kind == FLIGHT_UNLOCK && flight->is_cut && error->code == RLOCK_E_NOT_HELD &&
           (strcmp(error->why, "released") == 0 || strcmp(error->why, "never") == 0);
}

/* Whether the next daemon can be asked for the lock, since this one is stopping. */
static bool event_is_postponed(const struct rlock_client *client, const struct flight *flight,
                               const struct rlock_error *error)
{
    return flight->kind == FLIGHT_LOCK && flight->lock != NULL &&
           client->session.state == SESSION_OPEN && error->code == RLOCK_E_SHUTTING_DOWN &&
           client_wait_until_ms(flight->lock) > deadline_now_ms();
}

int event_take_reply(struct rlock_client *client, struct flight *place, json_t *result,
                     const struct rlock_error *error)
{
    static const struct rlock_error none = {0};
    bool may_hope = result == NULL && client->end_error.code == 0;
    if (may_hope && event_is_postponed(client, place, error)) {
        return 0;
    }
    if (may_hope && event_is_too_new(client, place, error)) {
        return send_again(place->lock);
    }
    int64_t id = flight_id(place);
    struct flight flight = flight_remove(&client->flights, place);
    bool is_done = result == NULL && event_is_done_already(&flight, error);
    int r = event_act(client, &flight, id, result, result == NULL && !is_done ? error : NULL);
    if (flight.wait != NULL) {
        event_end_wait(flight.wait, r, result, is_done ? &none : error);
    }
    return r;
}

/* ---- notices ---- */

/* A lock at risk is valid until the instant at which it would be lost. */
static void event_apply(struct rlock *lock, const struct rlock_event *event)
{
    if (event->type == RLOCK_EVENT_LOST) {
        lock_finish(&lock->client->locks, lock, RLOCK_LOST, event->reason);
    } else if (lock->state == RLOCK_UNLOCKING) {
        return;
    } else if (event->type == RLOCK_EVENT_WANTED) {
        lock->whole->is_wanted = true;
    } else if (event->type == RLOCK_EVENT_AT_RISK) {
        lock->state = RLOCK_AT_RISK;
        if (event->lost_at_ms > lock->grant.valid_until_ms) {
            lock_extend(lock, event->lost_at_ms);
        }
    } else {
        lock->state = RLOCK_HELD;
        lock->is_doubtful = false;
        lock_extend(lock, event->valid_until_ms);
    }
    event_tell(lock, *event);
}

int event_take_notice(struct rlock_client *client, const char *method, const json_t *params)
{
    struct rlock_event event = {.reason = json_string_value(json_object_get(params, "reason")),
                                .message = json_string_value(json_object_get(params, "message"))};
    const char *key = json_string_value(json_object_get(params, "key"));
    int64_t fence, ahead_ms = client->session.ahead_ms;
    bool is_good, is_renewed = strcmp(method, "renewed") == 0;
    if (strcmp(method, "at_risk") == 0) {
        event.type = RLOCK_EVENT_AT_RISK;
        is_good = field_instant(params, "lost_at_ms", ahead_ms, &event.lost_at_ms);
    } else if (is_renewed || strcmp(method, "safe") == 0) {
        event.type = RLOCK_EVENT_SAFE;
        is_good = field_instant(params, "valid_until_ms", ahead_ms, &event.valid_until_ms);
    } else if (strcmp(method, "lost") == 0) {
        event.type = RLOCK_EVENT_LOST;
        is_good = event.reason != NULL;
        if (event.message == NULL) { /* a loss from the reply to `hello` */
            event.message = "while the connection was broken";
        }
    } else if (strcmp(method, "wanted") == 0) {
        event.type = RLOCK_EVENT_WANTED;
        is_good = true;
    } else {
        return 0; /* a notice of a later version of the daemon, which may be ignored */
    }
    if (!is_good || key == NULL || !field_fence(params, &fence)) {
        return -EPROTO;
    }
    struct rlock *lock = lock_find(&client->locks, key, fence);
    if (lock != NULL && is_renewed) { /* no event: rlock_sure() compares with the clock */
        lock_extend_if_later(lock, event.valid_until_ms);
    } else if (lock != NULL) {
        event_apply(lock, &event);
    }
    return 0;
}

/* ---- lines ---- */

/* An error without an id is about the connection itself. The daemon sends it before it closes. */
static int event_take_envelope(struct rlock_client *client, json_t *root,
                               struct rlock_error *ret_end)
{
    const json_t *id = json_object_get(root, "id");
    json_t *result = json_object_get(root, "result");
    bool is_hello = json_is_string(id) && strcmp(json_string_value(id), CLIENT_HELLO_ID) == 0;
    struct rlock_error error = {.remaining_ms = -1};
    struct flight *flight = NULL;
    if (result == NULL && error_read(json_object_get(root, "error"), &error) != 0) {
        return -EPROTO;
    }
    if (json_is_null(id) && result == NULL) {
        *ret_end = error;
        return error.code;
    }
    if (is_hello && client->session.hello == NULL) {
        client->session.hello = json_incref(root);
        return 0;
    }
    if (json_is_integer(id)) {
        flight = flight_find(&client->flights, json_integer_value(id));
    }
    if (flight == NULL && client->session.has_returned) {
        int r = event_granted(client, NULL, result); /* a late reply: only grants matter */
        return r == -EPROTO ? 0 : r;
    }
    if (flight == NULL) {
        return error_set(ret_end, -EPROTO, "the daemon has replied to what nobody had asked");
    }
    if (error.code == RLOCK_E_HELD || error.code == RLOCK_E_TIMEOUT) {
        error_take_holder(flight->wait != NULL ? &client->holder : &client->event_holder,
                          json_object_get(root, "error"));
    }
    int r = event_take_reply(client, flight, result, &error);
    error_drop_holder(&client->event_holder);
    return r;
}

int event_take_line(struct rlock_client *client, const char *line, size_t len,
                    struct rlock_error *ret_end)
{
    json_t *root = rpc_parse(line, len);
    const char *method = json_string_value(json_object_get(root, "method"));
    int r = 0;
    if (!json_is_object(root)) {
        r = error_set(ret_end, -EPROTO, "the daemon has sent what is no message");
    } else if (method != NULL) {
        r = event_take_notice(client, method, json_object_get(root, "params"));
    } else {
        r = event_take_envelope(client, root, ret_end);
    }
    json_decref(root);
    return r;
}

/* ---- the end of the connection ---- */

void event_end_lock(struct rlock *lock, const struct rlock_error *error)
{
    struct rlock_client *client = lock->client;
    if (lock->flights != NULL) {
        (void)event_take_reply(client, lock->flights, NULL, error);
        return;
    }
    const char *reason = error->why[0] != '\0' ? error->why : error->reason;
    lock_finish(&client->locks, lock, RLOCK_LOST, reason);
    event_tell(lock, (struct rlock_event){
                         .type = RLOCK_EVENT_LOST, .reason = reason, .message = error->message});
}

void event_tell_end(struct rlock_client *client)
{
    const struct rlock_error *error = &client->end_error;
    struct flight *flight, *next;
    HASH_ITER (hh, client->flights.all, flight, next) {
        (void)event_take_reply(client, flight, NULL, error);
    }
    while (client->locks.active != NULL) { /* the locks that are left were held */
        event_end_lock(client->locks.active, error);
    }
    client_deliver(client, &(struct rlock_event){.type = RLOCK_EVENT_ENDED, .error = error});
}
