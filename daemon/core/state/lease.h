/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A lease is this host's hold on one key in Redis. It exists from the first attempt to acquire the
 * key until no answer of Redis about it can arrive. The locks of local clients are grants on the
 * lease, and requests that wait for the key are claims. A lease can serve many grants in turn.
 *
 *                                       confirmed in time
 *      first attempt --> LEASE_ACQUIRING -----------------> LEASE_HELD
 *                           |        ^                        |    |
 *          no claim waits,  |        '------------------------'    |  given up: unused,
 *          or the answer    |         a counted lease has returned |  expired or lost
 *          came too late    |         all permits, and got none    |
 *                           v                                      |
 *                        LEASE_RELEASING <-------------------------'
 *                           |
 *                           '--> freed: Redis has confirmed the release, or has nothing to release,
 *                                and no former holder relies on the lease
 *
 * acquire.c, renew.c and release.c each drive one state. renew.c says when a held lease is renewed,
 * resized and given up.
 *
 * A lease has one value in Redis, and all of its attempts use that value. So an attempt recognises
 * an earlier attempt whose answer was lost. The value is never used again after a release was sent:
 * a RELEASING lease does not come back, and the key gets a new lease.
 *
 * There are three kinds of lease:
 *
 *      exclusive   one grant at a time, and no other host has the key
 *      shared      any number of grants (readers), on any number of hosts
 *      counted     a part of a semaphore. The lease has n_permits of the semaphore's `limit`, and
 *                  each grant uses one permit or several
 */

#include "daemon/base/table.h"
#include "daemon/core/effect.h"
#include "daemon/core/state/timing.h"

struct key;
struct pending_reply;

/* The numbers are saved (save/key_record.h). */
enum __attribute__((packed)) lease_state { LEASE_ACQUIRING = 1, LEASE_HELD, LEASE_RELEASING };

/*
 * Whether a held lease is available to claims. force_unlock can also revoke a lease whose acquire
 * is in flight. If that acquire fails, the lease is USE_ACTIVE again. A force_unlock that gives the
 * holders no time to stop ends the lease, as soon as its daemon has found that the key is deleted.
 *
 *                  no grant and no claim is left
 *      USE_ACTIVE -------------------------------> USE_LINGERING --> given up when its time is over
 *          |      <-------------------------------      |
 *          |              a claim arrives               |
 *          '-------> USE_REVOKED <----------------------'
 *     force_unlock        '--> given up when its holders have stopped, or at its expiry
 */
enum __attribute__((packed)) lease_use {
    USE_ACTIVE = 0,
    USE_LINGERING, /* kept for the next local claim, or until a joint release (linger.h) */
    USE_REVOKED,   /* no more grants or regular renewals; a recovery still restores the lease */
};

/*
 * What is known about the lease after Redis has reported it as missing. The key is then gone, or
 * taken: it has another value. Such a report can also mean that Redis has lost its data. So the
 * holders keep the lock until the next roll call, the script that detects a data loss (recovery.h).
 *
 *                     Redis reports the key                     the roll call finds
 *                     as gone or taken                          no data loss
 *    PRESENCE_ASSUMED --------------------> PRESENCE_QUESTIONED ------------------> PRESENCE_LOST
 *           ^                                  |         |
 *           '--- data loss: the lease is restored       '--- data loss explains why a release
 *                                                             found nothing --> PRESENCE_FORGOTTEN
 */
enum __attribute__((packed)) lease_presence {
    PRESENCE_ASSUMED = 0,
    PRESENCE_QUESTIONED, /* no grant is made and no command is sent until the roll call */
    PRESENCE_LOST,       /* the lease ends, and holders and pending unlocks are notified */
    PRESENCE_FORGOTTEN,  /* RELEASING only: pending unlocks succeed */
};

