/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/syntax/mistake.h"

#include "proto/cli/base/shell_line.h"
#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"
#include "proto/cli/syntax/guess.h"
#include "proto/cli/syntax/scanner.h"
#include "proto/cli/syntax/syntax.h"

#include <stdio.h>
#include <string.h>

enum { MISTAKE_LIST_CAP = 512, MISTAKE_DESCRIPTOR_MAX = 1023 };

/* Options of flock(1) that rlock does not have. */
static const struct {
    const char *spellings[3]; /* up to a NULL */
    const char *advice;
} mistake_flock_options[] = {
    {{"-u", "--unlock"},
     "\"rlock run\" releases its lock when the command ends; to release a lock in a later step, "
     "use \"rlock take\" and \"rlock give\""},
    {{"-F", "--no-fork"},
     "remove it: rlock must keep running, to terminate the command if the lock is lost"},
    {{"--fcntl"}, "remove it: rlock locks keys in Redis, not files"},
};

/* --- parts of messages ------------------------------------------------------------------------ */

void mistake_refer_to_help(const struct syntax_command *command)
{
    text_warn("see \"rlock help %s\"", command->name);
}

static void mistake_refer_to_overview(void)
{
    text_warn("see \"rlock help\" for the list of commands");
}

static void mistake_print_usage(const struct syntax_command *command)
{
    for (size_t i = 0; command->usage[i] != NULL; i++) {
        text_warn("usage: rlock %s %s", command->name, command->usage[i]);
    }
}

/* Appends to a list such as "run, hold, take". */
static void mistake_append(char list[MISTAKE_LIST_CAP], const char *name)
{
    size_t len = strlen(list);
    snprintf(list + len, MISTAKE_LIST_CAP - len, "%s%s", len > 0 ? ", " : "", name);
}

/* Begins a corrected line with "rlock" and the words before `end`. */
static struct shell_line mistake_copy_until(const struct mistake_line *line, char **end)
{
    struct shell_line copy = {0};
    shell_line_add(&copy, "rlock");
    shell_line_add_words(&copy, line->words, end);
    return copy;
}

/* Prints the corrected line, or else the usage of its command. */
static void mistake_suggest(const char *introduction, const struct syntax_command *command,
                            const struct shell_line *corrected)
{
    if (corrected->is_cut || syntax_has_operand(command, SYNTAX_OPERAND_SECRET)) {
        mistake_print_usage(command);
        return;
    }
    text_warn("%s: %s", introduction, corrected->text);
}

/* --- the forms of flock(1) -------------------------------------------------------------------- */

/* Prints the advice if the spelling is an option that only flock has. */
static bool mistake_explain_flock_option(const char *spelling)
{
    for (size_t i = 0; i < sizeof(mistake_flock_options) / sizeof(mistake_flock_options[0]); i++) {
        if (syntax_is_among(spelling, mistake_flock_options[i].spellings)) {
            text_warn("flock's %s is not supported; %s", spelling, mistake_flock_options[i].advice);
            return true;
        }
    }
    return false;
}

/* Prints the advice if the line ends with a number, as `flock -n 9` does. */
static bool mistake_explain_descriptor(char **operand)
{
    int64_t number;
    if (operand[1] != NULL || !value_parse_number(operand[0], &number) ||
        number > MISTAKE_DESCRIPTOR_MAX) {
        return false;
    }
    text_warn(
        "a lock needs a key, not a file descriptor; to hold a lock across several commands, use "
        "\"rlock hold\", or \"rlock take\" and \"rlock give\"");
    return true;
}

/* Suggests "run" before the word `first`, where flock's arguments begin. */
static void mistake_suggest_run(const struct mistake_line *line, char **first,
                                const char *introduction)
{
    struct shell_line corrected = mistake_copy_until(line, first);
    shell_line_add(&corrected, "run");
    shell_line_add_words(&corrected, first, NULL);
    mistake_suggest(introduction, syntax_find_command("run"), &corrected);
}

/* Returns the first item of the words that is not a valid option of the command. */
static struct scanner_item mistake_skip_options(const struct syntax_command *command, char **words)
{
    struct scanner scanner = scanner_start(command, words);
    struct scanner_item item = scanner_next(&scanner);
    while (item.kind == SCANNER_OPTION) {
        item = scanner_next(&scanner);
    }
    return item;
}

