/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The facts that `rlock doctor` reports before its findings: this host, its Redis, and the other
 * hosts. `facts` is always the daemon's reply to `doctor`.
 */

#include "proto/cli/query/reply.h"

#include <jansson.h>

enum { DOCTOR_FACTS_NAME_CAP = REPLY_DAEMON_CAP + sizeof("#1a2b3c4d") };

/* The name of a daemon's host. If another daemon has the same host name, the beginning of the
 * instance follows: "web#1a2b3c4d". Returns ret. */
const char *doctor_facts_name(const json_t *facts, const json_t *daemon,
                              char ret[DOCTOR_FACTS_NAME_CAP]);
/* Returns this host's daemon for index 0, then the other daemons, then NULL. */
const json_t *doctor_facts_daemon(const json_t *facts, size_t index);
/* Returns each master of Redis in turn, then NULL. */
const json_t *doctor_facts_master(const json_t *facts, size_t index);
bool doctor_facts_has_answered(const json_t *daemon);
bool doctor_facts_have_same_host_name(const json_t *daemon, const json_t *other);

void doctor_facts_print(const json_t *facts);
/* Adds the members that the manual lists for --json to `report`. `facts` NULL: the daemon has not
 * replied, so all values are null or empty. */
void doctor_facts_add_json(json_t *report, const json_t *facts);
