/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the records of jobs: web1 runs them, and `rlock jobs` on web2 reports them. The clock
 * stands still until a test lets it follow its waits. test_sentinel.c and test_resharding.c have
 * the other topologies, and test_job_script.c the rules for merging.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/idle.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/job.h"
#include "tests/lib/skip.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_jobs_suite(void);

#define DAY_MS INT64_C(86400000)
#define TABLE "rlockd:jobs:{3560}:"

static struct rlockd *web1, *web2;
static char journal_path[SCRATCH_PATH_CAP];

/* Starts the daemon with a host name of its own, and with the scene's clock. */
static void spawn_host(struct rlockd *host, const char *name)
{
    char clock[PATH_MAX], both[2 * PATH_MAX + 16];
    snprintf(clock, sizeof(clock), "%s", getenv("LD_PRELOAD"));
    snprintf(both, sizeof(both), "%s %.*s/host.so", clock, (int)(strrchr(clock, '/') - clock),
             clock);
    setenv("LD_PRELOAD", both, 1);
    setenv("RLOCK_TEST_HOST", name, 1);
    rlockd_spawn(host, NULL);
    setenv("LD_PRELOAD", clock, 1);
    ck_assert_msg(rlockd_await_ready(host), "%s", rlockd_log(host));
}

static struct rlockd *start_host(const char *name, const char *extra)
{
    char conf[512];
    snprintf(conf, sizeof(conf), REDIS_PATIENT "%s", extra);
    struct rlockd *host = rlockd_prepare(redis_server_socket(scene.redis), conf);
    spawn_host(host, name);
    ck_assert_int_eq(rlock_status("--socket", host->socket_path, "run", name, "true", NULL), 0);
    return host;
}

static void kill_web1(void)
{
    rlockd_signal(web1, SIGKILL);
    (void)rlockd_wait(web1);
}

static void stop_host(struct rlockd *host)
{
    if (host->pid != 0) {
        rlockd_signal(host, SIGTERM);
        ck_assert_int_eq(rlockd_wait(host), 0);
    }
    rlockd_free(host);
}

static void open_hosts(void)
{
    char conf[512];
    scene_open_still(scene_open, REDIS_PATIENT);
    web2 = scene.rlockd;
    snprintf(conf, sizeof(conf), "[session]\njournal = %s\n", scratch_path(journal_path, "web1"));
    web1 = start_host("web1", conf);
}

static void close_hosts(void)
{
    scene_follow_waits();
    stop_host(web1);
    scene_close();
}

/* In steps that let the daemons renew their leases. */
static void pass_s(int seconds)
{
    for (; seconds > 0; seconds -= 5) {
        scene_pass_ms(1000 * (seconds < 5 ? seconds : 5));
    }
}

static void lose_data(void)
{
    pass_s(1);
    probe_do(scene.probe, "FLUSHALL");
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    scene_follow_waits(); /* the daemons pause before they reconnect */
}

static void expect_table(int status, const char *text)
{
    char *said = rlock_says(status, "jobs", NULL);
    ck_assert_str_eq(said, text);
    free(said);
}

static void expect_said(char *said, const char *part)
{
    ck_assert_msg(strstr(said, part) != NULL, "\"%s\" is not in: %s", part, said);
    free(said);
}

/* --- states ----------------------------------------------------------------------------------- */

START_TEST(test_another_host_sees_each_result)
{
    struct command *backup = job_start(web1, "--once-per 1d --overdue 26h", "backup");
    job_await_state(web2, "backup", "running");
    pass_s(12);
    job_finish(backup, 0);
    ck_assert_int_eq(job_run(web1, "report", "true"), 0);
    pass_s(20);
    ck_assert_int_eq(job_run(web1, "report", "exit 3"), 3);
    ck_assert_int_eq(rlock_status("run", "-n", "--at-least", "1h", "plain", "true", NULL), 0);
    pass_s(10);
    expect_table(1, "JOB     STATE   LAST RUN  HOST  TOOK  RESULT  LAST SUCCESS\n"
                    "backup  ok      42s ago   web1  12s   exit=0  30s ago\n"
                    "report  failed  10s ago   web1  0.0s  exit=3  30s ago\n");
    expect_said(rlock_says(0, "jobs", "--json", "backup", NULL),
                "\"state\":\"ok\",\"overdue_ms\":93600000,");
    expect_said(rlock_says(0, "jobs", "--json", "backup", NULL),
                "\"first_request_ms_ago\":42000,"
                "\"last_request_ms_ago\":42000,\"last_success_ms_ago\":30000,");
    expect_said(rlock_says(1, "jobs", "--json", NULL), "\"exit_status\":3}}]}");
    expect_said(rlock_says(1, "jobs", "plain", NULL), "\"plain\" has no record");
}
END_TEST

