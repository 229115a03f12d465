/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes about a connection to the log, each message at most once a minute.
 */

#include "daemon/base/log.h"

struct handshake;
struct link_config;

/* All zeroes: nothing was logged yet. */
struct link_log {
    struct log_limit failure; /* zero this for a new connection */
    struct log_limit slow_lookup, refused;
};

/* The connection broke (`was_up`), or could not be made. `is_denied`: this needs an administrator.
 * `failure` is a printable sentence with the address and the reason. */
void link_log_failure(struct log_limit *limit, const struct link_config *config, bool was_up,
                      bool is_denied, const char *failure);
/* Connected to a server that accepts commands. */
void link_log_up(struct link_log *log, const struct link_config *config,
                 const struct handshake *handshake);
