/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes a Redis Cluster as `redis-cli --cluster create` does, without its pauses. Still, a node
 * takes two seconds until it reports the cluster as well.
 */

#include "tests/lib/real/nodes.h"

#include "tests/lib/await.h"
#include "tests/lib/idle.h"
#include "tests/lib/port.h"
#include "tests/lib/real/authority.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/scratch.h"
#include "tests/lib/skip.h"

#include <hiredis/hiredis.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* the distance to the port that nodes use among themselves */
enum { NODES_SLOTS = 16384, NODES_BUS = 10000 };

struct nodes nodes;

static void nodes_run(int i, const char *host)
{
    char conf[16], port[8], rdb[16];
    snprintf(port, sizeof(port), "%d", nodes.ports[i]);
    snprintf(rdb, sizeof(rdb), "%d.rdb", i);
    snprintf(conf, sizeof(conf), "%d.conf", i);
    nodes.servers[i] = redis_server_start(
        "--port", port, "--bind", host, "--cluster-announce-ip", host, "--dbfilename", rdb,
        "--cluster-enabled", "yes", "--cluster-config-file", conf, "--cluster-node-timeout", "2000",
        "--cluster-replica-no-failover", "yes", "--cluster-require-full-coverage", "no",
        "--repl-diskless-sync-delay", "0", NULL);
    nodes.probes[i] = probe_open(redis_server_socket(nodes.servers[i]));
}

static void nodes_start_one(int i)
{
    nodes_run(i, "127.0.0.1");
    redisReply *id = redisCommand(nodes.probes[i], "CLUSTER MYID");
    ck_assert_int_eq(id->type, REDIS_REPLY_STRING);
    snprintf(nodes.ids[i], sizeof(nodes.ids[i]), "%s", id->str);
    freeReplyObject(id);
}

/* Whether all nodes are healthy and know each other. */
static bool nodes_are_ready(int i)
{
    char known[32];
    redisReply *info = redisCommand(nodes.probes[i], "CLUSTER INFO");
    snprintf(known, sizeof(known), "cluster_known_nodes:%d", NODES);
    bool are_ready = strstr(info->str, "cluster_state:ok") != NULL &&
                     strstr(info->str, "cluster_slots_ok:16384") != NULL &&
                     strstr(info->str, known) != NULL;
    freeReplyObject(info);
    return are_ready;
}

static bool nodes_can_follow(void)
{
    redisReply *reply =
        redisCommand(nodes.probes[NODES_REPLICA], "CLUSTER REPLICATE %s", nodes.ids[0]);
    bool can_follow = reply->type == REDIS_REPLY_STATUS;
    freeReplyObject(reply);
    return can_follow;
}

/* Gives a node the slots from `first` to before `end`. ADDSLOTSRANGE is younger than Redis 6. */
static void nodes_add_slots(int node, int first, int end)
{
    static char slots[NODES_SLOTS][12];
    static const char *argv[NODES_SLOTS + 2] = {"CLUSTER", "ADDSLOTS"};
    for (int slot = first; slot < end; slot++) {
        snprintf(slots[slot], sizeof(slots[slot]), "%d", slot);
        argv[2 + slot - first] = slots[slot];
    }
    redisReply *reply = redisCommandArgv(nodes.probes[node], 2 + end - first, argv, NULL);
    ck_assert_int_eq(reply->type, REDIS_REPLY_STATUS);
    freeReplyObject(reply);
}

void nodes_start(void)
{
    nodes_start_with(NODES_SLOTS / 3, 2 * NODES_SLOTS / 3);
}

void nodes_start_with(int second_from, int third_from)
{
    const int first_slots[] = {0, second_from, third_from, NODES_SLOTS};
    skip_unless_all_rights();
    memcpy(nodes.first_slots, first_slots, sizeof(nodes.first_slots));
    for (int i = 0; i < NODES; i++) {
        nodes.ports[i] = port_reserve_with(NODES_BUS);
        nodes_start_one(i);
        probe_do(nodes.probes[i], "CLUSTER SET-CONFIG-EPOCH %d", i + 1);
        if (i < NODES_MASTERS) {
            nodes_add_slots(i, first_slots[i], first_slots[i + 1]);
        }
        for (int other = 0; other < i; other++) {
            probe_do(nodes.probes[i], "CLUSTER MEET 127.0.0.1 %d", nodes.ports[other]);
        }
    }
    AWAIT(nodes_can_follow());
    for (int i = 0; i < NODES; i++) {
        AWAIT(nodes_are_ready(i));
    }
    /* The short timeout has sped up the gossip. From now on, a slow node must not count as
     * failed. */
    for (int i = 0; i < NODES; i++) {
        probe_do(nodes.probes[i], "CONFIG SET cluster-node-timeout %d", AWAIT_MS_MAX);
    }
    AWAIT(probe_do(nodes.probes[0], "PUBLISH nobody nothing") == 0 &&
          probe_do(nodes.probes[0], "WAIT 1 10") == 1);
    snprintf(nodes.url, sizeof(nodes.url), "redis://127.0.0.1:%d,127.0.0.1:%d,127.0.0.1:%d",
             port_reserve(), nodes.ports[1], nodes.ports[2]);
}

