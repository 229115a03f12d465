/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the rules of [acl].
 *
 * Each line is split into words: WHO, the keys, then the limits. A word that looks like a limit but
 * is not a valid one is an error, never a key: a rule without its limit would allow too much.
 */

#include "daemon/config/acl.h"

#include "daemon/base/linkage.h"
#include "daemon/base/table.h"
#include "daemon/base/text.h"
#include "daemon/config/option.h"
#include "daemon/config/value.h"

#include <ctype.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>

#define ACL_BLANKS " \t"

static const struct option acl_limits[] = {
    {"acl", "max_ttl", OPTION_DURATION, offsetof(struct acl_rule, max_ttl_ms), 100, 86400000, "",
     OPTION_NOW},
    {"acl", "max_locks", OPTION_COUNT, offsetof(struct acl_rule, max_locks), 1, 10000000, "",
     OPTION_NOW},
};

/* Hashes the text, chained to the hash of the texts before it. */
static int64_t acl_mark(const char *text, uint64_t before)
{
    return (int64_t)XXH3_64bits_withSeed(text, strlen(text), before);
}

/* --- users and groups ------------------------------------------------------------------------- */

/* The number of the user, or of the group; -1: there is none of that name. */
static int64_t acl_find_id(const char *name, bool is_group)
{
    int64_t id;
    if (value_parse(VALUE_COUNT, name, &id) == 0) {
        return id < UINT32_MAX ? id : -1; /* (uid_t)-1 is not a valid id */
    }
    if (is_group) {
        const struct group *group = getgrnam(name);
        return group != NULL ? (int64_t)group->gr_gid : -1;
    }
    const struct passwd *user = getpwnam(name);
    return user != NULL ? (int64_t)user->pw_uid : -1;
}

static int acl_read_who(const struct acl *acl, const char *word, struct acl_who *ret,
                        char ret_fault[ACL_FAULT_CAP])
{
    char safe[TEXT_SAFE_CAP];
    if (strcmp(word, "*") == 0) {
        *ret = (struct acl_who){.kind = ACL_EVERYBODY};
        return 0;
    }
    bool is_group = word[0] == '@';
    const char *name = word + is_group;
    int64_t id = acl->skips_names ? UINT32_MAX : acl_find_id(name, is_group);
    if (id < 0) {
        snprintf(ret_fault, ACL_FAULT_CAP,
                 "there is no %s \"%s\": must be a user, a uid, @group, @gid or *%s",
                 is_group ? "group" : "user", text_safe(name, strlen(name), safe),
                 linkage_names_note());
        return ACL_E_BAD;
    }
    *ret = (struct acl_who){.kind = is_group ? ACL_GROUP : ACL_USER, .id = (uint32_t)id};
    return 0;
}

int acl_set_admins(struct acl *acl, const char *text, char ret_fault[ACL_FAULT_CAP])
{
    struct acl_who *admins = NULL;
    size_t n_admins = 0;
    int r = 0;
    char *copy = alloc_copy(text, strlen(text)), *at;
    for (const char *word = strtok_r(copy, ACL_BLANKS, &at); word != NULL && r == 0;
         word = strtok_r(NULL, ACL_BLANKS, &at)) {
        admins = alloc_resize(admins, (n_admins + 1) * sizeof(*admins));
        r = acl_read_who(acl, word, &admins[n_admins++], ret_fault);
    }
    free(copy);
    if (r != 0) {
        free(admins);
        return r;
    }
    free(acl->admins);
    acl->admins = admins;
    acl->n_admins = n_admins;
    acl->admins_mark = n_admins > 0 ? acl_mark(text, 0) : 0;
    return 0;
}

/* --- rules ------------------------------------------------------------------------------------ */

static void acl_free_rule(struct acl_rule *rule)
{
    free(rule->keys);
    free(rule->text);
}

