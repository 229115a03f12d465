/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the addresses of a host name without blocking the loop. getaddrinfo() can take long and
 * cannot be stopped, so each lookup has a thread of its own. The end of the process does not wait
 * for that thread, as it would for libuv's threads.
 *
 * A request waits for as long as the C library does, because each name server that is down costs
 * several seconds. A query can also be lost, so further lookups begin after 1, 3, 6 ... seconds,
 * and the first answer counts. Requests for one host share the lookups that still run, also those
 * of a request that has ended.
 *
 * No answer is kept for a later request, because the name might lead to another master by then.
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <sys/socket.h>
#include <uv.h>

struct resolve;

/* Its owner frees it with free(). */
struct resolve_addresses {
    size_t n; /* at least 1 */
    struct sockaddr_storage list[];
};

/* The callee owns `addresses`; NULL: there is none, and `reason` says why. Called from the loop,
 * once, unless resolve_end() is called first. */
typedef void (*resolve_fn)(void *ctx, struct resolve_addresses *addresses, const char *reason);

/* The address, if `host` is an address such as 127.0.0.1, which needs no lookup. NULL: it is a
 * name, or invalid. `host` NULL is this host. */
struct resolve_addresses *resolve_literal(const char *host, int port);

/* Begins a request. Returns 0 or -errno. `host` is copied. */
int resolve_start(struct resolve **ret, uv_loop_t *loop, const char *host, int port,
                  resolve_fn on_done, void *ctx) MUST_CHECK;

/* Call this after on_done, or instead of it. The memory is freed when the loop has closed the
 * handles. */
void resolve_end(struct resolve *request);
