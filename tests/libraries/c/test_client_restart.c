/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests librlock against the real daemon in programs that call it rarely: the daemon restarts while
 * the program works, or the program forks.
 */

#include "proto/rlock.h"
#include "tests/lib/fake/own_clock.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/news.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_client_restart_suite(void);

enum { LONG_MS = AWAIT_MS_MAX, HOUR_MS = 3600000, REST_MS = 24 * HOUR_MS };

static struct rlock_client *client;
static struct rlock *lock;

static void hold_with(struct rlock_options options)
{
    options.wait_ms = LONG_MS;
    options.ttl_ms = options.ttl_ms != 0 ? options.ttl_ms : HOUR_MS;
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, LONG_MS, &client), 0);
    ck_assert_int_eq(rlock_lock(client, "k", &options, LONG_MS, &lock), 0);
}

static void hold(void)
{
    hold_with((struct rlock_options){0});
}

static void stop_daemon(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
}

/* Holds the daemon's socket open, as systemd does. */
static void listen_for_daemon(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", scene.rlockd->socket_path);
    (void)unlink(address.sun_path);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(fd, SOMAXCONN), 0);
    scene.rlockd->passed_fd = fd;
}

static void start_daemon(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* The new daemon must end the lock, and Redis must have the cooldown if there is one. */
static void expect_released(int64_t rest_ms)
{
    struct client *observer = scene_client();
    own_clock_reset();
    AWAIT(client_stat(observer, "unlocks") + client_stat(observer, "abandoned") == 1);
    if (rest_ms > 0) {
        AWAIT(probe_ttl_ms(scene.probe, "k") > rest_ms - HOUR_MS);
    } else {
        AWAIT(!probe_has(scene.probe, "k"));
    }
}

/* --- each way to end a lock, after which the program never calls again ------------------------ */

static void end_by_free(void)
{
    rlock_free(lock);
}

static void end_by_close(void)
{
    rlock_close(client);
    client = NULL;
}

static void end_by_free_and_close(void)
{
    end_by_free();
    end_by_close();
}

static void end_by_hasty_unlock(void)
{
    (void)rlock_unlock(lock, 0);
    end_by_free();
}

static void end_by_started_unlock_and_close(void)
{
    (void)!rlock_unlock_start(lock);
    end_by_close();
}

static void end_by_patient_unlock(void)
{
    (void)rlock_unlock(lock, RLOCK_FOREVER);
}

static const struct ending {
    void (*end)(void);
    int64_t rest_ms;
} endings[] = {
    {end_by_close, 0},
    {end_by_free_and_close, REST_MS},
    {end_by_started_unlock_and_close, REST_MS},
    {end_by_free, 0},
    {end_by_free, REST_MS},
    {end_by_hasty_unlock, REST_MS},
    {end_by_patient_unlock, 0},
};
enum { N_CLOSINGS = 3, N_ENDINGS = sizeof(endings) / sizeof(endings[0]) };

static struct program {
    pid_t pid;
    int fd;
} program;

static void exchange_byte(int fd)
{
    char byte = 0;
    ck_assert_int_eq(write(fd, &byte, 1), 1);
    ck_assert_int_eq(read(fd, &byte, 1), 1);
}

/* Starts a process that holds the lock until end_in_program(), and then lives on. */
static void start_program(const struct ending *ending)
{
    int fds[2];
    char byte = 0;
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds), 0);
    program = (struct program){.pid = scratch_fork(), .fd = fds[0]};
    if (program.pid == 0) {
        (void)signal(SIGTERM, SIG_DFL); /* Check has handlers */
        (void)signal(SIGINT, SIG_DFL);
        hold();
        rlock_rest(lock, ending->rest_ms);
        exchange_byte(fds[1]);
        ck_assert_int_eq(write(fds[1], &byte, 1), 1);
        ending->end();
        for (;;) {
            (void)pause();
        }
    }
    ck_assert_int_eq(close(fds[1]), 0);
    ck_assert_int_eq(read(program.fd, &byte, 1), 1);
}

/* Returns when the library waits for the daemon, or its call has returned. */
static void end_in_program(void)
{
    exchange_byte(program.fd);
    idle_await();
}

