/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that `rlock run` and `rlock hold` act in time while nobody reads their output. Every test
 * runs with a full pipe, a terminal after Ctrl-S, and a full socket. The job's host reaches Redis
 * through the proxy, and a client on a second host waits for the key.
 *
 * The clock follows the test's waits, and the ttl is so long that only a jump lets a lease expire.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <fcntl.h>
#include <pty.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

Suite *test_rlock_blocked_output_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

enum { MAX_HOLD_MS = 600000 };

/* The time line of a lease that is not renewed, counted from the grant. */
enum {
    PERCENT_MS = 5 * 3600000 / 100,
    AT_RISK_MS = 60 * PERCENT_MS,
    AFTER_TERM_MS = 72 * PERCENT_MS,
    AFTER_KILL_MS = 98 * PERCENT_MS + PERCENT_MS / 2,
    INVALID_MS = 99 * PERCENT_MS,
    EXPIRED_MS = 101 * PERCENT_MS,
};

/* The command ends on SIGTERM. Its worker prints its pid, and ends only by SIGKILL. */
#define JOB "sh -c 'trap \"\" TERM; echo $$; exec sleep 600' & wait"

static struct rlockd *other_host;
static struct client *rival; /* on that host */
static int rival_id;

static void open_hosts(void)
{
    scene.clock = shifted_clock_begin();
    scene_follow_waits();
    scene_open_with_proxy("timeout = 1m\n[lease]\nttl = 5h\n");
    other_host = scene_add_host("timeout = 1m\n[lease]\nttl = 5h\n");
    rival = client_open(other_host->socket_path);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
}

static void close_hosts(void)
{
    rlockd_free(other_host);
    scene_close();
}

static void rival_asks(void)
{
    rival_id = client_ask(rival, "lock", "{'key':'k','wait_ms':null}");
}

static void rival_gets_the_key(void)
{
    (void)client_expect_result(rival, rival_id);
}

static pid_t read_pid(struct command *run)
{
    return (pid_t)atol(command_line(run));
}

static bool has_ended(pid_t pid)
{
    return kill(pid, 0) != 0;
}

/* --- blocked outputs -------------------------------------------------------------------------- */

enum output_kind { OUTPUT_PIPE, OUTPUT_TERMINAL, OUTPUT_SOCKET, N_OUTPUTS };

static struct {
    enum output_kind kind;
    int read_fd, write_fd;
} output;

static bool output_is_writable(void)
{
    return poll(&(struct pollfd){.fd = output.write_fd, .events = POLLOUT}, 1, 0) == 1;
}

static void output_fill(void)
{
    char bytes[4096];
    memset(bytes, '\n', sizeof(bytes));
    ck_assert_int_eq(fcntl(output.write_fd, F_SETFL, O_NONBLOCK), 0);
    while (write(output.write_fd, bytes, sizeof(bytes)) > 0) {
    }
    ck_assert_int_eq(errno, EAGAIN);
    ck_assert_int_eq(fcntl(output.write_fd, F_SETFL, 0), 0);
}

static void output_open_blocked(int kind)
{
    int fds[2];
    if (kind == OUTPUT_TERMINAL) {
        ck_assert_int_eq(openpty(&fds[0], &fds[1], NULL, NULL, NULL), 0);
    } else if (kind == OUTPUT_PIPE) {
        ck_assert_int_eq(pipe(fds), 0);
    } else {
        ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    }
    output.kind = (enum output_kind)kind;
    output.read_fd = fds[0];
    output.write_fd = fds[1];
    if (kind == OUTPUT_TERMINAL) {
        ck_assert_int_eq(write(output.read_fd, "\x13", 1), 1); /* Ctrl-S */
    } else {
        output_fill();
    }
    AWAIT(!output_is_writable());
}

/* Reads the output again, until no process has it open. It must contain the text. */
static void output_expect_late(const char *text)
{
    struct command reader = {.out_fd = output.read_fd, .silence_ms_max = AWAIT_MS_MAX};
    ck_assert_int_eq(fcntl(output.write_fd, F_GETFL) & O_NONBLOCK, 0);
    close(output.write_fd);
    if (output.kind == OUTPUT_TERMINAL) {
        ck_assert_int_eq(write(output.read_fd, "\x11", 1), 1); /* Ctrl-Q */
    }
    command_expect(&reader, text);
    command_expect_end(&reader);
    free(reader.said);
}

