/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which outages a running command or job survives with the default ttl, and that a dead host
 * costs no later run. The clock stands still at a full hour until a test lets time pass.
 * `make outages` has real failovers.
 */

#include "tests/lib/fake/fake_daemon.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <sysexits.h>

Suite *test_rlock_outages_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define DAILY "--once-per 1d --overdue 26h"

enum {
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS,
    TTL_MS = 2 * MINUTE_MS,
    PING_MS = TTL_MS / 10,
};

static struct rlockd *home, *other; /* the job's host, and another one */
static int64_t begin_ms;
static const char *lease_key = "job";

static void open_at_three(const char *extra)
{
    int64_t wall_ms = shifted_clock_wall_ms(scene.clock);
    scene.clock->realtime_ms += DAY_MS - wall_ms % DAY_MS + 3 * HOUR_MS;
    begin_ms = scene_now_ms();
    scene_open(extra);
}

static void open_hosts(void)
{
    setenv("TZ", "UTC0", 1);
    scene_open_still(open_at_three, "");
    other = scene.rlockd;
    home = scene_add_host("");
}

static void close_hosts(void)
{
    rlockd_free(home);
    scene_close();
}

/* --- the lease -------------------------------------------------------------------------------- */

static int64_t read_lease(const char *name)
{
    struct client *client = client_open(home->socket_path);
    json_t *lease =
        json_object_get(client_call(client, "inspect", "{'key':'%s'}", lease_key), "lease");
    int64_t value = json_integer_value(json_object_get(lease, name));
    client_close(client);
    return value;
}

