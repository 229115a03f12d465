/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps a list of the requests that wait, and one of the lookups that run.
 *
 *      loop                                    thread
 *      resolve_start(), timer --- lookup ----> getaddrinfo()
 *                                                 |
 *      on_done <------------------ async ---------+   for each request that the lookup serves
 *
 * The loop owns the requests, and each thread owns its lookup. Neither points to the other, so
 * either can end first. One mutex protects both lists, and the results in the requests.
 */

#include "daemon/redis/connection/resolve.h"

#include "daemon/base/alloc.h"
#include "daemon/base/host_port.h"
#include "daemon/base/table.h"
#include "daemon/base/thread.h"

#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum {
    RESOLVE_REPEAT_MS = 1000, /* the pause before another lookup, for each one that runs */
    RESOLVE_CHECK_MS = 100,   /* how often a request checks whether a lookup is due */
    RESOLVE_PER_HOST_MAX = 8,
    RESOLVE_REPEATS_MAX = 16, /* with this many lookups, the rest is for requests without one */
    RESOLVE_LOOKUPS_MAX = 64,
};

struct resolve_lookup {
    struct resolve_lookup *next;
    struct host_port place;
    uint64_t began_at_ms;
    bool is_overtaken; /* another lookup of this host has answered the requests */
};

struct resolve {
    struct resolve *next;
    struct host_port place;
    uint64_t next_lookup_ms; /* this request starts no lookup before that time */
    uv_async_t async;
    uv_timer_t timer;
    int n_handles; /* that are not closed yet */
    resolve_fn on_done;
    void *ctx;
    bool has_result;
    int status; /* of getaddrinfo() */
    int error;  /* errno, for EAI_SYSTEM */
    struct resolve_addresses *addresses;
};

/* For the whole process, like the threads. Both lists have their oldest item first. */
static pthread_mutex_t resolve_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct resolve_lookup *resolve_lookups;
static struct resolve *resolve_requests;

/* --- addresses -------------------------------------------------------------------------------- */

static int resolve_look_up(const char *host, int port, int flags, struct addrinfo **ret)
{
    const struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    char service[sizeof("-2147483648")];
    snprintf(service, sizeof(service), "%d", port);
    return getaddrinfo(host, service, &hints, ret);
}

static struct resolve_addresses *resolve_copy(const struct addrinfo *found)
{
    size_t n = 0;
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        n++;
    }
    struct resolve_addresses *copy = alloc_zeroed(1, sizeof(*copy) + n * sizeof(copy->list[0]));
    for (const struct addrinfo *at = found; at != NULL; at = at->ai_next) {
        memcpy(&copy->list[copy->n++], at->ai_addr, at->ai_addrlen);
    }
    return copy;
}

struct resolve_addresses *resolve_literal(const char *host, int port)
{
    struct addrinfo *found;
    if (resolve_look_up(host, port, AI_NUMERICHOST, &found) != 0) {
        return NULL;
    }
    struct resolve_addresses *addresses = resolve_copy(found);
    freeaddrinfo(found);
    return addresses;
}

/* --- lookups ---------------------------------------------------------------------------------- */

/* An overtaken lookup is older than the last connection, so it might name a former master. */
static bool resolve_serves(const struct resolve_lookup *lookup, const struct resolve *request)
{
    return !request->has_result && host_port_is_same(&lookup->place, &request->place) &&
           !lookup->is_overtaken;
}

/* The oldest lookup that serves the request, or NULL. The caller holds the mutex. */
static const struct resolve_lookup *resolve_find_oldest(const struct resolve *request)
{
    const struct resolve_lookup *lookup = resolve_lookups;
    while (lookup != NULL && !resolve_serves(lookup, request)) {
        lookup = lookup->next;
    }
    return lookup;
}

/* Gives the result to the requests that wait for it. The caller holds the mutex. */
static void resolve_deliver(const struct resolve_lookup *lookup, int status, int error,
                            const struct addrinfo *found)
{
    bool has_answered = false;
    for (struct resolve *request = resolve_requests; request != NULL; request = request->next) {
        /* A repetition that fails must not cost the late answer of an earlier lookup. */
        bool is_result =
            status == 0 ? resolve_serves(lookup, request) : resolve_find_oldest(request) == lookup;
        if (is_result) {
            request->has_result = true;
            request->status = status;
            request->error = error;
            request->addresses = status == 0 ? resolve_copy(found) : NULL;
            uv_async_send(&request->async);
            has_answered = status == 0;
        }
    }
    for (struct resolve_lookup *at = resolve_lookups; at != NULL && has_answered; at = at->next) {
        at->is_overtaken |= host_port_is_same(&at->place, &lookup->place);
    }
}

