/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reports the settings and passwords that a restart of the daemon would change. The daemon works
 * until then, so these findings do not change the exit status.
 */

#include "proto/cli/admin/doctor_state.h"

void doctor_pending_judge(struct doctor *doctor);