static void expect_program_has_released(const struct ending *ending)
{
    expect_released(ending->rest_ms);
    ck_assert_int_eq(waitpid(program.pid, NULL, WNOHANG), 0);
    idle_kill(program.pid, SIGKILL);
    ck_assert_int_eq(waitpid(program.pid, NULL, 0), program.pid);
}

START_TEST(test_ending_after_a_restart)
{
    start_program(&endings[_i]);
    stop_daemon(SIGTERM);
    start_daemon();
    end_in_program();
    expect_program_has_released(&endings[_i]);
}
END_TEST

START_TEST(test_ending_while_the_socket_waits_for_the_daemon)
{
    start_program(&endings[_i]);
    stop_daemon(SIGKILL);
    listen_for_daemon();
    end_in_program();
    start_daemon();
    expect_program_has_released(&endings[_i]);
}
END_TEST

START_TEST(test_ending_while_nobody_listens)
{
    start_program(&endings[_i]);
    stop_daemon(SIGKILL);
    end_in_program();
    listen_for_daemon();
    start_daemon();
    expect_program_has_released(&endings[_i]);
}
END_TEST

START_TEST(test_closing_when_the_daemon_dies_before_it_reads)
{
    start_program(&endings[_i]);
    rlockd_signal(scene.rlockd, SIGSTOP);
    end_in_program();
    listen_for_daemon();
    stop_daemon(SIGKILL);
    start_daemon();
    expect_program_has_released(&endings[_i]);
}
END_TEST

/* --- a long outage ---------------------------------------------------------------------------- */

/* Lets the clock of this process run far ahead of the validity that the daemon has reported, as
 * after long work, and then much faster than the machine's clock. */
static void hurry_clock(void)
{
    own_clock_stop(REST_MS);
    own_clock_step(100);
}

static const struct ending *hurried_ending;

static void end_in_a_hurry(void)
{
    hurry_clock();
    hurried_ending->end();
}

/* Plays daemons that die before they have read anything, for more than ten seconds of the program's
 * clock. */
static void drop_connections(void)
{
    listen_for_daemon();
    for (int i = 0; i < 16; i++) {
        struct pollfd called = {.fd = scene.rlockd->passed_fd, .events = POLLIN};
        ck_assert_msg(poll(&called, 1, LONG_MS) == 1, "the program has given up after %d tries", i);
        ck_assert_int_eq(close(accept(called.fd, NULL, NULL)), 0);
    }
}

START_TEST(test_ending_in_a_long_outage)
{
    struct ending ending = {end_in_a_hurry, endings[_i].rest_ms};
    hurried_ending = &endings[_i];
    start_program(&ending);
    stop_daemon(SIGKILL);
    end_in_program();
    drop_connections();
    start_daemon();
    expect_program_has_released(&ending);
}
END_TEST

/* Asks for the lock again, and withdraws that request when the daemon has granted it and died. */
static void end_by_withdrawal(void)
{
    struct rlock_options options = {.ttl_ms = HOUR_MS, .wait_ms = RLOCK_FOREVER};
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    ck_assert_int_eq(rlock_lock_start(client, "k", &options, &lock), 0);
    ck_assert_int_eq(raise(SIGSTOP), 0);
    hurry_clock();
    rlock_free(lock);
}

START_TEST(test_withdrawing_a_request_in_a_long_outage)
{
    static const struct ending ending = {end_by_withdrawal, 0};
    start_program(&ending);
    exchange_byte(program.fd);
    ck_assert_int_eq(waitpid(program.pid, NULL, WUNTRACED), program.pid);
    AWAIT(scene_stat("grants") == 2);
    stop_daemon(SIGKILL);
    idle_kill(program.pid, SIGCONT);
    drop_connections();
    start_daemon();
    expect_program_has_released(&ending);
}
END_TEST

/* The daemon dies between rlock_unlock() and rlock_free(), and has not read the unlock. */
START_TEST(test_freeing_after_an_unlock_that_was_not_read)
{
    hold();
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(rlock_unlock(lock, 1), -ETIMEDOUT);
    stop_daemon(SIGKILL);
    start_daemon();
    rlock_free(lock);
    expect_released(0);
    rlock_close(client);
}
END_TEST

