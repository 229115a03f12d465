/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Has its own table of the scripts' arguments, so that it does not share a mistake with the daemon.
 */

#include "tests/sim/redis/lease_call.h"

#include "tests/sim/oracle/oracle_state.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WORD_FIRST_KEY = 3 };

/* The positions among the arguments of one request. */
enum {
    ARG_VALUE = 0,
    ARG_TTL = 1,
    ARG_REFRESH_EXPIRY = 3,
    ARG_LOCK_IF_TAKEN = 4,
    ARG_RESTORE_RESTS = 5,
};

static const struct lease_script {
    const char *name;
    enum lease_call_kind kind;
    int n_arguments; /* 0: the call has one request */
} lease_scripts[] = {
    {"lock", CALL_LOCK, 6},       {"lock_shared", CALL_LOCK, 10},
    {"refresh", CALL_REFRESH, 4}, {"refresh_shared", CALL_REFRESH, 11},
    {"unlock", CALL_UNLOCK, 3},   {"unlock_shared", CALL_UNLOCK, 3},
    {"restore", CALL_REFRESH, 0},
};

static const struct lease_script *lease_call_script(const struct sim_call *call)
{
    bool is_loading = call->argc == 3;
    for (size_t i = 0; !is_loading && i < sizeof(lease_scripts) / sizeof(lease_scripts[0]); i++) {
        if (strcmp(call->word, lease_scripts[i].name) == 0) {
            return &lease_scripts[i];
        }
    }
    return NULL;
}

static int64_t lease_call_number(const struct sim_call *call, int at)
{
    char number[24];
    (void)snprintf(number, sizeof(number), "%.*s", (int)call->argv_len[at], call->argv[at]);
    return strtoll(number, NULL, 10);
}

static bool lease_call_has_word(const struct sim_call *call, int at, const char *word)
{
    return call->argv_len[at] == strlen(word) && memcmp(call->argv[at], word, strlen(word)) == 0;
}

bool lease_call_read(const struct world *world, const struct sim_call *call, int number,
                     struct lease_call *ret)
{
    const struct lease_script *script = lease_call_script(call);
    if (script == NULL || (script->n_arguments == 0 && number > 0)) {
        return false;
    }
    int key_at = WORD_FIRST_KEY + number;
    int at = WORD_FIRST_KEY + sim_call_n_keys(call) + number * script->n_arguments;
    if (at + ARG_TTL >= call->argc) { /* a single word is the mark */
        return false;
    }
    *ret = (struct lease_call){
        .kind = script->kind,
        .number = number,
        .key = oracle_key(call->argv[key_at]),
        .is_probe = !oracle_is_client_key(call->argv[key_at], call->argv_len[key_at]),
        .is_restore = strcmp(script->name, "restore") == 0,
        .value = call->argv[at + ARG_VALUE],
        .value_len = call->argv_len[at + ARG_VALUE],
        .ttl_ms = lease_call_number(call, at + ARG_TTL),
        .is_exact = strcmp(script->name, "refresh_shared") == 0,
    };
    if (script->kind == CALL_LOCK) {
        ret->may_queue = !lease_call_has_word(call, at + ARG_LOCK_IF_TAKEN, "notify") &&
                         !lease_call_has_word(call, at + ARG_LOCK_IF_TAKEN, "quiet") &&
                         !lease_call_has_word(call, at + ARG_LOCK_IF_TAKEN, "examine");
    }
    if (strcmp(script->name, "refresh") == 0) {
        ret->may_shorten = call->argv[at + ARG_REFRESH_EXPIRY][0] == 's';
    }
    if (ret->is_restore && lease_call_number(call, at + ARG_RESTORE_RESTS) != 0) {
        ret->kind = CALL_UNLOCK;
    }
    /* Redis keeps an exclusive key for longer than the lease lasts. */
    if (memchr(ret->value, ':', ret->value_len) == NULL) {
        ret->ttl_ms -= world->plan.rest_after_loss_ms;
    }
    return true;
}

enum lease_call_verdict lease_call_verdict(const struct lease_call *request,
                                           const struct resp_value *reply)
{
    if (reply->kind != RESP_LIST) {
        return VERDICT_NONE;
    }
    if (reply->items[request->number].kind == RESP_INTEGER) {
        return VERDICT_OURS;
    }
    const char *line = reply->items[request->number].text;
    if (resp_begins(line, "ours")) {
        return strstr(line, " found=") != NULL ? VERDICT_FOUND : VERDICT_OURS;
    }
    if (resp_begins(line, "taken")) {
        return VERDICT_TAKEN;
    }
    return resp_begins(line, "gone") ? VERDICT_GONE : VERDICT_NONE;
}

bool lease_call_has_error(const struct resp_value *reply)
{
    for (size_t i = 0; reply->kind == RESP_LIST && i < reply->n_items; i++) {
        if (reply->items[i].kind == RESP_TEXT && resp_begins(reply->items[i].text, "error ")) {
            return true;
        }
    }
    return reply->kind == RESP_ERROR;
}

bool lease_call_is_redirected(const struct resp_value *reply)
{
    return reply->kind == RESP_ERROR &&
           (resp_begins(reply->text, "MOVED ") || resp_begins(reply->text, "ASK "));
}
