/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Tries what locks and jobs need, because Redis can refuse a command for more reasons than a
 * missing permission. The daemon has tried the single commands (lua/trial.lua). If all of them
 * work, this file acquires, renews and releases a lock, and reads the records of jobs.
 */

#include "proto/cli/admin/doctor_state.h"

struct query;

/* Reports a stall, and makes the trial unless the stall can outlast it. Returns the code of a call
 * that the daemon has not answered, or 0. */
int doctor_trial_run(struct query *query, struct doctor *doctor);
/* Reports the commands that have failed in the daemon's trial. */
void doctor_trial_judge_commands(struct doctor *doctor);
