/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The queue is a socket with one message for each text, so the two threads share no memory and no
 * mutex. To wait for the texts, the caller ends the queue. The thread then replies with its result
 * and exits, and a later text starts a new thread.
 */

#include "proto/cli/base/outlet.h"

#include "proto/cli/base/packet.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    OUTLET_FLUSH_MS_MAX = 1000,
    /* A terminal accepts no data while any writer is at work, including the outlet's own thread. */
    OUTLET_BUSY_MS_MAX = 20,
};

/* --- the thread ------------------------------------------------------------------------------- */

struct outlet_writer {
    int queue_fd, target_fd;
};

/* Returns 0 or an errno. */
static int outlet_write_all(int fd, const char *text, size_t len)
{
    while (len > 0) {
        ssize_t n = write(fd, text, len);
        if (n >= 0) {
            text += n;
            len -= (size_t)n;
        } else if (errno == EAGAIN) { /* another process has set O_NONBLOCK */
            (void)ppoll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, NULL, NULL);
        } else if (errno != EINTR) {
            return errno;
        }
    }
    return 0;
}

static void *outlet_run_writer(void *arg)
{
    const struct outlet_writer writer = *(struct outlet_writer *)arg;
    char text[OUTLET_TEXT_CAP];
    ssize_t len;
    int error = 0;
    free(arg);
    while ((len = packet_receive(writer.queue_fd, text, sizeof(text), 0)) > 0) {
        int result = outlet_write_all(writer.target_fd, text, (size_t)len);
        error = error != 0 ? error : result;
    }
    (void)send(writer.queue_fd, &error, sizeof(error), MSG_NOSIGNAL);
    close(writer.queue_fd);
    return NULL;
}

/* The thread blocks all signals, so that they remain pending for the caller's signalfd. */
static bool outlet_start_writer(int queue_fd, int target_fd, pthread_t *ret_thread)
{
    struct outlet_writer *writer = malloc(sizeof(*writer));
    sigset_t all, before;
    if (writer == NULL) {
        return false;
    }
    *writer = (struct outlet_writer){.queue_fd = queue_fd, .target_fd = target_fd};
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = pthread_create(ret_thread, NULL, outlet_run_writer, writer);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        free(writer);
        return false;
    }
    return true;
}

/* --- the queue -------------------------------------------------------------------------------- */

static void outlet_close_queue(struct outlet *outlet)
{
    if (outlet->owner != 0) {
        close(outlet->queue_fd);
    }
    outlet->owner = 0;
}

static bool outlet_open_queue(struct outlet *outlet)
{
    int fds[2];
    if (outlet->owner == getpid()) {
        pthread_detach(outlet->thread); /* it still writes the texts of an ended queue */
    }
    outlet_close_queue(outlet);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
        return false;
    }
    if (!outlet_start_writer(fds[1], outlet->target_fd, &outlet->thread)) {
        close(fds[0]);
        close(fds[1]);
        return false;
    }
    outlet->owner = getpid();
    outlet->queue_fd = fds[0];
    return true;
}

/* False: this process has no queue, or has ended it. */
static bool outlet_enqueue(const struct outlet *outlet, const char *text, size_t len)
{
    if (outlet->owner != getpid()) {
        return false;
    }
    return send(outlet->queue_fd, text, len, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0 || errno != EPIPE;
}

/* Also true if a write would fail at once. */
static bool outlet_accepts_data(const struct outlet *outlet)
{
    return poll(&(struct pollfd){.fd = outlet->target_fd, .events = POLLOUT}, 1, 0) == 1;
}

void outlet_write(struct outlet *outlet, const char *text, size_t len)
{
    if (outlet_enqueue(outlet, text, len)) {
        return;
    }
    if (outlet_open_queue(outlet)) {
        (void)outlet_enqueue(outlet, text, len);
        return;
    }
    /* A limit on processes or descriptors allows no thread. This write blocks only if the target
     * fills up at this very moment. */
    outlet->error =
        outlet_accepts_data(outlet) ? outlet_write_all(outlet->target_fd, text, len) : ENOBUFS;
}

int outlet_watch(struct outlet *outlet)
{
    if (outlet->owner != getpid()) {
        return -1;
    }
    (void)shutdown(outlet->queue_fd, SHUT_WR);
    return outlet->queue_fd;
}

int outlet_drain(struct outlet *outlet)
{
    int fd = outlet_watch(outlet), error = 0;
    if (fd >= 0 && packet_receive(fd, &error, sizeof(error), 0) == sizeof(error) && error != 0) {
        outlet->error = error;
    }
    if (fd >= 0) {
        pthread_join(outlet->thread, NULL); /* a later fork() must not meet a thread that exits */
    }
    outlet_close_queue(outlet);
    return outlet->error;
}

int outlet_flush(struct outlet *outlet, int64_t max_ms)
{
    static const struct timespec millisecond = {.tv_nsec = 1000000};
    struct pollfd written = {.fd = outlet_watch(outlet), .events = POLLIN};
    int busy_ms = 0;
    for (int ms = 0; written.fd >= 0 && poll(&written, 1, 0) != 1; ms++) {
        busy_ms = outlet_accepts_data(outlet) ? 0 : busy_ms + 1;
        if (ms >= max_ms || ms >= OUTLET_FLUSH_MS_MAX || busy_ms > OUTLET_BUSY_MS_MAX) {
            return EAGAIN;
        }
        (void)ppoll(&written, 1, &millisecond, NULL);
    }
    return outlet_drain(outlet);
}
