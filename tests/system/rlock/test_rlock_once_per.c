/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `rlock run --once-per` on two hosts, with a wall clock that the test sets. The clock
 * follows the test's waits. test_period.c tests the calendar itself.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/real/job.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_once_per_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define BERLIN "CET-1CEST,M3.5.0,M10.5.0/3"
/* The clocks go back on Sunday, 25 October 2026. Times in this file are days of that month. */
#define MONTH "2026-10-"
#define START "19 00:00:00" /* a Monday */
/* Jobs. The second one runs until the test types its exit status. */
#define JOB " job echo ran"
#define LONG_JOB " job sh -c 'echo up; read status; exit $status'"
#define WEEKLY "--once-per 7d --on-success"
#define STANDBY "--once-per 1d --on-success -w forever"
#define PERIOD_OVER "rlock: cannot acquire \"job\": the period of --once-per 1h has ended *\n"

enum { SECOND_MS = 1000, MINUTE_MS = 60 * SECOND_MS, LINE_CAP = 256 };

static struct rlockd *first, *second;

/* --- the clock -------------------------------------------------------------------------------- */

static int64_t parse_time(const char *text)
{
    char date[32];
    struct tm tm = {.tm_isdst = -1};
    snprintf(date, sizeof(date), MONTH "%s", text);
    ck_assert_ptr_nonnull(strptime(date, "%F %T", &tm));
    return mktime(&tm) * (int64_t)SECOND_MS;
}

static int64_t wall_ms(void)
{
    return shifted_clock_wall_ms(scene.clock);
}

static void jump_to(int64_t at_ms)
{
    ck_assert_int_ge(at_ms, wall_ms());
    scene_pass_ms(at_ms - wall_ms());
}

