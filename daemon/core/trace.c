/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Turns events and effects into text, by tables of words indexed by the enumerators.
 */

#include "daemon/core/trace.h"

#include "daemon/base/text.h"
#include "daemon/core/event.h"

#include <inttypes.h>

static const char *const trace_endings[] = {
    [0] = "",
    [ENDING_NEVER] = "never",
    [ENDING_RELEASED] = "released",
    [ENDING_STALE_FENCE] = "stale_fence",
    [ENDING_EXPIRED] = "expired",
    [ENDING_TAKEN] = "taken",
    [ENDING_DELETED] = "deleted",
    [ENDING_MAX_HOLD] = "max_hold",
    [ENDING_TTL] = "ttl",
    [ENDING_FORCED] = "forced",
    [ENDING_SHUTDOWN] = "shutdown",
};
static const char *const trace_refusals[] = {
    [REFUSED_HELD] = "held",
    [REFUSED_NOT_HELD] = "not_held",
    [REFUSED_TIMEOUT] = "timeout",
    [REFUSED_UNAVAILABLE] = "unavailable",
    [REFUSED_ALREADY_HELD] = "already_held",
    [REFUSED_LIMIT] = "limit",
    [REFUSED_CANCELLED] = "cancelled",
    [REFUSED_SHUTTING_DOWN] = "shutting_down",
};
static const char *const trace_answers[] = {
    [ANSWER_OURS] = "ours",         [ANSWER_TAKEN] = "taken",     [ANSWER_GONE] = "gone",
    [ANSWER_TRANSIENT] = "not now", [ANSWER_REFUSED] = "refused", [ANSWER_UNKNOWN] = "unknown",
    [ANSWER_UNSENT] = "unsent",
};
static const char *const trace_links[] = {
    [LINK_CONNECTING] = "connecting", [LINK_UP] = "up", [LINK_DOWN] = "down"};

const char *trace_ending(enum ending ending)
{
    return trace_endings[ending];
}

static void trace_text(struct buf *out, const char *before, const char *text, size_t len)
{
    char safe[TEXT_SAFE_CAP];
    buf_printf(out, "%s%s", before, text_safe(text, len, safe));
}

/* --- events ----------------------------------------------------------------------------------- */

static const char *const trace_verbs[] = {
    [EV_CLAIM] = "claim",   [EV_UNLOCK] = "unlock",   [EV_REFRESH] = "refresh",
    [EV_CANCEL] = "cancel", [EV_INSPECT] = "inspect", [EV_FORCE] = "force",
    [EV_ECHO] = "echo",     [EV_CONSENT] = "consent",
};
static const char *const trace_facts[] = {
    [EV_HOSTS] = "heard that the list of hosts has changed",
    [EV_ROUTED] = "some keys have another route",
    [EV_HEARING] = "hears other hosts from here on",
    [EV_STOP] = "is to stop",
    [EV_SETTINGS] = "has other settings",
    [EV_CLONED] = "gives up its instance to a clone",
    [EV_TIME] = "time has come",
};
static const char *const trace_hints[] = {
    [EV_OFFERED] = "is offered to this host",
    [EV_RECALLED] = "is waited for elsewhere",
    [EV_TRIED] = "was tried elsewhere",
    [EV_INQUIRY] = "was tried elsewhere, by a host that inquires",
    [EV_RESPONSE] = "has a response from another host",
};

static void trace_limit(struct buf *out, int64_t limit)
{
    if (lock_kind_of(limit) == LOCK_SHARED) {
        buf_printf(out, " shared");
    } else if (lock_kind_of(limit) == LOCK_COUNTED) {
        buf_printf(out, " limit %" PRId64, limit);
    }
}

static void trace_terms(struct buf *out, const struct terms *terms)
{
    buf_printf(out,
               " ttl %" PRId64 " wait %" PRId64 " retry %" PRId64 " max %" PRId64
               " attempt %" PRId64 " hold %" PRId64 "%s%s",
               terms->ttl_ms, terms->wait_ms, terms->retry_interval_ms, terms->retry_max,
               terms->attempt_timeout_ms, terms->max_hold_ms, terms->fail_fast ? " fail fast" : "",
               terms->auto_refresh ? "" : " no refresh");
    trace_limit(out, terms->limit);
    if (terms->permits > 0) {
        buf_printf(out, " permits %" PRId64, terms->permits);
    }
    if (terms->at_least_ms > 0) {
        buf_printf(out, " at least %" PRId64, terms->at_least_ms);
    }
    if (terms->lifetime_ms > 0) {
        buf_printf(out, " lifetime %" PRId64, terms->lifetime_ms);
    }
    if (terms->once_per_ms != 0) {
        buf_printf(out, " once per %" PRId32 " outage %" PRId32, terms->once_per_ms,
                   terms->outage_wait_ms);
    }
    buf_printf(out, "%s", terms->tells_wanted ? " tells if wanted" : "");
}

