/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks systemd about a shutdown. rlock does not link libsystemd, so it runs systemctl(1).
 */

#include <jansson.h>
#include <stdint.h>

enum { SYSTEMCTL_TIMEOUT_MS = 5000 }; /* systemctl is killed after this time */

enum systemctl_job {
    SYSTEMCTL_NO_JOB,
    SYSTEMCTL_WILL_STOP, /* a stop job that waits for another job */
    SYSTEMCTL_STOPPING,
    SYSTEMCTL_WILL_START, /* a start job that waits for another job */
    SYSTEMCTL_STARTING,
};

/* Whether the machine is shutting down. False if systemctl fails or is not installed. */
bool systemctl_is_stopping(void);

/* Returns all stop jobs, and the start jobs that were queued with the shutdown or later, as an
 * object whose keys are the units. The caller frees it. NULL: systemctl has failed. */
json_t *systemctl_list_jobs(void);

/* Looks a unit up in a result of systemctl_list_jobs(), which is allowed to be NULL. */
enum systemctl_job systemctl_find_job(const json_t *jobs, const char *unit);

/* Asks systemd not to time out the calling command of a unit during the next `ms`. */
void systemctl_extend_timeout(int64_t ms);
