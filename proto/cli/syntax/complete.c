/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/syntax/complete.h"

#include "proto/cli/syntax/scanner.h"
#include "proto/cli/syntax/syntax.h"

#include <stdio.h>
#include <string.h>

struct complete {
    char **words;        /* the finished words, up to a NULL */
    const char *current; /* the word under the cursor */
    const char *socket;  /* the value of --socket among the words; NULL: none */
};

static void complete_print_keys(const struct complete *complete)
{
    puts("keys");
    if (complete->socket != NULL) {
        printf("--socket\n%s\n", complete->socket);
    }
}

static void complete_print_commands(void)
{
    puts("words");
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        puts(syntax_commands[i]->name);
    }
}

static void complete_print_options(const struct syntax_command *command)
{
    puts("words");
    for (size_t i = 0; command->options[i] != NULL; i++) {
        if (command->options[i]->letter != NULL) {
            puts(command->options[i]->letter);
        }
        puts(command->options[i]->name);
    }
}

static void complete_print_value(const struct complete *complete,
                                 const struct syntax_option *option)
{
    if (option->type == SYNTAX_MORE_KEYS) {
        complete_print_keys(complete);
    } else if (option->type == SYNTAX_PATH) {
        puts("files");
    }
}

/* `word` is where the operand stands in the line. */
static void complete_print_operand(const struct complete *complete,
                                   const struct syntax_operand *operand, char **word)
{
    if (operand->kind == SYNTAX_OPERAND_KEY) {
        complete_print_keys(complete);
    } else if (operand->kind == SYNTAX_OPERAND_COMMAND) {
        complete_print_commands();
    } else if (operand->kind == SYNTAX_OPERAND_PROGRAM) {
        bool follows_dashes = *word != NULL && strcmp(*word, "--") == 0;
        printf("program\n%td\n", word + follows_dashes - complete->words + 1);
    } else if (operand->choices != NULL) {
        puts("words");
        for (const char *const *choice = operand->choices; *choice != NULL; choice++) {
            puts(*choice);
        }
    }
}

/* Returns the next operand, an option whose value is under the cursor, or the end. Mistakes are
 * skipped. */
static struct scanner_item complete_skip_options(struct complete *complete, struct scanner *scanner)
{
    for (;;) {
        struct scanner_item item = scanner_next(scanner);
        if (item.kind == SCANNER_OPERAND || item.kind == SCANNER_MISSING_VALUE ||
            item.kind == SCANNER_END) {
            return item;
        }
        if (item.kind == SCANNER_OPTION && strcmp(item.option->name, "--socket") == 0) {
            complete->socket = item.value;
        }
    }
}

static void complete_command(struct complete *complete, const struct syntax_command *command,
                             char **words)
{
    struct scanner scanner = scanner_start(command, words);
    const struct syntax_operand *operand = command->operands;
    struct scanner_item item = complete_skip_options(complete, &scanner);
    while (item.kind == SCANNER_OPERAND && operand->kind != SYNTAX_OPERAND_PROGRAM) {
        if (operand->name != NULL) {
            operand++;
        }
        item = complete_skip_options(complete, &scanner);
    }
    if (item.kind == SCANNER_MISSING_VALUE) {
        complete_print_value(complete, item.option);
    } else if (complete->current[0] == '-' && !scanner.options_have_ended) {
        complete_print_options(command);
    } else {
        complete_print_operand(complete, operand, item.word);
    }
}

static void complete_line(struct complete *complete)
{
    struct scanner scanner = scanner_start(&syntax_rlock, complete->words);
    struct scanner_item item = complete_skip_options(complete, &scanner);
    if (item.kind == SCANNER_MISSING_VALUE) {
        complete_print_value(complete, item.option);
    } else if (item.kind == SCANNER_END && complete->current[0] == '-') {
        complete_print_options(&syntax_rlock);
    } else if (item.kind == SCANNER_END) {
        complete_print_commands();
    } else if (syntax_find_command(item.value) != NULL) {
        complete_command(complete, syntax_find_command(item.value), item.word + 1);
    }
}

void complete_print(char **words)
{
    struct complete complete = {.words = words, .current = ""};
    size_t n_words = 0;
    while (words[n_words] != NULL) {
        n_words++;
    }
    if (n_words > 0) {
        complete.current = words[n_words - 1];
        words[n_words - 1] = NULL;
    }
    complete_line(&complete);
}
