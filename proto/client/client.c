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
#include <unistd.h>

void client_end(struct rlock_client *client, const struct rlock_error *error)
{
    assert(client->end_error.code == 0);
    client->end_error = *error;
    if (error->code < 0) {
        strcpy(client->end_error.reason, "disconnected");
    }
    stream_end(&client->stream);
}

/* The pid is compared at each call, because not every kind of fork runs the handlers of
 * pthread_atfork(3). */
bool client_is_foreign(const struct rlock_client *client)
{
    return client->pid != getpid() && !client->is_shared;
}

bool client_is_away(const struct rlock_client *client)
{
    return client->link.state == LINK_DOWN || client->link.state == LINK_GREETING;
}

bool client_is_cut_off(const struct rlock_client *client)
{
    return client_is_away(client) || !stream_is_usable(&client->stream);
}

void client_describe(const struct rlock_client *client, int code, struct rlock_error *ret)
{
    bool is_refused = code == -ECONNRESET && client->link.refusal[0] != '\0';
    error_set(ret, code, is_refused ? client->link.refusal : NULL);
}

/* ---- checks before a call ---- */

int client_check(struct rlock_client *client)
{
    if (client_is_foreign(client)) {
        return client_fail(client, -EPERM,
                           "the client belongs to another process; open a new one after fork()");
    }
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
    const char *why = lock->state == RLOCK_LOST ? lock->reason : "released";
    if (lock->state == RLOCK_WAITING || lock->state == RLOCK_REFUSED) {
        why = "never";
    }
    error_set(error, RLOCK_E_NOT_HELD, NULL);
    (void)snprintf(error->why, sizeof(error->why), "%s", why);
    (void)snprintf(error->key, sizeof(error->key), "%s", lock->keys[lock->lost_key].name);
    return RLOCK_E_NOT_HELD;
}

/* ---- events ---- */

void client_pin(struct rlock_client *client)
{
    client->n_pins++;
}

void client_unpin(struct rlock_client *client)
{
    if (--client->n_pins == 0) {
        lock_sweep(&client->locks);
    }
}

void client_deliver(struct rlock_client *client, const struct rlock_event *event)
{
    if (client->on_event == NULL) {
        return;
    }
    assert(client->n_pins > 0 && !client->is_delivering);
    client->is_delivering = true;
    client->on_event(client, event, client->ctx);
    client->is_delivering = false;
}

void client_tell(struct rlock *lock, size_t key_index, struct rlock_event event)
{
    if (lock->is_private || lock->is_freed) {
        return;
    }
    event.lock = lock;
    event.key = lock->keys[key_index].name;
    event.fence = lock->keys[key_index].fence;
    client_deliver(lock->client, &event);
}

void client_lose(struct rlock *lock, const char *key, const char *reason, const char *message)
{
    struct rlock_error loss;
    struct rlock_event event = {
        .type = RLOCK_EVENT_LOST, .reason = reason, .message = loss.message};
    error_set(&loss, RLOCK_E_NOT_HELD, message);
    error_name_keys(&loss, error_keys_of_lock(lock));
    size_t index = lock_key_index(lock, key);
    lock->lost_key = index < lock->n_keys ? index : 0;
    lock_leave(lock, RLOCK_LOST, reason);
    client_tell(lock, lock->lost_key, event);
}

void rlock_on_event(struct rlock_client *client, rlock_event_fn fn, void *ctx)
{
    client->on_event = fn;
    client->ctx = ctx;
}

/* ---- accessors ---- */

bool rlock_sure(const struct rlock *lock)
{
    return lock != NULL && lock_is_sure(lock) && !client_is_foreign(lock->client);
}

enum rlock_state rlock_state(const struct rlock *lock)
{
    return lock_is_held(lock) && client_is_foreign(lock->client) ? RLOCK_LOST : lock->state;
}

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
