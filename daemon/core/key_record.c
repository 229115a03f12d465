/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes a key as bytes, and reads it back:
 *
 *      journal:   user, name, leases, grants of sessions
 *      whole:     user, name, leases with their pending replies, all claims and grants, attempts
 *
 * New members go to the end of their table (see record.h). Pointers, lists and timers are not
 * stored, but made anew from the rest.
 */

#include "daemon/core/key_record.h"

#include "daemon/core/broker.h"
#include "daemon/core/key.h"
#include "daemon/core/pending_reply.h"
#include "daemon/core/release.h"
#include "daemon/core/timers.h"

#include <string.h>

/* leases that are being given back, in the journal; others run out */
enum { KEY_RECORD_RELEASING_MAX = 3 };

#define KEY_RECORD_NO_SESSION UINT64_MAX /* an id that no client ever gets */

#define KEY(member) RECORD_FIELD(struct key_record, member)
#define CLAIM(member) RECORD_FIELD(struct claim_record, claim.member)
#define DETAILS(member) RECORD_FIELD(struct claim_record, details.member)
#define TERMS(member) RECORD_FIELD(struct claim_record, terms.member)
#define LEASE(member) RECORD_FIELD(struct lease_record, lease.member)
#define TRAFFIC(member) RECORD_FIELD(struct lease_record, traffic.member)
#define PENDING_REPLY(member) RECORD_FIELD(struct pending_reply, member)

struct key_record {
    struct key_attempts attempts;
    bool is_in_journal;
};

struct claim_record {
    struct claim claim;
    struct claim_details details;
    struct terms terms;
};

struct lease_record {
    struct lease lease;
    struct lease_traffic traffic;
    int64_t in_turns_since_ms; /* handoff.got_at_ms if handoff.is_in_turns is set, or else -1 */
};

static const struct record_field key_fields[] = {
    KEY(attempts.at_ms),      KEY(attempts.prompt_at_ms),   KEY(attempts.prompt_pause_ms),
    KEY(attempts.is_offered), KEY(attempts.own_gone_at_ms), KEY(attempts.other_until_ms),
    KEY(is_in_journal),
};

static const struct record_field claim_fields[] = {
    CLAIM(id),
    CLAIM(request_id), /* twice: this place had the session's id, which is saved before */
    CLAIM(request_id),
    CLAIM(state),
    TERMS(ttl_ms),
    TERMS(wait_ms),
    TERMS(retry_interval_ms),
    TERMS(retry_max),
    TERMS(attempt_timeout_ms),
    TERMS(max_hold_ms),
    TERMS(fail_fast),
    TERMS(auto_refresh),
    CLAIM(asked_at_ms),
    DETAILS(try_at_ms),
    DETAILS(n_attempts),
    CLAIM(granted_at_ms),
    CLAIM(fence),
    DETAILS(hold_until_ms),
    DETAILS(ttl_lost_at_ms),
    DETAILS(ttl_until_ms),
    CLAIM(is_warned),
    DETAILS(ending),
    TERMS(tells_renewals),
    CLAIM(is_durable),
    CLAIM(quota_id),
    TERMS(limit),
    TERMS(at_least_ms),
    DETAILS(ttl_asked_at_ms),
    TERMS(tells_wanted),
    CLAIM(is_wanted),
    TERMS(permits),
};

