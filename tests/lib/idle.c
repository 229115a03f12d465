/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Keeps a list of the test's threads, and reads their states from /proc. If a pass through the list
 * finds all of them asleep, and none has been on a processor since the previous pass, all of them
 * were asleep when this pass began.
 *
 * A clock that follows the test's waits needs thousands of passes. So the files stay open,
 * which makes a pass three times as fast.
 */

#include "tests/lib/idle.h"

#include "tests/lib/await.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum {
    IDLE_TEXT_CAP = 16384,
    IDLE_LINE_CAP = 64,
    IDLE_THREADS_MAX = 4096,
    IDLE_OPEN_THREADS_MAX = 96, /* the files of further threads are opened for each read */
    IDLE_CLOCKS_MAX = 64,
    IDLE_FIRST_PAUSE_US = 50,
    IDLE_PAUSE_US_MAX = 2000,
};

enum idle_file { IDLE_SYSCALL, IDLE_SCHEDSTAT, IDLE_CHILDREN, IDLE_STAT, N_IDLE_FILES };

enum idle_finding {
    IDLE_ASLEEP,  /* since the previous pass */
    IDLE_HAS_RUN, /* and is asleep again */
    IDLE_BUSY,
    IDLE_GONE,
};

struct idle_thread {
    pid_t tid;
    int fds[N_IDLE_FILES];         /* -1: not open */
    char schedstat[IDLE_LINE_CAP]; /* changes each time that the thread runs */
};

static struct {
    pid_t own_tid;
    char last_busy[IDLE_LINE_CAP]; /* the last busy thread's `stat`, for a failure */
    struct idle_thread threads[IDLE_THREADS_MAX];
    int n_threads;
    struct clock_page *clocks[IDLE_CLOCKS_MAX];
    int n_clocks;
} idle;

void idle_watch(struct clock_page *clock)
{
    ck_assert_int_lt(idle.n_clocks, IDLE_CLOCKS_MAX);
    idle.clocks[idle.n_clocks++] = clock;
}

/* Returns the text of the file until the next call. It is empty if the thread has ended. */
static const char *idle_read(struct idle_thread *thread, enum idle_file file)
{
    static const char *const names[] = {[IDLE_SYSCALL] = "syscall",
                                        [IDLE_SCHEDSTAT] = "schedstat",
                                        [IDLE_CHILDREN] = "children",
                                        [IDLE_STAT] = "stat"};
    static char text[IDLE_TEXT_CAP];
    int *fd = &thread->fds[file];
    if (*fd < 0) {
        int tid = thread->tid;
        (void)snprintf(text, sizeof(text), "/proc/%d/task/%d/%s", tid, tid, names[file]);
        *fd = open(text, O_RDONLY | O_CLOEXEC);
        ck_assert_msg(*fd >= 0 || errno != EMFILE, "no descriptor is left for %s", text);
    }
    ssize_t len = *fd >= 0 ? pread(*fd, text, sizeof(text) - 1, 0) : 0;
    text[len > 0 ? len : 0] = '\0';
    if (*fd >= 0 && thread - idle.threads >= IDLE_OPEN_THREADS_MAX) {
        close(*fd);
        *fd = -1;
    }
    return text;
}

/* --- the list --------------------------------------------------------------------------------- */

static void idle_add(pid_t tid)
{
    for (int i = 0; i < idle.n_threads; i++) {
        if (idle.threads[i].tid == tid) {
            return;
        }
    }
    if (tid != 0) {
        ck_assert_int_lt(idle.n_threads, IDLE_THREADS_MAX);
        struct idle_thread *thread = &idle.threads[idle.n_threads++];
        *thread = (struct idle_thread){.tid = tid};
        memset(thread->fds, -1, sizeof(thread->fds));
    }
}

static void idle_add_siblings(pid_t tid)
{
    char path[64];
    (void)snprintf(path, sizeof(path), "/proc/%d/task", (int)tid);
    DIR *threads = opendir(path);
    if (threads == NULL) {
        return;
    }
    for (const struct dirent *entry; (entry = readdir(threads)) != NULL;) {
        idle_add((pid_t)strtol(entry->d_name, NULL, 10));
    }
    closedir(threads);
}

static void idle_add_children(struct idle_thread *thread)
{
    char *next = (char *)idle_read(thread, IDLE_CHILDREN);
    for (long child; (child = strtol(next, &next, 10)) > 0;) {
        idle_add((pid_t)child);
    }
}

/* Also frees the thread's entry in the clocks, because its id can be used again. */
static void idle_remove(struct idle_thread *thread)
{
    for (int i = 0; i < idle.n_clocks; i++) {
        for (int j = 0; j < idle.clocks[i]->n_waiters; j++) {
            pid_t tid = thread->tid;
            (void)atomic_compare_exchange_strong(&idle.clocks[i]->waiters[j].tid, &tid, 0);
        }
    }
    for (int file = 0; file < N_IDLE_FILES; file++) {
        if (thread->fds[file] >= 0) {
            close(thread->fds[file]);
        }
    }
    *thread = idle.threads[--idle.n_threads];
}

