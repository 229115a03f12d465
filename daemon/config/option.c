/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the value of one option, and explains which values are allowed.
 */

#include "daemon/config/option.h"

#include "daemon/base/alloc.h"
#include "daemon/base/linkage.h"
#include "daemon/base/log.h"
#include "daemon/config/address.h"
#include "daemon/config/secret.h"
#include "daemon/config/url.h"
#include "daemon/config/value.h"

#include <grp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

/* How a kind of number is read and shown. */
static const struct option_number {
    enum value_kind kind;
    const char *noun;    /* must be a ... from min to max */
    const char *example; /* and such as ... */
    const char *endless; /* the word that lifts the bound; NULL: there is none */
} option_numbers[] = {
#define DURATION VALUE_DURATION, "a duration", "250ms, 10s, 5m or 1h"
    [OPTION_MODE] = {VALUE_OCTAL, "octal permission bits", "0660", NULL},
    [OPTION_COUNT] = {VALUE_COUNT, "a whole number", NULL, NULL},
    [OPTION_COUNT_OR_UNLIMITED] = {VALUE_COUNT, "a whole number", NULL, "unlimited"},
    [OPTION_COUNT_OR_ALL] = {VALUE_COUNT, "a whole number", NULL, "all"},
    [OPTION_SIZE] = {VALUE_SIZE, "a size", "64k or 1m", NULL},
    [OPTION_PERCENT] = {VALUE_PERCENT, "a percentage", "0.5%", NULL},
    [OPTION_DURATION] = {DURATION, NULL},
    [OPTION_DURATION_OR_FOREVER] = {DURATION, "forever"},
    [OPTION_DURATION_OR_UNLIMITED] = {DURATION, "unlimited"},
    [OPTION_DURATION_OR_AUTO] = {DURATION, "auto"},
};

/* The words that each kind accepts. A word's index is its value. */
enum { OPTION_WORDS_MAX = 8 };
static const char *const option_words[][OPTION_WORDS_MAX] = {
    [OPTION_YES_NO] = {"no", "yes"},
    [OPTION_LEVEL] = {[LOG_LEVEL_ERROR] = "error",
                      [LOG_LEVEL_WARNING] = "warning",
                      [LOG_LEVEL_NOTICE] = "notice",
                      [LOG_LEVEL_INFO] = "info",
                      [LOG_LEVEL_DEBUG] = "debug"},
    [OPTION_TOPOLOGY] = {[TOPOLOGY_SINGLE] = "single",
                         [TOPOLOGY_SENTINEL] = "sentinel",
                         [TOPOLOGY_CLUSTER] = "cluster"},
    [OPTION_DESCRIBE] =
        {[DESCRIBE_NOTHING] = "no", [DESCRIBE_ALL] = "yes", [DESCRIBE_HOLDER] = "holder"},
    [OPTION_TARGET] = {"stderr", "journal"},
    [OPTION_TLS_VERSION] = {[2] = "1.2", [3] = "1.3"},
};

/* Other spellings of keywords. A synonym is accepted wherever its keyword is. */
static const struct option_synonym {
    const char *word, *synonym;
} option_synonyms[] = {
    {"yes", "true"},
    {"yes", "on"},
    {"yes", "1"},
    {"no", "false"},
    {"no", "off"},
    {"no", "0"},
    {"error", "err"},
    {"warning", "warn"},
    {"single", "standalone"},
    {"1.2", "TLSv1.2"},
    {"1.3", "TLSv1.3"},
    {"forever", "unlimited"},
    {"forever", "infinite"},
    {"forever", "infinity"},
    {"unlimited", "forever"},
    {"unlimited", "infinite"},
    {"unlimited", "infinity"},
};

/* Whether the text is the keyword or one of its synonyms, in upper or lower case. */
static bool option_means(const char *text, const char *word)
{
    for (size_t i = 0; i < sizeof(option_synonyms) / sizeof(option_synonyms[0]); i++) {
        const struct option_synonym *row = &option_synonyms[i];
        if (strcmp(word, row->word) == 0 && strcasecmp(text, row->synonym) == 0) {
            return true;
        }
    }
    return strcasecmp(text, word) == 0;
}

static bool option_is_word(const struct option *option)
{
    return option->kind >= OPTION_YES_NO && option->kind <= OPTION_TLS_VERSION;
}

static void option_hint_number(const struct option *option, char ret[OPTION_HINT_CAP])
{
    const struct option_number *number = &option_numbers[option->kind];
    char min[VALUE_CAP], max[VALUE_CAP];
    snprintf(
        ret, OPTION_HINT_CAP, "%s from %s to %s%s%s%s%s", number->noun,
        value_format(number->kind, option->min, min), value_format(number->kind, option->max, max),
        number->example != NULL ? ", such as " : "", number->example != NULL ? number->example : "",
        number->endless != NULL ? ", or " : "", number->endless != NULL ? number->endless : "");
}

