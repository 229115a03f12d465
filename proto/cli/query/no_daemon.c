/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Finds out why there is no daemon to talk to.
 *
 * The group is that of the socket, or of a directory on the way to it. Other daemons are found by
 * the paths of the sockets that listen on this host. unit.h reports on the service.
 */

#include "proto/cli/query/no_daemon.h"

#include "proto/cli/base/shell_line.h"
#include "proto/cli/base/socket_path.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/remedy.h"
#include "proto/rlock.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

enum { NO_DAEMON_GROUPS_MAX = 1024, NO_DAEMON_PATH_CAP = 512, NO_DAEMON_SERVICE_CAP = 72 };

/* `command` follows the text, and can be "". Does nothing if there is no room for the remedy. */
__attribute__((format(printf, 3, 4))) static void no_daemon_add_command(
    struct no_daemon_diagnosis *diagnosis, const char *command, const char *fmt, ...)
{
    if (diagnosis->n_remedies == NO_DAEMON_REMEDIES_MAX) {
        return;
    }
    struct no_daemon_remedy *remedy = &diagnosis->remedies[diagnosis->n_remedies++];
    va_list args;
    va_start(args, fmt);
    vsnprintf(remedy->text, sizeof(remedy->text), fmt, args);
    va_end(args);
    snprintf(remedy->command, sizeof(remedy->command), "%s", command);
}

#define no_daemon_add_remedy(diagnosis, ...) no_daemon_add_command(diagnosis, "", __VA_ARGS__)

/* The path of the socket, and the option or variable that names it. Returns ret. */
static const char *no_daemon_place(char ret[NO_DAEMON_PATH_CAP])
{
    const char *origin = socket_path_origin();
    if (origin == NULL) {
        return rlock_socket_path();
    }
    snprintf(ret, NO_DAEMON_PATH_CAP, "%.400s, which %s names", rlock_socket_path(), origin);
    return ret;
}

/* --- rights ----------------------------------------------------------------------------------- */

/* The group that is allowed to use the socket; 0: no group but root's is. */
static gid_t no_daemon_group(const char *path)
{
    char place[NO_DAEMON_PATH_CAP];
    struct stat status;
    char *end;
    snprintf(place, sizeof(place), "%s", path);
    mode_t wanted = S_IWGRP;
    while (stat(place, &status) != 0) {
        end = strrchr(place, '/');
        if (errno != EACCES || end == NULL || end == place) {
            return 0;
        }
        *end = '\0'; /* this directory may be the one that is closed */
        wanted = S_IXGRP;
    }
    return (status.st_mode & wanted) != 0 ? status.st_gid : 0;
}

/* Whether the system knows the user as a member: then only this login does not know it yet. */
static bool no_daemon_is_member(const struct passwd *user, gid_t group)
{
    gid_t groups[NO_DAEMON_GROUPS_MAX];
    int n = NO_DAEMON_GROUPS_MAX;
    bool is_member = false;
    (void)getgrouplist(user->pw_name, user->pw_gid, groups, &n);
    for (int i = 0; i < n && i < NO_DAEMON_GROUPS_MAX; i++) {
        is_member |= groups[i] == group;
    }
    return is_member;
}

static void no_daemon_diagnose_rights(struct no_daemon_diagnosis *diagnosis)
{
    char place[NO_DAEMON_PATH_CAP];
    gid_t gid = no_daemon_group(rlock_socket_path());
    const struct group *group = getgrgid(gid);
    const struct passwd *user = getpwuid(geteuid());
    snprintf(diagnosis->problem, sizeof(diagnosis->problem), "not allowed to use %s",
             no_daemon_place(place));
    if (gid == 0) {
        no_daemon_add_remedy(diagnosis, "check the permissions of the socket and its directories");
    } else if (group == NULL) {
        no_daemon_add_remedy(diagnosis,
                             "join the group %u; for a container, use --group-add or "
                             "supplementalGroups",
                             (unsigned)gid);
    } else if (user != NULL && no_daemon_is_member(user, group->gr_gid)) {
        no_daemon_add_remedy(diagnosis,
                             "you are in the group %s, but this login is older: log in again",
                             group->gr_name);
    } else {
        char command[NO_DAEMON_TEXT_CAP];
        struct shell_line names = {0};
        shell_line_add(&names, group->gr_name);
        shell_line_add(&names, user != NULL ? user->pw_name : "USER");
        snprintf(command, sizeof(command), "sudo usermod -aG %s", names.text);
        no_daemon_add_command(diagnosis, command,
                              "join the group %s, and log in again:", group->gr_name);
    }
}

/* --- the service ------------------------------------------------------------------------------ */

/* Whether another user cannot have made the socket, to play the daemon. */
static bool no_daemon_is_trusted(const char *path)
{
    const struct passwd *daemon = getpwnam("rlockd");
    struct stat status;
    return stat(path, &status) == 0 &&
           (status.st_uid == 0 || status.st_uid == geteuid() ||
            (daemon != NULL && status.st_uid == daemon->pw_uid)) &&
           access(path, W_OK) == 0;
}

