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

Suite *test_go_suite(void);

#ifdef __SANITIZE_THREAD__
#define GO_FLAGS "-race"
#else
#define GO_FLAGS ""
#endif

/* Compiled files are kept in the folder of the build, since a test may have no home. */
static const char go_script[] =
    "build=$(realpath \"${RLOCK_BUILD:-build}\") && cd proto/go && "
    "GOCACHE=$build/go go test " GO_FLAGS " -c -o \"$build/test_go\" . && "
    "exec \"$build/test_go\" -test.v -test.parallel 32"; /* the parallel tests mostly wait */

START_TEST(test_go)
{
    skip_unless_program("go");
    guest_run((const char *[]){"sh", "-c", go_script, NULL});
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
    TCase *tcase = scene_case(suite, "go", open_at_noon);
    tcase_add_test(tcase, test_go);
    return suite;
}
