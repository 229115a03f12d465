/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks the requests that name a lock by its id. The state of the lock follows from its asks and
 * tenures, and decides which answer is due at once.
 *
 * All other checks see such a lock as plain requests for its keys. A repeated claim continues its
 * first ask, so it must keep its place and its deadline. An unlock or a refresh becomes one ask for
 * each key.
 */

#include "tests/sim/oracle/oracle_state.h"

#include <inttypes.h>
#include <string.h>

/* The grants of a lock that its daemon has, or might still keep after their loss. */
struct lock_view {
    struct {
        int key;
        int64_t fence;
    } grants[CLIENT_SLOTS]; /* in the order of the keys */
    size_t n_grants;
    bool is_held;    /* all keys are there, and none is lost */
    bool is_closing; /* all keys are there, and the daemon stops */
};

static bool tenure_is_of(const struct tenure *tenure, uint64_t session_id, uint64_t lock_id)
{
    return tenure->host != NULL && tenure->session_id == session_id && tenure->lock_id == lock_id;
}

static struct lock_view oracle_view_lock(const struct oracle *oracle, uint64_t session_id,
                                         uint64_t lock_id)
{
    struct lock_view view = {0};
    size_t n_held = 0, n_closing = 0;
    for (int key = 0; key < oracle->world->plan.n_keys; key++) {
        for (size_t i = 0; i < oracle->n_tenures; i++) {
            const struct tenure *tenure = &oracle->tenures[i];
            if (!tenure_is_of(tenure, session_id, lock_id) || tenure->key != key ||
                tenure->is_given_back || tenure->instance != tenure->host->instance) {
                continue;
            }
            view.grants[view.n_grants].key = key;
            view.grants[view.n_grants++].fence = tenure->fence;
            n_held += !tenure->is_lost;
            n_closing += tenure->may_unlock;
            view.is_held = n_held == tenure->n_keys;
            view.is_closing = n_closing == tenure->n_keys;
        }
    }
    return view;
}

static bool ask_waits_for(const struct ask *ask, const struct ev_request *from)
{
    return ask->kind == EV_CLAIM && ask->session_id == from->session_id &&
           ask->lock_id == from->lock_id;
}

/* The request that waits for this lock; 0: none does. */
static uint64_t oracle_waiting_id(const struct oracle *oracle, const struct ev_request *from)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (ask_waits_for(&oracle->asks[i], from)) {
            return oracle->asks[i].request_id;
        }
    }
    return 0;
}

static bool oracle_is_waiting(const struct oracle *oracle, const struct ev_request *from)
{
    return oracle_waiting_id(oracle, from) != 0;
}

static void oracle_redirect(struct oracle *oracle, const struct ev_request *from, uint64_t id)
{
    for (size_t i = 0; i < oracle->n_asks; i++) {
        if (ask_waits_for(&oracle->asks[i], from)) {
            oracle->asks[i].request_id = id;
        }
    }
}

/* --- endings ---------------------------------------------------------------------------------- */

void oracle_note_ending(struct oracle *oracle, const struct tenure *tenure, enum ending ending)
{
    struct peer_note *peer = &oracle->peers[tenure->session_id];
    if (tenure->lock_id != 0 &&
        oracle_view_lock(oracle, tenure->session_id, tenure->lock_id).is_held) {
        peer->endings[peer->n_endings++ % ENDINGS_KEPT] =
            (struct ending_note){tenure->lock_id, tenure->instance, ending};
    }
}

/* Whether the daemon is right to give this reason for the end of the lock. */
static bool oracle_is_ending(const struct oracle *oracle, const struct host *host, enum ending why)
{
    const struct peer_note *peer = &oracle->peers[oracle->due.session_id];
    for (size_t back = 1; back <= peer->n_endings; back++) {
        if (back > ENDINGS_KEPT) {
            return true; /* the oracle has forgotten */
        }
        const struct ending_note *note = &peer->endings[(peer->n_endings - back) % ENDINGS_KEPT];
        if (note->lock_id == oracle->due.lock_id && note->instance == host->instance) {
            /* After a shutdown, the lock has a second ending without a notice. */
            return why == note->ending || note->ending == ENDING_SHUTDOWN;
        }
    }
    return why == ENDING_NEVER;
}

/* --- requests --------------------------------------------------------------------------------- */

/* Records an unlock or a refresh as one request for each key. */
static void oracle_ask_each(struct oracle *oracle, struct host *host, const struct event *event,
                            const struct lock_view *view)
{
    for (size_t i = 0; i < view->n_grants; i++) {
        struct event part = *event;
        part.from.key = client_key_name(view->grants[i].key);
        part.from.key_len = strlen(part.from.key);
        oracle_asked(oracle, host, &part, &part.from);
    }
}

/* The client will never read a grant of this lock that it has not read yet. */
static void oracle_end_belief(struct oracle *oracle, const struct ev_request *from)
{
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        tenure->is_over |= tenure_is_of(tenure, from->session_id, from->lock_id);
    }
}

