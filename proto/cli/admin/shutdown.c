/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock admin shutdown`, the ExecStop= command of rlockd.service. systemd stops the daemon, and
 * then the network, only after this command has ended. So when the machine shuts down, the command
 * lasts until the daemon's clients have gone:
 *
 *     other units stop          SIGTERM                     SIGKILL      give up
 *     --------------------------|---------------------------|------------|
 *                               0                           30 s         35 s
 *
 * Each round lists systemd's jobs. If no other unit is stopping, the round also lists the daemon's
 * clients and signals them. The command never releases a lock: the daemon does that, as always,
 * when the holder has ended. A stopping daemon waits for the releases that are still in flight.
 *
 * The command also lasts while a unit runs that systemd has started for the shutdown. That unit
 * gets no signal. Other clients are signalled meanwhile, because the unit might need their keys.
 * A unit that was already starting before the shutdown is not awaited, and its clients get signals.
 * If no unit is left to stop and no client remains, the command ends within a second.
 *
 * The exit status is 1 if holders remain or systemctl fails. With --json, the member `stopping`
 * says whether the machine is shutting down.
 */

#include "proto/cli/admin/systemctl.h"
#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/path.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/process/descendants.h"
#include "proto/cli/process/proc.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <grp.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    SHUTDOWN_KILL_MS = 30000,    /* from the first SIGTERM to SIGKILL */
    SHUTDOWN_GIVE_UP_MS = 35000, /* from the first SIGTERM to the end of the command */
    SHUTDOWN_PAUSE_MS = 100,     /* between two rounds */
    /* How long a starting unit is awaited while it holds no lock. Such a unit usually has no
     * timeout, and might itself wait for the daemon to stop, as in `systemctl stop redis`. */
    SHUTDOWN_IDLE_MS = 300000,
    /* No job runs between the end of one job and the start of the next. So the units count as
     * stopped only when this many rounds in a row have seen the same jobs, and none running. */
    SHUTDOWN_QUIET_ROUNDS = 3,
    SHUTDOWN_FAILURES_MAX = 3, /* of systemctl, in a row */
    /* systemd kills this command if it has made no progress for this time. */
    SHUTDOWN_EXTEND_MS = 2 * (SYSTEMCTL_TIMEOUT_MS + LINK_HANG_MS),
};

/* Limits of the protocol. */
enum {
    SHUTDOWN_LIST_KEYS = 1000,      /* the most keys in a reply to `list` */
    SHUTDOWN_LIST_CLIENTS = 10,     /* the most holders, and waiters, of a key in that reply */
    SHUTDOWN_INSPECT_CLIENTS = 100, /* the same for `inspect` */
};

enum { SHUTDOWN_PID_CAP = 16 };

struct shutdown {
    struct query *query;
    json_t *jobs;       /* the last result of systemctl_list_jobs() */
    int n_quiet_rounds; /* rounds in a row with these jobs, while no other unit was stopping */
    int n_failures;     /* rounds in a row in which systemctl has failed */
    int64_t begin_ms;   /* when the signals began; CLOCK_NEVER_MS while no client needs one */
    int64_t active_ms;  /* when the jobs last changed, or a starting unit last held a lock */
    json_t *signals;    /* maps a pid to the last signal that was sent to that process */
    bool has_clients;   /* this round has found a process that is worth another round */
};

/* --- units ------------------------------------------------------------------------------------ */

/* The units of rlockd do not count: each of them runs this command, and would wait for the rest. */
static bool shutdown_has_other_unit(json_t *jobs, enum systemctl_job job)
{
    for (void *at = json_object_iter(jobs); at != NULL; at = json_object_iter_next(jobs, at)) {
        const char *unit = json_object_iter_key(at);
        if (systemctl_find_job(jobs, unit) == job && strcmp(unit, "rlockd.service") != 0 &&
            fnmatch("rlockd@*.service", unit, 0) != 0) {
            return true;
        }
    }
    return false;
}

static void shutdown_check_units(struct shutdown *shutdown)
{
    json_t *jobs = systemctl_list_jobs();
    shutdown->n_failures = jobs == NULL ? shutdown->n_failures + 1 : 0;
    if (jobs == NULL || shutdown_has_other_unit(jobs, SYSTEMCTL_STOPPING)) {
        shutdown->n_quiet_rounds = 0;
    } else if (json_equal(jobs, shutdown->jobs)) {
        shutdown->n_quiet_rounds++;
    } else {
        shutdown->n_quiet_rounds = 1;
        shutdown->active_ms = clock_now_ms();
    }
    json_decref(shutdown->jobs);
    shutdown->jobs = jobs;
}

static bool shutdown_awaits_starting_unit(const struct shutdown *shutdown)
{
    return shutdown_has_other_unit(shutdown->jobs, SYSTEMCTL_STARTING) &&
           clock_now_ms() < shutdown->active_ms + SHUTDOWN_IDLE_MS;
}

/* --- processes -------------------------------------------------------------------------------- */

/* The job of the unit that the process belongs to. A slice does not count, because stopping it
 * signals no process. */
static enum systemctl_job shutdown_find_job(const struct shutdown *shutdown, pid_t pid)
{
    char cgroups[4 * PATH_MAX];
    (void)proc_read(pid, "cgroup", cgroups, sizeof(cgroups));
    for (char *rest = cgroups; rest != NULL;) {
        const char *name = strsep(&rest, "/\n");
        enum systemctl_job job = systemctl_find_job(shutdown->jobs, name);
        if (job != SYSTEMCTL_NO_JOB && fnmatch("*.slice", name, 0) != 0) {
            return job;
        }
    }
    return SYSTEMCTL_NO_JOB;
}

/* This includes the keeper of `rlock run`. */
static bool shutdown_is_rlock(pid_t pid)
{
    char name[PROC_NAME_CAP];
    return strcmp(proc_name(pid, name), "rlock") == 0 || descendants_is_keeper(pid);
}

static bool shutdown_is_rlock_hold(pid_t pid)
{
    char words[2 * PATH_MAX];
    size_t len = shutdown_is_rlock(pid) ? proc_read(pid, "cmdline", words, sizeof(words)) : 0;
    bool is_command = false; /* the first word is the program */
    for (const char *word = words; word < words + len; word += strlen(word) + 1) {
        if (is_command && word[0] != '-') {
            return strcmp(word, "hold") == 0;
        }
        is_command = strcmp(word, "--socket") != 0;
    }
    return false;
}

/* Returns the pids of the children of all threads. The caller frees the array. */
static json_t *shutdown_list_children(pid_t pid)
{
    char path[PATH_MAX];
    json_t *children = json_array();
    snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
    DIR *threads = opendir(path);
    if (threads == NULL) {
        return children;
    }
    for (const struct dirent *thread; (thread = readdir(threads)) != NULL;) {
        snprintf(path, sizeof(path), "/proc/%d/task/%s/children", (int)pid, thread->d_name);
        FILE *file = fopen(path, "re");
        if (file == NULL) {
            continue;
        }
        int child;
        while (fscanf(file, "%d", &child) == 1) {
            json_array_append_new(children, json_integer(child));
        }
        fclose(file);
    }
    closedir(threads);
    return children;
}

static pid_t shutdown_pid_at(const json_t *pids, size_t at)
{
    return (pid_t)json_integer_value(json_array_get(pids, at));
}

/* The process that gets SIGTERM for this client. After a restart of the daemon, the client of
 * `rlock run` is its keeper, which obeys only the signals that rlock passes on; see parent.h. */
static pid_t shutdown_choose_for_term(pid_t client)
{
    if (!descendants_is_keeper(client)) {
        return client;
    }
    pid_t parent = proc_parent(client); /* the guard, unless that was killed */
    pid_t rlock = shutdown_is_rlock(parent) ? parent : proc_parent(parent);
    return rlock > 1 && shutdown_is_rlock(rlock) ? rlock : client;
}

/* The keeper among the descendants, at most `depth` generations below; 0: there is none. */
/* NOLINTNEXTLINE(misc-no-recursion): limited by `depth` */
static pid_t shutdown_find_keeper(pid_t pid, int depth)
{
    if (descendants_is_keeper(pid)) {
        return pid;
    }
    pid_t keeper = 0;
    json_t *children = depth > 0 ? shutdown_list_children(pid) : NULL;
    for (size_t i = 0; keeper == 0 && i < json_array_size(children); i++) {
        keeper = shutdown_find_keeper(shutdown_pid_at(children, i), depth - 1);
    }
    json_decref(children);
    return keeper;
}

/* The process that gets SIGKILL for this client. For `rlock run`, that is the keeper: the guard
 * then kills the job at once. If rlock itself were killed, the job would get the time of -k. */
static pid_t shutdown_choose_for_kill(pid_t client)
{
    pid_t keeper = shutdown_is_rlock(client) ? shutdown_find_keeper(client, /* depth= */ 2) : 0;
    return keeper != 0 ? keeper : client;
}

/*
 * Sends the signal, unless the process has had it. Returns whether it was sent now.
 *
 * `rlock run` ends its command itself, and releases the lock afterwards. Any other program might
 * die at once and leave its children working without the lock, so they get the signal first.
 */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the tree of processes */
static bool shutdown_signal(struct shutdown *shutdown, pid_t pid, int signo)
{
    char name[SHUTDOWN_PID_CAP];
    snprintf(name, sizeof(name), "%d", (int)pid);
    if (reply_int(shutdown->signals, name, 0) == signo) {
        return false;
    }
    json_object_set_new(shutdown->signals, name, json_integer(signo));
    if (!shutdown_is_rlock(pid)) {
        json_t *children = shutdown_list_children(pid);
        for (size_t i = 0; i < json_array_size(children); i++) {
            (void)shutdown_signal(shutdown, shutdown_pid_at(children, i), signo);
        }
        json_decref(children);
    }
    (void)kill(pid, signo);
    if (signo == SIGTERM) {
        (void)kill(pid, SIGCONT); /* a stopped process would not handle the signal */
    }
    return true;
}

/* --- clients ---------------------------------------------------------------------------------- */

static bool shutdown_has_passed(const struct shutdown *shutdown, int64_t ms)
{
    return clock_now_ms() >= shutdown->begin_ms + ms;
}

/* The pid of a holder or waiter; 0: it has none that this command is allowed to signal. */
static pid_t shutdown_find_pid(const json_t *client)
{
    int64_t pid = reply_int(client, "pid", 0);
    return pid > 1 && pid <= INT_MAX ? (pid_t)pid : 0;
}

static void shutdown_end_client(struct shutdown *shutdown, const json_t *lock, pid_t client)
{
    bool is_late = shutdown_has_passed(shutdown, SHUTDOWN_KILL_MS);
    pid_t pid = is_late ? shutdown_choose_for_kill(client) : shutdown_choose_for_term(client);
    if (shutdown_signal(shutdown, pid, is_late ? SIGKILL : SIGTERM)) {
        shutdown->has_clients = true;
        text_warn("sent %s to pid %d, which holds or waits for %s", is_late ? "SIGKILL" : "SIGTERM",
                  (int)pid, reply_text(lock, "key"));
    }
}

static void shutdown_end_holder(struct shutdown *shutdown, const json_t *lock, const json_t *holder)
{
    /* `rlock take` has exited, and its pid might belong to another process by now. The work might
     * go on elsewhere, so the lock is left to expire. */
    if (json_is_true(json_object_get(holder, "detached"))) {
        return;
    }
    pid_t pid = shutdown_find_pid(holder);
    if (pid == 0) {
        return;
    }
    enum systemctl_job job = shutdown_find_job(shutdown, pid);
    if (job == SYSTEMCTL_STARTING) {
        shutdown->active_ms = clock_now_ms();
    }
    /* systemd has started the unit for the shutdown, or will stop it after the daemon. */
    if (job != SYSTEMCTL_NO_JOB) {
        return;
    }
    /* `rlock hold` would release the lock at once, while the script that it serves works on. */
    if (shutdown_is_rlock_hold(pid)) {
        return;
    }
    shutdown->has_clients = true;
    shutdown_end_client(shutdown, lock, pid);
}

/* The waiters come first, so that none of them gets the lock and starts its job. */
static void shutdown_end_clients_of(struct shutdown *shutdown, const json_t *lock)
{
    const json_t *waiters = json_object_get(lock, "waiting");
    for (size_t i = 0; i < json_array_size(waiters); i++) {
        pid_t pid = shutdown_find_pid(json_array_get(waiters, i));
        if (pid != 0 && shutdown_find_job(shutdown, pid) == SYSTEMCTL_NO_JOB) {
            shutdown_end_client(shutdown, lock, pid);
        }
    }
    for (size_t i = 0; i < reply_count_holders(lock); i++) {
        shutdown_end_holder(shutdown, lock, reply_find_holder(lock, i));
    }
}

/* --- the daemon ------------------------------------------------------------------------------- */

/* Makes root act as the owner of the socket's directory. False, with errno: that has failed. */
static bool shutdown_become_owner(void)
{
    char path[PATH_MAX];
    struct stat directory;
    if (stat(path_directory(rlock_socket_path(), path), &directory) != 0) {
        return false;
    }
    if (directory.st_uid == 0) {
        return true;
    }
    return setgroups(0, NULL) == 0 && setegid(directory.st_gid) == 0 &&
           seteuid(directory.st_uid) == 0;
}

/* The daemon's user can replace the socket by a symbolic link, which root must not follow. librlock
 * can reconnect during any call, so every call is made as that user. Takes over the params. */
static int shutdown_call(struct shutdown *shutdown, const char *method, json_t *params)
{
    bool is_root = geteuid() == 0;
    systemctl_extend_timeout(SHUTDOWN_EXTEND_MS);
    if (is_root && !shutdown_become_owner()) {
        text_warn("cannot connect to %s as the owner of its directory: %s", rlock_socket_path(),
                  strerror(errno));
        json_decref(params);
        return query_fail(shutdown->query, EX_UNAVAILABLE);
    }
    int code = query_call(shutdown->query, method, params);
    if (is_root && seteuid(0) != 0) {
        text_warn("cannot become root again: %s", strerror(errno));
        return query_fail(shutdown->query, EX_OSERR);
    }
    return code;
}

/* `lock` is an element of a reply to `list`, which might not name all clients of the key. Returns 0
 * or the code of an error. */
static int shutdown_handle_key(struct shutdown *shutdown, const json_t *lock)
{
    if (shutdown_has_passed(shutdown, SHUTDOWN_GIVE_UP_MS) &&
        !shutdown_awaits_starting_unit(shutdown)) {
        text_warn("giving up after %d seconds; the remaining locks are left to expire",
                  SHUTDOWN_GIVE_UP_MS / 1000);
        return query_fail(shutdown->query, EXIT_FAILURE);
    }
    if (reply_count_holders(lock) >= SHUTDOWN_LIST_CLIENTS ||
        reply_int(lock, "waiting_count", 0) > SHUTDOWN_LIST_CLIENTS) {
        json_t *params = json_pack("{s:s, s:i}", "key", reply_text(lock, "key"), "limit",
                                   SHUTDOWN_INSPECT_CLIENTS);
        /* `inspect` can fail for lack of Redis. The other clients then follow in later rounds. */
        if (shutdown_call(shutdown, "inspect", params) == 0) {
            lock = shutdown->query->result;
        }
    }
    shutdown_end_clients_of(shutdown, lock);
    return 0;
}

/* Signals the clients of all keys, and sets `has_clients`. Returns 0 or the code of an error. */
static int shutdown_end_clients(struct shutdown *shutdown)
{
    int code = 0;
    json_t *page = NULL;
    shutdown->has_clients = false;
    do {
        code = shutdown_call(shutdown, "list",
                             json_pack("{s:i, s:O*}", "limit", SHUTDOWN_LIST_KEYS, "after",
                                       json_object_get(page, "next")));
        json_decref(page);
        page = json_incref(shutdown->query->result);
        const json_t *locks = json_object_get(page, "locks");
        for (size_t i = 0; code == 0 && i < json_array_size(locks); i++) {
            code = shutdown_handle_key(shutdown, json_array_get(locks, i));
        }
    } while (code == 0 && json_is_string(json_object_get(page, "next")));
    json_decref(page);
    return code;
}

/* --- the command ------------------------------------------------------------------------------ */

static int shutdown_await_clients(struct shutdown *shutdown)
{
    for (;;) {
        systemctl_extend_timeout(SHUTDOWN_EXTEND_MS);
        shutdown_check_units(shutdown);
        /* Without the list of jobs, a signal might cut short a unit that has time to stop. */
        if (shutdown->n_failures == SHUTDOWN_FAILURES_MAX) {
            text_warn("systemctl list-jobs fails; the remaining locks are left to expire");
            return query_fail(shutdown->query, EXIT_FAILURE);
        }
        if (shutdown->n_quiet_rounds >= SHUTDOWN_QUIET_ROUNDS) {
            shutdown->begin_ms = clock_earlier(shutdown->begin_ms, clock_now_ms());
            int code = shutdown_end_clients(shutdown);
            if (code != 0) {
                return code;
            }
            if (!shutdown->has_clients) {
                if (!shutdown_awaits_starting_unit(shutdown)) {
                    return 0;
                }
                shutdown->begin_ms = CLOCK_NEVER_MS; /* a new client gets its full time */
            }
        }
        (void)usleep(SHUTDOWN_PAUSE_MS * 1000);
    }
}

int shutdown_command(struct query *query, const struct args *args)
{
    int code = 0;
    bool is_stopping = systemctl_is_stopping();
    if (is_stopping) {
        struct shutdown shutdown = {
            .query = query, .begin_ms = CLOCK_NEVER_MS, .signals = json_object()};
        query->timeout_ms = LINK_HANG_MS;
        code = shutdown_await_clients(&shutdown);
        json_decref(shutdown.jobs);
        json_decref(shutdown.signals);
    } else if (!args->is_json) {
        puts("the machine is not shutting down, so all clients keep running");
    }
    json_decref(query->result);
    query->result = json_pack("{s:b}", "stopping", is_stopping);
    return code;
}
