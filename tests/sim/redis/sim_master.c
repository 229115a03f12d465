/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Opens the links of a host to one master. The link for commands decides: when it breaks, the
 * second link is dropped too, and the second link counts as up only if both lead to one server.
 */

#include "tests/sim/redis/sim_master.h"

#include "tests/sim/hosts/host.h"

enum { REPLICA_TIMEOUT_MS = 100 }; /* the default of redis.replica_timeout */

static struct sim_master *sim_master_of(const struct link *link)
{
    return &link->host->masters[link->number];
}

/* Breaks the second link if it leads to another run of Redis than the link for commands. */
static bool sim_master_match(struct link *second_link)
{
    const struct sim_conn *commands = second_link->host->links[second_link->number].conn;
    const struct sim_conn *second = second_link->conn;
    if (commands == NULL || second == NULL || commands->epoch == second->epoch) {
        return true;
    }
    link_break(second_link, "the other connection is to another server");
    return false;
}

static void sim_master_on_state(void *ctx, int link_state, const char *text)
{
    const struct link *link = ctx;
    struct replica_ack *replica_ack = &sim_master_of(link)->replica_ack;
    struct endpoint *endpoint = &link->host->server.routes[link->number];
    endpoint->link_state = link_state;
    endpoint->has_called = false;
    if (replica_ack->link != NULL && link_state == LINK_STATE_UP) {
        (void)sim_master_match(replica_ack->link);
    } else if (replica_ack->link != NULL) {
        link_break(replica_ack->link, "the other connection broke");
        replica_ack_give_up(replica_ack, "the connection to Redis broke");
    }
    host_twin_on_link(link, link_state, text);
}

static void sim_master_on_second_state(void *ctx, int link_state, const char *text)
{
    struct link *link = ctx;
    if (link_state != LINK_STATE_UP || sim_master_match(link)) {
        replica_ack_on_state(&sim_master_of(link)->replica_ack, link_state, text);
    }
}

void sim_master_open(struct host *host, int number)
{
    struct replica_ack *replica_ack = &host->masters[number].replica_ack;
    *replica_ack = (struct replica_ack){0};
    replica_ack_configure(replica_ack, /* n_replicas= */ 0, REPLICA_TIMEOUT_MS);
    host->server.routes[number].replica_ack = replica_ack;
    sim_link_open(&host->links[number], host, number, sim_master_on_state);
}

void sim_master_close(struct host *host, int number)
{
    struct replica_ack *replica_ack = &host->masters[number].replica_ack;
    sim_link_close(&host->links[number]);
    host->server.routes[number].replica_ack = NULL;
    replica_ack_give_up(replica_ack, "the daemon is stopping");
    if (replica_ack->link != NULL) {
        sim_link_close(replica_ack->link);
        replica_ack->link = NULL;
    }
    host->server.routes[number].link_state = LINK_STATE_DOWN;
}

void sim_master_flush(struct host *host, int number)
{
    struct sim_master *master = &host->masters[number];
    struct replica_ack *replica_ack = &master->replica_ack;
    link_flush(&host->links[number]);
    if (replica_ack->link == NULL && replica_ack_needs_link(replica_ack)) {
        replica_ack->link = &master->second_link;
        sim_link_open(replica_ack->link, host, number, sim_master_on_second_state);
        replica_ack->link->is_second = true;
        replica_ack->link->timeout_ms += replica_ack->timeout_ms;
    }
    replica_ack_flush(replica_ack);
}
