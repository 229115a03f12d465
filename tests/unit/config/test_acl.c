/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the rules of [acl] (acl.c, rights.c): each row has some rules, a client, and the outcome of
 * its request for a lock. Supplementary groups come from the kernel, so test_rules.c tests them
 * with real processes.
 */

#include "daemon/clients/peer/process.h"
#include "daemon/clients/peer/rights.h"
#include "daemon/config/acl.h"
#include "proto/wire/message.h"

#include <check.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

Suite *test_acl_suite(void);

enum { TTL_MS = 30000 /* the default */ };

/* One rule a line. */
static struct acl read_rules(const char *text)
{
    struct acl acl = {0};
    char fault[ACL_FAULT_CAP], line[256];
    while (*text != '\0') {
        size_t len = strcspn(text, "\n");
        snprintf(line, sizeof(line), "%.*s", (int)len, text);
        ck_assert_msg(acl_allow(&acl, line, fault) == 0, "%s: %s", line, fault);
        text += len + (text[len] == '\n');
    }
    return acl;
}

/* The client and its request; ttl_ms 0: the client names none. */
struct wish {
    uint32_t uid, gid;
    const char *key;
    int64_t ttl_ms;
};

/* "no: SENTENCE", or the ttl, and the max_locks that it counts against. */
static const char *judge(const struct acl *acl, const struct wish *wish)
{
    static char said[256];
    char fault[RIGHTS_FAULT_CAP] = "";
    struct user_set users = {.bytes_max = SIZE_MAX};
    struct rights_book book = {0};
    struct rights_quota quota = {0};
    struct rights rights;
    struct process process;
    struct message message = {
        .method = METHOD_LOCK,
        .key = wish->key,
        .key_len = strlen(wish->key),
        .terms = {.ttl_ms = wish->ttl_ms != 0 ? wish->ttl_ms : TTL_MS},
        .has_ttl = wish->ttl_ms != 0,
    };
    rights_publish(&book, acl);
    process_open(&process, &users, &(struct creds){.uid = wish->uid, .gid = wish->gid});
    rights_open(&rights, &book, &process);
    if (!rights_allow(&rights, &message, &quota, fault)) {
        snprintf(said, sizeof(said), "no: %s", fault);
    } else if (quota.id != 0) {
        snprintf(said, sizeof(said), "%" PRId64 " of %" PRId64, message.terms.ttl_ms, quota.max);
    } else {
        snprintf(said, sizeof(said), "%" PRId64, message.terms.ttl_ms);
    }
    rights_close(&rights);
    process_close(&process, &users);
    account_forget_all(&users);
    ck_assert_ptr_null(users.all);
    return said;
}

/* No account has the ids of these rows. Rules do not apply to the user who runs the test. */
#define NO_RULE "no: [acl] has no allow line for uid 65521 and this key"
#define TOO_LONG(max)                  \
    "no: the ttl must be at most " max \
    " ms for this key (max_ttl of the allow line in [acl] of rlockd.conf)"

