/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the order of grants among hosts, and that no host waits for a free key. This holds in a
 * world in which their messages arrive and nothing else is wrong.
 */

#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/*
 * In a fair world, a free key goes to a waiting client within this time. A message is fast enough
 * for that, but the longer retry intervals of the worlds are not, so polling cannot hide a missing
 * message.
 */
enum { IDLE_GRACE_MS = 150, DEAD_MS = 100, GAP_US = 20000 };

/* Guarantees: requests on different hosts can be swapped if they arrive within 0.1 s. arrival.h
 * adds a few trips to Redis, and the error of the clocks, which is 1% of the wait. */
enum { SWAP_US = 100000, SWAP_TRIPS_US = 10000, SWAP_DRIFT_PART = 100 };

/* Since when there are no faults; INT64_MAX: there is always one. */
static int64_t oracle_fair_since_us(const struct oracle *oracle)
{
    const struct world *world = oracle->world;
    if (!world->plan.may_kill || world->plan.has_stranger) {
        return INT64_MAX;
    }
    /* An attempt that Redis has refused is repeated within the longest retry interval. */
    int64_t repeat_us = oracle_later(REPEAT_MS, world->plan.retry_ms_max) * 1000;
    return oracle_later(world->disturbed_until_us + repeat_us, oracle->unheard_until_us);
}

/* Whether the claim waits for the granted key on another host, and nothing has disturbed it. */
static bool oracle_is_rival(const struct oracle *oracle, const struct ask *ask,
                            const struct ask *granted)
{
    return ask->kind == EV_CLAIM && ask->key == granted->key && ask->host != granted->host &&
           ask->terms.wait_ms != 0 && !ask->is_one_of_two && !ask_is_reserved(ask) &&
           ask->asked_at_us > oracle_fair_since_us(oracle) &&
           !oracle_has_paused(oracle, ask->host, ask->asked_at_ms);
}

void oracle_judge_arrival(struct oracle *oracle, const struct ask *granted)
{
    struct world *world = oracle->world;
    if (world->plan.limit != 0 || lock_kind_of(granted->terms.limit) != LOCK_EXCLUSIVE) {
        return;
    }
    /* The guarantee needs clocks that run at the same rate. */
    if (world->plan.trouble == TROUBLE_FAST_CLOCK) {
        return;
    }
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        if (!oracle_is_rival(oracle, ask, granted) ||
            lock_kind_of(ask->terms.limit) != LOCK_EXCLUSIVE) {
            continue;
        }
        int64_t older_us = granted->asked_at_us - ask->asked_at_us;
        int64_t drift_us = (world->now_us - ask->asked_at_us) / SWAP_DRIFT_PART;
        if (older_us > SWAP_US + SWAP_TRIPS_US + drift_us) {
            world_judge(world,
                        "arrival: #%" PRIu64 " is granted %s before #%" PRIu64 ", which is %" PRId64
                        " ms older",
                        granted->request_id, client_key_name(ask->key), ask->request_id,
                        older_us / 1000);
        }
    }
}

/* Whether the last lease of the claim's host is so near its end that a fast clock in Redis might
 * have ended it. The claim then still waits behind that lease, and Redis does not know of it. */
static bool oracle_might_have_ended_early(const struct oracle *oracle, const struct ask *ask)
{
    const struct standing *standing = &oracle->standings[ask->host->idx][ask->key];
    int64_t left_ms = standing->sent_at_ms + standing->ttl_ms - host_now_ms(ask->host);
    return oracle->world->plan.trouble == TROUBLE_FAST_CLOCK && left_ms > -IDLE_GRACE_MS &&
           left_ms * 1000 < oracle_bound_us(oracle);
}

/* The turns of a semaphore overlap, so each grant can cost the later claims of its host a turn. */
static void oracle_count_overlap(struct oracle *oracle, const struct ask *granted)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask *ask = &oracle->asks[i];
        ask->n_extra_turns += ask->key == granted->key && ask->host == granted->host;
    }
}

/*
 * A claim waits for those that were made before it, give or take one host's batch. Between its
 * asking and its being granted, each other host has two turns at the most: one that was under way
 * or next when it was made, and one more if its own host's turn was under way and not for it. In a
 * turn, as many claims are served as the host has slots. Not counted is what is served while the
 * host may be leaving the key free for others: that is for a moment only.
 */
