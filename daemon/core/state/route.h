/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Routes: to which master the commands of a key go. There is one route for all keys, or in a Redis
 * Cluster one for each master. Each route has its own link state and its own count of commands
 * under way, so a master that is down delays only its own keys.
 *
 * A key may get another route while it is held or asked for. Commands that were sent by the old
 * route are still answered, and are then subtracted from the old route's count.
 */

#include "daemon/base/pressure.h"
#include "daemon/core/state/state.h"

/* recovery.h has the drawing. */
enum recovery_state {
    RECOVERY_UNSURE = 0,
    RECOVERY_JOINING,
    RECOVERY_CONFIRMING,
    RECOVERY_OPEN,
    RECOVERY_RESTORING,
    RECOVERY_REPORTED,
};

/* After this time without a sponsor, a new daemon registers itself. */
enum { RECOVERY_ALONE_MS = 3000 };
/* A daemon that has stayed with its master for this long is not in a partition. Its replica is
 * merely slow, and Redis would have dropped a dead replica by now (repl-timeout). */
enum { RECOVERY_CONFIRMING_MS_MAX = 60000 };

/* What new locks wait for, according to the last roll call. */
struct recovery_wait {
    bool is_recovery;
    /* This daemon has no sign of a data loss, so Redis might just be new. Only messages differ. */
    bool is_first_contact;
    bool is_for_eviction; /* Redis has evicted keys; only messages differ */
    int64_t since_ms;     /* when this daemon learnt of the recovery */
    int64_t until_ms;     /* when the recovery ends at the latest; 0: unknown */
    int64_t n_awaited;    /* the daemons that have not reported */
    /* The instance of the daemon that is awaited longest; "others": unknown daemons; "": this
     * daemon, or none. */
    char awaited[HINT_INSTANCE_LEN + 1];
};

/* The daemon's part in the recovery protocol of one master: see recovery.h. Lists of daemons are
 * text, with a line "INSTANCE WINDOW" for each. */
struct recovery {
    enum recovery_state state;
    int64_t entered_at_ms; /* when the state was entered, or a recovery last interrupted it */
    int64_t version;       /* of the recovery in which all leases were restored; 0: a new daemon */

    /* The last recovery in which this daemon had to restore its leases. */
    int64_t restored_version;       /* its version */
    int64_t restoring_since_ms;     /* when the daemon learnt of it */
    uint64_t last_stale_command_id; /* the last command that was sent before then */
    size_t n_to_restore;            /* leases that are still to be restored */
    bool must_report;               /* the next roll call reports that all leases are restored */
    struct recovery_wait wait;
    int64_t watchful_until_ms; /* roll calls stay frequent for a moment after a recovery */

    uint64_t last_unmoved_command_id; /* the last command before a lease last moved to the master */

    /* See window.h. */
    int64_t window_ms;         /* for the next roll call */
    int64_t called_window_ms;  /* in the last roll call */
    int64_t secured_window_ms; /* 0: the entry is not secured */

    int64_t answered_at_ms; /* send time of the last answered roll call; 0: none was answered */
    int64_t call_at_ms;     /* time of the next roll call */
    bool is_calling;        /* a roll call is in flight */
    bool has_called;        /* a roll call was answered on this connection */
    bool has_questions;     /* leases wait for a roll call, see PRESENCE_QUESTIONED */
    bool is_evicting;       /* Redis might have evicted locks since the last recovery began */
    /* Why Redis has rejected the last roll call on this connection, or why evictions forbid new
     * locks between two recoveries; "": neither applies. */
    char error[LAST_ERROR_CAP];

    char *known;            /* the other daemons */
    bool is_up_to_date;     /* `known` is recent, so it names the daemons that can have leases */
    int64_t known_digest;   /* Redis's digest of `known`; 0: `known` is not a list of Redis */
    int64_t awaited_digest; /* of a list for which the recovery already waits; 0: none */
    char *joining;          /* new daemons that have asked this daemon to register them */
};

/* How long Redis keeps a daemon on its list after a roll call. */
static inline int64_t recovery_stay_ms(const struct recovery *recovery)
{
    return recovery->window_ms + 20000;
}

/* Whether the daemon's entry on the list has expired. */
static inline bool recovery_is_over(const struct broker *broker, const struct recovery *recovery)
{
    return broker->now_ms - recovery->answered_at_ms >= recovery_stay_ms(recovery);
}

/* One route, and whether commands can be sent there now. */
struct route {
    uint32_t id;
    enum link_state state;
    char error[LAST_ERROR_CAP]; /* while DOWN */
    struct recovery recovery;   /* whether this master may have forgotten locks */

    /* See throttle.h. */
    size_t n_under_way;                /* commands without an answer */
    struct fair_queue urgent, patient; /* keys and questions that wait until there are fewer */
    uint64_t n_let_through;
    int64_t rtt_ms, rtt_at_ms; /* the quickest answer of late, and when that was */
    struct pressure pressure;  /* a user with a long lane counts as flooding */
    int64_t renewing_until_ms; /* when a long lane with held keys is forgotten */
};

/* The route with that number, made if it is new. */
struct route *route_get(struct broker *broker, uint32_t route_id);
/* The one that the key's commands go by now. */
struct route *route_of(struct broker *broker, const char *name, size_t name_len);

/* Whether new leases may be asked for there. */
bool route_is_open(const struct route *route);
/* When this daemon learnt that the key's slot has moved; 0: it has seen no move. */
int64_t route_moved_at_ms(const struct broker *broker, const struct key *key);
/* Whether the holders of a key in that slot might have yet to restore it after a move. */
bool route_has_just_moved(const struct broker *broker, const char *name, size_t name_len,
                          int64_t now_ms);
#define ROUTE_JUST_MOVED "the key's slot has just moved to another master"
/* Whether the key's route is open, and the pause after a move of the key's slot is over. If only
 * that pause remains, this sets the key's timer. */
bool route_is_open_for(struct broker *broker, const struct key *key);
/* Begins the reason for a wait if `is_first_contact`. `rlock doctor` recognizes these words. */
#define ROUTE_FIRST_CONTACT "this daemon is new to Redis: "
/* Why a command to it gets no answer. */
const char *route_why_silent(const struct route *route);
/* The error of its connection while that is down, and else route_why_silent(). */
const char *route_error(const struct route *route);

/* Whether Redis can be used: some route is up, and none is down. */
bool route_all_up(const struct broker *broker);
/* Commands of all routes that are still to be answered. */
size_t route_all_under_way(const struct broker *broker);
