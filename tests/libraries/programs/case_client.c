/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: case_client
 *
 * Does what proto/cases.txt says: reads a call from each line, and prints what it gives.
 */

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <rlock.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int64_t number(const json_t *call, const char *name, int64_t otherwise)
{
    const json_t *value = json_object_get(call, name);
    return value != NULL ? json_integer_value(value) : otherwise;
}

static int take(struct rlock_client *client, const json_t *call, struct rlock **ret_lock)
{
    const json_t *keys = json_object_get(call, "keys");
    const char *key = json_string_value(json_object_get(call, "key")), *more[64] = {NULL};
    struct rlock_options options = RLOCK_OPTIONS;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const char *each = json_string_value(json_array_get(keys, i));
        *(i == 0 ? &key : &more[i - 1]) = each;
    }
    options.more_keys = more[0] != NULL ? more : NULL;
    options.wait_ms = number(call, "wait_ms", RLOCK_DEFAULT);
    options.ttl_ms = number(call, "ttl_ms", 0);
    options.max_hold_ms = number(call, "max_hold_ms", 0);
    options.at_least_ms = number(call, "at_least_ms", 0);
    options.limit = number(call, "limit", 0);
    options.permits = number(call, "permits", 0);
    options.note = json_string_value(json_object_get(call, "note"));
    options.shared = json_is_true(json_object_get(call, "shared"));
    options.wanted = json_is_true(json_object_get(call, "wanted"));
    return rlock_lock(client, key, &options, RLOCK_FOREVER, ret_lock);
}

static void on_signal(int signo)
{
    (void)signo;
}

/* Returns the exit status of the work. */
static int perform(const char *work)
{
    char line[64];
    if (strcmp(work, "exits") == 0) {
        exit(0);
    }
    if (strcmp(work, "waits") == 0) {
        (void)signal(SIGTERM, on_signal);
        (void)puts("{\"working\":true}");
        (void)fflush(stdout);
        return fgets(line, sizeof(line), stdin) == NULL;
    }
    return strcmp(work, "fails") == 0;
}

static int run_job(struct rlock_client *client, const json_t *call, json_t *seen)
{
    const char *key = json_string_value(json_object_get(call, "key"));
    const char *work = json_string_value(json_object_get(call, "work"));
    struct rlock_options options = {.once_per_ms = number(call, "once_per_ms", 0),
                                    .overdue_ms = number(call, "overdue_ms", 0),
                                    .on_success = json_object_get(call, "on_success") != NULL};
    struct rlock *lock;
    int r = rlock_lock(client, key, &options, RLOCK_FOREVER, &lock);
    if (r != 0) {
        json_object_set_new(seen, "ran", json_false());
        return r == RLOCK_E_HELD ? 0 : r;
    }
    int status = perform(work != NULL ? work : "returns");
    if (status == 0) {
        json_object_set_new(seen, "ran", json_true());
    } else {
        json_object_set_new(seen, "error", json_string("work"));
    }
    rlock_set_exit_status(lock, status);
    r = rlock_unlock(lock, RLOCK_FOREVER);
    rlock_free(lock);
    return r;
}

static int await(struct rlock *lock, bool (*has_happened)(struct rlock *lock))
{
    int r = 0;
    while (r == 0 && !has_happened(lock)) {
        r = rlock_wait(rlock_client(lock), RLOCK_FOREVER);
    }
    return r;
}

static bool is_lost(struct rlock *lock)
{
    return rlock_state(lock) == RLOCK_LOST;
}

static const char *name_error(int r)
{
    if (r == -ECONNRESET || r == -ETIMEDOUT) {
        return "unavailable"; /* the daemon is absent, or hangs */
    }
    return rlock_code_name(r) != NULL ? rlock_code_name(r) : rlock_strerror(r);
}

int main(void)
{
    char line[4096];
    struct rlock_client *client = NULL;
    struct rlock *lock = NULL;
    while (fgets(line, sizeof(line), stdin) != NULL) {
        json_t *call = json_loads(line, 0, NULL), *seen = json_object();
        const char *name = json_string_value(json_object_get(call, "call"));
        int r = 0;
        if (client == NULL && rlock_open(NULL, RLOCK_FOREVER, &client) != 0) {
            json_object_set_new(seen, "error", json_string("unavailable"));
        } else if (strcmp(name, "lock") == 0) {
            lock = NULL; /* an earlier lock stays until the client is closed */
            r = take(client, call, &lock);
            if (r == 0) {
                json_object_set_new(seen, "fence", json_integer(rlock_fence(lock)));
            }
        } else if (strcmp(name, "job") == 0) {
            r = run_job(client, call, seen);
        } else if (strcmp(name, "valid") == 0) {
            json_object_set_new(seen, "valid", json_boolean(rlock_valid(lock)));
        } else if (strcmp(name, "wanted") == 0) {
            r = await(lock, rlock_wanted);
            json_object_set_new(seen, "wanted", json_true());
        } else if (strcmp(name, "lost") == 0) {
            r = await(lock, is_lost);
            json_object_set_new(seen, "lost", json_true());
        } else if (strcmp(name, "note") == 0) {
            r = rlock_set_note(lock, json_string_value(json_object_get(call, "note")),
                               RLOCK_FOREVER);
        } else if (strcmp(name, "refresh") == 0) {
            r = rlock_refresh(lock, 0, RLOCK_FOREVER);
        } else if (strcmp(name, "unlock") == 0) {
            r = rlock_unlock(lock, RLOCK_FOREVER);
        }
        if (r != 0) {
            json_decref(seen);
            seen = json_pack("{s:s, s:s}", "error", name_error(r), "message",
                             rlock_error_text(client));
        }
        (void)json_dumpf(seen, stdout, JSON_COMPACT);
        (void)puts("");
        (void)fflush(stdout);
        json_decref(seen);
        json_decref(call);
    }
    rlock_close(client);
    return 0;
}