/* The daemon releases what is left of the lock, without an answer for each key. */
static void oracle_drop_lock(struct oracle *oracle, struct host *host,
                             const struct ev_request *from, const struct lock_view *view)
{
    struct event unlock = {.kind = EV_UNLOCK, .unlock.from = *from};
    unlock.from.request_id = 0;
    oracle_end_belief(oracle, from);
    oracle_ask_each(oracle, host, &unlock, view);
    oracle_sweep(oracle);
}

/* The client has shown that it never got the grant. */
static void oracle_cancel_cooldowns(struct oracle *oracle, const struct lock_view *view)
{
    for (size_t i = 0; i < view->n_grants; i++) {
        oracle_note_unused(oracle, view->grants[i].key, view->grants[i].fence);
    }
}

static bool oracle_read_claim(struct oracle *oracle, struct host *host,
                              const struct ev_claim *claim, const struct lock_view *view)
{
    const struct ev_request *from = &claim->from;
    if (oracle_is_waiting(oracle, from)) {
        oracle_redirect(oracle, from, from->request_id);
    } else if (view->is_held) {
        oracle->due.reply = DUE_REPEATED;
    } else if (claim->must_exist) {
        oracle->due.reply = DUE_NOT_HELD;
    } else {
        oracle_cancel_cooldowns(oracle, view);
        oracle_drop_lock(oracle, host, from, view);
        return false;
    }
    return true;
}

static void oracle_read_unlock(struct oracle *oracle, struct host *host, const struct event *event,
                               const struct lock_view *view)
{
    const struct ev_request *from = &event->from;
    oracle->due.is_unlock = true;
    if (event->unlock.is_unused) {
        oracle_cancel_cooldowns(oracle, view);
    }
    if (oracle_is_waiting(oracle, from)) {
        oracle->due.reply = DUE_CANCELLED;
    } else if (view->is_held || view->is_closing) {
        oracle->due.reply = view->n_grants > 1 ? DUE_SPLIT : DUE_NOTHING;
        oracle->due.is_closing = view->is_closing;
        oracle_note_ending(oracle,
                           oracle_find_tenure(oracle, from->session_id, view->grants[0].key,
                                              view->grants[0].fence),
                           ENDING_RELEASED);
        oracle_end_belief(oracle, from);
        oracle_ask_each(oracle, host, event, view);
    } else {
        oracle->due.reply = DUE_NOT_HELD;
        oracle_drop_lock(oracle, host, from, view);
    }
}

static void oracle_read_refresh(struct oracle *oracle, struct host *host, const struct event *event,
                                const struct lock_view *view)
{
    if (host->is_stopping) {
        oracle->due.reply = DUE_SHUTTING_DOWN;
    } else if (view->is_held) {
        oracle->due.reply = view->n_grants > 1 ? DUE_SPLIT : DUE_NOTHING;
        oracle_note_ttl(oracle, host, event->refresh.ttl_ms);
        oracle_ask_each(oracle, host, event, view);
    } else {
        oracle->due.reply = DUE_NOT_HELD;
    }
}

bool oracle_read_named(struct oracle *oracle, struct host *host, const struct event *event)
{
    const struct ev_request *from = &event->from;
    struct lock_view view = oracle_view_lock(oracle, from->session_id, from->lock_id);
    oracle->due = (struct due){
        .request_id = from->request_id,
        .session_id = from->session_id,
        .lock_id = from->lock_id,
        .event = event,
        .waiting_id = oracle_waiting_id(oracle, from),
    };
    if (event->kind == EV_CLAIM) {
        return oracle_read_claim(oracle, host, &event->claim, &view);
    }
    if (event->kind == EV_UNLOCK) {
        oracle_read_unlock(oracle, host, event, &view);
    } else {
        oracle_read_refresh(oracle, host, event, &view);
    }
    return true;
}

/* The daemon first ends the grants of a departed holder, which can pass the key on. */
const struct event *oracle_take_back_event(struct oracle *oracle, const struct effect *effect)
{
    const struct due *due = &oracle->due;
    if (effect->kind != FX_GRANTED || due->waiting_id == 0 ||
        effect->reply.request_id != due->waiting_id) {
        return NULL;
    }
    oracle_redirect(oracle, &due->event->from, due->waiting_id);
    return due->event;
}

/* --- answers ---------------------------------------------------------------------------------- */

/* The client forgets its notices when it reads the grant again, so they are due once more. */
static void oracle_repeated(struct oracle *oracle, const struct host *host,
                            const struct fx_reply *reply)
{
    struct due *due = &oracle->due;
    struct lock_view view = oracle_view_lock(oracle, due->session_id, due->lock_id);
    const struct fx_grant only = {.fence = reply->fence, .valid_until_ms = reply->valid_until_ms};
    const struct fx_grant *grants = reply->n_grants > 0 ? reply->grants : &only;
    size_t n_grants = reply->n_grants > 0 ? reply->n_grants : 1;
    for (size_t i = 0; i < view.n_grants; i++) {
        int key = view.grants[i].key;
        if (n_grants != view.n_grants || grants[i].fence != view.grants[i].fence) {
            world_judge(oracle->world, "named: #%" PRIu64 " does not get fence %" PRId64 " again",
                        reply->request_id, view.grants[i].fence);
            return;
        }
        struct tenure *tenure = oracle_find_tenure(oracle, due->session_id, key, grants[i].fence);
        oracle_judge_promise(oracle, host, key, grants[i].valid_until_ms);
        due->warnings[key] = tenure->is_warned;
        tenure->is_wanted = false;
    }
}

