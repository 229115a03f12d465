/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The rules of [acl]: who may lock which keys, and who administers all locks.
 *
 *     allow = WHO KEYS [max_ttl=10m] [max_locks=100]       one rule; can be repeated
 *     admin = WHO...
 *
 * WHO is a user's name or uid, @group or @gid, or * for everybody. KEYS are names, or prefixes that
 * end in *. Names of users and groups are looked up when the line is read. clients/peer/rights.h
 * applies the rules to a client.
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

enum acl_kind { ACL_EVERYBODY = 1, ACL_USER, ACL_GROUP };

struct acl_who {
    enum acl_kind kind;
    uint32_t id; /* the uid or gid */
};

struct acl_keys {
    const char *text; /* the word as written; `len` leaves out its * */
    size_t len;
    bool is_prefix;
};

struct acl_rule {
    struct acl_who who;
    struct acl_keys *keys;
    size_t n_keys;
    int64_t max_ttl_ms, max_locks; /* FOREVER: no limit */
    uint32_t id; /* the same as long as WHO and KEYS are written the same way; never 0 */
    char *text;  /* a copy of the line; `keys` point into it */
};

struct acl {
    struct acl_rule *rules;
    size_t n_rules; /* 0: everybody may lock every key */
    struct acl_who *admins;
    size_t n_admins;
    /* hashes of the lines, by which a reload sees changes; 0: there are no lines */
    int64_t rules_mark, admins_mark;
    bool skips_names; /* users and groups are not looked up, so only the hashes are of use */
};

/* Both functions take the value of a line. They return 0; or ACL_E_BAD with a message in ret_fault,
 * and change nothing. */
enum { ACL_FAULT_CAP = 320 };
enum { ACL_E_BAD = 1 };
/* Adds a rule. An empty text adds none. */
int acl_allow(struct acl *acl, const char *text, char ret_fault[ACL_FAULT_CAP]) MUST_CHECK;
/* Replaces the list of administrators. */
int acl_set_admins(struct acl *acl, const char *text, char ret_fault[ACL_FAULT_CAP]) MUST_CHECK;

/* Whether a word among the keys of a rule was probably meant as something else: a list, a second
 * group, a limit. It is a valid name all the same. */
bool acl_is_odd_key(const char *word);

/* Print a rule or the administrators as acl_allow() and acl_set_admins() read them. */
void acl_print_rule(const struct acl_rule *rule, FILE *out);
void acl_print_admins(const struct acl *acl, FILE *out);

void acl_forget_rules(struct acl *acl); /* keeps the admins */
void acl_deinit(struct acl *acl);