/* Adds the test's own threads, and those that use its clocks. A child process begins a new list. */
static void idle_add_roots(void)
{
    char link[64] = ""; /* in a pid namespace, gettid() can differ from the name in /proc */
    (void)!readlink("/proc/thread-self", link, sizeof(link) - 1);
    pid_t own_tid = (pid_t)strtol(basename(link), NULL, 10);
    if (idle.own_tid != own_tid) {
        ck_assert_msg(access("/proc/thread-self/schedstat", R_OK) == 0 &&
                          access("/proc/thread-self/children", R_OK) == 0,
                      "the tests need a kernel with CONFIG_SCHED_INFO and CONFIG_PROC_CHILDREN");
        idle.own_tid = own_tid;
        idle.n_threads = 0;
    }
    idle_add_siblings(own_tid);
    for (int i = 0; i < idle.n_clocks; i++) {
        for (int j = 0; j < idle.clocks[i]->n_waiters; j++) {
            idle_add(idle.clocks[i]->waiters[j].tid);
        }
    }
}

/* --- passes ----------------------------------------------------------------------------------- */

/* At fork, exec and exit, gcov waits for locks on its files, which other tests' processes hold. */
static bool idle_is_writing_coverage(const char *call)
{
#ifdef COVERAGE
    return strtol(call, NULL, 10) == SYS_fcntl;
#else
    (void)call;
    return false;
#endif
}

/*
 * Both files are needed. `stat` has the state S from shortly before a thread sleeps, and also while
 * it reaps a child or waits for a processor to do so. `syscall` shows a thread as blocked while
 * another processor is waking it, and the test is not allowed to read that file for every process.
 */
static enum idle_finding idle_examine(struct idle_thread *thread)
{
    const char *stat = idle_read(thread, IDLE_STAT);
    const char *name_end = strrchr(stat, ')');
    if (name_end == NULL) {
        return IDLE_GONE;
    }
    if (name_end[2] == 'R' || name_end[2] == 'D') {
        (void)snprintf(idle.last_busy, sizeof(idle.last_busy), "%.63s", stat);
        return IDLE_BUSY;
    }
    const char *call = idle_read(thread, IDLE_SYSCALL);
    if (strcmp(call, "running\n") == 0 || idle_is_writing_coverage(call)) {
        return IDLE_BUSY;
    }
    const char *schedstat = idle_read(thread, IDLE_SCHEDSTAT);
    if (schedstat[0] == '\0') {
        return IDLE_GONE; /* its parent has reaped it since the first read */
    }
    if (strcmp(schedstat, thread->schedstat) == 0) {
        return IDLE_ASLEEP;
    }
    (void)snprintf(thread->schedstat, sizeof(thread->schedstat), "%.63s", schedstat);
    idle_add_siblings(thread->tid);
    return IDLE_HAS_RUN;
}

/* Ends at the first busy thread. Never returns IDLE_GONE. */
static enum idle_finding idle_examine_all(void)
{
    enum idle_finding all = IDLE_ASLEEP;
    for (struct idle_thread *thread = idle.threads; thread < idle.threads + idle.n_threads;) {
        enum idle_finding one = thread->tid == idle.own_tid ? IDLE_ASLEEP : idle_examine(thread);
        if (one == IDLE_BUSY) {
            return IDLE_BUSY;
        }
        if (one != IDLE_ASLEEP) {
            all = IDLE_HAS_RUN;
        }
        if (one == IDLE_GONE) {
            idle_remove(thread);
        } else {
            idle_add_children(thread++);
        }
    }
    return all;
}

bool idle_is_reached(void)
{
    enum idle_finding finding = IDLE_HAS_RUN;
    for (int i = 0; i < 2 && finding == IDLE_HAS_RUN; i++) {
        idle_add_roots();
        finding = idle_examine_all();
    }
    return finding == IDLE_ASLEEP;
}

void idle_await(void)
{
    int64_t end_us = await_now_us() + (int64_t)AWAIT_MS_MAX * 1000;
    for (useconds_t pause_us = IDLE_FIRST_PAUSE_US; !idle_is_reached();) {
        ck_assert_msg(await_now_us() < end_us, "the processes never become idle; last busy: %s",
                      idle.last_busy);
        (void)usleep(pause_us);
        pause_us = pause_us < IDLE_PAUSE_US_MAX / 2 ? 2 * pause_us : IDLE_PAUSE_US_MAX;
    }
}

void idle_kill(pid_t pid, int signo)
{
    idle_await();
    ck_assert_int_eq(kill(pid, signo), 0);
}
