/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the metrics for Prometheus: over a Unix socket, over TCP, and by rlock. A slow reader
 * blocks nobody. The metrics of jobs come from Redis, so a scrape is suspended for a while.
 */

#include "tests/lib/fake/fault_page.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/port.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

Suite *test_metrics_suite(void);

enum {
    METRICS_SLOW_ONES = 20, /* more than are served at a time */
    METRICS_ANSWER_CAP = 64 * 1024,
};

static char metrics_path[SCRATCH_PATH_CAP];

static void metrics_open_with(void (*open)(const char *extra), const char *options)
{
    char extra[SCRATCH_PATH_CAP + 128];
    snprintf(extra, sizeof(extra), "%s[metrics]\nlisten = unix://%s\n", options,
             scratch_path(metrics_path, "metrics.sock"));
    scene_open_still(open, extra);
}

static void metrics_open(void)
{
    metrics_open_with(scene_open, "[listen]\nmode = 0640\n");
}

static void metrics_open_with_proxy(void)
{
    metrics_open_with(scene_open_with_proxy, REDIS_PATIENT);
}

static int metrics_connect(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    memcpy(address.sun_path, metrics_path, strlen(metrics_path) + 1);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

/* Reads until the other side closes; valid until the next call. */
static const char *metrics_read(int fd)
{
    static char answer[METRICS_ANSWER_CAP];
    size_t len = 0;
    for (;;) {
        struct pollfd readable = {.fd = fd, .events = POLLIN};
        ck_assert_int_eq(poll(&readable, 1, AWAIT_MS_MAX), 1);
        ssize_t n_read = read(fd, answer + len, sizeof(answer) - 1 - len);
        if (n_read <= 0) {
            break;
        }
        len += (size_t)n_read;
    }
    answer[len] = '\0';
    close(fd);
    return answer;
}

static void metrics_send(int fd, const char *request)
{
    char text[256];
    int len = snprintf(text, sizeof(text), "%s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
                       request);
    ck_assert_int_eq(write(fd, text, (size_t)len), len);
}

static const char *metrics_ask(int fd, const char *request)
{
    metrics_send(fd, request);
    return metrics_read(fd);
}

static const char *metrics_get(void)
{
    const char *answer = metrics_ask(metrics_connect(), "GET /metrics");
    ck_assert_msg(strncmp(answer, "HTTP/1.1 200 ", 13) == 0, "%s", answer);
    return answer;
}

static void metrics_expect(const char *answer, const char *line)
{
    ck_assert_msg(strstr(answer, line) != NULL, "no %s in %.2000s", line, answer);
}

/* Causes each metric of jobs. The job is forgotten first, and then runs. */
static void metrics_add_job(const char *key)
{
    ck_assert_int_eq(rlock_status("jobs", "--forget", key, NULL), 1);
    scene_pass_ms(1000);
    ck_assert_int_eq(rlock_status("run", "--overdue", "1h", key, "true", NULL), 0);
    ck_assert_int_eq(rlock_status("jobs", key, NULL), 0); /* this waits for the record */
}

/* The socket for metrics has the same permissions as the one for clients. */
START_TEST(test_mode)
{
    struct stat st;
    ck_assert_int_eq(stat(metrics_path, &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0640);
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &st), 0);
    ck_assert_int_eq(st.st_mode & 0777, 0640);
}
END_TEST

START_TEST(test_what_is_told)
{
    struct client *client = scene_client(), *other = scene_client();
    client_lock(client, "a");
    client_call(client, "unlock", "{'key':'a'}");
    client_lock(client, "b");
    client_expect_error(other, client_ask(other, "try_lock", "{'key':'b'}"), 1, "held");
    probe_do(scene.probe, "DEL b");
    client_ask(client, "refresh", "{'key':'b'}");
    client_expect_notice(client, "lost");
    const char *answer = metrics_get();
    metrics_expect(answer, "Content-Type: text/plain; version=0.0.4");
    metrics_expect(answer, "\n# TYPE rlockd_grants_total counter\nrlockd_grants_total 2\n");
    metrics_expect(answer, "\n# TYPE rlockd_leases_held gauge\nrlockd_leases_held 0\n");
    metrics_expect(answer, "\nrlockd_lost_total{reason=\"deleted\"} 1\n");
    metrics_expect(answer, "\nrlockd_request_errors_total{reason=\"held\"} 1\n");
    metrics_expect(answer, "\nrlockd_wait_seconds_bucket{le=\"+Inf\"} 2\n");
    metrics_expect(answer, "\nrlockd_wait_seconds_count 2\n");
    metrics_expect(answer, "\nrlockd_user_connections{uid=\"other\"} 0\n");
}
END_TEST

