/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds and signals the descendants of this process. /proc names the parent of each process; the
 * family tree follows from that.
 */

#include "proto/cli/process/descendants.h"

#include "proto/cli/process/agents.h"
#include "proto/cli/process/proc.h"

#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DESCENDANTS_AGAIN_MS = 5 }; /* between rounds of KILL, for newly started processes */
enum { DESCENDANTS_CHILDREN_MAX = 1024 };

struct relative {
    pid_t pid, parent;
    bool is_spared;  /* outside the scope */
    bool is_unaware; /* selected by descendants_terminate_unaware() */
};

/* The descendants at one moment. Each comes after its parent. */
struct family {
    struct relative *members;
    size_t n;
};

static pid_t descendants_known_group;     /* see descendants_set_group(); 0: none */
static struct family descendants_servers; /* see descendants_spare_servers() */
/* What descendants_terminate_unaware() has signalled; see descendants_find_step_id(). */
static struct {
    pid_t *ids;
    size_t n;
} descendants_terminated;

/* --- finding ---------------------------------------------------------------------------------- */

bool descendants_is_keeper(pid_t pid)
{
    char name[PROC_NAME_CAP];
    return strcmp(proc_name(pid, name), DESCENDANTS_KEEPER_NAME) == 0;
}

/* All processes; the caller frees them. */
static size_t descendants_list(struct relative **ret)
{
    DIR *dir = proc_is_usable() ? opendir("/proc") : NULL;
    const struct dirent *entry;
    size_t n = 0, cap = 0;
    *ret = NULL;
    while (dir != NULL && (entry = readdir(dir)) != NULL) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (n == cap) {
            cap = 2 * cap + 256;
            struct relative *more = realloc(*ret, cap * sizeof(*more));
            if (more == NULL) {
                break;
            }
            *ret = more;
        }
        if (pid > 0) {
            (*ret)[n++] = (struct relative){.pid = pid, .parent = proc_parent(pid)};
        }
    }
    if (dir != NULL) {
        closedir(dir);
    }
    return n;
}

/* Adds the children of `parent` to the family, from the other processes that follow its members. */
static void descendants_adopt(struct family *family, size_t n_processes, pid_t parent)
{
    for (size_t i = family->n; i < n_processes; i++) {
        struct relative child = family->members[i];
        if (child.parent == parent) {
            family->members[i] = family->members[family->n];
            family->members[family->n++] = child;
        }
    }
}

/* Spares the member and its descendants. */
static void descendants_spare(struct family *family, size_t at)
{
    family->members[at].is_spared = true;
    for (size_t i = at + 1; i < family->n; i++) {
        if (family->members[i].parent == family->members[at].pid) {
            descendants_spare(family, i);
        }
    }
}

/* Whether an agent is running by itself. The keeper of a nested rlock collects orphans, too. */
static bool descendants_is_free_agent(const struct relative *one)
{
    bool is_orphan = one->parent == getpid() || descendants_is_keeper(one->parent);
    return is_orphan && agents_is_agent(one->pid);
}

static void descendants_spare_agents(struct family *family)
{
    for (size_t agent = 0; agent < family->n; agent++) {
        if (!descendants_is_free_agent(&family->members[agent])) {
            continue;
        }
        for (size_t i = 0; i < family->n; i++) {
            if (i == agent ||
                agents_is_helper(family->members[i].pid, family->members[agent].pid)) {
                descendants_spare(family, i);
            }
        }
    }
}

static bool descendants_is_server(pid_t pid)
{
    for (size_t i = 0; i < descendants_servers.n; i++) {
        if (descendants_servers.members[i].pid == pid) {
            return true;
        }
    }
    return false;
}

/* The caller frees the members. */
static struct family descendants_find(enum descendants_scope scope)
{
    struct family family = {0};
    size_t n_processes = descendants_list(&family.members);
    descendants_adopt(&family, n_processes, getpid());
    for (size_t i = 0; i < family.n; i++) {
        descendants_adopt(&family, n_processes, family.members[i].pid);
    }
    if (scope == DESCENDANTS_WITHOUT_AGENTS) {
        descendants_spare_agents(&family);
    }
    for (size_t i = 0; i < family.n; i++) {
        if (descendants_is_server(family.members[i].pid)) {
            descendants_spare(&family, i);
        }
    }
    return family;
}

pid_t descendants_find_child(enum descendants_scope scope)
{
    struct family family = descendants_find(scope);
    pid_t pid = 0;
    for (size_t i = 0; i < family.n && pid == 0; i++) {
        if (!family.members[i].is_spared) {
            pid = family.members[i].pid;
        }
    }
    free(family.members);
    return pid;
}

