/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the rules of scheduled jobs, also during faults:
 *
 *     refusals    `held` needs a holder; `unavailable` follows the wait or a permanent error
 *     leftovers   no job is skipped for an unused key that expires in time
 *     cooldown    no command moves it beyond the period, so the host can die at any time
 *     expiry      after the run, Redis has the key only until the period's end
 *
 * The holder's validity is recorded like any other, so the checks of expiry and exclusion show that
 * the lock lasts that long in an outage. oracle_rest.c checks that no cooldown ends early.
 */

#include "daemon/core/state/key.h"
#include "daemon/redis/lease_values.h"
#include "daemon/redis/store.h"
#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/lease_call.h"

#include <inttypes.h>
#include <string.h>

enum {
    JOB_RELEASE_MS = 1200, /* the longest pause between two releases, and their way */
    JOB_SLACK_MS = 50,
};

int64_t ask_cooldown_end_ms(const struct ask *ask)
{
    bool has_end = ask->terms.once_per_ms != 0 && ask->terms.at_least_ms > 0;
    return has_end ? ask->asked_at_ms + ask->terms.at_least_ms : 0;
}

/* --- the key in Redis ------------------------------------------------------------------------- */

static const struct model_entry *oracle_find_entry(const struct oracle *oracle, int key)
{
    const struct sim_server *server = oracle->world->server;
    const char *name = client_key_name(key);
    redis_model_set_clock(server->model, sim_server_wall_us(server));
    return redis_model_find(server->model, name, strlen(name));
}

static int64_t oracle_remaining_ms(const struct oracle *oracle, const struct model_entry *entry)
{
    return entry->expire_at_ms - sim_server_wall_us(oracle->world->server) / 1000;
}

bool entry_is_resting(const struct model_entry *entry)
{
    return strstr(entry->value, "resting/") != NULL;
}

/* Whether the key has only a cooldown, or a lease that no other running daemon stands for. */
static bool oracle_is_unused(const struct oracle *oracle, const struct host *asker,
                             const struct model_entry *entry)
{
    for (int i = 0; !entry_is_resting(entry) && i < oracle->world->plan.n_hosts; i++) {
        const struct host *host = &oracle->world->hosts[i];
        if (host != asker && host->instance != 0 &&
            strstr(entry->value, host->instance_name) != NULL) {
            return false;
        }
    }
    return strchr(entry->value, '/') != NULL; /* otherwise another program has the key */
}

/* The attempt of a job has found its key taken. */
static void oracle_note_leftover(struct oracle *oracle, const struct host *host, int key)
{
    const struct model_entry *entry = oracle_find_entry(oracle, key);
    if (entry == NULL || !oracle_is_unused(oracle, host, entry)) {
        return;
    }
    int64_t expires_at_ms = host_now_ms(host) + oracle_remaining_ms(oracle, entry);
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask *ask = &oracle->asks[i];
        const struct terms *terms = &ask->terms;
        if (ask->kind == EV_CLAIM && ask->host == host && ask->key == key &&
            terms->outage_wait_ms != 0) {
            int64_t tolerance_ms = terms->once_per_ms / 10 - JOB_SLACK_MS;
            ask->has_found_leftover |=
                expires_at_ms < ask->asked_at_ms + terms->period_left_ms - tolerance_ms;
        }
    }
}

void oracle_note_job_grant(struct oracle *oracle, const struct ask *granted,
                           const struct fx_reply *reply)
{
    const struct host *host = granted->host;
    const char *value = oracle->standings[host->idx][granted->key].value;
    struct job_lease *lease = &oracle->job_leases[granted->key];
    *lease = (struct job_lease){
        .host = ask_cooldown_end_ms(granted) != 0 ? host : NULL,
        .instance = host->instance,
        .fence = reply->fence,
        .relied_until_us = clock_when_us(&host->clock, reply->valid_until_ms),
        .late_ms = host_now_ms(host) - granted->asked_at_ms, /* no attempt was later than that */
    };
    memcpy(lease->value, value, sizeof(lease->value));
}

