/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets a standby's pauses grow to a minute while the key's holder stays the same. Hundreds of hosts
 * can stand by for hours, and `watch` costs Redis a small part of what their attempts would.
 *
 *              a holder has refused           `watch` has named
 *              an attempt                     the holder
 *      AWAKE -----------------------> ASKING -------------------> WATCHING
 *        ^                              | no holder, or an error     | another holder or none,
 *        '------------------------------'----------------------------' or an error
 *
 * In the state AWAKE, the pauses are those of retry.h, unless the key has a long cooldown.
 *
 * So a standby usually takes over within a second. Nobody notifies it if an administrator ends a
 * cooldown, and the takeover then needs up to 10 seconds.
 */

#include "proto/cli/acquire/refusal.h"
#include "proto/cli/acquire/retry.h"

enum standby_state { STANDBY_AWAKE = 0, STANDBY_ASKING, STANDBY_WATCHING };

/* All zeroes before the first pause. */
struct standby {
    enum standby_state state;
    struct link *link;
    char key[REFUSAL_KEY_MAX + 1]; /* of the last refusal */
    unsigned n_refusals;
    int64_t until_ms; /* when the pause ends if the holder stays */
    bool is_cooldown; /* the key has no holder, so the pause lasts until then in any state */
    int64_t call_id;  /* of the `watch` in flight; 0: standby_plan() sends the next one */
    int64_t seen;     /* WATCHING: the holder, as `watch` has named it */
    int64_t fence;    /* WATCHING: the holder's fencing token; 0: unknown */
};

/* Begins a pause after an attempt has failed with `error`. */
void standby_begin(struct standby *standby, const struct retry *retry, struct link *link,
                   const struct rlock_error *error);
void standby_on_event(struct standby *standby, const struct rlock_event *event);
/* Returns when the pause ends, at `planned_ms` or later. Call this before each wait. */
int64_t standby_plan(struct standby *standby, int64_t planned_ms);
