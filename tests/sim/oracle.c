/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Follows which client believes to hold which key, and until when, and checks that nothing is left
 * over at the end. There are three short lists: requests without an answer, tenures (a grant, from
 * `granted` to its end), and overlaps that have an excuse.
 */

#include "tests/sim/oracle.h"

#include "daemon/base/alloc.h"
#include "daemon/core/route.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/slot.h"
#include "tests/sim/oracle_state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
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

static void oracle_on_overlap(void *ctx);

void oracle_begin(struct oracle *oracle, struct world *world)
{
    oracle->world = world;
    oracle->n_asks = oracle->n_tenures = oracle->n_overlaps = 0;
    oracle->last_seq = oracle->n_strangers = 0;
    oracle->excused_until_us = 0;
    oracle->overlap_task = (struct task){.run = oracle_on_overlap, .ctx = oracle};
    memset(oracle->fence_max, 0, sizeof(oracle->fence_max));
    memset(oracle->fence_alone_max, 0, sizeof(oracle->fence_alone_max));
    memset(oracle->rests_at_least_us, 0, sizeof(oracle->rests_at_least_us));
    memset(oracle->rests_until_us, 0, sizeof(oracle->rests_until_us));
    memset(oracle->rests_by, 0, sizeof(oracle->rests_by));
    memset(oracle->n_fences, 0, sizeof(oracle->n_fences));
    memset(oracle->paused_until_us, 0, sizeof(oracle->paused_until_us));
    memset(oracle->hindered_at_us, 0, sizeof(oracle->hindered_at_us));
    memset(oracle->claimed_seq, 0, sizeof(oracle->claimed_seq));
    memset(oracle->kept_until_us, 0, sizeof(oracle->kept_until_us));
    memset(oracle->wanted_at_us, 0, sizeof(oracle->wanted_at_us));
    memset(oracle->hasty_at_us, 0, sizeof(oracle->hasty_at_us));
    memset(oracle->standings, 0, sizeof(oracle->standings));
    memset(oracle->recalls, 0, sizeof(oracle->recalls));
    memset(oracle->heritage, 0, sizeof(oracle->heritage));
    memset(oracle->ends, 0, sizeof(oracle->ends));
    memset(oracle->moved_until_us, 0, sizeof(oracle->moved_until_us));
    memset(oracle->unmet_until_us, 0, sizeof(oracle->unmet_until_us));
    memset(oracle->flushed_until_us, 0, sizeof(oracle->flushed_until_us));
    memset(oracle->doubled_until_us, 0, sizeof(oracle->doubled_until_us));
    oracle_turns_begin(oracle);
}

int oracle_key(const char *name)
{
    return name[0] - 'a';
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

int64_t oracle_bound_us(const struct oracle *oracle)
{
    int64_t ttl_us = oracle->world->plan.ttl_ms_max * 1000;
    if (oracle->world->plan.trouble == TROUBLE_FAST_CLOCK) {
        return ttl_us * (oracle->world->server->wall.rate_ppm + 5000) / 1000000 + 10000;
    }
    return ttl_us + ttl_us / 100 + 10000;
}

void oracle_excuse(struct oracle *oracle)
{
    oracle->excused_until_us = oracle->world->now_us + oracle_bound_us(oracle);
}

void oracle_cluster_flushed(struct oracle *oracle)
{
    oracle_excuse(oracle);
    for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
        oracle->flushed_until_us[key] = oracle->rests_until_us[key] + oracle_bound_us(oracle);
    }
}

static bool oracle_begins(const struct model_entry *entry, const char *name)
{
    return entry->key_len >= strlen(name) && memcmp(entry->key, name, strlen(name)) == 0;
}

/* Whether the other daemon would name this one in its report. */
static bool oracle_is_known_to(const struct host *host, const struct host *other)
{
    const struct broker *broker = other->broker;
    const char *known = broker->n_routes > 0 ? broker->routes[0]->reclaim.known : NULL;
    return known != NULL && strstr(known, host->instance_name) != NULL;
}

/* Its lease, or its rest, may not be set again where it belongs now. */
static void oracle_note_moved(struct oracle *oracle, int key)
{
    const struct world *world = oracle->world;
    if (world->plan.n_masters > 1 && sim_slots_is_unsettled(&world->server->slots, key)) {
        oracle->moved_until_us[key] = world->now_us + oracle_bound_us(oracle);
        oracle->rests_at_least_us[key] = 0;
    }
}

/* A rest may be forgotten for good if the daemon that knows of it has ended, or nobody waits for
 * it. */
