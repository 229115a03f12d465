/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Records the requests to the daemons, with what was true at that moment.
 */

#include "daemon/base/record.h"
#include "tests/sim/oracle/oracle_state.h"

#include <assert.h>
#include <string.h>

static bool oracle_is_waited_for(const struct oracle *oracle, const struct host *host, int key)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        if (ask->kind == EV_CLAIM && ask->host == host && ask->key == key) {
            return true;
        }
    }
    return false;
}

/* The last tenure of the request's key and lock that the peer has not given back. */
static struct tenure *oracle_find_held(struct oracle *oracle, const struct ask *ask)
{
    struct tenure *found = NULL;
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host != NULL && tenure->session_id == ask->session_id &&
            tenure->key == ask->key && tenure->lock_id == ask->lock_id && !tenure->is_given_back &&
            (found == NULL || found->fence < tenure->fence)) {
            found = tenure;
        }
    }
    return found;
}

/* Somebody on any host has the key, or waits for it. */
static bool oracle_is_wanted_at_all(const struct oracle *oracle, int key)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (oracle->asks[i].kind == EV_CLAIM && oracle->asks[i].key == key) {
            return true;
        }
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        if (oracle->tenures[i].key == key && !oracle->tenures[i].is_given_back) {
            return true;
        }
    }
    return false;
}

size_t oracle_count_waiting(const struct oracle *oracle, uint64_t session_id)
{
    size_t n_waiting = 0;
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        n_waiting +=
            ask->kind == EV_CLAIM && ask->session_id == session_id && !ask_is_reserved(ask);
    }
    return n_waiting;
}

/* The limits of a connection count the keys of a named session, not its requests. */
static bool oracle_is_over_named_limit(const struct oracle *oracle, const struct ask *ask)
{
    bool is_waited_for[CLIENT_KEYS_MAX] = {false};
    size_t n_keys = 0;
    if (oracle->kept_until_us[ask->host->idx][ask->key] > oracle->world->now_us + ORPHAN_US) {
        return false; /* the session might still have a lost grant whose tenure is over */
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->session_id == ask->session_id && tenure->key == ask->key) {
            return false;
        }
    }
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *other = &oracle->asks[i];
        if (other->kind != EV_CLAIM || other->session_id != ask->session_id) {
            continue;
        }
        if (other->key == ask->key) {
            return false;
        }
        if (!other->is_one_of_two && !ask_is_reserved(other) && !is_waited_for[other->key]) {
            is_waited_for[other->key] = true;
            n_keys++;
        }
    }
    return n_keys >= ask->host->settings.waiting_per_session_max;
}

static void oracle_note_claim(struct oracle *oracle, struct ask *ask, const struct ev_claim *claim)
{
    ask->terms = claim->terms;
    ask->needs_consent = claim->needs_consent;
    ask->user_id = claim->from.user_id;
    ask->was_wanted = oracle_is_wanted_at_all(oracle, ask->key);
    ask->quiet_us = ask->asked_at_us - oracle->touched_at_us[ask->key];
    if (ask->lock_id != 0) {
        ask->is_over_limit = oracle_is_over_named_limit(oracle, ask);
    } else {
        ask->is_over_limit = oracle_count_waiting(oracle, ask->session_id) >=
                             ask->host->settings.waiting_per_session_max;
    }
    oracle->claimed_seq[ask->host->idx][ask->key] = ask->seq;
    oracle_note_cooldown(oracle, ask);
    if (claim->terms.wait_ms == 0) {
        oracle_note_try(oracle, ask);
    }
}

/* Its holder believes in it no more, and the daemon knows. */
static void oracle_note_unlock(struct oracle *oracle, struct ask *ask,
                               const struct ev_unlock *unlock)
{
    struct tenure *tenure = oracle_find_held(oracle, ask);
    ask->was_waited_for = oracle_is_waited_for(oracle, ask->host, ask->key);
    if (tenure == NULL || (unlock->fence != 0 && unlock->fence != tenure->fence)) {
        return;
    }
    ask->fence = tenure->fence;
    ask->accepts_early_reply = tenure->client->is_named && !tenure->is_unrenewed &&
                               !unlock->forbids_early_reply && !unlock->must_confirm;
    ask->is_unused = unlock->is_unused;
    tenure->is_given_back = true;
    oracle_note_given_back(oracle, ask->session_id, ask->key);
    if (ask->request_id == 0) { /* nobody will say so */
        oracle_judge_hold(oracle, tenure, ask->asked_at_ms, ENDING_RELEASED);
        tenure->is_unlocked = true;
        oracle_sweep(oracle);
    }
}

/* A client that asks for a shorter ttl may have it from here on, even if the request is never
 * answered. */
