/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 *      a lease:            the key's user and name, the number of holders, the lease
 *      a grant:            the id of its lease, the claim
 *      a key, version 1:   user, name, whether it has holders without a record,
 *                          the number of leases, leases, the number of grants, grants
 *
 * key_record.h has the formats of a lease and a claim.
 */

#include "daemon/core/save/journal_record.h"

#include "daemon/core/leases/release.h"
#include "daemon/core/save/key_record.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"

#define JOURNAL_RECORD_NO_SESSION UINT64_MAX /* an id that no client ever gets */

/* --- writing ---------------------------------------------------------------------------------- */

static bool journal_record_needs_lease(const struct lease *lease)
{
    const struct key *key = lease->key;
    /* No client holds the lease, so the next run can release it. */
    if (lease->state != LEASE_HELD || key_n_reported(key) == 0) {
        return true;
    }
    /* A session holds the lease, or is waiting for it. */
    return key->n_durable > 0;
}

static bool journal_record_needs_grant(const struct claim *grant)
{
    return grant->is_durable && grant->state == CLAIM_GRANTED;
}

const struct lease *journal_record_find_lease(const struct broker *broker,
                                              const struct fx_journal *change)
{
    const struct lease *lease = id_map_find(&broker->leases, change->id);
    return lease != NULL && journal_record_needs_lease(lease) ? lease : NULL;
}

const struct claim *journal_record_find_grant(const struct broker *broker,
                                              const struct fx_journal *change)
{
    const struct session_claims *session = id_map_find(&broker->sessions, change->session_id);
    const struct key *key = key_find(broker, change->key, change->key_len);
    if (session == NULL || key == NULL) {
        return NULL;
    }
    const struct claim *grant = key_find_claim_of(key, session, change->lock_id);
    if (grant == NULL || grant->id != change->id || !journal_record_needs_grant(grant)) {
        return NULL;
    }
    return grant;
}

void journal_record_write_lease(const struct lease *lease, struct buf *out)
{
    const struct key *key = lease->key;
    record_write_int(out, key->user->id);
    record_write_bytes(out, key->name, key->name_len);
    record_write_int(out, lease->state == LEASE_HELD ? key_n_reported(key) : 0);
    key_record_write_lease(lease, out);
}

void journal_record_write_grant(const struct claim *grant, struct buf *out)
{
    record_write_int(out, (int64_t)grant->key->lease->id);
    key_record_write_claim(grant, out);
}

void journal_record_list(const struct broker *broker,
                         void (*take)(void *ctx, const struct fx_journal *change), void *ctx)
{
    const struct session_claims *session;
    const struct lease *lease;
    const struct claim *grant;
    for (size_t at = 0; (session = id_map_next(&broker->sessions, &at)) != NULL;) {
        if (session->is_durable) {
            take(ctx, &(struct fx_journal){.subject = SUBJECT_SESSION, .id = session->id});
        }
    }
    for (size_t at = 0; (lease = id_map_next(&broker->leases, &at)) != NULL;) {
        if (journal_record_needs_lease(lease)) {
            take(ctx, &(struct fx_journal){.subject = SUBJECT_LEASE, .id = lease->id});
        }
    }
    for (const struct key *key = broker->keys.all; key != NULL; key = key->next) {
        DL_FOREACH (key->grants, grant) {
            if (journal_record_needs_grant(grant)) {
                struct fx_journal change = emit_change_of_grant(grant);
                take(ctx, &change);
            }
        }
    }
}

/* --- reading ---------------------------------------------------------------------------------- */

/* The key to which a lease belongs, as a record names it. */
struct journal_record_key {
    uint32_t user_id;
    const char *name;
    size_t name_len;
};

static struct journal_record_key journal_record_read_key(struct record_input *in)
{
    struct journal_record_key key = {.user_id = (uint32_t)record_read_int(in)};
    key.name = record_read_bytes(in, &key.name_len);
    in->is_bad |= key.name_len > UINT16_MAX;
    return key;
}

