/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Follows which client believes to hold which key, and until when. There are two short lists:
 * requests without an answer, and tenures (a grant, from `granted` to its end).
 */

#include "tests/sim/oracle/oracle.h"

#include "daemon/base/alloc.h"
#include "daemon/core/state/state.h"
#include "tests/sim/oracle/oracle_state.h"

#include <assert.h>
#include <string.h>

struct oracle *oracle_new(void)
{
    return alloc_zeroed(1, sizeof(struct oracle));
}

struct oracle *oracle_free(struct oracle *oracle)
{
    free(oracle->peers);
    free(oracle);
    return NULL;
}

static void oracle_on_tick(void *ctx)
{
    struct oracle *oracle = ctx;
    oracle_note_links(oracle);
    oracle_note_returns(oracle);
    oracle_follow_moves(oracle);
    oracle_follow_deleted_rests(oracle);
    oracle_judge_overlaps(oracle);
    oracle_judge_leases(oracle);
    oracle_judge_job_expiries(oracle);
    oracle_note_unconsented(oracle);
    oracle_judge_unused_leases(oracle);
    oracle_judge_kept(oracle);
    oracle_judge_idle(oracle);
    world_at(oracle->world, &oracle->tick, oracle->world->now_us + ORACLE_TICK_US);
}

void oracle_begin(struct oracle *oracle, struct world *world)
{
    free(oracle->peers);
    memset(oracle, 0, sizeof(*oracle));
    oracle->world = world;
    oracle->tick = (struct task){.run = oracle_on_tick, .ctx = oracle};
    world_at(world, &oracle->tick, ORACLE_TICK_US);
    probes_begin(&oracle->probes, world);
}

int oracle_key(const char *name)
{
    return name[0] - 'a';
}

bool oracle_is_client_key(const char *name, size_t len)
{
    return len == 1 && oracle_key(name) < CLIENT_KEYS_MAX;
}

/* --- belief ----------------------------------------------------------------------------------- */

bool tenure_is_believed(const struct tenure *tenure)
{
    const struct host *host = tenure->host;
    if (!tenure->is_read || tenure->is_over) {
        return false;
    }
    if (host == NULL || host_now_ms(host) < tenure->read_until_ms) {
        return true;
    }
    /* A daemon that goes on after a pause says `lost` in its first turn: it is given the time for
     * that. */
    bool has_run =
        host_is_running(host) && host->paused_until_us + FIRST_TURN_US <= host->world->now_us;
    return !tenure->is_lost && tenure->instance == host->instance && has_run;
}

struct tenure *oracle_find_tenure(struct oracle *oracle, uint64_t session_id, int key,
                                  int64_t fence)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->session_id == session_id && tenure->key == key && tenure->fence == fence) {
            return tenure;
        }
    }
    return NULL;
}

/* Its daemon has ended, and the next one is to know of it. */
static bool oracle_is_between(const struct oracle *oracle, const struct tenure *tenure)
{
    return tenure->host->instance == 0 && oracle->peers[tenure->session_id].is_durable;
}

void oracle_sweep(struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_tenures;) {
        const struct tenure *tenure = &oracle->tenures[i];
        bool is_gone =
            tenure->host == NULL || oracle->peers[tenure->session_id].is_gone ||
            (tenure->instance != tenure->host->instance && !oracle_is_between(oracle, tenure));
        if (tenure->is_over &&
            ((tenure->is_lost && !tenure->may_unlock) || tenure->is_unlocked || is_gone)) {
            oracle->tenures[i] = oracle->tenures[--oracle->n_tenures];
        } else if (is_gone && !tenure->is_read && oracle->peers[tenure->session_id].has_left) {
            oracle->tenures[i] = oracle->tenures[--oracle->n_tenures];
        } else {
            i++;
        }
    }
}

void oracle_touch(struct oracle *oracle, int key)
{
    oracle->touched_at_us[key] = oracle->world->now_us;
}

