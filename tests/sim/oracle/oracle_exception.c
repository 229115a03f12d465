/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Records the events that cause exceptions, and decides which exception applies to a lease, a
 * holder or a rest.
 */

#include "tests/sim/oracle/oracle_exception.h"

#include "tests/sim/oracle/oracle_state.h"

const char *exception_name(enum exception exception)
{
    static const char *const names[N_EXCEPTIONS] = {
        [EXCEPTION_NONE] = "none",
        [EXCEPTION_UNKNOWN_HOLDER] = "unknown holder",
        [EXCEPTION_LONG_LEASE] = "long lease of an absent daemon",
        [EXCEPTION_LOST_REST] = "rest of an absent daemon",
        [EXCEPTION_PLAIN_SET] = "plain SET NX",
        [EXCEPTION_NO_SESSION] = "restart without a session",
        [EXCEPTION_FORCED] = "forced unlock",
        [EXCEPTION_CLOCK_STEP] = "clock steps forward",
        [EXCEPTION_FAST_CLOCK] = "clock runs fast",
        [EXCEPTION_MOVING_SLOT] = "data loss while the slot moves",
        [EXCEPTION_CLUSTER_FLUSH] = "FLUSHALL in a cluster",
        [EXCEPTION_SHARDS] = "shards behind one address",
        [EXCEPTION_SECOND_LOSS] = "recovery after another exception",
        [EXCEPTION_SENTINELS] = "lease near its end with Sentinels",
    };
    return names[exception];
}

int64_t oracle_bound_us(const struct oracle *oracle)
{
    int64_t ttl_us = oracle->world->plan.ttl_ms_max * 1000;
    if (oracle->world->plan.trouble == TROUBLE_FAST_CLOCK) {
        return ttl_us * (oracle->world->server->wall.rate_ppm + 5000) / 1000000 + 10000;
    }
    return ttl_us + ttl_us / 100 + 10000;
}

bool exception_restores_twice(enum exception exception)
{
    return exception == EXCEPTION_MOVING_SLOT || exception == EXCEPTION_CLUSTER_FLUSH ||
           exception == EXCEPTION_SHARDS || exception == EXCEPTION_SECOND_LOSS;
}

/* --- events ----------------------------------------------------------------------------------- */

void oracle_except(struct oracle *oracle, int key, enum exception exception)
{
    int64_t now_us = oracle->world->now_us;
    struct exception_period *period = &oracle->periods[key][exception];
    period->began_at_us = now_us;
    period->until_us = oracle_later(period->until_us, now_us + oracle_bound_us(oracle));
    oracle->rests[key].exception = exception;
    oracle->rests[key].replicated_until_us = 0;
}

void oracle_expose(struct oracle *oracle, struct daemon_note *daemon, int key,
                   enum exception exception)
{
    daemon->leases[key].is_exposed_to[exception] = true;
    if (oracle->rests[key].daemon == daemon && exception != EXCEPTION_LONG_LEASE) {
        oracle->rests[key].exception = exception;
    }
}

/* The exception needs a journal. Without one, the next daemon is a new one, and the recovery waits
 * for the dead one. */
void oracle_expose_abandoned(const struct oracle *oracle, struct tenure *tenure)
{
    if (oracle->world->plan.is_durable && tenure->exception == EXCEPTION_NONE) {
        tenure->exception = EXCEPTION_NO_SESSION;
    }
}

void oracle_clock_stepped(struct oracle *oracle)
{
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        oracle_except(oracle, key, EXCEPTION_CLOCK_STEP);
    }
}

void oracle_cluster_flushed(struct oracle *oracle)
{
    bool is_sharded = oracle->world->plan.variant == VARIANT_SHARDED;
    enum exception exception = is_sharded ? EXCEPTION_SHARDS : EXCEPTION_CLUSTER_FLUSH;
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        oracle_except(oracle, key, exception);
        /* A holder that got in before the daemons noticed loses the key to a restored rest. */
        struct exception_period *period = &oracle->periods[key][exception];
        period->until_us =
            oracle_later(period->until_us, oracle->rests[key].at_most_us + oracle_bound_us(oracle));
    }
}

