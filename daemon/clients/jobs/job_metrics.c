/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The lines of one metric must stand together, so each metric collects its own lines until the last
 * page has been read.
 */

#include "daemon/clients/jobs/job_metrics.h"

#include "daemon/base/text.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/job_record.h"
#include "daemon/redis/job_table.h"

#include <inttypes.h>
#include <stdio.h>

#define JOB_METRICS_PAGE_LEN "200"

enum {
    JOB_METRICS_PAGES_MAX = 500, /* more than a full table of the longest keys needs */
    /* Longer than the time for which rlockd.rules.yml remembers a job while Prometheus is down. */
    JOB_METRICS_ANNOUNCED_MS = 7 * 24 * 3600 * 1000,
};

enum job_metric {
#define OF_JOB(id, name, sentence) JOB_METRIC_##id,
#include "daemon/base/stats.def"
    N_JOB_METRICS
};

static const struct {
    const char *name, *sentence;
} job_metrics[N_JOB_METRICS] = {
#define OF_JOB(id, name, sentence) {"rlockd_job_" #name, sentence},
#include "daemon/base/stats.def"
};

/* A read in progress. */
struct job_metrics_scan {
    struct client_context *context;
    struct job_metrics_reader reader;
    int n_pages;
    struct buf lines[N_JOB_METRICS];
};

/* Begins a line, up to its value. Returns the metric's buffer. */
static struct buf *job_metrics_begin_line(struct job_metrics_scan *scan, enum job_metric metric,
                                          const char *key)
{
    struct buf *out = &scan->lines[metric];
    buf_printf(out, "%s{key=\"", job_metrics[metric].name);
    for (const char *at = key; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\' || *at == '\n') {
            buf_append(out, "\\", 1);
        }
        buf_append(out, *at == '\n' ? "n" : at, 1);
    }
    buf_printf(out, "\"} ");
    return out;
}

static void job_metrics_add_time(struct job_metrics_scan *scan, enum job_metric metric,
                                 const char *key, int64_t ms)
{
    buf_printf(job_metrics_begin_line(scan, metric, key), "%" PRId64 ".%03d\n", ms / 1000,
               (int)(ms % 1000));
}

/* 0: the last run has not failed. */
static int64_t job_metrics_failed_at_ms(const struct job_record *record)
{
    if (record->outcome != JOB_FAILED && record->outcome != JOB_UNFINISHED) {
        return 0;
    }
    /* Nobody reports the end of a run whose host has died. */
    return record->ended_at_ms != 0 ? record->ended_at_ms : record->started_at_ms;
}

static void job_metrics_add(struct job_metrics_scan *scan, const struct job_record *record,
                            int64_t now_ms)
{
    const char *key = record->key;
    if (scan->reader.may_see != NULL && !scan->reader.may_see(scan->reader.ctx, key)) {
        return;
    }
    if (record->overdue_ms != 0) {
        job_metrics_add_time(scan, JOB_METRIC_LAST_SUCCESS, key, record->success_at_ms);
        job_metrics_add_time(scan, JOB_METRIC_FIRST_REQUEST, key, record->first_at_ms);
        job_metrics_add_time(scan, JOB_METRIC_OVERDUE_AFTER, key, record->overdue_ms);
        job_metrics_add_time(scan, JOB_METRIC_FAILURE, key, job_metrics_failed_at_ms(record));
        buf_printf(job_metrics_begin_line(scan, JOB_METRIC_RUNNING, key), "%d\n",
                   record->outcome == JOB_RUNNING);
    }
    /* Also if the key is in use again, which can happen before the next scrape. */
    if (now_ms - record->announced_at_ms < JOB_METRICS_ANNOUNCED_MS) {
        job_metrics_add_time(scan, JOB_METRIC_FORGOTTEN, key, record->announced_at_ms);
    }
}

/* `error` NULL: all pages have been read. */
static void job_metrics_finish(struct job_metrics_scan *scan, const char *error)
{
    struct buf text;
    buf_init(&text);
    for (int i = 0; i < N_JOB_METRICS; i++) {
        const char *name = job_metrics[i].name;
        if (scan->lines[i].len > 0) {
            buf_printf(&text, "# HELP %s %s\n# TYPE %s gauge\n", name, job_metrics[i].sentence,
                       name);
            buf_append(&text, buf_bytes(&scan->lines[i]), scan->lines[i].len);
        }
        buf_deinit(&scan->lines[i]);
    }
    scan->reader.on_done(scan->reader.ctx, error == NULL ? &text : NULL, error);
    buf_deinit(&text);
    free(scan);
}

static void job_metrics_read_page(struct job_metrics_scan *scan, int64_t position);

static void job_metrics_on_page(void *ctx, const struct resp_value *value, const char *text)
{
    struct job_metrics_scan *scan = ctx;
    struct job_record_page page;
    struct job_record record;
    if (!job_record_open_page(value, &page)) {
        job_metrics_finish(scan, job_record_failure(value, text));
        return;
    }
    while (job_record_next(&page, &record)) {
        job_metrics_add(scan, &record, page.now_ms);
    }
    if (page.next > 0 && ++scan->n_pages < JOB_METRICS_PAGES_MAX) {
        job_metrics_read_page(scan, page.next);
    } else {
        job_metrics_finish(scan, NULL);
    }
}

static void job_metrics_read_page(struct job_metrics_scan *scan, int64_t position)
{
    char from[TEXT_NUMBER_CAP + 1];
    const char *args[] = {"list", from, JOB_METRICS_PAGE_LEN};
    snprintf(from, sizeof(from), "%" PRId64, position);
    job_table_call(scan->context->jobs.table, args, sizeof(args) / sizeof(args[0]),
                   job_metrics_on_page, scan);
}

void job_metrics_read(struct client_context *context, const struct job_metrics_reader *reader)
{
    struct job_metrics_scan *scan = alloc_zeroed(1, sizeof(*scan));
    scan->context = context;
    scan->reader = *reader;
    job_metrics_read_page(scan, 0);
}
