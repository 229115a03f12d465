/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests `lock` with the parameter `job` on two hosts. Each test begins at 03:00 UTC.
 */

#include "tests/lib/fake/preload.h"
#include "tests/lib/fake/proxy.h"
#include "tests/lib/fixtures/fleet.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>

Suite *test_job_locks_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define HOURLY "'job':{'once_per_ms':3600000}"
#define DAILY "'job':{'once_per_ms':86400000}"
#define ON_SUCCESS "'job':{'once_per_ms':3600000,'on_success':true}"
#define SKIPPED "skipped key=\"job\""

enum {
    SECOND_MS = 1000,
    MINUTE_MS = 60 * SECOND_MS,
    HOUR_MS = 60 * MINUTE_MS,
    DAY_MS = 24 * HOUR_MS,
    LEAD_MS = 30 * SECOND_MS, /* periods begin this early */
    TTL_MS = RLOCKD_TTL_MS,
    WAIT_MS = 3 * MINUTE_MS,
    CHECK_MS = 3 * SECOND_MS, /* the daemon has then checked the reason for a skip */
};

static struct host *first, *second;
static int64_t start_ms; /* 03:00, by fleet_now_ms() */
static time_t start_day; /* an instant of that day, by the wall clock */

static void open_hosts(void)
{
    setenv("TZ", "UTC", 1);
    start_day = time(NULL) + DAY_MS / SECOND_MS;
    fleet_skip_ms(DAY_MS - start_day * SECOND_MS % DAY_MS + 3 * HOUR_MS);
    start_ms = fleet_now_ms();
    first = fleet_add_host("");
    second = fleet_add_host("");
}

static void open_plain(void)
{
    fleet_open();
    open_hosts();
}

static void open_with_replica(void)
{
    fleet_open_with_replica();
    open_hosts();
}

/* --- replicas of an application --------------------------------------------------------------- */

struct run {
    struct client *client;
    int session; /* the number in the session's name */
    int id;      /* of the lock */
};

static void connect_run(struct run *run, const struct host *host)
{
    run->client = client_open(host->rlockd->socket_path);
    client_call(run->client, "hello", "{'name':'the replica number %d'}", run->session);
}

static void ask_again(struct run *run, const char *key, const char *terms)
{
    static int n_locks;
    run->id = ++n_locks;
    client_send(run->client,
                "{'jsonrpc':'2.0','id':%d,'method':'lock','params':"
                "{'key':'%s','wait_ms':%d,'renewed':false,%s}}",
                run->id, key, WAIT_MS, terms);
}

/* Requests the key "job" in a new session. */
static struct run ask(const struct host *host, const char *terms)
{
    static int n_sessions;
    struct run run = {.session = ++n_sessions};
    connect_run(&run, host);
    ask_again(&run, "job", terms);
    return run;
}

static struct run expect_grant(struct run run)
{
    client_expect_result(run.client, run.id);
    return run;
}

static void expect_skip(struct run run)
{
    client_expect_error(run.client, run.id, 1, "held");
    client_close(run.client);
}

static void finish(struct run run, int status)
{
    client_call(run.client, "unlock", "{'lock':%d,'exit_status':%d,'early_reply':false}", run.id,
                status);
}

/* Checks the lock as a client does, and returns a member of the grant. */
static int64_t check(struct run run, const char *member)
{
    client_send(run.client,
                "{'jsonrpc':'2.0','id':%d,'method':'lock','params':{'key':'job','had':true}}",
                run.id);
    return member_int(client_expect_result(run.client, run.id), member);
}

/* Expects that the key expires in Redis at the end of a period, `after_ms` after 03:00. */
static void expect_cooldown_until(int64_t after_ms)
{
    int64_t end_ms = fleet_now_ms() + probe_ttl_ms(fleet.probe, "job");
    ck_assert_int_lt(llabs(end_ms - (start_ms + after_ms - LEAD_MS)), FLEET_SLACK_MS);
}

static void pass_until(int64_t after_ms)
{
    fleet_pass_ms(start_ms + after_ms - fleet_now_ms());
}

/* Only for hosts without a running job. */
static void jump_to(int64_t after_ms)
{
    fleet_skip_ms(start_ms + after_ms - fleet_now_ms());
    host_await_open(first, FLEET_STALL_MS);
    host_await_open(second, FLEET_STALL_MS);
}

/* --- periods and results ---------------------------------------------------------------------- */