/*
 * Whether a data loss in Redis has made the lease's fencing tokens unsafe. If this host was also
 * cut off, another host might have had the key, with a later token. Redis issues no tokens during a
 * recovery, so the old block is used until the recovery has ended, unless this daemon might have
 * missed an earlier recovery.
 *
 *                    a recovery begins                      it ends
 *     FENCES_CURRENT -----------------> FENCES_IN_RECOVERY --------> FENCES_OUTDATED
 *           ^                                   |                           |
 *           '--------- a new block arrives -----'---------------------------'
 */
enum __attribute__((packed)) fences_age { FENCES_CURRENT = 0, FENCES_IN_RECOVERY, FENCES_OUTDATED };

/*
 * The progress of a release.
 *
 *                      confirmed, and gap_ms is set
 *      RELEASE_PENDING ----------------------------> RELEASE_GAP
 *        |      |      <----------------------------
 *        |      |       gap_ms later, a second release offers the key to the next host
 *        |      |
 *        |      '--- confirmed, and the key rests --> RELEASE_RESTING --> freed when the rest ends
 *        '--- confirmed otherwise --> freed
 */
enum release_stage {
    RELEASE_PENDING = 0, /* the release is due or in flight */
    RELEASE_GAP,         /* the key is free, for programs that cannot queue (handoff.h) */
    RELEASE_RESTING,     /* the key stays locked without a holder; the rest can be restored */
};

/* What a command does to the key's expiry in Redis, if the key stays locked. */
enum expiry_change {
    EXPIRY_EXTEND = 0, /* never sets an earlier expiry */
    EXPIRY_SHORTEN,    /* sets the expiry even if the present expiry is later */
    EXPIRY_RESTORE,    /* like EXPIRY_EXTEND, but creates the key if Redis has lost it */
};

/* A command whose answer the lease awaits: an acquire, a renewal or a release. */
struct lease_command {
    enum command_kind kind;
    enum expiry_change expiry;
    uint64_t id;         /* see lease_command_is_sent() */
    int64_t due_ms;      /* the timeout: after this time the command counts as unanswered */
    int32_t fence_count; /* how many fencing tokens the command reserves */
    int64_t n_permits;   /* how many permits the lease asks to have in total */
    bool gives_back;     /* the command returns permits, or repeats an unconfirmed return */
    bool saw_recall;     /* another host has begun to wait while the command was in flight */

    /* The request for the key, or for more permits, on behalf of the waiting claims. */
    struct {
        int64_t limit;       /* renewals: the limit of the first claim; 0: nothing is requested */
        int64_t at_once;     /* permits that one claim needs together; 0: each claim needs one */
        uint64_t inquiry_id; /* the inquiry for the key's holders, see tries.h; 0: none */
        int64_t age_ms;      /* acquires: sets the place in the queue of hosts, see arrival.h */
        bool is_quiet;       /* the key's holders have had an inquiry, and get no other message */
        bool examines;       /* every holder gets the inquiry, see tries.h */
        bool may_queue;      /* if the request fails, the lease joins the queue of hosts in Redis */
        bool is_prompted;    /* the request is made before the claims' retry intervals are over */
        bool is_offered;     /* another host has passed the key on to this host */
        bool is_ahead;       /* acquires: the request only queues, ahead of this host's release */
        bool is_at_front;    /* renewals: the request comes before the hosts that wait in Redis */
    } ask;
};

/* The data of a RELEASING lease. */
struct lease_release {
    enum release_stage stage;
    bool has_rested; /* the stage has been RELEASE_RESTING; like that stage, this is not saved */
    /* A holder might rely on the lease until this time, so the release is not sent earlier. */
    int64_t believed_until_ms;
    /* When the lease needs no release any more; DEADLINE_NEVER: unknown. */
    int64_t over_at_ms;
    int64_t pause_ms;   /* the pause after the last failed release; 0: no release has failed */
    int64_t gap_ms;     /* how long the key is left free before it is offered; 0: no gap */
    struct lease *next; /* in key->releasing */
};

