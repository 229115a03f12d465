/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: RLOCK_BUILD=DIR cron [-n NIGHTS] [-s SEED]
 *
 * Twenty daemons with the default settings run the cron line of daemon/docs/jobs.md, with a
 * fault at that second. Each night, the job must run exactly once, no line may print anything, and
 * each exit status must show whether the line has run the job. When the fault is over, one more
 * host starts the line, as if its clock were late. Then `rlock jobs` on another host must report
 * that run as a success, and the alert `rlock jobs --quiet` must be silent.
 *
 * A fifth as many nights are added for a line of a crontab that has --at-least, and as
 * many for standbys. There the winner's job fails or its host dies, and one other host must finish
 * the job.
 *
 * Seven nights of ten use a single Redis, which the first host reaches through a proxy. The others
 * use the Sentinels of tests/stress/failovers/servers.h. The seed chooses the order of the hosts
 * and all delays, but the real processes can still decide a race differently.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/stress/failovers/servers.h"
#include "tests/stress/soak/rig.h"

#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    N_PUNCTUAL = 20, /* the hosts whose lines meet the fault */
    N_HOSTS = N_PUNCTUAL + 1,
    STATUS_SKIPPED = 1,
    LINE_CAP = 256,
    PAUSE_MS_MAX = 10000,
    DOWN_MS_MAX = 8000, /* for a server that restarts, and for lost replies */
    JOB_MS_MAX = 300,
    DOOMED_MS_MAX = 2000,   /* for a job that fails */
    SENTINEL_POLL_MS = 100, /* each question takes a new TCP connection */
    LEAD_MS_MAX = 1000,     /* how long the favoured host has for winning */
    SILENCE_MS = 360000,    /* twice as long as rlock retries */
    TTL_MS = 120000,        /* the default, for which a dead host keeps its keys */
};

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))
#define JOB_FOLDER "/usr/local/bin/" /* start_line() replaces it with the scratch folder */
#define JOB JOB_FOLDER "backup --all"
#define KEY " backup " /* start_line() replaces it with the night's key */
#define AT_LEAST_LINE "rlock run -o -n -E 0 --at-least 1h" KEY "-c '" JOB "'"
#define STANDBY_LINE "rlock run --once-per 1d --on-success -w 6h" KEY "-- " JOB

static struct cron {
    int n_nights;
    unsigned short random[3];
    char recipe[LINE_CAP]; /* the command of the crontab line */
    struct rlockd *hosts[N_HOSTS];
    struct redis_server *redis; /* NULL with Sentinels */
    struct proxy *proxy;
    int n_done, n_failed; /* nights */
} cron = {.n_nights = 50};

static struct night {
    const char *line; /* has KEY, and then JOB_FOLDER */
    char key[32];
    char runs_path
        [SCRATCH_PATH_CAP]; /* the job appends the number of its host, unless it is doomed */
    int order[N_HOSTS];     /* the hosts, in the order in which their lines start */
    struct command *lines[N_PUNCTUAL]; /* in the same order; NULL: its end has been checked */
    int n_started;
    int run_host;      /* where the job has run, after print_runs() */
    int64_t run_fence; /* the fencing token of that run */
} night;

static int draw(int below)
{
    return (int)(nrand48(cron.random) % below);
}

static void pass_up_to_ms(int ms)
{
    (void)usleep((useconds_t)draw(ms * 1000));
}

/* Pauses between two questions to the Sentinels, and fails the test if they take too long. */
static void pause_for_sentinels(int64_t begin_ms, const char *what)
{
    ck_assert_msg(await_now_ms() < begin_ms + AWAIT_MS_MAX, "night %d: still waiting for %s",
                  cron.n_done, what);
    (void)poll(NULL, 0, SENTINEL_POLL_MS);
}

/* --- the lines -------------------------------------------------------------------------------- */