/* Whether the broker has no lease with this id, and the key has none in this state. */
static bool journal_record_is_new(const struct broker *broker, const struct key *key,
                                  const struct lease *lease)
{
    if (lease->id == 0 || id_map_find(&broker->leases, lease->id) != NULL) {
        return false;
    }
    switch (lease->state) {
    case LEASE_ACQUIRING:
        return key == NULL || key->acquiring == NULL;
    case LEASE_HELD:
        return key == NULL || key->lease == NULL;
    case LEASE_RELEASING:
        return true;
    }
    return false;
}

/* Commands that were in flight will never be answered. The number of fences that were used is not
 * known, so the next grant takes later ones. */
static void journal_record_forget_commands(struct lease_record *record)
{
    struct lease *lease = &record->lease;
    record->command = (struct lease_command){0};
    lease->leftover.may_be_set |= lease->leftover.n_unanswered > 0;
    lease->leftover.n_unanswered = 0;
    lease_drop_fences(lease);
    if (lease->use == USE_LINGERING) {
        lease->use = USE_ACTIVE;
    }
}

/* Reads a lease, and adds it to its key. Returns NULL if it has no value or makes no sense; in the
 * second case the input is marked as bad. */
static struct lease *journal_record_take_lease(const struct journal_record_reader *reader,
                                               const struct journal_record_key *named,
                                               struct record_input *in)
{
    struct broker *broker = reader->broker;
    struct lease_record record;
    key_record_read_lease(&record, in);
    const struct key *known = key_find(broker, named->name, named->name_len);
    in->is_bad |= !journal_record_is_new(broker, known, &record.lease);
    /* A daemon that was killed in the middle of a step can have saved a lease before its value was
     * drawn. No command of that lease has reached Redis. */
    if (in->is_bad || !reader->has_value(reader->ctx, record.lease.id)) {
        return NULL;
    }
    struct user *user = user_open(broker->users, named->user_id);
    struct key *key = key_get(broker, user, named->name, named->name_len);
    user_close(broker->users, user);
    key_touch(broker, key);
    journal_record_forget_commands(&record);
    return key_record_add_lease(broker, key, &record);
}

/* Sets how many holders of the held lease are still to be read. */
static void journal_record_set_unread(struct journal_record_reader *reader,
                                      const struct lease *lease, int64_t n_holders)
{
    id_map_remove(&reader->unread, lease->id);
    if (lease->state == LEASE_HELD && n_holders > 0) {
        id_map_add(&reader->unread, lease->id, (void *)(intptr_t)n_holders);
    }
}

static int64_t journal_record_unread(const struct journal_record_reader *reader,
                                     const struct lease *lease)
{
    return (intptr_t)id_map_find(&reader->unread, lease->id);
}

/* Reads a grant, and adds it to the key of `lease`, which can be NULL. */
static bool journal_record_take_grant(struct journal_record_reader *reader,
                                      const struct lease *lease, struct record_input *in)
{
    struct claim_record record;
    key_record_read_claim(&record, in);
    int64_t n_unread = lease != NULL ? journal_record_unread(reader, lease) : 0;
    if (in->is_bad || n_unread == 0 || record.claim.state != CLAIM_GRANTED) {
        return false;
    }
    journal_record_set_unread(reader, lease, n_unread - 1);
    key_record_add_claim(reader->broker, lease->key, &record);
    return true;
}

bool journal_record_read_lease(struct journal_record_reader *reader, struct record_input *in)
{
    struct journal_record_key named = journal_record_read_key(in);
    int64_t n_holders = record_read_int(in);
    const struct lease *lease = journal_record_take_lease(reader, &named, in);
    if (lease != NULL) {
        journal_record_set_unread(reader, lease, n_holders);
    }
    return lease != NULL;
}