static const struct {
    const char *terms;
    int status; /* -1: the client dies */
    const char *state;
    bool uses_period;
} endings[] = {
    {HOURLY, 0, "ok", true},          {HOURLY, 1, "failed", true},
    {HOURLY, -1, "unfinished", true}, {ON_SUCCESS, 0, "ok", true},
    {ON_SUCCESS, 1, "failed", false}, {ON_SUCCESS, -1, "unfinished", false},
};

START_TEST(test_run_counts_for_its_period)
{
    const char *terms = endings[_i].terms;
    struct run run = expect_grant(ask(first, terms));
    job_await_state(second->rlockd, "job", "running");
    expect_skip(ask(first, terms));
    expect_skip(ask(second, terms));
    fleet_pass_ms(CHECK_MS);
    if (endings[_i].status >= 0) {
        finish(run, endings[_i].status);
    }
    client_close(run.client);
    job_await_state(second->rlockd, "job", endings[_i].state);
    fleet_pass_ms(SECOND_MS);
    if (endings[_i].uses_period) {
        expect_cooldown_until(HOUR_MS);
        expect_skip(ask(first, terms));
        expect_skip(ask(second, terms));
        fleet_pass_ms(CHECK_MS);
        jump_to(HOUR_MS);
    }
    expect_grant(ask(second, terms));
    ck_assert(!rlockd_log_has(first->rlockd, SKIPPED) && !rlockd_log_has(second->rlockd, SKIPPED));
}
END_TEST

START_TEST(test_grant_that_was_never_seen_uses_no_period)
{
    struct run run = expect_grant(ask(first, HOURLY));
    job_await_state(second->rlockd, "job", "running");
    client_call(run.client, "unlock", "{'lock':%d,'had':false,'early_reply':false}", run.id);
    job_await_state(second->rlockd, "job", "unfinished");
    finish(expect_grant(ask(_i == 0 ? first : second, HOURLY)), 0);
    expect_skip(ask(first, HOURLY));
}
END_TEST

START_TEST(test_session_has_several_jobs)
{
    struct run good = expect_grant(ask(first, HOURLY)), bad = good;
    ask_again(&bad, "other", "'job':{'once_per_ms':3600000,'overdue_ms':7200000}");
    expect_grant(bad);
    finish(good, 0);
    finish(bad, 1);
    job_await_state(second->rlockd, "job", "ok");
    job_await_state(second->rlockd, "other", "failed");
    jump_to(3 * HOUR_MS);
    job_await_state(second->rlockd, "other", "overdue");
}
END_TEST

START_TEST(test_unlock_by_key_sets_the_cooldown)
{
    struct run run = expect_grant(ask(first, ON_SUCCESS));
    client_call(run.client, "unlock", "{'key':'job','exit_status':0}");
    expect_cooldown_until(HOUR_MS);
}
END_TEST

START_TEST(test_command_shares_the_job)
{
    static const char line[] = "rlock run --once-per 1h job echo ran";
    finish(expect_grant(ask(first, HOURLY)), 0);
    job_expect_end(job_start_line(second->rlockd, line), 1, "");
    jump_to(HOUR_MS);
    job_expect_end(job_start_line(second->rlockd, line), 0, "ran\n");
    fleet_pass_ms(SECOND_MS);
    expect_skip(ask(first, HOURLY));
    fleet_pass_ms(CHECK_MS);
    ck_assert(!rlockd_log_has(first->rlockd, SKIPPED));
}
END_TEST

static const struct {
    const char *zone;
    int64_t left_ms; /* of the day */
    int n_warnings;
} zones[] = {{"EST5", 2 * HOUR_MS, 0}, {"Europe/Nowhere", 21 * HOUR_MS, 1}};

START_TEST(test_day_is_that_of_the_daemon)
{
    setenv("TZ", zones[_i].zone, 1);
    struct host *host = fleet_add_host("");
    expect_grant(ask(host, DAILY));
    expect_skip(ask(host, DAILY));
    expect_cooldown_until(zones[_i].left_ms);
    ck_assert_int_eq(rlockd_log_count(host->rlockd, "is not installed"), zones[_i].n_warnings);
}
END_TEST