static void read_recipe(void)
{
    char line[LINE_CAP];
    FILE *page = fopen("daemon/docs/jobs.md", "re");
    ck_assert_ptr_nonnull(page);
    do {
        ck_assert_ptr_nonnull(fgets(line, sizeof(line), page));
    } while (strcmp(line, "<!-- example: cron -->\n") != 0);
    ck_assert_int_eq(fscanf(page, "```crontab %*s %*s %*s %*s %*s %255[^\n]", cron.recipe), 1);
    char *logger = strstr(cron.recipe, " 2>&1 | logger "); /* it would hide the exit status */
    ck_assert_ptr_nonnull(logger);
    *logger = '\0';
    (void)fclose(page);
}

/* $PATH is that of cron, plus rlock. The recipe's program `backup` is found only by its path. */
static void install_programs(void)
{
    char path[PATH_MAX], rlock[PATH_MAX];
    snprintf(path, sizeof(path), "%s/backup", scratch_dir());
    FILE *script = fopen(path, "we");
    ck_assert_ptr_nonnull(script);
    (void)fputs("#!/bin/sh\n"
                "if [ -n \"$IS_DOOMED\" ]; then echo up; cat; exit 3; fi\n"
                "echo \"$HOST $RLOCK_FENCE\" >>\"$RUNS\"\n"
                "sleep \"$JOB_SECONDS\"\n",
                script);
    ck_assert_int_eq(fclose(script), 0);
    ck_assert_int_eq(chmod(path, 0700), 0);
    snprintf(path, sizeof(path), "%s/bin", scratch_dir());
    ck_assert_int_eq(mkdir(path, 0700), 0);
    snprintf(path, sizeof(path), "%s/bin/rlock", scratch_dir());
    ck_assert_ptr_nonnull(realpath(rlock_program(), rlock));
    ck_assert_int_eq(symlink(rlock, path), 0);
    snprintf(path, sizeof(path), "%s/bin:/usr/bin:/bin", scratch_dir());
    setenv("PATH", path, 1);
}

/* Chooses the time zone in which it is 3 o'clock, so that no night spans two periods. */
static void set_time_zone(void)
{
    char zone[16];
    snprintf(zone, sizeof(zone), "CRON%+d", (int)(time(NULL) / 3600 % 24) - 3);
    setenv("TZ", zone, 1);
}

/* Each night has its own key, because the last night's key is still locked. */
static struct command *start_line(int host)
{
    char line[2 * LINE_CAP + SCRATCH_PATH_CAP], number[16];
    const char *key = strstr(night.line, KEY);
    ck_assert_ptr_nonnull(key);
    const char *job = key + strlen(KEY);
    const char *folder = strstr(job, JOB_FOLDER);
    ck_assert_ptr_nonnull(folder);
    snprintf(line, sizeof(line), "exec %.*s %s %.*s%s/%s", (int)(key - night.line), night.line,
             night.key, (int)(folder - job), job, scratch_dir(), folder + strlen(JOB_FOLDER));
    snprintf(number, sizeof(number), "%d", host);
    setenv("HOST", number, 1);
    setenv("RLOCK_SOCKET", cron.hosts[host]->socket_path, 1);
    struct command *command = command_start((const char *[]){"sh", "-c", line, NULL});
    command->silence_ms_max = SILENCE_MS;
    return command;
}

static void start_lines_up_to(int n)
{
    for (; night.n_started < n; night.n_started++) {
        night.lines[night.n_started] = start_line(night.order[night.n_started]);
    }
}

/* Starts the lines that precede a fault of Redis: often none, because the first one usually
 * wins. */
static void start_early_lines(void)
{
    start_lines_up_to(draw(2) == 0 ? 0 : 1 + draw(3));
    pass_up_to_ms(10);
}

/* Starts the first line, and waits until Redis has granted its attempt, unless that takes long. */
static void let_first_host_win(void)
{
    struct redisContext *probe = probe_open(redis_server_socket(cron.redis));
    start_lines_up_to(1);
    int64_t end_ms = await_now_ms() + LEAD_MS_MAX;
    while (!probe_has(probe, night.key) && await_now_ms() < end_ms) {
    }
    probe_close(probe);
}