void oracle_note_job_call(struct oracle *oracle, const struct sim_call *executed,
                          const struct lease_call *call)
{
    const struct plan *plan = &oracle->world->plan;
    const struct host *host = &oracle->world->hosts[executed->conn->host];
    struct job_lease *lease = &oracle->job_leases[call->key];
    if (call->kind == CALL_LOCK) {
        oracle_note_leftover(oracle, host, call->key);
    }
    if (lease->host != host || strncmp(lease->value, call->value, call->value_len) != 0) {
        return;
    }
    int64_t late_ms = host_now_ms(host) - executed->sent_at_ms;
    /* After NOSCRIPT or a redirection, the command is sent again with the same durations. */
    if (plan_has_fault(plan, FAULT_SCRIPTS_FLUSHED) || plan->n_masters > 1) {
        late_ms += plan->redis_timeout_ms;
    }
    lease->late_ms = oracle_later(lease->late_ms, late_ms);
    if (call->kind == CALL_UNLOCK && !executed->is_orphan) {
        /* A restore never shortens the rest that has survived a restart of Redis, and a release
         * never shortens a restored rest, which has no length. */
        const struct model_entry *entry = oracle_find_entry(oracle, call->key);
        bool keeps_end = call->is_restore || (entry != NULL && strchr(entry->value, ' ') == NULL);
        lease->release_late_ms = oracle_later(late_ms, keeps_end ? lease->release_late_ms : 0);
    }
    /* A proxy can deliver an acquire of a closed connection after the release, and so create the
     * key again, for as long as that acquire asks. */
    if (plan->has_proxy && call->kind == CALL_LOCK && executed->is_orphan &&
        lease_call_verdict(call, &executed->reply) != VERDICT_TAKEN) {
        const struct model_entry *entry = oracle_find_entry(oracle, call->key);
        int64_t for_ms = entry != NULL ? oracle_remaining_ms(oracle, entry) : 0;
        lease->revived_until_us = oracle->world->now_us + for_ms * 1010;
    }
}

static void oracle_note_reliance(const struct oracle *oracle, struct job_lease *lease, int key)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->key != key || tenure->fence != lease->fence) {
            continue;
        }
        int64_t until_us = clock_when_us(&lease->host->clock, tenure->written_until_ms);
        until_us = oracle_later(until_us, oracle->world->now_us + tenure->ttl_ms * 1010);
        lease->relied_until_us = tenure->is_unlocked ? oracle->world->now_us : until_us;
    }
}

/* A command that Redis executes late prolongs the cooldown. The daemon must undo that when the run
 * has ended and Redis is back, even if the run has lost its lock. */
static void oracle_judge_job_expiry(struct oracle *oracle, int key)
{
    const struct world *world = oracle->world;
    struct job_lease *lease = &oracle->job_leases[key];
    const struct model_entry *entry = oracle_find_entry(oracle, key);
    if (lease->host == NULL || lease->host->instance != lease->instance || entry == NULL ||
        strstr(entry->value, lease->value) == NULL) {
        return;
    }
    oracle_note_reliance(oracle, lease, key);
    int64_t since_us =
        oracle_later(lease->relied_until_us, oracle->hindered_at_us[lease->host->idx]);
    since_us = oracle_later(since_us, oracle->misrouted_until_us[lease->host->idx]);
    if (world->now_us < since_us + JOB_RELEASE_MS * 1000) {
        return;
    }
    int64_t end_us = oracle_later(oracle->rests[key].at_most_us, lease->revived_until_us);
    int64_t allowed_us = end_us + oracle->set_back_us * 101 / 100 - world->now_us;
    int64_t beyond_ms = oracle_remaining_ms(oracle, entry) - allowed_us / 1000;
    if (beyond_ms > lease->release_late_ms + JOB_SLACK_MS) {
        world_judge(oracle->world, "jobs: %s expires %" PRId64 " ms after the period of its run",
                    client_key_name(key), beyond_ms);
    }
}

