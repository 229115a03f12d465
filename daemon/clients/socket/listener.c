/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Opens the listening socket, guards its path, and accepts connections.
 *
 * The socket is made without uv_pipe_bind(), which silently cuts long paths, and at the end removes
 * the path even if it belongs to another daemon by then. Connections are accepted without libuv as
 * well. libuv accepts until no client waits, and if there is no descriptor or memory for one, it
 * tries again and again and does nothing else.
 */

#include "daemon/clients/socket/listener.h"

#include "daemon/base/alloc.h"
#include "daemon/base/log.h"
#include "daemon/clients/socket/unwanted_fds.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    /* In one turn of the loop. A client's user is unknown until it is accepted, so only a small
     * number keeps a flood of connections from making the turns long. */
    LISTENER_ACCEPTS_MAX = 16,
    LISTENER_PAUSE_MS = 100,
};

struct listener {
    uv_poll_t poll;
    uv_timer_t pause; /* after a failure; clients wait in the socket's backlog */
    int n_open;       /* handles; the memory is freed with the last one */
    struct log_limit log_limit;
    void (*on_connection)(void *ctx, int fd);
    void *ctx;
    struct listener_config config; /* its path is the one below */
    int fd;
    int lock_fd;
    dev_t dev; /* of the socket at the start */
    ino_t ino;
    char path[sizeof(((struct sockaddr_un *)0)->sun_path)];
};

static int listener_fail(char ret_error[LISTENER_ERROR_CAP], const char *path, const char *what)
{
    int r = -errno;
    snprintf(ret_error, LISTENER_ERROR_CAP, "%s: %s: %s", path, what, strerror(-r));
    return r;
}

/* Appends a remedy to the text of listener_fail(). */
static void listener_add_remedy(char error[LISTENER_ERROR_CAP], const char *remedy)
{
    size_t len = strlen(error);
    snprintf(error + len, LISTENER_ERROR_CAP - len, "; %s", remedy);
}

static bool listener_is_passed(const struct listener *listener)
{
    return listener->config.passed_fd >= 0;
}

/* --- the path --------------------------------------------------------------------------------- */

/* The descriptor of PATH.lock, locked for as long as it is open. */
static int listener_lock(const char *path, char ret_error[LISTENER_ERROR_CAP])
{
    char lock_path[sizeof(((struct listener *)0)->path) + sizeof(".lock")];
    snprintf(lock_path, sizeof(lock_path), "%s.lock", path);
    int fd = open(lock_path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        int r = listener_fail(ret_error, lock_path, "cannot open the lock file");
        listener_add_remedy(ret_error, "its directory must exist and be writable for the daemon");
        return r;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) == 0) {
        return fd;
    }
    int r = errno == EWOULDBLOCK
                ? (errno = EADDRINUSE, listener_fail(ret_error, path, "another rlockd is running"))
                : listener_fail(ret_error, lock_path, "cannot lock the file");
    if (r == -EADDRINUSE) {
        listener_add_remedy(ret_error, "stop that daemon, or set another [listen] socket");
    }
    close(fd);
    return r;
}

static void listener_unlock(struct listener *listener)
{
    if (listener->lock_fd >= 0) {
        close(listener->lock_fd);
    }
    listener->lock_fd = -1;
}

/* Whether another process listens there without the lock: a service manager, for its own daemon. */
static bool listener_is_taken(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return false;
    }
    memcpy(address.sun_path, path, strlen(path) + 1);
    bool is_taken = connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0 ||
                    errno == EAGAIN; /* the backlog is full */
    close(fd);
    return is_taken;
}

/* Removes the socket that an earlier run has left. Anything that is not a socket, or is in use,
 * stays. */
static int listener_clear_path(const char *path, char ret_error[LISTENER_ERROR_CAP])
{
    struct stat st;
    if (lstat(path, &st) < 0) {
        return errno == ENOENT ? 0 : listener_fail(ret_error, path, "cannot examine the path");
    }
    if (!S_ISSOCK(st.st_mode)) {
        errno = EEXIST;
        return listener_fail(ret_error, path, "exists and is not a socket");
    }
    if (listener_is_taken(path)) {
        errno = EADDRINUSE;
        return listener_fail(
            ret_error, path,
            "another process listens on this socket, possibly the service manager");
    }
    return unlink(path) == 0 ? 0 : listener_fail(ret_error, path, "cannot remove the old socket");
}

/* Whether the path still leads to our socket. */
static bool listener_is_reachable(const struct listener *listener)
{
    struct stat st;
    return lstat(listener->path, &st) == 0 && st.st_dev == listener->dev &&
           st.st_ino == listener->ino;
}

