/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the alerts for scheduled jobs and the dashboard with a real Prometheus, which reads two
 * daemons. It has the shipped rules without their `for` durations; tests/lint/job_alerts.yml tests
 * those. RlockdLate is left out, because it would report a stall of the test's machine.
 *
 * The clock of Redis, the daemons and rlock begins two hours in the past, and then jumps to the
 * time of Prometheus. One test follows all jobs, because Prometheus needs five seconds to start.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <fcntl.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_job_alerts_suite(void);

enum { ALERTS_PAST_MS = 2 * 3600 * 1000, ALERTS_PROMTOOL_MS = 300 * 1000, ALERTS_TEXT_CAP = 1024 };

static struct {
    pid_t pid;
    int port;
    char conf_path[SCRATCH_PATH_CAP], data_path[SCRATCH_PATH_CAP];
} prometheus;

static struct rlockd *survivor; /* the scene's daemon */
static struct rlockd *doomed;   /* it dies, together with the data of Redis */
static int ports[2];            /* of their metrics */

/* --- Prometheus ------------------------------------------------------------------------------- */

static void prometheus_configure(int port, int other_port)
{
    char rules_path[SCRATCH_PATH_CAP];
    const char *const argv[] = {"sh", "-c",
                                "sed '/RlockdLate/,/^$/d; /^ *for: /d' conf/rlockd.rules.yml >$0",
                                scratch_path(rules_path, "rules.yml"), NULL};
    ck_assert_int_eq(command_wait(command_start(argv)), 0);
    FILE *conf = fopen(scratch_path(prometheus.conf_path, "prometheus.yml"), "we");
    ck_assert_ptr_nonnull(conf);
    fprintf(conf,
            "global: {scrape_interval: 250ms, scrape_timeout: 250ms, evaluation_interval: 250ms}\n"
            "rule_files: [%s]\n"
            "scrape_configs:\n"
            "  - job_name: rlockd\n"
            "    static_configs: [{targets: ['127.0.0.1:%d', '127.0.0.1:%d']}]\n",
            rules_path, port, other_port);
    fclose(conf);
    scratch_path(prometheus.data_path, "prometheus");
    prometheus.port = port_reserve();
}

static void prometheus_start(void)
{
    char log_path[SCRATCH_PATH_CAP], address[32];
    snprintf(address, sizeof(address), "127.0.0.1:%d", prometheus.port);
    scratch_path(log_path, "prometheus.log");
    prometheus.pid = scratch_fork();
    if (prometheus.pid == 0) {
        int log_fd = open(log_path, O_WRONLY | O_CREAT, 0600);
        dup2(log_fd, STDOUT_FILENO);
        dup2(log_fd, STDERR_FILENO);
        shifted_clock_end();
        execlp("prometheus", "prometheus", "--config.file", prometheus.conf_path,
               "--storage.tsdb.path", prometheus.data_path, "--web.listen-address", address,
               (char *)NULL);
        _exit(127);
    }
}

static void prometheus_stop(void)
{
    ck_assert_int_eq(kill(prometheus.pid, SIGTERM), 0);
    ck_assert_int_eq(waitpid(prometheus.pid, NULL, 0), prometheus.pid);
}

/* The label `key` of each series in the result, sorted, with spaces between them. An error of the
 * query is part of the text. Valid until the next call. */
static const char *prometheus_keys(const char *query)
{
    static const char script[] = "promtool query instant \"$0\" \"$1\" 2>&1 | "
                                 "sed 's/.*key=\"\\([^\"]*\\)\".*/\\1/' | LC_ALL=C sort";
    static char keys[ALERTS_TEXT_CAP];
    char url[32];
    size_t len = 0;
    snprintf(url, sizeof(url), "http://127.0.0.1:%d", prometheus.port);
    struct command *promtool =
        command_start((const char *[]){"sh", "-c", script, url, query, NULL});
    keys[0] = '\0';
    for (const char *line; (line = command_line(promtool)) != NULL;) {
        if (line[0] != '\0' && len < sizeof(keys)) {
            len += (size_t)snprintf(keys + len, sizeof(keys) - len, "%s%s", len ? " " : "", line);
        }
    }
    ck_assert_int_eq(command_wait(promtool), 0);
    return keys;
}

static void prometheus_await(const char *query, const char *keys)
{
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    for (const char *got; strcmp(got = prometheus_keys(query), keys) != 0;) {
        ck_assert_msg(await_now_ms() < end_ms, "%s has \"%s\", not \"%s\"", query, got, keys);
        (void)poll(NULL, 0, 50); /* promtool takes much processor time */
    }
}

