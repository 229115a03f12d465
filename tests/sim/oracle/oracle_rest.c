/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks that a key stays locked for at_least_ms, and for rest_after_loss after its holder has lost
 * it. Durations are converted with a margin of 1%, by which clocks can differ.
 */

#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <string.h>

/* A daemon that reaches its master for this long has the answer to a repeated release. */
enum { NOTICE_MS = 2 * REPEAT_MS };

static void oracle_begin_rest(struct oracle *oracle, struct daemon_note *daemon, int key,
                              int64_t at_least_us)
{
    struct rest *rest = &oracle->rests[key];
    rest->at_least_us = at_least_us;
    rest->daemon = daemon;
    rest->lost_session_id = 0;
    rest->is_requested = rest->is_abandoned = false;
    rest->exception = EXCEPTION_NONE;
    rest->exception = oracle_rest_exception(oracle, key);
}

bool oracle_has_cut_rest(const struct oracle *oracle, int key)
{
    const struct rest *rest = &oracle->rests[key];
    return oracle->world->now_us < rest->cut_until_us && !rest->cut_daemon->host->is_dead;
}

void oracle_note_deleted_rest(struct oracle *oracle, int key, const char *holders,
                              int64_t remaining_ms)
{
    const struct world *world = oracle->world;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        struct deleted_rest *rest = &oracle->deleted_rests[i][key];
        int64_t until_us = world->now_us + remaining_ms * 1000 + oracle_bound_us(oracle);
        if (strstr(holders, world->hosts[i].instance_name) != NULL) {
            *rest = (struct deleted_rest){.deleted_at_us = world->now_us,
                                          .until_us = oracle_later(rest->until_us, until_us)};
        }
    }
}

/* A daemon checks its rests whenever it has subscribed anew. After a data loss, it cannot tell a
 * deleted rest from a lost one. */
static bool oracle_must_have_noticed(const struct oracle *oracle, const struct host *host, int key)
{
    int64_t deleted_at_us = oracle->deleted_rests[host->idx][key].deleted_at_us;
    int64_t since_us =
        oracle_later(host->subscription.opened_at_us, oracle_reaches_since_us(oracle, host));
    return host->subscription.opened_at_us > deleted_at_us &&
           since_us < oracle->world->now_us - NOTICE_MS * 1000 &&
           oracle->masters[oracle_master_of(oracle, key)].lost_at_us < deleted_at_us &&
           !oracle_is_in_doubt(oracle, key);
}

void oracle_follow_deleted_rests(struct oracle *oracle)
{
    const struct world *world = oracle->world;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        for (int key = 0; key < world->plan.n_keys; key++) {
            struct deleted_rest *rest = &oracle->deleted_rests[i][key];
            if (world->now_us < rest->until_us &&
                oracle_must_have_noticed(oracle, &world->hosts[i], key)) {
                *rest = (struct deleted_rest){.is_noticed = true};
            }
        }
    }
}

bool oracle_has_deleted_rest(const struct oracle *oracle, int key)
{
    for (int i = 0; i < oracle->world->plan.n_hosts; i++) {
        if (oracle->world->now_us < oracle->deleted_rests[i][key].until_us) {
            return true;
        }
    }
    return false;
}

/* Until when a replica must have confirmed the rest of this grant; 0: not at all. */
static int64_t oracle_replicated_until_us(const struct oracle *oracle, const struct ask *granted,
                                          int64_t rest_ms)
{
    int64_t acquired_at_us =
        oracle->current[granted->host->idx]->leases[granted->key].acquired_at_us;
    if (!oracle_is_long(oracle, rest_ms) || oracle->lost_anything_at_us >= acquired_at_us ||
        oracle_exception_since(oracle, granted->key, acquired_at_us) != EXCEPTION_NONE) {
        return 0;
    }
    /* Only a job's cooldown has the same end in the acquire as at the grant. */
    bool is_job = ask_cooldown_end_ms(granted) != 0;
    return (is_job ? oracle->world->now_us : acquired_at_us) + rest_ms * 990;
}