void oracle_judge_turns(struct oracle *oracle, const struct ask *granted)
{
    const struct plan *plan = &oracle->world->plan;
    if (plan->has_readers || (plan->limit != 0 && plan->has_writers)) {
        return; /* later ones are granted beside earlier ones */
    }
    if (plan->limit != 0) {
        oracle_count_overlap(oracle, granted);
    }
    uint64_t n_per_round = (uint64_t)((plan->n_hosts - 1) * plan->n_clients * CLIENT_SLOTS);
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask *ask = &oracle->asks[i];
        if (!oracle_is_rival(oracle, ask, granted) || ask->seq > granted->seq ||
            oracle->world->now_us - ask->asked_at_us < GAP_US ||
            oracle_might_have_ended_early(oracle, ask)) {
            continue;
        }
        if (++ask->n_overtakers > (2 + ask->n_extra_turns) * n_per_round) {
            world_judge(oracle->world,
                        "turns: #%" PRIu64 " waits for %s while %" PRIu64 " later ones are served",
                        ask->request_id, client_key_name(ask->key), ask->n_overtakers);
        }
    }
}

/* --- recalls ---------------------------------------------------------------------------------- */

void oracle_recalled(struct oracle *oracle, const struct host *host, int key)
{
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, key);
    char *value = oracle->recalls[host->idx][key].value;
    if (entry != NULL && strcmp(value, entry->value) != 0) {
        snprintf(value, MODEL_VALUE_CAP, "%.95s", entry->value);
        oracle->recalls[host->idx][key].heard_at_ms = host_now_ms(host);
        oracle->recalls[host->idx][key].has_overtaken = false;
    }
}

/* If another host's request came before the command was sent, it was about an earlier holder, or an
 * offer. */
void oracle_recall_answered(struct oracle *oracle, const struct host *host, int key,
                            int64_t sent_at_ms)
{
    oracle->recalls[host->idx][key].has_overtaken =
        oracle->recalls[host->idx][key].heard_at_ms > sent_at_ms;
    oracle->recalls[host->idx][key].last_seq = 0;
}

/* A client that came after the other host's request for the key waits until that host has had it.
 */
void oracle_judge_recall(struct oracle *oracle, const struct ask *granted)
{
    const int host = granted->host->idx, key = granted->key;
    if (plan_has_kinds(&oracle->world->plan) || !oracle->recalls[host][key].has_overtaken ||
        strcmp(oracle->recalls[host][key].value, oracle->standings[host][key].value) != 0) {
        return;
    }
    /* The lease begins with its first grant, because Redis's answer can have waited behind another
     * one that a replica had to confirm. */
    if (oracle->recalls[host][key].last_seq == 0) {
        oracle->recalls[host][key].last_seq = oracle->last_seq;
    } else if (granted->seq > oracle->recalls[host][key].last_seq) {
        world_judge(oracle->world,
                    "turns: #%" PRIu64 " is served by a lease of %s that was recalled",
                    granted->request_id, client_key_name(key));
    }
}

/* --- keys that nobody has --------------------------------------------------------------------- */

/* Somebody has the key, or may have it, or a daemon that has died left it to run out, or one whose
 * link is down cannot give it back: it may not even know of a command that was executed late. Where
 * there are journals, it may be offered to the next daemon, which does not want it. A lease
 * whose release Redis has lost also keeps the key. */
static bool oracle_is_taken(struct oracle *oracle, int key)
{
    const struct world *world = oracle->world;
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        if (oracle->tenures[i].key == key) {
            return true;
        }
    }
    if (oracle->rests[key].at_most_us > world->now_us) {
        return true;
    }
    /* it may be held until another key of the request is there, or the consent */
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        if ((ask->is_one_of_two || ask_is_reserved(ask)) && ask->key == key) {
            return true;
        }
    }
    const struct host *owner = NULL;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        if (oracle->kept_until_us[i][key] > world->now_us + ORPHAN_US) {
            return true;
        }
        const struct model_entry *entry =
            host->instance != 0 ? oracle_has_in_redis(oracle, host, key) : NULL;
        if (entry != NULL && oracle_has_come_back(host, entry)) {
            return true;
        }
        if (entry != NULL) {
            owner = host;
        }
    }
    const char *name = client_key_name(key);
    return redis_model_find(world->server->model, name, strlen(name)) != NULL &&
           (owner == NULL || !host_is_linked(owner) || world->plan.is_durable);
}

/* Whether a running daemon has the key, or is offered it; true if the value is not a daemon's. */
static bool oracle_is_of_the_living(const struct world *world, const char *value)
{
    if (strchr(value, '/') == NULL || strncmp(value, "rlockd:", strlen("rlockd:")) == 0) {
        return true; /* of several holders, the dead one may be the last */
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        if (world->hosts[i].instance != 0 && strstr(value, world->hosts[i].instance_name) != NULL) {
            return true;
        }
    }
    return false;
}

