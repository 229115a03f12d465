/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: idle MS METER...
 *
 * Waits for MS, and prints what each METER (lib/meters.h) has spent in a second of that time.
 */

#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/bench/lib/meters.h"

int main(int argc, char **argv)
{
    int ms = argc > 2 ? (int)strtol(argv[1], NULL, 10) : 0;
    if (ms <= 0) {
        errx(64, "usage: idle MS METER...");
    }
    struct meters meters = meters_open(argv + 2);
    meters_start(&meters);
    (void)poll(NULL, 0, ms);
    meters_stop(&meters);
    meters_print(&meters, ms / 1e3);
    putchar('\n');
    return 0;
}
