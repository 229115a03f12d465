/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Job control for the command of `rlock run`, which runs in a process group of its own.
 *
 *     Ctrl-Z --> the command stops --> rlock takes the terminal back and stops its own group, so
 *     that the shell sees a stopped job; fg --> CONT to rlock's group --> lent again, passed on
 *
 *     the command reads the terminal --> TTIN stops it --> is the job in the foreground?
 *         yes: the terminal is lent, the command continued     no: as with Ctrl-Z
 *
 *     a pager reads the terminal --> TTIN for rlock's group --> is the job in the foreground?
 *         yes: the terminal is taken back, the group continued     no: rlock stops, too
 */

#include "proto/cli/process/terminal.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/process/shell_job.h"
#include "proto/cli/process/terminal_relay.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sysexits.h>
#include <termios.h>
#include <unistd.h>

/* ssh and sudo catch TTIN and TTOU at a password prompt, and stop themselves within that time. */
enum { TERMINAL_LATE_STOP_MS = 100 };
/* Readline restores canonical mode on Ctrl-C, and is back at its prompt within that time. */
enum { TERMINAL_PROMPT_MS = 200, TERMINAL_PROMPT_LOOK_MS = 2 };

struct terminal terminal_open(void)
{
    return (struct terminal){.fd = open("/dev/tty", O_RDWR | O_NOCTTY | O_CLOEXEC)};
}

void terminal_close(struct terminal *terminal)
{
    terminal_take_back(terminal);
    if (terminal->fd >= 0) {
        close(terminal->fd);
    }
    terminal->fd = -1;
}

/* --- lending and taking back ------------------------------------------------------------------ */

static bool terminal_lend(struct terminal *terminal)
{
    terminal->is_lent = tcsetpgrp(terminal->fd, terminal->group) == 0;
    return terminal->is_lent;
}

bool terminal_awaits_foreground(const struct terminal *terminal)
{
    return terminal->fd >= 0 && terminal->group > 0 && terminal->policy != TERMINAL_ON_DEMAND &&
           !terminal->is_lent;
}

void terminal_offer(struct terminal *terminal)
{
    if (terminal->fd < 0 || terminal->group == 0 || tcgetpgrp(terminal->fd) != getpgrp()) {
        return;
    }
    if (terminal->policy == TERMINAL_UNDECIDED) {
        terminal->policy =
            shell_job_needs_terminal(terminal->fd) ? TERMINAL_ON_DEMAND : TERMINAL_ALWAYS;
    }
    /* The job might have left the foreground during that decision. */
    if (terminal->policy == TERMINAL_ALWAYS && tcgetpgrp(terminal->fd) == getpgrp()) {
        (void)terminal_lend(terminal);
    }
}

/* Whether the foreground group is the command's, one that the command has started, or one that has
 * ended. The shell takes the terminal for itself if a calling script ends before rlock does. */
static bool terminal_is_with_command(const struct terminal *terminal)
{
    pid_t foreground = tcgetpgrp(terminal->fd);
    if (foreground <= 0) {
        return false;
    }
    return foreground == terminal->group || (kill(-foreground, 0) != 0 && errno == ESRCH) ||
           shell_job_descends(foreground, getpid());
}

void terminal_take_back(struct terminal *terminal)
{
    if (terminal->is_lent && terminal_is_with_command(terminal)) {
        (void)tcsetpgrp(terminal->fd, getpgrp()); /* fails if the terminal has gone */
    }
    terminal->is_lent = false;
}

/* --- stops ------------------------------------------------------------------------------------ */

/* Whether the foreground group is rlock's, or that of a command of any rlock in this group. */
static bool terminal_is_with_job(const struct terminal *terminal)
{
    pid_t foreground = tcgetpgrp(terminal->fd);
    if (foreground == getpgrp() || foreground == terminal->group) {
        return true;
    }
    return foreground > 0 && shell_job_has_started(shell_job_find_relay(foreground));
}

/* As kill(2), but the signal has its default action in this process. If that is a stop, the
 * function returns after SIGCONT. */
