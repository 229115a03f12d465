/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The temporary folder of a sandbox, which only its user can enter.
 *
 *     rlockd.sock  rlockd.log  rlockd.pid  rlockd.conf, and the files that the daemon creates
 *     redis.sock   redis.log   redis.pid
 *     bin/rlock    a link to this program, for the command's $PATH
 */

#include <sys/un.h>

#define SANDBOX_SOCKET "rlockd.sock"
#define SANDBOX_REDIS_SOCKET "redis.sock"
#define SANDBOX_CONFIG "rlockd.conf"
#define SANDBOX_BIN "bin"

/* The path of the folder leaves room for the socket's name in the address of a Unix socket. */
enum { SANDBOX_FOLDER_CAP = sizeof((struct sockaddr_un){0}.sun_path) - sizeof(SANDBOX_SOCKET) };

/* Chooses an absolute path with a random name, but creates nothing. False: after a message. */
bool sandbox_folder_choose(char ret[SANDBOX_FOLDER_CAP]);

/* Creates the folder with the configuration and the link to `rlock`, and makes it the working
 * directory. False: after a message, and nothing is left. */
bool sandbox_folder_create(const char *folder, const char *rlock);

/* Removes the folder, if it exists, with all that is in it. A failure is reported on stderr. */
void sandbox_folder_remove(const char *folder);
