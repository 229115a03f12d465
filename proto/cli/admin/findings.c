/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/findings.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>

enum { FINDINGS_TEXT_CAP = 2048 };

static const struct {
    const char *title; /* in the text */
    const char *name;  /* in JSON */
    bool begins_paragraph;
} findings_severities[] = {
    [FINDINGS_PROBLEM] = {"wrong", "problem", true},
    [FINDINGS_ADVICE] = {"advice", "advice", true},
    [FINDINGS_NOTE] = {"note", "note", false},
    [FINDINGS_STALL] = {"stall", "note", false},
};

/* jansson refuses text that is not UTF-8, such as some paths, so such text is reduced to ASCII. */
static json_t *findings_make_string(char *text)
{
    json_t *string = json_string(text);
    if (string != NULL) {
        return string;
    }
    for (char *byte = text; *byte != '\0'; byte++) {
        if ((unsigned char)*byte > 0x7f) {
            *byte = '?';
        }
    }
    return json_string(text);
}

void findings_add(struct findings *findings, enum findings_severity severity, const char *id,
                  const char *fmt, ...)
{
    char message[FINDINGS_TEXT_CAP];
    va_list args;
    va_start(args, fmt);
    vsnprintf(message, sizeof(message), fmt, args);
    va_end(args);
    findings->n_problems += severity == FINDINGS_PROBLEM;
    findings->n_remedy_lines = 0;

    if (findings->json != NULL) {
        json_t *finding = json_pack("{s:s, s:s, s:o, s:[]}", "id", id, "severity",
                                    findings_severities[severity].name, "message",
                                    findings_make_string(message), "remedy");
        (void)json_array_append_new(findings->json, finding);
        return;
    }
    if (findings_severities[severity].begins_paragraph) {
        puts("");
    }
    findings_print_line(findings_severities[severity].title, "%s", message);
}

void findings_add_remedy(struct findings *findings, const char *fmt, ...)
{
    char line[FINDINGS_TEXT_CAP];
    va_list args;
    va_start(args, fmt);
    vsnprintf(line, sizeof(line), fmt, args);
    va_end(args);

    if (findings->json != NULL) {
        json_t *latest = json_array_get(findings->json, json_array_size(findings->json) - 1);
        (void)json_array_append_new(json_object_get(latest, "remedy"), findings_make_string(line));
    } else {
        findings_print_line(findings->n_remedy_lines == 0 ? "remedy" : "", "%s", line);
    }
    findings->n_remedy_lines++;
}
