/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The process of `rlock sandbox` that runs the command, and terminates what the command leaves
 * behind. sandbox.c has the drawing.
 */

#include "proto/cli/process/signals.h"

/*
 * Runs `argv`, or the user's shell if `argv` is empty, and passes on the signals whose numbers
 * arrive at `rlock_fd`. When the command ends or that socket is closed, it terminates all
 * descendants. Returns the command's exit status. All signals must be blocked.
 */
int sandbox_reaper_run(char **argv, struct signals *signals, int rlock_fd);
