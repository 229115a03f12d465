/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks what a daemon leaves to its next run: the locks of clients with a session, and none that
 * was released or lost.
 */

#include "daemon/core/broker.h"
#include "tests/sim/hosts/held.h"
#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/lease_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static void oracle_judge_heritage(struct oracle *oracle, const struct tenure *tenure, bool is_there)
{
    bool is_over = tenure->is_given_back || tenure->is_lost;
    if (is_there && is_over) {
        world_judge(oracle->world,
                    "sessions: fence %" PRId64 " is over, and the next daemon goes on with it",
                    tenure->fence);
    } else if (!is_there && !is_over && oracle->peers[tenure->session_id].is_durable) {
        world_judge(oracle->world, "sessions: fence %" PRId64 " does not outlive the daemon",
                    tenure->fence);
    }
}

static bool oracle_is_held(const struct host *host, int key)
{
    struct held list[HELD_MAX];
    size_t n_held = held_list(host->broker, list);
    for (size_t i = 0; i < n_held; i++) {
        if (list[i].key == key) {
            return true;
        }
    }
    return false;
}

static bool call_names(const struct sim_call *call, const char *value)
{
    for (int i = 0; i < call->argc; i++) {
        if (call->argv_len[i] == strlen(value) &&
            memcmp(call->argv[i], value, call->argv_len[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Finds the call's request of this kind for the key. A call has at most one request for a key. */
static bool oracle_find_request(const struct world *world, const struct sim_call *call,
                                enum lease_call_kind kind, int key, struct lease_call *ret)
{
    for (int i = 0; lease_call_read(world, call, i, ret); i++) {
        if (ret->kind == kind && !ret->is_probe && ret->key == key) {
            return true;
        }
    }
    return false;
}

/* Whether the attempt joins the queue of hosts, and the same write then releases `value`. That
 * order keeps the release from passing the key to a later request of another host. */
static bool oracle_queues_ahead(const struct world *world, const struct sim_call *attempt, int key,
                                const char *value)
{
    struct lease_call request;
    if (!oracle_find_request(world, attempt, CALL_LOCK, key, &request) || !request.may_queue) {
        return false;
    }
    for (const struct sim_call *later = attempt->next; later != NULL; later = later->next) {
        if (oracle_find_request(world, later, CALL_UNLOCK, key, &request) &&
            call_names(later, value)) {
            return true;
        }
    }
    return false;
}

/* A lock in the journal that nobody holds is released before the key is asked for, unless a client
 * may believe in it, or the attempt only queues ahead of the release. Not judged where a replica
 * takes over: it may bring back a lock that had been released before, which no journal can know.
 * Nor where Redis's clock steps back: then a lock stays there after its time. */
void oracle_judge_own(struct oracle *oracle, const struct host *host, const struct sim_call *sent)
{
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        char *heritage = oracle->heritage[host->idx][key];
        if (heritage[0] == '\0') {
            continue;
        }
        const struct model_entry *entry = oracle_has_in_redis(oracle, host, key);
        if (entry == NULL || strcmp(entry->value, heritage) != 0 || call_names(sent, heritage)) {
            heritage[0] = '\0';
        } else if (oracle_is_attempt(oracle->world, sent) &&
                   call_names(sent, client_key_name(key)) &&
                   !oracle_queues_ahead(oracle->world, sent, key, heritage) &&
                   oracle->world->plan.trouble != TROUBLE_FAILOVER &&
                   oracle->world->plan.step_back_ms_max == 0 &&
                   !plan_has_kinds(&oracle->world->plan) && /* there keys rest */
                   oracle->kept_until_us[host->idx][key] <= oracle->world->now_us + ORPHAN_US) {
            world_judge(oracle->world,
                        "sessions: host %d asks for %s, and has not given back what its last "
                        "daemon had noted",
                        host->idx, client_key_name(key));
        }
    }
}

/* The daemon was not running, and could do nothing in time. Locks without a session are left to
 * expire, and so are those in which a client may believe. */
static void oracle_excuse_absence(struct oracle *oracle, const struct host *host)
{
    oracle->paused_until_us[host->idx] = oracle->world->now_us;
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        const char *name = client_key_name(key);
        bool is_kept = broker_find(host->broker, name, strlen(name)) == NULL;
        for (size_t i = 0; i < oracle->n_tenures; i++) {
            const struct tenure *tenure = &oracle->tenures[i];
            is_kept |= tenure->host == host && tenure->key == key &&
                       tenure->instance != host->instance && !tenure->is_given_back;
        }
        char *heritage = oracle->heritage[host->idx][key];
        const struct model_entry *entry = oracle_has_in_redis(oracle, host, key);
        int64_t now_ms = sim_server_wall_us(oracle->world->server) / 1000;
        /* A command of a connection that was long closed may have set it when all was noted. */
        bool is_late = entry != NULL && oracle->ends[key].may_be_late &&
                       strcmp(oracle->ends[key].value, entry->value) == 0;
        bool is_left = entry != NULL && !is_kept && !is_late && !oracle_is_held(host, key) &&
                       entry->expire_at_ms > now_ms + OFFER_MS; /* else it may be an offer */
        is_left = is_left && !oracle_has_come_back(host, entry);
        snprintf(heritage, MODEL_VALUE_CAP, "%.95s", is_left ? entry->value : "");
        if (is_kept) {
            oracle_note_left(oracle, host, key);
        }
    }
}

void oracle_taken_over(struct oracle *oracle, const struct host *host)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host != host || tenure->instance + HOSTS_MAX != host->instance) {
            continue;
        }
        bool is_there = held_exists(host->broker, tenure->session_id, tenure->key, tenure->fence);
        oracle_judge_heritage(oracle, tenure, is_there);
        if (is_there) {
            tenure->instance = host->instance;
        }
    }
    struct held list[HELD_MAX];
    size_t n_held = held_list(host->broker, list);
    for (size_t i = 0; i < n_held; i++) {
        oracle->peers[list[i].session_id].instance = host->instance;
    }
    oracle_excuse_absence(oracle, host);
    oracle_sweep(oracle);
}

/* No session outlives a power cut, so the locks of all sessions are left to expire. */
void oracle_lost_power(struct oracle *oracle, const struct host *host)
{
    for (uint64_t id = 1; id <= oracle->world->last_session_id; id++) {
        if (oracle->peers[id].host == host) {
            oracle->peers[id].is_durable = false;
        }
    }
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        oracle_note_left(oracle, host, key);
        oracle->heritage[host->idx][key][0] = '\0';
    }
    memset(oracle->standings[host->idx], 0, sizeof(oracle->standings[host->idx]));
    oracle_sweep(oracle);
}