static void oracle_forget_rests(struct oracle *oracle, bool is_in_doubt)
{
    for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
        const struct host *host = oracle->rests_by[key];
        if (host != NULL && (!is_in_doubt || oracle_is_in_doubt(oracle, key)) &&
            (host->instance != oracle->rests_by_instance[key] ||
             oracle->unmet_until_us[host->idx] > oracle->world->now_us)) {
            oracle->rests_at_least_us[key] = 0;
        }
    }
}

/* A daemon that is away when Redis forgets is waited for only if another one knows it that is no
 * new one. */
void oracle_forgot(struct oracle *oracle)
{
    const struct world *world = oracle->world;
    for (int key = 0; key < world->plan.n_keys; key++) {
        oracle_note_moved(oracle, key);
    }
    memset(oracle->ends, 0, sizeof(oracle->ends)); /* a lease that is set again may end earlier */
    /* Two holders that already have an excuse both set their leases again. */
    for (size_t i = 0; i < oracle->n_overlaps; i++) {
        struct overlap *overlap = &oracle->overlaps[i];
        overlap->due_us = world->now_us + oracle_bound_us(oracle);
        oracle->doubled_until_us[overlap->key] = overlap->due_us;
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        bool is_known = false, is_unknown = false;
        for (int j = 0; j < world->plan.n_hosts; j++) {
            const struct host *other = &world->hosts[j];
            if (other != host && other->instance != 0 && host->instance != 0) {
                bool knows = oracle_is_known_to(host, other);
                is_known |= knows;
                is_unknown |= !knows;
            }
        }
        if (!is_known || is_unknown) {
            oracle->unmet_until_us[i] = world->now_us + oracle_bound_us(oracle);
        }
    }
    oracle_forget_rests(oracle, /* is_in_doubt= */ false);
}

void oracle_routed(struct oracle *oracle, int key)
{
    if (plan_is_forgetful(&oracle->world->plan) && oracle_is_in_doubt(oracle, key)) {
        oracle_note_moved(oracle, key);
    }
}

bool oracle_is_in_doubt(const struct oracle *oracle, int key)
{
    const struct sim_server *server = oracle->world->server;
    char name[MODEL_KEY_CAP] = KEY_NAMES_HISTORY, run[48];
    int master = server->slots.list[key].owner;
    uint64_t run_id = redis_model_identity(server->model)->run + sim_slots_run_offset(master);
    if (oracle->world->plan.n_masters > 1) {
        unsigned slot = server->slots.reshard.roll_call_slots[master];
        snprintf(name, sizeof(name), "%s:{%" PRIu32 "}", KEY_NAMES_HISTORY, slot_tag(slot));
    }
    const struct model_entry *entry = redis_model_find(server->model, name, strlen(name));
    snprintf(run, sizeof(run), " %040" PRIx64 " ", run_id + 1);
    return entry == NULL || strncmp(entry->value, "clear", 5) != 0 ||
           strstr(entry->value, run) == NULL;
}

void oracle_deleted(struct oracle *oracle)
{
    oracle->deleted_until_us = oracle->world->now_us + oracle_bound_us(oracle);
}

/* Whether no two may believe, whatever the trouble is. */
static bool oracle_is_strict(const struct oracle *oracle)
{
    return oracle->world->plan.is_gentle && oracle->world->now_us >= oracle->deleted_until_us;
}

bool oracle_is_excused(const struct oracle *oracle)
{
    return oracle->world->plan.trouble == TROUBLE_FAST_CLOCK ||
           oracle->world->now_us < oracle->excused_until_us;
}

bool oracle_has_moved(const struct oracle *oracle, int key)
{
    return oracle->moved_until_us[key] > oracle->world->now_us;
}

bool oracle_may_be_forgotten(const struct oracle *oracle, const struct host *host, int key)
{
    const struct plan *plan = &oracle->world->plan;
    return oracle_is_excused(oracle) || oracle_has_moved(oracle, key) ||
           oracle->flushed_until_us[key] > oracle->world->now_us ||
           oracle->doubled_until_us[key] > oracle->world->now_us ||
           oracle->unmet_until_us[host->idx] > oracle->world->now_us ||
           (plan->trouble != TROUBLE_NONE && (!plan_is_forgetful(plan) || plan->has_stranger));
}

/* Until when two may believe, as things are now; in the past: they may not. A program that knows of
 * no roll call may have taken what Redis had forgotten. */
