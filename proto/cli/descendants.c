/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds and signals all descendants of this process. /proc names the parent of each process; the
 * family tree follows from that.
 */

#include "proto/cli/descendants.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DESCENDANTS_AGAIN_MS = 5 }; /* between rounds of KILL, for newly started processes */

struct relative {
    pid_t pid, parent;
    bool is_ours;
};

/* Reads the beginning of a file in the process's folder of /proc; "" if the process has ended.
 * Returns the length. */
static size_t descendants_read(pid_t pid, const char *name, char *ret, size_t cap)
{
    char path[64];
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len = fd >= 0 ? read(fd, ret, cap - 1) : 0;
    if (fd >= 0) {
        close(fd);
    }
    ret[len > 0 ? len : 0] = '\0';
    return len > 0 ? (size_t)len : 0;
}

pid_t descendants_parent(pid_t pid)
{
    char text[512];
    int parent = 0;
    (void)descendants_read(pid, "stat", text, sizeof(text));
    const char *name_end = strrchr(text, ')'); /* a name may have anything in it */
    return name_end != NULL && sscanf(name_end + 1, " %*c %d", &parent) == 1 ? parent : 0;
}

bool descendants_is_named(pid_t pid, const char *name)
{
    char text[32];
    (void)descendants_read(pid, "comm", text, sizeof(text));
    text[strcspn(text, "\n")] = '\0';
    return strcmp(text, name) == 0;
}

static bool descendants_ignores(pid_t pid, int signo)
{
    static const char title[] = "\nSigIgn:";
    char text[4096];
    (void)descendants_read(pid, "status", text, sizeof(text));
    const char *line = strstr(text, title);
    if (line == NULL) {
        return false;
    }
    unsigned long long ignored = strtoull(line + strlen(title), NULL, 16);
    return (ignored >> (signo - 1) & 1) != 0;
}

/* All processes; the caller frees them. */
static size_t descendants_list(struct relative **ret)
{
    DIR *dir = opendir("/proc");
    const struct dirent *entry;
    size_t n = 0, cap = 0;
    *ret = NULL;
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (n == cap) {
            cap = 2 * cap + 256;
            struct relative *more = realloc(*ret, cap * sizeof(*more));
            if (more == NULL) {
                break;
            }
            *ret = more;
        }
        if (pid > 0) {
            (*ret)[n++] = (struct relative){.pid = pid, .parent = descendants_parent(pid)};
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return n;
}

static bool descendants_has_parent(const struct relative *all, size_t n, const struct relative *one)
{
    for (size_t i = 0; i < n; i++) {
        if (all[i].pid == one->parent) {
            return all[i].is_ours;
        }
    }
    return false;
}

/* All processes, with is_ours set for the descendants; the caller frees them. */
static size_t descendants_find(struct relative **ret)
{
    size_t n = descendants_list(ret), n_found = 1;
    struct relative *all = *ret;
    pid_t self = getpid();
    while (n_found > 0) { /* one generation in each pass */
        n_found = 0;
        for (size_t i = 0; i < n; i++) {
            if (!all[i].is_ours &&
                (all[i].parent == self || descendants_has_parent(all, n, &all[i]))) {
                all[i].is_ours = true;
                n_found++;
            }
        }
    }
    return n;
}

void descendants_kill(pid_t pid, int signo)
{
    (void)kill(pid, signo);
    if (signo == SIGTERM || signo == SIGHUP) {
        (void)kill(pid, SIGCONT);
    }
}

void descendants_signal(pid_t group, int signo)
{
    struct relative *all;
    size_t n = descendants_find(&all);
    if (group > 0) {
        descendants_kill(-group, signo);
    }
    for (size_t i = 0; i < n; i++) {
        if (all[i].is_ours && (group == 0 || getpgid(all[i].pid) != group)) {
            descendants_kill(all[i].pid, signo);
        }
    }
    free(all);
}

void descendants_signal_children(int signo)
{
    struct relative *all;
    size_t n = descendants_list(&all);
    pid_t self = getpid();
    for (size_t i = 0; i < n; i++) {
        if (all[i].parent == self) {
            descendants_kill(all[i].pid, signo);
        }
    }
    free(all);
}

void descendants_terminate_unaware(pid_t group, int signo)
{
    struct relative *all;
    size_t n = descendants_find(&all);
    for (size_t i = 0; i < n; i++) {
        if (!all[i].is_ours) {
            continue;
        }
        bool has_received = group == 0 || getpgid(all[i].pid) == group;
        if (!has_received || descendants_ignores(all[i].pid, signo)) {
            descendants_kill(all[i].pid, SIGTERM);
        }
    }
    free(all);
}

pid_t descendants_find_child(char ret_command[DESCENDANTS_COMMAND_CAP])
{
    struct relative *all;
    size_t n = descendants_list(&all), len;
    pid_t pid = 0, self = getpid();
    for (size_t i = 0; i < n && pid == 0; i++) {
        pid = all[i].parent == self ? all[i].pid : 0;
    }
    free(all);
    len = descendants_read(pid, "cmdline", ret_command, DESCENDANTS_COMMAND_CAP);
    for (size_t i = 0; i + 1 < len; i++) { /* a NUL behind each argument */
        ret_command[i] = ret_command[i] != '\0' ? ret_command[i] : ' ';
    }
    return pid;
}

/* Reaps descendants that have ended. False: none is left. */
static bool descendants_is_left(void)
{
    pid_t pid;
    while ((pid = waitpid(-1, NULL, WNOHANG)) > 0) {
    }
    return pid == 0;
}

void descendants_end_all(void)
{
    while (descendants_is_left()) {
        descendants_signal(0, SIGKILL);
        (void)poll(NULL, 0, DESCENDANTS_AGAIN_MS);
    }
}
