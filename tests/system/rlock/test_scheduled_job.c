/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the recipe's cron line runs its job exactly once, and prints nothing, if a fault
 * strikes at that second. Two hosts have the line; the first one reaches Redis through the proxy.
 * `make cron` has the same with twenty hosts and faults at random instants.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"

Suite *test_scheduled_job_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

static struct rlockd *other;

static void job_open(void)
{
    scene.clock = shifted_clock_begin(); /* also for all later processes */
    scene_follow_waits();
    scene_open_with_proxy("");
    other = scene_add_host("");
}

static void job_close(void)
{
    rlockd_free(other);
    scene_close();
}

static struct command *start_line(const char *socket_path)
{
    return rlock_start("--socket", socket_path, "run", "-n", "-E", "0", "--at-least", "1h", "job",
                       "--", "echo", "ran", NULL);
}

/* Waits for the end of the line. Returns how often it has run the job. */
static int count_runs(struct command *line)
{
    command_expect_end(line);
    int n_runs = line->said_len > 0;
    if (n_runs > 0) {
        ck_assert_str_eq(line->said, "ran\n");
    }
    ck_assert_int_eq(command_wait(line), 0);
    return n_runs;
}

static int64_t stat_of(const struct rlockd *host, const char *name)
{
    struct client *client = client_open(host->socket_path);
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

static void restart(struct rlockd *host)
{
    rlockd_spawn(host, NULL);
    ck_assert(rlockd_await_ready(host));
}

/* --- Redis ------------------------------------------------------------------------------------ */

static void kill_redis(void)
{
    redis_server_kill(scene.redis);
}

static void restart_redis(void)
{
    redis_server_restart(scene.redis);
}

static void demote_redis(void)
{
    probe_do(scene.probe, "REPLICAOF 127.0.0.1 %d", port_reserve()); /* no server listens there */
}

static void promote_redis(void)
{
    probe_do(scene.probe, "REPLICAOF NO ONE");
}

static void fill_redis(void)
{
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
}

static void empty_redis(void)
{
    probe_do(scene.probe, "CONFIG SET maxmemory 0");
}

static const struct {
    void (*begin)(void), (*end)(void);
} outages[] = {
    {scene_stop_redis, scene_continue_redis}, /* it then executes all attempts that timed out */
    {kill_redis, restart_redis},
    {demote_redis, promote_redis},
    {fill_redis, empty_redis},
};

/* Starts the line on both hosts during the outage, and ends the outage when both have failed. */
static int count_runs_in_outage(int outage)
{
    struct rlockd *hosts[] = {scene.rlockd, other};
    struct command *lines[COUNT(hosts)];
    int64_t n_refused[COUNT(hosts)];
    outages[outage].begin();
    for (int i = 0; i < COUNT(hosts); i++) {
        n_refused[i] = stat_of(hosts[i], "request_errors");
        lines[i] = start_line(hosts[i]->socket_path);
    }
    for (int i = 0; i < COUNT(hosts); i++) {
        AWAIT(stat_of(hosts[i], "request_errors") > n_refused[i]);
    }
    outages[outage].end();
    return count_runs(lines[0]) + count_runs(lines[1]);
}

START_TEST(test_redis_is_unavailable)
{
    ck_assert_int_eq(count_runs_in_outage(_i), 1);
}
END_TEST

/* The restarted Redis has lost the cooldown, which the recovery restores. */
START_TEST(test_job_has_run_before_the_outage)
{
    ck_assert_int_eq(count_runs(start_line(other->socket_path)), 1);
    ck_assert_int_eq(count_runs_in_outage(_i), 0);
}
END_TEST

START_TEST(test_wrong_type_is_reported_at_once)
{
    probe_do(scene.probe, "HSET job a b");
    struct command *line = start_line(other->socket_path);
    command_expect(line, "a hash without an expiry");
    ck_assert_int_eq(command_wait(line), 69);
    ck_assert_int_eq(stat_of(other, "request_errors"), 1);
}
END_TEST

/* --- the first host wins, and does not know it ------------------------------------------------ */

/* Returns the first host's line, when the other host has skipped the job. The clock stands still
 * until the release of the unanswered attempt is held back. */
static struct command *win_without_reply(void)
{
    scene_stop_clock();
    proxy_hold_replies(scene.proxy, true);
    struct command *line = start_line(scene.rlockd->socket_path);
    AWAIT(probe_has(scene.probe, "job"));
    proxy_hold_requests(scene.proxy, true); /* the release */
    scene_follow_waits();
    ck_assert_int_eq(count_runs(start_line(other->socket_path)), 0);
    return line;
}

static void mend_network(void)
{
    proxy_hold_requests(scene.proxy, false);
    proxy_hold_replies(scene.proxy, false);
}

START_TEST(test_reply_is_late_or_lost)
{
    struct command *line = win_without_reply();
    AWAIT(stat_of(scene.rlockd, "request_errors") > 0);
    if (_i == 1) {
        proxy_cut(scene.proxy);
    }
    mend_network();
    ck_assert_int_eq(count_runs(line), 1);
}
END_TEST

START_TEST(test_daemon_restarts_before_the_reply)
{
    struct command *line = win_without_reply();
    rlockd_signal(scene.rlockd, _i == 0 ? SIGKILL : SIGTERM);
    (void)rlockd_wait(scene.rlockd);
    proxy_cut(scene.proxy);
    mend_network();
    restart(scene.rlockd);
    ck_assert_int_eq(count_runs(line), 1);
}
END_TEST

/* A second proxy keeps the daemon's grant from rlock. */
START_TEST(test_daemon_restarts_before_rlock_reads_the_grant)
{
    char path[SCRATCH_PATH_CAP];
    struct proxy *front = proxy_start(scratch_path(path, "front.sock"), scene.rlockd->socket_path);
    proxy_hold_replies(front, true);
    struct command *line = start_line(path);
    AWAIT(stat_of(scene.rlockd, "grants") == 1);
    ck_assert_int_eq(count_runs(start_line(other->socket_path)), 0);
    rlockd_signal(scene.rlockd, _i == 0 ? SIGKILL : SIGTERM);
    (void)rlockd_wait(scene.rlockd);
    proxy_refuse(front, true);
    proxy_hold_replies(front, false);
    restart(scene.rlockd);
    proxy_refuse(front, false);
    ck_assert_int_eq(count_runs(line), 1);
    proxy_stop(front);
}
END_TEST

/* --- a long job ------------------------------------------------------------------------------- */

/* The recipe's ttl for a maintenance of ten minutes. In the worst case, Redis stops just before a
 * renewal, so the lease is not renewed for a third of the ttl and those ten minutes. */
START_TEST(test_long_job_survives_a_maintenance)
{
    const int64_t minute_ms = 60000, ttl_ms = 31 * minute_ms;
    struct command *line = rlock_start("run", "-n", "-E", "0", "--at-least", "1h", "--ttl", "31m",
                                       "job", "--", "sh", "-c", "echo up; exec cat", NULL);
    command_expect(line, "up\n");
    kill_redis();
    scene_pass_ms(ttl_ms / 3 + 10 * minute_ms);
    AWAIT(stat_of(scene.rlockd, "at_risk") == 1);
    command_expect(line, "job is at risk");
    restart_redis();
    command_expect(line, "job is safe again\n");
    ck_assert_int_eq(count_runs(start_line(other->socket_path)), 0);
    command_close_input(line);
    ck_assert_int_eq(count_runs(line), 0);
}
END_TEST

/* --- the release of --on-success -------------------------------------------------------------- */

/* The job succeeds while its daemon is stopped, dead or hanging, for less than the ttl. */
START_TEST(test_success_waits_for_the_daemon)
{
    static const int signals[] = {SIGTERM, SIGKILL, SIGSTOP};
    struct command *line = rlock_start("run", "-n", "--at-least", "1d", "--on-success", "-t", "1h",
                                       "job", "sh", "-c", "echo $$; exec cat", NULL);
    pid_t job = (pid_t)atol(command_line(line));
    rlockd_signal(scene.rlockd, signals[_i]);
    if (signals[_i] != SIGSTOP) {
        (void)rlockd_wait(scene.rlockd);
    }
    command_close_input(line);
    AWAIT(kill(job, 0) != 0);
    scene_pass_ms(30 * 60000);
    if (signals[_i] == SIGSTOP) {
        rlockd_signal(scene.rlockd, SIGCONT);
    } else {
        restart(scene.rlockd);
    }
    ck_assert_int_eq(count_runs(line), 0); /* it prints no warning either */
    AWAIT(probe_ttl_ms(scene.probe, "job") > 3600000);
    ck_assert_int_eq(count_runs(start_line(other->socket_path)), 0);
}
END_TEST

/* The wait ends with the lock's validity, or with a signal. */
START_TEST(test_success_without_a_daemon)
{
    struct command *line = rlock_start("run", "-n", "--at-least", "1d", "--on-success", "-t", "1h",
                                       "job", "sh", "-c", "echo $$; exec cat", NULL);
    pid_t job = (pid_t)atol(command_line(line));
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    command_close_input(line);
    AWAIT(kill(job, 0) != 0);
    idle_await();
    if (_i == 0) {
        scene_pass_ms(3600000);
    } else {
        command_signal(line, SIGTERM);
    }
    command_expect(line, "the command has succeeded, but \"job\" might not stay locked");
    ck_assert_int_eq(command_wait(line), 0);
}
END_TEST

Suite *test_scheduled_job_suite(void)
{
    Suite *suite = suite_create("scheduled_job");
    TCase *tcase = tcase_create("job");
    tcase_add_checked_fixture(tcase, job_open, job_close);
    tcase_add_loop_test(tcase, test_redis_is_unavailable, 0, COUNT(outages));
    tcase_add_loop_test(tcase, test_job_has_run_before_the_outage, 0, 2);
    tcase_add_test(tcase, test_wrong_type_is_reported_at_once);
    tcase_add_loop_test(tcase, test_reply_is_late_or_lost, 0, 2);
    tcase_add_loop_test(tcase, test_daemon_restarts_before_the_reply, 0, 2);
    tcase_add_loop_test(tcase, test_daemon_restarts_before_rlock_reads_the_grant, 0, 2);
    tcase_add_test(tcase, test_long_job_survives_a_maintenance);
    tcase_add_loop_test(tcase, test_success_waits_for_the_daemon, 0, 3);
    tcase_add_loop_test(tcase, test_success_without_a_daemon, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
