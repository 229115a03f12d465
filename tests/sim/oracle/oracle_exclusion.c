/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks that no two clients believe to hold a key, that no key expires under its holder, and that
 * fencing tokens increase. Each breach needs an exception, and is counted under its name.
 */

#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>

void oracle_count_excuse(struct oracle *oracle, enum breach breach, enum exception exception)
{
    if (exception != EXCEPTION_NONE) {
        TRACE(oracle->world, "oracle: excused: %s", exception_name(exception));
        oracle->excuses.counts[exception][breach]++;
    }
}

const struct excuses *oracle_excuses(const struct oracle *oracle)
{
    return &oracle->excuses;
}

/* --- two holders ------------------------------------------------------------------------------ */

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

static enum exception oracle_pair_exception(const struct oracle *oracle, const struct tenure *a,
                                            const struct tenure *b)
{
    enum exception exception = oracle_tenure_exception(oracle, a);
    return exception != EXCEPTION_NONE ? exception : oracle_tenure_exception(oracle, b);
}

/* Holders of one kind are too many if any of them should have lost its permits. */
static enum exception oracle_overlap_exception(const struct oracle *oracle,
                                               const struct tenure *earlier,
                                               const struct tenure *later)
{
    enum exception exception = oracle_pair_exception(oracle, earlier, later);
    for (size_t i = 0; i < oracle->n_tenures && exception == EXCEPTION_NONE; i++) {
        const struct tenure *third = &oracle->tenures[i];
        if (third->key == later->key && oracle_is_of_one_kind(earlier, later) &&
            tenure_is_believed(third)) {
            exception = oracle_tenure_exception(oracle, third);
        }
    }
    /* Permits that were restored beyond the limit stay with their leases. */
    const struct surplus *surplus = &oracle->surpluses[later->key];
    if (exception == EXCEPTION_NONE && oracle_is_of_one_kind(earlier, later) &&
        later->acquired_at_us < surplus->seen_at_us) {
        exception = surplus->exception;
    }
    return exception;
}

void oracle_judge_exclusion(struct oracle *oracle, const struct tenure *tenure)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *other = &oracle->tenures[i];
        if (other == tenure || other->key != tenure->key || !tenure_is_believed(other) ||
            oracle_may_be_beside(oracle, tenure, other)) {
            continue;
        }
        enum exception exception = oracle_overlap_exception(oracle, other, tenure);
        if (exception == EXCEPTION_NONE) {
            world_judge(oracle->world,
                        "exclusion: %s is believed by two, with fences %" PRId64 " and %" PRId64,
                        client_key_name(tenure->key), other->fence, tenure->fence);
            return;
        }
        oracle_count_excuse(oracle, BREACH_OVERLAP, exception);
        if (oracle_is_of_one_kind(tenure, other) && exception_restores_twice(exception) &&
            oracle_is_excepted(oracle, tenure->key)) {
            oracle->surpluses[tenure->key] = (struct surplus){exception, oracle->world->now_us};
        }
        /* Two holders of one kind can stay when a third one leaves. */
        if (!oracle_is_of_one_kind(tenure, other) && oracle->n_overlaps < ORACLE_LIST_MAX) {
            oracle->overlaps[oracle->n_overlaps++] =
                (struct overlap){tenure->key, other->fence, tenure->fence, oracle->world->now_us};
        }
    }
}

static const struct tenure *oracle_find_believer(const struct oracle *oracle, int key,
                                                 int64_t fence)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->key == key && tenure->fence == fence && tenure_is_believed(tenure)) {
            return tenure;
        }
    }
    return NULL;
}

void oracle_judge_overlaps(struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_overlaps;) {
        const struct overlap *overlap = &oracle->overlaps[i];
        const struct tenure *a = oracle_find_believer(oracle, overlap->key, overlap->fence_a);
        const struct tenure *b = oracle_find_believer(oracle, overlap->key, overlap->fence_b);
        if (a == NULL || b == NULL) {
            oracle->overlaps[i] = oracle->overlaps[--oracle->n_overlaps];
            continue;
        }
        enum exception exception = oracle_pair_exception(oracle, a, b);
        int64_t lasted_us = oracle->world->now_us - overlap->began_at_us;
        if (exception == EXCEPTION_NONE ||
            (exception == EXCEPTION_FAST_CLOCK && lasted_us > oracle_bound_us(oracle))) {
            world_judge(oracle->world,
                        "exclusion: the holders of fences %" PRId64 " and %" PRId64
                        " believe for longer than their exception lasts",
                        overlap->fence_a, overlap->fence_b);
        }
        i++;
    }
}

/* Whether the holders of a semaphore have more permits than its limit allows. */
static bool oracle_is_above_limit(const struct oracle *oracle, int key)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        for (size_t j = 0; j < i; j++) {
            const struct tenure *a = &oracle->tenures[i], *b = &oracle->tenures[j];
            if (a->key == key && b->key == key && tenure_is_believed(a) && tenure_is_believed(b) &&
                oracle_is_of_one_kind(a, b) && !oracle_may_be_beside(oracle, a, b)) {
                return true;
            }
        }
    }
    return false;
}

