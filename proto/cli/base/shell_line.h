/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Builds a command line that a user can paste into a shell. Words are quoted where necessary, and
 * control characters are written as escapes.
 */

#include <stddef.h>

enum { SHELL_LINE_CAP = 1024 };

/* A struct of zeroes is an empty line. */
struct shell_line {
    char text[SHELL_LINE_CAP];
    size_t len;
    bool is_cut; /* the words did not fit, so the text must not be suggested */
};

void shell_line_add(struct shell_line *line, const char *word);
/* Adds the words from `first` up to, but not including, `end`. `end` NULL: up to a NULL word. */
void shell_line_add_words(struct shell_line *line, char *const *first, char *const *end);