static void end_by_overdue_unlock(void)
{
    ck_assert_int_eq(rlock_unlock(lock, 1), -ETIMEDOUT);
    ck_assert_int_eq(raise(SIGSTOP), 0);
    rlock_free(lock);
}

/* The daemon still hangs during rlock_free(), and is killed after that. */
START_TEST(test_freeing_while_the_daemon_hangs)
{
    static const struct ending ending = {end_by_overdue_unlock, 0};
    start_program(&ending);
    rlockd_signal(scene.rlockd, SIGSTOP);
    exchange_byte(program.fd);
    ck_assert_int_eq(waitpid(program.pid, NULL, WUNTRACED), program.pid);
    idle_kill(program.pid, SIGCONT);
    stop_daemon(SIGKILL);
    start_daemon();
    expect_program_has_released(&ending);
}
END_TEST

/* The wait is over when the lease has expired, and the next daemon then drops the lock by itself.
 * The client can go on with that daemon. */
START_TEST(test_the_wait_for_a_daemon_ends_with_the_lease)
{
    hold_with((struct rlock_options){.ttl_ms = 5000});
    stop_daemon(SIGKILL);
    end_by_hasty_unlock();
    start_daemon();
    (void)client_lock(scene_client(), "k");
    ck_assert_int_eq(rlock_lock(client, "m", NULL, LONG_MS, &lock), 0);
    rlock_close(client);
}
END_TEST

/* The next two tests would hang if the library waited for the ttl. */
START_TEST(test_an_interrupt_ends_the_wait_for_a_daemon)
{
    hold_with((struct rlock_options){.ttl_ms = REST_MS});
    if (_i < N_ENDINGS) {
        stop_daemon(SIGKILL);
    } else {
        rlockd_signal(scene.rlockd, SIGSTOP);
    }
    own_clock_stop(0);
    own_clock_step(100);
    rlock_interrupt(client);
    endings[_i % N_ENDINGS].end();
    rlock_close(client);
    if (_i >= N_ENDINGS) {
        rlockd_signal(scene.rlockd, SIGCONT);
    }
}
END_TEST

static void ignore_signal(int signo)
{
    (void)signo;
}

static void end_after_signal(int signo, bool blocks, const char *key)
{
    struct rlock_options options = {.ttl_ms = HOUR_MS, .wait_ms = LONG_MS};
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, signo);
    (void)sigprocmask(blocks ? SIG_BLOCK : SIG_UNBLOCK, &set, NULL);
    (void)signal(SIGTERM, SIG_DFL); /* Check has handlers */
    (void)signal(SIGINT, SIG_DFL);
    (void)signal(signo, blocks ? SIG_DFL : ignore_signal);
    ck_assert_int_eq(rlock_open(scene.rlockd->socket_path, LONG_MS, &client), 0);
    ck_assert_int_eq(rlock_lock(client, key, &options, LONG_MS, &lock), 0);
    ck_assert_int_eq(raise(SIGSTOP), 0);
    ck_assert_int_eq(raise(signo), 0);
    if (blocks) {
        (void)rlock_unlock(lock, 1);
        rlock_free(lock);
    }
    rlock_close(client);
    _exit(0);
}

static void end_by_patient_unlock_with_handler(void)
{
    (void)signal(SIGTERM, ignore_signal);
    hurry_clock();
    end_by_patient_unlock();
}

/* The signal comes before the release, so the library cannot see it. Another program continues to
 * wait, because SIGTERM would kill it (0), or because it has chosen its timeout (1). The programs
 * run side by side, because the limit takes real time. */
START_TEST(test_a_worker_ends_after_sigterm)
{
    static const struct ending idle[] = {{end_by_free, 0}, {end_by_patient_unlock_with_handler, 0}};
    static const char *const keys[] = {"handles", "blocks"};
    pid_t workers[2];
    start_program(&idle[_i]);
    for (int i = 0; i < 2; i++) {
        workers[i] = scratch_fork();
        if (workers[i] == 0) {
            end_after_signal(_i == 0 ? SIGTERM : SIGINT, /* blocks= */ i == 1, keys[i]);
        }
        ck_assert_int_eq(waitpid(workers[i], NULL, WUNTRACED), workers[i]);
    }
    stop_daemon(SIGKILL);
    end_in_program();
    for (int i = 0; i < 2; i++) {
        idle_kill(workers[i], SIGCONT);
    }
    for (int i = 0; i < 2; i++) {
        int status;
        AWAIT(waitpid(workers[i], &status, WNOHANG) == workers[i]);
        ck_assert_int_eq(status, 0);
    }
    start_daemon();
    AWAIT(!probe_has(scene.probe, keys[0]) && !probe_has(scene.probe, keys[1]));
    AWAIT(!probe_has(scene.probe, "k"));
    idle_kill(program.pid, SIGKILL);
    ck_assert_int_eq(waitpid(program.pid, NULL, 0), program.pid);
}
END_TEST

