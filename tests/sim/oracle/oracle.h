/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Checks the promises of the daemons from outside. The oracle sees the lines on their sockets, the
 * clients' views, and the expiry of keys in Redis. It knows what was promised, and nothing of how
 * the daemon does it.
 *
 * A client believes to hold a key from the moment when it reads `granted` until it sends unlock,
 * reads `lost`, or its connection ends. A client that does not read, because it stands still,
 * believes so until the last valid_until_ms that it has read, and beyond that for as long as its
 * daemon runs and has not written `lost`.
 *
 *     exclusion    no two clients believe to hold a key
 *     expiry       none does when the key expires in Redis; no valid_until_ms is beyond that
 *     fences       each grant's is larger than all before, of its key, and not ahead of the clock
 *     order        on one host, earlier requests are granted earlier
 *     arrival      on all hosts, exclusive claims are granted in their order, within 0.1 s
 *     turns        no client is overtaken by more claims of other hosts than two turns of each, or
 *                  one more for each earlier grant of a semaphore on its own host
 *     tries        a lingering lease refuses no try before its bound; a held key does so at once
 *     answers      each request gets one, of its kind, and within its own timeout
 *     notices      at_risk and safe in turn, lost once, each when it is true
 *     risk         each holder on a lease at risk has been told
 *     cost         if the daemon died now, the others would have its key within a ttl
 *     sessions     locks of sessions outlive the daemon, with their fences; no others do
 *     named        a request that is sent again finds its lock as it was; an unlock by id ends it
 *     limits       those of the configuration, as it is now
 *     release      keys that no client of the host wants are deleted in Redis, unless they linger
 *     rest         a key stays locked for at_least_ms, unless its grant was unused, and for
 *                  rest_after_loss
 *     jobs         a job waits out an outage or a leftover; its key expires with its period
 *     consent      a job is granted only with it; a start without a grant leaves no cooldown
 *     stall        a probe gets an unused key within the longest stall that the manual states
 *     roll call    no replica answers one, even if it accepts writes
 *     evictions    they restart no recovery, and begin one only 10 s after the end of the last
 *     window       a window narrows when it is unused, but never below the validity of a lock
 *     needless     no lock expires whose daemon could reach its master in the last third of the ttl
 *     progress     when faults have ended, all waiting clients are served, soon
 *     the end      nothing is left, in Redis and in the daemons
 *
 * Exclusion, the order of fences and rests can break only where an exception of oracle_exception.h
 * applies.
 */

#include "daemon/core/effect.h"
#include "daemon/core/event.h"
#include "tests/sim/oracle/oracle_exception.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct client;
struct host;
struct oracle;
struct probe;
struct sim_call;
struct world;

enum breach { BREACH_OVERLAP, BREACH_FALLING_FENCE, BREACH_EARLY_GRANT, BREACH_LOSS, N_BREACHES };

/* How often each exception has excused each kind of breach. */
struct excuses {
    uint64_t counts[N_EXCEPTIONS][N_BREACHES];
};

struct oracle *oracle_new(void);
struct oracle *oracle_free(struct oracle *oracle);
void oracle_begin(struct oracle *oracle, struct world *world);
const struct excuses *oracle_excuses(const struct oracle *oracle); /* of this world */

/* The daemon: what it reads, what it writes, its end, its pauses. */
void oracle_read(struct oracle *oracle, struct host *host, const struct event *event);
void oracle_wrote(struct oracle *oracle, struct host *host, const struct effect *effect);
void oracle_reserved(struct oracle *oracle, const struct fx_notice *reserved);
/* The daemon has written all immediate effects of the event. */
void oracle_stepped(struct oracle *oracle, const struct host *host, const struct event *event);
/* The first is called while the daemon's core still exists, the second afterwards. */
void oracle_host_goes(struct oracle *oracle, const struct host *host);
void oracle_host_gone(struct oracle *oracle, const struct host *host);
/* The host has lost power, and with it its clients and its journal. Its daemon has gone before. */
void oracle_lost_power(struct oracle *oracle, const struct host *host);
/* It is the next one of a host that has a journal, and has read that, but done nothing yet. */
void oracle_taken_over(struct oracle *oracle, const struct host *host);
void oracle_paused(struct oracle *oracle, const struct host *host);
/* Its daemon goes by other settings from now on. */
void oracle_reloaded(struct oracle *oracle, const struct host *host);
/* Hints of other hosts get lost until then. */
void oracle_unheard(struct oracle *oracle, int64_t until_us);

