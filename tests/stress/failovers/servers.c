/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts Redis servers and Sentinels, and asks them about each other.
 */

#include "tests/stress/failovers/servers.h"

#include "tests/lib/port.h"
#include "tests/lib/real/redis_program.h"
#include "tests/lib/scratch.h"
#include "tests/stress/soak/rig.h"

#include <hiredis/hiredis.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    SERVERS_ARGS_MAX = 32,
    SERVERS_BUS = 10000, /* the port of a cluster's node for others, above its own */
    SERVERS_SLOTS = 16384,
};

static struct servers {
    bool is_cluster;
    int ports[SERVERS_ALL]; /* the watchers come last */
    pid_t pids[SERVERS_ALL];
} servers;

/* --- asking ----------------------------------------------------------------------------------- */

/* The reply; NULL: there is none. */
static redisReply *servers_ask(int server, const char *command)
{
    const struct timeval second = {.tv_sec = 1};
    redisContext *redis = redisConnectWithTimeout("127.0.0.1", servers.ports[server], second);
    redisReply *reply = NULL;
    if (redis != NULL && redis->err == 0) {
        (void)redisSetTimeout(redis, second);
        reply = redisCommand(redis, command);
    }
    redisFree(redis);
    return reply;
}

bool servers_tell(int server, const char *command)
{
    redisReply *reply = servers_ask(server, command);
    bool is_done = reply != NULL && reply->type != REDIS_REPLY_ERROR;
    freeReplyObject(reply);
    return is_done;
}

static bool servers_says(int server, const char *command, const char *text)
{
    redisReply *reply = servers_ask(server, command);
    bool is_said = reply != NULL && reply->str != NULL && strstr(reply->str, text) != NULL;
    freeReplyObject(reply);
    return is_said;
}

/* --- starting --------------------------------------------------------------------------------- */

static void servers_run(int server, char *const *more)
{
    char port[8], dump[16], nodes[16];
    snprintf(port, sizeof(port), "%d", servers.ports[server]);
    snprintf(dump, sizeof(dump), "%d.rdb", server);
    snprintf(nodes, sizeof(nodes), "%d.nodes", server);
    servers.pids[server] = rig_fork("redis", server);
    if (servers.pids[server] == 0) {
        char *args[SERVERS_ARGS_MAX] = {
            (char *)redis_program(),
            "--port",
            port,
            "--bind",
            "127.0.0.1",
            "--save",
            "",
            "--dir",
            (char *)scratch_dir(),
            "--dbfilename",
            dump,
            "--repl-diskless-sync-delay",
            "0",
        };
        int argc = 13;
        /* clang-format off */
        char *const cluster[] = {
            "--cluster-enabled", "yes", "--cluster-config-file", nodes,
            "--cluster-node-timeout", "1000", "--cluster-migration-barrier", "9", NULL,
        };
        /* clang-format on */
        for (char *const *arg = servers.is_cluster ? cluster : more; *arg != NULL; arg++) {
            args[argc++] = *arg;
        }
        if (servers.is_cluster && redis_program_protects_bus()) {
            args[argc++] = REDIS_PROGRAM_BUS_OPTION;
            args[argc++] = "no";
        }
        execvp(args[0], args);
        _exit(127);
    }
}

static void servers_run_sentinel(int sentinel)
{
    char path[SCRATCH_PATH_CAP];
    snprintf(path, sizeof(path), "%s/%d.conf", scratch_dir(), sentinel);
    /* A Sentinel can need more than a second to see a promotion, and then aborts the failover. It
     * does not repeat an ordered one, so the Sentinel that gets the orders waits longer. */
    int timeout_ms = sentinel == SERVERS ? 3000 : 1000;
    FILE *conf = fopen(path, "we");
    fprintf(conf,
            "port %d\nbind 127.0.0.1\ndir %s\nsentinel monitor main 127.0.0.1 %d 2\n"
            "sentinel down-after-milliseconds main 500\nsentinel failover-timeout main %d\n",
            servers.ports[sentinel], scratch_dir(), servers.ports[0], timeout_ms);
    fclose(conf);
    servers.pids[sentinel] = rig_fork("sentinel", sentinel);
    if (servers.pids[sentinel] == 0) {
        execlp(redis_program(), redis_program(), path, "--sentinel", (char *)NULL);
        _exit(127);
    }
}

/* A server that was a replica starts as one of the present master. */
static void servers_run_replica(int server, int master)
{
    char port[8];
    snprintf(port, sizeof(port), "%d", servers.ports[master]);
    char *const replica[] = {"--replicaof", "127.0.0.1", port, NULL};
    char *const none[] = {NULL};
    servers_run(server, server != master ? replica : none);
}

static void servers_await(int server, const char *command)
{
    while (!servers_tell(server, command)) {
        (void)usleep(20000);
    }
}

