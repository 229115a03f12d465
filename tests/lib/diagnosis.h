/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads the findings of `rlock doctor` about the scene's daemon, and types their remedies.
 */

#include <jansson.h>

/* Starts the scene's daemon, and does not wait for Redis. `extra` follows in [redis]. */
void diagnosis_start_daemon(const char *url, const char *extra);

/* Repeats doctor until it has a finding with this id whose message contains `text`. Returns the
 * lines of the remedy, each with its newline, valid until the next call. */
const char *diagnosis_await(const char *id, const char *text);
/* Repeats doctor until it reports no problem but that this is the only host. */
void diagnosis_await_cure(void);

/* Runs the first line of the remedy in a shell, where sudo only drops rlock's variable. Expects
 * this output. */
void diagnosis_type(const char *remedy, const char *output);