START_TEST(test_overdue_counts_from_the_last_success_or_the_first_request)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    ck_assert_int_eq(rlock_status("run", "-n", "--overdue", "20s", "k", "true", NULL), 1);
    pass_s(20);
    ck_assert_int_eq(rlock_status("run", "-n", "--overdue", "20s", "k", "true", NULL), 1);
    expect_table(0, "JOB  STATE  LAST RUN  HOST  TOOK  RESULT  LAST SUCCESS\n"
                    "k    new    never     -     -     -       never\n");
    pass_s(1);
    ck_assert_str_eq(job_state(web1, "k"), "overdue");
    client_call(holder, "unlock", "{'key':'k'}");
    /* A run without --overdue keeps the limit. */
    ck_assert_int_eq(rlock_status("run", "--once-per", "1s", "k", "true", NULL), 0);
    pass_s(20);
    ck_assert_str_eq(job_state(web2, "k"), "ok");
    pass_s(1);
    ck_assert_str_eq(job_state(web2, "k"), "overdue");
}
END_TEST

START_TEST(test_a_job_that_hangs_is_running_until_it_is_overdue)
{
    struct command *job = job_start(web1, "--overdue 100s", "k");
    for (int i = 0; i < 20; i++) {
        pass_s(5);
        ck_assert_str_eq(job_state(web2, "k"), "running");
    }
    pass_s(1);
    ck_assert_str_eq(job_state(web2, "k"), "overdue");
    job_finish(job, 0);
    job_await_state(web2, "k", "ok");
}
END_TEST

START_TEST(test_a_terminated_job_has_failed_although_it_exits_with_0)
{
    /* The child prints the line, because a child that starts after it could miss the signal. */
    const char *script = "trap 'exit 0' TERM; sh -c 'echo running; exec sleep 1000' & wait";
    struct command *job =
        rlock_start("run", "--overdue", "1h", "--max-hold", "5s", "k", "sh", "-c", script, NULL);
    command_expect(job, "running");
    pass_s(5);
    ck_assert_int_eq(command_wait(job), 75);
    expect_said(rlock_says(1, "jobs", NULL), " max_hold  never\n");
    ck_assert_str_eq(job_state(web2, "k"), "failed");
}
END_TEST

START_TEST(test_a_job_whose_rlock_is_killed_is_unfinished)
{
    struct command *job = job_start(web1, "--overdue 1h", "k");
    command_signal(job, SIGKILL);
    command_expect_end(job);
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    job_await_state(web2, "k", "unfinished");
    idle_await();
    ck_assert_str_eq(job_state(web2, "k"), "unfinished");
}
END_TEST

/* The job ends, and the keeper sends its unlock, before the daemon has read anything. */
START_TEST(test_a_slow_daemon_also_records_a_killed_rlock_as_unfinished)
{
    struct command *job =
        job_start_line(web1, "exec rlock run --overdue 1h k -c 'echo $$; read line'");
    pid_t shell = (pid_t)strtol(command_line(job), NULL, 10);
    job_await_state(web2, "k", "running");
    rlockd_signal(web1, SIGSTOP);
    command_signal(job, SIGKILL);
    AWAIT(kill(shell, 0) != 0);
    rlockd_signal(web1, SIGCONT);
    scene_follow_waits();
    command_expect_end(job);
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    idle_await();
    ck_assert_str_eq(job_state(web2, "k"), "unfinished");
}
END_TEST

START_TEST(test_a_job_whose_client_disconnects_is_unfinished)
{
    struct client *client = client_open(web1->socket_path);
    client_call(client, "job", "{'key':'k'}");
    (void)client_lock(client, "k");
    job_await_state(web2, "k", "running");
    client_close(client);
    job_await_state(web2, "k", "unfinished");
}
END_TEST

/* The cooldown keeps the key locked, so the key does not show that the job is dead. */
START_TEST(test_a_job_whose_host_dies_is_unfinished_after_the_ttl)
{
    struct command *job = job_start(web1, "--overdue 1h --at-least 1h", "k");
    job_await_state(web2, "k", "running");
    kill_web1();
    command_signal(job, SIGKILL);
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    pass_s(119);
    ck_assert_str_eq(job_state(web2, "k"), "running");
    pass_s(1);
    expect_table(1, "JOB  STATE       LAST RUN  HOST  TOOK  RESULT  LAST SUCCESS\n"
                    "k    unfinished  2m0s ago  web1  -     gone    never\n");
}
END_TEST

START_TEST(test_each_success_of_a_semaphore_counts)
{
    struct command *first = job_start(web1, "--overdue 20s --limit 2", "k");
    pass_s(1);
    struct command *second = job_start(web1, "--overdue 20s --limit 2", "k");
    pass_s(20);
    ck_assert_str_eq(job_state(web2, "k"), "overdue");
    job_finish(first, 0);
    job_await_state(web2, "k", "running");
    job_finish(second, 3);
    job_await_state(web2, "k", "failed");
}
END_TEST

