/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `inspect`, `list` and `stats`: keys, their holders, and counters.
 *
 * The broker and the clients are only read, except that a process's command line is looked up when
 * it is first shown.
 */

#include "daemon/clients/session/session.h"
#include "daemon/core/effect.h"

/* Begins the response to the request, up to its result. */
void status_open_result(struct buf *out, const struct request *request);
/* Whether a page for the session, which began at `start_len`, has reached its largest size. */
bool status_is_page_full(const struct buf *out, size_t start_len, const struct session *session);

/* What is known from the daemon that holds a key. All zeroes: nothing. */
struct status_remote {
    const char *holder;      /* JSON that fits into a message */
    int64_t limit;           /* how many can hold the key at once */
    const char *silent_host; /* the daemon's host name, if it has not answered */
    const char *silence;     /* a literal that says why it has not answered */
};

/* Each function prints a whole response, without the newline. */
void status_print_inspect(struct buf *out, const struct request *request,
                          const struct fx_reply *reply, const struct status_remote *remote);
/* Prints the keys that context->scan has found. */
void status_print_list(struct buf *out, const struct request *request);
void status_print_stats(struct buf *out, const struct request *request);
