/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads what the daemon replies about keys, and puts it into words for `show`, `list`, and commands
 * that wait for a lock or do not get it.
 */

#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int64_t reply_int(const json_t *object, const char *name, int64_t otherwise)
{
    const json_t *value = json_object_get(object, name);
    return json_is_integer(value) ? json_integer_value(value) : otherwise;
}

const char *reply_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

const char *reply_number(const json_t *object, const char *name, char ret[TEXT_AGE_CAP])
{
    int64_t number = reply_int(object, name, 0);
    snprintf(ret, TEXT_AGE_CAP, number > 0 ? "%" PRId64 : "-", number);
    return ret;
}

size_t reply_count_holders(const json_t *lock)
{
    return json_array_size(json_object_get(lock, "holders"));
}

const json_t *reply_find_holder(const json_t *lock, size_t at)
{
    return json_array_get(json_object_get(lock, "holders"), at);
}

const json_t *reply_first_holder(const json_t *lock)
{
    if (reply_count_holders(lock) == 0) {
        return json_object_get(lock, "elsewhere");
    }
    return reply_find_holder(lock, 0);
}

static void reply_set_hosts_in(const json_t *clients, const char *host)
{
    json_t *client;
    size_t i;
    json_array_foreach (clients, i, client) {
        json_object_set_new(client, "host", json_string(host));
    }
}

void reply_set_host(const json_t *lock, const char *host)
{
    reply_set_hosts_in(json_object_get(lock, "holders"), host);
    reply_set_hosts_in(json_object_get(lock, "waiting"), host);
}

const char *reply_permits(const json_t *holder, const char *after, char ret[TEXT_AGE_CAP])
{
    int64_t permits = reply_int(holder, "permits", 1);
    snprintf(ret, TEXT_AGE_CAP, "%" PRId64 " permits%s", permits, after);
    return permits > 1 ? ret : strcpy(ret, "");
}

const char *reply_kind(const json_t *object, const json_t *holder, char ret[TEXT_AGE_CAP])
{
    int64_t limit = reply_int(object, "limit", 0), permits = reply_int(holder, "permits", 1);
    const char *mode = reply_text(object, "mode");
    if (limit > 0 && permits > 1) {
        snprintf(ret, TEXT_AGE_CAP, "%u of limit %u", (unsigned)permits, (unsigned)limit);
    } else if (limit > 0) {
        snprintf(ret, TEXT_AGE_CAP, "limit %" PRId64, limit);
    } else if (permits > 1) { /* a list has no limit for a key that is held on another host */
        reply_permits(holder, "", ret);
    } else {
        snprintf(ret, TEXT_AGE_CAP, "%s", strcmp(mode, "exclusive") != 0 ? mode : "");
    }
    return ret;
}

bool reply_is_hidden(const json_t *holder)
{
    return json_object_get(holder, "pid") == NULL && json_object_get(holder, "uid") == NULL &&
           json_object_get(holder, "user") == NULL;
}

const char *reply_process(const json_t *holder, const char *before, char ret[REPLY_PROCESS_CAP])
{
    int64_t pid = reply_int(holder, "pid", 0);
    if (json_is_true(json_object_get(holder, "detached"))) {
        return strcpy(ret, "a token");
    }
    if (reply_is_hidden(holder)) {
        return strcpy(ret, "a process");
    }
    if (pid <= 0) {
        return strcpy(ret, REPLY_CONTAINER);
    }
    snprintf(ret, REPLY_PROCESS_CAP, "%s%" PRId64, before, pid);
    return ret;
}

const char *reply_user(const json_t *holder, bool with_host, char ret[REPLY_USER_CAP])
{
    char name[TEXT_USER_CAP];
    const char *user = reply_text(holder, "user"),
               *host = with_host ? reply_text(holder, "host") : "";
    snprintf(ret, REPLY_USER_CAP, "%.*s%s%s", TEXT_USER_CAP,
             user[0] != '\0' ? user : text_user(reply_int(holder, "uid", -1), name),
             host[0] != '\0' ? "@" : "", host);
    return ret;
}

const char *reply_job(const json_t *holder, char room[REPLY_JOB_CAP])
{
    const char *command = reply_text(holder, "leftover_command");
    int64_t pid = reply_int(holder, "leftover_pid", 0);
    if (pid == 0 && command[0] == '\0') {
        return reply_text(holder, "command");
    }
    if (command[0] == '\0') {
        snprintf(room, REPLY_JOB_CAP, "pid %" PRId64 " (left behind)", pid);
    } else if (pid == 0) {
        snprintf(room, REPLY_JOB_CAP, "%.256s (left behind)", command);
    } else {
        snprintf(room, REPLY_JOB_CAP, "%.256s (pid %" PRId64 ", left behind)", command, pid);
    }
    return room;
}

