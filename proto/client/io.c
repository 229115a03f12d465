/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Moves data between the program and the daemon, and waits for replies.
 *
 *     rlock_dispatch   rlock_wait   a blocking call
 *              \            |            /
 *               io_run: send queued bytes, read all lines, then do what is due --> events
 *                                    |
 *               the client ends: requests get the error as their reply, locks are lost, ENDED
 */

#include "proto/client/client.h"

#include "proto/client/deadline.h"
#include "proto/client/field.h"
#include "proto/wire/rpc.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* ---- lines ---- */

/* The functions that take `ret_end` return 0, or the error that ends the connection. They fill in
 * `ret_end` if the daemon has said why it closes, or does not speak the protocol. */

static int io_take_reply(struct rlock_client *client, json_t *root, struct rlock_error *ret_end)
{
    const json_t *id = json_object_get(root, "id"), *object = json_object_get(root, "error");
    json_t *result = json_object_get(root, "result");
    struct rlock_error error;
    error.code = 0;
    if (result == NULL && error_read(object, &error) != 0) {
        return -EPROTO;
    }
    /* An error without an id is about the connection itself, which the daemon then closes. */
    if (json_is_null(id) && result == NULL) {
        *ret_end = error;
        return error.code;
    }
    if (strcmp(field_text(root, "id"), CLIENT_HELLO_ID) == 0) {
        return session_take_hello(client, result, &error, ret_end);
    }
    struct flight *flight = flight_find(&client->flights, json_integer_value(id));
    if (flight == NULL) {
        return error_set(ret_end, -EPROTO, "the daemon sent a reply that matches no request");
    }
    if (error.code == RLOCK_E_HELD || error.code == RLOCK_E_TIMEOUT) {
        error_take_holder(flight->wait != NULL ? &client->holder : &client->event_holder, object);
    }
    int r = reply_take(client, flight, result, &error);
    error_drop_holder(&client->event_holder);
    return r;
}

static int io_take_line(struct rlock_client *client, const char *line, size_t len,
                        struct rlock_error *ret_end)
{
    json_t *root = rpc_parse(line, len);
    const char *method = json_string_value(json_object_get(root, "method"));
    int r;
    if (!json_is_object(root)) {
        r = error_set(ret_end, -EPROTO, "the daemon sent an invalid message");
    } else if (method != NULL) {
        r = notice_take(client, method, json_object_get(root, "params"));
    } else {
        r = io_take_reply(client, root, ret_end);
    }
    json_decref(root);
    return r;
}

/* Handles all lines that have come. */
static int io_read(struct rlock_client *client, struct rlock_error *ret_end)
{
    const char *line;
    size_t len;
    int r;
    while ((r = stream_next(&client->stream, &line, &len)) == 0) {
        client->link.heard_at_ms = deadline_now_ms();
        client->link.is_interrupted = false;
        client->link.paused_ms = 0;
        r = io_take_line(client, line, len, ret_end);
        if (r != 0) {
            return r;
        }
    }
    return r == STREAM_E_MORE ? 0 : r;
}

/* ---- the end of a connection ---- */

/* Whether the client connects again after that error. */
static bool io_can_return(const struct rlock_client *client, int r, const struct rlock_error *end)
{
    if (!client->session.can_resume || r == -EPROTO || r == -ENOMEM) {
        return false;
    }
    /* A daemon that has refused the connection would do so again. Only a client that has locks to
     * return to keeps trying. */
    return end->code == 0 || client->link.state == LINK_GREETING;
}

/* Ends the client, and reports that to all waiting calls and all locks. */
static void io_end(struct rlock_client *client, const struct rlock_error *end)
{
    const struct rlock_error *error = &client->end_error;
    (void)session_end(client);
    client_end(client, end);
    for (struct flight *flight = client->flights.all; flight != NULL; flight = flight->hh.next) {
        reply_fail(client, flight, error);
    }
    for (struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        lock->is_given_up = true;
    }
    reply_end_locks(client, error);
    client_deliver(client, &(struct rlock_event){.type = RLOCK_EVENT_ENDED, .error = error});
}

