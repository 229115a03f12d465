/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Provokes a race of a busy machine, in each of rlock's scans of /proc: the current child of the
 * script `await` ends before rlock examines it, and the next child starts too late for the list.
 * The library is loaded with LD_PRELOAD.
 */

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LATE_LOOK_PAUSE_MS = 4 }; /* well within the 10 ms of one `sleep` in `await` */

static bool has_seen_child_end; /* during this scan */

/* Returns the process's line in /proc from its name on: "(sleep) S PARENT ...". Empty: it ended. */
static const char *late_look_stat(long pid)
{
    static char line[256];
    snprintf(line, sizeof(line), "/proc/%ld/stat", pid);
    FILE *file = fopen(line, "re");
    if (file == NULL) {
        return "";
    }
    const char *name = fgets(line, sizeof(line), file) != NULL ? strchr(line, '(') : NULL;
    (void)fclose(file);
    return name != NULL ? name : "";
}

static bool late_look_is_child_of_await(pid_t pid)
{
    const char *name_end = strrchr(late_look_stat(pid), ')');
    if (name_end == NULL || syscall(SYS_getpgid, pid) != getpgrp()) {
        return false;
    }
    long parent = strtol(name_end + strlen(") S"), NULL, 10);
    return strstr(late_look_stat(parent), "(await)") != NULL;
}

pid_t getpgid(pid_t pid)
{
    if (!late_look_is_child_of_await(pid)) {
        return (pid_t)syscall(SYS_getpgid, pid);
    }
    while (!has_seen_child_end && late_look_is_child_of_await(pid)) {
        (void)poll(NULL, 0, 1);
    }
    has_seen_child_end = true;
    errno = ESRCH;
    return -1;
}

/* Gives the script time to start its next child, so that the next scan finds it waiting again. */
int closedir(DIR *dir)
{
    __typeof__(&closedir) next = (__typeof__(&closedir))dlsym(RTLD_NEXT, "closedir");
    has_seen_child_end = false;
    (void)poll(NULL, 0, LATE_LOOK_PAUSE_MS);
    return next(dir);
}
