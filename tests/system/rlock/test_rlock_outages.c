/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which outages a running command or job survives with the default ttl, and that a job's long
 * ttl costs no later run. The clock stands still at a full hour until a test lets time pass.
 * `make outages` has real failovers.
 */

#include "tests/lib/fake/fake_daemon.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/job.h"

#include <sysexits.h>

Suite *test_rlock_outages_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define DAILY "--once-per 1d --overdue 26h"

enum {
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS,
    USUAL_TTL_MS = 30 * SECOND_MS,
    LONG_TTL_MS = 10 * MINUTE_MS,
    PING_MS = USUAL_TTL_MS / 10,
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

static struct command *start_with_long_ttl(const char *options)
{
    struct command *job = job_start(home, options, "job");
    pass_and_renew(10, LONG_TTL_MS);
    job_await_state(other, "job", "running");
    return job;
}

static const struct {
    const char *options;
    int64_t ttl_ms;
} ttls[] = {
    {DAILY, LONG_TTL_MS},
    {DAILY " -w 1h -K second", LONG_TTL_MS},
    {"-n --at-least 9m", 9 * MINUTE_MS / 4},
    {"-n --at-least 8m", USUAL_TTL_MS}, /* two minutes would widen the window */
    /* Another waiter would get the key after a data loss, while this command still works. */
    {"-w 1h --at-least 1h", USUAL_TTL_MS},
    {"--at-least 1h", USUAL_TTL_MS},
    {"--once-per 5m", USUAL_TTL_MS},
    {DAILY " --on-success", USUAL_TTL_MS},
    {DAILY " --ttl 20s", 20 * SECOND_MS},
    {DAILY " --max-hold 10s -k 10s", LONG_TTL_MS}, /* the time for -k does not shorten the ttl */
    {"", USUAL_TTL_MS},
    {"--limit 2", USUAL_TTL_MS},
};

START_TEST(test_each_ping_renews_with_the_ttl_for_the_cooldown)
{
    struct command *job = job_start(home, ttls[_i].options, "job");
    for (int i = 0; i < 3; i++) {
        pass_and_renew(PING_MS, ttls[_i].ttl_ms);
    }
    command_expect_silence(job);
    job_finish(job, 0);
}
END_TEST

#define POOL " --at-least 1h --any a job -c 'echo up; cat'"

static const struct {
    const char *line, *key;
    int64_t ttl_ms;
} other_ways[] = {
    {"exec rlock hold --stdin -n --at-least 1h job", "job", LONG_TTL_MS},
    {"exec rlock hold --stdin -w 1h --at-least 1h job", "job", USUAL_TTL_MS},
    {"exec rlock run -n" POOL, "job/a", LONG_TTL_MS},
    {"exec rlock run -w 1h" POOL, "job/a", USUAL_TTL_MS},
};

START_TEST(test_hold_and_pools_get_the_long_ttl_unless_they_wait)
{
    struct command *holder = job_start_line(home, other_ways[_i].line);
    lease_key = other_ways[_i].key;
    AWAIT(command_is_readable(holder) || (scene_pass_ms(1), false));
    for (int i = 0; i < 3; i++) {
        pass_and_renew(PING_MS, other_ways[_i].ttl_ms);
    }
    command_close_input(holder);
    job_expect_end(holder, 0, "*");
}
END_TEST

/* The daemon makes no renewals of its own here, because those of rlock always come first. */
START_TEST(test_longer_ttl_ends_with_its_holder)
{
    struct command *staying = job_start(home, _i == 0 ? "-s" : "--limit 2", "job");
    job_finish(job_start(home, _i == 0 ? "-s -t 3m" : "--limit 2 -t 3m", "job"), 0);
    pass_and_renew(PING_MS, USUAL_TTL_MS);
    ck_assert_int_le(probe_ttl_ms(scene.probe, "job"), USUAL_TTL_MS);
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
    job_expect_end(job_start_line(other, "rlock run " DAILY " job echo again"), 0, "");
}

START_TEST(test_job_survives_an_outage)
{
    struct command *job = start_with_long_ttl(DAILY);
    scene_follow_waits();
    outages[_i].begin();
    scene_pass_ms(8 * MINUTE_MS);
    outages[_i].end();
    AWAIT(read_lease("remaining_ms") > 8 * MINUTE_MS);
    job_finish(job, 0);
    expect_one_success();
}
END_TEST

START_TEST(test_job_succeeds_while_redis_is_down)
{
    struct command *job = start_with_long_ttl(DAILY);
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
    struct command *job = start_with_long_ttl(DAILY);
    scene_follow_waits();
    kill_daemon();
    command_type(job, "0\n");
    job_expect_end(job, 0, "");
    refuse_result();
    scene_pass_ms(5 * MINUTE_MS);
    refuse_result();
    restart_daemon();
    expect_one_success();
}
END_TEST

/* The outage begins just before the third ping, and the daemon reconnects after 2 seconds. */
START_TEST(test_command_survives_16_seconds)
{
    struct command *command = job_start(home, "", "job");
    pass_and_renew(PING_MS, USUAL_TTL_MS);
    pass_and_renew(PING_MS, USUAL_TTL_MS);
    scene_pass_ms(PING_MS - 10);
    kill_redis();
    scene_pass_ms(18 * SECOND_MS);
    command_expect(command, "at risk");
    restart_redis();
    scene_follow_waits();
    command_expect(command, "safe again");
    job_finish(command, 0);
}
END_TEST

/* --- the price of the long ttl ---------------------------------------------------------------- */

/* How long before the next start the host of an hourly job dies, with the job still running. */
static const int64_t deaths_ms[] = {9 * MINUTE_MS, 3 * MINUTE_MS, MINUTE_MS, 5 * SECOND_MS};

/* The steps are so short that rlock, and not the daemon, causes each renewal. */
static void work_until(int64_t end_ms)
{
    while (scene_now_ms() + PING_MS <= end_ms) {
        int64_t step_ms = read_lease("ttl_ms") > USUAL_TTL_MS ? 20 * SECOND_MS : PING_MS;
        scene_pass_ms(step_ms);
        ck_assert(is_renewed(read_lease("ttl_ms")));
    }
}

START_TEST(test_dead_host_does_not_cost_the_next_run)
{
    int64_t next_at_ms = begin_ms + HOUR_MS;
    struct command *job = start_with_long_ttl("--once-per 1h");
    work_until(next_at_ms - deaths_ms[_i]);
    kill_daemon();
    scene_pass_ms(next_at_ms - scene_now_ms());
    int64_t n_refused = scene_stat("request_errors");
    scene_follow_waits();
    struct command *next = job_start_line(other, "rlock run --once-per 1h job echo ran");
    AWAIT(command_is_readable(next) || scene_stat("request_errors") >= n_refused + 2);
    if (!command_is_readable(next)) { /* it retries until the last lease has expired */
        scene_pass_ms(USUAL_TTL_MS);
    }
    job_expect_end(next, 0, "ran\n");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
}
END_TEST

/* The manual says that `force-unlock` and a rerun are safe unless the job is `running`. */
START_TEST(test_job_counts_as_running_while_it_outlives_its_daemon)
{
    struct command *job = start_with_long_ttl(DAILY);
    if (_i == 1) {
        pass_and_renew(10 * SECOND_MS, LONG_TTL_MS);
        pass_and_renew(40 * SECOND_MS, LONG_TTL_MS);
    }
    ck_assert_str_eq(job_state(home, "job"), "running");
    stop_daemon();
    scene_pass_ms(LONG_TTL_MS - 14 * SECOND_MS);
    job_await_state(other, "job", "running");
    scene_follow_waits();
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
    scene_pass_ms(14 * SECOND_MS);
    job_await_state(other, "job", "unfinished");
}
END_TEST

START_TEST(test_force_unlock_ends_the_job_at_once)
{
    struct command *job = start_with_long_ttl(DAILY);
    job_expect_end(job_start_line(other, "rlock force-unlock job"), 0, "job: taken from *");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
    AWAIT(!probe_has(scene.probe, "job"));
}
END_TEST

START_TEST(test_force_unlock_warns_of_a_job_without_a_daemon)
{
    struct command *job = start_with_long_ttl(DAILY);
    scene_follow_waits();
    stop_daemon();
    job_expect_end(job_start_line(other, "rlock force-unlock job"), 0,
                   "*might still be working*10 minutes*if the key is still locked, add --now\n");
    restart_daemon();
    command_expect(job, "lost job");
    ck_assert_int_eq(command_wait(job), EX_TEMPFAIL);
}
END_TEST

/* As at a shutdown. The long ttl must not delay the end. */
START_TEST(test_sigterm_ends_a_job_in_an_outage)
{
    struct command *job = start_with_long_ttl(DAILY);
    scene_follow_waits();
    outages[_i].begin();
    command_signal(job, SIGTERM);
    ck_assert_int_eq(command_wait(job), 128 + SIGTERM);
    outages[_i].end();
    job_await_state(other, "job", "failed");
}
END_TEST

Suite *test_rlock_outages_suite(void)
{
    Suite *suite = suite_create("rlock_outages");
    TCase *tcase = tcase_create("survival");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_each_ping_renews_with_the_ttl_for_the_cooldown, 0, COUNT(ttls));
    tcase_add_loop_test(tcase, test_hold_and_pools_get_the_long_ttl_unless_they_wait, 0,
                        COUNT(other_ways));
    tcase_add_loop_test(tcase, test_longer_ttl_ends_with_its_holder, 0, 2);
    tcase_add_loop_test(tcase, test_job_survives_an_outage, 0, COUNT(outages));
    tcase_add_test(tcase, test_job_succeeds_while_redis_is_down);
    tcase_add_test(tcase, test_result_waits_for_the_daemon_as_long_as_the_job_would);
    tcase_add_test(tcase, test_command_survives_16_seconds);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("price");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_dead_host_does_not_cost_the_next_run, 0, COUNT(deaths_ms));
    tcase_add_loop_test(tcase, test_job_counts_as_running_while_it_outlives_its_daemon, 0, 2);
    tcase_add_test(tcase, test_force_unlock_ends_the_job_at_once);
    tcase_add_test(tcase, test_force_unlock_warns_of_a_job_without_a_daemon);
    tcase_add_loop_test(tcase, test_sigterm_ends_a_job_in_an_outage, 0, COUNT(outages));
    suite_add_tcase(suite, tcase);
    return suite;
}