/* Only its path suggests that the socket is a daemon's. */
static void no_daemon_offer_socket(struct no_daemon_diagnosis *diagnosis, const char *path)
{
    char command[NO_DAEMON_TEXT_CAP];
    struct shell_line quoted = {0};
    shell_line_add(&quoted, path);
    snprintf(command, sizeof(command), "to use it: %s%s",
             socket_path_is_from_option() ? "--socket " : "export RLOCK_SOCKET=", quoted.text);
    no_daemon_add_command(diagnosis, command,
                          "another socket might belong to a daemon, perhaps with other locks;");
}

/* Offers the sockets of other daemons on this host that this user is allowed to use. */
static void no_daemon_offer_others(struct no_daemon_diagnosis *diagnosis, const char *path)
{
    /* address, references, protocol, flags, type, state, inode, path */
    static const char form[] = "%*s %*s %*s %lx %*s %*s %*s %511s";
    const unsigned long listening = 0x10000; /* __SO_ACCEPTCON */
    char line[NO_DAEMON_PATH_CAP + 128], other[NO_DAEMON_PATH_CAP];
    FILE *sockets = fopen("/proc/net/unix", "re");
    unsigned long flags;
    while (sockets != NULL && diagnosis->n_remedies < NO_DAEMON_REMEDIES_MAX &&
           fgets(line, sizeof(line), sockets) != NULL) {
        if (sscanf(line, form, &flags, other) == 2 && (flags & listening) != 0 && other[0] == '/' &&
            strstr(other, "rlockd") != NULL && strcmp(other, path) != 0 &&
            no_daemon_is_trusted(other)) {
            no_daemon_offer_socket(diagnosis, other);
        }
    }
    if (sockets != NULL) {
        fclose(sockets);
    }
}

/* States of the service in systemd, and what to type then. The service's name ends each command. */
static const struct {
    const char *state, *text, *command;
} no_daemon_states[] = {
    {"masked", "the service is masked, perhaps on purpose:", "sudo systemctl unmask"},
    {"failed", "after you have removed the cause:", "sudo systemctl restart"},
    {"inactive", "the service is not started:", "sudo systemctl enable --now"},
    {"activating",
     "try again in a moment, because systemd is starting the service:", "systemctl status"},
    {"active",
     "the service listens on another socket; to see which:", "systemctl list-sockets | grep"},
};

static void no_daemon_advise_state(struct no_daemon_diagnosis *diagnosis, const char *service,
                                   const char *state)
{
    char command[NO_DAEMON_PATH_CAP];
    for (size_t i = 0; i < sizeof(no_daemon_states) / sizeof(no_daemon_states[0]); i++) {
        if (strcmp(state, no_daemon_states[i].state) == 0) {
            snprintf(command, sizeof(command), "%s %s", no_daemon_states[i].command, service);
            no_daemon_add_command(diagnosis, command, "%s", no_daemon_states[i].text);
        }
    }
}

static bool no_daemon_is_service(void)
{
    return strncmp(rlock_socket_path(), "/run/rlockd", strlen("/run/rlockd")) == 0 &&
           access("/run/systemd/system", F_OK) == 0;
}

/* The socket of the service rlockd@NAME is in /run/rlockd@NAME. The name needs no quotes. */
static void no_daemon_name_service(char ret[NO_DAEMON_SERVICE_CAP])
{
    char name[NO_DAEMON_SERVICE_CAP - sizeof("rlockd@")];
    char end = '\0';
    bool is_instance =
        sscanf(rlock_socket_path(), "/run/rlockd@%63[A-Za-z0-9_.-]%c", name, &end) == 2 &&
        end == '/';
    snprintf(ret, NO_DAEMON_SERVICE_CAP, "rlockd%s%s", is_instance ? "@" : "",
             is_instance ? name : "");
}

static void no_daemon_explain_failure(struct no_daemon_diagnosis *diagnosis, const char *name,
                                      const struct unit *unit)
{
    char command[NO_DAEMON_PATH_CAP];
    unit_read_failure(unit, &diagnosis->log);
    if (diagnosis->log.n_lines == 0 && geteuid() != 0) {
        no_daemon_add_command(diagnosis, remedy_doctor_as_root().text,
                              "the service has failed; to see its error:");
        return;
    }
    snprintf(command, sizeof(command), "%sjournalctl -u %s -n 20",
             getenv("SUDO_USER") != NULL ? "sudo " : "", name);
    no_daemon_add_command(diagnosis, command, "the service has failed; its log:");
}

/* Returns whether the service or its socket has failed. */
static bool no_daemon_diagnose_failure(struct no_daemon_diagnosis *diagnosis, const char *service,
                                       const struct unit *unit)
{
    char socket_name[NO_DAEMON_SERVICE_CAP + sizeof(".socket")];
    struct unit socket;
    snprintf(socket_name, sizeof(socket_name), "%s.socket", service);
    unit_inspect(socket_name, &socket);
    /* Without its socket, the service is not even tried, so its own error would be an old one. But
     * a socket that has hit a limit has only given up on the service. */
    if (socket.has_failed && strstr(socket.result, "limit-hit") == NULL) {
        no_daemon_explain_failure(diagnosis, socket_name, &socket);
    } else if (unit->has_failed) {
        no_daemon_explain_failure(diagnosis, service, unit);
    } else {
        return false;
    }
    no_daemon_advise_state(diagnosis, service, "failed");
    return true;
}

