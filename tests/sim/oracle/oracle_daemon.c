/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Follows the roll calls and the lists in Redis. A daemon counts as having heard of another one if
 * it had the chance to, whether or not it has kept that knowledge.
 */

#include "tests/sim/oracle/oracle_daemon.h"

#include "tests/sim/oracle/oracle_state.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The words of a call of lua/hosts.lua, and the items of its reply. */
enum { ARG_LIST = 4, ARG_CALLER = 6, ARG_VERSIONS, ARG_OCCASION = 9 };
enum { ITEM_STATE, ITEM_VERSION, ITEM_IS_LISTED = 3 };

/* A daemon that has listened for this long has been asked by a daemon that needs a sponsor. */
enum { SPONSOR_ASKED_MS = 2000 };

/* --- daemons ---------------------------------------------------------------------------------- */

static struct daemon_note *oracle_find_daemon(const struct oracle *oracle, const char *name)
{
    struct daemon_note *daemon = oracle->daemons;
    while (daemon != NULL && strncmp(daemon->name, name, INSTANCE_LEN) != 0) {
        daemon = daemon->next;
    }
    return daemon;
}

struct daemon_note *oracle_daemon_of(struct oracle *oracle, struct host *host)
{
    struct daemon_note *daemon = oracle->current[host->idx];
    if (daemon != NULL && strcmp(daemon->name, host->instance_name) == 0) {
        return daemon;
    }
    for (struct daemon_note *other = oracle->daemons; other != NULL; other = other->next) {
        for (int master = 0; master < SIM_MASTERS_MAX; master++) {
            other->at[master].heard_ms[host->idx] = 0;
        }
    }
    daemon = world_alloc(oracle->world, sizeof(*daemon));
    daemon->host = host;
    memcpy(daemon->name, host->instance_name, sizeof(daemon->name));
    daemon->next = oracle->daemons;
    oracle->daemons = oracle->current[host->idx] = daemon;
    return daemon;
}

bool oracle_daemon_is_current(const struct oracle *oracle, const struct daemon_note *daemon)
{
    return oracle->current[daemon->host->idx] == daemon;
}

/* --- windows ---------------------------------------------------------------------------------- */

bool oracle_is_long(const struct oracle *oracle, int64_t ttl_ms)
{
    const struct plan *plan = &oracle->world->plan;
    return ttl_ms > plan->long_ttl_ms && ttl_ms > plan->lease_ttl_ms;
}

void oracle_note_ttl(struct oracle *oracle, struct host *host, int64_t ttl_ms)
{
    struct daemon_note *daemon = oracle_daemon_of(oracle, host);
    if (!oracle_is_long(oracle, ttl_ms)) {
        daemon->longest_ttl_ms = oracle_later(daemon->longest_ttl_ms, ttl_ms);
    }
}

int64_t oracle_window_max_ms(const struct oracle *oracle, const struct daemon_note *daemon)
{
    const struct plan *plan = &oracle->world->plan;
    if (daemon->longest_ttl_ms <= plan->lease_ttl_ms) {
        return plan->lease_ttl_ms + plan->split_ms;
    }
    return daemon->longest_ttl_ms * 5 / 4 + plan->split_ms;
}

/* --- the list --------------------------------------------------------------------------------- */

/* Returns the daemon of the member "NAME WINDOW", or NULL for a member of another kind. */
static struct daemon_note *oracle_read_member(const struct oracle *oracle, const char *member,
                                              size_t len, int64_t *ret_window_ms)
{
    char text[MODEL_VALUE_CAP];
    if (len <= INSTANCE_LEN) {
        return NULL;
    }
    (void)snprintf(text, sizeof(text), "%.*s", (int)len, member);
    *ret_window_ms = strtoll(text + INSTANCE_LEN, NULL, 10);
    return oracle_find_daemon(oracle, text);
}

/* Returns the daemon if the member belongs to the list of that master's last roll call. */
static struct daemon_note *oracle_read_entry(const struct oracle *oracle, int master,
                                             const struct model_member *member,
                                             int64_t *ret_window_ms)
{
    const char *list = oracle->masters[master].list_name;
    if (member->key_len != strlen(list) || memcmp(member->key, list, member->key_len) != 0) {
        return NULL;
    }
    return oracle_read_member(oracle, member->value, member->value_len, ret_window_ms);
}

void oracle_await_listed(struct oracle *oracle, int master)
{
    const struct sim_server *server = oracle->world->server;
    const struct model_data *data = redis_model_data(server->model);
    for (size_t i = 0; i < data->n_members; i++) {
        int64_t window_ms;
        struct daemon_note *daemon =
            oracle_read_entry(oracle, master, &data->members[i], &window_ms);
        if (daemon != NULL && data->members[i].score * 1000 > (double)sim_server_wall_us(server)) {
            daemon->at[master].awaited_ms = oracle_later(daemon->at[master].awaited_ms, window_ms);
        }
    }
}

