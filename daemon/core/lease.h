/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A lease: one acquisition of a key in Redis, from the first attempt until no answer about it can
 * come any more.
 *
 *      first attempt                   confirmed in time
 *   o ---------------> LEASE_ACQUIRING -----------------> LEASE_HELD -----> over, taken, deleted: o
 *                        |      |                             |
 *      certainly not     |      | nobody wants it any more,   | nobody wants it
 *      set: o <----------+      | and it may be set           | any more
 *                               v                             v
 *                            LEASE_RELEASING <----------------+
 *                               |
 *                               +--> Redis has answered the release, or nothing can be left: o
 *
 * A HELD lease without grants that has too few permits for the next claim gives them back, and
 * becomes ACQUIRING again (permits.h).
 *
 * A lease that was held and is lost becomes RELEASING, too, if an acquire of it has not been
 * answered yet.
 *
 * A lease has one value in Redis, which the store finds by the lease's id. All attempts of a lease
 * use that value, so the next attempt recognises one whose answer was lost. After a release was
 * sent, the value is never used again: a RELEASING lease does not come back, the key gets a new
 * one.
 */

#include "daemon/base/table.h"
#include "daemon/core/effect.h"
#include "daemon/core/timing.h"

struct key;
struct pending_reply;

enum __attribute__((packed)) lease_state { LEASE_ACQUIRING = 1, LEASE_HELD, LEASE_RELEASING };

/* The one command of a lease that is under way: an acquire, a renewal or a release. */
struct lease_command {
    uint64_t id;       /* 0: an acquire that waits for the connection */
    int64_t due_ms;    /* after this time it counts as unanswered */
    int64_t n_permits; /* how many grants the lease must allow from now on, see permits.h */
    /* RENEW: the limit of the claim that needs more permits; 0: none does */
    int64_t limit;
    int64_t at_once;     /* so many of them are for one claim: all or none; 0: one for each claim */
    int32_t fence_count; /* how many fences it reserves */
    enum command_kind kind; /* 0: none */
    bool gives_back;        /* n_permits is smaller than before */
    bool may_shorten;       /* RENEW: it may shorten the expiry */
    bool may_queue;         /* if the key is taken, it leaves its value in Redis's queue */
    bool is_prompted;       /* it was sent before the claims' intervals were over ... */
    bool is_offered;        /* ... because another host has passed the key on to this one */
    bool is_restore;        /* RENEW: it sets the lease again if Redis has forgotten it */
    bool is_recalled;       /* another host has begun to wait since it was sent */
    bool is_quiet;          /* the key's holders have had an inquiry, and are not notified again */
    uint64_t inquiry_id;    /* the inquiry for the key's holders, see tries.h; 0: none */
};

/* The members that a lease does not need while it is simply held: the command under way, the traces
 * of earlier ones, the replies that wait for them, and its end. */
struct lease_traffic {
    struct lease_command command;
    int64_t retry_at_ms; /* the earliest time for a renewal or release after one that failed */
    struct pending_reply *pending_replies; /* replies that wait for this lease */
    enum ending in_question; /* how it has ended, as Redis says; or 0. A roll call ... */
    /* ... has confirmed that; or has shown that Redis had forgotten it, and in_question is 0 */
    bool is_lost;
    int64_t idle_since_ms; /* since when the lease's is_idle is set */
    /* the key stays taken until then: a claim with at_least_ms was granted, or its holder has asked
     * for that later; 0: it does not rest */
    int64_t rests_until_ms;
    /* if the lease is recalled, claims after this one wait until the other host had its turn */
    uint64_t last_claim_id;

    /* Traces that Redis may have of the lease, beside those that it has confirmed. */
    struct {
        uint64_t last_acquire_id; /* of the acquire that was sent last */
        uint32_t n_unanswered;    /* acquires without an answer */
        bool may_be_set;          /* an acquire was never answered, or too late */
        bool may_queue;           /* an acquire was to leave its value in Redis's queue ... */
        /* ... and has found the key taken, so it may wait there. HELD: for more permits */
        bool is_queued;
    } leftover;

    /* HELD: renewals that may shorten the expiry, see renew.c. */
    struct {
        size_t n_unanswered;
        int64_t ttl_ms;        /* the shortest ttl of them; INT64_MAX: there are none */
        int64_t before_ttl_ms; /* the same without the last one */
    } shortening;

    /* RELEASING */
    struct {
        int64_t believed_until_ms; /* it has run out, but a holder may rely on it until then */
        /* when nothing of it can be left in Redis; INT64_MAX: not known */
        int64_t over_at_ms;
        int64_t pause_ms; /* the pause after the last release that failed; 0: none has */
        int64_t gap_ms;   /* how long the key is left free before it is offered; 0: not at all */
        bool is_gap;      /* it was deleted, and the key is free now */
        bool is_resting;  /* it was answered, and Redis keeps the key taken until rests_until_ms */
        struct lease *next; /* in key->releasing */
    } release;
};

/* The protocol's limits let permits and durations fit into 32 bits (proto/wire/message.h). */
struct lease {
    uint64_t id; /* 0: nothing was sent for it yet */
    struct key *key;
    enum lease_state state;
    /* Redis does not know yet that it has fewer permits, or that its key rests */
    bool must_tell_redis;
    bool must_restore;      /* HELD: Redis may have forgotten it, see recovery.h */
    bool is_idle;           /* HELD: unused, and kept for a while, see linger.h */
    int32_t limit;          /* its kind, see permits.h */
    int32_t n_permits;      /* how many grants it allows for certain, if it has a limit */
    int32_t ttl_ms;         /* the ttl for the next command */
    int32_t longest_ttl_ms; /* the longest ttl that Redis may have for it */
    int32_t at_least_ms;    /* that of the claim for which it was acquired (terms.h) */
    /* Never NULL, and changed through lease_traffic() only. Between their renewals, HELD leases
     * mostly have none, and share one that is empty. */
    const struct lease_traffic *traffic;