void oracle_judge_job_expiries(struct oracle *oracle)
{
    const struct plan *plan = &oracle->world->plan;
    /* After a data loss or a failover, Redis can have an older expiry than the daemon has set. */
    if (!plan_has_jobs(plan) || plan->trouble != TROUBLE_NONE) {
        return;
    }
    for (int key = 0; key < plan->n_keys; key++) {
        oracle_judge_job_expiry(oracle, key);
    }
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Whether the key is taken only by a job's attempt of this host that has led to no grant. */
static bool oracle_is_own_attempt(const struct oracle *oracle, const struct ask *ask)
{
    const struct host *host = ask->host;
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, ask->key);
    if (entry == NULL) {
        return false;
    }
    uint64_t id = lease_values_find_uuid(store_values(host->store), entry->value, entry->value_len);
    const struct lease *lease = id != 0 ? id_map_find(&host->broker->leases, id) : NULL;
    /* A lease that has queued can have been offered the key since Redis refused it. */
    if (lease != NULL && id == oracle->answered_lease_id && lease->leftover.may_queue) {
        return false;
    }
    /* force_unlock clears the rest of a lease that has had a grant. */
    return lease != NULL && lease->cooldown_end_ms != 0 && !lease_has_rest(lease) &&
           lease->use != USE_REVOKED;
}

/* A request for two keys can get the key and give it up within one step. */
static bool oracle_has_holder(const struct host *host, const struct key *key)
{
    const struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease->granted_until_ms == host_now_ms(host)) {
            return true;
        }
    }
    return key_has_lease(key) &&
           (key->grants != NULL || key->lease->granted_until_ms == host_now_ms(host));
}

/* The tolerances are those of daemon/core/turns/tries.h. */
static void oracle_judge_leftover(struct oracle *oracle, const struct ask *ask)
{
    const struct terms *terms = &ask->terms;
    const struct model_entry *entry = oracle_find_entry(oracle, ask->key);
    if (!ask->has_found_leftover || entry == NULL || !oracle_is_unused(oracle, ask->host, entry) ||
        oracle->touched_at_us[ask->key] != ask->asked_at_us ||
        !oracle_is_well_since(oracle, ask->asked_at_us)) {
        return;
    }
    int64_t wait_ms = host_now_ms(ask->host) - ask->asked_at_ms +
                      oracle_remaining_ms(oracle, entry) + JOB_SLACK_MS;
    int64_t tolerance_ms = terms->once_per_ms / (entry_is_resting(entry) ? 2 : 10);
    if (wait_ms < terms->period_left_ms - tolerance_ms &&
        wait_ms + terms->attempt_timeout_ms / 2 < terms->outage_wait_ms) {
        world_judge(oracle->world, "jobs: #%" PRIu64 " is skipped because of a leftover",
                    ask->request_id);
    }
}

static void oracle_judge_skip(struct oracle *oracle, const struct ask *ask)
{
    const struct key *here = oracle_find_key(ask->host, ask->key);
    if (ask->was_taken_here || (here != NULL && oracle_has_holder(ask->host, here))) {
        return; /* a client of this host has the key, or is about to get it */
    }
    bool is_behind_waiter = here != NULL && here->n_waiting > here->n_tries;
    if (oracle->answer != ANSWER_TAKEN ||
        (!is_behind_waiter && oracle_is_own_attempt(oracle, ask))) {
        world_judge(oracle->world, "jobs: #%" PRIu64 " is skipped because of an outage",
                    ask->request_id);
    }
    if (!is_behind_waiter) {
        oracle_judge_leftover(oracle, ask);
    }
}

/* A job that has its key loses it like any holder, also before the grant is reported. A key is
 * reserved only while 40% of the ttl are left, and is given up shortly before that time ends. */
