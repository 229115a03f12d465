/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The other daemons that share this host's locks, as the reply to `doctor` names them, and the
 * reasons why some of them cannot be asked.
 *
 * People know a daemon by its host name. If several daemons have the same host name, the beginning
 * of the instance tells them apart: "web1#1a2b3c4d". A daemon whose host name is hidden or unknown
 * appears as "rlockd:UUID".
 */

#include <jansson.h>

struct query;

enum { PEERS_NAME_CAP = 80 };

/* All zeroes: nothing is known yet. */
struct peers {
    json_t *own;     /* this host's daemon, with `host` and `name`; NULL: not known yet */
    json_t *others;  /* the daemons that have answered, each with `instance`, `host` and `name` */
    json_t *gone;    /* the names of hosts whose daemon has stopped */
    json_t *missing; /* a sentence for each host that is left out */
};

void peers_take(struct peers *peers, const json_t *doctor);
/* Calls `doctor`, and then peers_take(). Returns the code of the call. */
int peers_ask(struct peers *peers, struct query *query);

/* Adds a sentence to `missing`. */
void peers_miss(struct peers *peers, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Prints the sentences on stderr. Returns how many there are. */
size_t peers_warn(const struct peers *peers);

void peers_deinit(struct peers *peers);
