/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Daemons with another database or prefix have other locks, and are left out without a word.
 */

#include "proto/cli/query/peers.h"

#include "proto/cli/base/text.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { PEERS_INSTANCE_SHOWN = 8 }; /* characters */

/* --- names ------------------------------------------------------------------------------------ */

static size_t peers_count_named(const json_t *daemons, const char *host)
{
    size_t n_named = 0;
    for (size_t i = 0; i < json_array_size(daemons); i++) {
        n_named += strcmp(reply_text(json_array_get(daemons, i), "host"), host) == 0;
    }
    return n_named;
}

/* Gives each daemon its `name`. */
static void peers_name(const json_t *daemons)
{
    json_t *daemon;
    size_t i;
    json_array_foreach (daemons, i, daemon) {
        char name[PEERS_NAME_CAP];
        const char *host = reply_text(daemon, "host");
        if (host[0] != '\0' && peers_count_named(daemons, host) > 1) {
            snprintf(name, sizeof(name), "%s#%.*s", host, PEERS_INSTANCE_SHOWN,
                     reply_text(daemon, "instance"));
        } else {
            reply_daemon(daemon, name);
        }
        json_object_set_new(daemon, "name", json_string_nocheck(name));
    }
}

/* This host's daemon. With lease.describe = no, it does not name its host. */
static json_t *peers_find_own(const json_t *doctor)
{
    json_t *own = json_deep_copy(json_object_get(doctor, "server"));
    char host[REPLY_DAEMON_CAP];
    if (reply_text(own, "host")[0] == '\0' && gethostname(host, sizeof(host)) == 0) {
        json_object_set_new(own, "host", json_string(host));
    }
    return own;
}

/* --- the reply to doctor ---------------------------------------------------------------------- */

static bool peers_shares_locks(const json_t *own, const json_t *daemon)
{
    return reply_int(own, "database", 0) == reply_int(daemon, "database", 0) &&
           strcmp(reply_text(own, "prefix"), reply_text(daemon, "prefix")) == 0;
}

static void peers_take_other(struct peers *peers, json_t *daemon)
{
    if (reply_text(daemon, "error")[0] != '\0') {
        peers_miss(peers, "%s has not answered", reply_text(daemon, "name"));
    } else if (peers_shares_locks(peers->own, daemon)) {
        json_array_append(peers->others, daemon);
    }
}

/* The daemon might not know the name of a running daemon yet. */
static void peers_take_gone(struct peers *peers, const json_t *gone, const json_t *daemons)
{
    json_t *host;
    size_t i;
    json_array_foreach (gone, i, host) {
        if (json_is_string(host) && peers_count_named(daemons, json_string_value(host)) == 0) {
            json_array_append(peers->gone, host);
        }
    }
}

void peers_take(struct peers *peers, const json_t *doctor)
{
    peers_deinit(peers);
    *peers = (struct peers){
        .own = peers_find_own(doctor),
        .others = json_array(),
        .gone = json_array(),
        .missing = json_array(),
    };
    json_t *daemons = json_deep_copy(json_object_get(doctor, "others"));
    size_t n_others = json_array_size(daemons);
    json_array_append(daemons, peers->own);
    peers_name(daemons);
    for (size_t i = 0; i < n_others; i++) {
        peers_take_other(peers, json_array_get(daemons, i));
    }
    peers_take_gone(peers, json_object_get(doctor, "gone"), daemons);
    json_decref(daemons);

    if (json_is_true(json_object_get(doctor, "has_more"))) {
        peers_miss(peers, "only the first %zu other hosts were asked", n_others);
    }
    const json_t *redis = json_object_get(doctor, "redis");
    const char *error = reply_text(redis, "error");
    if (error[0] != '\0') {
        peers_miss(peers, "cannot ask Redis at %s for the other hosts: %s",
                   reply_text(redis, "address"), error);
    }
}

int peers_ask(struct peers *peers, struct query *query)
{
    int code = query_ask(query, "doctor", NULL);
    if (code == 0) {
        peers_take(peers, query->result);
    }
    return code;
}

/* --- hosts that are left out ------------------------------------------------------------------ */

void peers_miss(struct peers *peers, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    json_array_append_new(peers->missing, json_vsprintf(fmt, args));
    va_end(args);
}

size_t peers_warn(const struct peers *peers)
{
    const json_t *sentence;
    size_t i;
    json_array_foreach (peers->missing, i, sentence) {
        text_warn("%s", json_string_value(sentence));
    }
    return json_array_size(peers->missing);
}

void peers_deinit(struct peers *peers)
{
    json_decref(peers->own);
    json_decref(peers->others);
    json_decref(peers->gone);
    json_decref(peers->missing);
    *peers = (struct peers){0};
}
