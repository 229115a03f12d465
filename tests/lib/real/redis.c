/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts a Redis server. It logs into a pipe, which is read until the server is ready, and then
 * closed: the server does not mind that its later lines are lost.
 */

#include "tests/lib/real/redis.h"

#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis_program.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { REDIS_ARGS_MAX = 96 };

struct redis_server {
    pid_t pid; /* 0: does not run */
    char socket_path[SCRATCH_PATH_CAP];
    const char *args[REDIS_ARGS_MAX + 1];
};

void (*redis_server_before_exec)(void);

static void redis_server_await_ready(int log_fd)
{
    FILE *log = fdopen(log_fd, "r");
    char line[512];
    bool is_ready = false;
    ck_assert_ptr_nonnull(log);
    while (!is_ready && fgets(line, sizeof(line), log) != NULL) {
        /* with a capital letter in some versions; then the server listens on all its sockets */
        is_ready = strcasestr(line, "ready to accept connections") != NULL;
    }
    fclose(log);
    ck_assert_msg(is_ready, "%s ended, its last line: %s", redis_program(), line);
}

static void redis_server_spawn(struct redis_server *server)
{
    int fds[2];
    ck_assert_int_eq(pipe2(fds, O_CLOEXEC), 0);
    server->pid = scratch_fork();
    if (server->pid == 0) {
        (void)dup2(fds[1], STDOUT_FILENO);
        (void)dup2(fds[1], STDERR_FILENO);
        if (redis_server_before_exec != NULL) {
            redis_server_before_exec();
        }
        execvp(server->args[0], (char **)server->args);
        perror(server->args[0]);
        _exit(127);
    }
    close(fds[1]);
    redis_server_await_ready(fds[0]);
}

/* With $RLOCK_TEST_RIGHTS the default user, which the daemon uses, has only these rights; the probe
 * has a user of its own. Returns how many arguments that needs. */
static size_t redis_server_add_users(const char **args, size_t room)
{
    static const char *const head[] = {"--user", "probe",  "on",      "nopass", "~*",    "&*",
                                       "+@all",  "--user", "default", "on",     "nopass"};
    static char rights[1024];
    const char *given = getenv("RLOCK_TEST_RIGHTS");
    size_t n_args = sizeof(head) / sizeof(head[0]);
    if (given == NULL || given[0] == '\0') {
        return 0;
    }
    snprintf(rights, sizeof(rights), "%s", given);
    memcpy(args, head, sizeof(head));
    for (char *right = strtok(rights, " \n"); right != NULL; right = strtok(NULL, " \n")) {
        ck_assert_uint_lt(n_args, room);
        args[n_args++] = right;
    }
    return n_args;
}

struct redis_server *redis_server_start(const char *arg, ...)
{
    struct redis_server *server = calloc(1, sizeof(*server));
    const char *const usual[] = {redis_program(), "--port", "0",     "--save",      "",
                                 "--appendonly",  "no",     "--dir", scratch_dir(), "--unixsocket"};
    size_t n_args = sizeof(usual) / sizeof(usual[0]);
    va_list args;
    ck_assert_ptr_nonnull(server);
    memcpy(server->args, usual, sizeof(usual));
    server->args[n_args++] = scratch_path(server->socket_path, "redis.sock");
    n_args += redis_server_add_users(server->args + n_args, REDIS_ARGS_MAX - n_args);
    va_start(args, arg);
    for (; arg != NULL; arg = va_arg(args, const char *)) {
        ck_assert_uint_lt(n_args + 2, REDIS_ARGS_MAX);
        if (strcmp(arg, "--cluster-enabled") == 0 && redis_program_protects_bus()) {
            server->args[n_args++] = REDIS_PROGRAM_BUS_OPTION;
            server->args[n_args++] = "no";
        }
        server->args[n_args++] = arg;
    }
    va_end(args);
    redis_server_spawn(server);
    return server;
}

void redis_server_kill(struct redis_server *server)
{
    int status;
    if (server->pid > 0) {
        ck_assert_int_eq(kill(server->pid, SIGKILL), 0);
        ck_assert_int_eq(waitpid(server->pid, &status, 0), server->pid);
        ck_assert_msg(!WIFSIGNALED(status) || WTERMSIG(status) == SIGKILL, "Redis has crashed");
        server->pid = 0;
    }
}

void redis_server_restart(struct redis_server *server)
{
    redis_server_kill(server);
    redis_server_spawn(server);
}

void redis_server_stop(struct redis_server *server)
{
    if (server != NULL) {
        redis_server_kill(server);
        free(server);
    }
}

void redis_server_mark_used(const struct redis_server *server)
{
    struct redisContext *probe = probe_open(server->socket_path);
    probe_do(probe, "SET rlockd:fence 1");
    probe_close(probe);
}

const char *redis_server_socket(const struct redis_server *server)
{
    return server->socket_path;
}

pid_t redis_server_pid(const struct redis_server *server)
{
    return server->pid;
}
