/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A client with blocking I/O that holds one lock at a time: through the daemon, or as programs do
 * it without the daemon, with SET NX PX in Redis, a retry every 10 ms, and a script that compares
 * and deletes to unlock. A client of the daemon has a named session, as the libraries do.
 *
 * The benchmark measures the daemon, so its clients are as cheap as possible: no JSON library.
 * Any failure ends the process.
 */

#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <sys/types.h>

enum { CONTENDER_KEY_SIZE = 48 };

enum manner {
    MANNER_AWAITED = 1, /* the daemon; reads the reply to unlock before it goes on */
    MANNER_PAIRED,      /* the daemon; sends unlock and the next lock in one write */
    MANNER_NOTIFIED,    /* as MANNER_PAIRED, with unlock as a notification, which has no reply */
    MANNER_DIRECT,      /* Redis; reads the reply to unlock before it goes on */
    MANNER_PIPED,       /* Redis; sends unlock and the next lock in one write */
};

/* The caller sets the first three members, and zeroes the rest. */
struct contender {
    enum manner manner;
    int self;     /* the number of this client in its run */
    pid_t run_id; /* keeps sessions and keys apart from those that earlier runs have left */

    char key[CONTENDER_KEY_SIZE];      /* the key of the next lock */
    char held_key[CONTENDER_KEY_SIZE]; /* the key of the next unlock */
    bool has_locked;

    int fd; /* the connection to the daemon */
    char bytes[4096];
    size_t len;

    redisContext *redis;
    char value[32], digest[41];
};

/* "awaited", "paired", "notified", "direct" or "piped". Returns 0 for any other name. */
enum manner contender_manner(const char *name);

/* Waits until a server listens on this Unix socket. */
void contender_await_server(const char *path);

/* Connects. A direct client deletes the key that is set, so open all clients before any locks. */
void contender_open(struct contender *contender, const char *path);

/* Sets the key for the following locks. */
void contender_set_key(struct contender *contender, const char *key);

void contender_lock(struct contender *contender);
void contender_unlock(struct contender *contender);
