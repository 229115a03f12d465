/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the state of version 0.1.0 from its start to its end, and writes each part as it is today.
 * Most parts are copied. These have changed:
 *
 *      a key:       its claims are in one list, and its attempts come last
 *      a session:   it begins with its record in the journal
 *      a request for a lock that has no claim yet: core/save/event_record.h
 *
 * Sessions had two ids, which were the same. One of them is left out. Development versions after
 * 0.1.0 wrote the same format, with more members at the end of some tables.
 */

#include "daemon/survive/v0_1_state.h"

#include "daemon/core/event.h"
#include "daemon/core/save/event_record.h"

/* The members of a struct, as base/record.h writes them. Those that were not written are 0. */
enum { V0_1_MEMBERS_MAX = 64 };
struct v0_1_members {
    int64_t n;
    int64_t at[V0_1_MEMBERS_MAX];
};

/* A request for a lock, as it was saved: a call that waits in its batch ... */
#define LOCK(member) RECORD_FIELD(struct v0_1_lock, member)
struct v0_1_lock {
    struct event event;
    int64_t asked_at_ms;
    size_t at; /* read, but not used */
};
static const struct record_field parked_fields[] = {
    LOCK(event.claim.terms.ttl_ms),
    LOCK(event.claim.terms.wait_ms),
    LOCK(event.claim.terms.retry_interval_ms),
    LOCK(event.claim.terms.retry_max),
    LOCK(event.claim.terms.attempt_timeout_ms),
    LOCK(event.claim.terms.max_hold_ms),
    LOCK(event.claim.terms.fail_fast),
    LOCK(event.claim.terms.auto_refresh),
    LOCK(event.claim.terms.tells_renewals),
    LOCK(event.claim.terms.limit),
    LOCK(event.claim.terms.at_least_ms),
    LOCK(event.claim.n_keys),
    LOCK(event.claim.quota_id),
    LOCK(event.claim.quota_max),
    LOCK(event.claim.terms.tells_wanted),
};
/* ... and one for several keys. */
static const struct record_field multi_lock_fields[] = {
    LOCK(event.from.session_id),
    LOCK(event.from.session_id),
    LOCK(event.from.request_id),
    LOCK(event.claim.terms.ttl_ms),
    LOCK(event.claim.terms.wait_ms),
    LOCK(event.claim.terms.retry_interval_ms),
    LOCK(event.claim.terms.retry_max),
    LOCK(event.claim.terms.attempt_timeout_ms),
    LOCK(event.claim.terms.max_hold_ms),
    LOCK(event.claim.terms.limit),
    LOCK(event.claim.terms.at_least_ms),
    LOCK(event.claim.terms.fail_fast),
    LOCK(event.claim.terms.auto_refresh),
    LOCK(event.claim.terms.tells_renewals),
    LOCK(asked_at_ms),
    LOCK(event.claim.n_keys),
    LOCK(at),
    LOCK(event.claim.terms.tells_wanted),
};

/* --- parts that are the same ------------------------------------------------------------------ */

static int64_t v0_1_copy_int(struct record_input *in, struct buf *out)
{
    int64_t value = record_read_int(in);
    record_write_int(out, value);
    return value;
}

static void v0_1_copy_bytes(struct record_input *in, struct buf *out)
{
    size_t len;
    const char *bytes = record_read_bytes(in, &len);
    record_write_bytes(out, bytes, len);
}

static struct v0_1_members v0_1_read(struct record_input *in)
{
    struct v0_1_members ret = {.n = record_read_int(in)};
    in->is_bad |= ret.n < 0 || ret.n > V0_1_MEMBERS_MAX;
    ret.n = in->is_bad ? 0 : ret.n;
    for (int64_t i = 0; i < ret.n; i++) {
        ret.at[i] = record_read_int(in);
    }
    return ret;
}

/* Writes all members except the one at `left_out`; -1: all. */
static void v0_1_write(const struct v0_1_members *members, int64_t left_out, struct buf *out)
{
    record_write_int(out, members->n - (left_out >= 0));
    for (int64_t i = 0; i < members->n; i++) {
        if (i != left_out) {
            record_write_int(out, members->at[i]);
        }
    }
}

static struct v0_1_members v0_1_copy(struct record_input *in, int64_t left_out, struct buf *out)
{
    struct v0_1_members members = v0_1_read(in);
    v0_1_write(&members, left_out, out);
    return members;
}

/* --- the core --------------------------------------------------------------------------------- */

static int64_t v0_1_take_claims(struct record_input *in, struct buf *out)
{
    int64_t n_claims = record_read_int(in);
    for (int64_t n_left = n_claims; n_left > 0 && !in->is_bad; n_left--) {
        int64_t session_id = v0_1_copy_int(in, out);
        record_write_int(out, session_id);
        v0_1_copy_int(in, out); /* user */
        v0_1_copy_bytes(in, out);
        v0_1_copy_int(in, out); /* timer */
        v0_1_copy(in, -1, out);
    }
    return n_claims;
}

