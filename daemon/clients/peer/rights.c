/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Checks requests against the rules of [acl].
 *
 * The kernel keeps the groups of a connected client with the socket. They can be read at any time,
 * so they are not stored here.
 */

#include "daemon/clients/peer/rights.h"

#include "daemon/base/name.h"
#include "daemon/base/record.h"
#include "daemon/clients/peer/process.h"
#include "daemon/config/acl.h"
#include "proto/wire/message.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The result of the rules for one key. */
struct rights_word {
    bool is_allowed;
    int64_t max_ttl_ms; /* or FOREVER */
    struct rights_quota quota;
};

void rights_publish(struct rights_book *book, const struct acl *acl)
{
    book->acl = acl;
    book->has_rules = acl->n_rules > 0;
    book->edition++;
}

void rights_open(struct rights *rights, const struct rights_book *book,
                 const struct process *process)
{
    *rights = (struct rights){.book = book, .process = process, .fd = -1};
}

void rights_close(struct rights *rights)
{
    free(rights->rules);
    rights->rules = NULL;
    rights->n_rules = 0;
    user_recharge(rights->process->user, &rights->n_charged, 0);
}

void rights_set_fd(struct rights *rights, int fd)
{
    if (fd >= 0) {
        rights_close(rights);
        rights->edition = 0;
    }
    rights->fd = fd;
}

/* --- the user --------------------------------------------------------------------------------- */

/* The user and groups of a client, as the kernel tells. */
struct rights_person {
    const struct creds *creds;
    gid_t *groups;
    size_t n_groups;
};

static bool rights_is_meant(const struct rights_person *person, const struct acl_who *process)
{
    if (process->kind != ACL_GROUP) {
        return process->kind == ACL_EVERYBODY || process->id == person->creds->uid;
    }
    for (size_t i = 0; i < person->n_groups; i++) {
        if (process->id == person->groups[i]) {
            return true;
        }
    }
    return process->id == person->creds->gid;
}

static void rights_pick(struct rights *rights, const struct rights_person *person)
{
    const struct acl *acl = rights->book->acl;
    for (size_t i = 0; i < acl->n_admins; i++) {
        rights->is_admin |= rights_is_meant(person, &acl->admins[i]);
    }
    rights->rules = alloc_bytes(acl->n_rules * sizeof(*rights->rules));
    for (size_t i = 0; i < acl->n_rules; i++) {
        if (rights_is_meant(person, &acl->rules[i].who)) {
            rights->rules[rights->n_rules++] = (uint32_t)i;
        }
    }
    size_t len = rights->n_rules * sizeof(*rights->rules);
    rights->rules = alloc_resize(rights->rules, len);
    user_recharge(rights->process->user, &rights->n_charged, len);
}

/* Finds the rules that apply to the client, unless they are known. */
static void rights_look_up(struct rights *rights)
{
    struct rights_person person = {.creds = &rights->process->creds};
    if (rights->edition == rights->book->edition) {
        return;
    }
    rights_close(rights);
    rights->edition = rights->book->edition;
    rights->is_owner = rights->is_admin = account_is_owner(rights->process->user);
    rights->is_anybody = account_is_anybody(person.creds->uid);
    if (!rights->is_owner) {
        person.n_groups = creds_read_groups(rights->fd, &person.groups);
        rights_pick(rights, &person);
        free(person.groups);
    }
}

/* --- the checks ------------------------------------------------------------------------------- */

static bool rights_is_about(const struct acl_rule *rule, const char *key, size_t key_len)
{
    for (size_t i = 0; i < rule->n_keys; i++) {
        const struct acl_keys *keys = &rule->keys[i];
        if ((keys->is_prefix ? key_len >= keys->len : key_len == keys->len) &&
            memcmp(key, keys->text, keys->len) == 0) {
            return true;
        }
    }
    return false;
}

static bool rights_is_more(int64_t max, int64_t other)
{
    return other != FOREVER && (max == FOREVER || max > other);
}

static struct rights_word rights_find(struct rights *rights, const char *key, size_t key_len)
{
    const struct acl *acl = rights->book->acl;
    struct rights_word word = {.max_ttl_ms = 0};
    rights_look_up(rights);
    if (rights->is_owner) {
        return (struct rights_word){.is_allowed = true, .max_ttl_ms = FOREVER};
    }
    for (size_t i = 0; i < rights->n_rules; i++) {
        const struct acl_rule *rule = &acl->rules[rights->rules[i]];
        if (!rights_is_about(rule, key, key_len)) {
            continue;
        }
        word.is_allowed = true;
        if (rights_is_more(rule->max_ttl_ms, word.max_ttl_ms)) {
            word.max_ttl_ms = rule->max_ttl_ms;
        }
        if (rights_is_more(rule->max_locks, word.quota.max)) {
            word.quota = (struct rights_quota){.id = rule->id, .max = rule->max_locks};
        }
    }
    if (word.quota.max == FOREVER) {
        word.quota.id = 0;
    }
    return word;
}

bool rights_is_admin(struct rights *rights)
{
    rights_look_up(rights);
    return rights->is_admin;
}

bool rights_is_user(struct rights *rights, uid_t uid)
{
    rights_look_up(rights);
    return rights->process->creds.uid == uid && !rights->is_anybody;
}

bool rights_may_see(struct rights *rights, const char *key, size_t key_len)
{
    return !rights->book->has_rules || rights_is_admin(rights) ||
           rights_find(rights, key, key_len).is_allowed;
}

