/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lists of daemons: text with a line "INSTANCE TTL" for each, as Redis returns it (lua/hosts.lua).
 * An empty list may be NULL.
 */

/* Adds the lines of `more` that are not there yet. */
void host_list_add(char **list, const char *more);
/* Replaces the list by a copy of `lines`. */
void host_list_set(char **list, const char *lines);
