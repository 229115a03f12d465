/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The daemon joins the arguments with blanks, so a word here is not always a whole argument. The
 * steps are guesses, and only ever remove text.
 */

#include "proto/cli/base/shorten.h"

#include "proto/cli/base/text.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

enum {
    SHORTEN_NAME_CAP = 32,
    SHORTEN_END_PART = 5, /* this part of a cut command is its end */
};

/* Programs that run their operand, and so say little about the job. */
static const char *const shorten_launchers[] = {
    "env",  "nice",  "ionice", "nohup",     "timeout", "sh",     "bash", "dash",    "zsh",
    "perl", "ruby*", "php",    "php[0-9]*", "node",    "nodejs", "java", "python*", "bundle",
};

/* --- words ------------------------------------------------------------------------------------ */

static size_t shorten_word_len(const char *word)
{
    return strcspn(word, " ");
}

static char *shorten_next_word(char *word)
{
    word += shorten_word_len(word);
    return word + strspn(word, " ");
}

/* Whether the text begins with these whole words. */
static bool shorten_begins(const char *text, const char *words)
{
    size_t len = strlen(words);
    return strncmp(text, words, len) == 0 && (text[len] == ' ' || text[len] == '\0');
}

/* The word without its directories. A word that ends with a slash keeps its last directory. */
static char *shorten_base_name(char *word)
{
    size_t len = shorten_word_len(word);
    char *slash = len > 1 ? memrchr(word, '/', len - 1) : NULL;
    return slash != NULL ? slash + 1 : word;
}

/* Removes the text from `from` up to `to`, unless nothing follows. */
static void shorten_remove(char *from, const char *to)
{
    if (*to != '\0') {
        memmove(from, to, strlen(to) + 1);
    }
}

/* --- steps ------------------------------------------------------------------------------------ */

/* Whether the option of `rlock run` takes a value that could be mistaken for the key. */
static bool shorten_takes_text(const char *option)
{
    return shorten_begins(option, "-K") || shorten_begins(option, "--key") ||
           shorten_begins(option, "--note");
}

/* What follows the key of `rlock run`, or else its "--". NULL: this is no such command line. */
static char *shorten_find_job(char *command, const char *key)
{
    char *word = command;
    if (!shorten_begins(shorten_base_name(command), "rlock")) {
        return NULL;
    }
    while (*word != '\0' && !shorten_begins(word, "run")) {
        word = shorten_next_word(word);
    }
    for (word = shorten_next_word(word); *word != '\0'; word = shorten_next_word(word)) {
        if (shorten_takes_text(word)) {
            word = shorten_next_word(word);
        } else if (shorten_begins(word, key)) {
            return shorten_next_word(word + strlen(key));
        } else if (shorten_begins(word, "--") || shorten_begins(word, "-c")) {
            return word;
        }
    }
    return NULL;
}

static void shorten_drop_rlock(char *command, const char *key)
{
    char *job = shorten_find_job(command, key);
    if (job == NULL) {
        return;
    }
    if (shorten_begins(job, "--") || shorten_begins(job, "-c")) {
        job = shorten_next_word(job);
    }
    shorten_remove(command, job);
}

static bool shorten_is_launcher(char *word)
{
    char name[SHORTEN_NAME_CAP];
    const char *base_name = shorten_base_name(word);
    snprintf(name, sizeof(name), "%.*s", (int)shorten_word_len(base_name), base_name);
    for (size_t i = 0; i < sizeof(shorten_launchers) / sizeof(shorten_launchers[0]); i++) {
        if (fnmatch(shorten_launchers[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the word is an option of a launcher, a number for one, or a variable for env(1). */
static bool shorten_is_setting(const char *word)
{
    bool is_number = word[0] >= '0' && word[0] <= '9' &&
                     strspn(word, "0123456789.smhd") == shorten_word_len(word);
    return word[0] == '-' || is_number || memchr(word, '=', shorten_word_len(word)) != NULL ||
           shorten_begins(word, "exec");
}

static void shorten_drop_launchers(char *command)
{
    char *word = command;
    while (shorten_is_launcher(word)) {
        do {
            word = shorten_next_word(word);
        } while (shorten_is_setting(word));
    }
    shorten_remove(command, word);
}

/* Drops the directories of the program, and then those of absolute paths from left to right. */
static void shorten_drop_directories(char *command, size_t width)
{
    for (char *word = command; *word != '\0'; word = shorten_next_word(word)) {
        if ((word == command || word[0] == '/') && text_width(command) > width) {
            shorten_remove(word, shorten_base_name(word));
        }
    }
}

void shorten_command(char *command, const char *key, size_t width)
{
    if (text_width(command) > width) {
        shorten_drop_rlock(command, key);
    }
    if (text_width(command) > width) {
        shorten_drop_launchers(command);
    }
    shorten_drop_directories(command, width);
    /* The end of the command is kept only if that does not cut the program's name. */
    size_t end_width = width / SHORTEN_END_PART;
    bool has_room = shorten_word_len(command) + end_width < width;
    text_cut_before_end(command, width, has_room ? end_width : 0);
}
