/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests with a real Prometheus that it reads the daemon's metrics, and that the alerts fire.
 * Skipped if Prometheus is not installed: it is a large package, which `make check` does not
 * install, and .ci/run does.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/skip.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_prometheus_suite(void);

enum { PROMETHEUS_MS_MAX = 60000 }; /* the deadline for Prometheus to see something */

static int prometheus_port, prometheus_target_port;

static void prometheus_open(void)
{
    char extra[64];
    skip_unless_program("prometheus");
    prometheus_port = port_reserve();
    prometheus_target_port = port_reserve();
    snprintf(extra, sizeof(extra), "[metrics]\nlisten = 127.0.0.1:%d\n", prometheus_target_port);
    scene_open_still(scene_open, extra);
    shifted_clock_end(); /* Prometheus has the machine's clock */
}

/* Starts Prometheus with the shipped alerts, and this end of its configuration. It reads the
 * metrics ten times a second, and ends with the test. */
static void prometheus_start_with(const char *scrape_configs)
{
    char conf_path[SCRATCH_PATH_CAP], data_path[SCRATCH_PATH_CAP], log_path[SCRATCH_PATH_CAP];
    char conf_option[128], data_option[128], listen_option[128], directory[256];
    FILE *conf = fopen(scratch_path(conf_path, "prometheus.yml"), "we");
    ck_assert_ptr_nonnull(conf);
    ck_assert_ptr_nonnull(getcwd(directory, sizeof(directory)));
    fprintf(conf,
            "global: {scrape_interval: 100ms, scrape_timeout: 100ms, evaluation_interval: 100ms}\n"
            "rule_files: [%s/conf/rlockd.rules.yml]\n%s",
            directory, scrape_configs);
    fclose(conf);
    snprintf(conf_option, sizeof(conf_option), "--config.file=%s", conf_path);
    snprintf(data_option, sizeof(data_option), "--storage.tsdb.path=%s",
             scratch_path(data_path, "prometheus"));
    snprintf(listen_option, sizeof(listen_option), "--web.listen-address=127.0.0.1:%d",
             prometheus_port);
    scratch_path(log_path, "prometheus.log");
    if (scratch_fork() == 0) {
        int log_fd = open(log_path, O_WRONLY | O_CREAT | O_APPEND, 0600);
        dup2(log_fd, STDOUT_FILENO);
        dup2(log_fd, STDERR_FILENO);
        execlp("prometheus", "prometheus", conf_option, data_option, listen_option, (char *)NULL);
        _exit(127);
    }
}

static void prometheus_start(void)
{
    char configs[128];
    snprintf(
        configs, sizeof(configs),
        "scrape_configs: [{job_name: rlockd, static_configs: [{targets: ['127.0.0.1:%d']}]}]\n",
        prometheus_target_port);
    prometheus_start_with(configs);
}

/* Whether the result of the query contains this text. */
static bool prometheus_says(const char *query, const char *text)
{
    char command[512], said[4096];
    snprintf(command, sizeof(command), "promtool query instant http://127.0.0.1:%d '%s' 2>&1",
             prometheus_port, query);
    FILE *promtool = popen(command, "re");
    ck_assert_ptr_nonnull(promtool);
    size_t len = fread(said, 1, sizeof(said) - 1, promtool);
    said[len] = '\0';
    return pclose(promtool) == 0 && strstr(said, text) != NULL;
}

static void prometheus_expect(const char *query, const char *text)
{
    int64_t end_ms = await_now_ms() + PROMETHEUS_MS_MAX;
    while (!prometheus_says(query, text)) {
        ck_assert_msg(await_now_ms() < end_ms, "%s has never had %s", query, text);
    }
}

START_TEST(test_prometheus)
{
    skip_unless_program("promtool");
    struct client *client = scene_client();
    client_lock(client, "a");
    prometheus_start();
    prometheus_expect("rlockd_leases_held{job=\"rlockd\"}", "=> 1 ");
    prometheus_expect("rlockd_redis_up", "=> 1 ");
    prometheus_expect("histogram_quantile(0.5, rlockd_wait_seconds_bucket)", "=> 0.0");
    /* The buckets that installed alerts can name. */
    prometheus_expect("rlockd_wait_seconds_bucket{le=\"32.768\"}", "=> 1 ");
    prometheus_expect("rlockd_delay_seconds_bucket{le=\"1.024\"}", "=> ");
    probe_do(scene.probe, "DEL a");
    client_ask(client, "refresh", "{'key':'a'}");
    client_expect_notice(client, "lost");
    prometheus_expect("ALERTS{alertname=\"RlockdLocksLost\"}", "reason=\"deleted\"");
}
END_TEST

/* The alert is only pending here; tests/lint/alerts.yml tests when it fires. */
START_TEST(test_redis_is_full)
{
    skip_unless_program("promtool");
    prometheus_start();
    prometheus_expect("sum(rlockd_redis_refusing)", "=> 0 ");
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    scene_pass_ms(10000);
    prometheus_expect("ALERTS{alertname=\"RlockdRedisRefuses\"}", "reason=\"memory\"");
    probe_do(scene.probe, "CONFIG SET maxmemory 0");
    scene_wait_ms(10000);
    prometheus_expect("absent(ALERTS{alertname=\"RlockdRedisRefuses\"})", "=> 1 ");
}
END_TEST

/* The daemon is both web1 and web4. The other hosts are left out. */
START_TEST(test_jobs_are_stored_for_a_few_hosts)
{
    char directory[SCRATCH_PATH_CAP], command[1024], configs[1024] = "";
    skip_unless_program("promtool");
    ck_assert_int_eq(mkdir(scratch_path(directory, "manual"), 0700), 0);
    snprintf(command, sizeof(command),
             "python3 -B tests/release/manual/examples.py %s/examples && sed -E '"
             "s/web1:9477/127.0.0.1:%d/; s/web4:9477/localhost:%d/; s/, .web.:9477.//g' "
             "%s/examples/prometheus-fleet",
             directory, prometheus_target_port, prometheus_target_port, directory);
    FILE *example = popen(command, "re");
    ck_assert_ptr_nonnull(example);
    ck_assert_uint_gt(fread(configs, 1, sizeof(configs) - 1, example), 0);
    ck_assert_int_eq(pclose(example), 0);
    client_call(scene_client(), "job", "{'key':'backup','overdue_ms':1000}");
    prometheus_start_with(configs);
    prometheus_expect("count(rlockd_jobs_failed_total)", "=> 2 ");
    prometheus_expect("count(key:rlockd_job_overdue_after_seconds:kept)", "=> 1 ");
    ck_assert(prometheus_says("count(rlockd_job_overdue_after_seconds)", "=> 1 "));
}
END_TEST

Suite *test_prometheus_suite(void)
{
    Suite *suite = suite_create("system: prometheus");
    TCase *tcase = scene_case(suite, "prometheus", prometheus_open);
    tcase_add_test(tcase, test_prometheus);
    tcase_add_test(tcase, test_redis_is_full);
    tcase_add_test(tcase, test_jobs_are_stored_for_a_few_hosts);
    return suite;
}
