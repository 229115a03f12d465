/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the MOVED, ASK and other refusals of a cluster's node. The last colon separates the port
 * from the host, which may be an IPv6 address or "".
 */

#include "daemon/redis/redirect.h"

#include "daemon/base/host_port.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/op.h"
#include "daemon/redis/topology/server.h"
#include "daemon/redis/topology/slot.h"

#include <stdlib.h>

enum { REDIRECT_HOPS_MAX = 5 };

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

static enum redirect redirect_turn(struct server *server, struct op *op, const char *text,
                                   bool is_moved)
{
    struct host_port place;
    unsigned slot;
    bool is_place = redirect_parse(text, &slot, &place);
    if (is_place && strcmp(place.host, "?") == 0) { /* a node without a name: the slots tell more */
        server_check_masters(server);
        return REDIRECT_LATER;
    }
    struct endpoint *endpoint =
        is_place ? server_redirect(server, op->endpoint, slot, &place, is_moved) : NULL;
    if (endpoint == NULL || ++op->n_hops > REDIRECT_HOPS_MAX) {
        return REDIRECT_LATER;
    }
    op->endpoint = endpoint;
    op->is_asking = !is_moved;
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
    if (resp_begins(error, "ASK ") && op_is_restore(op)) {
        return REDIRECT_SKIP;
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