/* The limit of this name, also in capitals or with a hyphen; NULL: there is none. */
static const struct option *acl_find_limit(const char *name, size_t len)
{
    for (size_t i = 0; i < sizeof(acl_limits) / sizeof(acl_limits[0]); i++) {
        const char *key = acl_limits[i].key;
        size_t n = 0;
        while (n < len && (name[n] == '-' ? '_' : tolower((unsigned char)name[n])) == key[n]) {
            n++;
        }
        if (n == len && key[n] == '\0') {
            return &acl_limits[i];
        }
    }
    return NULL;
}

/* Whether the word is the beginning of NAME=VALUE. `rest` is the text behind it. */
static bool acl_is_limit(const char *word, const char *rest)
{
    size_t name_len = strcspn(word, "=");
    if (word[name_len] == '\0') {
        return rest[strspn(rest, ACL_BLANKS)] == '=';
    }
    return strncmp(word, "max_", 4) == 0 || acl_find_limit(word, name_len) != NULL;
}

/* Reads NAME=VALUE, which begins with `word`. Blanks may stand around the =, as in other lines;
 * then it takes further words from *at. */
static int acl_read_limit(struct acl_rule *rule, const char *word, char **at,
                          char ret_fault[ACL_FAULT_CAP])
{
    size_t name_len = strcspn(word, "=");
    char safe[TEXT_SAFE_CAP], hint[OPTION_HINT_CAP];
    const struct option *limit = acl_find_limit(word, name_len);
    if (limit == NULL) {
        snprintf(ret_fault, ACL_FAULT_CAP, "unknown limit \"%s\": must be max_ttl or max_locks",
                 text_safe(word, name_len, safe));
        return ACL_E_BAD;
    }
    const char *sign = word[name_len] != '\0' ? word + name_len : strtok_r(NULL, ACL_BLANKS, at);
    const char *value = sign[1] != '\0' ? sign + 1 : strtok_r(NULL, ACL_BLANKS, at);
    if (value == NULL || option_set(limit, value, (char *)rule + limit->offset) != 0) {
        snprintf(ret_fault, ACL_FAULT_CAP, "%s must be %s", limit->key, option_hint(limit, hint));
        return ACL_E_BAD;
    }
    return 0;
}

static int acl_read_keys(struct acl_rule *rule, const char *word, char ret_fault[ACL_FAULT_CAP])
{
    size_t len = strcspn(word, "*");
    bool is_prefix = word[len] == '*';
    char safe[TEXT_SAFE_CAP];
    if (strchr("\"'", word[0]) != NULL || strchr("\"'", word[strlen(word) - 1]) != NULL) {
        snprintf(ret_fault, ACL_FAULT_CAP, "\"%s\" must be written without quotes",
                 text_safe(word, strlen(word), safe));
        return ACL_E_BAD;
    }
    if (word[len + is_prefix] != '\0') {
        snprintf(ret_fault, ACL_FAULT_CAP, "\"%s\" can have a * only at its end",
                 text_safe(word, strlen(word), safe));
        return ACL_E_BAD;
    }
    rule->keys = alloc_resize(rule->keys, (rule->n_keys + 1) * sizeof(*rule->keys));
    rule->keys[rule->n_keys++] =
        (struct acl_keys){.text = word, .len = len, .is_prefix = is_prefix};
    rule->id = (uint32_t)acl_mark(word, rule->id) | 1;
    return 0;
}

bool acl_is_odd_key(const char *word)
{
    bool has_quotes = strncmp(word, "\xe2\x80", 2) == 0; /* typographic ones, in UTF-8 */
    bool is_list = strpbrk(word, ",;\\") != NULL || word[0] == '@';
    bool is_limit = strchr(word, '=') != NULL
                        ? strcasestr(word, "max") != NULL || strcasestr(word, "ttl") != NULL
                        : acl_find_limit(word, strcspn(word, ":")) != NULL;
    return has_quotes || is_list || is_limit;
}

