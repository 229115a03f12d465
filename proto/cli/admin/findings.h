/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The findings of `rlock doctor`. Each is printed at once as text, or collected for --json.
 */

#include "proto/cli/base/text.h"

#include <jansson.h>
#include <stddef.h>

enum findings_severity {
    FINDINGS_PROBLEM = 1, /* makes the exit status 1 */
    FINDINGS_ADVICE,      /* the setup works, but could be better */
    FINDINGS_NOTE,        /* needs no action */
    FINDINGS_STALL,       /* a note whose line has the title "stall" */
};

struct findings {
    json_t *json; /* the array that collects the findings; NULL: they are printed as text */
    size_t n_problems;
    size_t n_remedy_lines; /* of the latest finding */
};

/* `id` names the kind of the finding for scripts. The manual lists the ids, which never change. */
void findings_add(struct findings *findings, enum findings_severity severity, const char *id,
                  const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* Adds a line to the remedy of the latest finding. */
void findings_add_remedy(struct findings *findings, const char *fmt, ...)
    __attribute__((format(printf, 2, 3)));

/* Prints a line of the text report, after a title such as "host". */
#define findings_print_line(title, ...) text_line(6, title, __VA_ARGS__)
