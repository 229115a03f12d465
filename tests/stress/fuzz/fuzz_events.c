/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Fuzzes the broker with any sequence of events, and checks its invariants after each.
 *
 * Three bytes make an event: its kind, its peer, its details. The world around the broker keeps to
 * the rules of event.h: time goes forward, and each command is answered at most once. Beside the
 * invariants it is checked that a key has no more grants at once than its limit allows, that fences
 * grow, and that each request has one answer. At the end Redis answers and all holders unlock; then
 * no request may be left without an answer, and no state may be left over.
 *
 * Some requests need consent, and must not be granted without it. The answers arrive at any time,
 * also twice, and after their reservation has ended.
 *
 * If the input begins with NAMED_MARK, one more peer makes half of the requests. It has a named
 * session with three lock ids, which it repeats and reuses at will. Each id counts as a holder.
 */

#include "daemon/base/alloc.h"
#include "daemon/base/buf.h"
#include "daemon/base/record.h"
#include "daemon/base/stats.h"
#include "daemon/base/user.h"
#include "daemon/core/broker.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

enum {
    N_PEERS = 5,
    N_LOCK_IDS = 3,
    N_HOLDERS = N_PEERS + N_LOCK_IDS,
    NAMED_MARK = 'N',
    N_KEYS = 3,
    N_OPS = 64,
    N_OPS_MAX = 8192,
    N_FORCES = 2048, /* more than there are events */
    N_REQUESTS = 8192,
    N_ROUNDS = 400
};

struct world {
    struct user_set users;
    struct stats stats;
    struct broker_settings settings;
    struct broker *broker;
    int64_t now_ms;
    uint64_t session_ids[N_HOLDERS], last_session_id;
    struct world_op {
        struct fx_command command;
        enum effect_kind kind;
        int64_t sent_at_ms;
        int key;
    } ops[N_OPS_MAX]; /* op_id 0: free; those from N_OPS on are only answered in the end */
    int n_ops;        /* places that have been used */
    struct fx_query forces[N_FORCES]; /* are only answered in the end */
    int n_forces;
    uint64_t last_request_id;
    uint64_t asked_by[N_REQUESTS]; /* session_id; 0: it was not asked, or its peer has gone */
    uint8_t n_answers[N_REQUESTS];
    uint8_t n_more_answers[N_REQUESTS]; /* for the further keys of its lock */
    uint8_t holders[N_REQUESTS];        /* who has asked */
    uint64_t claim_ids[N_HOLDERS];      /* the request that a named claim will answer, or has */
    int64_t limits[N_REQUESTS];         /* of the claim */
    int64_t n_permits[N_REQUESTS];
    bool needs_consent[N_REQUESTS];
    struct ev_consent reservations[N_KEYS][N_HOLDERS]; /* the last one; fence 0: none */
    int64_t n_held[N_KEYS][N_HOLDERS];                 /* permits */
    int64_t last_fence[N_KEYS];
    int64_t fence_before[N_KEYS];      /* those who hold a key together have theirs in any order */
    int64_t limit[N_KEYS];             /* of those who hold it */
    int64_t fences[N_KEYS][N_HOLDERS]; /* of each who holds it; 0: he does not */
    int64_t next_fence;
    uint64_t inquiry_id; /* the latest inquiry that the core has sent */
    bool has_named;      /* one peer has a named session */
    bool must_answer;    /* a roll call */
    bool is_recovering;  /* as roll calls are answered */
    int64_t version;
};

static const char *const key_names[N_KEYS] = {"a", "b", "cc"};

static int key_index(const char *key, size_t len)
{
    for (int i = 0; i < N_KEYS; i++) {
        if (len == strlen(key_names[i]) && memcmp(key, key_names[i], len) == 0) {
            return i;
        }
    }
    assert(0 && "a key that nobody named");
    return 0;
}

static uint64_t lock_id_of(int who)
{
    return who < N_PEERS ? 0 : (uint64_t)(who - N_PEERS + 1);
}

static int world_find(const struct world *world, uint64_t session_id, uint64_t lock_id)
{
    if (lock_id != 0) {
        return N_PEERS + (int)lock_id - 1;
    }
    for (int who = 0; who < N_PEERS; who++) {
        if (world->session_ids[who] == session_id) {
            return who;
        }
    }
    assert(0 && "a peer that has gone");
    return 0;
}

