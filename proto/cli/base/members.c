/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/members.h"

#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

#define MEMBERS_BLANKS " \t\r\n"
#define MEMBERS_DIGITS "0123456789"
#define MEMBERS_EN_DASH "\u2013"

enum { MEMBERS_DIGITS_MAX = 18 }; /* of a number in a range */

static void *members_check_memory(void *memory)
{
    if (memory == NULL) {
        text_warn("--any: out of memory");
        exit(EX_OSERR);
    }
    return memory;
}

static bool members_add(struct members *members, const char *key, const char *name)
{
    char text[MEMBERS_KEY_MAX + 1];
    if (members->n_keys == MEMBERS_MAX) {
        text_warn("--any: the list has too many members; the maximum is %d", MEMBERS_MAX);
        return false;
    }
    int len = snprintf(text, sizeof(text), "%s/%s", key, name);
    if (len > MEMBERS_KEY_MAX) {
        text_warn("--any: the key KEY/NAME of the member \"%.40s\" is too long: it has %d bytes, "
                  "and the maximum is %d",
                  name, len, MEMBERS_KEY_MAX);
        return false;
    }
    members->keys[members->n_keys++] = members_check_memory(strdup(text));
    return true;
}

/* --- ranges ----------------------------------------------------------------------------------- */

/* Whether the item has only numbers and the signs of a range. "0-" and "0..3" would otherwise be
 * single members, and the user would notice only that jobs run one at a time. */
static bool members_resembles_range(const char *item)
{
    if (strstr(item, "..") != NULL || strstr(item, MEMBERS_EN_DASH) != NULL) {
        return item[strspn(item, MEMBERS_DIGITS "." MEMBERS_EN_DASH)] == '\0';
    }
    return strchr(item, '-') != NULL && item[strspn(item, MEMBERS_DIGITS "-")] == '\0';
}

static bool members_has_leading_zero(const char *number)
{
    return number[0] == '0' && number[1] != '\0';
}

static bool members_add_range(struct members *members, const char *key, const char *item)
{
    char first[MEMBERS_DIGITS_MAX + 1], last[MEMBERS_DIGITS_MAX + 1];
    int64_t from, to;
    int len = 0;
    if (sscanf(item, "%18[0-9]-%18[0-9]%n", first, last, &len) != 2 || item[len] != '\0' ||
        !value_parse_number(first, &from) || !value_parse_number(last, &to)) {
        text_warn("--any: not a range: \"%s\"; write two numbers and a hyphen, as in 0-3", item);
        return false;
    }
    if (from > to) {
        text_warn("--any: the range %s runs backwards; write %s-%s", item, last, first);
        return false;
    }
    /* As in Bash's {08..12}, a leading zero gives all numbers the same width. */
    int width = 0;
    if (members_has_leading_zero(first) || members_has_leading_zero(last)) {
        width = (int)(strlen(first) > strlen(last) ? strlen(first) : strlen(last));
    }
    for (int64_t number = from; number <= to; number++) {
        char name[MEMBERS_KEY_MAX];
        snprintf(name, sizeof(name), "%0*" PRId64, width, number);
        if (!members_add(members, key, name)) {
            return false;
        }
    }
    return true;
}

/* --- the list --------------------------------------------------------------------------------- */

/* Removes the blanks around the item, in place. */
static char *members_trim(char *item)
{
    item += strspn(item, MEMBERS_BLANKS);
    size_t len = strlen(item);
    while (len > 0 && strchr(MEMBERS_BLANKS, item[len - 1]) != NULL) {
        len--;
    }
    item[len] = '\0';
    return item;
}

/* Whether the name has a character that text_make_word() replaces. Two names that look the same
 * could then be different keys. */
static bool members_has_hidden_character(const char *name)
{
    char *shown = members_check_memory(strdup(name));
    text_make_word(shown);
    bool differs = strcmp(shown, name) != 0;
    free(shown);
    return differs;
}

static bool members_add_item(struct members *members, const char *key, const char *item)
{
    if (item[0] == '\0') {
        text_warn("--any: the list has an empty name; write one comma between two names");
        return false;
    }
    if (strpbrk(item, MEMBERS_BLANKS) != NULL) {
        text_warn("--any: the name \"%s\" contains a blank; separate names with commas", item);
        return false;
    }
    if (members_has_hidden_character(item)) {
        text_warn("--any: the name \"%s\" contains a control character or an invisible one", item);
        return false;
    }
    if (item[0] == '{' || item[0] == '[') {
        text_warn("--any: the name \"%s\" begins with a bracket; write 0-3 or red,green", item);
        return false;
    }
    if (members_resembles_range(item)) {
        return members_add_range(members, key, item);
    }
    if (item[0] == '-') {
        text_warn("--any: the name \"%s\" begins with a hyphen; the list must follow --any", item);
        return false;
    }
    return members_add(members, key, item);
}

static int members_compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Checks that all names differ, and hashes them in their sorted order, with FNV-1a. The hash is
 * part of a key that hosts share, so it must stay the same in later versions. */
static bool members_normalize(struct members *members)
{
    const char *names[MEMBERS_MAX];
    for (size_t i = 0; i < members->n_keys; i++) {
        names[i] = members->keys[i] + members->name_offset;
    }
    qsort((void *)names, members->n_keys, sizeof(names[0]), members_compare);
    members->hash = UINT32_C(2166136261);
    for (size_t i = 0; i < members->n_keys; i++) {
        if (i > 0 && strcmp(names[i - 1], names[i]) == 0) {
            text_warn("--any: the list has the member \"%s\" twice", names[i]);
            return false;
        }
        for (size_t at = 0; at <= strlen(names[i]); at++) { /* the null byte separates names */
            members->hash = (members->hash ^ (unsigned char)names[i][at]) * UINT32_C(16777619);
        }
    }
    return true;
}

bool members_parse(const char *key, const char *list, struct members *ret)
{
    *ret = (struct members){.name_offset = strlen(key) + 1};
    /* "gpu/" and "gpu" would be different pools. It can also be gpu/$HOSTNAME outside Bash. */
    if (key[0] == '\0' || key[strlen(key) - 1] == '/') {
        text_warn("--any: the key \"%s\" %s; a member's key is KEY/NAME", key,
                  key[0] == '\0' ? "is empty" : "ends with a slash, or with an empty variable");
        return false;
    }
    if (list[strspn(list, MEMBERS_BLANKS)] == '\0') {
        text_warn("--any: the list is empty; write names or ranges, as in red,green or 0-3");
        return false;
    }
    ret->keys = (char **)members_check_memory(calloc(MEMBERS_MAX, sizeof(ret->keys[0])));
    char *copy = members_check_memory(strdup(list)), *rest = copy;
    bool is_valid = true;
    while (is_valid && rest != NULL) {
        is_valid = members_add_item(ret, key, members_trim(strsep(&rest, ",")));
    }
    free(copy);
    return is_valid && members_normalize(ret);
}

void members_free(struct members *members)
{
    for (size_t i = 0; i < members->n_keys; i++) {
        free(members->keys[i]);
    }
    free((void *)members->keys);
}