const char *reply_command(const json_t *holder, char room[REPLY_JOB_CAP])
{
    const char *job = reply_job(holder, room);
    /* The holder of another host has no uid. Root sees all commands of this host. */
    int64_t uid = reply_int(holder, "uid", -1);
    bool is_disclosed = uid >= 0 && (geteuid() == 0 || geteuid() == uid);
    return job[0] == '\0' && !is_disclosed ? "(see lease.describe)" : job;
}

const char *reply_daemon(const json_t *daemon, char ret[REPLY_DAEMON_CAP])
{
    const char *host = reply_text(daemon, "host");
    snprintf(ret, REPLY_DAEMON_CAP, "%s%s", host[0] != '\0' ? "" : "rlockd:",
             host[0] != '\0' ? host : reply_text(daemon, "instance"));
    return ret;
}

const char *reply_holder(const json_t *holder, char ret[TEXT_HOLDER_CAP])
{
    char user[TEXT_USER_CAP], process[REPLY_PROCESS_CAP], job[REPLY_JOB_CAP];
    const char *host = reply_text(holder, "host"), *name = reply_text(holder, "user");
    const char *command = reply_job(holder, job), *note = reply_text(holder, "note");
    if (host[0] != '\0' && name[0] == '\0') { /* it is being handed over there */
        snprintf(ret, TEXT_HOLDER_CAP, "host %s", host);
    } else if (reply_is_hidden(holder)) {
        snprintf(ret, TEXT_HOLDER_CAP, "%s of another user", reply_process(holder, "", process));
    } else {
        snprintf(ret, TEXT_HOLDER_CAP, "%s (%s)%s%s%s%s%s%s%s",
                 reply_process(holder, "pid ", process),
                 name[0] != '\0' ? name : text_user(reply_int(holder, "uid", -1), user),
                 host[0] != '\0' ? " on " : "", host, command[0] != '\0' ? ", " : "", command,
                 note[0] != '\0' ? " [" : "", note, note[0] != '\0' ? "]" : "");
    }
    text_clean(ret);
    return ret;
}

bool reply_is_resting(const json_t *lock)
{
    return strcmp(reply_text(lock, "state"), "resting") == 0;
}

/* For a key without a holder on this host, or whose holder is not disclosed. */
static const char *reply_why_nobody(const json_t *lock)
{
    bool is_endless = json_is_null(json_object_get(json_object_get(lock, "lease"), "remaining_ms"));
    if (reply_is_resting(lock)) {
        return REPLY_RESTING;
    }
    if (strcmp(reply_text(lock, "state"), "elsewhere") != 0) {
        return "with no holder on this host";
    }
    if (json_is_true(json_object_get(lock, "abandoned"))) {
        return REPLY_ABANDONED;
    }
    if (is_endless && json_object_get(lock, "type") != NULL) {
        return "not a lock, but other data in Redis";
    }
    return !json_is_true(json_object_get(lock, "foreign")) ? "held on another host"
           : is_endless ? "held by another program, without rlockd, and it never expires"
                        : "held by another program, without rlockd";
}

bool reply_is_of_former_daemon(const json_t *lock)
{
    return strcmp(reply_text(lock, "silence"), "former") == 0;
}

bool reply_is_silent(const json_t *lock)
{
    return reply_text(lock, "silent_host")[0] != '\0' || reply_text(lock, "silence")[0] != '\0';
}

const char *reply_silence(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    const char *host = reply_text(lock, "silent_host");
    if (reply_is_of_former_daemon(lock)) {
        snprintf(ret, TEXT_HOLDER_CAP, "left to expire by " REPLY_FORMER, host);
        return ret;
    }
    if (host[0] != '\0') {
        snprintf(ret, TEXT_HOLDER_CAP, "held on %s, whose daemon does not answer", host);
        return ret;
    }
    /* The names are lost if all hosts reboot at once, so it can even be this host's daemon. */
    if (reply_text(lock, "silence")[0] != '\0') {
        return strcpy(ret, "held by an unknown daemon that does not answer, perhaps from before a "
                           "reboot");
    }
    return NULL;
}

const char *reply_who(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    size_t n = reply_count_holders(lock);
    const json_t *holder = reply_first_holder(lock);
    char text[TEXT_HOLDER_CAP];
    if (json_is_object(holder)) {
        snprintf(ret, TEXT_HOLDER_CAP, "held by %.*s%s", TEXT_HOLDER_CAP - 32,
                 reply_holder(holder, text), n > 1 ? " and others" : "");
        return ret;
    }
    if (reply_silence(lock, ret) != NULL) {
        return ret;
    }
    if (reply_text(lock, "last_host")[0] != '\0') {
        snprintf(ret, TEXT_HOLDER_CAP, "released on %s, " REPLY_STILL_LOCKED,
                 reply_text(lock, "last_host"));
        return ret;
    }
    const char *error = reply_text(lock, "last_error");
    snprintf(ret, TEXT_HOLDER_CAP, error[0] != '\0' ? "%s (%s)" : "%s", reply_why_nobody(lock),
             error);
    return ret;
}