/* A week begins at 03:00 UTC on Monday, and its clocks are set back by two hours on Thursday. */
START_TEST(test_cooldown_covers_a_long_week)
{
    char zone[64];
    struct tm day;
    int64_t monday_ms = (8 - gmtime_r(&start_day, &day)->tm_wday) * (int64_t)DAY_MS;
    time_t thursday = start_day + (monday_ms + 3 * DAY_MS) / SECOND_MS;
    int change = gmtime_r(&thursday, &day)->tm_yday;
    snprintf(zone, sizeof(zone), "STD5DST3,%d,%d/12", (change + 180) % 365, change);
    setenv("TZ", zone, 1);
    jump_to(monday_ms);
    const char *terms = _i == 0 ? "'job':{'once_per_ms':604800000}"
                                : "'job':{'once_per_ms':604800000,'on_success':true}";
    finish(expect_grant(ask(fleet_add_host(""), terms)), 0);
    expect_cooldown_until(monday_ms + 170 * HOUR_MS);
}
END_TEST

START_TEST(test_job_needs_a_named_session)
{
    int id = client_ask(first->client, "lock", "{'key':'job'," HOURLY "}");
    client_expect_error(first->client, id, -32602, "invalid_params");
    ck_assert_str_eq(job_state(first->rlockd, "job"), "none");
}
END_TEST

/* --- outages at the tick ---------------------------------------------------------------------- */

START_TEST(test_late_grant_does_not_move_the_cooldown)
{
    host_cut_off(first);
    struct run run = ask(first, HOURLY);
    client_expect_nothing(run.client);
    fleet_pass_ms(MINUTE_MS);
    client_expect_nothing(run.client);
    host_reconnect(first);
    expect_grant(run);
    expect_cooldown_until(HOUR_MS);
    finish(run, 0);
    expect_cooldown_until(HOUR_MS);
    ck_assert_int_eq(client_stat(first->pacer, "long_waits"), 0);
}
END_TEST

START_TEST(test_unanswered_attempt_runs_the_job)
{
    proxy_hold_replies(first->proxy, true);
    struct run run = ask(first, HOURLY);
    AWAIT(probe_has(fleet.probe, "job"));
    expect_skip(ask(second, HOURLY));
    host_cut_off(first);
    proxy_hold_replies(first->proxy, false);
    fleet_pass_ms(10 * SECOND_MS);
    host_reconnect(first);
    finish(expect_grant(run), 0);
    job_await_state(second->rlockd, "job", "ok");
}
END_TEST

START_TEST(test_stall_is_waited_out)
{
    host_cut_off(second);
    fleet_restart_master();
    fleet_await_recovery();
    struct run run = ask(first, HOURLY);
    fleet_await_message(run.client, FLEET_STALL_MS + FLEET_SLACK_MS);
    expect_grant(run);
}
END_TEST

static const struct {
    const char *terms;
    int64_t at_ms, until_ms; /* after 03:00 */
} waits[] = {
    {HOURLY, HOUR_MS, HOUR_MS + WAIT_MS},
    {"'job':{'once_per_ms':120000}", HOUR_MS, HOUR_MS + MINUTE_MS},
    {HOURLY, HOUR_MS - 80 * SECOND_MS, HOUR_MS - LEAD_MS},
};

START_TEST(test_lasting_outage_is_an_error)
{
    host_cut_off(first);
    fleet_skip_ms(start_ms + waits[_i].at_ms - fleet_now_ms());
    struct run run = ask(first, waits[_i].terms);
    client_expect_nothing(run.client);
    pass_until(waits[_i].until_ms - FLEET_SLACK_MS);
    client_expect_nothing(run.client);
    pass_until(waits[_i].until_ms + FLEET_SLACK_MS);
    (void)client_ask(run.client, "ping", "{}"); /* its reply must not come first */
    client_expect_error(run.client, run.id, 4, "unavailable");
}
END_TEST

START_TEST(test_permanent_error_ends_the_wait)
{
    probe_do(fleet.probe, "HSET job field value");
    struct run run = ask(first, HOURLY);
    client_expect_error(run.client, run.id, 4, "unavailable");
}
END_TEST

/* --- the period of a tick --------------------------------------------------------------------- */

static int64_t wall_ms(const struct host *host)
{
    return member_int(json_object_get(client_query(host->pacer, "doctor"), "server"), "time_ms");
}

/* Requests the hourly job for a call that was made `age_ms` ago. */
static struct run ask_for_tick(const struct host *host, int64_t age_ms, int64_t waited_ms)
{
    char terms[256];
    snprintf(terms, sizeof(terms),
             "'job':{'once_per_ms':3600000,'tick':{'at_ms':%" PRId64
             ",'utc_offset_ms':0,'waited_ms':%" PRId64 "}}",
             wall_ms(host) - age_ms, waited_ms);
    return ask(host, terms);
}

