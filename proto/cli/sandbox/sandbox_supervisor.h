/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The process of `rlock sandbox` that owns the folder, Redis and the daemon. sandbox.c has the
 * drawing.
 */

#include "proto/cli/sandbox/sandbox_programs.h"

/*
 * Creates the folder, starts the servers, and sends one byte to `rlock_fd` when the daemon grants
 * locks. When that socket is closed, it kills the servers, removes the folder and returns 0. If the
 * start fails, it prints the cause, cleans up likewise, and returns an exit status. All signals
 * must be blocked.
 */
int sandbox_supervisor_run(const char *folder, const struct sandbox_programs *programs,
                           int rlock_fd);
