/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Prints the results that only named sessions get. A result describes the whole lock, however many
 * keys it has. Each function sends the reply, and frees the request.
 */

#include "daemon/clients/session/request.h"

/* For FX_GRANTED and FX_REPEATED. */
void named_reply_granted(struct request *request, const struct fx_reply *reply);
/* For the last FX_REFRESHED of a request, if none of its keys was refused. */
void named_reply_refreshed(struct request *request);
/* For an unlock that has met a waiting lock request. */
void named_reply_withdrawn(struct request *request, const struct fx_reply *reply);
