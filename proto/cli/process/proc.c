/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/process/proc.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PROC_PATH_CAP = 64 };
enum { PROC_FORKED_FLAG = 0x40 }; /* the kernel's PF_FORKNOEXEC */

bool proc_is_usable(void)
{
    char self[PROC_PATH_CAP] = "";
    return readlink("/proc/self", self, sizeof(self) - 1) > 0 && strtol(self, NULL, 10) == getpid();
}

size_t proc_read(pid_t pid, const char *name, char *ret, size_t cap)
{
    char path[PROC_PATH_CAP];
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t len = fd >= 0 ? read(fd, ret, cap - 1) : 0;
    if (fd >= 0) {
        close(fd);
    }
    ret[len > 0 ? len : 0] = '\0';
    return len > 0 ? (size_t)len : 0;
}

struct proc_stat {
    int parent;
    unsigned flags;
};

static struct proc_stat proc_read_stat(pid_t pid)
{
    char text[512];
    struct proc_stat stat = {0};
    (void)proc_read(pid, "stat", text, sizeof(text));
    const char *name_end = strrchr(text, ')'); /* a name may have anything in it */
    if (name_end != NULL) {
        (void)sscanf(name_end + 1, " %*c %d %*d %*d %*d %*d %u", &stat.parent, &stat.flags);
    }
    return stat;
}

pid_t proc_parent(pid_t pid)
{
    return proc_read_stat(pid).parent;
}

bool proc_is_forked(pid_t pid)
{
    return (proc_read_stat(pid).flags & PROC_FORKED_FLAG) != 0;
}

size_t proc_own_children(pid_t *ret, size_t cap)
{
    FILE *file = fopen("/proc/thread-self/children", "re");
    if (file == NULL) {
        return 0;
    }
    size_t n = 0;
    while (n < cap && fscanf(file, "%d", &ret[n]) == 1) {
        n++;
    }
    (void)fclose(file);
    return n;
}

const char *proc_name(pid_t pid, char ret[PROC_NAME_CAP])
{
    (void)proc_read(pid, "comm", ret, PROC_NAME_CAP);
    ret[strcspn(ret, "\n")] = '\0';
    return ret;
}

size_t proc_arguments(pid_t pid, char *ret, size_t cap)
{
    size_t len = proc_read(pid, "cmdline", ret, cap);
    /* A program that sets its own title pads it with blanks or NULs. */
    while (len > 0 && (ret[len - 1] == '\0' || ret[len - 1] == ' ')) {
        ret[--len] = '\0';
    }
    return len;
}

const char *proc_command(pid_t pid, char *ret, size_t cap)
{
    size_t len = proc_arguments(pid, ret, cap);
    for (size_t i = 0; i < len; i++) {
        if (ret[i] == '\0') {
            ret[i] = ' ';
        }
    }
    return ret;
}

/* `title` begins the line of /proc/PID/status that has a set of signals. */
static bool proc_has_signal(pid_t pid, const char *title, int signo)
{
    char text[4096];
    (void)proc_read(pid, "status", text, sizeof(text));
    const char *line = strstr(text, title);
    if (line == NULL) {
        return false;
    }
    unsigned long long signals = strtoull(line + strlen(title), NULL, 16);
    return (signals >> (signo - 1) & 1) != 0;
}

bool proc_ignores(pid_t pid, int signo)
{
    return proc_has_signal(pid, "\nSigIgn:", signo);
}

bool proc_catches(pid_t pid, int signo)
{
    return proc_has_signal(pid, "\nSigCgt:", signo);
}

/* --- pipes ------------------------------------------------------------------------------------ */

struct pipe_end {
    char name[PROC_PATH_CAP]; /* "pipe:[INODE]" */
    bool is_writable;
};

/* False: the descriptor is not a pipe. It only examines the link, because the file itself can be on
 * a disk that hangs. */
static bool proc_find_pipe_end(pid_t pid, int fd, struct pipe_end *ret)
{
    static const char prefix[] = "pipe:";
    char path[PROC_PATH_CAP];
    struct stat link;
    *ret = (struct pipe_end){0};
    snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)pid, fd);
    if (readlink(path, ret->name, sizeof(ret->name) - 1) < 0 || lstat(path, &link) != 0) {
        return false;
    }
    ret->is_writable = (link.st_mode & S_IWUSR) != 0;
    return strncmp(ret->name, prefix, strlen(prefix)) == 0;
}

/* The caller closes the result. NULL: the descriptors cannot be listed. */
static DIR *proc_open_descriptors(pid_t pid)
{
    char path[PROC_PATH_CAP];
    snprintf(path, sizeof(path), "/proc/%d/fd", (int)pid);
    return opendir(path);
}

/* Finds the next pipe among the descriptors of the process. False: there is none. */
static bool proc_next_pipe_end(DIR *descriptors, pid_t pid, struct pipe_end *ret)
{
    const struct dirent *entry;
    while ((entry = readdir(descriptors)) != NULL) {
        if (entry->d_name[0] != '.' &&
            proc_find_pipe_end(pid, (int)strtol(entry->d_name, NULL, 10), ret)) {
            return true;
        }
    }
    return false;
}

static bool proc_has_opposite(pid_t pid, const struct pipe_end *end)
{
    DIR *descriptors = proc_open_descriptors(pid);
    if (descriptors == NULL) {
        return false;
    }
    struct pipe_end other;
    bool is_found = false;
    while (!is_found && proc_next_pipe_end(descriptors, pid, &other)) {
        is_found = strcmp(other.name, end->name) == 0 && other.is_writable != end->is_writable;
    }
    closedir(descriptors);
    return is_found;
}

bool proc_has_other_end(pid_t pid, pid_t owner, int fd)
{
    struct pipe_end end;
    return proc_find_pipe_end(owner, fd, &end) && proc_has_opposite(pid, &end);
}

bool proc_writes_to(pid_t writer, pid_t reader)
{
    DIR *descriptors = proc_open_descriptors(writer);
    if (descriptors == NULL) {
        return false;
    }
    struct pipe_end end;
    bool is_found = false;
    while (!is_found && proc_next_pipe_end(descriptors, writer, &end)) {
        is_found = end.is_writable && proc_has_opposite(reader, &end);
    }
    closedir(descriptors);
    return is_found;
}

void proc_hide(const char *name)
{
    size_t size = strlen(name) + 1;
    char *begin = program_invocation_name, *end = environ[0];
    (void)prctl(PR_SET_NAME, name);
    if (end > begin && (size_t)(end - begin) > size) { /* the arguments lie there */
        memset(begin, 0, (size_t)(end - begin));
        memcpy(begin, name, size);
    }
}