static void world_grant(struct world *world, const struct fx_reply *reply, const char *name,
                        size_t name_len, int64_t fence)
{
    int key = key_index(name, name_len);
    int64_t n_held = 0, limit = world->limits[reply->request_id];
    int64_t n_permits = world->n_permits[reply->request_id];
    for (int who = 0; who < N_HOLDERS; who++) {
        n_held += world->fences[key][who] != 0 ? world->n_held[key][who] : 0;
    }
    assert(n_held == 0 ||
           (limit == world->limit[key] && (limit == FOREVER || n_held + n_permits <= limit)));
    if (limit == 0 || limit != world->limit[key] || (n_permits > 1 && n_permits == limit)) {
        world->fence_before[key] = world->last_fence[key];
    }
    assert(fence > world->fence_before[key]);
    world->last_fence[key] = fence > world->last_fence[key] ? fence : world->last_fence[key];
    world->limit[key] = limit;
    int holder = world->holders[reply->request_id];
    assert(world->fences[key][holder] == 0);
    world->fences[key][holder] = fence;
    world->n_held[key][holder] = n_permits;
}

static void world_take_reservation(struct world *world, const struct fx_notice *reserved)
{
    int key = key_index(reserved->key, reserved->key_len);
    int who = world_find(world, reserved->session_id, reserved->lock_id);
    world->reservations[key][who] = (struct ev_consent){
        .from = {.session_id = reserved->session_id,
                 .lock_id = reserved->lock_id,
                 .key = key_names[key],
                 .key_len = reserved->key_len},
        .fence = reserved->fence,
    };
}

/* The reservation of a lock names its last key. */
static void world_check_consent(const struct world *world, const struct fx_reply *granted)
{
    struct fx_grant last = {
        .key = granted->key, .key_len = granted->key_len, .fence = granted->fence};
    if (granted->n_grants > 0) {
        last = granted->grants[granted->n_grants - 1];
    }
    const struct ev_consent *consent =
        &world
             ->reservations[key_index(last.key, last.key_len)][world->holders[granted->request_id]];
    assert(consent->fence == last.fence && consent->answer == CONSENT_GIVEN);
}

static void world_take_reply(struct world *world, const struct effect *effect)
{
    const struct fx_reply *reply = &effect->reply;
    assert(reply->request_id > 0 && reply->request_id <= world->last_request_id);
    if (effect->kind == FX_SPLIT) {
        assert(world->n_answers[reply->request_id] == 0);
        world->n_more_answers[reply->request_id] = (uint8_t)(reply->n_grants - 1);
        return;
    }
    world->n_answers[reply->request_id]++;
    assert(world->n_answers[reply->request_id] <= 1 + world->n_more_answers[reply->request_id]);
    if (effect->kind == FX_GRANTED && world->needs_consent[reply->request_id]) {
        world_check_consent(world, reply);
    }
    if (effect->kind == FX_REPEATED) {
        int holder = world->holders[reply->request_id];
        assert(world->fences[key_index(reply->key, reply->key_len)][holder] == reply->fence);
    }
    for (size_t i = 0; effect->kind == FX_GRANTED && i < reply->n_grants; i++) {
        const struct fx_grant *grant = &reply->grants[i];
        world_grant(world, reply, grant->key, grant->key_len, grant->fence);
    }
    if (effect->kind == FX_GRANTED && reply->grants == NULL) {
        world_grant(world, reply, reply->key, reply->key_len, reply->fence);
    }
}

static void world_take_command(struct world *world, const struct effect *effect)
{
    int i = 0;
    while (world->ops[i].command.op_id != 0) {
        i++;
        assert(i < N_OPS_MAX);
    }
    world->n_ops = i < world->n_ops ? world->n_ops : i + 1;
    world->ops[i] = (struct world_op){
        .command = effect->command,
        .kind = effect->kind,
        .sent_at_ms = world->now_ms,
        .key = key_index(effect->command.key, effect->command.key_len),
    };
}

static void world_take_force(struct world *world, const struct fx_query *query)
{
    assert(world->n_forces < N_FORCES);
    struct fx_query *force = &world->forces[world->n_forces++];
    *force = *query;
    force->key = key_names[key_index(query->key, query->key_len)];
}

