/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The state of a client: checks before a call, delivery of events, and the public functions that
 * need no request to the daemon.
 */

#include "proto/client/client.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

void client_end(struct rlock_client *client, const struct rlock_error *error)
{
    assert(client->end_error.code == 0);
    client->end_error = *error;
    if (error->code < 0) {
        strcpy(client->end_error.reason, "disconnected");
    }
    stream_end(&client->stream);
}

int64_t client_wait_until_ms(const struct rlock *lock)
{
    int64_t wait_ms = lock->is_try ? 0 : lock->options.wait_ms;
    if (wait_ms == RLOCK_DEFAULT) {
        wait_ms = lock->client->session.wait_ms;
    }
    return wait_ms < 0 ? INT64_MAX : lock->asked_at_ms + wait_ms;
}

/* ---- checks before a call ---- */

int client_check(struct rlock_client *client)
{
    if (client->end_error.code != 0) {
        client->error = client->end_error;
    }
    return client->end_error.code;
}

int client_check_waiting(struct rlock_client *client)
{
    return client->is_delivering ? client_fail(client, -EBUSY, NULL) : client_check(client);
}

int client_fail_not_held(struct rlock *lock)
{
    struct rlock_error *error = &lock->client->error;
    const struct rlock *lost = lock_in_state(lock, RLOCK_LOST);
    const char *why = lost != NULL ? lost->reason : "released";
    if (lock->state == RLOCK_WAITING || lock->state == RLOCK_REFUSED) {
        why = "never";
    }
    error_set(error, RLOCK_E_NOT_HELD, NULL);
    (void)snprintf(error->why, sizeof(error->why), "%s", why);
    return RLOCK_E_NOT_HELD;
}

/* ---- events ---- */

void client_deliver(struct rlock_client *client, const struct rlock_event *event)
{
    if (client->on_event == NULL) {
        return;
    }
    assert(!client->is_delivering);
    client->is_delivering = true;
    client->on_event(client, event, client->ctx);
    client->is_delivering = false;
    client_delete_deferred(client);
}

void client_delete_deferred(struct rlock_client *client)
{
    if (!client->is_delivering && !client->defers_deletes) {
        lock_delete_list(&client->locks, &client->locks.deferred);
    }
}

void rlock_on_event(struct rlock_client *client, rlock_event_fn fn, void *ctx)
{
    client->on_event = fn;
    client->ctx = ctx;
}

/* ---- accessors ---- */

int rlock_fd(const struct rlock_client *client)
{
    return client->stream.poll_fd;
}

short rlock_poll_events(const struct rlock_client *client)
{
    (void)client;
    return POLLIN; /* of the epoll set, which knows the events of the socket */
}

const struct rlock_error *rlock_error(const struct rlock_client *client)
{
    return &client->error;
}

const struct rlock_holder *rlock_error_holder(const struct rlock_client *client)
{
    const struct error_holder *holder =
        client->is_delivering ? &client->event_holder : &client->holder;
    bool is_refusal = client->is_delivering || client->error.code == RLOCK_E_HELD ||
                      client->error.code == RLOCK_E_TIMEOUT;
    return is_refusal && holder->object != NULL ? &holder->shown : NULL;
}

const char *rlock_error_text(const struct rlock_client *client)
{
    return client->error.message;
}