/* Parses rule->text, and cuts it into words in place. */
static int acl_read_rule(const struct acl *acl, struct acl_rule *rule,
                         char ret_fault[ACL_FAULT_CAP])
{
    char *at;
    const char *word = strtok_r(rule->text, ACL_BLANKS, &at);
    bool has_limits = false, is_in_order = true;
    int r = acl_read_who(acl, word, &rule->who, ret_fault);
    rule->id = (uint32_t)acl_mark(word, 0);
    while (r == 0 && is_in_order && (word = strtok_r(NULL, ACL_BLANKS, &at)) != NULL) {
        if (acl_is_limit(word, at != NULL ? at : "")) {
            has_limits = true;
            r = acl_read_limit(rule, word, &at, ret_fault);
        } else {
            is_in_order = !has_limits;
            r = acl_read_keys(rule, word, ret_fault);
        }
    }
    if (r == 0 && (rule->n_keys == 0 || !is_in_order)) {
        snprintf(ret_fault, ACL_FAULT_CAP,
                 "must be WHO KEYS [max_ttl=10m] [max_locks=100], in this order");
        return ACL_E_BAD;
    }
    return r;
}

int acl_allow(struct acl *acl, const char *text, char ret_fault[ACL_FAULT_CAP])
{
    if (text[strspn(text, ACL_BLANKS)] == '\0') {
        return 0;
    }
    struct acl_rule rule = {.max_ttl_ms = FOREVER, .max_locks = FOREVER};
    rule.text = alloc_copy(text, strlen(text));
    int r = acl_read_rule(acl, &rule, ret_fault);
    if (r != 0) {
        acl_free_rule(&rule);
        return r;
    }
    acl->rules = alloc_resize(acl->rules, (acl->n_rules + 1) * sizeof(*acl->rules));
    acl->rules[acl->n_rules++] = rule;
    acl->rules_mark = acl_mark(text, (uint64_t)acl->rules_mark);
    return 0;
}

/* --- as text ---------------------------------------------------------------------------------- */

static void acl_print_who(const struct acl_who *who, FILE *out)
{
    const struct group *group = who->kind == ACL_GROUP ? getgrgid(who->id) : NULL;
    const struct passwd *user = who->kind == ACL_USER ? getpwuid(who->id) : NULL;
    const char *name = group != NULL ? group->gr_name : user != NULL ? user->pw_name : NULL;
    fputs(who->kind == ACL_GROUP ? "@" : "", out);
    if (who->kind == ACL_EVERYBODY) {
        fputs("*", out);
    } else if (name != NULL) {
        fputs(name, out);
    } else {
        fprintf(out, "%" PRIu32, who->id);
    }
}

void acl_print_rule(const struct acl_rule *rule, FILE *out)
{
    acl_print_who(&rule->who, out);
    for (size_t i = 0; i < rule->n_keys; i++) {
        fprintf(out, " %s", rule->keys[i].text);
    }
    for (size_t i = 0; i < sizeof(acl_limits) / sizeof(acl_limits[0]); i++) {
        const int64_t *limit = (const int64_t *)((const char *)rule + acl_limits[i].offset);
        if (*limit != FOREVER) {
            fprintf(out, " %s=", acl_limits[i].key);
            option_print(&acl_limits[i], limit, out);
        }
    }
}

void acl_print_admins(const struct acl *acl, FILE *out)
{
    for (size_t i = 0; i < acl->n_admins; i++) {
        fputs(i > 0 ? " " : "", out);
        acl_print_who(&acl->admins[i], out);
    }
}

void acl_forget_rules(struct acl *acl)
{
    while (acl->n_rules > 0) {
        acl_free_rule(&acl->rules[--acl->n_rules]);
    }
    acl->rules_mark = 0;
}

void acl_deinit(struct acl *acl)
{
    acl_forget_rules(acl);
    free(acl->rules);
    free(acl->admins);
    *acl = (struct acl){0};
}
