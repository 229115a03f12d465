/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes a race certain: a process gets each of the daemon's signals while it exits. The library is
 * loaded with LD_PRELOAD.
 */

#include <signal.h>
#include <stddef.h>
#include <unistd.h>

__attribute__((destructor)) static void send_late_signals(void)
{
    static const int signals[] = {SIGTERM, SIGINT, SIGHUP, SIGUSR2};
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        (void)kill(getpid(), signals[i]);
    }
}