static bool has_run_on(int host)
{
    char line[48];
    bool has_run = false;
    FILE *runs = fopen(night.runs_path, "re");
    if (runs == NULL) {
        return false;
    }
    while (fgets(line, sizeof(line), runs) != NULL) {
        has_run |= strtol(line, NULL, 10) == host;
    }
    (void)fclose(runs);
    return has_run;
}

/* Waits for the end of a line. False, after a message: cron would have sent a mail, or the exit
 * status is wrong. */
static bool finish_line(struct command *line, int host)
{
    command_expect_end(line);
    bool is_silent = line->said_len == 0;
    if (!is_silent) {
        printf("    host %d has printed: %s", host, line->said);
    }
    int status = command_wait(line);
    int expected = has_run_on(host) || strstr(night.line, " -E 0 ") != NULL ? 0 : STATUS_SKIPPED;
    if (status != expected) {
        printf("    host %d has exited with %d\n", host, status);
    }
    return is_silent && status == expected;
}

/* --- faults: each of them starts all lines, and returns when the fault is over ---------------- */

static void outlast_ms(int most_ms)
{
    start_lines_up_to(N_PUNCTUAL);
    pass_up_to_ms(most_ms);
}

static void pause_redis(void)
{
    struct redisContext *probe = probe_open(redis_server_socket(cron.redis));
    start_early_lines();
    probe_do(probe, "CLIENT PAUSE %d", 1 + draw(PAUSE_MS_MAX));
    start_lines_up_to(N_PUNCTUAL);
    probe_do(probe, "PING");
    probe_close(probe);
}

static void stop_redis(void)
{
    start_early_lines();
    ck_assert_int_eq(kill(redis_server_pid(cron.redis), SIGSTOP), 0);
    outlast_ms(PAUSE_MS_MAX);
    ck_assert_int_eq(kill(redis_server_pid(cron.redis), SIGCONT), 0);
}

static void restart_redis(void)
{
    start_early_lines();
    redis_server_kill(cron.redis);
    outlast_ms(DOWN_MS_MAX);
    redis_server_restart(cron.redis);
}

static void lose_replies(void)
{
    for (int i = 0; i < N_HOSTS; i++) { /* the host with the proxy starts first */
        if (night.order[i] == 0) {
            night.order[i] = night.order[0];
            night.order[0] = 0;
        }
    }
    proxy_hold_replies(cron.proxy, true);
    if (draw(5) != 0) {
        let_first_host_win();
    }
    proxy_hold_requests(cron.proxy, draw(2) == 0);
    outlast_ms(DOWN_MS_MAX);
    if (draw(3) != 0) { /* otherwise the replies are only late */
        proxy_cut(cron.proxy);
    }
    proxy_hold_requests(cron.proxy, false);
    proxy_hold_replies(cron.proxy, false);
}

static void restart_daemon(int signo)
{
    struct rlockd *host = cron.hosts[night.order[0]];
    switch (draw(4)) {
    case 0: /* before the line connects, or in the middle of its request */
        start_lines_up_to(draw(2));
        pass_up_to_ms(5);
        break;
    case 1: /* while the job runs or ends */
        let_first_host_win();
        pass_up_to_ms(JOB_MS_MAX);
        break;
    default: /* around the grant */
        let_first_host_win();
        break;
    }
    rlockd_signal_busy(host, signo);
    start_lines_up_to(N_PUNCTUAL);
    (void)rlockd_wait(host);
    pass_up_to_ms(DOWN_MS_MAX);
    rlockd_spawn(host, NULL);
    ck_assert(rlockd_await_ready(host));
}

static void terminate_daemon(void)
{
    restart_daemon(SIGTERM);
}