START_TEST(test_only_the_first_key_names_the_job)
{
    job_finish(job_start(web1, "--overdue 1h -K a -K z", "k"), 0);
    job_await_state(web2, "k", "ok");
    ck_assert_str_eq(job_state(web2, "a"), "none");
    expect_said(rlock_says(0, "run", "n", rlock_program(), "run", "--nested", "--overdue", "1h",
                           "n", "true", NULL),
                "--overdue has no effect, because an outer rlock holds \"n\"");
    ck_assert_str_eq(job_state(web2, "n"), "none");
}
END_TEST

/* --- the alert -------------------------------------------------------------------------------- */

/* Redis and all hosts might have lost the records. */
START_TEST(test_an_empty_list_is_a_problem)
{
    expect_said(rlock_says(1, "jobs", NULL), "no job has a record");
    expect_said(rlock_says(1, "jobs", "--json", NULL), "{\"jobs\":[]}");
    expect_said(rlock_says(1, "jobs", "--quiet", NULL), "no job has a record");
}
END_TEST

static void await_sharing_daemons(int64_t n)
{
    scene_follow_waits();
    AWAIT(scene_stat("sharing_daemons") == n);
}

static void expect_line(const char *line, int status, const char *pattern)
{
    job_expect_end(job_start_line(web2, line), status, pattern);
}

START_TEST(test_quiet_prints_only_problems)
{
    ck_assert_int_eq(job_run(web1, "backup", "true"), 0);
    struct command *job = job_start(web1, "--overdue 1h", "report");
    await_sharing_daemons(2);
    expect_line("rlock jobs --quiet", 0, "");
    job_finish(job, 3);
    job_await_state(web2, "report", "failed");
    expect_line("rlock jobs -q", 1, "JOB *SUCCESS\nreport  failed * never\n");
    expect_line("rlock jobs -q backup", 0, "");
    expect_line("rlock jobs -q other", 1, "*has no record*");
    expect_line("rlock jobs -q --socket missing", 69, "rlock: *");
    redis_server_kill(scene.redis);
    expect_line("rlock jobs -q backup", 69, "*Redis is unavailable*");
}
END_TEST

START_TEST(test_quiet_reports_a_host_that_is_alone)
{
    ck_assert_int_eq(job_run(web2, "backup", "true"), 0);
    await_sharing_daemons(2);
    rlockd_configure(web1, redis_server_socket(scene.redis),
                     REDIS_PATIENT "[lease]\nprefix = other:\n");
    rlockd_signal(web1, SIGTERM);
    ck_assert_int_eq(rlockd_wait(web1), 0);
    spawn_host(web1, "web1");
    await_sharing_daemons(1);
    expect_line("rlock jobs --quiet", 1, "rlock: no other host *rlock doctor*\n");
    expect_line("rlock jobs", 0, "*");
}
END_TEST

/* --- pauses ----------------------------------------------------------------------------------- */

#define DAILY "rlock run -q --once-per 1d k echo worked"

START_TEST(test_a_paused_job_is_healthy_and_starts_nowhere)
{
    ck_assert_int_eq(job_run(web1, "k", "true"), 0);
    await_sharing_daemons(2);
    for (int i = 0; i < 2; i++) {
        expect_line("rlock jobs --pause k", 0, "k: paused *resume\n");
    }
    job_expect_end(job_start_line(web1, "rlock jobs"), 0, "JOB *\nk    paused  *");
    expect_line("rlock jobs --quiet", 0, "");
    expect_line("rlock show k", 0, "*\npaused *--resume*");
    expect_line("rlock end-cooldown k", 0, "*is paused*--resume*");
    job_expect_end(job_start_line(web1, DAILY " 2>&-"), 1, "");
    for (int i = 0; i < 2; i++) {
        expect_line("rlock jobs --resume k", 0, "k: not paused*\n");
    }
    ck_assert_str_eq(job_state(web1, "k"), "ok");
    job_expect_end(job_start_line(web1, DAILY), 0, "worked\n");
}
END_TEST

START_TEST(test_a_pause_hides_no_run_and_no_failure)
{
    struct command *job = job_start(web1, "--overdue 1h", "k");
    scene_follow_waits();
    job_await_state(web2, "k", "running");
    expect_line("rlock jobs --pause k", 0, "k: paused *still in progress\n");
    expect_line("rlock jobs", 0, "JOB *\nk    running,paused  *");
    job_finish(job, 3);
    job_await_state(web2, "k", "failed,paused");
}
END_TEST