/* Prints the remedy if the words from `first` on are options and operands for flock. */
static bool mistake_explain_flock_line(const struct mistake_line *line, char **first)
{
    const struct syntax_command *run = syntax_find_command("run");
    struct scanner_item item = mistake_skip_options(run, first);
    if (item.kind == SCANNER_UNKNOWN_OPTION) {
        return mistake_explain_flock_option(item.spelling);
    }
    if (item.kind != SCANNER_OPERAND) {
        return false;
    }
    if (item.word[1] != NULL) {
        mistake_suggest_run(line, first, "try");
    } else if (!mistake_explain_descriptor(item.word)) {
        mistake_print_usage(run);
    }
    return true;
}

/* --- commands --------------------------------------------------------------------------------- */

/* Lists the commands for which people try this name. Returns false if there are none. */
static bool mistake_list_commands_for(const char *name)
{
    bool is_found = false;
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        const struct syntax_command *command = syntax_commands[i];
        if (syntax_is_among(name, command->guesses)) {
            text_warn("use \"rlock %s %s\"", command->name, command->usage[0]);
            text_warn("    %s", command->summary);
            is_found = true;
        }
    }
    return is_found;
}

static void mistake_correct_name(const struct mistake_line *line,
                                 const struct syntax_command *meant)
{
    struct shell_line corrected = mistake_copy_until(line, line->name);
    shell_line_add(&corrected, meant->name);
    shell_line_add_words(&corrected, line->name + 1, NULL);
    mistake_suggest("try", meant, &corrected);

    /* In `rlock tape backup`, the first word might also be a key. */
    bool might_be_key = line->name[1] != NULL && line->name[1][0] != '-' &&
                        !syntax_has_operand(meant, SYNTAX_OPERAND_PROGRAM) &&
                        !syntax_has_operand(meant, SYNTAX_OPERAND_SECRET);
    if (might_be_key) {
        mistake_suggest_run(line, line->name, "or, if that word is a key");
    }
}

static void mistake_guess_command(const struct mistake_line *line)
{
    const char *name = *line->name;
    const struct syntax_command *meant = guess_command(name);
    if (mistake_list_commands_for(name)) {
        return;
    }
    if (strcmp(name, "version") == 0) {
        text_warn("try: rlock --version");
    } else if (meant != NULL) {
        mistake_correct_name(line, meant);
    } else if (line->name[1] != NULL) {
        mistake_suggest_run(line, line->name, "if that word is a key, try");
    } else {
        (void)mistake_explain_descriptor(line->name);
    }
}

void mistake_unknown_command(const struct mistake_line *line)
{
    text_warn("there is no command \"%s\"", *line->name);
    mistake_guess_command(line);
    mistake_refer_to_overview();
}

void mistake_unknown_help_topic(const char *name)
{
    const struct syntax_command *meant = guess_command(name);
    text_warn("help: there is no command \"%s\"", name);
    if (!mistake_list_commands_for(name) && meant != NULL) {
        text_warn("try: rlock help %s", meant->name);
    }
    mistake_refer_to_overview();
}

/* --- options ---------------------------------------------------------------------------------- */

/* Finds the option that a word such as "-shared" names with one dash; NULL: none. */
static const struct syntax_option *mistake_find_one_dash(const struct syntax_command *command,
                                                         const char *word)
{
    char spelling[SCANNER_SPELLING_CAP];
    snprintf(spelling, sizeof(spelling), "-%.*s", (int)strcspn(word, "="), word);
    return syntax_find_option(command, spelling);
}

/* Suggests the line with `meant` instead of the option in `word`, and with the same value. */
static void mistake_correct_option(const struct mistake_line *line, char **word,
                                   const struct syntax_option *meant)
{
    const char *equals = strchr(*word, '=');
    struct shell_line corrected = mistake_copy_until(line, word);
    shell_line_add(&corrected, meant->name);
    if (equals != NULL && meant->value != NULL) {
        shell_line_add(&corrected, equals + 1);
    }
    shell_line_add_words(&corrected, word + 1, NULL);
    text_warn("did you mean %s?", meant->name);
    if (line->command != NULL) {
        mistake_suggest("try", line->command, &corrected);
    }
}

