/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Shortens a command line for a narrow column, so that the part that identifies the job remains:
 *
 *     rlock run -n nightly -- /usr/bin/python3 -u /srv/shop/manage.py send_reports --all
 *                             /usr/bin/python3 -u /srv/shop/manage.py send_reports --all
 *                                                           manage.py send_reports --all
 *                                                           manage.py sen…all
 */

#include <stddef.h>

/* Takes as many of these steps as it needs to fit `width` columns. `key` is the key of the lock. */
void shorten_command(char *command, const char *key, size_t width);
