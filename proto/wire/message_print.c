/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Prints the daemon's results, errors and notices, and keys as inspect and list show them. This is
 * the hot half of message.h: nothing here allocates memory or parses a format string.
 */

#include "proto/wire/message.h"

#include <assert.h>
#include <string.h>

/* ---- results and notices ---- */

void message_print_lock(struct print *print, const struct message_lock *lock)
{
    print_comma(print);
    print_literal(print, "{\"key\":");
    print_string(print, lock->key, lock->key_len);
    print_positive(print, "lock", lock->lock_id);
    print_positive(print, "fence", lock->fence);
    print_positive(print, "ttl_ms", lock->ttl_ms);
    print_positive(print, "valid_until_ms", lock->valid_until_ms);
    print_positive(print, "lost_at_ms", lock->lost_at_ms);
    if (lock->duration != NULL) {
        print_number(print, lock->duration, lock->duration_ms);
    }
    print_positive(print, "resting_ms", lock->resting_ms);
    print_optional(print, "token", lock->token);
    print_optional(print, "reason", lock->reason);
    print_optional(print, "message", lock->message);
    print_literal(print, "}");
}

void message_print_lock_result(struct print *print, struct rpc_id id,
                               const struct message_lock *lock)
{
    rpc_print_open(print, id, "result");
    message_print_lock(print, lock);
    rpc_print_close(print);
}

void message_print_notice(struct print *print, const char *method, const struct message_lock *lock)
{
    print_literal(print, "{\"jsonrpc\":\"2.0\"");
    print_optional(print, "method", method);
    print_name(print, "params");
    message_print_lock(print, lock);
    rpc_print_close(print);
}

void message_print_result(struct print *print, struct rpc_id id, const char *json)
{
    rpc_print_open(print, id, "result");
    print_text(print, json);
    rpc_print_close(print);
}

/* ---- errors ---- */

/* Prints a text from Redis as a member, cut and escaped; NULL is left out. */
static void message_print_foreign(struct print *print, const char *name, const char *text,
                                  size_t max)
{
    if (text != NULL) {
        print_name(print, name);
        print_literal(print, "\"");
        print_foreign(print, text, strlen(text), max);
        print_literal(print, "\"");
    }
}

/* Prints `last_error` and `stall`. The sentence of a stall says more than the last error. */
static void message_print_obstacle(struct print *print, const char *last_error,
                                   const struct message_stall *stall)
{
    if (stall == NULL) {
        message_print_foreign(print, "last_error", last_error, PRINT_ERROR_MAX);
        return;
    }
    if (last_error != NULL) {
        print_optional(print, "last_error", stall->sentence);
    }
    print_json(print, "stall", stall->object);
}

static const char *message_cause(const char *last_error)
{
    return last_error != NULL ? "unavailable" : "held";
}

void message_print_cause(struct print *print, const char *last_error)
{
    print_optional(print, "cause", message_cause(last_error));
    message_print_foreign(print, "last_error", last_error, PRINT_ERROR_MAX);
}

/* What each limit counts and where it is set, by its name in data.limit. */
static const struct {
    const char *name, *text;
} message_limits[] = {
    {"connections", "too many connections (limits.connections in rlockd.conf, or the daemon's "
                    "limit on file descriptors)"},
    {"connections_per_user", "this user has too many connections or detached locks "
                             "(limits.connections_per_user in rlockd.conf)"},
    {"held_per_connection", "this connection holds or waits for too many locks "
                            "(limits.held_per_connection in rlockd.conf)"},
    {"waiting_per_connection", "too many pending requests (limits.waiting_per_connection)"},
    {"locks_per_user",
     "this user holds or waits for too many locks (limits.locks_per_user in rlockd.conf)"},
    {"memory_per_user", "this user needs too much memory (limits.memory_per_user in rlockd.conf; "
                        "keys that stay locked for a minimum time can take half of it)"},
    {"output_buffer", "the reply is too long (limits.output_buffer in rlockd.conf)"},
    {"max_locks", "this user holds or waits for too many of these keys (max_locks of the allow "
                  "line in [acl] of rlockd.conf)"},
};

static const char *message_describe_limit(const char *name)
{
    for (size_t i = 0; i < sizeof(message_limits) / sizeof(message_limits[0]); i++) {
        if (strcmp(message_limits[i].name, name) == 0) {
            return message_limits[i].text;
        }
    }
    return name;
}

