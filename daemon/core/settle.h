/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The one decision of the core: compares what is wanted for a key with what is there, and asks for
 * what is missing.
 *
 * Each key that was touched is looked at, in the order of touching, until a look changes nothing.
 * That last look also finds out when time alone will change something: each instant that the code
 * checks with broker_is_due() is remembered. So no other code has to compute when to wake up.
 */

#include "daemon/core/state/state.h"

/* Settles all keys that were touched. A key ends if nobody wants it and no answer of Redis is due.
 * It stays readable until the end of the step. */
void settle_touched(struct broker *broker);
