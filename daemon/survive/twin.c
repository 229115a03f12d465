/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes and reads probes and their answers. Both carry the probe in their JSON-RPC id:
 *
 *      ask {"jsonrpc":"2.0","id":"INSTANCE 0 NONCE RUN_MS","method":"probe"}
 *      answer NOW {"jsonrpc":"2.0","id":"INSTANCE 0 NONCE RUN_MS",...}
 *
 * No other question has the number 0.
 */

#include "daemon/survive/twin.h"

#include "daemon/base/alloc.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TWIN_ID_BEGIN "{\"jsonrpc\":\"2.0\",\"id\":\"%s 0 "

enum { TWIN_MESSAGE_CAP = 192, TWIN_RUN_DIGITS_MAX = 18 };

struct twin_probe {
    char nonce[TWIN_NONCE_LEN + 1];
    int64_t run_ms; /* how long the sender had been running */
};

static struct twin_route *twin_route(struct twin *twin, uint32_t route_id)
{
    assert(route_id != TWIN_ANY_ROUTE);
    if (twin->n_routes < route_id) {
        twin->routes = alloc_resize(twin->routes, route_id * sizeof(*twin->routes));
        while (twin->n_routes < route_id) {
            twin->routes[twin->n_routes++] = (struct twin_route){.state = TWIN_DOWN};
        }
    }
    return &twin->routes[route_id - 1];
}

/* --- messages --------------------------------------------------------------------------------- */

static void twin_publish(const struct twin *twin, uint32_t route_id, const char *type,
                         const struct twin_probe *probe, const char *member)
{
    char text[TWIN_MESSAGE_CAP];
    int len = snprintf(text, sizeof(text), "%s " TWIN_ID_BEGIN "%s %" PRId64 "\",%s}", type,
                       twin->instance, probe->nonce, probe->run_ms, member);
    assert(len > 0 && len < TWIN_MESSAGE_CAP);
    twin->sinks.publish(twin->sinks.ctx, route_id, text, (size_t)len);
}

static void twin_publish_probe(const struct twin *twin, uint32_t route_id, int64_t now_ms)
{
    struct twin_probe probe = {.run_ms = now_ms - twin->started_at_ms};
    memcpy(probe.nonce, twin->nonce, sizeof(probe.nonce));
    twin_publish(twin, route_id, "ask", &probe, "\"method\":\"probe\"");
}

static void twin_publish_taken(const struct twin *twin, const struct twin_probe *probe)
{
    twin_publish(twin, TWIN_ANY_ROUTE, "answer 0", probe, "\"result\":\"taken\"");
}

/* Reads the probe in the id of a call or a reply. Returns false if the id is of another kind. */
static bool twin_read_id(const struct twin *twin, const char *json, struct twin_probe *ret)
{
    char begin[TWIN_MESSAGE_CAP];
    size_t begin_len = (size_t)snprintf(begin, sizeof(begin), TWIN_ID_BEGIN, twin->instance);
    if (strncmp(json, begin, begin_len) != 0) {
        return false;
    }
    const char *nonce = json + begin_len;
    if (strspn(nonce, "0123456789abcdef") != TWIN_NONCE_LEN || nonce[TWIN_NONCE_LEN] != ' ') {
        return false;
    }
    const char *run = nonce + TWIN_NONCE_LEN + 1;
    size_t n_digits = strspn(run, "0123456789");
    if (n_digits == 0 || n_digits > TWIN_RUN_DIGITS_MAX || run[n_digits] != '"') {
        return false;
    }
    memcpy(ret->nonce, nonce, TWIN_NONCE_LEN);
    ret->nonce[TWIN_NONCE_LEN] = '\0';
    ret->run_ms = strtoll(run, NULL, 10);
    return true;
}

/* --- probing ---------------------------------------------------------------------------------- */

static void twin_clear(struct twin *twin, uint32_t route_id)
{
    twin_route(twin, route_id)->state = TWIN_CLEAR;
    if (!twin->is_taken) {
        twin->sinks.on_clear(twin->sinks.ctx, route_id);
    }
}

static void twin_draw_nonce(struct twin *twin)
{
    uint64_t bits[2];
    twin->sinks.draw(twin->sinks.ctx, bits);
    (void)snprintf(twin->nonce, sizeof(twin->nonce), "%016" PRIx64 "%016" PRIx64, bits[0], bits[1]);
    twin->needs_nonce = false;
}

/* The connections to the masters of a cluster share a nonce, unless one breaks in between. */
static void twin_probe(struct twin *twin, uint32_t route_id, int64_t now_ms)
{
    struct twin_route *route = twin_route(twin, route_id);
    if (twin->is_taken) {
        return;
    }
    if (twin->needs_nonce || route->has_probed) {
        twin_draw_nonce(twin);
    }
    if (route->state == TWIN_UNSUBSCRIBED) {
        route->state = TWIN_PROBING;
        route->until_ms = now_ms + TWIN_WAIT_MS;
    }
    route->has_probed = true;
    twin->probed_at_ms = now_ms;
    twin->handled[0] = '\0'; /* the last answer might have been lost with the connection */
    twin_publish_probe(twin, route_id, now_ms);
}

