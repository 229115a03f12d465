/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Explains a request that was refused as invalid, in terms of the command line. The daemon's own
 * message names a parameter of the protocol, which the user has never typed.
 *
 * These functions cover what the parser does not check, and are called after the refusal. Each
 * prints one line and returns true if it finds the invalid value.
 */

#include "proto/cli/base/args.h"

/* Whether an error code means that the request is invalid or cannot be sent. */
bool bad_value_is_error(int code);

/* The keys and the options of a command. */
bool bad_value_explain(const struct args *args);
bool bad_value_explain_token(const char *token);
/* `name` is the note's name on the command line. */
bool bad_value_explain_note(const char *name, const char *note);