/* The request arrives at 04:00, when its period is 30 seconds old. */
static const struct {
    int64_t age_ms, waited_ms;
    bool runs;
} ticks[] = {
    {20 * SECOND_MS, 0, true}, {MINUTE_MS, 0, false},
    {HOUR_MS, HOUR_MS, false}, {DAY_MS, 0, true}, /* by the fake clock of a user's test */
    {-DAY_MS, 0, true},
};

START_TEST(test_tick_counts_for_its_own_period)
{
    jump_to(HOUR_MS);
    struct run run = ask_for_tick(first, ticks[_i].age_ms, ticks[_i].waited_ms);
    if (!ticks[_i].runs) {
        client_expect_error(run.client, run.id, 4, "unavailable");
        run = ask_for_tick(second, 0, 0);
    }
    expect_grant(run);
    expect_cooldown_until(2 * HOUR_MS);
}
END_TEST

START_TEST(test_late_repetition_gets_its_grant)
{
    jump_to(HOUR_MS - MINUTE_MS);
    struct run run = expect_grant(ask_for_tick(first, 0, 0));
    int64_t at_ms = wall_ms(first);
    pass_until(HOUR_MS);
    connect_run(&run, first);
    client_send(run.client,
                "{'jsonrpc':'2.0','id':%d,'method':'lock','params':{'key':'job','job':"
                "{'once_per_ms':3600000,'tick':{'at_ms':%" PRId64 ",'utc_offset_ms':0}}}}",
                run.id, at_ms);
    finish(expect_grant(run), 0);
    expect_grant(ask(second, HOURLY));
}
END_TEST

START_TEST(test_attempt_does_not_end_in_the_next_period)
{
    jump_to(HOUR_MS - MINUTE_MS);
    proxy_hold_requests(first->proxy, true);
    struct run run = ask(first, HOURLY ",'attempt_timeout_ms':60000");
    client_expect_nothing(run.client);
    fleet_skip_ms(start_ms + HOUR_MS - LEAD_MS + SECOND_MS - fleet_now_ms());
    proxy_hold_requests(first->proxy, false);
    client_expect_error(run.client, run.id, 4, "unavailable");
}
END_TEST

static const struct {
    const char *terms;
    int n_warnings;
} client_zones[] = {
    {"'once_per_ms':86400000,'on_success':true,'tick':{'at_ms':1,'utc_offset_ms':-18000000}", 1},
    {"'once_per_ms':86400000,'on_success':true,'tick':{'at_ms':1,'utc_offset_ms':0}", 0},
    {"'once_per_ms':7200000,'on_success':true,'tick':{'at_ms':1,'utc_offset_ms':14400000}", 0},
    {"'once_per_ms':3600000,'on_success':true,'tick':{'at_ms':1,'utc_offset_ms':19800000}", 0},
    {"'once_per_ms':86400000,'tick':{'at_ms':1,'utc_offset_ms':-18000000}", 0},
};

START_TEST(test_other_zone_of_a_program_is_logged_once)
{
    char terms[256];
    snprintf(terms, sizeof(terms), "'job':{%s}", client_zones[_i].terms);
    expect_grant(ask(first, terms));
    expect_skip(ask(first, terms));
    ck_assert_int_eq(rlockd_log_count(first->rlockd, "another time zone"),
                     client_zones[_i].n_warnings);
    /* The daemon does not know the zone of the program's scheduler. */
    ck_assert_int_eq(rlockd_log_count(first->rlockd, "harmless if its scheduler has the daemon's"),
                     client_zones[_i].n_warnings);
}
END_TEST

/* --- what is left of an earlier period -------------------------------------------------------- */

static void kill_host(struct host *host)
{
    host_stop(host, SIGKILL);
}

/* Redis notices that a daemon was killed, but not that its machine has stopped. */
static const struct {
    void (*end)(struct host *host); /* NULL: the run continues */
    const char *terms;
} overruns[] = {
    {kill_host, HOURLY},       {kill_host, ON_SUCCESS}, {host_freeze, HOURLY},
    {host_freeze, ON_SUCCESS}, {NULL, HOURLY},          {NULL, ON_SUCCESS},
};