START_TEST(test_only_an_administrator_can_change_a_pause)
{
    skip_unless_root();
    ck_assert_int_eq(job_run(web2, "k", "true"), 0);
    scene_follow_waits();
    struct client *other = scene_client_as(OTHER_USER);
    int id = client_ask(other, "pause_job", "{'key':'k','paused':true}");
    client_expect_error(other, id, 6, "denied");
    expect_line("rlock jobs -q --pause k", 0, "");
    id = client_ask(other, "pause_job", "{'key':'k','paused':false}");
    client_expect_error(other, id, 6, "denied");
    (void)client_call(other, "forget_job", "{'key':'k'}");
    ck_assert_str_eq(job_state(web1, "k"), "paused");
    expect_line("rlock jobs --forget k", 0, "");
    expect_line(DAILY, 0, "worked\n");
}
END_TEST

/* A typo must not look like a pause. */
START_TEST(test_a_pause_needs_a_record)
{
    scene_follow_waits();
    expect_line("rlock jobs --pause k", 1, "rlock: \"k\" has no record*");
    expect_line("rlock jobs --resume k", 1, "rlock: \"k\" has no record*");
    expect_line(DAILY, 0, "worked\n");
}
END_TEST

START_TEST(test_wrong_combinations_of_options)
{
    static const char *const options[] = {"--pause",
                                          "--resume",
                                          "--pause --resume k",
                                          "--pause --forget k",
                                          "--pause --json k",
                                          "--resume --forget k",
                                          "--quiet --json"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        char line[64];
        snprintf(line, sizeof(line), "rlock jobs %s", options[i]);
        expect_line(line, 64, "rlock: jobs: *");
    }
}
END_TEST

/* --- a record that forbids a start although the key is free ----------------------------------- */

static void delete_key(const char *state)
{
    scene_follow_waits();
    job_await_state(web2, "k", state);
    idle_await();
    probe_do(scene.probe, "DEL k");
    expect_line(DAILY " 2>&-", 1, "");
}

START_TEST(test_an_administrator_can_allow_a_rerun)
{
    job_set_noon();
    job_finish(job_start(web1, "--once-per 1d", "k"), 3);
    delete_key("failed");
    expect_line("rlock show k", 0, "*\nrerun *end-cooldown*");
    if (_i == 0) {
        expect_line("rlock end-cooldown k", 0, "k: ended its cooldown; *");
    } else {
        expect_line("rlock force-unlock k", 0, "k: was free; *can now run again*");
    }
    expect_line("rlock force-unlock k", 1, "rlock: nobody holds k, and no earlier run *");
    expect_line(DAILY, 0, "worked\n");
}
END_TEST

START_TEST(test_the_advice_for_an_unfinished_run_allows_a_rerun)
{
    job_set_noon();
    struct command *job = job_start(web1, "--once-per 1d", "k");
    command_signal(job, SIGKILL);
    command_expect_end(job);
    ck_assert_int_eq(command_wait_signal(job), SIGKILL);
    delete_key("unfinished");
    expect_line("rlock end-cooldown k", 1, "*might still be working*");
    expect_line(DAILY " 2>&-", 1, "");
    expect_line("rlock end-cooldown k 2>&1 | sed -n 's/^rlock:   sudo //p' | sh -e && " DAILY, 0,
                "k: was free; *\nworked\n");
}
END_TEST

/* --- faults ----------------------------------------------------------------------------------- */

enum change { UNCHANGED, RESTARTED, REPLACED, REPLACED_WITHOUT_JOURNAL, N_CHANGES };

static void prepare_change(enum change change)
{
    if (change == REPLACED_WITHOUT_JOURNAL) {
        stop_host(web1);
        web1 = start_host("web1", "");
    }
}

static void change_web1(enum change change)
{
    if (change == RESTARTED) {
        kill_web1();
        spawn_host(web1, "web1");
    } else if (change != UNCHANGED) {
        ck_assert_int_eq(rlock_status("--socket", web1->socket_path, "admin", "replace", NULL), 0);
    }
}

START_TEST(test_each_host_writes_its_runs_back_after_a_data_loss)
{
    prepare_change(_i);
    ck_assert_int_eq(job_run(web1, "moves", "true"), 0);
    ck_assert_int_eq(job_run(web1, "stays", "true"), 0);
    ck_assert_int_eq(job_run(web1, "retired", "true"), 0);
    pass_s(10);
    ck_assert_int_eq(job_run(web2, "moves", "exit 3"), 3);
    ck_assert_int_eq(rlock_status("jobs", "--forget", "retired", NULL), 0);
    change_web1(_i);
    lose_data();
    job_await_state(web2, "stays", "ok");
    job_await_state(web2, "moves", "failed");
    job_await_state(web2, "retired", "none");
    expect_said(rlock_says(1, "jobs", "moves", NULL), " exit=3  11s ago\n");
}
END_TEST

