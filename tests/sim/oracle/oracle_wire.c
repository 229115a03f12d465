/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the answers of the daemons against the requests, the promises, and the contents of Redis
 * at that moment.
 */

#include "daemon/base/alloc.h"
#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/sim_link.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* An attempt that may take no longer may fail where nothing is wrong. */
enum { HASTE_MS = 20 };

/* --- what a daemon writes: grants ------------------------------------------------------------- */

static void oracle_judge_order(struct oracle *oracle, const struct ask *granted)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        /* A reservation is reported at the end of its step, after the grants that share the key. */
        bool might_be_reserved =
            ask_is_reserved(ask) || (ask->needs_consent && ask->terms.limit != 0);
        if (ask->kind == EV_CLAIM && ask->host == granted->host && ask->key == granted->key &&
            !ask->is_one_of_two && !granted->is_one_of_two && !might_be_reserved &&
            ask->seq < granted->seq) {
            world_judge(oracle->world,
                        "order: request #%" PRIu64 " is granted before #%" PRIu64
                        ", which asked for %s earlier",
                        granted->request_id, ask->request_id, client_key_name(ask->key));
        }
    }
}

void oracle_judge_turn(struct oracle *oracle, const struct ask *served)
{
    oracle_judge_order(oracle, served);
    oracle_judge_arrival(oracle, served);
    oracle_judge_turns(oracle, served);
    oracle_judge_recall(oracle, served);
}

#define REVOKED "rlockd:resting " /* the mark of a force_unlock, see lua/parts/value.lua */

static const struct model_entry *oracle_find_entry(const struct oracle *oracle,
                                                   const struct host *host, int key)
{
    const struct sim_server *server = oracle->world->server;
    const char *name = client_key_name(key);
    struct redis_model *model = sim_server_model_of(server, host->idx);
    redis_model_set_clock(model, sim_server_wall_us(server));
    return redis_model_find(model, name, strlen(name));
}

static bool entry_is_revoked(const struct model_entry *entry)
{
    return entry != NULL && strncmp(entry->value, REVOKED, strlen(REVOKED)) == 0;
}

/* The entry, if it has a lease of that daemon. That lease can be revoked. */
static const struct model_entry *entry_of_host(const struct model_entry *entry,
                                               const struct host *host)
{
    const char *instance = entry != NULL ? strstr(entry->value, host->instance_name) : NULL;
    if (instance == NULL) {
        return NULL;
    }
    const char *text = entry->value + (entry_is_revoked(entry) ? strlen(REVOKED) : 0);
    if (strncmp(text, "rlockd:", strlen("rlockd:")) != 0) {
        return entry;
    }
    if (strstr(text, "resting") != NULL) {
        return NULL;
    }
    /* "rlockd:limit VALUE PERMITS END_MS SENT_MS, VALUE ..."; what it has given up may be there for
     * a moment yet. */
    static struct model_entry alone;
    alone = (struct model_entry){.type = entry->type};
    for (; instance != NULL; instance = strstr(instance + 1, host->instance_name)) {
        char value[MODEL_VALUE_CAP];
        int64_t expire_at_ms;
        int r = sscanf(instance - INSTANCE_LEN - 1, "%95s %*d %" SCNd64, value, &expire_at_ms);
        assert(r == 2);
        if (expire_at_ms > alone.expire_at_ms) {
            alone.value_len = strlen(value);
            memcpy(alone.value, value, alone.value_len + 1);
            alone.expire_at_ms = expire_at_ms;
        }
    }
    return &alone;
}

/* The entry of the key in Redis, if it is of that daemon and not revoked. */
const struct model_entry *oracle_has_in_redis(const struct oracle *oracle, const struct host *host,
                                              int key)
{
    const struct model_entry *entry = oracle_find_entry(oracle, host, key);
    return entry_is_revoked(entry) ? NULL : entry_of_host(entry, host);
}