/* Remembers which socket the path leads to. */
static int listener_note(struct listener *listener, char ret_error[LISTENER_ERROR_CAP])
{
    struct stat st;
    if (lstat(listener->path, &st) < 0) {
        return listener_fail(ret_error, listener->path, "the socket was removed");
    }
    listener->dev = st.st_dev;
    listener->ino = st.st_ino;
    return 0;
}

/* Binds under a umask that gives the right mode from the first moment. Nobody can connect yet. */
static int listener_bind(int fd, struct listener *listener, char ret_error[LISTENER_ERROR_CAP])
{
    const struct listener_config *config = &listener->config;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, config->path, strlen(config->path) + 1);
    mode_t old_mask = umask(~config->mode & 0777);
    int r = bind(fd, (const struct sockaddr *)&address, sizeof(address));
    umask(old_mask);
    if (r < 0) {
        return listener_fail(ret_error, config->path, "cannot bind");
    }
    if (config->group != (gid_t)-1 && chown(config->path, (uid_t)-1, config->group) < 0) {
        return listener_fail(ret_error, config->path,
                             "cannot set the socket's group to [listen] group");
    }
    return listener_note(listener, ret_error);
}

/* --- connections ------------------------------------------------------------------------------ */

static void listener_on_poll(uv_poll_t *poll, int status, int events);

static void listener_on_pause(uv_timer_t *timer)
{
    struct listener *listener = timer->data;
    uv_poll_start(&listener->poll, UV_READABLE, listener_on_poll);
}

/* Pauses after a failure, such as a lack of descriptors: the socket would stay readable. */
static void listener_pause(struct listener *listener, int error)
{
    log_limited(&listener->log_limit, LOG_SELDOM_MS, LOG_LEVEL_WARNING,
                "cannot accept connections at the moment: %s; held locks are still renewed; raise "
                "LimitNOFILE of the service (--ulimit nofile of a container), or lower [limits] "
                "connections",
                strerror(error));
    uv_poll_stop(&listener->poll);
    uv_timer_start(&listener->pause, listener_on_pause, LISTENER_PAUSE_MS, /* repeat= */ 0);
}

/* Accepts one client. False if no other can be accepted now. */
static bool listener_accept(struct listener *listener)
{
    int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) {
        listener->on_connection(listener->ctx, fd);
        return true;
    }
    if (errno == ECONNABORTED || errno == EINTR) {
        return true; /* the client has gone again */
    }
    if (errno != EAGAIN) {
        listener_pause(listener, errno);
    }
    return false;
}

static void listener_on_poll(uv_poll_t *poll, int status, int events)
{
    struct listener *listener = poll->data;
    (void)events;
    if (status < 0) {
        listener_pause(listener, -status);
        return;
    }
    for (int n = 0; n < LISTENER_ACCEPTS_MAX && listener_accept(listener); n++) {
    }
}

/* --- opening and closing ---------------------------------------------------------------------- */

/* Makes a listening socket at the path. A descriptor or -errno. */
static int listener_make_socket(struct listener *listener, char ret_error[LISTENER_ERROR_CAP])
{
    const struct listener_config *config = &listener->config;
    int r = listener_clear_path(config->path, ret_error);
    if (r < 0) {
        return r;
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) {
        return listener_fail(ret_error, config->path, "cannot create a socket");
    }
    unwanted_fds_refuse(fd);
    r = listener_bind(fd, listener, ret_error);
    if (r == 0 && listen(fd, config->backlog) < 0) {
        r = listener_fail(ret_error, config->path, "cannot listen");
    }
    if (r < 0) {
        close(fd);
        return r;
    }
    return fd;
}

/* Takes the socket of the service manager, or of the program before this one. 0 or -errno. */
static int listener_use_passed(struct listener *listener, char ret_error[LISTENER_ERROR_CAP])
{
    struct sockaddr_un address = {0};
    socklen_t len = sizeof(address) - 1; /* a path that fills it all has no NUL at its end */
    int fd = listener_is_passed(listener) ? listener->config.passed_fd : listener->config.own_fd;
    if (getsockname(fd, (struct sockaddr *)&address, &len) < 0 ||
        fcntl(fd, F_SETFL, O_NONBLOCK) < 0) {
        return listener_fail(ret_error, "the inherited socket", "cannot be used");
    }
    unwanted_fds_refuse(fd);
    strcpy(listener->path, address.sun_family == AF_UNIX ? address.sun_path : "");
    /* without a path, waiting clients are served all the same; a reload reports it */
    (void)listener_note(listener, ret_error);
    return fd;
}