bool journal_record_read_grant(struct journal_record_reader *reader, struct record_input *in)
{
    uint64_t lease_id = (uint64_t)record_read_int(in);
    return journal_record_take_grant(reader, id_map_find(&reader->broker->leases, lease_id), in);
}

bool journal_record_read_v1_key(struct journal_record_reader *reader, struct record_input *in)
{
    struct journal_record_key named = journal_record_read_key(in);
    bool has_others = record_read_int(in) != 0;
    const struct lease *held = NULL;
    for (int64_t n_leases = record_read_int(in); n_leases > 0 && !in->is_bad; n_leases--) {
        const struct lease *lease = journal_record_take_lease(reader, &named, in);
        if (lease != NULL && lease->state == LEASE_HELD) {
            held = lease;
            journal_record_set_unread(reader, held, 1); /* in case the record ends too early */
        }
    }
    int64_t n_grants = record_read_int(in);
    if (in->is_bad) {
        return false;
    }
    if (held != NULL) {
        journal_record_set_unread(reader, held, n_grants + has_others);
    }
    for (; n_grants > 0; n_grants--) {
        if (!journal_record_take_grant(reader, held, in)) {
            return false;
        }
    }
    return true;
}

/* --- after the last record -------------------------------------------------------------------- */

/* Releases a lease without grants. Holders that have no record rely on it until
 * `believed_until_ms`, unless that is RELEASE_AT_ONCE. Their daemon has crashed, so
 * `rest_after_loss` applies. */
static void journal_record_release(struct broker *broker, struct lease *lease,
                                   int64_t believed_until_ms)
{
    if (believed_until_ms != RELEASE_AT_ONCE && broker->settings.rest_after_loss_ms > 0) {
        lease_let_rest(lease, believed_until_ms + broker->settings.rest_after_loss_ms);
    }
    release_begin(broker, lease);
    lease->release->over_at_ms = DEADLINE_NEVER; /* the broker does not know the time yet */
    lease->release->believed_until_ms = believed_until_ms;
}

/* Holders that have no record shared the lease with the grants that go on, and rely on it until its
 * present end. For that long, one revoked grant keeps the lease and their permits taken. */
static void journal_record_keep_others(struct broker *broker, struct key *key)
{
    struct lease *lease = key->lease;
    const struct claim *last = key->grants->prev;
    struct claim_record others = {
        .session_id = JOURNAL_RECORD_NO_SESSION,
        .user_id = key->user->id,
        .timer_at_ms = DEADLINE_NEVER,
    };
    others.claim = (struct claim){
        .id = last->id,
        .state = CLAIM_REVOKED,
        .ending = ENDING_TTL,
        .terms = {.ttl_ms = lease->ttl_ms,
                  .limit = lease->limit,
                  .permits = lease_is_counted(lease) ? lease->n_permits - key->n_in_use : 0},
        .asked_at_ms = last->asked_at_ms,
        .granted_at_ms = last->granted_at_ms,
        .fence = last->fence + 1,
        .hold_until_ms = DEADLINE_NEVER,
        .ttl_lost_at_ms = DEADLINE_NEVER,
        .ttl_until_ms = lease->times.valid_until_ms,
    };
    lease->fences.next = lease->fences.end = timing_max(lease->fences.end, last->fence + 2);
    key_record_add_claim(broker, key, &others);
}

void journal_record_finish(struct journal_record_reader *reader)
{
    struct broker *broker = reader->broker;
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        struct lease *lease = key->lease;
        bool has_others = lease != NULL && journal_record_unread(reader, lease) > 0;
        if (lease != NULL && key->grants == NULL) {
            journal_record_release(broker, lease,
                                   has_others ? lease->times.valid_until_ms : RELEASE_AT_ONCE);
        } else if (has_others) {
            journal_record_keep_others(broker, key);
        }
        if (key->acquiring != NULL) {
            journal_record_release(broker, key->acquiring, RELEASE_AT_ONCE);
        }
    }
    id_map_deinit(&reader->unread);
}
