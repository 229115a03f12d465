/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Gives up everything that the daemon has in Redis, without a command, because a clone of this
 * machine has the same instance and keeps it (survive/twin.h).
 *
 * The other daemon has the same lease values, so a release would free a lock that is held there.
 * Leases that only this daemon had are left to expire. Holders are notified that their locks are
 * lost, and waiting claims keep their places on this host.
 */

#include "daemon/core/state/state.h"

/* Handles EV_CLONED. Afterwards all links count as connecting, and the daemon is new to every
 * master. The caller must change the instance before it reports a link as up. */
void disown_all(struct broker *broker);