static void trace_asked(struct buf *out, const struct event *event)
{
    const struct ev_request *from = &event->inspect; /* the head of all of them */
    buf_printf(out, "%" PRIu64 ":%" PRIu64 " asks %s", from->session_id, from->request_id,
               trace_verbs[event->kind]);
    if (event->kind == EV_CLAIM && event->claim.n_keys > 0) {
        buf_printf(out, " %zu keys", event->claim.n_keys);
    } else if (from->key != NULL) {
        trace_text(out, " ", from->key, from->key_len);
    }
    if (from->lock_id != 0) {
        bool must_exist = event->kind == EV_CLAIM && event->claim.must_exist;
        buf_printf(out, " lock %" PRIu64 "%s", from->lock_id, must_exist ? " had" : "");
    }
    if (event->kind == EV_CLAIM) {
        trace_terms(out, &event->claim.terms);
    } else if (event->kind == EV_UNLOCK && event->unlock.at_least_ms > 0) {
        buf_printf(out, " at least %" PRId64, event->unlock.at_least_ms);
    } else if (event->kind == EV_UNLOCK && event->unlock.is_unused) {
        buf_printf(out, " unused");
    } else if (event->kind == EV_REFRESH && event->refresh.lifetime_ms > 0) {
        buf_printf(out, " lifetime %" PRId64, event->refresh.lifetime_ms);
    }
}

static void trace_outcome(struct buf *out, const struct ev_outcome *outcome)
{
    buf_printf(out, "answer to #%" PRIu64 " value %" PRIu64 ": %s", outcome->op_id,
               outcome->lease_id, trace_answers[outcome->answer]);
    if (outcome->stage == OUTCOME_INTERIM) {
        buf_printf(out, ", waits for a replica");
    }
    if (outcome->text != NULL) {
        buf_printf(out, " (%s)", outcome->text);
    }
}

static void trace_roll_call(struct buf *out, const struct ev_roll_call *answer)
{
    buf_printf(out, "roll call %" PRIu32 ": ", answer->route_id);
    if (answer->answer != ANSWER_OURS) {
        buf_printf(out, "%s", trace_answers[answer->answer]);
    } else {
        buf_printf(out, "%s %" PRId64 "%s%s%s", answer->is_recovering ? "recovery" : "clear",
                   answer->version, answer->is_intact ? ", intact" : "",
                   answer->is_evicting ? ", evicting" : "",
                   answer->is_listed ? "" : ", not on the list");
    }
}

void trace_event(struct buf *out, const struct event *event)
{
    switch (event->kind) {
    case EV_CLAIM:
    case EV_UNLOCK:
    case EV_REFRESH:
    case EV_CANCEL:
    case EV_CONSENT:
    case EV_INSPECT:
    case EV_FORCE:
    case EV_ECHO:
        trace_asked(out, event);
        break;
    case EV_SESSION_DURABLE:
        buf_printf(out, "session %" PRIu64 " is to last", event->durable_session_id);
        break;
    case EV_SESSION_GONE:
        buf_printf(out, "session %" PRIu64 " has gone", event->gone.session_id);
        break;
    case EV_OUTCOME:
        trace_outcome(out, &event->outcome);
        break;
    case EV_QUERIED:
        trace_text(out, "answer about ", event->queried.from.key, event->queried.from.key_len);
        buf_printf(out, ": %s", trace_answers[event->queried.answer]);
        break;
    case EV_LINK:
        buf_printf(out, "link %" PRIu32 " is %s", event->link.route_id,
                   trace_links[event->link.state]);
        break;
    case EV_ROLL_CALL:
        trace_roll_call(out, &event->roll_call);
        break;
    case EV_JOIN:
        buf_printf(out, "is to put %s on the list", event->join.member);
        break;
    case EV_OFFERED:
    case EV_RECALLED:
    case EV_TRIED:
    case EV_INQUIRY:
    case EV_RESPONSE:
        trace_text(out, "heard that ", event->hint.key, event->hint.key_len);
        buf_printf(out, " %s", trace_hints[event->kind]);
        break;
    case EV_REVOKED:
        buf_printf(out, "lease %" PRIu64 " was %s", event->revoked.lease_id,
                   event->revoked.is_deleted ? "deleted" : "taken away");
        break;
    case EV_HOSTS:
    case EV_ROUTED:
    case EV_HEARING:
    case EV_STOP:
    case EV_SETTINGS:
    case EV_CLONED:
    case EV_TIME:
        buf_printf(out, "%s", trace_facts[event->kind]);
        break;
    }
}

