/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps `rlock run` from waiting for a lock that an rlock around it already holds.
 */

#include "proto/cli/process/nested.h"

#include "proto/cli/base/text.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/proc.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#define NESTED_VARIABLE "RLOCK_HELD"

enum { NESTED_MS_MAX = 5000 }; /* how long to wait for the reply */

bool nested_tell(const struct args *args, const struct rlock *lock)
{
    const char *outer = getenv(NESTED_VARIABLE), *key;
    char *text = strdup(outer != NULL ? outer : "");
    for (size_t i = 0; text != NULL && (key = args_key(args, i)) != NULL; i++) {
        char *rest = text;
        if (asprintf(&text, "%lld %s\n%s", (long long)rlock_fence_of(lock, key), key, rest) < 0) {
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

int64_t nested_find(struct rlock_client *client, const char *key)
{
    struct rlock_list *list;
    int64_t fence = nested_recall(key);
    if (fence == 0 || rlock_inspect(client, key, NESTED_MS_MAX, &list) != 0) {
        return 0;
    }
    const struct rlock_info *info = &list->locks[0];
    bool is_held = info->fence == fence;
    for (size_t i = 0; i < info->n_holders; i++) {
        is_held = is_held || info->holders[i].fence == fence;
    }
    rlock_list_free(list);
    return is_held ? fence : 0;
}

bool nested_leave_out(struct rlock_client *client, struct args *args, int *ret_status)
{
    const struct args all = *args;
    const char *key;
    args->operand = NULL;
    args->n_more_keys = 0;
    memset(args->more_keys, 0, sizeof(args->more_keys));
    for (size_t i = 0; (key = args_key(&all, i)) != NULL; i++) {
        bool is_outer = nested_find(client, key) != 0;
        if (is_outer && !args->is_nested) {
            *ret_status = nested_refuse(key);
            return false;
        }
        if (!is_outer && args->operand == NULL) {
            args->operand = key;
        } else if (!is_outer) {
            args->more_keys[args->n_more_keys++] = key;
        }
    }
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

int nested_refuse(const char *key)
{
    text_warn("cannot acquire \"%s\": this command already runs under that lock and would wait for "
              "itself; \"rlock run --nested\" reuses the outer lock",
              key);
    return EX_USAGE;
}