/* No host passes a key on to a daemon that has been dead for a while, except where commands may be
 * delayed for longer: it may have sent one before. */
static void oracle_judge_heir(struct oracle *oracle, int key)
{
    const uint32_t slow_faults =
        UINT32_C(1) << FAULT_LINK_CUT | UINT32_C(1) << FAULT_LINK_BLOCKED |
        UINT32_C(1) << FAULT_LINK_SLOW | UINT32_C(1) << FAULT_REDIS_PAUSED |
        UINT32_C(1) << FAULT_REDIS_RESTARTED | UINT32_C(1) << FAULT_REDIS_REFUSES |
        UINT32_C(1) << FAULT_REDIS_READONLY;
    const struct world *world = oracle->world;
    const char *name = client_key_name(key);
    const struct model_entry *entry = redis_model_find(world->server->model, name, strlen(name));
    const char *value = entry != NULL ? entry->value : "";
    if (strcmp(oracle->values[key], value) == 0) {
        return;
    }
    snprintf(oracle->values[key], sizeof(oracle->values[key]), "%.95s", value);
    if ((world->plan.faults & slow_faults) == 0 && world->plan.trouble == TROUBLE_NONE &&
        world->now_us - oracle->host_gone_at_us > DEAD_MS * 1000 &&
        !oracle_is_of_the_living(world, value)) {
        world_judge(oracle->world, "turns: %s is passed on to a daemon that is dead", name);
    }
}

/*
 * A key that nobody wants is got by a try: in the one attempt, or, where it lingers on another
 * host, in the one more that follows when that host has responded to its inquiry. Nobody wants it
 * if nothing has happened to it for longer than any offer of it lasts; on a host that is alone, if
 * nobody has it, or asked for it earlier.
 */
void oracle_judge_try(struct oracle *oracle, const struct ask *refused)
{
    const struct world *world = oracle->world;
    const int64_t quiet_ms = OFFER_MS + IDLE_GRACE_MS;
    const char *name = client_key_name(refused->key);
    int64_t fair_since_us = oracle_fair_since_us(oracle);
    int64_t waited_ms = host_now_ms(refused->host) - refused->asked_at_ms;
    if (world->plan.has_slow_tries && waited_ms >= refused->terms.attempt_timeout_ms / 2) {
        return; /* the other daemon may have been slower than the try allows */
    }
    bool is_alone = world->plan.n_hosts == 1;
    bool is_paused = refused->quiet_us > quiet_ms * 1000 &&
                     refused->asked_at_us - quiet_ms * 1000 > fair_since_us;
    bool is_unwanted = !refused->was_wanted &&
                       oracle->claimed_seq[refused->host->idx][refused->key] == refused->seq &&
                       oracle->touched_at_us[refused->key] == refused->asked_at_us;
    if (fair_since_us >= refused->asked_at_us || plan_has_kinds(&world->plan) || !is_unwanted ||
        (!is_alone && !is_paused)) {
        return;
    }
    if (refused->asked_at_us < oracle->rests[refused->key].at_most_us) {
        return; /* the key stays locked without a holder */
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        if (oracle->kept_until_us[i][refused->key] > world->now_us + ORPHAN_US ||
            host->instance == 0 || host->is_stopping || !host_is_linked(host)) {
            return;
        }
    }
    const struct model_entry *entry = redis_model_find(world->server->model, name, strlen(name));
    if (entry == NULL || oracle_is_of_the_living(world, entry->value)) {
        world_judge(oracle->world,
                    "turns: try #%" PRIu64 " is told that %s is held, which nobody wants",
                    refused->request_id, name);
    }
}

/* How long a key may lie idle. Where several hold it, one that is given back while its slot is on
 * its way may leave a place in the queue, which is offered the key once. */
static int64_t oracle_idle_grace_ms(const struct world *world)
{
    bool may_be_offered = world->plan.n_masters > 1 && plan_has_kinds(&world->plan);
    return IDLE_GRACE_MS + (may_be_offered ? world->plan.n_hosts * OFFER_MS : 0);
}

int64_t oracle_stalled_until_us(const struct oracle *oracle, const struct ask *ask)
{
    const struct daemon_note *daemon = oracle->current[ask->host->idx];
    return daemon->at[oracle_master_of(oracle, ask->key)].stalled_until_us;
}