/* --- effects ---------------------------------------------------------------------------------- */

static const char *const trace_words[] = {
    [FX_ACQUIRE] = "lock",        [FX_RENEW] = "renew",         [FX_RELEASE] = "release",
    [FX_FORGET] = "forget",       [FX_QUERY] = "query",         [FX_FORCE] = "force",
    [FX_JOURNAL] = "note",        [FX_GRANTED] = "granted",     [FX_UNLOCKED] = "unlocked",
    [FX_REFRESHED] = "refreshed", [FX_CANCELLED] = "cancelled", [FX_INSPECTED] = "inspected",
    [FX_FORCED] = "forced",       [FX_ECHOED] = "echoed",       [FX_REFUSED] = "refused",
    [FX_AT_RISK] = "at_risk",     [FX_SAFE] = "safe",           [FX_RENEWED] = "renewed",
    [FX_WANTED] = "wanted",       [FX_LOST] = "lost",           [FX_ENDED] = "ended",
    [FX_NOTED] = "noted",         [FX_RESPOND] = "respond",     [FX_REPEATED] = "repeated",
    [FX_SPLIT] = "split",         [FX_RESERVED] = "reserved",   [FX_LOST_LATE] = "lost late",
};

static void trace_word(struct buf *out, enum effect_kind kind, const char *key, size_t key_len)
{
    buf_printf(out, "%s", trace_words[kind]);
    if (key != NULL) {
        trace_text(out, " ", key, key_len);
    }
}

static void trace_command(struct buf *out, enum effect_kind kind, const struct fx_command *command)
{
    trace_word(out, kind, command->key, command->key_len);
    buf_printf(out, " #%" PRIu64, command->op_id);
    if (kind == FX_ACQUIRE) {
        buf_printf(out, " ttl %" PRId64 " value %" PRIu64 "%s", command->ttl_ms, command->lease_id,
                   command->may_queue ? "" : " no queue");
    } else if (kind == FX_RELEASE) {
        buf_printf(out, " value %" PRIu64 "%s", command->lease_id,
                   command->offer_ms > 0 ? "" : " left free");
    } else if (command->fence_count > 0) {
        buf_printf(out, " fences %" PRId64, command->fence_count);
    }
    if (command->is_quiet) {
        buf_printf(out, " quiet");
    }
    if (command->examines) {
        buf_printf(out, " examine");
    }
    if (command->recovery_version != 0) {
        buf_printf(out, " restore");
    }
    if (command->may_shorten) {
        buf_printf(out, " shorten to %" PRId64, command->ttl_ms);
    }
    trace_limit(out, command->limit);
    if (lock_kind_of(command->limit) == LOCK_COUNTED) {
        buf_printf(out, " permits %" PRId64, command->n_permits);
    }
    if (command->at_once > 0) {
        buf_printf(out, ", %" PRId64 " at once", command->at_once);
    }
    if (command->is_at_front) {
        buf_printf(out, ", at the front");
    }
    if (command->rest_ms > 0) {
        buf_printf(out, " rests %" PRId64, command->rest_ms);
    }
}

static void trace_refusal(struct buf *out, const struct fx_reply *reply)
{
    buf_printf(out, " %s", trace_refusals[reply->refusal]);
    if (reply->refusal == REFUSED_NOT_HELD) {
        buf_printf(out, " (%s)", trace_endings[reply->why]);
    }
    if (reply->refusal == REFUSED_HELD && reply->remaining_ms >= 0) {
        buf_printf(out, " remaining %" PRId64, reply->remaining_ms);
    }
    if (reply->limit != NULL) {
        buf_printf(out, " %s", reply->limit);
    }
    if (reply->last_error != NULL) {
        buf_printf(out, " (%s)", reply->last_error);
    }
}

