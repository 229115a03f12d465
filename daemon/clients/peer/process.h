/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The process of a client: its user and command, as lists and the log show them, and its end.
 */

#include "daemon/base/err.h"
#include "daemon/clients/peer/account.h"
#include "daemon/clients/peer/creds.h"

#include <uv.h>

struct cmdline;

struct process {
    struct creds creds;
    struct user *user;
    struct cmdline *cmdline; /* NULL: nobody has asked for it yet */
    char *name;              /* shown while the command line is not known */
};

void process_open(struct process *process, struct user_set *users, const struct creds *creds);
void process_close(struct process *process, struct user_set *users);

/* Starts to look up the command line of the process, once, because it will be shown. */
void process_look_up(struct process *process);
/* The command line of the process, or its name if the command line is not known yet; NULL if
 * neither can be read. */
const char *process_cmdline(struct process *process);

/* The seconds since the boot, rounded up, on the clock by which the kernel dates processes. */
int64_t process_uptime_s(void);
/* Whether the process that has the pid now is known to have started after that time. This can
 * block, so it is only for the daemon's start. */
bool process_has_started_after(const struct process *process, int64_t uptime_s);

enum { PROCESS_TEXT_CAP = 400 };
/* Prints uid=0 pid=17 command="rlock hold a", as far as it is known. */
void process_print(struct process *process, char ret[PROCESS_TEXT_CAP]);

/* Logs a message with name=value pairs, followed by the process and its user. Limited for each kind
 * and user. */
void process_log(struct process *process, enum account_log kind, enum log_level level,
                 const char *fmt, ...) PRINTF_LIKE(4, 5);

/* Tells when the process has ended. Its socket does not tell that if a child has it, too. */
struct process_watch {
    uv_poll_t poll;
    int fd;
    void (*on_end)(void *owner); /* once */
    void *owner;                 /* may be exchanged at any time */
};

/* `fd` is from creds_open_death(), and is closed with the watch. NULL if there is no memory in the
 * kernel for one more. */
struct process_watch *process_watch_open(uv_loop_t *loop, int fd, void (*on_end)(void *owner),
                                         void *owner);
/* Memory is freed when the loop has closed the handle. NULL is allowed. */
void process_watch_close(struct process_watch *watch);
