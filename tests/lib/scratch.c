/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes a directory for each test, and a process in its own process group that removes it. That
 * process reads a pipe that is never written to, so it wakes when the last holder of the write end
 * has ended:
 *
 *     test process ----(pipe, write end)----> cleaner: reads end of file, removes DIR
 *
 * A failed assertion ends a test without any teardown, so a simpler way would not do.
 */

#include "tests/lib/scratch.h"
#include "tests/lib/await.h"

#include <check.h>
#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    SCRATCH_TRIES = 50,
    SCRATCH_NOTES_MAX = 16,
    SCRATCH_VARIABLES_MAX = 8192,
    SCRATCH_VARIABLES_TEXT_CAP = 65536,
};

static char scratch_name[32];
static unsigned scratch_n_paths;

static int scratch_remove(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)st;
    (void)type;
    (void)ftw;
    return remove(path);
}

static void scratch_clean(int pipe_fd)
{
    char byte;
    while (read(pipe_fd, &byte, 1) > 0) {
    }
    /* A server that was just starting when the test ended may still make its socket there before it
     * ends. */
    for (int i = 0; i < SCRATCH_TRIES && !getenv("RLOCK_TEST_KEEP"); i++) {
        (void)nftw(scratch_name, scratch_remove, 8, FTW_DEPTH | FTW_PHYS);
        if (access(scratch_name, F_OK) != 0) {
            break;
        }
        (void)poll(NULL, 0, 20);
    }
    _exit(0);
}

/* Returns whether the thread is runnable (R) or waits for a page of memory (D). */
static bool scratch_is_running(const char *tid)
{
    char path[PATH_MAX], text[256] = "";
    snprintf(path, sizeof(path), "/proc/self/task/%s/status", tid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false; /* the thread has ended */
    }
    (void)!read(fd, text, sizeof(text) - 1);
    close(fd);
    return strstr(text, "\nState:\tR") != NULL || strstr(text, "\nState:\tD") != NULL;
}

/* Waits until each other thread has slept once, because a thread allocates memory while it starts.
 * The pauses are counted, because a test can stop its own clock. */
static void scratch_await_threads(void)
{
    /* In a pid namespace, gettid() can differ from the name in /proc. */
    char self[SCRATCH_PATH_CAP] = "";
    if (readlink("/proc/thread-self", self, sizeof(self) - 1) < 0) {
        return;
    }
    DIR *dir = opendir("/proc/self/task");
    ck_assert_ptr_nonnull(dir);
    for (struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        bool is_other = entry->d_name[0] != '.' && strcmp(entry->d_name, basename(self)) != 0;
        for (int ms = 0; is_other && scratch_is_running(entry->d_name); ms++) {
            ck_assert_msg(ms < AWAIT_MS_MAX, "cannot fork, because a thread never sleeps");
            (void)poll(NULL, 0, 1);
        }
    }
    closedir(dir);
}

const char *scratch_dir(void)
{
    int fds[2];
    pid_t pid;
    if (scratch_name[0]) {
        return scratch_name;
    }
    strcpy(scratch_name, "/tmp/rlockd-test.XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(scratch_name));
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    scratch_await_threads();
    pid = fork();
    if (pid == 0) {
        close(fds[1]);
        scratch_clean(fds[0]);
    }
    ck_assert_int_ge(pid, 0);
    /* The cleaner leaves the process group, which Check kills after the test. The parent does this,
     * because a short test may end before the cleaner has run for the first time. */
    ck_assert_int_eq(setpgid(pid, pid), 0);
    close(fds[0]); /* the other end stays open as long as this process lives */
    return scratch_name;
}

const char *scratch_path(char ret[SCRATCH_PATH_CAP], const char *name)
{
    int len = snprintf(ret, SCRATCH_PATH_CAP, "%s/%s.%u", scratch_dir(), name, scratch_n_paths++);
    ck_assert_int_lt(len, SCRATCH_PATH_CAP);
    return ret;
}

/* Finds the descriptors to which Check writes its notes, and returns their number. The parent calls
 * this function, because opendir() allocates memory. */
static int scratch_find_notes(int ret_fds[SCRATCH_NOTES_MAX])
{
    int n = 0;
    DIR *dir = opendir("/proc/self/fd");
    if (dir == NULL) {
        return 0;
    }
    for (struct dirent *entry; n < SCRATCH_NOTES_MAX && (entry = readdir(dir)) != NULL;) {
        char target[SCRATCH_PATH_CAP] = "";
        (void)!readlinkat(dirfd(dir), entry->d_name, target, sizeof(target) - 1);
        if (strstr(target, "/check_") != NULL) {
            ret_fds[n++] = atoi(entry->d_name);
        }
    }
    closedir(dir);
    return n;
}

/* Check writes each assertion to a file that children have open as well. If two processes write at
 * the same moment, the results of the whole suite are lost. So the notes of children go nowhere,
 * and only their exit status counts. */
static void scratch_leave_notes(const int *fds, int n)
{
    int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    for (int i = 0; i < n; i++) {
        (void)dup3(null_fd, fds[i], O_CLOEXEC);
    }
    close(null_fd);
}

pid_t scratch_fork(void)
{
    int note_fds[SCRATCH_NOTES_MAX];
    int n_notes = scratch_find_notes(note_fds);
    scratch_await_threads();
    pid_t parent = getpid();
    pid_t pid = fork();
    if (pid != 0) {
        ck_assert_int_gt(pid, 0);
        return pid;
    }
    scratch_leave_notes(note_fds, n_notes);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    /* 0: the parent is not visible from a pid namespace */
    if (getppid() != parent && getppid() != 0) {
        _exit(1); /* the parent had already ended */
    }
    return 0;
}

void scratch_setenv(const char *name, const char *value)
{
    static char *variables[SCRATCH_VARIABLES_MAX + 1];
    static char text[SCRATCH_VARIABLES_TEXT_CAP];
    static size_t text_len;
    char *variable = text + text_len;
    size_t n = 0;
    (void)unsetenv(name);
    while (environ != NULL && environ[n] != NULL) {
        n++;
    }
    text_len += (size_t)snprintf(variable, sizeof(text) - text_len, "%s=%s", name, value) + 1;
    if (n >= SCRATCH_VARIABLES_MAX || text_len > sizeof(text)) {
        dprintf(STDERR_FILENO, "the environment is too large to add %s\n", name);
        _exit(126);
    }
    for (size_t i = 0; i < n; i++) {
        variables[i] = environ[i];
    }
    variables[n] = variable;
    variables[n + 1] = NULL;
    environ = variables;
}