#define LEASE_NOT_GRANTED (-1)        /* for granted_until_ms */
#define LEASE_NOT_SHORTENED INT32_MAX /* for the ttls in `shortening` */

/* The protocol's limits let permits and durations fit into 32 bits (proto/wire/message.h). */
struct lease {
    uint64_t id; /* 0: no command has been sent yet */
    struct key *key;
    enum lease_state state;
    enum lease_use use;
    enum lease_presence presence;
    bool must_restore;      /* Redis might have lost the lease, so the next command restores it */
    bool is_awaited;        /* a recovery waits for that command, see n_to_restore in route.h */
    bool must_tell_redis;   /* returned permits, a rest or a revocation need a renewal */
    enum ending loss;       /* QUESTIONED, LOST: whether Redis reported the key as gone or taken */
    int32_t limit;          /* as in terms.h; see lease_is_exclusive() and its neighbours */
    int32_t n_permits;      /* the permits that a counted lease has for certain */
    int32_t ttl_ms;         /* the ttl for the next command */
    int32_t longest_ttl_ms; /* the longest ttl that Redis might have for the key */
    int32_t at_least_ms;    /* that term of the claim for which the lease was acquired */
    /* claim_cooldown_end_ms() of the claim for which the lease was acquired. */
    int64_t cooldown_end_ms;
    int64_t cooldown_since_ms; /* the grant that has set the cooldown; 0: none has */

    struct lease_command *command;         /* NULL: no answer is awaited */
    struct lease_release *release;         /* NULL unless the lease is RELEASING */
    struct pending_reply *pending_replies; /* unlocks and refreshes that wait for Redis */

    struct lease_times times;   /* when to renew, warn and give up, see timing.h */
    int64_t retry_at_ms;        /* no renewal or release is sent earlier; 0: no pause */
    int64_t granted_until_ms;   /* when the last grant has ended, or LEASE_NOT_GRANTED */
    int64_t lingering_since_ms; /* when USE_LINGERING began */
    /* The key rests: it stays locked until this time even after the release (at_least_ms,
     * rest_after_loss). 0: the key does not rest. */
    int64_t rests_until_ms;

    /* What Redis might have of the lease, apart from what Redis has confirmed. */
    struct {
        uint64_t last_acquire_id; /* the acquire that was sent last */
        uint32_t n_unanswered;    /* acquires in flight, including those that have timed out */
        bool may_be_set;          /* a command might have set the key, and was not confirmed */
        bool may_queue;           /* an acquire was sent with ask.may_queue */
        bool is_queued; /* the lease might be in the queue of hosts, for the key or for permits */
    } leftover;

    /* Renewals with EXPIRY_SHORTEN. Such a renewal can arrive after a later renewal, so the lease
     * counts only for the shorter ttl until the answer is known. */
    struct {
        uint64_t last_executed_id; /* 0: Redis has executed none */
        uint32_t n_unanswered;
        int32_t ttl_ms;        /* the shortest ttl of the unanswered renewals */
        int32_t before_ttl_ms; /* shortening.ttl_ms before the last of them was sent */
    } shortening;

    /* The block of fencing tokens from which each grant takes the next. */
    struct {
        int64_t next, end; /* the unused tokens, `end` excluded */
        int32_t block;     /* the size of the block when it was new */
        enum fences_age age;
        /* The lease got more permits after this block. Their former holders might have had later
         * tokens, so a claim for several permits needs a new block. */
        bool predates_permits;
    } fences;

    /* Passing the key on to other hosts, see handoff.h. */
    struct {
        int64_t got_at_ms;      /* when this host acquired the key */
        uint64_t last_claim_id; /* if recalled: the last claim that this lease still serves */
        bool is_recalled;       /* another host has asked for the key, and gets the next turn */
        bool others_wait;       /* another host still waits, according to the latest news */
        bool is_in_turns;       /* the key came from another host, or another host waited then */
        bool may_linger;        /* the lease's value tells other hosts that it can linger */
        bool is_collecting;     /* the next permits continue this host's turn, and begin no other */
    } handoff;