/* Each watcher has one slot, so that it may vote. */
static void servers_join_cluster(void)
{
    char command[96];
    for (int i = 0; i < SERVERS_ALL; i++) {
        snprintf(command, sizeof(command), "CLUSTER SET-CONFIG-EPOCH %d", i + 1);
        servers_await(i, command);
        snprintf(command, sizeof(command), "CLUSTER MEET 127.0.0.1 %d", servers.ports[0]);
        servers_await(i, command);
        if (i >= SERVERS) {
            snprintf(command, sizeof(command), "CLUSTER ADDSLOTS %d", i - SERVERS);
            servers_await(i, command);
        }
    }
    snprintf(command, sizeof(command), "CLUSTER ADDSLOTSRANGE %d %d", SERVERS_ALL - SERVERS,
             SERVERS_SLOTS - 1);
    servers_await(0, command);
    redisReply *id = servers_ask(0, "CLUSTER MYID");
    snprintf(command, sizeof(command), "CLUSTER REPLICATE %s", id->str);
    freeReplyObject(id);
    for (int i = 1; i < SERVERS; i++) {
        servers_await(i, command);
    }
}

void servers_open(bool is_cluster)
{
    servers.is_cluster = is_cluster;
    for (int i = 0; i < SERVERS_ALL; i++) {
        servers.ports[i] = is_cluster ? port_reserve_with(SERVERS_BUS) : port_reserve();
    }
    for (int i = 0; i < SERVERS_ALL; i++) {
        if (i < SERVERS || is_cluster) {
            servers_run_replica(i, 0);
        } else {
            servers_run_sentinel(i);
        }
    }
    if (is_cluster) {
        servers_join_cluster();
    }
}

void servers_configure(char ret[SERVERS_CONF_CAP])
{
    const int *ports = &servers.ports[SERVERS];
    snprintf(ret, SERVERS_CONF_CAP,
             "[sentinel]\nmaster = main\n[redis]\nmode = %s\n"
             "url = redis://127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d\n",
             servers.is_cluster ? "cluster" : "sentinel", ports[0], ports[1], ports[2]);
}

/* --- masters ---------------------------------------------------------------------------------- */

/* The port of the master of most slots. */
static int servers_port_of_slots(const redisReply *slots)
{
    for (size_t i = 0; i < slots->elements; i++) {
        const redisReply *range = slots->element[i];
        if (range->elements > 2 && range->element[1]->integer == SERVERS_SLOTS - 1) {
            return (int)range->element[2]->element[1]->integer;
        }
    }
    return 0;
}

/* The master that one watcher names; -1: none of ours. */
static int servers_master_of(int watcher)
{
    int master = -1, port = 0;
    redisReply *reply = servers_ask(
        watcher, servers.is_cluster ? "CLUSTER SLOTS" : "SENTINEL GET-MASTER-ADDR-BY-NAME main");
    if (reply != NULL && reply->type == REDIS_REPLY_ARRAY && reply->elements > 0) {
        port = servers.is_cluster ? servers_port_of_slots(reply) : atoi(reply->element[1]->str);
    }
    freeReplyObject(reply);
    for (int i = 0; i < SERVERS; i++) {
        master = port == servers.ports[i] ? i : master;
    }
    return master;
}

int servers_master(void)
{
    return servers_master_of(SERVERS);
}

/* Whether that one is ready for the next failover. */
static bool servers_watches(int watcher)
{
    if (servers.is_cluster) {
        return servers_says(watcher, "CLUSTER INFO", "cluster_state:ok");
    }
    redisReply *reply = servers_ask(watcher, "SENTINEL REPLICAS main");
    bool has_both = reply != NULL && reply->elements == SERVERS - 1;
    freeReplyObject(reply);
    return has_both;
}

bool servers_are_ready(void)
{
    int master = servers_master(), n_replicas = 0;
    for (int i = SERVERS; i < SERVERS_ALL && master >= 0; i++) {
        if (servers_master_of(i) != master || !servers_watches(i)) {
            return false;
        }
    }
    redisReply *info = master >= 0 ? servers_ask(master, "INFO replication") : NULL;
    for (const char *at = info != NULL ? info->str : NULL; at != NULL;) {
        at = strstr(at, "state=online");
        n_replicas += at != NULL;
        at = at != NULL ? at + 1 : NULL;
    }
    freeReplyObject(info);
    return n_replicas == SERVERS - 1;
}

void servers_signal(int server, int signal)
{
    (void)kill(servers.pids[server], signal);
}

void servers_restart(int server, bool keeps_data)
{
    char path[SCRATCH_PATH_CAP];
    (void)waitpid(servers.pids[server], NULL, 0);
    snprintf(path, sizeof(path), "%s/%d.rdb", scratch_dir(), server);
    if (!keeps_data) {
        (void)unlink(path);
    }
    int master = servers_master();
    servers_run_replica(server, master >= 0 ? master : server);
}

bool servers_order_failover(void)
{
    return servers.is_cluster ? servers_tell((servers_master() + 1) % SERVERS, "CLUSTER FAILOVER")
                              : servers_tell(SERVERS, "SENTINEL FAILOVER main");
}