static int64_t oracle_explained_until_us(const struct oracle *oracle, const struct tenure *a,
                                         const struct tenure *b)
{
    const struct world *world = oracle->world;
    const struct host *hosts[] = {a->host, b->host};
    bool is_stranger = a->host == NULL || b->host == NULL;
    bool is_unmet = false;
    for (int i = 0; i < 2; i++) {
        is_unmet |= hosts[i] != NULL && oracle->unmet_until_us[hosts[i]->idx] > world->now_us;
    }
    bool lasts_a_lease = world->plan.trouble == TROUBLE_FAST_CLOCK || is_unmet ||
                         (plan_is_forgetful(&world->plan) && is_stranger) ||
                         oracle_has_moved(oracle, a->key);
    int64_t lease_us = lasts_a_lease ? world->now_us + oracle_bound_us(oracle) : 0;
    if (oracle->doubled_until_us[a->key] > lease_us) {
        lease_us = oracle->doubled_until_us[a->key];
    }
    return lease_us > oracle->excused_until_us ? lease_us : oracle->excused_until_us;
}

static void oracle_note_overlap(struct oracle *oracle, int key, int64_t fence_a, int64_t fence_b,
                                int64_t due_us)
{
    oracle->world->tally.n_overlaps++;
    TRACE(oracle->world, "oracle: two believers, with an excuse");
    if (oracle->n_overlaps == ORACLE_LIST_MAX) {
        return;
    }
    oracle->overlaps[oracle->n_overlaps++] = (struct overlap){key, fence_a, fence_b, due_us};
    if (!timer_is_set(&oracle->overlap_task.timer)) {
        world_at(oracle->world, &oracle->overlap_task, due_us);
    }
}

static bool oracle_is_believed(const struct oracle *oracle, int key, int64_t fence)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->key == key && tenure->fence == fence && tenure_is_believed(tenure)) {
            return true;
        }
    }
    return false;
}

static void oracle_on_overlap(void *ctx)
{
    struct oracle *oracle = ctx;
    int64_t next_us = INT64_MAX;
    for (size_t i = 0; i < oracle->n_overlaps;) {
        const struct overlap *overlap = &oracle->overlaps[i];
        if (overlap->due_us > oracle->world->now_us) {
            next_us = overlap->due_us < next_us ? overlap->due_us : next_us;
            i++;
            continue;
        }
        if (oracle_is_believed(oracle, overlap->key, overlap->fence_a) &&
            oracle_is_believed(oracle, overlap->key, overlap->fence_b)) {
            world_judge(oracle->world,
                        "exclusion: the holders of fences %" PRId64 " and %" PRId64
                        " believe for longer than the trouble explains",
                        overlap->fence_a, overlap->fence_b);
        }
        oracle->overlaps[i] = oracle->overlaps[--oracle->n_overlaps];
    }
    if (next_us != INT64_MAX) {
        world_at(oracle->world, &oracle->overlap_task, next_us);
    }
}

/* Whether both share the key, as readers or up to a limit. */
static bool oracle_is_of_one_kind(const struct tenure *a, const struct tenure *b)
{
    return a->limit != 0 && b->limit != 0 && (a->limit == FOREVER) == (b->limit == FOREVER);
}

/* Whether the later one of the two was right to get in: its limit had room for it. */
static bool oracle_may_be_beside(const struct oracle *oracle, const struct tenure *a,
                                 const struct tenure *b)
{
    const struct tenure *later = a->fence > b->fence ? a : b;
    int64_t n_before = 0;
    for (size_t i = 0; i < oracle->n_tenures && later->limit != FOREVER; i++) {
        const struct tenure *other = &oracle->tenures[i];
        if (other->key == later->key && other->fence < later->fence &&
            oracle_is_of_one_kind(later, other) && tenure_is_believed(other)) {
            n_before += other->n_permits;
        }
    }
    return oracle_is_of_one_kind(a, b) &&
           (later->limit == FOREVER || n_before + later->n_permits <= later->limit);
}

/* Somebody begins to believe. */
static void oracle_judge_exclusion(struct oracle *oracle, const struct tenure *tenure)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *other = &oracle->tenures[i];
        if (other == tenure || other->key != tenure->key || !tenure_is_believed(other)) {
            continue;
        }
        if (oracle_may_be_beside(oracle, tenure, other)) {
            continue;
        }
        int64_t until_us = oracle_explained_until_us(oracle, tenure, other);
        if (until_us > oracle->world->now_us && !oracle_is_strict(oracle)) {
            if (!oracle_is_of_one_kind(tenure, other)) { /* else there is a third */
                oracle_note_overlap(oracle, tenure->key, other->fence, tenure->fence, until_us);
            }
        } else {
            world_judge(oracle->world,
                        "exclusion: %s is believed by two, with fences %" PRId64 " and %" PRId64,
                        client_key_name(tenure->key), other->fence, tenure->fence);
        }
    }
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
    *tenure =
        (struct tenure){.key = key, .is_read = true, .fence = -(int64_t)++oracle->n_strangers};
    oracle_judge_exclusion(oracle, tenure);
}

