/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Builds the ACL line for the permissions that the daemon's Redis user lacks.
 *
 * An application can share that user, so the line only adds rules, and only for what the daemon
 * needs. It has a pattern only if a key or channel was denied: Redis rejects the whole line if the
 * user already has all keys or all channels.
 *
 * Redis 7 tells the daemon what is missing (lua/permissions.lua). Otherwise the errors must tell.
 */

#include "proto/cli/admin/doctor_state.h"

/* Whether the error says that the daemon's Redis user lacks a permission. */
bool doctor_permissions_is_denial(const char *error);
/* Adds to the remedy of the latest finding how to grant all permissions that are known to be
 * missing. `master` NULL: at every master. */
void doctor_permissions_advise(struct doctor *doctor, const json_t *master, const char *error);
/* Whether a master reports a missing command without which locks or messages fail. */
bool doctor_permissions_lacks_essential(const struct doctor *doctor);
/* Adds a finding for each master that reports missing permissions, unless an earlier finding has
 * advised on them. */
void doctor_permissions_judge_rest(struct doctor *doctor);
