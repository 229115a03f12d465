/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads command lines of processes in threads.
 *
 *      loop                                  threads
 *      cmdline_open() --> waiting ---------> reading --> known --> cmdline_text()
 *                                            |
 *                  or, after cmdline_close():  freed there
 *
 * One lock protects all of it, and is never held while a file is read. One thread always stays.
 * More are started when the threads there are have taken nothing for a while, and end when there is
 * nothing to do.
 */

#include "daemon/clients/peer/cmdline.h"

#include "daemon/base/alloc.h"
#include "daemon/base/clock.h"
#include "daemon/base/table.h"
#include "daemon/base/thread.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    CMDLINE_MAX = 200,       /* bytes that are shown */
    CMDLINE_END = 48,        /* of these, bytes from the end of a longer command line */
    CMDLINE_READ_MAX = 4096, /* bytes that are read */
    CMDLINE_THREADS_MAX = 8,
    CMDLINE_THREADS_OF_USER_MAX = 2,
    CMDLINE_PATIENCE_MS = 10, /* after this time, another thread is started */
};

enum cmdline_state { CMDLINE_WAITING = 1, CMDLINE_READING, CMDLINE_KNOWN, CMDLINE_LEFT };

struct cmdline {
    pid_t pid;
    uid_t uid;
    enum cmdline_state state;
    struct cmdline *prev, *next; /* in cmdlines.waiting */
    char text[CMDLINE_MAX + 1];
};

/* Shared by the loop and the threads. */
static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_more;
    struct cmdline *waiting;
    struct cmdline *reading[CMDLINE_THREADS_MAX]; /* NULL: none */
    int n_threads, n_idle;
    int64_t taken_at_ms; /* when a thread last took a process, or was started */
} cmdlines = {.lock = PTHREAD_MUTEX_INITIALIZER, .has_more = PTHREAD_COND_INITIALIZER};

/* --- files ------------------------------------------------------------------------------------ */

/* Whether a character of UTF-8 begins with that byte. */
static bool cmdline_is_start(char byte)
{
    return ((unsigned char)byte & 0xc0) != 0x80;
}

/* Cuts the middle out of a long command line: the program comes first, its task often last. */
static void cmdline_cut(const char *text, size_t len, char ret[CMDLINE_MAX + 1])
{
    static const char ellipsis[] = "…";
    size_t n_first = len, at_last = len;
    if (len > CMDLINE_MAX) {
        n_first = CMDLINE_MAX - CMDLINE_END - strlen(ellipsis);
        at_last = len - CMDLINE_END;
    }
    while (n_first > 0 && n_first < len && !cmdline_is_start(text[n_first])) {
        n_first--;
    }
    while (at_last < len && !cmdline_is_start(text[at_last])) {
        at_last++;
    }
    snprintf(ret, CMDLINE_MAX + 1, "%.*s%s%.*s", (int)n_first, text, n_first < len ? ellipsis : "",
             (int)(len - at_last), text + at_last);
}

static void cmdline_read_file(pid_t pid, const char *name, char ret[CMDLINE_MAX + 1])
{
    char path[32], text[CMDLINE_READ_MAX];
    ssize_t len = 0;
    snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        len = read(fd, text, sizeof(text));
        close(fd);
    }
    while (len > 0 && (text[len - 1] == '\0' || text[len - 1] == '\n')) {
        len--;
    }
    for (ssize_t i = 0; i < len; i++) {
        text[i] = text[i] != '\0' ? text[i] : ' ';
    }
    cmdline_cut(text, len > 0 ? (size_t)len : 0, ret);
}

char *cmdline_read_name(pid_t pid)
{
    char name[CMDLINE_MAX + 1];
    cmdline_read_file(pid, "comm", name);
    return alloc_copy(name, strlen(name));
}

/* --- threads; the lock is held ---------------------------------------------------------------- */

/* A free slot in cmdlines.reading; NULL if there is none, or the user has its share of them. */
static struct cmdline **cmdline_find_place(const struct cmdline *cmdline)
{
    struct cmdline **place = NULL;
    int n_own = 0;
    for (int i = 0; i < CMDLINE_THREADS_MAX; i++) {
        if (cmdlines.reading[i] == NULL) {
            place = &cmdlines.reading[i];
        } else {
            n_own += cmdlines.reading[i]->uid == cmdline->uid;
        }
    }
    return n_own < CMDLINE_THREADS_OF_USER_MAX ? place : NULL;
}

