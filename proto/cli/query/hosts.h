/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The keys of this host or of all hosts, for `list` and `top`.
 *
 *     list, list, ... until the last page of this host
 *     doctor --> the other daemons; for each: list, list, ... until its last page
 *
 * The caller sends these requests to the daemon of this host, and hands in the replies.
 */

#include "proto/cli/query/peers.h"

#include <jansson.h>
#include <stddef.h>

enum { HOSTS_KEYS_MAX = 10000 }; /* of each other host; the rest is left out */

enum hosts_stage { HOSTS_OWN, HOSTS_DOCTOR, HOSTS_OTHERS, HOSTS_DONE };

/* All zeroes: nothing is known yet. */
struct hosts {
    enum hosts_stage stage; /* decides the next request */
    bool has_others;        /* keys of all hosts are wanted */
    const char *prefix;     /* of their names; borrowed */
    json_t *after;          /* the last key of the page before; NULL: the next one is the first */
    bool tells_apart;       /* equal host names get a suffix (peers.h); the caller sets this */
    struct peers peers;     /* known from HOSTS_OTHERS on */
    size_t at;              /* index in peers.others of the daemon being asked */
    size_t n_keys;          /* keys that this daemon has listed so far */
    json_t *own;            /* the locks of this host, until they are merged; NULL: not begun */
    json_t *by_key;         /* the locks of all hosts, by key */
};

/* Begins anew. */
void hosts_begin(struct hosts *hosts, const char *prefix, bool has_others);
/* The next request: its method, and its parameters, which the caller frees; NULL: the prefix is not
 * UTF-8. False: all is known. */
bool hosts_next(const struct hosts *hosts, const char **ret_method, json_t **ret_params);
/* Takes the result of the request from hosts_next(). */
void hosts_take(struct hosts *hosts, const json_t *result);
/* Takes the refusal of that request. True: it was about another host, which is skipped. False:
 * nothing can be listed. */
bool hosts_skip(struct hosts *hosts, const char *why);

/* The locks as `list` describes them, in the order of their names. A key's entries are merged, and
 * each of `holders` and `waiting` has its `host`. The caller frees the array. */
json_t *hosts_locks(const struct hosts *hosts);
void hosts_deinit(struct hosts *hosts);
