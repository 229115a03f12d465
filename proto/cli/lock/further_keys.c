/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/further_keys.h"

#include "proto/cli/lock/max_hold.h"

#include <sysexits.h>

enum {
    FURTHER_KEYS_CHECK_MS = 3000, /* between two checks for the key of another job */
    FURTHER_KEYS_ASK_MS = 1000,   /* for the reply to a check */
};

/* Whether the job with the record `other`, which can be NULL, keeps its key until the end of the
 * waiting job's period. */
static bool further_keys_outlasts(const json_t *other, const struct schedule *waiting)
{
    /* The state does not show that an overdue job is running. */
    const json_t *run = reply_find_run(other);
    bool is_running = run != NULL && json_object_get(run, "ended") == NULL;
    if (is_running && schedule_is_period_over(waiting)) {
        return true;
    }
    int64_t done_for_ms = reply_int(other, "done_for_ms", 0);
    return done_for_ms > 0 &&
           clock_now_ms() + done_for_ms + schedule_slack_ms(waiting) >= waiting->period.end_ms;
}

/* False, after a message: the job must not wait for the key any longer. */
static bool further_keys_check(struct lock_holder *holder, const struct schedule *schedule,
                               const char *key)
{
    json_t *page = link_lookup(holder->link.client, "jobs", key, FURTHER_KEYS_ASK_MS);
    const json_t *other = json_array_get(json_object_get(page, "jobs"), 0);
    bool must_stop =
        holder->acquire.request.state == REQUEST_PENDING && further_keys_outlasts(other, schedule);
    json_decref(page);
    if (must_stop) {
        text_warn("stopped waiting for \"%s\": another job keeps that key for the rest of this "
                  "job's period; to keep two jobs apart, name a third key with -K in both",
                  key);
    }
    return !must_stop;
}

/* Supervises the job's lock until the request is decided. Returns 0 after the grant, and otherwise
 * the exit status. */
static int further_keys_wait(struct lock_holder *holder, const struct schedule *schedule)
{
    struct acquire *acquire = &holder->acquire;
    struct max_hold max_hold = max_hold_begin(holder);
    int64_t check_at_ms = clock_now_ms() + FURTHER_KEYS_CHECK_MS;
    size_t n_checks = 0, n_keys = acquire->args->n_more_keys + 1;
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
        if (clock_now_ms() >= check_at_ms) {
            const char *key = args_key(acquire->args, n_checks++ % n_keys);
            if (!further_keys_check(holder, schedule, key)) {
                return EX_TEMPFAIL;
            }
            check_at_ms = clock_now_ms() + FURTHER_KEYS_CHECK_MS;
            continue; /* the check has delivered events */
        }
        struct pollfd signals = {.fd = holder->signals.fd, .events = POLLIN};
        int64_t until_ms = refusal_inspect(&acquire->wait, acquire->args, &holder->link);
        until_ms = clock_earlier(until_ms, max_hold_due_at_ms(&max_hold));
        lock_holder_turn(holder, clock_earlier(until_ms, check_at_ms), &signals, 1);
        max_hold_settle(&max_hold, holder);
    }
}

bool further_keys_acquire(struct lock_holder *holder, int *ret_status)
{
    struct request *request = &holder->acquire.request;
    if (!acquire_has_further_keys(&holder->acquire)) {
        return true;
    }
    const struct schedule schedule = holder->acquire.retry.schedule; /* the request replaces it */
    acquire_ask_further(&holder->acquire);
    *ret_status = further_keys_wait(holder, &schedule);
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