/* Names the commands that have the option. Returns false if there are none. */
static bool mistake_list_commands_with(const char *spelling)
{
    char list[MISTAKE_LIST_CAP] = "";
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        const struct syntax_option *option = syntax_find_option(syntax_commands[i], spelling);
        if (option != NULL && option != syntax_commands[i]->ignored_option) {
            mistake_append(list, syntax_commands[i]->name);
        }
    }
    if (syntax_find_option(&syntax_rlock, spelling) != NULL && list[0] == '\0') {
        text_warn("try: rlock %s", spelling);
        return true;
    }
    if (list[0] == '\0') {
        return false;
    }
    text_warn("%s is an option of: %s", spelling, list);
    return true;
}

static void mistake_unknown_option(const struct mistake_line *line,
                                   const struct syntax_command *command,
                                   const struct scanner_item *item)
{
    const char *word = *item->word;
    const struct syntax_option *meant = mistake_find_one_dash(command, word);
    if (meant != NULL) {
        text_warn("%s: there is no option %s", command->name, word);
        mistake_correct_option(line, item->word, meant);
        return;
    }
    text_warn("%s: there is no option %s", command->name, item->spelling);
    bool resembles_flock = syntax_find_option(command, "--nonblock") != NULL;
    if (resembles_flock && mistake_explain_flock_option(item->spelling)) {
        return;
    }
    meant = guess_option(command, item->spelling);
    bool is_known_guess = meant != NULL && syntax_is_among(item->spelling, meant->guesses);
    if (mistake_list_commands_with(item->spelling) && !is_known_guess) {
        return; /* an exact name is no typo */
    }
    bool has_other_letters = word[1] != '-' && strcmp(word, item->spelling) != 0;
    if (meant != NULL && has_other_letters) {
        text_warn("did you mean %s?", meant->name);
    } else if (meant != NULL) {
        mistake_correct_option(line, item->word, meant);
    } else if (line->command != NULL && !command->options_come_first && word[1] != '-') {
        text_warn("put -- before an operand that begins with a dash");
    }
}

static void mistake_ambiguous_option(const struct syntax_command *command, const char *prefix)
{
    char list[MISTAKE_LIST_CAP] = "";
    for (size_t i = 0; command->options[i] != NULL; i++) {
        const char *spelling = syntax_spelling_with_prefix(command->options[i], prefix);
        if (spelling != NULL) {
            mistake_append(list, spelling);
        }
    }
    text_warn("%s: %s is ambiguous; use one of: %s", command->name, prefix, list);
}

static void mistake_explain_option(const struct mistake_line *line,
                                   const struct syntax_command *command,
                                   const struct scanner_item *item)
{
    if (item->kind == SCANNER_AMBIGUOUS_OPTION) {
        mistake_ambiguous_option(command, item->spelling);
    } else if (item->kind == SCANNER_MISSING_VALUE) {
        text_warn("%s needs a value: %s %s", item->spelling, item->spelling, item->option->value);
    } else if (item->kind == SCANNER_SURPLUS_VALUE) {
        text_warn("%s takes no value; remove \"%s\"", item->spelling, strchr(*item->word, '='));
    } else {
        mistake_unknown_option(line, command, item);
    }
}

void mistake_in_option(const struct mistake_line *line, const struct scanner_item *item)
{
    mistake_explain_option(line, line->command, item);
    mistake_refer_to_help(line->command);
}

void mistake_in_value(const struct mistake_line *line, const struct scanner_item *item)
{
    /* "-wait 5" is read as -w with the value "ait". */
    const struct syntax_option *meant = mistake_find_one_dash(line->command, *item->word);
    if (meant != NULL) {
        mistake_correct_option(line, item->word, meant);
    }
    mistake_refer_to_help(line->command);
}

/* Prints the remedy if the words from `first` on are options of a command, followed by its name. */
static bool mistake_explain_early_options(const struct mistake_line *line, char **first)
{
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        const struct syntax_command *command = syntax_commands[i];
        struct scanner_item item = mistake_skip_options(command, first);
        if (item.kind != SCANNER_OPERAND || strcmp(item.value, command->name) != 0) {
            continue;
        }
        struct shell_line corrected = mistake_copy_until(line, first);
        shell_line_add(&corrected, command->name);
        shell_line_add_words(&corrected, first, item.word);
        shell_line_add_words(&corrected, item.word + 1, NULL);
        mistake_suggest("try", command, &corrected);
        return true;
    }
    return false;
}

