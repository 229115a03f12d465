/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Parses rlock's command line into struct args, as the table in syntax.c describes it.
 */

struct args;
struct syntax_command;

enum parse_result {
    PARSE_COMMAND = 1, /* run the command */
    PARSE_HELP,        /* print the help of the command, or the overview if the command is NULL */
    PARSE_VERSION,
    PARSE_MISTAKE, /* the mistake and its remedy have been printed on stderr */
};

/* `words` are the words after "rlock", up to a NULL. *ret_args points into them. */
enum parse_result parse_line(char **words, const struct syntax_command **ret_command,
                             struct args *ret_args);