void nodes_start_tls(const char *authority_path, const struct certificate *certificate)
{
    char port[8];
    skip_unless_all_rights();
    nodes.ports[0] = port_reserve_with(NODES_BUS);
    snprintf(port, sizeof(port), "%d", nodes.ports[0]);
    nodes.servers[0] = redis_server_start(
        "--tls-port", port, "--bind", "127.0.0.1", "--tls-cert-file", certificate->cert_path,
        "--tls-key-file", certificate->key_path, "--tls-ca-cert-file", authority_path,
        "--tls-auth-clients", "no", "--tls-cluster", "yes", "--cluster-enabled", "yes", NULL);
    nodes.probes[0] = probe_open(redis_server_socket(nodes.servers[0]));
    nodes_add_slots(0, 0, NODES_SLOTS);
    snprintf(nodes.url, sizeof(nodes.url), "rediss://localhost:%d", nodes.ports[0]);
}

void nodes_stop(void)
{
    for (int i = 0; i < NODES && nodes.servers[i] != NULL; i++) {
        probe_close(nodes.probes[i]);
        redis_server_stop(nodes.servers[i]);
    }
}

void nodes_start_service(void)
{
    char port[8];
    skip_unless_all_rights();
    nodes.ports[0] = port_reserve_with(NODES_BUS);
    snprintf(port, sizeof(port), "%d", nodes.ports[0]);
    nodes.servers[0] =
        redis_server_start("--port", port, "--bind", "127.0.0.1", "--cluster-enabled", "yes",
                           "--rename-command", "INFO", "", NULL);
    nodes.probes[0] = probe_open(redis_server_socket(nodes.servers[0]));
    nodes_add_slots(0, 0, NODES_SLOTS);
}

int nodes_slot(const char *key)
{
    return (int)probe_do(nodes.probes[NODES_SPARE], "CLUSTER KEYSLOT %s", key);
}

const char *nodes_key(int master, int i, char ret[NODES_KEY_CAP])
{
    int slot;
    int n_found = -1;
    for (int number = 0; n_found < i; number++) {
        snprintf(ret, NODES_KEY_CAP, "key-%d", number);
        slot = nodes_slot(ret);
        n_found += slot >= nodes.first_slots[master] && slot < nodes.first_slots[master + 1];
    }
    return ret;
}

void nodes_begin_move(int slot, int from, int to)
{
    probe_do(nodes.probes[to], "CLUSTER SETSLOT %d IMPORTING %s", slot, nodes.ids[from]);
    probe_do(nodes.probes[from], "CLUSTER SETSLOT %d MIGRATING %s", slot, nodes.ids[to]);
}

void nodes_move_key(const char *key, int from, int to)
{
    probe_do(nodes.probes[from], "MIGRATE 127.0.0.1 %d %s 0 5000", nodes.ports[to], key);
}

void nodes_move_keys(int slot, int from, int to)
{
    redisReply *keys = redisCommand(nodes.probes[from], "CLUSTER GETKEYSINSLOT %d 100", slot);
    for (size_t i = 0; i < keys->elements; i++) {
        nodes_move_key(keys->element[i]->str, from, to);
    }
    freeReplyObject(keys);
}

static int64_t nodes_epoch(int node)
{
    int64_t epoch = -1;
    redisReply *info = redisCommand(nodes.probes[node], "CLUSTER INFO");
    sscanf(strstr(info->str, "cluster_current_epoch:"), "cluster_current_epoch:%" SCNd64, &epoch);
    freeReplyObject(info);
    return epoch;
}

void nodes_end_move(int slot, int from, int to)
{
    /* The new owner of a slot takes the epoch after the highest one that it knows. If another node
     * already had that epoch, both would be right, and the slot might be sent back. */
    for (int i = 0; i < NODES; i++) {
        AWAIT(nodes_epoch(to) >= nodes_epoch(i));
    }
    probe_do(nodes.probes[to], "CLUSTER SETSLOT %d NODE %s", slot, nodes.ids[to]);
    probe_do(nodes.probes[from], "CLUSTER SETSLOT %d NODE %s", slot, nodes.ids[to]);
    for (int i = 0; i < NODES_MASTERS; i++) {
        AWAIT(nodes_epoch(i) == nodes_epoch(to));
    }
}

bool nodes_has_blocked_client(int node)
{
    redisReply *info = redisCommand(nodes.probes[node], "INFO clients");
    bool has_blocked = strstr(info->str, "\nblocked_clients:0") == NULL;
    freeReplyObject(info);
    return has_blocked;
}

void nodes_stop_process(int node)
{
    pid_t pid = redis_server_pid(nodes.servers[node]);
    int status;
    idle_kill(pid, SIGSTOP);
    ck_assert_int_eq(waitpid(pid, &status, WUNTRACED), pid);
    ck_assert(WIFSTOPPED(status));
}

void nodes_continue_process(int node)
{
    idle_kill(redis_server_pid(nodes.servers[node]), SIGCONT);
}

void nodes_take_over(void)
{
    probe_do(nodes.probes[NODES_REPLICA], "CLUSTER FAILOVER TAKEOVER");
}

void nodes_end_process(int node)
{
    probe_close(nodes.probes[node]);
    redis_server_kill(nodes.servers[node]);
}

void nodes_return_elsewhere(int node)
{
    redis_server_stop(nodes.servers[node]);
    nodes_run(node, "127.0.0.2");
}
