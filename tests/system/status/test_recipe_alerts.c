/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that no alert fires for what the recipes do on purpose. A real daemon serves them for a day
 * of the test's clock, and promtool evaluates the shipped rules with its metrics of each minute.
 * Recipes with many requests have separate hours, so that they do not dilute each other's ratios.
 *
 * The clock moves in jumps. So the ttl is long, the histogram of the daemon's delays is left
 * out, and a request that waits comes from a raw client, because rlock would suspect a hung daemon.
 */

#include "daemon/base/buf.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>

Suite *test_recipe_alerts_suite(void);

enum { MINUTE_MS = 60000, HOUR = 60, DAY = 24 * HOUR, SERIES_MAX = 512, LINE_CAP = 512 };

#define CRON "run --once-per 1d --overdue 26h "

/* --- the recording ---------------------------------------------------------------------------- */

struct series {
    char *name;        /* with its labels */
    struct buf values; /* in promtool's notation */
    int n_values;
};

static struct series recording[SERIES_MAX];
static int minute;             /* of the next scrape */
static time_t midnight;        /* the time 0 of promtool, on the test's clock */
static struct client *scraper; /* NULL while the host is down */

static void record_sample(const char *name, double value)
{
    struct series *series = recording;
    while (series->name != NULL && strcmp(series->name, name) != 0) {
        series++;
    }
    if (series->name == NULL) {
        ck_assert_int_lt(series - recording, SERIES_MAX - 1);
        series->name = strdup(name);
    }
    for (; series->n_values < minute; series->n_values++) {
        buf_printf(&series->values, " stale");
    }
    buf_printf(&series->values, " %.3f", value);
    series->n_values++;
}

static void record_metrics(const char *method)
{
    char *text = strdup(json_string_value(client_call(scraper, method, "{'prometheus':true}")));
    char *rest = text;
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        char *space = strrchr(line, ' ');
        if (space == NULL || line[0] == '#' || strstr(line, "rlockd_delay_") != NULL) {
            continue;
        }
        *space = '\0';
        double value = strtod(space + 1, NULL);
        bool is_time = strstr(line, "_timestamp_") != NULL && value > 0;
        record_sample(line, is_time ? value - (double)midnight : value);
    }
    free(text);
}

static void pass_minutes(int n)
{
    for (int end = minute + n; minute < end; minute++) {
        record_sample("up{job=\"rlockd\"}", scraper != NULL);
        record_sample("up{job=\"rlockd\", instance=\"another\"}", 1);
        if (scraper != NULL) {
            record_metrics("stats");
            record_metrics("jobs");
        }
        scene_pass_ms(MINUTE_MS);
    }
}

/* `samples` names the alerts that have fired so far, in promtool's notation. */
static void expect_alerts(const char *samples)
{
    char path[SCRATCH_PATH_CAP], rules_path[PATH_MAX];
    ck_assert_ptr_nonnull(realpath("conf/rlockd.rules.yml", rules_path));
    FILE *file = fopen(scratch_path(path, "day.yml"), "we");
    ck_assert_ptr_nonnull(file);
    fprintf(file, "rule_files: [%s]\ntests:\n- interval: 1m\n  input_series:\n", rules_path);
    for (const struct series *series = recording; series->name != NULL; series++) {
        fprintf(file, "  - {series: '%s', values:%.*s}\n", series->name, (int)series->values.len,
                buf_bytes(&series->values));
    }
    fprintf(file,
            "  promql_expr_test:\n"
            "  - expr: group by (alertname) (max_over_time(ALERTS{alertstate='firing'}[2d]))\n"
            "    eval_time: %dm\n"
            "    exp_samples: [%s]\n",
            minute - 1, samples);
    ck_assert_int_eq(fclose(file), 0);
    struct command *promtool =
        command_start((const char *[]){"promtool", "test", "rules", path, NULL});
    promtool->silence_ms_max = 10 * MINUTE_MS;
    command_expect(promtool, "SUCCESS");
    ck_assert_int_eq(command_wait(promtool), 0);
}

/* --- the recipes ------------------------------------------------------------------------------ */

static struct command *start_line(const char *arguments, const char *job)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec \"$0\" --socket \"$1\" %s %s", arguments, job);
    return command_start(
        (const char *[]){"sh", "-c", line, rlock_program(), scene.rlockd->socket_path, NULL});
}

static void run_line(const char *arguments)
{
    ck_assert_int_eq(command_wait(start_line(arguments, "")), 0);
}

/* The job runs until finish_job(). */
static struct command *start_job(const char *arguments)
{
    struct command *job = start_line(arguments, "-c 'echo running; exec cat'");
    command_expect(job, "running\n");
    return job;
}

static void finish_job(struct command *job)
{
    command_close_input(job);
    ck_assert_int_eq(command_wait(job), 0);
}

static void play_reboot(void)
{
    pass_minutes(1);
    run_line("run -w forever --at-least 3600 --any 1-2 reboot true");
    scene_close_clients();
    scraper = NULL;
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    pass_minutes(8);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    run_line("run -w forever check-health true");
    run_line("force-unlock --now reboot/1");
    scraper = scene_client();
}

/* A standby tries the key again and again, and so does the catch-up line after the success. */
static void play_scheduled_jobs(void)
{
    struct client *standby = scene_client();
    struct command *job = start_job(CRON "--on-success -w 6h backup");
    for (int i = 0; i < HOUR; i++) {
        for (int j = 0; j < 20; j++) {
            client_expect_error(standby, client_ask(standby, "try_lock", "{'key':'backup'}"), 1,
                                "held");
        }
        pass_minutes(1);
    }
    finish_job(job);
    for (int i = 0; i < 6; i++) {
        ck_assert_int_eq(command_wait(start_line(CRON "--on-success backup", "true")), 1);
        ck_assert_int_eq(command_wait(start_line(CRON "dump", "true")), i == 0 ? 0 : 1);
        pass_minutes(10);
    }
}

