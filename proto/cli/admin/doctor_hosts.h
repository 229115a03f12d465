/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Judges the other hosts: their databases, prefixes, clocks and names, and which of them are gone.
 *
 * The configuration file and the service of another host are unknown here, so no remedy names them.
 */

#include "proto/cli/admin/doctor_state.h"

void doctor_hosts_judge(struct doctor *doctor);