START_TEST(test_requests_that_are_none)
{
    metrics_expect(metrics_ask(metrics_connect(), "GET /"), "HTTP/1.1 404 ");
    metrics_expect(metrics_ask(metrics_connect(), "POST /metrics"), "HTTP/1.1 405 ");
    const char *head = metrics_ask(metrics_connect(), "HEAD /metrics");
    metrics_expect(head, "HTTP/1.1 200 ");
    ck_assert_ptr_null(strstr(head, "rlockd_"));
    /* Some versions of libmicrohttpd close the connection without a message. */
    const char *answer = metrics_ask(metrics_connect(), "\x01\x02");
    ck_assert(answer[0] == '\0' || strncmp(answer, "HTTP/1.1 4", 10) == 0);
    metrics_expect(metrics_get(), "\nrlockd_leases_held 0\n");
}
END_TEST

/* Clients connect and send nothing, or ask and never read: locks are served, and so are later
 * readers. */
START_TEST(test_slow_ones)
{
    int fds[METRICS_SLOW_ONES];
    struct client *client = scene_client();
    client_query(client, "ping");
    ino_t sockets[SCENE_SOCKETS_MAX];
    int n_sockets = scene_list_sockets(sockets);
    for (int i = 0; i < METRICS_SLOW_ONES; i++) {
        fds[i] = metrics_connect();
        if (i % 2 == 0) {
            (void)!send(fds[i], "GET /metrics HTTP/1.1\r\n", 23, MSG_NOSIGNAL);
        }
    }
    client_lock(client, "a");
    ck_assert_int_le(scene_list_sockets(sockets), n_sockets + 8);
    idle_await();
    for (int i = 0; i < METRICS_SLOW_ONES; i++) {
        close(fds[i]);
    }
    AWAIT(scene_list_sockets(sockets) == n_sockets);
    metrics_expect(metrics_get(), "\nrlockd_leases_held 1\n");
}
END_TEST

/* rlock prints the same metrics, in the same order. */
START_TEST(test_rlock)
{
    metrics_add_job("backup");
    char *said = rlock_says(0, "stats", "--prometheus", NULL);
    const char *answer = metrics_get();
    ck_assert_str_eq(strstr(said, "# HELP rlockd_job_"), strstr(answer, "# HELP rlockd_job_"));
    int n = 0;
    for (const char *at = said; (at = strstr(at, "# HELP ")) != NULL; n++) {
        char *end = strchr(at, '\n');
        *end = '\0';
        answer = strstr(answer, at);
        ck_assert_msg(answer != NULL, "rlock alone says %s", at);
        at = end + 1;
    }
    ck_assert_int_gt(n, 40);
    ck_assert_ptr_null(strstr(answer + 1, "# HELP "));
    free(said);
}
END_TEST

/* The metrics are those that the manual page and the alerts are checked against. */
START_TEST(test_names)
{
    const char *const argv[] = {"tests/lint/metrics.sh", "--list", NULL};
    struct command *list = command_start(argv);
    char help[512], *row;
    metrics_add_job("backup");
    const char *answer = metrics_get();
    int n = 0;
    while ((row = command_line(list)) != NULL) {
        snprintf(help, sizeof(help), "# HELP %s\n", row);
        metrics_expect(answer, help);
        n++;
    }
    ck_assert_int_eq(command_wait(list), 0);
    for (const char *at = answer; (at = strstr(at, "# HELP ")) != NULL; at++) {
        n--;
    }
    ck_assert_int_eq(n, 0);
}
END_TEST

/* Over the daemon's socket, users see only themselves, and an administrator sees all. */
START_TEST(test_other_users)
{
    skip_unless_root();
    other_user_let_in(scene.rlockd->socket_path);
    struct client *root = scene_client(), *other = scene_client_as(OTHER_USER);
    client_lock(root, "a");
    int id = client_ask(other, "stats", "{'prometheus':true}");
    const char *text = json_string_value(client_expect_result(other, id));
    metrics_expect(text, "\nrlockd_user_locks{uid=\"65534\"} 0\n");
    ck_assert_ptr_null(strstr(text, "uid=\"0\""));
    ck_assert_ptr_null(strstr(text, "uid=\"other\""));
    id = client_ask(root, "stats", "{'prometheus':true}");
    text = json_string_value(client_expect_result(root, id));
    metrics_expect(text, "\nrlockd_user_locks{uid=\"65534\"} 0\n");
    metrics_expect(text, "\nrlockd_user_locks{uid=\"0\"} 1\n");
}
END_TEST

