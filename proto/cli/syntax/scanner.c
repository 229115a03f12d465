/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/syntax/scanner.h"

#include "proto/cli/syntax/syntax.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct scanner scanner_start(const struct syntax_command *command, char **words)
{
    return (struct scanner){.command = command, .next_word = words};
}

/* The next word is the option's value, even if it begins with a dash. */
static void scanner_read_value(struct scanner *scanner, struct scanner_item *item)
{
    if (*scanner->next_word == NULL) {
        item->kind = SCANNER_MISSING_VALUE;
        return;
    }
    item->value = *scanner->next_word++;
}

static struct scanner_item scanner_read_letter(struct scanner *scanner)
{
    struct scanner_item item = {.kind = SCANNER_OPTION, .word = scanner->next_word - 1};
    char *rest = scanner->letters + 1;
    while (((unsigned char)*rest & 0xc0) == 0x80) {
        rest++; /* a message must show the whole UTF-8 character */
    }
    snprintf(item.spelling, sizeof(item.spelling), "-%.*s", (int)(rest - scanner->letters),
             scanner->letters);
    scanner->letters = NULL;

    item.option = syntax_find_option(scanner->command, item.spelling);
    if (item.option == NULL) {
        item.kind = SCANNER_UNKNOWN_OPTION;
    } else if (item.option->value == NULL) {
        scanner->letters = *rest != '\0' ? rest : NULL;
    } else if (*rest != '\0') {
        item.value = rest;
    } else {
        scanner_read_value(scanner, &item);
    }
    return item;
}

static struct scanner_item scanner_read_long_option(struct scanner *scanner)
{
    struct scanner_item item = {.kind = SCANNER_OPTION, .word = scanner->next_word++};
    char *name_end = strchrnul(*item.word, '=');
    bool is_ambiguous = false;
    snprintf(item.spelling, sizeof(item.spelling), "%.*s", (int)(name_end - *item.word),
             *item.word);

    item.option = syntax_find_option(scanner->command, item.spelling);
    if (item.option == NULL) {
        item.option = syntax_expand_option(scanner->command, item.spelling, &is_ambiguous);
    }
    if (is_ambiguous) {
        item.kind = SCANNER_AMBIGUOUS_OPTION;
    } else if (item.option == NULL) {
        item.kind = SCANNER_UNKNOWN_OPTION;
    } else if (*name_end == '=' && item.option->value == NULL) {
        item.kind = SCANNER_SURPLUS_VALUE;
    } else if (*name_end == '=') {
        item.value = name_end + 1;
    } else if (item.option->value != NULL) {
        scanner_read_value(scanner, &item);
    }
    return item;
}

static struct scanner_item scanner_read_operand(struct scanner *scanner)
{
    char **word = scanner->next_word++;
    if (scanner->command->options_come_first || getenv("POSIXLY_CORRECT") != NULL) {
        scanner->options_have_ended = true;
    }
    return (struct scanner_item){.kind = SCANNER_OPERAND, .word = word, .value = *word};
}

struct scanner_item scanner_next(struct scanner *scanner)
{
    if (scanner->letters != NULL) {
        return scanner_read_letter(scanner);
    }
    char *word = *scanner->next_word;
    if (word != NULL && !scanner->options_have_ended && strcmp(word, "--") == 0) {
        scanner->options_have_ended = true;
        word = *++scanner->next_word;
    }
    if (word == NULL) {
        return (struct scanner_item){.kind = SCANNER_END, .word = scanner->next_word};
    }
    if (scanner->options_have_ended || word[0] != '-' || word[1] == '\0') {
        return scanner_read_operand(scanner);
    }
    if (word[1] == '-') {
        return scanner_read_long_option(scanner);
    }
    scanner->next_word++;
    scanner->letters = word + 1;
    return scanner_read_letter(scanner);
}
