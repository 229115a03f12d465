/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks, also during faults, that a daemon which can reach its master serves its clients:
 *
 *     stall           a new lock is granted within the longest stall that the manual states
 *     needless loss   a lock that could have been renewed does not expire
 *
 * The longest stall is STALL_MS if every daemon can reach the master, and otherwise the missing
 * daemon's window + 2 s after the recovery began. A daemon that starts or widens its window can
 * also wait for a sponsor and for the replica. A lock could have been renewed if its daemon could
 * reach the master throughout the last third of the ttl, and for at least RENEWAL_MS.
 */

#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/sim_link.h"

#include <inttypes.h>

enum {
    RECONNECT_MS = 2500,   /* the longest pause between two attempts to connect */
    STALL_MS = 4000,       /* if every daemon can reach the master */
    STALL_SLACK_MS = 1000, /* for the roll call that learns of the end of a recovery */
    RENEWAL_MS = 250,      /* for a roll call that is retried, and a renewal */
};

/* --- who can reach the master ----------------------------------------------------------------- */

void oracle_note_links(struct oracle *oracle)
{
    const struct world *world = oracle->world;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        bool is_delayed = !host_is_linked(host);
        for (int master = 0; master < world->plan.n_masters; master++) {
            const struct sim_call *oldest = host->links[master].first;
            is_delayed |= oldest != NULL && oracle_is_slow(host, oldest);
        }
        if (is_delayed) {
            oracle->delayed_at_us[i] = world->now_us + ORACLE_TICK_US;
        }
    }
}

/* After a fault the daemon gets the time to notice a dead connection and to make a new one. Later
 * breaks of its connection are the daemon's own doing. */
int64_t oracle_reaches_since_us(const struct oracle *oracle, const struct host *host)
{
    int64_t mended_at_us = host_reaches_master_since_us(host);
    if (mended_at_us == INT64_MAX) {
        return INT64_MAX;
    }
    int64_t reconnect_us = (RECONNECT_MS + 3 * oracle->world->plan.redis_timeout_ms) * 1000;
    int64_t linked_at_us =
        oracle_earlier(oracle->delayed_at_us[host->idx], mended_at_us + reconnect_us);
    return oracle_later(mended_at_us, linked_at_us);
}

int64_t oracle_listens_since_us(const struct oracle *oracle, const struct host *host)
{
    return oracle_later(oracle_reaches_since_us(oracle, host), oracle->unheard_until_us);
}

/* --- stalls ----------------------------------------------------------------------------------- */

/* Leases expire later, and a recovery waits longer. At worst its wait begins again. */
void oracle_clock_set_back(struct oracle *oracle, int64_t by_ms)
{
    oracle->set_back_us += by_ms * 1000;
    for (int i = 0; i < HOSTS_MAX; i++) {
        for (int key = 0; key < CLIENT_KEYS_MAX; key++) {
            if (oracle->kept_until_us[i][key] > oracle->world->now_us) {
                oracle->kept_until_us[i][key] += by_ms * 1010;
            }
        }
    }
    for (int i = 0; i < oracle->world->plan.n_masters; i++) {
        struct master_note *master = &oracle->masters[i];
        int64_t waited_us = oracle->world->now_us - master->began_at_us;
        if (master->is_recovering) {
            master->set_back_us = oracle_earlier(master->set_back_us + by_ms * 1000,
                                                 waited_us + STALL_SLACK_MS * 1000);
        }
    }
}

static int64_t oracle_waits_since_us(const struct master_note *master)
{
    return master->began_at_us + master->set_back_us;
}

/* When the last data loss happened, or when the pause that follows an eviction ends. */
static int64_t oracle_lost_until_us(const struct master_note *master)
{
    if (master->void_at_us == 0 || master->void_at_us < master->recovered_at_us) {
        return master->lost_at_us;
    }
    return oracle_later(master->lost_at_us, master->recovered_at_us + EVICTION_PAUSE_MS * 1010);
}

/* Until when the last recovery can keep new locks waiting for the sake of this daemon. */
static int64_t oracle_awaited_until_us(const struct oracle *oracle,
                                       const struct daemon_note *daemon, int master)
{
    int64_t began_at_us = oracle->masters[master].began_at_us;
    /* A restarted daemon names the peers that it knew at any master. */
    int64_t remembered_at_us = 0;
    for (int i = 0; i < oracle->world->plan.n_masters; i++) {
        remembered_at_us = oracle_later(remembered_at_us, daemon->at[i].remembered_at_us);
    }
    if (remembered_at_us < began_at_us) {
        return 0;
    }
    int64_t wait_ms = oracle_window_max_ms(oracle, daemon) + WAIT_MARGIN_MS;
    int64_t until_us =
        oracle_waits_since_us(&oracle->masters[master]) + wait_ms * 1010 + STALL_SLACK_MS * 1000;
    int64_t listens_since_us = oracle_listens_since_us(oracle, daemon->host);
    if (!oracle_daemon_is_current(oracle, daemon) || listens_since_us == INT64_MAX) {
        return until_us;
    }
    int64_t reports_by_us = listens_since_us + STALL_MS * 1000;
    /* If the announcement was lost, the daemon learns of the recovery by its next roll call. */
    const struct subscription *subscription = &daemon->host->subscription;
    if (subscription->deaf_since_us <= began_at_us && began_at_us < subscription->deaf_until_us) {
        int64_t learned_at_us = daemon->at[master].recovering_at_us;
        if (learned_at_us < began_at_us) {
            learned_at_us = began_at_us + ROLL_CALL_EVERY_MS * 1010;
        }
        reports_by_us = oracle_later(reports_by_us, learned_at_us + STALL_SLACK_MS * 1000);
    }
    return oracle_earlier(until_us, reports_by_us);
}