void oracle_stranger_ends(struct oracle *oracle, int key)
{
    oracle_believes_no_more(oracle, 0, key, -(int64_t)oracle->n_strangers);
}

void oracle_ran_out(struct oracle *oracle, const char *key, size_t key_len)
{
    if (key_len != 1 || oracle_is_excused(oracle) || oracle_is_in_doubt(oracle, oracle_key(key)) ||
        oracle_has_moved(oracle, oracle_key(key))) {
        return;
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        bool is_forgotten = tenure->host == NULL && plan_is_forgetful(&oracle->world->plan);
        if (tenure->key == oracle_key(key) && tenure_is_believed(tenure) && !is_forgotten) {
            world_judge(oracle->world,
                        "expiry: %.1s runs out in Redis while the holder of fence %" PRId64
                        " believes",
                        key, tenure->fence);
        }
    }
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
            oracle->asks[i] = oracle->asks[--oracle->n_asks];
        } else {
            i++;
        }
    }
}

/* For how long the lease has been over, for a daemon that hears of it late. */
static int64_t oracle_over_since_ms(const struct oracle *oracle, const struct tenure *tenure)
{
    const struct standing *standing = &oracle->standings[tenure->host->idx][tenure->key];
    int64_t ttl_ms =
        standing->ttl_ms < standing->short_ttl_ms ? standing->ttl_ms : standing->short_ttl_ms;
    int64_t over_ms = host_now_ms(tenure->host) - standing->sent_at_ms - ttl_ms;
    return over_ms > 0 ? over_ms : 0;
}

void oracle_note_loss(struct oracle *oracle, const struct tenure *tenure)
{
    const struct plan *plan = &oracle->world->plan;
    int64_t rest_ms = plan->rest_after_loss_ms, now_us = oracle->world->now_us;
    int64_t until_us = now_us + rest_ms * 1010 + plan->ttl_ms_max * 2000;
    int key = tenure->key;
    if (rest_ms == 0 || tenure->limit != 0 || tenure->host == NULL) {
        return;
    }
    /* clocks may differ by a hundredth, also in when the lease was over */
    int64_t from_us = now_us + rest_ms * 990 - oracle_over_since_ms(oracle, tenure) * 1010 -
                      plan->ttl_ms_max * 10;
    if (oracle->rests_at_least_us[key] < from_us && !oracle_has_moved(oracle, key)) {
        oracle->rests_at_least_us[key] = from_us;
        oracle->rests_by[key] = tenure->host;
        oracle->rests_by_instance[key] = tenure->instance;
    }
    if (oracle->rests_until_us[key] < until_us) {
        oracle->rests_until_us[key] = until_us;
    }
}

void oracle_note_left(struct oracle *oracle, const struct host *host, int key)
{
    const struct plan *plan = &oracle->world->plan;
    oracle_note_kept(oracle, host, key, plan->ttl_ms_max * 2000 + plan->rest_after_loss_ms * 1010);
}

void oracle_peer_gone(struct oracle *oracle, uint64_t session_id)
{
    oracle->peers[session_id].is_gone = true;
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->session_id == session_id && tenure->host != NULL) {
            if (!tenure->is_given_back) {
                oracle_note_loss(oracle, tenure);
            }
            tenure->is_given_back = true;
            oracle_touch(oracle, tenure->key);
            oracle_note_kept(oracle, tenure->host, tenure->key, ORPHAN_US);
        }
    }
    oracle_drop_asks(oracle, NULL, session_id);
    oracle_sweep(oracle);
}

void oracle_host_gone(struct oracle *oracle, const struct host *host)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host == host && !tenure->is_given_back &&
            !oracle->peers[tenure->session_id].is_durable) { /* it is left to run out */
            oracle_note_left(oracle, host, tenure->key);
            if (!tenure->is_lost) {
                oracle_note_loss(oracle, tenure);
            }
        }
    }
    oracle_forget_rests(oracle, /* is_in_doubt= */ true);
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

/* --- progress, and the end -------------------------------------------------------------------- */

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
    /* The lease of a dead holder expires; then all waiting clients take their turns. */
    return reconnect_ms + offers_ms + ttl_ms * 3 + plan->linger_ms +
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

void oracle_judge_rest(struct oracle *oracle)
{
    struct world *world = oracle->world;
    sim_server_settle(world->server);
    const struct model_data *data = redis_model_data(world->server->model);
    for (size_t i = 0; i < data->n_entries; i++) {
        const struct model_entry *entry = &data->entries[i];
        bool is_own = oracle_begins(entry, KEY_NAMES_FENCES) ||
                      oracle_begins(entry, KEY_NAMES_HISTORY) ||
                      oracle_begins(entry, KEY_NAMES_HOSTS);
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
