/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs rlock in gVisor, the kernel of GKE Sandbox and of other sandboxes for containers. The daemon
 * and Redis run inside, too, as an `rlock sandbox`.
 */

#include "tests/lib/real/command.h"
#include "tests/lib/scratch.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <limits.h>
#include <stdlib.h>

Suite *test_rlock_gvisor_suite(void);

/* The script gets the path of rlock as $0. */
static struct command *gvisor_start(const char *script)
{
    char state[SCRATCH_PATH_CAP], rlock[PATH_MAX];
    ck_assert_ptr_nonnull(realpath(rlock_program(), rlock));
    return command_start((const char *[]){"runsc", "--root", scratch_path(state, "runsc"),
                                          "--network=none", "--ignore-cgroups", "do", "sh", "-c",
                                          script, rlock, NULL});
}

static const struct {
    const char *script, *output;
} gvisor_rows[] = {
    {"rlock run k sh -c 'exit 3'; echo status $?.", "status 3."},
    {"sh -c 'exec rlock run k sh -c \"kill $$; exec sleep 600\"'; echo status $?.", "status 143."},
    {"rlock run k sh -c 'rlock force-unlock k; exec sleep 600'; echo status $?.", "status 75."},
    {"rlock hold --stdin k </dev/null; echo status $?.", "status 0."},
};

START_TEST(test_rlock_works)
{
    skip_unless_program("runsc");
    skip_unless_root();
    skip_if_instrumented();
    if (command_wait(gvisor_start("true")) != 0) {
        skip_for_lack_of("a kernel on which gVisor runs");
    }
    setenv("SCRIPT", gvisor_rows[_i].script, 1);
    struct command *sandbox = gvisor_start("exec \"$0\" sandbox -- sh -c \"$SCRIPT\"");
    command_expect(sandbox, gvisor_rows[_i].output);
    ck_assert_int_eq(command_wait(sandbox), 0);
}
END_TEST

Suite *test_rlock_gvisor_suite(void)
{
    Suite *suite = suite_create("rlock_gvisor");
    TCase *tcase = tcase_create("gvisor");
    tcase_add_loop_test(tcase, test_rlock_works, 0, sizeof(gvisor_rows) / sizeof(gvisor_rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
