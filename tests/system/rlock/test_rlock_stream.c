/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests rlock against a fake daemon: late and missing replies, and locks that others hold. The
 * test sets rlock's clock.
 */

#include "tests/lib/await.h"
#include "tests/lib/fake/fake_daemon.h"
#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/real/command.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

Suite *test_rlock_stream_suite(void);

static struct fake_daemon fake;
static struct clock_page *rlock_clock;

static void stream_open(void)
{
    fake_daemon_open(&fake);
    rlock_clock = shifted_clock_begin_at(await_now_ms());
}

static void stream_close(void)
{
    fake_daemon_close(&fake);
    shifted_clock_end();
}

/* Starts `rlock run k` with more arguments. Returns when it has connected and asked for the lock;
 * ret_id is the id of that request. */
static struct command *stream_run(struct fake_daemon *daemon,
                                  struct command *(*start)(const char *const *), const char *shell,
                                  int64_t *ret_id)
{
    const char *argv[] = {rlock_program(), "run", "-n", "k", "sh", "-c", shell, NULL};
    struct command *run;
    setenv("RLOCK_SOCKET", daemon->path, 1);
    run = start(argv);
    fake_daemon_accept(daemon);
    *ret_id = fake_daemon_hear(daemon);
    ck_assert_ptr_nonnull(strstr(daemon->request, "\"lock\""));
    return run;
}

/* Lets a second pass, and replies to the pings and to the questions about the lock. Returns the
 * number of these questions. */
static int stream_pass_second(const char *holder)
{
    int n_questions = 0;
    struct pollfd heard = {.fd = fake.fd, .events = POLLIN};
    shifted_clock_pass_ms(rlock_clock, 1000);
    for (idle_await(); poll(&heard, 1, 0) == 1; idle_await()) {
        int64_t id = fake_daemon_hear(&fake);
        bool is_ping = strstr(fake.request, "\"ping\"") != NULL;
        fake_daemon_reply(&fake, id, is_ping ? "\"result\":\"pong\"" : holder);
        n_questions += !is_ping;
    }
    return n_questions;
}

static size_t stream_count(const char *said, const char *text)
{
    size_t n = 0;
    for (; (said = strstr(said, text)) != NULL; said++) {
        n++;
    }
    return n;
}

static const char stream_refusal[] =
    "\"error\":{\"code\":3,\"message\":\"wait_ms is over\",\"data\":{\"reason\":\"timeout\"}}";

#define STREAM_HELD_BY(pid)                                                               \
    "\"result\":{\"key\":\"k\",\"state\":\"held\",\"fence\":7,\"holders\":[{\"pid\":" pid \
    ",\"uid\":0,\"gid\":0}]}"

/* Replies to all its questions about the lock until it ends: whether it waits for itself, and after
 * a refusal who holds the lock. */
static void stream_answer_inspects(struct fake_daemon *daemon, const char *reply)
{
    char byte;
    while (recv(daemon->fd, &byte, 1, MSG_PEEK) == 1) {
        int64_t id = fake_daemon_hear(daemon);
        if (strstr(daemon->request, "\"bye\"") != NULL) {
            fake_daemon_hang_up(daemon);
            return;
        }
        fake_daemon_reply(daemon, id, reply);
    }
}

/* Replies to the unlock, and to none of the requests before it. */
static void stream_answer_unlock(const char *reply)
{
    int64_t id;
    do {
        id = fake_daemon_hear(&fake);
    } while (strstr(fake.request, "\"unlock\",\"params\":{\"lock\":1") == NULL);
    fake_daemon_reply(&fake, id, reply);
}

#define STREAM_RELEASED "\"result\":{\"key\":\"k\",\"fence\":7,\"held_ms\":1}"
#define STREAM_FORCED                                                                    \
    "\"error\":{\"code\":2,\"message\":\"m\",\"data\":{\"reason\":\"not_held\",\"why\":" \
    "\"forced\"}}"

/* If the lock has expired by rlock's clock, librlock checks it, and rlock sends a ping. Returns the
 * id of the ping. */
static int64_t stream_expect_check_and_ping(void)
{
    ck_assert_int_eq(fake_daemon_expect(&fake, "\"had\":true"), fake.lock_id);
    return fake_daemon_expect(&fake, "\"ping\"");
}

