/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/syntax/help.h"

#include "proto/cli/base/value.h"
#include "proto/cli/syntax/syntax.h"

#include <string.h>

enum {
    HELP_COMMAND_WIDTH = 13, /* of the column with the names of commands */
    HELP_OPTION_WIDTH = 25,  /* of the column with the spellings of options */
    HELP_STATUS_WIDTH = 9,   /* of the column with exit statuses */
};

void help_print_overview(FILE *out)
{
    fputs("usage: rlock run [OPTION]... KEY [--] COMMAND [ARG]...\n"
          "       rlock [--socket PATH] NAME [OPTION]... [OPERAND]...\n",
          out);
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        const struct syntax_command *command = syntax_commands[i];
        fprintf(out, "  %-*s %s\n", HELP_COMMAND_WIDTH, command->name, command->summary);
    }
    fputs("See also \"rlock help run\" for cron jobs, \"man rlock\" and \"rlock --version\".\n",
          out);
}

static void help_print_lines(const char *margin, const char *lines)
{
    while (*lines != '\0') {
        size_t len = strcspn(lines, "\n");
        printf("%s%.*s\n", margin, (int)len, lines);
        lines += len + strspn(lines + len, "\n");
    }
}

static void help_print_usage(const struct syntax_command *command)
{
    for (size_t i = 0; command->usage[i] != NULL; i++) {
        printf("%-6s rlock %s %s\n", i == 0 ? "usage:" : "", command->name, command->usage[i]);
    }
}

static void help_print_option(const struct syntax_option *option)
{
    int width = printf("  ");
    if (option->letter != NULL) {
        width += printf("%s, %s", option->letter, option->name);
    } else {
        width += printf("    %s", option->name);
    }
    if (option->value != NULL) {
        width += printf(" %s", option->value);
    }
    int padding = width < HELP_OPTION_WIDTH ? HELP_OPTION_WIDTH - width : 0;
    printf("%*s  %s\n", padding, "", option->help);
}

/* Prints all aliases on one line, to keep the list of options short. */
static void help_print_aliases(const struct syntax_command *command)
{
    bool is_first = true;
    for (size_t i = 0; command->options[i] != NULL; i++) {
        const struct syntax_option *option = command->options[i];
        for (const char *const *alias = option->aliases; *alias != NULL; alias++) {
            printf("%s%s is %s", is_first ? "As in flock(1), " : ", ", *alias, option->letter);
            is_first = false;
        }
    }
    if (!is_first) {
        puts(".");
    }
}

static bool help_is_in_group(const struct syntax_command *command,
                             const struct syntax_option *option)
{
    for (size_t i = 0; command->groups != NULL && command->groups[i].title != NULL; i++) {
        for (size_t j = 0; command->groups[i].options[j] != NULL; j++) {
            if (command->groups[i].options[j] == option) {
                return true;
            }
        }
    }
    return false;
}

static void help_print_group(const struct syntax_group *group)
{
    printf("\n%s:\n", group->title);
    for (size_t i = 0; group->options[i] != NULL; i++) {
        help_print_option(group->options[i]);
    }
    if (group->note != NULL) {
        puts("");
        help_print_lines("  ", group->note);
    }
}

static void help_print_options(const struct syntax_command *command)
{
    bool has_time = false;
    puts("\nOptions:");
    for (size_t i = 0; command->options[i] != NULL; i++) {
        const struct syntax_option *option = command->options[i];
        if (!help_is_in_group(command, option)) {
            help_print_option(option);
        }
        has_time |= option->type == SYNTAX_TIME || option->type == SYNTAX_TIME_OR_FOREVER;
    }
    for (size_t i = 0; command->groups != NULL && command->groups[i].title != NULL; i++) {
        help_print_group(&command->groups[i]);
    }
    if (has_time) {
        puts("\n" VALUE_TIME_HELP);
    }
    help_print_aliases(command);
}

static void help_print_statuses(const struct syntax_command *command)
{
    puts("\nExit status:");
    for (const struct syntax_status *row = command->statuses; row->status != NULL; row++) {
        printf("  %-*s %s\n", HELP_STATUS_WIDTH, row->status, row->meaning);
    }
}

static void help_print_examples(const struct syntax_command *command)
{
    fputs("\nExamples:", stdout);
    for (size_t i = 0; i < sizeof(command->examples) / sizeof(command->examples[0]); i++) {
        puts("");
        help_print_lines("  # ", command->examples[i].purpose);
        help_print_lines("  ", command->examples[i].lines);
    }
}

void help_print_command(const struct syntax_command *command)
{
    help_print_usage(command);
    printf("\n%s", command->description);
    help_print_examples(command);
    help_print_options(command);
    help_print_statuses(command);
}
