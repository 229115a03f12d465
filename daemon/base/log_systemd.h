/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * systemd's journal as the target of the log, by its own socket. Messages there have fields that
 * can be searched for. Nothing here blocks.
 */

#include <stddef.h>

#define LOG_SYSTEMD_PATH "/run/systemd/journal/socket"

/*
 * Sends one line with its syslog priority. If `has_facts`, each name=value and name="value" in it
 * also becomes a field RLOCKD_NAME. Foreign text in such a line must have gone through
 * text_quotable() (text.h), or it could add fields. Returns false if there is no journal, or if it
 * does not accept the line now.
 */
bool log_systemd_send(const char *path, int priority, const char *text, size_t len, bool has_facts);
