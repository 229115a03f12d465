/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The findings of `rlock doctor`. Each is printed at once as text, or collected for --json.
 *
 * Scripts rely on the ids of the findings, so an id never changes:
 *
 *     problem  no_daemon, daemon_failed, redis_unusable, redis_denies, no_messages, lock_failed,
 *              records_failed, long_stall, eviction, no_info, sharded_address, no_wait,
 *              replicas_uncounted, sentinels_missing, several_masters, no_other_host,
 *              other_database, other_prefix, clock_differs
 *     advice   same_host_name, zone_differs, no_prefix, no_journal, missing_permissions,
 *              slow_failover, exposed_password, config_warning, pending_restart, pending_reload,
 *              pending_password, pending_error, eviction (while Redis has room),
 *              sentinels_missing (if the daemon can use CKQUORUM)
 *     note     sandbox, short_stall, sentinels_unchecked, lock_untested, journal_off, hosts_gone,
 *              hosts_unchecked, new_password
 */

#include "proto/cli/base/text.h"

#include <jansson.h>
#include <stddef.h>

enum { FINDINGS_TITLE_WIDTH = 6, FINDINGS_TEXT_CAP = 8192 };

enum findings_severity {
    FINDINGS_PROBLEM = 1, /* makes the exit status 1 */
    FINDINGS_ALONE,       /* a problem that every first host has, so its title is not "wrong" */
    FINDINGS_ADVICE,      /* the setup works, but could be better */
    FINDINGS_NOTE,        /* needs no action */
    FINDINGS_STALL,       /* a note whose line has the title "stall" */
};

struct findings {
    json_t *json;  /* the array that collects the findings; NULL: they are printed as text */
    bool is_error; /* remedies are printed as error messages, on stderr */
    size_t n_problems;
    size_t n_remedy_lines; /* of the latest finding */
};

/* `id` names the kind of the finding for scripts. Add a new one to the list above. */
void findings_add(struct findings *findings, enum findings_severity severity, const char *id,
                  const char *fmt, ...) __attribute__((format(printf, 4, 5)));
/* Adds a step to the remedy of the latest finding. As text, it is wrapped at 80 columns. `literal`
 * ends the step, and is never broken: a command or a path for the user to copy, or "". */
void findings_add_remedy(struct findings *findings, const char *literal, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/* Prints a line of the text report, after a title such as "host". */
#define findings_print_line(title, ...) text_line(FINDINGS_TITLE_WIDTH, title, __VA_ARGS__)
