/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * What `rlock doctor` reports about the files of a valid configuration.
 *
 * The secrets are the files with passwords, and a configuration file with a password in `url`. A
 * file with environment variables is not checked.
 */

#include <stddef.h>
#include <sys/types.h>

enum { ADVICE_MAX = 8 }; /* further entries are only logged */

/* A file that can contain a password. Its permissions are judged anew for each report. */
struct advice_secret {
    char *path;
    char *remedy; /* what to do if other users can read it */
};

struct advice {
    struct advice_secret secrets[ADVICE_MAX];
    size_t n_secrets;
    gid_t socket_group;         /* for secret_is_exposed() */
    char *warnings[ADVICE_MAX]; /* about files and options that lack their intended effect */
    size_t n_warnings;
};
