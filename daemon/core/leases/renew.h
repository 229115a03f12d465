/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides when a held lease is renewed, resized or ended. The opening comment of renew.c has the
 * rules, and renew_answer.h handles the answers of Redis. All functions need a key with a lease.
 */

#include "daemon/core/state/state.h"

/* Handles everything that has expired: the lease, its grants, and a renewal without an answer.
 * The key might have no lease afterwards. */
void renew_settle(struct broker *broker, struct key *key);
/* Sends a renewal if one is due. */
void renew_pursue(struct broker *broker, struct key *key);

/* Whether the lease is good enough for the first waiting claim without another renewal. */
bool renew_allows_grant(const struct broker *broker, const struct key *key);

/* The renewal has failed or timed out, so the next renewal must repeat its changes. */
void renew_repeat_changes(struct lease *lease, const struct lease_command *renewal);

/* Ends the lease and its grants, because the key was deleted or belongs to another holder. */
void renew_lose(struct broker *broker, struct key *key, enum ending ending);
