/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the requests that need the daemon's consent, also during faults:
 *
 *     grant      only after the consent for that very reservation
 *     refusal    follows a forbidding answer at once, and names it; no other refusal names one
 *     cooldown   a lease whose reservation was refused or withdrawn never becomes a cooldown
 *
 * A reserved request has had its turn, so the order of grants is checked at the reservation.
 */

#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <string.h>

/* Whether the ask belongs to that lock. Without an id, any of its keys names the lock. */
static bool ask_is_claim_of(const struct ask *ask, uint64_t session_id, uint64_t lock_id, int key)
{
    return ask->kind == EV_CLAIM && ask->session_id == session_id && ask->lock_id == lock_id &&
           ask->key == key;
}

/* The waiting request for the key; 0: there is none. */
static uint64_t oracle_find_request(const struct oracle *oracle, uint64_t session_id,
                                    uint64_t lock_id, const char *key)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (ask_is_claim_of(&oracle->asks[i], session_id, lock_id, oracle_key(key))) {
            return oracle->asks[i].request_id;
        }
    }
    return 0;
}

static void oracle_reserve(struct oracle *oracle, struct ask *ask, int64_t fence)
{
    const int host = ask->host->idx;
    if (!ask->needs_consent) {
        world_judge(oracle->world, "consent: #%" PRIu64 " needs none, and is reserved",
                    ask->request_id);
    }
    /* The next program of a replaced daemon asks again. */
    if (!ask_is_reserved(ask)) {
        oracle_judge_turn(oracle, ask);
        ask->reserved_at_ms = host_now_ms(ask->host);
    }
    ask->reserved_fence = fence;
    ask->consent = 0;
    memcpy(oracle->reserved_values[host][ask->key], oracle->standings[host][ask->key].value,
           MODEL_VALUE_CAP);
    oracle_touch(oracle, ask->key);
}

void oracle_reserved(struct oracle *oracle, const struct fx_notice *reserved)
{
    uint64_t request_id =
        oracle_find_request(oracle, reserved->session_id, reserved->lock_id, reserved->key);
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (oracle->asks[i].request_id == request_id) {
            oracle_reserve(oracle, &oracle->asks[i], reserved->fence);
        }
    }
}

void oracle_read_consent(struct oracle *oracle, const struct ev_consent *consent)
{
    const struct ev_request *from = &consent->from;
    uint64_t request_id = oracle_find_request(oracle, from->session_id, from->lock_id, from->key);
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask *ask = &oracle->asks[i];
        if (ask->request_id == request_id && ask->reserved_fence == consent->fence) {
            ask->consent = consent->answer;
        }
    }
}

static bool consent_forbids(enum consent consent)
{
    return consent != 0 && consent != CONSENT_GIVEN;
}

void oracle_judge_forbidden(struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (consent_forbids(oracle->asks[i].consent)) {
            world_judge(oracle->world, "consent: #%" PRIu64 " is forbidden, and not refused",
                        oracle->asks[i].request_id);
        }
    }
}

void oracle_judge_consent(struct oracle *oracle, const struct ask *granted)
{
    if (granted->needs_consent && granted->consent != CONSENT_GIVEN) {
        world_judge(oracle->world, "consent: #%" PRIu64 " is granted without it",
                    granted->request_id);
    }
    oracle->reserved_values[granted->host->idx][granted->key][0] = '\0';
}

int64_t ask_consent_wait_ms(const struct ask *ask)
{
    if (!ask_is_reserved(ask)) {
        return 0;
    }
    return ask->reserved_at_ms - ask->asked_at_ms + ask->terms.attempt_timeout_ms;
}

bool oracle_judge_unconsented(struct oracle *oracle, const struct ask *ask,
                              const struct fx_reply *refusal)
{
    enum consent forbidding = consent_forbids(ask->consent) ? ask->consent : 0;
    enum refusal due = forbidding == CONSENT_TOO_LATE ? REFUSED_UNAVAILABLE : REFUSED_HELD;
    if (refusal->consent != forbidding || (forbidding != 0 && refusal->refusal != due)) {
        world_judge(oracle->world, "consent: #%" PRIu64 " is refused for another reason",
                    ask->request_id);
    }
    if (forbidding != 0) {
        oracle->world->tally.n_forbidden_starts++;
        return true;
    }
    /* The answer has taken longer than the request was willing to wait. */
    int64_t waited_ms = host_now_ms(ask->host) - ask->asked_at_ms;
    return ask_is_reserved(ask) && ask->consent == 0 && waited_ms >= ask_consent_wait_ms(ask) &&
           waited_ms >= ask->terms.outage_wait_ms;
}

void oracle_note_unconsented(struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (ask_is_reserved(&oracle->asks[i]) && oracle->asks[i].consent == 0) {
            oracle->unconsented_at_us[oracle->asks[i].key] = oracle->world->now_us;
        }
    }
}

void oracle_judge_unused_leases(struct oracle *oracle)
{
    const struct plan *plan = &oracle->world->plan;
    for (int key = 0; key < plan->n_keys && plan->has_consent; key++) {
        const char *name = client_key_name(key);
        const struct model_entry *entry =
            redis_model_find(oracle->world->server->model, name, strlen(name));
        for (int i = 0; i < plan->n_hosts && entry != NULL && entry_is_resting(entry); i++) {
            const char *value = oracle->reserved_values[i][key];
            if (value[0] != '\0' && strstr(entry->value, value) != NULL) {
                world_judge(oracle->world,
                            "consent: %s has a cooldown, although host %d has not granted it", name,
                            i);
            }
        }
    }
}