bool oracle_has_overlap(const struct oracle *oracle, int key)
{
    for (size_t i = 0; i < oracle->n_overlaps; i++) {
        if (oracle->overlaps[i].key == key) {
            return true;
        }
    }
    return oracle_is_above_limit(oracle, key);
}

/* --- expiry ----------------------------------------------------------------------------------- */

void oracle_ran_out(struct oracle *oracle, const char *key, size_t key_len)
{
    if (!oracle_is_client_key(key, key_len) || oracle_is_excepted(oracle, oracle_key(key)) ||
        oracle_is_in_doubt(oracle, oracle_key(key))) {
        return;
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->key == oracle_key(key) && tenure_is_believed(tenure) &&
            oracle_tenure_exception(oracle, tenure) == EXCEPTION_NONE) {
            world_judge(oracle->world,
                        "expiry: %.1s runs out in Redis while the holder of fence %" PRId64
                        " believes",
                        key, tenure->fence);
        }
    }
}

/* --- fencing tokens --------------------------------------------------------------------------- */

/* A daemon that does not know that its lease has ended continues with its block of tokens. */
static enum exception oracle_fence_exception(struct oracle *oracle, const struct ask *granted)
{
    int key = granted->key;
    const struct daemon_note *daemon = oracle_daemon_of(oracle, granted->host);
    const struct lease_note *lease = &daemon->leases[key];
    /* A request for two keys has had the first key and its token since before the exception. */
    if (granted->is_one_of_two && lease->acquired_at_us < lease->displaced_at_us &&
        granted->asked_at_us < lease->displaced_at_us) {
        return lease->displaced_by;
    }
    /* An unknown holder has acquired the key at a former master since this lease began. */
    if (oracle->is_fence_max_unknown[key] && lease->acquired_at_us < oracle->fence_max_at_us[key]) {
        return EXCEPTION_UNKNOWN_HOLDER;
    }
    enum exception exception = oracle_lease_exception(oracle, daemon, key);
    int64_t overtaken_us = oracle->world->now_us - oracle->fence_max_at_us[key];
    if (exception == EXCEPTION_FAST_CLOCK && overtaken_us >= oracle_bound_us(oracle)) {
        return EXCEPTION_NONE;
    }
    return exception;
}

/* If Redis and all daemons lose their state, the tokens continue from the clock
 * (lua/parts/first_fence.lua). So the tokens must not outrun the clock. */
static void oracle_judge_fence_lead(struct oracle *oracle, int64_t fence)
{
    const int64_t year_2020_ms = INT64_C(1577836800000), fences_per_ms = 8192, lead_ms_max = 100;
    int64_t wall_ms = (sim_server_wall_us(oracle->world->server) + oracle->set_back_us) / 1000;
    int64_t lead_ms = fence / fences_per_ms - (wall_ms - year_2020_ms);
    if (lead_ms > lead_ms_max) {
        world_judge(oracle->world, "fences: %" PRId64 " is %" PRId64 " ms ahead of the clock",
                    fence, lead_ms);
    }
}

/* A later grant that excludes an earlier one has the larger fence. */
void oracle_judge_fence(struct oracle *oracle, const struct ask *granted, int64_t fence)
{
    const struct terms *terms = &granted->terms;
    int key = granted->key;
    bool takes_all = terms->permits > 1 && terms->permits == terms->limit;
    bool is_alone = terms->limit == 0 || (takes_all && !oracle->world->plan.has_two_limits);
    int64_t fence_before = is_alone ? oracle->fence_max[key] : oracle->fence_alone_max[key];
    int64_t now_us = oracle->world->now_us;
    if (fence <= 0 || fence >= INT64_C(1) << 53) {
        world_judge(oracle->world, "fences: %" PRId64 " is no fence", fence);
    }
    oracle_judge_fence_lead(oracle, fence);
    struct daemon_note *daemon = oracle_daemon_of(oracle, granted->host);
    oracle_note_granted(oracle, daemon, key);
    for (size_t i = 0; i < oracle->n_fences[key] && i < FENCES_KEPT; i++) {
        if (oracle->fences[key][i] == fence) {
            world_judge(oracle->world, "fences: %s is granted with fence %" PRId64 " twice",
                        client_key_name(key), fence);
        }
    }
    if (fence < fence_before) {
        enum exception exception = oracle_fence_exception(oracle, granted);
        oracle_count_excuse(oracle, BREACH_FALLING_FENCE, exception);
        if (exception == EXCEPTION_NONE) {
            world_judge(oracle->world,
                        "fences: %s is granted with fence %" PRId64 " after one with %" PRId64,
                        client_key_name(key), fence, fence_before);
        }
        /* The order begins anew for the next grants of that lease. */
        oracle->fence_max[key] = oracle->fence_alone_max[key] = 0;
    }
    oracle->fences[key][oracle->n_fences[key]++ % FENCES_KEPT] = fence;
    if (is_alone && fence > oracle->fence_alone_max[key]) {
        oracle->fence_alone_max[key] = fence;
    }
    if (fence > oracle->fence_max[key]) {
        oracle->fence_max[key] = fence;
        oracle->fence_max_at_us[key] = now_us;
        oracle->is_fence_max_unknown[key] =
            oracle_lease_exception(oracle, daemon, key) == EXCEPTION_UNKNOWN_HOLDER;
    }
}
