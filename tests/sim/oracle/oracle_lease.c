/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Follows the leases of the daemons by their commands to Redis and the replies, and checks what
 * that means for the holders: when a lease is at risk, and how long the others would wait if its
 * daemon died.
 */

#include "daemon/core/state/route.h"
#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/lease_call.h"
#include "tests/sim/redis/sim_link.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* --- scripts ---------------------------------------------------------------------------------- */

/* Whether the request says that a daemon has, or wants, a client's key from now on. */
static bool oracle_is_about_lease(const struct lease_call *call)
{
    return call->kind != CALL_UNLOCK && !call->is_probe;
}

bool oracle_is_attempt(const struct world *world, const struct sim_call *call)
{
    struct lease_call read;
    for (int i = 0; lease_call_read(world, call, i, &read); i++) {
        if (read.kind == CALL_LOCK && !read.is_probe) {
            return true;
        }
    }
    return false;
}

/* The daemon's knowledge of that very lease; NULL: it knows another, or none. */
static struct standing *oracle_find_standing(struct oracle *oracle, const struct host *host,
                                             const struct lease_call *call)
{
    struct standing *standing = &oracle->standings[host->idx][call->key];
    bool is_it = strlen(standing->value) == call->value_len &&
                 memcmp(standing->value, call->value, call->value_len) == 0;
    return is_it ? standing : NULL;
}

static void oracle_note_release(struct oracle *oracle, const struct host *host,
                                const struct lease_call *release)
{
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, release->key);
    if (entry != NULL && entry->value_len == release->value_len &&
        memcmp(entry->value, release->value, release->value_len) == 0) {
        oracle->released_at_ms[host->idx][release->key] = host_now_ms(host);
    }
}

void oracle_sent(struct oracle *oracle, const struct host *host, const struct sim_call *sent)
{
    struct lease_call call;
    oracle_judge_own(oracle, host, sent);
    for (int i = 0; lease_call_read(oracle->world, sent, i, &call); i++) {
        if (call.kind == CALL_UNLOCK && !call.is_probe) {
            oracle_note_release(oracle, host, &call);
        }
        if (call.is_probe || !call.may_shorten) {
            continue;
        }
        struct standing *standing = oracle_find_standing(oracle, host, &call);
        if (standing != NULL) {
            standing->n_short++;
            standing->short_ttl_ms = oracle_earlier(standing->short_ttl_ms, call.ttl_ms);
        }
    }
}

/* After a failed shortening, the end from the last renewal applies again. The shorter end stays if
 * that renewal did not count in full, or if the command still waits for another master. */
static void standing_fail_shortening(struct standing *standing, int64_t ttl_ms, bool is_redirected)
{
    if (standing->sent_at_ms > standing->counted_at_ms || is_redirected) {
        standing->counted_ttl_ms = oracle_earlier(standing->counted_ttl_ms, ttl_ms);
    }
}

void oracle_renews(struct oracle *oracle, const struct host *host, const struct fx_command *renewal)
{
    if (!renewal->may_shorten || !oracle_is_client_key(renewal->key, renewal->key_len)) {
        return;
    }
    int key = oracle_key(renewal->key);
    struct standing *standing = &oracle->standings[host->idx][key];
    if (!sim_link_is_up(&host->links[oracle_master_of(oracle, key)])) {
        standing_fail_shortening(standing, renewal->ttl_ms, /* is_redirected= */ false);
    } else if (renewal->rest_ms > renewal->ttl_ms) {
        /* The call has only the length of the key's rest, and not the holder's shorter ttl. */
        standing->short_ttl_ms = oracle_earlier(standing->short_ttl_ms, renewal->ttl_ms);
    }
}

static void standing_confirm(struct standing *standing, const struct lease_call *call,
                             int64_t sent_at_ms)
{
    int64_t risk_at_ms = sent_at_ms + call->ttl_ms * 6 / 10;
    if (sent_at_ms >= standing->sent_at_ms) {
        standing->sent_at_ms = sent_at_ms;
        standing->ttl_ms = call->ttl_ms;
        if (call->may_shorten || call->is_exact) {
            standing->risk_at_ms = risk_at_ms;
        }
    }
    if (standing->risk_at_ms < risk_at_ms) {
        standing->risk_at_ms = risk_at_ms;
    }
}

bool oracle_is_slow(const struct host *host, const struct sim_call *call)
{
    return host_now_ms(host) - call->sent_at_ms > GRACE_MS;
}