static void world_take(struct world *world, const struct effect *effect)
{
    switch (effect->kind) {
    case FX_ACQUIRE:
    case FX_RENEW:
    case FX_RELEASE:
        world_take_command(world, effect);
        if (effect->command.inquiry_id != 0) {
            world->inquiry_id = effect->command.inquiry_id;
        }
        break;
    case FX_FORCE:
        world_take_force(world, &effect->query);
        break;
    case FX_ROLL_CALL:
        world->must_answer = true;
        break;
    case FX_RESERVED:
        world_take_reservation(world, &effect->notice);
        break;
    case FX_JOURNAL:
    case FX_LEAVE:
    case FX_RESPOND:
    case FX_FORGET:
    case FX_QUERY:
    case FX_AT_RISK:
    case FX_SAFE:
    case FX_RENEWED:
    case FX_WANTED:
    case FX_ENDED:
    case FX_NOTED:
    case FX_LOST_LATE:
    case FX_DEPARTED:
        break;
    case FX_LOST: {
        int key = key_index(effect->notice.key, effect->notice.key_len);
        /* A holder who is told of the shutdown holds on, to unlock. */
        if (effect->notice.reason != ENDING_SHUTDOWN) {
            int who = world_find(world, effect->notice.session_id, effect->notice.lock_id);
            int64_t *fence = &world->fences[key][who];
            assert(*fence == effect->notice.fence);
            *fence = 0;
        }
        break;
    }
    default:
        world_take_reply(world, effect);
    }
}

static void world_step(struct world *world, struct event event)
{
    event.now_ms = world->now_ms;
    const struct effects *effects = broker_step(world->broker, &event);
    for (size_t i = 0; i < effects->len; i++) {
        world_take(world, &effects->list[i]);
    }
    broker_check_invariants(world->broker);
    if (world->must_answer) {
        world->must_answer = false;
        world_step(world, (struct event){.kind = EV_ROLL_CALL,
                                         .roll_call = {.route_id = ROUTE_ID_MIN,
                                                       .answer = ANSWER_OURS,
                                                       .sent_at_ms = world->now_ms,
                                                       .is_listed = true,
                                                       .is_recovering = world->is_recovering,
                                                       .version = world->version + 1,
                                                       .hosts = ""}});
    }
    assert(broker_deadline(world->broker) > world->now_ms);
}

static struct ev_request world_request(struct world *world, int who, const char *key)
{
    world->holders[++world->last_request_id] = (uint8_t)who;
    return (struct ev_request){
        .session_id = world->session_ids[who],
        .request_id = world->last_request_id,
        .lock_id = lock_id_of(who),
        .key = key,
        .key_len = strlen(key),
    };
}

/* One more key with it: that of this name and the next one, as a record. */
static void world_add_key(struct ev_claim *claim, struct buf *names, int key)
{
    for (int i = key; i < key + 2 && i < N_KEYS; i++) {
        record_write_bytes(names, key_names[i], strlen(key_names[i]));
        record_write_int(names, 0); /* against no quota */
        record_write_int(names, 0);
        claim->n_keys++;
    }
    claim->from.key = buf_bytes(names);
    claim->from.key_len = names->len;
}

static void world_give_up(struct world *world, int who)
{
    for (int key = 0; key < N_KEYS; key++) {
        world->fences[key][who] = 0;
    }
}

/* A client that relies on a grant says so. A repetition takes over the answer of a claim. */
static void world_claim_by_id(struct world *world, struct ev_claim *claim, uint8_t how)
{
    uint64_t id = claim->from.request_id;
    int who = world->holders[id];
    uint64_t earlier_id = world->claim_ids[who];
    if (world->asked_by[earlier_id] != 0 && world->n_answers[earlier_id] == 0) {
        world->needs_consent[id] = world->needs_consent[earlier_id];
    }
    claim->must_exist = how % 7 == 0;
    claim->only_repeats = how % 11 == 0;
    for (int key = 0; key < N_KEYS; key++) {
        claim->must_exist |= world->fences[key][who] != 0;
    }
    world_step(world, (struct event){.kind = EV_CLAIM, .claim = *claim});
    if (world->n_answers[id] == 0) {
        world->asked_by[earlier_id] = 0;
        world->claim_ids[who] = id;
    }
}

static void terms_make_job(struct terms *terms)
{
    terms->once_per_ms = 2000;
    terms->outage_wait_ms = terms->fail_fast ? 0 : 700;
    if (terms->at_least_ms > 0 && terms->auto_refresh) {
        terms->at_least_ms = 400;
    }
}

/* Of the kinds 0 to 20 a third each is exclusive, shared and for two at a time. Of these, half take
 * the place of both. Half of the tries of the kinds 6 and 9 are scheduled jobs. These need consent,
 * and so do the kinds 12 to 16. */
