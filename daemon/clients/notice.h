/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Notifies the holder of a lock: `at_risk`, `safe`, `renewed`, `wanted` and `lost`.
 */

#include "daemon/clients/session/session.h"
#include "daemon/core/effect.h"

/* Sends the notification, unless the session has ended. A detached lock has no client to notify, so
 * the daemon reacts to its loss in the holder's place. */
void notice_send(struct session_set *sessions, enum effect_kind kind,
                 const struct fx_notice *notice);
/* Handles FX_LOST_LATE. */
void notice_handle_late_loss(struct session_set *sessions, const struct fx_notice *notice);
