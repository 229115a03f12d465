/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Turns any program into a stand-in for another one, whatever its arguments are. The process takes
 * the name in $RLOCK_TEST_NAME, closes its output to show that it is ready, and sleeps.
 * The library is loaded with LD_PRELOAD, and the program's main() never runs.
 */

#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

__attribute__((constructor)) static void stand_in_run(void)
{
    (void)prctl(PR_SET_NAME, getenv("RLOCK_TEST_NAME"));
    close(STDOUT_FILENO);
    sleep(600);
    _exit(0);
}
