/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the notices of the daemons, and the leases that they keep: notices are true, and come once
 * and in time; unwanted leases are released.
 */

#include "daemon/core/trace.h"
#include "daemon/redis/lease_values.h"
#include "daemon/redis/store.h"
#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <string.h>

/* --- what it keeps ---------------------------------------------------------------------------- */

/* Whether a client on the host has, or waits for, or gives back the key just now; or was told that
 * it lost it, and may not have heard: such a lease runs out by itself. */
static bool oracle_is_wanted(const struct oracle *oracle, const struct host *host, int key)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        if (ask->host == host && ask->key == key &&
            (ask->kind == EV_CLAIM || ask->kind == EV_UNLOCK)) {
            return true;
        }
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host == host && tenure->instance == host->instance && tenure->key == key &&
            !tenure->is_unlocked && !oracle->peers[tenure->session_id].is_gone) {
            return true;
        }
    }
    return false;
}

/* Whether this is an earlier lease of the host, which came back with older data of Redis. Its
 * daemon has forgotten the value, so the lease stays until it expires. */
bool oracle_has_come_back(const struct host *host, const struct model_entry *entry)
{
    const struct model_data *restored = &host->world->server->restored;
    bool is_old = false;
    for (size_t i = 0; i < restored->n_entries; i++) {
        is_old |= strstr(restored->entries[i].value, entry->value) != NULL;
    }
    return is_old &&
           lease_values_find_uuid(store_values(host->store), entry->value, entry->value_len) == 0;
}

/* Whether an unlock can be answered while Redis still has the lease: the lease lingers for the
 * next claim, or the holder accepts an early reply and Redis has just confirmed the lease. */
static bool oracle_may_answer_early(const struct oracle *oracle, const struct ask *unlock,
                                    const struct model_entry *entry)
{
    enum { FRESH_MS = 100 };
    const struct host *host = unlock->host;
    if (host_linger_ms(host) == 0 || !oracle_invites_inquiries(entry)) {
        return false;
    }
    if (oracle_lingers_for_claim(host, unlock->key)) {
        return true;
    }
    if (!unlock->accepts_early_reply) {
        return false;
    }
    /* A confirmation can also have waited for the replica. */
    int64_t age_ms = host_now_ms(host) - oracle->standings[host->idx][unlock->key].heard_at_ms;
    return age_ms < FRESH_MS || oracle->world->plan.has_replica;
}

void oracle_judge_release(struct oracle *oracle, const struct ask *unlock)
{
    const struct host *host = unlock->host;
    /* Where no CLIENT KILL is allowed, late commands may bring the key back. And who asked after
     * the unlock may have been answered before it, and its attempt be there still. */
    if (!oracle->world->plan.may_kill || oracle_is_excepted(oracle, unlock->key) ||
        oracle_is_in_doubt(oracle, unlock->key) || oracle_is_wanted(oracle, host, unlock->key) ||
        unlock->was_waited_for || oracle->claimed_seq[host->idx][unlock->key] > unlock->seq) {
        return;
    }
    /* Others may have been told of a loss, see above; or a lease of before is still to go. */
    int64_t now_us = oracle->world->now_us;
    if (plan_has_kinds(&oracle->world->plan) &&
        (oracle->kept_until_us[host->idx][unlock->key] > now_us + ORPHAN_US ||
         oracle->hindered_at_us[host->idx] + REPEAT_MS * 1000 > now_us)) {
        return;
    }
    /* A claim that was cancelled just now may have been offered it; or an older one, whose place in
     * the queue Redis has again since it forgot what came later, or has got late, from a connection
     * to another master. */
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, unlock->key);
    int64_t wall_ms = sim_server_wall_us(oracle->world->server) / 1000;
    const struct plan *plan = &oracle->world->plan;
    bool may_offer = plan_has_kinds(plan) || plan_is_forgetful(plan) || plan->n_masters > 1;
    bool is_offer = entry != NULL && may_offer && entry->expire_at_ms <= wall_ms + OFFER_MS;
    if (entry != NULL && !is_offer && !oracle_has_come_back(host, entry) &&
        !oracle_may_answer_early(oracle, unlock, entry)) {
        world_judge(oracle->world,
                    "release: host %d says that %s is unlocked, but Redis still has it", host->idx,
                    client_key_name(unlock->key));
    }
}

