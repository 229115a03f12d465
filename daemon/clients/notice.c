/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Prints notifications for the holder of a lock, and logs lost locks.
 */

#include "daemon/clients/notice.h"

#include "daemon/base/text.h"
#include "daemon/clients/print_buf.h"
#include "daemon/core/broker.h"
#include "daemon/core/trace.h"

#include <inttypes.h>

/* Sentences about a lost lock, by reason: for its client, and for the log, with a hint for
 * administrators. Locks that end because the daemon stops are not logged: that is all of them. */
static const struct notice_loss {
    const char *message;
    enum log_level level;
    const char *hint;
} notice_losses[] = {
    [ENDING_EXPIRED] = {"the lease could not be renewed in time", LOG_LEVEL_WARNING,
                        "Redis did not confirm the renewal in time; check the connection to Redis"},
    [ENDING_TAKEN] = {"another client has overwritten the key in Redis", LOG_LEVEL_WARNING,
                      "another host or another program has written the key in Redis"},
    [ENDING_DELETED] = {"the key is gone from Redis", LOG_LEVEL_WARNING,
                        "the key was deleted, or Redis lost data"},
    [ENDING_FORCED] =
        {"an administrator forced the lock open", LOG_LEVEL_WARNING,
         "the force_unlock line in the log of the administrator's host names the user"},
    [ENDING_MAX_HOLD] = {"the lock reached its maximum hold time", LOG_LEVEL_NOTICE,
                         "held for longer than max_hold allows"},
    [ENDING_TTL] = {"the ttl expired, and the lock was not renewed", LOG_LEVEL_NOTICE,
                    "the client did not refresh the lock within its lifetime, or within a ttl "
                    "without renewals"},
    [ENDING_SHUTDOWN] = {"the daemon is stopping", 0, NULL},
};

static void notice_log_lost(struct session *session, const struct fx_notice *notice)
{
    const struct notice_loss *loss = &notice_losses[notice->reason];
    char key[TEXT_SAFE_CAP];
    if (loss->hint != NULL) {
        process_log(&session->process, ACCOUNT_LOG_LOST, loss->level,
                    "lost key=\"%s\" fence=%" PRId64 " reason=%s held_ms=%" PRId64 " hint=\"%s\"",
                    text_quotable(notice->key, notice->key_len, key), notice->fence,
                    trace_ending(notice->reason), notice->held_ms, loss->hint);
    }
}

void notice_handle_late_loss(struct session_set *sessions, const struct fx_notice *notice)
{
    struct user *user = account_note_late_loss(sessions->users, notice->user_id);
    struct log_limit *limit = account_log_limit(user, ACCOUNT_LOG_LOST, LOG_LEVEL_WARNING);
    char key[TEXT_SAFE_CAP];
    if (limit == NULL) {
        return;
    }
    log_due(limit, LOG_LEVEL_WARNING,
            "lost key=\"%s\" fence=%" PRId64 " reason=%s uid=%" PRIu32 " hint=\"found after the "
            "release, so the holder was not notified; do not keep data in Redis under the name of "
            "a lock; for an hour, this user's releases wait for Redis and report such a loss\"",
            text_quotable(notice->key, notice->key_len, key), notice->fence,
            trace_ending(notice->reason), notice->user_id);
}

/* A detached lock has no client that could confirm the loss, so the key is unlocked here. The ping
 * follows the unlock through the core, and its reply ends the session if no other key is left. */
static void notice_unlock_detached(struct session *session, const struct fx_notice *notice)
{
    struct ev_request from = {
        .user_id = session->process.creds.uid,
        .session_id = session->id,
        .key = notice->key,
        .key_len = notice->key_len,
    };
    session_post(session, &(struct event){.kind = EV_UNLOCK,
                                          .unlock = {.from = from, .fence = notice->fence}});
    session_post_echo(request_new(&session->set->requests, &session->requests, session,
                                  &(struct request){.method = METHOD_PING}));
}

/* Handles the loss of one key. The other keys of the same token are locks of their own. */
static void notice_lose_detached(struct session *session, const struct fx_notice *notice)
{
    switch (notice->reason) {
    case ENDING_MAX_HOLD:
        /* The holder has chosen this end, so the key is free at once. */
        notice_unlock_detached(session, notice);
        break;
    case ENDING_SHUTDOWN:
        /* The holder does not know that the daemon stops, so the key stays locked. */
        break;
    default:
        /* The grant is gone, or lasts until the holder unlocks or its validity has ended. */
        session_end_idle(session);
        break;
    }
}

/* Whether the notice is not worth keeping: a client that is away or does not read gets the next
 * renewal instead. */
static bool notice_is_stale(const struct session *session, enum effect_kind kind)
{
    return kind == FX_RENEWED && (session->is_kept || session->conn->is_socket_full);
}

/* Makes a `safe` or `renewed` of one key apply to all keys of its lock. Returns false if it does
 * not, because another key is lost or still at risk. */
static bool notice_cover_lock(const struct session *session, enum effect_kind kind,
                              struct message_lock *told)
{
    struct broker_lock lock;
    if (!broker_describe_lock(session->set->broker, session->id, (uint64_t)told->lock_id, &lock)) {
        return false;
    }
    for (size_t i = 0; i < lock.n_grants; i++) {
        if (lock.grants[i].valid_until_ms < told->valid_until_ms) {
            told->valid_until_ms = lock.grants[i].valid_until_ms;
        }
    }
    return kind == FX_RENEWED || !lock.is_at_risk;
}

void notice_send(struct session_set *sessions, enum effect_kind kind,
                 const struct fx_notice *notice)
{
    static const char *const methods[] = {[FX_AT_RISK] = "at_risk",
                                          [FX_SAFE] = "safe",
                                          [FX_RENEWED] = "renewed",
                                          [FX_WANTED] = "wanted",
                                          [FX_LOST] = "lost"};
    struct session *session = session_find(sessions, notice->session_id);
    if (session == NULL || notice_is_stale(session, kind)) {
        return;
    }
    if (session->state == SESSION_DETACHED) {
        if (kind == FX_LOST) {
            notice_log_lost(session, notice);
            notice_lose_detached(session, notice);
        }
        return;
    }
    if (session->state == SESSION_AWAY) {
        if (kind == FX_LOST) {
            notice_log_lost(session, notice);
        }
        return; /* the client learns the state of its lock when it sends the request again */
    }
    struct message_lock lock = {
        .key = notice->key,
        .key_len = notice->key_len,
        .lock_id = (int64_t)notice->lock_id,
        .fence = notice->fence,
    };
    if (kind == FX_AT_RISK) {
        lock.lost_at_ms = notice->lost_at_ms;
    } else if (kind == FX_SAFE || kind == FX_RENEWED) {
        lock.valid_until_ms = notice->valid_until_ms;
        if (notice->lock_id != 0 && !notice_cover_lock(session, kind, &lock)) {
            return;
        }
    } else if (kind == FX_LOST) {
        lock.reason = trace_ending(notice->reason);
        lock.message = notice_losses[notice->reason].message;
        notice_log_lost(session, notice);
    }
    struct buf *out = session_out(session);
    struct print print = print_buf_open(out, print_buf_room(notice->key_len));
    message_print_notice(&print, methods[kind], &lock);
    print_literal(&print, "\n");
    print_buf_close(out, &print);
    session_printed(session);
}