static void kill_daemon(void)
{
    restart_daemon(SIGKILL);
}

static void await_other_master(int old)
{
    start_lines_up_to(N_PUNCTUAL);
    int64_t begin_ms = await_now_ms();
    for (int master = old; master < 0 || master == old; master = servers_master()) {
        pause_for_sentinels(begin_ms, "another master");
    }
}

static void kill_master(void)
{
    int master = servers_master();
    start_early_lines();
    servers_signal(master, SIGKILL);
    await_other_master(master);
    servers_restart(master, /* keeps_data= */ false);
}

static void stop_master(void)
{
    int master = servers_master();
    start_early_lines();
    servers_signal(master, SIGSTOP);
    await_other_master(master);
    servers_signal(master, SIGCONT);
}

/* The old master still accepts writes for a moment, so the lines start one by one. */
static void order_failover(void)
{
    int master = servers_master();
    for (int64_t begin_ms = await_now_ms(); !servers_order_failover();) {
        pause_for_sentinels(begin_ms, "a Sentinel to begin a failover");
    }
    pass_up_to_ms(500);
    while (night.n_started < N_PUNCTUAL) {
        start_lines_up_to(night.n_started + 1);
        pass_up_to_ms(100);
    }
    await_other_master(master);
}

/* Lets the first host win with a job that fails when its input ends, and starts the standbys. */
static struct command *start_doomed_job(void)
{
    setenv("IS_DOOMED", "yes", 1);
    start_lines_up_to(1);
    unsetenv("IS_DOOMED");
    struct command *winner = night.lines[0];
    night.lines[0] = NULL;
    command_expect(winner, "up\n");
    outlast_ms(DOOMED_MS_MAX);
    ck_assert_msg(access(night.runs_path, F_OK) != 0, "a standby has run beside the winner");
    return winner;
}

static void fail_job(void)
{
    struct command *winner = start_doomed_job();
    command_close_input(winner);
    ck_assert_int_eq(command_wait(winner), 3);
}

/* The host returns only after the takeover, because its daemon would release the lock. */
static void kill_host(void)
{
    struct rlockd *host = cron.hosts[night.order[0]];
    struct command *winner = start_doomed_job();
    rlockd_signal(host, SIGKILL);
    (void)rlockd_wait(host);
    command_signal(winner, SIGKILL);
    ck_assert_int_eq(command_wait_signal(winner), SIGKILL);
    struct await_wait takeover = await_begin(TTL_MS + AWAIT_MS_MAX);
    while (access(night.runs_path, F_OK) != 0) {
        ck_assert_msg(await_pause(&takeover), "no standby takes over");
    }
    rlockd_spawn(host, NULL);
    ck_assert(rlockd_await_ready(host));
}

static void fail_job_without_redis(void)
{
    struct command *winner = start_doomed_job();
    redis_server_kill(cron.redis);
    command_close_input(winner);
    ck_assert_int_eq(command_wait(winner), 3);
    pass_up_to_ms(DOWN_MS_MAX);
    redis_server_restart(cron.redis);
}

struct fault {
    const char *name;
    void (*strike)(void);
};

static const struct fault single_faults[] = {
    {"replies are lost", lose_replies},      {"Redis is paused", pause_redis},
    {"a daemon is killed", kill_daemon},     {"Redis restarts empty", restart_redis},
    {"a daemon restarts", terminate_daemon}, {"Redis is stopped", stop_redis},
};

static const struct fault standby_faults[] = {
    {"the job fails", fail_job},
    {"the job's host dies", kill_host},
    {"the job and Redis fail", fail_job_without_redis},
};

static const struct fault sentinel_faults[] = {
    {"the master is killed", kill_master},
    {"a failover is ordered", order_failover},
    {"the master is stopped", stop_master},
};

/* --- the nights ------------------------------------------------------------------------------- */

