/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A connection to the daemon that costs as little as possible: requests are printed, and only some
 * bytes of each reply are looked at.
 */

#include <stdbool.h>
#include <stddef.h>

struct wire {
    int fd;
    size_t len, taken; /* the bytes read, and the length of the last line in them */
    char bytes[65536];
};

/* Prints what went wrong, with errno, and ends the process. */
_Noreturn void attack_fail(const char *what);

/* Returns a connected blocking socket, or -1. */
int wire_connect(const char *socket_path);
void wire_open(struct wire *wire, const char *socket_path); /* must succeed */

/* Sends a request; `params` are the members of an object. */
void wire_say(const struct wire *wire, const char *method, int id, const char *params, ...)
    __attribute__((format(printf, 4, 5)));

/* The next line, valid until the next call; NULL: the connection has ended. */
const char *wire_line(struct wire *wire);
/* Skips notifications and reads the next reply. Returns whether it is a result. */
bool wire_is_answered(struct wire *wire);