static void no_daemon_diagnose_service(struct no_daemon_diagnosis *diagnosis)
{
    char service[NO_DAEMON_SERVICE_CAP];
    struct unit unit;
    no_daemon_name_service(service);
    unit_inspect(service, &unit);
    if (strcmp(unit.load_state, "not-found") == 0) {
        no_daemon_add_remedy(diagnosis,
                             "rlockd is not installed as a service; install the package "
                             "rlockd, or follow README.md to install it from the source");
        return;
    }
    if (unit.active_state[0] == '\0') {
        char command[NO_DAEMON_PATH_CAP];
        snprintf(command, sizeof(command), "rlockd -c /etc/rlockd/%s.conf", service);
        no_daemon_add_command(diagnosis, command,
                              "this host has no systemd, so start the daemon yourself:");
        no_daemon_add_remedy(
            diagnosis,
            "in a container, mount the directory of its socket, see rlockd-deployment(7)");
        return;
    }
    /* A masked service is also inactive, and needs both remedies. */
    no_daemon_advise_state(diagnosis, service, unit.load_state);
    if (!no_daemon_diagnose_failure(diagnosis, service, &unit)) {
        no_daemon_advise_state(diagnosis, service, unit.active_state);
    }
}

/* --- messages --------------------------------------------------------------------------------- */

void no_daemon_diagnose(int code, struct no_daemon_diagnosis *ret)
{
    char place[NO_DAEMON_PATH_CAP];
    *ret = (struct no_daemon_diagnosis){0};
    if (code == -EACCES) {
        no_daemon_diagnose_rights(ret);
        return;
    }
    snprintf(ret->problem, sizeof(ret->problem), "no daemon at %s: %s", no_daemon_place(place),
             rlock_strerror(code));
    /* Another daemon is no substitute for a service that is down: it can have other locks. */
    if (no_daemon_is_service()) {
        no_daemon_diagnose_service(ret);
        no_daemon_offer_others(ret, rlock_socket_path());
        return;
    }
    no_daemon_offer_others(ret, rlock_socket_path());
    if (ret->n_remedies > 0) {
        return;
    }
    if (socket_path_origin() != NULL) {
        no_daemon_add_remedy(ret, "check that %s names the daemon's listen.socket",
                             socket_path_origin());
    }
    no_daemon_diagnose_service(ret);
}

bool no_daemon_diagnose_silence(struct no_daemon_diagnosis *ret)
{
    char service[NO_DAEMON_SERVICE_CAP];
    char place[NO_DAEMON_PATH_CAP];
    struct unit unit;
    *ret = (struct no_daemon_diagnosis){0};
    if (!no_daemon_is_service()) {
        return false;
    }
    snprintf(ret->problem, sizeof(ret->problem), "no daemon replies at %s", no_daemon_place(place));
    no_daemon_name_service(service);
    unit_inspect(service, &unit);
    return no_daemon_diagnose_failure(ret, service, &unit);
}

/* Returns false if the socket is not that of a service, or its daemon has given no reason. */
static bool no_daemon_say_refusal(const char *what)
{
    char service[NO_DAEMON_SERVICE_CAP];
    char reason[UNIT_REFUSAL_CAP];
    no_daemon_name_service(service);
    if (!no_daemon_is_service() || !unit_read_refusal(service, reason)) {
        return false;
    }
    text_warn("%sthe service %s has failed to start: %s", what, service, reason);
    return true;
}

void no_daemon_suggest_doctor(void)
{
    if (!no_daemon_say_refusal("") && no_daemon_is_service()) {
        text_warn("if the service has failed to start, \"rlock doctor\" prints the cause");
    }
}

int no_daemon_say(const char *what, int code)
{
    const char *origin = socket_path_origin();
    if (code != -EACCES && no_daemon_say_refusal(what)) {
        return EX_UNAVAILABLE;
    }
    if (code == -EACCES) {
        struct no_daemon_diagnosis diagnosis = {0};
        no_daemon_diagnose_rights(&diagnosis);
        const struct no_daemon_remedy *remedy = &diagnosis.remedies[0];
        text_warn("%s%s: %s%s%s", what, diagnosis.problem, remedy->text,
                  remedy->command[0] != '\0' ? " " : "", remedy->command);
    } else if (origin != NULL) {
        text_warn("%sno daemon at %s: %s; check the path in %s, or start the daemon", what,
                  rlock_socket_path(), rlock_strerror(code), origin);
        no_daemon_suggest_doctor();
    } else {
        text_warn("%sno daemon at %s: %s; \"rlock doctor\" prints the remedy", what,
                  rlock_socket_path(), rlock_strerror(code));
    }
    return EX_UNAVAILABLE;
}

void no_daemon_say_silent(const char *what)
{
    text_warn("%sthe daemon does not reply", what);
    text_warn("check whether the rlockd at %s is stopped or overloaded", rlock_socket_path());
}