static void *resolve_run(void *ctx)
{
    struct resolve_lookup *lookup = ctx;
    struct addrinfo *found = NULL;
    int status = resolve_look_up(lookup->place.host, lookup->place.port, 0, &found);
    int error = errno;

    pthread_mutex_lock(&resolve_mutex);
    resolve_deliver(lookup, status, error, found);
    LL_DELETE(resolve_lookups, lookup);
    pthread_mutex_unlock(&resolve_mutex);

    if (status == 0) {
        freeaddrinfo(found);
    }
    free(lookup);
    return NULL;
}

/* Whether the request needs a lookup, and the limits allow one. The caller holds the mutex. */
static bool resolve_is_due(const struct resolve *request, uint64_t now_ms)
{
    size_t n_all = 0, n_of_host = 0, n_serving = 0;
    uint64_t latest_ms = 0;
    if (request->has_result || now_ms < request->next_lookup_ms) {
        return false;
    }
    for (const struct resolve_lookup *at = resolve_lookups; at != NULL; at = at->next) {
        n_all++;
        n_of_host += host_port_is_same(&at->place, &request->place);
        if (resolve_serves(at, request)) {
            n_serving++;
            latest_ms = at->began_at_ms;
        }
    }
    size_t all_max = n_serving > 0 ? RESOLVE_REPEATS_MAX : RESOLVE_LOOKUPS_MAX;
    if (n_of_host >= RESOLVE_PER_HOST_MAX || n_all >= all_max) {
        return false;
    }
    /* The pauses grow, so that a short outage of DNS does not use up the limit. */
    return now_ms >= latest_ms + n_serving * RESOLVE_REPEAT_MS;
}

/* Starts a lookup if one is due. Returns 0 or -errno. */
static int resolve_pursue(struct resolve *request)
{
    uint64_t now_ms = uv_now(request->timer.loop);
    int r = 0;
    pthread_mutex_lock(&resolve_mutex);
    if (resolve_is_due(request, now_ms)) {
        struct resolve_lookup *lookup = alloc_bytes(sizeof(*lookup));
        *lookup = (struct resolve_lookup){.place = request->place, .began_at_ms = now_ms};
        request->next_lookup_ms = now_ms + RESOLVE_REPEAT_MS;
        r = thread_start(resolve_run, lookup);
        if (r == 0) {
            LL_APPEND(resolve_lookups, lookup);
        } else {
            free(lookup);
        }
    }
    pthread_mutex_unlock(&resolve_mutex);
    return r;
}

/* --- requests --------------------------------------------------------------------------------- */

static void resolve_on_timer(uv_timer_t *timer)
{
    (void)resolve_pursue(timer->data); /* after a failure, a later check tries again */
}

static void resolve_on_async(uv_async_t *async)
{
    struct resolve *request = async->data;
    pthread_mutex_lock(&resolve_mutex);
    struct resolve_addresses *addresses = request->addresses;
    request->addresses = NULL;
    const char *reason =
        request->status == EAI_SYSTEM ? strerror(request->error) : gai_strerror(request->status);
    pthread_mutex_unlock(&resolve_mutex);
    request->on_done(request->ctx, addresses, addresses != NULL ? NULL : reason);
}

static void resolve_on_closed(uv_handle_t *handle)
{
    struct resolve *request = handle->data;
    if (--request->n_handles == 0) {
        free(request->addresses);
        free(request);
    }
}

void resolve_end(struct resolve *request)
{
    pthread_mutex_lock(&resolve_mutex);
    LL_DELETE(resolve_requests, request);
    pthread_mutex_unlock(&resolve_mutex);
    uv_close((uv_handle_t *)&request->timer, resolve_on_closed);
    uv_close((uv_handle_t *)&request->async, resolve_on_closed);
}

int resolve_start(struct resolve **ret, uv_loop_t *loop, const char *host, int port,
                  resolve_fn on_done, void *ctx)
{
    struct resolve *request = alloc_bytes(sizeof(*request));
    *request = (struct resolve){.place.port = port, .on_done = on_done, .ctx = ctx};
    snprintf(request->place.host, sizeof(request->place.host), "%s", host);
    int r = uv_async_init(loop, &request->async, resolve_on_async);
    if (r < 0) {
        free(request);
        return r;
    }
    uv_timer_init(loop, &request->timer); /* it cannot fail */
    request->async.data = request->timer.data = request;
    request->n_handles = 2;
    uv_timer_start(&request->timer, resolve_on_timer, RESOLVE_CHECK_MS, RESOLVE_CHECK_MS);

    pthread_mutex_lock(&resolve_mutex);
    LL_APPEND(resolve_requests, request);
    pthread_mutex_unlock(&resolve_mutex);
    r = resolve_pursue(request);
    if (r < 0) {
        resolve_end(request);
        return r;
    }
    *ret = request;
    return 0;
}