static void oracle_note_refresh(struct oracle *oracle, struct ask *ask,
                                const struct ev_refresh *refresh)
{
    struct tenure *tenure = oracle_find_held(oracle, ask);
    if (tenure == NULL || tenure->is_lost || tenure->host->is_stopping || /* which refuses it */
        (refresh->fence != 0 && refresh->fence != tenure->fence)) {
        return;
    }
    if (refresh->ttl_ms != 0) {
        /* less the margin for clocks */
        int64_t until_ms = ask->asked_at_ms + refresh->ttl_ms - refresh->ttl_ms / 100 - 3;
        tenure->ttl_ms = refresh->ttl_ms;
        tenure->ttl_asked_at_us = ask->asked_at_us;
        tenure->ttl_seq = ask->seq;
        if (tenure->least_until_ms > until_ms) {
            tenure->least_until_ms = until_ms;
        }
    }
    ask->fence = tenure->fence;
    ask->ttl_ms = ask->ttl_ms_max = tenure->ttl_ms;
    if (ask->request_id == 0) { /* nobody will say for how long */
        int64_t until_ms = ask->asked_at_ms + ask->patience_ms + tenure->ttl_ms;
        tenure->silent_seq = ask->seq;
        tenure->silent_until_ms = until_ms;
        tenure->written_until_ms =
            tenure->written_until_ms > until_ms ? tenure->written_until_ms : until_ms;
        tenure->is_socket_full = tenure->is_unrenewed;
    }
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask *other = &oracle->asks[i];
        if (other->kind == EV_REFRESH && other->key == tenure->key &&
            other->fence == tenure->fence) {
            other->ttl_ms = other->ttl_ms < tenure->ttl_ms ? other->ttl_ms : tenure->ttl_ms;
            other->ttl_ms_max =
                other->ttl_ms_max > tenure->ttl_ms ? other->ttl_ms_max : tenure->ttl_ms;
        }
    }
}

void oracle_asked(struct oracle *oracle, struct host *host, const struct event *event,
                  const struct ev_request *from)
{
    struct ask ask = {
        .request_id = from->request_id,
        .session_id = from->session_id,
        .lock_id = from->lock_id,
        .seq = ++oracle->last_seq,
        .kind = event->kind,
        .host = host,
        .key = oracle_key(from->key),
        .asked_at_ms = event->now_ms,
        .asked_at_us = oracle->world->now_us,
        .patience_ms = host->settings.redis_timeout_ms,
    };
    oracle_note_kept(oracle, host, ask.key, ORPHAN_US);
    if (event->kind == EV_CLAIM) {
        oracle_note_claim(oracle, &ask, &event->claim);
    } else if (event->kind == EV_UNLOCK) {
        oracle_note_unlock(oracle, &ask, &event->unlock);
    } else if (event->kind == EV_REFRESH) {
        oracle_note_refresh(oracle, &ask, &event->refresh);
    }
    oracle_touch(oracle, ask.key);
    if (ask.request_id != 0) {
        assert(oracle->n_asks < ORACLE_LIST_MAX);
        oracle->asks[oracle->n_asks++] = ask;
    }
}

/* One request, and a claim for each key. */
static void oracle_asked_for_two(struct oracle *oracle, struct host *host,
                                 const struct event *event)
{
    struct record_input in = {.at = event->from.key, .end = event->from.key + event->from.key_len};
    struct event one = *event;
    for (size_t i = 0; i < event->claim.n_keys; i++) {
        one.from.key = record_read_bytes(&in, &one.from.key_len);
        (void)record_read_int(&in);
        (void)record_read_int(&in);
        oracle_asked(oracle, host, &one, &one.from);
        oracle->asks[oracle->n_asks - 1].is_one_of_two = true;
        oracle->asks[oracle->n_asks - 1].is_over_limit = false; /* they are claimed one by one */
    }
}

void oracle_read(struct oracle *oracle, struct host *host, const struct event *event)
{
    oracle_daemon_of(oracle, host);
    oracle->answer = event->kind == EV_OUTCOME ? event->outcome.answer : 0;
    oracle->answered_lease_id = event->kind == EV_OUTCOME ? event->outcome.lease_id : 0;
    if (event->kind == EV_CONSENT) {
        oracle_read_consent(oracle, &event->consent);
        return;
    }
    if (event_has_request(event) && event->from.lock_id != 0 &&
        oracle_read_named(oracle, host, event)) {
        return;
    }
    switch (event->kind) {
    case EV_CLAIM:
        if (probe_owns(event->claim.from.session_id)) {
            return;
        }
        oracle_note_ttl(oracle, host, event->claim.terms.ttl_ms);
        if (event->claim.n_keys > 0) {
            oracle_asked_for_two(oracle, host, event);
            return;
        }
        oracle_asked(oracle, host, event, &event->claim.from);
        return;
    case EV_UNLOCK:
        if (!probe_owns(event->unlock.from.session_id)) {
            oracle_asked(oracle, host, event, &event->unlock.from);
        }
        return;
    case EV_REFRESH:
        oracle_note_ttl(oracle, host, event->refresh.ttl_ms);
        oracle_asked(oracle, host, event, &event->refresh.from);
        return;
    case EV_CANCEL:
        oracle_asked(oracle, host, event, &event->cancel.from);
        return;
    case EV_INSPECT:
        oracle_asked(oracle, host, event, &event->inspect);
        return;
    case EV_FORCE:
        oracle_asked(oracle, host, event, &event->force.from);
        /* The daemon ends its own lease at once. */
        oracle_except(oracle, oracle_key(event->force.from.key), EXCEPTION_FORCED);
        return;
    case EV_ECHO:
        oracle_asked(oracle, host, event, &event->echo);
        return;
    case EV_SESSION_GONE:
        if (!probe_owns(event->gone.session_id)) {
            oracle_peer_gone(oracle, event->gone.session_id);
        }
        return;
    case EV_RECALLED:
        if (oracle_is_client_key(event->hint.key, event->hint.key_len)) {
            oracle_recalled(oracle, host, oracle_key(event->hint.key));
        }
        return;
    case EV_JOIN:
        oracle_heard_join(oracle, host, event->join.member);
        return;
    case EV_SETTINGS:
        oracle_reloaded(oracle, host);
        return;
    default:
        return;
    }
}
