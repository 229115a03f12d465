/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets a job run again after `force_unlock`. Its record would forbid that (job_gate.h), so the runs
 * so far stop counting for their periods. The reply waits until Redis has that change, so that a
 * rerun can follow at once on any host.
 *
 * If Redis does not store the change, the reply is `unavailable`, and the change is written later.
 */

#include "daemon/core/effect.h"

struct request;
struct session;

typedef void (*job_rerun_reply_fn)(struct request *request, const struct effect *effect);

/* Takes the core's reply to a `force_unlock`, and passes it on to `reply`, at once or later. The
 * refusal of a free key becomes FX_FORCED if a period has been ended. */
void job_rerun_allow(struct request *request, const struct effect *effect,
                     job_rerun_reply_fn reply);
/* The same for a notification, which gets no reply from the core. It cannot be used with
 * only_cooldown, because the key might have a holder. */
void job_rerun_allow_quietly(struct session *session, const char *key, size_t key_len);
