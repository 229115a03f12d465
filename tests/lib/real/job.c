/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/lib/real/job.h"

#include "tests/lib/await.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

int job_run(const struct rlockd *host, const char *key, const char *line)
{
    return rlock_status("--socket", host->socket_path, "run", "--overdue", "1h", key, "sh", "-c",
                        line, NULL);
}

struct command *job_start(const struct rlockd *host, const char *options, const char *key)
{
    static const char line[] =
        "exec \"$0\" --socket \"$1\" run $2 \"$3\" sh -c 'echo running; read n; exit $n'";
    struct command *job = command_start(
        (const char *[]){"sh", "-c", line, rlock_program(), host->socket_path, options, key, NULL});
    command_expect(job, "running\n");
    return job;
}

void job_finish(struct command *job, int status)
{
    char line[16];
    snprintf(line, sizeof(line), "%d\n", status);
    command_type(job, line);
    ck_assert_int_eq(command_wait(job), status);
}

const char *job_state(const struct rlockd *host, const char *key)
{
    static char state[32];
    struct command *jobs = rlock_start("--socket", host->socket_path, "jobs", key, NULL);
    const char *line;
    strcpy(state, "none");
    while ((line = command_line(jobs)) != NULL) {
        if (strncmp(line, key, strlen(key)) == 0 && line[strlen(key)] == ' ') {
            ck_assert_int_eq(sscanf(line + strlen(key), "%31s", state), 1);
        }
    }
    int status = command_wait(jobs);
    if (status == EX_UNAVAILABLE) {
        return "unavailable";
    }
    bool is_healthy = strcmp(state, "new") == 0 || strcmp(state, "running") == 0 ||
                      strcmp(state, "ok") == 0 || strcmp(state, "paused") == 0 ||
                      strcmp(state, "running,paused") == 0;
    ck_assert_msg(status == (is_healthy ? 0 : 1), "status %d for the state %s", status, state);
    return state;
}

void job_await_state(const struct rlockd *host, const char *key, const char *state)
{
    struct await_wait wait = await_begin(AWAIT_MS_MAX);
    for (const char *found; strcmp(found = job_state(host, key), state) != 0;) {
        bool goes_on = await_pause(&wait);
        ck_assert_msg(goes_on, "%s stays %s instead of %s", key, found, state);
    }
}

void job_set_noon(void)
{
    char zone[16];
    snprintf(zone, sizeof(zone), "NOON%+d", (int)(time(NULL) / 3600 % 24) - 12);
    setenv("TZ", zone, 1);
}

static struct command *job_start_shell(struct command *(*start)(const char *const *argv),
                                       const struct rlockd *host, const char *line)
{
    static const char script[] = "export PATH=\"$(realpath \"${0%/*}\"):$PATH\" SHELL=/bin/sh "
                                 "RLOCK_SOCKET=\"$1\"; cd \"$2\" && eval \"$3\"";
    return start((const char *[]){"sh", "-c", script, rlock_program(), host->socket_path,
                                  scratch_dir(), line, NULL});
}

struct command *job_start_line(const struct rlockd *host, const char *line)
{
    return job_start_shell(command_start, host, line);
}

struct command *job_type_line(const struct rlockd *host, const char *line)
{
    return job_start_shell(command_start_on_terminal, host, line);
}

void job_expect_output(struct command *line, const char *pattern)
{
    command_expect_end(line);
    const char *said = line->said_len > 0 ? line->said : "";
    ck_assert_msg(fnmatch(pattern, said, 0) == 0, "\"%s\" does not match \"%s\"", said, pattern);
}

void job_expect_end(struct command *line, int status, const char *pattern)
{
    job_expect_output(line, pattern);
    ck_assert_int_eq(command_wait(line), status);
}