START_TEST(test_earlier_run_is_an_obstacle_only_while_it_works)
{
    const char *terms = overruns[_i].terms;
    jump_to(HOUR_MS - 2 * MINUTE_MS);
    expect_grant(ask(first, terms));
    pass_until(HOUR_MS);
    if (overruns[_i].end == NULL) {
        expect_skip(ask(second, terms));
        ck_assert_int_gt(client_stat(first->pacer, "leases_held"), 0);
        return;
    }
    overruns[_i].end(first);
    struct run run = ask(second, terms);
    client_expect_nothing(run.client);
    fleet_await_message(run.client, TTL_MS + FLEET_SLACK_MS);
    finish(expect_grant(run), 0);
    expect_cooldown_until(2 * HOUR_MS);
}
END_TEST

START_TEST(test_wait_ends_when_the_holder_proves_alive)
{
    struct run held = expect_grant(ask(first, ON_SUCCESS));
    host_freeze(first);
    struct run run = ask(second, ON_SUCCESS);
    client_expect_nothing(run.client);
    fleet_pass_ms(CHECK_MS);
    client_expect_nothing(run.client);
    host_thaw(first);
    fleet_await_message(run.client, TTL_MS / 2);
    expect_skip(run);
    finish(held, 0);
}
END_TEST

/* The host of the first run has a clock that is 20 seconds behind, or ahead. */
START_TEST(test_cooldown_is_waited_out_only_if_it_is_an_earlier_one)
{
    bool is_earlier = _i == 0;
    finish(expect_grant(ask(first, HOURLY)), 0);
    probe_do(fleet.probe, "PEXPIRE job %d", 2 * HOUR_MS);
    jump_to(is_earlier ? HOUR_MS - LEAD_MS : HOUR_MS - LEAD_MS - MINUTE_MS);
    probe_do(fleet.probe, "PEXPIRE job %d", (is_earlier ? 20 : 40) * SECOND_MS);
    struct run run = ask(second, HOURLY);
    if (!is_earlier) {
        expect_skip(run);
        return;
    }
    client_expect_nothing(run.client);
    fleet_await_message(run.client, 20 * SECOND_MS + FLEET_SLACK_MS);
    expect_grant(run);
    expect_cooldown_until(2 * HOUR_MS);
}
END_TEST

START_TEST(test_plain_run_of_this_period_is_not_repeated)
{
    pass_until(_i < 2 ? 0 : 5 * MINUTE_MS);
    client_call(first->client, "try_lock", "{'key':'job','at_least_ms':60000}");
    client_call(first->client, "unlock", "{'key':'job'}");
    expect_skip(ask(second, _i % 2 == 0 ? HOURLY : ON_SUCCESS));
}
END_TEST

START_TEST(test_crashed_run_is_repeated_after_its_rest)
{
    struct host *host = fleet_add_host("[lock]\nrest_after_loss = 20s\n");
    pass_until(MINUTE_MS);
    client_close(expect_grant(ask(host, ON_SUCCESS)).client);
    AWAIT(probe_ttl_ms(fleet.probe, "job") <= 20 * SECOND_MS);
    struct run run = ask(host, ON_SUCCESS);
    fleet_await_message(run.client, 20 * SECOND_MS + FLEET_SLACK_MS);
    expect_grant(run);
}
END_TEST

START_TEST(test_late_renewal_does_not_prolong_the_cooldown)
{
    pid_t redis = redis_server_pid(fleet.master);
    struct run run = expect_grant(ask(first, HOURLY ",'ttl_ms':30000"));
    job_await_state(second->rlockd, "job", "running");
    idle_kill(redis, SIGSTOP);
    command_await_stop(redis);
    (void)client_ask(run.client, "refresh", "{'lock':%d}", run.id);
    client_expect_nothing(run.client);
    fleet_skip_ms(5 * MINUTE_MS);
    AWAIT(client_stat(first->pacer, "leases_held") == 0);
    idle_kill(redis, SIGCONT);
    fleet_pass_ms(CHECK_MS);
    expect_cooldown_until(HOUR_MS);
}
END_TEST

START_TEST(test_lost_lease_does_not_keep_the_key)
{
    expect_grant(ask(first, ON_SUCCESS));
    host_cut_off(first);
    probe_do(fleet.probe, "PEXPIRE job %d", 2 * TTL_MS); /* a late renewal, without a reply */
    fleet_pass_ms(TTL_MS + SECOND_MS);
    host_reconnect(first);
    fleet_pass_ms(CHECK_MS);
    expect_grant(ask(second, ON_SUCCESS));
}
END_TEST

/* --- outages during the run ------------------------------------------------------------------- */

static const struct {
    const char *terms;
    int64_t ttl_ms;
} ttls[] = {
    {DAILY, TTL_MS},
    {"'job':{'once_per_ms':60000}", TTL_MS},
    {ON_SUCCESS, TTL_MS},
    {HOURLY ",'ttl_ms':30000", 30 * SECOND_MS},
    {HOURLY ",'ttl_ms':600000", 10 * MINUTE_MS},
};

