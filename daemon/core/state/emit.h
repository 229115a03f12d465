/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes effects. Each function appends one effect that tells the facts of that moment, and counts
 * it. None of them changes a fact. Replies without a reader (request_id 0) are left out.
 */

#include "daemon/core/state/state.h"

/* Until when the grant's holder may rely on it, if it hears nothing more. The lease may last longer
 * than was asked for, but the next renewal may shorten it. Without auto_refresh, the grant's own
 * end may come first. */
int64_t emit_valid_until(const struct broker *broker, const struct claim *grant);
/* The same if the time is `now_ms`. */
int64_t emit_valid_until_at(const struct broker *broker, const struct claim *grant, int64_t now_ms);
/* Describes the grants of a held lock, given its first claim. Returns their number. */
size_t emit_describe_lock(const struct broker *broker, const struct claim *first,
                          struct fx_grant ret[MULTI_LOCK_KEYS_MAX]);

/* For the store. The command of a lease is lease->command. */
void emit_command(struct broker *broker, const struct lease *lease);
void emit_forget(struct broker *broker, const struct lease *lease);
void emit_response(struct broker *broker, const struct ev_hint *inquiry);
/* `named`: the daemons that a report names; NULL: it is no report. */
void emit_roll_call(struct broker *broker, const struct route *route, const char *version,
                    const char *named);
void emit_leave(struct broker *broker, const struct route *route);
void emit_query(struct broker *broker, struct route *route, enum effect_kind kind,
                const struct ev_force *asked);

/* For the journal: the subject has begun, changed or ended. These functions do nothing for a
 * session or grant that is not durable, and for a lease that is NULL or has sent no command. */
void emit_journal_session(struct broker *broker, const struct session_claims *session);
void emit_journal_lease(struct broker *broker, const struct lease *lease);
void emit_journal_grant(struct broker *broker, const struct claim *grant);
void emit_journal_hosts(struct broker *broker);
/* The change by which emit_journal_grant() names a grant. */
struct fx_journal emit_change_of_grant(const struct claim *grant);

/* Replies. The caller fills in the rest of the reply that it gets, which is never NULL. */
struct fx_reply *emit_reply(struct broker *broker, enum effect_kind kind,
                            const struct ev_request *from);
struct fx_reply *emit_refused(struct broker *broker, const struct ev_request *from,
                              enum refusal refusal);
/* Replies to a request of an earlier event. */
struct fx_reply *emit_reply_later(struct broker *broker, enum effect_kind kind,
                                  const struct key *key, uint64_t session_id, uint64_t request_id);
/* Refuses the claim's request. A request for several keys is answered only once. */
struct fx_reply *emit_refused_claim(struct broker *broker, const struct claim *claim,
                                    enum refusal refusal);
/* Replies to a request for several keys. */
void emit_granted_all(struct broker *broker, const struct multi_lock *multi_lock);
void emit_granted(struct broker *broker, const struct claim *grant);
/* Replies to a claim that repeats a granted lock. `first` is the lock's first claim. */
void emit_repeated(struct broker *broker, const struct claim *first, const struct ev_claim *asked);
void emit_refreshed(struct broker *broker, const struct claim *grant, uint64_t session_id,
                    uint64_t request_id);
/* Copies bytes that may change before the step ends, and adds a NUL. Returns NULL for NULL. */
const char *emit_bytes(struct broker *broker, const char *bytes, size_t len);

/* Notices. */
void emit_notice(struct broker *broker, enum effect_kind kind, const struct claim *grant,
                 enum ending reason);
/* Emits a notice without counting it: one that the client might have missed, or FX_RESERVED. */
void emit_notice_again(struct broker *broker, enum effect_kind kind, const struct claim *grant);

void emit_departed(struct broker *broker, uint64_t session_id);
/* Reports that the last holder of the lease has lost its lock unknowingly; see linger.h. */
void emit_lost_late(struct broker *broker, const struct lease *lease);