START_TEST(test_a_running_job_is_followed_by_the_next_daemon)
{
    prepare_change(_i);
    struct command *job = job_start(web1, "--overdue 1h", "k");
    idle_await();
    scene_follow_waits(); /* rlock pauses before it reconnects */
    change_web1(_i);
    ck_assert_str_eq(job_state(web1, "k"), "running");
    job_finish(job, 0);
    job_await_state(web2, "k", "ok");
}
END_TEST

/* The next daemon reads the unlock before rlock can repeat its declaration. */
START_TEST(test_a_job_that_ends_while_its_daemon_is_down_has_its_result)
{
    struct command *job = job_start(web1, "--overdue 1h --at-least 1h --on-success", "k");
    scene_follow_waits();
    kill_web1();
    command_type(job, "0\n");
    spawn_host(web1, "web1");
    command_expect_end(job);
    ck_assert_msg(job->said_len == 0, "%s", job->said);
    ck_assert_int_eq(command_wait(job), 0);
    job_await_state(web2, "k", "ok");
}
END_TEST

/* rlock exits as it does without a record, and its keeper delivers the result. */
START_TEST(test_a_result_reaches_a_daemon_that_returns_after_rlock_has_ended)
{
    struct command *job = job_start(web1, "--overdue 1h", "k");
    scene_follow_waits();
    kill_web1();
    command_type(job, _i == 0 ? "0\n" : "3\n");
    command_expect_end(job);
    ck_assert_int_eq(command_wait(job), _i == 0 ? 0 : 3);
    spawn_host(web1, "web1");
    job_await_state(web2, "k", _i == 0 ? "ok" : "failed");
    struct client *client = client_open(web1->socket_path);
    ck_assert_int_eq(client_stat(client, _i == 0 ? "jobs_succeeded" : "jobs_failed"), 1);
}
END_TEST

START_TEST(test_a_job_that_waits_during_a_restart_is_recorded)
{
    struct client *holder = scene_client();
    (void)client_lock(holder, "k");
    struct command *job = rlock_start("--socket", web1->socket_path, "run", "-w", "1h", "--overdue",
                                      "1h", "k", "true", NULL);
    job_await_state(web2, "k", "new");
    scene_follow_waits();
    change_web1(RESTARTED);
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(job), 0);
    job_await_state(web2, "k", "ok");
}
END_TEST

START_TEST(test_the_state_is_unknown_in_an_outage)
{
    ck_assert_int_eq(job_run(web1, "k", "true"), 0);
    job_await_state(web2, "k", "ok");
    scene_follow_waits();
    redis_server_kill(scene.redis);
    expect_said(rlock_says(69, "jobs", NULL), "Redis is unavailable");
    ck_assert_int_eq(rlock_status("run", "-n", "--overdue", "1h", "refused", "true", NULL), 69);
    redis_server_restart(scene.redis);
    job_await_state(web2, "k", "ok");
    job_await_state(web1, "refused", "new");
}
END_TEST

/* An empty list would look healthy. */
START_TEST(test_the_state_is_unknown_until_all_hosts_have_written_back)
{
    struct client *client = scene_client();
    ck_assert_int_eq(job_run(web1, "k", "exit 3"), 3);
    pass_s(15); /* web2 learns of web1 */
    rlockd_signal(web1, SIGSTOP);
    scene_pass_ms(1);
    probe_do(scene.probe, "FLUSHALL");
    probe_do(scene.probe, "CLIENT KILL TYPE normal");
    scene_follow_waits(); /* the daemons pause before they reconnect */
    AWAIT(scene_stat("recovering") == 1);
    json_t *data = client_expect_error(client, client_ask(client, "jobs", "{}"), 4, "unavailable");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "might have lost data"));
    rlockd_signal(web1, SIGCONT);
    ck_assert_str_eq(job_state(web2, "k"), "failed");
}
END_TEST

/* Renewals would wait behind these calls. */
START_TEST(test_clients_that_leave_cannot_fill_the_connection_to_redis)
{
    scene_stop_redis();
    int64_t n_commands = scene_stat("redis_commands");
    for (int i = 0; i < 100; i++) {
        struct client *client = client_open(web2->socket_path);
        (void)client_ask(client, "job", "{'key':'job%d'}", i);
        (void)client_ask(client, "jobs", "{'prometheus':true}");
        client_expect_nothing(client);
        client_expect_nothing(client);
        client_close(client);
    }
    ck_assert_int_le(scene_stat("redis_commands") - n_commands, 10);
    scene_continue_redis();
    job_await_state(web1, "job99", "new");
}
END_TEST