/* A daemon that has started or widened its window since its last grant waits for the replica. */
static int64_t oracle_confirmed_at_us(const struct probe *probe,
                                      const struct membership *membership)
{
    const struct host *host = probe->host;
    if (oracle_later(membership->joined_at_us, host->started_at_us) <
        probe->granted_at_us - GRACE_MS * 1000) {
        return 0;
    }
    /* With Sentinels, a replica that has just gone might have been promoted. The daemon learns of
     * that by its next roll call, and then waits for as long as it can stay with the old master. */
    const struct sim_replica *replica = &host->world->server->replica;
    int64_t split_ms = host->world->plan.split_ms;
    if (split_ms > 0 && replica->changed_at_us > 0) {
        int64_t missed_us = (split_ms + WAIT_MARGIN_MS) * 1010;
        int64_t noticed_at_us =
            oracle_earlier(replica->changed_at_us + ROLL_CALL_EVERY_MS * 1010,
                           oracle_later(replica->changed_at_us, membership->joined_at_us));
        int64_t until_us = replica->is_online ? replica->changed_at_us : noticed_at_us + missed_us;
        return oracle_later(replica->silent_until_us, until_us);
    }
    return replica->silent_until_us;
}

void oracle_judge_stall(struct oracle *oracle, const struct probe *probe)
{
    struct host *host = probe->host;
    int master = probe->master;
    const struct world *world = oracle->world;
    const struct membership *membership = &oracle_daemon_of(oracle, host)->at[master];
    /* A daemon that is not on the list looks for a sponsor when the recovery has ended. */
    int64_t joining_us = membership->is_listed ? 0 : UNKNOWN_WAIT_MS * 1000;
    int64_t since_us = oracle_later(probe->asked_at_us, oracle_reaches_since_us(oracle, host));
    since_us = oracle_later(since_us, oracle_waits_since_us(&oracle->masters[master]) + joining_us);
    since_us = oracle_later(since_us, oracle_lost_until_us(&oracle->masters[master]));
    since_us = oracle_later(since_us, membership->joined_at_us);
    since_us = oracle_later(since_us, oracle_confirmed_at_us(probe, membership));
    if (since_us > world->now_us - STALL_MS * 1000) {
        return;
    }
    for (const struct daemon_note *other = oracle->daemons; other != NULL; other = other->next) {
        if (other != oracle->current[host->idx] &&
            oracle_awaited_until_us(oracle, other, master) + joining_us >= world->now_us) {
            return;
        }
    }
    oracle_trace_list(oracle, master);
    world_judge(oracle->world,
                "stall: host %d has got no new lock from master %d for %" PRId64 " ms", host->idx,
                master, (world->now_us - since_us) / 1000);
}

/* --- needless losses -------------------------------------------------------------------------- */

/* Whether the lease ends within split_ms after its daemon has learned of a recovery, which was
 * still running at since_us. There are no Sentinels in a cluster. */
static bool oracle_is_split(const struct oracle *oracle, const struct tenure *tenure,
                            int64_t since_us)
{
    const struct membership *membership = &tenure->daemon->at[0];
    int64_t split_us = oracle->world->plan.split_ms * 1010;
    return split_us > 0 && membership->recovered_at_us > since_us &&
           oracle->world->now_us < membership->recovering_at_us + split_us;
}

void oracle_judge_expired(struct oracle *oracle, const struct tenure *tenure)
{
    const struct standing *standing = &oracle->standings[tenure->host->idx][tenure->key];
    int64_t ttl_ms = oracle_later(standing->ttl_ms, tenure->ttl_ms);
    int64_t needed_us = oracle_later(ttl_ms / 3, RENEWAL_MS) * 1000;
    int64_t since_us = oracle->world->now_us - needed_us;
    if (tenure->is_unrenewed || oracle_reaches_since_us(oracle, tenure->host) >= since_us) {
        return;
    }
    enum exception exception = oracle_tenure_exception(oracle, tenure);
    if (exception == EXCEPTION_NONE && oracle_is_split(oracle, tenure, since_us)) {
        exception = EXCEPTION_SENTINELS;
    }
    oracle_count_excuse(oracle, BREACH_LOSS, exception);
    if (exception == EXCEPTION_NONE) {
        world_judge(oracle->world,
                    "needless loss: fence %" PRId64 " of %s has expired, and host %d could reach "
                    "its master",
                    tenure->fence, client_key_name(tenure->key), tenure->host->idx);
    }
}
