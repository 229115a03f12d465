/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/further_keys.h"

#include "proto/cli/lock/max_hold.h"

#include <sysexits.h>

/* Supervises the job's lock until the request is decided. Returns 0 after the grant, and otherwise
 * the exit status. */
static int further_keys_wait(struct lock_holder *holder)
{
    struct acquire *acquire = &holder->acquire;
    struct max_hold max_hold = max_hold_begin(holder);
    for (;;) {
        if (holder->state == HOLDER_LOST) {
            text_warn("stopped waiting for \"%s\", so the command was not started",
                      acquire->args->operand);
            return EX_TEMPFAIL;
        }
        enum acquire_state state = acquire_check_further(acquire);
        if (state != ACQUIRE_WAIT) {
            return state == ACQUIRE_GRANTED ? 0 : acquire->status;
        }
        struct pollfd signals = {.fd = holder->signals.fd, .events = POLLIN};
        int64_t inspect_at_ms = refusal_inspect(&acquire->wait, acquire->args, &holder->link);
        lock_holder_turn(holder, clock_earlier(inspect_at_ms, max_hold_due_at_ms(&max_hold)),
                         &signals, 1);
        max_hold_settle(&max_hold, holder);
    }
}

bool further_keys_acquire(struct lock_holder *holder, int *ret_status)
{
    struct request *request = &holder->acquire.request;
    if (!acquire_has_further_keys(&holder->acquire)) {
        return true;
    }
    acquire_ask_further(&holder->acquire);
    *ret_status = further_keys_wait(holder);
    if (*ret_status == 0 && lock_holder_check_grant(holder, ret_status)) {
        return true;
    }
    if (request->state == REQUEST_PENDING) {
        rlock_free(request->lock);
        request->state = REQUEST_REFUSED;
    }
    if (holder->state == HOLDER_LOST) {
        job_report_stopped(&holder->job, &holder->link, holder->lock);
    }
    lock_holder_set_exit_status(holder, *ret_status);
    (void)lock_holder_give_back(holder);
    return false;
}
