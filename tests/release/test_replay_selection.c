/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Tests which suites of a release .ci/run replays, in a small repository. */

#include "tests/lib/real/command.h"
#include "tests/lib/scratch.h"
#include "tests/lib/skip.h"

#include <check.h>

Suite *test_replay_selection_suite(void);

/* Makes a release in the directory $1, runs the command $2, and prints the selected suites. */
static const char selection_script[] =
    "select=$PWD/tests/release/released/select_suites.sh; cd \"$1\";"
    "unset $(git rev-parse --local-env-vars); export GIT_CONFIG_GLOBAL=/dev/null;"
    "commit() { git add -A; git -c user.name=test -c user.email=test@invalid commit -qm test; };"
    "mkdir -p tests/lib tests/libraries tests/system proto/examples; git init -q -b main;"
    "echo '#include \"proto/rlock.h\"' | tee tests/lib/news.h >tests/system/test_direct.c;"
    "echo '#include \"tests/lib/news.h\"' >tests/system/test_indirect.c;"
    "echo '#include \"tests/lib/job.h\"' >tests/system/test_jobs.c;"
    "echo 'opendir(\"proto/examples\");' >tests/system/test_examples.c;"
    "echo old | tee tests/libraries/test_go.c tests/system/test_run.c tests/lib/job.h"
    "    tests/lib/job.c proto/examples/lock.jsonl >proto/run.c;"
    "commit; git tag release; eval \"$2\";"
    "echo $(\"$select\" release go direct indirect run jobs examples)";

#define ALWAYS "go direct indirect"

static const struct {
    const char *change, *suites;
} selections[] = {
    {"echo new >proto/run.c", ALWAYS},
    {"echo new >>tests/system/test_run.c", ALWAYS " run"},
    {"echo new >tests/system/test_run.c; commit; echo new >proto/run.c; commit", ALWAYS " run"},
    {"mv tests/system/test_run.c tests; commit", ALWAYS " run"},
    {"rm tests/system/test_run.c", ALWAYS " run"},
    {"echo new | tee tests/lib/job.h >tests/lib/job.c", ALWAYS},
    {"echo new >proto/examples/lock.jsonl", ALWAYS},
    {"echo new >tests/lib/news.h", ALWAYS},
};

START_TEST(test_selection)
{
    skip_unless_program("git");
    struct command *command = command_start((const char *[]){
        "sh", "-ec", selection_script, "sh", scratch_dir(), selections[_i].change, NULL});
    ck_assert_str_eq(command_line(command), selections[_i].suites);
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

Suite *test_replay_selection_suite(void)
{
    Suite *suite = suite_create("replay_selection");
    TCase *tcase = tcase_create("selection");
    tcase_add_loop_test(tcase, test_selection, 0, sizeof(selections) / sizeof(selections[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