/* Whether what nobody wants is given back at once: nothing is wrong with that host and its link. A
 * replica or an old snapshot may bring back places in the queue that had been given up, and Redis
 * may refuse for good to give them up; each is offered the key once. */
static bool oracle_is_tidy(const struct oracle *oracle, const struct host *host, int key)
{
    const struct world *world = oracle->world;
    const struct plan *plan = &world->plan;
    bool is_wide = plan->step_back_ms_max > 0 || plan_has_fault(plan, FAULT_REDIS_REFUSES);
    int64_t since_us = is_wide ? world->disturbed_until_us : oracle->hindered_at_us[host->idx];
    since_us = oracle_later(since_us, oracle_unconfirmed_until_us(oracle, host, key));
    return host_is_running(host) && !host->is_stopping && plan->may_kill &&
           !plan_is_forgetful(plan) && !oracle_is_excepted(oracle, key) &&
           !oracle_is_in_doubt(oracle, key) && since_us + REPEAT_MS * 1000 < world->now_us;
}

/* The next daemon of a host with a journal has the name of the last one, and is offered keys in the
 * place of claims that went with that. */
static void oracle_note_offer(struct oracle *oracle, const struct host *host, int key)
{
    const struct model_entry *entry =
        oracle->world->plan.is_durable ? oracle_has_in_redis(oracle, host, key) : NULL;
    if (entry != NULL && strcmp(entry->value, oracle->values[key]) != 0) {
        oracle_note_kept(oracle, host, key, OFFER_MS * 1000 + ORPHAN_US);
    }
}

/* Leases that no client of a host wants are released, unless they linger there, and then for no
 * longer than that. */
void oracle_judge_kept(struct oracle *oracle)
{
    struct world *world = oracle->world;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        int64_t may_keep_us = ORPHAN_US + host_linger_ms(host) * 1010;
        for (int key = 0; key < world->plan.n_keys; key++) {
            int64_t *wanted_at_us = &oracle->wanted_at_us[i][key];
            oracle_note_offer(oracle, host, key);
            if (!oracle_is_tidy(oracle, host, key) || oracle_is_wanted(oracle, host, key) ||
                oracle->rests[key].at_most_us > world->now_us) {
                *wanted_at_us = world->now_us;
            } else if (*wanted_at_us < oracle->kept_until_us[i][key]) {
                *wanted_at_us = oracle->kept_until_us[i][key];
            } else if (world->now_us - *wanted_at_us > may_keep_us &&
                       oracle_has_in_redis(oracle, host, key) != NULL) {
                world_judge(world, "release: nobody on host %d wants %s, but Redis still has it", i,
                            client_key_name(key));
            }
        }
    }
}

/* --- what it says ----------------------------------------------------------------------------- */

/* max_hold_ms is kept, neither shorter nor longer; `reason` is why it ends. */
void oracle_judge_hold(struct oracle *oracle, const struct tenure *tenure, int64_t ended_at_ms,
                       enum ending reason)
{
    int64_t held_ms = ended_at_ms - tenure->granted_at_ms;
    if (reason == ENDING_MAX_HOLD &&
        (tenure->max_hold_ms == FOREVER || held_ms < tenure->max_hold_ms)) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is taken away before its max_hold",
                    tenure->fence);
    }
    if (tenure->max_hold_ms != FOREVER && held_ms > tenure->max_hold_ms + GRACE_MS &&
        !tenure->is_lost && !oracle_has_paused(oracle, tenure->host, tenure->granted_at_ms)) {
        world_judge(oracle->world,
                    "notices: fence %" PRId64 " is held for longer than its max_hold",
                    tenure->fence);
    }
    if (tenure->is_unrenewed && ended_at_ms > tenure->written_until_ms && !tenure->is_lost &&
        !oracle_has_paused(oracle, tenure->host, tenure->granted_at_ms)) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is held for longer than its ttl",
                    tenure->fence);
    }
}

