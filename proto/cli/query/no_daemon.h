/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Explains why rlock cannot connect to a daemon, and what to do about it. `code` is always the
 * error of rlock_open().
 */

#include "proto/cli/query/unit.h"

#include <stddef.h>

enum { NO_DAEMON_TEXT_CAP = 1536, NO_DAEMON_REMEDIES_MAX = 4 };

struct no_daemon_remedy {
    char text[NO_DAEMON_TEXT_CAP];
    char command[NO_DAEMON_TEXT_CAP]; /* follows the text, and is never wrapped; or "" */
};

struct no_daemon_diagnosis {
    char problem[NO_DAEMON_TEXT_CAP];
    struct unit_log log; /* why the service has failed */
    struct no_daemon_remedy remedies[NO_DAEMON_REMEDIES_MAX];
    size_t n_remedies;
};

/* Prints one line that begins with `what`. Returns the exit status. */
int no_daemon_say(const char *what, int code);

/* For `rlock doctor`: also looks for other daemons, and asks systemd about the service. */
void no_daemon_diagnose(int code, struct no_daemon_diagnosis *ret);

/* For `rlock doctor`, if the connection has succeeded but no reply has come: systemd also accepts
 * connections for a daemon that cannot start. Returns whether the service has failed. */
bool no_daemon_diagnose_silence(struct no_daemon_diagnosis *ret);

/* If the socket is that of a service, which might have failed, prints the daemon's reason, or else
 * refers to `rlock doctor`. */
void no_daemon_suggest_doctor(void);

/* Reports a daemon that has accepted the connection but hangs. `what` begins the message. */
void no_daemon_say_silent(const char *what);