START_TEST(test_a_late_write_does_not_make_a_success_younger)
{
    job_finish(job_start(web1, "--overdue 5s", "k"), 0);
    scene_stop_redis();
    struct client *client = client_open(web1->socket_path);
    int64_t n_commands = client_stat(client, "redis_commands");
    int id = client_ask(client, "job", "{'key':'k'}");
    AWAIT(client_stat(client, "redis_commands") > n_commands);
    scene_pass_ms(8000);
    scene_continue_redis();
    (void)client_expect_result(client, id);
    expect_table(1, "JOB  STATE    LAST RUN  HOST  TOOK  RESULT  LAST SUCCESS\n"
                    "k    overdue  8.0s ago  web1  0.0s  exit=0  8.0s ago\n");
}
END_TEST

START_TEST(test_a_job_is_recorded_while_redis_is_full)
{
    probe_do(scene.probe, "CONFIG SET maxmemory 1");
    ck_assert_int_eq(rlock_status("run", "-n", "--overdue", "1h", "k", "true", NULL), 69);
    job_await_state(web1, "k", "new");
}
END_TEST

START_TEST(test_a_refused_record_fails_no_job_and_is_written_later)
{
    probe_do(scene.probe, "SET %s other", TABLE);
    char *said = rlock_says(0, "run", "--overdue", "1h", "k", "echo", "done", NULL);
    ck_assert_str_eq(said, "done\n");
    free(said);
    AWAIT(rlockd_log_has(web2, "Redis refuses the records of jobs, so they will be written later"));
    ck_assert_int_gt(scene_stat("jobs_unrecorded"), 0);
    probe_do(scene.probe, "DEL %s", TABLE);
    scene_follow_waits();
    job_await_state(web1, "k", "ok");
}
END_TEST

/* --- forgetting, expiry and limits ------------------------------------------------------------ */

START_TEST(test_a_forgotten_job_begins_anew)
{
    ck_assert_int_eq(job_run(web1, "k", "true"), 0);
    pass_s(1);
    ck_assert_int_eq(rlock_status("jobs", "--forget", "k", NULL), 0);
    ck_assert_str_eq(job_state(web2, "k"), "none");
    expect_said(rlock_says(1, "jobs", "--forget", "k", NULL), "\"k\" has no record");
    expect_said(rlock_says(64, "jobs", "--forget", NULL), "--forget needs a KEY");
    pass_s(1);
    ck_assert_int_eq(job_run(web1, "k", "exit 3"), 3);
    job_await_state(web2, "k", "failed");
    expect_said(rlock_says(1, "jobs", NULL), " exit=3  never\n");
}
END_TEST

START_TEST(test_a_run_of_a_forgotten_request_is_not_recorded)
{
    struct client *client = scene_client();
    client_call(client, "job", "{'key':'k'}");
    pass_s(1);
    ck_assert_int_eq(rlock_status("jobs", "--forget", "k", NULL), 0);
    pass_s(1);
    (void)client_lock(client, "k");
    client_call(client, "unlock", "{'key':'k','exit_status':0}");
    client_call(client, "job", "{'key':'k'}");
    ck_assert_str_eq(job_state(web1, "k"), "new");
}
END_TEST

START_TEST(test_an_unused_record_expires_90_days_after_it_became_overdue)
{
    job_finish(job_start(web1, "--overdue 10d", "k"), 0);
    job_finish(job_start(web1, "--overdue 400d", "yearly"), 0);
    scene_pass_ms(100 * DAY_MS - 60000);
    scene_follow_waits();
    job_await_state(web2, "k", "overdue");
    scene_pass_ms(60000);
    job_await_state(web2, "k", "none");
    job_await_state(web2, "yearly", "ok");
}
END_TEST

START_TEST(test_a_job_beyond_the_limit_runs_with_a_warning)
{
    enum { N_JOBS = 900 };
    struct client *client = client_open(web1->socket_path);
    for (int i = 0; i < N_JOBS; i++) {
        client_call(client, "job", "{'key':'job%03d','overdue_ms':3600000}", i * 7 % N_JOBS);
    }
    struct command *job = job_start(web2, "--overdue 1h", "more");
    AWAIT(rlockd_log_has(web2, "jobs: \"more\" is not recorded, because the limit of 5000 jobs"));
    ck_assert_int_gt(scene_stat("jobs_unrecorded"), 0);
    job_finish(job, 0);
    (void)client_lock(client, "held");
    job = rlock_start("run", "--overdue", "1h", "held", "true", NULL);
    command_expect(job, "the job \"held\" is not recorded, because the limit of 5000 jobs");
    client_call(client, "unlock", "{'key':'held'}");
    ck_assert_int_eq(command_wait(job), 0);

    struct command *jobs = rlock_start("jobs", NULL);
    (void)command_line(jobs);
    for (int i = 0; i < N_JOBS; i++) {
        ck_assert_int_eq(strtol(command_line(jobs) + strlen("job"), NULL, 10), i);
    }
    command_expect(jobs, "the job \"more\" is not monitored");
    ck_assert_int_eq(command_wait(jobs), 1);

    ck_assert_int_eq(rlock_status("jobs", "--forget", "job000", NULL), 0);
    ck_assert_int_eq(job_run(web2, "more", "true"), 0);
    job_await_state(web1, "more", "ok");
}
END_TEST