/* How much before its end a holder is told, at the most. */
enum { LEAD_MS = 160 };

static void oracle_lost(struct oracle *oracle, struct host *host, struct tenure *tenure,
                        enum ending reason)
{
    const struct plan *plan = &oracle->world->plan;
    int64_t now_ms = host_now_ms(host);
    bool by_other = reason == ENDING_TAKEN || reason == ENDING_DELETED || reason == ENDING_FORCED;
    enum exception exception = oracle_tenure_exception(oracle, tenure);
    /* The notice of a force_unlock can arrive after a lease has acquired the key once more. */
    bool was_forced = oracle->periods[tenure->key][EXCEPTION_FORCED].until_us != 0;
    if (reason == ENDING_FORCED && was_forced && exception == EXCEPTION_NONE) {
        exception = EXCEPTION_FORCED;
    }
    if (by_other) {
        oracle_count_excuse(oracle, BREACH_LOSS, exception);
    }
    if (by_other && exception == EXCEPTION_NONE) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is lost as %s, which cannot be",
                    tenure->fence, trace_ending(reason));
    }
    if (reason == ENDING_EXPIRED && now_ms < tenure->least_until_ms - LEAD_MS) {
        world_judge(oracle->world,
                    "notices: fence %" PRId64 " is said to have expired before its time",
                    tenure->fence);
    }
    if (reason == ENDING_TTL && now_ms < tenure->least_until_ms - LEAD_MS) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is taken away before its ttl",
                    tenure->fence);
    }
    if (reason == ENDING_EXPIRED && plan->trouble == TROUBLE_NONE && !tenure->is_unrenewed &&
        oracle->world->disturbed_until_us + plan->ttl_ms_max * 100 < oracle->world->now_us) {
        world_judge(oracle->world, "notices: fence %" PRId64 " has expired, and nothing was wrong",
                    tenure->fence);
    }
    if (reason == ENDING_EXPIRED) {
        oracle_judge_expired(oracle, tenure);
    }
    bool has_paused = oracle_has_paused(oracle, host, now_ms - plan->ttl_ms_max);
    if (reason == ENDING_EXPIRED && !tenure->is_unrenewed && !tenure->is_warned && !has_paused) {
        world_judge(oracle->world, "notices: fence %" PRId64 " has expired without a warning",
                    tenure->fence);
    }
    oracle_judge_hold(oracle, tenure, now_ms, reason);
    /* Its holder may not have heard of it: then the lease runs out by itself, after one more
     * renewal. */
    if (!by_other || reason == ENDING_FORCED) {
        oracle_note_left(oracle, host, tenure->key);
    }
    if (!by_other && reason != ENDING_SHUTDOWN) {
        oracle_note_loss(oracle, tenure);
    }
    if (!by_other && reason != ENDING_EXPIRED) {
        oracle_note_revoked(oracle, tenure);
    }
    oracle_note_ending(oracle, tenure, reason);
    /* A client that stalls believes on. */
    if (exception != EXCEPTION_FORCED || !plan->is_gentle) {
        tenure->exception = exception;
    }
    tenure->is_lost = true;
    tenure->may_unlock = reason == ENDING_SHUTDOWN;
    oracle_sweep(oracle);
}

