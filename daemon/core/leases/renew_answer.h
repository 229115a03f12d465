/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Applies the answers of Redis to a held lease. An answer can be late: it then belongs to a renewal
 * that has timed out, or to an acquire from before the lease was held.
 */

#include "daemon/core/state/state.h"

/* Handles the last outcome of a command. */
void renew_answer_final(struct broker *broker, struct lease *lease,
                        const struct ev_outcome *outcome);
/* The master has executed a renewal, whose answer now waits for a replica. Meanwhile the renewal
 * counts for the window (window.h), so that a slow or dead replica costs no lock. */
void renew_answer_interim(struct broker *broker, struct lease *lease,
                          const struct ev_outcome *outcome);