START_TEST(test_one_user_does_not_push_out_the_runs_of_another)
{
    skip_unless_root();
    ck_assert_int_eq(job_run(web2, "k", "true"), 0);
    pass_s(1);
    struct client *client = scene_client_as(OTHER_USER);
    for (int i = 0; i < 2100; i++) {
        client_call(client, "job", "{'key':'job%d'}", i);
    }
    lose_data();
    job_await_state(web1, "k", "ok");
}
END_TEST

/* The metrics need more than 50 pages for these keys. */
START_TEST(test_users_with_full_shares_keep_their_jobs_after_a_data_loss)
{
    enum { N_USERS = 4, N_JOBS = 900 };
    char padding[401] = "";
    skip_unless_root();
    memset(padding, '/', sizeof(padding) - 1);
    rlockd_configure(web2, redis_server_socket(scene.redis),
                     REDIS_PATIENT "[limits]\noutput_buffer = 32m\n");
    rlockd_reload(web2);
    for (int user = 0; user < N_USERS; user++) {
        struct client *client = scene_client_as(OTHER_USER - user);
        for (int i = 0; i < N_JOBS; i++) {
            client_call(client, "job", "{'key':'%d%s%d','overdue_ms':1000}", user, padding, i);
        }
    }
    ck_assert_int_eq(scene_stat("jobs_unrecorded"), 0);
    lose_data();
    AWAIT(probe_do(scene.probe, "ZCARD " TABLE) > (int64_t)N_USERS * N_JOBS); /* a census */
    const char *at = json_string_value(client_call(scene_client(), "jobs", "{'prometheus':true}"));
    int n = 0;
    for (; (at = strstr(at, "\nrlockd_job_running{")) != NULL; at++) {
        n++;
    }
    ck_assert_int_eq(n, (int64_t)N_USERS * N_JOBS);
}
END_TEST

/* --- who sees what ---------------------------------------------------------------------------- */

START_TEST(test_a_user_has_only_the_jobs_that_it_can_lock)
{
    skip_unless_root();
    rlockd_configure(web2, redis_server_socket(scene.redis),
                     REDIS_PATIENT "[acl]\nallow = 65534 own/*\n");
    rlockd_reload(web2);
    ck_assert_int_eq(job_run(web2, "own/k", "true"), 0);
    ck_assert_int_eq(job_run(web2, "secret", "false"), 1);
    struct client *other = scene_client_as(OTHER_USER);
    const json_t *jobs = json_object_get(client_query(other, "jobs"), "jobs");
    ck_assert_int_eq(json_array_size(jobs), 1);
    ck_assert_str_eq(member_text(json_array_get(jobs, 0), "key"), "own/k");
    jobs = json_object_get(client_call(other, "jobs", "{'key':'secret'}"), "jobs");
    ck_assert_int_eq(json_array_size(jobs), 0);
    const char *text = json_string_value(client_call(other, "jobs", "{'prometheus':true}"));
    ck_assert(strstr(text, "own/k") != NULL && strstr(text, "secret") == NULL);
    client_expect_error(other, client_ask(other, "job", "{'key':'secret'}"), 6, "denied");
    client_expect_error(other, client_ask(other, "forget_job", "{'key':'secret'}"), 6, "denied");
    ck_assert_str_eq(job_state(web2, "secret"), "failed");
}
END_TEST

START_TEST(test_each_prefix_has_its_own_jobs)
{
    struct rlockd *hosts[] = {start_host("a", "[lease]\nprefix = {x}:\n"),
                              start_host("b", "[lease]\nprefix = {x}:\n")};
    ck_assert_int_eq(job_run(web1, "k", "true"), 0);
    ck_assert_int_eq(job_run(hosts[0], "k", "false"), 1);
    job_await_state(hosts[1], "k", "failed");
    job_await_state(web2, "k", "ok");
    stop_host(hosts[0]);
    stop_host(hosts[1]);
}
END_TEST

START_TEST(test_describe_can_hide_the_host)
{
    struct rlockd *host = start_host("hidden", "[lease]\ndescribe = no\n");
    ck_assert_int_eq(job_run(host, "k", "true"), 0);
    stop_host(host);
    expect_table(0, "JOB  STATE  LAST RUN  HOST  TOOK  RESULT  LAST SUCCESS\n"
                    "k    ok     0.0s ago  -     0.0s  exit=0  0.0s ago\n");
}
END_TEST