static void await_calm(void)
{
    for (int64_t begin_ms = await_now_ms(); cron.redis == NULL && !servers_are_ready();) {
        pause_for_sentinels(begin_ms, "a master with two replicas");
    }
    for (int i = 0; i < N_HOSTS; i++) {
        struct client *client = client_open(cron.hosts[i]->socket_path);
        AWAIT(client_stat(client, "redis_up") == 1 && client_stat(client, "stalled") == 0);
        client_close(client);
    }
}

static void begin_night(const char *line, int number)
{
    char seconds[16];
    night = (struct night){.line = line};
    snprintf(night.key, sizeof(night.key), "backup-%d", number);
    setenv("RUNS", scratch_path(night.runs_path, "runs"), 1);
    snprintf(seconds, sizeof(seconds), "0.%03d", draw(JOB_MS_MAX));
    setenv("JOB_SECONDS", seconds, 1);
    for (int i = 0; i < N_HOSTS; i++) {
        int other = draw(i + 1);
        night.order[i] = night.order[other];
        night.order[other] = i;
    }
}

/* Prints the hosts on which the job has run, and returns their number. */
static int print_runs(void)
{
    char line[48], *fence;
    int n_runs = 0;
    FILE *runs = fopen(night.runs_path, "re");
    for (; runs != NULL && fgets(line, sizeof(line), runs) != NULL; n_runs++) {
        int host = night.run_host = (int)strtol(line, &fence, 10);
        night.run_fence = strtoll(fence, NULL, 10);
        printf(" ran on host %d%s", host, host == night.order[0] ? ", the first to start" : "");
    }
    if (runs != NULL) {
        (void)fclose(runs);
    }
    return n_runs;
}

/* Whether `rlock jobs` reports the night's run as a success. */
static bool is_recorded_at(int host)
{
    char expected[64];
    snprintf(expected, sizeof(expected), "\"fence\":%lld,", (long long)night.run_fence);
    struct command *jobs = command_start((const char *[]){
        "rlock", "--socket", cron.hosts[host]->socket_path, "jobs", "--json", night.key, NULL});
    command_expect_end(jobs);
    bool is_right = jobs->said_len > 0 && strstr(jobs->said, "\"state\":\"ok\"") != NULL &&
                    strstr(jobs->said, expected) != NULL;
    return command_wait(jobs) == 0 && is_right;
}

static bool is_alert_silent_at(int host)
{
    struct command *alert = command_start((const char *[]){
        "rlock", "--socket", cron.hosts[host]->socket_path, "jobs", "--quiet", NULL});
    command_expect_end(alert);
    bool is_silent = alert->said_len == 0;
    return command_wait(alert) == 0 && is_silent;
}

/* A daemon that has just returned needs a moment to write the record. */
static bool check_record(void)
{
    int host = (night.run_host + 1 + draw(N_HOSTS - 1)) % N_HOSTS;
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    while (!is_recorded_at(host) || !is_alert_silent_at(host)) {
        if (await_now_ms() > end_ms) {
            printf(" (not recorded, or an alert)");
            return false;
        }
        (void)poll(NULL, 0, SENTINEL_POLL_MS);
    }
    return true;
}

static void run_night(const char *line, const struct fault *fault)
{
    int number = ++cron.n_done;
    bool is_quiet = true;
    begin_night(line, number);
    int64_t begin_ms = await_now_ms();
    fault->strike();
    for (int i = 0; i < N_PUNCTUAL; i++) {
        is_quiet &= night.lines[i] == NULL || finish_line(night.lines[i], night.order[i]);
    }
    printf("night %2d: %-22s %4.1f s:", number, fault->name,
           (double)(await_now_ms() - begin_ms) / 1000);
    /* The late host must not make up for a job that has run nowhere. */
    bool has_run = access(night.runs_path, F_OK) == 0;
    await_calm();
    int late_host = night.order[N_PUNCTUAL];
    is_quiet &= finish_line(start_line(late_host), late_host);
    bool is_good = print_runs() == 1 && has_run && is_quiet;
    if (is_good && strstr(line, "--once-per") != NULL) {
        is_good = check_record();
    }
    printf("%s%s\n", has_run ? "" : " (the late one, or none)", is_good ? "" : " FAILED");
    cron.n_failed += !is_good;
}

