/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Passes each command that the master executes to the parts of the oracle that follow it.
 */

#include "tests/sim/oracle/oracle_state.h"
#include "tests/sim/redis/lease_call.h"

#include <string.h>

enum { ARG_KEY = 3 };
/* In the reply of lua/inspect.lua. */
enum { ITEM_TYPE = 0, ITEM_REMAINING_MS = 1, ITEM_DONE = 3 };
enum { DONE_NOTHING, DONE_DELETED };

/* A call that only inspects the key has no arguments but a mark. */
static bool call_is_force(const struct sim_call *call)
{
    return strcmp(call->word, "inspect") == 0 && call->argc > ARG_KEY + 2;
}

static void oracle_note_force(struct oracle *oracle, const struct sim_call *call, int key)
{
    oracle_except(oracle, key, EXCEPTION_FORCED);
    if (call->reply.kind != RESP_LIST || call->reply.items[ITEM_DONE].integer == DONE_NOTHING) {
        return;
    }
    /* No client sets any_type. The instances of daemons follow the type, if the key names any. */
    if (strchr(call->reply.items[ITEM_TYPE].text, ' ') == NULL) {
        world_judge(oracle->world, "force: %s was another program's key", client_key_name(key));
    }
    if (call->reply.items[ITEM_DONE].integer != DONE_DELETED) {
        return;
    }
    if (oracle->world->plan.is_gentle) {
        oracle_note_deleted_rest(oracle, key, call->reply.items[ITEM_TYPE].text,
                                 call->reply.items[ITEM_REMAINING_MS].integer);
    } else {
        oracle->deleted_until_us[key] = oracle->world->now_us + oracle_bound_us(oracle);
    }
    oracle->ends[key].at_ms = 0; /* if a recovery restores the key, it shortens nothing */
}

/* Older data can have a value that `restore` does not replace: that of another program or, with
 * shards, any other value. */
static void oracle_note_restore(struct oracle *oracle, const struct sim_call *call, int key)
{
    const struct model_entry *entry =
        redis_model_find(oracle->world->server->model, client_key_name(key), 1);
    int value_at = ARG_KEY + sim_call_n_keys(call);
    enum lease_call_verdict verdict = lease_call_verdict(&(struct lease_call){0}, &call->reply);
    if (verdict == VERDICT_OURS) {
        oracle_note_restored(oracle, call->conn->host, key);
        if (call->is_orphan) { /* its daemon might have given the lease up, which then expires */
            oracle_note_left(oracle, &oracle->world->hosts[call->conn->host], key);
        }
    } else if (verdict == VERDICT_GONE) {
        oracle_note_restore_refused(oracle, call->conn->host, call->conn->master);
    }
    if (entry == NULL || memmem(entry->value, entry->value_len, call->argv[value_at],
                                call->argv_len[value_at]) != NULL) {
        return;
    }
    if (strchr(entry->value, '/') == NULL) {
        oracle_note_foreign_value(oracle, key);
    } else if (oracle->world->plan.variant == VARIANT_SHARDED) {
        oracle_except(oracle, key, EXCEPTION_SHARDS);
    }
}

/* A command carries the remaining length of a rest, so its delay makes the rest end later. */
static void oracle_note_delay(struct oracle *oracle, const struct sim_call *call, int key)
{
    const struct world *world = oracle->world;
    const struct host *host = &world->hosts[call->conn->host];
    const struct model_entry *entry = oracle_has_in_redis(oracle, host, key);
    struct rest *rest = &oracle->rests[key];
    int64_t sent_at_us = clock_when_us(&host->clock, call->sent_at_ms);
    if (entry != NULL && rest->at_most_us > sent_at_us && oracle_is_slow(host, call)) {
        int64_t ends_at_us = clock_when_us(&world->server->wall, entry->expire_at_ms + 1);
        int64_t delayed_us = rest->at_most_us + world->now_us - sent_at_us;
        rest->at_most_us = oracle_later(rest->at_most_us, oracle_earlier(ends_at_us, delayed_us));
    }
}

void oracle_executed(struct oracle *oracle, const struct sim_call *executed)
{
    struct roll_call_note roll_call;
    const struct host *sender = &oracle->world->hosts[executed->conn->host];
    bool is_outlived = sender->instance == 0 ||
                       clock_when_us(&sender->clock, executed->sent_at_ms) < sender->started_at_us;
    if (executed->is_orphan && is_outlived) { /* a dead daemon has acted */
        oracle->host_gone_at_us = oracle->world->now_us;
    }
    if (oracle_read_roll_call(oracle, executed, &roll_call)) {
        if (oracle->world->server->readonly_until_us > oracle->world->now_us) {
            world_judge(oracle->world, "roll call: a replica has answered host %d", sender->idx);
        }
        oracle_note_roll_call(oracle, executed, &roll_call);
        oracle_follow_recovery(oracle, &roll_call);
        return;
    }
    if (executed->argc > ARG_KEY &&
        oracle_is_client_key(executed->argv[ARG_KEY], executed->argv_len[ARG_KEY])) {
        int key = oracle_key(executed->argv[ARG_KEY]);
        if (strcmp(executed->word, "restore") == 0) {
            oracle_note_restore(oracle, executed, key);
        } else if (call_is_force(executed)) {
            oracle_note_force(oracle, executed, key);
        }
        oracle_note_delay(oracle, executed, key);
    }
    struct lease_call further;
    for (int i = 1; lease_call_read(oracle->world, executed, i, &further); i++) {
        if (!further.is_probe) {
            oracle_note_delay(oracle, executed, further.key);
        }
    }
    oracle_judge_executed(oracle, executed);
}
