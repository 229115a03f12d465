/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Says who has a lock that was refused or is waited for. The holder and the state of the key come
 * from an extra `inspect`.
 */

#include "proto/cli/acquire/refusal.h"

#include "proto/cli/base/value.h"
#include "proto/cli/process/nested.h"
#include "proto/cli/query/bad_value.h"
#include "proto/cli/query/lookup.h"
#include "proto/cli/query/reply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { REFUSAL_ASK_MS = 1000 };

const char *refusal_key(const struct args *args, const struct rlock_error *error)
{
    return error->key[0] != '\0' ? error->key : args->operand;
}

const char *refusal_begin(const char *key, char ret[REFUSAL_BEGIN_CAP])
{
    snprintf(ret, REFUSAL_BEGIN_CAP, "cannot acquire \"%.*s\": ", REFUSAL_KEY_MAX, key);
    return ret;
}

/* The beginning of the message for an error. After a timeout, it names the time of -w. */
static const char *refusal_begin_error(const struct args *args, const struct rlock_error *error,
                                       int64_t waited_ms, char ret[REFUSAL_BEGIN_CAP])
{
    char time[VALUE_TIME_CAP];
    const char *key = refusal_key(args, error);
    if (error->code != RLOCK_E_TIMEOUT) {
        return refusal_begin(key, ret);
    }
    if (args->wait_ms > 0) {
        (void)value_print_time(args->wait_ms, time);
    } else {
        (void)text_age(waited_ms, time); /* the limit is the daemon's lock.wait */
    }
    snprintf(ret, REFUSAL_BEGIN_CAP, "timed out after %s waiting for \"%.*s\": ", time,
             REFUSAL_KEY_MAX, key);
    return ret;
}

/* Older daemons report only the system's error, such as "connection refused". */
static void refusal_say_redis_error(const char *what, const char *last_error)
{
    if (strstr(last_error, "Redis") != NULL) {
        text_warn("%s%s", what, last_error);
    } else {
        text_warn("%sRedis has granted no lease (%s)", what, last_error);
    }
}

/* Whether the message says that the key has data instead of a lock. Older daemons name the key's
 * type only in `last_error`. */
static bool refusal_is_for_data(const struct rlock_error *error)
{
    return strstr(error->last_error, "WRONGTYPE") != NULL &&
           strstr(error->message, "without an expiry") != NULL;
}

int refusal_say_failure(const struct args *args, const struct rlock_error *error, int64_t waited_ms)
{
    char what[REFUSAL_BEGIN_CAP], ttl[VALUE_TIME_CAP];
    if (bad_value_is_error(error->code) && bad_value_explain(args)) {
        return EX_USAGE;
    }
    (void)refusal_begin_error(args, error, waited_ms, what);
    if (refusal_is_for_data(error)) {
        text_warn("%s%s", what, error->message);
        return EX_UNAVAILABLE;
    }
    if (error->last_error[0] != '\0') {
        refusal_say_redis_error(what, error->last_error);
        return EX_UNAVAILABLE;
    }
    /* Only the setting's name in the message distinguishes this denial from that of a key. */
    if (error->code == RLOCK_E_DENIED && args->ttl_ms != 0 &&
        strstr(error->message, "max_ttl") != NULL) {
        text_warn("%s-t %s exceeds max_ttl of the allow line in the daemon's [acl] section", what,
                  value_print_time(args->ttl_ms, ttl));
        return EXIT_FAILURE;
    }
    return text_warn_failure(error->code, error, what);
}

bool refusal_is_conflict(const struct rlock_error *error)
{
    return error->code == RLOCK_E_HELD ||
           (error->code == RLOCK_E_TIMEOUT && error->last_error[0] == '\0');
}

void refusal_describe(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    char who[TEXT_HOLDER_CAP], left[TEXT_AGE_CAP], held[REPLY_HELD_CAP];
    const char *state = reply_text(lock, "state");
    int64_t left_ms = reply_left_ms(lock);
    if (lock == NULL) {
        strcpy(ret, "held by another process");
    } else if (strcmp(state, "free") == 0 || strcmp(state, "acquiring") == 0) {
        strcpy(ret, "held by another process until a moment ago");
    } else if (left_ms >= 0) {
        snprintf(ret, TEXT_HOLDER_CAP, "%.*s, for another %s at most", TEXT_HOLDER_CAP - 64,
                 reply_who(lock, who), text_age(left_ms, left));
    } else {
        snprintf(ret, TEXT_HOLDER_CAP, "%.*s%s", TEXT_HOLDER_CAP - 64, reply_who(lock, who),
                 reply_for_how_long(lock, held));
    }
}

/* Whether an rlock around this process holds the key. */
static bool refusal_is_nested(const json_t *lock)
{
    for (size_t i = 0; i < reply_count_holders(lock); i++) {
        if (nested_is_under((pid_t)reply_int(reply_find_holder(lock, i), "pid", 0))) {
            return true;
        }
    }
    return false;
}

void refusal_say_taken(const struct args *args, const struct rlock_error *error, int64_t waited_ms,
                       const char *reason)
{
    const char *remedy = "";
    char what[REFUSAL_BEGIN_CAP];
    if (error->code == RLOCK_E_TIMEOUT && args->wait_ms == RLOCK_DEFAULT) {
        remedy = " (-w sets a longer wait, such as -w forever)";
    }
    text_warn("%s%s%s", refusal_begin_error(args, error, waited_ms, what), reason, remedy);
}

int refusal_say_conflict(struct rlock_client *client, const struct args *args,
                         const struct rlock_error *error, int64_t waited_ms, bool is_reported)
{
    const char *key = refusal_key(args, error);
    char who[TEXT_HOLDER_CAP];
    json_t *lock = lookup_call(client, "inspect", key, REFUSAL_ASK_MS);
    bool is_nested = refusal_is_nested(lock);
    refusal_describe(lock, who);
    json_decref(lock);
    if (is_nested) {
        return nested_refuse(args, key);
    }
    if (is_reported) {
        refusal_say_taken(args, error, waited_ms, who);
    }
    return args->conflict_status;
}

/* --- while rlock waits ------------------------------------------------------------------------ */

bool refusal_is_interrupted(struct signals *signals, const char *key, int *ret_status)
{
    char name[SIGNALS_NAME_CAP];
    int signo;
    while ((signo = signals_next(signals)) != 0) {
        if (signo != SIGCHLD) {
            text_warn("stopped waiting for \"%s\": received %s", key, signals_name(signo, name));
            *ret_status = 128 + signo;
            return true;
        }
    }
    return false;
}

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

struct refusal_holder refusal_find_holder(const json_t *lock, pid_t self)
{
    struct refusal_holder holder = {
        .is_own = refusal_has_pid(json_object_get(lock, "holders"), self),
        .is_nested = refusal_is_nested(lock),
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
        json_t *lock = lookup_call(client, "inspect", key, REFUSAL_ASK_MS);
        struct refusal_holder holder = refusal_find_holder(lock, getpid());
        is_said = lock != NULL && !holder.is_own;
        if (is_said) {
            text_warn("waiting for %s, %s%s", key, holder.phrase, holder.held);
        }
        json_decref(lock);
    }
}

void refusal_say_grant(const struct args *args, int64_t waited_ms, int64_t fence)
{
    if (args->is_verbose) {
        text_warn("acquired \"%s\" after %.3f seconds, with fencing token %lld", args->operand,
                  (double)waited_ms / 1000, (long long)fence);
    }
}
