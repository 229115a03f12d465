/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the MOVED, ASK and other refusals of a cluster's node. The last colon separates the port
 * from the host, which may be an IPv6 address or "".
 */

#include "daemon/redis/redirect.h"

#include "daemon/base/clock.h"
#include "daemon/base/host_port.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/op.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

#include <stdlib.h>

enum {
    REDIRECT_HOPS_MAX = 5,
    REDIRECT_PAUSE_MS = 50, /* before a master that has named an unknown one is asked again */
};

/* Parses "slot host:port"; false if the text has another form. */
static bool redirect_parse(const char *text, unsigned *ret_slot, struct host_port *ret_place)
{
    char *end;
    unsigned long slot = strtoul(text, &end, 10);
    const char *colon = strrchr(text, ':');
    if (end == text || *end != ' ' || slot >= SLOT_COUNT || colon == NULL || colon < end) {
        return false;
    }
    const char *host = end + 1;
    size_t len = (size_t)(colon - host);
    int port = atoi(colon + 1);
    if (len >= HOST_PORT_HOST_CAP || port < 1 || port > 65535) {
        return false;
    }
    memcpy(ret_place->host, host, len);
    ret_place->host[len] = '\0';
    ret_place->port = port;
    *ret_slot = (unsigned)slot;
    return true;
}

struct endpoint *redirect_find_target(struct server *server, const struct endpoint *from,
                                      const char *place, bool is_moved)
{
    struct host_port target;
    unsigned slot;
    if (!redirect_parse(place, &slot, &target)) {
        return NULL;
    }
    if (strcmp(target.host, "?") == 0) { /* a node without a name: the slots tell more */
        server_check_masters(server);
        return NULL;
    }
    return server_redirect(server, from, slot, &target, is_moved);
}

static enum redirect redirect_wait(const struct server *server, struct op *op, int64_t pause_ms)
{
    int64_t now_ms = clock_now_ms();
    if (op->wait_until_ms == 0) {
        op->wait_until_ms = now_ms + server_timeout_ms(server);
    }
    op->resend_at_ms = now_ms + pause_ms;
    return REDIRECT_WAIT;
}

static enum redirect redirect_turn(struct server *server, struct op *op, const char *text,
                                   bool is_moved)
{
    struct host_port place;
    unsigned slot;
    if (!redirect_parse(text, &slot, &place)) {
        return REDIRECT_LATER;
    }
    struct endpoint *endpoint = redirect_find_target(server, op->endpoint, text, is_moved);
    /* The recovery of the old master must not wait for another master. */
    bool can_wait = !op_serves_recovery(op);
    op->is_asking = !is_moved;
    /* The slot map will name the slot's new master, but not the target of an unfinished move. */
    if (endpoint == NULL && is_moved && can_wait) {
        return redirect_wait(server, op, REDIRECT_PAUSE_MS);
    }
    if (endpoint == NULL || ++op->n_hops > REDIRECT_HOPS_MAX) {
        return REDIRECT_LATER;
    }
    op->endpoint = endpoint;
    return can_wait ? redirect_wait(server, op, 0) : REDIRECT_RETRY;
}

bool redirect_await_connection(const struct server *server, struct op *op)
{
    int link_state = op->endpoint->link_state;
    if (link_state == LINK_STATE_UP || link_state == LINK_STATE_DOWN) {
        return false;
    }
    op->sent_at_ms = clock_now_ms(); /* the core also measures a query that is never sent */
    (void)redirect_wait(server, op, 0);
    return true;
}

static bool redirect_has_just_moved(const struct server *server, const struct op *op)
{
    int64_t moved_at_ms = server_moved_at_ms(server, op->name.slot);
    return moved_at_ms != 0 && clock_now_ms() < fx_reopens_at_ms(moved_at_ms);
}

/* Whether the command gives away what it finds free, unless it is sent without the queue. */
static bool redirect_can_offer(const struct op *op)
{
    return op_can_go_alone(op) &&
           (op->kind == FX_RELEASE || !fx_command_is_exclusive(&op->command));
}

void redirect_spare_queue(const struct server *server, struct op *op)
{
    op->is_alone |= redirect_can_offer(op) && redirect_has_just_moved(server, op);
}

static bool redirect_is_ready(const struct op *op)
{
    if (op->endpoint->link_state != LINK_STATE_UP) {
        return false;
    }
    /* The target of ASK might have no slot yet, and then it cannot take a roll call. */
    if (op->is_asking) {
        return true;
    }
    /* As in the core, only a roll call shows whether the master can be trusted with a lease. */
    return op->endpoint->has_called || (op->kind != FX_ACQUIRE && op->kind != FX_RENEW);
}

enum redirect redirect_resume(struct server *server, struct op *op)
{
    int64_t now_ms = clock_now_ms();
    if (now_ms >= op->wait_until_ms) {
        return REDIRECT_LATER;
    }
    /* The slot map has changed during the wait. */
    if (!op->is_asking && server_endpoint(server, op->name.slot) != op->endpoint) {
        op->endpoint = server_endpoint(server, op->name.slot);
        op->resend_at_ms = now_ms;
    }
    /* The attempt to send fails, and reports why the master is down. */
    if (op->endpoint->link_state == LINK_STATE_DOWN) {
        return REDIRECT_RETRY;
    }
    if (now_ms < op->resend_at_ms || !redirect_is_ready(op)) {
        return REDIRECT_WAIT;
    }
    /* The key's holders might have yet to restore it. */
    if (op->kind == FX_ACQUIRE && redirect_has_just_moved(server, op)) {
        return REDIRECT_SKIP;
    }
    redirect_spare_queue(server, op);
    /* A new master begins with a recovery, during which the core would reject the lease. */
    if (op->kind == FX_ACQUIRE && op->endpoint->slot.answer.is_recovering) {
        return REDIRECT_SKIP;
    }
    return REDIRECT_RETRY;
}

bool redirect_is_half(const struct op *op, const struct redis_answer *answer)
{
    return op->is_alone && op->kind == FX_RELEASE && answer->answer != ANSWER_OURS;
}

enum redirect redirect_follow(struct server *server, struct op *op, const char *error)
{
    if (resp_begins(error, "MOVED ")) {
        return redirect_turn(server, op, error + 6, /* is_moved= */ true);
    }
    /* The other master takes no part in this recovery. And if it is down, waiting for it would
     * hold up the renewal of all other leases. */
    if (resp_begins(error, "ASK ") && op_serves_recovery(op)) {
        return REDIRECT_SKIP;
    }
    /* The slot can arrive before the command does, and without this key. */
    if (resp_begins(error, "ASK ") && op->kind == FX_ACQUIRE) {
        server_set_moving(server, op->name.slot);
        return REDIRECT_LATER;
    }
    if (resp_begins(error, "ASK ") && redirect_can_offer(op)) {
        op->is_alone = true;
        return REDIRECT_RETRY;
    }
    if (resp_begins(error, "ASK ")) {
        return redirect_turn(server, op, error + 4, /* is_moved= */ false);
    }
    if (resp_begins(error, "TRYAGAIN") && op_can_go_alone(op)) {
        op->is_alone = true;
        if (op->is_asking) { /* the lock itself may not have left yet */
            op->endpoint = server_endpoint(server, op->name.slot);
            op->is_asking = false;
        }
        return REDIRECT_RETRY;
    }
    if (resp_begins(error, "TRYAGAIN") && op->kind == FX_ACQUIRE) {
        server_set_moving(server, op->name.slot);
    } else if (resp_begins(error, "CLUSTERDOWN")) {
        server_check_masters(server);
    }
    return REDIRECT_NONE;
}
