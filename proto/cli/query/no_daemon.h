/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Explains why rlock cannot connect to a daemon, and what to do about it. `code` is always the
 * error of rlock_open().
 */

#include <stddef.h>

enum { NO_DAEMON_TEXT_CAP = 1536, NO_DAEMON_REMEDIES_MAX = 4 };

struct no_daemon_diagnosis {
    char problem[NO_DAEMON_TEXT_CAP];
    char remedies[NO_DAEMON_REMEDIES_MAX][NO_DAEMON_TEXT_CAP];
    size_t n_remedies;
};

/* Prints one line that begins with `what`. Returns the exit status. */
int no_daemon_say(const char *what, int code);

/* For `rlock doctor`: also looks for other daemons, and asks systemd about the service. */
void no_daemon_diagnose(int code, struct no_daemon_diagnosis *ret);

/* Reports a daemon that has accepted the connection but hangs. `what` begins the message. */
void no_daemon_say_silent(const char *what);