static void terminal_kill(pid_t pid, int signo)
{
    sigset_t one, before;
    sigemptyset(&one);
    sigaddset(&one, signo);
    sigprocmask(SIG_UNBLOCK, &one, &before);
    (void)kill(pid, signo);
    sigprocmask(SIG_SETMASK, &before, NULL);
}

static bool terminal_is_pending(int signo)
{
    sigset_t pending;
    return sigpending(&pending) == 0 && sigismember(&pending, signo) == 1;
}

enum terminal_stop terminal_settle_stop(struct terminal *terminal, int signo)
{
    if (terminal->fd < 0) {
        return TERMINAL_STOP_STAYS; /* without a terminal, the stop was intended */
    }
    bool wants_terminal = signo == SIGTTIN || signo == SIGTTOU;
    if (wants_terminal && terminal_is_with_job(terminal) && terminal_lend(terminal)) {
        return TERMINAL_STOP_ENDS;
    }
    /* Ctrl-Z has then reached the rest of the group, and a second one would stop a pager twice. */
    pid_t whom = terminal->was_told_to_stop && !terminal->is_lent ? getpid() : 0;
    terminal_take_back(terminal);
    terminal_kill(whom, signo == SIGSTOP ? SIGTSTP : signo);
    /* A pending SIGCONT is passed on anyway, and a second one could undo the next Ctrl-Z.
     * SIGSTOP is always intended. */
    if (signo == SIGSTOP || terminal_is_pending(SIGCONT)) {
        return TERMINAL_STOP_STAYS;
    }
    /* Without job control, the kernel has ignored the signal. Then the command must not stay
     * stopped either, but one that wants the terminal would only stop again. */
    if (!wants_terminal) {
        return TERMINAL_STOP_ENDS;
    }
    return shell_job_is_orphaned() ? TERMINAL_STOP_ORPHANED : TERMINAL_STOP_STAYS;
}

void terminal_settle_claim(struct terminal *terminal, int signo)
{
    if (terminal->is_lent) {
        terminal->policy = TERMINAL_ON_DEMAND;
        terminal_take_back(terminal);
    }
    if (!terminal_is_with_job(terminal)) {
        terminal_kill(getpid(), signo);
    } else if (tcgetpgrp(terminal->fd) == getpgrp()) { /* otherwise another rlock has lent it */
        (void)kill(0, SIGCONT);
        (void)poll(NULL, 0, TERMINAL_LATE_STOP_MS);
        (void)kill(0, SIGCONT);
    }
}

/* --- keys ------------------------------------------------------------------------------------- */

bool terminal_is_at_prompt(const struct terminal *terminal, struct pollfd *fds, nfds_t n_fds)
{
    const int64_t until_ms = clock_now_ms() + TERMINAL_PROMPT_MS;
    struct termios modes;
    while (tcgetattr(terminal->fd, &modes) == 0) {
        if ((modes.c_lflag & ICANON) == 0) {
            return true;
        }
        if (clock_now_ms() >= until_ms || poll(fds, n_fds, TERMINAL_PROMPT_LOOK_MS) != 0) {
            break;
        }
    }
    return false;
}

void terminal_repeat(int signo)
{
    /* This process can belong to the command of an outer rlock. */
    pid_t outer_relay = shell_job_find_relay(getpgrp());
    if (outer_relay > 0) {
        terminal_relay_notify(outer_relay, signo);
    }
    (void)kill(0, signo);
}

void terminal_end_interrupted(int status)
{
    /* A program such as psql continues after Ctrl-C, and its success must stay a success. A
     * script must also learn that the lock was lost. */
    if (status == EXIT_SUCCESS || status == EX_TEMPFAIL) {
        return;
    }
    /* Bash goes on unless its child has died of SIGINT. Shells show that as 130, so any other
     * status is given up only for a Bash that has received the key, too. The leader of a
     * session has no calling shell. */
    if (status == 128 + SIGINT ? getsid(0) != getpid() : shell_job_has_calling_bash()) {
        terminal_kill(getpid(), SIGINT);
    }
}