static void run_nights(const char *line, int n_nights, const struct fault *faults, int n_faults)
{
    printf("%s\n", line);
    await_calm();
    for (int i = 0; i < n_nights; i++) {
        run_night(line, &faults[i % n_faults]);
    }
}

static void stop_hosts(void)
{
    for (int i = 0; i < N_HOSTS; i++) {
        rlockd_free(cron.hosts[i]);
    }
}

static void start_single_redis(void)
{
    char proxy_path[SCRATCH_PATH_CAP];
    cron.redis = redis_server_start(NULL);
    const char *redis_path = redis_server_socket(cron.redis);
    cron.proxy = proxy_start(scratch_path(proxy_path, "proxy.sock"), redis_path);
    for (int i = 0; i < N_HOSTS; i++) {
        cron.hosts[i] = rlockd_start(i == 0 ? proxy_path : redis_path, "");
    }
}

static void start_sentinels(void)
{
    char redis[SERVERS_CONF_CAP], text[2 * SERVERS_CONF_CAP];
    servers_open(/* is_cluster= */ false);
    servers_configure(redis);
    for (int i = 0; i < N_HOSTS; i++) {
        struct rlockd *host = cron.hosts[i] = rlockd_prepare_text("");
        snprintf(text, sizeof(text), "[listen]\nsocket = %s\n%s", host->socket_path, redis);
        rlockd_configure_text(host, text);
        rlockd_spawn(host, NULL);
        ck_assert(rlockd_await_ready(host));
    }
}

START_TEST(test_job_runs_once_each_night)
{
    int n_further = (cron.n_nights + 4) / 5;
    int n_single = cron.n_nights * 7 / 10, n_further_single = n_further * 7 / 10;
    read_recipe();
    install_programs();
    set_time_zone();
    start_single_redis();
    run_nights(cron.recipe, n_single, single_faults, COUNT(single_faults));
    run_nights(AT_LEAST_LINE, n_further_single, single_faults, COUNT(single_faults));
    run_nights(STANDBY_LINE, n_further, standby_faults, COUNT(standby_faults));
    stop_hosts();
    proxy_stop(cron.proxy);
    redis_server_stop(cron.redis);
    cron.redis = NULL;
    start_sentinels();
    run_nights(cron.recipe, cron.n_nights - n_single, sentinel_faults, COUNT(sentinel_faults));
    run_nights(AT_LEAST_LINE, n_further - n_further_single, sentinel_faults,
               COUNT(sentinel_faults));
    stop_hosts();
    printf("the job ran exactly once and silently in %d of %d nights\n",
           cron.n_done - cron.n_failed, cron.n_done);
    ck_assert_msg(cron.n_failed == 0, "RLOCK_TEST_KEEP=1 keeps the logs of the next run");
}
END_TEST

int main(int argc, char **argv)
{
    unsigned long seed = (unsigned long)time(NULL);
    for (int option; (option = getopt(argc, argv, "n:s:")) != -1;) {
        if (option == 'n') {
            cron.n_nights = (int)strtol(optarg, NULL, 10);
        } else if (option == 's') {
            seed = strtoul(optarg, NULL, 10);
        } else {
            return 64;
        }
    }
    cron.random[1] = (unsigned short)seed;
    cron.random[2] = (unsigned short)(seed >> 16);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)signal(SIGPIPE, SIG_IGN);
    printf("make cron SEED=%lu NIGHTS=%d\n", seed, cron.n_nights);
    double timeout_s = (2 * cron.n_nights + 1) * (double)SILENCE_MS / 1000;
    return rig_run(test_job_runs_once_each_night, timeout_s);
}