/* Notes the facts that decide which exceptions apply to the lease. */
static void oracle_note_lease(struct oracle *oracle, const struct host *host,
                              const struct sim_call *answered, const struct lease_call *call,
                              bool is_new)
{
    struct daemon_note *daemon = oracle->current[host->idx];
    struct lease_note *lease = &daemon->leases[call->key];
    int64_t sent_at_us = clock_when_us(&host->clock, answered->sent_at_ms);
    if (is_new) {
        lease->acquired_at_us = sent_at_us;
        oracle_note_acquired(oracle, daemon, call->key);
    }
    /* A restored lease is a little longer than its ttl, which does not make it a long lease. */
    bool is_padded = call->is_restore && lease->long_until_us <= sent_at_us;
    if (oracle_is_long(oracle, is_padded ? call->ttl_ms - GRACE_MS : call->ttl_ms)) {
        lease->long_until_us = oracle_later(lease->long_until_us, sent_at_us + call->ttl_ms * 1010);
        lease->long_sent_at_us = sent_at_us;
    }
}

/* A renewal counts only for as long as it survives a failover. */
static bool oracle_must_count(const struct oracle *oracle, const struct host *host,
                              const struct sim_call *answered, const struct lease_call *call)
{
    const struct plan *plan = &oracle->world->plan;
    const struct membership *membership = &oracle->current[host->idx]->at[answered->conn->master];
    if (call->kind == CALL_LOCK) {
        /* While an attempt waits for the replica, an earlier one can be confirmed and granted. */
        bool is_repeated = oracle->standings[host->idx][call->key].counted_ttl_ms != 0;
        return !(is_repeated && plan->has_replica && oracle_is_long(oracle, call->ttl_ms));
    }
    if (plan->split_ms > 0 && membership->recovered_at_us == INT64_MAX) {
        return false;
    }
    /* A renewal in flight is given up when the daemon learns of a recovery. */
    if (!call->is_restore && answered->sent_at_ms <= membership->notified_at_ms) {
        return false;
    }
    if (call->ttl_ms <= plan->lease_ttl_ms) {
        return true;
    }
    /* While a slot moves, the window at its former master applies. */
    if (answered->conn->master != oracle_master_of(oracle, call->key)) {
        return false;
    }
    /* The daemon might wait for a replica, or for a wider window. */
    return !plan->has_replica && !call->is_restore &&
           (oracle_is_long(oracle, call->ttl_ms) ||
            (membership->is_listed && call->ttl_ms <= membership->window_ms &&
             membership->confirmed_at_us > host->started_at_us &&
             membership->confirmed_at_us > membership->joined_at_us &&
             membership->joined_at_us < oracle->world->now_us - REPEAT_MS * 1000));
}

static void oracle_heard_of(struct oracle *oracle, const struct host *host,
                            const struct sim_call *answered, const struct lease_call *call)
{
    struct standing *standing = oracle_find_standing(oracle, host, call);
    if (standing != NULL && call->may_shorten && --standing->n_short == 0) {
        standing->short_ttl_ms = INT64_MAX;
    }
    enum lease_call_verdict verdict = lease_call_verdict(call, &answered->reply);
    bool is_ours = verdict == VERDICT_OURS || verdict == VERDICT_FOUND;
    if (standing != NULL && call->may_shorten && !is_ours) {
        standing_fail_shortening(standing, call->ttl_ms,
                                 lease_call_is_redirected(&answered->reply));
    }
    if (call->kind == CALL_LOCK && standing == NULL && verdict == VERDICT_OURS) {
        /* If the replica does not confirm a long lease, the failed attempt ends the recall. */
        bool waits = oracle->world->plan.has_replica && oracle_is_long(oracle, call->ttl_ms);
        oracle_recall_answered(oracle, host, call->key, waits ? INT64_MAX : answered->sent_at_ms);
    }
    if (!is_ours) {
        return;
    }
    oracle_note_lease(oracle, host, answered, call, /* is_new= */ standing == NULL);
    if (standing == NULL) {
        standing = &oracle->standings[host->idx][call->key];
        /* The answer is about a lease that the daemon gave up before it acquired this one. */
        if (answered->sent_at_ms < standing->acquired_at_ms) {
            return;
        }
        *standing = (struct standing){
            .acquired_at_ms = answered->sent_at_ms,
            .short_ttl_ms = INT64_MAX,
        };
        memcpy(standing->value, call->value, call->value_len);
    }
    standing_confirm(standing, call, answered->sent_at_ms);
    standing->heard_at_ms = host_now_ms(host);
    if (answered->sent_at_ms >= standing->counted_at_ms &&
        oracle_must_count(oracle, host, answered, call)) {
        standing->counted_at_ms = answered->sent_at_ms;
        standing->counted_ttl_ms = call->ttl_ms;
    } else {
        standing->counted_ttl_ms = oracle_earlier(standing->counted_ttl_ms, call->ttl_ms);
    }
}