/* Whether the holder should have been told by now that this claim waits. */
static bool oracle_must_tell(const struct oracle *oracle, const struct tenure *tenure,
                             const struct ask *ask)
{
    const struct world *world = oracle->world;
    bool is_here = ask->host == tenure->host;
    int64_t since_us = oracle_later(ask->asked_at_us, tenure->ttl_asked_at_us);
    bool is_own = ask->session_id == tenure->session_id && ask->lock_id == tenure->lock_id;
    if (ask->kind != EV_CLAIM || ask->key != tenure->key || is_own || ask->terms.wait_ms == 0 ||
        ask->is_one_of_two || ask_is_reserved(ask) || ask->is_over_limit) {
        return false;
    }
    if (!is_here) { /* the message takes a moment, and a claim may wait for others of its host */
        int64_t fair_since_us = oracle_fair_since_us(oracle);
        if (fair_since_us == INT64_MAX || plan_has_kinds(&world->plan) ||
            oracle_is_in_doubt(oracle, ask->key) || oracle_might_have_ended_early(oracle, ask)) {
            return false;
        }
        since_us = oracle_later(since_us, fair_since_us);
        since_us = oracle_later(since_us, oracle->unlinked_at_us[ask->host->idx]);
        since_us = oracle_later(since_us, oracle->unlinked_at_us[tenure->host->idx]);
        since_us = oracle_later(since_us, oracle_stalled_until_us(oracle, ask));
    }
    return world->now_us - since_us > (is_here ? 0 : IDLE_GRACE_MS * 1000) &&
           !oracle_has_paused(oracle, ask->host, host_now_ms(ask->host) - IDLE_GRACE_MS) &&
           !oracle_has_paused(oracle, tenure->host, host_now_ms(tenure->host) - IDLE_GRACE_MS);
}

/* A holder that has asked for it is told when others wait. */
static void oracle_judge_wanted(struct oracle *oracle, const struct tenure *tenure)
{
    if (!tenure->tells_wanted || tenure->is_wanted || tenure->is_lost || tenure->is_given_back ||
        tenure->is_over || tenure->host->instance != tenure->instance ||
        !host_is_running(tenure->host) || oracle->peers[tenure->session_id].is_gone) {
        return;
    }
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (oracle_must_tell(oracle, tenure, &oracle->asks[i])) {
            world_judge(oracle->world,
                        "notices: fence %" PRId64 " is not told that #%" PRIu64 " waits",
                        tenure->fence, oracle->asks[i].request_id);
        }
    }
}

/* The end of the pause after a move of the key's slot. It begins when the host learns of the move,
 * which a paused daemon can do long after the last fault. */
static int64_t oracle_reopens_at_us(const struct ask *ask)
{
    int64_t reopens_at_ms = fx_reopens_at_ms(ask->host->server.moved_at_ms[ask->key]);
    return reopens_at_ms != 0 ? clock_when_us(&ask->host->clock, reopens_at_ms) : 0;
}

void oracle_judge_idle(struct oracle *oracle)
{
    struct world *world = oracle->world;
    int64_t fair_since_us = oracle_fair_since_us(oracle);
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        if (oracle->tenures[i].host != NULL) {
            oracle_judge_wanted(oracle, &oracle->tenures[i]);
        }
    }
    for (int key = 0; key < world->plan.n_keys; key++) {
        oracle_judge_heir(oracle, key);
        if (oracle_is_taken(oracle, key)) {
            oracle->taken_at_us[key] = world->now_us;
        }
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        if (!host_is_linked(&world->hosts[i])) {
            oracle->unlinked_at_us[i] = world->now_us;
        }
    }
    for (size_t i = 0; i < oracle->n_asks && fair_since_us != INT64_MAX; i++) {
        const struct ask *ask = &oracle->asks[i];
        int64_t since_us = oracle_later(ask->asked_at_us, fair_since_us);
        since_us = oracle_later(since_us, oracle->taken_at_us[ask->key]);
        since_us = oracle_later(since_us, oracle_stalled_until_us(oracle, ask));
        since_us = oracle_later(since_us, oracle_reopens_at_us(ask));
        since_us = oracle_later(since_us, oracle->unlinked_at_us[ask->host->idx]);
        if (ask->kind == EV_CLAIM && !ask->is_one_of_two &&
            world->now_us - since_us > oracle_idle_grace_ms(world) * 1000 &&
            !oracle_has_paused(oracle, ask->host, host_now_ms(ask->host) - IDLE_GRACE_MS)) {
            world_judge(world, "turns: #%" PRIu64 " waits for %s, which nobody has",
                        ask->request_id, client_key_name(ask->key));
        }
    }
}

void oracle_unheard(struct oracle *oracle, int64_t until_us)
{
    if (oracle->unheard_until_us < until_us) {
        oracle->unheard_until_us = until_us;
    }
}