static const struct record_field lease_fields[] = {
    LEASE(id),
    LEASE(state),
    LEASE(ttl_ms),
    LEASE(longest_ttl_ms),
    TRAFFIC(command.kind),
    TRAFFIC(command.id),
    TRAFFIC(command.due_ms),
    TRAFFIC(command.fence_count),
    TRAFFIC(command.may_shorten),
    TRAFFIC(command.may_queue),
    TRAFFIC(command.is_prompted),
    TRAFFIC(command.is_offered),
    TRAFFIC(again_at_ms),
    TRAFFIC(leftover.may_be_set),
    TRAFFIC(leftover.n_unanswered),
    TRAFFIC(leftover.may_queue),
    TRAFFIC(leftover.is_queued),
    LEASE(times.sent_at_ms),
    LEASE(times.ttl_ms),
    LEASE(times.renew_at_ms),
    LEASE(times.risk_at_ms),
    LEASE(times.lost_at_ms),
    LEASE(times.valid_until_ms),
    LEASE(times.gone_at_ms),
    LEASE(granted_until_ms),
    LEASE(fences.next),
    LEASE(fences.end),
    LEASE(fences.block),
    TRAFFIC(shortening.n_unanswered),
    TRAFFIC(shortening.ttl_ms),
    TRAFFIC(shortening.before_ttl_ms),
    LEASE(handoff.is_recalled),
    TRAFFIC(last_claim_id),
    RECORD_FIELD(struct lease_record, in_turns_since_ms),
    TRAFFIC(release.gap_ms),
    TRAFFIC(release.is_gap),
    LEASE(is_idle),
    TRAFFIC(idle_since_ms),
    TRAFFIC(release.believed_until_ms),
    TRAFFIC(release.over_at_ms),
    TRAFFIC(release.pause_ms),
    LEASE(limit),
    LEASE(n_permits),
    TRAFFIC(command.n_permits),
    TRAFFIC(command.gives_back),
    LEASE(at_least_ms),
    TRAFFIC(rests_until_ms),
    LEASE(handoff.got_at_ms),
    LEASE(must_tell_redis),
    LEASE(handoff.is_revoked),
    TRAFFIC(command.limit),
    LEASE(handoff.others_wait),
    TRAFFIC(command.at_once),
    LEASE(fences.is_old),
    LEASE(fences.is_before_doubt),
    LEASE(fences.is_outdated),
};

static const struct record_field pending_reply_fields[] = {
    PENDING_REPLY(kind),    PENDING_REPLY(session_id), PENDING_REPLY(request_id),
    PENDING_REPLY(by_ms),   PENDING_REPLY(fence),      PENDING_REPLY(held_ms),
    PENDING_REPLY(is_sent), PENDING_REPLY(resting_ms),
};

/* --- writing ---------------------------------------------------------------------------------- */

void key_record_write_asked(const struct ev_claim *asked, struct buf *out)
{
    struct claim_record record = {.claim.quota_id = asked->quota_id, .terms = asked->terms};
    RECORD_WRITE(out, claim_fields, &record);
}

/* The journal has grants whose client was told, and that are to outlive the daemon. */
static bool key_record_has(const struct claim *claim, bool is_whole)
{
    return is_whole || (claim->is_durable && claim->state == CLAIM_GRANTED &&
                        claim->details->multi_lock == NULL);
}

static void key_record_write_claims(const struct claim *claims, bool is_whole, struct buf *out)
{
    const struct claim *claim;
    DL_FOREACH (claims, claim) {
        if (key_record_has(claim, is_whole)) {
            record_write_int(out, (int64_t)claim->session->id);
            record_write_int(out, (int64_t)claim->session->id); /* version 0.1.0 had two */
            record_write_int(out, claim->user->id);
            record_write_bytes(out, claim->details->note != NULL ? claim->details->note : "",
                               claim->details->note_len);
            record_write_int(out, timer_is_set(&claim->details->timer) ? claim->details->timer.at_ms
                                                                       : DEADLINE_NEVER);
            struct claim_record record = {*claim, *claim->details, *claim->terms};
            RECORD_WRITE(out, claim_fields, &record);
        }
    }
}

static void key_record_write_lease(const struct lease *lease, bool is_whole, struct buf *out)
{
    const struct pending_reply *pending;
    struct lease_record record = {*lease, *lease->traffic,
                                  lease->handoff.is_in_turns ? lease->handoff.got_at_ms : -1};
    RECORD_WRITE(out, lease_fields, &record);
    if (is_whole) {
        DL_FOREACH (lease->traffic->pending_replies, pending) {
            record_write_int(out, 1);
            RECORD_WRITE(out, pending_reply_fields, pending);
        }
        record_write_int(out, 0);
    }
}

