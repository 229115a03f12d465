/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Tests which faults clang-tidy reports in .ci/run, with our .clang-tidy in a small repository. */

#include "tests/lib/real/command.h"
#include "tests/lib/scratch.h"
#include "tests/lib/skip.h"

#include <check.h>

Suite *test_tidy_suite(void);

/* The bodies of functions with the parameter `struct item *item`. */
#define CORRECT "free(item);"
#define USE_AFTER_FREE "free(item); item->id = 1;"
#define DOUBLE_FREE "free(item); free(item);"
#define NO_BRACES "if (item != NULL) free(item);"
#define FREE_TABLE(statements)                 \
    "struct item *each = NULL, *next = NULL; " \
    "HASH_ITER(hh, item, each, next) {" statements "}"

/* Makes a release in the directory $1, whose file old.c has the body $2. Then runs the command $3,
 * and prints the status of tidy.sh with the file and the check of each finding. */
static const char tidy_script[] =
    "tidy=$PWD/tests/lint/tidy.sh; cp .clang-tidy \"$1\"; cd \"$1\"; since='--since release';"
    "unset $(git rev-parse --local-env-vars); export GIT_CONFIG_GLOBAL=/dev/null;"
    "commit() { git add -A; git -c user.name=test -c user.email=test@invalid commit -qm test; };"
    "write() { printf '%s\\n' '#include <uthash.h>' 'struct item { int id; UT_hash_handle hh; };'"
    "    \"static inline void use(struct item *item) { $2 }\" >$1; };"
    "git init -q -b main; write old.c \"$2\"; commit; git tag release; eval \"$3\";"
    "status=0; \"$tidy\" $since *.[ch] >findings 2>&1 || status=$?;"
    "echo $status $(sed -nE 's/^([^:]*\\/)?([a-z.]+):.* error: .*\\[([^],]*).*/\\2 \\3/p' "
    "findings)";

#define MALLOC " clang-analyzer-unix.Malloc"

static const struct {
    const char *released, *change, *result;
} runs[] = {
    /* Each kind of change gets the analyzer. */
    {CORRECT, "write old.c '" USE_AFTER_FREE "'", "1 old.c" MALLOC},
    {CORRECT, "write old.c '" DOUBLE_FREE "'; commit", "1 old.c" MALLOC},
    {CORRECT, "write new.c '" USE_AFTER_FREE "'", "1 new.c" MALLOC},
    {CORRECT, "write new.h '" USE_AFTER_FREE "'; commit", "1 new.h" MALLOC},
    {USE_AFTER_FREE, "git mv old.c moved.c; commit", "1 moved.c" MALLOC},

    /* An unchanged file gets only the other checks. */
    {USE_AFTER_FREE, "write new.c '" CORRECT "'", "0"},
    {NO_BRACES, ":", "1 old.c readability-braces-around-statements"},

    /* Without the history, or without --since, every file gets the analyzer. */
    {USE_AFTER_FREE, "rm -rf .git", "1 old.c" MALLOC},
    {USE_AFTER_FREE, "git tag -d release >/dev/null", "1 old.c" MALLOC},
    {USE_AFTER_FREE, "since=", "1 old.c" MALLOC},

    /* The analyzer can follow uthash's macros. */
    {CORRECT, "write old.c '" FREE_TABLE("HASH_DEL(item, each); free(each);") "'", "0"},
    {CORRECT, "write old.c '" FREE_TABLE("free(each); HASH_DEL(item, each);") "'",
     "1 old.c" MALLOC},
};

START_TEST(test_findings)
{
    skip_unless_program("git");
    skip_unless_program("clang-tidy-22");
    struct command *command = command_start((const char *[]){
        "sh", "-ec", tidy_script, "sh", scratch_dir(), runs[_i].released, runs[_i].change, NULL});
    ck_assert_str_eq(command_line(command), runs[_i].result);
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

Suite *test_tidy_suite(void)
{
    Suite *suite = suite_create("tidy");
    TCase *tcase = tcase_create("findings");
    tcase_add_loop_test(tcase, test_findings, 0, sizeof(runs) / sizeof(runs[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
