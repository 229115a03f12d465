/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/link.h"

#include "proto/cli/base/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sysexits.h>

enum {
    LINK_FIRST_PING_MS = 1000, /* from a request to the ping */
    LINK_NEXT_PING_MS = 5000,  /* from any reply to the ping */
    LINK_LATE_MS = 1000,       /* a timer that is this late was delayed by a suspension */
};

static int link_timer_fd = -1; /* shared by all links, because only one waits at a time */

static void link_plan_ping(struct link *link, int64_t delay_ms)
{
    if (link->ping_id == 0) {
        link->due_at_ms = clock_now_ms() + delay_ms;
    }
}

static void link_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    struct link *link = ctx;
    switch (event->type) {
    case RLOCK_EVENT_REPLY:
        if (event->call_id == link->ping_id) {
            link->ping_id = 0;
        }
        link_plan_ping(link, LINK_NEXT_PING_MS);
        break;
    case RLOCK_EVENT_AWAY:
        link->state = LINK_AWAY;
        break;
    case RLOCK_EVENT_BACK:
        link->state = LINK_UP;
        link->due_at_ms = clock_later(link->due_at_ms, clock_now_ms() + LINK_HANG_MS);
        break;
    case RLOCK_EVENT_ENDED:
        link->state = LINK_ENDED;
        link->error = *event->error;
        break;
    default:
        break;
    }
    link->on_event(client, event, link->ctx);
}

int link_open(struct link *link, int timeout_ms)
{
    link_close(link);
    link->error = (struct rlock_error){.code = rlock_open(NULL, timeout_ms, &link->client)};
    if (link_timer_fd < 0 && (link_timer_fd = clock_open_timer()) < 0) {
        exit(EX_OSERR);
    }
    if (link->error.code == 0) {
        link->state = LINK_UP;
        rlock_on_event(link->client, link_on_event, link);
    }
    return link->error.code;
}

void link_close(struct link *link)
{
    rlock_close(link->client);
    link->client = NULL;
    link->state = LINK_CLOSED;
    link->ping_id = 0;
}

bool link_is_open(const struct link *link)
{
    return link->state == LINK_UP || link->state == LINK_AWAY;
}

bool link_is_absence(int code)
{
    return code == -ENOENT || code == -ECONNREFUSED || code == -ECONNRESET ||
           code == RLOCK_E_SHUTTING_DOWN;
}

void link_expect_reply(struct link *link)
{
    link_plan_ping(link, LINK_FIRST_PING_MS);
}

int64_t link_send(struct link *link, const char *method, json_t *params)
{
    char *text = json_dumps(params, JSON_COMPACT);
    int64_t id = 0;
    if (link->client != NULL && rlock_call_start(link->client, method, text, &id) == 0) {
        link_expect_reply(link);
    }
    free(text);
    json_decref(params);
    return id;
}

int64_t link_ping(struct link *link)
{
    int64_t due_at_ms = clock_now_ms() + LINK_HANG_MS;
    link->ping_id = link_send(link, "ping", NULL);
    link->due_at_ms = clock_later(due_at_ms, link->hang_not_before_ms);
    return link->ping_id;
}

static struct pollfd link_pollfd(const struct link *link)
{
    return (struct pollfd){.fd = link_is_open(link) ? rlock_fd(link->client) : -1,
                           .events = POLLIN};
}

bool link_has_input(const struct link *link)
{
    struct pollfd daemon = link_pollfd(link);
    return poll(&daemon, 1, 0) > 0;
}

void link_wait(struct link *link, int64_t until_ms, struct pollfd *extras, size_t n_extras)
{
    enum { DAEMON, TIMER, N_OWN };
    struct pollfd fds[N_OWN + LINK_EXTRAS_MAX] = {
        [DAEMON] = link_pollfd(link), [TIMER] = {.fd = link_timer_fd, .events = POLLIN}};
    assert(n_extras <= LINK_EXTRAS_MAX);
    for (size_t i = 0; i < n_extras; i++) {
        fds[N_OWN + i] = extras[i];
    }
    clock_set_timer(link_timer_fd, until_ms);
    if (poll(fds, N_OWN + n_extras, -1) < 0 && errno != EINTR) {
        abort(); /* only a bug in rlock can cause this */
    }
    for (size_t i = 0; i < n_extras; i++) {
        extras[i].revents = fds[N_OWN + i].revents;
    }
    if (fds[DAEMON].revents != 0) {
        (void)!rlock_dispatch(link->client); /* errors arrive as events */
    }
}

bool link_watch(struct link *link, int64_t until_ms, struct pollfd *extras, size_t n_extras)
{
    if (link->ping_id == 0 && clock_now_ms() >= link->due_at_ms) {
        (void)link_ping(link);
    }
    link_wait(link, clock_earlier(until_ms, link->due_at_ms), extras, n_extras);
    int64_t now_ms = clock_now_ms();
    if (link->ping_id == 0 || now_ms < link->due_at_ms) {
        return true;
    }
    /* This process was stopped, or the machine slept, so the daemon gets another chance. */
    if (now_ms >= link->due_at_ms + LINK_LATE_MS) {
        link->due_at_ms = now_ms + LINK_HANG_MS;
        return true;
    }
    return false;
}

int link_call(struct rlock_client *client, const char *method, json_t *params, int timeout_ms,
              json_t **ret_result)
{
    char *text = json_dumps(params, JSON_COMPACT), *reply = NULL;
    int code = rlock_call(client, method, text, timeout_ms, &reply);
    *ret_result = code == 0 ? json_loads(reply, 0, NULL) : NULL;
    free(reply);
    free(text);
    json_decref(params);
    return code;
}

int link_call_once(const char *path, const char *method, json_t *params, int timeout_ms,
                   json_t **ret_result)
{
    struct rlock_client *client;
    int code = rlock_open(path, timeout_ms, &client);
    if (code != 0) {
        *ret_result = NULL;
        json_decref(params);
        return code;
    }
    code = link_call(client, method, params, timeout_ms, ret_result);
    rlock_close(client);
    return code;
}

json_t *link_lookup(struct rlock_client *client, const char *method, const char *key,
                    int timeout_ms)
{
    json_t *result;
    (void)link_call(client, method, json_pack("{s:s*}", "key", key), timeout_ms, &result);
    return result;
}
