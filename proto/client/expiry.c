/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Gives up locks and requests for which the daemon has been silent too long, at the instants that
 * due.c computes.
 */

#include "proto/client/client.h"

#include "proto/client/deadline.h"

#include <errno.h>
#include <string.h>

static void expiry_describe(const struct rlock_client *client, struct rlock_error *ret)
{
    if (client_is_away(client)) {
        client_describe(client, -ECONNRESET, ret);
        return;
    }
    error_set(ret, -ETIMEDOUT, "the daemon does not reply");
    strcpy(ret->reason, "timeout");
    strcpy(ret->why, "expired");
}

/* Without memory for the question, the lock ends by the clock. */
static void expiry_doubt(struct rlock *lock)
{
    lock->doubted_at_ms = deadline_now_ms();
    if (lock->state == RLOCK_WAITING) {
        (void)send_ping(lock->client);
    } else if (flight_find(&lock->client->flights, lock->id) == NULL) {
        (void)send_lock(lock, FLIGHT_CONFIRM, NULL);
    }
}

static void expiry_end_overdue(struct rlock_client *client, int64_t now_ms)
{
    struct rlock_error error;
    for (struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        if (due_doubt_at_ms(lock) <= now_ms) {
            expiry_doubt(lock);
        } else if (due_give_up_at_ms(lock) <= now_ms) {
            lock->is_given_up = true;
            claim_release(lock); /* a daemon that comes back must not keep it */
        }
    }
    expiry_describe(client, &error);
    reply_end_locks(client, &error);
}

/* Sets client->due_at_ms. Returns whether any lock's last event is still to come. */
static bool expiry_plan(struct rlock_client *client)
{
    bool has_active = false;
    int64_t at_ms = DEADLINE_NEVER;
    for (const struct rlock *lock = client->locks.all; lock != NULL; lock = lock->hh.next) {
        at_ms = deadline_earlier(at_ms, due_doubt_at_ms(lock));
        at_ms = deadline_earlier(at_ms, due_give_up_at_ms(lock));
        has_active = has_active || lock_is_held(lock) || lock->state == RLOCK_WAITING ||
                     lock->state == RLOCK_UNLOCKING;
    }
    client->due_at_ms = at_ms;
    return has_active;
}

/* A client that is away ends when it has no lock left to come back for, not even to unlock it. */
static int expiry_run_away(struct rlock_client *client, int64_t now_ms)
{
    const struct client_link *link = &client->link;
    expiry_end_overdue(client, now_ms);
    if (!expiry_plan(client) && !client->is_releasing) {
        int64_t patience_ms = deadline_later(flight_longest_ttl_ms(&client->flights), DUE_START_MS);
        client->due_at_ms = link->away_since_ms + patience_ms;
        if (client->due_at_ms <= now_ms) {
            return -ECONNRESET;
        }
    }
    if (link->state == LINK_DOWN) {
        client->due_at_ms = deadline_earlier(client->due_at_ms, link->retry_at_ms);
    }
    return due_arm(client);
}

int expiry_run(struct rlock_client *client, int64_t now_ms)
{
    if (client_is_away(client)) {
        return expiry_run_away(client, now_ms);
    }
    if (client->flights.all == NULL && !client->has_renewals) {
        client->due_at_ms = DEADLINE_NEVER; /* the client expects nothing of the daemon */
    } else if (client->due_at_ms <= now_ms) {
        expiry_end_overdue(client, now_ms);
        (void)expiry_plan(client);
    }
    (void)due_arm(client); /* a working connection is not ended for lack of a timer */
    return 0;
}
