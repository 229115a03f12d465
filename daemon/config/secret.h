/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads a password or a key from a file, if that file is safe.
 *
 * It must be a regular file of root or of the daemon's user, which others cannot read. A symlink to
 * it must not belong to another user.
 */

#include "daemon/base/err.h"

#include <sys/types.h>

/* The longest password. Redis accepts no longer argument from a client that has not logged in. */
enum { SECRET_MAX = 16384 };
#define SECRET_MAX_TEXT "16384"

#define SECRET_CREDENTIALS "/run/credentials/"
/* The remedy for a file that the daemon cannot read, or that others can read. */
#define SECRET_FOR_DAEMON "chown the file to the daemon's user, and chmod 600"

/* What secret_read() returns for a file without a password. */
extern const char secret_empty[];

/* Returns NULL and the text, which the caller frees with secret_free(); or a constant string that
 * says what the file must be, or why it cannot be opened. A byte order mark, the end of the last
 * line, and blank lines after it are not part of the password. */
const char *secret_read(const char *path, char **ret) MUST_CHECK;
/* The same for an open file, whatever its owner and mode are. */
const char *secret_read_fd(int fd, char **ret) MUST_CHECK;
/* Like secret_read(), for a default password, whose file no option names. A missing or empty file
 * gives secret_empty, whatever its mode is. */
const char *secret_read_default(const char *path, char **ret) MUST_CHECK;

/* Opens a file with another secret, after the same checks: NULL and a descriptor that the caller
 * closes. */
const char *secret_open(const char *path, int *ret_fd) MUST_CHECK;

/* Whether the daemon's group can read the file: clients that may use the socket are in it. Such a
 * file is accepted, so that working installations keep starting, but is worth a warning. */
bool secret_is_open_to_clients(const char *path);

/* Whether the file has content that others than root and the daemon's user can read. Its owner is
 * judged only if this process runs as the daemon's user. `socket_group` is the group that a client
 * needs to connect, or (gid_t)-1. */
bool secret_is_exposed(const char *path, bool is_daemon_user, gid_t socket_group);

/* The remedy for a file that the daemon reads itself, and that others can read too. */
const char *secret_find_remedy(void);

/* Whether the path is a credential of the service manager. Those exist only while the service runs,
 * and only for its user. */
bool secret_is_credential(const char *path);

/* Wipes and frees; accepts NULL. */
void secret_free(char *secret);