    /* The latest arrival that the lease serves if it is recalled (arrival.h). It is 0 if the
     * stored record lacks it, so the claims of such a lease queue again, by their age. */
    int64_t serves_until_ms;

    /* Before this time, an unlock need not wait for the release (linger.h). It is not saved,
     * because the next run of the daemon has no subscription at first. */
    int64_t fresh_until_ms;
    /* The end of USE_LINGERING if the lease only waits for a joint release (linger.h); otherwise 0.
     * It is not saved, so the next run of the daemon releases such a lease at once. */
    int64_t joint_release_at_ms;
    /* The last unlock, until Redis has shown whether its holder still had the key (linger.h). It is
     * not saved. */
    struct {
        int64_t fence; /* of its grant; 0: there is no such unlock */
        uint32_t user_id;
    } unchecked;
};

/* The memory that a user pays for a lease. The last term is for the lease's value in the store, and
 * for the entries in tables. */
enum {
    LEASE_BYTES =
        sizeof(struct lease) + sizeof(struct lease_command) + sizeof(struct lease_release) + 128
};

/* Creates a lease in the state ACQUIRING. */
struct lease *lease_new(struct key *key);
void lease_free(struct lease *lease);
/* Makes a held lease ACQUIRING again. It keeps its value, its place in the queue of hosts, and the
 * turn for which it collects permits. */
void lease_start_over(struct lease *lease);

/* --- states ----------------------------------------------------------------------------------- */

static inline bool lease_is_exclusive(const struct lease *lease)
{
    return lock_kind_of(lease->limit) == LOCK_EXCLUSIVE;
}

static inline bool lease_is_shared(const struct lease *lease)
{
    return lock_kind_of(lease->limit) == LOCK_SHARED;
}

static inline bool lease_is_counted(const struct lease *lease)
{
    return lock_kind_of(lease->limit) == LOCK_COUNTED;
}

/* Whether a counted lease has returned all of its permits, because they were too few for a
 * claim. */
static inline bool lease_has_no_permits(const struct lease *lease)
{
    return lease_is_counted(lease) && lease->n_permits == 0;
}

/* Whether a grant on the lease has ended. */
static inline bool lease_has_served(const struct lease *lease)
{
    return lease->granted_until_ms != LEASE_NOT_GRANTED;
}

/* Whether the key was given a rest, which might be over by now. See also lease_rests(). */
static inline bool lease_has_rest(const struct lease *lease)
{
    return lease->rests_until_ms != 0;
}

/* Whether Redis has reported the lease as gone or taken, and no data loss explains that so far. */
static inline bool lease_is_missing(const struct lease *lease)
{
    return lease->presence == PRESENCE_QUESTIONED || lease->presence == PRESENCE_LOST;
}

/* Whether an acquire might have set the key without a confirmation, or might still do so. */
bool lease_may_be_set(const struct lease *lease);
/* Whether Redis might have anything unconfirmed of the lease: the key, or a place in the queue. */
bool lease_may_be_known(const struct lease *lease);

/* --- commands --------------------------------------------------------------------------------- */

/* Gives the lease a command of this kind, and returns it. The lease must have no command. */
struct lease_command *lease_begin_command(struct lease *lease, enum command_kind kind);
/* The lease's command, if any, was answered or has timed out. */
void lease_end_command(struct lease *lease);

/* An acquire can wait for the connection or for its turn. It gets its id when it is sent. */
static inline bool lease_command_is_sent(const struct lease_command *command)
{
    return command->id != 0;
}

/* Whether the outcome belongs to the lease's command, not to an earlier command that timed out. */
static inline bool lease_awaits(const struct lease *lease, const struct ev_outcome *outcome)
{
    return lease->command != NULL && lease->command->id == outcome->op_id;
}

