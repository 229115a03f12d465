/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts the servers of a sandbox, waits until they are ready, and removes them at the end. Their
 * output goes to files in the folder, which is the working directory of all three processes.
 */

#include "proto/cli/sandbox/sandbox_supervisor.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/child.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/query/link.h"
#include "proto/cli/query/reply.h"
#include "proto/cli/sandbox/sandbox_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    SANDBOX_START_S = 30,   /* the limit for the start of each server */
    SANDBOX_AGAIN_MS = 1,   /* between two checks whether a server is ready */
    SANDBOX_REPLY_MS = 500, /* the limit for a reply in such a check */
    SANDBOX_LOG_TAIL = 800, /* how many bytes of a failed server's log are printed */
};

struct sandbox_server {
    const char *const *argv;
    const char *log_file, *pid_file;
    bool (*is_ready)(void);
};

/* --- in a server's process -------------------------------------------------------------------- */

/* Whether the variable is meant for an enclosing service or for another daemon. */
static bool sandbox_supervisor_is_foreign(const char *variable)
{
    static const char *const prefixes[] = {
        "JOURNAL_STREAM=",    "LISTEN_",   "NOTIFY_SOCKET=", "RLOCK_", "RLOCKD_",
        "RUNTIME_DIRECTORY=", "WATCHDOG_",
    };
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncmp(variable, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

static void sandbox_supervisor_filter_environment(void)
{
    /* Recent versions of Redis do not start if the user's locale is not installed. */
    (void)setenv("LC_ALL", "C", 1);
    char **kept = environ;
    for (char **variable = environ; *variable != NULL; variable++) {
        if (!sandbox_supervisor_is_foreign(*variable)) {
            *kept++ = *variable;
        }
    }
    *kept = NULL;
}

/* False: errno has the reason. */
static bool sandbox_supervisor_redirect(const struct sandbox_server *server)
{
    int in_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    int log_fd = open(server->log_file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    int pid_fd = open(server->pid_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    return in_fd >= 0 && log_fd >= 0 && pid_fd >= 0 && dprintf(pid_fd, "%d\n", (int)getpid()) > 0 &&
           dup2(in_fd, STDIN_FILENO) >= 0 && dup2(log_fd, STDOUT_FILENO) >= 0 &&
           dup2(log_fd, STDERR_FILENO) >= 0;
}

[[noreturn]] static void sandbox_supervisor_become(const struct sandbox_server *server,
                                                   pid_t parent)
{
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(128 + SIGKILL); /* the supervisor was killed before prctl() took effect */
    }
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    sandbox_supervisor_filter_environment();
    if (sandbox_supervisor_redirect(server)) {
        execv(server->argv[0], (char *const *)server->argv);
    }
    text_warn("cannot execute %s: %s", server->argv[0], strerror(errno));
    _exit(EX_OSERR);
}

/* --- starting a server ------------------------------------------------------------------------ */

static bool sandbox_supervisor_is_redis_ready(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SANDBOX_REDIS_SOCKET};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    bool is_listening = connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
    close(fd);
    return is_listening;
}

/* Asks for `redis_up`. A trial lock would appear in the history and the counters. */
static bool sandbox_supervisor_is_daemon_ready(void)
{
    json_t *stats;
    (void)link_call_once(SANDBOX_SOCKET, "stats", NULL, SANDBOX_REPLY_MS, &stats);
    bool is_up = reply_int(stats, "redis_up", 0) == 1;
    json_decref(stats);
    return is_up;
}

/* Prints the last lines of the log, which is about to be removed. */
static void sandbox_supervisor_print_log(const struct sandbox_server *server)
{
    char *line = NULL;
    size_t cap = 0;
    FILE *log = fopen(server->log_file, "re");
    if (log == NULL) {
        return;
    }
    bool is_cut = fseek(log, -SANDBOX_LOG_TAIL, SEEK_END) == 0; /* inside the first line */
    for (; getline(&line, &cap, log) > 0; is_cut = false) {
        line[strcspn(line, "\n")] = '\0';
        if (!is_cut) {
            text_warn("%s: %s", server->log_file, line);
        }
    }
    free(line);
    fclose(log);
}

static void sandbox_supervisor_report_failure(const struct sandbox_server *server,
                                              const struct child *process)
{
    static const char remedy[] = "correct what its log reports, or reinstall that program";
    if (process->has_ended) {
        text_warn("cannot start the sandbox: %s exited with status %d; %s", server->argv[0],
                  child_exit_status(process), remedy);
    } else {
        text_warn("cannot start the sandbox: %s was not ready after %ds; %s", server->argv[0],
                  SANDBOX_START_S, remedy);
    }
    sandbox_supervisor_print_log(server);
}

/* Waits up to `timeout_ms` (-1: without a limit) until rlock's end of the socket is closed. */
static bool sandbox_supervisor_await_end(int rlock_fd, int timeout_ms)
{
    struct pollfd rlock = {.fd = rlock_fd, .events = POLLIN};
    return poll(&rlock, 1, timeout_ms) > 0;
}

/* Returns true when the server is ready. False: it has failed, which is reported, or rlock has
 * ended meanwhile. */
static bool sandbox_supervisor_start(const struct sandbox_server *server, int rlock_fd)
{
    pid_t self = getpid();
    struct child process = {.pid = fork()};
    if (process.pid < 0) {
        text_warn("cannot start a process for %s: %s", server->argv[0], strerror(errno));
        return false;
    }
    if (process.pid == 0) {
        sandbox_supervisor_become(server, self);
    }
    int64_t end_ms = clock_now_ms() + SANDBOX_START_S * INT64_C(1000);
    while (!server->is_ready()) {
        if (sandbox_supervisor_await_end(rlock_fd, SANDBOX_AGAIN_MS)) {
            return false;
        }
        (void)child_look(&process);
        if (process.has_ended || clock_now_ms() >= end_ms) {
            sandbox_supervisor_report_failure(server, &process);
            return false;
        }
    }
    return true;
}

/* Redis comes first, or the daemon would pause before its second attempt to connect. */
static bool sandbox_supervisor_start_both(const struct sandbox_programs *programs, int rlock_fd)
{
    const char *const redis_argv[] = {
        programs->redis, "--port", "0", "--unixsocket", SANDBOX_REDIS_SOCKET, "--save", "", NULL,
    };
    const char *const daemon_argv[] = {programs->daemon, "-c", SANDBOX_CONFIG, NULL};
    const struct sandbox_server redis = {
        .argv = redis_argv,
        .log_file = "redis.log",
        .pid_file = "redis.pid",
        .is_ready = sandbox_supervisor_is_redis_ready,
    };
    const struct sandbox_server daemon = {
        .argv = daemon_argv,
        .log_file = "rlockd.log",
        .pid_file = "rlockd.pid",
        .is_ready = sandbox_supervisor_is_daemon_ready,
    };
    return sandbox_supervisor_start(&redis, rlock_fd) &&
           sandbox_supervisor_start(&daemon, rlock_fd);
}

int sandbox_supervisor_run(const char *folder, const struct sandbox_programs *programs,
                           int rlock_fd)
{
    int status = EX_UNAVAILABLE;
    (void)setsid();
    (void)prctl(PR_SET_NAME, "sandbox-servers");
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1); /* a server might be a script that starts the program */
    child_leave_descriptors();
    if (!sandbox_folder_create(folder, programs->rlock)) {
        return EX_CANTCREAT;
    }
    if (sandbox_supervisor_start_both(programs, rlock_fd)) {
        const char ready = 0;
        (void)signal(SIGCHLD, SIG_IGN); /* a server that the command kills leaves no zombie */
        (void)send(rlock_fd, &ready, sizeof(ready), MSG_NOSIGNAL);
        while (!sandbox_supervisor_await_end(rlock_fd, -1)) {
        }
        /* Otherwise waitpid() would report no children before the kernel has removed them. */
        (void)signal(SIGCHLD, SIG_DFL);
        status = EXIT_SUCCESS;
    }
    descendants_end_all(DESCENDANTS_ALL); /* the servers have nothing to save */
    sandbox_folder_remove(folder);
    return status;
}