const char *option_hint(const struct option *option, char ret[OPTION_HINT_CAP])
{
    static const char *const words[] = {
        [OPTION_GROUP] = "the name of a group of this host",
        [OPTION_URL] = URL_FORMS,
        [OPTION_ADDRESS] = ("an IP address or localhost with a port, such as 127.0.0.1:9477; "
                            ":9477 for all addresses; or unix:///path"),
        [OPTION_YES_NO] = "yes or no",
        [OPTION_LEVEL] = "error, warning, notice, info or debug",
        [OPTION_TOPOLOGY] = "single, sentinel or cluster",
        [OPTION_DESCRIBE] = "no, holder or yes",
        [OPTION_TARGET] = "stderr or journal",
        [OPTION_TLS_VERSION] = "1.2 or 1.3",
    };
    if (option->kind == OPTION_TEXT || option->kind == OPTION_TEXT_OR_NONE) {
        snprintf(ret, OPTION_HINT_CAP,
                 "%" PRId64 " to %" PRId64 " bytes, without control characters", option->min,
                 option->max);
    } else if (option->kind < OPTION_MODE) {
        snprintf(ret, OPTION_HINT_CAP, "%s%s", words[option->kind],
                 option->kind == OPTION_GROUP ? linkage_names_note() : "");
    } else {
        option_hint_number(option, ret);
    }
    return ret;
}

/* Checks the syntax of a URL or an address. Other kinds of text are always valid. */
static bool option_is_valid(const struct option *option, const char *text)
{
    struct address address;
    struct url url;
    if (option->kind == OPTION_URL && url_parse(text, &url) == 0) {
        url_deinit(&url);
        return true;
    }
    return option->kind != OPTION_URL && (option->kind != OPTION_ADDRESS || text[0] == '\0' ||
                                          address_parse(text, &address) == 0);
}

static int option_set_text(const struct option *option, const char *text, char **field)
{
    size_t len = strlen(text);
    if (len < (size_t)option->min || len > (size_t)option->max || !option_is_valid(option, text)) {
        return OPTION_E_VALUE;
    }
    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7f) {
            return OPTION_E_VALUE;
        }
    }
    secret_free(*field); /* a url may have a password */
    *field = len == 0 && option->kind != OPTION_TEXT ? NULL : alloc_copy(text, len);
    return 0;
}

static int option_set_group(const char *text, gid_t *field)
{
    if (text[0] == '\0') {
        *field = (gid_t)-1;
        return 0;
    }
    const struct group *group = getgrnam(text);
    if (group == NULL) {
        return OPTION_E_VALUE;
    }
    *field = group->gr_gid;
    return 0;
}

static int option_set_word(const struct option *option, const char *text, int64_t *field)
{
    for (int64_t i = 0; i < OPTION_WORDS_MAX; i++) {
        const char *word = option_words[option->kind][i];
        if (word != NULL && option_means(text, word)) {
            *field = i;
            return 0;
        }
    }
    return OPTION_E_VALUE;
}

static int option_set_number(const struct option *option, const char *text, int64_t *field)
{
    const struct option_number *number = &option_numbers[option->kind];
    int64_t value;
    if (number->endless != NULL && option_means(text, number->endless)) {
        *field = FOREVER;
        return 0;
    }
    if (value_parse(number->kind, text, &value) != 0 || value < option->min ||
        value > option->max) {
        return OPTION_E_VALUE;
    }
    *field = value;
    return 0;
}

/* For an optional value, "none" means the same as an empty text. */
static bool option_is_none(const struct option *option, const char *text)
{
    return (option->kind == OPTION_TEXT_OR_NONE || option->kind == OPTION_GROUP ||
            option->kind == OPTION_ADDRESS) &&
           strcasecmp(text, "none") == 0;
}

int option_set(const struct option *option, const char *text, void *field)
{
    text = option_is_none(option, text) ? "" : text;
    if (option->kind == OPTION_GROUP) {
        return option_set_group(text, field);
    }
    return option_is_text(option)   ? option_set_text(option, text, field)
           : option_is_word(option) ? option_set_word(option, text, field)
                                    : option_set_number(option, text, field);
}

bool option_is_same(const struct option *option, const void *field, const void *other)
{
    if (option_is_text(option)) {
        const char *a = *(char *const *)field, *b = *(char *const *)other;
        return strcmp(a != NULL ? a : "", b != NULL ? b : "") == 0;
    }
    return option->kind == OPTION_GROUP ? *(const gid_t *)field == *(const gid_t *)other
                                        : *(const int64_t *)field == *(const int64_t *)other;
}

void option_print(const struct option *option, const void *field, FILE *out)
{
    const struct option_number *number = &option_numbers[option->kind];
    char room[VALUE_CAP];
    const char *text;
    if (option_is_text(option)) {
        text = *(char *const *)field;
    } else if (option->kind == OPTION_GROUP) {
        const struct group *group = getgrgid(*(const gid_t *)field); /* -1: there is none */
        text = group != NULL ? group->gr_name : NULL;
    } else if (option_is_word(option)) {
        text = option_words[option->kind][*(const int64_t *)field];
    } else {
        int64_t value = *(const int64_t *)field;
        text = number->endless != NULL && value == FOREVER
                   ? number->endless
                   : value_format(number->kind, value, room);
    }
    fputs(text != NULL ? text : "none", out);
}
