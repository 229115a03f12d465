/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Agents are known by their command lines. Unlike its executable and its descriptors, the command
 * line of a process that protects its memory, as ssh-agent does, is readable.
 */

#include "proto/cli/process/agents.h"

#include "proto/cli/process/proc.h"

#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

enum { AGENTS_LINE_CAP = 4096 };

enum agent_kind {
    AGENT_PLAIN = 1,
    /* The program can also run a command, as in `ssh-agent ./deploy`. Then the agent is a copy that
     * it forks, and the original process becomes the command. */
    AGENT_WRAPPER,
    AGENT_OF_TOOL, /* the program is a tool, which is an agent only with these arguments */
};

/* rlock.md prints this table. */
static const struct agent {
    const char *program;   /* without its directory */
    const char *arguments; /* a pattern for fnmatch(3) */
    enum agent_kind kind;
} agents[] = {
    {"gpg-agent", "*", AGENT_WRAPPER},
    {"dirmngr", "*", AGENT_PLAIN},
    {"keyboxd", "*", AGENT_PLAIN},
    {"ssh-agent", "*", AGENT_WRAPPER},
    {"ssh-agent", "*-D*", AGENT_PLAIN},
    {"ssh:", "* \\[mux\\]", AGENT_OF_TOOL},
    {"dbus-daemon", "*--session*", AGENT_PLAIN},
    {"dbus-launch", "*", AGENT_WRAPPER},
    {"git", "credential-cache--daemon *", AGENT_OF_TOOL},
    {"git-credential-cache--daemon", "*", AGENT_PLAIN},
};

enum { N_AGENTS = sizeof(agents) / sizeof(agents[0]) };

static bool agents_has_program(const struct agent *agent, const char *path)
{
    const char *slash = strrchr(path, '/');
    return strcmp(agent->program, slash != NULL ? slash + 1 : path) == 0;
}

bool agents_is_program(const char *path)
{
    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (agent->kind != AGENT_OF_TOOL && agents_has_program(agent, path)) {
            return true;
        }
    }
    return false;
}

/* Reading a command line can block while its process maps memory, but reading its name cannot. The
 * kernel truncates the name, and ssh's title adds a colon to it. */
static bool agents_might_be_agent(pid_t pid)
{
    char name[PROC_NAME_CAP];
    size_t len = strlen(proc_name(pid, name));
    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (strncmp(agent->program, name, len) == 0) {
            return true;
        }
    }
    return false;
}

bool agents_is_agent(pid_t pid)
{
    char program[AGENTS_LINE_CAP];
    if (!agents_might_be_agent(pid)) {
        return false;
    }
    size_t len = proc_command(pid, program, sizeof(program));
    /* A title that a program has set for itself is a single argument with blanks. A path can have
     * blanks, too. */
    if (program[0] != '/') {
        len = strcspn(program, " ");
    }
    const char *arguments = program[len] != '\0' ? program + len + 1 : "";
    program[len] = '\0';

    for (const struct agent *agent = agents; agent < agents + N_AGENTS; agent++) {
        if (agents_has_program(agent, program) && fnmatch(agent->arguments, arguments, 0) == 0 &&
            (agent->kind != AGENT_WRAPPER || proc_is_forked(pid))) {
            return true;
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
