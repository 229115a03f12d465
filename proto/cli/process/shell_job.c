/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Examines the processes of rlock's process group through /proc.
 *
 * Whether one of them needs the terminal has to be predicted. If it uses the terminal while that is
 * lent, the kernel stops the whole group, and the shell reports a calling script as stopped before
 * rlock can continue it. So the terminal counts as needed unless each process is known to be
 * harmless: a caller that waits, a filter such as tee, or a background process.
 */

#include "proto/cli/process/shell_job.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/path.h"
#include "proto/cli/process/proc.h"
#include "proto/cli/process/terminal_relay.h"

#include <dirent.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

enum {
    SHELL_JOB_START_MS_MAX = 2000,  /* the wait for processes that are still starting */
    SHELL_JOB_START_TICKS_MAX = 10, /* processor time after which a process has started, in 10 ms */
    SHELL_JOB_WCHAN_TRIES_MAX = 250, /* one for each millisecond; see shell_job_doubt() */
};

/* Programs that work in a pipeline and never open the terminal. */
static const char *const shell_job_filters[] = {
    "tee",  "cat",   "grep", "sed",  "awk", "gawk", "mawk",   "cut",    "tr",
    "sort", "uniq",  "tail", "wc",   "jq",  "ts",   "logger", "sponge", "systemd-cat",
    "gzip", "bzip2", "xz",   "zstd", "yes", "nl",   "column",
};

enum shell_job_verdict { SHELL_JOB_HARMLESS = 0, SHELL_JOB_STARTING, SHELL_JOB_NEEDS_TERMINAL };

enum shell_job_input {
    SHELL_JOB_TERMINAL = 0, /* or unknown */
    SHELL_JOB_NULL,
    SHELL_JOB_DATA, /* a pipe or a file */
};

struct shell_job_process {
    pid_t pid, parent, group, session;
    char name[PROC_NAME_CAP];
    char state;
    char wchan[128]; /* the function of the kernel in which it sleeps; empty or "0": unknown */
    bool blocks_sigint;
    unsigned long ticks;        /* the processor time that it has used */
    unsigned long child_faults; /* page faults of its reaped children; increases with each child */
};

/* What is known about the job as a whole. */
struct shell_job {
    enum shell_job_input input; /* rlock's own */
    bool is_raw;                /* a program has set the terminal to deliver single keys */
    bool stops_writers;         /* with `stty tostop`, even output needs the foreground */
    bool is_typed;              /* an interactive shell waits for rlock itself */
    struct shell_job_process busy_caller; /* an ancestor as it was when first found running */
    int n_wchan_tries;                    /* how often the wchan of a process was "0" */
    /* Sum of pid and child_faults over the callers and the waiting subshells of the latest scan. */
    unsigned long waiters_checksum;
};

/* --- one process ------------------------------------------------------------------------------ */

/* False: the process has ended, or is hidden. */
static bool shell_job_look(pid_t pid, struct shell_job_process *ret)
{
    /* the fields of proc_pid_stat(5) */
    enum { PPID = 4, PGRP = 5, SESSION = 6, CMINFLT = 11, UTIME = 14, STIME = 15, BLOCKED = 32 };
    unsigned long fields[BLOCKED + 1];
    char text[1024];
    (void)proc_read(pid, "stat", text, sizeof(text));
    char *name = strchr(text, '('), *name_end = strrchr(text, ')');
    if (name == NULL || name_end == NULL || strlen(name_end) < strlen(") S ")) {
        return false;
    }
    char *at = name_end + strlen(") S");
    for (int i = PPID; i <= BLOCKED; i++) {
        fields[i] = strtoul(at, &at, 10);
    }
    *ret = (struct shell_job_process){.pid = pid,
                                      .parent = (pid_t)fields[PPID],
                                      .group = (pid_t)fields[PGRP],
                                      .session = (pid_t)fields[SESSION],
                                      .state = name_end[strlen(") ")],
                                      .blocks_sigint = (fields[BLOCKED] >> (SIGINT - 1) & 1) != 0,
                                      .ticks = fields[UTIME] + fields[STIME],
                                      .child_faults = fields[CMINFLT]};
    snprintf(ret->name, sizeof(ret->name), "%.*s", (int)(name_end - name - 1), name + 1);
    (void)proc_read(pid, "wchan", ret->wchan, sizeof(ret->wchan));
    return true;
}