/* Most programs show only the message of an error, so the message names the limit, too. */
static void message_print_sentence(struct print *print, const struct message_error *error)
{
    char text[MESSAGE_FAULT_CAP];
    struct print sentence = print_into(text, sizeof(text));
    if (error->message != NULL) {
        print_member(print, "message", error->message, strlen(error->message));
        return;
    }
    print_text(&sentence, rpc_error(error->error).message);
    if (error->limit != NULL) {
        print_literal(&sentence, ": ");
        print_text(&sentence, message_describe_limit(error->limit));
    }
    print_member(print, "message", text, (size_t)(sentence.at - text));
}

void message_print_error(struct print *print, struct rpc_id id, const struct message_error *error)
{
    struct rpc_error sentence = rpc_error(error->error);
    assert(sentence.reason != NULL); /* an error of errors.def */
    rpc_print_open(print, id, "error");
    print_literal(print, "{");
    print_number(print, "code", error->error);
    message_print_sentence(print, error);
    print_literal(print, ",\"data\":{");
    print_optional(print, "reason", sentence.reason);
    if (error->key != NULL) {
        print_member(print, "key", error->key, error->key_len);
    }
    print_optional(print, "why", error->why);
    if (error->has_cause) {
        print_optional(print, "cause", message_cause(error->last_error));
    }
    print_optional(print, "limit", error->limit);
    message_print_obstacle(print, error->last_error, error->stall);
    if (error->remaining_ms >= 0) {
        print_number(print, "remaining_ms", error->remaining_ms);
    }
    message_print_foreign(print, "type", error->type, PRINT_NAME_MAX);
    print_json(print, "holder", error->holder);
    print_flag(print, "foreign", error->is_foreign);
    print_literal(print, "}}");
    rpc_print_close(print);
}

/* ---- a key, for inspect and list ---- */

static void message_print_lease(struct print *print, const struct message_key *key)
{
    if (key->is_endless) {
        print_literal(print, ",\"lease\":{\"remaining_ms\":null}");
        return;
    }
    if (key->lease_ttl_ms == 0 && key->lease_remaining_ms < 0) {
        return;
    }
    print_literal(print, ",\"lease\":{");
    print_positive(print, "ttl_ms", key->lease_ttl_ms);
    if (key->lease_remaining_ms >= 0) {
        print_number(print, "remaining_ms", key->lease_remaining_ms);
    }
    print_literal(print, "}");
}

/* How many may hold the key at once, and how many do. */
static void message_print_kind(struct print *print, const struct message_key *key)
{
    print_optional(print, "mode", key->mode);
    print_positive(print, "limit", key->limit);
    if (key->has_permits) {
        print_literal(print, ",\"permits\":{");
        print_number(print, "here", key->permits_here);
        if (key->permits_elsewhere >= 0) {
            print_number(print, "elsewhere", key->permits_elsewhere);
        }
        print_literal(print, "}");
    }
}

void message_print_key_open(struct print *print, const struct message_key *key)
{
    print_comma(print);
    print_literal(print, "{");
    print_member(print, "key", key->key, key->key_len);
    print_optional(print, "state", key->state);
    message_print_obstacle(print, key->last_error, key->stall);
    if (key->fence != 0) {
        print_number(print, "fence", key->fence);
        print_number(print, "held_ms", key->held_ms);
    }
    print_json(print, "holder", key->holder);
    print_positive(print, "at_least_ms", key->at_least_ms);
    message_print_lease(print, key);
    message_print_kind(print, key);
    print_flag(print, "abandoned", key->is_abandoned);
    print_flag(print, "foreign", key->is_foreign);
    message_print_foreign(print, "type", key->type, PRINT_NAME_MAX);
    print_json(print, "elsewhere", key->elsewhere);
    print_optional(print, "silent_host", key->silent_host);
    print_optional(print, "silence", key->silence);
    print_optional(print, "last_host", key->last_host);
    print_flag(print, "has_other_hosts", key->has_other_hosts);
    print_positive(print, "grants", key->n_granted);
}

void message_print_key_close(struct print *print, size_t n_waiting)
{
    print_positive(print, "waiting_count", (int64_t)n_waiting);
    print_literal(print, "}");
}