static void expect_ttl(struct run run, int64_t ttl_ms)
{
    json_t *renewed = client_call(run.client, "refresh", "{'lock':%d}", run.id);
    ck_assert_int_le(member_int(renewed, "valid_for_ms"), ttl_ms);
    ck_assert_int_gt(member_int(renewed, "valid_for_ms"), ttl_ms * 3 / 4);
}

START_TEST(test_run_has_the_ttl_of_any_lock)
{
    expect_ttl(expect_grant(ask(first, ttls[_i].terms)), ttls[_i].ttl_ms);
}
END_TEST

/* Redis loses the cooldown, so only the window of the missing daemon keeps a second run out. */
START_TEST(test_second_run_waits_for_the_validity_of_the_first)
{
    struct run run = expect_grant(ask(first, _i == 0 ? DAILY : HOURLY));
    fleet_pass_ms(TTL_MS);
    int64_t valid_until_ms = check(run, "valid_until_ms");
    host_freeze(first);
    fleet_restart_master();
    fleet_await_recovery();
    struct run rival = ask(second, _i == 0 ? DAILY : HOURLY);
    fleet_await_message(rival.client, FLEET_STALL_MS + FLEET_SLACK_MS);
    expect_grant(rival);
    ck_assert_int_gt(fleet_now_ms(), valid_until_ms);
}
END_TEST

START_TEST(test_max_ttl_limits_the_ttl)
{
    skip_unless_root();
    struct host *host = fleet_add_host("[acl]\nallow = * * max_ttl=1m\n");
    other_user_let_in(host->rlockd->socket_path);
    other_user_become(OTHER_USER);
    struct run run = ask(host, HOURLY);
    other_user_return();
    expect_ttl(expect_grant(run), MINUTE_MS);
}
END_TEST

START_TEST(test_run_survives_a_minute_without_its_daemon)
{
    struct run run = expect_grant(ask(first, HOURLY));
    job_await_state(second->rlockd, "job", "running");
    host_stop(first, SIGKILL);
    fleet_pass_ms(MINUTE_MS);
    ck_assert_str_eq(job_state(second->rlockd, "job"), "running");
    host_start(first);
    connect_run(&run, first);
    host_await_open(first, FLEET_STALL_MS);
    connect_run(&run, first); /* without the notifications of the meantime */
    expect_ttl(run, TTL_MS);
    finish(run, 0);
    job_await_state(second->rlockd, "job", "ok");
}
END_TEST

/* An administrator would start a run again that looks unfinished. The daemon dies just after a
 * renewal, which can come at any time between two writes of the record. */
START_TEST(test_run_looks_alive_for_its_validity)
{
    /* Only the renewals of a daemon's first leases are in step with the record. */
    for (int i = 0; i < 100; i++) {
        client_call(first->client, "lock", "{'key':'other %d'}", i);
    }
    struct run run = expect_grant(ask(first, HOURLY));
    int64_t first_until_ms = check(run, "valid_until_ms");
    while (check(run, "valid_until_ms") == first_until_ms) {
        fleet_pass_ms(SECOND_MS);
    }
    int64_t valid_until_ms = check(run, "valid_until_ms");
    host_stop(first, SIGKILL);
    fleet_skip_ms(valid_until_ms - 10 * SECOND_MS - FLEET_SLACK_MS - fleet_now_ms());
    ck_assert_str_eq(job_state(second->rlockd, "job"), "running");
    fleet_skip_ms(10 * SECOND_MS + 2 * FLEET_SLACK_MS);
    job_await_state(second->rlockd, "job", "unfinished");
}
END_TEST

START_TEST(test_run_outlasts_its_period)
{
    jump_to(55 * MINUTE_MS);
    struct run run = expect_grant(ask(first, HOURLY));
    int64_t known_ms = 0;
    while (fleet_now_ms() < start_ms + HOUR_MS + MINUTE_MS) {
        int64_t until_ms = check(run, "valid_until_ms");
        ck_assert_int_ge(until_ms, known_ms);
        known_ms = until_ms;
        if (probe_ttl_ms(fleet.probe, "job") > TTL_MS) {
            expect_cooldown_until(HOUR_MS);
        }
        fleet_pass_ms(30 * SECOND_MS);
    }
    expect_skip(ask(first, HOURLY)); /* the run of the last period continues */
    fleet_pass_ms(CHECK_MS);
    ck_assert(!rlockd_log_has(first->rlockd, SKIPPED));
    finish(run, 0);
    expect_grant(ask(second, HOURLY));
}
END_TEST