void oracle_heard(struct oracle *oracle, const struct host *host, const struct sim_call *answered)
{
    struct lease_call call;
    /* While a slot moves and just afterwards, a release cannot give up a place in the queue. */
    bool lacks_queue = resp_begins(answered->word, "unlock") && sim_call_n_keys(answered) == 1;
    if (lease_call_has_error(&answered->reply) || oracle_is_slow(host, answered) || lacks_queue) {
        oracle->hindered_at_us[host->idx] = oracle->world->now_us;
    }
    if (oracle_is_slow(host, answered)) {
        oracle->delayed_at_us[host->idx] = oracle->world->now_us;
    }
    oracle_heard_roll_call(oracle, host, answered);
    for (int i = 0; lease_call_read(oracle->world, answered, i, &call); i++) {
        if (oracle_is_about_lease(&call)) {
            oracle_heard_of(oracle, host, answered, &call);
        }
    }
}

/* A value of a daemon's ends with the name of its instance. */
static bool oracle_is_same_instance(const struct lease_call *call, const struct model_entry *entry)
{
    return entry->value_len > INSTANCE_LEN && call->value_len > INSTANCE_LEN &&
           strstr(entry->value, "resting") == NULL &&
           memcmp(entry->value + entry->value_len - INSTANCE_LEN,
                  call->value + call->value_len - INSTANCE_LEN, INSTANCE_LEN) == 0;
}

/* A renewal that may not shorten the expiry does not, however late it comes. The expiry of a
 * resting key is set by releases. */
static void oracle_judge_end(struct oracle *oracle, const struct lease_call *call, bool is_orphan)
{
    const char *name = client_key_name(call->key);
    const struct model_entry *entry =
        redis_model_find(oracle->world->server->model, name, strlen(name));
    if (entry == NULL) {
        return;
    }
    bool is_same = strcmp(oracle->ends[call->key].value, entry->value) == 0;
    bool is_resting = strstr(entry->value, "resting") != NULL;
    if (is_same && !is_resting && call->kind == CALL_REFRESH && !call->may_shorten &&
        entry->expire_at_ms < oracle->ends[call->key].at_ms &&
        oracle->world->plan.trouble != TROUBLE_FAILOVER) {
        world_judge(oracle->world, "expiry: %s ends earlier by a renewal that may not shorten",
                    name);
    }
    bool may_be_late = is_same && !call->may_shorten && oracle->ends[call->key].may_be_late;
    snprintf(oracle->ends[call->key].value, MODEL_VALUE_CAP, "%.95s", entry->value);
    oracle->ends[call->key].at_ms = entry->expire_at_ms;
    oracle->ends[call->key].may_be_late = may_be_late || is_orphan;
}

/* A restored cooldown can replace a lease. Redis has then lost the expiry of that lease, as in a
 * data loss, so restoring the lease shortens nothing. */
static void oracle_note_restored_rest(struct oracle *oracle, int key)
{
    const char *name = client_key_name(key);
    const struct model_entry *entry =
        redis_model_find(oracle->world->server->model, name, strlen(name));
    if (entry != NULL && strcmp(oracle->ends[key].value, entry->value) != 0) {
        oracle->ends[key].at_ms = 0;
    }
}

/* A daemon releases a lease that it has given up before it asks for the key anew, unless the
 * request queues and is sent together with the release. Otherwise it finds its own former lease
 * only where a client may still believe in that. If Redis has lost a script, the release is sent
 * again, perhaps after the new request. */
