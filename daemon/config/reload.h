/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides what a reload of the configuration may change, and what needs a restart.
 *
 * `current` is the configuration in effect, `next` the one that was just read.
 */

#include "daemon/config/option.h"

struct config;
struct config_redis;

/*
 * Copies options that cannot change while the daemon runs from `current` to `next`, and gives
 * `current` the values that `next` had for them.
 *
 * The locks that are held are in the Redis server of the start, so the daemon never changes to
 * another one. If [redis] names another server, the whole section stays as it was, with its
 * timeouts and password.
 *
 * Returns a text for the log: what has changed, and when that takes effect.
 */
#define RELOAD_WORDS_CAP 2048 /* the size of `ret` in the next two functions */
const char *reload_keep_fixed(struct config *next, struct config *current,
                              char ret[RELOAD_WORDS_CAP]);

/* Whether an option has changed that needs a restart. `ret` says which. */
bool reload_needs_start(const struct config *next, const struct config *current,
                        char ret[RELOAD_WORDS_CAP]);

/* Calls on_change for each option that differs. The password counts as the option `password`. */
typedef void (*reload_change_fn)(void *ctx, const struct option *option, enum option_when when);
void reload_each_change(const struct config *next, const struct config *current,
                        reload_change_fn on_change, void *ctx);

/* Whether both name the same mode, hosts and database. */
bool reload_is_same_server(const struct config_redis *a, const struct config_redis *b);

/* How a change of that option takes effect: "reload", perhaps with for whom, or "restart". */
const char *reload_describe(const struct option *option);