static void listener_on_closed(uv_handle_t *handle)
{
    struct listener *listener = handle->data;
    if (--listener->n_open == 0) {
        free(listener);
    }
}

/* Opens the socket, and has the loop watch it. */
static int listener_start(struct listener *listener, uv_loop_t *loop,
                          char ret_error[LISTENER_ERROR_CAP])
{
    bool is_there = listener_is_passed(listener) || listener->config.own_fd >= 0;
    listener->fd = is_there ? listener_use_passed(listener, ret_error)
                            : listener_make_socket(listener, ret_error);
    if (listener->fd < 0) {
        return listener->fd;
    }
    int r = uv_poll_init(loop, &listener->poll, listener->fd);
    if (r < 0) {
        errno = -r;
        r = listener_fail(ret_error, listener->path, "cannot listen");
        close(listener->fd);
        return r;
    }
    uv_timer_init(loop, &listener->pause);
    listener->n_open = 2;
    listener->poll.data = listener->pause.data = listener;
    uv_poll_start(&listener->poll, UV_READABLE, listener_on_poll);
    return 0;
}

int listener_open(struct listener **ret, uv_loop_t *loop, const struct listener_config *config,
                  void (*on_connection)(void *ctx, int fd), void *ctx,
                  char ret_error[LISTENER_ERROR_CAP])
{
    struct listener *listener = alloc_zeroed(1, sizeof(*listener));
    int r = 0;
    if (strlen(config->path) >= sizeof(listener->path)) {
        errno = ENAMETOOLONG;
        r = listener_fail(ret_error, config->path, "cannot be used as [listen] socket");
        goto no_lock;
    }
    strcpy(listener->path, config->path);
    listener->config = *config;
    listener->config.path = listener->path;
    listener->on_connection = on_connection;
    listener->ctx = ctx;
    listener->lock_fd = config->lock_fd;
    if (!listener_is_passed(listener) && listener->lock_fd < 0) {
        listener->lock_fd = r = listener_lock(config->path, ret_error);
    }
    if (r < 0) {
        goto no_lock;
    }
    r = listener_start(listener, loop, ret_error);
    if (r < 0) {
        goto no_socket;
    }
    *ret = listener;
    return 0;

no_socket:
    listener_unlock(listener);
no_lock:
    free(listener);
    return r;
}

int listener_restore(struct listener *listener, char ret_error[LISTENER_ERROR_CAP])
{
    if (listener_is_reachable(listener)) {
        return 0;
    }
    if (listener_is_passed(listener)) {
        errno = ENOENT;
        return listener_fail(
            ret_error, listener->path,
            "only the service manager can recreate this socket (systemctl restart rlockd.socket)");
    }
    /* The lock may be gone as well, and another daemon own the path by now. */
    listener_unlock(listener);
    listener->lock_fd = listener_lock(listener->path, ret_error);
    int fd = listener->lock_fd < 0 ? listener->lock_fd : listener_make_socket(listener, ret_error);
    if (fd < 0) {
        return fd;
    }
    while (listener_accept(listener)) { /* clients that connected before the path was gone */
    }
    /* The new socket gets the number of the old one, which the loop watches. */
    uv_timer_stop(&listener->pause);
    uv_poll_stop(&listener->poll);
    dup3(fd, listener->fd, O_CLOEXEC);
    close(fd);
    uv_poll_start(&listener->poll, UV_READABLE, listener_on_poll);
    return 1;
}

void listener_set_paused(struct listener *listener, bool is_held)
{
    uv_timer_stop(&listener->pause);
    if (is_held) {
        uv_poll_stop(&listener->poll);
    } else {
        uv_poll_start(&listener->poll, UV_READABLE, listener_on_poll);
    }
}

void listener_get_fds(const struct listener *listener, int *ret_passed_fd, int *ret_own_fd,
                      int *ret_lock_fd)
{
    bool is_passed = listener_is_passed(listener);
    *ret_passed_fd = is_passed ? listener->fd : -1;
    *ret_own_fd = is_passed ? -1 : listener->fd;
    *ret_lock_fd = listener->lock_fd;
}

const char *listener_path(const struct listener *listener)
{
    return listener->path;
}

void listener_close(struct listener *listener)
{
    if (!listener_is_passed(listener) && listener_is_reachable(listener)) {
        unlink(listener->path);
    }
    uv_close((uv_handle_t *)&listener->poll, listener_on_closed);
    uv_close((uv_handle_t *)&listener->pause, listener_on_closed);
    if (listener_is_passed(listener)) {
        close(listener->fd);
    } else {
        /* clients that were not accepted may have sent something */
        unwanted_fds_close(listener->fd, geteuid());
    }
    listener_unlock(listener);
}
