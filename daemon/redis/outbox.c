/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Searches the calls linearly, because the outbox is small.
 */

#include "daemon/redis/outbox.h"

#include "daemon/redis/op.h"

#include <assert.h>
#include <string.h>

static bool outbox_has_key(const struct outbox_call *call, const struct key_names *name)
{
    for (const struct op *op = call->first; op != NULL; op = op->next) {
        if (op->name.slot == name->slot && op->name.key_len == name->key_len &&
            memcmp(op->name.key, name->key, name->key_len) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns the last call that the op can join without overtaking a command for its key, or NULL. */
static struct outbox_call *outbox_find_call(struct outbox *outbox, const struct op *op)
{
    for (int i = outbox->n_calls - 1; i >= 0; i--) {
        struct outbox_call *call = &outbox->calls[i];
        if (outbox_has_key(call, &op->name)) {
            return NULL;
        }
        if (script_call_can_share(call->first, op)) {
            return call;
        }
    }
    return NULL;
}

void outbox_add(struct outbox *outbox, struct op *op)
{
    assert(!outbox_is_full(outbox) && op->next == NULL);
    struct outbox_call *call = outbox_find_call(outbox, op);
    if (call == NULL) {
        outbox->calls[outbox->n_calls++] = (struct outbox_call){.first = op, .last = op};
    } else {
        call->last->next = op;
        call->last = op;
    }
    outbox->n_ops++;
}

bool outbox_is_full(const struct outbox *outbox)
{
    return outbox->n_ops == SCRIPT_CALL_OPS_MAX;
}

void outbox_empty(struct outbox *outbox, void (*send)(struct op *first))
{
    for (int i = 0; i < outbox->n_calls; i++) {
        send(outbox->calls[i].first);
    }
    outbox->n_calls = 0;
    outbox->n_ops = 0;
}