/* --- jobs ------------------------------------------------------------------------------------- */

/* The value of rlockd_job_NAME for the job "backup", in milliseconds. */
static int64_t metrics_job_ms(const char *name)
{
    char line[128];
    snprintf(line, sizeof(line), "\nrlockd_job_%s{key=\"backup\"} ", name);
    (void)rlock_status("jobs", NULL); /* this waits for the record */
    const char *answer = metrics_get();
    metrics_expect(answer, line);
    return (int64_t)(strtod(strstr(answer, line) + strlen(line), NULL) * 1000 + 0.5);
}

static int64_t metrics_redis_now_ms(void)
{
    return probe_do(scene.probe, "EVAL %s 0",
                    "local t = redis.call('TIME') return t[1] * 1000 + math.floor(t[2] / 1000)");
}

START_TEST(test_values_of_a_job)
{
    int64_t start_ms = metrics_redis_now_ms();
    struct command *run =
        rlock_start("run", "--overdue", "26h", "backup", "sh", "-c", "echo up; cat; exit 3", NULL);
    command_expect(run, "up\n");
    ck_assert_int_eq(metrics_job_ms("first_request_timestamp_seconds"), start_ms);
    ck_assert_int_eq(metrics_job_ms("overdue_after_seconds"), 26 * INT64_C(3600000));
    ck_assert_int_ne(metrics_job_ms("running"), 0);
    ck_assert_int_eq(metrics_job_ms("failure_timestamp_seconds"), 0);

    scene_pass_ms(250);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 3);
    ck_assert_int_eq(metrics_job_ms("running"), 0);
    ck_assert_int_eq(metrics_job_ms("failure_timestamp_seconds"), start_ms + 250);
    ck_assert_int_eq(metrics_job_ms("last_success_timestamp_seconds"), 0);

    scene_pass_ms(250);
    ck_assert_int_eq(rlock_status("run", "--overdue", "90s", "backup", "true", NULL), 0);
    ck_assert_int_eq(metrics_job_ms("failure_timestamp_seconds"), 0);
    ck_assert_int_eq(metrics_job_ms("last_success_timestamp_seconds"), start_ms + 500);
    ck_assert_int_eq(metrics_job_ms("overdue_after_seconds"), 90000);
}
END_TEST

START_TEST(test_forgotten_job)
{
    ck_assert_int_eq(rlock_status("run", "--overdue", "1h", "backup", "true", NULL), 0);
    scene_pass_ms(100);
    int64_t forgotten_at_ms = metrics_redis_now_ms();
    ck_assert_int_eq(rlock_status("jobs", "--forget", "backup", NULL), 0);
    ck_assert_int_eq(metrics_job_ms("forgotten_timestamp_seconds"), forgotten_at_ms);
    ck_assert_ptr_null(strstr(metrics_get(), "rlockd_job_overdue"));
    scene_pass_ms(7 * INT64_C(24) * 3600000 - 1);
    ck_assert_int_eq(metrics_job_ms("forgotten_timestamp_seconds"), forgotten_at_ms);
    scene_pass_ms(1);
    ck_assert_ptr_null(strstr(metrics_get(), "backup"));
}
END_TEST

/* Such a job has a learned limit, so it can have an alert, which --forget must end. */
START_TEST(test_job_without_overdue_is_monitored)
{
    ck_assert_int_eq(rlock_status("run", "--once-per", "1d", "backup", "true", NULL), 0);
    ck_assert_int_eq(rlock_status("jobs", "backup", NULL), 0); /* this waits for the record */
    ck_assert_int_eq(metrics_job_ms("overdue_after_seconds"), 32 * INT64_C(24) * 3600000);
    scene_pass_ms(100);
    int64_t forgotten_at_ms = metrics_redis_now_ms();
    ck_assert_int_eq(rlock_status("jobs", "--forget", "backup", NULL), 0);
    ck_assert_int_eq(metrics_job_ms("forgotten_timestamp_seconds"), forgotten_at_ms);
}
END_TEST

