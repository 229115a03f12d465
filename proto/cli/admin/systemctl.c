/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/systemctl.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SYSTEMCTL_NOT_RUN = 127 }; /* the exit status if systemctl cannot be executed */

[[noreturn]] static void systemctl_exec(const char *verb, int output_fd)
{
    /* systemctl would report its exit status there, and systemd would log a warning. */
    unsetenv("NOTIFY_SOCKET");
    alarm(SYSTEMCTL_TIMEOUT_MS / 1000); /* the timer survives exec */
    if (dup2(output_fd, STDOUT_FILENO) >= 0) {
        execlp("systemctl", "systemctl", verb, "--no-legend", "--full", (char *)NULL);
    }
    _exit(SYSTEMCTL_NOT_RUN);
}

/* Runs systemctl, and stores its output, which the caller frees; NULL: there was none. Returns
 * whether systemctl has exited with 0. */
static bool systemctl_run(const char *verb, char **ret_output)
{
    int fds[2];
    *ret_output = NULL;
    if (pipe2(fds, O_CLOEXEC) != 0) {
        return false;
    }
    pid_t pid = fork();
    if (pid == 0) {
        systemctl_exec(verb, fds[1]);
    }
    close(fds[1]);

    FILE *file = fdopen(fds[0], "r");
    if (file == NULL) {
        close(fds[0]);
    } else {
        size_t cap = 0;
        if (getdelim(ret_output, &cap, '\0', file) < 0) {
            free(*ret_output);
            *ret_output = NULL;
        }
        fclose(file);
    }
    int status;
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0 && file != NULL;
}

/* A line of `systemctl list-jobs`, such as "184 cron.service stop running". */
struct systemctl_line {
    uint32_t id;
    char unit[256], type[32], state[32];
};

/* Parses the next job in the output, and advances `rest`. False: there is none. */
static bool systemctl_parse_next(const char **rest, struct systemctl_line *ret_line)
{
    while (*rest != NULL) {
        const char *text = *rest;
        const char *end = strchr(text, '\n');
        *rest = end != NULL ? end + 1 : NULL;
        if (sscanf(text, "%" SCNu32 " %255s %31s %31s", &ret_line->id, ret_line->unit,
                   ret_line->type, ret_line->state) == 4) {
            return true;
        }
    }
    return false;
}

static bool systemctl_is_shutdown_target(const char *unit)
{
    static const char *const targets[] = {
        "poweroff.target", "reboot.target",      "halt.target",     "kexec.target",
        "exit.target",     "soft-reboot.target", "shutdown.target",
    };
    for (size_t i = 0; i < sizeof(targets) / sizeof(targets[0]); i++) {
        if (strcmp(unit, targets[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the ID of the shutdown's first job; UINT32_MAX: there is no shutdown. systemd numbers its
 * jobs in ascending order, and creates the job of a target before those of its dependencies. */
static uint32_t systemctl_find_shutdown_id(const char *output)
{
    uint32_t id = UINT32_MAX;
    struct systemctl_line line;
    while (systemctl_parse_next(&output, &line)) {
        if (line.id < id && strcmp(line.type, "start") == 0 &&
            systemctl_is_shutdown_target(line.unit)) {
            id = line.id;
        }
    }
    return id;
}

static enum systemctl_job systemctl_classify(const struct systemctl_line *line,
                                             uint32_t shutdown_id)
{
    bool is_running = strcmp(line->state, "running") == 0;
    if (strcmp(line->type, "stop") == 0) {
        return is_running ? SYSTEMCTL_STOPPING : SYSTEMCTL_WILL_STOP;
    }
    /* An older start job, such as one that is left from the boot, might never end. */
    if (strcmp(line->type, "start") == 0 && line->id >= shutdown_id) {
        return is_running ? SYSTEMCTL_STARTING : SYSTEMCTL_WILL_START;
    }
    return SYSTEMCTL_NO_JOB;
}

json_t *systemctl_list_jobs(void)
{
    char *output;
    json_t *jobs = systemctl_run("list-jobs", &output) ? json_object() : NULL;
    uint32_t shutdown_id = systemctl_find_shutdown_id(output);
    struct systemctl_line line;
    for (const char *rest = output; jobs != NULL && systemctl_parse_next(&rest, &line);) {
        enum systemctl_job job = systemctl_classify(&line, shutdown_id);
        if (job != SYSTEMCTL_NO_JOB) {
            json_object_set_new(jobs, line.unit, json_integer(job));
        }
    }
    free(output);
    return jobs;
}

enum systemctl_job systemctl_find_job(const json_t *jobs, const char *unit)
{
    const json_t *job = json_object_get(jobs, unit);
    return job != NULL ? (enum systemctl_job)json_integer_value(job) : SYSTEMCTL_NO_JOB;
}

bool systemctl_is_stopping(void)
{
    char *state;
    (void)systemctl_run("is-system-running", &state); /* fails in every state but "running" */
    if (state == NULL) {
        return false;
    }
    bool is_stopping = strcmp(state, "stopping\n") == 0;
    /* If the boot has not finished, systemd 239 reports these states even during a shutdown. */
    if (strcmp(state, "initializing\n") == 0 || strcmp(state, "starting\n") == 0) {
        json_t *jobs = systemctl_list_jobs();
        is_stopping = systemctl_find_job(jobs, "shutdown.target") == SYSTEMCTL_WILL_START;
        json_decref(jobs);
    }
    free(state);
    return is_stopping;
}

void systemctl_extend_timeout(int64_t ms)
{
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t path_len = path != NULL ? strlen(path) : 0;
    if (path_len == 0 || path_len >= sizeof(address.sun_path)) {
        return;
    }
    memcpy(address.sun_path, path, path_len);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; /* an abstract address */
    }
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    char text[64];
    snprintf(text, sizeof(text), "EXTEND_TIMEOUT_USEC=%" PRId64, ms * 1000);
    /* A lost message does no harm, because the caller repeats it long before the timeout. */
    (void)sendto(fd, text, strlen(text), MSG_NOSIGNAL, (const struct sockaddr *)&address,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_len));
    close(fd);
}