void oracle_judge_promise(struct oracle *oracle, const struct host *host, int key, int64_t until_ms)
{
    const struct sim_server *server = oracle->world->server;
    if (oracle_is_excepted(oracle, key) || oracle_is_in_doubt(oracle, key) ||
        oracle_lease_exception(oracle, oracle->current[host->idx], key) != EXCEPTION_NONE) {
        return;
    }
    const struct model_entry *entry = entry_of_host(oracle_find_entry(oracle, host, key), host);
    if (entry == NULL) {
        world_judge(oracle->world, "expiry: host %d promises %s, which it has not got in Redis",
                    host->idx, client_key_name(key));
    } else if (entry->expire_at_ms != -1 && clock_when_us(&host->clock, until_ms) >
                                                clock_when_us(&server->wall, entry->expire_at_ms)) {
        world_judge(oracle->world, "expiry: host %d promises %s for longer than Redis keeps it",
                    host->idx, client_key_name(key));
    } else if (oracle_may_be_cut(oracle, host, key, until_ms - host_now_ms(host))) {
        world_judge(oracle->world,
                    "expiry: host %d promises %s for longer than a renewal may leave it", host->idx,
                    client_key_name(key));
    }
}

/* A grant is good for the ttl that was asked for, of which less than 60% have passed; and for no
 * more, even if the lease was another's before and stands for longer. */
static void oracle_judge_granted_time(struct oracle *oracle, const struct ask *ask,
                                      const struct fx_reply *reply)
{
    int64_t now_ms = host_now_ms(ask->host);
    int64_t left_ms = reply->valid_until_ms - now_ms, ttl_ms = ask->terms.ttl_ms;
    if (left_ms < ttl_ms * 39 / 100 - 4 ||
        now_ms >= oracle_risk_at_ms(oracle, ask->host, ask->key)) {
        world_judge(oracle->world,
                    "risk: %s is granted for %" PRId64 " ms when its lease is valid for %" PRId64
                    " ms only",
                    client_key_name(ask->key), ttl_ms, left_ms);
    }
    if (left_ms > ttl_ms || reply->ttl_ms != ttl_ms) {
        world_judge(oracle->world,
                    "expiry: %s is granted for %" PRId64 " ms, and was asked for %" PRId64,
                    client_key_name(ask->key), left_ms, ttl_ms);
    }
}

static void oracle_granted(struct oracle *oracle, const struct ask *ask,
                           const struct fx_reply *reply)
{
    struct host *host = ask->host;
    int64_t now_ms = host_now_ms(host);
    oracle_judge_consent(oracle, ask);
    oracle_judge_resting(oracle, ask);
    oracle_note_job_grant(oracle, ask, reply);
    if (!ask_is_reserved(ask)) {
        oracle_judge_turn(oracle, ask);
    }
    oracle_judge_fence(oracle, ask, reply->fence);
    oracle_judge_promise(oracle, host, ask->key, reply->valid_until_ms);
    oracle_judge_granted_time(oracle, ask, reply);
    /* A request for two keys can have had this key on a lease before the daemon's latest one. */
    int64_t acquired_at_us = oracle->current[host->idx]->leases[ask->key].acquired_at_us;
    if (ask->is_one_of_two) {
        acquired_at_us = oracle_earlier(acquired_at_us, ask->asked_at_us);
    }
    assert(oracle->n_tenures < ORACLE_LIST_MAX);
    oracle->tenures[oracle->n_tenures++] = (struct tenure){
        .host = host,
        .daemon = oracle->current[host->idx],
        .acquired_at_us = acquired_at_us,
        .client = oracle->peers[ask->session_id].client,
        .session_id = ask->session_id,
        .instance = host->instance,
        .lock_id = ask->lock_id,
        .n_keys = ask->is_one_of_two ? 2 : 1,
        .user_id = ask->user_id,
        .key = ask->key,
        .fence = reply->fence,
        .granted_at_ms = now_ms,
        .written_until_ms = reply->valid_until_ms,
        .least_until_ms = reply->valid_until_ms,
        .ttl_ms = ask->terms.ttl_ms,
        .ttl_asked_at_us = oracle->world->now_us,
        .max_hold_ms = ask->terms.max_hold_ms,
        .limit = ask->terms.limit,
        .n_permits = ask->terms.permits > 0 ? ask->terms.permits : 1,
        .is_unrenewed = !ask->terms.auto_refresh,
        .tells_wanted = ask->terms.tells_wanted,
        .cooldown_end_ms = ask_cooldown_end_ms(ask),
    };
}

static void oracle_granted_one_of_two(struct oracle *oracle, const struct ask *ask,
                                      const struct fx_reply *reply)
{
    for (size_t i = 0; i < reply->n_grants; i++) {
        const struct fx_grant *grant = &reply->grants[i];
        if (oracle_key(grant->key) == ask->key) {
            struct fx_reply one = *reply;
            one.fence = grant->fence;
            one.ttl_ms = grant->ttl_ms;
            one.valid_until_ms = grant->valid_until_ms;
            oracle_granted(oracle, ask, &one);
        }
    }
}

