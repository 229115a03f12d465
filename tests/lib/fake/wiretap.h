/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Records all traffic of connections: accepts them on a port of the loopback address or on a Unix
 * socket, and passes all bytes to and from another port or socket.
 */

#include "tests/lib/scratch.h"

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

/* Returns the port on which it accepts connections. It ends with the test. */
int wiretap_start(int to_port);
/* The same for a Unix socket, whose path is written to `ret_path`. */
void wiretap_start_at(const char *to_path, char ret_path[SCRATCH_PATH_CAP]);
/* Whether this text was sent, in either direction. */
bool wiretap_heard(const char *text);
/* Whether a line was sent that is JSON with at least these members, see match.h. */
bool wiretap_heard_json(const json_t *expected);
/* The same for a request. `params` is JSON with ' in the place of "; NULL: any. */
bool wiretap_heard_request(const char *method, const char *params);
/* How many bytes have. */
size_t wiretap_heard_len(void);
