/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Judges Redis: whether the daemon can use each master, and whether its setup keeps locks safe.
 */

#include "proto/cli/admin/doctor_state.h"

void doctor_redis_judge(struct doctor *doctor);
void doctor_redis_judge_prefix(struct doctor *doctor);
