/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Describes the process of a client, for lists and the log.
 *
 * All of it comes from the kernel; nothing that a client says about itself is used. A process in
 * another pid namespace has neither pid nor command here.
 */

#include "daemon/clients/peer/process.h"

#include "daemon/base/text.h"
#include "daemon/clients/peer/cmdline.h"

#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <unistd.h>

enum { PROCESS_LINE_CAP = 768 };

/* /proc/PID/stat: room for its line, and the numbers of two fields as in proc(5). */
enum { PROCESS_STAT_CAP = 1024, PROCESS_STAT_NAME = 2, PROCESS_STAT_START = 22 };

void process_open(struct process *process, struct user_set *users, const struct creds *creds)
{
    *process = (struct process){.creds = *creds, .user = account_open(users, creds->uid)};
}

void process_close(struct process *process, struct user_set *users)
{
    account_close(users, process->user);
    cmdline_close(process->cmdline);
    free(process->name);
}

void process_look_up(struct process *process)
{
    if (process->cmdline == NULL && process->creds.pid > 0) {
        process->cmdline = cmdline_open(process->creds.pid, process->creds.uid);
    }
}

const char *process_cmdline(struct process *process)
{
    if (process->creds.pid <= 0) {
        return NULL;
    }
    process_look_up(process);
    const char *text = cmdline_text(process->cmdline);
    if (text == NULL || text[0] == '\0') { /* not read yet, or the process ended first */
        process->name =
            process->name != NULL ? process->name : cmdline_read_name(process->creds.pid);
        text = process->name;
    }
    return text[0] != '\0' ? text : NULL;
}

void process_print(struct process *process, char ret[PROCESS_TEXT_CAP])
{
    const char *cmdline = process_cmdline(process);
    char safe[TEXT_SAFE_CAP];
    int len = snprintf(ret, PROCESS_TEXT_CAP, "uid=%u", (unsigned)process->creds.uid);
    if (process->creds.pid > 0) {
        len +=
            snprintf(ret + len, PROCESS_TEXT_CAP - (size_t)len, " pid=%d", (int)process->creds.pid);
    }
    if (cmdline != NULL) {
        snprintf(ret + len, PROCESS_TEXT_CAP - (size_t)len, " command=\"%s\"",
                 text_quotable(cmdline, strlen(cmdline), safe));
    }
}

void process_log(struct process *process, enum account_log kind, enum log_level level,
                 const char *fmt, ...)
{
    char line[PROCESS_LINE_CAP], text[PROCESS_TEXT_CAP];
    struct log_limit *limit = account_log_limit(process->user, kind, level);
    va_list args;
    if (limit == NULL) {
        return;
    }
    va_start(args, fmt);
    vsnprintf(line, sizeof(line), fmt, args);
    va_end(args);
    process_print(process, text);
    log_due(limit, level, "%s %s", line, text);
}

/* --- its start -------------------------------------------------------------------------------- */

int64_t process_uptime_s(void)
{
    struct sysinfo info = {0};
    (void)sysinfo(&info); /* cannot fail */
    return info.uptime;
}

bool process_has_started_after(const struct process *process, int64_t uptime_s)
{
    char path[32], text[PROCESS_STAT_CAP];
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)process->creds.pid);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t len = read(fd, text, sizeof(text) - 1);
    close(fd);
    text[len > 0 ? len : 0] = '\0';
    /* The name is in parentheses, and can contain any character. */
    const char *field = strrchr(text, ')');
    for (int i = PROCESS_STAT_NAME; i < PROCESS_STAT_START && field != NULL; i++) {
        field = strchr(field + 1, ' ');
    }
    return field != NULL && strtoll(field, NULL, 10) > uptime_s * sysconf(_SC_CLK_TCK);
}

/* --- its end ---------------------------------------------------------------------------------- */

static void process_watch_on_poll(uv_poll_t *poll, int status, int events)
{
    const struct process_watch *watch = poll->data;
    (void)status;
    (void)events;
    uv_poll_stop(poll); /* it stays readable */
    watch->on_end(watch->owner);
}

struct process_watch *process_watch_open(uv_loop_t *loop, int fd, void (*on_end)(void *owner),
                                         void *owner)
{
    struct process_watch *watch = alloc_zeroed(1, sizeof(*watch));
    *watch = (struct process_watch){.fd = fd, .on_end = on_end, .owner = owner};
    if (uv_poll_init(loop, &watch->poll, fd) < 0) {
        close(fd);
        free(watch);
        return NULL;
    }
    watch->poll.data = watch;
    uv_poll_start(&watch->poll, UV_READABLE, process_watch_on_poll);
    return watch;
}

static void process_watch_on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void process_watch_close(struct process_watch *watch)
{
    if (watch != NULL) {
        uv_close((uv_handle_t *)&watch->poll, process_watch_on_closed);
        close(watch->fd);
    }
}
