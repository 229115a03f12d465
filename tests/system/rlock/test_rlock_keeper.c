/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that the lock of `rlock run` is kept until everything that runs under it has ended,
 * whichever process is killed. Two daemons on one Redis stand for two hosts, whose commands take
 * turns. Each command checks first whether anything of the one before it is still at work.
 *
 * RLOCK_TEST_ROUNDS=500 kills that often, at random.
 */

#include "tests/lib/fake/shifted_clock.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>

Suite *test_rlock_keeper_suite(void);

enum keeper_who {
    KEEPER_FRONT,
    KEEPER_GUARD,
    KEEPER_KEEPER,
    KEEPER_COMMAND,
    KEEPER_HEIR,
    N_KEEPER
};
enum { KEEPER_HEIRS = 2, KEEPER_ROUNDS = N_KEEPER, KEEPER_LATE_US = 3000 };

struct round {
    struct command *run;
    pid_t pids[N_KEEPER + KEEPER_HEIRS - 1];
};

/* $0: the processes that worked before. One of the processes left behind has changed its group and
 * its parent, and ignores signals. */
static const char keeper_script[] =
    "for p in $0; do s=Z; read -r a b s c 2>/dev/null </proc/$p/stat; "
    "[ $s = Z ] || [ $s = X ] || echo overlap with $p in state $s; done; "
    "read -r a b s guard c </proc/$PPID/stat; sleep 600 & one=$!; "
    "other=$(sh -c \"trap '' TERM; setsid sleep 600 >/dev/null & echo \\$!\"); "
    "echo up $guard $PPID $$ $one $other; wait";

static void keeper_begin(struct round *round, const struct round *before, const struct rlockd *host)
{
    char old[128] = "";
    for (size_t i = KEEPER_COMMAND, len = 0; before != NULL && i < N_KEEPER + KEEPER_HEIRS - 1;
         i++) {
        len += (size_t)snprintf(old + len, sizeof(old) - len, "%d ", (int)before->pids[i]);
    }
    const char *argv[] = {rlock_program(), "run", "-k", "0.1", "-qw", "forever", "k", "sh", "-c",
                          keeper_script,   old,   NULL};
    setenv("RLOCK_SOCKET", host->socket_path, 1);
    round->run = command_start(argv);
    round->pids[KEEPER_FRONT] = round->run->pid;
}

static void keeper_expect_up(struct round *round)
{
    int pids[N_KEEPER + KEEPER_HEIRS - 2];
    const char *line = command_line(round->run);
    int n = line != NULL
                ? sscanf(line, "up %d %d %d %d %d", pids, pids + 1, pids + 2, pids + 3, pids + 4)
                : 0;
    ck_assert_msg(n == 5, "%s", line);
    for (int i = 0; i < n; i++) {
        round->pids[KEEPER_GUARD + i] = (pid_t)pids[i];
    }
}

/* If the killed process was not one that makes the others end, they are ended here. */
static void keeper_kill(struct round *round, enum keeper_who who)
{
    ck_assert_int_eq(kill(round->pids[who], SIGKILL), 0);
    if (who != KEEPER_FRONT && who != KEEPER_KEEPER) {
        for (int i = KEEPER_COMMAND; i < N_KEEPER + KEEPER_HEIRS - 1; i++) {
            (void)kill(round->pids[i], SIGKILL);
        }
    }
}

static void keeper_expect_end(struct round *round, enum keeper_who who)
{
    if (who == KEEPER_FRONT) {
        ck_assert_int_eq(command_wait_signal(round->run), SIGKILL);
        return;
    }
    int status = command_wait(round->run);
    /* The command may have ended by itself, right after the process that it has left behind. */
    ck_assert(status == (who == KEEPER_KEEPER ? 75 : 137) || (who == KEEPER_HEIR && status == 0));
}

START_TEST(test_anybody_is_killed)
{
    struct rlockd *hosts[] = {scene.rlockd, rlockd_start(redis_server_socket(scene.redis), "")};
    const char *rounds = getenv("RLOCK_TEST_ROUNDS");
    int n = rounds != NULL ? atoi(rounds) : KEEPER_ROUNDS;
    struct round before = {0}, next = {0};
    srandom((unsigned)getpid());
    keeper_begin(&before, NULL, hosts[0]);
    keeper_expect_up(&before);
    for (int i = 0; i < n; i++) {
        enum keeper_who who =
            rounds != NULL ? (enum keeper_who)(random() % N_KEEPER) : (enum keeper_who)i;
        keeper_begin(&next, &before, hosts[(i + 1) % 2]);
        if (rounds != NULL) {
            (void)usleep((useconds_t)(random() % KEEPER_LATE_US));
        }
        keeper_kill(&before, who);
        keeper_expect_up(&next);
        keeper_expect_end(&before, who);
        before = next;
    }
    keeper_kill(&before, KEEPER_COMMAND);
    keeper_expect_end(&before, KEEPER_COMMAND);
    rlockd_signal(hosts[1], SIGTERM);
    ck_assert_int_eq(rlockd_wait(hosts[1]), 0);
    rlockd_free(hosts[1]);
}
END_TEST