/* Starts rlock with these arguments for a shell, and with the blocked output as its stderr. */
static struct command *start(const char *arguments)
{
    char script[256];
    snprintf(script, sizeof(script), "exec \"$0\" %s", arguments);
    return command_start_with_stderr(
        (const char *[]){"sh", "-c", script, rlock_program(), JOB, NULL}, output.write_fd);
}

/* --- reasons to end a job --------------------------------------------------------------------- */

static void cut_off_redis(const struct command *holder)
{
    (void)holder;
    proxy_refuse(scene.proxy, true);
    scene_pass_ms(AT_RISK_MS);
    AWAIT(scene_stat("at_risk") == 1);
    (void)scene_stat("at_risk"); /* the daemon has written its notification by now */
}

static void kill_daemon(const struct command *holder)
{
    (void)holder;
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    scene_pass_ms(AT_RISK_MS);
}

static void force_unlock(const struct command *holder)
{
    (void)holder;
    ck_assert_int_eq(rlock_status("--socket", other_host->socket_path, "force-unlock", "k", NULL),
                     0);
}

static void pass_max_hold(const struct command *holder)
{
    (void)holder;
    scene_pass_ms(MAX_HOLD_MS);
}

static void send_term(const struct command *holder)
{
    command_signal(holder, SIGTERM);
}

static void send_kill(const struct command *holder)
{
    command_signal(holder, SIGKILL);
}

enum { KILLED = -1 };

static const struct reason {
    void (*cause)(const struct command *holder);
    const char *options;
    bool lets_lease_expire;
    int status;
    const char *message;
} reasons[] = {
    {cut_off_redis, "", true, 75, "is about to expire (-t)"},
    {kill_daemon, "", true, 75, "is about to expire (-t)"},
    {force_unlock, "-k 0.1", false, 75, "still running after 100ms (-k)"},
    {pass_max_hold, "-k 0.1 --max-hold 10m", false, 75, "--max-hold 10m has expired"},
    {send_term, "-k 0.1", false, 128 + SIGTERM, "still running after 100ms (-k)"},
    {send_kill, "-k 0.1", false, KILLED, "still running after 100ms (-k)"},
};

START_TEST(test_job_ends_before_another_host_gets_the_key)
{
    const struct reason *reason = &reasons[_i / N_OUTPUTS];
    char arguments[128];
    output_open_blocked(_i % N_OUTPUTS);
    snprintf(arguments, sizeof(arguments), "run %s k sh -c 'echo $$; '\"$1\"", reason->options);
    struct command *run = start(arguments);
    pid_t command = read_pid(run);
    pid_t worker = read_pid(run);
    rival_asks();
    reason->cause(run);
    if (reason->lets_lease_expire) {
        scene_pass_ms(AFTER_TERM_MS - AT_RISK_MS);
        AWAIT(has_ended(command));
        ck_assert(!has_ended(worker));
        scene_pass_ms(AFTER_KILL_MS - AFTER_TERM_MS);
        AWAIT(has_ended(worker));
        ck_assert(!client_has_input(rival, 0));
        scene_pass_ms(EXPIRED_MS - AFTER_KILL_MS);
    }
    rival_gets_the_key();
    ck_assert(has_ended(command) && has_ended(worker));

    /* Neither the caller nor a reader of stdout has to wait, and no message is lost. */
    command_expect_end(run);
    if (reason->status == KILLED) {
        ck_assert_int_eq(command_wait_signal(run), SIGKILL);
    } else {
        ck_assert_int_eq(command_wait(run), reason->status);
    }
    output_expect_late(reason->message);
}
END_TEST

/* --- other messages of rlock run -------------------------------------------------------------- */

START_TEST(test_job_starts_after_a_message)
{
    skip_if_instrumented(); /* after a fork beside a thread, the leak checker writes to stderr */
    output_open_blocked(_i);
    struct command *run = start("run --verbose k echo ran");
    command_expect(run, "ran\n");
    ck_assert_int_eq(command_wait(run), 0);
    rival_asks();
    rival_gets_the_key();
}
END_TEST

START_TEST(test_missing_command_releases_the_lock)
{
    output_open_blocked(_i);
    ck_assert_int_eq(command_wait(start("run k /no/such/program")), 127);
    rival_asks();
    rival_gets_the_key();
    output_expect_late("cannot run \"/no/such/program\"");
}
END_TEST