/* Notes whom the list names after the roll call, and whom the other daemons still know. */
static void oracle_read_list(struct oracle *oracle, const struct roll_call_note *roll_call)
{
    const struct model_data *data = redis_model_data(oracle->world->server->model);
    int master = roll_call->master, reader = roll_call->caller->host->idx;
    bool is_told = oracle_daemon_is_current(oracle, roll_call->caller);
    for (struct daemon_note *daemon = oracle->daemons; daemon != NULL; daemon = daemon->next) {
        struct membership *membership = &daemon->at[master];
        if (is_told) {
            membership->told_ms[reader] = 0;
        }
        for (int i = 0; i < HOSTS_MAX; i++) {
            if (membership->heard_ms[i] != 0) {
                membership->remembered_at_us = oracle->world->now_us;
            }
        }
    }
    for (size_t i = 0; i < data->n_members; i++) {
        int64_t window_ms;
        struct daemon_note *daemon =
            oracle_read_entry(oracle, master, &data->members[i], &window_ms);
        if (daemon == NULL) {
            continue;
        }
        struct membership *membership = &daemon->at[master];
        membership->remembered_at_us = oracle->world->now_us;
        if (is_told) {
            membership->told_ms[reader] = oracle_later(membership->told_ms[reader], window_ms);
        }
    }
}

void oracle_trace_list(const struct oracle *oracle, int master)
{
    const struct model_data *data = redis_model_data(oracle->world->server->model);
    for (size_t i = 0; i < data->n_members; i++) {
        int64_t window_ms;
        const struct daemon_note *daemon =
            oracle_read_entry(oracle, master, &data->members[i], &window_ms);
        if (daemon != NULL) {
            TRACE(oracle->world,
                  "oracle: the list has %s daemon of host %d, window %" PRId64 ", score %.0f",
                  oracle_daemon_is_current(oracle, daemon) ? "the" : "a former", daemon->host->idx,
                  window_ms, data->members[i].score);
        }
    }
}

/* --- roll calls ------------------------------------------------------------------------------- */

static bool call_is_answered_roll_call(const struct sim_call *call)
{
    return strcmp(call->word, "hosts") == 0 && call->reply.kind == RESP_LIST;
}

bool oracle_read_roll_call(struct oracle *oracle, const struct sim_call *call,
                           struct roll_call_note *ret)
{
    char versions[CALL_BYTES_CAP], version[24];
    if (!call_is_answered_roll_call(call)) {
        return false;
    }
    *ret = (struct roll_call_note){
        .master = call->conn->master,
        .version = call->reply.items[ITEM_VERSION].integer,
        .is_recovery = call->reply.items[ITEM_STATE].integer != 0,
        .is_listed = call->reply.items[ITEM_IS_LISTED].integer != 0,
        .is_first = call->argv[ARG_OCCASION][0] == '1',
    };
    ret->caller = oracle_read_member(oracle, call->argv[ARG_CALLER], call->argv_len[ARG_CALLER],
                                     &ret->window_ms);
    assert(ret->caller != NULL);
    (void)snprintf(versions, sizeof(versions), "%.*s", (int)call->argv_len[ARG_VERSIONS],
                   call->argv[ARG_VERSIONS]);
    (void)snprintf(version, sizeof(version), "%" PRId64, ret->version);
    ret->is_new = strcmp(versions, "0") == 0;
    ret->has_restored = strstr(versions, version) != NULL;
    return true;
}

/* A daemon can register itself only if no listed daemon responds to its requests. So a daemon that
 * could have responded counts as the sponsor, unless there is a real one. */
static void oracle_assume_sponsor(struct oracle *oracle, const struct roll_call_note *roll_call)
{
    struct world *world = oracle->world;
    struct membership *membership = &roll_call->caller->at[roll_call->master];
    int64_t asked_at_us = world->now_us - SPONSOR_ASKED_MS * 1000;
    for (int i = 0; i < world->plan.n_hosts; i++) {
        if (oracle->current[i] != roll_call->caller &&
            membership->heard_ms[i] >= roll_call->window_ms) {
            return;
        }
    }
    for (int i = 0; i < world->plan.n_hosts; i++) {
        const struct daemon_note *other = oracle->current[i];
        if (other != NULL && other != roll_call->caller && other->at[roll_call->master].is_listed &&
            other->at[roll_call->master].joined_at_us < asked_at_us &&
            oracle_listens_since_us(oracle, other->host) < asked_at_us) {
            membership->heard_ms[i] = roll_call->window_ms;
        }
    }
}

/*
 * After slots have moved, daemons can make their roll calls in different slots. A sponsor then
 * registers the caller on a list that the caller does not read, and the caller's requests neither
 * acquire a key nor join its queue. Guarantees allows this stall:
 *
 *     "A daemon grants no locks before it is registered."
 *     "Slots of a cluster move": "For other keys, usually none; at most about 3 s, or the window
 *     plus 4 s if a daemon has just died."
 *
 * The longer bound is for a recovery. Without one, the stall ends with the registration, and at the
 * latest 3 s after the first roll call of a connection that has found the caller unregistered.
 */