static void v0_1_take_leases(struct record_input *in, struct buf *out)
{
    for (int64_t n_leases = v0_1_copy_int(in, out); n_leases > 0 && !in->is_bad; n_leases--) {
        v0_1_copy(in, -1, out);
        for (int64_t n_pending = record_read_int(in); n_pending > 0 && !in->is_bad; n_pending--) {
            record_write_int(out, 1);
            v0_1_copy(in, -1, out);
        }
        record_write_int(out, 0);
    }
}

static void v0_1_take_key(struct record_input *in, struct buf *out)
{
    struct buf claims;
    size_t error_len;
    v0_1_copy_int(in, out); /* user */
    v0_1_copy_bytes(in, out);
    const char *error = record_read_bytes(in, &error_len);
    struct v0_1_members attempts = v0_1_read(in);
    record_write_int(out, 0); /* no holder is left out */
    v0_1_take_leases(in, out);
    buf_init(&claims);
    int64_t n_claims = v0_1_take_claims(in, &claims); /* waiting claims, then grants */
    n_claims += v0_1_take_claims(in, &claims);
    record_write_int(out, n_claims);
    buf_append(out, buf_bytes(&claims), claims.len);
    buf_deinit(&claims);
    v0_1_write(&attempts, -1, out);
    record_write_bytes(out, error, error_len);
}

static void v0_1_take_multi_lock(struct record_input *in, struct buf *out)
{
    struct v0_1_lock lock = {.event.kind = EV_CLAIM};
    struct ev_claim *claim = &lock.event.claim;
    int64_t n_claims = record_read_int(in);
    claim->from.user_id = (uint32_t)record_read_int(in);
    claim->from.key = record_read_bytes(in, &claim->from.key_len);
    claim->note = record_read_bytes(in, &claim->note_len);
    RECORD_READ(in, multi_lock_fields, &lock);
    event_record_write(&lock.event, out);
    record_write_int(out, lock.asked_at_ms);
    record_write_int(out, n_claims);
}

static void v0_1_take_core(struct record_input *in, struct buf *out)
{
    enum { N_MULTI_LOCKS = 6 };
    struct v0_1_members broker = v0_1_copy(in, N_MULTI_LOCKS, out);
    for (int64_t n_left = v0_1_copy_int(in, out); n_left > 0 && !in->is_bad; n_left--) {
        v0_1_copy(in, 1, out); /* the core's record of a session */
        v0_1_copy_bytes(in, out);
    }
    for (int64_t n_left = v0_1_copy_int(in, out); n_left > 0 && !in->is_bad; n_left--) {
        v0_1_take_key(in, out);
    }
    record_write_int(out, broker.at[N_MULTI_LOCKS]);
    for (int64_t n_left = broker.at[N_MULTI_LOCKS]; n_left > 0 && !in->is_bad; n_left--) {
        v0_1_take_multi_lock(in, out);
    }
}

static void v0_1_take_values(struct record_input *in, struct buf *out)
{
    while (v0_1_copy_int(in, out) != 0) {
        v0_1_copy_int(in, out); /* whether its release was sent */
        v0_1_copy_bytes(in, out);
    }
}

/* --- clients ---------------------------------------------------------------------------------- */

static void v0_1_take_parked(struct record_input *in, struct buf *out)
{
    enum { KIND, USER_ID, SESSION_ID, SAME_SESSION_ID, REQUEST_ID };
    struct v0_1_lock lock = {0};
    struct event *event = &lock.event;
    struct v0_1_members from = v0_1_read(in);
    event->kind = (enum event_kind)from.at[KIND];
    event->from = (struct ev_request){.user_id = (uint32_t)from.at[USER_ID],
                                      .session_id = (uint64_t)from.at[SESSION_ID],
                                      .request_id = (uint64_t)from.at[REQUEST_ID]};
    event->from.key = record_read_bytes(in, &event->from.key_len);
    if (event->kind == EV_CLAIM) {
        RECORD_READ(in, parked_fields, &lock);
        event->claim.note = record_read_bytes(in, &event->claim.note_len);
        event_record_write(event, out);
        return;
    }
    v0_1_write(&from, SAME_SESSION_ID, out);
    record_write_bytes(out, event->from.key, event->from.key_len);
    if (event->kind == EV_REFRESH || event->kind == EV_UNLOCK || event->kind == EV_FORCE) {
        v0_1_copy(in, -1, out);
    }
    if (event->kind == EV_REFRESH) {
        record_write_int(out, 0); /* no note */
    }
}