/* A wait for the inner lock's lease would use up that of the outer lock. */
START_TEST(test_an_inner_release_leaves_time_for_the_outer_work)
{
    struct rlock_options options = {.ttl_ms = 300000};
    struct rlock *outer = NULL;
    hold_with(options);
    ck_assert_int_eq(rlock_lock(client, "outer", &options, LONG_MS, &outer), 0);
    if (_i == 0) {
        stop_daemon(SIGKILL);
    } else {
        rlockd_signal(scene.rlockd, SIGSTOP);
    }
    own_clock_stop(0);
    own_clock_step(100);
    ck_assert_int_eq(rlock_unlock(lock, 1), -ETIMEDOUT);
    rlock_free(lock);
    ck_assert(rlock_valid(outer));
    own_clock_reset();
    if (_i == 1) {
        stop_daemon(SIGKILL);
    }
    start_daemon();
    ck_assert_int_eq(rlock_unlock(outer, LONG_MS), 0);
    (void)client_lock(scene_client(), "k");
    rlock_close(client);
}
END_TEST

START_TEST(test_a_request_that_was_never_sent_does_not_delay_the_end)
{
    struct rlock_options options = {.ttl_ms = REST_MS, .wait_ms = RLOCK_FOREVER};
    hold();
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    stop_daemon(SIGKILL);
    hurry_clock();
    ck_assert_int_eq(rlock_lock(client, "m", &options, 0, &lock), -ETIMEDOUT);
    rlock_close(client);
}
END_TEST

START_TEST(test_freeing_a_lock_whose_grant_is_unread)
{
    hold(); /* from now on, the session lasts as long as this process */
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    ck_assert_int_eq(rlock_lock_start(client, "k", NULL, &lock), 0);
    AWAIT(scene_stat("grants") == 2);
    stop_daemon(SIGKILL);
    start_daemon();
    rlock_free(lock);
    expect_released(0);
    rlock_close(client);
}
END_TEST

/* The client gives up, and the daemon returns with the lock after all. */
START_TEST(test_closing_a_client_that_has_ended)
{
    hold();
    stop_daemon(SIGKILL);
    int64_t ahead_ms = 0;
    while (rlock_dispatch(client) == 0) {
        ahead_ms += 500;
        own_clock_stop(ahead_ms);
    }
    start_daemon();
    rlock_close(client);
    expect_released(0);
}
END_TEST

/* A client without locks ends after five seconds, but this one still has an unlock to deliver. */
START_TEST(test_event_loop_delivers_an_unlock_after_a_long_outage)
{
    hold();
    struct news *news = news_of(client);
    stop_daemon(SIGKILL);
    news_expect(client, news, RLOCK_EVENT_AWAY);
    rlock_free(lock);
    own_clock_stop(LONG_MS);
    ck_assert_int_eq(rlock_dispatch(client), 0);
    start_daemon();
    own_clock_stop(2 * LONG_MS);
    news_expect(client, news, RLOCK_EVENT_BACK);
    expect_released(0);
    rlock_close(client);
    free(news);
}
END_TEST

/* --- what the program is told ----------------------------------------------------------------- */

/* The program notices the break, and then works for longer than the ttl. */
START_TEST(test_a_kept_lock_is_not_reported_as_lost)
{
    hold();
    stop_daemon(SIGKILL);
    ck_assert(rlock_valid(lock));
    start_daemon();
    own_clock_stop(2 * HOUR_MS);
    if (_i == 1) {
        ck_assert_int_eq(rlock_dispatch(client), 0);
    }
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    expect_released(0);
    rlock_close(client);
}
END_TEST

