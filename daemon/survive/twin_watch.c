/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/survive/twin_watch.h"

#include "daemon/base/alloc.h"
#include "daemon/base/clock.h"
#include "daemon/redis/channel.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/server.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

/* A probe for which Redis has yet to report the number of subscribers. */
struct twin_watch_probe {
    struct twin_watch *watch;
    uint32_t route_id;
};

static uint64_t twin_watch_read_ns(clockid_t clock)
{
    struct timespec now = {0};
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* Unless the hypervisor reports a snapshot to the kernel, two copies of a memory image can get the
 * same random bytes. They do not ask in the same nanosecond, however. */
static void twin_watch_draw(void *ctx, uint64_t ret[2])
{
    (void)ctx;
    memset(ret, 0, 2 * sizeof(*ret));
    (void)!getrandom(ret, 2 * sizeof(*ret), GRND_NONBLOCK); /* the clocks alone are enough */
    ret[0] ^= twin_watch_read_ns(CLOCK_BOOTTIME);
    ret[1] ^= twin_watch_read_ns(CLOCK_REALTIME);
}

/* --- probes ----------------------------------------------------------------------------------- */

static void twin_watch_on_counted(void *ctx, const struct resp_value *value, const char *text)
{
    struct twin_watch_probe *probe = ctx;
    int64_t n_subscribers;
    (void)text;
    if (channel_read_count(value, &n_subscribers)) {
        twin_on_count(&probe->watch->twin, probe->route_id, n_subscribers);
    }
    free(probe);
}

static void twin_watch_on_published(void *ctx, const struct resp_value *value, const char *text)
{
    struct twin_watch_probe *probe = ctx;
    struct twin_watch *watch = probe->watch;
    (void)text;
    if (value == NULL) { /* the next connection sends another probe */
        free(probe);
        return;
    }
    int64_t n_receivers = value->kind == RESP_INTEGER ? value->integer : 0;
    if (n_receivers > 1) { /* the others might be pattern subscribers */
        struct link *link = server_route(watch->server, probe->route_id)->link;
        channel_count(link, watch->instance, twin_watch_on_counted, probe);
        return;
    }
    twin_on_count(&watch->twin, probe->route_id, n_receivers);
    free(probe);
}

static void twin_watch_publish(void *ctx, uint32_t route_id, const char *text, size_t len)
{
    struct twin_watch *watch = ctx;
    if (route_id == TWIN_ANY_ROUTE) {
        channel_publish(server_any_link(watch->server), watch->instance, text, len, reply_ignore,
                        NULL);
        return;
    }
    struct twin_watch_probe *probe = alloc_bytes(sizeof(*probe));
    *probe = (struct twin_watch_probe){.watch = watch, .route_id = route_id};
    channel_publish(server_route(watch->server, route_id)->link, watch->instance, text, len,
                    twin_watch_on_published, probe);
}

/* --- time ------------------------------------------------------------------------------------- */

static void twin_watch_arm(struct twin_watch *watch);

static void twin_watch_on_timer(uv_timer_t *timer)
{
    struct twin_watch *watch = timer->data;
    twin_tick(&watch->twin, clock_now_ms());
    twin_watch_arm(watch);
}

static void twin_watch_arm(struct twin_watch *watch)
{
    int64_t at_ms = twin_deadline(&watch->twin);
    if (at_ms == INT64_MAX) {
        uv_timer_stop(&watch->timer);
        return;
    }
    int64_t in_ms = at_ms - clock_now_ms();
    uv_timer_start(&watch->timer, twin_watch_on_timer, in_ms > 0 ? (uint64_t)in_ms : 0, 0);
}

/* --- from and to the owner -------------------------------------------------------------------- */

static void twin_watch_on_clear(void *ctx, uint32_t route_id)
{
    struct twin_watch *watch = ctx;
    twin_watch_arm(watch); /* an idle daemon must not wake up */
    watch->on_clear(watch->ctx, route_id);
}

static void twin_watch_on_taken(void *ctx)
{
    struct twin_watch *watch = ctx;
    watch->on_taken(watch->ctx);
}

void twin_watch_on_link(struct twin_watch *watch, uint32_t route_id, bool is_up)
{
    bool is_subscribed =
        is_up && server_route(watch->server, route_id)->heard_since_ms != INT64_MAX;
    twin_on_link(&watch->twin, route_id, is_up, is_subscribed, clock_now_ms());
    twin_watch_arm(watch);
}

void twin_watch_on_subscribed(struct twin_watch *watch, uint32_t route_id)
{
    twin_on_subscribed(&watch->twin, route_id, clock_now_ms());
    twin_watch_arm(watch);
}

bool twin_watch_on_message(struct twin_watch *watch, const char *text, size_t len)
{
    return twin_on_message(&watch->twin, text, len, clock_now_ms());
}

void twin_watch_open(struct twin_watch *watch, uv_loop_t *loop)
{
    const struct twin_sinks sinks = {
        .draw = twin_watch_draw,
        .publish = twin_watch_publish,
        .on_clear = twin_watch_on_clear,
        .on_taken = twin_watch_on_taken,
        .ctx = watch,
    };
    twin_init(&watch->twin, watch->instance, &sinks, clock_now_ms());
    uv_timer_init(loop, &watch->timer);
    watch->timer.data = watch;
}

void twin_watch_close(struct twin_watch *watch)
{
    uv_close((uv_handle_t *)&watch->timer, NULL);
    twin_deinit(&watch->twin);
}