/* ---- running and waiting ---- */

static int io_step(struct rlock_client *client, struct rlock_error *ret_end)
{
    /* The clock is read first. So a pause of this process cannot make a lock seem expired whose
     * renewal waits in the socket. */
    int64_t now_ms = deadline_now_ms();
    int r = 0;
    if (client->link.state != LINK_DOWN) {
        stream_flush(&client->stream);
        r = io_read(client, ret_end);
    }
    if (r != 0 && !io_can_return(client, r, ret_end)) {
        return r;
    }
    if (r != 0) {
        if (ret_end->code == RLOCK_E_LIMIT) {
            (void)snprintf(client->link.refusal, sizeof(client->link.refusal),
                           "the daemon refuses the connection: %.200s", ret_end->message);
        }
        ret_end->code = 0;
        session_break(client);
    }
    session_run(client);
    r = expiry_run(client, now_ms);
    return client->stream.fatal_error != 0 ? -client->stream.fatal_error : r;
}

int io_run(struct rlock_client *client)
{
    struct rlock_error end;
    end.code = 0;
    client_pin(client);
    int r = io_step(client, &end);
    if (r != 0) {
        if (r != end.code) {
            client_describe(client, r, &end);
        }
        io_end(client, &end);
    }
    client_unpin(client);
    return r;
}

int rlock_dispatch(struct rlock_client *client)
{
    int r = client_check_waiting(client);
    return r == 0 && io_run(client) != 0 ? client_check(client) : r;
}

void rlock_interrupt(struct rlock_client *client)
{
    int error = errno;
    if (!client_is_foreign(client)) { /* the parent has the same eventfd */
        (void)!write(client->interrupt_fd, &(uint64_t){1}, sizeof(uint64_t)); /* cannot fail */
    }
    errno = error;
}

/* Waits until io_run() has something to do. Returns 0, -ETIMEDOUT, -EINTR after rlock_interrupt(),
 * or -errno of poll(2). */
static int io_poll(struct rlock_client *client, int64_t deadline_ms)
{
    uint64_t n_interrupts;
    for (;;) {
        struct pollfd fds[] = {stream_pollfd(&client->stream),
                               {.fd = client->interrupt_fd, .events = POLLIN}};
        int n = poll(fds, 2, deadline_left_ms(deadline_earlier(deadline_ms, client->due_at_ms)));
        if (n < 0 && errno != EINTR) {
            return -errno;
        }
        if (n > 0 && fds[1].revents != 0 &&
            read(client->interrupt_fd, &n_interrupts, sizeof(n_interrupts)) > 0) {
            client->link.is_interrupted =
                client_is_cut_off(client) || stream_has_unread_output(&client->stream);
            return -EINTR;
        }
        if (n > 0 || deadline_left_ms(client->due_at_ms) == 0) {
            return 0;
        }
        if (n == 0 && deadline_left_ms(deadline_ms) == 0) {
            return -ETIMEDOUT;
        }
    }
}

int rlock_wait(struct rlock_client *client, int timeout_ms)
{
    int r = client_check_waiting(client);
    if (r != 0) {
        return r;
    }
    r = io_poll(client, deadline_after(timeout_ms));
    return r != 0 ? client_fail(client, r, NULL) : rlock_dispatch(client);
}

int io_await(struct rlock_client *client, struct flight_wait *wait, int timeout_ms)
{
    int64_t deadline_ms = deadline_after(timeout_ms);
    while (wait->flight != NULL) {
        int r = io_poll(client, deadline_ms);
        if (r != 0) {
            return client_fail(client, r, NULL);
        }
        (void)io_run(client); /* an error ends the wait, too */
    }
    if (wait->error.code != 0) {
        client->error = wait->error;
    }
    return wait->error.code;
}

int io_finish(struct rlock_client *client, struct flight_wait *wait, int timeout_ms)
{
    int r = io_await(client, wait, timeout_ms);
    if (wait->flight != NULL) {
        flight_set_wait(wait->flight, NULL);
    }
    return r;
}