START_TEST(test_odd_keys)
{
    metrics_add_job("a \"quoted\" key}");
    metrics_add_job("C:\\new\\");
    metrics_add_job("größe/夜");
    const char *answer = metrics_get();
    metrics_expect(answer, "\nrlockd_job_running{key=\"a \\\"quoted\\\" key}\"} 0\n");
    metrics_expect(answer, "\nrlockd_job_running{key=\"C:\\\\new\\\\\"} 0\n");
    metrics_expect(answer, "\nrlockd_job_running{key=\"größe/夜\"} 0\n");
    skip_unless_program("promtool");
    struct command *check = command_start((const char *[]){"promtool", "check", "metrics", NULL});
    command_type(check, strstr(answer, "# HELP "));
    command_close_input(check);
    command_expect_end(check);
    ck_assert_msg(check->said_len == 0, "%s", check->said);
    ck_assert_int_eq(command_wait(check), 0);
}
END_TEST

/* These need several replies of Redis. */
START_TEST(test_many_jobs)
{
    enum { N_JOBS = 900 }; /* the limit for one user */
    struct client *client = scene_client();
    int n = 0;
    for (int i = 0; i < N_JOBS; i++) {
        client_call(client, "job", "{'key':'reports/customer-%d','overdue_ms':1000}", i);
    }
    char *said = rlock_says(0, "stats", "--prometheus", NULL);
    for (const char *at = said; (at = strstr(at, "\nrlockd_job_running{")) != NULL; at++) {
        n++;
    }
    ck_assert_int_eq(n, N_JOBS);
    free(said);
}
END_TEST

static void metrics_expect_results(int n_succeeded, int n_failed, int n_terminated)
{
    char lines[3][64];
    /* rlock does not wait for the reply if it has terminated its job. */
    AWAIT(scene_stat("jobs_succeeded") + scene_stat("jobs_failed") >= n_succeeded + n_failed);
    const char *answer = metrics_get();
    snprintf(lines[0], sizeof(lines[0]), "\nrlockd_jobs_succeeded_total %d\n", n_succeeded);
    snprintf(lines[1], sizeof(lines[1]), "\nrlockd_jobs_failed_total %d\n", n_failed);
    snprintf(lines[2], sizeof(lines[2]), "\nrlockd_jobs_terminated_total %d\n", n_terminated);
    for (int i = 0; i < 3; i++) {
        metrics_expect(answer, lines[i]);
    }
}

/* A job counts once, however many keys it has. A run that gets no lock is no job. */
START_TEST(test_results_are_counted)
{
    ck_assert_int_eq(rlock_status("run", "a", "true", NULL), 0);
    metrics_expect_results(1, 0, 0);
    ck_assert_int_eq(rlock_status("run", "-K", "b", "a", "true", NULL), 0);
    metrics_expect_results(2, 0, 0);
    ck_assert_int_eq(rlock_status("run", "a", "false", NULL), 1);
    metrics_expect_results(2, 1, 0);
    ck_assert_int_eq(rlock_status("run", "-K", "b", "a", "false", NULL), 1);
    metrics_expect_results(2, 2, 0);
    client_lock(scene_client(), "a");
    ck_assert_int_eq(rlock_status("run", "-n", "-E", "0", "a", "true", NULL), 0);
    metrics_expect_results(2, 2, 0);
}
END_TEST

static const struct {
    const char *option, *script;
} metrics_hanging_jobs[] = {
    {"-o", "echo up; exec sleep 600"},
    {"-Kb", "echo up; exec sleep 600"},
    {"-o", "trap 'exit 0' TERM; echo up; while :; do sleep 0.01; done"},
};

START_TEST(test_terminated_job_is_counted)
{
    struct command *run = rlock_start("run", "--max-hold", "5s", metrics_hanging_jobs[_i].option,
                                      "a", "sh", "-c", metrics_hanging_jobs[_i].script, NULL);
    command_expect(run, "up\n");
    scene_pass_ms(5000);
    ck_assert_int_eq(command_wait(run), 75);
    AWAIT(scene_stat("leases_held") == 0);
    metrics_expect_results(0, 1, 1);
}
END_TEST

/* --- while Redis does not answer -------------------------------------------------------------- */

/* Returns the connection of a scrape that waits for Redis. */
static int metrics_begin_suspended_scrape(void)
{
    metrics_add_job("backup");
    idle_await();
    proxy_hold_requests(scene.proxy, true);
    int fd = metrics_connect();
    metrics_send(fd, "GET /metrics");
    AWAIT(proxy_holds_request(scene.proxy, "rlockd:jobs"));
    return fd;
}

static void metrics_expect_no_jobs(const char *answer)
{
    metrics_expect(answer, "HTTP/1.1 200 ");
    metrics_expect(answer, "\nrlockd_jobs_succeeded_total 1\n");
    ck_assert_ptr_null(strstr(answer, "rlockd_job_"));
}

