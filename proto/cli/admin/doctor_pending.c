/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/admin/doctor_pending.h"

#include "proto/cli/admin/doctor_causes.h"
#include "proto/cli/query/remedy.h"
#include "proto/cli/query/reply.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

enum { PENDING_PASSWORD_CAP = 17 * 1024 }; /* more than the daemon accepts */

#define PENDING_DIFFERENCE "the configuration differs from what the daemon runs with: %s"

/* --- passwords -------------------------------------------------------------------------------- */

/* Reads a password without its line ends. Returns 0 or -errno. */
static int pending_read_password(const char *path, char ret[PENDING_PASSWORD_CAP])
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (fd < 0) {
        return -errno;
    }
    ssize_t len = pread(fd, ret, PENDING_PASSWORD_CAP - 1, 0);
    close(fd);
    if (len < 0) {
        return -EIO;
    }
    while (len > 0 && (ret[len - 1] == '\n' || ret[len - 1] == '\r')) {
        len--;
    }
    ret[len] = '\0';
    return 0;
}

/* The daemon sees only the time of the source's last change. Root can compare the contents. */
static void pending_judge_password(struct doctor *doctor, const char *source, const char *copy)
{
    char next[PENDING_PASSWORD_CAP] = "", current[PENDING_PASSWORD_CAP] = "";
    int r = pending_read_password(source, next);
    bool is_compared = (r == 0 || r == -ENOENT) && pending_read_password(copy, current) == 0;
    bool is_same = is_compared && strcmp(next, current) == 0;
    explicit_bzero(next, sizeof(next));
    explicit_bzero(current, sizeof(current));
    if (is_same) {
        return;
    }
    findings_add(
        &doctor->findings, FINDINGS_ADVICE, "pending_password",
        "the password in %s %s changed, and the daemon keeps the old one until its restart", source,
        is_compared ? "has" : "might have");
    if (!is_compared) {
        doctor_remedy(doctor, "to compare the passwords, run rlock doctor as root on the host");
    }
    doctor_causes_advise_restart(doctor, "as soon as Redis accepts the new password");
    doctor_remedy(doctor, DOCTOR_ROTATION);
}

static void pending_note_password_file(struct doctor *doctor, const char *path, const char *server)
{
    if (path[0] != '\0') {
        findings_add(
            &doctor->findings, FINDINGS_NOTE, "new_password",
            "%s has a new password, which the daemon will use for its next connection to %s", path,
            server);
    }
}

/* --- options ---------------------------------------------------------------------------------- */

/* The daemon's comparison does not find every error. */
static void pending_advise_check(struct doctor *doctor, const char *text)
{
    const char *path = reply_text(json_object_get(doctor->facts, "pending"), "config_path");
    doctor_remedy_literal(doctor, text, remedy_check(doctor->setup, path).text);
}

static void pending_report_restart(struct doctor *doctor, const char *names, const char *moves)
{
    if (moves[0] == '\0') {
        findings_add(&doctor->findings, FINDINGS_ADVICE, "pending_restart", PENDING_DIFFERENCE,
                     names);
        pending_advise_check(doctor, "undo the change, or check it:");
        doctor_causes_advise_restart(doctor, "then");
        return;
    }
    findings_add(&doctor->findings, FINDINGS_ADVICE, "pending_restart",
                 PENDING_DIFFERENCE "; at its next restart, this host would leave the other hosts "
                                    "for another %s, and no longer exclude them",
                 names, moves);
    doctor_remedy(doctor, "undo the change, or make it on all hosts together; see Moving to "
                          "another Redis in rlockd-redis(7)");
    pending_advise_check(doctor, "check the change:");
    if (strcmp(moves, "server") == 0) {
        doctor_causes_advise_restart(doctor, "only if the new setting leads to the same Redis");
    } else {
        doctor_causes_advise_restart(doctor, "only while the jobs of all hosts are stopped");
    }
}

void doctor_pending_judge(struct doctor *doctor)
{
    const json_t *pending = json_object_get(doctor->facts, "pending");
    const char *error_place = reply_text(pending, "error_place");
    const char *by_restart = reply_text(pending, "by_restart");
    const char *by_reload = reply_text(pending, "by_reload");
    const char *password_source = reply_text(pending, "password_source");
    if (error_place[0] != '\0') {
        findings_add(&doctor->findings, FINDINGS_ADVICE, "pending_error",
                     "a restart would fail, because the configuration now has an error at %s",
                     error_place);
        pending_advise_check(doctor, "correct the error that this command prints:");
    }
    if (by_restart[0] != '\0') {
        pending_report_restart(doctor, by_restart, reply_text(pending, "moves"));
    }
    if (by_reload[0] != '\0') {
        findings_add(&doctor->findings, FINDINGS_ADVICE, "pending_reload",
                     PENDING_DIFFERENCE "; a reload is enough to apply that", by_reload);
        pending_advise_check(doctor, "undo the change, or check it:");
        doctor_causes_advise_reload(doctor, "then");
    }
    if (password_source[0] != '\0') {
        pending_judge_password(doctor, password_source, reply_text(pending, "password_copy"));
    }
    pending_note_password_file(doctor, reply_text(pending, "password_file"), "Redis");
    pending_note_password_file(doctor, reply_text(pending, "sentinel_password_file"), "a Sentinel");
}
