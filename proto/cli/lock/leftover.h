/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Names a process that the command of `rlock run` has left behind, and that keeps the lock. People
 * who start a service in this way do not expect that.
 */

#include "proto/cli/lock/lock_holder.h"

#include <sys/types.h>

/* Prints the process on standard error, unless -q is given. */
void leftover_warn(const struct lock_holder *holder, pid_t pid);
/* Reports the process to the daemon, which shows it with the holder. The daemon forgets the report
 * when it restarts or is replaced, so the caller repeats it. */
void leftover_report(struct lock_holder *holder, pid_t pid);
