/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Many connections of one process, each of which sends as fast as the daemon reads.
 */

#include <stddef.h>

/* The requests of one connection; it grows as they are written. */
struct speech {
    char *text;
    size_t len, cap;
    int n_requests;
};

void speech_add(struct speech *speech, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Adds a request with an id of its own; `params` as in wire_say(). */
void speech_ask(struct speech *speech, const char *method, const char *params, ...)
    __attribute__((format(printf, 3, 4)));
/* So many of a byte. */
void speech_fill(struct speech *speech, char byte, size_t len);

enum manner {
    FLOOD_ONCE = 1, /* says it, and stays */
    FLOOD_AGAIN,    /* sends it again and again, and connects again if it is disconnected */
    FLOOD_DEAF = 4, /* in addition to one of these: never reads a reply */
};

/* Never returns. Connection n sends what `write` makes of n. If `n_speeches` is less than
 * `n_connections`, several send the same, which saves memory. */
void flood(const char *socket_path, int n_connections, int n_speeches, int manner,
           void (*write)(struct speech *speech, int n));
