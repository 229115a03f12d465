/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/shell_line.h"

#include "proto/cli/base/text.h"

#include <stdio.h>
#include <string.h>

#define SHELL_LINE_PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:=@_"

static void shell_line_put(struct shell_line *line, const char *text)
{
    size_t len = strlen(text);
    if (line->len + len >= sizeof(line->text)) {
        line->is_cut = true;
        return;
    }
    memcpy(line->text + line->len, text, len + 1);
    line->len += len;
}

static bool shell_line_is_printable(const char *word)
{
    char cleaned[SHELL_LINE_CAP];
    snprintf(cleaned, sizeof(cleaned), "%s", word);
    text_clean(cleaned);
    return strcmp(cleaned, word) == 0;
}

static void shell_line_put_quoted(struct shell_line *line, const char *word)
{
    shell_line_put(line, "'");
    for (; *word != '\0'; word++) {
        const char byte[] = {*word, '\0'};
        shell_line_put(line, *word == '\'' ? "'\\''" : byte);
    }
    shell_line_put(line, "'");
}

/* Uses the form $'...', in which a backslash and three octal digits stand for a byte. */
static void shell_line_put_escaped(struct shell_line *line, const char *word)
{
    shell_line_put(line, "$'");
    for (; *word != '\0'; word++) {
        char byte[sizeof("\\377")] = {*word};
        if (*word != ' ' && strchr(SHELL_LINE_PLAIN, *word) == NULL) {
            snprintf(byte, sizeof(byte), "\\%03o", (unsigned char)*word);
        }
        shell_line_put(line, byte);
    }
    shell_line_put(line, "'");
}

void shell_line_add(struct shell_line *line, const char *word)
{
    if (line->len > 0) {
        shell_line_put(line, " ");
    }
    if (word[0] != '\0' && word[strspn(word, SHELL_LINE_PLAIN)] == '\0') {
        shell_line_put(line, word);
    } else if (shell_line_is_printable(word)) {
        shell_line_put_quoted(line, word);
    } else {
        shell_line_put_escaped(line, word);
    }
}

void shell_line_add_words(struct shell_line *line, char *const *first, char *const *end)
{
    for (char *const *word = first; word != end && *word != NULL; word++) {
        shell_line_add(line, *word);
    }
}