static void oracle_unlocked(struct oracle *oracle, const struct ask *ask,
                            const struct fx_reply *reply)
{
    struct tenure *tenure = oracle_find_tenure(oracle, ask->session_id, ask->key, reply->fence);
    if (tenure == NULL || tenure->is_unlocked) {
        world_judge(oracle->world,
                    "answers: #%" PRIu64 " is told that it unlocked what it did not hold",
                    ask->request_id);
        return;
    }
    oracle_judge_hold(oracle, tenure, ask->asked_at_ms, ENDING_RELEASED);
    tenure->is_unlocked = true;
    oracle_judge_release(oracle, ask);
    oracle_sweep(oracle);
}

/* --- what a daemon writes: answers ------------------------------------------------------------ */

static bool ask_fits(const struct ask *ask, enum effect_kind kind)
{
    switch (ask->kind) {
    case EV_CLAIM:
        return kind == FX_GRANTED || kind == FX_REFUSED;
    case EV_UNLOCK:
        return kind == FX_UNLOCKED || kind == FX_REFUSED;
    case EV_REFRESH:
        return kind == FX_REFRESHED || kind == FX_REFUSED;
    case EV_CANCEL:
        return kind == FX_CANCELLED;
    case EV_INSPECT:
        return kind == FX_INSPECTED || kind == FX_REFUSED;
    case EV_FORCE:
        return kind == FX_FORCED || kind == FX_REFUSED;
    default:
        return kind == FX_ECHOED;
    }
}

/* A claim of a named session also waits for Redis to answer the first attempt for each key. There
 * is no such attempt while a client of its host has the key. */
static int64_t oracle_longest_wait_ms(const struct oracle *oracle, const struct ask *ask)
{
    const struct terms *terms = &ask->terms;
    int64_t longest_ms = oracle_later(terms->wait_ms, terms->attempt_timeout_ms);
    if (ask->lock_id == 0) {
        return terms->wait_ms;
    }
    if (ask->is_one_of_two) {
        return longest_ms + terms->attempt_timeout_ms;
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        if (tenure->host == ask->host && tenure->instance == ask->host->instance &&
            tenure->key == ask->key && !tenure->is_lost && !tenure->is_given_back &&
            tenure->granted_at_ms < ask->asked_at_ms + terms->wait_ms) {
            return terms->wait_ms;
        }
    }
    return longest_ms;
}

static void oracle_judge_waited(struct oracle *oracle, const struct ask *ask, enum effect_kind kind,
                                const struct fx_reply *reply)
{
    int64_t waited_ms = host_now_ms(ask->host) - ask->asked_at_ms;
    bool has_paused = oracle_has_paused(oracle, ask->host, ask->asked_at_ms);
    const struct terms *terms = &ask->terms;
    if (kind == FX_REFUSED && reply->refusal == REFUSED_TIMEOUT && waited_ms < terms->wait_ms) {
        world_judge(oracle->world, "answers: #%" PRIu64 " timed out before its time",
                    ask->request_id);
    }
    if (ask->kind == EV_CLAIM && terms->wait_ms > 0 && !has_paused &&
        waited_ms > oracle_longest_wait_ms(oracle, ask) + GRACE_MS &&
        waited_ms > ask_consent_wait_ms(ask) + GRACE_MS) {
        world_judge(oracle->world, "answers: #%" PRIu64 " waited longer than it was willing to",
                    ask->request_id);
    }
    if ((ask->kind == EV_UNLOCK || ask->kind == EV_REFRESH) && !has_paused &&
        waited_ms > ask->patience_ms + GRACE_MS) {
        world_judge(oracle->world, "answers: #%" PRIu64 " waited longer than Redis may take",
                    ask->request_id);
    }
}

/* How many claims and grants there are of a peer, or of a user on the host, at the most. */
static size_t oracle_count_claims(const struct oracle *oracle, const struct ask *ask, bool of_user)
{
    size_t n_claims = 0;
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *other = &oracle->asks[i];
        bool is_same = of_user ? other->host == ask->host && other->user_id == ask->user_id
                               : other->session_id == ask->session_id;
        n_claims += other->kind == EV_CLAIM && is_same;
    }
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        const struct tenure *tenure = &oracle->tenures[i];
        n_claims += of_user ? tenure->host == ask->host && tenure->user_id == ask->user_id
                            : tenure->session_id == ask->session_id;
    }
    return n_claims;
}