static int64_t stat_of(const struct rlockd *host, const char *name)
{
    struct client *client = client_open(host->socket_path);
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

static bool grants_locks(const struct rlockd *host)
{
    const char *path = host->socket_path;
    return rlock_status("--socket", path, "run", "-n", path, "true", NULL) == 0;
}

/* Jumps to that time, and waits until the daemons have registered again. */
static void go_to(const char *time)
{
    jump_to(parse_time(time));
    AWAIT(grants_locks(first) && grants_locks(second));
}

/* Like go_to(), with a third host. */
static struct rlockd *go_to_with_host(const char *time, const char *extra)
{
    struct rlockd *host = scene_add_host(extra);
    go_to(time);
    AWAIT(grants_locks(host));
    return host;
}

static void open_hosts(const char *extra)
{
    scene.clock->realtime_ms += parse_time(START) - SECOND_MS - wall_ms();
    scene_open(extra);
}

static void once_open(void)
{
    setenv("TZ", BERLIN, 1);
    scene_open_still(open_hosts, "");
    scene_follow_waits();
    first = scene.rlockd;
    second = scene_add_host("");
    jump_to(parse_time(START));
}

static void once_close(void)
{
    rlockd_free(second);
    scene_close();
}

/* --- lines ------------------------------------------------------------------------------------ */

/* `words` follow "rlock run", in the syntax of the shell. */
static struct command *start_line(const struct rlockd *host, const char *words)
{
    char line[LINE_CAP];
    snprintf(line, sizeof(line), "exec \"$0\" --socket \"$1\" run %s", words);
    return command_start(
        (const char *[]){"sh", "-c", line, rlock_program(), host->socket_path, NULL});
}

/* The same with a wall clock that is ahead. That clock stands still for good. */
static struct command *start_line_ahead(const struct rlockd *host, const char *words, int64_t ms)
{
    char shared_path[SCRATCH_PATH_CAP];
    const char *path = getenv(CLOCK_PAGE_VARIABLE);
    ck_assert_ptr_nonnull(path);
    snprintf(shared_path, sizeof(shared_path), "%s", path);
    struct clock_page *own = shifted_clock_begin();
    memcpy(own, scene.clock, offsetof(struct clock_page, n_waiters));
    own->realtime_ms += ms;
    struct command *line = start_line(host, words);
    setenv(CLOCK_PAGE_VARIABLE, shared_path, 1);
    return line;
}

static void expect_end(struct command *line, int status, const char *output)
{
    command_expect_end(line);
    ck_assert_str_eq(line->said_len > 0 ? line->said : "", output);
    ck_assert_int_eq(command_wait(line), status);
}

static void expect_run(struct command *line)
{
    expect_end(line, 0, "ran\n");
}

static void expect_skip(struct command *line)
{
    expect_end(line, 1, "");
}

static void expect_outage(struct command *line)
{
    command_expect(line, "rlock: cannot acquire \"job\": ");
    ck_assert_int_eq(command_wait(line), 69);
}

static struct command *start_long_job(const struct rlockd *host, const char *words)
{
    struct command *line = start_line(host, words);
    command_expect(line, "up\n");
    return line;
}

static void end_long_job(struct command *line, int status)
{
    command_type(line, status == 0 ? "0\n" : "3\n");
    expect_end(line, status, "");
}

/* For a host that has already started the job in this period. */
static void expect_second_skip(const struct rlockd *host, const char *words)
{
    char quiet[LINE_CAP / 2];
    snprintf(quiet, sizeof(quiet), "-q %s", words);
    expect_skip(start_line(host, quiet));
}

/* Waits until the daemon has refused two more requests, so their sender retries. */
static void await_retries(const struct rlockd *host)
{
    int64_t n_refused = stat_of(host, "request_errors");
    AWAIT(stat_of(host, "request_errors") >= n_refused + 2);
}

static struct command *start_standby(const char *words)
{
    struct command *line = start_line(second, words);
    await_retries(second);
    return line;
}

static void expect_locked_until(const char *key, const char *time)
{
    int64_t late_ms = wall_ms() + probe_ttl_ms(scene.probe, key) - parse_time(time);
    ck_assert_msg(late_ms >= 0 && late_ms < SECOND_MS, "%lld ms after %s", (long long)late_ms,
                  time);
}

static void kill_daemon(struct rlockd *host)
{
    rlockd_signal(host, SIGKILL);
    (void)rlockd_wait(host);
}

static void restart_daemon(struct rlockd *host)
{
    rlockd_spawn(host, NULL);
    ck_assert(rlockd_await_ready(host));
}

/* --- once in each period ---------------------------------------------------------------------- */

static const struct {
    const char *words, *locked_until;
} cooldowns[] = {
    {"--once-per 10s" JOB, "19 00:00:05"},
    {"--once-per 1h" JOB, "19 00:59:30"},
    {"--once-per 1d" JOB, "19 23:59:30"},
    {"--once-per 1d --on-success" JOB, "19 23:59:30"},
    {"--once-per 1d -w 1h" JOB, "19 23:59:30"},
    {"--once-per 1d -w 0" JOB, "19 23:59:30"},
    {"--once-per 1d --at-least 1h" JOB, "19 23:59:30"},
    {"--once-per 1h --at-least 2h" JOB, "19 02:00:00"},
    {"--once-per 1h --at-least 2h --on-success" JOB, "19 02:00:00"},
    {"--once-per 1d -K other" JOB, "19 23:59:30"},
    {"--once-per 1d --on-success -K other" JOB, "19 23:59:30"},
    /* This week has 169 hours. */
    {"--once-per 7d -w forever" JOB, "25 23:59:30"},
    {"--once-per 7d -w forever --on-success" JOB, "25 23:59:30"},
    {"--once-per 7d -K other" JOB, "25 23:59:30"},
    {"--once-per 7d --on-success -K other" JOB, "25 23:59:30"},
    {"-n -q --at-least 7d --overdue 8d" JOB, "25 23:00:00"},
};

START_TEST(test_key_stays_locked_for_the_period)
{
    expect_run(start_line(first, cooldowns[_i].words));
    expect_locked_until("job", cooldowns[_i].locked_until);
    expect_skip(start_line(second, cooldowns[_i].words));
    expect_second_skip(first, cooldowns[_i].words);
}
END_TEST

/* A host that was down at 03:00 catches up, and the next day's run is on time. The second day has
 * 25 hours. */
START_TEST(test_each_day_has_one_run)
{
    static const struct {
        const char *time;
        bool runs;
    } starts[] = {{"24 17:40:00", true}, {"24 17:50:00", false}, {"24 23:59:00", false},
                  {"25 00:00:00", true}, {"25 03:00:00", false}, {"25 23:59:00", false},
                  {"26 03:00:00", true}};
    for (int i = 0; i < COUNT(starts); i++) {
        go_to(starts[i].time);
        expect_end(start_line(i % 2 == 0 ? first : second, "-q --once-per 1d" JOB),
                   starts[i].runs ? 0 : 1, starts[i].runs ? "ran\n" : "");
    }
}
END_TEST

/* A host that dies during the run sends no unlock that could add the last hour. */
START_TEST(test_long_week_is_covered_from_the_grant)
{
    struct command *line = start_long_job(first, "--once-per 7d" LONG_JOB);
    expect_locked_until("job", "25 23:59:30");
    end_long_job(line, 0);
}
END_TEST

/* A failed run is repeated in the first hour of 169, and succeeds while the daemon is down. */
START_TEST(test_long_week_has_one_success)
{
    end_long_job(start_long_job(first, WEEKLY LONG_JOB), 3);
    struct command *line = start_long_job(first, WEEKLY LONG_JOB);
    kill_daemon(first);
    command_type(line, "0\n");
    restart_daemon(first);
    ck_assert_int_eq(command_wait(line), 0);
    go_to("25 23:30:00");
    expect_skip(start_line(second, WEEKLY JOB));
    go_to("26 00:00:00");
    expect_run(start_line(second, WEEKLY JOB));
}
END_TEST

/* The first host's clock is 20 seconds ahead, and each host starts the line at its midnight. */
START_TEST(test_clocks_differ)
{
    const char *words = _i == 0 ? "--once-per 1d" JOB : STANDBY JOB;
    go_to("19 23:59:40");
    expect_run(start_line_ahead(first, words, 20 * SECOND_MS));
    go_to("20 00:00:00");
    expect_skip(start_line(second, words));
    go_to("21 00:00:00"); /* the first host is down */
    expect_run(start_line(second, words));
    go_to("21 23:59:40");
    expect_run(start_line_ahead(first, words, 20 * SECOND_MS));
}
END_TEST

START_TEST(test_force_unlock_allows_another_run)
{
    expect_run(start_line(first, "--once-per 1d" JOB));
    ck_assert_int_eq(rlock_status("--socket", second->socket_path, "force-unlock", "job", NULL), 0);
    expect_run(start_line(_i == 0 ? first : second, "--once-per 1d" JOB));
}
END_TEST

/* The job ends in its own period, or in the next one. */
START_TEST(test_run_belongs_to_the_period_in_which_it_began)
{
    struct command *line = start_long_job(first, "--once-per 1h --on-success -t 1d" LONG_JOB);
    go_to(_i == 0 ? "19 00:40:00" : "19 01:10:00");
    expect_skip(start_line(second, "--once-per 1h" JOB));
    end_long_job(line, 0);
    if (_i == 1) {
        expect_run(start_line(second, "--once-per 1h" JOB));
    }
    expect_locked_until("job", _i == 0 ? "19 00:59:30" : "19 01:59:30");
}
END_TEST

/* --- late grants ------------------------------------------------------------------------------ */

static const char *const late_lines[] = {"--once-per 1h" JOB, "--once-per 1h --on-success" JOB};

START_TEST(test_daemon_hangs_before_the_request)
{
    rlockd_signal(first, SIGSTOP);
    struct command *line = start_line(first, late_lines[_i]);
    scene_pass_ms(15 * SECOND_MS);
    rlockd_signal(first, SIGCONT);
    expect_run(line);
    expect_locked_until("job", "19 00:59:30");
}
END_TEST

START_TEST(test_grant_follows_retries)
{
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    struct command *line = start_line(first, late_lines[_i]);
    AWAIT(stat_of(first, "claims_waiting") > 0);
    idle_await();
    probe_do(scene.probe, "CONFIG SET maxmemory 0");
    scene_pass_ms(15 * SECOND_MS);
    expect_run(line);
    expect_locked_until("job", "19 00:59:30");
}
END_TEST

/* Redis replies just after the end of the period for which the request was made. */
START_TEST(test_grant_arrives_in_the_next_period)
{
    go_to("19 00:59:20");
    jump_to(parse_time("19 00:59:30") - 50);
    scene_stop_redis();
    struct command *line = start_line(first, late_lines[_i]);
    AWAIT(stat_of(first, "claims_waiting") > 0);
    scene_pass_ms(100);
    scene_continue_redis();
    expect_run(line);
    expect_locked_until("job", "19 01:59:30");
}
END_TEST

START_TEST(test_request_for_a_long_week_survives_a_restart)
{
    scene_stop_redis();
    struct command *line = start_line(first, "--once-per 7d" JOB);
    AWAIT(stat_of(first, "claims_waiting") > 0);
    kill_daemon(first);
    scene_continue_redis();
    restart_daemon(first);
    expect_run(line);
    go_to("25 23:30:00");
    expect_skip(start_line(second, "--once-per 7d" JOB));
}
END_TEST

/* --- a start counts for its own period -------------------------------------------------------- */

static void expect_next_period_runs(void)
{
    struct command *line = start_line(second, "--once-per 1h" JOB);
    expect_run(line);
    expect_locked_until("job", "19 01:59:30");
}

/* The request is withdrawn at the period's end, or its grant is there when rlock continues. */
START_TEST(test_redis_hangs_until_the_next_period)
{
    bool is_granted = _i >= COUNT(late_lines);
    go_to("19 00:59:20");
    jump_to(parse_time("19 00:59:30") - 300);
    scene_stop_clock();
    scene_stop_redis();
    struct command *line = start_line(first, late_lines[_i % COUNT(late_lines)]);
    AWAIT(stat_of(first, "claims_waiting") > 0);
    if (is_granted) {
        command_suspend(line);
        scene_continue_redis();
        job_await_state(second, "job", "running");
    }
    scene_pass_ms(310);
    ck_assert(is_granted || stat_of(first, "claims_waiting") == 0);
    scene_continue_redis();
    scene_follow_waits();
    command_signal(line, SIGCONT);
    job_expect_end(line, 69, is_granted ? PERIOD_OVER : "rlock: cannot acquire \"job\": *\n");
    job_await_state(second, "job", is_granted ? "failed" : "new");
    expect_next_period_runs();
}
END_TEST

START_TEST(test_young_start_counts_for_the_next_period)
{
    expect_run(start_line(second, "--once-per 1h" JOB));
    go_to("19 00:59:20");
    jump_to(parse_time("19 00:59:30") - 200);
    rlockd_signal(first, SIGSTOP);
    struct command *line = start_line(first, late_lines[_i]);
    scene_pass_ms(SECOND_MS);
    rlockd_signal(first, SIGCONT);
    expect_run(line);
    expect_locked_until("job", "19 01:59:30");
}
END_TEST

/* --- what is left of an earlier period -------------------------------------------------------- */

#define HOURLY "--once-per 1h"

static const struct {
    const char *earlier, *words, *start;
} old_cooldowns[] = {
    {HOURLY " --at-least 4205s" JOB, HOURLY JOB, "19 01:10:00"},
    {HOURLY " --at-least 4205s" JOB, HOURLY " --on-success" JOB, "19 01:10:00"},
    /* This period's cooldown would end at the same time if its host's clock were ahead. */
    {"--once-per 1m --at-least 65s" JOB, "--once-per 1m" JOB, "19 00:01:00"},
    {"--once-per 1m --at-least 65s" JOB, "--once-per 1m -w 1m" JOB, "19 00:01:00"},
};

START_TEST(test_old_cooldown_does_not_cost_a_late_start)
{
    expect_run(start_line(first, old_cooldowns[_i].earlier));
    job_await_state(second, "job", "ok");
    go_to(old_cooldowns[_i].start);
    expect_run(start_line(second, old_cooldowns[_i].words));
}
END_TEST

static const struct {
    const char *words, *start;
} old_leases[] = {
    {HOURLY JOB, "19 01:00:00"},
    {HOURLY JOB, "19 01:10:00"},
    {HOURLY " --on-success" JOB, "19 01:00:00"},
    {HOURLY " --on-success" JOB, "19 01:10:00"},
    {"--once-per 1m" JOB, "19 01:00:00"},
    {"--once-per 1m --on-success" JOB, "19 01:00:00"},
};

/* The job overruns its period, and its host dies. The lease expires 5 seconds after the start. */
START_TEST(test_lease_of_a_dead_host_does_not_cost_a_start)
{
    struct command *earlier = start_long_job(first, "--once-per 1m -t 1d" LONG_JOB);
    job_await_state(second, "job", "running");
    go_to(old_leases[_i].start);
    expect_skip(start_line(second, old_leases[_i].words)); /* the job still works */
    kill_daemon(first);
    probe_do(scene.probe, "PEXPIRE job 5000");
    expect_run(start_line(second, old_leases[_i].words));
    restart_daemon(first);
    command_close_input(earlier);
    (void)command_wait(earlier);
}
END_TEST

/* Without a history, the cooldown might be that of this period's run. */
START_TEST(test_cooldown_of_unknown_age_is_not_waited_out)
{
    const char *extra = _i == 0 ? "[log]\nhistory = 0\n" : "[lease]\ndescribe = no\n";
    struct rlockd *host = go_to_with_host("19 01:10:00", extra);
    expect_run(start_line(host, "-n --at-least 50s" JOB));
    expect_skip(start_line(second, HOURLY JOB));
    rlockd_free(host);
}
END_TEST

START_TEST(test_crashed_run_is_repeated_after_its_rest)
{
    struct rlockd *host = go_to_with_host("19 01:10:00", "[lock]\nrest_after_loss = 5s\n");
    struct client *client = client_open(host->socket_path);
    client_call(client, "hello", "{'name':'the replica that crashes'}");
    client_call(client, "lock", "{'key':'job','job':{'once_per_ms':3600000,'on_success':true}}");
    client_close(client);
    job_await_state(second, "job", "unfinished");
    AWAIT(probe_ttl_ms(scene.probe, "job") <= 5 * SECOND_MS);
    expect_run(start_line(second, HOURLY " --on-success" JOB));
    rlockd_free(host);
}
END_TEST

/* The winner's clock is 20 seconds ahead, so its cooldown ends within the other host's retries. */
START_TEST(test_early_end_of_this_periods_cooldown_is_not_waited_out)
{
    go_to("19 00:00:40");
    expect_run(start_line_ahead(first, "--once-per 1m" JOB, 20 * SECOND_MS));
    job_await_state(second, "job", "ok");
    go_to("19 00:01:00");
    expect_skip(start_line(second, "--once-per 1m" JOB));
}
END_TEST

/* Only a start at the beginning of the period waits for a cooldown that has begun in that period.
 * Later, the cooldown is that of a host which has run the job with --at-least. */
START_TEST(test_cooldown_of_the_last_period_is_waited_out)
{
    expect_run(start_line(first, "-n --at-least 2s" JOB));
    expect_run(start_line(second, "--once-per 1h" JOB));

    go_to("19 01:10:00");
    expect_run(start_line(first, "-n --at-least 50s" JOB));
    expect_skip(start_line(second, "--once-per 1h" JOB));
    expect_skip(start_line(first, "--once-per 1h" JOB));
}
END_TEST

/* --- outages ---------------------------------------------------------------------------------- */

static const struct {
    const char *words, *start, *last_retry, *end;
} outages[] = {
    {"--once-per 1d" JOB, "19 03:00:00", "19 03:02:50", "19 03:03:00"},
    {"--once-per 1d" JOB, "19 23:59:00", "19 23:59:20", "19 23:59:30"},
    {"--once-per 1d -w 6h" JOB, "19 03:00:00", "19 08:59:40", "19 09:00:30"},
    {"--once-per 1d -w forever" JOB, "19 03:00:00", "19 23:59:10", "19 23:59:30"},
};

/* The daemon returns just in time, or too late. */
START_TEST(test_retries_end_in_time)
{
    bool is_in_time = _i % 2 == 0;
    go_to(outages[_i / 2].start);
    rlockd_signal(second, SIGTERM);
    (void)rlockd_wait(second);
    struct command *line = start_line(second, outages[_i / 2].words);
    idle_await();
    if (!is_in_time) {
        scene_stop_clock();
        jump_to(parse_time(outages[_i / 2].end) + SECOND_MS);
        expect_outage(line);
        return;
    }
    jump_to(parse_time(outages[_i / 2].last_retry));
    restart_daemon(second);
    expect_run(line);
}
END_TEST

/* --- standbys --------------------------------------------------------------------------------- */

START_TEST(test_standby_runs_only_after_a_failure)
{
    struct command *winner = start_long_job(first, STANDBY LONG_JOB);
    struct command *standby = start_standby(STANDBY JOB);
    end_long_job(winner, _i == 0 ? 0 : 3);
    expect_end(standby, _i == 0 ? 1 : 0, _i == 0 ? "" : "ran\n");
    expect_skip(start_line(first, STANDBY JOB));
}
END_TEST

START_TEST(test_standby_takes_over_after_max_hold)
{
    struct command *winner = start_long_job(first, STANDBY " -t 1h --max-hold 10m" LONG_JOB);
    struct command *standby = start_standby(STANDBY JOB);
    scene_pass_ms(10 * MINUTE_MS);
    expect_run(standby);
    ck_assert_int_eq(command_wait(winner), 75);
}
END_TEST

/* Without --on-success, the key is locked for the period from the grant on. */
START_TEST(test_standby_leaves_if_the_run_counts_already)
{
    struct command *winner = start_long_job(first, "--once-per 1d -t 1h" LONG_JOB);
    expect_skip(start_line(first, "--once-per 1d -w forever" JOB));
    expect_skip(start_line(second, "--once-per 1d -w forever" JOB));
    kill_daemon(first);
    expect_skip(start_line(second, "--once-per 1d -w forever" JOB));
    restart_daemon(first);
    end_long_job(winner, 0);
}
END_TEST

/* The winner's host dies, or only its job. lock.rest_after_loss then keeps the key locked. */
START_TEST(test_standby_takes_over_after_a_death)
{
    struct rlockd *host = scene_add_host("[lock]\nrest_after_loss = 10m\n");
    struct client *winner = client_open(host->socket_path);
    (void)client_lock(winner, "job");
    struct command *standby = start_standby(STANDBY JOB);
    if (_i == 0) {
        kill_daemon(host);
    }
    client_close(winner);
    await_retries(second);
    scene_pass_ms(5 * MINUTE_MS);
    await_retries(second);
    command_expect_silence(standby);
    scene_pass_ms(6 * MINUTE_MS);
    expect_run(standby);
    rlockd_free(host);
}
END_TEST

static void interrupt_redis(void)
{
    redis_server_kill(scene.redis);
    scene_pass_ms(5 * MINUTE_MS);
    AWAIT(stat_of(second, "claims_waiting") > 0);
    redis_server_restart(scene.redis);
}

static void interrupt_daemon(void)
{
    kill_daemon(second);
    scene_pass_ms(5 * MINUTE_MS);
    restart_daemon(second);
}

static void suspend_daemon(void)
{
    rlockd_signal(second, SIGSTOP);
    scene_pass_ms(5 * MINUTE_MS);
    rlockd_signal(second, SIGCONT);
}

static void (*const interruptions[])(void) = {interrupt_redis, interrupt_daemon, suspend_daemon};

/* After the outage, the standby takes over, or its time ends while the key is held. */
START_TEST(test_standby_survives_an_outage)
{
    struct command *winner = start_long_job(first, STANDBY " -t 1d" LONG_JOB);
    struct command *standby = start_standby("--once-per 1d --on-success -w 1h" JOB);
    interruptions[_i / 2]();
    AWAIT(stat_of(second, "redis_up") == 1 && stat_of(second, "stalled") == 0);
    await_retries(second);
    if (_i % 2 == 0) {
        end_long_job(winner, 3);
        expect_run(standby);
        return;
    }
    go_to("19 01:10:00");
    expect_skip(standby);
    end_long_job(winner, 0);
}
END_TEST

/* A standby that wakes in the next period must not take that period's run. */
START_TEST(test_standby_ends_with_the_period)
{
    struct command *winner = start_long_job(first, STANDBY " -t 1d" LONG_JOB);
    struct command *standby = start_line(second, STANDBY " --verbose" JOB);
    command_expect(standby, "standing by until 2026-10-19 23:59:");
    command_suspend(standby);
    end_long_job(winner, 3);
    go_to("20 01:00:00");
    command_signal(standby, SIGCONT);
    command_expect(standby, "skipping the command");
    ck_assert_int_eq(command_wait(standby), 1);
    expect_run(start_line(second, STANDBY JOB));
}
END_TEST

/* The standby's last attempt has no reply when the period ends. */
START_TEST(test_standby_skips_if_the_period_ends_during_an_attempt)
{
    go_to("19 23:59:20");
    struct command *winner = start_long_job(first, STANDBY LONG_JOB);
    jump_to(parse_time("19 23:59:27"));
    struct command *standby = start_line(second, STANDBY " --verbose" JOB);
    command_expect(standby, "standing by");
    rlockd_signal(second, SIGSTOP);
    end_long_job(winner, 3);
    scene_pass_ms(SECOND_MS);
    jump_to(parse_time("19 23:59:31"));
    rlockd_signal(second, SIGCONT);
    command_expect(standby, "skipping the command");
    ck_assert_int_eq(command_wait(standby), 1);
    expect_run(start_line(second, STANDBY JOB));
}
END_TEST

/* --- other options ---------------------------------------------------------------------------- */

static const struct {
    const char *words;
    int status;
} skips[] = {
    {"-E 7 --once-per 1d" JOB, 7},
    {"--once-per 1d -E 1" JOB, 1},
    {"--once-per 1d -w forever -E 7" JOB, 7},
};

START_TEST(test_skip_is_silent_with_any_status)
{
    expect_run(start_line(first, "--once-per 1d" JOB));
    expect_end(start_line(second, skips[_i].words), skips[_i].status, "");
}
END_TEST

START_TEST(test_skip_is_reported_on_request)
{
    expect_run(start_line(first, "--once-per 1d" JOB));
    struct command *line = start_line(second, "--once-per 1d --verbose" JOB);
    command_expect(line, "rlock: skipping the command; the next period of --once-per 1d begins at "
                         "2026-10-19 23:59:30");
    ck_assert_int_eq(command_wait(line), 1);
}
END_TEST

START_TEST(test_background_process_does_not_keep_the_lock_with_o)
{
    struct command *line =
        start_line(first, "--once-per 1d -o job sh -c 'exec 3<&0; cat <&3 & echo ran'");
    AWAIT(stat_of(first, "unlocks") == 1);
    command_close_input(line);
    expect_run(line);
}
END_TEST

START_TEST(test_nested)
{
    expect_run(start_line(first, "--once-per 1d job \"$0\" run --nested " STANDBY JOB));
    struct command *line =
        start_line(first, "outer env -u RLOCK_HELD \"$0\" run " STANDBY " outer true");
    command_expect(line, "would wait for itself");
    ck_assert_int_eq(command_wait(line), 64);
}
END_TEST

Suite *test_rlock_once_per_suite(void)
{
    Suite *suite = suite_create("rlock_once_per");
    TCase *tcase = tcase_create("once_per");
    tcase_add_checked_fixture(tcase, once_open, once_close);
    tcase_add_loop_test(tcase, test_key_stays_locked_for_the_period, 0, COUNT(cooldowns));
    tcase_add_test(tcase, test_each_day_has_one_run);
    tcase_add_test(tcase, test_long_week_is_covered_from_the_grant);
    tcase_add_test(tcase, test_long_week_has_one_success);
    tcase_add_test(tcase, test_request_for_a_long_week_survives_a_restart);
    tcase_add_loop_test(tcase, test_clocks_differ, 0, 2);
    tcase_add_loop_test(tcase, test_force_unlock_allows_another_run, 0, 2);
    tcase_add_loop_test(tcase, test_run_belongs_to_the_period_in_which_it_began, 0, 2);
    tcase_add_loop_test(tcase, test_daemon_hangs_before_the_request, 0, COUNT(late_lines));
    tcase_add_loop_test(tcase, test_grant_follows_retries, 0, COUNT(late_lines));
    tcase_add_loop_test(tcase, test_grant_arrives_in_the_next_period, 0, COUNT(late_lines));
    tcase_add_test(tcase, test_cooldown_of_the_last_period_is_waited_out);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("retries and standbys");
    tcase_add_checked_fixture(tcase, once_open, once_close);
    tcase_add_loop_test(tcase, test_retries_end_in_time, 0, 2 * COUNT(outages));
    tcase_add_loop_test(tcase, test_standby_runs_only_after_a_failure, 0, 2);
    tcase_add_test(tcase, test_standby_takes_over_after_max_hold);
    tcase_add_test(tcase, test_standby_leaves_if_the_run_counts_already);
    tcase_add_loop_test(tcase, test_standby_takes_over_after_a_death, 0, 2);
    tcase_add_loop_test(tcase, test_standby_survives_an_outage, 0, 2 * COUNT(interruptions));
    tcase_add_test(tcase, test_standby_ends_with_the_period);
    tcase_add_loop_test(tcase, test_skip_is_silent_with_any_status, 0, COUNT(skips));
    tcase_add_test(tcase, test_skip_is_reported_on_request);
    tcase_add_test(tcase, test_background_process_does_not_keep_the_lock_with_o);
    tcase_add_test(tcase, test_nested);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("boundaries");
    tcase_add_checked_fixture(tcase, once_open, once_close);
    tcase_add_loop_test(tcase, test_redis_hangs_until_the_next_period, 0, 2 * COUNT(late_lines));
    tcase_add_loop_test(tcase, test_young_start_counts_for_the_next_period, 0, COUNT(late_lines));
    tcase_add_loop_test(tcase, test_old_cooldown_does_not_cost_a_late_start, 0,
                        COUNT(old_cooldowns));
    tcase_add_loop_test(tcase, test_lease_of_a_dead_host_does_not_cost_a_start, 0,
                        COUNT(old_leases));
    tcase_add_loop_test(tcase, test_cooldown_of_unknown_age_is_not_waited_out, 0, 2);
    tcase_add_test(tcase, test_crashed_run_is_repeated_after_its_rest);
    tcase_add_test(tcase, test_early_end_of_this_periods_cooldown_is_not_waited_out);
    tcase_add_test(tcase, test_standby_skips_if_the_period_ends_during_an_attempt);
    suite_add_tcase(suite, tcase);
    return suite;
}
