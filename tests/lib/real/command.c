/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts programs and reads what they write. Output is read only while a test expects some; a pipe
 * has room for all that these programs write.
 */

#include "tests/lib/real/command.h"

#include "tests/lib/fixtures/scene.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pty.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/ttydefaults.h>
#include <sys/wait.h>
#include <unistd.h>

enum { COMMAND_ARGS_MAX = 32 };

#define COMMAND_COLLECT(argv, first)                                   \
    const char *argv[COMMAND_ARGS_MAX + 2] = {rlock_program(), first}; \
    do {                                                               \
        va_list args;                                                  \
        size_t n = 1;                                                  \
        va_start(args, first);                                         \
        while (argv[n] != NULL) {                                      \
            ck_assert_uint_lt(++n, COMMAND_ARGS_MAX);                  \
            argv[n] = va_arg(args, const char *);                      \
        }                                                              \
        va_end(args);                                                  \
    } while (0)

const char *rlock_program(void)
{
    static char built[256];
    const char *build = getenv("RLOCK_BUILD");
    snprintf(built, sizeof(built), "%s/rlock", build && build[0] ? build : "build");
    return built;
}

/* --- starting --------------------------------------------------------------------------------- */

/* Removes the directories that this user cannot search from $PATH, such as root's after su(1).
 * With one of them, a missing program has the status 126 instead of 127. */
static void command_prune_path(void)
{
    const char *path = getenv("PATH");
    if (path == NULL) {
        return;
    }
    char *rest = strdupa(path), *kept = strdupa(path), *end = kept;
    for (const char *directory; (directory = strsep(&rest, ":")) != NULL;) {
        if (access(directory, X_OK) == 0 || errno != EACCES) {
            end = stpcpy(stpcpy(end, end > kept ? ":" : ""), directory);
        }
    }
    scratch_setenv("PATH", kept);
}

static _Noreturn void command_exec(const char *const *argv)
{
    sigset_t none;
    /* The runner ignores some signals, and more under nohup(1) or in the background of a script.
     * Shells and rlock would pass that on. */
    for (int signo = 1; signo < SIGRTMIN; signo++) {
        (void)signal(signo, SIG_DFL);
    }
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    (void)close_range(STDERR_FILENO + 1, ~0U, 0); /* descriptors that libraries have left open */
    command_prune_path();
    execvp(argv[0], (char *const *)argv);
    _exit(125);
}

/* rlock and shells behave differently if they have a controlling terminal, such as the runner's. */
static void command_leave_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)ioctl(fd, TIOCNOTTY);
        close(fd);
    }
}

struct command *command_start(const char *const *argv)
{
    return command_start_with_stderr(argv, -1);
}

struct command *command_start_with_stderr(const char *const *argv, int err_fd)
{
    struct command *command = calloc(1, sizeof(*command));
    int in[2], out[2];
    ck_assert_ptr_nonnull(command);
    command->silence_ms_max = AWAIT_MS_MAX;
    ck_assert_int_eq(pipe2(in, O_CLOEXEC), 0);
    ck_assert_int_eq(pipe2(out, O_CLOEXEC), 0);
    command->pid = scratch_fork();
    if (command->pid == 0) {
        (void)dup2(in[0], STDIN_FILENO);
        (void)dup2(out[1], STDOUT_FILENO);
        (void)dup2(err_fd >= 0 ? err_fd : out[1], STDERR_FILENO);
        command_leave_terminal();
        command_exec(argv);
    }
    close(in[0]);
    close(out[1]);
    command->in_fd = in[1];
    command->out_fd = out[0];
    return command;
}

struct command *command_start_on_terminal(const char *const *argv)
{
    struct command *command = calloc(1, sizeof(*command));
    struct winsize size = {.ws_row = 24, .ws_col = 80};
    ck_assert_ptr_nonnull(command);
    command->silence_ms_max = AWAIT_MS_MAX;
    command->pid = forkpty(&command->out_fd, NULL, NULL, &size);
    if (command->pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGHUP);
        /* An interactive shell must not change the user's history. */
        scratch_setenv("HISTFILE", "");
        command_exec(argv);
    }
    ck_assert_int_ge(command->pid, 0);
    (void)fcntl(command->out_fd, F_SETFD, FD_CLOEXEC);
    command->in_fd = command->out_fd;
    return command;
}