static void oracle_judge_kept_out(struct oracle *oracle, const struct sim_call *executed,
                                  const struct lease_call *call)
{
    const struct world *world = oracle->world;
    int host = executed->conn->host;
    if (call->may_queue && oracle->released_at_ms[host][call->key] == executed->sent_at_ms) {
        return;
    }
    if (!world->plan.may_kill || plan_has_fault(&world->plan, FAULT_SCRIPTS_FLUSHED) ||
        !oracle_is_well_since(oracle, world->now_us) ||
        oracle->kept_until_us[host][call->key] > world->now_us + ORPHAN_US ||
        plan_has_kinds(&world->plan)) { /* there a key may rest for a client that was never told */
        return;
    }
    const char *name = client_key_name(call->key);
    const struct model_entry *entry = redis_model_find(world->server->model, name, strlen(name));
    if (entry != NULL && oracle_is_same_instance(call, entry)) {
        world_judge(oracle->world, "release: host %d wants %s, and is kept out by its own lease",
                    host, name);
    }
}

/* Every key of a world expires, so its type is never a reason for an error. */
static void oracle_judge_type(struct oracle *oracle, const struct lease_call *call,
                              const struct resp_value *reply)
{
    if (reply->kind == RESP_LIST && reply->items[call->number].kind == RESP_TEXT &&
        resp_begins(reply->items[call->number].text, "error WRONGTYPE")) {
        world_judge(oracle->world, "answers: another program's lock of %s is taken for an error",
                    client_key_name(call->key));
    }
}

void oracle_judge_executed(struct oracle *oracle, const struct sim_call *executed)
{
    struct lease_call call;
    for (int i = 0; lease_call_read(oracle->world, executed, i, &call); i++) {
        if (call.is_restore && call.kind == CALL_UNLOCK && !call.is_probe) {
            oracle_note_restored_rest(oracle, call.key);
        }
        if (!call.is_probe) {
            oracle_note_job_call(oracle, executed, &call);
        }
        if (!oracle_is_about_lease(&call)) {
            continue;
        }
        oracle_judge_type(oracle, &call, &executed->reply);
        oracle_judge_end(oracle, &call, executed->is_orphan);
        if (call.kind == CALL_LOCK &&
            lease_call_verdict(&call, &executed->reply) == VERDICT_TAKEN) {
            oracle_judge_kept_out(oracle, executed, &call);
        }
    }
}

/* --- those who stand on a lease --------------------------------------------------------------- */

int64_t oracle_risk_at_ms(const struct oracle *oracle, const struct host *host, int key)
{
    return oracle->standings[host->idx][key].risk_at_ms;
}

int64_t oracle_risk_at_least_ms(const struct oracle *oracle, const struct host *host, int key)
{
    const struct standing *standing = &oracle->standings[host->idx][key];
    int64_t ttl_ms = oracle_earlier(standing->short_ttl_ms, standing->counted_ttl_ms);
    return standing->counted_at_ms + ttl_ms * 6 / 10;
}

bool oracle_may_be_cut(const struct oracle *oracle, const struct host *host, int key,
                       int64_t ttl_ms)
{
    return oracle->standings[host->idx][key].short_ttl_ms < ttl_ms;
}

/* The daemon has granted it and not taken it away, and has run for long enough to say what is
 * due. */
static bool oracle_is_on_duty(const struct oracle *oracle, const struct tenure *tenure)
{
    const struct host *host = tenure->host;
    return host != NULL && host_is_running(host) && tenure->instance == host->instance &&
           host->paused_until_us + FIRST_TURN_US < oracle->world->now_us && !tenure->is_lost &&
           !tenure->is_given_back;
}

/* Every holder on a lease at risk has been told, whenever the lock was granted. */
static void oracle_judge_warning(struct oracle *oracle, const struct tenure *tenure)
{
    const struct host *host = tenure->host;
    if (!tenure->is_unrenewed && !tenure->is_warned &&
        host_now_ms(host) > oracle_risk_at_ms(oracle, host, tenure->key) + GRACE_MS) {
        world_judge(oracle->world,
                    "risk: the lease of %s is at risk, and the holder of fence %" PRId64
                    " is not warned",
                    client_key_name(tenure->key), tenure->fence);
    }
}

int64_t oracle_unconfirmed_until_us(const struct oracle *oracle, const struct host *host, int key)
{
    const struct world *world = oracle->world;
    int64_t sent_at_us = oracle->current[host->idx]->leases[key].long_sent_at_us;
    if (sent_at_us == 0) {
        return 0;
    }
    /* The command can wait for the round that is in flight, and then for its own. */
    return oracle_earlier(world->server->replica.silent_until_us,
                          sent_at_us + 2 * REPLICA_WAIT_MS * 1010);
}

void oracle_misrouted(struct oracle *oracle, const struct host *host)
{
    const struct world *world = oracle->world;
    oracle->misrouted_until_us[host->idx] = world->now_us + world->plan.redis_timeout_ms * 1010;
}