/* A child in the group proves that the group's number has not been reused. */
static bool descendants_are_in_known_group(void)
{
    pid_t group = descendants_known_group;
    siginfo_t info;
    return group > 0 && waitid(P_PGID, (id_t)group, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

/* A shell starts background processes with INT and QUIT ignored, and nohup(1) adds HUP. Any other
 * process that ignores the signal has chosen that itself, as a cleanup does. */
static bool descendants_is_shielded(pid_t pid, int signo)
{
    return proc_ignores(pid, signo) && proc_ignores(pid, SIGINT) && proc_ignores(pid, SIGQUIT) &&
           !proc_ignores(pid, SIGTERM);
}

/* If rlock itself runs under nohup(1), all descendants ignore HUP. */
static bool descendants_is_under_nohup(pid_t pid)
{
    return proc_ignores(pid, SIGHUP) && !proc_ignores(pid, SIGTERM) &&
           !proc_ignores(getpid(), SIGHUP);
}

static bool descendants_has_received(pid_t pid, const struct descendants_steps *steps)
{
    bool is_reached = steps->reach == DESCENDANTS_REACH_ALL ||
                      (steps->reach == DESCENDANTS_REACH_GROUP && getpgid(pid) == steps->group);
    return is_reached && !descendants_is_shielded(pid, steps->signo);
}

static bool descendants_is_step(const struct relative *one, const struct descendants_steps *steps)
{
    if (one->is_spared) {
        return false;
    }
    /* A process that has received the signal might be cleaning up, however it was started. */
    if (steps->includes_servers || descendants_has_received(one->pid, steps)) {
        return true;
    }
    return getsid(one->pid) == steps->session &&
           (steps->includes_nohup || !descendants_is_under_nohup(one->pid));
}

void descendants_spare_servers(const struct descendants_steps *steps)
{
    struct family family = descendants_find(steps->scope);
    size_t n_servers = 0;
    for (size_t i = 0; i < family.n; i++) {
        const struct relative *one = &family.members[i];
        bool is_orphan = one->parent == getpid() && one->pid != steps->group;
        if (is_orphan && !descendants_is_step(one, steps)) {
            family.members[n_servers++] = *one;
        }
    }
    free(descendants_servers.members);
    descendants_servers = (struct family){.members = family.members, .n = n_servers};
}

pid_t descendants_find_step(const struct descendants_steps *steps)
{
    struct family family = descendants_find(steps->scope);
    pid_t pid = descendants_are_in_known_group() ? descendants_known_group : 0;
    for (size_t i = 0; i < family.n && pid == 0; i++) {
        if (descendants_is_step(&family.members[i], steps)) {
            pid = family.members[i].pid;
        }
    }
    free(family.members);
    return pid;
}

static bool descendants_is_spared(const struct family *family, pid_t pid)
{
    for (size_t i = 0; i < family->n; i++) {
        if (family->members[i].pid == pid) {
            return family->members[i].is_spared;
        }
    }
    return false;
}

/* Every process of the job descends from a child of this process. That child stays listed until it
 * is reaped, so the search cannot miss a process that forks into the background meanwhile. */
bool descendants_are_spared(enum descendants_scope scope)
{
    pid_t children[DESCENDANTS_CHILDREN_MAX];
    if (scope == DESCENDANTS_ALL && descendants_servers.n == 0) {
        return false;
    }
    struct family family = descendants_find(scope);
    size_t n_children = proc_own_children(children, DESCENDANTS_CHILDREN_MAX);
    bool are_spared = family.n > 0;
    for (size_t i = 0; i < family.n; i++) {
        are_spared = are_spared && family.members[i].is_spared;
    }
    for (size_t i = 0; i < n_children; i++) { /* the search does not find hidden processes */
        are_spared = are_spared && descendants_is_spared(&family, children[i]);
    }
    free(family.members);
    return are_spared;
}

pid_t descendants_find_in_session(enum descendants_scope scope, pid_t session)
{
    pid_t children[DESCENDANTS_CHILDREN_MAX];
    struct family family = descendants_find(scope);
    size_t n_children = proc_own_children(children, DESCENDANTS_CHILDREN_MAX);
    pid_t pid = descendants_are_in_known_group() ? descendants_known_group : 0;
    for (size_t i = 0; i < family.n && pid == 0; i++) {
        if (!family.members[i].is_spared && getsid(family.members[i].pid) == session) {
            pid = family.members[i].pid;
        }
    }
    for (size_t i = 0; i < n_children && pid == 0; i++) { /* as in descendants_are_spared() */
        if (!descendants_is_spared(&family, children[i]) && getsid(children[i]) == session) {
            pid = children[i];
        }
    }
    free(family.members);
    return pid;
}

/* --- signalling ------------------------------------------------------------------------------- */

void descendants_kill(pid_t pid, int signo)
{
    (void)kill(pid, signo);
    if (signo == SIGTERM || signo == SIGHUP) {
        (void)kill(pid, SIGCONT);
    }
}

void descendants_set_group(pid_t group)
{
    descendants_known_group = group;
}

static void descendants_kill_known_group(int signo)
{
    if (descendants_are_in_known_group()) {
        descendants_kill(-descendants_known_group, signo);
    }
}

/* A signal to a whole group cannot miss a process that is just being started. So its members are
 * signalled one by one only if the group has a spared process, such as git's credential cache. */
static void descendants_kill_group(const struct family *family, pid_t group, int signo)
{
    bool has_spared = false;
    for (size_t i = 0; i < family->n && !has_spared; i++) {
        has_spared = family->members[i].is_spared && getpgid(family->members[i].pid) == group;
    }
    if (!has_spared) {
        descendants_kill(-group, signo);
        return;
    }
    for (size_t i = 0; i < family->n; i++) {
        if (!family->members[i].is_spared && getpgid(family->members[i].pid) == group) {
            descendants_kill(family->members[i].pid, signo);
        }
    }
}

void descendants_signal_group(enum descendants_scope scope, pid_t group, int signo)
{
    struct family family = descendants_find(scope);
    descendants_kill_group(&family, group, signo);
    free(family.members);
}

void descendants_signal(enum descendants_scope scope, pid_t group, int signo)
{
    struct family family = descendants_find(scope);
    if (group > 0) {
        descendants_kill_group(&family, group, signo);
    } else {
        descendants_kill_known_group(signo);
    }
    for (size_t i = 0; i < family.n; i++) {
        const struct relative *one = &family.members[i];
        if (!one->is_spared && (group == 0 || getpgid(one->pid) != group)) {
            descendants_kill(one->pid, signo);
        }
    }
    free(family.members);
}

void descendants_signal_children(enum descendants_scope scope, int signo)
{
    struct family family = descendants_find(scope);
    for (size_t i = 0; i < family.n; i++) {
        const struct relative *one = &family.members[i];
        if (!one->is_spared && one->parent == getpid()) {
            descendants_kill(one->pid, signo);
        }
    }
    free(family.members);
}

static void descendants_terminate(pid_t pid, int end_signo)
{
    (void)kill(pid, proc_ignores(pid, end_signo) ? SIGTERM : end_signo);
    (void)kill(pid, SIGCONT); /* a stopped process would not act on the signal */
}

/* A process group of its own is one step, including the processes that its cleanup starts. The
 * command's group has many steps. */
static pid_t descendants_find_step_id(pid_t pid, const struct descendants_steps *steps)
{
    pid_t group = getpgid(pid);
    return group == steps->group ? pid : group;
}

static bool descendants_was_terminated(pid_t id)
{
    for (size_t i = 0; i < descendants_terminated.n; i++) {
        if (descendants_terminated.ids[i] == id) {
            return true;
        }
    }
    return false;
}

/* False: no memory. */
static bool descendants_note_terminated(pid_t id)
{
    size_t n = descendants_terminated.n;
    pid_t *ids = reallocarray(descendants_terminated.ids, n + 1, sizeof(*ids));
    if (ids == NULL) {
        return false;
    }
    ids[n] = id;
    descendants_terminated.ids = ids;
    descendants_terminated.n = n + 1;
    return true;
}

/* Selects the member, and its descendants in `group` that have missed the signal, too. */
static void descendants_select_unaware(struct family *family, size_t at, pid_t group,
                                       const struct descendants_steps *steps)
{
    struct relative *one = &family->members[at];
    char name[PROC_NAME_CAP];
    if (getpgid(one->pid) != group || descendants_has_received(one->pid, steps) ||
        !descendants_is_step(one, steps)) {
        return;
    }
    /* Without a handler, the process would have died of a TERM from its script. */
    if (steps->might_have_term && group == steps->group && proc_catches(one->pid, SIGTERM)) {
        return;
    }
    one->is_unaware = true;
    /* timeout(1) passes the signal on to its group, where a later copy would hit the cleanup. */
    if (strcmp(proc_name(one->pid, name), "timeout") == 0) {
        return;
    }
    for (size_t i = at + 1; i < family->n; i++) {
        if (family->members[i].parent == one->pid) {
            descendants_select_unaware(family, i, group, steps);
        }
    }
}

pid_t descendants_terminate_unaware(const struct descendants_steps *steps, int end_signo)
{
    struct family family = descendants_find(steps->scope);
    pid_t first = 0;
    for (size_t i = 0; i < family.n && family.members[i].parent == getpid(); i++) {
        pid_t pid = family.members[i].pid;
        if (!descendants_was_terminated(descendants_find_step_id(pid, steps))) {
            descendants_select_unaware(&family, i, getpgid(pid), steps);
        }
    }
    for (size_t i = 0; i < family.n; i++) {
        const struct relative *one = &family.members[i];
        if (one->is_unaware &&
            descendants_note_terminated(descendants_find_step_id(one->pid, steps))) {
            descendants_terminate(one->pid, end_signo);
            first = first != 0 ? first : one->pid;
        }
    }
    free(family.members);
    return first;
}

/* Reaps descendants that have ended. False: none is left. */
static bool descendants_is_left(enum descendants_scope scope)
{
    pid_t pid;
    while ((pid = waitpid(-1, NULL, WNOHANG)) > 0) {
    }
    return pid == 0 && !descendants_are_spared(scope);
}

void descendants_end_all(enum descendants_scope scope)
{
    while (descendants_is_left(scope)) {
        descendants_signal(scope, 0, SIGKILL);
        (void)poll(NULL, 0, DESCENDANTS_AGAIN_MS);
    }
}