static void oracle_note_sponsor_wait(struct oracle *oracle, const struct roll_call_note *roll_call)
{
    struct membership *membership = &roll_call->caller->at[roll_call->master];
    int64_t now_us = oracle->world->now_us;
    if (roll_call->is_listed || roll_call->is_recovery) {
        membership->unlisted_at_us = 0;
        membership->stalled_until_us = oracle_earlier(membership->stalled_until_us, now_us);
        return;
    }
    if (membership->unlisted_at_us == 0 || roll_call->is_first) {
        membership->unlisted_at_us = now_us;
    }
    bool are_slots_apart =
        oracle->masters[roll_call->master].renamed_at_us > membership->unlisted_at_us;
    if (are_slots_apart) {
        membership->stalled_until_us = membership->unlisted_at_us + UNKNOWN_WAIT_MS * 1010;
    }
}

void oracle_note_roll_call(struct oracle *oracle, const struct sim_call *call,
                           const struct roll_call_note *roll_call)
{
    struct membership *membership = &roll_call->caller->at[roll_call->master];
    char *list_name = oracle->masters[roll_call->master].list_name;
    int64_t now_us = oracle->world->now_us;
    if (strlen(list_name) != call->argv_len[ARG_LIST] ||
        memcmp(list_name, call->argv[ARG_LIST], call->argv_len[ARG_LIST]) != 0) {
        oracle->masters[roll_call->master].renamed_at_us = now_us;
    }
    (void)snprintf(list_name, MODEL_KEY_CAP, "%.*s", (int)call->argv_len[ARG_LIST],
                   call->argv[ARG_LIST]);
    oracle_read_list(oracle, roll_call);
    oracle_note_sponsor_wait(oracle, roll_call);

    bool is_widened = roll_call->window_ms != membership->called_window_ms;
    bool has_joined = roll_call->is_listed && (!membership->is_listed || is_widened);
    if (has_joined && !roll_call->is_recovery) {
        oracle_assume_sponsor(oracle, roll_call);
    }
    if (has_joined || is_widened) {
        membership->joined_at_us = now_us;
    }
    if (now_us - membership->called_at_us > (roll_call->window_ms + EXPIRY_MARGIN_MS) * 1020) {
        membership->is_up_to_date = false; /* its entry has expired */
        membership->joined_at_us = now_us;
    }
    if (roll_call->is_listed) {
        membership->window_ms = roll_call->window_ms;
    }
    membership->is_listed = roll_call->is_listed;
    membership->called_window_ms = roll_call->window_ms;
    membership->called_at_us = now_us;
}

/* --- hearing of others ------------------------------------------------------------------------ */

static void oracle_heard_list(struct oracle *oracle, const struct host *host,
                              const struct sim_call *call)
{
    for (struct daemon_note *daemon = oracle->daemons; daemon != NULL; daemon = daemon->next) {
        struct membership *membership = &daemon->at[call->conn->master];
        membership->heard_ms[host->idx] = membership->told_ms[host->idx];
    }
}

void oracle_heard_roll_call(struct oracle *oracle, const struct host *host,
                            const struct sim_call *call)
{
    struct roll_call_note roll_call;
    if (!oracle_read_roll_call(oracle, call, &roll_call)) {
        return;
    }
    struct membership *membership = &roll_call.caller->at[roll_call.master];
    bool was_recovery = membership->recovered_at_us == INT64_MAX;
    if (roll_call.is_recovery && (!was_recovery || roll_call.is_first)) {
        membership->recovering_at_us = oracle->world->now_us;
        membership->recovered_at_us = INT64_MAX;
    } else if (!roll_call.is_recovery && was_recovery) {
        membership->recovered_at_us = oracle->world->now_us;
    }
    if (roll_call.is_recovery && !roll_call.has_restored) {
        membership->notified_at_ms = host_now_ms(host);
    }
    if (!roll_call.is_recovery && roll_call.is_listed) {
        membership->confirmed_at_us = oracle->world->now_us;
    }
    /* The oracle does not see the list of a former master. */
    if (!roll_call.is_recovery && roll_call.is_listed &&
        !oracle->world->server->paths[host->idx].is_with_former) {
        oracle_heard_list(oracle, host, call);
    }
}

void oracle_heard_join(struct oracle *oracle, const struct host *host, const char *member)
{
    int64_t window_ms;
    struct daemon_note *daemon = oracle_read_member(oracle, member, strlen(member), &window_ms);
    for (int master = 0; daemon != NULL && master < oracle->world->plan.n_masters; master++) {
        int64_t *heard_ms = &daemon->at[master].heard_ms[host->idx];
        if (oracle->current[host->idx]->at[master].is_listed) {
            *heard_ms = oracle_later(*heard_ms, window_ms);
        }
    }
}