START_TEST(test_background_process_is_supervised)
{
    output_open_blocked(_i);
    struct command *run = start("run k sh -c 'sleep 600 >/dev/null 2>&1 & echo $!'");
    pid_t pid = read_pid(run);
    ck_assert_int_eq(command_wait(run), 0);
    output_expect_late("k stays locked as long as"); /* the keeper then lets go of the output */
    rival_asks();
    force_unlock(NULL);
    rival_gets_the_key();
    ck_assert(has_ended(pid));
}
END_TEST

START_TEST(test_nested_time_limit)
{
    output_open_blocked(_i);
    struct command *run = start("run k \"$0\" run --nested --max-hold 10m -k 0.1 k sh -c \"$1\"");
    pid_t worker = read_pid(run);
    pass_max_hold(run);
    AWAIT(has_ended(worker));
    output_expect_late("--max-hold 10m has expired");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* Without a lock, rlock waits for its output as any program does. */
START_TEST(test_refusal_is_not_lost)
{
    output_open_blocked(_i);
    (void)client_lock(rival, "k");
    struct command *run = start("run -n k true");
    AWAIT(scene_stat("request_errors") > 0);
    output_expect_late("cannot acquire \"k\"");
    ck_assert_int_eq(command_wait(run), 1);
}
END_TEST

START_TEST(test_signal_ends_the_wait)
{
    output_open_blocked(_i);
    (void)client_lock(rival, "k");
    struct command *run = start("run -w forever k true");
    AWAIT(scene_stat("claims_waiting") == 1);
    send_term(run);
    ck_assert_int_eq(command_wait(run), 128 + SIGTERM);
}
END_TEST

/* --- rlock hold, whose stdout is blocked, too ------------------------------------------------- */

static struct command *start_hold(int kind, const char *options)
{
    char arguments[SCRATCH_PATH_CAP + 64], path[SCRATCH_PATH_CAP];
    output_open_blocked(kind);
    snprintf(arguments, sizeof(arguments), "hold %s --pidfile %s k >&2", options,
             scratch_path(path, "pid"));
    struct command *hold = start(arguments);
    AWAIT(access(path, F_OK) == 0);
    rival_asks();
    return hold;
}

START_TEST(test_hold_ends_before_its_lease)
{
    struct command *hold = start_hold(_i % N_OUTPUTS, "");
    (_i < N_OUTPUTS ? cut_off_redis : kill_daemon)(hold);
    scene_pass_ms(INVALID_MS - AT_RISK_MS);
    ck_assert_int_eq(command_wait(hold), 75);
    ck_assert(!client_has_input(rival, 0));
}
END_TEST

START_TEST(test_hold_releases_at_once)
{
    bool is_forced = _i < N_OUTPUTS;
    struct command *hold = start_hold(_i % N_OUTPUTS, "--verbose");
    (is_forced ? force_unlock : send_term)(hold);
    rival_gets_the_key();
    ck_assert_int_eq(command_wait(hold), is_forced ? 75 : 0);
}
END_TEST

START_TEST(test_hold_prints_its_grant_late)
{
    struct command *hold = start_hold(_i, "--stdin");
    command_close_input(hold);
    rival_gets_the_key();
    output_expect_late("k ");
    ck_assert_int_eq(command_wait(hold), 0);
}
END_TEST

START_TEST(test_hold_ends_when_its_reader_goes)
{
    struct command *hold = start_hold(_i, "");
    close(output.read_fd);
    rival_gets_the_key();
    ck_assert_int_eq(command_wait(hold), 74);
}
END_TEST

Suite *test_rlock_blocked_output_suite(void)
{
    Suite *suite = suite_create("rlock_blocked_output");
    TCase *tcase = tcase_create("blocked_output");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_job_ends_before_another_host_gets_the_key, 0,
                        COUNT(reasons) * N_OUTPUTS);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("messages");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_job_starts_after_a_message, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_missing_command_releases_the_lock, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_background_process_is_supervised, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_nested_time_limit, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_refusal_is_not_lost, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_signal_ends_the_wait, 0, N_OUTPUTS);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("hold");
    tcase_add_checked_fixture(tcase, open_hosts, close_hosts);
    tcase_add_loop_test(tcase, test_hold_ends_before_its_lease, 0, 2 * N_OUTPUTS);
    tcase_add_loop_test(tcase, test_hold_releases_at_once, 0, 2 * N_OUTPUTS);
    tcase_add_loop_test(tcase, test_hold_prints_its_grant_late, 0, N_OUTPUTS);
    tcase_add_loop_test(tcase, test_hold_ends_when_its_reader_goes, 0, N_OUTPUTS);
    suite_add_tcase(suite, tcase);
    return suite;
}