/* A replica that has been silent since before the acquire would take over without the rest. */
static void oracle_judge_replicated(struct oracle *oracle, const struct ask *granted)
{
    const struct world *world = oracle->world;
    const struct sim_replica *replica = &world->server->replica;
    const struct lease_note *lease = &oracle->current[granted->host->idx]->leases[granted->key];
    if (oracle->rests[granted->key].replicated_until_us != 0 &&
        sim_replica_can_take_over(world->server) && sim_replica_was_known(world->server) &&
        replica->silent_since_us < lease->acquired_at_us) {
        world_judge(oracle->world, "rest: %s is granted before a replica has its long cooldown",
                    client_key_name(granted->key));
    }
}

void oracle_judge_resting(struct oracle *oracle, const struct ask *granted)
{
    struct rest *rest = &oracle->rests[granted->key];
    int64_t now_us = oracle->world->now_us;
    if (now_us + GRACE_MS * 1000 < rest->at_least_us) {
        enum exception exception = oracle_rest_exception(oracle, granted->key);
        if (exception == EXCEPTION_LOST_REST &&
            now_us + GRACE_MS * 1000 < rest->replicated_until_us) {
            exception = EXCEPTION_NONE;
        }
        if (exception == EXCEPTION_NONE) { /* the grant can be on a lease that Redis has lost */
            const struct daemon_note *granter = oracle_daemon_of(oracle, granted->host);
            exception = oracle_lease_exception(oracle, granter, granted->key);
        }
        oracle_count_excuse(oracle, BREACH_EARLY_GRANT, exception);
        if (exception == EXCEPTION_NONE) {
            world_judge(oracle->world, "rest: %s is granted %" PRId64 " us before its time",
                        client_key_name(granted->key), rest->at_least_us - now_us);
        }
        rest->cut_until_us = rest->at_most_us;
        rest->cut_daemon = rest->daemon;
    }
    rest->at_least_us = 0; /* the rest has ended for later requests, too */
    rest->replicated_until_us = 0;
    oracle->deleted_rests[granted->host->idx][granted->key].is_noticed = false;
    if (granted->terms.at_least_ms > 0) {
        int64_t rest_ms = granted->terms.at_least_ms;
        if (ask_cooldown_end_ms(granted) != 0) {
            rest_ms = ask_cooldown_end_ms(granted) - host_now_ms(granted->host);
        }
        oracle_begin_rest(oracle, oracle_daemon_of(oracle, granted->host), granted->key,
                          now_us + rest_ms * 990);
        rest->is_requested = true;
        rest->replicated_until_us = oracle_replicated_until_us(oracle, granted, rest_ms);
        oracle_judge_replicated(oracle, granted);
        rest->at_most_us = oracle_later(rest->at_most_us, now_us + rest_ms * 1010);
    }
}

/* A recovery does not wait for a daemon that has left, although its journal can restore a rest. */
void oracle_leaves(struct oracle *oracle, struct host *host)
{
    const struct world *world = oracle->world;
    for (int key = 0; key < world->plan.n_keys; key++) {
        const struct rest *rest = &oracle->rests[key];
        bool is_running = world->now_us + GRACE_MS * 1000 < rest->at_least_us;
        if (is_running && rest->is_requested && !rest->is_abandoned &&
            rest->daemon == oracle_daemon_of(oracle, host) &&
            oracle_rest_exception(oracle, key) == EXCEPTION_NONE) {
            world_judge(oracle->world, "rest: host %d leaves the list during its rest of %s",
                        host->idx, client_key_name(key));
        }
    }
}

/* For how long the lease has been over, for a daemon that notices that late. */
static int64_t oracle_over_since_ms(const struct oracle *oracle, const struct tenure *tenure)
{
    const struct standing *standing = &oracle->standings[tenure->host->idx][tenure->key];
    int64_t sent_at_ms = standing->sent_at_ms, ttl_ms = standing->ttl_ms;
    /* Renewals that would not survive a failover have not extended the lease. */
    if (oracle_has_paused(oracle, tenure->host, sent_at_ms)) {
        sent_at_ms = standing->counted_at_ms;
        ttl_ms = standing->counted_ttl_ms;
    }
    ttl_ms = oracle_earlier(ttl_ms, standing->short_ttl_ms);
    return oracle_later(host_now_ms(tenure->host) - sent_at_ms - ttl_ms, 0);
}