static void oracle_at_risk(struct oracle *oracle, const struct host *host, struct tenure *tenure,
                           const struct fx_notice *notice)
{
    if (tenure->is_warned || tenure->is_unrenewed) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is warned twice, or for nothing",
                    tenure->fence);
    }
    /* The commands for a job show its cooldown instead of its ttl. */
    if (host_now_ms(host) < oracle_risk_at_least_ms(oracle, host, tenure->key) &&
        tenure->cooldown_end_ms == 0 &&
        !plan_has_kinds(&oracle->world->plan)) { /* a renewal for another may have left it less */
        world_judge(oracle->world, "notices: fence %" PRId64 " is warned, and nothing is at risk",
                    tenure->fence);
    }
    tenure->is_warned = true;
    oracle_judge_promise(oracle, host, tenure->key, notice->lost_at_ms);
}

static void oracle_renewed(struct oracle *oracle, const struct host *host,
                           const struct tenure *tenure, const struct fx_notice *notice)
{
    oracle_judge_promise(oracle, host, tenure->key, notice->valid_until_ms);
    /* Without auto_refresh, a new ttl applies only from the reply to its refresh on. */
    if (!tenure->is_unrenewed && notice->valid_until_ms > host_now_ms(host) + tenure->ttl_ms) {
        world_judge(oracle->world, "expiry: fence %" PRId64 " is valid beyond its ttl",
                    tenure->fence);
    }
}

static void oracle_safe(struct oracle *oracle, const struct host *host, struct tenure *tenure,
                        const struct fx_notice *notice)
{
    if (!tenure->is_warned) {
        world_judge(oracle->world,
                    "notices: fence %" PRId64 " is said to be safe, and was not at risk",
                    tenure->fence);
    }
    if (host_now_ms(host) >= oracle_risk_at_ms(oracle, host, tenure->key)) {
        world_judge(oracle->world, "notices: fence %" PRId64 " is said to be safe, and is at risk",
                    tenure->fence);
    }
    if (notice->valid_until_ms > host_now_ms(host) + tenure->ttl_ms) {
        world_judge(oracle->world,
                    "expiry: fence %" PRId64 " is said to be safe for longer than it asked for",
                    tenure->fence);
    }
    tenure->is_warned = false;
    oracle_judge_promise(oracle, host, tenure->key, notice->valid_until_ms);
    if (tenure->written_until_ms < notice->valid_until_ms) {
        tenure->written_until_ms = notice->valid_until_ms;
    }
}

void oracle_noticed(struct oracle *oracle, struct host *host, enum effect_kind kind,
                    const struct fx_notice *notice)
{
    if (!oracle_is_peer(oracle, notice->session_id)) {
        world_judge(oracle->world, "notices: there is no peer %" PRIu64, notice->session_id);
        return;
    }
    struct tenure *tenure =
        oracle_find_tenure(oracle, notice->session_id, oracle_key(notice->key), notice->fence);
    oracle_touch(oracle, oracle_key(notice->key));
    if (tenure == NULL || tenure->is_lost || tenure->is_given_back) {
        if (!oracle->peers[notice->session_id].is_gone) {
            world_judge(oracle->world, "notices: a notice about fence %" PRId64 ", which is over",
                        notice->fence);
        }
        return;
    }
    if (notice->lock_id != tenure->lock_id) {
        world_judge(oracle->world, "named: a notice about fence %" PRId64 " names another lock",
                    notice->fence);
    }
    if (kind == FX_LOST) {
        oracle_lost(oracle, host, tenure, notice->reason);
    } else if (kind == FX_SAFE) {
        oracle_safe(oracle, host, tenure, notice);
    } else if (kind == FX_RENEWED) {
        oracle_renewed(oracle, host, tenure, notice);
    } else if (kind == FX_WANTED) {
        if (!tenure->tells_wanted) {
            world_judge(oracle->world, "notices: fence %" PRId64 " is told of others, unasked",
                        tenure->fence);
        }
        tenure->is_wanted = true;
    } else {
        oracle_at_risk(oracle, host, tenure, notice);
    }
}
