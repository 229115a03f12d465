/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the runner's exit status and summary say what has happened, with the suites of
 * system/runner/runner_outcomes.c.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>

Suite *test_runner_suite(void);

/* Builds a runner in the directory $1, and runs the command $2 there. */
static const char runner_script[] =
    "unset JOBS CK_RUN_CASE CK_RUN_SUITE RLOCK_TEST_REQUIRE_PACKAGES; ulimit -c 0;"
    "outcomes=tests/system/runner/runner_outcomes.c; mkdir \"$1/gen\";"
    "sed -n 's|^[A-Z_]*OUTCOME(\\([a-z_]*\\),.*|SUITE(of_\\1/inner, \\1)|p' $outcomes"
    "    >\"$1/gen/suites.h\";"
    "gcc -D_GNU_SOURCE -I. -I\"$1\" -o \"$1/runner\" tests/runner.c tests/schedule.c $outcomes"
    "    tests/marks.c -Wl,--wrap=tcase_create,--wrap=_mark_point,--wrap=fopen"
    "    $(pkg-config --cflags --libs check);"
    "cd \"$1\"; eval \"$2\"";

#define WITH_PROGRAM(body)                                                                     \
    "echo 'int main(int n, char **v) {" body "}' | gcc -w -include stdlib.h -x c - -o program" \
    " -fsanitize=address,undefined -fno-sanitize-recover=all"                                  \
    " -no-pie -static-libasan -static-libubsan; ./runner careless"

static const struct {
    const char *command;
    int status;
    const char *summary;
} runs[] = {
    {"./runner steady", 0, "Skipped: 0, Repeated: 0\n100%: Checks: 2, Failures: 0, Errors: 0\n"},
    {"./runner steady failing", 1, "Repeated: 0\n75%: Checks: 4, Failures: 1, Errors: 0\n"},
    {"./runner steady crashing", 1, "Repeated: 0\n75%: Checks: 4, Failures: 0, Errors: 1\n"},
    {"./runner looping >output || grep \"^failed: .*outcomes.c:$(cat line): \" output", 0,
     "signal 6"},
    {"./runner steady slow", 0, "Repeated: 1\n100%: Checks: 4, Failures: 0, Errors: 0\n"},
    /* A folder includes its subfolders, but not of_slow_and_crashing. */
    {"./runner of_steady/inner of_slow", 0, "100%: Checks: 4, Failures: 0, Errors: 0\n"},
    /* Each test runs once, also if its suite is named twice or two test cases have one name. */
    {"./runner steady of_steady namesakes", 0, "100%: Checks: 4, Failures: 0, Errors: 0\n"},
    {"mkfifo fifo; ./runner meeting", 0, "Repeated: 0\n100%: Checks: 2, Failures: 0, Errors: 0\n"},
    /* A fourth job begins on a single core, because that core is idle. */
    {"taskset -c $(awk '/^Cpus_allowed_list/ { print $2 + 0 }' /proc/self/status)"
     "    ./runner north east south west",
     0, "Repeated: 0\n100%: Checks: 8, Failures: 0, Errors: 0\n"},
    {"./runner steady curious", 0, "100%: Checks: 4, Failures: 0, Errors: 0\n"},
    {"./runner half_failing", 1, "50%: Checks: 2, Failures: 1, Errors: 0\n"},
    {"CK_RUN_CASE=passes ./runner half_failing", 0, "100%: Checks: 1, Failures: 0, Errors: 0\n"},
    {"mkdir tests; printf '%s\\n' '# A comment.' '' 'half_failing fails_once' 'gone passes'"
     "    'namesakes passes' 'half_failing fails_once' >tests/longest_jobs.txt;"
     "JOBS=1 ./runner steady namesakes half_failing | awk '/ checks / { printf $1 FS $6 \",\" }'",
     0, "half_failing fails_once,namesakes passes,steady passes,half_failing passes,"},
    {"./runner hanging", 1, "Repeated: 1\n50%: Checks: 2, Failures: 0, Errors: 1\n"},
    {"./runner slow_and_crashing", 1, "Repeated: 0\n0%: Checks: 2, Failures: 0, Errors: 2\n"},
    {"./runner steady bare", 0, "deps.sh nodejs tmux\nSkipped: 2, Repeated: 0\n100%: Checks: 2,"},
    {"RLOCK_TEST_REQUIRE_PACKAGES=1 ./runner steady bare", 1, "failed: packages are missing"},
    {"RLOCK_TEST_REQUIRE_PACKAGES=1 ./runner unprivileged", 0, "need: root\nSkipped: 1,"},
    {WITH_PROGRAM("char *p = malloc(1); free(p); return *p;"), 1, "heap-use-after-free"},
    {WITH_PROGRAM("while (n++ < 9) malloc(n);"), 1, "detected memory leaks"},
    {WITH_PROGRAM("return n + 2147483647;"), 1, "failed: careless"},
    {WITH_PROGRAM("abort();"), 1, "failed: careless"},
    /* A developer's options for the daemon do not reach the programs that a test starts. */
    {"export RLOCKD_LOG_LEVEL=debug;" WITH_PROGRAM(
         "return getenv(\"RLOCKD_LOG_LEVEL\") ? n + 2147483647 : 0;"),
     0, "Failures: 0, Errors: 0\n"},
};

START_TEST(test_status_and_summary)
{
    struct command *command = command_start(
        (const char *[]){"sh", "-ec", runner_script, "sh", scratch_dir(), runs[_i].command, NULL});
    command_expect_end(command);
    ck_assert_ptr_nonnull(command->said);
    ck_assert_msg(strstr(command->said, runs[_i].summary) != NULL, "%s", command->said);
    ck_assert_int_eq(command_wait(command), runs[_i].status);
}
END_TEST

Suite *test_runner_suite(void)
{
    Suite *suite = suite_create("runner");
    TCase *tcase = tcase_create("runner");
    tcase_add_loop_test(tcase, test_status_and_summary, 0, sizeof(runs) / sizeof(runs[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
