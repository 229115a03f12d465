/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Builds the call that renews many locks.
 */

#include "daemon/redis/renewals.h"

#include "daemon/base/clock.h"
#include "daemon/base/text.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/script.h"
#include "daemon/redis/op.h"
#include "daemon/redis/topology/endpoint.h"

#include <assert.h>
#include <string.h>

enum { RENEWALS_ARGC_MAX = 3 + 4 * RENEWALS_MAX };

static void renewals_insert(struct renewals *renewals, struct op *op)
{
    assert(renewals->n < RENEWALS_MAX);
    bool needs_queue = op_needs_queue(op);
    renewals->n_queues += needs_queue;
    if (needs_queue || renewals->n == 0) {
        op->next = renewals->first;
        renewals->first = op;
    } else {
        op->next = NULL;
        renewals->last->next = op;
    }
    renewals->last = op->next == NULL ? op : renewals->last;
    renewals->n++;
}

bool renewals_add(struct renewals *renewals, struct op *op)
{
    if (!op_is_plain_renewal(op) || op->endpoint->scripts[SCRIPT_RENEW].digest[0] == '\0') {
        return false;
    }
    renewals_insert(renewals, op);
    return true;
}

struct renewals renewals_take(struct renewals *renewals, bool has_slots)
{
    struct renewals all = *renewals, taken = {0};
    *renewals = (struct renewals){0};
    if (!has_slots) {
        return all;
    }
    for (struct op *op = all.first, *next; op != NULL; op = next) {
        next = op->next;
        /* A slot can get another master in the middle of a turn. */
        bool fits = op->name.slot == all.first->name.slot && op->endpoint == all.first->endpoint;
        renewals_insert(fits ? &taken : renewals, op);
    }
    return taken;
}

int renewals_send(const struct renewals *renewals, reply_fn on_done)
{
    const struct script *script = &renewals->first->endpoint->scripts[SCRIPT_RENEW];
    const char *argv[RENEWALS_ARGC_MAX] = {"EVALSHA", script->digest};
    size_t argv_len[RENEWALS_ARGC_MAX] = {strlen(argv[0]), strlen(argv[1])};
    char n_keys[TEXT_NUMBER_CAP], ttls[RENEWALS_MAX][TEXT_NUMBER_CAP];
    int64_t now_ms = clock_now_ms();
    int i = 0, queue_at = 3 + renewals->n, value_at = queue_at + renewals->n_queues;
    int argc = value_at + 2 * renewals->n;
    argv[2] = n_keys;
    argv_len[2] = text_number((uint64_t)(value_at - 3), n_keys);
    for (struct op *op = renewals->first; op != NULL; op = op->next, i++) {
        op->sent_at_ms = now_ms;
        argv[3 + i] = op->name.key;
        argv_len[3 + i] = op->name.key_len;
        if (i < renewals->n_queues) {
            argv[queue_at + i] = op->name.queue;
            argv_len[queue_at + i] = op->name.queue_len;
        }
        argv[value_at + 2 * i] = op->value;
        argv_len[value_at + 2 * i] = LEASE_VALUE_LEN;
        argv[value_at + 2 * i + 1] = ttls[i];
        argv_len[value_at + 2 * i + 1] = text_number((uint64_t)op_keep_ms(op), ttls[i]);
    }
    return link_send(renewals->first->endpoint->link, argc, argv, argv_len, on_done,
                     renewals->first);
}
