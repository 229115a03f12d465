/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Clients with a named session. Each slot has one lock of one or two keys, and names it by its id.
 * Both slots can want the same key.
 *
 * Their connections are cut at any point, and letters in both directions are lost. After a cut, or
 * the end of its daemon, a client connects again and repeats all its open requests. Each repetition
 * has a new request_id, as in the real daemon, so the answers to earlier copies reach nobody.
 */

#include "tests/sim/hosts/client.h"

/* An idle slot asks for a lock. */
void client_named_lock(struct slot *slot);
/* The time has come for the next request of a slot that is not idle. */
void client_named_go_on(struct slot *slot);
/* A letter of the daemon. `key` is that of a notice. */
void client_named_read(struct client *client, int key, const struct effect *effect);

/* A letter is on its way; sometimes a cut follows. */
void client_named_risk_cut(struct client *client);
void client_named_on_cut(void *client);
/* The client was away, and its host has a running daemon. */
void client_named_return(struct client *client);