static void world_claim(struct world *world, struct ev_request from, int key, int kind, uint8_t how)
{
    static const int64_t limits[] = {0, FOREVER, 2};
    from.user_id = how & 1;
    struct buf names;
    buf_init(&names);
    struct ev_claim claim = {
        .from = from,
        .terms =
            {
                .ttl_ms = how & 2 ? 100 : 1000,
                .wait_ms = how & 4   ? 0
                           : how & 8 ? 50
                                     : FOREVER,
                .retry_interval_ms = how & 16 ? 1 : 100,
                .retry_max = how & 32 ? 1 : FOREVER,
                .attempt_timeout_ms = how & 64 ? 5 : 500,
                .max_hold_ms = how & 128 ? 70 : FOREVER,
                .limit = limits[kind % 3],
                .permits = kind % 6 == 5 ? 2 : 0,
                .at_least_ms = kind == 3 || kind == 9 ? 40 : 0,
                .fail_fast = (how & 48) == 48,
                .auto_refresh = (how & 3) != 3,
            },
    };
    if ((kind == 6 || kind == 9) && claim.terms.wait_ms == 0 && how & 8) {
        terms_make_job(&claim.terms);
    }
    claim.needs_consent = claim.terms.once_per_ms != 0 || (kind >= 12 && kind <= 16);
    if (kind >= 15) {
        world_add_key(&claim, &names, key);
    }
    world->needs_consent[from.request_id] = claim.needs_consent;
    world->limits[from.request_id] = claim.terms.limit;
    world->n_permits[from.request_id] = claim.terms.permits > 0 ? claim.terms.permits : 1;
    if (from.lock_id != 0) {
        world_claim_by_id(world, &claim, how);
    } else {
        world_step(world, (struct event){.kind = EV_CLAIM, .claim = claim});
    }
    buf_deinit(&names);
}

/* From the moment when a client sends unlock, the lock is not its own any more. */
static void world_unlock(struct world *world, struct ev_request from, int key, uint8_t how)
{
    if (from.lock_id != 0) {
        world_give_up(world, world->holders[from.request_id]);
        struct ev_unlock unlock = {.from = from, .at_least_ms = how & 1 ? 40 : 0};
        world_step(world, (struct event){.kind = EV_UNLOCK, .unlock = unlock});
        assert(!broker_has_lock(world->broker, from.session_id, from.lock_id));
        return;
    }
    int64_t fence = how & 1 ? world->last_fence[key] : how & 2 ? 7 : 0;
    int64_t *held = &world->fences[key][world->holders[from.request_id]];
    if (fence == 0 || fence == *held) {
        *held = 0;
    }
    world_step(world, (struct event){.kind = EV_UNLOCK, .unlock = {.from = from, .fence = fence}});
}

static void world_leave(struct world *world, int who)
{
    uint64_t session_id = world->session_ids[who];
    world->last_session_id++;
    for (int holder = 0; holder < N_HOLDERS; holder++) {
        if (world->session_ids[holder] == session_id) {
            world_give_up(world, holder);
            world->session_ids[holder] = world->last_session_id;
        }
    }
    for (uint64_t id = 1; id <= world->last_request_id; id++) {
        if (world->asked_by[id] == session_id) {
            world->asked_by[id] = 0;
        }
    }
    world_step(world, (struct event){.kind = EV_SESSION_GONE, .gone.session_id = session_id});
}

