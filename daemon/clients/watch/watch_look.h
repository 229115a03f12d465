/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds out who holds a watched key, once for all its watchers. The result is the key's sighting.
 *
 *     the key is             a change is noticed
 *
 *     held on this host      by the effects of the core
 *     held on another host   by its daemon, which answers the question `holder` when its holder
 *                            changes, or after two seconds
 *     free, or held by       by asking Redis again: soon after a change, and once a second later
 *     another program
 *
 * A look is an EV_INSPECT, and then a question to the daemons that Redis names. A key has one look
 * at a time, and two looks begin at least 4 ms apart. A look that a reply depends on begins as soon
 * as that allows. Routine looks, which only check for a change, are limited for each user by
 * limits.attempts_per_user; a key with several users takes the first turn that any of them has.
 */

#include "daemon/clients/watch/watcher.h"
#include "daemon/core/effect.h"

/* The interest has a new watcher. */
void watch_look_join(struct watch_interest *interest);
/* Updates the sighting if a holder on this host has come, changed or ended. Returns whether there
 * is such a holder. */
bool watch_look_here(struct watched *key);
/* Whether a look that finds no holder now would prove nothing, see stall_explain_doubt(). */
bool watch_look_is_in_doubt(const struct watched *key);
/* A reply depends on a new look. The pending watchers are woken when a look has ended. */
void watch_look_soon(struct watched *key);
/* A reply depends on whether the key stays vacant. */
void watch_look_confirm(struct watched *key);

/* Takes the core's reply to EV_INSPECT. A reply that belongs to no look in flight is ignored. */
void watch_look_take(struct watch_set *set, enum effect_kind kind, const struct fx_reply *reply);

/* Handle the timers WATCH_DUE_KEY and WATCH_DUE_USER. */
void watch_look_on_key_due(struct watched *key);
void watch_look_on_user_due(struct watch_set *set, struct watch_user *user);