/* Clients that were told of a loss, and may not have read it, count as well. */
static bool oracle_is_any_kept(const struct oracle *oracle, const struct host *host)
{
    for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
        if (oracle->kept_until_us[host->idx][key] > oracle->world->now_us + ORPHAN_US) {
            return true;
        }
    }
    return false;
}

static void oracle_judge_limits(struct oracle *oracle, const struct ask *ask, enum refusal refusal)
{
    const struct broker_settings *settings = &ask->host->settings;
    bool is_reached =
        oracle_count_waiting(oracle, ask->session_id) >= settings->waiting_per_session_max ||
        oracle_count_claims(oracle, ask, false) >= settings->held_per_session_max ||
        oracle_count_claims(oracle, ask, true) >= settings->locks_per_user_max ||
        oracle_is_any_kept(oracle, ask->host);
    bool was_let_in = refusal != REFUSED_LIMIT && refusal != REFUSED_ALREADY_HELD &&
                      refusal != REFUSED_SHUTTING_DOWN;
    if (refusal == REFUSED_LIMIT ? !is_reached : ask->is_over_limit && was_let_in) {
        world_judge(oracle->world, "limits: #%" PRIu64 " is %s, against the limits",
                    ask->request_id, was_let_in ? "let in" : "kept out");
    }
}

static void oracle_claim_refused(struct oracle *oracle, const struct ask *ask,
                                 const struct fx_reply *reply)
{
    const struct terms *terms = &ask->terms;
    int64_t waited_ms = host_now_ms(ask->host) - ask->asked_at_ms;
    oracle_judge_limits(oracle, ask, reply->refusal);
    if (reply->refusal == REFUSED_ALREADY_HELD) { /* no client asks for what it has */
        world_judge(oracle->world, "answers: #%" PRIu64 " is told that it holds %s already",
                    ask->request_id, client_key_name(ask->key));
    }
    if (reply->refusal == REFUSED_HELD && terms->wait_ms == 0) {
        oracle_judge_try(oracle, ask);
        if (oracle_key(reply->key) == ask->key) { /* a request for two keys has two asks */
            oracle_judge_try_time(oracle, ask);
        }
    } else if (reply->refusal == REFUSED_HELD && oracle_is_well_since(oracle, ask->asked_at_us) &&
               waited_ms < terms->retry_max * terms->retry_interval_ms) {
        world_judge(oracle->world,
                    "answers: #%" PRIu64 " is told after %" PRId64
                    " ms that its attempts are used up",
                    ask->request_id, waited_ms);
    }
}

/* A client is told that no answer came in time only after it has waited: as long as Redis may take,
 * or as long as the key can have been there. Without a link, that is said of the last attempt to
 * connect. */
static void oracle_judge_silence(struct oracle *oracle, const struct ask *ask, const char *error)
{
    const struct plan *plan = &oracle->world->plan;
    int64_t waited_ms = host_now_ms(ask->host) - ask->asked_at_ms;
    if (error != NULL && strcmp(error, "no answer from Redis in time") == 0 &&
        host_is_linked(ask->host) && waited_ms < ask->patience_ms && waited_ms < plan->ttl_ms_min &&
        !plan_has_fault(plan, FAULT_SETTINGS_CHANGED)) {
        world_judge(oracle->world,
                    "answers: #%" PRIu64 " is told after %" PRId64
                    " ms that no answer came in time",
                    ask->request_id, waited_ms);
    }
}

/* A refusal to unlock or refresh must not be said to who holds it. */
static void oracle_unlock_refused(struct oracle *oracle, const struct ask *ask,
                                  const struct fx_reply *reply)
{
    struct tenure *tenure =
        ask->fence != 0 ? oracle_find_tenure(oracle, ask->session_id, ask->key, ask->fence) : NULL;
    oracle_judge_silence(oracle, ask, reply->last_error);
    if (tenure == NULL) {
        return;
    }
    if (reply->refusal == REFUSED_NOT_HELD && reply->why == ENDING_NEVER && !tenure->is_lost) {
        world_judge(oracle->world, "answers: #%" PRIu64 " is told that it never held what it holds",
                    ask->request_id);
    }
    if (ask->kind == EV_REFRESH) {
        tenure->is_socket_full = tenure->is_unrenewed;
    }
    if (ask->kind == EV_UNLOCK && reply->refusal != REFUSED_SHUTTING_DOWN) {
        tenure->is_unlocked = true; /* given up all the same */
        oracle_sweep(oracle);
    }
}