bool oracle_is_well_since(const struct oracle *oracle, int64_t since_us)
{
    const struct world *world = oracle->world;
    return world->plan.trouble == TROUBLE_NONE &&
           world->disturbed_until_us + REPEAT_MS * 1000 < since_us;
}

void oracle_believes(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                     int64_t until_ms)
{
    struct tenure *tenure = oracle_find_tenure(oracle, session_id, key, fence);
    if (tenure == NULL) {
        return; /* it was over before this was read */
    }
    tenure->is_read = true;
    tenure->read_until_ms = until_ms;
    if (tenure_is_believed(tenure)) {
        oracle_judge_exclusion(oracle, tenure);
    }
}

void oracle_hears(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                  int64_t until_ms)
{
    struct tenure *tenure = oracle_find_tenure(oracle, session_id, key, fence);
    if (tenure != NULL && tenure->read_until_ms < until_ms) {
        tenure->read_until_ms = until_ms;
    }
}

void oracle_doubts(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                   int64_t until_ms)
{
    struct tenure *tenure = oracle_find_tenure(oracle, session_id, key, fence);
    if (tenure != NULL && tenure->read_until_ms > until_ms) {
        tenure->read_until_ms = until_ms;
    }
}

void oracle_believes_no_more(struct oracle *oracle, uint64_t session_id, int key, int64_t fence)
{
    struct tenure *tenure = oracle_find_tenure(oracle, session_id, key, fence);
    if (tenure != NULL) {
        tenure->is_over = true;
    }
    oracle_sweep(oracle);
}

void oracle_stranger_begins(struct oracle *oracle, int key)
{
    assert(oracle->n_tenures < ORACLE_LIST_MAX);
    struct tenure *tenure = &oracle->tenures[oracle->n_tenures++];
    *tenure = (struct tenure){
        .key = key,
        .is_read = true,
        .fence = -(int64_t)++oracle->n_strangers,
        .acquired_at_us = oracle->world->now_us,
    };
    oracle_note_foreign_value(oracle, key);
    oracle_judge_exclusion(oracle, tenure);
}

void oracle_stranger_ends(struct oracle *oracle, int key)
{
    oracle_believes_no_more(oracle, 0, key, -(int64_t)oracle->n_strangers);
}

/* --- peers ------------------------------------------------------------------------------------ */

void oracle_connected(struct oracle *oracle, struct host *host, uint64_t session_id,
                      struct client *client)
{
    if (session_id >= oracle->peers_cap) {
        oracle->peers_cap = session_id < 64 ? 128 : (size_t)session_id * 2;
        oracle->peers = alloc_resize(oracle->peers, oracle->peers_cap * sizeof(*oracle->peers));
    }
    oracle->peers[session_id] =
        (struct peer_note){.host = host, .client = client, .instance = host->instance};
    oracle->peers[session_id].is_durable = client->is_durable;
}

bool oracle_is_peer(const struct oracle *oracle, uint64_t session_id)
{
    return session_id > 0 && session_id <= oracle->world->last_session_id;
}

bool oracle_knows_peer(const struct oracle *oracle, uint64_t session_id)
{
    const struct peer_note *peer = &oracle->peers[session_id];
    return !peer->is_gone && peer->instance == peer->host->instance;
}

void oracle_peer_left(struct oracle *oracle, uint64_t session_id)
{
    oracle->peers[session_id].has_left = true;
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        if (oracle->tenures[i].session_id == session_id && oracle->tenures[i].host != NULL) {
            oracle->tenures[i].is_over = oracle->tenures[i].is_read;
        }
    }
    oracle_sweep(oracle);
}

static void oracle_drop_asks(struct oracle *oracle, const struct host *host, uint64_t session_id)
{
    for (size_t i = 0; i < oracle->n_asks;) {
        const struct ask *ask = &oracle->asks[i];
        if (host != NULL ? ask->host == host : ask->session_id == session_id) {
            oracle_note_kept(oracle, ask->host, ask->key, ORPHAN_US); /* it was wanted until now */
            oracle_note_haste(oracle, ask);
            oracle->asks[i] = oracle->asks[--oracle->n_asks];
        } else {
            i++;
        }
    }
}