static const struct {
    const char *rules;
    struct wish wish;
    const char *said;
} judgements[] = {
    {"", {65521, 65521, "a", 0}, "30000"},
    {"", {65521, 65521, "a", 86400000}, "86400000"},
    /* who */
    {"65521 a", {65521, 65521, "a", 0}, "30000"},
    {"65522 a", {65521, 65522, "a", 0}, NO_RULE},
    {"@65522 a", {65521, 65522, "a", 0}, "30000"},
    {"@65521 a", {65521, 65522, "a", 0}, NO_RULE},
    {"* a", {65521, 65521, "a", 0}, "30000"},
    {"root *", {65521, 65521, "a", 0}, NO_RULE},
    {"65522 b max_ttl=1s max_locks=1", {0, 0, "a", 60000}, "60000"},
    {"@0 a", {65521, 0, "a", 0}, "30000"},
    /* which keys */
    {"* a", {65521, 65521, "ab", 0}, NO_RULE},
    {"* ab", {65521, 65521, "a", 0}, NO_RULE},
    {"* a*", {65521, 65521, "a", 0}, "30000"},
    {"* a*", {65521, 65521, "ab", 0}, "30000"},
    {"* ab*", {65521, 65521, "a", 0}, NO_RULE},
    {"* a*", {65521, 65521, "ba", 0}, NO_RULE},
    {"* *", {65521, 65521, "*", 0}, "30000"},
    {"*  a \t b/*  c", {65521, 65521, "b/x", 0}, "30000"},
    {"*  a \t b/*  c", {65521, 65521, "c", 0}, "30000"},
    {"* a=b", {65521, 65521, "a=b", 0}, "30000"},
    /* for how long */
    {"* a max_ttl=10s", {65521, 65521, "a", 0}, "10000"},
    {"* a max_ttl=1m", {65521, 65521, "a", 0}, "30000"},
    {"* a max_ttl=10s", {65521, 65521, "a", 10000}, "10000"},
    {"* a max_ttl=10s", {65521, 65521, "a", 10001}, TOO_LONG("10000")},
    {"* a max_ttl=10s", {65521, 65521, "a", 30000}, TOO_LONG("10000")},
    {"* a* max_ttl=10s\n65521 a max_ttl=20s", {65521, 65521, "a", 20001}, TOO_LONG("20000")},
    {"65521 a max_ttl=20s\n* a* max_ttl=10s", {65521, 65521, "a", 20001}, TOO_LONG("20000")},
    {"* a max_ttl=10s\n* a", {65521, 65521, "a", 60000}, "60000"},
    {"* a\n* a max_ttl=10s", {65521, 65521, "a", 60000}, "60000"},
    {"* a max_ttl=10s\n* b", {65521, 65521, "a", 60000}, TOO_LONG("10000")},
    /* limits as people type them */
    {"* a max_ttl = 10s max_locks = 5", {65521, 65521, "a", 0}, "10000 of 5"},
    {"* a max_ttl= 10s max_locks =5", {65521, 65521, "a", 0}, "10000 of 5"},
    {"* a max-ttl=10s MAX_LOCKS=5", {65521, 65521, "a", 0}, "10000 of 5"},
    {"* a max_ttl = 10s", {65521, 65521, "10s", 0}, NO_RULE},
    {"* max_speed max-ttl/*", {65521, 65521, "max-ttl/a", 0}, "30000"},
    /* how many */
    {"* a max_locks=5", {65521, 65521, "a", 0}, "30000 of 5"},
    {"* a* max_locks=5\n* a max_locks=6", {65521, 65521, "a", 0}, "30000 of 6"},
    {"* a* max_locks=6\n* a max_locks=5", {65521, 65521, "a", 0}, "30000 of 6"},
    {"* a max_locks=5\n* a* max_ttl=1s", {65521, 65521, "a", 0}, "30000"},
    {"* a* max_ttl=1s\n* a max_locks=5 max_ttl=2s", {65521, 65521, "a", 0}, "2000"},
};

START_TEST(test_judgements)
{
    struct acl acl = read_rules(judgements[_i].rules);
    ck_assert_str_eq(judge(&acl, &judgements[_i].wish), judgements[_i].said);
    acl_deinit(&acl);
}
END_TEST

/* A rule keeps its identity, and so its count of locks, when only its limits change. */
START_TEST(test_a_rule_is_known_again)
{
    struct acl acl = read_rules("1 a b\n1  a b max_locks=3\n1 ab\n1 a\n2 a b");
    ck_assert(acl.rules[0].id == acl.rules[1].id);
    for (size_t i = 2; i < acl.n_rules; i++) {
        ck_assert(acl.rules[i].id != 0 && acl.rules[i].id != acl.rules[0].id);
    }
    acl_deinit(&acl);
}
END_TEST

START_TEST(test_admins)
{
    struct acl acl = {0};
    char fault[ACL_FAULT_CAP];
    ck_assert_int_eq(acl_set_admins(&acl, "root @0", fault), 0);
    ck_assert_int_eq(acl_set_admins(&acl, "no-such-user", fault), ACL_E_BAD);
    ck_assert_uint_eq(acl.n_admins, 2);
    ck_assert(acl.admins[0].kind == ACL_USER && acl.admins[1].kind == ACL_GROUP);
    ck_assert_int_eq(acl_set_admins(&acl, "65521", fault), 0); /* in place of them */
    ck_assert_uint_eq(acl.n_admins, 1);
    ck_assert_uint_eq(acl.admins[0].id, 65521);
    acl_deinit(&acl);
}
END_TEST

#define ROWS(table) ((int)(sizeof(table) / sizeof((table)[0])))

Suite *test_acl_suite(void)
{
    Suite *suite = suite_create("acl");
    TCase *tcase = tcase_create("acl");
    tcase_add_loop_test(tcase, test_judgements, 0, ROWS(judgements));
    tcase_add_test(tcase, test_a_rule_is_known_again);
    tcase_add_test(tcase, test_admins);
    suite_add_tcase(suite, tcase);
    return suite;
}