START_TEST(test_the_bounds_of_overdue)
{
    expect_said(rlock_says(64, "run", "--overdue", "999ms", "k", "true", NULL), "1s");
    expect_said(rlock_says(64, "run", "--overdue", "401d", "k", "true", NULL), "400d");
}
END_TEST

static TCase *add_case(Suite *suite, const char *name)
{
    TCase *tcase = tcase_create(name);
    tcase_set_timeout(tcase, 600);
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_rlock_jobs_suite(void)
{
    Suite *suite = suite_create("rlock_jobs");
    TCase *tcase = add_case(suite, "states");
    tcase_add_test(tcase, test_another_host_sees_each_result);
    tcase_add_test(tcase, test_overdue_counts_from_the_last_success_or_the_first_request);
    tcase_add_test(tcase, test_a_job_that_hangs_is_running_until_it_is_overdue);
    tcase_add_test(tcase, test_a_terminated_job_has_failed_although_it_exits_with_0);
    tcase_add_test(tcase, test_a_job_whose_rlock_is_killed_is_unfinished);
    tcase_add_test(tcase, test_a_slow_daemon_also_records_a_killed_rlock_as_unfinished);
    tcase_add_test(tcase, test_a_job_whose_client_disconnects_is_unfinished);
    tcase_add_test(tcase, test_a_job_whose_host_dies_is_unfinished_after_the_ttl);
    tcase_add_test(tcase, test_each_success_of_a_semaphore_counts);
    tcase_add_test(tcase, test_only_the_first_key_names_the_job);
    tcase = add_case(suite, "operators");
    tcase_add_test(tcase, test_an_empty_list_is_a_problem);
    tcase_add_test(tcase, test_quiet_prints_only_problems);
    tcase_add_test(tcase, test_quiet_reports_a_host_that_is_alone);
    tcase_add_test(tcase, test_a_paused_job_is_healthy_and_starts_nowhere);
    tcase_add_test(tcase, test_a_pause_hides_no_run_and_no_failure);
    tcase_add_test(tcase, test_only_an_administrator_can_change_a_pause);
    tcase_add_test(tcase, test_a_pause_needs_a_record);
    tcase_add_test(tcase, test_wrong_combinations_of_options);
    tcase_add_loop_test(tcase, test_an_administrator_can_allow_a_rerun, 0, 2);
    tcase_add_test(tcase, test_the_advice_for_an_unfinished_run_allows_a_rerun);
    tcase = add_case(suite, "faults");
    tcase_add_loop_test(tcase, test_each_host_writes_its_runs_back_after_a_data_loss, 0, N_CHANGES);
    tcase_add_loop_test(tcase, test_a_running_job_is_followed_by_the_next_daemon, RESTARTED,
                        N_CHANGES);
    tcase_add_test(tcase, test_a_job_that_ends_while_its_daemon_is_down_has_its_result);
    tcase_add_loop_test(tcase, test_a_result_reaches_a_daemon_that_returns_after_rlock_has_ended, 0,
                        2);
    tcase_add_test(tcase, test_a_job_that_waits_during_a_restart_is_recorded);
    tcase_add_test(tcase, test_the_state_is_unknown_in_an_outage);
    tcase_add_test(tcase, test_the_state_is_unknown_until_all_hosts_have_written_back);
    tcase_add_test(tcase, test_clients_that_leave_cannot_fill_the_connection_to_redis);
    tcase_add_test(tcase, test_a_late_write_does_not_make_a_success_younger);
    tcase_add_test(tcase, test_a_run_of_a_forgotten_request_is_not_recorded);
    tcase_add_test(tcase, test_a_job_is_recorded_while_redis_is_full);
    tcase_add_test(tcase, test_a_refused_record_fails_no_job_and_is_written_later);
    tcase = add_case(suite, "limits");
    tcase_add_test(tcase, test_a_forgotten_job_begins_anew);
    tcase_add_test(tcase, test_an_unused_record_expires_90_days_after_it_became_overdue);
    tcase_add_test(tcase, test_a_job_beyond_the_limit_runs_with_a_warning);
    tcase_add_test(tcase, test_one_user_does_not_push_out_the_runs_of_another);
    tcase_add_test(tcase, test_users_with_full_shares_keep_their_jobs_after_a_data_loss);
    tcase_add_test(tcase, test_a_user_has_only_the_jobs_that_it_can_lock);
    tcase_add_test(tcase, test_each_prefix_has_its_own_jobs);
    tcase_add_test(tcase, test_describe_can_hide_the_host);
    tcase_add_test(tcase, test_the_bounds_of_overdue);
    return suite;
}