static int64_t read_stat(const char *name)
{
    struct client *client = client_open(home->socket_path);
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

/* Whether Redis has confirmed this ttl since the clock last moved. */
static bool is_renewed(int64_t ttl_ms)
{
    int64_t drift_ms = ttl_ms / 100 + 3;
    return read_lease("ttl_ms") == ttl_ms && read_lease("remaining_ms") >= ttl_ms - drift_ms;
}

/* Lets time pass, at least until the next ping, and expects a renewal with this ttl. */
static void pass_and_renew(int64_t ms, int64_t ttl_ms)
{
    scene_pass_ms(ms);
    ck_assert(is_renewed(ttl_ms));
}

/* Lets time pass in steps of a ping. This is faster than scene_wait_ms(). */
static void pass_in_steps(int64_t ms)
{
    for (; ms > 0; ms -= PING_MS) {
        scene_pass_ms(ms < PING_MS ? ms : PING_MS);
    }
}

/* Expects this output from a line that first has to wait for up to three minutes. */
static void expect_late_run(struct command *line, const char *output)
{
    int64_t until_ms = scene_now_ms() + 3 * MINUTE_MS;
    for (idle_await(); !command_is_readable(line) && scene_now_ms() < until_ms;) {
        scene_pass_ms(4 * SECOND_MS);
    }
    scene_follow_waits();
    job_expect_end(line, 0, output);
}

static struct command *start_job(const char *options)
{
    struct command *job = job_start(home, options, "job");
    job_await_state(other, "job", "running");
    return job;
}

#define WORK " job -c 'echo up; cat'" /* until the test closes its input */

/* Starts a line that prints something when it has the lock. */
static struct command *start_holder(const char *line)
{
    struct command *holder = job_start_line(home, line);
    AWAIT(command_is_readable(holder) || (scene_pass_ms(1), false));
    command_expect(holder, "\n");
    return holder;
}

static const struct {
    const char *line, *key;
    int64_t ttl_ms;
} ttls[] = {
    {"exec rlock run" WORK, "job", TTL_MS},
    {"exec rlock run --limit 2" WORK, "job", TTL_MS},
    {"exec rlock run " DAILY WORK, "job", TTL_MS},
    {"exec rlock run " DAILY " --ttl 20s" WORK, "job", 20 * SECOND_MS},
    {"exec rlock run -n --at-least 1h" WORK, "job", TTL_MS},
    {"exec rlock run -n --at-least 1h --any a" WORK, "job/a", TTL_MS},
    {"exec rlock hold --stdin -n --at-least 1h job", "job", TTL_MS},
};

START_TEST(test_each_ping_renews_the_lease)
{
    struct command *holder = start_holder(ttls[_i].line);
    lease_key = ttls[_i].key;
    for (int i = 0; i < 3; i++) {
        pass_and_renew(ttls[_i].ttl_ms / 10, ttls[_i].ttl_ms);
    }
    command_close_input(holder);
    job_expect_end(holder, 0, "");
}
END_TEST

/* The daemon makes no renewals of its own here, because those of rlock always come first. */
START_TEST(test_longer_ttl_ends_with_its_holder)
{
    struct command *staying = job_start(home, _i == 0 ? "-s" : "--limit 2", "job");
    job_finish(job_start(home, _i == 0 ? "-s -t 3m" : "--limit 2 -t 3m", "job"), 0);
    pass_and_renew(PING_MS, TTL_MS);
    ck_assert_int_le(probe_ttl_ms(scene.probe, "job"), TTL_MS);
    job_finish(staying, 0);
}
END_TEST

/* --- outages ---------------------------------------------------------------------------------- */

static void kill_redis(void)
{
    redis_server_kill(scene.redis);
    AWAIT(read_stat("redis_up") == 0);
}

static void restart_redis(void)
{
    redis_server_restart(scene.redis);
}

static void kill_daemon(void)
{
    rlockd_signal(home, SIGKILL);
    (void)rlockd_wait(home);
}

static void stop_daemon(void)
{
    rlockd_signal(home, SIGTERM);
    ck_assert_int_eq(rlockd_wait(home), 0);
}

static void restart_daemon(void)
{
    rlockd_spawn(home, NULL);
    ck_assert(rlockd_await_ready(home));
}

static void freeze_daemon(void)
{
    rlockd_signal(home, SIGSTOP);
}

static void thaw_daemon(void)
{
    rlockd_signal(home, SIGCONT);
}

static const struct {
    void (*begin)(void), (*end)(void);
} outages[] = {
    {kill_redis, restart_redis},
    {kill_daemon, restart_daemon},
    {stop_daemon, restart_daemon},
    {freeze_daemon, thaw_daemon},
};

static void expect_one_success(void)
{
    job_await_state(other, "job", "ok");
    job_expect_end(job_start_line(other, "rlock run " DAILY " job echo again"), 1, "");
}

static const struct {
    const char *line;
    bool has_cooldown;
} workers[] = {
    {"exec rlock run" WORK, false},
    {"exec rlock hold --stdin job", false},
    {"exec rlock run " DAILY WORK, true},
    {"exec rlock run " DAILY " --on-success" WORK, true},
    {"exec rlock run -n --at-least 1h" WORK, true},
};

/* The last seconds have each attempt to reconnect, so that the pauses reach their full length. */
static void pass_outage(int64_t ms)
{
    pass_in_steps(ms - 5 * SECOND_MS);
    scene_wait_ms(5 * SECOND_MS);
}

/* Lets time pass until just before the second renewal, when an outage is most harmful. */
static void await_worst_phase(void)
{
    pass_and_renew(PING_MS, TTL_MS);
    scene_pass_ms(PING_MS - 10);
}

/* Redis returns without its data, and the daemon needs up to 2 seconds to reconnect. */
START_TEST(test_work_survives_70_seconds_without_redis)
{
    struct command *worker = start_holder(workers[_i / 2].line);
    await_worst_phase();
    kill_redis();
    pass_outage((_i % 2 == 0 ? 60 : 70) * SECOND_MS);
    restart_redis();
    scene_wait_ms(2 * SECOND_MS);
    pass_in_steps(MINUTE_MS); /* beyond the end of the lease from before the outage */
    job_expect_end(job_start_line(other, "rlock run -n job echo again"), 1, "*held by pid *");
    command_close_input(worker);
    job_expect_end(worker, 0, "*job is safe again\n");
    scene_wait_ms(SECOND_MS);
    job_expect_end(job_start_line(other, "rlock run -nq job true"), workers[_i / 2].has_cooldown,
                   "");
}
END_TEST

START_TEST(test_job_survives_70_seconds_without_its_daemon)
{
    struct command *job = start_job(DAILY);
    await_worst_phase();
    outages[_i].begin();
    pass_outage(70 * SECOND_MS);
    outages[_i].end();
    scene_wait_ms(2 * SECOND_MS);
    pass_in_steps(MINUTE_MS);
    job_finish(job, 0);
    scene_follow_waits();
    expect_one_success();
}
END_TEST

START_TEST(test_job_succeeds_while_redis_is_down)
{
    struct command *job = start_job(_i == 0 ? DAILY : DAILY " --on-success");
    scene_follow_waits();
    kill_redis();
    scene_pass_ms(MINUTE_MS);
    job_finish(job, 0);
    scene_pass_ms(5 * MINUTE_MS);
    restart_redis();
    expect_one_success();
}
END_TEST

/* Plays the dead daemon, and refuses one attempt to deliver the job's result. */
static void refuse_result(void)
{
    static struct fake_daemon fake = {.fd = -1};
    strcpy(fake.path, home->socket_path);
    fake_daemon_start_again(&fake);
    fake_daemon_accept(&fake);
    fake_daemon_reply(&fake, fake_daemon_expect(&fake, "\"end_job\""),
                      "\"error\":{\"code\":-32603,\"message\":\"sorry\"}");
    fake_daemon_die(&fake);
}

START_TEST(test_result_waits_for_the_daemon_as_long_as_the_job_would)
{
    struct command *job = start_job(DAILY);
    scene_follow_waits();
    kill_daemon();
    command_type(job, "0\n");
    job_expect_end(job, 0, "");
    refuse_result();
    scene_pass_ms(100 * SECOND_MS);
    refuse_result();
    restart_daemon();
    expect_one_success();
}
END_TEST

/* --- data loss -------------------------------------------------------------------------------- */

static const char *const schedules[] = {DAILY, DAILY " --on-success", "-n --at-least 1h"};

static struct command *start_schedule(const struct rlockd *host, int i, const char *script)
{
    char line[256];
    snprintf(line, sizeof(line), "exec rlock run %s job -c '%s'", schedules[i], script);
    return job_start_line(host, line);
}

/* Redis has lost the cooldown, so the job runs again, but only when the first run is dead. */
START_TEST(test_job_does_not_run_beside_itself)
{
    struct command *job = start_schedule(home, _i, "trap \"\" TERM; echo $$ >pid; echo up; cat");
    command_expect(job, "up\n");
    pass_in_steps(2 * PING_MS); /* the outage begins with a new lease */
    freeze_daemon();
    redis_server_kill(scene.redis);
    restart_redis();
    struct command *next = start_schedule(other, _i, "test -e /proc/$(cat pid) || echo alone");
    expect_late_run(next, "alone\n");
    job_expect_end(job, EX_TEMPFAIL, "*sent SIGKILL*");
    thaw_daemon();
}
END_TEST

/* A host dies together with Redis, which returns without data after the time of a failover. */
START_TEST(test_start_outlasts_the_longest_stall)
{
    pass_in_steps(2 * PING_MS); /* the daemons learn of each other */
    kill_daemon();
    redis_server_kill(scene.redis);
    int64_t started_at_ms = scene_now_ms();
    struct command *job = start_schedule(other, _i, "echo ran");
    pass_outage(36 * SECOND_MS);
    restart_redis();
    expect_late_run(job, "ran\n");
    ck_assert_int_ge(scene_now_ms() - started_at_ms, 36 * SECOND_MS + TTL_MS);
}
END_TEST

/* --- a dead or silent host -------------------------------------------------------------------- */

/* The job's host dies this long before the next start, with the job still running. */
static const struct {
    const char *options;
    int64_t period_ms, before_ms;
} deaths[] = {
    {"--once-per 10m", 10 * MINUTE_MS, 3 * MINUTE_MS},
    {"--once-per 10m", 10 * MINUTE_MS, 5 * SECOND_MS},
    {"--once-per 10m --on-success", 10 * MINUTE_MS, 5 * SECOND_MS},
    {"--once-per 4m", 4 * MINUTE_MS, 5 * SECOND_MS}, /* the shortest period that always suffices */
    {"--once-per 1m --ttl 30s", MINUTE_MS, 5 * SECOND_MS},
};

START_TEST(test_dead_host_does_not_cost_the_next_run)
{
    char line[128];
    snprintf(line, sizeof(line), "rlock run %s job echo ran", deaths[_i].options);
    struct command *job = start_job(deaths[_i].options);
    pass_in_steps(begin_ms + deaths[_i].period_ms - deaths[_i].before_ms - scene_now_ms());
    kill_daemon();
    scene_pass_ms(deaths[_i].before_ms);
    expect_late_run(job_start_line(other, line), "ran\n");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
}
END_TEST

/* The lease is longer than the period, but it ends with the run. */
START_TEST(test_job_with_a_short_period_runs_in_each_one)
{
    const char *options = _i == 0 ? "--once-per 1m" : "--once-per 1m --on-success";
    for (int i = 0; i < 4; i++) {
        struct command *job = job_start(i % 2 == 0 ? home : other, options, "job");
        scene_pass_ms(PING_MS);
        job_finish(job, 0);
        pass_in_steps(MINUTE_MS - PING_MS);
    }
}
END_TEST

/* The manual says that `force-unlock` and a rerun are safe unless the job is `running`. */
START_TEST(test_job_counts_as_running_while_it_outlives_its_daemon)
{
    struct command *job = start_job(DAILY);
    for (int i = 0; i < _i * 11; i++) { /* longer than the first lease */
        pass_and_renew(PING_MS, TTL_MS);
    }
    ck_assert_str_eq(job_state(home, "job"), "running");
    stop_daemon();
    scene_pass_ms(TTL_MS * 69 / 100);
    job_await_state(other, "job", "running");
    scene_follow_waits();
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
    scene_pass_ms(TTL_MS * 31 / 100);
    job_await_state(other, "job", "unfinished");
}
END_TEST

START_TEST(test_force_unlock_ends_the_job_at_once)
{
    struct command *job = start_job(DAILY);
    job_expect_end(job_start_line(other, "rlock force-unlock job"), 0, "job: taken from *");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
    AWAIT(!probe_has(scene.probe, "job"));
}
END_TEST

/* The daemon restarts from its journal, finds the mark, and frees the key after the job. */
START_TEST(test_force_unlock_waits_for_a_job_without_a_daemon)
{
    struct command *job = start_job(DAILY);
    scene_follow_waits();
    stop_daemon();
    job_expect_end(job_start_line(other, "rlock force-unlock job"), 0,
                   "*; the holder might still be working, so the key stays locked for up to *h*; "
                   "--now frees it at once\n");
    ck_assert(probe_has(scene.probe, "job"));
    restart_daemon();
    command_expect(job, "lost job");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
    scene_stop_clock();
    AWAIT(!probe_has(scene.probe, "job"));
}
END_TEST

/* As at a shutdown. The rest of the lease must not delay the end. */
START_TEST(test_sigterm_ends_a_job_in_an_outage)
{
    struct command *job = start_job(DAILY);
    scene_follow_waits();
    outages[_i].begin();
    int64_t signalled_at_ms = scene_now_ms();
    command_signal(job, SIGTERM);
    ck_assert_int_eq(command_wait(job), 128 + SIGTERM);
    ck_assert_int_lt(scene_now_ms() - signalled_at_ms, 10 * SECOND_MS);
    outages[_i].end();
    job_await_state(other, "job", "failed");
}
END_TEST

static TCase *add_case(Suite *suite, const char *name)
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_rlock_outages_suite(void)
{
    Suite *suite = suite_create("rlock_outages");
    TCase *tcase = add_case(suite, "survival");
    tcase_add_loop_test(tcase, test_each_ping_renews_the_lease, 0, COUNT(ttls));
    tcase_add_loop_test(tcase, test_longer_ttl_ends_with_its_holder, 0, 2);
    tcase_add_loop_test(tcase, test_work_survives_70_seconds_without_redis, 0, 2 * COUNT(workers));
    tcase_add_loop_test(tcase, test_job_survives_70_seconds_without_its_daemon, 1, COUNT(outages));
    tcase_add_loop_test(tcase, test_job_succeeds_while_redis_is_down, 0, 2);
    tcase_add_test(tcase, test_result_waits_for_the_daemon_as_long_as_the_job_would);

    tcase = add_case(suite, "data_loss");
    tcase_add_loop_test(tcase, test_job_does_not_run_beside_itself, 0, COUNT(schedules));
    tcase_add_loop_test(tcase, test_start_outlasts_the_longest_stall, 0, COUNT(schedules));

    tcase = add_case(suite, "dead_host");
    tcase_add_loop_test(tcase, test_dead_host_does_not_cost_the_next_run, 0, COUNT(deaths));
    tcase_add_loop_test(tcase, test_job_with_a_short_period_runs_in_each_one, 0, 2);
    tcase_add_loop_test(tcase, test_job_counts_as_running_while_it_outlives_its_daemon, 0, 2);
    tcase_add_test(tcase, test_force_unlock_ends_the_job_at_once);
    tcase_add_test(tcase, test_force_unlock_waits_for_a_job_without_a_daemon);
    tcase_add_loop_test(tcase, test_sigterm_ends_a_job_in_an_outage, 0, COUNT(outages));
    return suite;
}
