/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Asks systemd about a shutdown. rlock does not link libsystemd, so it runs systemctl(1).
 */

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

enum { SYSTEMCTL_TIMEOUT_MS = 5000 }; /* systemctl is killed after this time */

/* Whether the machine is shutting down. False if systemctl fails or is not installed. */
bool systemctl_is_stopping(void);

/* Returns an object that maps each unit with a stop job to true if the job is running, and to false
 * if the job waits for another job. The caller frees it. NULL: systemctl has failed. */
json_t *systemctl_list_stop_jobs(void);

/* Asks systemd not to time out the calling command of a unit during the next `ms`. */
void systemctl_extend_timeout(int64_t ms);