START_TEST(test_hanging_replica_ends_no_run)
{
    struct run run = expect_grant(ask(first, HOURLY));
    fleet_freeze_replica();
    fleet_pass_ms(2 * TTL_MS);
    expect_ttl(run, TTL_MS);
}
END_TEST

/* A failover could lose a cooldown that the replica lacks, and another host would run the job. */
START_TEST(test_start_waits_for_a_hanging_replica)
{
    fleet_freeze_replica();
    struct run run = ask(first, HOURLY);
    fleet_pass_ms(10 * SECOND_MS);
    client_expect_nothing(run.client);
    if (_i == 0) {
        fleet_thaw_replica();
    } else {
        probe_do(fleet.probe, "CLIENT KILL TYPE replica"); /* as after repl-timeout */
    }
    fleet_await_message(run.client, MINUTE_MS);
    finish(expect_grant(run), 0);
    expect_skip(ask(second, HOURLY));
}
END_TEST

START_TEST(test_next_daemon_continues_the_run)
{
    struct run run = expect_grant(ask(first, ON_SUCCESS));
    if (_i == 0) {
        host_stop(first, SIGKILL);
        host_start(first);
        connect_run(&run, first);
    } else {
        client_query(first->client, "replace");
    }
    host_await_open(first, FLEET_STALL_MS);
    finish(run, 0);
    expect_cooldown_until(HOUR_MS);

    /* An ordinary lock of that session is no run. */
    client_call(first->client, "force_unlock", "{'key':'job'}");
    ask_again(&run, "job", "'note':'by hand'");
    finish(expect_grant(run), 1);
    job_await_state(first->rlockd, "job", "ok");
}
END_TEST

/* --- skips that no run explains --------------------------------------------------------------- */

static void block_by_data(void)
{
    probe_do(fleet.probe, "SET job data");
}

static void block_by_holder(void)
{
    client_lock(first->client, "job");
}

static void block_by_local_holder(void)
{
    client_lock(second->client, "job");
}

static void block_by_longer_period(void)
{
    finish(expect_grant(ask(first, DAILY)), 0);
    jump_to(HOUR_MS);
}

static void block_after_failure(void)
{
    finish(expect_grant(ask(first, ON_SUCCESS)), 1);
    job_await_state(second->rlockd, "job", "failed");
    fleet_pass_ms(FLEET_SLACK_MS);
    block_by_holder();
}

static const struct {
    void (*block)(void);
    const char *terms;
    const char *fact;
} obstacles[] = {
    {block_by_data, HOURLY, SKIPPED " holder=\"another program"},
    {block_by_holder, HOURLY, SKIPPED " remaining_ms="},
    {block_by_local_holder, HOURLY, " holder_pid="},
    {block_by_longer_period, HOURLY, SKIPPED " remaining_ms="},
    {block_after_failure, ON_SUCCESS, SKIPPED " remaining_ms="},
};

START_TEST(test_skip_without_a_run_is_logged)
{
    obstacles[_i].block();
    for (int i = 0; i < 3; i++) {
        expect_skip(ask(second, obstacles[_i].terms));
        fleet_pass_ms(CHECK_MS);
        AWAIT(rlockd_log_has(second->rlockd, obstacles[_i].fact));
    }
    ck_assert_int_eq(rlockd_log_count(second->rlockd, SKIPPED), 1);
    fleet_pass_ms(MINUTE_MS);
    expect_skip(ask(second, obstacles[_i].terms));
    AWAIT(rlockd_log_count(second->rlockd, SKIPPED) == 2); /* by the daemon's own timer */
}
END_TEST

START_TEST(test_long_lease_of_a_dead_host_is_logged)
{
    jump_to(HOUR_MS - 2 * MINUTE_MS);
    expect_grant(ask(first, HOURLY ",'ttl_ms':300000"));
    pass_until(HOUR_MS);
    host_stop(first, SIGKILL);
    expect_skip(ask(second, HOURLY));
    AWAIT(rlockd_log_has(second->rlockd, SKIPPED));
}
END_TEST

START_TEST(test_skip_after_a_replacement_is_logged)
{
    block_by_data();
    host_cut_off(second);
    struct run run = ask(second, HOURLY);
    client_expect_nothing(run.client);
    client_query(second->client, "replace");
    host_reconnect(second);
    expect_skip(run);
    AWAIT(rlockd_log_has(second->rlockd, SKIPPED));
}
END_TEST

