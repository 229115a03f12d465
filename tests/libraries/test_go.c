/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of the Go module, if go is installed. With a thread sanitizer, the program of
 * tests has Go's race detector.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"
#include "tests/parts.h"

Suite *test_go_suite(void);

#ifdef __SANITIZE_THREAD__
#define GO_FLAGS "-race"
#else
#define GO_FLAGS ""
#endif

enum { GO_PARTS = 3 };

/* Compiled files are kept in the folder of the build, since a test may have no home. The argument
 * is the path for the program of tests. */
static const char go_script[] =
    "build=$(realpath \"${RLOCK_BUILD:-build}\") && cd proto/go && "
    "GOCACHE=$build/go go test " GO_FLAGS " -c -o \"$1\" . && "
    "part=$" PARTS_VARIABLE " && "
    "names=$(\"$1\" -test.list . | sed -n \"${part%/*}~${part#*/}p\") && "
    "test -n \"$names\" && "
    "exec \"$1\" -test.run \"^($(echo $names | tr ' ' '|'))\\$\" -test.v "
    "-test.parallel 32"; /* the parallel tests mostly wait */

START_TEST(test_go)
{
    char program[SCRATCH_PATH_CAP];
    skip_unless_program("go");
    (void)parts_begin(_i);
    guest_run(
        (const char *[]){"sh", "-c", go_script, "sh", scratch_path(program, "test_go"), NULL});
}
END_TEST

static void open_at_noon(void)
{
    job_set_noon();
    scene_open_default();
}

Suite *test_go_suite(void)
{
    Suite *suite = suite_create("go");
    for (int number = 1; number <= GO_PARTS; number++) {
        TCase *tcase = parts_add_one(suite, test_go, 0, "go", number, GO_PARTS);
        tcase_add_checked_fixture(tcase, open_at_noon, scene_close);
    }
    return suite;
}
