/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides what a reload of the configuration may change, and what needs a restart, and reports
 * the changes that still await either.
 *
 * `current` is the configuration in effect, `next` the one that was just read.
 */

#include <stdbool.h>

struct config;
struct option;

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

/* How the files differ from the configuration in effect. No member quotes a value. */
struct reload_pending {
    char by_restart[RELOAD_WORDS_CAP]; /* the options that need a restart, separated by ", " */
    char by_reload[RELOAD_WORDS_CAP];  /* the other options, and the file of the default password */
    /* What a restart would change about the place of the locks: "server", "database", "prefix", or NULL. */
    const char *moves;
    char
        error_place[RELOAD_WORDS_CAP]; /* the file and line of the first error; "": there is none */
    /* The default password's file and systemd's copy of it, if login_is_source_modified(); or NULL.
     * They are borrowed from the configuration. */
    const char *password_source, *password_copy;
};

/* Reads the files as they are now, and changes nothing. */
void reload_find_pending(const struct config *current, struct reload_pending *ret);

/* How a change of that option takes effect: "reload", perhaps with for whom, or "restart". */
const char *reload_describe(const struct option *option);
