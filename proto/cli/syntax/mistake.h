/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Explains a wrong command line on stderr: first the mistake, then the remedy, then where the help
 * is. If the intent is clear, the remedy is the corrected line, quoted for the shell. The line of
 * a command that takes a token is never repeated.
 */

struct scanner_item;
struct syntax_command;
struct syntax_operand;

/* What the parser knows about the line. All pointers to words point into `words`. */
struct mistake_line {
    char **words;                         /* the words after "rlock", up to a NULL */
    char **name;                          /* the name of the command; NULL: not reached */
    const struct syntax_command *command; /* NULL: not reached, or unknown */
    char **first_operand;                 /* NULL: not reached */
};

void mistake_unknown_command(const struct mistake_line *line);
void mistake_unknown_help_topic(const char *name);
/* The scanner has refused an option before the name of a command. */
void mistake_before_command(const struct mistake_line *line, const struct scanner_item *item);
/* The scanner has refused an option of the command. */
void mistake_in_option(const struct mistake_line *line, const struct scanner_item *item);
/* Adds the remedy after the caller has printed why the option's value is wrong. */
void mistake_in_value(const struct mistake_line *line, const struct scanner_item *item);
/* An option follows the key of a command whose options come first. */
void mistake_late_option(const struct mistake_line *line);
/* -c has no string, or there is a command besides the string. */
void mistake_in_shell_string(const struct mistake_line *line);
void mistake_missing_operand(const struct mistake_line *line, const struct syntax_operand *operand);
void mistake_surplus_operand(const struct mistake_line *line, const char *value);
void mistake_in_choice(const struct mistake_line *line, const struct syntax_operand *operand,
                       const char *value);
void mistake_refer_to_help(const struct syntax_command *command);
