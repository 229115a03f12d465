/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Passes records from the clients to the soak test: a ring in shared memory for each client,
 * written by the client alone and read by the test alone. A client may be killed or stopped between
 * any two instructions, so a record counts only when the head has gone past it.
 */

#include <stdatomic.h>
#include <stdint.h>

enum { SOAK_CLIENTS = 10, SOAK_KEYS = 4, SOAK_TTL_MS_MIN = 1000, SOAK_TTL_MS_MAX = 3000 };

enum { RING_RECORDS = 1 << 14, RING_TEXT_CAP = 96 };

enum record_kind {
    RECORD_BELIEF = 1, /* the client held the key at at_ms: nothing had told it otherwise */
    RECORD_LATE,       /* `lost` came so many ms after the instant in at_risk; see fence */
    RECORD_LOST,       /* a client with a session has lost a lock: text */
    RECORD_FINDING,    /* something is wrong: text */
};

struct record {
    enum record_kind kind;
    int key;
    int64_t fence; /* RECORD_LATE: by how many ms */
    int64_t at_ms;
    char text[RING_TEXT_CAP];
};

struct ring {
    _Atomic uint32_t head, tail;
    _Atomic uint64_t n_requests, n_answers, n_grants, n_lost, n_refused, n_ends;
    _Atomic uint64_t n_taken; /* of those that were lost: the key was gone, or had another value */
    struct record records[RING_RECORDS];
};

/* Adds a record; waits if the ring is full. */
void ring_tell(struct ring *ring, const struct record *record);

/* Runs a client process: it connects to the daemon, and locks, holds and unlocks, until it is
 * killed, or until SIGTERM tells it to give everything back and end. The second function is for a
 * client with a session. */
_Noreturn void client_live(const char *socket_path, struct ring *ring, uint64_t seed);
_Noreturn void session_live(const char *socket_path, struct ring *ring, uint64_t seed);

/* CLOCK_BOOTTIME. */
int64_t soak_now_ms(void);

/* A random number from 0 to below - 1; the same seed gives the same numbers. */
uint64_t soak_draw(uint64_t *seed, uint64_t below);
