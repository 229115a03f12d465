/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/socket_path.h"

#include "proto/rlock.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/un.h>
#include <unistd.h>

#define SOCKET_PATH_VARIABLE "RLOCK_SOCKET"
#define SOCKET_PATH_FOR_CONTAINERS "/run/rlockd/socket/rlockd.sock"

enum { SOCKET_PATH_CAP = sizeof(((struct sockaddr_un *)NULL)->sun_path) };

static bool socket_path_has_option;

/* Returns `path` itself if the absolute path would be too long for a socket. */
static const char *socket_path_make_absolute(const char *path, char ret[SOCKET_PATH_CAP])
{
    char directory[SOCKET_PATH_CAP];
    if (path[0] == '/' || getcwd(directory, sizeof(directory)) == NULL) {
        return path;
    }
    int len = snprintf(ret, SOCKET_PATH_CAP, "%s/%s", directory, path);
    return len < SOCKET_PATH_CAP ? ret : path;
}

bool socket_path_choose(const char *path, bool is_inherited)
{
    char absolute[SOCKET_PATH_CAP];
    if (is_inherited) {
        path = socket_path_make_absolute(path, absolute);
    }
    socket_path_has_option = true;
    return setenv(SOCKET_PATH_VARIABLE, path, 1) == 0;
}

void socket_path_find_default(void)
{
    if (socket_path_origin() == NULL && access(rlock_socket_path(), F_OK) != 0 &&
        access(SOCKET_PATH_FOR_CONTAINERS, F_OK) == 0) {
        (void)setenv(SOCKET_PATH_VARIABLE, SOCKET_PATH_FOR_CONTAINERS, 1);
    }
}

const char *socket_path_origin(void)
{
    if (socket_path_has_option) {
        return "--socket";
    }
    const char *path = secure_getenv(SOCKET_PATH_VARIABLE);
    return path != NULL && path[0] != '\0' ? SOCKET_PATH_VARIABLE : NULL;
}

bool socket_path_is_from_option(void)
{
    return socket_path_has_option;
}