/* Waits until these keys of the series have samples that are taken from now on. */
static void prometheus_await_new(const char *series, const char *keys)
{
    char query[ALERTS_TEXT_CAP];
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    snprintf(query, sizeof(query), "timestamp(%s) > %.3f", series,
             (double)now.tv_sec + (double)now.tv_nsec / 1e9);
    prometheus_await(query, keys);
}

/* Waits until the rules have been evaluated for the healthy job "moves" with the present samples.
 * When the second evaluation has begun, the first one is complete. */
static void prometheus_await_evaluation(void)
{
    for (int i = 0; i < 2; i++) {
        prometheus_await_new("key:rlockd_job_overdue_after_seconds:kept{key='moves'}", "moves");
    }
}

#define OVERDUE "ALERTS{alertname='RlockdJobOverdue', alertstate='firing'}"
#define FAILED "ALERTS{alertname='RlockdJobFailed', alertstate='firing'}"

/* A key that had an alert for each daemon would be listed twice. */
static void alerts_expect(const char *overdue_keys, const char *failed_keys)
{
    prometheus_await(OVERDUE, overdue_keys);
    prometheus_await(FAILED, failed_keys);
    prometheus_await_evaluation();
    ck_assert_str_eq(prometheus_keys(OVERDUE), overdue_keys);
    ck_assert_str_eq(prometheus_keys(FAILED), failed_keys);
}

/* --- jobs ------------------------------------------------------------------------------------- */

static struct command *job_start(const struct rlockd *host, const char *key, const char *overdue,
                                 const char *script)
{
    return rlock_start("run", "--socket", host->socket_path, "--overdue", overdue, key, "sh", "-c",
                       script, NULL);
}

/* Returns when Redis has the job's record. */
static void job_run(const struct rlockd *host, const char *key, const char *overdue, int status)
{
    char script[16];
    snprintf(script, sizeof(script), "exit %d", status);
    ck_assert_int_eq(command_wait(job_start(host, key, overdue, script)), status);
    ck_assert_int_le(rlock_status("jobs", "--socket", host->socket_path, key, NULL), 1);
}

/* --- the steps of the test -------------------------------------------------------------------- */

static void alerts_open(void)
{
    char extra[128];
    skip_unless_program("prometheus");
    skip_unless_program("promtool");
    ports[0] = port_reserve();
    ports[1] = port_reserve();
    prometheus_configure(ports[0], ports[1]);
    scene.clock = shifted_clock_begin();
    scene.clock->realtime_ms = -ALERTS_PAST_MS;
    snprintf(extra, sizeof(extra), REDIS_PATIENT "[metrics]\nlisten = 127.0.0.1:%d\n", ports[0]);
    scene_open(extra);
    survivor = scene.rlockd;
    snprintf(extra, sizeof(extra), REDIS_PATIENT "[metrics]\nlisten = 127.0.0.1:%d\n", ports[1]);
    doomed = scene_add_host(extra);
}

/* Returns the command of the job that hangs. */
static struct command *alerts_run_jobs(void)
{
    job_run(survivor, "moves", "1h", 0);
    job_run(doomed, "abandoned", "1h", 0);
    job_run(doomed, "hangs", "1h", 0);
    job_run(doomed, "never-succeeds", "1h", 1);
    job_run(doomed, "weekly", "7d", 0);
    scene_pass_ms(ALERTS_PAST_MS - 60000);
    job_run(survivor, "moves", "1h", 1);
    scene_pass_ms(60000);
    job_run(doomed, "moves", "1h", 0); /* takes over */
    job_run(doomed, "fails", "1h", 1);
    struct command *hanging = job_start(doomed, "hangs", "1h", "echo up; exec cat");
    command_expect(hanging, "up\n");
    return hanging;
}

/* Prometheus notices the run that hangs as unfinished, before Redis loses it. */
static void alerts_kill_host(struct command *hanging)
{
    rlockd_signal(doomed, SIGKILL);
    (void)rlockd_wait(doomed);
    command_signal(hanging, SIGKILL);
    ck_assert_int_eq(command_wait_signal(hanging), SIGKILL);
    scene_pass_ms(120000); /* the ttl */
}