static void world_answer(struct world *world, int which, uint8_t how)
{
    struct world_op *op = &world->ops[which];
    if (op->command.op_id == 0) {
        return;
    }
    static const enum command_kind kinds[] = {
        [FX_ACQUIRE] = COMMAND_ACQUIRE, [FX_RENEW] = COMMAND_RENEW, [FX_RELEASE] = COMMAND_RELEASE};
    struct ev_outcome outcome = {
        .lease_id = op->command.lease_id,
        .op_id = op->command.op_id,
        .command = kinds[op->kind],
        .route_id = op->command.route_id,
        .may_shorten = op->command.may_shorten,
        .is_restore = op->command.recovery_version != 0,
        .answer = (enum answer)(how % 7 + 1),
        .sent_at_ms = op->sent_at_ms,
        .ttl_ms = op->command.ttl_ms,
        .remaining_ms = how & 64 ? 30 : -1,
        .n_permits = op->command.n_permits,
        .is_told = how & 16,
        .n_inquired = op->command.inquiry_id != 0 && (how & 32) != 0,
        .text = "no",
    };
    const struct fx_command *asked = &op->command;
    bool has_more = (how & 8) == 0 && (asked->limit <= 0 || asked->n_permits <= asked->limit);
    if (!has_more && asked->n_permits > asked->at_once) {
        outcome.n_permits = asked->at_once > 0 ? asked->n_permits - asked->at_once : 1;
    }
    if (outcome.answer == ANSWER_OURS) {
        outcome.is_found = op->kind == FX_ACQUIRE && (how & 32) != 0;
        outcome.others_wait = (how & 128) != 0;
    }
    if (outcome.answer == ANSWER_GONE && op->kind == FX_ACQUIRE) {
        outcome.answer = ANSWER_TAKEN;
    }
    if (outcome.answer == ANSWER_OURS && op->command.fence_count > 0 && op->kind != FX_RELEASE) {
        outcome.fence_first = world->next_fence;
        outcome.fence_count = op->command.fence_count;
        world->next_fence += op->command.fence_count;
    }
    op->command.op_id = 0;
    world_step(world, (struct event){.kind = EV_OUTCOME, .outcome = outcome});
}

static void world_consent(struct world *world, int who, int key, enum consent answer)
{
    struct ev_consent *consent = &world->reservations[key][who];
    if (consent->fence != 0) {
        consent->answer = answer;
        world_step(world, (struct event){.kind = EV_CONSENT, .consent = *consent});
    }
}

/* Messages of other hosts, true or not; an operator's changes of lingering; the state of the link.
 */
static void world_hear(struct world *world, const struct ev_request *from, uint8_t how)
{
    struct ev_hint hint = {.key = from->key, .key_len = from->key_len};
    if (how >= 245) {
        world_step(world, (struct event){.kind = EV_REVOKED, .revoked.lease_id = how - 244});
    } else if (how >= 240) {
        world_step(world, (struct event){.kind = EV_HEARING});
    } else if (how >= 238) {
        world_step(world, (struct event){.kind = EV_CLONED});
    } else if (how >= 200) {
        static const enum event_kind kinds[] = {EV_OFFERED, EV_RECALLED, EV_TRIED, EV_INQUIRY,
                                                EV_RESPONSE};
        hint.inquiry_id = world->inquiry_id;
        world_step(world, (struct event){.kind = kinds[how % 5], .hint = hint});
    } else if (how >= 190) {
        world->settings.linger_ms = how % 2 == 0 ? 40 : 0;
        world_step(world, (struct event){.kind = EV_SETTINGS, .settings = world->settings});
    } else if (how >= 180) {
        world->is_recovering = !world->is_recovering;
        world->version += world->is_recovering;
        world_step(world, (struct event){.kind = EV_HOSTS});
    } else {
        world_step(world, (struct event){.kind = EV_LINK,
                                         .link = {.route_id = ROUTE_ID_MIN,
                                                  .state = (enum link_state)(how % 3 + 1),
                                                  .text = "no"}});
    }
}

static void world_event(struct world *world, const uint8_t *bytes)
{
    int who = bytes[1] % N_PEERS, key = bytes[1] / N_PEERS % N_KEYS;
    uint8_t how = bytes[2];
    if (world->has_named && bytes[1] >= 128) {
        who = N_PEERS + bytes[1] % N_LOCK_IDS;
    }
    struct ev_request from = world_request(world, who, key_names[key]);
    bool is_force = bytes[0] % 12 == 11 && how >= 250 && how < 255;
    if (bytes[0] % 12 <= 6 || is_force) {
        world->asked_by[from.request_id] = from.session_id;
    }
    switch (bytes[0] % 12) {
    case 0:
    case 1:
    case 2:
        world_claim(world, from, key, bytes[0] / 12, how);
        break;
    case 3:
    case 4:
        world_unlock(world, from, key, how);
        break;
    case 5:
        world_step(world, (struct event){.kind = EV_REFRESH,
                                         .refresh = {.from = from, .ttl_ms = how & 1 ? 300 : 0}});
        break;
    case 6:
        world_step(world,
                   (struct event){.kind = EV_CANCEL,
                                  .cancel = {.from = from,
                                             .target_request_id = from.request_id - 1 - how % 8}});
        break;
    case 7:
        world_leave(world, who);
        break;
    case 8:
    case 9:
        world_answer(world, bytes[1] % N_OPS, how);
        break;
    case 10:
        world->now_ms += how & 128 ? (how & 127) * 20 : how;
        world_step(world, (struct event){.kind = EV_TIME});
        break;
    default:
        if (how == 255) {
            world_step(world, (struct event){.kind = EV_STOP});
        } else if (how >= 250) {
            from.lock_id = 0;
            world_step(world, (struct event){
                                  .kind = EV_FORCE,
                                  .force = {.from = from, .any_type = how & 1, .now = how & 2}});
        } else if (how >= 120 && how < 180) {
            world_consent(world, who, key,
                          how % 2 == 0 ? CONSENT_GIVEN : how % 3 + CONSENT_HAS_RUN);
        } else {
            world_hear(world, &from, how);
        }
    }
}