/* Reads a request, and writes it only if it belongs to `batch`; 0 stands for no batch. */
static void v0_1_take_request(struct record_input *in, int64_t batch, struct buf *out)
{
    enum { N_PARTS = 8 };
    size_t len = out->len;
    record_write_int(out, 1);
    struct v0_1_members request = v0_1_copy(in, -1, out);
    bool is_wanted = record_read_int(in) == batch;
    v0_1_copy_bytes(in, out); /* id, in two forms */
    v0_1_copy_bytes(in, out);
    v0_1_copy_bytes(in, out); /* key */
    if (v0_1_copy_int(in, out) != 0) {
        v0_1_copy_bytes(in, out); /* lane */
    }
    if (request.at[N_PARTS] > 0) {
        v0_1_copy_bytes(in, out);
    }
    out->len = is_wanted ? out->len : len;
}

/* Returns the input behind all requests. */
static struct record_input v0_1_take_requests(struct record_input in, int64_t batch,
                                              struct buf *out)
{
    while (record_read_int(&in) != 0) {
        v0_1_take_request(&in, batch, out);
    }
    record_write_int(out, 0);
    return in;
}

/* All batches came first, then all requests, and then the calls that are parked in each batch. */
static void v0_1_take_calls(struct record_input *in, struct buf *out)
{
    struct record_input batches = *in;
    size_t len;
    while (record_read_int(in) != 0) {
        (void)record_read_bytes(in, &len);
    }
    const struct record_input requests = *in;
    *in = v0_1_take_requests(requests, 0, out);
    for (int64_t batch = 1; v0_1_copy_int(&batches, out) != 0; batch++) {
        v0_1_copy_bytes(&batches, out);
        (void)v0_1_take_requests(requests, batch, out);
        while (v0_1_copy_int(in, out) != 0) {
            v0_1_take_parked(in, out);
            v0_1_copy_int(in, out); /* request */
        }
    }
}

static void v0_1_take_session(struct record_input *in, struct buf *out)
{
    enum { PID, UID, GID, HAS_CONN = 4, FD, HAS_SPOKEN, IS_LEAVING = 8, IS_SHARED };
    enum { DEATH_FD = 10, IS_MID_LINE, CLOSES_FOR_GOOD };
    int64_t id = record_read_int(in), grace_ms = 0, until_ms = 0;
    size_t token_len = 0, kept_len = 0, lost_len = 0;
    const char *token = "", *kept = "", *lost = "";
    struct v0_1_members was = v0_1_read(in);
    if (record_read_int(in) != 0) {
        token = record_read_bytes(in, &token_len);
        grace_ms = record_read_int(in);
        until_ms = record_read_int(in);
        kept = record_read_bytes(in, &kept_len);
        lost = record_read_bytes(in, &lost_len);
    }
    const struct v0_1_members session = {
        .n = 4, .at = {was.at[HAS_SPOKEN], was.at[IS_SHARED], was.at[CLOSES_FOR_GOOD], until_ms}};
    record_write_int(out, id);
    record_write_int(out, id);
    record_write_int(out, was.at[PID]);
    record_write_int(out, was.at[UID]);
    record_write_int(out, was.at[GID]);
    record_write_int(out, grace_ms);
    record_write_bytes(out, token, token_len);
    v0_1_write(&session, -1, out);
    record_write_int(out, was.at[HAS_CONN] != 0 ? was.at[FD] : -1);
    record_write_int(out, was.at[IS_LEAVING]);
    record_write_bytes(out, kept, kept_len);
    record_write_bytes(out, lost, lost_len);
    v0_1_take_calls(in, out);
    record_write_int(out, was.at[HAS_CONN] != 0 ? was.at[DEATH_FD] : -1);
    record_write_int(out, was.at[IS_MID_LINE]);
    v0_1_copy_bytes(in, out); /* a line that has come in part */
    v0_1_copy_bytes(in, out); /* output */
}

static void v0_1_take_clients(struct record_input *in, struct buf *out)
{
    v0_1_copy(in, -1, out); /* last ids */
    while (v0_1_copy_int(in, out) != 0) {
        v0_1_copy_int(in, out); /* user */
        v0_1_copy(in, -1, out);
    }
    while (v0_1_copy_int(in, out) != 0) {
        v0_1_take_session(in, out);
    }
}

void v0_1_state_translate(struct record_input *in, struct buf *out)
{
    size_t len;
    v0_1_take_core(in, out);
    v0_1_take_values(in, out);
    v0_1_take_clients(in, out);
    (void)record_read_bytes(in, &len); /* the place of the last master ... */
    (void)record_read_bytes(in, &len); /* ... and which run of Redis it was */
    if (in->at == in->end) {
        record_write_int(out, 0); /* commands of sessions */
        record_write_int(out, 0); /* what was set at each master */
    } else {                      /* development versions have written them */
        buf_append(out, in->at, (size_t)(in->end - in->at));
    }
}
