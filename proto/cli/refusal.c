/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Says who has a lock that was refused or is waited for. The holder and the state of the key come
 * from an extra `inspect`.
 */

#include "proto/cli/refusal.h"

#include "proto/cli/descendants.h"
#include "proto/cli/reply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { REFUSAL_ASK_MS = 1000 };

/* The refused key, if the daemon has named it. */
static const char *refusal_key(const struct args *args, const struct rlock_error *error)
{
    return error != NULL && error->key[0] != '\0' ? error->key : args->operand;
}

const char *refusal_begin(const char *key, char ret[REFUSAL_BEGIN_CAP])
{
    snprintf(ret, REFUSAL_BEGIN_CAP, "did not get %.*s: ", REFUSAL_KEY_MAX, key);
    return ret;
}

int refusal_say_failure(const struct args *args, int code, const struct rlock_error *error)
{
    char what[REFUSAL_BEGIN_CAP];
    int status = text_warn_failure(code, error, refusal_begin(refusal_key(args, error), what));
    return status == EX_USAGE ? status : EX_UNAVAILABLE;
}

bool refusal_is_conflict(const struct rlock_error *error)
{
    return error->code == RLOCK_E_HELD ||
           (error->code == RLOCK_E_TIMEOUT && error->last_error[0] == '\0');
}

/* The daemon's description of the key, which the caller frees. NULL: no reply in time. */
static json_t *refusal_inspect(struct rlock_client *client, const char *key)
{
    json_t *params = json_pack("{s:s}", "key", key);
    char *text = json_dumps(params, JSON_COMPACT), *result = NULL;
    (void)!rlock_call(client, "inspect", text, REFUSAL_ASK_MS, &result);
    json_t *lock = result != NULL ? json_loads(result, 0, NULL) : NULL;
    free(result);
    free(text);
    json_decref(params);
    return lock;
}

/* The holder of the key, and how long it can keep the key at most, if that is known. */
static void refusal_describe(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    char who[TEXT_HOLDER_CAP], left[TEXT_AGE_CAP], held[REPLY_HELD_CAP];
    const char *state = reply_text(lock, "state");
    int64_t left_ms = reply_left_ms(lock);
    if (lock == NULL) {
        strcpy(ret, "somebody else holds it");
    } else if (strcmp(state, "free") == 0 || strcmp(state, "acquiring") == 0) {
        strcpy(ret, "somebody else held it until a moment ago");
    } else if (left_ms >= 0) {
        snprintf(ret, TEXT_HOLDER_CAP, "%.*s, for another %s at most", TEXT_HOLDER_CAP - 64,
                 reply_who(lock, who), text_age(left_ms, left));
    } else {
        snprintf(ret, TEXT_HOLDER_CAP, "%.*s%s", TEXT_HOLDER_CAP - 64, reply_who(lock, who),
                 reply_for_how_long(lock, held));
    }
}

int refusal_say_conflict(struct rlock_client *client, const struct args *args,
                         const struct rlock_error *error, int64_t waited_ms)
{
    const char *key = refusal_key(args, error);
    char who[TEXT_HOLDER_CAP], age[TEXT_AGE_CAP], wait[TEXT_AGE_CAP + 8] = "";
    if (!args_tells_conflicts(args)) {
        return args->conflict_status;
    }
    json_t *lock = refusal_inspect(client, key);
    refusal_describe(lock, who);
    json_decref(lock);
    if (error->code == RLOCK_E_TIMEOUT) {
        snprintf(wait, sizeof(wait), " within %s", text_age(waited_ms, age));
    }
    text_warn("did not get %s%s: %s%s", key, wait, who,
              error->code == RLOCK_E_TIMEOUT && args->wait_ms == RLOCK_DEFAULT
                  ? " (-w forever waits until it is free)"
                  : "");
    return args->conflict_status;
}

/* --- while rlock waits ------------------------------------------------------------------------ */

static bool refusal_has_pid(const json_t *people, pid_t pid)
{
    const json_t *one;
    size_t i;
    json_array_foreach (people, i, one) {
        if (reply_int(one, "pid", 0) == pid) {
            return true;
        }
    }
    return false;
}

/* Whether the holder is `rlock run`, which waits for its descendants. Other programs may unlock
 * before their children end. */
static bool refusal_is_run(const json_t *holder)
{
    const char *command = reply_text(holder, "command"), *end = strstr(command, "rlock run ");
    return end != NULL && (end == command || end[-1] == '/') &&
           memchr(command, ' ', (size_t)(end - command)) == NULL;
}

/* Whether an ancestor holds the key. The daemon may run in another pid namespace: its pids count
 * only if it knows this process by the same pid. */
static bool refusal_is_nested(const json_t *lock, pid_t self)
{
    const json_t *holders = json_object_get(lock, "holders"), *one;
    size_t i;
    if (!refusal_has_pid(json_object_get(lock, "waiting"), self)) {
        return false;
    }
    json_array_foreach (holders, i, one) {
        pid_t pid = (pid_t)reply_int(one, "pid", 0);
        if (pid > 0 && pid != self && refusal_is_run(one) && descendants_has_ancestor(self, pid)) {
            return true;
        }
    }
    return false;
}

struct refusal_holder refusal_find_holder(const json_t *lock, pid_t self)
{
    struct refusal_holder holder = {
        .is_own = refusal_has_pid(json_object_get(lock, "holders"), self),
        .is_nested = refusal_is_nested(lock, self),
    };
    const json_t *stall = json_object_get(lock, "stall");
    if (stall != NULL && reply_count_holders(lock) == 0) {
        /* The phrase must not count down: it is printed again whenever it changes. */
        snprintf(holder.phrase, sizeof(holder.phrase), "because %s", reply_text(stall, "text"));
        (void)reply_stall_bound(stall, holder.held);
        return holder;
    }
    (void)reply_who(lock, holder.phrase);
    (void)reply_for_how_long(lock, holder.held);
    return holder;
}

void refusal_say_waiting(struct rlock_client *client, const struct args *args)
{
    const char *key;
    bool is_said = !args_tells_conflicts(args);
    for (size_t i = 0; !is_said && (key = args_key(args, i)) != NULL; i++) {
        json_t *lock = refusal_inspect(client, key);
        struct refusal_holder holder = refusal_find_holder(lock, getpid());
        is_said = lock != NULL && !holder.is_own;
        if (is_said) {
            text_warn("waiting for %s, %s%s", key, holder.phrase, holder.held);
        }
        json_decref(lock);
    }
}
