/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers GET /metrics over HTTP, for Prometheus.
 *
 * libmicrohttpd does the HTTP, run by the daemon's loop: there is no thread, and nothing waits for
 * a client. Only a few connections are served at a time, each with little memory, and idle ones are
 * closed after a while. So a slow client cannot delay locks.
 */

#include "daemon/base/err.h"

#include <uv.h>

struct buf;
struct config;
struct metrics_http;
struct metrics_http_scrape;

/* Appends the metrics that are known at once, and calls metrics_http_finish(), now or later. If
 * that takes three seconds, the response is sent without the rest. */
typedef void (*metrics_http_fn)(void *ctx, struct metrics_http_scrape *scrape, struct buf *out);

/* Listens on the address in [metrics]. A Unix socket gets the mode and group of [listen]. `config`
 * is not needed afterwards. Returns NULL if no address is set, or if it cannot listen there; that
 * is logged, and the daemon goes on without. */
struct metrics_http *metrics_http_open(uv_loop_t *loop, const struct config *config,
                                       metrics_http_fn on_scrape, void *ctx) MUST_CHECK;

/* Appends `more` unless it is NULL, sends the response, and frees the scrape. This is needed even
 * after the three seconds, or after metrics_http_close(). */
void metrics_http_finish(struct metrics_http_scrape *scrape, const struct buf *more);

/* Closes all connections at once; memory goes when the loop has closed the handles. NULL is
 * allowed. */
void metrics_http_close(struct metrics_http *metrics_http);
