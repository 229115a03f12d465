/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the keys for a list.
 *
 * A page costs as much as its keys, however many other keys there are. Each key is sorted once, by
 * the first list that follows its arrival. The work of one turn of the loop is bounded, so keys can
 * come and go during a search; a key that is there all the time is found.
 */

#include "daemon/clients/session/request.h"

#include <stddef.h>
#include <stdint.h>

struct broker;
struct key;
struct rights;

/* The name of a key, which may have been freed since. */
struct scan_name {
    char *holder;        /* the holder on another host, as JSON; NULL: not known */
    char *silent_host;   /* that host's name, if its daemon has not answered; otherwise NULL */
    const char *silence; /* as in struct status_remote */
    size_t len;
    char bytes[];
};

/* All zeroes: no search is under way. */
struct scan {
    uint64_t request_id;
    size_t n_to_sort;         /* unsorted keys that can be older than the request */
    struct buf from;          /* the search continues at this name */
    struct scan_name **names; /* the keys found so far, in order */
    size_t len;
    bool is_complete;
    bool is_cut; /* more keys follow the page */
};

/* Continues the search. True when it is complete: `names` are then the keys of the page, in order.
 * A new request begins a new search. `rights` are those of the client that asks. */
bool scan_continue(struct scan *scan, struct broker *broker, const struct request *request,
                   struct rights *rights);
void scan_end(struct scan *scan);

/* Whether a client of this daemon holds the key, or will in a moment. A lease that only lingers
 * does not count. NULL is allowed. */
bool scan_is_held(const struct key *key);
/* Whether another host or program holds the key, as the last attempt has found, and its lease has
 * not run out. */
bool scan_is_elsewhere(const struct key *key, int64_t now_ms);
/* For how long the key stays taken at least, because its last holder here has asked for that
 * (at_least_ms); 0: it does not. */
int64_t scan_at_least_ms(const struct key *key, int64_t now_ms);
/* Whether a list shows the key: somebody has it or wants it, or it stays taken. */
bool scan_is_wanted(const struct key *key);
