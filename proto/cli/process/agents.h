/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Recognizes agents: programs such as gpg-agent, which a tool starts on demand and leaves running
 * for later calls. They do none of the job's work, and other jobs might be using them. So under
 * `rlock run` they neither keep the lock nor are terminated.
 *
 * The same applies to the processes that an agent starts, and to the proxy and the tunnels of ssh's
 * master. It does not apply to `ssh -f`, to an agent that is the command itself, or while another
 * process of the job is the agent's parent.
 */

#include <sys/types.h>

/* Whether a running process is an agent. */
bool agents_is_agent(pid_t pid);

/* Whether the process works for that agent: it is in the agent's session, as a service that D-Bus
 * has started, or it carries the agent's connection, as a ProxyCommand of ssh. */
bool agents_is_helper(pid_t pid, pid_t agent);

/* Whether the path or name is that of an agent's own program. */
bool agents_is_program(const char *path);