/* An attempt may be given less time than it takes. It is made for all clients that wait on that
 * host, with the details of the first, which may have gone since. A request for two keys may be
 * refused for either. */
bool oracle_is_hasty(const struct oracle *oracle, const struct ask *refused)
{
    int64_t until_us = oracle->hasty_at_us[refused->host->idx][refused->key] + HASTE_MS * 1000;
    bool is_hasty = until_us >= refused->asked_at_us || refused->is_one_of_two;
    for (size_t i = 0; i < oracle->n_asks; i++) {
        const struct ask *ask = &oracle->asks[i];
        is_hasty |= ask->kind == EV_CLAIM && ask->host == refused->host &&
                    ask->key == refused->key && ask->terms.attempt_timeout_ms < HASTE_MS;
    }
    return refused->kind == EV_CLAIM && is_hasty;
}

static void oracle_refused(struct oracle *oracle, const struct ask *ask,
                           const struct fx_reply *reply)
{
    if (reply->refusal == REFUSED_UNAVAILABLE && !oracle_is_hasty(oracle, ask) &&
        oracle_is_well_since(oracle, ask->asked_at_us)) {
        world_judge(oracle->world,
                    "answers: #%" PRIu64 " is told that Redis is not there, and it is",
                    ask->request_id);
    }
    if (ask->kind == EV_CLAIM) {
        oracle_claim_refused(oracle, ask, reply);
    } else if (ask->kind == EV_UNLOCK || ask->kind == EV_REFRESH) {
        oracle_unlock_refused(oracle, ask, reply);
    }
}

/* It was renewed since it asked, for what it asked. Where a renewal for less may be executed still,
 * it is told so much less. */
static void oracle_refreshed(struct oracle *oracle, const struct ask *ask,
                             const struct fx_reply *reply)
{
    struct tenure *tenure = oracle_find_tenure(oracle, ask->session_id, ask->key, reply->fence);
    int64_t least_ms = ask->asked_at_ms + ask->ttl_ms - ask->ttl_ms / 100 - 3;
    int64_t most_ms = host_now_ms(ask->host) + ask->ttl_ms_max;
    oracle_judge_promise(oracle, ask->host, ask->key, reply->valid_until_ms);
    if (ask->fence != reply->fence || reply->valid_until_ms > most_ms ||
        (reply->valid_until_ms < least_ms &&
         !oracle_may_be_cut(oracle, ask->host, ask->key, ask->ttl_ms))) {
        world_judge(oracle->world,
                    "expiry: the refresh #%" PRIu64 " of %" PRId64 " to %" PRId64
                    " ms gives %" PRId64 " ms",
                    ask->request_id, ask->asked_at_ms, ask->ttl_ms,
                    reply->valid_until_ms - ask->asked_at_ms);
    }
    if (tenure != NULL) {
        /* Less may have been asked for since, which is under way. */
        bool is_last = ask->seq >= tenure->ttl_seq;
        /* The answer to who asked for little may come when that is over; its end follows. */
        int64_t now_ms = host_now_ms(ask->host);
        tenure->written_until_ms = reply->valid_until_ms > now_ms ? reply->valid_until_ms : now_ms;
        if (tenure->silent_seq > ask->seq && tenure->silent_until_ms > reply->valid_until_ms) {
            tenure->written_until_ms = tenure->silent_until_ms;
        }
        if (is_last || tenure->least_until_ms > reply->valid_until_ms) {
            tenure->least_until_ms = reply->valid_until_ms;
        }
    }
}

/* Until now, attempts for the key may have had as little time as it gave them. */
void oracle_note_haste(struct oracle *oracle, const struct ask *ask)
{
    if (ask->kind == EV_CLAIM && ask->terms.attempt_timeout_ms < HASTE_MS) {
        oracle->hasty_at_us[ask->host->idx][ask->key] = oracle->world->now_us;
    }
}

/* The claim for the other key is answered with this one. */
static void oracle_answer_other(struct oracle *oracle, struct host *host, uint64_t request_id,
                                const struct fx_reply *reply)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        struct ask ask = oracle->asks[i];
        if (ask.request_id == request_id && ask.is_one_of_two) {
            oracle->asks[i] = oracle->asks[--oracle->n_asks];
            oracle_note_haste(oracle, &ask);
            if (reply->n_grants > 0) {
                oracle_granted_one_of_two(oracle, &ask, reply);
            }
            oracle_touch(oracle, ask.key);
            oracle_note_kept(oracle, host, ask.key, ORPHAN_US);
            return;
        }
    }
}

