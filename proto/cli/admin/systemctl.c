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

static _Noreturn void systemctl_exec(const char *verb, int output_fd)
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

bool systemctl_is_stopping(void)
{
    char *state;
    (void)systemctl_run("is-system-running", &state); /* fails in every state but "running" */
    bool is_stopping = state != NULL && strcmp(state, "stopping\n") == 0;
    free(state);
    return is_stopping;
}

json_t *systemctl_list_stop_jobs(void)
{
    char *output;
    json_t *jobs = systemctl_run("list-jobs", &output) ? json_object() : NULL;
    char *rest = output;
    while (jobs != NULL && rest != NULL) {
        /* A line is like "184 cron.service stop running". */
        char unit[256], type[32], state[32];
        if (sscanf(strsep(&rest, "\n"), "%*s %255s %31s %31s", unit, type, state) == 3 &&
            strcmp(type, "stop") == 0) {
            json_object_set_new(jobs, unit, json_boolean(strcmp(state, "running") == 0));
        }
    }
    free(output);
    return jobs;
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