/* Replies to that check and that ping. */
static void stream_confirm(int64_t ping_id, int64_t ttl_ms, int64_t valid_until_ms)
{
    fake_daemon_grant(&fake, fake.lock_id, ttl_ms, valid_until_ms);
    fake_daemon_reply(&fake, ping_id, "\"result\":\"pong\"");
}

/* rlock names the holder once; on a terminal, again when the holder changes. */
START_TEST(test_a_holder_is_named_once)
{
    bool is_terminal = _i == 1;
    int64_t id;
    struct command *run =
        stream_run(&fake, is_terminal ? command_start_on_terminal : command_start, "true", &id);
    ck_assert_int_eq(stream_pass_second(STREAM_HELD_BY("11")), 1); /* whether it waits for itself */
    ck_assert_int_eq(stream_pass_second(STREAM_HELD_BY("11")), 1);
    ck_assert_int_eq(stream_pass_second(STREAM_HELD_BY("22")), is_terminal);
    ck_assert_int_eq(stream_pass_second(STREAM_HELD_BY("22")), is_terminal);
    fake_daemon_reply(&fake, id, stream_refusal);
    stream_answer_inspects(&fake, STREAM_HELD_BY("33"));
    command_expect_end(run);
    ck_assert_uint_eq(stream_count(run->said, "rlock: waiting for k, held by pid 11 (root)"), 1);
    ck_assert_uint_eq(stream_count(run->said, "waiting for k, held by pid 22"), is_terminal);
    command_expect(run, "rlock: timed out after 4.0s waiting for \"k\": held by pid 33 (root)");
    ck_assert_int_eq(command_wait(run), 1);
}
END_TEST

