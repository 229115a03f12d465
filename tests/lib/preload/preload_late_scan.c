/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Provokes a race of a busy machine in each of rlock's scans of /proc: a `sleep` in rlock's process
 * group ends before rlock examines it, and the next one starts too late for the directory listing.
 * The library is loaded with LD_PRELOAD.
 */

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LATE_SCAN_PAUSE_MS = 4 }; /* well within the 10 ms of one `sleep` in the tests */

static bool has_seen_sleep_end; /* a `sleep` has ended during the current scan */

static bool late_scan_is_sleep_of_own_group(pid_t pid)
{
    char path[64], name[32];
    snprintf(path, sizeof(path), "/proc/%d/comm", (int)pid);
    FILE *file = syscall(SYS_getpgid, pid) == getpgrp() ? fopen(path, "re") : NULL;
    if (file == NULL) {
        return false;
    }
    bool is_sleep = fgets(name, sizeof(name), file) != NULL && strcmp(name, "sleep\n") == 0;
    (void)fclose(file);
    return is_sleep;
}

pid_t getpgid(pid_t pid)
{
    if (!late_scan_is_sleep_of_own_group(pid)) {
        return (pid_t)syscall(SYS_getpgid, pid);
    }
    while (!has_seen_sleep_end && late_scan_is_sleep_of_own_group(pid)) {
        (void)poll(NULL, 0, 1);
    }
    has_seen_sleep_end = true;
    errno = ESRCH;
    return -1;
}

/* Gives the parent time to start its next `sleep`, so that the next scan finds it waiting. */
int closedir(DIR *dir)
{
    __typeof__(&closedir) next = (__typeof__(&closedir))dlsym(RTLD_NEXT, "closedir");
    if (has_seen_sleep_end) {
        has_seen_sleep_end = false;
        (void)poll(NULL, 0, LATE_SCAN_PAUSE_MS);
    }
    return next(dir);
}