/* --- questions -------------------------------------------------------------------------------- */

/* The exception of the key that applies to a lease that was acquired at that time. */
static enum exception oracle_key_exception(const struct oracle *oracle, int key,
                                           int64_t acquired_at_us)
{
    if (oracle->world->plan.trouble == TROUBLE_FAST_CLOCK) {
        return EXCEPTION_FAST_CLOCK;
    }
    for (enum exception exception = EXCEPTION_NONE; exception < N_EXCEPTIONS; exception++) {
        const struct exception_period *period = &oracle->periods[key][exception];
        /* Without `now`, a force_unlock ends only rests. Holders keep the key until they stop. */
        if (exception == EXCEPTION_FORCED && oracle->world->plan.is_gentle) {
            continue;
        }
        bool spares_successors = exception == EXCEPTION_FORCED || exception == EXCEPTION_CLOCK_STEP;
        if (oracle->world->now_us < period->until_us &&
            (!spares_successors || acquired_at_us <= period->began_at_us)) {
            return exception;
        }
    }
    return EXCEPTION_NONE;
}

bool oracle_is_excepted(const struct oracle *oracle, int key)
{
    return oracle_key_exception(oracle, key, 0) != EXCEPTION_NONE;
}

/* The exception that the daemon's absence from a recovery causes for its lease. */
static enum exception oracle_exposure(const struct oracle *oracle, const struct lease_note *lease)
{
    if (lease->is_exposed_to[EXCEPTION_UNKNOWN_HOLDER]) {
        return EXCEPTION_UNKNOWN_HOLDER;
    }
    if (lease->is_exposed_to[EXCEPTION_LONG_LEASE] &&
        oracle->world->now_us < lease->long_until_us) {
        return EXCEPTION_LONG_LEASE;
    }
    if (lease->is_exposed_to[EXCEPTION_PLAIN_SET]) {
        return EXCEPTION_PLAIN_SET;
    }
    return EXCEPTION_NONE;
}

enum exception oracle_lease_exception(const struct oracle *oracle, const struct daemon_note *daemon,
                                      int key)
{
    const struct lease_note *lease = &daemon->leases[key];
    enum exception exception = oracle_key_exception(oracle, key, lease->acquired_at_us);
    return exception != EXCEPTION_NONE ? exception : oracle_exposure(oracle, lease);
}

enum exception oracle_tenure_exception(const struct oracle *oracle, const struct tenure *tenure)
{
    if (tenure->exception != EXCEPTION_NONE) {
        return tenure->exception;
    }
    enum exception exception = oracle_key_exception(oracle, tenure->key, tenure->acquired_at_us);
    if (exception != EXCEPTION_NONE || tenure->daemon == NULL) {
        return exception;
    }
    return oracle_exposure(oracle, &tenure->daemon->leases[tenure->key]);
}

enum exception oracle_rest_exception(const struct oracle *oracle, int key)
{
    const struct rest *rest = &oracle->rests[key];
    if (rest->exception != EXCEPTION_NONE) {
        return rest->exception;
    }
    enum exception exception = oracle_lease_exception(oracle, rest->daemon, key);
    if (exception == EXCEPTION_NONE &&
        rest->daemon->leases[key].is_exposed_to[EXCEPTION_LOST_REST]) {
        return EXCEPTION_LOST_REST;
    }
    return exception;
}

enum exception oracle_exception_since(const struct oracle *oracle, int key, int64_t since_us)
{
    for (enum exception exception = EXCEPTION_NONE; exception < N_EXCEPTIONS; exception++) {
        if (oracle->periods[key][exception].began_at_us > since_us) {
            return exception;
        }
    }
    return EXCEPTION_NONE;
}
