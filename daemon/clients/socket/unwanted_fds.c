/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Refuses file descriptors that clients send, or closes them in a thread.
 *
 *      loop                                  threads
 *      unwanted_fds_close() --> waiting ---------> closing --> gone
 *
 * Each user has at most one thread at a time, so that nobody waits for descriptors of another user.
 * A thread ends when there is nothing left for it.
 */

#include "daemon/clients/socket/unwanted_fds.h"

#include "daemon/base/alloc.h"
#include "daemon/base/table.h"
#include "daemon/base/thread.h"

#include <errno.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#ifndef SO_PASSPIDFD
#define SO_PASSPIDFD 76 /* Linux 6.5 */
#endif
#ifndef SO_PASSRIGHTS
#define SO_PASSRIGHTS 83 /* Linux 6.16 */
#endif

enum { UNWANTED_FDS_THREADS_MAX = 16 };

struct leftover {
    int fd;
    uid_t uid;
    struct leftover *prev, *next;
};

/* Shared by the loop and the threads. */
static struct {
    pthread_mutex_t lock; /* never held while something is closed */
    struct leftover *waiting;
    struct leftover *closing; /* one for each thread that is busy */
    int n_threads;
} closing = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* --- the kernel ------------------------------------------------------------------------------- */

void unwanted_fds_refuse(int listening_fd)
{
    const int passes = 0;
    (void)setsockopt(listening_fd, SOL_SOCKET, SO_PASSRIGHTS, &passes, sizeof(passes));
}

static bool unwanted_fds_are_refused(int fd)
{
    int passes = 1;
    socklen_t len = sizeof(passes);
    return getsockopt(fd, SOL_SOCKET, SO_PASSRIGHTS, &passes, &len) == 0 && passes == 0;
}

/*
 * A service manager may have asked the kernel for ancillary data, and unwanted_fds_peek() would
 * take that for descriptors. A byte out of band may have descriptors as well, and reading past it
 * would close them; so it is put in line with the others.
 */
bool unwanted_fds_may_come(int fd)
{
    static const struct {
        int option, value;
    } wanted[] = {{SO_PASSCRED, 0}, {SO_PASSSEC, 0}, {SO_PASSPIDFD, 0}, {SO_OOBINLINE, 1}};
    if (unwanted_fds_are_refused(fd)) {
        return false;
    }
    for (size_t i = 0; i < sizeof(wanted) / sizeof(wanted[0]); i++) {
        (void)setsockopt(fd, SOL_SOCKET, wanted[i].option, &wanted[i].value, sizeof(int));
    }
    return true;
}

/* Given no room for descriptors, the kernel reports them and leaves them in the socket. */
ssize_t unwanted_fds_peek(int fd, void *bytes, size_t len)
{
    struct iovec iov = {.iov_base = bytes, .iov_len = len};
    struct msghdr message = {.msg_iov = &iov, .msg_iovlen = 1};
    ssize_t n = recvmsg(fd, &message, MSG_PEEK);
    if (n > 0 && (message.msg_flags & MSG_CTRUNC) != 0) {
        errno = EPERM;
        return -1;
    }
    return n;
}

/* Shuts the socket down first, so that no more input can come. */
static bool unwanted_fds_has_unread(int fd)
{
    int len;
    (void)shutdown(fd, SHUT_RDWR);
    return ioctl(fd, FIONREAD, &len) < 0 || len > 0;
}

/* --- threads; the lock is held ---------------------------------------------------------------- */

/* The next waiting socket whose user has no thread at work, or NULL. */
static struct leftover *unwanted_fds_next(void)
{
    struct leftover *leftover, *other;
    DL_FOREACH (closing.waiting, leftover) {
        LL_SEARCH_SCALAR(closing.closing, other, uid, leftover->uid);
        if (other == NULL) {
            return leftover;
        }
    }
    return NULL;
}

static void *unwanted_fds_run(void *ctx)
{
    struct leftover *leftover;
    (void)ctx;
    pthread_mutex_lock(&closing.lock);
    while ((leftover = unwanted_fds_next()) != NULL) {
        DL_DELETE(closing.waiting, leftover);
        LL_PREPEND(closing.closing, leftover);
        pthread_mutex_unlock(&closing.lock);
        close(leftover->fd);
        pthread_mutex_lock(&closing.lock);
        LL_DELETE(closing.closing, leftover);
        free(leftover);
    }
    closing.n_threads--;
    pthread_mutex_unlock(&closing.lock);
    return NULL;
}

/* --- calls from the loop ---------------------------------------------------------------------- */

/* If no thread can be started, the socket waits for the next one. */
void unwanted_fds_close(int fd, uid_t uid)
{
    if (unwanted_fds_are_refused(fd) || !unwanted_fds_has_unread(fd)) {
        close(fd);
        return;
    }
    struct leftover *leftover = alloc_zeroed(1, sizeof(*leftover));
    leftover->fd = fd;
    leftover->uid = uid;
    pthread_mutex_lock(&closing.lock);
    DL_APPEND(closing.waiting, leftover);
    if (closing.n_threads < UNWANTED_FDS_THREADS_MAX && unwanted_fds_next() != NULL &&
        thread_start(unwanted_fds_run, NULL) == 0) {
        closing.n_threads++;
    }
    pthread_mutex_unlock(&closing.lock);
}

int unwanted_fds_count(uid_t uid)
{
    const struct leftover *leftover;
    int n = 0;
    pthread_mutex_lock(&closing.lock);
    DL_FOREACH (closing.waiting, leftover) {
        n += leftover->uid == uid;
    }
    LL_FOREACH (closing.closing, leftover) {
        n += leftover->uid == uid;
    }
    pthread_mutex_unlock(&closing.lock);
    return n;
}
