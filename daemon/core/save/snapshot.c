/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes the whole state of the core as bytes, and reads it back:
 *
 *      the broker, what it knows of sessions, all keys (key_record.h), requests for several keys
 *
 * New members go to the end of their table (see record.h).
 */

#include "daemon/core/save/snapshot.h"

#include "daemon/core/broker.h"
#include "daemon/core/events/multi_lock.h"
#include "daemon/core/save/event_record.h"
#include "daemon/core/save/key_record.h"
#include "daemon/core/state/key_table.h"
#include "daemon/core/state/route.h"

#include <assert.h>

#define BROKER(member) RECORD_FIELD(struct broker, member)
#define SESSION(member) RECORD_FIELD(struct session_claims, member)

static const struct record_field broker_fields[] = {
    BROKER(now_ms),          BROKER(is_stopping),     BROKER(last_claim_id), BROKER(last_lease_id),
    BROKER(last_command_id), BROKER(closed_until_ms), BROKER(fence_end),
};

static const struct record_field session_fields[] = {
    SESSION(id), SESSION(endings_cap), SESSION(n_endings), SESSION(endings_at), SESSION(is_durable),
};

/* --- writing ---------------------------------------------------------------------------------- */

void snapshot_write(const struct broker *broker, struct buf *out)
{
    assert(route_all_under_way(broker) == 0 && broker->touched == NULL);
    assert(!broker_has_departures(broker));
    RECORD_WRITE(out, broker_fields, broker);
    record_write_int(out, (int64_t)broker->sessions.n_items);
    const struct session_claims *session;
    for (size_t at = 0; (session = id_map_next(&broker->sessions, &at)) != NULL;) {
        RECORD_WRITE(out, session_fields, session);
        record_write_bytes(out, (const char *)session->endings,
                           session->endings_cap * sizeof(*session->endings));
    }
    record_write_int(out, (int64_t)broker->keys.n_keys);
    for (const struct key *key = broker->keys.all; key != NULL; key = key->next) {
        key_record_write(key, out);
    }
    const struct multi_lock *multi_lock;
    record_write_int(out, (int64_t)broker->n_multi_locks);
    DL_FOREACH (broker->multi_locks, multi_lock) {
        event_record_write(&(struct event){.kind = EV_CLAIM, .claim = multi_lock->asked}, out);
        record_write_int(out, multi_lock->asked_at_ms);
        record_write_int(out, (int64_t)multi_lock->n_claims);
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

static void snapshot_read_session(struct broker *broker, struct record_input *in)
{
    struct session_claims *session = alloc_zeroed(1, sizeof(*session));
    size_t endings_len;
    RECORD_READ(in, session_fields, session);
    const char *endings = record_read_bytes(in, &endings_len);
    if (endings_len != session->endings_cap * sizeof(*session->endings)) {
        in->is_bad = true;
        session->endings_cap = session->n_endings = session->endings_at = 0;
    } else if (endings_len > 0) {
        session->endings = (uint64_t *)alloc_copy(endings, endings_len);
    }
    if (session->id == 0 || id_map_find(&broker->sessions, session->id) != NULL) {
        in->is_bad = true;
        free(session->endings);
        free(session);
        return;
    }
    id_map_add(&broker->sessions, session->id, session);
}

static void snapshot_read_multi_lock(struct broker *broker, struct record_input *in)
{
    struct event event;
    event_record_read(&event, in);
    int64_t asked_at_ms = record_read_int(in);
    size_t n_claims = (size_t)record_read_int(in);
    in->is_bad = in->is_bad || event.kind != EV_CLAIM ||
                 !multi_lock_restore(broker, &event.claim, asked_at_ms, n_claims);
}

/* Makes room for so many keys, most of which have a lease. */
static void snapshot_reserve(struct broker *broker, int64_t n_keys)
{
    key_table_reserve(&broker->keys, (size_t)n_keys);
    id_map_reserve(&broker->leases, (size_t)n_keys);
}

void snapshot_read(struct broker *broker, struct record_input *in)
{
    assert(broker->keys.n_keys == 0 && broker->sessions.n_items == 0);
    RECORD_READ(in, broker_fields, broker);
    for (int64_t n_sessions = record_read_int(in); n_sessions > 0 && !in->is_bad; n_sessions--) {
        snapshot_read_session(broker, in);
    }
    for (int64_t n_keys = record_read_int(in); n_keys > 0 && !in->is_bad; n_keys--) {
        key_record_read(broker, in);
        snapshot_reserve(broker, timing_min(n_keys, in->end - in->at));
    }
    for (int64_t n_left = record_read_int(in); n_left > 0 && !in->is_bad; n_left--) {
        snapshot_read_multi_lock(broker, in);
    }
}
