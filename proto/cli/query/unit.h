/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks systemd whether a unit has failed, and its journal why. rlock does not link libsystemd, so
 * it runs systemctl(1) and journalctl(1).
 */

#include <stddef.h>
#include <stdint.h>

enum { UNIT_WORD_CAP = 40, UNIT_LOG_LINES_MAX = 6, UNIT_LOG_LINE_CAP = 1024 };
enum { UNIT_REFUSAL_CAP = 200 };

/* A snapshot. What systemctl does not report is empty or 0. */
struct unit {
    char load_state[UNIT_WORD_CAP];
    char active_state[UNIT_WORD_CAP];
    char result[UNIT_WORD_CAP];
    bool has_failed; /* also if systemd is about to try again */

    /* The last attempt to start the unit. */
    char invocation_id[UNIT_WORD_CAP];
    int64_t main_pid;
    int64_t started_at_us; /* by the monotonic clock */
};

struct unit_log {
    char lines[UNIT_LOG_LINES_MAX][UNIT_LOG_LINE_CAP]; /* without control characters */
    size_t n_lines;
};

/* If the unit is starting, this waits a few seconds for the outcome. `name` must need no quotes in
 * a shell. */
void unit_inspect(const char *name, struct unit *ret);

/* Whether the daemon has told systemd why it does not start. Every user can read this reason. */
bool unit_read_refusal(const char *name, char ret[UNIT_REFUSAL_CAP]);

/* Reads why the last attempt has failed. There are no lines if the journal has none, or if this
 * user is not allowed to read them. */
void unit_read_failure(const struct unit *unit, struct unit_log *ret);