static struct command *rlock_start_argv(const char *const *argv)
{
    if (scene.rlockd != NULL) { /* otherwise the test passes --socket */
        setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    }
    return command_start(argv);
}

struct command *rlock_start(const char *arg, ...)
{
    COMMAND_COLLECT(argv, arg);
    return rlock_start_argv(argv);
}

int rlock_status(const char *arg, ...)
{
    COMMAND_COLLECT(argv, arg);
    return command_wait(rlock_start_argv(argv));
}

char *rlock_says(int status, const char *arg, ...)
{
    COMMAND_COLLECT(argv, arg);
    struct command *command = rlock_start_argv(argv);
    char *said;
    int ended;

    command_expect_end(command);
    said = strdup(command->said ? command->said : "");
    ended = command_wait(command);
    ck_assert_msg(ended == status, "rlock %s %s: status %d and not %d: %s", arg, argv[2], ended,
                  status, said);
    return said;
}

/* --- output ----------------------------------------------------------------------------------- */

/* False: the end. The other side of a terminal reports EIO when no process has it open any more. */
static bool command_read(struct command *command, const char *what)
{
    struct pollfd readable = {.fd = command->out_fd, .events = POLLIN};
    char bytes[4096];
    ssize_t len;
    int r;
    do {
        r = await_poll(&readable, 1, command->silence_ms_max);
    } while (r < 0 && errno == EINTR);
    ck_assert_msg(r == 1, "never said \"%s\" but: %s", what, command->said ? command->said : "");
    len = read(command->out_fd, bytes, sizeof(bytes));
    if (len <= 0) {
        ck_assert(len == 0 || errno == EIO);
        return false;
    }
    command->said = realloc(command->said, command->said_len + (size_t)len + 1);
    ck_assert_ptr_nonnull(command->said);
    memcpy(command->said + command->said_len, bytes, (size_t)len);
    command->said_len += (size_t)len;
    command->said[command->said_len] = '\0';
    return true;
}

static void command_forget(struct command *command, size_t len)
{
    memmove(command->said, command->said + len, command->said_len - len + 1);
    command->said_len -= len;
}

void command_expect(struct command *command, const char *text)
{
    const char *found;
    /* A program such as `rlock top` is never silent. */
    int64_t end_ms = await_now_ms() + 6 * (int64_t)command->silence_ms_max;
    while (command->said == NULL || (found = strstr(command->said, text)) == NULL) {
        ck_assert_msg(await_now_ms() < end_ms, "never said \"%s\", but keeps talking: %.500s", text,
                      command->said ? command->said : "");
        bool is_open = command_read(command, text);
        ck_assert_msg(is_open, "ended before it said \"%s\": %s", text,
                      command->said ? command->said : "");
    }
    command_forget(command, (size_t)(found - command->said) + strlen(text));
}

char *command_line(struct command *command)
{
    static char line[4096];
    const char *end;
    while (command->said == NULL || (end = strchr(command->said, '\n')) == NULL) {
        if (!command_read(command, "a line")) {
            return NULL;
        }
    }
    snprintf(line, sizeof(line), "%.*s", (int)(end - command->said), command->said);
    command_forget(command, (size_t)(end - command->said) + 1);
    return line;
}

void command_expect_end(struct command *command)
{
    while (command_read(command, "nothing more")) {
    }
}

bool command_is_readable(const struct command *command)
{
    struct pollfd readable = {.fd = command->out_fd, .events = POLLIN};
    return poll(&readable, 1, 0) == 1;
}

void command_expect_silence(struct command *command)
{
    if (command_is_readable(command)) {
        (void)command_read(command, "anything");
    }
    ck_assert_msg(command->said_len == 0, "said: %s", command->said);
}

