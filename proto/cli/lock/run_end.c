/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/lock/run_end.h"

#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/base/value.h"
#include "proto/cli/process/descendants.h"

#include <string.h>

enum {
    /* counted back from valid_until, which is 1% before the end of the span: at 70% */
    RUN_END_TERM_LEAD_PERCENT = 29,
    RUN_END_KILL_LEAD_MS_MIN = 20,
    /* for the daemon's reply, during which nothing else is handled */
    RUN_END_PATIENCE_MS_MAX = 1000,
    RUN_END_AGAIN_MS = 10,   /* between rounds of KILL, for newly started processes */
    RUN_END_DEATH_MS = 1000, /* a process that survives KILL for this long cannot be killed */
};

struct run_end run_end_begin(struct lock_holder *holder, struct child *child,
                             const struct cancellation *cancellation)
{
    return (struct run_end){.holder = holder,
                            .child = child,
                            .cancellation = cancellation,
                            .parent_killed_at_ms = CLOCK_NEVER_MS,
                            .insisted_at_ms = CLOCK_NEVER_MS,
                            .killed_at_ms = CLOCK_NEVER_MS};
}

/* --- when signals are due --------------------------------------------------------------------- */

/* The cause for which a signal is due, now or in the future. */
static enum run_end_cause run_end_find_cause(const struct run_end *end)
{
    if (end->parent_killed_at_ms != CLOCK_NEVER_MS) {
        return RUN_END_PARENT;
    }
    if (end->holder->state == HOLDER_LOST) {
        return RUN_END_LOSS;
    }
    if (end->insisted_at_ms + end->holder->args->kill_after_ms <= clock_now_ms()) {
        return RUN_END_CANCEL;
    }
    return RUN_END_RISK;
}

/* The earliest of the events that call for TERM at once. */
static int64_t run_end_event_at_ms(const struct run_end *end)
{
    if (end->holder->state == HOLDER_LOST) {
        return clock_earlier(end->parent_killed_at_ms, end->holder->lost_at_ms);
    }
    return end->parent_killed_at_ms;
}

static int64_t run_end_term_at_ms(const struct run_end *end)
{
    const struct lock_holder *holder = end->holder;
    int64_t risk_at_ms = holder->valid_until_ms - holder->span_ms * RUN_END_TERM_LEAD_PERCENT / 100;
    if (!lock_holder_is_at_risk(holder)) {
        risk_at_ms = clock_later(risk_at_ms, holder->sound_until_ms);
    }
    return clock_earlier(run_end_event_at_ms(end), risk_at_ms);
}

/* How long before valid_until KILL is sent: the kernel needs time to end the processes. */
static int64_t run_end_kill_lead_ms(int64_t span_ms)
{
    return clock_later(span_ms / 100, RUN_END_KILL_LEAD_MS_MIN);
}

/* When the time of -k has passed. */
static int64_t run_end_grace_until_ms(const struct run_end *end)
{
    return clock_earlier(run_end_event_at_ms(end), end->insisted_at_ms) +
           end->holder->args->kill_after_ms;
}

static int64_t run_end_kill_at_ms(const struct run_end *end)
{
    const struct lock_holder *holder = end->holder;
    if (end->has_no_holder) {
        return end->parent_killed_at_ms;
    }
    /* Another process might have the key already, so the end of the lease means nothing. */
    if (holder->is_lost_early) {
        return run_end_grace_until_ms(end);
    }
    return clock_earlier(run_end_grace_until_ms(end),
                         holder->valid_until_ms - run_end_kill_lead_ms(holder->span_ms));
}

/* When the next signal is due, up to the first KILL. */
static int64_t run_end_signal_at_ms(const struct run_end *end)
{
    if (end->cause != RUN_END_NONE) {
        return run_end_kill_at_ms(end);
    }
    return clock_earlier(run_end_term_at_ms(end), run_end_kill_at_ms(end));
}

bool run_end_has_failed(const struct run_end *end)
{
    return clock_now_ms() >= end->killed_at_ms + RUN_END_DEATH_MS;
}

int64_t run_end_due_at_ms(const struct run_end *end)
{
    if (end->killed_at_ms == CLOCK_NEVER_MS) {
        return run_end_signal_at_ms(end);
    }
    if (run_end_has_failed(end)) {
        return clock_now_ms() + RUN_END_DEATH_MS;
    }
    return clock_now_ms() + RUN_END_AGAIN_MS;
}

/* --- the signals ------------------------------------------------------------------------------ */

/* A stopped process cannot act on the first signal, and child_end() continues it only for some. */
static void run_end_continue(const struct run_end *end)
{
    if (end->holder->args->end_signo != SIGTERM) {
        child_end(end->child, SIGCONT);
    }
}

static void run_end_terminate(const struct run_end *end)
{
    char name[SIGNALS_NAME_CAP];
    child_end(end->child, end->holder->args->end_signo);
    run_end_continue(end);
    (void)signals_name(end->holder->args->end_signo, name);
    if (end->cause == RUN_END_PARENT) {
        text_warn("sent %s to the command because rlock was killed", name);
    } else if (end->cause == RUN_END_LOSS) {
        text_warn("sent %s to the command", name); /* the line before it has the reason */
    } else {
        text_warn("sent %s to the command because the lease of \"%s\" was not renewed in time",
                  name, end->holder->args->operand);
    }
}

static void run_end_kill(struct run_end *end, int64_t now_ms)
{
    const struct args *args = end->holder->args;
    char grace[VALUE_TIME_CAP];
    child_end(end->child, SIGKILL);
    end->killed_at_ms = now_ms;
    if (end->has_no_holder) {
        text_warn("sent SIGKILL to the command because rlock was killed while the daemon was down");
    } else if (now_ms >= run_end_grace_until_ms(end)) {
        text_warn("sent SIGKILL to the processes that were still running after %s (-k)",
                  value_print_time(args->kill_after_ms, grace));
    } else {
        text_warn("sent SIGKILL to the command because the lease of \"%s\" is about to expire (-t)",
                  args->operand);
    }
}

void run_end_confirm_lock(const struct run_end *end)
{
    int64_t patience_ms = RUN_END_PATIENCE_MS_MAX;
    if (!end->child->is_stopped) { /* a stopped command does no harm meanwhile */
        int64_t span_ms = lock_holder_limit_ms(end->holder, end->holder->span_ms);
        patience_ms = clock_earlier(run_end_kill_lead_ms(span_ms) / 2, patience_ms);
    }
    lock_holder_ask(end->holder, patience_ms, end->child->is_stopped);
}

void run_end_settle(struct run_end *end)
{
    if (end->killed_at_ms != CLOCK_NEVER_MS) {
        child_end(end->child, SIGKILL); /* the processes might have started new ones */
        return;
    }
    if (clock_now_ms() < run_end_signal_at_ms(end)) {
        return;
    }
    if (end->parent_killed_at_ms == CLOCK_NEVER_MS) {
        run_end_confirm_lock(end);
    }
    int64_t now_ms = clock_now_ms();
    if (now_ms < run_end_signal_at_ms(end)) {
        return;
    }
    if (end->cause == RUN_END_NONE) {
        end->cause = run_end_find_cause(end);
        cancellation_spare_servers(end->cancellation);
    }
    if (now_ms >= run_end_kill_at_ms(end)) {
        run_end_kill(end, now_ms);
    } else {
        run_end_terminate(end);
    }
}
