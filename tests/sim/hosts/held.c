/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Lists the grants of a broker.
 */

#include "tests/sim/hosts/held.h"

#include "daemon/core/broker.h"
#include "daemon/core/state/emit.h"
#include "daemon/core/state/key.h"

#include <assert.h>

size_t held_list(const struct broker *broker, struct held ret[HELD_MAX])
{
    const struct key *key = NULL;
    size_t n_held = 0;
    while ((key = broker_next(broker, key)) != NULL) {
        const struct claim *grant;
        DL_FOREACH (key->grants, grant) {
            if (grant->state == CLAIM_GRANTED && !claim_is_orphan(grant)) {
                assert(n_held < HELD_MAX);
                ret[n_held++] = (struct held){
                    .session_id = grant->session->id,
                    .key = key->name[0] - 'a',
                    .fence = grant->fence,
                    .valid_until_ms = emit_valid_until(broker, grant),
                };
            }
        }
    }
    return n_held;
}

bool held_exists(const struct broker *broker, uint64_t session_id, int key, int64_t fence)
{
    struct held list[HELD_MAX];
    size_t n_held = held_list(broker, list);
    for (size_t i = 0; i < n_held; i++) {
        if (list[i].session_id == session_id && list[i].key == key && list[i].fence == fence) {
            return true;
        }
    }
    return false;
}

const struct held *held_find(const struct broker *broker, uint64_t session_id, int key)
{
    static struct held list[HELD_MAX];
    size_t n_held = held_list(broker, list);
    for (size_t i = 0; i < n_held; i++) {
        if (list[i].session_id == session_id && list[i].key == key) {
            return &list[i];
        }
    }
    return NULL;
}
