/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The process, user and groups at the other end of a socket, as the kernel tells.
 *
 * The kernel records them at connect(), and they do not change.
 */

#include "daemon/base/err.h"

#include <sys/types.h>

struct creds {
    pid_t pid; /* 0: not visible from here */
    uid_t uid;
    gid_t gid;
};

/* 0 or -errno. */
int creds_read(int fd, struct creds *ret) MUST_CHECK;

/* The supplementary groups of the process; none if the kernel does not tell. The caller frees
 * them. */
size_t creds_read_groups(int fd, gid_t **ret);

/* Returns a descriptor that becomes readable when the process ends, which the caller closes; or
 * -errno, which is -ESRCH if the process has ended already. `fd` is -1 if there is no connection
 * any more; then the pid is used. */
int creds_open_death(int fd, const struct creds *creds) MUST_CHECK;