/* An unlock or a refresh by id has one ask and one answer for each key of its lock. */
static bool ask_is_answered_by(const struct ask *ask, const struct fx_reply *reply)
{
    if (ask->request_id != reply->request_id) {
        return false;
    }
    if (ask->lock_id == 0 || ask->kind == EV_CLAIM) {
        return true;
    }
    return reply->key_len > 0 && oracle_key(reply->key) == ask->key;
}

static void oracle_answered(struct oracle *oracle, struct host *host, enum effect_kind kind,
                            const struct fx_reply *reply)
{
    struct ask ask = {0};
    if (!oracle_is_peer(oracle, reply->session_id)) {
        world_judge(oracle->world, "answers: there is no peer %" PRIu64, reply->session_id);
        return;
    }
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (ask_is_answered_by(&oracle->asks[i], reply)) {
            ask = oracle->asks[i];
            oracle->asks[i] = oracle->asks[--oracle->n_asks];
            break;
        }
    }
    if (ask.request_id == 0) {
        if (!oracle->peers[reply->session_id].is_gone) {
            world_judge(oracle->world, "answers: #%" PRIu64 " is answered twice",
                        reply->request_id);
        }
        return;
    }
    if (!ask_fits(&ask, kind) || ask.host != host || ask.session_id != reply->session_id) {
        world_judge(oracle->world, "answers: #%" PRIu64 " gets an answer to another question",
                    reply->request_id);
        return;
    }
    oracle_note_haste(oracle, &ask);
    oracle_judge_waited(oracle, &ask, kind, reply);
    bool lacks_consent = kind == FX_REFUSED && oracle_judge_unconsented(oracle, &ask, reply);
    if (ask.terms.outage_wait_ms != 0 && !lacks_consent) {
        oracle_judge_job_answer(oracle, &ask, kind == FX_REFUSED ? reply->refusal : 0);
    }
    if (kind == FX_GRANTED) {
        oracle_judge_limits(oracle, &ask, 0);
        if (ask.is_one_of_two) {
            oracle_granted_one_of_two(oracle, &ask, reply);
        } else {
            oracle_granted(oracle, &ask, reply);
        }
    } else if (kind == FX_UNLOCKED && ask.is_unused && reply->resting_ms > 0) {
        world_judge(oracle->world, "rest: an unused grant of %s leaves a cooldown",
                    client_key_name(ask.key));
    } else if (kind == FX_UNLOCKED) {
        oracle_unlocked(oracle, &ask, reply);
    } else if (kind == FX_FORCED) {
        oracle_except(oracle, ask.key, EXCEPTION_FORCED);
    } else if (kind == FX_REFUSED && !lacks_consent) {
        oracle_refused(oracle, &ask, reply);
    } else if (kind == FX_REFRESHED) {
        oracle_refreshed(oracle, &ask, reply);
    }
    if (ask.is_one_of_two) {
        oracle_answer_other(oracle, host, reply->request_id, reply);
    }
    oracle_touch(oracle, ask.key);
    oracle_note_kept(oracle, host, ask.key, ORPHAN_US); /* it was wanted until now */
}

void oracle_wrote(struct oracle *oracle, struct host *host, const struct effect *effect)
{
    if (effect->kind == FX_GRANTED && !probe_owns(effect->reply.session_id) &&
        oracle->peers[effect->reply.session_id].is_gone) {
        world_judge(oracle->world, "sessions: peer %" PRIu64 " has gone, and is granted a lock",
                    effect->reply.session_id);
    }
    if (oracle_wrote_due(oracle, host, effect)) {
        return;
    }
    if (effect->kind >= FX_AT_RISK) {
        if (!probe_owns(effect->notice.session_id)) {
            oracle_noticed(oracle, host, effect->kind, &effect->notice);
        }
    } else if (probe_owns(effect->reply.session_id)) {
        probes_read(&oracle->probes, host, effect);
    } else {
        const struct event *event = oracle_take_back_event(oracle, effect);
        oracle_answered(oracle, host, effect->kind, &effect->reply);
        if (event != NULL) {
            (void)oracle_read_named(oracle, host, event);
        }
    }
}