static void trace_reply(struct buf *out, enum effect_kind kind, const struct fx_reply *reply)
{
    buf_printf(out, "%" PRIu64 ":%" PRIu64 " ", reply->session_id, reply->request_id);
    trace_word(out, kind, reply->key, reply->key_len);
    switch (kind) {
    case FX_GRANTED:
    case FX_REPEATED:
        if (reply->grants == NULL) {
            buf_printf(out, " fence %" PRId64 " until %" PRId64, reply->fence,
                       reply->valid_until_ms);
            break;
        }
        for (size_t i = 0; i < reply->n_grants; i++) {
            const struct fx_grant *grant = &reply->grants[i];
            trace_text(out, ", ", grant->key, grant->key_len);
            buf_printf(out, " fence %" PRId64 " until %" PRId64, grant->fence,
                       grant->valid_until_ms);
        }
        break;
    case FX_UNLOCKED:
        buf_printf(out, " after %" PRId64, reply->held_ms);
        break;
    case FX_REFRESHED:
        buf_printf(out, " ttl %" PRId64 " until %" PRId64, reply->ttl_ms, reply->valid_until_ms);
        break;
    case FX_CANCELLED:
        buf_printf(out, " %s", reply->cancelled ? "yes" : "no");
        break;
    case FX_REFUSED:
        trace_refusal(out, reply);
        break;
    default:
        break;
    }
}

static void trace_notice(struct buf *out, enum effect_kind kind, const struct fx_notice *notice)
{
    buf_printf(out, "%" PRIu64 " ", notice->session_id);
    trace_word(out, kind, notice->key, notice->key_len);
    buf_printf(out, " fence %" PRId64, notice->fence);
    if (kind == FX_AT_RISK) {
        buf_printf(out, " lost at %" PRId64, notice->lost_at_ms);
    } else if (kind == FX_SAFE || kind == FX_RENEWED) {
        buf_printf(out, " until %" PRId64, notice->valid_until_ms);
    } else if (kind == FX_LOST || kind == FX_LOST_LATE || kind == FX_ENDED) {
        buf_printf(out, " (%s)", trace_endings[notice->reason]);
    }
}

static void trace_change(struct buf *out, const struct fx_journal *change)
{
    static const char *const subjects[] = {
        [SUBJECT_SESSION] = "session",
        [SUBJECT_LEASE] = "lease",
        [SUBJECT_GRANT] = "grant",
        [SUBJECT_HOSTS] = "hosts",
    };
    buf_printf(out, "journal %s %" PRIu64, subjects[change->subject], change->id);
}

void trace_effect(struct buf *out, const struct effect *effect)
{
    switch (effect->kind) {
    case FX_ACQUIRE:
    case FX_RENEW:
    case FX_RELEASE:
        trace_command(out, effect->kind, &effect->command);
        break;
    case FX_FORGET:
        buf_printf(out, "forget value %" PRIu64, effect->command.lease_id);
        break;
    case FX_QUERY:
    case FX_FORCE:
        trace_word(out, effect->kind, effect->query.key, effect->query.key_len);
        break;
    case FX_RESPOND:
        trace_word(out, effect->kind, effect->inquiry.key, effect->inquiry.key_len);
        buf_printf(out, " to inquiry %" PRIu64, effect->inquiry.inquiry_id);
        break;
    case FX_ROLL_CALL:
        buf_printf(out, "roll call %" PRIu32 " version %s%s", effect->roll_call.route_id,
                   effect->roll_call.version, effect->roll_call.named != NULL ? " report" : "");
        break;
    case FX_LEAVE:
        buf_printf(out, "leave the list");
        break;
    case FX_JOURNAL:
        trace_change(out, &effect->change);
        break;
    case FX_DEPARTED:
        buf_printf(out, "%" PRIu64 " departed", effect->departed_session_id);
        break;
    case FX_AT_RISK:
    case FX_SAFE:
    case FX_RENEWED:
    case FX_WANTED:
    case FX_LOST:
    case FX_ENDED:
    case FX_NOTED:
    case FX_RESERVED:
    case FX_LOST_LATE:
        trace_notice(out, effect->kind, &effect->notice);
        break;
    default:
        trace_reply(out, effect->kind, &effect->reply);
        break;
    }
}
