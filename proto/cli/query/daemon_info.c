/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/daemon_info.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/peers.h"
#include "proto/cli/query/reply.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

enum { DAEMON_INFO_NOTE_MS = 1000 }; /* a warning is not worth a longer delay */

json_t *daemon_info_find_job(struct rlock_client *client, const char *key, int timeout_ms)
{
    json_t *page = link_lookup(client, "jobs", key, timeout_ms);
    json_t *job = json_incref(json_array_get(json_object_get(page, "jobs"), 0));
    json_decref(page);
    return job;
}

/* --- the version ------------------------------------------------------------------------------ */

const char *daemon_info_find_new_option(const struct args *args)
{
    /* Version 0.1.0 would refuse only the unlock, after the command has run. */
    if (args->on_success) {
        return "--on-success";
    }
    if (args->yield_signo != 0) {
        return "--yield";
    }
    return args->permits != 0 ? "--permits" : NULL;
}

int daemon_info_check_version(const json_t *hello, const char *name)
{
    const char *version = reply_text(hello, "version");
    if (strverscmp(version, "0.2.0") >= 0) {
        return 0;
    }
    text_warn("%s needs rlockd 0.2.0 or later, but the running daemon has version %s; install a "
              "newer rlockd and run \"rlock admin replace\"",
              name, version);
    return EX_USAGE;
}

int daemon_info_check_note_change(struct query *query, const char *name)
{
    if (query_say_failure(query, query_ask(query, "hello", NULL), "") != 0) {
        return query_fail(query, EX_UNAVAILABLE);
    }
    int status = daemon_info_check_version(query->result, name);
    return status != 0 ? query_fail(query, status) : 0;
}

/* The reply to `doctor`, whose `others` include the daemons that have the key; NULL: an error. */
static json_t *daemon_info_ask_holders(struct rlock_client *client, const char *key)
{
    json_t *doctor;
    if (link_call(client, "doctor", json_pack("{s:s}", "key", key), LINK_HANG_MS, &doctor) ==
        RLOCK_E_INVALID_PARAMS) {
        return link_lookup(client, "doctor", /* key= */ NULL, LINK_HANG_MS);
    }
    return doctor;
}

/* When that daemon last granted the key; INT64_MIN: its history does not say. */
static int64_t daemon_info_find_grant_ms(struct rlock_client *client, const json_t *daemon,
                                         const char *key)
{
    json_t *history, *params = json_pack("{s:s, s:i, s:s}", "key", key, "limit", 1, "instance",
                                         reply_text(daemon, "instance"));
    (void)link_call(client, "history", params, LINK_HANG_MS, &history);
    const json_t *last = json_array_get(json_object_get(history, "grants"), 0);
    int64_t age_ms = reply_int(last, "ended_ms_ago", 0) + reply_int(last, "held_ms", 0);
    int64_t granted_at_ms = last != NULL ? clock_now_ms() - age_ms : INT64_MIN;
    json_decref(history);
    return granted_at_ms;
}

bool daemon_info_was_granted_before(struct rlock_client *client, const char *key, const char *host,
                                    int64_t before_ms)
{
    json_t *doctor = daemon_info_ask_holders(client, key);
    const json_t *others = json_object_get(doctor, "others");
    const json_t *daemon = json_object_get(doctor, "server");
    int64_t latest_ms = INT64_MIN;
    for (size_t i = 0; daemon != NULL; daemon = json_array_get(others, i++)) {
        if (host[0] != '\0' && strcmp(reply_text(daemon, "host"), host) == 0) {
            latest_ms = clock_later(latest_ms, daemon_info_find_grant_ms(client, daemon, key));
        }
    }
    json_decref(doctor);
    return latest_ms != INT64_MIN && latest_ms < before_ms;
}

bool daemon_info_has_older_holder(struct rlock_client *client, const char *key, const char *version)
{
    json_t *doctor = daemon_info_ask_holders(client, key);
    if (doctor == NULL) {
        return false;
    }
    struct peers peers = {0};
    bool has_older = false;
    peers_take(&peers, doctor);
    for (size_t i = 0; i < json_array_size(peers.others); i++) {
        const char *other = reply_text(json_array_get(peers.others, i), "version");
        has_older |= other[0] != '\0' && strverscmp(other, version) < 0;
    }
    const json_t *daemons = json_object_get(doctor, "others"); /* 0.1.0 reports no version */
    for (size_t i = 0; i < json_array_size(daemons); i++) {
        has_older |= strcmp(reply_text(json_array_get(daemons, i), "error"), "too_old") == 0;
    }
    peers_deinit(&peers);
    json_decref(doctor);
    return has_older;
}

/* --- notes ------------------------------------------------------------------------------------ */

bool daemon_info_hides_note(struct rlock_client *client, const struct args *args, const char *note)
{
    if (note == NULL || note[0] == '\0' || !args_tells_conflicts(args)) {
        return false;
    }
    /* The warning is for a person. cron would mail it after every run. */
    if (!isatty(STDERR_FILENO)) {
        return false;
    }
    json_t *hello = link_lookup(client, "hello", /* key= */ NULL, DAEMON_INFO_NOTE_MS);
    const char *describe = reply_text(json_object_get(hello, "defaults"), "describe");
    bool is_hidden = describe[0] != '\0' && strcmp(describe, "yes") != 0;
    json_decref(hello);
    return is_hidden;
}

void daemon_info_warn_of_note(void)
{
    (void)fflush(stdout); /* the token stays the first line if both streams go to one file */
    text_warn("the note is visible only on this host; to show notes on all hosts, set "
              "lease.describe = yes in the daemon's configuration");
}