/* --- the end ---------------------------------------------------------------------------------- */

static void world_answer_forces(struct world *world)
{
    while (world->n_forces > 0) {
        const struct fx_query *force = &world->forces[--world->n_forces];
        struct ev_queried queried = {
            .from = {.session_id = force->session_id,
                     .request_id = force->request_id,
                     .key = force->key,
                     .key_len = force->key_len},
            .route_id = force->route_id,
            .was_force = true,
            .answer = ANSWER_GONE,
        };
        world_step(world, (struct event){.kind = EV_QUERIED, .queried = queried});
    }
}

/* Nothing is held, and nobody waits, be it for the next attempt. */
static bool world_is_over(const struct world *world)
{
    return broker_is_idle(world->broker) && world->stats.claims_waiting == 0;
}

/* All goes well from here on, for as long as anybody could wait for anything. */
static void world_end(struct world *world)
{
    world->settings.linger_ms = 0;
    world_step(world, (struct event){.kind = EV_SETTINGS, .settings = world->settings});
    world_step(world, (struct event){.kind = EV_LINK,
                                     .link = {.route_id = ROUTE_ID_MIN, .state = LINK_UP}});
    world->is_recovering = false;
    world_step(world, (struct event){.kind = EV_HOSTS});
    for (int round = 0; round < N_ROUNDS && !world_is_over(world); round++) {
        world_answer_forces(world);
        for (int i = 0; i < world->n_ops; i++) {
            world_answer(world, i, (i < N_OPS ? ANSWER_OURS : ANSWER_UNKNOWN) - 1);
        }
        for (int i = 0; i < N_KEYS * N_HOLDERS; i++) {
            int key = i / N_HOLDERS, who = i % N_HOLDERS;
            world_consent(world, who, key, CONSENT_GIVEN);
            if (world->fences[key][who] != 0) {
                world_unlock(world, world_request(world, who, key_names[key]), key, 0);
            }
        }
        world->now_ms += 5;
        world_step(world, (struct event){.kind = EV_TIME});
    }
    world_answer_forces(world);
    assert(world_is_over(world));
    for (uint64_t id = 1; id <= world->last_request_id; id++) {
        assert(world->asked_by[id] == 0 || world->n_answers[id] == 1 + world->n_more_answers[id]);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    static const struct broker_settings settings = {
        .renew_fraction = 3,
        .tick_fraction = 1000,
        .together = 1,
        .drift_per_10k = 100,
        .failover_pause_ms = 30,
        .redis_timeout_ms = 100,
        .held_per_session_max = 3,
        .waiting_per_session_max = 2,
        .locks_per_user_max = 6,
        .attempts_per_user_max = 1000,
        .commands_max = 3,
        .deadlines_max = DEADLINES_MAX,
    };
    if (len / 3 + (size_t)N_ROUNDS * N_KEYS >= N_REQUESTS) {
        return 0;
    }
    struct world *world = alloc_zeroed(1, sizeof(*world));
    world->settings = settings;
    world->users.bytes_max = SIZE_MAX;
    world->broker = broker_new(&settings, &world->users, &world->stats);
    world->next_fence = 1;
    for (int i = 0; i < N_HOLDERS; i++) {
        world->last_session_id += lock_id_of(i) <= 1; /* all lock ids have one session */
        world->session_ids[i] = world->last_session_id;
    }
    world->has_named = len > 0 && data[0] == NAMED_MARK;
    for (size_t at = world->has_named ? 1 : 0; at + 3 <= len; at += 3) {
        world_event(world, data + at);
    }
    world_end(world);
    broker_free(world->broker);
    free(world);
    return 0;
}