static bool oracle_is_not_held(const struct oracle *oracle, const struct host *host,
                               const struct effect *effect)
{
    const struct fx_reply *reply = &effect->reply;
    if (effect->kind == FX_ECHOED) {
        return oracle->due.is_unlock && oracle_is_ending(oracle, host, ENDING_RELEASED);
    }
    if (effect->kind != FX_REFUSED || reply->refusal != REFUSED_NOT_HELD) {
        return false;
    }
    return !(oracle->due.is_unlock && reply->why == ENDING_RELEASED) &&
           oracle_is_ending(oracle, host, reply->why);
}

static bool oracle_is_due(const struct oracle *oracle, const struct host *host,
                          const struct effect *effect)
{
    switch (oracle->due.reply) {
    case DUE_REPEATED:
        return effect->kind == FX_REPEATED;
    case DUE_CANCELLED:
        return effect->kind == FX_CANCELLED && effect->reply.cancelled;
    case DUE_SPLIT:
        return effect->kind == FX_SPLIT && effect->reply.n_grants == CLIENT_SLOTS;
    case DUE_NOT_HELD:
        return oracle_is_not_held(oracle, host, effect);
    case DUE_SHUTTING_DOWN:
        return effect->kind == FX_REFUSED && effect->reply.refusal == REFUSED_SHUTTING_DOWN;
    case DUE_NOTHING:
        break;
    }
    return false;
}

/* The unlock came after the end of a closing lock, so one refusal answers it for all keys. */
static void oracle_refuse_each(struct oracle *oracle)
{
    for (size_t i = 0; i < oracle->n_asks;) {
        const struct ask *ask = &oracle->asks[i];
        if (ask->request_id == oracle->due.request_id) {
            oracle_find_tenure(oracle, ask->session_id, ask->key, ask->fence)->is_unlocked = true;
            oracle->asks[i] = oracle->asks[--oracle->n_asks];
        } else {
            i++;
        }
    }
    oracle_sweep(oracle);
}

static bool oracle_wrote_warning(struct oracle *oracle, const struct host *host,
                                 const struct fx_notice *notice)
{
    struct due *due = &oracle->due;
    int key = oracle_key(notice->key);
    if (notice->session_id != due->session_id || notice->lock_id != due->lock_id ||
        !due->warnings[key]) {
        return false;
    }
    due->warnings[key] = false;
    oracle_judge_promise(oracle, host, key, notice->lost_at_ms);
    return true;
}

bool oracle_wrote_due(struct oracle *oracle, const struct host *host, const struct effect *effect)
{
    struct due *due = &oracle->due;
    if (effect->kind == FX_AT_RISK) {
        return oracle_wrote_warning(oracle, host, &effect->notice);
    }
    if (effect->kind > FX_AT_RISK || effect->reply.request_id != due->request_id) {
        return false;
    }
    if (due->is_closing && effect->kind == FX_REFUSED && effect->reply.key_len == 0) {
        oracle_refuse_each(oracle);
    } else if (due->reply == DUE_NOTHING) {
        return false;
    } else if (!oracle_is_due(oracle, host, effect)) {
        world_judge(oracle->world,
                    "named: #%" PRIu64 " gets an answer that does not fit lock %" PRIu64,
                    due->request_id, due->lock_id);
    } else if (due->reply == DUE_REPEATED) {
        oracle_repeated(oracle, host, &effect->reply);
    }
    due->reply = DUE_NOTHING;
    due->waiting_id = 0;
    return true;
}

void oracle_stepped(struct oracle *oracle, const struct host *host, const struct event *event)
{
    const struct due *due = &oracle->due;
    if (due->reply != DUE_NOTHING) {
        world_judge(oracle->world, "named: #%" PRIu64 " is not answered at once", due->request_id);
    }
    for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
        if (due->warnings[key]) {
            world_judge(oracle->world, "named: #%" PRIu64 " is not told again that %s is at risk",
                        due->request_id, client_key_name(key));
        }
    }
    if (due->is_unlock && (oracle_is_waiting(oracle, &event->from) ||
                           broker_has_lock(host->broker, due->session_id, due->lock_id))) {
        world_judge(oracle->world, "named: the unlock #%" PRIu64 " does not end lock %" PRIu64,
                    due->request_id, due->lock_id);
    }
    if (event->kind == EV_CONSENT) {
        oracle_judge_forbidden(oracle);
    }
    oracle->due = (struct due){0};
}
