/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Prints the help of rlock from the table in syntax.c. No line has more than 80 columns.
 */

#include <stdio.h>

struct syntax_command;

/* The list of all commands, which fits on a screen of 24 lines. */
void help_print_overview(FILE *out);
void help_print_command(const struct syntax_command *command);
