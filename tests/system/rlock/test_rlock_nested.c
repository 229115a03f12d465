/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests under which kinds of outer locks `rlock run --nested` runs its command.
 * test_rlock_kinds.c tests what it does under an exclusive lock.
 */

#include "tests/lib/fixtures/contest.h"

#include <sysexits.h>

Suite *test_rlock_nested_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

#define EXCLUSIVE "an exclusive lock"
#define SHARED "a shared lock"
#define LIMIT "a lock with --limit "
#define REFUSED(key, inner, outer) \
    "rlock: cannot acquire \"" key "\": this command needs " inner ", but * under " outer " on *"

enum { N_OTHER_READERS = 20 };

static const struct nest {
    const char *outer, *inner;
    const char *refusal; /* NULL: the command runs */
} nests[] = {
    {"k", "k", NULL},
    {"k", "-s k", NULL},
    {"k", "--limit 3 --permits 2 k", NULL},
    {"-s k", "-s k", NULL},
    {"-s k", "k", REFUSED("k", EXCLUSIVE, SHARED)},
    {"-s k", "-n -q -E 0 k", REFUSED("k", EXCLUSIVE, SHARED)},
    {"-s k", "--once-per 1d k", REFUSED("k", EXCLUSIVE, SHARED)},
    {"-s k", "--limit 2 k", REFUSED("k", LIMIT "2", SHARED)},
    {"--limit 1 k", "k", NULL},
    {"--limit 2 k", "k", REFUSED("k", EXCLUSIVE, LIMIT "2")},
    {"--limit 2 k", "-s k", REFUSED("k", SHARED, LIMIT "2")},
    {"--limit 2 k", "--limit 2 k", NULL},
    {"--limit 2 k", "--limit 3 k", NULL},
    {"--limit 3 k", "--limit 2 k", REFUSED("k", LIMIT "2", LIMIT "3")},
    {"--limit 3 --permits 2 k", "--limit 3 k", NULL},
    {"--limit 3 --permits 2 k", "--limit 3 --permits 2 k", NULL},
    {"--limit 3 k", "--limit 3 --permits 2 k", REFUSED("k", LIMIT "3 --permits 2", LIMIT "3")},
    {"--limit 2 k", "--limit 9 --permits 2 k", REFUSED("k", LIMIT "9 --permits 2", LIMIT "2")},
    /* several keys */
    {"-s -K k m", "-s -K k z", NULL},
    {"-s k", "-K k a", REFUSED("k", EXCLUSIVE, SHARED)},
    {"a rlock run -s k", "-K k a", REFUSED("k", EXCLUSIVE, SHARED)},
    /* several levels */
    {"k rlock run --nested -s k", "k", NULL},
    {"-s k rlock run --nested -s k", "k", REFUSED("k", EXCLUSIVE, SHARED)},
    {"-s k rlock run m", "k", REFUSED("k", EXCLUSIVE, SHARED)},
    /* pools */
    {"-s p/a", "--any a p", REFUSED("p/a", EXCLUSIVE, SHARED)},
    {"--limit 2 p/a", "--any a,b --permits 2 p", REFUSED("p/a", EXCLUSIVE, LIMIT "2")},
    {"p/a rlock run -s p/b", "--any a,b --permits 2 p", REFUSED("p/b", EXCLUSIVE, SHARED)},
    {"p/b rlock run -s p/a", "--any b,a --permits 2 p", REFUSED("p/a", EXCLUSIVE, SHARED)},
    /* the outer lock is found by its process */
    {"-s k env -u RLOCK_HELD", "k", REFUSED("k", EXCLUSIVE, SHARED)},
    {"--limit 2 k env -u RLOCK_HELD", "-n -s k", REFUSED("k", SHARED, LIMIT "2")},
};

static void expect_refusal(struct command *command, const char *refusal)
{
    ck_assert_ptr_null(strstr(contest_expect_line(command, refusal), "--nested"));
    contest_expect_exit(command, EX_USAGE);
}

static void check_nest(const struct nest *nest)
{
    struct command *command =
        contest_start("rlock run %s rlock run --nested %s echo ran", nest->outer, nest->inner);
    if (nest->refusal != NULL) {
        expect_refusal(command, nest->refusal);
        return;
    }
    (void)contest_expect_line(command, "ran");
    contest_expect_exit(command, 0);
}

START_TEST(test_nested)
{
    const struct nest *nest = &nests[_i];
    check_nest(nest);
    /* Without the option, the refusal does not recommend it. */
    if (nest->refusal != NULL) {
        expect_refusal(contest_start("rlock run %s rlock run %s true", nest->outer, nest->inner),
                       nest->refusal);
    }
    contest_expect_nothing_left();
}
END_TEST

START_TEST(test_pool_skips_a_member_under_a_shared_lock)
{
    struct command *command =
        contest_start("rlock run -s p/a rlock run --nested --any a,b p printenv RLOCK_SLOT");
    (void)contest_expect_line(command, "b");
    contest_expect_exit(command, 0);
}
END_TEST

/* By default, `inspect` shows only the first ten holders. */
START_TEST(test_outer_lock_is_one_of_many)
{
    for (int i = 0; i < N_OTHER_READERS; i++) {
        (void)client_call(scene_client(), "lock", "{'key':'k','mode':'shared'}");
    }
    check_nest(&(struct nest){"-s k", "k", REFUSED("k", EXCLUSIVE, SHARED)});
}
END_TEST

/* The host's lease has the limit of another request than the outer one. */
START_TEST(test_limit_of_the_outer_lock_counts)
{
    contest_configure("[lease]\nlinger = 10s\n");
    struct client *client = scene_client();
    (void)client_call(client, "lock", "{'key':'k','limit':1}");
    (void)client_call(client, "unlock", "{'key':'k'}");
    check_nest(&(struct nest){"--limit 3 k", "k", REFUSED("k", EXCLUSIVE, LIMIT "3")});
}
END_TEST

Suite *test_rlock_nested_suite(void)
{
    Suite *suite = suite_create("rlock_nested");
    tcase_add_loop_test(contest_case(suite, "kinds"), test_nested, 0, COUNT(nests));
    TCase *tcase = contest_case(suite, "neighbours");
    tcase_add_test(tcase, test_pool_skips_a_member_under_a_shared_lock);
    tcase_add_test(tcase, test_outer_lock_is_one_of_many);
    tcase_add_test(tcase, test_limit_of_the_outer_lock_counts);
    return suite;
}