const char *reply_absence(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    const char *silent_host = reply_text(lock, "silent_host");
    if (reply_is_of_former_daemon(lock)) {
        snprintf(ret, TEXT_HOLDER_CAP, "(left by " REPLY_FORMER ")", silent_host);
        return ret;
    }
    if (silent_host[0] == '\0') {
        return text_absence(reply_text(lock, "state"));
    }
    snprintf(ret, TEXT_HOLDER_CAP, "(%s does not answer)", silent_host);
    return ret;
}

const char *reply_for_how_long(const json_t *lock, char ret[REPLY_HELD_CAP])
{
    size_t n = reply_count_holders(lock);
    const json_t *holder = reply_first_holder(lock);
    int64_t held_ms = reply_int(holder, "held_ms", reply_int(lock, "held_ms", -1));
    char age[TEXT_AGE_CAP];
    snprintf(ret, REPLY_HELD_CAP, ", for %s", text_age(held_ms, age));
    return n > 1 || held_ms < 0 ? strcpy(ret, "") : ret;
}

struct reply_left reply_find_left(const json_t *lock, const json_t *holder)
{
    int64_t least_ms = reply_int(holder, "at_least_ms", reply_int(lock, "at_least_ms", -1));
    int64_t most_ms = reply_is_resting(lock)
                          ? reply_int(json_object_get(lock, "lease"), "remaining_ms", least_ms)
                          : reply_int(holder, "max_hold_ms", -1);
    bool is_least = !reply_is_resting(lock) && least_ms > most_ms;
    return (struct reply_left){.ms = is_least ? least_ms : most_ms, .is_least = is_least};
}

const json_t *reply_only_holder(const json_t *lock)
{
    size_t n = reply_count_holders(lock);
    return n == 0 ? json_object_get(lock, "elsewhere") : n == 1 ? reply_find_holder(lock, 0) : NULL;
}

int64_t reply_left_ms(const json_t *lock)
{
    struct reply_left left = reply_find_left(lock, reply_only_holder(lock));
    return left.is_least ? -1 : left.ms;
}

const char *reply_left_text(const json_t *lock, const json_t *holder, char ret[TEXT_AGE_CAP])
{
    struct reply_left left = reply_find_left(lock, holder);
    char age[TEXT_AGE_CAP];
    snprintf(ret, TEXT_AGE_CAP, "%.24s%s", left.ms >= 0 ? text_age(left.ms, age) : "",
             left.ms >= 0 && left.is_least ? "+" : "");
    return ret;
}

const json_t *reply_find_run(const json_t *job)
{
    const json_t *run = json_object_get(job, "last_run");
    bool is_failed_start =
        json_object_get(run, "fence") == NULL && json_object_get(run, "exit_status") != NULL;
    return is_failed_start ? NULL : run;
}

const char *reply_last_run(const json_t *job, char ret[TEXT_HOLDER_CAP])
{
    const json_t *run = json_object_get(job, "last_run");
    const char *ending = reply_text(run, "ended"), *host = reply_text(run, "host");
    int64_t status = reply_int(run, "exit_status", -1);
    char result[2 * TEXT_AGE_CAP], age[TEXT_AGE_CAP];
    if (run == NULL) {
        return strcpy(ret, "none is recorded");
    }
    if (status >= 0) {
        snprintf(result, sizeof(result), "%s (exit=%" PRId64 ")", status == 0 ? "ok" : "failed",
                 status);
    } else if (ending[0] == '\0') {
        strcpy(result, "running");
    } else if (strcmp(ending, "gone") == 0) {
        strcpy(result, "unfinished");
    } else {
        snprintf(result, sizeof(result), "failed (%s)", ending);
    }
    snprintf(ret, TEXT_HOLDER_CAP, "%s, started %s ago%s%s", result,
             text_age(reply_int(run, "started_ms_ago", 0), age), host[0] != '\0' ? " on " : "",
             host);
    return ret;
}

const char *reply_stall_bound(const json_t *stall, char ret[REPLY_BOUND_CAP])
{
    char age[TEXT_AGE_CAP];
    int64_t whole_seconds = (reply_int(stall, "remaining_ms", 0) + 999) / 1000;
    snprintf(ret, REPLY_BOUND_CAP, ", for %s at most", text_age(whole_seconds * 1000, age));
    return ret;
}

const char *reply_stall(const json_t *stall, char ret[TEXT_HOLDER_CAP])
{
    char bound[REPLY_BOUND_CAP];
    snprintf(ret, TEXT_HOLDER_CAP, "%s%s", reply_text(stall, "text"),
             reply_stall_bound(stall, bound));
    return ret;
}
