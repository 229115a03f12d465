/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds how the configuration's files differ from what the daemon runs with, for `rlock doctor`.
 * Any client can ask, so the result has only names, and never a value.
 *
 * The comparison does not cover the unit's environment variables or other credentials, the content
 * of the files in [tls], or whether a user or group exists.
 */

struct config;

enum { PENDING_TEXT_CAP = 2048 }; /* enough for the names of all options */

/* The pointers are borrowed from the configuration. */
struct pending {
    const char *config_path;           /* the daemon's -c; NULL: the default */
    char by_restart[PENDING_TEXT_CAP]; /* the options that need a restart, separated by ", " */
    char by_reload[PENDING_TEXT_CAP];  /* the other options, and the default password's file */
    /* What a restart would move the locks to: another "server", "database" or "prefix"; or NULL. */
    const char *moves;
    char error_place[PENDING_TEXT_CAP]; /* the file and line of the first error; "": none */
    /* The default password's file and systemd's copy; NULL unless login_is_source_modified(). */
    const char *password_source, *password_copy;
};

/* Reads the files as they are now, and changes nothing. */
void pending_find(const struct config *current, struct pending *ret);
