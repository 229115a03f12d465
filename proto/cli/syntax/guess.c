/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/syntax/guess.h"

#include "proto/cli/syntax/syntax.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

enum {
    GUESS_LEN_MAX = 32,   /* no name is longer */
    GUESS_SHORT_LEN = 5,  /* a name up to this length can have one typo, and a longer name two */
    GUESS_PREFIX_MIN = 3, /* a shorter beginning of a name says too little */
    GUESS_DISSIMILAR = 100,
};

static size_t guess_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

static bool guess_is_same(char typed, char letter)
{
    return tolower((unsigned char)typed) == letter;
}

/* Counts the letters that must be inserted, deleted, replaced or swapped with a neighbour (the
 * optimal string alignment distance). typos[i][j] is that count for the first i letters of `typed`
 * and the first j letters of `name`. */
static size_t guess_count_typos(const char *typed, const char *name)
{
    size_t typos[GUESS_LEN_MAX + 1][GUESS_LEN_MAX + 1] = {{0}};
    size_t typed_len = strlen(typed);
    size_t name_len = strlen(name);
    if (typed_len > GUESS_LEN_MAX || name_len > GUESS_LEN_MAX) {
        return GUESS_DISSIMILAR;
    }
    for (size_t i = 0; i <= typed_len; i++) {
        for (size_t j = 0; j <= name_len; j++) {
            if (i == 0 || j == 0) {
                typos[i][j] = i + j;
                continue;
            }
            size_t n = guess_min(typos[i - 1][j], typos[i][j - 1]) + 1;
            n = guess_min(n, typos[i - 1][j - 1] + !guess_is_same(typed[i - 1], name[j - 1]));
            if (i > 1 && j > 1 && guess_is_same(typed[i - 1], name[j - 2]) &&
                guess_is_same(typed[i - 2], name[j - 1])) {
                n = guess_min(n, typos[i - 2][j - 2] + 1);
            }
            typos[i][j] = n;
        }
    }
    return typos[typed_len][name_len];
}

/* Returns a smaller number for a better match, or GUESS_DISSIMILAR. */
static size_t guess_distance(const char *typed, const char *name)
{
    size_t n_allowed = strlen(name) <= GUESS_SHORT_LEN ? 1 : 2;
    size_t n_typos = guess_count_typos(typed, name);
    if (n_typos <= n_allowed) {
        return n_typos;
    }
    if (strlen(typed) >= GUESS_PREFIX_MIN && strncasecmp(typed, name, strlen(typed)) == 0) {
        return n_allowed + 1;
    }
    return GUESS_DISSIMILAR;
}

const struct syntax_command *guess_command(const char *typed)
{
    const struct syntax_command *best = NULL;
    size_t best_distance = GUESS_DISSIMILAR;
    for (size_t i = 0; syntax_commands[i] != NULL; i++) {
        size_t distance = guess_distance(typed, syntax_commands[i]->name);
        if (distance < best_distance) {
            best = syntax_commands[i];
            best_distance = distance;
        }
    }
    return best;
}

/* Compares without the dashes, which every option has. */
static size_t guess_option_distance(const char *typed, const struct syntax_option *option)
{
    typed += strspn(typed, "-");
    if (strlen(typed) < 2) {
        return GUESS_DISSIMILAR; /* any letter is one typo away from any other */
    }
    size_t distance = guess_distance(typed, option->name + strlen("--"));
    for (const char *const *alias = option->aliases; *alias != NULL; alias++) {
        distance = guess_min(distance, guess_distance(typed, *alias + strspn(*alias, "-")));
    }
    return distance;
}

const struct syntax_option *guess_option(const struct syntax_command *command, const char *typed)
{
    const struct syntax_option *best = NULL;
    size_t best_distance = GUESS_DISSIMILAR;
    for (size_t i = 0; command->options[i] != NULL; i++) {
        const struct syntax_option *option = command->options[i];
        if (syntax_is_among(typed, option->guesses)) {
            return option;
        }
        size_t distance = guess_option_distance(typed, option);
        if (distance < best_distance) {
            best = option;
            best_distance = distance;
        }
    }
    return best;
}
