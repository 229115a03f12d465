/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/unit.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <syslog.h>

enum {
    UNIT_COMMAND_CAP = 512,
    UNIT_START_MS = 5000,   /* the wait for the outcome of a start */
    UNIT_JOURNAL_MS = 1000, /* the wait for journald to store an error */
    UNIT_PAUSE_MS = 100,
    UNIT_EARLY_US = 1000000, /* a process can log before systemd has noted its start */
};

/* --- the state -------------------------------------------------------------------------------- */

static void unit_parse_property(struct unit *unit, const char *line)
{
    (void)sscanf(line, "LoadState=%39s", unit->load_state);
    (void)sscanf(line, "ActiveState=%39s", unit->active_state);
    (void)sscanf(line, "Result=%39s", unit->result);
    (void)sscanf(line, "InvocationID=%39[0-9a-f]", unit->invocation_id);
    (void)sscanf(line, "ExecMainPID=%" SCNd64, &unit->main_pid);
    (void)sscanf(line, "ExecMainStartTimestampMonotonic=%" SCNd64, &unit->started_at_us);
}

static bool unit_is_changing(const struct unit *unit)
{
    return strcmp(unit->active_state, "activating") == 0 ||
           strcmp(unit->active_state, "deactivating") == 0;
}

static struct unit unit_show(const char *name)
{
    struct unit unit = {0};
    char command[UNIT_COMMAND_CAP];
    char line[2 * UNIT_WORD_CAP];
    snprintf(command, sizeof(command),
             "systemctl show -p LoadState,ActiveState,Result,InvocationID,ExecMainPID,"
             "ExecMainStartTimestampMonotonic %s 2>/dev/null",
             name);
    FILE *systemctl = popen(command, "re");
    if (systemctl == NULL) {
        return unit;
    }
    while (fgets(line, sizeof(line), systemctl) != NULL) {
        unit_parse_property(&unit, line);
    }
    pclose(systemctl);
    /* In the pause before a restart, the unit is "activating", and keeps its last result. */
    unit.has_failed = strcmp(unit.active_state, "failed") == 0 ||
                      (unit_is_changing(&unit) && strcmp(unit.result, "success") != 0);
    return unit;
}

static bool unit_is_starting(const struct unit *unit)
{
    return strcmp(unit->active_state, "activating") == 0 && !unit->has_failed;
}

void unit_inspect(const char *name, struct unit *ret)
{
    int64_t end_ms = clock_now_ms() + UNIT_START_MS;
    *ret = unit_show(name);
    while (unit_is_starting(ret) && clock_now_ms() < end_ms) {
        (void)poll(NULL, 0, UNIT_PAUSE_MS);
        struct unit next = unit_show(name);
        /* While a client waits at the socket, one attempt follows another without a pause. */
        if (unit_is_starting(&next) && strcmp(next.invocation_id, ret->invocation_id) != 0) {
            ret->has_failed = true;
            return;
        }
        *ret = next;
    }
}

bool unit_read_refusal(const char *name, char ret[UNIT_REFUSAL_CAP])
{
    char command[UNIT_COMMAND_CAP];
    snprintf(command, sizeof(command), "systemctl show -p StatusText %s 2>/dev/null", name);
    FILE *systemctl = popen(command, "re");
    if (systemctl == NULL) {
        return false;
    }
    bool has_refused = fscanf(systemctl, "StatusText=cannot start: %199[ -~]", ret) == 1;
    pclose(systemctl);
    return has_refused;
}

/* --- the journal ------------------------------------------------------------------------------ */

/* The lines of one attempt. */
struct unit_entries {
    struct unit_log errors; /* of the unit's processes */
    struct unit_log rest;   /* their other lines, and systemd's report of their end */
    bool has_end;           /* `rest` has that report */
};

static int64_t unit_entry_number(const json_t *entry, const char *field)
{
    return strtoll(reply_text(entry, field), NULL, 10);
}

/* Appends the entry's message. A full log drops its oldest line. */
static void unit_log_add(struct unit_log *log, const json_t *entry)
{
    if (log->n_lines == UNIT_LOG_LINES_MAX) {
        log->n_lines--;
        memmove(log->lines, log->lines + 1, log->n_lines * sizeof(log->lines[0]));
    }
    char *line = log->lines[log->n_lines++];
    snprintf(line, UNIT_LOG_LINE_CAP, "%s", reply_text(entry, "MESSAGE"));

    /* A message that is not printable UTF-8 comes as an array of bytes. */
    const json_t *bytes = json_object_get(entry, "MESSAGE");
    for (size_t i = 0; i < json_array_size(bytes) && i + 1 < UNIT_LOG_LINE_CAP; i++) {
        line[i] = (char)json_integer_value(json_array_get(bytes, i));
        line[i + 1] = '\0';
    }
    text_clean(line);
}

static void unit_sort_entry(const struct unit *unit, const json_t *entry,
                            struct unit_entries *entries)
{
    int64_t priority = unit_entry_number(entry, "PRIORITY");
    /* An earlier daemon might have had the same pid. */
    if (unit_entry_number(entry, "__MONOTONIC_TIMESTAMP") < unit->started_at_us - UNIT_EARLY_US) {
        return;
    }
    if (unit_entry_number(entry, "_PID") != 1) {
        unit_log_add(priority <= LOG_ERR ? &entries->errors : &entries->rest, entry);
        return;
    }
    /* systemd's first complaint has the cause, and the later ones have its consequences. */
    if (priority <= LOG_NOTICE && !entries->has_end) {
        unit_log_add(&entries->rest, entry);
        entries->has_end = true;
    }
}

/* journald looks up a line's unit in /proc, which fails if the process has already ended. So the
 * daemon's lines are also selected by their pid. systemd marks its own lines with INVOCATION_ID,
 * also between fork and exec; any user can set that field, so the sender must match, too. */
static void unit_read_entries(const struct unit *unit, struct unit_entries *ret)
{
    char command[UNIT_COMMAND_CAP];
    const char *id = unit->invocation_id;
    *ret = (struct unit_entries){0};
    snprintf(command, sizeof(command),
             "journalctl --quiet --boot --lines=200 --output=json _SYSTEMD_INVOCATION_ID=%s"
             " + SYSLOG_IDENTIFIER=rlockd _PID=%" PRId64 " + INVOCATION_ID=%s _UID=0"
             " + INVOCATION_ID=%s _PID=%" PRId64 " 2>/dev/null",
             id, unit->main_pid, id, id, unit->main_pid);
    FILE *journalctl = popen(command, "re");
    if (journalctl == NULL) {
        return;
    }
    json_t *entry;
    while ((entry = json_loadf(journalctl, JSON_DISABLE_EOF_CHECK, NULL)) != NULL) {
        unit_sort_entry(unit, entry, ret);
        json_decref(entry);
    }
    pclose(journalctl);
}

void unit_read_failure(const struct unit *unit, struct unit_log *ret)
{
    struct unit_entries entries;
    ret->n_lines = 0;
    if (unit->invocation_id[0] == '\0') {
        return;
    }
    unit_read_entries(unit, &entries);
    int64_t end_ms = clock_now_ms() + UNIT_JOURNAL_MS;
    while (entries.errors.n_lines == 0 && clock_now_ms() < end_ms) {
        (void)poll(NULL, 0, UNIT_PAUSE_MS);
        unit_read_entries(unit, &entries);
    }
    *ret = entries.errors.n_lines > 0 ? entries.errors : entries.rest;
}