/* The clients. */
void oracle_connected(struct oracle *oracle, struct host *host, uint64_t session_id,
                      struct client *client);
bool oracle_knows_peer(const struct oracle *oracle,
                       uint64_t session_id); /* its daemon runs, and has not seen it go */
void oracle_peer_left(struct oracle *oracle, uint64_t session_id);
void oracle_believes(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                     int64_t until_ms);
void oracle_hears(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                  int64_t until_ms);
/* It has asked for less: from here on it believes no longer than that, whatever the answer. */
void oracle_doubts(struct oracle *oracle, uint64_t session_id, int key, int64_t fence,
                   int64_t until_ms);
void oracle_believes_no_more(struct oracle *oracle, uint64_t session_id, int key, int64_t fence);

/* A program of another make, which holds the key for certain. It has one at a time. */
void oracle_stranger_begins(struct oracle *oracle, int key);
void oracle_stranger_ends(struct oracle *oracle, int key);

/* Redis. */
void oracle_sent(struct oracle *oracle, const struct host *host, const struct sim_call *sent);
/* Its daemon begins a renewal, which is never sent if the connection is down. */
void oracle_renews(struct oracle *oracle, const struct host *host,
                   const struct fx_command *renewal);
/* Checks the window in a roll call of its daemon, and notes the ttl of any other command. */
void oracle_follow_window(struct oracle *oracle, struct host *host, const struct effect *effect);
/* Checks the cooldown in an acquire, a renewal or a release of its daemon. */
void oracle_judge_cooldown(struct oracle *oracle, const struct host *host,
                           const struct effect *effect);
void oracle_leaves(struct oracle *oracle, struct host *host); /* its daemon leaves the list */
void oracle_before_call(struct oracle *oracle, int master);   /* it is about to execute a command */
void oracle_executed(struct oracle *oracle, const struct sim_call *executed);
/* The same for a master that has been replaced, and still serves some hosts. */
void oracle_executed_by_former(struct oracle *oracle, const struct sim_call *executed);
void oracle_heard(struct oracle *oracle, const struct host *host, const struct sim_call *answered);
void oracle_ran_out(struct oracle *oracle, const char *key, size_t key_len);
/* Redis forgets locks: with its next answer, all or the last ones are missing. */
void oracle_forgot(struct oracle *oracle);
/* The same for evictions, which a recovery can follow after a pause. */
void oracle_evicted(struct oracle *oracle);
/* A replica takes over. `was_confirming`: it has every write for which a daemon has waited. */
void oracle_promoted(struct oracle *oracle, bool was_confirming);
/* In a cluster, the key's slot moves, or a daemon hears who has it. */
void oracle_routed(struct oracle *oracle, int key);
/* Redis has lost the key while its slot is moving. */
void oracle_lost_in_move(struct oracle *oracle, int key);
/* A redirect names a master that the daemon does not know yet. */
void oracle_misrouted(struct oracle *oracle, const struct host *host);
void oracle_clock_stepped(struct oracle *oracle); /* forward */
void oracle_clock_set_back(struct oracle *oracle, int64_t by_ms);
void oracle_cluster_flushed(struct oracle *oracle);

/* The probe is waiting for a lock. */
void oracle_judge_stall(struct oracle *oracle, const struct probe *probe);

/* Nobody waits, nobody believes. */
bool oracle_is_quiet(const struct oracle *oracle);
/* Progress: what is still waiting after the bound (in ms) that the plan allows. */
int64_t oracle_patience_ms(const struct oracle *oracle);
void oracle_judge_waiting(struct oracle *oracle);
void oracle_judge_rest(struct oracle *oracle);
