/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/stress/soak/rig.h"

#include "tests/lib/scratch.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

/* The main process creates the directory, so that it still exists after the test has failed. */
static void rig_set_up_main(void)
{
    (void)scratch_dir();
}

static void rig_set_up_test(void)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* With Check's handler, a signal for one child would end the whole process group. */
    (void)signal(SIGTERM, SIG_DFL);
}

int rig_run(const TTest *test, double timeout_s)
{
    Suite *suite = suite_create("stress");
    TCase *tcase = tcase_create("stress");
    tcase_set_timeout(tcase, timeout_s);
    tcase_add_unchecked_fixture(tcase, rig_set_up_main, NULL);
    tcase_add_checked_fixture(tcase, rig_set_up_test, NULL);
    tcase_add_test(tcase, test);
    suite_add_tcase(suite, tcase);
    SRunner *runner = srunner_create(suite);
    srunner_run(runner, "stress", "stress", CK_NORMAL);
    int n_failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return n_failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

int rig_run_keeping_logs(const TTest *test)
{
    int status = rig_run(test, RIG_NO_TIMEOUT);
    char kept[SCRATCH_PATH_CAP];
    (void)snprintf(kept, sizeof(kept), "%s.failed", scratch_dir());
    if (status != EXIT_SUCCESS && rename(scratch_dir(), kept) == 0) {
        printf("the logs are in %s\n", kept);
    }
    return status;
}

pid_t rig_fork(const char *name, int number)
{
    (void)fflush(stdout);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        char path[SCRATCH_PATH_CAP];
        (void)snprintf(path, sizeof(path), "%s/%s.%d.log", scratch_dir(), name, number);
        int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
        (void)dup2(fd, STDOUT_FILENO);
        (void)dup2(fd, STDERR_FILENO);
    }
    return pid;
}
