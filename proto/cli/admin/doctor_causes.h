/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the remedy for an error of Redis or of the daemon, by words that occur in it. It also
 * knows the words of released daemons.
 */

#include "proto/cli/admin/doctor_state.h"

/* The following functions add lines to the remedy of the latest finding. */

/* For an error of Redis or of the daemon. `master` NULL: any master can be the cause. */
void doctor_causes_advise(struct doctor *doctor, const json_t *master, const char *error);
/* Says to make this change in the daemon's configuration, and how to apply it. */
void doctor_causes_advise_change(struct doctor *doctor, const char *change);
/* For a Redis that evicts keys. */
void doctor_causes_advise_policy(struct doctor *doctor, const json_t *master);
