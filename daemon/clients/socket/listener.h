/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The listening socket: its path, its permissions and its lock file.
 *
 * The lock on PATH.lock decides which daemon owns the path. Only the owner removes a socket that an
 * earlier run has left, and at its end it removes only the socket that it made itself. The
 * permissions are set before anybody can connect.
 *
 * The service manager may pass a socket instead. Then path and permissions are the manager's, and
 * the socket stays when the daemon ends: clients wait in its backlog for the next run.
 */

#include "daemon/base/err.h"

#include <sys/types.h>
#include <uv.h>

struct listener;

struct listener_config {
    const char *path;
    mode_t mode;
    gid_t group; /* (gid_t)-1: the process's */
    int backlog;
    /* -1, or a listening socket of any kind; then the members above are ignored */
    int passed_fd;
    /* -1, or the socket and the lock that the daemon had before it was replaced */
    int own_fd, lock_fd;
};

#define LISTENER_ERROR_CAP 256

/* `on_connection` takes over the descriptor, which is non-blocking. 0, or -errno with a sentence in
 * ret_error. */
int listener_open(struct listener **ret, uv_loop_t *loop, const struct listener_config *config,
                  void (*on_connection)(void *ctx, int fd), void *ctx,
                  char ret_error[LISTENER_ERROR_CAP]) MUST_CHECK;

/* Makes the socket again if its path was deleted or replaced. 1 if it did so; 0 if there was no
 * need; or -errno with a sentence in ret_error, and it can be tried again. Connected clients are
 * not affected. */
int listener_restore(struct listener *listener, char ret_error[LISTENER_ERROR_CAP]) MUST_CHECK;

/* While paused, no connection is accepted; clients wait in the backlog. */
void listener_set_paused(struct listener *listener, bool is_held);
/* The descriptors for listener_config of the next run. */
void listener_get_fds(const struct listener *listener, int *ret_passed_fd, int *ret_own_fd,
                      int *ret_lock_fd);

/* The path at which clients connect. */
const char *listener_path(const struct listener *listener);

/* Stops listening, and removes the path of our own socket. Memory is freed when the loop has closed
 * the handles. */
void listener_close(struct listener *listener);