/* The survivor writes back what it knows of "moves": an old success, and then a failure. */
static void alerts_restart_redis(void)
{
    redis_server_restart(scene.redis);
    prometheus_await("rlockd_job_last_success_timestamp_seconds < time() - 3600 and "
                     "rlockd_job_failure_timestamp_seconds > 0",
                     "moves");
    prometheus_await("rlockd_job_running", "moves");
    scene_pass_ms(130000); /* the recovery waits for the dead host */
}

START_TEST(test_alerts)
{
    struct command *hanging = alerts_run_jobs();
    prometheus_start();
    prometheus_await("count by (key) (rlockd_job_running{key='moves'}) == 2", "moves");
    alerts_expect("abandoned hangs never-succeeds", "fails never-succeeds");

    /* The limit is changed by a run that fails. */
    job_run(doomed, "never-succeeds", "3h", 1);
    alerts_expect("abandoned hangs", "fails never-succeeds");
    job_run(doomed, "never-succeeds", "1h", 1);

    /* The host dies, then Redis is down, and then Redis is empty. */
    alerts_kill_host(hanging);
    alerts_expect("abandoned hangs never-succeeds", "fails hangs never-succeeds");
    redis_server_kill(scene.redis);
    prometheus_await("rlockd_job_running", "");
    alerts_expect("abandoned hangs never-succeeds", "fails hangs never-succeeds");
    alerts_restart_redis();
    alerts_expect("abandoned hangs never-succeeds", "fails hangs never-succeeds");

    /* A request that gets no lock creates a new record, and Prometheus restarts. */
    ck_assert_int_eq(rlock_status("take", "--for", "1h", "never-succeeds", NULL), 0);
    ck_assert_int_eq(rlock_status("run", "-n", "--overdue", "1h", "never-succeeds", "true", NULL),
                     1);
    prometheus_stop();
    prometheus_start();
    /* A sample from before the restart stays for five minutes, unless it is scraped again. */
    prometheus_await_new("rlockd_job_running", "moves never-succeeds");
    alerts_expect("abandoned hangs never-succeeds", "fails hangs never-succeeds");

    /* A success ends an alert, and so does --forget, with or without a record. */
    job_run(survivor, "hangs", "1h", 0);
    ck_assert_int_eq(rlock_status("jobs", "--forget", "never-succeeds", NULL), 0);
    ck_assert_int_eq(rlock_status("jobs", "--forget", "fails", NULL), 1);
    alerts_expect("abandoned", "");

    /* The key is used again at once. It has failed, but its first request is recent. */
    ck_assert_int_eq(rlock_status("jobs", "--forget", "abandoned", NULL), 1);
    job_run(survivor, "abandoned", "1h", 1);
    alerts_expect("", "abandoned");

    prometheus_await("key:rlockd_job_overdue_after_seconds:kept", "abandoned hangs moves weekly");
    ck_assert_str_eq(prometheus_keys("max by (key) (count_over_time(ALERTS{key!=''}[1h]))"),
                     "abandoned fails hangs never-succeeds");
    prometheus_stop();
    rlockd_free(doomed);
}
END_TEST

/* --- a job in an application ------------------------------------------------------------------ */

/* Runs the statement as a job of the Python library, and returns the program's exit status. A
 * failure has no cooldown, so the next run needs no new period. */
static int application_run(const struct rlockd *host, const char *key, const char *statement)
{
    static const char program[] =
        "import rlock, sys\n"
        "_, socket, key, statement = sys.argv\n"
        "client = rlock.Client(socket)\n"
        "@rlock.job(key, once_per=3600, overdue=5400, on_success=True, client=client)\n"
        "def work(): exec(statement)\n"
        "work()\n";
    return command_wait(
        command_start((const char *[]){"env", "PYTHONPATH=proto/python", "python3", "-Bc", program,
                                       host->socket_path, key, statement, NULL}));
}

START_TEST(test_application)
{
    skip_unless_program("python3");
    ck_assert_int_eq(application_run(doomed, "abandoned", "pass"), 0);
    prometheus_start();
    prometheus_await("max by (key) (rlockd_job_last_success_timestamp_seconds) > 0", "abandoned");
    scene_pass_ms(ALERTS_PAST_MS);
    ck_assert_int_eq(application_run(doomed, "moves", "pass"), 0);
    ck_assert_int_eq(application_run(doomed, "fails", "raise OSError"), 1);
    alerts_expect("abandoned", "fails");

    /* A success on another host ends each alert. */
    ck_assert_int_eq(application_run(survivor, "abandoned", "pass"), 0);
    ck_assert_int_eq(application_run(survivor, "fails", "pass"), 0);
    alerts_expect("", "");
    prometheus_stop();
    rlockd_free(doomed);
}
END_TEST

