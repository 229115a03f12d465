/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets `sudo rlockd -t` see the configuration as the systemd service will see it. The settings of
 * the unit come from systemctl, so they include an administrator's drop-ins.
 *
 *     User, Group, SupplementaryGroups, WorkingDirectory, Environment, EnvironmentFile
 *         are applied to this process, so the kernel judges the permissions
 *     ProtectHome, PrivateTmp, InaccessiblePaths, BindPaths, LoadCredential and its relatives
 *         are only read, and unit_locate() reports their effect on a path
 */

#include <stdbool.h>

struct unit;

/* Makes this process the user of the service `name`, for good. The name must need no quotes in a
 * shell. Returns NULL if the caller is not root, or if no running systemd has that service. */
struct unit *unit_enter(const char *name);
void unit_free(struct unit *unit); /* accepts NULL */

const char *unit_user(const struct unit *unit);

enum unit_view {
    UNIT_SAME,          /* the service sees the same file as this process */
    UNIT_HIDDEN,        /* the service cannot see the directory `origin` */
    UNIT_COPY,          /* a credential, which systemd copies from the file `origin` */
    UNIT_NO_CREDENTIAL, /* a credential that systemd does not pass to this service */
    UNIT_UNKNOWN,       /* only the service has the file, such as an encrypted credential */
};

/* The unit owns the members. */
struct unit_file {
    enum unit_view view;
    const char *origin;
    int fd; /* UNIT_COPY: `origin`, as root has opened it; -1: it does not exist */
};

/* Returns what the service finds at the path. */
struct unit_file unit_locate(const struct unit *unit, const char *path);
