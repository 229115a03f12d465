/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/clients/jobs/job.h"

#include "daemon/clients/print_buf.h"
#include "daemon/core/trace.h"

#include <inttypes.h>
#include <stdio.h>

/* As in lua/jobs.lua. */
#define JOB_KEPT_MS (INT64_C(90) * 24 * 3600 * 1000)

#define JOB(member) RECORD_FIELD(struct job, member)

static const struct record_field job_fields[] = {
    JOB(id),
    JOB(uid),
    JOB(owner),
    JOB(first_at_ms),
    JOB(requested_at_ms),
    JOB(overdue_ms),
    JOB(overdue_at_ms),
    JOB(success_at_ms),
    JOB(success_fence),
    JOB(forgotten_at_ms),
    JOB(is_announced),
    JOB(run.state),
    JOB(run.session_id),
    JOB(run.fence),
    JOB(run.is_shared),
    JOB(run.started_at_ms),
    JOB(run.alive_until_ms),
    JOB(run.ended_at_ms),
    JOB(run.ending),
    JOB(run.exit_status.is_known),
    JOB(run.exit_status.code),
    JOB(run.has_period),
    JOB(period_end_ms),
    JOB(is_superseded),
    JOB(run.is_failed_start),
    JOB(run.has_stopped),
};

struct job *job_new(uint64_t id, const char *key, size_t key_len)
{
    struct job *job = alloc_zeroed(1, sizeof(*job) + key_len + 1);
    job->id = id;
    memcpy(job->key, key, key_len);
    job_forget(job, JOB_NEVER, /* is_announced= */ false);
    return job;
}

void job_forget(struct job *job, int64_t now_ms, bool is_announced)
{
    job->first_at_ms = job->requested_at_ms = job->overdue_at_ms = job->success_at_ms = JOB_NEVER;
    job->overdue_ms = 0;
    job->run = (struct job_run){.state = JOB_RUN_NONE};
    job->forgotten_at_ms = now_ms;
    job->is_announced = is_announced;
}

/* A failed start is stored as a run that began with its period. Every version of lua/jobs.lua
 * orders shared runs by their beginning, so a real run of that period wins, whichever is written
 * first. */
void job_fail_start(struct job *job, uint8_t exit_status, int64_t since_ms, int64_t now_ms)
{
    const struct job_run *last = &job->run;
    bool has_run = last->state != JOB_RUN_NONE && !last->is_failed_start;
    if (last->state == JOB_RUN_RUNNING || (has_run && last->started_at_ms >= since_ms)) {
        return;
    }
    job->run = (struct job_run){
        .state = JOB_RUN_ENDED,
        .fence = MESSAGE_FENCE_MAX + now_ms, /* tells failed starts apart, but is no valid token */
        .is_shared = true,
        .started_at_ms = since_ms,
        .ended_at_ms = now_ms,
        .ending = ENDING_RELEASED,
        .exit_status = {.is_known = true, .code = exit_status},
        .is_failed_start = true,
    };
}

int64_t job_used_at_ms(const struct job *job)
{
    const struct job_run *run = &job->run;
    if (job->requested_at_ms == JOB_NEVER) {
        return job->forgotten_at_ms;
    }
    if (run->state == JOB_RUN_NONE) {
        return job->requested_at_ms;
    }
    int64_t run_at_ms = run->ended_at_ms != JOB_NEVER ? run->ended_at_ms : run->alive_until_ms;
    return run_at_ms > job->requested_at_ms ? run_at_ms : job->requested_at_ms;
}

int64_t job_expires_at_ms(const struct job *job)
{
    bool is_forgotten = job->requested_at_ms == JOB_NEVER;
    int64_t overdue_ms = is_forgotten ? MESSAGE_OVERDUE_MS_MAX : job->overdue_ms;
    return job_used_at_ms(job) + overdue_ms + JOB_KEPT_MS;
}

bool job_is_essential(const struct job *job)
{
    /* Otherwise the other hosts would bring the forgotten events back. */
    if (job->forgotten_at_ms != JOB_NEVER) {
        return true;
    }
    return job->run.state != JOB_RUN_NONE && !job->is_superseded;
}

/* --- reports ---------------------------------------------------------------------------------- */

static void job_print_time(struct print *print, const char *name, int64_t at_ms, int64_t now_ms)
{
    if (at_ms != JOB_NEVER) {
        print_number(print, name, at_ms - now_ms);
    }
}

/* The script's JSON library would round a number of more than 14 digits. */
static void job_print_digits(struct print *print, const char *name, uint64_t number)
{
    char digits[sizeof("18446744073709551615")];
    snprintf(digits, sizeof(digits), "%" PRIu64, number);
    print_optional(print, name, digits);
}

static void job_print_run(struct print *print, const struct job_run *run, const char *host,
                          int64_t now_ms)
{
    print_name(print, "run");
    print_literal(print, "{");
    job_print_digits(print, "fence", (uint64_t)run->fence);
    print_flag(print, "is_shared", run->is_shared);
    print_flag(print, "is_failed_start", run->is_failed_start);
    print_flag(print, "has_stopped", run->has_stopped);
    print_optional(print, "host", host);
    job_print_time(print, "started", run->started_at_ms, now_ms);
    job_print_time(print, "ended", run->ended_at_ms, now_ms);
    if (run->state == JOB_RUN_RUNNING) {
        job_print_time(print, "alive", run->alive_until_ms, now_ms);
    } else if (run->state == JOB_RUN_GONE) {
        print_optional(print, "ending", "gone");
    } else {
        print_optional(print, "ending", trace_ending((enum ending)run->ending));
    }
    if (run->exit_status.is_known) {
        print_number(print, "status", run->exit_status.code);
    }
    print_literal(print, "}");
}

void job_print_report(struct buf *out, const struct job *job, const char *host, int64_t now_ms)
{
    struct print print = print_buf_open(out, PRINT_ROOM);
    print_literal(&print, "{");
    print_optional(&print, "key", job->key);
    job_print_digits(&print, "owner", job->owner);
    job_print_time(&print, "first", job->first_at_ms, now_ms);
    job_print_time(&print, "requested", job->requested_at_ms, now_ms);
    print_positive(&print, "overdue", job->overdue_ms);
    job_print_time(&print, "overdue_at", job->overdue_at_ms, now_ms);
    job_print_time(&print, "success", job->success_at_ms, now_ms);
    job_print_digits(&print, "success_fence", (uint64_t)job->success_fence);
    job_print_time(&print, "forgotten", job->forgotten_at_ms, now_ms);
    print_flag(&print, "is_announced", job->is_announced);
    if (job->run.state != JOB_RUN_NONE) {
        job_print_run(&print, &job->run, host, now_ms);
    }
    print_literal(&print, "}\0");
    print_buf_close(out, &print);
}

/* --- saving ----------------------------------------------------------------------------------- */

void job_write(const struct job *job, struct buf *out)
{
    record_write_bytes(out, job->key, strlen(job->key));
    RECORD_WRITE(out, job_fields, job);
}

struct job *job_read(struct record_input *in)
{
    size_t key_len;
    const char *key = record_read_bytes(in, &key_len);
    struct job *job = job_new(0, key, key_len);
    RECORD_READ(in, job_fields, job);
    if (in->is_bad) {
        free(job);
        return NULL;
    }
    return job;
}
