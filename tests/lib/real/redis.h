/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A real Redis server (see redis_program.h) for one test, on a Unix socket in the test's directory.
 * It ends with the test. $RLOCK_TEST_RIGHTS, in the syntax of Redis's ACL, limits the rights of the
 * daemon.
 */

#include <sys/types.h>

/* Options of [redis] with which a daemon does not time out on a server that is merely slow. */
#define REDIS_PATIENT "timeout = 60s\nconnect_timeout = 60s\n"

struct redis_server;

/* If set, the child process of each server calls this function before it executes Redis. */
extern void (*redis_server_before_exec)(void);

/*
 * Starts a server and waits until it accepts connections. Arguments for it may follow, as on its
 * command line; NULL ends them: redis_server_start("--requirepass", "secret", NULL).
 */
struct redis_server *redis_server_start(const char *arg, ...);
void redis_server_stop(struct redis_server *server); /* SIGKILL; NULL is allowed */

/* Kills it with SIGKILL, and starts it again on the same socket, without any data. */
void redis_server_kill(struct redis_server *server);
void redis_server_restart(struct redis_server *server);

/* On an empty server with a TCP port, the first daemon waits three seconds for unknown daemons.
 * This creates the fencing counter, as earlier use would have, so that the daemon does not wait. */
void redis_server_mark_used(const struct redis_server *server);

const char *redis_server_socket(const struct redis_server *server);
pid_t redis_server_pid(const struct redis_server *server);