/* The program's last call before its work comes during (0) or after (1) the first restart. */
START_TEST(test_a_second_restart_gets_its_own_time)
{
    hold();
    stop_daemon(SIGKILL);
    if (_i == 0) {
        ck_assert(rlock_valid(lock));
    }
    start_daemon();
    if (_i == 1) {
        ck_assert(rlock_valid(lock));
        struct pollfd reply = {.fd = rlock_fd(client), .events = POLLIN};
        ck_assert_int_eq(poll(&reply, 1, LONG_MS), 1);
    }
    stop_daemon(SIGKILL);
    own_clock_stop(2 * HOUR_MS);
    for (int i = 0; i < 2; i++) { /* the reply to `hello`, and the end of the connection */
        ck_assert_int_eq(rlock_dispatch(client), 0);
    }
    ck_assert_int_eq(rlock_state(lock), RLOCK_HELD);
    start_daemon();
    own_clock_stop(2 * HOUR_MS + 1000);
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    expect_released(0);
    rlock_close(client);
}
END_TEST

/* The daemon forgets the lock, and the key gets another holder. The program's clock is within the
 * validity that it was told, or after it. */
START_TEST(test_an_unknown_lock_is_no_success)
{
    hold();
    stop_daemon(SIGKILL);
    start_daemon();
    (void)client_call(scene_client(), "force_unlock", "{'key':'k','now':true}");
    stop_daemon(SIGTERM);
    start_daemon();
    (void)client_lock(scene_client(), "k");
    own_clock_stop(_i * 2 * HOUR_MS);
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->key, "k");
    rlock_close(client);
}
END_TEST

START_TEST(test_the_error_names_the_key_of_an_expired_lock)
{
    hold_with((struct rlock_options){.ttl_ms = 2000, .no_auto_refresh = true});
    struct pollfd lost = {.fd = rlock_fd(client), .events = POLLIN};
    ck_assert_int_eq(poll(&lost, 1, LONG_MS), 1);
    ck_assert_int_eq(rlock_refresh(lock, 0, LONG_MS), RLOCK_E_NOT_HELD); /* from the daemon */
    ck_assert_str_eq(rlock_error(client)->key, "k");
    ck_assert_int_eq(rlock_refresh(lock, 0, LONG_MS), RLOCK_E_NOT_HELD); /* from the library */
    ck_assert_str_eq(rlock_error(client)->key, "k");
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), RLOCK_E_NOT_HELD);
    ck_assert_str_eq(rlock_error(client)->key, "k");
    rlock_close(client);
}
END_TEST

/* --- rlock run -------------------------------------------------------------------------------- */

/* The command ends while the daemon is down, and leaves a process behind. If rlock's first process
 * ended then, the next daemon would release the lock before the keeper has reconnected. */