static void cmdline_read(struct cmdline *cmdline, struct cmdline **place)
{
    char text[CMDLINE_MAX + 1];
    DL_DELETE(cmdlines.waiting, cmdline);
    *place = cmdline;
    cmdline->state = CMDLINE_READING;
    cmdlines.taken_at_ms = clock_now_ms();
    pthread_mutex_unlock(&cmdlines.lock);
    cmdline_read_file(cmdline->pid, "cmdline", text);
    pthread_mutex_lock(&cmdlines.lock);
    *place = NULL;
    if (cmdline->state == CMDLINE_LEFT) {
        free(cmdline);
        return;
    }
    strcpy(cmdline->text, text);
    cmdline->state = CMDLINE_KNOWN;
}

/* False: nothing may be read now. */
static bool cmdline_read_next(void)
{
    struct cmdline *cmdline;
    DL_FOREACH (cmdlines.waiting, cmdline) {
        struct cmdline **place = cmdline_find_place(cmdline);
        if (place != NULL) {
            cmdline_read(cmdline, place);
            return true;
        }
    }
    return false;
}

static void *cmdline_run(void *ctx)
{
    (void)ctx;
    pthread_mutex_lock(&cmdlines.lock);
    bool is_wanted = true;
    while (is_wanted) {
        bool has_read = cmdline_read_next();
        is_wanted = has_read || cmdlines.n_idle == 0;
        if (!has_read && is_wanted) {
            cmdlines.n_idle++;
            pthread_cond_wait(&cmdlines.has_more, &cmdlines.lock);
            cmdlines.n_idle--;
        }
    }
    cmdlines.n_threads--;
    pthread_mutex_unlock(&cmdlines.lock);
    return NULL;
}

/* If no thread can be started, the command line stays unknown. */
static void cmdline_start_thread(void)
{
    if (thread_start(cmdline_run, NULL) == 0) {
        cmdlines.n_threads++;
    }
    cmdlines.taken_at_ms = clock_now_ms();
}

/* Wakes a thread for the processes that wait, or starts one. */
static void cmdline_call_thread(void)
{
    if (cmdlines.n_idle > 0) {
        pthread_cond_signal(&cmdlines.has_more);
    } else if (cmdlines.n_threads == 0 ||
               (cmdlines.n_threads < CMDLINE_THREADS_MAX &&
                clock_now_ms() - cmdlines.taken_at_ms >= CMDLINE_PATIENCE_MS)) {
        cmdline_start_thread();
    }
}

/* --- calls from the loop ---------------------------------------------------------------------- */

struct cmdline *cmdline_open(pid_t pid, uid_t uid)
{
    struct cmdline *cmdline = alloc_zeroed(1, sizeof(*cmdline));
    cmdline->pid = pid;
    cmdline->uid = uid;
    cmdline->state = CMDLINE_WAITING;
    pthread_mutex_lock(&cmdlines.lock);
    DL_APPEND(cmdlines.waiting, cmdline);
    cmdline_call_thread();
    pthread_mutex_unlock(&cmdlines.lock);
    return cmdline;
}

struct cmdline *cmdline_restore(const char *text, size_t len)
{
    struct cmdline *cmdline = alloc_zeroed(1, sizeof(*cmdline));
    memcpy(cmdline->text, text, len < CMDLINE_MAX ? len : CMDLINE_MAX);
    cmdline->state = CMDLINE_KNOWN;
    return cmdline;
}

const char *cmdline_text(struct cmdline *cmdline)
{
    pthread_mutex_lock(&cmdlines.lock);
    bool is_known = cmdline->state == CMDLINE_KNOWN;
    if (cmdline->state == CMDLINE_WAITING) {
        cmdline_call_thread();
    }
    pthread_mutex_unlock(&cmdlines.lock);
    return is_known ? cmdline->text : NULL;
}

void cmdline_close(struct cmdline *cmdline)
{
    if (cmdline == NULL) {
        return;
    }
    pthread_mutex_lock(&cmdlines.lock);
    bool is_read = cmdline->state == CMDLINE_READING;
    if (cmdline->state == CMDLINE_WAITING) {
        DL_DELETE(cmdlines.waiting, cmdline);
    }
    cmdline->state = CMDLINE_LEFT;
    pthread_mutex_unlock(&cmdlines.lock);
    if (!is_read) {
        free(cmdline);
    }
}