static bool oracle_may_have_lost_reserved(const struct oracle *oracle, const struct ask *ask)
{
    const struct daemon_note *daemon = oracle->current[ask->host->idx];
    if (!ask_is_reserved(ask)) {
        return false;
    }
    return host_now_ms(ask->host) - ask->reserved_at_ms >= ask->terms.ttl_ms / 3 ||
           oracle_lease_exception(oracle, daemon, ask->key) != EXCEPTION_NONE ||
           oracle_exception_since(oracle, ask->key, ask->asked_at_us) != EXCEPTION_NONE;
}

void oracle_judge_job_answer(struct oracle *oracle, const struct ask *ask, enum refusal refusal)
{
    const struct terms *terms = &ask->terms;
    int64_t waited_ms = host_now_ms(ask->host) - ask->asked_at_ms;
    int64_t bound_ms = oracle_later(terms->outage_wait_ms, terms->attempt_timeout_ms);
    if (refusal == REFUSED_HELD) {
        oracle_judge_skip(oracle, ask);
    }
    if (refusal == REFUSED_UNAVAILABLE && waited_ms < bound_ms &&
        oracle->answer != ANSWER_REFUSED && !oracle_may_have_lost_reserved(oracle, ask)) {
        world_judge(oracle->world, "jobs: #%" PRIu64 " fails after %" PRId64 " of %" PRId64 " ms",
                    ask->request_id, waited_ms, bound_ms);
    }
    if (waited_ms > oracle_later(bound_ms, ask_consent_wait_ms(ask)) + GRACE_MS &&
        !oracle_has_paused(oracle, ask->host, ask->asked_at_ms)) {
        world_judge(oracle->world, "jobs: #%" PRIu64 " has waited for too long", ask->request_id);
    }
    if (ask_is_reserved(ask)) {
        waited_ms = ask->reserved_at_ms - ask->asked_at_ms;
    }
    oracle->world->tally.n_late_jobs += refusal == 0 && waited_ms > terms->attempt_timeout_ms;
}

/* --- the cooldown ----------------------------------------------------------------------------- */

void oracle_note_cooldown(struct oracle *oracle, const struct ask *ask)
{
    struct cooldown_note *note = &oracle->cooldowns[ask->host->idx][ask->key];
    if (ask->terms.once_per_ms != 0) {
        note->job_end_ms = oracle_later(note->job_end_ms, ask_cooldown_end_ms(ask));
    } else {
        note->at_least_ms = oracle_later(note->at_least_ms, ask->terms.at_least_ms);
    }
}

void oracle_judge_cooldown(struct oracle *oracle, const struct host *host,
                           const struct effect *effect)
{
    const struct fx_command *command = &effect->command;
    const struct plan *plan = &oracle->world->plan;
    if (!plan_has_jobs(plan) || !oracle_is_client_key(command->key, command->key_len)) {
        return;
    }
    int key = oracle_key(command->key);
    struct cooldown_note *note = &oracle->cooldowns[host->idx][key];
    int64_t allowed_ms = oracle_later(note->job_end_ms - command->sent_at_ms, note->at_least_ms);
    /* rest_after_loss follows the lease, and a restored cooldown can replace a lease. */
    if (plan->rest_after_loss_ms > 0 || command->recovery_version != 0) {
        int64_t ttl_ms = effect->kind == FX_RELEASE ? plan->ttl_ms_max : command->ttl_ms;
        allowed_ms = oracle_later(allowed_ms, ttl_ms + plan->rest_after_loss_ms);
    }
    if (command->rest_ms > allowed_ms) {
        world_judge(oracle->world, "jobs: host %d locks %s for %" PRId64 " ms beyond the period",
                    host->idx, client_key_name(key), command->rest_ms - allowed_ms);
    }
    /* A daemon repeats a restored cooldown after a reconnection, but must not move its end. */
    if (command->recovery_version != 0) {
        note->job_end_ms = oracle_later(note->job_end_ms, command->sent_at_ms + command->rest_ms);
    }
}
