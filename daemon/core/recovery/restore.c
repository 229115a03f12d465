/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Walks through the keys of a route, and marks their leases as lost or as ones to restore.
 */

#include "daemon/core/recovery/restore.h"

#include "daemon/core/state/key.h"

bool restore_is_needed(const struct broker *broker, const struct route *route)
{
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        struct lease *lease;
        if (route != NULL && key->route != route) {
            continue;
        }
        if (key_has_lease(key)) {
            return true;
        }
        KEY_FOREACH_RELEASING (key, lease) {
            if (lease_keeps_key(lease, broker->now_ms)) {
                return true;
            }
        }
    }
    return false;
}

/* Ends the key's releases for which Redis had no lease. That is no failure for a lease that Redis
 * has not confirmed since the last recovery, because Redis can have lost it. */
static void restore_end_releases(struct broker *broker, struct key *key)
{
    const struct recovery *recovery = &key->route->recovery;
    struct lease *lease;
    KEY_FOREACH_RELEASING (key, lease) {
        if (lease_is_missing(lease)) {
            bool is_explained = recovery->restored_version != 0 &&
                                lease->times.sent_at_ms <= recovery->restoring_since_ms;
            lease->presence = is_explained ? PRESENCE_FORGOTTEN : PRESENCE_LOST;
            key_touch(broker, key);
        }
    }
}

/* All hosts wait for this lease. So its pause ends, and a renewal in flight is given up, because
 * that renewal might wait for a replica. */
static void restore_hurry(const struct broker *broker, struct lease *lease)
{
    lease_retry_by(lease, broker->now_ms);
    if (lease->command != NULL && lease->command->kind == COMMAND_RENEW) {
        lease->command->due_ms = broker->now_ms;
    }
}

static void restore_mark_lease(struct broker *broker, struct lease *lease, bool must_restore)
{
    lease->must_restore = lease->is_awaited = must_restore;
    if (must_restore && lease->fences.age == FENCES_CURRENT) {
        lease->fences.age = FENCES_IN_RECOVERY;
    }
    /* The next command shows again whether Redis has the lease. */
    if (lease->presence == PRESENCE_QUESTIONED) {
        lease->presence = PRESENCE_ASSUMED;
    }
    if (must_restore) {
        restore_hurry(broker, lease);
    }
    lease->key->route->recovery.n_to_restore += must_restore;
    key_touch(broker, lease->key);
}

void restore_mark_leases(struct broker *broker, struct route *route, bool must_restore)
{
    route->recovery.n_to_restore = 0;
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        struct lease *lease;
        if (key->route != route) {
            continue;
        }
        if (key_has_lease(key)) {
            restore_mark_lease(broker, key->lease, must_restore);
        }
        KEY_FOREACH_RELEASING (key, lease) {
            if (lease->must_restore || lease_keeps_key(lease, broker->now_ms)) {
                restore_mark_lease(broker, lease, must_restore);
            }
        }
        if (must_restore) {
            restore_end_releases(broker, key);
        }
    }
}

void restore_mark_missing(struct broker *broker, struct route *route)
{
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        struct lease *lease;
        if (key->route != route) {
            continue;
        }
        if (key_has_lease(key) && lease_is_missing(key->lease)) {
            restore_mark_lease(broker, key->lease, /* must_restore= */ true);
        }
        KEY_FOREACH_RELEASING (key, lease) {
            if (lease_is_missing(lease) && lease_keeps_key(lease, broker->now_ms)) {
                restore_mark_lease(broker, lease, /* must_restore= */ true);
            }
        }
        restore_end_releases(broker, key);
    }
}

void restore_mark_moved(struct broker *broker, struct lease *lease)
{
    bool keeps_key = lease->state == LEASE_HELD ? !lease_has_no_permits(lease)
                                                : lease_keeps_key(lease, broker->now_ms);
    if (!keeps_key) {
        return;
    }
    lease->must_restore = true;
    lease->fences.age = FENCES_OUTDATED; /* another host might have had the key meanwhile */
    if (lease->presence == PRESENCE_QUESTIONED) {
        lease->presence = PRESENCE_ASSUMED;
    }
    lease->key->route->recovery.last_unmoved_command_id = broker->last_command_id;
    restore_hurry(broker, lease);
    key_touch(broker, lease->key);
}

int64_t restore_pause_ms(const struct broker *broker, const struct lease *lease,
                         const struct lease_command *failed, int64_t usual_ms)
{
    if (!lease->must_restore) {
        return usual_ms;
    }
    /* The command was sent before the recovery, so the restoring has not been tried yet. */
    if (failed->expiry != EXPIRY_RESTORE) {
        return 0;
    }
    /* The report waits for this lease, and renewals with the default ttl wait for the report. */
    return timing_min(usual_ms, timing_renew_pause(broker->settings.ttl_ms));
}

void restore_resolve(struct broker *broker, struct route *route)
{
    struct recovery *recovery = &route->recovery;
    for (struct key *key = broker->keys.all; key != NULL && recovery->has_questions;
         key = key->next) {
        if (key->route == route && key_has_lease(key) && lease_is_missing(key->lease)) {
            key->lease->presence = PRESENCE_LOST;
            key_touch(broker, key);
        }
        if (key->route == route) {
            restore_end_releases(broker, key);
        }
    }
    recovery->has_questions = false;
}

void restore_outdate_fences(const struct broker *broker, const struct route *route)
{
    for (struct key *key = broker->keys.all; key != NULL; key = key->next) {
        if (key->route == route && key_has_lease(key) &&
            key->lease->fences.age == FENCES_IN_RECOVERY) {
            key->lease->fences.age = FENCES_OUTDATED;
        }
    }
}