/* A ttl is what a crash of the host costs the others. The lease may have been another's before, and
 * may be as long as that one wanted until the next renewal is due; one that is not renewed stands
 * on a fresh one. A slot may have moved to a master whose recovery holds renewals up. */
static void oracle_judge_cost(struct oracle *oracle, const struct tenure *tenure)
{
    enum { SLACK_MS = 50 };
    const struct world *world = oracle->world;
    bool may_change = plan_has_fault(&world->plan, FAULT_SETTINGS_CHANGED);
    int64_t due_ms = tenure->ttl_ms / (may_change ? 2 : world->plan.renew_fraction);
    int64_t since_us = world->plan.step_back_ms_max > 0 /* which lengthens what is left */
                           ? world->disturbed_until_us
                           : oracle->hindered_at_us[tenure->host->idx];
    since_us = since_us > tenure->ttl_asked_at_us ? since_us : tenure->ttl_asked_at_us;
    since_us =
        oracle_later(since_us, oracle_unconfirmed_until_us(oracle, tenure->host, tenure->key));
    since_us = oracle_later(since_us, oracle->misrouted_until_us[tenure->host->idx]);
    if (tenure->is_unrenewed) {
        due_ms = 0;
    }
    if (world->plan.trouble != TROUBLE_NONE || tenure->is_socket_full ||
        plan_has_kinds(&world->plan) || oracle->ends[tenure->key].may_be_late ||
        oracle_is_in_doubt(oracle, tenure->key) ||
        world->now_us <= since_us + (due_ms + SLACK_MS) * 1000) {
        return;
    }
    const struct model_entry *entry = oracle_has_in_redis(oracle, tenure->host, tenure->key);
    int64_t left_ms =
        entry != NULL ? entry->expire_at_ms - sim_server_wall_us(world->server) / 1000 : 0;
    int64_t allowed_ms = tenure->ttl_ms + world->plan.rest_after_loss_ms;
    /* A job has also asked for its cooldown. Only its release corrects a late renewal. */
    if (tenure->cooldown_end_ms != 0) {
        int64_t cooldown_ms = tenure->cooldown_end_ms - host_now_ms(tenure->host);
        allowed_ms = oracle_later(allowed_ms, cooldown_ms + world->plan.once_per_ms / 100 +
                                                  oracle->job_leases[tenure->key].late_ms +
                                                  oracle->set_back_us / 1000);
    }
    if (left_ms > allowed_ms + SLACK_MS) {
        world_judge(oracle->world,
                    "cost: if host %d died now, %s would be taken for %" PRId64
                    " ms, and its holder asked for %" PRId64,
                    tenure->host->idx, client_key_name(tenure->key), left_ms, allowed_ms);
    }
}

/* The time that a holder was told last stays true, unless it has asked for another ttl since. */
static void oracle_judge_kept_promise(struct oracle *oracle, const struct tenure *tenure)
{
    int64_t until_ms = tenure->least_until_ms - tenure->ttl_ms / 100 - GRACE_MS;
    if (until_ms > host_now_ms(tenure->host)) {
        oracle_judge_promise(oracle, tenure->host, tenure->key, until_ms);
    }
}

static void oracle_note_hindrances(struct oracle *oracle)
{
    const struct world *world = oracle->world;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct host *host = &world->hosts[i];
        bool is_hindered = !host_is_running(host) || !host_is_linked(host);
        for (int j = 0; j < world->plan.n_masters; j++) {
            const struct sim_call *oldest = host->links[j].first;
            is_hindered |= oldest != NULL && oracle_is_slow(host, oldest);
        }
        for (size_t j = 0; !is_hindered && j < host->broker->n_routes; j++) {
            is_hindered = host->broker->routes[j]->recovery.state == RECOVERY_UNSURE;
        }
        if (is_hindered) {
            oracle->hindered_at_us[i] = world->now_us;
        }
    }
}

void oracle_judge_leases(struct oracle *oracle)
{
    oracle_note_hindrances(oracle);
    for (size_t i = 0; i < oracle->n_tenures; i++) {
        struct tenure *tenure = &oracle->tenures[i];
        if (oracle_is_on_duty(oracle, tenure)) {
            oracle_judge_warning(oracle, tenure);
            oracle_judge_cost(oracle, tenure);
            oracle_judge_kept_promise(oracle, tenure);
        }
    }
}