/* Submits `n` requests at once, each of which holds the key for `n_minutes`. */
static void play_queue(const char *key, const char *terms, int n, int n_minutes)
{
    struct client *clients[HOUR];
    int ids[HOUR];
    for (int i = 0; i < n; i++) {
        clients[i] = scene_client();
        ids[i] = client_ask(clients[i], "lock", "{'key':'%s',%s}", key, terms);
        if (i == 0) {
            client_expect_result(clients[i], ids[i]);
        }
        client_expect_nothing(clients[i]);
    }
    for (int i = 0; i < n; i++) {
        if (i > 0) {
            client_expect_result(clients[i], ids[i]);
        }
        pass_minutes(n_minutes);
        client_call(clients[i], "unlock", "{'key':'%s','exit_status':0}", key);
    }
    pass_minutes(20);
}

/* Of 100 requests in a minute, two have a duplicate that gives up with this error. */
static void play_application(int wait_ms, int code, const char *reason)
{
    struct client *first = scene_client(), *second = scene_client();
    for (int i = 0; i < 1500; i++) {
        client_call(first, "lock", "{'key':'order/%d','wait_ms':null,'max_hold_ms':600000}", i);
        if (i % 50 == 0) {
            int id = client_ask(second, "lock", "{'key':'order/%d','wait_ms':%d}", i, wait_ms);
            client_expect_error(second, id, code, reason);
        }
        client_call(first, "unlock", "{'key':'order/%d'}", i);
        pass_minutes(i % 100 == 99 ? 1 : 0);
    }
    pass_minutes(20);
}

/* --- the tests -------------------------------------------------------------------------------- */

static void open_at_midnight(void)
{
    enum { DAY_S = DAY * 60 };
    skip_unless_program("promtool");
    setenv("TZ", "UTC0", 1);
    time_t now = time(NULL);
    midnight = now - now % DAY_S + DAY_S;
    scene.clock = shifted_clock_begin();
    scene.clock->realtime_ms = (midnight - now) * 1000;
    scene_open(REDIS_PATIENT "[lease]\nttl = 24h\n");
    scraper = scene_client();
    run_line("run -w forever check-health true");
}

START_TEST(test_a_day_of_all_recipes_fires_no_alert)
{
    play_reboot();
    struct command *leader = start_job("run -w forever -k 90s scheduler/leader");
    struct client *standby = scene_client();
    int standby_id = client_ask(standby, "lock", "{'key':'scheduler/leader','wait_ms':null}");
    struct command *long_jobs[] = {
        start_job("run -w forever --any 0-3 gpu/host"),
        start_job("run -w forever --any 0-3 --permits 2 gpu/host"),
        start_job("run --any 0-1023 worker"),
        start_job("run -w forever --limit 4 --permits 2 reports"),
        start_job(CRON "--max-hold 20h archive"),
    };
    run_line("take -w forever --for 1d gpu/host/3");
    run_line("take -w 30m --for 1h staging"); /* the pipeline is aborted */
    finish_job(start_job("run --nested sync"));
    play_scheduled_jobs();
    play_queue("deploy/web", "'wait_ms':1800000", 5, 6);
    ck_assert_int_ge(scene_stat("long_waits"), 2); /* after 18 and 24 minutes */
    play_queue("reports", "'wait_ms':null,'limit':4,'permits':2", 40, 1);
    play_queue("gpu/host/queue,0", "'wait_ms':null", 10, 5);
    play_application(1, 3, "timeout"); /* a view that answers a double click with 409 */
    play_application(0, 1, "held");    /* Celery */

    pass_minutes(12 * HOUR - minute);
    for (size_t i = 0; i < sizeof(long_jobs) / sizeof(long_jobs[0]); i++) {
        finish_job(long_jobs[i]);
    }
    pass_minutes(HOUR);
    command_signal(leader, SIGTERM);
    command_expect_end(leader);
    ck_assert_int_eq(command_wait(leader), 128 + SIGTERM);
    client_expect_result(standby, standby_id);
    pass_minutes(DAY + HOUR - minute);
    expect_alerts("");
}
END_TEST

static const char *const hanging_lines[] = {
    CRON "--on-success backup",
    "run -o -w 30m -K db deploy/web",
};

START_TEST(test_a_leader_does_not_hide_a_job_that_hangs)
{
    struct command *leader = start_job("run -w forever scheduler/leader");
    pass_minutes(1);
    struct command *job = start_job(hanging_lines[_i]);
    pass_minutes(6 * HOUR + 5);
    finish_job(job);
    finish_job(leader);
    expect_alerts("{labels: '{alertname=\"RlockdLongHold\"}', value: 1}");
}
END_TEST

Suite *test_recipe_alerts_suite(void)
{
    Suite *suite = suite_create("system: recipe alerts");
    TCase *tcase = scene_case(suite, "a day", open_at_midnight);
    tcase_add_test(tcase, test_a_day_of_all_recipes_fires_no_alert);
    tcase = scene_case(suite, "a job that hangs", open_at_midnight);
    tcase_add_loop_test(tcase, test_a_leader_does_not_hide_a_job_that_hangs, 0,
                        sizeof(hanging_lines) / sizeof(hanging_lines[0]));
    return suite;
}