#define KEEPER_LISTENS                                                                        \
    "read -r a b s guard c </proc/$PPID/stat; trap 'echo told' TERM; trap 'echo asked' INT; " \
    "echo up $guard $PPID $$ 0 0; while :; do sleep 0.01; done 2>/dev/null"

/* How long rlock waits to see whether a signal was sent to all of its processes. */
enum { KEEPER_TOLD_MS = 50 };

/* Returns when the first process of rlock knows of the signal, if it is going to. */
static void keeper_signal(const struct round *round, enum keeper_who who, int signo)
{
    idle_kill(round->pids[who], signo);
    idle_await();
}

/* All processes get the signal, as when systemd stops a unit, or rlock alone. */
START_TEST(test_a_signal_to_everybody_comes_once)
{
    struct clock_page *rlock_clock = shifted_clock_begin_at(await_now_ms());
    struct round round = {.run = rlock_start("run", "k", "sh", "-c", KEEPER_LISTENS, NULL)};
    round.pids[KEEPER_FRONT] = round.run->pid;
    keeper_expect_up(&round);
    idle_await();
    for (int i = 0; i < 3; i++) {
        keeper_signal(&round, KEEPER_FRONT, SIGTERM);
        shifted_clock_pass_ms(rlock_clock, KEEPER_TOLD_MS - 1);
        keeper_signal(&round, KEEPER_GUARD, SIGTERM);
        keeper_signal(&round, KEEPER_KEEPER, SIGTERM);
        keeper_signal(&round, KEEPER_COMMAND, SIGTERM);
        ck_assert_str_eq(command_line(round.run), "told");

        keeper_signal(&round, KEEPER_FRONT, SIGINT);
        shifted_clock_pass_ms(rlock_clock, KEEPER_TOLD_MS);
        ck_assert_str_eq(command_line(round.run), "asked");
        idle_await();
        ck_assert_int_eq(shifted_clock_signalled_at_ms(rlock_clock, SIGTERM), -1);
    }
    keeper_signal(&round, KEEPER_FRONT, SIGTERM);
    shifted_clock_pass_ms(rlock_clock, KEEPER_TOLD_MS);
    ck_assert_str_eq(command_line(round.run), "told");
    ck_assert_int_eq(kill(round.pids[KEEPER_COMMAND], SIGKILL), 0);
    ck_assert_int_eq(command_wait(round.run), 137);
}
END_TEST

static void keeper_stop_daemon(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
}

