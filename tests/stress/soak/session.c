/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays a client of librlock with a session, which survives the death of its daemon. It believes
 * what rlock_valid() says.
 */

#include "proto/rlock.h"
#include "tests/stress/soak/ring.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SESSION_CONNECT_MS = 1000 };

static volatile sig_atomic_t session_is_told_to_end;

static void session_on_term(int signo)
{
    (void)signo;
    session_is_told_to_end = 1;
}

static void session_tell_lost(struct ring *ring, int key, const char *what, const char *why)
{
    struct record record = {.kind = RECORD_LOST, .key = key, .at_ms = soak_now_ms()};
    snprintf(record.text, sizeof(record.text), "%s: %s", what, why);
    ring->n_lost++;
    ring_tell(ring, &record);
}

static void session_hold(struct ring *ring, struct rlock *lock, int key, int64_t for_ms)
{
    int64_t at_ms, until_ms = soak_now_ms() + for_ms;
    do {
        at_ms = soak_now_ms();
        if (rlock_valid(lock)) {
            ring_tell(ring, &(struct record){.kind = RECORD_BELIEF,
                                             .key = key,
                                             .fence = rlock_fence(lock),
                                             .at_ms = at_ms});
        }
        (void)poll(NULL, 0, 5);
    } while (at_ms < until_ms && rlock_state(lock) != RLOCK_LOST && !session_is_told_to_end);
    if (rlock_state(lock) == RLOCK_LOST) {
        session_tell_lost(ring, key, "a lock", rlock_reason(lock));
    }
}

/* 0, or the reason why the client has ended */
static int session_cycle(struct rlock_client *client, struct ring *ring, uint64_t *seed)
{
    struct rlock_options options = RLOCK_OPTIONS;
    struct rlock *lock;
    char name[16];
    int key = (int)soak_draw(seed, SOAK_KEYS);
    snprintf(name, sizeof(name), "k%d", key);
    options.ttl_ms = SOAK_TTL_MS_MIN + (int64_t)soak_draw(seed, SOAK_TTL_MS_MAX - SOAK_TTL_MS_MIN);
    options.wait_ms = (int64_t)soak_draw(seed, 4000);
    ring->n_requests++;
    int r = rlock_lock(client, name, &options, RLOCK_FOREVER, &lock);
    ring->n_answers++;
    if (r == 0) {
        ring->n_grants++;
        session_hold(ring, lock, key,
                     (int64_t)soak_draw(seed, soak_draw(seed, 24) == 0 ? 4000 : 300));
        (void)rlock_unlock(lock, RLOCK_FOREVER);
        rlock_free(lock);
    } else if (r != RLOCK_E_TIMEOUT && r != RLOCK_E_HELD) {
        session_tell_lost(ring, key, "a request", rlock_strerror(r));
    } else {
        ring->n_refused++;
    }
    return rlock_dispatch(client);
}

_Noreturn void session_live(const char *socket_path, struct ring *ring, uint64_t seed)
{
    struct sigaction action = {.sa_handler = session_on_term};
    (void)sigaction(SIGTERM, &action, NULL);
    while (!session_is_told_to_end) {
        struct rlock_client *client;
        if (rlock_open(socket_path, SESSION_CONNECT_MS, &client) != 0) {
            (void)poll(NULL, 0, 20);
            continue;
        }
        while (!session_is_told_to_end && session_cycle(client, ring, &seed) == 0) {
        }
        rlock_close(client);
        ring->n_ends++;
    }
    _exit(0);
}
