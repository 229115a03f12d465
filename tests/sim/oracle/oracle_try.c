/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks when a try is told `held`: not while the key only lingers on a slow host or is being
 * released there, and not late if all daemons are prompt. Unlike the rules of oracle_turns.c, the
 * first rule also holds while daemons are paused and links are slow.
 */

#include "daemon/core/state/key.h"
#include "daemon/redis/lease_values.h"
#include "daemon/redis/store.h"
#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* Without faults, the attempts and messages of a try together take less time than this. */
enum { TRY_PROMPT_MS = 100 };

const struct key *oracle_find_key(const struct host *host, int key)
{
    const char *name = client_key_name(key);
    return broker_find(host->broker, name, strlen(name));
}

bool oracle_lingers(const struct host *host, int key)
{
    const struct key *found = oracle_find_key(host, key);
    return found != NULL && key_has_lease(found) && found->lease->use == USE_LINGERING;
}

bool oracle_lingers_for_claim(const struct host *host, int key)
{
    return oracle_lingers(host, key) && oracle_find_key(host, key)->lease->joint_release_at_ms == 0;
}

bool oracle_invites_inquiries(const struct model_entry *entry)
{
    return entry->value[strlen("xxxxxxxx-xxxx-")] == '8';
}

/* Whether the host's only lease is being released, and no client waits to learn the result. */
static bool oracle_releases_unseen(const struct host *host, int key)
{
    const struct key *found = oracle_find_key(host, key);
    if (found == NULL || found->lease != NULL || found->waiting != NULL ||
        !key_is_being_freed(found, host_now_ms(host))) {
        return false;
    }
    const struct lease *lease = found->releasing;
    return lease->release->next == NULL && lease->pending_replies == NULL &&
           lease_has_served(lease) && !lease_has_rest(lease);
}

/* Where no CLIENT KILL is allowed, a late attempt can queue a value that its daemon has forgotten.
 * If the key was offered to that value, Redis has the offer, and not the host's unused lease. */
static bool oracle_is_stale_offer(const struct host *host, const struct model_entry *entry)
{
    return !host->world->plan.may_kill &&
           lease_values_find_uuid(store_values(host->store), entry->value, entry->value_len) == 0;
}

void oracle_note_try(const struct oracle *oracle, struct ask *ask)
{
    const struct key *here = oracle_find_key(ask->host, ask->key);
    ask->was_taken_here =
        here != NULL && key_has_lease(here) && (here->grants != NULL || here->waiting != NULL);
    if (here != NULL && here->grants != NULL) {
        return; /* also a holder that has lost its lock, and might not know that yet */
    }
    for (int i = 0; i < oracle->world->plan.n_hosts; i++) {
        const struct host *host = &oracle->world->hosts[i];
        if (host->instance == 0) {
            continue;
        }
        bool lingers = host != ask->host && oracle_lingers(host, ask->key);
        if (!lingers && !oracle_releases_unseen(host, ask->key)) {
            continue;
        }
        const struct model_entry *entry = oracle_has_in_redis(oracle, host, ask->key);
        if (entry == NULL || oracle_is_stale_offer(host, entry)) {
            continue;
        }
        if ((lingers || oracle_invites_inquiries(entry)) && host->subscription.is_open &&
            ask->host->subscription.is_open) {
            ask->lingering.host = host;
            ask->lingering.instance = host->instance;
            (void)snprintf(ask->lingering.value, sizeof(ask->lingering.value), "%.95s",
                           entry->value);
        }
    }
}

/* Whether the lease that lingered when the try was made is still in Redis, and still unused. */
static bool oracle_still_lingers(const struct oracle *oracle, const struct ask *ask)
{
    const struct host *host = ask->lingering.host;
    if (host == NULL || host->instance != ask->lingering.instance || ask->was_wanted ||
        oracle->touched_at_us[ask->key] != ask->asked_at_us) {
        return false;
    }
    const struct key *there = oracle_find_key(host, ask->key);
    if (there != NULL && there->grants != NULL) {
        return false; /* it was granted in the same microsecond as the try was made */
    }
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, ask->key);
    return entry != NULL && strcmp(entry->value, ask->lingering.value) == 0;
}

void oracle_judge_try_time(struct oracle *oracle, const struct ask *refused)
{
    int64_t waited_ms = host_now_ms(refused->host) - refused->asked_at_ms;
    int64_t bound_ms = refused->terms.attempt_timeout_ms / 2;
    bool have_listened = oracle->unheard_until_us < refused->asked_at_us;
    if (!have_listened || oracle->world->plan.trouble != TROUBLE_NONE) {
        return;
    }
    if (waited_ms < bound_ms && oracle_still_lingers(oracle, refused)) {
        world_judge(oracle->world,
                    "tries: #%" PRIu64 " is told after %" PRId64
                    " ms that %s is held, which only lingers",
                    refused->request_id, waited_ms, client_key_name(refused->key));
    }
    /* Where a plain try fails because attempt_timeout_ms is too short, a job retries. */
    if (refused->terms.outage_wait_ms != 0 && oracle_is_hasty(oracle, refused)) {
        return;
    }
    /* Guarantees: a job waits "for a cooldown or a lease that is left from an earlier period". */
    if (refused->has_found_leftover) {
        return;
    }
    /* A daemon responds to an inquiry only when its holder has consent (inquiry.h). */
    if (oracle->unconsented_at_us[refused->key] > refused->asked_at_us) {
        return;
    }
    int64_t unstalled_ms =
        (oracle->world->now_us - oracle_stalled_until_us(oracle, refused)) / 1000;
    if (oracle_earlier(waited_ms, unstalled_ms) > TRY_PROMPT_MS &&
        oracle_is_well_since(oracle, refused->asked_at_us)) {
        world_judge(oracle->world,
                    "tries: #%" PRIu64 " is told only after %" PRId64 " ms that %s is held",
                    refused->request_id, waited_ms, client_key_name(refused->key));
    }
}