static void keeper_start_daemon(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static bool keeper_is_holder(pid_t pid)
{
    struct client *client = scene_client();
    const json_t *holder = json_object_get(client_call(client, "inspect", "{'key':'k'}"), "holder");
    bool is_holder = holder != NULL && member_int(holder, "pid") == pid;
    client_close(client);
    return is_holder;
}

static struct round keeper_begin_slow_cleanup(void)
{
    struct round round = {
        .run = rlock_start("run", "-t", "1h", "-k", "1h", "k", "sh", "-c", KEEPER_LISTENS, NULL)};
    keeper_expect_up(&round);
    return round;
}

START_TEST(test_daemon_restarts_during_the_cleanup)
{
    struct round round = keeper_begin_slow_cleanup();
    command_signal(round.run, SIGKILL);
    command_expect(round.run, "told\n");
    AWAIT(keeper_is_holder(round.pids[KEEPER_KEEPER]));
    keeper_stop_daemon(_i == 0 ? SIGTERM : SIGKILL);
    keeper_start_daemon();
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    ck_assert_int_eq(kill(round.pids[KEEPER_COMMAND], SIGKILL), 0);
    ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
    ck_assert_int_eq(command_wait_signal(round.run), SIGKILL);
}
END_TEST

/* The next daemon releases the lock at once, so the command has no time to clean up. */
START_TEST(test_rlock_is_killed_while_the_daemon_is_down)
{
    struct round round = keeper_begin_slow_cleanup();
    keeper_stop_daemon(SIGKILL);
    command_signal(round.run, SIGKILL);
    command_expect(round.run, "sent SIGKILL to the command because rlock was killed while");
    AWAIT(kill(round.pids[KEEPER_COMMAND], 0) != 0);
    keeper_start_daemon();
    ck_assert_int_eq(rlock_status("run", "k", "true", NULL), 0);
    ck_assert_int_eq(command_wait_signal(round.run), SIGKILL);
}
END_TEST

/* The keeper finds both deaths at once, and a notification precedes the end of its connection. */
START_TEST(test_slow_keeper_finds_that_the_daemon_is_down)
{
    struct round round = {.run = rlock_start("run", "-t", "1h", "-k", "1h", "--yield", "INT", "k",
                                             "sh", "-c", KEEPER_LISTENS, NULL)};
    keeper_expect_up(&round);
    pid_t keeper = round.pids[KEEPER_KEEPER];
    idle_kill(keeper, SIGSTOP);
    command_await_stop(keeper);
    struct client *waiter = scene_client();
    (void)client_ask_lock(waiter, "k");
    (void)client_call(waiter, "inspect", "{'key':'k'}");
    keeper_stop_daemon(SIGKILL);

    siginfo_t death;
    command_signal(round.run, SIGKILL);
    ck_assert_int_eq(waitid(P_PID, round.run->pid, &death, WEXITED | WNOWAIT), 0);
    (void)kill(keeper, SIGCONT); /* the kernel might have continued the orphaned group already */
    ck_assert_pstr_eq(command_line(round.run), "rlock: sent SIGKILL to the command because rlock "
                                               "was killed while the daemon was down");
    AWAIT(kill(round.pids[KEEPER_COMMAND], 0) != 0);
    client_close(waiter);
    keeper_start_daemon();
    ck_assert_int_eq(command_wait_signal(round.run), SIGKILL);
}
END_TEST

/* A program such as cpulimit stops the command again and again. The keeper reports each stop to the
 * parent, which does not read while it is stopped itself. */
START_TEST(test_keeper_does_not_wait_for_a_stopped_parent)
{
    struct round round = {
        .run = rlock_start("run", "k", "sh", "-c", "echo up 0 $PPID $$ 0 0; exec cat", NULL)};
    keeper_expect_up(&round);
    command_signal(round.run, SIGSTOP);
    command_await_stop(round.run->pid);
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_eq(kill(round.pids[KEEPER_COMMAND], SIGSTOP), 0);
        command_await_stop(round.pids[KEEPER_COMMAND]);
        idle_kill(round.pids[KEEPER_COMMAND], SIGCONT);
    }
    ck_assert_int_eq(rlock_status("force-unlock", "k", NULL), 0);
    AWAIT(kill(round.pids[KEEPER_COMMAND], 0) != 0);
    command_signal(round.run, SIGCONT);
    ck_assert_int_eq(command_wait(round.run), 75);
}
END_TEST

/* As orphans in a container, which its first process does not reap. */
START_TEST(test_children_of_others_are_buried)
{
    const char *argv[] = {"sh", "-c",
                          "sleep 0.01 & echo $!; exec \"$0\" run k sh -c "
                          "'read -r p; while [ -e /proc/$p ]; do sleep 0.01; done; echo buried'",
                          rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *run = command_start(argv);
    char line[32];
    (void)snprintf(line, sizeof(line), "%s\n", command_line(run));
    command_type(run, line);
    command_expect(run, "buried");
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* A warning, a signal and the status each pass between rlock's threads or processes. */
START_TEST(test_no_message_is_lost_to_an_early_end)
{
    (void)preload_begin("early_end", "RLOCK_TEST_UNUSED", 1);
    struct command *run =
        rlock_start("run", "--verbose", "k", "sh", "-c", "echo up; exec cat", NULL);
    command_expect(run, "acquired \"k\"");
    command_expect(run, "up\n");
    command_signal(run, SIGUSR1);
    ck_assert_pstr_eq(command_line(run), NULL);
    ck_assert_int_eq(command_wait(run), 128 + SIGUSR1);
}
END_TEST

Suite *test_rlock_keeper_suite(void)
{
    Suite *suite = suite_create("rlock_keeper");
    TCase *tcase = scene_case(suite, "keeper", scene_open_default);
    if (getenv("RLOCK_TEST_ROUNDS") != NULL) {
        tcase_set_timeout(tcase, 3600);
    }
    tcase_add_test(tcase, test_anybody_is_killed);
    tcase_add_test(tcase, test_a_signal_to_everybody_comes_once);
    tcase_add_test(tcase, test_children_of_others_are_buried);
    tcase_add_loop_test(tcase, test_daemon_restarts_during_the_cleanup, 0, 2);
    tcase_add_test(tcase, test_rlock_is_killed_while_the_daemon_is_down);
    tcase_add_test(tcase, test_slow_keeper_finds_that_the_daemon_is_down);
    tcase_add_test(tcase, test_keeper_does_not_wait_for_a_stopped_parent);
    tcase_add_test(tcase, test_no_message_is_lost_to_an_early_end);
    return suite;
}