/* Whether the lease has returned permits, and Redis has not confirmed that yet. */
bool lease_is_returning_permits(const struct lease *lease);

/* Ends the pause after a failed command at `at_ms`, unless the pause ends earlier. */
void lease_retry_by(struct lease *lease, int64_t at_ms);

/* Records that the lease's command is about to be sent. */
void lease_mark_sent(struct lease *lease, const struct broker_settings *settings, int64_t now_ms);
/* Records the first outcome of a command, in any state. A replica might still be awaited. */
void lease_mark_executed(struct lease *lease, const struct broker_settings *settings,
                         const struct ev_outcome *outcome);
/* Records the last outcome of an acquire, in any state. */
void lease_mark_acquired(struct lease *lease, enum answer answer);

/* --- times ------------------------------------------------------------------------------------ */

/* Computes the lease's times from a command that Redis has confirmed. */
void lease_confirm(struct lease *lease, const struct broker_settings *settings,
                   const struct ev_outcome *outcome);

/* Records that an acquire found the lease's own value, for example because another host had offered
 * the key. The key might then have the expiry of the offer. */
void lease_set_found(struct lease *lease);

/* Whether Redis might have a longer ttl than ttl_ms, so that a renewal needs EXPIRY_SHORTEN. */
bool lease_would_shorten(const struct lease *lease);

/* The ttl that is certain: the confirmed ttl, or that of an unanswered shorter renewal. */
int64_t lease_sure_ms(const struct lease *lease);
/* The ttl from which timeouts and pauses follow: the certain ttl, or ttl_ms if that is shorter. */
int64_t lease_pace_ms(const struct lease *lease);
/* Whether the lease can never be certain for ttl_ms, because a shorter renewal has timed out. */
bool lease_may_be_cut(const struct lease *lease, int64_t ttl_ms);

/* How long Redis keeps the key for another host to which the key is offered. */
int64_t lease_offer_ms(const struct lease *lease);

/* Keeps the key locked until `until_ms` at least. Only the key of an exclusive lease can rest. */
void lease_let_rest(struct lease *lease, int64_t until_ms);
/* How long the key stays locked after a grant at `now_ms`. */
int64_t lease_cooldown_from(const struct lease *lease, int64_t now_ms);
/* Whether the lease serves only one grant, because the key rests afterwards. */
bool lease_is_for_one(const struct lease *lease);
/* Whether the key would stay locked after a release at this time. */
bool lease_rests(const struct lease *lease, int64_t now_ms);
/* Whether a former holder might rely on a RELEASING lease. */
bool lease_is_believed(const struct lease *lease, int64_t now_ms);
/* Whether a recovery must restore a RELEASING lease: it is believed, or its key rests. */
bool lease_keeps_key(const struct lease *lease, int64_t now_ms);

/* --- fencing tokens --------------------------------------------------------------------------- */

/* An acquire reserves LEASE_FENCES_MIN tokens, and a renewal up to LEASE_FENCES_MAX. The clock
 * adds 8,192 tokens in each millisecond (lua/parts/first_fence.lua). So up to 128,000 acquires a
 * second keep the counter below the clock, and tokens grow even if Redis loses the counter. */
enum { LEASE_FENCES_MIN = 64, LEASE_FENCES_MAX = 1 << 20 };

/* How many tokens the next renewal should reserve: 0 while more than half of the block is left,
 * otherwise four times as many as last time. */
int32_t lease_fences_wanted(const struct lease *lease);

/* Discards the unused tokens. The next block has the smallest size again: if blocks grew without
 * being used, the counter in Redis would outrun the clock that it restarts from. */
void lease_drop_fences(struct lease *lease);

/* Adopts a block that came with a confirmation, unless the lease has a newer block. */
void lease_take_fences(struct lease *lease, int64_t first, int64_t count);
