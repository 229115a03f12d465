/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the end of a world: when the faults are over, all waiting clients are served, and nothing
 * is left in Redis or in the daemons.
 */

#include "daemon/redis/topology/key_names.h"
#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <string.h>

bool oracle_is_quiet(const struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        if (tenure_is_believed(&oracle->tenures[i])) {
            return false;
        }
    }
    return oracle->n_asks == 0;
}

int64_t oracle_patience_ms(const struct oracle *oracle)
{
    const struct plan *plan = &oracle->world->plan;
    const int64_t reconnect_ms = 4000; /* the longest pause of a link, and the hand-shake */
    /* Offers to hosts that do not take them; each host may have left more than one such entry. */
    const int64_t offers_ms = 2000 * plan->n_hosts;
    int64_t ttl_ms = plan->ttl_ms_max + plan->ttl_ms_max / 20 + plan->step_back_ms_max;
    int64_t turn_ms = plan->hold_ms_max * 2 + plan->retry_ms_max + plan->redis_timeout_ms / 10 +
                      20 + plan->rest_after_loss_ms;
    int64_t rests_ms = plan->n_long_rests * plan->long_rest_ms_max + plan->once_per_ms * 2;
    /* The window covers ttls up to ttl_ms_max, which are counted above, and lease.ttl. */
    int64_t recovery_ms = oracle_later(plan->lease_ttl_ms - plan->ttl_ms_max, 0) + plan->split_ms;
    /* The lease of a dead holder expires; then all waiting clients take their turns. */
    return reconnect_ms + offers_ms + ttl_ms * 3 + plan->linger_ms + rests_ms + recovery_ms +
           turn_ms * (int64_t)(plan->n_hosts * plan->n_clients * CLIENT_SLOTS);
}

void oracle_judge_waiting(struct oracle *oracle)
{
    if (oracle->n_asks > 0) {
        world_judge(oracle->world,
                    "progress: #%" PRIu64 " waits for %s still, long after the last fault",
                    oracle->asks[0].request_id, client_key_name(oracle->asks[0].key));
    } else if (!oracle_is_quiet(oracle)) {
        world_judge(oracle->world,
                    "progress: somebody holds a lock still, long after all should be over");
    }
}

static bool oracle_begins(const struct model_entry *entry, const char *name)
{
    return entry->key_len >= strlen(name) && memcmp(entry->key, name, strlen(name)) == 0;
}

void oracle_judge_rest(struct oracle *oracle)
{
    struct world *world = oracle->world;
    sim_server_settle(world->server);
    const struct model_data *data = redis_model_data(world->server->model);
    for (size_t i = 0; i < data->n_entries; i++) {
        const struct model_entry *entry = &data->entries[i];
        bool is_own = oracle_begins(entry, KEY_NAMES_FENCES) ||
                      oracle_begins(entry, KEY_NAMES_RECOVERY) ||
                      oracle_begins(entry, KEY_NAMES_HOSTS) || oracle_begins(entry, KEY_NAMES_MARK);
        if (!is_own && strstr(entry->value, "resting") == NULL) {
            world_judge(world, "the end: %.*s is left in Redis", (int)entry->key_len, entry->key);
        }
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        if (host->instance == 0) {
            continue;
        }
        if (!broker_is_idle(host->broker) || host->stats.keys != 0) {
            world_judge(world, "the end: the daemon of host %d has something left", i);
        }
        if (host->stats.leases_held != 0 || host->stats.claims_waiting != 0) {
            world_judge(world, "the end: the daemon of host %d counts what is not there", i);
        }
    }
}