static void metrics_await_jobs(void)
{
    scene_follow_waits();
    AWAIT(strstr(metrics_get(), "\nrlockd_job_running{key=\"backup\"} 0\n") != NULL);
}

START_TEST(test_redis_is_down)
{
    int fd = metrics_begin_suspended_scrape();
    proxy_refuse(scene.proxy, true);
    metrics_expect_no_jobs(metrics_read(fd));
    AWAIT(scene_stat("redis_up") == 0);
    const char *answer = metrics_get();
    metrics_expect_no_jobs(answer);
    metrics_expect(answer, "\nrlockd_redis_up 0\n");
    char *said = rlock_says(0, "stats", "--prometheus", NULL);
    metrics_expect(said, "\nrlockd_redis_up 0\n");
    ck_assert_ptr_null(strstr(said, "rlockd_job_"));
    free(said);
    proxy_hold_requests(scene.proxy, false);
    proxy_refuse(scene.proxy, false);
    metrics_await_jobs();
}
END_TEST

/* redis.timeout is longer than Prometheus waits, which would then report the daemon as down. */
START_TEST(test_redis_hangs)
{
    int fd = metrics_begin_suspended_scrape();
    scene_pass_ms(3000);
    metrics_expect_no_jobs(metrics_read(fd));
    ck_assert_int_eq(scene_stat("redis_failures"), 0);
    proxy_hold_requests(scene.proxy, false);
    metrics_await_jobs();
}
END_TEST

START_TEST(test_reader_leaves_during_a_scrape)
{
    close(metrics_begin_suspended_scrape());
    client_query(scene_client(), "ping");
    proxy_hold_requests(scene.proxy, false);
    metrics_await_jobs();
}
END_TEST

START_TEST(test_reload_during_a_scrape)
{
    int fd = metrics_begin_suspended_scrape();
    rlockd_reload(scene.rlockd);
    ck_assert_str_eq(metrics_read(fd), "");
    proxy_hold_requests(scene.proxy, false);
    metrics_await_jobs();
}
END_TEST

START_TEST(test_replacement_during_a_scrape)
{
    int fd = metrics_begin_suspended_scrape();
    client_call(scene_client(), "replace", "{}");
    ck_assert_str_eq(metrics_read(fd), "");
    proxy_hold_requests(scene.proxy, false);
    metrics_await_jobs();
}
END_TEST

START_TEST(test_stop_during_a_scrape)
{
    int fd = metrics_begin_suspended_scrape();
    scene_close_clients();
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    ck_assert_str_eq(metrics_read(fd), "");
}
END_TEST

/* --- where ------------------------------------------------------------------------------------ */

static void metrics_move(const char *listen)
{
    char extra[SCRATCH_PATH_CAP + 64];
    const char *redis = redis_server_socket(scene.redis);
    snprintf(extra, sizeof(extra), "[metrics]\nlisten = %s\n", listen);
    rlockd_configure(scene.rlockd, redis, extra);
    rlockd_reload(scene.rlockd);
}

/* Binds a port of the loopback address that stays reserved when the socket is closed. */
static int metrics_bind(struct sockaddr_in *address)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    *address =
        (struct sockaddr_in){.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    address->sin_port = htons((uint16_t)port_reserve());
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)address, sizeof(*address)), 0);
    return fd;
}

/* If the address is taken, locks still work; when it is free, a reload is enough. */
START_TEST(test_reload)
{
    struct sockaddr_in address;
    struct client *client = scene_client();
    char listen_at[64];
    struct stat st;
    int taken = metrics_bind(&address);
    client_lock(client, "a");
    ck_assert_int_eq(listen(taken, 1), 0);
    snprintf(listen_at, sizeof(listen_at), "127.0.0.1:%d", ntohs(address.sin_port));
    metrics_move(listen_at);
    ck_assert(rlockd_log_has(scene.rlockd, "Address already in use; metrics are not served"));
    ck_assert_int_lt(stat(metrics_path, &st), 0);
    close(taken);
    metrics_move(listen_at);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    metrics_expect(metrics_ask(fd, "GET /metrics"), "\nrlockd_leases_held 1\n");
    metrics_move("");
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_lt(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    close(fd);
    client_call(client, "unlock", "{'key':'a'}");
}
END_TEST

/* Returns a connection to the port on the loopback address of this family, or -1. */
static int metrics_connect_loopback(int family, int port)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_in6 v6 = {
        .sin6_family = AF_INET6, .sin6_port = v4.sin_port, .sin6_addr = in6addr_loopback};
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int r = family == AF_INET ? connect(fd, (struct sockaddr *)&v4, sizeof(v4))
                              : connect(fd, (struct sockaddr *)&v6, sizeof(v6));
    if (r < 0 && fd >= 0) {
        close(fd);
    }
    return r < 0 ? -1 : fd;
}