/* Replaces the process by its parent. False: it has none in this session. */
static bool shell_job_climb(struct shell_job_process *process)
{
    return shell_job_look(process->parent, process) && process->session == getsid(0);
}

static bool shell_job_is_running(const struct shell_job_process *process)
{
    return process->state == 'R' || process->state == 'D';
}

/* Whether the process sleeps in a function of the kernel that has this text in its name. */
static bool shell_job_sleeps_in(const struct shell_job_process *process, const char *text)
{
    return strstr(process->wchan, text) != NULL;
}

static bool shell_job_has_wchan(const struct shell_job_process *process)
{
    return process->wchan[0] != '\0' && strcmp(process->wchan, "0") != 0;
}

/* sudo only waits for its command. rlock usually lacks the permission to examine it. */
static bool shell_job_is_sudo(const struct shell_job_process *process)
{
    return strcmp(process->name, "sudo") == 0;
}

static bool shell_job_waits_for_child(const struct shell_job_process *process)
{
    return shell_job_sleeps_in(process, "do_wait") || shell_job_sleeps_in(process, "sigsuspend");
}

static enum shell_job_input shell_job_input_of(pid_t pid)
{
    char path[64];
    struct stat input, null;
    snprintf(path, sizeof(path), "/proc/%d/fd/0", (int)pid);
    if (stat(path, &input) != 0) {
        return SHELL_JOB_TERMINAL;
    }
    if (!S_ISCHR(input.st_mode)) {
        return SHELL_JOB_DATA;
    }
    bool is_null = stat("/dev/null", &null) == 0 && null.st_rdev == input.st_rdev;
    return is_null ? SHELL_JOB_NULL : SHELL_JOB_TERMINAL;
}