static void key_record_write_leases(const struct key *key, bool is_whole, struct buf *out)
{
    const struct lease *lease;
    int n_releasing, n_left_out = 0;
    bool has_attempt = key->acquiring != NULL && (is_whole || key->acquiring->id != 0);
    LL_COUNT2(key->releasing, lease, n_releasing, traffic->release.next);
    if (!is_whole && n_releasing > KEY_RECORD_RELEASING_MAX) {
        n_left_out = n_releasing - KEY_RECORD_RELEASING_MAX;
    }
    record_write_int(out, (key->lease != NULL) + has_attempt + n_releasing - n_left_out);
    if (key->lease != NULL) {
        key_record_write_lease(key->lease, is_whole, out);
    }
    if (has_attempt) {
        key_record_write_lease(key->acquiring, is_whole, out);
    }
    KEY_FOREACH_RELEASING (key, lease) {
        if (n_left_out-- <= 0) {
            key_record_write_lease(lease, is_whole, out);
        }
    }
}

void key_record_write(const struct key *key, bool is_whole, struct buf *out)
{
    const struct claim *grant;
    int64_t n_claims = is_whole ? key->n_waiting : 0;
    bool has_others = false;
    DL_FOREACH (key->grants, grant) {
        bool is_written = key_record_has(grant, is_whole);
        n_claims += is_written;
        /* the client of a request for several keys was not told yet */
        has_others |= !is_written && grant->details->multi_lock == NULL;
    }
    record_write_int(out, key->user->id);
    record_write_bytes(out, key->name, key->name_len);
    record_write_int(out, has_others); /* another client may still believe in the lease */
    key_record_write_leases(key, is_whole, out);
    record_write_int(out, n_claims);
    if (is_whole) {
        key_record_write_claims(key->waiting, is_whole, out);
    }
    key_record_write_claims(key->grants, is_whole, out);
    if (is_whole) {
        struct key_record record = {*key->attempts, key->is_in_journal};
        const char *error = record.attempts.last_error != NULL ? record.attempts.last_error : "";
        RECORD_WRITE(out, key_fields, &record);
        record_write_bytes(out, error, strlen(error));
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

void key_record_read_asked(struct ev_claim *ret, struct record_input *in)
{
    struct claim_record record = {0};
    RECORD_READ(in, claim_fields, &record);
    ret->quota_id = record.claim.quota_id;
    ret->terms = record.terms;
}

static void key_record_read_claim(struct claim *claim, struct record_input *in)
{
    struct claim_record record = {.claim = *claim, .details = *claim->details};
    RECORD_READ(in, claim_fields, &record);
    *claim = record.claim;
    *claim_details(claim) = record.details;
    claim_set_terms(claim, &record.terms);
}

static void key_record_read_pending(struct lease *lease, struct record_input *in)
{
    while (record_read_int(in) != 0) {
        struct pending_reply *pending = alloc_zeroed(1, sizeof(*pending));
        RECORD_READ(in, pending_reply_fields, pending);
        DL_APPEND(lease_traffic(lease)->pending_replies, pending);
    }
}

/* Commands that were under way will never be answered. It is not known how many fences of the lease
 * were used, so the next grant takes later ones. */
static void key_record_forget_commands(struct lease *lease)
{
    struct lease_traffic *traffic = lease_traffic(lease);
    lease_end_command(lease);
    traffic->leftover.may_be_set |= traffic->leftover.n_unanswered > 0;
    traffic->leftover.n_unanswered = 0;
    lease->fences.next = lease->fences.end;
    lease->is_idle = false;
}

/* Gives the lease to the key, in the place that its state names. */
static void key_record_place_lease(struct broker *broker, struct key *key, struct lease *lease)
{
    key_charge(key, LEASE_BYTES);
    if (lease->state == LEASE_RELEASING) {
        key_add_releasing(key, lease);
    } else {
        *(lease->state == LEASE_HELD ? &key->lease : &key->acquiring) = lease;
    }
    if (lease->id != 0) {
        id_map_add(&broker->leases, lease->id, lease);
    }
    broker->stats->leases_held += lease->state == LEASE_HELD;
    broker->n_idle += lease->is_idle;
    broker->last_lease_id = lease->id > broker->last_lease_id ? lease->id : broker->last_lease_id;
    if (lease->traffic->last_claim_id > broker->last_claim_id) { /* later claims have larger ids */
        broker->last_claim_id = lease->traffic->last_claim_id;
    }
}

static void key_record_take_lease(struct broker *broker, struct key *key, bool is_whole,
                                  struct record_input *in)
{
    struct lease_record record = {0};
    struct lease *lease = lease_new(key);
    RECORD_READ(in, lease_fields, &record);
    *lease_traffic(lease) = record.traffic;
    record.lease.key = key;
    record.lease.traffic = lease->traffic;
    *lease = record.lease;
    lease->handoff.is_in_turns = record.in_turns_since_ms >= 0;
    if (id_map_find(&broker->leases, lease->id) != NULL) {
        in->is_bad = true;
        lease->id = 0;
    }
    if (is_whole) {
        key_record_read_pending(lease, in);
    } else {
        key_record_forget_commands(lease);
    }
    key_record_place_lease(broker, key, lease);
}

/* Adds the claim to the list that its state names. */
static void key_record_place_claim(struct broker *broker, struct claim *claim, int64_t until_ms)
{
    struct key *key = claim->key;
    enum claim_state state = claim->state;
    claim->state = CLAIM_WAITING;
    key_add_claim(broker, key, claim);
    if (until_ms != DEADLINE_NEVER) {
        timers_set(broker, claim->user, &claim_details(claim)->timer, until_ms);
    }
    if (state != CLAIM_WAITING) {
        key_dequeue(broker, claim);
        claim->state = state;
        DL_APPEND(key->grants, claim);
        key->n_grants++;
        key->n_in_use += (uint32_t)claim_permits(claim);
        claim->session->n_held++;
    }
}

/* The journal does not say what else the core knew of a session. */
static struct session_claims *key_record_get_session(struct broker *broker, uint64_t id)
{
    struct session_claims *session = id_map_find(&broker->sessions, id);
    if (session == NULL) {
        session = alloc_zeroed(1, sizeof(*session));
        *session = (struct session_claims){.id = id, .is_durable = true};
        id_map_add(&broker->sessions, id, session);
    }
    return session;
}

static void key_record_take_claim(struct broker *broker, struct key *key, struct record_input *in)
{
    struct ev_claim asked = {0};
    uint64_t session_id = (uint64_t)record_read_int(in);
    (void)record_read_int(in);
    struct user *user = user_open(broker->users, (uint32_t)record_read_int(in));
    asked.note = record_read_bytes(in, &asked.note_len);
    int64_t until_ms = record_read_int(in);
    in->is_bad |= session_id == 0;
    if (!in->is_bad) {
        struct session_claims *session = key_record_get_session(broker, session_id);
        struct claim *claim = claim_new(session, key, user, &asked, 0, 0);
        key_record_read_claim(claim, in);
        key_record_place_claim(broker, claim, until_ms);
        broker->last_claim_id =
            claim->id > broker->last_claim_id ? claim->id : broker->last_claim_id;
    }
    user_close(broker->users, user);
}

/* A key that is held, and for which nobody waits, needs none. */
static void key_record_take_attempts(struct key *key, struct record_input *in)
{
    struct key_record record = {0};
    size_t error_len;
    RECORD_READ(in, key_fields, &record);
    const char *error = record_read_bytes(in, &error_len);
    key->is_in_journal = record.is_in_journal;
    if (key->lease == NULL || key->waiting != NULL) {
        bool has_error = error_len > 0 && error_len < LAST_ERROR_CAP;
        record.attempts.last_error = has_error ? alloc_copy(error, error_len) : NULL;
        *key_attempts(key) = record.attempts;
    }
}

/* Gives back a lease without holders. Clients of the former run that had no session may believe in
 * it until then. That run has crashed, so the key rests after them. */
static void key_record_give_back(struct broker *broker, struct lease *lease,
                                 int64_t believed_until_ms)
{
    if (believed_until_ms != 0 && broker->settings.rest_after_loss_ms > 0) {
        lease_let_rest(lease, believed_until_ms + broker->settings.rest_after_loss_ms);
    }
    release_begin(broker, lease);
    struct lease_traffic *traffic = lease_traffic(lease);
    traffic->release.over_at_ms = INT64_MAX; /* the broker does not know the time yet */
    traffic->release.believed_until_ms = believed_until_ms;
}

/* Holders without a session shared the lease with those that go on. They may believe in it until
 * its present end. So long, one revoked grant keeps the lease and their permits taken. */
static void key_record_keep_others(struct broker *broker, struct key *key)
{
    struct lease *lease = key->lease;
    const struct claim *last = key->grants->prev;
    struct ev_claim asked = {.terms = {.ttl_ms = lease->ttl_ms, .limit = lease->limit}};
    asked.terms.permits = lease->limit > 0 ? lease->n_permits - key->n_in_use : 0;
    struct session_claims *nobody = key_record_get_session(broker, KEY_RECORD_NO_SESSION);
    struct claim *grant = claim_new(nobody, key, key->user, &asked, last->id, last->asked_at_ms);
    grant->is_durable = false;
    grant->state = CLAIM_REVOKED;
    claim_details(grant)->ending = ENDING_TTL;
    grant->granted_at_ms = last->granted_at_ms;
    claim_details(grant)->ttl_until_ms = lease->times.valid_until_ms;
    grant->fence = last->fence + 1;
    lease->fences.next = lease->fences.end = timing_max(lease->fences.end, grant->fence + 1);
    key_record_place_claim(broker, grant, DEADLINE_NEVER);
}

static void key_record_take(struct broker *broker, bool is_whole, struct record_input *in)
{
    size_t name_len;
    struct user *user = user_open(broker->users, (uint32_t)record_read_int(in));
    const char *name = record_read_bytes(in, &name_len);
    in->is_bad |= name_len > UINT16_MAX;
    struct key *key = key_get(broker, user, name, in->is_bad ? 0 : name_len);
    user_close(broker->users, user);
    bool has_others = record_read_int(in) != 0;
    for (int64_t n_leases = record_read_int(in); n_leases > 0 && !in->is_bad; n_leases--) {
        key_record_take_lease(broker, key, is_whole, in);
    }
    for (int64_t n_claims = record_read_int(in); n_claims > 0 && !in->is_bad; n_claims--) {
        key_record_take_claim(broker, key, in);
    }
    key_touch(broker, key);
    if (is_whole) {
        key_record_take_attempts(key, in);
        return;
    }
    key->is_in_journal = true;
    if (!in->is_bad && key->lease != NULL && key->grants == NULL) {
        key_record_give_back(broker, key->lease, has_others ? key->lease->times.valid_until_ms : 0);
    } else if (!in->is_bad && key->lease != NULL && has_others) {
        key_record_keep_others(broker, key);
    }
    if (!in->is_bad && key->acquiring != NULL) {
        key_record_give_back(broker, key->acquiring, 0);
    }
}

void key_record_read_whole(struct broker *broker, struct record_input *in)
{
    key_record_take(broker, /* is_whole= */ true, in);
}

static bool key_record_is_new(const struct broker *broker, const struct broker *trial)
{
    const struct lease *lease;
    for (size_t at = 0; (lease = id_map_next(&trial->leases, &at)) != NULL;) {
        if (id_map_find(&broker->leases, lease->id) != NULL) {
            return false;
        }
    }
    return true;
}

/* The record is read into a broker of its own first, since a damaged one would leave half a key
 * behind. */
int key_record_read(struct broker *broker, struct record_input *in)
{
    struct record_input ahead = *in;
    struct stats stats = {0};
    struct user_set users = {.bytes_max = SIZE_MAX};
    struct broker *trial = broker_new(&broker->settings, &users, &stats);
    key_record_take(trial, /* is_whole= */ false, &ahead);
    bool is_good = !ahead.is_bad && key_record_is_new(broker, trial);
    (void)broker_free(trial);
    if (!is_good) {
        return KEY_RECORD_E_BAD;
    }
    key_record_take(broker, /* is_whole= */ false, in);
    return 0;
}