static bool metrics_has_ipv6(void)
{
    struct sockaddr_in6 address = {.sin6_family = AF_INET6, .sin6_addr = in6addr_loopback};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return false;
    }
    bool is_bound = bind(fd, (struct sockaddr *)&address, sizeof(address)) == 0;
    close(fd);
    return is_bound;
}

/* Moves the server to `host` and a free port, and reads the metrics over IPv4. Returns the port. */
static int metrics_expect_served_at(const char *host)
{
    char listen_at[64];
    int port = port_reserve();
    snprintf(listen_at, sizeof(listen_at), "%s:%d", host, port);
    metrics_move(listen_at);
    int fd = metrics_connect_loopback(AF_INET, port);
    ck_assert_msg(fd >= 0, "nothing listens on %s", listen_at);
    metrics_expect(metrics_ask(fd, "GET /metrics"), "\nrlockd_leases_held 0\n");
    return port;
}

START_TEST(test_localhost)
{
    (void)metrics_expect_served_at("localhost");
    ck_assert(!rlockd_log_has(scene.rlockd, "other hosts can reach"));
}
END_TEST

START_TEST(test_all_addresses)
{
    int port = metrics_expect_served_at("");
    ck_assert(rlockd_log_has(scene.rlockd, "other hosts can reach"));
    if (metrics_has_ipv6()) {
        int fd = metrics_connect_loopback(AF_INET6, port);
        ck_assert_int_ge(fd, 0);
        metrics_expect(metrics_ask(fd, "GET /metrics"), "\nrlockd_leases_held 0\n");
    }
}
END_TEST

/* The first socket that the reload binds is the one for IPv6. */
START_TEST(test_all_addresses_without_ipv6)
{
    scene.redis = redis_server_start(NULL);
    struct fault_page *page = preload_begin("fault", FAULT_PAGE_VARIABLE, sizeof(*page));
    page->kind = FAULT_CALL;
    strcpy(page->only, "bind");
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    preload_end(FAULT_PAGE_VARIABLE);
    page->at = page->n + 1;
    int port = metrics_expect_served_at("");
    ck_assert_int_lt(metrics_connect_loopback(AF_INET6, port), 0);
}
END_TEST

Suite *test_metrics_suite(void)
{
    Suite *suite = suite_create("system: metrics");
    TCase *tcase = scene_case(suite, "metrics", metrics_open);
    tcase_add_test(tcase, test_mode);
    tcase_add_test(tcase, test_what_is_told);
    tcase_add_test(tcase, test_requests_that_are_none);
    tcase_add_test(tcase, test_slow_ones);
    tcase_add_test(tcase, test_rlock);
    tcase_add_test(tcase, test_names);
    tcase_add_test(tcase, test_other_users);
    tcase_add_test(tcase, test_values_of_a_job);
    tcase_add_test(tcase, test_forgotten_job);
    tcase_add_test(tcase, test_job_without_overdue_is_monitored);
    tcase_add_test(tcase, test_odd_keys);
    tcase_add_test(tcase, test_many_jobs);
    tcase_add_test(tcase, test_results_are_counted);
    tcase_add_loop_test(tcase, test_terminated_job_is_counted, 0,
                        sizeof(metrics_hanging_jobs) / sizeof(metrics_hanging_jobs[0]));
    tcase_add_test(tcase, test_reload);
    tcase_add_test(tcase, test_localhost);
    tcase_add_test(tcase, test_all_addresses);
    tcase_add_test(scene_case(suite, "no IPv6", NULL), test_all_addresses_without_ipv6);
    tcase = scene_case(suite, "suspended", metrics_open_with_proxy);
    tcase_add_test(tcase, test_redis_is_down);
    tcase_add_test(tcase, test_redis_hangs);
    tcase_add_test(tcase, test_reader_leaves_during_a_scrape);
    tcase_add_test(tcase, test_reload_during_a_scrape);
    tcase_add_test(tcase, test_replacement_during_a_scrape);
    tcase_add_test(tcase, test_stop_during_a_scrape);
    return suite;
}