static bool shell_job_is_filter(const struct shell_job_process *process)
{
    for (size_t i = 0; i < sizeof(shell_job_filters) / sizeof(shell_job_filters[0]); i++) {
        if (strcmp(process->name, shell_job_filters[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* The next process of the group other than rlock; 0: none. `dir` is /proc. */
static pid_t shell_job_next(DIR *dir, pid_t group)
{
    const pid_t self = getpid();
    const struct dirent *entry;
    while ((entry = readdir(dir)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && pid != self && getpgid(pid) == group) {
            return pid;
        }
    }
    return 0;
}

/* --- who needs the terminal ------------------------------------------------------------------- */

/* Notes a process that is harmless only as long as its children are. See shell_job_judge(). */
static void shell_job_add_waiter(struct shell_job *job, const struct shell_job_process *waiter)
{
    job->waiters_checksum += (unsigned long)waiter->pid + waiter->child_faults;
}

/* Judges a sleeping ancestor of rlock in this group. */
static bool shell_job_is_harmless_caller(const struct shell_job *job,
                                         const struct shell_job_process *caller)
{
    /* rlock could not repeat Ctrl-C for a script of another user. */
    if (kill(caller->pid, 0) != 0 && !shell_job_is_sudo(caller)) {
        return false;
    }
    /* A caller that reads the output might prompt after any line, as with < <(rlock run ...).
     * Only Bash shows that it waits for all of it: it blocks INT during $(rlock run ...). */
    if (shell_job_sleeps_in(caller, "pipe_read") ||
        proc_has_other_end(caller->pid, getpid(), STDOUT_FILENO)) {
        return caller->blocks_sigint && !job->is_raw;
    }
    if (shell_job_waits_for_child(caller)) {
        return true;
    }
    /* An editor or a menu that runs rlock goes on reading keys. */
    if (job->is_raw) {
        return false;
    }
    /* A wrapper with an event loop passes on its input. It neither reads the terminal itself
     * (wait_woken) nor passes the time until its next step. */
    return job->input == SHELL_JOB_TERMINAL && !shell_job_sleeps_in(caller, "wait_woken") &&
           !shell_job_sleeps_in(caller, "nanosleep");
}

/* Judges a process of this group that is no ancestor of rlock. */
static bool shell_job_is_harmless_peer(const struct shell_job *job,
                                       const struct shell_job_process *peer)
{
    if (peer->state == 'Z' || strcmp(peer->name, TERMINAL_RELAY_NAME) == 0) {
        return true;
    }
    if (job->stops_writers) {
        return false;
    }
    switch (shell_job_input_of(peer->pid)) {
    case SHELL_JOB_TERMINAL: /* as in `yes | rlock run ...`, but not `cat | rlock run ...` */
        return shell_job_is_filter(peer) && shell_job_sleeps_in(peer, "pipe_write");
    case SHELL_JOB_NULL: /* a script has started it with &, and rlock without */
        return job->input == SHELL_JOB_TERMINAL || shell_job_is_filter(peer);
    case SHELL_JOB_DATA:
        break;
    }
    /* The children of a subshell are judged by themselves. */
    if (shell_job_is_filter(peer) || shell_job_waits_for_child(peer)) {
        return true;
    }
    /* Any other program that reads its pipe and has not set up the terminal looks like a filter. A
     * mistake can be corrected only in a typed pipeline, which runs as long as rlock does. */
    return job->is_typed && !job->is_raw && shell_job_sleeps_in(peer, "pipe_read");
}

/* Judges a process that is not known to be harmless. Its wchan is "0" if rlock lacks the permission
 * to read it, but also for some milliseconds after it has gone to sleep on a busy machine. */
static enum shell_job_verdict shell_job_doubt(struct shell_job *job,
                                              const struct shell_job_process *process)
{
    bool might_change =
        process->state == 'S' && strcmp(process->wchan, "0") == 0 && kill(process->pid, 0) == 0;
    if (!might_change || job->n_wchan_tries == SHELL_JOB_WCHAN_TRIES_MAX) {
        return SHELL_JOB_NEEDS_TERMINAL;
    }
    job->n_wchan_tries++;
    return SHELL_JOB_STARTING;
}

/* An ancestor that still runs might be about to start the rest of a pipeline. */
static enum shell_job_verdict shell_job_judge_callers(struct shell_job *job)
{
    struct shell_job_process caller = {.parent = getppid()};
    job->is_typed = getsid(caller.parent) == getsid(0);
    while (shell_job_climb(&caller)) {
        if (shell_job_is_running(&caller)) {
            if (job->busy_caller.pid != caller.pid) {
                job->busy_caller = caller;
            }
            bool has_own_work = caller.ticks - job->busy_caller.ticks >= SHELL_JOB_START_TICKS_MAX;
            return has_own_work ? SHELL_JOB_NEEDS_TERMINAL : SHELL_JOB_STARTING;
        }
        if (caller.group != getpgrp()) {
            continue;
        }
        job->is_typed = false;
        shell_job_add_waiter(job, &caller);
        bool is_known = shell_job_has_wchan(&caller) || shell_job_is_sudo(&caller);
        if (!is_known || !shell_job_is_harmless_caller(job, &caller)) {
            return shell_job_doubt(job, &caller);
        }
    }
    return SHELL_JOB_HARMLESS;
}

static enum shell_job_verdict shell_job_judge_peer(struct shell_job *job, pid_t pid)
{
    struct shell_job_process peer;
    if (!shell_job_look(pid, &peer)) {
        return getpgid(pid) < 0 ? SHELL_JOB_STARTING : SHELL_JOB_NEEDS_TERMINAL;
    }
    if (shell_job_is_running(&peer) && peer.ticks < SHELL_JOB_START_TICKS_MAX) {
        return SHELL_JOB_STARTING;
    }
    /* The children of a script's background process are harmless whenever the process is. */
    if (shell_job_waits_for_child(&peer) && shell_job_input_of(pid) != SHELL_JOB_NULL) {
        if (shell_job_is_running(&peer)) {
            return SHELL_JOB_STARTING; /* it has reaped a child between the two reads of /proc */
        }
        shell_job_add_waiter(job, &peer);
    }
    return shell_job_is_harmless_peer(job, &peer) ? SHELL_JOB_HARMLESS
                                                  : shell_job_doubt(job, &peer);
}

static enum shell_job_verdict shell_job_judge(struct shell_job *job, int terminal_fd)
{
    struct termios modes = {0};
    (void)tcgetattr(terminal_fd, &modes); /* a terminal that has gone counts as raw */
    job->is_raw = (modes.c_lflag & ICANON) == 0;
    job->stops_writers = (modes.c_lflag & TOSTOP) != 0;
    const unsigned long checksum_before = job->waiters_checksum;
    job->waiters_checksum = 0;
    enum shell_job_verdict verdict = shell_job_judge_callers(job);
    DIR *dir = opendir("/proc");
    if (dir == NULL) {
        return SHELL_JOB_NEEDS_TERMINAL;
    }
    for (pid_t pid; verdict == SHELL_JOB_HARMLESS && (pid = shell_job_next(dir, getpgrp())) != 0;) {
        if (!shell_job_descends(getpid(), pid)) {
            verdict = shell_job_judge_peer(job, pid);
        }
    }
    closedir(dir);
    /* A scan can miss a child that starts or ends while it runs, so it counts only if no waiter
     * has reaped a child since the previous scan. shell_job_needs_terminal() requires the verdict
     * twice, which also covers the time after this scan. */
    if (verdict == SHELL_JOB_HARMLESS && job->waiters_checksum != checksum_before) {
        return SHELL_JOB_STARTING;
    }
    return verdict;
}

/* A script starts `rlock run ... &` in its own group, with these settings. */
static bool shell_job_is_in_background(const struct shell_job *job)
{
    return proc_ignores(getpid(), SIGINT) && proc_ignores(getpid(), SIGQUIT) &&
           job->input == SHELL_JOB_NULL;
}

bool shell_job_needs_terminal(int terminal_fd)
{
    const int64_t until_ms = clock_now_ms() + SHELL_JOB_START_MS_MAX;
    struct shell_job job = {.input = shell_job_input_of(getpid())};
    struct shell_job_process self;
    /* A group whose leader is in another pid namespace has no number to give the terminal to. */
    if (getpgrp() == 0 || !shell_job_look(getpid(), &self) || shell_job_is_in_background(&job)) {
        return true;
    }
    /* Processes change while they are examined, so a verdict counts when it is reached twice. */
    enum shell_job_verdict before = SHELL_JOB_STARTING;
    while (clock_now_ms() < until_ms) {
        enum shell_job_verdict verdict = shell_job_judge(&job, terminal_fd);
        if (verdict == SHELL_JOB_STARTING) {
            (void)poll(NULL, 0, 1);
        } else if (verdict == before) {
            return verdict == SHELL_JOB_NEEDS_TERMINAL;
        }
        before = verdict;
    }
    return true;
}

/* --- other questions -------------------------------------------------------------------------- */

bool shell_job_has_calling_bash(void)
{
    struct shell_job_process caller = {.parent = getppid()};
    while (shell_job_climb(&caller)) {
        char link[64], program[PATH_MAX] = ""; /* the name of the process is that of its script */
        snprintf(link, sizeof(link), "/proc/%d/exe", (int)caller.pid);
        if (caller.group == getpgrp() && readlink(link, program, sizeof(program) - 1) > 0 &&
            strcmp(path_name(program), "bash") == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the parent of this member of the group is a shell that can continue it. */
static bool shell_job_has_controller(pid_t pid)
{
    pid_t parent = proc_parent(pid);
    if (parent == 0) {
        return getpgid(pid) >= 0; /* the parent is hidden, unless the process has just ended */
    }
    return getpgid(parent) != getpgrp() && getsid(parent) == getsid(0);
}

bool shell_job_is_orphaned(void)
{
    DIR *dir = opendir("/proc");
    pid_t pid = getpid();
    if (dir != NULL) {
        while (pid != 0 && !shell_job_has_controller(pid)) {
            pid = shell_job_next(dir, getpgrp());
        }
        closedir(dir);
    }
    return pid == 0;
}

bool shell_job_has_started(pid_t pid)
{
    while (pid > 0 && getpgid(pid) != getpgrp()) {
        pid = proc_parent(pid);
    }
    return pid > 0;
}

pid_t shell_job_find_relay(pid_t group)
{
    DIR *dir = opendir("/proc");
    char name[PROC_NAME_CAP];
    pid_t pid = 0;
    if (dir != NULL) {
        do {
            pid = shell_job_next(dir, group);
        } while (pid != 0 && strcmp(proc_name(pid, name), TERMINAL_RELAY_NAME) != 0);
        closedir(dir);
    }
    return pid;
}

bool shell_job_descends(pid_t pid, pid_t ancestor)
{
    while (pid > 0 && pid != ancestor) {
        pid = proc_parent(pid);
    }
    return pid > 0;
}

bool shell_job_is_interactive_shell(pid_t pid)
{
    /* All programs in a typed $(...) inherit these settings. */
    return proc_ignores(pid, SIGTSTP) && proc_ignores(pid, SIGTTOU) &&
           !proc_ignores(getpid(), SIGTSTP);
}
