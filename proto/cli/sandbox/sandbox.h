/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * `rlock sandbox` runs a command with a private Redis and daemon, and removes everything
 * afterwards.
 */

struct args;

/* The command is args->rest; if that is empty, the user's shell. Returns the exit status. */
int sandbox_command(const struct args *args);