void oracle_note_left(struct oracle *oracle, const struct host *host, int key)
{
    const struct plan *plan = &oracle->world->plan;
    /* A late renewal can arrive for as long as the key exists, also during its rest. */
    int64_t left_us = plan->ttl_ms_max * 2000 + plan->rest_after_loss_ms * 2020;
    /* A clock that is set back delays the expiry by as much. */
    oracle_note_kept(oracle, host, key, left_us + oracle->set_back_us * 101 / 100);
}

void oracle_peer_gone(struct oracle *oracle, uint64_t session_id)
{
    oracle->peers[session_id].is_gone = true;
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->session_id == session_id && tenure->host != NULL) {
            bool has_successor = tenure->is_lost && oracle->fence_max[tenure->key] > tenure->fence;
            if (!tenure->is_given_back && !has_successor) {
                oracle_note_loss(oracle, tenure);
            }
            tenure->is_given_back = true;
            oracle_touch(oracle, tenure->key);
            oracle_note_kept(oracle, tenure->host, tenure->key, ORPHAN_US);
        }
    }
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        oracle_note_given_back(oracle, session_id, key);
    }
    oracle_drop_asks(oracle, NULL, session_id);
    oracle_sweep(oracle);
}

/* A daemon can die between two slices of a session's end. Unless the journal has that session, the
 * next daemon cannot know that the remaining holders have gone, and lets their leases expire. Nor
 * does it know their rests, which only the release would have put into the journal. */
void oracle_host_goes(struct oracle *oracle, const struct host *host)
{
    for (int i = 0; i < oracle->world->plan.n_keys; i++) {
        const char *name = client_key_name(i);
        const struct key *key = broker_find(host->broker, name, strlen(name));
        const struct claim *grant;
        DL_FOREACH (key != NULL ? key->grants : NULL, grant) {
            if (claim_is_orphan(grant) && !grant->session->is_durable) {
                oracle_note_left(oracle, host, i);
                oracle_note_unreleased(oracle, i, grant->fence);
            }
        }
    }
}

void oracle_host_gone(struct oracle *oracle, const struct host *host)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host == host && !tenure->is_given_back && !tenure->is_abandoned &&
            !oracle->peers[tenure->session_id].is_durable) { /* it is left to run out */
            tenure->is_abandoned = true;
            oracle_note_left(oracle, host, tenure->key);
            if (oracle_is_in_doubt(oracle, tenure->key)) {
                oracle_expose_abandoned(oracle, tenure);
            }
            if (!tenure->is_lost) {
                oracle_note_abandoned(oracle, tenure);
            }
        }
    }
    oracle_abandon_revoked(oracle, host);
    oracle_drop_asks(oracle, host, 0);
    oracle_sweep(oracle);
    oracle->host_gone_at_us = oracle->world->now_us;
    if (!oracle->world->plan.is_durable) {
        memset(oracle->standings[host->idx], 0, sizeof(oracle->standings[host->idx]));
    }
}

/* Lingering leases may have to be released now. */
void oracle_reloaded(struct oracle *oracle, const struct host *host)
{
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        oracle_note_kept(oracle, host, key, ORPHAN_US);
    }
}

void oracle_paused(struct oracle *oracle, const struct host *host)
{
    oracle->paused_until_us[host->idx] = host->paused_until_us;
}

bool oracle_has_paused(const struct oracle *oracle, const struct host *host, int64_t since_ms)
{
    return clock_at_us(&host->clock, oracle->paused_until_us[host->idx]) / 1000 + GRACE_MS >=
           since_ms;
}

void oracle_note_kept(struct oracle *oracle, const struct host *host, int key, int64_t for_us)
{
    int64_t *until_us = &oracle->kept_until_us[host->idx][key];
    if (*until_us < oracle->world->now_us + for_us) {
        *until_us = oracle->world->now_us + for_us;
    }
}