START_TEST(test_daemon_stops_before_or_during_a_check)
{
    block_by_data();
    expect_skip(ask(second, HOURLY));
    if (_i == 1) {
        proxy_hold_requests(second->proxy, true);
        fleet_skip_ms(CHECK_MS);
        client_expect_nothing(second->client);
    }
    host_stop(second, SIGTERM);
}
END_TEST

Suite *test_job_locks_suite(void)
{
    Suite *suite = suite_create("job_locks");
    TCase *tcase = fleet_case(suite, "periods", open_plain);
    tcase_add_loop_test(tcase, test_run_counts_for_its_period, 0, COUNT(endings));
    tcase_add_loop_test(tcase, test_grant_that_was_never_seen_uses_no_period, 0, 2);
    tcase_add_test(tcase, test_session_has_several_jobs);
    tcase_add_test(tcase, test_unlock_by_key_sets_the_cooldown);
    tcase_add_test(tcase, test_command_shares_the_job);
    tcase_add_loop_test(tcase, test_day_is_that_of_the_daemon, 0, COUNT(zones));
    tcase_add_loop_test(tcase, test_cooldown_covers_a_long_week, 0, 2);
    tcase_add_test(tcase, test_job_needs_a_named_session);

    tcase = fleet_case(suite, "ticks", open_plain);
    tcase_add_loop_test(tcase, test_tick_counts_for_its_own_period, 0, COUNT(ticks));
    tcase_add_test(tcase, test_late_repetition_gets_its_grant);
    tcase_add_test(tcase, test_attempt_does_not_end_in_the_next_period);
    tcase_add_loop_test(tcase, test_other_zone_of_a_program_is_logged_once, 0, COUNT(client_zones));

    tcase = fleet_case(suite, "leftovers", open_plain);
    tcase_add_loop_test(tcase, test_earlier_run_is_an_obstacle_only_while_it_works, 0,
                        COUNT(overruns));
    tcase_add_test(tcase, test_wait_ends_when_the_holder_proves_alive);
    tcase_add_loop_test(tcase, test_plain_run_of_this_period_is_not_repeated, 0, 4);
    tcase_add_test(tcase, test_crashed_run_is_repeated_after_its_rest);
    tcase_add_test(tcase, test_late_renewal_does_not_prolong_the_cooldown);
    tcase_add_test(tcase, test_lost_lease_does_not_keep_the_key);
    tcase_add_loop_test(tcase, test_cooldown_is_waited_out_only_if_it_is_an_earlier_one, 0, 2);

    tcase = fleet_case(suite, "outages", open_plain);
    tcase_add_test(tcase, test_late_grant_does_not_move_the_cooldown);
    tcase_add_test(tcase, test_unanswered_attempt_runs_the_job);
    tcase_add_test(tcase, test_stall_is_waited_out);
    tcase_add_loop_test(tcase, test_lasting_outage_is_an_error, 0, COUNT(waits));
    tcase_add_test(tcase, test_permanent_error_ends_the_wait);
    tcase_add_loop_test(tcase, test_run_has_the_ttl_of_any_lock, 0, COUNT(ttls));
    tcase_add_loop_test(tcase, test_second_run_waits_for_the_validity_of_the_first, 0, 2);
    tcase_add_test(tcase, test_max_ttl_limits_the_ttl);
    tcase_add_test(tcase, test_run_survives_a_minute_without_its_daemon);
    tcase_add_test(tcase, test_run_looks_alive_for_its_validity);
    tcase_add_test(tcase, test_run_outlasts_its_period);
    tcase_add_loop_test(tcase, test_next_daemon_continues_the_run, 0, 2);

    tcase = fleet_case(suite, "replica", open_with_replica);
    tcase_add_test(tcase, test_hanging_replica_ends_no_run);
    tcase_add_loop_test(tcase, test_start_waits_for_a_hanging_replica, 0, 2);

    tcase = fleet_case(suite, "skips", open_plain);
    tcase_add_loop_test(tcase, test_skip_without_a_run_is_logged, 0, COUNT(obstacles));
    tcase_add_test(tcase, test_long_lease_of_a_dead_host_is_logged);
    tcase_add_test(tcase, test_skip_after_a_replacement_is_logged);
    tcase_add_loop_test(tcase, test_daemon_stops_before_or_during_a_check, 0, 2);
    return suite;
}