/* --- input and signals ------------------------------------------------------------------------ */

void command_type(struct command *command, const char *text)
{
    static const char signal_keys[] = {CINTR, CQUIT, CSUSP, '\0'};
    if (strpbrk(text, signal_keys) != NULL) {
        idle_await();
    }
    ck_assert_int_eq(write(command->in_fd, text, strlen(text)), (ssize_t)strlen(text));
}

void command_close_input(struct command *command)
{
    close(command->in_fd);
    command->in_fd = -1;
}

void command_signal(const struct command *command, int signo)
{
    idle_kill(command->pid, signo);
}

static bool command_status_has(pid_t pid, const char *text)
{
    char path[64], status[4096] = "";
    snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_gt(read(fd, status, sizeof(status) - 1), 0);
    close(fd);
    return strstr(status, text) != NULL;
}

void command_await_stop(pid_t pid)
{
    AWAIT(command_status_has(pid, "\nState:\tT"));
}

void command_suspend(const struct command *command)
{
    command_signal(command, SIGSTOP);
    command_await_stop(command->pid);
}

/* --- an interactive shell --------------------------------------------------------------------- */

struct command *command_start_shell(void)
{
    const char *argv[] = {"bash", "--norc", "--noprofile", "--noediting", "-i", NULL};
    struct command *shell;
    char directory[PATH_MAX];
    ck_assert_ptr_nonnull(realpath(rlock_program(), directory));
    *strrchr(directory, '/') = '\0';
    if (scene.rlockd != NULL) {
        setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    }
    setenv("RLOCK_DIRECTORY", directory, 1);
    shell = command_start_on_terminal(argv);
    command_type(shell, "PS1='rea''dy> ' PATH=\"$RLOCK_DIRECTORY:$PATH\"\n");
    command_expect(shell, "ready> ");
    return shell;
}

void command_expect_status(struct command *shell, int status)
{
    char wanted[32];
    command_expect(shell, "ready> ");
    command_type(shell, "echo status=$?.\n");
    snprintf(wanted, sizeof(wanted), "status=%d.\r\n", status);
    command_expect(shell, wanted);
}

/* --- its end ---------------------------------------------------------------------------------- */

/* The command line of the process, for a message. */
static const char *command_describe(const struct command *command)
{
    static char words[160];
    char path[64];
    snprintf(path, sizeof(path), "/proc/%d/cmdline", (int)command->pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ssize_t len = read(fd, words, sizeof(words) - 1);
    close(fd);
    for (ssize_t i = 0; i < len - 1; i++) {
        if (words[i] == '\0') {
            words[i] = ' ';
        }
    }
    return words;
}

static int command_reap(struct command *command)
{
    struct pollfd end = {.fd = (int)syscall(SYS_pidfd_open, command->pid, 0), .events = POLLIN};
    int status;
    ck_assert_int_ge(end.fd, 0);
    if (await_poll(&end, 1, AWAIT_MS_MAX) != 1) {
        ck_abort_msg("has not ended: %s", command_describe(command));
    }
    close(end.fd);
    ck_assert_int_eq(waitpid(command->pid, &status, 0), command->pid);
    if (command->in_fd >= 0 && command->in_fd != command->out_fd) {
        close(command->in_fd);
    }
    close(command->out_fd);
    free(command->said);
    free(command);
    return status;
}

int command_wait(struct command *command)
{
    int status = command_reap(command);
    ck_assert_msg(WIFEXITED(status), "was ended by signal %d", WTERMSIG(status));
    return WEXITSTATUS(status);
}

int command_wait_signal(struct command *command)
{
    int status = command_reap(command);
    ck_assert(WIFSIGNALED(status));
    return WTERMSIG(status);
}

void command_expect_success(const char *const *argv)
{
    struct command *program = command_start(argv);
    program->silence_ms_max = 5 * AWAIT_MS_MAX;
    command_expect_end(program);
    char *said = strdup(program->said != NULL ? program->said : "");
    ck_assert_msg(command_wait(program) == 0, "%.3000s", said);
    free(said);
}