    /* HELD */
    struct lease_times times;
    uint64_t shortened_by_id; /* the last executed renewal that could shorten it; 0: none */
    int64_t granted_until_ms; /* the end of the last grant; -1: there was none */
    struct {
        int64_t next, end; /* the fences that are left for its grants, end excluded */
        int32_t block;     /* the size of the block when it was new */
        /* permits came after it: other hosts may have had later fences. A claim for several permits
         * excludes their holders, and needs a new block */
        bool is_old;
        /* a doubt has begun since the block came. After two faults at once, another host may have
         * had the key, with a later fence */
        bool is_before_recovery;
        bool is_outdated; /* that doubt is over: the next grant needs a new block */
    } fences;

    /* Passing the key on to other hosts, see handoff.h. */
    struct {
        int64_t got_at_ms; /* since when this host has the key */
        bool is_in_turns;  /* another host has passed it on, or waited when it came */
        bool is_recalled;  /* another host waits */
        /* an administrator has taken it away, so there are no more grants on it */
        bool is_revoked;
        /* another host still waits, as far as is known; is_recalled stays when it has left */
        bool others_wait;
        bool may_linger; /* its value tells other hosts that it can linger, see linger.h */
    } handoff;
};

/* The memory that a user pays for a lease: the lease with its traffic, its value in the store, and
 * the tables around both. */
enum { LEASE_BYTES = sizeof(struct lease) + sizeof(struct lease_traffic) + 128 };

/* Creates a lease, which is ACQUIRING until its owner says otherwise. */
struct lease *lease_new(struct key *key);
void lease_free(struct lease *lease);

/* The lease's traffic, to change it. */
struct lease_traffic *lease_traffic(struct lease *lease);
/* Its command was answered or given up. */
void lease_end_command(struct lease *lease);
/* Frees the traffic of a HELD lease if nothing can come of it any more. */
void lease_tidy(struct lease *lease, int64_t now_ms);
/* A pause after a failed command ends at that time, if not earlier. */
void lease_retry_by(struct lease *lease, int64_t at_ms);

/* The size of the block of fences that goes with an acquisition, and the largest one. A busy Redis
 * runs about 100,000 lock scripts a second; at 64 fences each they stay behind the 8,192 that a
 * millisecond of the fence clock brings, so that fences grow even if Redis forgets the counter. */
enum { LEASE_FENCES_MIN = 64, LEASE_FENCES_MAX = 1 << 20 };

/* How many fences the next renewal should reserve: 0 while more than half of the block is left,
 * else four times as many as last time. */
int32_t lease_fences_wanted(const struct lease *lease);

/* Discards the unused fences. The next block has the smallest size again: if blocks grew without
 * being used, the counter in Redis would outrun the clock that it restarts from. */
void lease_drop_fences(struct lease *lease);

/* Takes over a block of fences that came with a confirmation, unless the lease has a newer one. */
void lease_take_fences(struct lease *lease, int64_t first, int64_t count);

/* Redis has confirmed that the key is ours: computes the lease's times anew. */
void lease_confirm(struct lease *lease, const struct broker_settings *settings,
                   const struct ev_outcome *outcome);

/* The key already had our value, perhaps since another host has passed it on. Then Redis may keep
 * it for less than our ttl. */
void lease_set_found(struct lease *lease);

/* Whether Redis would keep the key for longer than ttl_ms if the renewal did not shorten its
 * expiry. */
bool lease_would_shorten(const struct lease *lease);

/* The lease's command is about to be sent. A renewal that can shorten the expiry limits the lease
 * to the shorter time until lease_mark_executed(). */
void lease_mark_sent(struct lease *lease, const struct broker_settings *settings, int64_t now_ms);
/* A command has its first outcome, in any state of the lease. A replica might still be awaited. */
void lease_mark_executed(struct lease *lease, const struct broker_settings *settings,
                         const struct ev_outcome *outcome);
/* An acquire has its last outcome, in any state of the lease. */
void lease_mark_acquired(struct lease *lease, enum answer answer);

/* The ttl that is certain: the confirmed one, or a shorter one that is under way. */
int64_t lease_sure_ms(const struct lease *lease);
/* The ttl from which the pauses between retries follow: the certain one, or the next one if that is
 * shorter. */
int64_t lease_pace_ms(const struct lease *lease);
/* Whether the lease can never be good for ttl_ms, since a shorter renewal was never answered. */
bool lease_may_be_cut(const struct lease *lease, int64_t ttl_ms);

/* Whether an acquire of it may still set the key. Then it must be released. */
bool lease_may_be_set(const struct lease *lease);
/* Whether anything of it may be in Redis, perhaps only its place in the queue. Then it must be
 * released. */
bool lease_may_be_known(const struct lease *lease);

/* The key stays taken until then, at least. Keys with several holders do not rest. */
void lease_let_rest(struct lease *lease, int64_t until_ms);
/* Whether it is for one grant only, after which the key rests. */
bool lease_is_for_one(const struct lease *lease);
/* Whether the key stays taken after a release. */
bool lease_rests(const struct lease *lease, int64_t now_ms);

/* How long Redis keeps the key for another host to which it is offered. */
int64_t lease_offer_ms(const struct lease *lease);
