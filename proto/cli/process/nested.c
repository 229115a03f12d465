/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps `rlock run` from waiting for a lock that an rlock around it already holds.
 */

#include "proto/cli/process/nested.h"

#include "proto/cli/base/text.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/proc.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define NESTED_VARIABLE "RLOCK_HELD"

enum {
    NESTED_MS_MAX = 5000,     /* how long to wait for the reply */
    NESTED_HOLDERS_MAX = 100, /* the most that `inspect` shows */
    NESTED_KIND_CAP = 80,
};

bool nested_tell(const struct args *args, const int64_t *fences)
{
    const char *outer = getenv(NESTED_VARIABLE), *key;
    char *text = strdup(outer != NULL ? outer : "");
    for (size_t i = 0; text != NULL && (key = args_key(args, i)) != NULL; i++) {
        char *rest = text;
        if (asprintf(&text, "%lld %s\n%s", (long long)fences[i], key, rest) < 0) {
            text = NULL;
        }
        free(rest);
    }
    bool is_told = text != NULL && setenv(NESTED_VARIABLE, text, 1) == 0;
    free(text);
    return is_told;
}

int64_t nested_recall(const char *key)
{
    const char *line = getenv(NESTED_VARIABLE);
    size_t len = strlen(key);
    while (line != NULL && *line != '\0') {
        char *name;
        int64_t fence = strtoll(line, &name, 10);
        line = strchr(line, '\n');
        size_t name_len = line != NULL ? (size_t)(line - name) : strlen(name);
        if (name_len == len + 1 && strncmp(name + 1, key, len) == 0) {
            return fence;
        }
        line = line != NULL ? line + 1 : NULL;
    }
    return 0;
}

struct nested_outer nested_parse_outer(const json_t *lock, const json_t *holder)
{
    /* The holders of a semaphore can differ in their limits, and `lock` has only one of them. */
    bool has_own_kind =
        json_object_get(holder, "limit") != NULL || json_object_get(holder, "mode") != NULL;
    const json_t *kind = has_own_kind ? holder : lock;
    const char *mode = json_string_value(json_object_get(kind, "mode"));
    const json_t *permits = json_object_get(holder, "permits");
    return (struct nested_outer){
        .is_shared = mode != NULL && strcmp(mode, "shared") == 0,
        .limit = json_integer_value(json_object_get(kind, "limit")),
        .permits = permits != NULL ? json_integer_value(permits) : 1,
    };
}

/* The reply to `inspect`, which the caller frees; NULL after an error. */
static json_t *nested_inspect(struct rlock_client *client, const char *key)
{
    json_t *params = json_pack("{s:s, s:i}", "key", key, "limit", NESTED_HOLDERS_MAX);
    char *text = json_dumps(params, JSON_COMPACT);
    char *result = NULL;
    json_t *lock = NULL;
    if (text != NULL && rlock_call(client, "inspect", text, NESTED_MS_MAX, &result) == 0) {
        lock = json_loads(result, 0, NULL);
    }
    free(result);
    free(text);
    json_decref(params);
    return lock;
}

bool nested_find(struct rlock_client *client, const char *key, struct nested_outer *ret_outer)
{
    int64_t fence = nested_recall(key);
    json_t *lock = fence != 0 ? nested_inspect(client, key) : NULL;
    bool is_held = false;
    const json_t *holder;
    size_t i;
    json_array_foreach (json_object_get(lock, "holders"), i, holder) {
        if (json_integer_value(json_object_get(holder, "fence")) == fence) {
            *ret_outer = nested_parse_outer(lock, holder);
            is_held = true;
        }
    }
    json_decref(lock);
    return is_held;
}

bool nested_covers(const struct nested_outer *outer, const struct args *args)
{
    if (outer->is_shared) {
        return args->is_shared && args->limit == 0;
    }
    /* The outer lock has no other holder. */
    if (outer->limit <= 1) {
        return true;
    }
    if (args->is_shared || args->limit == 0) {
        return false;
    }
    /* Others must count at least the inner permits, and must have no more left for themselves. */
    int64_t permits = args->permits != 0 ? args->permits : 1;
    return outer->permits >= permits && outer->limit - outer->permits <= args->limit - permits;
}

bool nested_leave_out(struct rlock_client *client, struct args *args, int *ret_status)
{
    const char *key;
    const char *other_keys[ARGS_MORE_KEYS_MAX + 1];
    size_t n_other_keys = 0;
    const char *covered_key = NULL;
    struct nested_outer covering;
    for (size_t i = 0; (key = args_key(args, i)) != NULL; i++) {
        struct nested_outer outer;
        if (!nested_find(client, key, &outer)) {
            other_keys[n_other_keys++] = key;
        } else if (!nested_covers(&outer, args)) {
            *ret_status = nested_refuse(args, key, &outer);
            return false;
        } else if (covered_key == NULL) {
            covered_key = key;
            covering = outer;
        }
    }
    /* This refusal recommends --nested, so it comes only after all keys have been checked. */
    if (covered_key != NULL && !args->is_nested) {
        *ret_status = nested_refuse(args, covered_key, &covering);
        return false;
    }
    if (n_other_keys == 0) {
        other_keys[n_other_keys++] = NULL; /* the operand: no key is left to acquire */
    }
    args_set_keys(args, other_keys, n_other_keys);
    return true;
}

/* The daemon knows a lock by the pid of the parent process, or by the keeper's after the parent has
 * ended; see parent.h. */
bool nested_is_under(pid_t pid)
{
    if (pid <= 0) {
        return false;
    }
    for (pid_t ancestor = getppid(); ancestor > 1; ancestor = proc_parent(ancestor)) {
        if (!descendants_is_keeper(ancestor)) {
            continue;
        }
        pid_t guard = proc_parent(ancestor);
        if (pid == ancestor || pid == proc_parent(guard)) {
            return true;
        }
    }
    return false;
}

/* Names a kind of lock by its options. */
static const char *nested_name_kind(bool is_shared, int64_t limit, int64_t permits,
                                    char room[NESTED_KIND_CAP])
{
    if (limit == 0) {
        return is_shared ? "a shared lock" : "an exclusive lock";
    }
    int len = snprintf(room, NESTED_KIND_CAP, "a lock with --limit %" PRId64, limit);
    if (permits > 1) {
        snprintf(room + len, NESTED_KIND_CAP - (size_t)len, " --permits %" PRId64, permits);
    }
    return room;
}

int nested_refuse(const struct args *args, const char *key, const struct nested_outer *outer)
{
    if (!nested_covers(outer, args)) {
        char wanted[NESTED_KIND_CAP];
        char held[NESTED_KIND_CAP];
        text_warn("cannot acquire \"%s\": this command needs %s, but already runs under %s on that "
                  "key and would wait for itself; run the command outside that lock%s",
                  key, nested_name_kind(args->is_shared, args->limit, args->permits, wanted),
                  nested_name_kind(outer->is_shared, outer->limit, outer->permits, held),
                  args->is_nested ? ", or make that lock exclusive" : "");
        return EX_USAGE;
    }
    const char *remedy = "";
    if (nested_recall(key) == 0) {
        remedy =
            "; $" NESTED_VARIABLE " was removed, as by sudo, so --nested cannot reuse the lock";
    } else if (!args->is_nested) {
        remedy = "; \"rlock run --nested\" reuses the outer lock";
    }
    text_warn("cannot acquire \"%s\": this command already runs under that lock and would wait for "
              "itself%s",
              key, remedy);
    return EX_USAGE;
}
