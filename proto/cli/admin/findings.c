/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/findings.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

enum { FINDINGS_WIDTH = 80 - FINDINGS_TITLE_WIDTH - 1 }; /* after a title, or after "rlock: " */

static const struct {
    const char *title; /* in the text */
    const char *name;  /* in JSON */
    bool begins_paragraph;
} findings_severities[] = {
    [FINDINGS_PROBLEM] = {"wrong", "problem", true}, [FINDINGS_ALONE] = {"alone", "problem", true},
    [FINDINGS_ADVICE] = {"advice", "advice", true},  [FINDINGS_NOTE] = {"note", "note", false},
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
    findings->n_problems += severity == FINDINGS_PROBLEM || severity == FINDINGS_ALONE;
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

static void findings_print_remedy_line(struct findings *findings, const char *line)
{
    if (findings->is_error) {
        text_warn("%s", line);
    } else {
        findings_print_line(findings->n_remedy_lines == 0 ? "remedy" : "", "%s", line);
    }
    findings->n_remedy_lines++;
}

/* The length of the first word. A setting, such as "[lease] ttl = 40s", counts as one word. */
static size_t findings_word_len(const char *text)
{
    size_t len = strcspn(text, " ");
    while (len > 0 && text[len] == ' ' &&
           (text[len - 1] == ']' || text[len - 1] == '=' || text[len + 1] == '=')) {
        len += 1 + strcspn(text + len + 1, " ");
    }
    return len;
}

/* Appends a word to the line. If it does not fit, prints the line, and begins an indented one. */
static void findings_wrap_word(struct findings *findings, char line[FINDINGS_TEXT_CAP],
                               const char *word, size_t word_len)
{
    size_t len = strlen(line);
    snprintf(line + len, FINDINGS_TEXT_CAP - len, "%s%.*s", len > 0 ? " " : "", (int)word_len,
             word);
    if (len > 0 && text_width(line) > FINDINGS_WIDTH) {
        line[len] = '\0';
        findings_print_remedy_line(findings, line);
        snprintf(line, FINDINGS_TEXT_CAP, "  %.*s", (int)word_len, word);
    }
}

static void findings_print_remedy(struct findings *findings, const char *text, const char *literal)
{
    char line[FINDINGS_TEXT_CAP] = "";
    while (*text != '\0') {
        size_t len = findings_word_len(text);
        findings_wrap_word(findings, line, text, len);
        text += len + (text[len] == ' ');
    }
    if (literal[0] != '\0') {
        findings_wrap_word(findings, line, literal, strlen(literal));
    }
    findings_print_remedy_line(findings, line);
}

void findings_add_remedy(struct findings *findings, const char *literal, const char *fmt, ...)
{
    char text[FINDINGS_TEXT_CAP];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);

    if (findings->json == NULL) {
        findings_print_remedy(findings, text, literal);
        return;
    }
    size_t len = strlen(text);
    snprintf(text + len, sizeof(text) - len, "%s%s", len > 0 && literal[0] != '\0' ? " " : "",
             literal);
    json_t *latest = json_array_get(findings->json, json_array_size(findings->json) - 1);
    (void)json_array_append_new(json_object_get(latest, "remedy"), findings_make_string(text));
}
