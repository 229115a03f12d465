/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Recognizes a container, whose files are mounted by the user, and have other owners and groups
 * than on a machine.
 */

#include <stdlib.h>

/* The image sets this variable, and so do podman, LXC and systemd-nspawn. systemd does not pass it
 * on to services, which have their files as on any machine. */
static inline bool container_is_detected(void)
{
    const char *manager = getenv("container");
    return manager != NULL && manager[0] != '\0';
}