/* If the lock is lost while a question about it is open, the reply no longer matters. */
START_TEST(test_reply_after_the_loss)
{
    struct command *run;
    char text[512];
    int64_t id;
    run = stream_run(&fake, command_start,
                     "trap 'exit 0' TERM; echo up; while :; do sleep 0.01; done", &id);
    fake_daemon_grant(&fake, id, 1000, shifted_clock_now_ms(rlock_clock) + 10000);
    command_expect(run, "up");
    /* A ping is due; rlock never prints anything for its first reply. */
    shifted_clock_pass_ms(rlock_clock, 100);
    fake_daemon_reply(&fake, fake_daemon_expect(&fake, "\"ping\""), "\"result\":\"pong\"");
    shifted_clock_pass_ms(rlock_clock, 100);
    (void)snprintf(text, sizeof(text),
                   FAKE_DAEMON_LOST("forced") "{\"jsonrpc\":\"2.0\",\"id\":%lld,"
                                              "\"result\":\"pong\"}\n",
                   (long long)fake_daemon_expect(&fake, "\"ping\""));
    fake_daemon_say(&fake, text);
    command_expect(run, "lost k: sorry");
    stream_answer_unlock(STREAM_FORCED);
    command_expect_end(run);
    ck_assert_uint_eq(stream_count(run->said, "waiting for"), 0);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* A stopped command goes on only when the daemon has confirmed the lock. */
START_TEST(test_question_before_it_goes_on)
{
    struct command *run;
    int64_t id;
    pid_t pid;
    run = stream_run(&fake, command_start,
                     "trap 'echo told; exit' TERM; echo $$; kill -STOP $$; echo went on; sleep 60",
                     &id);
    /* so that it does not ask for other reasons soon */
    fake_daemon_grant(&fake, id, 1000000, shifted_clock_now_ms(rlock_clock) + 1000000);
    pid = (pid_t)atol(command_line(run));
    command_await_stop(pid);
    command_signal(run, SIGCONT);
    (void)fake_daemon_expect(&fake, "\"ping\"");
    idle_await();
    command_await_stop(pid);
    command_expect_silence(run);
    fake_daemon_say(&fake, FAKE_DAEMON_LOST("forced"));
    AWAIT(command_is_readable(run)); /* rlock's message or the command's reaction, in any order */
    stream_answer_unlock(STREAM_FORCED);
    command_expect_end(run);
    ck_assert_uint_eq(stream_count(run->said, "lost k"), 1);
    ck_assert_uint_eq(stream_count(run->said, "told\n"), 1);
    ck_assert_uint_eq(stream_count(run->said, "went on"), 0);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* For a stopped command there is no hurry: rlock waits for a slow daemon, however short the ttl
 * is. */
START_TEST(test_patience_before_it_goes_on)
{
    int64_t valid_until_ms = shifted_clock_now_ms(rlock_clock) + 2000;
    struct command *run;
    int64_t id;
    run = stream_run(&fake, command_start, "echo $PPID; echo $$; kill -STOP $$; echo went on", &id);
    fake_daemon_grant(&fake, id, 2000, valid_until_ms);
    pid_t keeper = (pid_t)atol(command_line(run));
    command_await_stop((pid_t)atol(command_line(run)));
    idle_kill(keeper, SIGSTOP);
    command_await_stop(keeper);
    shifted_clock_pass_until(rlock_clock, valid_until_ms + 1);
    command_signal(run, SIGCONT);
    idle_kill(keeper, SIGCONT);
    id = stream_expect_check_and_ping();
    for (int i = 0; i < 9; i++) { /* a busy daemon */
        shifted_clock_pass_ms(rlock_clock, 100);
    }
    idle_await();
    command_expect_silence(run);
    stream_confirm(id, 2000, shifted_clock_now_ms(rlock_clock) + 100000);
    for (id = fake_daemon_hear(&fake); strstr(fake.request, "\"unlock\"") == NULL;
         id = fake_daemon_hear(&fake)) {
        fake_daemon_reply(&fake, id, "\"result\":\"pong\"");
    }
    fake_daemon_reply(&fake, id, STREAM_RELEASED);
    command_expect(run, "went on");
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* That patience ends after a second. */
START_TEST(test_stopped_command_is_killed_if_the_daemon_hangs)
{
    int64_t valid_until_ms = shifted_clock_now_ms(rlock_clock) + 2000;
    int64_t id;
    struct command *run =
        stream_run(&fake, command_start, "echo $PPID; echo $$; kill -STOP $$; echo went on", &id);
    fake_daemon_grant(&fake, id, 2000, valid_until_ms);
    pid_t keeper = (pid_t)atol(command_line(run));
    command_await_stop((pid_t)atol(command_line(run)));
    idle_kill(keeper, SIGSTOP);
    command_await_stop(keeper);
    shifted_clock_pass_until(rlock_clock, valid_until_ms + 1);
    idle_kill(keeper, SIGCONT);
    (void)stream_expect_check_and_ping();
    shifted_clock_pass_ms(rlock_clock, 999);
    command_expect_silence(run);
    shifted_clock_pass_ms(rlock_clock, 1);
    command_expect_end(run);
    ck_assert_int_eq(shifted_clock_signalled_at_ms(rlock_clock, SIGKILL), valid_until_ms + 1001);
    ck_assert_uint_eq(stream_count(run->said, "went on"), 0);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* If rlock slept through its grant until the lock was over, the command must not start. */
START_TEST(test_grant_that_is_over)
{
    struct command *run;
    int64_t id;
    run = stream_run(&fake, command_start, "echo up", &id);
    fake_daemon_grant(&fake, id, 1000, 1);
    stream_confirm(stream_expect_check_and_ping(), 1000, 1);
    command_expect_end(run);
    ck_assert(run->said == NULL || strstr(run->said, "up") == NULL);
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

/* A lock that is over by rlock's clock may have been renewed. */
START_TEST(test_grant_that_was_renewed)
{
    struct command *run;
    int64_t id;
    run = stream_run(&fake, command_start, "echo up", &id);
    fake_daemon_grant(&fake, id, 1000, 1);
    stream_confirm(stream_expect_check_and_ping(), 1000,
                   shifted_clock_now_ms(rlock_clock) + 100000);
    command_expect(run, "up");
    stream_answer_unlock(STREAM_RELEASED);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* The cases in which -E sets the exit status, and those in which it does not. */
static const struct {
    const char *error;
    int status;
    const char *said;
} stream_refusals[] = {
    {"\"code\":1,\"message\":\"m\",\"data\":{\"reason\":\"held\"}", 9,
     "cannot acquire \"k\": held by pid 11 (root)"},
    {"\"code\":3,\"message\":\"m\",\"data\":{\"reason\":\"timeout\"}", 9,
     "timed out after 1m waiting for \"k\": held by pid 11 (root)"},
    {"\"code\":3,\"message\":\"m\",\"data\":{\"reason\":\"timeout\",\"last_error\":\"refused\"}",
     69, "timed out after 1m waiting for \"k\": Redis has granted no lease (refused)"},
    {"\"code\":4,\"message\":\"m\",\"data\":{\"reason\":\"unavailable\",\"last_error\":\"no "
     "Redis\"}",
     69, "cannot acquire \"k\": no Redis"},
    {"\"code\":5,\"message\":\"m\",\"data\":{\"reason\":\"already_held\"}", 69,
     "cannot acquire \"k\": m"},
    {"\"code\":6,\"message\":\"m\",\"data\":{\"reason\":\"denied\"}", 69,
     "cannot acquire \"k\": m"},
    {"\"code\":7,\"message\":\"m\",\"data\":{\"reason\":\"limit\"}", 69, "cannot acquire \"k\": m"},
    {"\"code\":9,\"message\":\"m\",\"data\":{\"reason\":\"shutting_down\"}", 69,
     "cannot acquire \"k\": m"},
    {"\"code\":-32603,\"message\":\"m\",\"data\":{\"reason\":\"internal\"}", 69,
     "cannot acquire \"k\": m"},
    {"\"code\":99,\"message\":\"m\",\"data\":{\"reason\":\"new\"}", 69, "cannot acquire \"k\": m"},
    {"\"code\":-32602,\"message\":\"m\",\"data\":{\"reason\":\"invalid_params\"}", 64,
     "cannot acquire \"k\": m"},
};

START_TEST(test_refusals)
{
    const char *argv[] = {rlock_program(), "run", "-w", "60", "-E", "9", "k", "true", NULL};
    char text[512];
    setenv("RLOCK_SOCKET", fake.path, 1);
    struct command *run = command_start(argv);
    fake_daemon_accept(&fake);
    (void)snprintf(text, sizeof(text), "\"error\":{%s}", stream_refusals[_i].error);
    fake_daemon_reply(&fake, fake_daemon_hear(&fake), text);
    if (stream_refusals[_i].status == 9) {
        stream_answer_inspects(&fake, STREAM_HELD_BY("11"));
    }
    command_expect_end(run);
    (void)snprintf(text, sizeof(text), "rlock: %s\n", stream_refusals[_i].said);
    ck_assert_str_eq(run->said, text);
    ck_assert_int_eq(command_wait(run), stream_refusals[_i].status);
}
END_TEST

/* The daemon's reply about the key after a refusal, and the message that rlock makes of it. */
static const struct {
    const char *reply, *said;
} stream_conflicts[] = {
    {"\"error\":{\"code\":4,\"message\":\"m\",\"data\":{\"reason\":\"unavailable\"}}",
     "held by another process"},
    {"\"result\":{\"key\":\"k\",\"state\":\"free\"}", "held by another process until a moment ago"},
    {"\"result\":{\"key\":\"k\",\"state\":\"elsewhere\",\"mode\":\"exclusive\"}",
     "held on another host"},
    {"\"result\":{\"key\":\"k\",\"state\":\"elsewhere\",\"elsewhere\":{\"host\":\"db2\",\"pid\":5,"
     "\"user\":\"ada\",\"held_ms\":250000,\"command\":\"./deploy\"}}",
     "held by pid 5 (ada) on db2, ./deploy, for 4m10s"},
    {"\"result\":{\"key\":\"k\",\"state\":\"resting\",\"lease\":{\"remaining_ms\":61000}}",
     "released, but still locked until its cooldown ends, for another 1m1s "
     "at most"},
    /* The two clocks differ by a millisecond. */
    {"\"result\":{\"key\":\"k\",\"state\":\"resting\",\"at_least_ms\":61001,"
     "\"lease\":{\"remaining_ms\":61000}}",
     "released, but still locked until its cooldown ends, for another 1m1s "
     "at most"},
    {"\"result\":{\"key\":\"k\",\"state\":\"held\",\"holders\":[{\"pid\":5,\"uid\":0,\"detached\":"
     "true,"
     "\"max_hold_ms\":61000}]}",
     "held by a token (root), for another 1m1s at most"},
};

START_TEST(test_conflicts)
{
    struct command *run;
    char text[256];
    int64_t id;
    run = stream_run(&fake, command_start, "true", &id);
    fake_daemon_reply(&fake, id,
                      "\"error\":{\"code\":1,\"message\":\"m\",\"data\":{\"reason\":\"held\"}}");
    stream_answer_inspects(&fake, stream_conflicts[_i].reply);
    command_expect_end(run);
    (void)snprintf(text, sizeof(text), "rlock: cannot acquire \"k\": %s\n",
                   stream_conflicts[_i].said);
    ck_assert_str_eq(run->said, text);
    ck_assert_int_eq(command_wait(run), 1);
}
END_TEST

/* The daemon's error for one connection too many. */
START_TEST(test_no_room_for_the_connection)
{
    const char *argv[] = {rlock_program(), "run", "-E", "0", "k", "true", NULL};
    setenv("RLOCK_SOCKET", fake.path, 1);
    struct command *run = command_start(argv);
    fake_daemon_accept(&fake);
    fake_daemon_say(&fake, "{\"jsonrpc\":\"2.0\",\"id\":null,\"error\":{\"code\":7,"
                           "\"message\":\"too many\",\"data\":{\"reason\":\"limit\"}}}\n");
    fake_daemon_hang_up(&fake);
    command_expect(run, "rlock: cannot acquire \"k\": too many\n");
    ck_assert_int_eq(command_wait(run), 69);
}
END_TEST

/* A process whose pid means nothing to the daemon of this host. */
static const char *const stream_pids[] = {"-1", "0"};

static struct command *stream_look(const char *command, const char *result)
{
    const char *argv[] = {rlock_program(), command, "k", NULL};
    setenv("RLOCK_SOCKET", fake.path, 1);
    struct command *look = command_start(argv);
    fake_daemon_accept(&fake);
    fake_daemon_reply(&fake, fake_daemon_hear(&fake), result);
    if (strcmp(argv[1], "show") == 0) {
        (void)fake_daemon_expect(&fake, "ping");
        fake_daemon_reply(&fake, fake_daemon_expect(&fake, "jobs"), "\"result\":{\"jobs\":[]}");
    }
    command_expect_end(look);
    fake_daemon_hang_up(&fake);
    return look;
}

START_TEST(test_holder_in_another_container)
{
    char key[256], result[512];
    struct command *look;
    (void)snprintf(key, sizeof(key),
                   "{\"key\":\"k\",\"state\":\"held\",\"fence\":7,\"held_ms\":1000,\"holders\":"
                   "[{\"pid\":%s,\"uid\":0,\"gid\":0,\"command\":\"\",\"note\":\"n\"}]}",
                   stream_pids[_i]);
    (void)snprintf(result, sizeof(result), "\"result\":%s", key);
    look = stream_look("show", result);
    ck_assert_uint_eq(stream_count(look->said, "holder     another container (root) [n]\n"), 1);
    ck_assert_int_eq(command_wait(look), 0);
    (void)snprintf(result, sizeof(result), "\"result\":{\"locks\":[%s],\"next\":null}", key);
    look = stream_look("list", result);
    ck_assert_uint_eq(
        stream_count(look->said, "k      -  root  1.0s     0  (another container)  n\n"), 1);
    ck_assert_int_eq(command_wait(look), 0);
}
END_TEST

Suite *test_rlock_stream_suite(void)
{
    Suite *suite = suite_create("rlock_stream");
    TCase *tcase = tcase_create("stream");
    tcase_add_checked_fixture(tcase, stream_open, stream_close);
    tcase_add_loop_test(tcase, test_a_holder_is_named_once, 0, 2);
    tcase_add_test(tcase, test_reply_after_the_loss);
    tcase_add_test(tcase, test_question_before_it_goes_on);
    tcase_add_test(tcase, test_patience_before_it_goes_on);
    tcase_add_test(tcase, test_stopped_command_is_killed_if_the_daemon_hangs);
    tcase_add_test(tcase, test_grant_that_is_over);
    tcase_add_test(tcase, test_grant_that_was_renewed);
    tcase_add_loop_test(tcase, test_refusals, 0,
                        sizeof(stream_refusals) / sizeof(stream_refusals[0]));
    tcase_add_loop_test(tcase, test_conflicts, 0,
                        sizeof(stream_conflicts) / sizeof(stream_conflicts[0]));
    tcase_add_test(tcase, test_no_room_for_the_connection);
    tcase_add_loop_test(tcase, test_holder_in_another_container, 0,
                        sizeof(stream_pids) / sizeof(stream_pids[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