void rights_each_keys(struct rights *rights, void (*take)(void *ctx, struct rights_keys keys),
                      void *ctx)
{
    if (!rights->book->has_rules || rights_is_admin(rights)) {
        take(ctx, (struct rights_keys){.text = "", .is_prefix = true});
        return;
    }
    for (size_t i = 0; i < rights->n_rules; i++) {
        const struct acl_rule *rule = &rights->book->acl->rules[rights->rules[i]];
        for (size_t j = 0; j < rule->n_keys; j++) {
            const struct acl_keys *keys = &rule->keys[j];
            take(ctx, (struct rights_keys){keys->text, keys->len, keys->is_prefix});
        }
    }
}

struct rights_search {
    const char *after;
    size_t after_len;
    struct rights_keys first;
};

static void rights_keep_first(void *ctx, struct rights_keys keys)
{
    struct rights_search *search = ctx;
    const struct rights_keys *first = &search->first;
    if (name_compare(keys.text, keys.len, search->after, search->after_len) <= 0) {
        return;
    }
    if (first->text == NULL || name_compare(keys.text, keys.len, first->text, first->len) < 0) {
        search->first = keys;
    }
}

struct rights_keys rights_next_keys(struct rights *rights, const char *key, size_t key_len)
{
    struct rights_search search = {.after = key, .after_len = key_len};
    rights_each_keys(rights, rights_keep_first, &search);
    return search.first;
}

/* Writes the error for a key that no rule allows. Returns false. */
static bool rights_refuse(const struct rights *rights, char ret_fault[RIGHTS_FAULT_CAP])
{
    snprintf(ret_fault, RIGHTS_FAULT_CAP,
             "[acl] has no allow line for uid %" PRIu32 " and this key",
             (uint32_t)rights->process->creds.uid);
    return false;
}

/* Checks a `lock` or `refresh`. A held key may be refreshed even if no rule allows it now. */
static bool rights_allow_terms(struct rights *rights, struct message *message,
                               struct rights_quota *ret_quota, char ret_fault[RIGHTS_FAULT_CAP])
{
    struct rights_word word = rights_find(rights, message->key, message->key_len);
    if (!word.is_allowed) {
        return message->method == METHOD_REFRESH || rights_refuse(rights, ret_fault);
    }
    *ret_quota = word.quota;
    if (word.max_ttl_ms == FOREVER || message->terms.ttl_ms <= word.max_ttl_ms) {
        return true;
    }
    if (!message->has_ttl) {
        message->terms.ttl_ms = word.max_ttl_ms;
        return true;
    }
    snprintf(ret_fault, RIGHTS_FAULT_CAP,
             "the ttl must be at most %" PRId64
             " ms for this key (max_ttl of the allow line in [acl] of rlockd.conf)",
             word.max_ttl_ms);
    return false;
}

bool rights_allow(struct rights *rights, struct message *message, struct rights_quota *ret_quota,
                  char ret_fault[RIGHTS_FAULT_CAP])
{
    if (!rights->book->has_rules && message->method != METHOD_FORCE_UNLOCK &&
        message->method != METHOD_PAUSE_JOB && message->method != METHOD_REPLACE) {
        return true;
    }
    switch (message->method) {
    case METHOD_LOCK:
    case METHOD_TRY_LOCK:
    case METHOD_REFRESH:
        return rights_allow_terms(rights, message, ret_quota, ret_fault);
    case METHOD_INSPECT:
    case METHOD_WATCH:
    case METHOD_JOB:
    case METHOD_FORGET_JOB:
    case METHOD_END_JOB:
        return rights_may_see(rights, message->key, message->key_len) ||
               rights_refuse(rights, ret_fault);
    case METHOD_DOCTOR:
        return message->key_len == 0 || rights_may_see(rights, message->key, message->key_len) ||
               rights_refuse(rights, ret_fault);
    case METHOD_FORCE_UNLOCK:
        snprintf(ret_fault, RIGHTS_FAULT_CAP,
                 "only root, the daemon's own user and [acl] admin in rlockd.conf can force a lock "
                 "open");
        return rights_is_admin(rights);
    case METHOD_PAUSE_JOB:
        snprintf(ret_fault, RIGHTS_FAULT_CAP,
                 "only root, the daemon's own user and [acl] admin in rlockd.conf can pause or "
                 "resume a job");
        return rights_is_admin(rights);
    case METHOD_REPLACE:
        snprintf(ret_fault, RIGHTS_FAULT_CAP,
                 "only root and the daemon's own user can replace the daemon");
        rights_look_up(rights);
        return rights->is_owner;
    default:
        return true;
    }
}

const char *rights_classify_denial(struct rights *rights, const struct message *message)
{
    /* A request with a ttl, for a key that a rule allows, is denied only because of that ttl. */
    if (message->has_ttl && rights_find(rights, message->key, message->key_len).is_allowed) {
        return "max_ttl";
    }
    return "acl";
}

void rights_write_key(struct buf *out, const char *key, size_t key_len, struct rights_quota quota)
{
    record_write_bytes(out, key, key_len);
    record_write_int(out, quota.id);
    record_write_int(out, quota.max);
}

bool rights_allow_all(struct rights *rights, struct message *message, struct buf *out,
                      char ret_fault[RIGHTS_FAULT_CAP])
{
    for (size_t i = 0; i < message->n_keys; i++) {
        struct rights_quota quota = {0};
        message->key = message->keys[i].text;
        message->key_len = message->keys[i].len;
        if (!rights_allow(rights, message, &quota, ret_fault)) {
            return false;
        }
        rights_write_key(out, message->key, message->key_len, quota);
    }
    message->key = message->keys[0].text;
    message->key_len = message->keys[0].len;
    return true;
}
