/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Guesses which command or option a user meant by a name that does not exist.
 */

struct syntax_command;
struct syntax_option;

/* The command whose name is most similar, or begins with `typed`; NULL: none is similar. */
const struct syntax_command *guess_command(const char *typed);
/* The option that lists `typed` among its guesses, or else the one whose name is most similar;
 * NULL: none is similar. */
const struct syntax_option *guess_option(const struct syntax_command *command, const char *typed);
