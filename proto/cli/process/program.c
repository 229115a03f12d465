/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/process/program.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PROGRAM_DEFAULT_PATH "/usr/local/bin:/bin:/usr/bin" /* of musl; it includes glibc's */

enum { PROGRAM_HEAD_CAP = 256 }; /* Linux reads this much of a script's first line */

/* Returns ENOENT for a script whose #! line names a missing file, and 0 otherwise. */
static int program_check_interpreter(const char *path)
{
    char head[PROGRAM_HEAD_CAP] = "";
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0; /* a binary need not be readable */
    }
    (void)!read(fd, head, sizeof(head) - 1);
    close(fd);
    if (strncmp(head, "#!", 2) != 0 || strchr(head, '\n') == NULL) {
        return 0;
    }
    char *interpreter = head + 2 + strspn(head + 2, " \t");
    interpreter[strcspn(interpreter, " \t\n")] = '\0';
    if (interpreter[0] != '\0' && access(interpreter, F_OK) != 0 && errno == ENOENT) {
        return ENOENT;
    }
    return 0;
}

static int program_check_file(const char *path)
{
    struct stat file;
    if (stat(path, &file) != 0) {
        return errno;
    }
    if (!S_ISREG(file.st_mode)) {
        return EACCES;
    }
    if (faccessat(AT_FDCWD, path, X_OK, AT_EACCESS) != 0 && errno == EACCES) {
        return EACCES;
    }
    return program_check_interpreter(path);
}

static int program_search(const char *name, const char *folders)
{
    int result = ENOENT;
    for (;;) {
        char path[PATH_MAX];
        int len = (int)strcspn(folders, ":"); /* 0 stands for the working directory */
        snprintf(path, sizeof(path), "%.*s%s%s", len, folders, len > 0 ? "/" : "", name);
        int error = program_check_file(path);
        if (error == 0) {
            return 0;
        }
        if (error == EACCES) {
            result = EACCES;
        }
        if (folders[len] == '\0') {
            return result;
        }
        folders += len + 1;
    }
}

int program_check(const char *name)
{
    const char *folders = getenv("PATH");
    /* Some systems have a program "cd". It succeeds, but cannot change its caller's directory. */
    if (name[0] == '\0' || strcmp(name, "cd") == 0) {
        return ENOENT;
    }
    if (strchr(name, '/') != NULL) {
        return program_check_file(name);
    }
    return program_search(name, folders != NULL ? folders : PROGRAM_DEFAULT_PATH);
}
