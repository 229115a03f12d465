/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Agents are known by their command lines. Unlike its executable and its descriptors, the command
 * line of a process that protects its memory, as ssh-agent does, is readable.
 *
 * Only whole arguments are compared. In case of doubt a process is work, and keeps the lock.
 */

#include "proto/cli/process/agents.h"

#include "proto/cli/process/proc.h"

#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

enum { AGENTS_LINE_CAP = 4096, AGENTS_ARGUMENTS_MAX = 64 };

struct agents_process {
    pid_t pid;
    char name[PROC_NAME_CAP];
    char line[AGENTS_LINE_CAP];                      /* the program, and then the arguments */
    const char *arguments[AGENTS_ARGUMENTS_MAX + 1]; /* point into `line`; NULL follows the last */
};

/* --- when a program is an agent --------------------------------------------------------------- */

static bool agents_is_equal(const char *argument, const char *text)
{
    return argument != NULL && strcmp(argument, text) == 0;
}

static bool agents_always(const struct agents_process *process)
{
    (void)process;
    return true;
}

/* For a program that can also run a command, as in `ssh-agent ./deploy`. The agent is a copy that
 * it forks, and the original process becomes the command. */
static bool agents_is_forked(const struct agents_process *process)
{
    return proc_is_forked(process->pid);
}

/* With -D, ssh-agent does not fork. Its own options end where a command begins. */
static bool agents_is_ssh_agent(const struct agents_process *process)
{
    if (agents_is_forked(process)) {
        return true;
    }
    for (const char *const *at = process->arguments; *at != NULL && (*at)[0] == '-'; at++) {
        const char *letter = *at + 1;
        letter += strspn(letter, "cs"); /* these have no value, and can precede another option */
        if (*letter == 'D') {
            return true;
        }
        if (*letter == '\0') {
            continue;
        }
        if (strchr("aEOPt", *letter) == NULL) {
            return false; /* "--", or an option that is unknown here */
        }
        if (letter[1] == '\0' && at[1] != NULL) {
            at++; /* the option's value */
        }
    }
    return false;
}

static bool agents_is_session_bus(const struct agents_process *process)
{
    for (const char *const *at = process->arguments; *at != NULL; at++) {
        if (agents_is_equal(*at, "--session")) {
            return true;
        }
    }
    return false;
}

static bool agents_is_git_daemon(const struct agents_process *process)
{
    if (agents_is_equal(process->arguments[0], "fsmonitor--daemon")) {
        return agents_is_equal(process->arguments[1], "run");
    }
    return agents_is_equal(process->arguments[0], "credential-cache--daemon");
}

static bool agents_is_catatonit_pause(const struct agents_process *process)
{
    return agents_is_equal(process->arguments[0], "-P") && process->arguments[1] == NULL;
}

/* Without catatonit, podman itself pauses, and changes only the name of the process. */
static bool agents_is_podman_pause(const struct agents_process *process)
{
    return strcmp(process->name, "podman pause") == 0;
}

/* --- the table -------------------------------------------------------------------------------- */

enum agent_kind {
    AGENT_OWN_PROGRAM = 1,
    AGENT_OF_TOOL, /* the program is a tool that has other uses, too */
};

/* rlock.md prints this table. */
static const struct agent {
    /* A pattern for fnmatch(3): a program without its directory, or the title that a process has
     * set in the place of its command line. */
    const char *program;
    bool (*is_agent)(const struct agents_process *process);
    enum agent_kind kind;
} agents[] = {
    {"gpg-agent", agents_is_forked, AGENT_OWN_PROGRAM},
    {"dirmngr", agents_always, AGENT_OWN_PROGRAM},
    {"keyboxd", agents_always, AGENT_OWN_PROGRAM},
    {"ssh-agent", agents_is_ssh_agent, AGENT_OWN_PROGRAM},
    {"ssh: * \\[mux\\]", agents_always, AGENT_OF_TOOL},
    {"dbus-daemon", agents_is_session_bus, AGENT_OWN_PROGRAM},
    {"dbus-launch", agents_is_forked, AGENT_OWN_PROGRAM},
    {"git", agents_is_git_daemon, AGENT_OF_TOOL},
    {"git-credential-cache--daemon", agents_always, AGENT_OWN_PROGRAM},
    {"catatonit", agents_is_catatonit_pause, AGENT_OF_TOOL},
    {"podman", agents_is_podman_pause, AGENT_OF_TOOL},
};

enum { N_AGENTS = sizeof(agents) / sizeof(agents[0]) };

static bool agents_has_program(const struct agent *agent, const char *path)
{
    const char *slash = strrchr(path, '/');
    return fnmatch(agent->program, path, 0) == 0 ||
           (slash != NULL && strcmp(agent->program, slash + 1) == 0);
}

bool agents_is_program(const char *path)
{
    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (agent->kind == AGENT_OWN_PROGRAM && agents_has_program(agent, path)) {
            return true;
        }
    }
    return false;
}

/* Reading a command line can block while its process maps memory, but reading its name cannot. The
 * kernel truncates the name, podman adds a word to it, and ssh's title adds a colon. */
static bool agents_might_be_agent(const char *name)
{
    size_t len = strcspn(name, " ");
    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (strncmp(agent->program, name, len) == 0) {
            return true;
        }
    }
    return false;
}

static void agents_read_arguments(struct agents_process *process)
{
    size_t len = proc_arguments(process->pid, process->line, sizeof(process->line));
    size_t at = strlen(process->line) + 1, n = 0;
    while (at < len && n < AGENTS_ARGUMENTS_MAX) {
        process->arguments[n++] = process->line + at;
        at += strlen(process->line + at) + 1;
    }
    process->arguments[n] = NULL;
}

bool agents_is_agent(pid_t pid)
{
    struct agents_process process = {.pid = pid};
    if (!agents_might_be_agent(proc_name(pid, process.name))) {
        return false;
    }
    agents_read_arguments(&process);
    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (agents_has_program(agent, process.line)) {
            return agent->is_agent(&process);
        }
    }
    return false;
}

bool agents_is_helper(pid_t pid, pid_t agent)
{
    if (getsid(pid) == agent) {
        return true;
    }
    /* One pipe is not enough: in `ssh host job | consumer`, the master writes to the consumer. */
    if (!proc_has_other_end(agent, pid, STDIN_FILENO)) {
        return false;
    }
    /* `ssh -W`, which ProxyJump runs, moves its output to another descriptor. */
    return proc_writes_to(pid, agent);
}