void twin_on_link(struct twin *twin, uint32_t route_id, bool is_up, bool is_subscribed,
                  int64_t now_ms)
{
    struct twin_route *route = twin_route(twin, route_id);
    if (!is_up) {
        twin->needs_nonce |= route->state != TWIN_DOWN;
        *route = (struct twin_route){.state = TWIN_DOWN};
        return;
    }
    switch (route->state) {
    case TWIN_DOWN:
        route->state = TWIN_UNSUBSCRIBED;
        route->until_ms = now_ms + TWIN_WAIT_MS;
        if (is_subscribed) {
            twin_probe(twin, route_id, now_ms);
        }
        break;
    case TWIN_UNSUBSCRIBED:
    case TWIN_PROBING:
        break;
    case TWIN_CLEAR:
        twin_clear(twin, route_id);
        break;
    }
}

void twin_on_subscribed(struct twin *twin, uint32_t route_id, int64_t now_ms)
{
    if (twin_route(twin, route_id)->state != TWIN_DOWN) {
        twin_probe(twin, route_id, now_ms);
    }
}

/* A second subscriber proves nothing: it might be an earlier connection of this daemon. */
void twin_on_count(struct twin *twin, uint32_t route_id, int64_t n_subscribers)
{
    if (twin_route(twin, route_id)->state == TWIN_PROBING && n_subscribers <= 1) {
        twin_clear(twin, route_id);
    }
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool twin_keeps_name(const struct twin *twin, const struct twin_probe *other, int64_t now_ms)
{
    /* The other daemon has connected later. */
    if (now_ms - twin->probed_at_ms >= TWIN_SAME_MOMENT_MS) {
        return true;
    }
    /* The delay of a probe favours its receiver, so at least one of the two daemons answers. */
    return now_ms - twin->started_at_ms >= other->run_ms;
}

static void twin_take_probe(struct twin *twin, const struct twin_probe *probe, int64_t now_ms)
{
    /* This daemon is still connecting, and will send a probe of its own. */
    if (twin->nonce[0] == '\0' || twin->is_taken) {
        return;
    }
    if (strcmp(probe->nonce, twin->nonce) == 0 || strcmp(probe->nonce, twin->handled) == 0) {
        return;
    }
    memcpy(twin->handled, probe->nonce, sizeof(twin->handled));
    if (twin_keeps_name(twin, probe, now_ms)) {
        twin_publish_taken(twin, probe);
    } else {
        /* The sender might be an earlier run of this daemon. A live twin will answer. */
        twin_publish_probe(twin, TWIN_ANY_ROUTE, now_ms);
    }
}

static void twin_take_answer(struct twin *twin, const struct twin_probe *probe)
{
    if (!twin->is_taken && strcmp(probe->nonce, twin->nonce) == 0) {
        twin->is_taken = true;
        twin->sinks.on_taken(twin->sinks.ctx);
    }
}

bool twin_on_message(struct twin *twin, const char *text, size_t len, int64_t now_ms)
{
    static const char ask[] = "ask ";
    static const char answer[] = "answer ";
    struct twin_probe probe;
    bool is_ask = strncmp(text, ask, strlen(ask)) == 0;
    if (!is_ask && strncmp(text, answer, strlen(answer)) != 0) {
        return false;
    }
    const char *json = memchr(text, '{', len);
    if (json == NULL || !twin_read_id(twin, json, &probe)) {
        return false;
    }
    if (is_ask) {
        twin_take_probe(twin, &probe, now_ms);
    } else {
        twin_take_answer(twin, &probe);
    }
    return true;
}

/* --- time ------------------------------------------------------------------------------------- */

static int64_t twin_route_deadline(const struct twin_route *route)
{
    bool is_waiting = route->state == TWIN_UNSUBSCRIBED || route->state == TWIN_PROBING;
    return is_waiting ? route->until_ms : INT64_MAX;
}

int64_t twin_deadline(const struct twin *twin)
{
    int64_t first_ms = INT64_MAX;
    for (size_t i = 0; i < twin->n_routes; i++) {
        int64_t at_ms = twin_route_deadline(&twin->routes[i]);
        if (at_ms < first_ms) {
            first_ms = at_ms;
        }
    }
    return first_ms;
}

void twin_tick(struct twin *twin, int64_t now_ms)
{
    for (uint32_t i = 0; i < twin->n_routes; i++) {
        if (twin_route_deadline(&twin->routes[i]) <= now_ms) {
            twin_clear(twin, i + 1);
        }
    }
}

/* --- the detector itself ---------------------------------------------------------------------- */

void twin_init(struct twin *twin, const char *instance, const struct twin_sinks *sinks,
               int64_t now_ms)
{
    *twin = (struct twin){
        .sinks = *sinks,
        .instance = instance,
        .started_at_ms = now_ms,
        .needs_nonce = true,
    };
}

void twin_on_renamed(struct twin *twin)
{
    twin->n_routes = 0;
    twin->nonce[0] = '\0';
    twin->needs_nonce = true;
    twin->is_taken = false;
}

void twin_deinit(struct twin *twin)
{
    free(twin->routes);
}
