/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Delivers the end of a lock or of the session to a daemon that restarts. The daemon keeps the
 * locks for as long as the process lives, and the program might never call the library again.
 */

#include "proto/client/client.h"

#include "proto/client/deadline.h"

#include <errno.h>
#include <poll.h>

enum {
    LEAVE_PATIENCE_MS = 3000,
    LEAVE_PAUSE_MS = 20, /* between two attempts to connect */
};

/* Waits for the socket, if there is one, for at most one pause. False: the deadline has passed, or
 * the program has called rlock_interrupt(). That interrupt also ends the program's next wait. */
static bool leave_pause(const struct rlock_client *client, int64_t deadline_ms)
{
    struct pollfd fds[] = {stream_pollfd(&client->stream),
                           {.fd = client->interrupt_fd, .events = POLLIN}};
    int left_ms = deadline_left_ms(deadline_ms);
    (void)poll(fds, 2, left_ms < LEAVE_PAUSE_MS ? left_ms : LEAVE_PAUSE_MS);
    return left_ms > 0 && fds[1].revents == 0;
}

static bool leave_has_unsent_unlock(const struct rlock_client *client)
{
    return !stream_is_usable(&client->stream) && client->end_error.code == 0 &&
           !client_is_foreign(client) && flight_longest_ttl_ms(&client->flights) > 0;
}

void leave_send_unlocks(struct rlock_client *client)
{
    while (leave_has_unsent_unlock(client)) {
        (void)io_run(client); /* an error ends the loop, too */
        if (leave_has_unsent_unlock(client) &&
            !leave_pause(client, client->link.away_since_ms + LEAVE_PATIENCE_MS)) {
            return;
        }
    }
}

/* Waits until the daemon has read `bye`. False: the connection broke before that. */
static bool leave_await_close(struct rlock_client *client, int64_t deadline_ms)
{
    int r = stream_drain(&client->stream);
    while (r == STREAM_E_MORE && leave_pause(client, deadline_ms)) {
        r = stream_drain(&client->stream);
    }
    return r >= 0;
}

void leave_session(struct rlock_client *client)
{
    int64_t deadline_ms = deadline_after(LEAVE_PATIENCE_MS);
    bool has_locks = client->claimed != NULL || flight_longest_ttl_ms(&client->flights) > 0;
    if (client->end_error.code != 0) {
        /* The client has given up on a daemon that was away, which might be back by now. */
        if (client->end_error.code == -ECONNRESET && client->session.can_resume) {
            (void)session_end(client);
        }
        return;
    }
    if (!has_locks || !client->session.can_resume) {
        (void)session_end(client);
        return;
    }
    /* Without `until_exit`, the end of the grace makes up for a `bye` that no daemon has read. */
    bool needs_proof = client->session.until_exit != UNTIL_EXIT_NO;
    do {
        if (session_end(client) && (!needs_proof || leave_await_close(client, deadline_ms))) {
            return;
        }
        stream_hang_up(&client->stream);
    } while (leave_pause(client, deadline_ms));
}
