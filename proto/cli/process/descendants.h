/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The descendants of this process: its children, their children, and so on. With prctl(2)'s
 * PR_SET_CHILD_SUBREAPER, processes remain its descendants when their parents have ended.
 */

#include <sys/types.h>

/* The name of the process of `rlock run` that collects the command's orphans; see parent.h. */
#define DESCENDANTS_KEEPER_NAME "rlock-keeper"
bool descendants_is_keeper(pid_t pid);

enum descendants_scope {
    DESCENDANTS_ALL = 1,
    /* Leaves out the agents (agents.h) whose starting process has ended, with their helpers and
     * descendants. An agent that a process of the job still supervises is part of the job. */
    DESCENDANTS_WITHOUT_AGENTS,
};

/* For a system without a usable /proc, where no descendant can be found: descendants_signal() and
 * descendants_end_all() then signal this process group instead. */
void descendants_set_group(pid_t group);

/* As kill(2). TERM and HUP also continue stopped processes, which would not act on them. */
void descendants_kill(pid_t pid, int signo);
/* Sends the signal to each descendant, once. `group`: a process group to signal as a whole; 0:
 * none. Processes of other users, such as set-user-id programs, do not get it. */
void descendants_signal(enum descendants_scope scope, pid_t group, int signo);
/* Sends the signal to that process group only. */
void descendants_signal_group(enum descendants_scope scope, pid_t group, int signo);
/* Sends the signal to the children of this process, but not to their descendants. */
void descendants_signal_children(enum descendants_scope scope, int signo);

/* Kills and reaps descendants until none is left. */
void descendants_end_all(enum descendants_scope scope);

/* The pid of a child; 0: none was found. */
pid_t descendants_find_child(enum descendants_scope scope);
/* The pid of a descendant in that session; 0: none was found. */
pid_t descendants_find_in_session(enum descendants_scope scope, pid_t session);
/* Whether there are descendants, and the scope leaves out all of them. */
bool descendants_are_spared(enum descendants_scope scope);

/* The descendants to which a signal was sent, apart from the job's command. */
enum descendants_reach {
    DESCENDANTS_REACH_NONE = 1,
    DESCENDANTS_REACH_GROUP, /* the members of the command's process group */
    DESCENDANTS_REACH_ALL,
};

/* Selects the descendants that are steps of a cancelled job. The others are servers: they have
 * missed the signal, and have left the session or run under nohup(1). */
struct descendants_steps {
    enum descendants_scope scope;
    pid_t session, group; /* of the job's command */
    int signo;            /* the signal that has cancelled the job */
    enum descendants_reach reach;
    bool includes_servers; /* every descendant in the scope counts as a step */
    bool includes_nohup;   /* a process under nohup(1) counts as a step if it is in the session */
    bool might_have_term;  /* the command might have sent TERM to members of its group */
};

/* The pid of a step; 0: none is left. */
pid_t descendants_find_step(const struct descendants_steps *steps);
/* Finds the servers, which every scope then leaves out, together with their descendants. A server
 * is no step, and its parent has ended: a process that a step still supervises is part of the job.
 * A process that loses its parent later becomes a server only by another call. */
void descendants_spare_servers(const struct descendants_steps *steps);
/* Sends `end_signo` to the steps that have missed the signal and lost their parent, and to their
 * descendants in the same process group. A step that still has its parent might be part of a
 * cleanup. Each step is signalled only once. A step that ignores `end_signo` gets
 * TERM. Returns the pid of one of these steps; 0: none. */
pid_t descendants_terminate_unaware(const struct descendants_steps *steps, int end_signo);