void oracle_note_loss(struct oracle *oracle, const struct tenure *tenure)
{
    const struct plan *plan = &oracle->world->plan;
    struct rest *rest = &oracle->rests[tenure->key];
    int64_t rest_ms = plan->rest_after_loss_ms, now_us = oracle->world->now_us;
    if (rest_ms == 0 || tenure->limit != 0 || tenure->host == NULL) {
        return;
    }
    /* The clocks can also differ in when the lease was over. */
    int64_t at_least_us = now_us + rest_ms * 990 - oracle_over_since_ms(oracle, tenure) * 1010 -
                          plan->ttl_ms_max * 10;
    if (rest->at_least_us < at_least_us) {
        oracle_begin_rest(oracle, tenure->daemon, tenure->key, at_least_us);
        if (rest->exception == EXCEPTION_NONE) {
            rest->exception = oracle_tenure_exception(oracle, tenure);
        }
        /* A daemon that was down or cut off has missed the events since its last renewal. */
        if (rest->exception == EXCEPTION_NONE) {
            int64_t sent_at_ms = oracle->standings[tenure->host->idx][tenure->key].sent_at_ms;
            int64_t renewed_at_us = oracle_later(clock_when_us(&tenure->host->clock, sent_at_ms),
                                                 tenure->acquired_at_us);
            rest->exception = oracle_exception_since(oracle, tenure->key, renewed_at_us);
        }
    }
    rest->at_most_us =
        oracle_later(rest->at_most_us, now_us + rest_ms * 1010 + plan->ttl_ms_max * 2000);
}

/* The journal does not have the key's rest. Without a journal, the next daemon is a new one, and a
 * recovery waits for the dead one. */
static void oracle_abandon_rest(struct oracle *oracle, int key)
{
    struct rest *rest = &oracle->rests[key];
    if (oracle->world->plan.is_durable) {
        rest->is_abandoned = true;
        if (oracle_is_in_doubt(oracle, key)) {
            rest->exception = EXCEPTION_LOST_REST;
        }
    }
}

void oracle_note_abandoned(struct oracle *oracle, const struct tenure *tenure)
{
    struct rest *rest = &oracle->rests[tenure->key];
    int64_t before_us = rest->at_least_us;
    oracle_note_loss(oracle, tenure);
    /* Each grant replaces the rest, so the rest of the key's last grant is this holder's. */
    bool is_holders = rest->at_least_us != before_us ||
                      (before_us != 0 && tenure->fence == oracle->fence_max[tenure->key]);
    if (is_holders) {
        oracle_abandon_rest(oracle, tenure->key);
    }
}

void oracle_note_unreleased(struct oracle *oracle, int key, int64_t fence)
{
    if (oracle->rests[key].at_least_us != 0 && fence == oracle->fence_max[key]) {
        oracle_abandon_rest(oracle, key);
    }
}

void oracle_note_unused(struct oracle *oracle, int key, int64_t fence)
{
    if (fence == oracle->fence_max[key] && oracle->rests[key].is_requested) {
        oracle->rests[key].at_least_us = oracle->rests[key].replicated_until_us = 0;
    }
}

void oracle_note_revoked(struct oracle *oracle, const struct tenure *tenure)
{
    if (tenure->fence == oracle->fence_max[tenure->key] &&
        !oracle->peers[tenure->session_id].is_durable) {
        oracle->rests[tenure->key].lost_session_id = tenure->session_id;
    }
}

void oracle_note_given_back(struct oracle *oracle, uint64_t session_id, int key)
{
    if (oracle->rests[key].lost_session_id == session_id) {
        oracle->rests[key].lost_session_id = 0;
    }
}

void oracle_abandon_revoked(struct oracle *oracle, const struct host *host)
{
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        const struct rest *rest = &oracle->rests[key];
        if (rest->lost_session_id != 0 && rest->daemon != NULL && rest->daemon->host == host) {
            oracle_abandon_rest(oracle, key);
        }
    }
}