static void mistake_explain_missing_name(const struct mistake_line *line,
                                         const struct scanner_item *item)
{
    text_warn("expected the name of a command, such as \"run\", before %s", *item->word);
    if (mistake_explain_early_options(line, item->word) ||
        mistake_explain_flock_line(line, item->word)) {
        return;
    }
    const struct syntax_option *meant = guess_option(&syntax_rlock, *item->word);
    if (meant != NULL) {
        text_warn("did you mean %s?", meant->name);
    } else {
        (void)mistake_list_commands_with(item->spelling);
    }
}

void mistake_before_command(const struct mistake_line *line, const struct scanner_item *item)
{
    if (item->kind == SCANNER_UNKNOWN_OPTION) {
        mistake_explain_missing_name(line, item);
    } else {
        mistake_explain_option(line, &syntax_rlock, item);
    }
    mistake_refer_to_overview();
}

void mistake_late_option(const struct mistake_line *line)
{
    const struct syntax_command *command = line->command;
    char **key = line->first_operand;
    struct scanner_item after = mistake_skip_options(command, key + 1);
    text_warn("%s: options come before the key: %s", command->name, key[1]);
    if (after.kind != SCANNER_OPERAND && after.kind != SCANNER_END) {
        /* No line is suggested, because the corrected option would still follow the key. */
        mistake_explain_option(&(struct mistake_line){.words = line->words}, command, &after);
        mistake_refer_to_help(command);
        return;
    }
    char **options_end = after.word;
    if (strcmp(options_end[-1], "--") == 0) {
        options_end--;
    }
    if (options_end > key + 1) {
        struct shell_line corrected = mistake_copy_until(line, key);
        shell_line_add_words(&corrected, key + 1, options_end);
        shell_line_add(&corrected, *key);
        shell_line_add_words(&corrected, options_end, NULL);
        mistake_suggest("try", command, &corrected);
    }
    mistake_refer_to_help(command);
}

void mistake_in_shell_string(const struct mistake_line *line)
{
    text_warn("%s: -c needs the whole command as one quoted string, and no other command",
              line->command->name);
    mistake_print_usage(line->command);
    mistake_refer_to_help(line->command);
}

/* --- operands --------------------------------------------------------------------------------- */

void mistake_missing_operand(const struct mistake_line *line, const struct syntax_operand *operand)
{
    const struct syntax_command *command = line->command;
    bool follows_key = line->first_operand != NULL;
    if (follows_key && operand->kind == SYNTAX_OPERAND_SECRET) {
        text_warn("%s: one operand is missing; both KEY and %s are required", command->name,
                  operand->name);
    } else if (!follows_key || syntax_has_operand(command, SYNTAX_OPERAND_SECRET)) {
        text_warn("%s: %s is missing", command->name, operand->name);
    } else {
        text_warn("%s: %s is missing after the key \"%s\"", command->name, operand->name,
                  *line->first_operand);
    }
    mistake_print_usage(command);
    if (follows_key && operand->kind == SYNTAX_OPERAND_PROGRAM &&
        !mistake_explain_descriptor(line->first_operand)) {
        text_warn("to hold a lock without a command, use \"rlock hold\" or \"rlock take\"");
    }
    if (follows_key && operand->kind == SYNTAX_OPERAND_SECRET) {
        text_warn("\"rlock take\" printed the token; without it, an administrator can use "
                  "\"rlock force-unlock --now\"");
    }
    mistake_refer_to_help(command);
}

void mistake_surplus_operand(const struct mistake_line *line, const char *value)
{
    const struct syntax_command *command = line->command;
    if (syntax_has_operand(command, SYNTAX_OPERAND_SECRET)) {
        text_warn("%s: unexpected operand after %s", command->name,
                  command->operands[SYNTAX_OPERANDS_MAX - 1].name);
    } else {
        text_warn("%s: unexpected operand \"%s\"", command->name, value);
    }
    mistake_print_usage(command);
    if (command->surplus_advice != NULL) {
        text_warn("%s", command->surplus_advice);
    }
    mistake_refer_to_help(command);
}

void mistake_in_choice(const struct mistake_line *line, const struct syntax_operand *operand,
                       const char *value)
{
    text_warn("%s: %s \"%s\" does not exist", line->command->name, operand->name, value);
    mistake_print_usage(line->command);
    mistake_refer_to_help(line->command);
}