START_TEST(test_background_process_keeps_the_lock_over_a_restart)
{
    static const char script[] = "sleep 600 >/dev/null 2>&1 & echo $$; read line";
    struct clock_page *rlock_clock = shifted_clock_begin_at(await_now_ms());
    struct command *run = rlock_start("run", "-q", "-t", "1h", "k", "sh", "-c", script, NULL);
    shifted_clock_end();
    pid_t shell = (pid_t)strtol(command_line(run), NULL, 10);
    stop_daemon(SIGKILL);
    command_type(run, "\n");
    AWAIT(kill(shell, 0) != 0);
    shifted_clock_pass_ms(rlock_clock, 1000);
    start_daemon();
    shifted_clock_pass_ms(rlock_clock, 1000);
    ck_assert_int_eq(command_wait(run), 0);

    struct client *observer = scene_client();
    const json_t *key = client_call(observer, "inspect", "{'key':'k'}");
    ck_assert_str_eq(member_text(key, "state"), "held");
    pid_t keeper = (pid_t)member_int(json_object_get(key, "holder"), "pid");
    idle_kill(keeper, SIGTERM);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- fork ------------------------------------------------------------------------------------- */

static bool is_refused_everything(struct rlock *waiting)
{
    struct rlock *other = NULL;
    int64_t id;
    rlock_interrupt(client);
    return rlock_lock(client, "m", NULL, LONG_MS, &other) == -EPERM &&
           rlock_try_start(client, "m", NULL, &other) == -EPERM &&
           rlock_call_start(client, "ping", NULL, &id) == -EPERM &&
           rlock_dispatch(client) == -EPERM && rlock_share(client) == -EPERM &&
           rlock_cancel(waiting) == -EPERM && !rlock_valid(lock) && !rlock_sure(lock) &&
           !rlock_wanted(lock) && rlock_state(lock) == RLOCK_LOST &&
           rlock_refresh(lock, 0, LONG_MS) == -EPERM && rlock_unlock(lock, LONG_MS) == -EPERM;
}

START_TEST(test_a_child_leaves_the_session_alone)
{
    struct client *observer = scene_client();
    struct rlock *waiting = NULL;
    int status;
    (void)client_lock(observer, "busy");
    hold();
    ck_assert_int_eq(rlock_lock_start(client, "busy", NULL, &waiting), 0);
    ck_assert_int_eq(rlock_refresh(lock, 0, LONG_MS), 0);
    int64_t n_requests = client_stat(observer, "requests");
    pid_t pid = scratch_fork();
    if (pid == 0) {
        bool is_refused = is_refused_everything(waiting);
        rlock_free(waiting);
        rlock_free(lock);
        rlock_close(client);
        _exit(is_refused ? 0 : 1);
    }
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    ck_assert_int_eq(status, 0);
    ck_assert_int_eq(rlock_unlock(lock, LONG_MS), 0);
    ck_assert_int_eq(client_stat(observer, "requests"), n_requests + 2); /* unlock and stats */
    rlock_close(client);
}
END_TEST

Suite *test_client_restart_suite(void)
{
    Suite *suite = suite_create("client_restart");
    TCase *tcase = scene_case(suite, "restart", scene_open_default);
    tcase_add_loop_test(tcase, test_ending_after_a_restart, 0, N_ENDINGS);
    tcase_add_loop_test(tcase, test_ending_while_the_socket_waits_for_the_daemon, 0, N_ENDINGS);
    tcase_add_loop_test(tcase, test_ending_while_nobody_listens, 0, N_ENDINGS);
    tcase_add_loop_test(tcase, test_closing_when_the_daemon_dies_before_it_reads, 0, N_CLOSINGS);
    tcase = scene_case(suite, "long outages", scene_open_default);
    tcase_add_loop_test(tcase, test_ending_in_a_long_outage, 0, N_ENDINGS);
    tcase_add_test(tcase, test_withdrawing_a_request_in_a_long_outage);
    tcase_add_test(tcase, test_freeing_after_an_unlock_that_was_not_read);
    tcase_add_test(tcase, test_freeing_while_the_daemon_hangs);
    tcase_add_test(tcase, test_the_wait_for_a_daemon_ends_with_the_lease);
    tcase_add_loop_test(tcase, test_an_interrupt_ends_the_wait_for_a_daemon, 0, 2 * N_ENDINGS);
    tcase_add_loop_test(tcase, test_an_inner_release_leaves_time_for_the_outer_work, 0, 2);
    tcase_add_test(tcase, test_a_request_that_was_never_sent_does_not_delay_the_end);
    tcase_add_test(tcase, test_freeing_a_lock_whose_grant_is_unread);
    tcase_add_test(tcase, test_closing_a_client_that_has_ended);
    tcase_add_test(tcase, test_event_loop_delivers_an_unlock_after_a_long_outage);
    tcase_add_loop_test(tcase, test_a_kept_lock_is_not_reported_as_lost, 0, 2);
    tcase_add_loop_test(tcase, test_a_second_restart_gets_its_own_time, 0, 2);
    tcase_add_loop_test(tcase, test_an_unknown_lock_is_no_success, 0, 2);
    tcase_add_test(tcase, test_the_error_names_the_key_of_an_expired_lock);
    tcase_add_test(tcase, test_background_process_keeps_the_lock_over_a_restart);
    tcase_add_test(tcase, test_a_child_leaves_the_session_alone);
    tcase = scene_case(suite, "sigterm", scene_open_default);
    tcase_add_loop_test(tcase, test_a_worker_ends_after_sigterm, 0, 2);
    return suite;
}
