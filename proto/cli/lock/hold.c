/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock hold`: holds a lock for a script while that runs several commands. rlock has no command to
 * stop here if the lock is lost, so the script must notice itself when rlock ends.
 * With --any, it prints a line for each member.
 */

#include "proto/cli/base/clock.h"
#include "proto/cli/base/outlet.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/lock/lock_holder.h"
#include "proto/cli/query/daemon_info.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

enum { HOLD_PATIENCE_MS = 20 };

/*
 * The events on standard input that release the lock; the descriptor is -1 if there are none.
 *
 * Without --stdin, a program that has made a pipe for rlock, such as a shell with a coprocess, can
 * release the lock by closing the pipe. But a pipe might also be inherited and meant for another
 * process. So rlock never reads it, and ignores a pipe that is closed or has data at the grant.
 */
static struct pollfd hold_choose_input(const struct args *args)
{
    const struct pollfd none = {.fd = -1};
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    struct stat file;
    if (args->with_stdin) {
        return input;
    }
    if (args->with_parent || args->pidfile != NULL) {
        return none;
    }
    if (fstat(STDIN_FILENO, &file) != 0 || !(S_ISFIFO(file.st_mode) || S_ISSOCK(file.st_mode))) {
        return none;
    }
    if (poll(&input, 1, 0) != 0) {
        return none;
    }
    input.events = POLLRDHUP; /* for a socket; poll(2) always reports POLLHUP of a pipe */
    return input;
}

/* With --stdin, this reads and discards input. */
static bool hold_has_input_ended(const struct args *args, const struct pollfd *input)
{
    char bytes[4096];
    if (input->revents == 0) {
        return false;
    }
    if (!args->with_stdin) {
        return true;
    }
    ssize_t len = read(STDIN_FILENO, bytes, sizeof(bytes));
    return len == 0 || (len < 0 && errno != EINTR && errno != EAGAIN);
}

/* The next signal that releases the lock; 0: none. */
static int hold_next_signal(struct lock_holder *holder)
{
    int signo;
    do {
        signo = signals_next(&holder->signals);
    } while (signo == SIGCHLD);
    return signo;
}

/* False, after a message, if the lock is lost or might be. */
static bool hold_is_held(struct lock_holder *holder)
{
    const char *key = holder->args->operand;
    if (!link_is_open(&holder->link)) {
        text_warn("lost %s: the connection to the daemon has ended", key);
        return false;
    }
    if (holder->state == HOLDER_HELD && clock_now_ms() >= holder->valid_until_ms) {
        lock_holder_ask(holder, HOLD_PATIENCE_MS, /* is_work_stopped= */ false);
    }
    if (holder->state == HOLDER_HELD && clock_now_ms() >= holder->valid_until_ms) {
        text_warn("lost %s: the daemon does not reply", key);
        return false;
    }
    return holder->state == HOLDER_HELD;
}

/* Queues a line for each key. They share a write, because a reader might leave after the first. */
static void hold_print(const struct lock_holder *holder, struct outlet *output)
{
    enum { LINE_CAP = 1024 }; /* for the longest key and its fencing token */
    char text[OUTLET_TEXT_CAP];
    size_t len = 0;
    const char *key;
    for (size_t i = 0; (key = args_key(holder->args, i)) != NULL; i++) {
        if (sizeof(text) - len < LINE_CAP) {
            outlet_write(output, text, len);
            len = 0;
        }
        len += (size_t)snprintf(text + len, LINE_CAP, "%s %lld\n", key,
                                (long long)rlock_fence_of(holder->lock, key));
    }
    outlet_write(output, text, len);
}

/* Judges the result of writing these lines. Returns 0, or EX_IOERR after a message. */
static int hold_check_output(int error)
{
    if (error == 0 || error == EAGAIN) {
        return 0;
    }
    text_warn("cannot write to standard output: %s", strerror(error));
    return EX_IOERR;
}

/* Waits for a signal, for the end of the input, until the output fails, or until the lock might be
 * lost. Returns the exit status. */
static int hold_until_end(struct lock_holder *holder, struct pollfd input, struct outlet *output)
{
    enum { INPUT, OUTPUT, SIGNALS, N_FDS };
    for (;;) {
        if (hold_check_output(outlet_flush(output, /* max_ms= */ 0)) != 0) {
            return EX_IOERR;
        }
        struct pollfd fds[N_FDS] = {[INPUT] = input,
                                    [OUTPUT] = {.fd = outlet_watch(output), .events = POLLIN},
                                    [SIGNALS] = {.fd = holder->signals.fd, .events = POLLIN}};
        lock_holder_turn(holder, holder->valid_until_ms, fds, N_FDS);
        if (!hold_is_held(holder)) {
            return EX_TEMPFAIL;
        }
        int signo = hold_next_signal(holder);
        if (signals_is_stop(signo) || signo == SIGHUP) {
            return 0;
        }
        if (signo != 0) {
            return 128 + signo;
        }
        if (hold_has_input_ended(holder->args, &fds[INPUT])) {
            return 0;
        }
    }
}

/* The file is renamed into place, so that readers never see half of it. 0 or EX_IOERR. */
static int hold_write_pid(const char *path)
{
    char draft[PATH_MAX];
    snprintf(draft, sizeof(draft), "%s.%d", path, (int)getpid());
    FILE *file = fopen(draft, "wxe");
    if (file != NULL) {
        (void)fprintf(file, "%d\n", (int)getpid()); /* fclose() tells whether it could */
    }
    if (file == NULL || fclose(file) != 0 || rename(draft, path) != 0) {
        text_warn("cannot write --pidfile %s: %s", path, strerror(errno));
        (void)unlink(draft);
        return EX_IOERR;
    }
    return 0;
}

/* After a loss, the file may already belong to the next holder. */
static void hold_remove_pid(const char *path)
{
    char line[32];
    FILE *file = fopen(path, "re");
    bool is_own = file != NULL && fgets(line, sizeof(line), file) != NULL &&
                  strtol(line, NULL, 10) == getpid();
    if (file != NULL) {
        (void)fclose(file);
    }
    if (is_own) {
        (void)unlink(path);
    }
}

/* Has the kernel send TERM when the parent ends. False: it has ended already. For the kernel, the
 * parent is the thread that has started rlock, even if its process continues. */
static bool hold_follow_parent(void)
{
    pid_t parent = getppid();
    (void)signal(SIGTERM, SIG_DFL); /* the parent may have ignored it */
    return prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && getppid() == parent;
}

/* Holds the lock until it is time to give it back. Returns an exit status. */
static int hold_keep(struct lock_holder *holder, struct outlet *output)
{
    const char *pidfile = holder->args->pidfile;
    /* The reader of the output might close the input as soon as it sees the grant. */
    struct pollfd input = hold_choose_input(holder->args);
    int status = pidfile != NULL ? hold_write_pid(pidfile) : 0;
    bool has_pidfile = pidfile != NULL && status == 0;
    if (status == 0) {
        (void)text_flush_warnings(holder->valid_until_ms - clock_now_ms());
        hold_print(holder, output);
        (void)outlet_flush(output, holder->valid_until_ms - clock_now_ms());
    }
    if (holder->is_note_hidden) {
        daemon_info_warn_of_note();
    }
    if (status == 0) {
        status = hold_until_end(holder, input, output);
    }
    if (status == EX_IOERR && !has_pidfile) {
        lock_holder_mark_unused(holder); /* the caller has not learned of the grant */
    }
    if (pidfile != NULL) {
        hold_remove_pid(pidfile);
    }
    return status;
}

/* Writes the remaining output after the lock has ended. Returns the exit status. */
static int hold_finish_output(const struct lock_holder *holder, struct outlet *output, int status)
{
    /* The caller learns of a loss by the end of rlock, so blocked output must not delay that. */
    if (status == EX_TEMPFAIL) {
        (void)text_flush_warnings(INT64_MAX);
        return status;
    }
    if (status == 0) {
        int error = outlet_flush(output, INT64_MAX);
        if (error == EAGAIN && !holder->signals.is_told_to_end) {
            signals_restore(&holder->signals);
            error = outlet_drain(output);
        }
        status = hold_check_output(error);
    }
    lock_holder_finish_warnings(holder);
    return status;
}

int hold_command(const struct args *args)
{
    if (args->with_parent && !hold_follow_parent()) {
        return 128 + SIGTERM;
    }
    struct lock_holder holder;
    struct outlet output = {.target_fd = STDOUT_FILENO};
    struct args wanted = *args;
    int status;
    if (lock_holder_open(&holder, &wanted, &status)) {
        status = hold_keep(&holder, &output);
        /* If the daemon is silent, the lease is about to expire, and rlock must end now. */
        if (status == EX_TEMPFAIL && holder.state == HOLDER_HELD) {
            lock_holder_start_unlock(&holder);
        } else if (lock_holder_give_back(&holder) != 0) {
            status = EX_TEMPFAIL;
        }
    }
    lock_holder_close(&holder);
    return hold_finish_output(&holder, &output, status);
}