/* --- the dashboard ---------------------------------------------------------------------------- */

/* Waits until dashboard.py prints this line for the title. */
static void __attribute__((format(printf, 2, 3)))
dashboard_await(const char *title, const char *fmt, ...)
{
    char port[16], expected[ALERTS_TEXT_CAP], shown[ALERTS_TEXT_CAP];
    const char *const argv[] = {"python3", "-B",  "tests/system/status/dashboard.py",
                                port,      title, NULL};
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    va_list args;
    va_start(args, fmt);
    vsnprintf(expected, sizeof(expected), fmt, args);
    va_end(args);
    snprintf(port, sizeof(port), "%d", prometheus.port);
    do {
        struct command *dashboard = command_start(argv);
        const char *line = command_line(dashboard);
        snprintf(shown, sizeof(shown), "%s", line != NULL ? line : "");
        ck_assert_msg(command_wait(dashboard) == 0, "%s", shown);
    } while (strcmp(shown, expected) != 0 && await_now_ms() < end_ms);
    ck_assert_str_eq(shown, expected);
}

START_TEST(test_dashboard)
{
    skip_unless_program("python3");
    job_run(survivor, "late", "7d", 0);
    scene_pass_ms(ALERTS_PAST_MS);
    job_run(survivor, "good", "1h", 0);
    prometheus_start();
    prometheus_await("count by (key) (rlockd_job_running{key='good'}) == 2", "good");
    prometheus_await("key:rlockd_job_overdue_after_seconds:kept", "good late");
    dashboard_await("first row", "%s", "");

    /* The second run is a skip. Only the malformed request after it counts as refused. */
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(rlock_status("run", "-n", "--at-least", "1h", "daily", "true", NULL), i);
    }
    struct client *client = scene_client();
    client_expect_error(client, client_ask(client, "lock", "{}"), -32602, "invalid_params");
    dashboard_await("Refused requests per second", "invalid");

    const struct passwd *user = getpwuid(geteuid());
    client_lock(client, "held");
    if (user != NULL) {
        dashboard_await("Locks of users", "%s, 127.0.0.1:%d", user->pw_name, ports[0]);
    }

    client_call(client, "job", "{'key':'late','overdue_ms':3600000}");
    job_run(doomed, "bad", "1h", 1);
    rlockd_free(doomed);
    dashboard_await("first row", "Failed jobs: bad; Overdue jobs: late; Hosts down: 127.0.0.1:%d",
                    ports[1]);

    job_run(survivor, "bad", "1h", 0);
    job_run(survivor, "late", "1h", 0);
    dashboard_await("first row", "Hosts down: 127.0.0.1:%d", ports[1]);
    client_call(client, "unlock", "{'key':'held'}");
    redis_server_kill(scene.redis);
    dashboard_await("Other alerts", "RlockdRedisDown 127.0.0.1:%d", ports[0]);
    redis_server_restart(scene.redis);
    prometheus_stop();
}
END_TEST

/* The Prometheus above scrapes far more often than a user's does, so promtool plays that one. */
START_TEST(test_dashboard_at_usual_intervals)
{
    char port[16];
    skip_unless_program("python3");
    job_run(survivor, "good", "30m", 0);
    client_lock(scene_client(), "held");
    snprintf(port, sizeof(port), "%d", ports[0]);
    struct command *tests = command_start((const char *[]){
        "python3", "-B", "tests/system/status/dashboard_intervals.py", port, NULL});
    tests->silence_ms_max = ALERTS_PROMTOOL_MS;
    command_expect_end(tests);
    fputs(strstr(tests->said, "\nOK\n") == NULL ? tests->said : "", stderr);
    ck_assert_int_eq(command_wait(tests), 0);
    rlockd_free(doomed);
}
END_TEST

Suite *test_job_alerts_suite(void)
{
    Suite *suite = suite_create("system: job alerts");
    tcase_add_test(scene_case(suite, "job alerts", alerts_open), test_alerts);
    tcase_add_test(scene_case(suite, "application", alerts_open), test_application);
    tcase_add_test(scene_case(suite, "dashboard", alerts_open), test_dashboard);
    tcase_add_test(scene_case(suite, "intervals", alerts_open), test_dashboard_at_usual_intervals);
    return suite;
}
